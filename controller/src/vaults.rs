//! Backups of volumes: hands out to hosts what they have to do with them, and the keys for it.
//!
//! ```text
//!   host ── Next ──> leader: which backup has something to be done (State), and nobody at work on it? ── Task, keys ──> host
//!   host ── Report ──> Backup (log)
//! ```
//!
//! A worker of a host has one backup at a time, so it asks for the next one when it has ended with the last: what it had in hand before is
//! handed out again. Who is at work is remembered here alone; a new leader may hand something out twice, which does no harm.
//!
//! What never happens: a host gets the private key of a volume that it does not restore; any key or credential leaves for somebody who is no
//! host.

mod described;
mod turns;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rempart_identity::require_host;
use rempart_model::{
    BackupCommand, BackupEvent, BackupTask, Command, Detail, Failure, Object, State, backup_task,
    backups_to_check_again,
};
use rempart_proto::backup::v1 as wire;
use rempart_proto::backup::v1::backups_server::{Backups as BackupsRpc, BackupsServer};
use tokio::time::Instant;
use tonic::{Request, Response, Status};
use uuid::Uuid;

use crate::pki::Sealer;
use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};
use described::Described;
use turns::Turns;

/// How long a host that asks waits for something to do.
const WAIT: Duration = Duration::from_secs(20);
/// How often State is looked at for it meanwhile.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long something that is in one host's hand is given to no other.
const IN_HAND: Duration = Duration::from_secs(3600);
/// How often all backups are looked through for those that are to be verified again.
const LOOK_FOR_UNCHECKED: Duration = Duration::from_secs(600);
/// How long something rests that failed.
const REST: Duration = Duration::from_secs(60);

/// See the module. Cheap to clone.
#[derive(Clone)]
pub struct Vaults(Arc<Inner>);

struct Inner {
    node: Node,
    replica: Replica,
    sealer: Arc<Sealer>,
    holds: Mutex<BTreeMap<Uuid, Hold>>,
    turns: Mutex<Turns>,
    unchecked: Mutex<Option<(Instant, Arc<[Uuid]>)>>,
}

/// A host has one for operators' targets, and one for tenants' buckets.
#[derive(Clone, PartialEq)]
struct Worker {
    host: String,
    of_tenants: bool,
}

/// Why a backup is not handed out.
struct Hold {
    /// Who has it in hand; nobody has one that failed.
    worker: Option<Worker>,
    /// Whose vaults that host is at.
    volumes: Vec<Uuid>,
    until: Instant,
}

impl Vaults {
    /// On `node` and `replica`.
    pub fn new(node: Node, replica: Replica, sealer: Arc<Sealer>) -> Vaults {
        Vaults(Arc::new(Inner {
            node,
            replica,
            sealer,
            holds: Mutex::default(),
            turns: Mutex::default(),
            unchecked: Mutex::default(),
        }))
    }

    /// The gRPC service that agents ask.
    pub fn server(&self) -> BackupsServer<Vaults> {
        BackupsServer::new(self.clone())
    }

    fn holds(&self) -> MutexGuard<'_, BTreeMap<Uuid, Hold>> {
        self.0.holds.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn turns(&self) -> MutexGuard<'_, Turns> {
        self.0.turns.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn check_leads(&self) -> Result<(), Status> {
        if self.0.node.is_leader() {
            Ok(())
        } else {
            Err(Status::unavailable("this controller does not lead"))
        }
    }

    /// The most urgent thing that this host can do.
    fn pick(&self, state: &State, worker: &Worker) -> Option<(Arc<Object>, BackupTask)> {
        let (now, unchecked) = (Instant::now(), self.unchecked(state));
        let mut holds = self.holds();
        holds.retain(|_, hold| hold.until > now && hold.worker.as_ref() != Some(worker));
        let open = state.in_flight().chain(unchecked.iter().filter_map(|uid| state.by_uid(*uid)));
        let mine = open.filter_map(|object| {
            let Detail::Backup(detail) = &object.detail else { return None };
            let (task, named) = backup_task(state, object)?;
            // A vault has one writer.
            let is_busy = || holds.values().flat_map(|hold| &hold.volumes).any(|volume| detail.has(*volume));
            let is_mine = named.is_none_or(|named| named == worker.host)
                && detail.bucket.is_some() == worker.of_tenants;
            (is_mine && !holds.contains_key(&object.uid) && !is_busy()).then_some((object, detail, task))
        });
        let mut turns = self.turns();
        turns.retain(|uid| {
            state.by_uid(uid).is_some_and(
                |object| matches!(&object.detail, Detail::Backup(detail) if detail.failure.is_some()),
            ) || holds.contains_key(&uid)
        });
        let (object, detail, task) =
            mine.min_by_key(|(object, _, task)| turns.rank(object.uid, *task, object.modified_at))?;
        let volumes = detail.disks().map(|disk| disk.volume_uid).collect();
        holds.insert(object.uid, Hold { worker: Some(worker.clone()), volumes, until: now + IN_HAND });
        Some((object.clone(), task))
    }

    /// Backups that are to be verified again, as of a while ago.
    fn unchecked(&self, state: &State) -> Arc<[Uuid]> {
        let mut found = self.0.unchecked.lock().unwrap_or_else(PoisonError::into_inner);
        found.take_if(|(at, _)| at.elapsed() >= LOOK_FOR_UNCHECKED);
        found.get_or_insert_with(|| (Instant::now(), backups_to_check_again(state).into())).1.clone()
    }
}

fn uid(text: &str) -> Result<Uuid, Status> {
    Uuid::try_parse(text).map_err(|_| Status::invalid_argument(format!("{text:?} is not a uid")))
}

/// An agent's words are bounded before they are kept.
fn failure(failure: wire::Failure) -> Failure {
    let short = |text: String| text.chars().take(1024).collect();
    Failure { reason: short(failure.reason), message: short(failure.message), detail: short(failure.detail) }
}

#[tonic::async_trait]
impl BackupsRpc for Vaults {
    async fn next(
        &self,
        request: Request<wire::NextRequest>,
    ) -> Result<Response<wire::NextResponse>, Status> {
        let worker = Worker { host: require_host(&request)?, of_tenants: request.get_ref().of_tenants };
        let until = Instant::now() + WAIT;
        let mut seen = None;
        loop {
            self.check_leads()?;
            let state = self.0.replica.state();
            // A cluster that was restored says nothing before it is opened.
            if seen != Some(state.applied_index()) && state.read_only().is_none() {
                seen = Some(state.applied_index());
                if let Some((object, task)) = self.pick(&state, &worker) {
                    let task = Described::of(&state, &self.0.sealer, &object)?.task(task)?;
                    return Ok(Response::new(wire::NextResponse { task: Some(task) }));
                }
            }
            if Instant::now() >= until {
                return Ok(Response::new(wire::NextResponse { task: None }));
            }
            tokio::time::sleep(LOOK_EVERY).await;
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
        let event = match report
            .event
            .ok_or_else(|| Status::invalid_argument("a report says what was done"))?
        {
            wire::report_request::Event::StoredBytes(bytes) => BackupEvent::Stored(bytes),
            wire::report_request::Event::Whole(whole) => BackupEvent::Checked(whole),
            wire::report_request::Event::Removed(_) => BackupEvent::Removed,
            wire::report_request::Event::Failure(why) => {
                self.holds()
                    .insert(backup, Hold { worker: None, volumes: Vec::new(), until: Instant::now() + REST });
                self.turns().note_failure(backup, Instant::now());
                BackupEvent::Failed(failure(why))
            }
        };
        let state = self.0.replica.state();
        let mine = state.by_uid(backup).and_then(|object| backup_task(&state, object));
        if let Some((_, Some(named))) = mine
            && named != host
        {
            return Err(Status::permission_denied("this backup is another host's to look after"));
        }
        let proposed =
            propose_as_system(&self.0.node, Command::Backup(BackupCommand { host, backup, event }));
        let outcome = proposed.await.map_err(|error| Status::unavailable(error.to_string()))?;
        outcome.as_ref().as_ref().map_err(|refusal| Status::failed_precondition(refusal.detail.clone()))?;
        Ok(Response::new(wire::ReportResponse {}))
    }

    async fn open(
        &self,
        request: Request<wire::OpenRequest>,
    ) -> Result<Response<wire::OpenResponse>, Status> {
        let host = require_host(&request)?;
        self.check_leads()?;
        let state = self.0.replica.state();
        let denied =
            || Status::permission_denied("no volume of this host is to start from a backup under this uid");
        let volume = state.by_uid(uid(&request.into_inner().volume_uid)?).ok_or_else(denied)?;
        let Detail::Volume(detail) = &volume.detail else { return Err(denied()) };
        let is_here = detail.work.placement().is_some_and(|placement| *placement.host == *host);
        let from =
            detail.restored_from().filter(|_| is_here && detail.may_need_source()).ok_or_else(denied)?;
        let gone = || Status::not_found("the backup is gone");
        let backup = state.by_uid(from.backup).ok_or_else(gone)?;

        let opened = Described::of(&state, &self.0.sealer, backup)?.to_restore(from.volume)?;
        tracing::info!(host, volume = %volume.uid, backup = %backup.uid, "a host restores a volume");
        Ok(Response::new(opened))
    }
}
