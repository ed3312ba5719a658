//! The stored types of the tunnels' encryption. `network::policy::tunnels` has the protocol.

use std::collections::BTreeMap;

use rempart_api::Timestamp;
use rempart_api::fleet_network::CheckFailure;
use serde::{Deserialize, Serialize};

/// The number of a set of keys, one for each host. Successive generations alternate between two WireGuard devices.
pub(crate) type KeyGeneration = u32;

/// The generation that stands for no encryption.
pub(crate) const CLEAR_TEXT: KeyGeneration = 0;

/// The generations that all hosts use. They accept packets of each, and send with the active one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TunnelStage {
    /// A number that grows with every change. A host never returns to a lower one.
    pub step: u64,
    /// The generation with which hosts send.
    pub active: KeyGeneration,
    /// The generation that hosts are probing.
    pub next: Option<KeyGeneration>,
    /// The generation with which some hosts may still send.
    pub previous: Option<KeyGeneration>,
}

/// The cluster's stage, and what ends it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TunnelState {
    /// The current stage.
    pub stage: TunnelStage,
    /// The start of that stage.
    pub since: Option<Timestamp>,
    /// Whether an operator has asked for keys that are newer than those of this stage.
    pub wants_new_keys: bool,
}

impl TunnelState {
    pub(crate) fn is_initial(&self) -> bool {
        *self == Self::default()
    }
}

impl super::network::HostUplink {
    /// Returns the public keys of the host's tunnels.
    pub(crate) fn tunnel_keys(&self) -> impl Iterator<Item = (&KeyGeneration, &String)> {
        self.tunnels.iter().flat_map(|report| &report.keys)
    }
}

/// A host's part in the encryption, as its agent reports it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TunnelReport {
    /// The stage that the host has put in force.
    pub stage: TunnelStage,
    /// The host's public keys, in Base64.
    pub keys: BTreeMap<KeyGeneration, String>,
    /// The id of the probe that has reached all other hosts; 0 for none.
    pub passed_probe: u64,
    /// The host's faults, and the peers that it cannot reach.
    pub failures: Vec<CheckFailure>,
}
