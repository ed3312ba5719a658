//! The data with which a guest configures itself at its first boot.

use rempart_net::Mac;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Data for cloud-init, cloudbase-init or Ignition. This is tenant data, so `Debug` shows sizes only.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seed {
    /// cloud-init runs its once-per-instance modules again when it changes.
    pub instance_id: String,
    /// Host name of the guest.
    pub hostname: String,
    /// Keys for the default user.
    pub ssh_keys: Vec<String>,
    /// Passed on byte for byte.
    pub user_data: String,
    /// Interfaces to networks, the primary one first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nics: Vec<SeedNic>,
    /// The initial password of a Windows guest. A seed that has one is written as a config drive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub admin_password: Option<String>,
    /// Whether it is for Ignition. Such a seed is written as a config drive too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignition: bool,
}

/// Guest-side configuration of a network interface.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeedNic {
    /// MAC address that identifies the interface.
    pub mac: Mac,
    /// Whether the guest should request an IPv4 address.
    pub ipv4: bool,
    /// Whether the guest should request an IPv6 address.
    pub ipv6: bool,
}

impl Seed {
    /// Returns whether the seed holds user data, SSH keys or a password, which must not outlive the guest.
    pub fn has_secrets(&self) -> bool {
        !(self.user_data.is_empty() && self.ssh_keys.is_empty() && self.admin_password.is_none())
    }
}

impl fmt::Debug for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Seed")
            .field("ssh_keys", &self.ssh_keys.len())
            .field("user_data_bytes", &self.user_data.len())
            .finish_non_exhaustive()
    }
}
