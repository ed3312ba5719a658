//! Plans and proposes workflows and batches as the leader does, at once or after other entries, and compares each with its plan.

mod operation;
mod request;
mod upload;

use std::cell::Cell;

use rempart_api::inference::ModelFile;
use rempart_api::protection::{DELETION_PROTECTION, ON};
use rempart_api::workflow::ChangeAction;
use rempart_api::{ErrorCode, Kind, Urn};
use rempart_model::workflow::{PlanContext, Planned, Secrets, plan};
use rempart_model::{
    BatchCommand, BatchOrigin, BatchStep, ClusterVersion, Command, DeleteCommand, Envelope, FillCommand,
    ModelCommand, ModelDetail, Object, PutCommand, Refusal, Spec, State, UpgradeCommand,
};
use serde_json::{Value, json};
use uuid::Uuid;

pub(crate) use operation::{WorkflowOperation, workflow_operation};
pub(crate) use request::existing;
use request::{IMAGE, MODELS, WorkflowRequest, request};

use crate::changes::{is_meant_to_run, pending};
use crate::operation::ResourceId;
use crate::spec::{blob, name_of_host, spec, urn};
use crate::world::World;

/// Events that the scenarios with workflows must cover.
pub(crate) const EXERCISED: [&str; 38] = [
    "checkpoint",
    "last checkpoint",
    "create-nat-gateway",
    "edit-routes",
    "serve",
    "add-key",
    "configure",
    "create a load balancer",
    "parts reconciled",
    "launch from an image",
    "launch from a volume",
    "launch from a snapshot",
    "launch from a backup",
    "restore",
    "restore in another workspace",
    "restore in place",
    "resize",
    "rebuild",
    "delete with parts",
    "create-network",
    "attach-nic",
    "detach-nic",
    "attach-cd",
    "eject-cd",
    "rescue",
    "unrescue",
    "move",
    "running guest resized",
    "running guest rebuilt",
    "pending change abandoned",
    "stale plan accepted",
    "stale plan refused",
    "client's batch accepted",
    "client's batch rolled back",
    "protected resource deleted with its tenant",
    ErrorCode::PlanChanged.name(),
    ErrorCode::Protected.name(),
    ErrorCode::NoCapacity.name(),
];

/// A workflow that was planned, but not proposed yet.
#[derive(Debug, Clone)]
pub(crate) struct PlannedWorkflow {
    request: WorkflowRequest,
    planned: Planned,
    /// Log index of the state that it was planned on.
    index: u64,
}

/// Leaves secrets in the clear.
struct Unsealed;

impl Secrets for Unsealed {
    fn seal(&self, _urn: &Urn, _spec: &mut Spec) {}

    fn open(&self, object: &Object) -> Option<Spec> {
        Some(object.spec.clone())
    }
}

pub(crate) fn in_w1(kind: Kind, name: &str) -> Urn {
    Urn::in_workspace(kind, "t1", "w1", name)
}

pub(crate) fn deletion(urn: Urn) -> DeleteCommand {
    DeleteCommand { urn, if_unmodified_since: None }
}

fn client_batch(steps: Vec<BatchStep>) -> Command {
    Command::Batch(Box::new(BatchCommand { origin: BatchOrigin::Client, expected: Vec::new(), steps }))
}

impl World {
    /// Like [`World::new`], at the newest cluster version.
    fn upgraded() -> World {
        let mut world = World::new();
        for version in 2..=ClusterVersion::NEWEST.0 {
            world.propose(Command::Upgrade(UpgradeCommand { version: ClusterVersion(version) })).unwrap();
        }
        world
    }

    /// Like [`World::upgraded`], with larger hosts, an image, and the running instance `i0` with its backup.
    pub(crate) fn with_workflows() -> World {
        let mut world = World::upgraded();
        world.put(Urn::in_tenant(Kind::InstanceSku, "public", "s2"), json!({"vCPU": 2, "ram": 64}));
        world.put(Urn::global(Kind::BackupTarget, "main"), json!({"place": "/backups"}));
        // The events of drains and failovers then write this channel.
        let webhook = json!({"url": "https://example.eu", "signingSecret": "sealed:v1:AAAA"});
        world.put(Urn::in_tenant(Kind::NotificationChannel, "t1", "hook"), webhook);
        let upload = FillCommand { urn: in_w1(Kind::BlockStorage, "v3"), content: blob(1), encrypted: None };
        world.propose(Command::Fill(upload)).unwrap();
        let image = json!({"blockStorageRef": "workspaces/w1/block-storages/v3", "cpuArchitecture": "amd64"});
        world.put(Urn::in_tenant(Kind::Image, "t1", IMAGE), image.clone());
        let mut installer = world.put_command(Urn::in_tenant(Kind::Image, "t1", "installer"), image);
        installer.annotations.insert(rempart_api::cd::IMAGE_TYPE.into(), rempart_api::cd::ISO.into());
        world.propose(Command::Put(Box::new(installer))).unwrap();
        for name in MODELS {
            let (urn, sha256) = (Urn::global(Kind::Model, name), name.repeat(64));
            world.put(urn.clone(), json!({"sha256": sha256, "license": "mit"}));
            let content =
                json!({"sha256": sha256, "format": "raw", "sizeBytes": 512, "virtualSizeBytes": 512});
            let stored = json!({"content": content, "file": ModelFile::default(), "license": "mit"});
            let (uid, detail) = (
                world.log.state.get(&urn).unwrap().uid,
                ModelDetail::Stored(serde_json::from_value(stored).unwrap()),
            );
            world.propose(Command::Model(Box::new(ModelCommand { urn, uid, detail }))).unwrap();
        }
        for host in ["h0", "h1"] {
            world.announce_host(host, "a", 20, true, None);
        }
        let data = json!([{"name": "i0-data", "sizeGB": 1}]);
        let launch = json!({"image": IMAGE, "dataVolumes": data, "network": {"publicIp": true}});
        let launch = WorkflowRequest::new(in_w1(Kind::Instance, "i0"), "launch", launch);
        let planned = world.plan(launch).unwrap();
        world.propose_plan(planned);
        let sync = |world: &mut World| (0..2).for_each(|host| world.drive(host, |_| true));
        sync(&mut world);
        world.put(in_w1(Kind::Backup, "b"), json!({"instanceRef": "instances/i0"}));
        sync(&mut world);
        world
    }

    /// Like [`World::with_workflows`], with an outdated agent on the emptier host. It is upgraded when the faults end.
    pub(crate) fn with_outdated_agent() -> World {
        let mut world = World::with_workflows();
        world.has_outdated_agent = true;
        world.announce_host("h1", "a", 20, true, None);
        world
    }

    pub(crate) fn perform_workflow(&mut self, operation: &WorkflowOperation) {
        use WorkflowOperation as W;
        let state = self.log.state.clone();
        match *operation {
            W::Request { name, pick, choice, is_deferred } => {
                match request(&state, name, pick, choice).and_then(|request| self.plan(request).ok()) {
                    Some(planned) if is_deferred => self.deferred.push(planned),
                    Some(planned) => self.propose_plan(planned),
                    None => {}
                }
            }
            W::ReconcileParts { pick } => _ = self.reconcile_parts(pick),
            W::ProposeDeferred { .. } if self.deferred.is_empty() => {}
            W::ProposeDeferred { pick } => {
                let planned = self.deferred.remove(usize::from(pick) % self.deferred.len());
                self.propose_plan(planned);
            }
            W::Batch(ref writes) => self.propose_writes(writes),
            W::Protect { kind, pick, on } => {
                let Some(mut put) = existing(&state, kind, pick).map(|urn| self.edited(&urn, |_| {})) else {
                    return;
                };
                put.extensions.insert(DELETION_PROTECTION.to_owned(), if on { ON } else { "off" }.to_owned());
                let _ = self.propose(Command::Put(put));
            }
            W::Grow { pick } => {
                let Some(urn) = existing(&state, Kind::BlockStorage, pick) else { return };
                let put =
                    self.edited(&urn, |spec| spec["sizeGB"] = json!(spec["sizeGB"].as_u64().unwrap() + 1));
                let _ = self.propose(Command::Put(put));
            }
            W::AttachOrDetach { pick, volume } => {
                let Some(urn) = existing(&state, Kind::Instance, pick) else { return };
                let volumes = json!([{"deviceRef": existing(&state, Kind::BlockStorage, volume)}]);
                let put = self.edited(&urn, |spec| {
                    spec["dataVolumes"] = if spec["dataVolumes"].is_null() { volumes } else { Value::Null };
                });
                let _ = self.propose(Command::Put(put));
            }
            W::Copy { kind, source, pick } => {
                let Some(source) = existing(&state, source, pick) else { return };
                let field = if source.kind() == Kind::Instance { "instanceRef" } else { "blockStorageRef" };
                let put =
                    self.put_command(source.sibling(kind, &format!("c{}", pick % 3)), json!({field: source}));
                let _ = self.propose(Command::Create(Box::new(put)));
            }
            W::Import { pick } => self.begin_import(pick),
            W::Checkpoint { pick, is_last } => self.checkpoint_upload(pick, is_last),
            W::DeleteExisting { kind, pick } => {
                let Some(urn) = existing(&state, kind, pick) else { return };
                let _ = self.propose(Command::Delete(deletion(urn)));
            }
            W::HostReturns { host, size } => self.announce_host(&name_of_host(host), "a", size, true, None),
            W::DeleteTenant => {
                let tenant = Urn::global(Kind::Tenant, "t1");
                let suspend =
                    self.put_command(tenant.clone(), json!({"owners": ["alice"], "suspended": true}));
                let _ = self.propose(Command::Put(Box::new(suspend)));
                let _ = self.propose(Command::Delete(deletion(tenant)));
            }
        }
    }

    /// Plans a workflow and, unless that is refused, proposes it at once.
    #[cfg(feature = "planted")]
    pub(crate) fn run_workflow(&mut self, urn: Urn, name: &'static str, body: Value) {
        if let Ok(planned) = self.plan(WorkflowRequest::new(urn, name, body)) {
            self.propose_plan(planned);
        }
    }

    /// Returns the PUT that repeats a resource with an edited spec.
    pub(crate) fn edited(&mut self, urn: &Urn, edit: impl FnOnce(&mut Value)) -> Box<PutCommand> {
        let old = self.log.state.get(urn).unwrap().clone();
        let mut spec = old.spec.to_json();
        edit(&mut spec);
        Box::new(PutCommand {
            labels: (*old.labels).clone(),
            annotations: (*old.annotations).clone(),
            extensions: (*old.extensions).clone(),
            ..self.put_command(urn.clone(), spec)
        })
    }

    /// Proposes the next batch for one of the endpoints, and returns whether there was one.
    pub(crate) fn reconcile_parts(&mut self, pick: u8) -> bool {
        let state = self.log.state.clone();
        let Some(owner) = existing(&state, Kind::ModelEndpoint, pick).and_then(|urn| state.get(&urn)) else {
            return false;
        };
        let counter = Cell::new(self.id_counter);
        let mint = || Uuid::from_u128(counter.replace(counter.get() + 1) + 1);
        let context = PlanContext { actor: "system", now: self.log.now(), mint: &mint, secrets: &Unsealed };
        let Ok(Some(batch)) = rempart_model::reconcile(&state, owner, context) else { return false };
        self.id_counter = counter.get();
        self.propose(Command::Batch(Box::new(batch)))
            .expect("the leader would propose a refused batch for ever");
        self.log.note("parts reconciled");
        true
    }

    fn plan(&mut self, request: WorkflowRequest) -> Result<PlannedWorkflow, Refusal> {
        let counter = Cell::new(self.id_counter);
        let mint = || Uuid::from_u128(counter.replace(counter.get() + 1) + 1);
        let context = PlanContext { actor: "alice", now: self.log.now(), mint: &mint, secrets: &Unsealed };
        let state = &self.log.state;
        let index = state.applied_index();
        let planned = state
            .check_batches_are_accepted()
            .and_then(|()| plan(state, &request.urn, &request.workflow, context));
        self.id_counter = counter.get();
        crate::transcript::record_plan(&planned);
        if let Some(code) = planned.as_ref().err().and_then(|refusal| refusal.code) {
            self.log.note(code.name());
        }
        Ok(PlannedWorkflow { request, planned: planned?, index })
    }

    fn propose_plan(&mut self, workflow: PlannedWorkflow) {
        let Some(batch) = workflow.planned.batch.clone() else { return };
        let before = self.log.state.clone();
        // A restore takes the log back to an earlier index.
        let is_stale = before.applied_index() != workflow.index || before.read_only().is_some();
        if let Err(refusal) = self.propose(Command::Batch(Box::new(batch))) {
            assert!(
                is_stale,
                "{:?} is refused on the state that it was planned on: {refusal:?}",
                workflow.request
            );
            return self.log.note("stale plan refused");
        }
        self.log.note(workflow.request.event);
        workflow.check_nothing_is_unlisted(&before, &self.log.state);
        match is_stale {
            true => self.log.note("stale plan accepted"),
            false => workflow.check_all_is_done(&self.log.state),
        }
    }

    /// Proposes a client's batch, which must have the same outcome as its writes have one by one. Quotas differ, because a batch
    /// checks them only at its end.
    fn propose_writes(&mut self, writes: &[(ResourceId, Option<u16>)]) {
        let (steps, singles): (Vec<_>, Vec<_>) = writes.iter().map(|write| self.write(*write)).unzip();
        let envelope = self.log.envelope(10, client_batch(steps));
        let mut one_by_one = self.log.state.clone();
        let index = one_by_one.applied_index() + 1;
        let refused = singles.into_iter().zip(0..).find_map(|(command, position)| {
            let single = Envelope { request_id: Uuid::from_u128(position), command, ..envelope.clone() };
            Some((position, one_by_one.apply(index, &single).outcome.err()?))
        });
        let outcome = self.log.apply(&envelope);
        match refused {
            None => {
                assert!(outcome.is_ok(), "each write is accepted, but the batch is not: {outcome:?}");
                assert!(self.log.state.objects().eq(one_by_one.objects()), "a batch differs from its writes");
                self.log.note("client's batch accepted");
            }
            Some((_, refusal)) if refusal.code == Some(ErrorCode::QuotaExceeded) => {}
            Some((position, refusal)) => {
                assert_eq!(outcome, Err(refusal), "write {position} is refused");
                if position > 0 {
                    self.log.note("client's batch rolled back");
                }
            }
        }
    }

    /// Returns a write as the step of a batch, and as a command of its own.
    fn write(&mut self, (resource, choice): (ResourceId, Option<u16>)) -> (BatchStep, Command) {
        let Some(choice) = choice else {
            let delete = deletion(urn(resource));
            return (BatchStep::Delete(delete.clone()), Command::Delete(delete));
        };
        let mut put = Box::new(self.put_command(urn(resource), spec(resource, choice)));
        put.host = Some(name_of_host(resource.name % 2));
        match choice % 5 {
            1 => (BatchStep::Create { put: put.clone(), owner: None }, Command::Create(put)),
            _ => (BatchStep::Put(put.clone()), Command::Put(put)),
        }
    }
}

impl PlannedWorkflow {
    /// Checks that the workflow created and deleted only resources that its plan lists, even if the plan is stale.
    fn check_nothing_is_unlisted(&self, before: &State, after: &State) {
        let created = after.objects().filter(|object| before.by_uid(object.uid).is_none());
        let is_live = |state: &State, uid| state.by_uid(uid).is_some_and(|object| !object.is_deleting());
        let deleted = before.objects().filter(|object| !object.is_deleting() && !is_live(after, object.uid));
        let created = created.map(|object| (ChangeAction::Create, &object.urn));
        for (action, urn) in created.chain(deleted.map(|object| (ChangeAction::Delete, &object.urn))) {
            let is_listed =
                self.planned.changes.iter().any(|change| (change.action, &change.urn) == (action, urn));
            assert!(
                is_listed,
                "{action:?} {urn} is not in the plan of {:?}: {:?}",
                self.request, self.planned.changes
            );
        }
    }

    /// Checks that every item of the plan has happened, or is recorded as a pending change.
    fn check_all_is_done(&self, after: &State) {
        let new_boot_volume =
            after.get(&self.request.urn).and_then(|target| pending(target)?.boot_volume.as_ref());
        for change in &self.planned.changes {
            let live = after.get(&change.urn).filter(|object| !object.is_deleting());
            let is_done = match change.action {
                ChangeAction::Delete => live.is_none_or(|volume| {
                    let target = after.get(&self.request.urn);
                    new_boot_volume.is_some_and(|new| {
                        new.delete_old
                            || new
                                .data_volumes
                                .iter()
                                .any(|data| data.delete_old && data.replaces == Some(volume.uid))
                    }) || target.is_some_and(|target| crate::changes::has_replaced(target, volume))
                }),
                // The leader replaces the instance of an endpoint later.
                ChangeAction::Restart if self.request.urn.kind() == Kind::ModelEndpoint => true,
                ChangeAction::Start | ChangeAction::Restart => {
                    live.is_some_and(|object| is_meant_to_run(object))
                }
                ChangeAction::Create | ChangeAction::Update | ChangeAction::Reuse | ChangeAction::Keep => {
                    live.is_some()
                }
            };
            assert!(is_done, "{:?} did not do what its plan lists: {change:?}", self.request);
        }
    }
}

/// The rollback must restore the index of addresses too, whichever of the two resources sorts first.
#[test]
fn refused_batch_returns_an_address_that_it_passed_on() {
    let spec = || json!({"version": "IPv4", "address": "203.0.113.1"});
    for (old, new) in [("a", "b"), ("b", "a")] {
        let mut world = World::upgraded();
        world.put(in_w1(Kind::PublicIp, old), spec());
        let create = BatchStep::Put(Box::new(world.put_command(in_w1(Kind::PublicIp, new), spec())));
        let delete = |name| BatchStep::Delete(deletion(in_w1(Kind::PublicIp, name)));
        world.propose(client_batch(vec![delete(old), create.clone(), delete("missing")])).unwrap_err();
        world.propose(client_batch(vec![create.clone()])).unwrap_err();
        world.propose(client_batch(vec![delete(old), create])).unwrap();
    }
}
