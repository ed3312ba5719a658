//! The intervals that follow from the setting `dead-host-seconds`.
//!
//! A lower value has a silent host probed sooner. The probe is the evidence of its death, and always takes the same time.

use std::ops::RangeInclusive;
use std::time::Duration;

/// The time for which an agent probes another host (`agent/src/fencing.rs`).
const PROBE_SECONDS: u32 = 5;
/// A longer interval would let the agents' keepalive pings begin.
const MAX_HEARTBEAT_SECONDS: u32 = 5;

/// The time from a host's last message until it can be declared dead, in seconds within [`DeadHostTime::RANGE`].
#[derive(Debug, Clone, Copy)]
pub struct DeadHostTime(pub(crate) u32);

impl DeadHostTime {
    /// The default.
    pub const DEFAULT: DeadHostTime = DeadHostTime(15);
    /// The valid values. The lowest allows for two heartbeats, a second apart, before the probe.
    pub const RANGE: RangeInclusive<u32> = 7..=240;

    /// Returns the silence after which peers probe a host.
    pub fn until_probe(self) -> Duration {
        Duration::from_secs((self.0 - PROBE_SECONDS).into())
    }

    /// Returns the interval between an agent's heartbeats. One late heartbeat must not start a probe.
    pub fn heartbeat_interval(self) -> Duration {
        Duration::from_secs(((self.0 - PROBE_SECONDS) / 2).min(MAX_HEARTBEAT_SECONDS).into())
    }

    /// Returns the idle timeout of a session. A host is not declared dead while it has one.
    pub fn session_timeout(self) -> Duration {
        Duration::from_secs(self.0.into()).min(super::RECONNECT_TIMEOUT)
    }
}
