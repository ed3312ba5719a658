//! Keeps the RBD images of running guests listed as open in Ceph.
//!
//! Other hosts and `rbd rm` recognise an open image by its watchers. librbd gives its watch up for good once it has been
//! blocklisted, although it writes again when the entry is removed. The agent then watches the image in the guest's place, until
//! the guest closes it.

use crate::disk::DiskError;
use crate::disk::source::rbd_image_name;
use crate::disk::volumes::Volumes;
use crate::execute::{ActionError, Executor};
use crate::periodic;
use rempart_ceph::{CephPool, ImageWatch};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use uuid::Uuid;

const TICK: Duration = Duration::from_secs(1);
/// Interval between checks of all images. These find the effects of a blocklist entry that was too brief for the agent to notice.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);
const RETRY_DELAY: Duration = Duration::from_secs(15);

/// The watches that the agent holds for its guests.
pub struct SubstituteWatches {
    executor: Executor,
    volumes: Volumes,
    held: BTreeMap<Uuid, ImageWatch>,
    next_check: Instant,
}

impl SubstituteWatches {
    /// Starts a thread that keeps the watches until the process exits.
    pub fn spawn(executor: Executor, volumes: Volumes) -> std::io::Result<()> {
        let mut watches = Self { executor, volumes, held: BTreeMap::new(), next_check: Instant::now() };
        periodic::spawn("rbd-watches", TICK, move || watches.update())
    }

    fn update(&mut self) {
        if self.volumes.ceph.take_unblocked() || Instant::now() >= self.next_check {
            let outcome = self.replace_lost_watches();
            if let Err(error) = &outcome {
                tracing::warn!(%error, "cannot check the watchers of RBD images; retrying");
            }
            // A new watch is verified by the next check.
            let is_settled = outcome.is_ok_and(|replaced| replaced == 0);
            self.next_check = Instant::now() + if is_settled { CHECK_INTERVAL } else { RETRY_DELAY };
        }
        if let Ok(open) = self.open_among(self.held.keys().copied().collect()) {
            self.held.retain(|volume, _| open.contains(volume));
        }
    }

    /// Watches each open image that has no watcher on this host, and returns their number.
    fn replace_lost_watches(&mut self) -> Result<usize, ActionError> {
        let ledger = self.executor.ledger.lock().snapshot();
        let in_ceph =
            ledger.volumes.keys().filter(|volume| self.volumes.data.rbd_link(**volume).is_symlink());
        let (mut replaced, mut failure) = (0, None);
        for volume in self.open_among(in_ceph.copied().collect())? {
            let Some(wanted) = &ledger.volumes[&volume].volume.pool else { continue };
            match self.volumes.ceph.usable(wanted).and_then(|pool| self.watch_if_lost(&pool, volume)) {
                Ok(was_lost) => replaced += usize::from(was_lost),
                Err(error) => failure = Some(error),
            }
        }
        failure.map_or(Ok(replaced), |error| Err(error.into()))
    }

    fn watch_if_lost(&mut self, pool: &CephPool, volume: Uuid) -> Result<bool, DiskError> {
        let (image, own) = (rbd_image_name(volume), self.volumes.ceph.own_addresses(pool));
        let is_lost = !pool.watchers(&image)?.iter().any(|address| own.contains(address));
        if is_lost {
            tracing::info!(%volume, "a guest has lost its watch on an RBD image; watching in its place");
            self.held.insert(volume, pool.watch(&image)?);
        }
        Ok(is_lost)
    }

    /// Returns those of the volumes that a guest has open.
    fn open_among(&self, mut volumes: BTreeSet<Uuid>) -> Result<BTreeSet<Uuid>, ActionError> {
        if !volumes.is_empty() {
            let running = self.executor.hypervisor.running()?;
            volumes.retain(|volume| running.iter().any(|domain| domain.uses(&rbd_image_name(*volume))));
        }
        Ok(volumes)
    }
}
