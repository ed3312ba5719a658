//! Consensus settings, chosen by the operator and the process.

use std::{path::PathBuf, time::Duration};

use super::error::StartError;

/// Consensus settings of one replica.
#[derive(Debug, Clone)]
pub struct Settings {
    /// This replica's id. Never reused, even after the replica is permanently removed.
    pub replica_id: u64,
    /// The directory of the log. Created if it is missing.
    pub log_dir: PathBuf,
    /// Intervals and timeouts.
    pub timing: Timing,
    /// Size limits.
    pub limits: Limits,
}

impl Settings {
    /// Creates settings with default timing and limits.
    #[must_use]
    pub fn new(replica_id: u64, log_dir: impl Into<PathBuf>) -> Self {
        Self { replica_id, log_dir: log_dir.into(), timing: Timing::default(), limits: Limits::default() }
    }
}

/// Intervals and timeouts of consensus.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timing {
    /// Interval between the leader's heartbeats.
    pub heartbeat: Duration,
    /// The shortest time without a heartbeat after which a follower campaigns.
    pub silence_min: Duration,
    /// The longest such time. Each campaign picks a random timeout between the two, so that split votes do not persist.
    pub silence_max: Duration,
    /// Time after which a proposal fails with [`Unknown`](super::ProposeError::Unknown).
    pub propose_timeout: Duration,
    /// Timeout for a request that carries entries: enough for 4 MiB over a slow link to a slow disk.
    pub append_timeout: Duration,
}

impl Default for Timing {
    /// A lost leader is replaced about a second after its last heartbeat; five lost heartbeats are not yet a lost leader.
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(150),
            silence_min: Duration::from_millis(750),
            silence_max: Duration::from_millis(1000),
            propose_timeout: Duration::from_secs(10),
            append_timeout: Duration::from_secs(5),
        }
    }
}

impl Timing {
    /// Builds openraft's configuration. openraft's followers hold a leader lease of `election_timeout_max`, and only then start the
    /// election timeout, a random value between min and max. The effective timeout is therefore `max + min` to `2 * max`. Our
    /// settings state the effective timeout, and this solves for openraft's values.
    pub(crate) fn to_config(&self) -> Result<openraft::Config, StartError> {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let max = millis(self.silence_max) / 2;
        let min = millis(self.silence_min).saturating_sub(max);
        let heartbeat = millis(self.heartbeat);
        if heartbeat == 0 || min <= heartbeat || max <= min {
            return Err(StartError::Timing(format!(
                "heartbeat {:?}, silence {:?} to {:?}: requires 0 < heartbeat < silence_min - silence_max / 2 and silence_min < \
                 silence_max",
                self.heartbeat, self.silence_min, self.silence_max
            )));
        }
        let config = openraft::Config {
            cluster_name: "rempart".to_owned(),
            heartbeat_interval: heartbeat,
            election_timeout_min: min,
            election_timeout_max: max,
            enable_pre_vote: Some(true),
            // A restarted leader stands for election like anyone else: its followers may have moved on.
            enable_leader_restore: Some(false),
            // `snapshot::compaction` decides when to snapshot and how much to purge, based on bytes.
            snapshot_policy: openraft::SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            // This count is not the effective limit: `limited_get_log_entries` bounds a request in bytes.
            max_payload_entries: 4096,
            // While `apply` is stalled, each advance of the commit index takes one slot, and a full channel blocks all of openraft's
            // responses. New entries are rejected before that (`Node::is_held_up`).
            state_machine_channel_size: Some(1 << 16),
            backoff: Some("100ms 200ms 400ms ..500ms".to_owned()),
            ..openraft::Config::default()
        };
        config.validate().map_err(|error| StartError::Timing(error.to_string()))
    }
}

/// Bounds in bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Proposals accepted and not yet applied. Beyond it, [`Overloaded`](super::ProposeError::Overloaded). Below
    /// [`MAX_PROPOSAL_BYTES`](super::MAX_PROPOSAL_BYTES) the largest are never accepted.
    pub in_flight_bytes: usize,
    /// Entries at the end of the log kept in memory, for followers and `apply`. Older ones are read from disk.
    pub tail_bytes: usize,
    /// Size of a log segment file, the unit of purging: 4 KiB to 1 GiB.
    pub segment_bytes: u64,
    /// Log growth since the newest snapshot that triggers the next one. The snapshot's size applies instead if it is larger.
    pub snapshot_after_bytes: u64,
    /// Amount of log retained before the newest snapshot, for replicas that were briefly offline.
    pub keep_bytes: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            in_flight_bytes: 64 << 20,
            tail_bytes: 8 << 20,
            segment_bytes: 64 << 20,
            snapshot_after_bytes: 256 << 20,
            keep_bytes: 64 << 20,
        }
    }
}

#[cfg(test)]
mod tests;
