//! The data with which a guest configures itself at its first boot.

use super::network::parsed;
use crate::keys::VolumeKey;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ipnet::IpNet;
use rempart_net::Mac;
use rempart_proto::agent::v1 as wire;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::{fmt, io, mem};

/// The associated data of [`Seed::sealed`], which names its format.
const FORMAT: &str = "rempart seed secrets 1";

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
    /// The user data and the password as a JSON array, encrypted with the guest's key, in base64. Their own fields are then empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<String>,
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
    /// The configuration of an interface that has no DHCP server. It replaces both requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fixed: Option<StaticAddresses>,
}

/// The static configuration of an interface.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StaticAddresses {
    /// The addresses, each with the prefix length of its subnet.
    pub addresses: Vec<(IpAddr, u8)>,
    /// The default gateways, at most one per IP version.
    pub gateways: Vec<IpAddr>,
    /// The DNS servers.
    pub resolvers: Vec<IpAddr>,
}

impl SeedNic {
    /// Parses and validates a message.
    pub(super) fn from_wire(message: wire::SeedNic) -> Result<SeedNic, String> {
        let fixed = |fixed: wire::StaticAddresses| {
            let addresses: Vec<IpNet> = parsed(&fixed.addresses)?;
            Ok::<_, String>(StaticAddresses {
                addresses: addresses.iter().map(|address| (address.addr(), address.prefix_len())).collect(),
                gateways: parsed(&fixed.gateways)?,
                resolvers: parsed(&fixed.resolvers)?,
            })
        };
        let fixed = message.fixed.map(fixed).transpose()?;
        Ok(SeedNic { mac: message.mac.parse()?, ipv4: message.ipv4, ipv6: message.ipv6, fixed })
    }
}

impl Seed {
    /// Returns whether the seed holds user data, SSH keys or a password, which must not outlive the guest.
    pub fn has_secrets(&self) -> bool {
        self.has_clear_secrets() || !self.ssh_keys.is_empty() || self.sealed.is_some()
    }

    fn has_clear_secrets(&self) -> bool {
        !self.user_data.is_empty() || self.admin_password.is_some()
    }

    /// Encrypts the user data and the password, if there are any. An `earlier` seed lends its ciphertext if that has the same
    /// content, so that an unchanged seed stays equal.
    pub fn seal(&mut self, key: &VolumeKey, earlier: Option<&Seed>) -> io::Result<()> {
        if !self.has_clear_secrets() {
            return Ok(());
        }
        let secrets = (mem::take(&mut self.user_data), self.admin_password.take());
        self.sealed = match earlier.filter(|earlier| earlier.secrets(key).as_ref() == Some(&secrets)) {
            Some(earlier) => earlier.sealed.clone(),
            None => Some(STANDARD.encode(key.seal(FORMAT, serde_json::to_vec(&secrets)?)?)),
        };
        Ok(())
    }

    /// Returns a sealed seed in clear text; `None` if `key` does not open it.
    pub fn opened(&self, key: &VolumeKey) -> Option<Seed> {
        let (user_data, admin_password) = self.secrets(key)?;
        Some(Seed { user_data, admin_password, sealed: None, ..self.clone() })
    }

    fn secrets(&self, key: &VolumeKey) -> Option<(String, Option<String>)> {
        serde_json::from_slice(&key.open(FORMAT, STANDARD.decode(self.sealed.as_ref()?).ok()?)?).ok()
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
