//! The stored state of a host.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use rempart_api::Timestamp;
use rempart_api::fleet::HostReport;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{DrainDetail, Fence, FenceObstacle, MigrationTraits};
use crate::core::command::OrphanAction;
use crate::core::command::network::{CheckResult, HostUplink};

/// Internal state of a host.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct HostDetail {
    /// The host's latest self-report.
    pub report: HostReport,
    /// Whether the agent is in contact with the leader.
    pub reachable: bool,
    /// Time at which `reachable` last changed; `None` if the host was never seen.
    pub since: Option<Timestamp>,
    /// Time at which the self-report last changed.
    pub reported_at: Option<Timestamp>,
    /// The key that the host's certificates must have; `None` until it has enrolled.
    pub identity: Option<HostCredential>,
    /// Pending operator orders for orphans on this host.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub orders: BTreeMap<Uuid, OrphanAction>,
    /// Addresses that it uses on the external network. Empty before cluster version 4.
    #[serde(skip_serializing_if = "HostAddresses::is_empty", default)]
    pub addresses: HostAddresses,
    /// Set from a drain request until the host is uncordoned.
    pub drain: Option<Box<DrainDetail>>,
    /// Set from the start of a failover until the host is back and has no stale guests.
    pub fence: Option<Box<Fence>>,
    /// The reason why the fencing of this outage makes no progress.
    pub fence_obstacle: Option<FenceObstacle>,
    /// Present if the spec has a BMC.
    pub bmc: Option<rempart_api::failover::BmcStatus>,
    /// The facts for migrations that its agent last reported.
    #[serde(skip_serializing_if = "MigrationTraits::is_unknown", default)]
    pub traits: MigrationTraits,
    /// The facts about its own network that its agent last reported.
    #[serde(skip_serializing_if = "HostUplink::is_empty", default)]
    pub uplink: HostUplink,
    /// The host's result in the last network check that it took part in.
    pub network_check: Option<CheckResult>,
}

/// A host's addresses on the external network, as last reported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct HostAddresses {
    /// The host's own addresses.
    pub own: BTreeSet<IpAddr>,
    /// Gateways, resolvers, and network and broadcast addresses.
    pub reserved: BTreeSet<IpAddr>,
    /// Public addresses that it answers for, each with the tenant that held it at the first report; empty if none did.
    pub public: BTreeMap<IpAddr, String>,
}

impl HostAddresses {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl HostDetail {
    /// Returns whether the host has ever connected.
    pub fn was_seen(&self) -> bool {
        self.since.is_some()
    }

    /// Returns whether an operator revoked the host's identity.
    pub fn is_revoked(&self) -> bool {
        self.identity.as_ref().is_some_and(|identity| identity.revoked_at.is_some())
    }
}

/// A host's credential: the holder of this key is authenticated as the host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HostCredential {
    /// SHA-256 of its public key (SPKI, DER), 64 lower-case hexadecimal digits.
    pub key_sha256: String,
    /// Time of enrolment.
    pub enrolled_at: Timestamp,
    /// Time of revocation.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub revoked_at: Option<Timestamp>,
}
