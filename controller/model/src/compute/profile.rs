//! The hardware profile of an instance (`docs/design/0058-hardware-profiles.md`).
//!
//! Invariants: the profile changes only if a request names another one, because a guest may lack the drivers for it; an instance never
//! enters or leaves the profiles for Windows, because that would change its firmware.

use rempart_api::Kind;
use rempart_api::hardware::{HardwareProfile, IMAGE_PROFILE, PROFILE};

use crate::core::conflicts::Operation;
use crate::core::object::Object;
use crate::core::refusal::{FieldError, Refusal};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// The time that agents give a guest to shut down (`agent/src/plan/power.rs`).
const SHUTDOWN_SECONDS: u64 = 30;
/// The further time for Windows, which installs updates during a shutdown.
const WINDOWS_EXTRA_SHUTDOWN_SECONDS: u64 = 270;

impl Object {
    /// Returns the time after which a guest that ignores the power button is powered off.
    pub(crate) fn shutdown_seconds(&self) -> u64 {
        SHUTDOWN_SECONDS + self.extra_shutdown_seconds()
    }

    /// Returns the time by which the profile extends each deadline that includes a shutdown.
    pub(crate) fn extra_shutdown_seconds(&self) -> u64 {
        if self.profile().is_windows() { WINDOWS_EXTRA_SHUTDOWN_SECONDS } else { 0 }
    }

    /// Returns the hardware profile of an instance.
    pub(crate) fn profile(&self) -> HardwareProfile {
        HardwareProfile::of(&self.extensions)
    }

    pub(crate) fn set_profile(&mut self, profile: HardwareProfile) {
        let mut extensions = (*self.extensions).clone();
        extensions.insert(PROFILE.to_owned(), profile.name().to_owned());
        self.extensions = extensions.into();
    }
}

impl Tx {
    /// Completes and checks the profile in the PUT of an instance. Returns whether an existing instance gets another one.
    pub(super) fn admit_profile(&self, object: &mut Object) -> Result<bool, Refusal> {
        if self.state.core.version < ClusterVersion::WITH_HARDWARE_PROFILES {
            return Ok(false);
        }
        let old = self.state.get(&object.urn);
        let implied = || match old {
            Some(old) => old.extensions.get(PROFILE).cloned(),
            None => {
                let boot = self.state.linked(object, Kind::BlockStorage).next()?;
                self.state.linked(boot, Kind::Image).next()?.annotations.get(IMAGE_PROFILE).cloned()
            }
        };
        let Some(name) = object.extensions.get(PROFILE).cloned().or_else(implied) else { return Ok(false) };
        let profile = HardwareProfile::named(&name).ok_or_else(|| {
            let why = message!(
                "hardware.unknown-profile",
                "must be virtio, compatible, windows, windows-virtio or ignition; the request or its image names {name}"
            );
            Refusal::invalid(vec![FieldError::extension(PROFILE, why)])
        })?;
        object.set_profile(profile);
        match old.filter(|old| old.profile() != profile) {
            Some(old) if old.profile().is_windows() != profile.is_windows() => {
                let (others, last) = match old.profile().is_windows() {
                    true => ("windows", "windows-virtio"),
                    false => ("virtio, compatible", "ignition"),
                };
                let why = message!(
                    "hardware.other-platform",
                    "must be {others} or {last} for this instance; for another profile, launch a new instance from a snapshot of this one"
                );
                Err(Refusal::invalid(vec![FieldError::extension(PROFILE, why)]))
            }
            Some(old) => self.state.check_conflicts(Operation::UpgradeHardware, old).map(|()| true),
            None => Ok(false),
        }
    }
}
