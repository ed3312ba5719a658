//! Ethernet addresses.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// An Ethernet address, written `02:00:00:00:00:01`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Mac(pub [u8; 6]);

impl Mac {
    /// The host-side MAC address of every tap on every host, so that a guest's gateway stays the same when the guest moves.
    pub const GATEWAY: Mac = Mac([0x02, 0x00, 0x5e, 0x00, 0x00, 0x01]);

    /// The MAC address of every load balancer's front.
    pub(crate) const FRONT: Mac = Mac([0x02, 0x00, 0x5e, 0x00, 0x00, 0x02]);

    /// Returns the MAC address of a host's tunnel devices, derived from its tunnel address.
    pub(crate) fn of_host(tunnel: IpAddr) -> Mac {
        match tunnel {
            IpAddr::V4(tunnel) => {
                let [a, b, c, d] = tunnel.octets();
                Mac([0x02, 0xfe, a, b, c, d])
            }
            // Hash the whole address (FNV-1a), because hosts may differ in any part of it.
            IpAddr::V6(tunnel) => {
                let add = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
                let hash = tunnel.octets().into_iter().fold(0xcbf2_9ce4_8422_2325, add);
                let [_, _, _, a, b, c, d, e] = hash.to_be_bytes();
                Mac([0x06, a, b, c, d, e])
            }
        }
    }

    /// Returns the MAC address to which other hosts send the packets for a router.
    pub(crate) fn of_router(uid: uuid::Uuid) -> Mac {
        let [.., a, b, c, d, e] = uid.into_bytes();
        Mac([0x0a, a, b, c, d, e])
    }

    /// Returns the MAC address of one end of the veth pair between a network and the edge.
    pub(crate) fn of_pair(vni: u32, end: VethEnd) -> Mac {
        let [_, a, b, c] = vni.to_be_bytes();
        Mac([0x02, 0xfc, if end == VethEnd::Edge { 1 } else { 0 }, a, b, c])
    }

    /// Returns the MAC address of the host's end of the veth pair to a network that uses the host's uplink.
    pub(crate) fn of_uplink(vni: u32) -> Mac {
        let [_, a, b, c] = vni.to_be_bytes();
        Mac([0x02, 0xfc, 2, a, b, c])
    }

    /// Returns the link-local IPv6 address that derives from this address (RFC 4291).
    pub(crate) fn link_local(self) -> IpAddr {
        let [a, b, c, d, e, f] = self.0;
        IpAddr::from([0xfe, 0x80, 0, 0, 0, 0, 0, 0, a ^ 2, b, c, 0xff, 0xfe, d, e, f])
    }

    pub(crate) fn is_unicast(self) -> bool {
        self.0[0] & 1 == 0 && self.0 != [0; 6]
    }
}

/// An end of the veth pair between a network and the edge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VethEnd {
    Network,
    Edge,
}

impl fmt::Display for Mac {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, e, g] = self.0;
        write!(f, "{a:02x}:{b:02x}:{c:02x}:{d:02x}:{e:02x}:{g:02x}")
    }
}

impl FromStr for Mac {
    type Err = String;

    fn from_str(text: &str) -> Result<Mac, String> {
        let bytes: Result<Vec<u8>, _> = text.split(':').map(|byte| u8::from_str_radix(byte, 16)).collect();
        let bytes: Option<[u8; 6]> = bytes.ok().and_then(|bytes| bytes.try_into().ok());
        bytes
            .filter(|_| text.len() == 17)
            .map(Mac)
            .ok_or_else(|| format!("{text:?} is not a valid MAC address, such as 02:00:00:00:00:01"))
    }
}

impl TryFrom<String> for Mac {
    type Error = String;

    fn try_from(text: String) -> Result<Mac, String> {
        text.parse()
    }
}

impl From<Mac> for String {
    fn from(mac: Mac) -> String {
        mac.to_string()
    }
}
