//! Hardware profiles, which choose the virtual devices of an instance. They need cluster version 6.

use serde::{Deserialize, Serialize};

use crate::StringMap;

/// Extension of an instance: its [`HardwareProfile`]. A PUT that omits it keeps it. A running guest gets a change at its next start.
pub const PROFILE: &str = "rempart.compute/hardware-profile";

/// Annotation of an image: the [`HardwareProfile`] that its instances get by default.
pub const IMAGE_PROFILE: &str = "rempart.image.hardware-profile";

/// A set of virtual devices.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum HardwareProfile {
    /// Disks and NICs are virtio devices, which are the fastest.
    #[default]
    Virtio,
    /// For systems without virtio drivers: the boot volume is a SATA disk, and the NICs are Intel e1000e.
    Compatible,
}

impl HardwareProfile {
    /// All profiles.
    pub const ALL: &[HardwareProfile] = &[Self::Virtio, Self::Compatible];

    /// Returns the profile's name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Virtio => "virtio",
            Self::Compatible => "compatible",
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
        self != Self::Virtio
    }
}
