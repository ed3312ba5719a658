//! Paces the leader's rounds over all resources of a kind, so that their share of a core does not grow with the region.

use std::time::Duration;

const PAUSE_PER_WORK: u32 = 20;
/// A round also takes long if the process stalls, which must not delay the next one by much.
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// Returns the pause after a round that took the time `work`.
pub(crate) fn pause_after(work: Duration, minimum: Duration) -> Duration {
    (work * PAUSE_PER_WORK).min(MAX_PAUSE).max(minimum)
}
