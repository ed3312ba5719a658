//! Recognises the user data of Fedora CoreOS and Flatcar. Only workflows can do that, because user data is sealed in the log.

use rempart_api::hardware::HardwareProfile;
use rempart_api::workflow::UserData;
use serde_json::Value;

use crate::core::planner::lookup::invalid;
use crate::core::refusal::Refusal;

/// Returns the hardware profile that user data calls for, if any.
pub(super) fn profile_for(user_data: Option<&UserData>) -> Option<HardwareProfile> {
    let text = text_of(user_data);
    let is_ignition = serde_json::from_str::<Value>(text).is_ok_and(|config| config["ignition"].is_object());
    (is_ignition || is_butane(text)).then_some(HardwareProfile::Ignition)
}

/// Refuses a Butane file for a guest with Ignition, whose boot would end in an emergency shell.
pub(super) fn check_user_data(profile: HardwareProfile, user_data: Option<&UserData>) -> Result<(), Refusal> {
    if profile != HardwareProfile::Ignition || !is_butane(text_of(user_data)) {
        return Ok(());
    }
    let why = message!(
        "hardware.butane",
        "is a Butane file, which Ignition cannot read; convert it with the program butane"
    );
    Err(invalid("/userData", why))
}

fn text_of(user_data: Option<&UserData>) -> &str {
    user_data.map_or("", |data| data.0.trim_start_matches('\u{feff}'))
}

fn is_butane(text: &str) -> bool {
    // A script or a cloud-config document may contain a Butane file as data.
    let mut lines =
        text.lines().take_while(|line| !line.starts_with("#!") && !line.starts_with("#cloud-config"));
    lines.any(|line| {
        let variant = line.strip_prefix("variant:").map(|name| name.trim_matches([' ', '"', '\'']));
        matches!(variant, Some("fcos" | "flatcar"))
    })
}
