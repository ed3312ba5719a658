//! The work that waits for hosts. One scan of the unfinished backups serves the workers of all hosts.
//!
//! A queue may be slightly out of date, so the dispatcher checks each entry against the current state before it assigns it.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::Kind;
use rempart_model::{BackupTask, Detail, Object, State, backup_task, needs_probe};
use uuid::Uuid;

use super::BackupWorker;
use super::fairness::FailureTimes;

/// The next piece of work for a backup or a target.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Job {
    pub(super) uid: Uuid,
    /// The task of a backup; `None` for the probe of a target.
    pub(super) task: Option<BackupTask>,
    lane: Lane,
}

/// The workers that can do a job.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Lane {
    /// `None` if any host can.
    host: Option<String>,
    of_tenants: bool,
}

impl Job {
    /// Returns the job that is due for a backup, target or bucket.
    pub(super) fn of(state: &State, object: &Object) -> Option<Job> {
        let Detail::Backup(detail) = &object.detail else {
            let lane = Lane { host: None, of_tenants: object.urn.kind() == Kind::BackupBucket };
            return needs_probe(object).then_some(Job { uid: object.uid, task: None, lane });
        };
        let (task, host) = backup_task(state, object)?;
        let is_moving =
            || state.by_uid(detail.first.volume_uid).is_some_and(|volume| state.is_transferring(volume));
        let lane = Lane { host: host.map(str::to_owned), of_tenants: detail.bucket.is_some() };
        (task != BackupTask::Store || !is_moving()).then_some(Job { uid: object.uid, task: Some(task), lane })
    }
}

/// The jobs that no lease or backoff holds.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct JobQueue {
    /// The jobs of each lane, the most urgent first, each with its position among all jobs.
    lanes: BTreeMap<Lane, Vec<(usize, Job)>>,
    /// The jobs that were left out. The end of a lease can unblock other jobs of the same volume, so it counts as a change.
    held: BTreeSet<Uuid>,
}

impl JobQueue {
    /// Finds the jobs of all targets, of the unfinished backups, and of the backups that are `unchecked`.
    pub(super) fn scan(
        state: &State,
        unchecked: &[Uuid],
        held: BTreeSet<Uuid>,
        failures: &FailureTimes,
    ) -> JobQueue {
        let backups =
            state.in_flight_of(Kind::Backup).chain(unchecked.iter().filter_map(|uid| state.by_uid(*uid)));
        let targets = state.of_kind(Kind::BackupTarget).chain(state.of_kind(Kind::BackupBucket));
        let free = backups.chain(targets).filter(|object| !held.contains(&object.uid));
        let mut jobs =
            Vec::from_iter(free.filter_map(|object| Some((Job::of(state, object)?, object.modified_at))));
        jobs.sort_by_cached_key(|(job, since)| failures.rank(job.uid, job.task, *since));
        let mut queue = JobQueue { lanes: BTreeMap::new(), held };
        for (position, (job, _)) in jobs.into_iter().enumerate() {
            queue.lanes.entry(job.lane.clone()).or_default().push((position, job));
        }
        queue
    }

    /// Returns the most urgent job in the lanes of `worker` that `is_available`.
    pub(super) fn first_for(
        &self,
        worker: &BackupWorker,
        is_available: impl Fn(&Job) -> bool,
    ) -> Option<&Job> {
        let lanes =
            [Some(worker.host.clone()), None].map(|host| Lane { host, of_tenants: worker.of_tenants });
        let heads =
            lanes.iter().filter_map(|lane| self.lanes.get(lane)?.iter().find(|(_, job)| is_available(job)));
        heads.min_by_key(|(position, _)| position).map(|(_, job)| job)
    }
}
