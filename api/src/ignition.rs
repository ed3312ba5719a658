//! Recognises the user data of Fedora CoreOS and Flatcar. The server checks such data, and clients skip their checks for cloud-init.

/// Returns whether user data is meant for Ignition, even if it is invalid.
pub fn is_for_ignition(user_data: &str) -> bool {
    let text = without_bom(user_data);
    text.trim_start().starts_with('{') && text.contains("\"ignition\"") || is_butane(text)
}

/// Returns whether user data is a script or a cloud-config document.
pub fn is_for_cloud_init(user_data: &str) -> bool {
    let text = without_bom(user_data);
    text.starts_with("#!") || text.starts_with("#cloud-config")
}

/// Returns whether user data is a Butane file, from which an Ignition configuration is generated.
pub fn is_butane(user_data: &str) -> bool {
    let mut variants = without_bom(user_data).lines().filter_map(|line| line.strip_prefix("variant:"));
    // A script or a cloud-config document may contain a Butane file as data.
    !is_for_cloud_init(user_data) && variants.any(|name| name.contains("fcos") || name.contains("flatcar"))
}

/// Returns user data without its byte order mark.
pub fn without_bom(user_data: &str) -> &str {
    user_data.trim_start_matches('\u{feff}')
}
