//! Detects guests that `libvirt-guests` shut down, because the host is going down or the service was stopped or restarted.
//!
//! libvirt cannot distinguish such a guest from one that shut itself down. But the service lists the guests that it is about to shut
//! down in a file, which it removes when it starts again:
//!
//! ```text
//!   service stops ── file written ── guests go off ── 10 min ─────────────────> over: they may be started
//!                                        └── service started, file removed ───> (the ledger records that they are to start)
//! ```
//!
//! Until then nothing is started: the host may be going down, and the service waits for each of its guests to be off.

use super::{Domain, OffCause};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};
use uuid::Uuid;

#[cfg(test)]
mod tests;

/// Longer than the service waits for its guests (`SHUTDOWN_TIMEOUT`, 300 s). A host that is still up by then stays up.
const OVER_AFTER: Duration = Duration::from_secs(600);

/// The file that `libvirt-guests` writes.
#[derive(Debug)]
pub struct HostShutdown {
    file: PathBuf,
    observations: Mutex<ShutdownObservations>,
}

/// Observations since the file was written.
#[derive(Debug, Default)]
struct ShutdownObservations {
    written: Option<SystemTime>,
    /// Guests that ran after the shutdown was over; if they stop now, the cause is a different one.
    ran_again: BTreeSet<Uuid>,
}

impl HostShutdown {
    /// Creates a detector that reads `file`.
    pub fn from_file(file: impl Into<PathBuf>) -> Self {
        Self { file: file.into(), observations: Mutex::default() }
    }

    /// Corrects the off cause of domains that the service shut down.
    pub(super) fn explain(&self, domains: &mut [Domain]) {
        let Ok(written) = self.file.metadata().and_then(|file| file.modified()) else { return };
        let Ok(text) = std::fs::read_to_string(&self.file) else { return };
        // A line for each libvirt: its URI, and UUIDs.
        let listed: BTreeSet<Uuid> =
            text.split_whitespace().filter_map(|word| Uuid::parse_str(word).ok()).collect();
        // If the clock was set back, the file's time is in the future and its age is unknown.
        let over = written.elapsed().map_or(true, |age| age >= OVER_AFTER);
        let mut observations = self.observations.lock();
        if observations.written != Some(written) {
            *observations = ShutdownObservations { written: Some(written), ran_again: BTreeSet::new() };
        }
        for domain in domains.iter_mut().filter(|domain| listed.contains(&domain.uuid)) {
            if domain.running {
                if over {
                    observations.ran_again.insert(domain.uuid);
                }
            } else if domain.off_cause.is_some() && !observations.ran_again.contains(&domain.uuid) {
                domain.off_cause = Some(OffCause::HostShutdown { over });
            }
        }
    }
}
