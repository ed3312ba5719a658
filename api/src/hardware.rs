//! The extensions that choose the virtual hardware of an instance.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::StringMap;

/// Extension of an instance: its [`HardwareProfile`]. A PUT that omits it keeps it. A running guest gets a change at its next start.
pub const PROFILE: &str = "rempart.compute/hardware-profile";

/// Annotation of an image: the [`HardwareProfile`] that its instances get by default.
pub const IMAGE_PROFILE: &str = "rempart.image.hardware-profile";

/// Extension of an instance: `on` gives it a watchdog that resets the guest, and `off` does not. A running guest gets a change at its
/// next start.
pub const WATCHDOG: &str = "rempart.compute/watchdog";

/// Returns whether an instance with these extensions has a watchdog.
pub fn has_watchdog(extensions: &StringMap) -> bool {
    extensions.get(WATCHDOG).is_some_and(|value| value == "on")
}

/// Extension of an instance: the UUID that its guest reads from SMBIOS, instead of the instance's uid. It is set at creation, and a PUT
/// that omits it keeps it.
pub const SMBIOS_UUID: &str = "rempart.compute/smbios-uuid";

/// Returns the [`SMBIOS_UUID`] in these extensions, unless it is nil or not in lower-case, hyphenated form.
pub fn smbios_uuid(extensions: &StringMap) -> Option<Uuid> {
    let text = extensions.get(SMBIOS_UUID)?;
    Uuid::try_parse(text).ok().filter(|uuid| !uuid.is_nil() && uuid.to_string() == *text)
}

/// A set of virtual devices.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HardwareProfile {
    /// Disks and NICs are virtio devices, which are the fastest.
    #[default]
    Virtio,
    /// For systems without virtio drivers: the boot volume is a SATA disk, and the NICs are Intel e1000e.
    Compatible,
    /// Like `Compatible`, with Secure Boot, a TPM, Hyper-V enlightenments and a config drive for cloudbase-init.
    Windows,
    /// Like `Windows`, for a system that has the virtio drivers.
    WindowsVirtio,
    /// Like `Virtio`, with a config drive for Ignition, which configures Fedora CoreOS and Flatcar.
    Ignition,
}

impl HardwareProfile {
    /// All profiles.
    pub const ALL: &[HardwareProfile] =
        &[Self::Virtio, Self::Compatible, Self::Windows, Self::WindowsVirtio, Self::Ignition];

    /// Returns the profile with these properties, among those other than [`Self::Ignition`].
    pub const fn new(is_windows: bool, has_emulated_devices: bool) -> HardwareProfile {
        match (is_windows, has_emulated_devices) {
            (false, false) => Self::Virtio,
            (false, true) => Self::Compatible,
            (true, true) => Self::Windows,
            (true, false) => Self::WindowsVirtio,
        }
    }

    /// Returns the profile's name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Virtio => "virtio",
            Self::Compatible => "compatible",
            Self::Windows => "windows",
            Self::WindowsVirtio => "windows-virtio",
            Self::Ignition => "ignition",
        }
    }

    /// Returns the profile with this name, in any case.
    pub fn named(name: &str) -> Option<HardwareProfile> {
        Self::ALL.iter().copied().find(|profile| profile.name().eq_ignore_ascii_case(name))
    }

    /// Returns the profile of an instance with these extensions.
    pub fn of(extensions: &StringMap) -> HardwareProfile {
        extensions.get(PROFILE).and_then(|name| Self::named(name)).unwrap_or_default()
    }

    /// Returns whether the boot disk and the NICs emulate physical devices.
    pub fn has_emulated_devices(self) -> bool {
        matches!(self, Self::Compatible | Self::Windows)
    }

    /// Returns whether this is one of the two profiles for Windows. That never changes for an instance.
    pub fn is_windows(self) -> bool {
        matches!(self, Self::Windows | Self::WindowsVirtio)
    }
}

/// The virtual hardware of an instance that a host has left over, beyond that in its last desired state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LeftoverHardware {
    /// Hardware profile.
    #[schemars(with = "String")]
    pub profile: HardwareProfile,
    /// Hardware revision.
    pub revision: u8,
    /// Whether it has a watchdog.
    pub watchdog: bool,
    /// The SMBIOS UUID, if that is not its uid.
    #[serde(rename = "smbiosUuid", default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub smbios_uuid: Option<Uuid>,
}

/// The response to `GET /providers/rempart.console/v1/{path of the instance}/guest/password`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InitialPassword {
    /// The password that cloudbase-init sets at the first boot.
    pub password: String,
}

impl std::fmt::Debug for InitialPassword {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.write_str("InitialPassword")
    }
}
