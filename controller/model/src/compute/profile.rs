//! The hardware profile of an instance (`docs/design/instances.md`).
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

    pub(crate) fn set_extension(&mut self, key: &str, value: &str) {
        let mut extensions = (*self.extensions).clone();
        extensions.insert(key.to_owned(), value.to_owned());
        self.extensions = extensions.into();
    }
}

/// Returns the names of the profiles that pass `test`: all but the last as a list, and the last.
fn profile_names(test: impl Fn(&HardwareProfile) -> bool) -> (String, &'static str) {
    let mut names: Vec<&str> =
        HardwareProfile::ALL.iter().filter(|one| test(one)).map(|one| one.name()).collect();
    let last = names.pop().unwrap_or_default();
    (names.join(", "), last)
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
            let (others, last) = profile_names(|_| true);
            let why = message!(
                "hardware.no-such-profile",
                "must be {others} or {last}; the request or its image names {name}"
            );
            Refusal::invalid(vec![FieldError::extension(PROFILE, why)])
        })?;
        object.set_extension(PROFILE, profile.name());
        match old.filter(|old| old.profile() != profile) {
            Some(old) if old.profile().is_windows() != profile.is_windows() => {
                let (others, last) = profile_names(|one| one.is_windows() == old.profile().is_windows());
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
