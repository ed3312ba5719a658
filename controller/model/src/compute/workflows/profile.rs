//! Fits the hardware profile of an instance to the system that a workflow gives it, and warns where they disagree.

use rempart_api::hardware::{HardwareProfile, IMAGE_PROFILE, PROFILE};
use rempart_api::workflow::{Launch, Rebuild, UserData};

use crate::compute::ignition;
use crate::core::object::Object;
use crate::core::planner::Planner;
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;

impl Planner<'_> {
    /// Checks a launch against the `profile` of its new instance.
    pub(super) fn check_profile(
        &mut self,
        request: &Launch,
        profile: HardwareProfile,
        is_windows_source: bool,
    ) -> Result<(), Refusal> {
        if is_windows_source && !profile.is_windows() {
            self.warn(message!(
                "hardware.without-tpm",
                "the source is for Windows, but the hardware profile {} has neither a TPM nor Secure Boot",
                profile.name()
            ));
        }
        if request.watchdog && profile.is_windows() {
            self.warn(message!("hardware.windows-watchdog", "Windows has no driver for the watchdog"));
        }
        if profile == HardwareProfile::Ignition {
            self.check_ignition_config(request.user_data.as_ref())?;
        }
        Ok(())
    }

    /// Returns the profile that an instance has after its rebuild from `image`.
    ///
    /// It switches between `virtio` and `ignition`, because they have the same devices, and a later switch would miss the first boot.
    pub(super) fn fit_profile(
        &mut self,
        instance: &Object,
        request: &Rebuild,
        image: &Object,
    ) -> Result<HardwareProfile, Refusal> {
        use HardwareProfile::{Ignition, Virtio};
        let current = instance.profile();
        let proposed = image.annotations.get(IMAGE_PROFILE).and_then(|name| HardwareProfile::named(name));
        let needed = match proposed.or_else(|| ignition::profile_for(request.user_data.as_ref())) {
            Some(needed) => needed,
            None if current != Ignition => Virtio,
            None if request.image.is_none() => Ignition,
            None if request.user_data.is_some() => Virtio,
            None => {
                self.warn(message!(
                    "ignition.kept",
                    "the instance keeps the hardware profile ignition; if the new system uses cloud-init, also pass user data for it"
                ));
                Ignition
            }
        };
        let switches = matches!((current, needed), (Virtio, Ignition) | (Ignition, Virtio));
        if switches {
            self.update(&instance.urn, |put| {
                _ = put.extensions.insert(PROFILE.to_owned(), needed.name().to_owned())
            })?;
        } else {
            self.warn_of_other_profile(instance, needed);
        }
        let profile = if switches { needed } else { current };
        if profile == Ignition {
            let user_data = request.user_data.clone().or_else(|| self.stored_user_data(instance));
            self.check_ignition_config(user_data.as_ref())?;
        }
        Ok(profile)
    }

    fn stored_user_data(&self, instance: &Object) -> Option<UserData> {
        let Spec::Instance(spec) = self.clear_spec(instance) else { return None };
        Some(UserData(spec.user_data.as_deref()?.to_owned()))
    }

    /// Warns if an instance gets a system that is made for another hardware profile.
    pub(super) fn warn_of_other_profile(&mut self, instance: &Object, needed: HardwareProfile) {
        if instance.profile().is_windows() != needed.is_windows() {
            self.warn(message!(
                "hardware.kept-platform",
                "the instance keeps the hardware profile {}; if the new system needs {}, launch a new instance instead",
                instance.profile().name(),
                needed.name()
            ));
        } else if instance.profile() != needed {
            self.warn(message!(
                "hardware.other-profile",
                "the instance keeps the hardware profile {}; if the new system does not boot, switch to {}",
                instance.profile().name(),
                needed.name()
            ));
        }
    }
}
