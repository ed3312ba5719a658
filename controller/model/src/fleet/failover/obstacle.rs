//! The reasons for an unfinished fence that only the leader observes. It records them, so that every controller can give them.

use std::collections::BTreeSet;

use super::PowerOffCause;
use crate::core::command::FailoverStep;
use crate::core::message::Message;
use crate::core::object::FenceObstacle;
use crate::core::state::State;
use crate::core::version::ClusterVersion;
use crate::fleet::migration::storable;

impl FenceObstacle {
    /// Creates the obstacle for an error that a host has reported.
    pub fn blocklist_failed(error: &str) -> Self {
        Self::BlocklistFailed(storable(error.trim().trim_end_matches('.')))
    }

    /// Returns a sentence for operators.
    pub fn describe(&self, host: &str) -> Message {
        match self {
            Self::Responds => message!(
                "fence-obstacle.responds",
                "Host {host} is not fenced, because another host still reaches it."
            ),
            Self::NoPeer => {
                message!(
                    "fence-obstacle.no-peer",
                    "Host {host} is not fenced, because no other host has access to its storage pools."
                )
            }
            Self::PeersSilent => {
                message!(
                    "fence-obstacle.peers-silent",
                    "Host {host} is not fenced, because the hosts that should probe it do not reply."
                )
            }
            Self::BlocklistFailed(why) => message!(
                "fence-obstacle.blocklist",
                "Host {host} cannot be added to Ceph's blocklist: {why}."
            ),
        }
    }
}

impl State {
    /// Returns the step that records an obstacle; `None` if the cluster version cannot store it.
    pub fn obstacle_step(&self, host: &str, obstacle: FenceObstacle) -> Option<FailoverStep> {
        let since = self.host_detail(host)?.since?;
        (self.core.version >= ClusterVersion::WITH_FENCE_OBSTACLES)
            .then_some(FailoverStep::Obstructed(since, obstacle))
    }

    /// Returns the recorded obstacle to a host's fence, unless the leader has stopped making such attempts.
    pub fn fence_obstacle(&self, host: &str) -> Option<&FenceObstacle> {
        let detail = self.host_detail(host)?;
        let obstacle = detail.fence_obstacle.as_ref()?;
        let is_current = match (detail.fence.as_deref(), obstacle) {
            (None, _) => self.fence_hold(host, &BTreeSet::new(), self.core.clock).is_none(),
            (Some(fence), FenceObstacle::BlocklistFailed(_)) => {
                fence.confirmed_by.is_none() && fence.blocklists.values().any(|entry| !entry.confirmed)
            }
            // The peers probe the host again before its BMC powers it off.
            (Some(_), _) => self.power_off_cause(host) == Some(PowerOffCause::UncoveredVolumes),
        };
        is_current.then_some(obstacle)
    }
}
