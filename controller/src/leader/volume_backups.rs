//! Volume backups: assigns backup tasks to hosts, with the keys they need.
//!
//! ```text
//!   host ── Next ──> leader: which backup has something to be done (State), and nobody at work on it? ── Task, keys ──> host
//!   host ── Report ──> Backup (log)
//! ```
//!
//! A host's worker handles one backup at a time, so its next request releases its previous task for reassignment. Assignments are
//! kept only in memory here; a new leader may assign a task twice. Format 2 is safe under any overlap of tasks
//! (`docs/design/backups.md`).
//!
//! Invariants: a host gets a volume's private key only to restore it; keys and credentials go only to hosts.

mod descriptor;
mod events;
mod fairness;
mod queue;
mod record;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rempart_model::{
    BackupCommand, BackupEvent, BackupTask, Command, Detail, Object, State, backup_task, backups_to_reverify,
    is_forgotten,
};
use rempart_mutual_tls::require_host;
use rempart_proto::backup::v1 as wire;
use rempart_proto::backup::v1::backups_server::{Backups as BackupsRpc, BackupsServer};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tonic::{Request, Response, Status};
use uuid::Uuid;

use super::pacing::pause_after;
use crate::pki::Keyring;
use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};
use descriptor::BackupDescriptor;
use fairness::FailureTimes;
use queue::{Job, JobQueue};

/// Long-poll timeout of a host's request for a task.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(20);
/// Minimum pause between two scans for jobs.
const MIN_PAUSE: Duration = Duration::from_millis(50);
/// Interval between scans while State is unchanged, because leases and backoffs expire.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Lease time: an assigned task is not given to another host for this long.
const LEASE_TIME: Duration = Duration::from_secs(3600);
/// Interval between scans for backups that are due for verification.
const VERIFY_SCAN_INTERVAL: Duration = Duration::from_secs(600);
/// Backoff after a failure.
const FAILURE_BACKOFF: Duration = Duration::from_secs(60);

/// The backup task dispatcher. Cheap to clone.
#[derive(Clone)]
pub struct BackupDispatcher(Arc<Inner>);

struct Inner {
    node: Node,
    replica: Replica,
    keyring: Keyring,
    queue: watch::Sender<Arc<JobQueue>>,
    lease_ended: Notify,
    holds: Mutex<BTreeMap<Uuid, BackupHold>>,
    failure_times: Mutex<FailureTimes>,
    unchecked: Mutex<Option<(Instant, Arc<[Uuid]>)>>,
}

/// A host has one for operators' targets, and one for tenants' buckets.
#[derive(Clone)]
struct BackupWorker {
    host: String,
    of_tenants: bool,
}

/// Refuses an agent that would treat every backup as one in format 1.
fn check_format(knows_generations: bool) -> Result<(), Status> {
    if knows_generations {
        return Ok(());
    }
    Err(Status::failed_precondition("this host's agent is too old for backups; upgrade it"))
}

/// A lease or backoff that keeps a backup from being assigned.
struct BackupHold {
    /// The lease holder; `None` during a backoff.
    worker: Option<BackupWorker>,
    /// The volumes whose backup repositories that host is working on.
    volumes: Vec<Uuid>,
    expires_at: Instant,
}

impl BackupDispatcher {
    /// Creates a dispatcher without assignments.
    pub fn new(node: Node, replica: Replica, keyring: Keyring) -> BackupDispatcher {
        BackupDispatcher(Arc::new(Inner {
            node,
            replica,
            keyring,
            queue: watch::Sender::default(),
            lease_ended: Notify::new(),
            holds: Mutex::default(),
            failure_times: Mutex::default(),
            unchecked: Mutex::default(),
        }))
    }

    /// The gRPC service that agents ask.
    pub fn server(&self) -> BackupsServer<BackupDispatcher> {
        BackupsServer::new(self.clone())
    }

    fn check_leads(&self) -> Result<(), Status> {
        if self.0.node.is_leader() {
            Ok(())
        } else {
            Err(Status::unavailable("this controller is not the leader"))
        }
    }

    /// Keeps the queue up to date whenever this replica leads.
    pub async fn run(self) {
        self.0.node.while_leading(|| self.follow_state()).await;
    }

    async fn follow_state(&self) {
        let mut states = self.0.replica.watch();
        loop {
            states.mark_unchanged();
            let dispatcher = self.clone();
            let work = match tokio::task::spawn_blocking(move || dispatcher.refresh_queue()).await {
                Ok(work) => work,
                Err(error) => return tracing::error!(%error, "failed to scan for backup jobs"),
            };
            tokio::time::sleep(pause_after(work, MIN_PAUSE)).await;
            tokio::select! {
                Ok(()) = states.changed() => {}
                () = self.0.lease_ended.notified() => {}
                () = tokio::time::sleep(POLL_INTERVAL) => {}
            }
        }
    }

    /// Drops the holds that have ended, and wakes the waiting workers if the queue has changed. Returns the duration of the scan.
    fn refresh_queue(&self) -> Duration {
        // The state is read under the locks, so that it contains every failure that they record.
        let (mut holds, mut failure_times) = (self.0.holds.lock(), self.0.failure_times.lock());
        let (state, now) = (self.0.replica.state(), Instant::now());
        let is_working = |worker: &BackupWorker| !state.has_failed(&worker.host);
        holds.retain(|uid, hold| {
            hold.expires_at > now && hold.worker.as_ref().map_or_else(|| is_failing(&state, *uid), is_working)
        });
        failure_times.retain(|uid| is_failing(&state, uid));
        let (held, failures) = (holds.keys().copied().collect(), failure_times.clone());
        drop((holds, failure_times));
        // A restored cluster assigns nothing until it accepts writes.
        if state.read_only().is_some() {
            return Duration::ZERO;
        }
        let (unchecked, began) = (self.due_for_verification(&state), Instant::now());
        let (queue, work) = (JobQueue::scan(&state, &unchecked, held, &failures), began.elapsed());
        if **self.0.queue.borrow() != queue {
            self.0.queue.send_replace(Arc::new(queue));
        }
        work
    }

    /// Ends the lease of a worker's previous job.
    fn release(&self, worker: &BackupWorker) {
        let is_own =
            |other: &BackupWorker| (&other.host, other.of_tenants) == (&worker.host, worker.of_tenants);
        let mut holds = self.0.holds.lock();
        let before = holds.len();
        holds.retain(|_, hold| !hold.worker.as_ref().is_some_and(is_own));
        if holds.len() < before {
            self.0.lease_ended.notify_one();
        }
    }

    /// Leases the most urgent job that a worker can do: a task of a backup, or the probe of a target.
    fn pick<'a>(
        &self,
        state: &'a State,
        queue: &JobQueue,
        worker: &BackupWorker,
    ) -> Option<(&'a Object, Option<BackupTask>)> {
        let mut holds = self.0.holds.lock();
        let job = queue.first_for(worker, |job| {
            let free = state.by_uid(job.uid).filter(|_| !holds.contains_key(&job.uid));
            let Some(object) = free.filter(|object| Job::of(state, object).as_ref() == Some(job)) else {
                return false;
            };
            let Detail::Backup(detail) = &object.detail else { return true };
            // Format 1 needs a single writer. In format 2 this only avoids duplicate reads, and never delays a new backup.
            let may_overlap = job.task == Some(BackupTask::Store) && detail.generation.is_some();
            let is_busy = || {
                holds.values().flat_map(|hold| &hold.volumes).any(|volume| detail.contains_volume(*volume))
            };
            (may_overlap || !is_busy()) && descriptor::has_keys(state, &self.0.keyring, detail, job.task)
        })?;
        let object = state.by_uid(job.uid)?;
        let (volumes, lease_time) = match &object.detail {
            Detail::Backup(detail) => (detail.volume_uids(), LEASE_TIME),
            _ => (Vec::new(), FAILURE_BACKOFF),
        };
        holds.insert(
            job.uid,
            BackupHold { worker: Some(worker.clone()), volumes, expires_at: Instant::now() + lease_time },
        );
        Some((object, job.task))
    }

    /// Writes an event to the log, and starts the backoff for a failed backup or target.
    async fn submit(&self, host: String, uid: Uuid, event: BackupEvent) -> Result<(), Status> {
        let (has_failed, is_known) = match &event {
            BackupEvent::Failed(_) => (true, false),
            BackupEvent::Probed(probe) => {
                let state = self.0.replica.state();
                let is_known = matches!(state.by_uid(uid).map(|target| &target.detail), Some(Detail::BackupTarget(target))
                    if target.failure.as_ref().zip(probe.failure.as_ref()).is_some_and(|(old, new)| old.reason == new.reason));
                (probe.failure.is_some(), is_known && probe.unlisted.is_none())
            }
            _ => (false, false),
        };
        // A target that keeps failing adds nothing to the log.
        if !is_known {
            let proposed =
                propose_as_system(&self.0.node, Command::Backup(BackupCommand { host, backup: uid, event }));
            let outcome = proposed.await.map_err(|error| Status::unavailable(error.to_string()))?;
            outcome
                .as_ref()
                .as_ref()
                .map_err(|refusal| Status::failed_precondition(refusal.detail.clone()))?;
        }
        if has_failed {
            self.0.holds.lock().insert(
                uid,
                BackupHold {
                    worker: None,
                    volumes: Vec::new(),
                    expires_at: Instant::now() + FAILURE_BACKOFF,
                },
            );
            self.0.failure_times.lock().record_failure(uid, Instant::now());
        }
        Ok(())
    }

    /// Returns the backups that are due for verification, from a periodically refreshed cache.
    fn due_for_verification(&self, state: &State) -> Arc<[Uuid]> {
        let mut cache = self.0.unchecked.lock();
        cache.take_if(|(at, _)| at.elapsed() >= VERIFY_SCAN_INTERVAL);
        cache.get_or_insert_with(|| (Instant::now(), backups_to_reverify(state).into())).1.clone()
    }
}

fn uid(text: &str) -> Result<Uuid, Status> {
    Uuid::try_parse(text).map_err(|_| Status::invalid_argument(format!("{text:?} is not a uid")))
}

fn is_failing(state: &State, uid: Uuid) -> bool {
    match state.by_uid(uid).map(|object| &object.detail) {
        Some(Detail::Backup(backup)) => backup.failure.is_some(),
        Some(Detail::BackupTarget(target)) => target.failure.is_some(),
        _ => false,
    }
}

#[tonic::async_trait]
impl BackupsRpc for BackupDispatcher {
    async fn next(
        &self,
        request: Request<wire::NextRequest>,
    ) -> Result<Response<wire::NextResponse>, Status> {
        let worker = BackupWorker { host: require_host(&request)?, of_tenants: request.get_ref().of_tenants };
        check_format(request.get_ref().knows_generations)?;
        let deadline = Instant::now() + LONG_POLL_TIMEOUT;
        let (mut queues, mut leadership) = (self.0.queue.subscribe(), self.0.node.leadership());
        let mut keys = self.0.keyring.changes();
        self.release(&worker);
        loop {
            self.check_leads()?;
            let queue = queues.borrow_and_update().clone();
            let state = self.0.replica.state();
            if let Some((object, task)) = self.pick(&state, &queue, &worker) {
                let (keyring, mut next) = (&self.0.keyring, wire::NextResponse::default());
                match task {
                    Some(task) => {
                        next.task = Some(BackupDescriptor::of(&state, keyring, object)?.task(task)?)
                    }
                    None => next.probe = Some(descriptor::probe(&state, keyring.root(), object)?),
                }
                return Ok(Response::new(next));
            }
            drop((queue, state));
            tokio::select! {
                Ok(()) = queues.changed() => {}
                Ok(()) = keys.changed() => {}
                Ok(()) = leadership.changed() => {}
                () = tokio::time::sleep_until(deadline) => return Ok(Response::new(wire::NextResponse::default())),
            }
        }
    }

    async fn report(
        &self,
        request: Request<wire::ReportRequest>,
    ) -> Result<Response<wire::ReportResponse>, Status> {
        let host = require_host(&request)?;
        self.check_leads()?;
        let report = request.into_inner();
        let backup = uid(&report.backup_uid)?;
        let state = self.0.replica.state();
        let event = events::event(self.0.keyring.root(), report.event)?;
        if matches!(&event, BackupEvent::Found(found) if !is_forgotten(&state, found)) {
            return Ok(Response::new(wire::ReportResponse {}));
        }
        let task = state.by_uid(backup).and_then(|object| backup_task(&state, object));
        if let Some((_, Some(required_host))) = task
            && required_host != host
        {
            return Err(Status::permission_denied("this backup is assigned to another host"));
        }
        self.submit(host, backup, event).await?;
        Ok(Response::new(wire::ReportResponse {}))
    }

    async fn open(
        &self,
        request: Request<wire::OpenRequest>,
    ) -> Result<Response<wire::OpenResponse>, Status> {
        let host = require_host(&request)?;
        self.check_leads()?;
        let state = self.0.replica.state();
        let denied = || {
            Status::permission_denied("no volume with this uid on this host is to be restored from a backup")
        };
        let request = request.into_inner();
        let volume = state.by_uid(uid(&request.volume_uid)?).ok_or_else(denied)?;
        let Detail::Volume(detail) = &volume.detail else { return Err(denied()) };
        let is_on_host = detail.work.placement().is_some_and(|placement| *placement.host == *host);
        let from =
            detail.restored_from().filter(|_| is_on_host && detail.may_need_source()).ok_or_else(denied)?;
        let not_found = || Status::not_found("the backup no longer exists");
        let backup = state.by_uid(from.backup).ok_or_else(not_found)?;

        let opened = BackupDescriptor::of(&state, &self.0.keyring, backup)?.to_restore(from.volume)?;
        check_format(request.knows_generations)?;
        tracing::info!(host, volume = %volume.uid, backup = %backup.uid, "host is restoring a volume");
        Ok(Response::new(opened))
    }
}
