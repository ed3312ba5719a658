//! The part of the replicated state that belongs to no resource.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rempart_api::{Timestamp, Urn};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Name;
use super::restore::RestoreState;
use crate::core::command::network::FleetNetworkState;
use crate::core::command::{AuditState, RecoveryState, ReplicaIntent};
use crate::core::object::{AccessState, CephRevocation, MeteredPeriod};
use crate::core::version::ClusterVersion;

/// The state that is not an object, such as the cluster's identity and clock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct CoreState {
    /// Identity of the cluster; none until it is founded.
    pub cluster_id: Option<Uuid>,
    /// Raised by a restore from backup; orders desired states across it.
    pub incarnation: u64,
    /// Name of the region.
    pub region: Name,
    /// Zones of the region.
    pub zones: Arc<Vec<String>>,
    /// The latest entry time applied. Monotonic.
    pub clock: Timestamp,
    /// One-time tokens that were used, until they expire.
    #[serde(skip_serializing_if = "RedeemedTokens::is_empty", default)]
    pub redeemed: Arc<RedeemedTokens>,
    /// Requested membership of controllers. Founding members appear only once a change is requested for them.
    #[serde(skip_serializing_if = "Replicas::is_empty", default)]
    pub replicas: Arc<Replicas>,
    /// The cluster version, which determines the entries that may be written.
    #[serde(skip_serializing_if = "ClusterVersion::is_first", default)]
    pub version: ClusterVersion,
    /// From which backup this cluster was restored; none for one that was not.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub restored: Option<Arc<RestoreState>>,
    /// The default SKUs, at most one per kind and catalogue. Recorded from cluster version 4 on.
    #[serde(skip_serializing_if = "BTreeSet::is_empty", default)]
    pub default_skus: Arc<BTreeSet<Urn>>,
    /// The network policy, and the addresses of controllers. Recorded from cluster version 5 on.
    #[serde(skip_serializing_if = "FleetNetworkState::is_empty", default)]
    pub network: Arc<FleetNetworkState>,
    /// The periods that usage records cover; `None` before cluster version 6.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub metered: Option<Arc<MeteredPeriod>>,
    /// The progress of signing and streaming the audit trail. Recorded from cluster version 6 on.
    #[serde(skip_serializing_if = "AuditState::is_empty", default)]
    pub audit: Arc<AuditState>,
    /// The backups of the control plane in the backup targets, and the recovery kit. Recorded from cluster version 7 on.
    #[serde(skip_serializing_if = "RecoveryState::is_empty", default)]
    pub recovery: Arc<RecoveryState>,
    /// The hosts that are yet to lose their access to Ceph, by name. They may no longer exist.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub ceph_revocations: Arc<BTreeMap<String, CephRevocation>>,
    /// The times of the token revocations that have been deleted or changed to another subject, by subject.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub revoked_tokens: Arc<BTreeMap<String, Timestamp>>,
    /// The installation's rule on second factors, and the last uses of its operators. Recorded from cluster version 7 on.
    #[serde(skip_serializing_if = "AccessState::is_empty", default)]
    pub access: Arc<AccessState>,
}

/// The requested membership of each controller.
pub type Replicas = BTreeMap<u64, ReplicaIntent>;

/// Redeemed tokens with their expiry times. An expired token is refused anyway, so it is dropped.
pub type RedeemedTokens = BTreeMap<Uuid, Timestamp>;
