//! Checks the user data of Fedora CoreOS and Flatcar. Only workflows can do that, because user data is sealed in the log.

use rempart_api::hardware::HardwareProfile;
use rempart_api::ignition::{is_butane, is_for_cloud_init, is_for_ignition, without_bom};
use rempart_api::workflow::UserData;
use serde_json::Value;

use crate::core::planner::Planner;
use crate::core::refusal::Refusal;

/// Returns the profile `ignition` for user data that is meant for Ignition, even if it is invalid.
pub(super) fn profile_for(user_data: Option<&UserData>) -> Option<HardwareProfile> {
    is_for_ignition(text_of(user_data)).then_some(HardwareProfile::Ignition)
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
        Err(Refusal::invalid_at("/userData", why))
    }
}

fn text_of(user_data: Option<&UserData>) -> &str {
    user_data.map_or("", |data| without_bom(&data.0))
}
