//! The data with which a guest configures itself at its first boot.

use super::network::parsed;
use ipnet::IpNet;
use rempart_net::Mac;
use rempart_proto::agent::v1 as wire;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::IpAddr;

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
