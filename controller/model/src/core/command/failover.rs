//! The leader's commands that fence a host and move its resources. An operator's are host actions.

use rempart_api::{Timestamp, Urn};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::core::object::FenceObstacle;

/// See [`super::Command::Failover`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FailoverCommand {
    /// Name of the failed host.
    pub host: String,
    /// The step, which is verified when applied.
    pub step: FailoverStep,
}

/// A step of a host's failover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum FailoverStep {
    /// Neither the leader nor its peers reach the host. Refused unless the host still has this `changed_index`.
    Fence(u64),
    /// Ceph has accepted a blocklist entry.
    Blocklisted {
        /// Id of the fence.
        fence: u64,
        /// Id of the storage pool.
        pool: Uuid,
    },
    /// The host's BMC has reported that it is off. Refused unless the host has been unreachable since this time.
    PoweredOff(Timestamp),
    /// The result of a check of the host's BMC, or of a failed power-off.
    BmcChecked {
        /// The host's resource version, which identifies the BMC's settings.
        version: u64,
        /// The reason for a failure.
        trouble: Option<String>,
    },
    /// Place an instance with its volumes, or an unattached volume, on another host.
    Evacuate {
        /// The instance or volume.
        urn: Urn,
        /// The proposed host; `None` completes a deletion.
        target: Option<String>,
        /// Whether an operator's recovery is the cause.
        recovery: bool,
    },
    /// The host is back and has no stale guests: its blocklist entries stop counting as proofs.
    Lift,
    /// The host has removed the blocklist entries of the fence with this id.
    Lifted(u64),
    /// An attempt to fence the host has failed. Ignored unless the host has been unreachable since this time.
    Obstructed(Timestamp, FenceObstacle),
    /// The result of an attempt to end the host's access to a Ceph pool.
    CephRevoked {
        /// The id of the revocation.
        revocation: u64,
        /// The id of the storage pool.
        pool: Uuid,
        /// The reason for a failure.
        trouble: Option<String>,
    },
}
