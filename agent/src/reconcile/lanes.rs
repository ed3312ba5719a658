//! Assigns steps to separate worker pools, so that slow networks, backup targets and Ceph clusters do not delay other steps.

use super::workers::{SequenceOutcome, StepSequence, WorkerPool};
use crate::execute::Executor;
use crate::plan::{Action, Claim};
use crate::world::ObservedHost;
use tokio::sync::mpsc;

/// Maximum number of objects whose steps run concurrently. An instance and its chained volumes count as one.
const CONCURRENT_OBJECTS: usize = 8;
/// Maximum number of concurrent image downloads. They are network-bound, and must not block other steps.
const CONCURRENT_FETCHES: usize = 2;
/// Maximum number of concurrent restores from backups, which can take hours.
const CONCURRENT_RESTORES: usize = 2;
/// Maximum number of uploaded volumes that are read back concurrently, which can take as long.
const CONCURRENT_VERIFICATIONS: usize = 2;
/// Maximum number of guests with volumes in Ceph whose steps run concurrently. Each may block one of the five calls that libvirtd
/// serves at a time.
const CONCURRENT_CEPH_GUESTS: usize = 3;

pub(super) struct WorkerLanes {
    ordinary: WorkerPool,
    fetches: WorkerPool,
    /// Restores from backups and copies of encrypted uploads.
    restores: WorkerPool,
    verifications: WorkerPool,
    ceph_volumes: WorkerPool,
    ceph_guests: WorkerPool,
}

impl WorkerLanes {
    /// Creates the pools, which send each outcome to `ended`.
    pub(super) fn new(executor: &Executor, ended: &mpsc::UnboundedSender<SequenceOutcome>) -> Self {
        let pool = |workers| WorkerPool::new(executor.clone(), workers, ended.clone());
        Self {
            ordinary: pool(CONCURRENT_OBJECTS),
            fetches: pool(CONCURRENT_FETCHES),
            restores: pool(CONCURRENT_RESTORES),
            verifications: pool(CONCURRENT_VERIFICATIONS),
            ceph_volumes: pool(CONCURRENT_OBJECTS),
            ceph_guests: pool(CONCURRENT_CEPH_GUESTS),
        }
    }

    /// Queues a sequence. Returns at once.
    pub(super) fn submit(&self, sequence: StepSequence, world: &ObservedHost) {
        let transfer =
            sequence.steps.iter().flat_map(|steps| &steps.actions).find_map(|action| match action {
                Action::FetchImage(_) => Some(&self.fetches),
                Action::RestoreBackup { .. } | Action::CopyUpload { .. } => Some(&self.restores),
                Action::VerifyUpload { .. } => Some(&self.verifications),
                _ => None,
            });
        let in_ceph = |claim: &Claim| matches!(claim, Claim::Volume(uid) | Claim::Snapshots(uid) if world.in_ceph.contains_key(uid));
        let has_guest = sequence.claims.iter().any(|claim| matches!(claim, Claim::Instance(_)));
        let pool = transfer.unwrap_or(match sequence.claims.iter().any(in_ceph) {
            true if has_guest => &self.ceph_guests,
            true => &self.ceph_volumes,
            false => &self.ordinary,
        });
        pool.submit(sequence);
    }

    /// Discards queued sequences, and waits for the running ones to end.
    pub(super) async fn drain(&self) {
        let Self { ordinary, fetches, restores, verifications, ceph_volumes, ceph_guests } = self;
        tokio::join!(
            ordinary.drain(),
            fetches.drain(),
            restores.drain(),
            verifications.drain(),
            ceph_volumes.drain(),
            ceph_guests.drain()
        );
    }
}
