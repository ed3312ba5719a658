//! Recognises and checks the user data of Fedora CoreOS and Flatcar. Only workflows can do that, because user data is sealed in the log.

use rempart_api::hardware::HardwareProfile;
use rempart_api::workflow::UserData;
use serde_json::Value;

use crate::core::planner::Planner;
use crate::core::planner::lookup::invalid;
use crate::core::refusal::Refusal;

/// Returns the profile `ignition` for user data that is meant for Ignition, even if it is invalid.
pub(super) fn profile_for(user_data: Option<&UserData>) -> Option<HardwareProfile> {
    let text = text_of(user_data);
    let is_config = text.trim_start().starts_with('{') && text.contains("\"ignition\"");
    (is_config || is_butane(text)).then_some(HardwareProfile::Ignition)
}

impl Planner<'_> {
    /// Refuses user data that Ignition cannot read, because the guest's boot would end in an emergency shell.
    pub(super) fn check_ignition_config(&mut self, user_data: Option<&UserData>) -> Result<(), Refusal> {
        let text = text_of(user_data);
        if is_for_cloud_init(text) {
            self.warn(message!(
                "ignition.cloud-config",
                "the user data is not an Ignition configuration; Flatcar may run it, but Fedora CoreOS does not boot with it"
            ));
            return Ok(());
        }
        let why = match serde_json::from_str::<Value>(text) {
            _ if text.is_empty() => return Ok(()),
            Ok(config) if config["ignition"]["version"].is_string() => return Ok(()),
            _ if is_butane(text) => message!(
                "ignition.butane",
                "is a Butane file, which Ignition cannot read; convert it first: butane FILE >config.ign"
            ),
            Ok(_) => message!(
                "ignition.no-version",
                "is not an Ignition configuration, because it lacks ignition.version"
            ),
            Err(error) => message!(
                "ignition.not-json",
                "must be an Ignition configuration in plain JSON, but has a syntax error at line {}, column {}",
                error.line(),
                error.column()
            ),
        };
        Err(invalid("/userData", why))
    }
}

fn text_of(user_data: Option<&UserData>) -> &str {
    user_data.map_or("", |data| data.0.trim_start_matches('\u{feff}'))
}

fn is_for_cloud_init(text: &str) -> bool {
    text.starts_with("#!") || text.starts_with("#cloud-config")
}

fn is_butane(text: &str) -> bool {
    let mut variants = text.lines().filter_map(|line| line.strip_prefix("variant:"));
    // A script or a cloud-config document may contain a Butane file as data.
    !is_for_cloud_init(text) && variants.any(|name| name.contains("fcos") || name.contains("flatcar"))
}
