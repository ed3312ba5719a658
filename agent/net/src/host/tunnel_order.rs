//! The controllers' instructions for the encryption of the tunnels.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// The number of a set of keys, one for each host.
pub type KeyGeneration = u32;

/// The generation that stands for no encryption.
pub const CLEAR_TEXT: KeyGeneration = 0;

/// The generations whose packets a host accepts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TunnelStage {
    /// A number that grows with every change of the generations.
    pub step: u64,
    /// The generation with which this host sends.
    pub active: KeyGeneration,
    /// The generation that this host probes.
    pub next: Option<KeyGeneration>,
    /// The generation with which other hosts may still send.
    pub previous: Option<KeyGeneration>,
}

/// A stage, with the peers for which a host puts it in force.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TunnelOrder {
    /// The stage.
    #[serde(flatten)]
    pub stage: TunnelStage,
    /// The id to report once the next generation has reached all peers; 0 for none.
    pub probe: u64,
    /// The MTU of the network between the hosts.
    pub underlay_mtu: u32,
    /// All hosts, including this one.
    pub peers: Vec<TunnelPeer>,
}

/// A host at the end of tunnels.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TunnelPeer {
    /// Name of the host.
    pub name: String,
    /// The host's tunnel endpoint.
    pub address: IpAddr,
    /// The host's public keys, which must be valid Base64.
    pub keys: BTreeMap<KeyGeneration, String>,
}

impl TunnelStage {
    fn generations(self) -> impl Iterator<Item = KeyGeneration> {
        [self.previous, Some(self.active), self.next].into_iter().flatten()
    }

    /// Returns the generations for which this host needs a key.
    pub fn generations_with_keys(self) -> impl Iterator<Item = KeyGeneration> {
        self.generations().filter(|generation| *generation != CLEAR_TEXT)
    }

    pub(crate) fn accepts_clear_text(self) -> bool {
        self.generations().any(|generation| generation == CLEAR_TEXT)
    }

    /// Returns the generation whose paths this host tests, unless the tunnels stay in clear text.
    pub fn probed(self) -> Option<KeyGeneration> {
        self.next.or((self.active != CLEAR_TEXT).then_some(self.active))
    }
}

impl TunnelOrder {
    /// Returns the other hosts that can exchange packets of a generation with the one at `local`.
    pub(crate) fn peers_of(
        &self,
        local: IpAddr,
        generation: KeyGeneration,
    ) -> impl Iterator<Item = &TunnelPeer> {
        self.peers.iter().filter(move |peer| {
            peer.address != local && (generation == CLEAR_TEXT || peer.keys.contains_key(&generation))
        })
    }
}
