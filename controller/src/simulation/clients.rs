//! Simulated clients. They send requests for a small set of names, retry with the same request id until they get a response or time
//! out, and record the responses.

use std::collections::BTreeMap;

use rempart_api::{Kind, StringMap, Urn};
use rempart_model::{Command, MigrationCommand, MigrationReport, PowerAction, ReportCommand, Spec};
use serde_json::{Value, json};
use tokio::time::{Duration, Instant};
use uuid::Uuid;

use crate::auth::Proof;
use crate::raft::{Ballot, Node, ProposeError};
use crate::replica::{Replica, propose_as_system};
use crate::service::{Body, Call, Caller, Request, Service, ServiceError};

use super::hosts::{Desired, desired_state};
use super::ledger::Ledger;
use super::migrations;
use super::network::{Address, Content, Network, Packet};
use super::rng::Rng;
use super::workflows;

/// A request to a controller.
#[derive(Clone)]
pub(super) enum ClientRequest {
    /// A write, forwarded to the leader.
    Execute(Box<Request>),
    /// Get the read index: on behalf of `partner`, with its latest vote, or for a read at this replica.
    Read { partner: Option<(u64, Ballot)> },
    /// Get the replica's latest vote.
    Ballot,
    /// Read the state once `index` is applied.
    ReadAt { index: u64 },
    /// A command of the control plane or its operator.
    Propose(Box<Command>),
    /// A host's report on its objects and its migrations.
    Report(ReportCommand, Vec<MigrationReport>),
    /// Get a host's desired state.
    Desired { host: String },
}

/// A controller's response.
#[derive(Clone)]
pub(super) enum Reply {
    /// Retry at another replica.
    NotLeader,
    /// The outcome is unknown.
    OutcomeUnknown,
    /// Success, with the version of the written resource if it has one.
    Done(Option<u64>),
    /// Refused.
    Refused(String),
    /// The read index.
    Index(u64),
    /// The index of the State that a read saw.
    Read(u64),
    /// The replica's latest vote.
    Ballot(Ballot),
    /// See [`Desired`].
    Desired(Desired),
}

/// Handles a request on the controller.
pub(super) async fn answer(
    (node, replica, service): (&Node, &Replica, &Service),
    question: ClientRequest,
    ledger: &Ledger,
) -> Reply {
    match question {
        ClientRequest::Execute(request) => match service.execute_as_leader(&request).await {
            Ok(reply) => {
                ledger.published(request.id, replica.state().applied_index());
                Reply::Done(version(&reply))
            }
            Err(ServiceError::Fault(fault)) if fault.is_in_doubt() => Reply::OutcomeUnknown,
            Err(ServiceError::Fault(_)) => Reply::NotLeader,
            Err(refused) => Reply::Refused(refused.to_string()),
        },
        ClientRequest::Ballot => node.voted().map_or(Reply::NotLeader, Reply::Ballot),
        ClientRequest::Read { partner: Some((partner, voted)) } => {
            let needs_quorum = node.leads_with(partner, voted).is_none();
            match service.read_index_for(partner, voted).await {
                Ok(index) => {
                    ledger.count(if needs_quorum { "read for another" } else { "read with a partner" });
                    Reply::Index(index)
                }
                Err(_) => Reply::NotLeader,
            }
        }
        ClientRequest::Read { partner: None } => {
            let Ok(index) = service.read_index_as_leader().await else { return Reply::NotLeader };
            see((node, replica), index).await
        }
        ClientRequest::ReadAt { index } => see((node, replica), index).await,
        ClientRequest::Propose(command) => propose(node, *command).await,
        ClientRequest::Report(report, migrations) => {
            if !node.is_leader() {
                return Reply::NotLeader;
            }
            if !migrations.is_empty() {
                let host = report.host.clone();
                let command = Command::Migration(Box::new(MigrationCommand::Report { host, migrations }));
                if replica.state().would_change(&command) {
                    let reply = propose(node, command).await;
                    if !matches!(reply, Reply::Done(_)) {
                        return reply;
                    }
                }
            }
            if !replica.state().report_changes_anything(&report) {
                return Reply::Done(None);
            }
            propose(node, Command::Report(report)).await
        }
        ClientRequest::Desired { host } => {
            if !node.is_leader() {
                return Reply::NotLeader;
            }
            Reply::Desired(desired_state(&replica.state(), &host))
        }
    }
}

async fn see((node, replica): (&Node, &Replica), index: u64) -> Reply {
    match node.wait_applied(index, Instant::now() + Duration::from_secs(5)).await {
        Ok(()) => Reply::Read(replica.state().applied_index()),
        Err(_) => Reply::OutcomeUnknown,
    }
}

async fn propose(node: &Node, command: Command) -> Reply {
    match propose_as_system(node, command).await {
        Ok(outcome) => match &*outcome {
            Ok(_) => Reply::Done(None),
            Err(refusal) => Reply::Refused(refusal.detail.to_string()),
        },
        Err(ProposeError::Unknown) => Reply::OutcomeUnknown,
        Err(_) => Reply::NotLeader,
    }
}

fn version(reply: &crate::service::Reply) -> Option<u64> {
    let crate::service::Reply::Resource { view, .. } = reply else { return None };
    let view: Value = serde_json::from_slice(&view.clone().bytes()).ok()?;
    view["metadata"]["resourceVersion"].as_u64()
}

/// A client's timeouts for one attempt, and for the whole request.
const ATTEMPT_MS: u64 = 2_000;
const TIMEOUT_MS: u64 = 12_000;
/// The timeout for a batch or workflow. It is shorter because a retry that would be refused never learns its outcome.
const PLANNED_TIMEOUT_MS: u64 = 3_000;

/// A client's pending request.
struct PendingRequest {
    request: Request,
    since_ms: u64,
    sent_ms: u64,
    call: u64,
    /// The highest index acknowledged to any client when this request began.
    acknowledged: u64,
    reads: Option<ReadStage>,
}

impl PendingRequest {
    fn is_planned(&self) -> bool {
        matches!(self.request.call, Call::Workflow { .. } | Call::Batch { .. })
    }

    /// Checks linearizability: a read must see every entry that was acknowledged before it began.
    fn check(&self, verb: &str, replica: u64, index: u64, ledger: &Ledger) {
        let last_acknowledged = self.acknowledged;
        ledger.check(index >= last_acknowledged, || {
            format!("replica {replica} {verb} the state of {index}; of {last_acknowledged} somebody had been told before")
        });
    }
}

/// The stage of a read.
#[derive(Clone, Copy)]
enum ReadStage {
    /// The read is sent to the leader and served there.
    AtLeader,
    /// A follower read, as the service does it. Step 1: get the follower's latest vote.
    FollowerVote,
    /// Step 2: get the read index from the leader.
    Index(u64, Ballot),
    /// Step 3: read at the follower.
    ReadAt(u64),
}

impl ReadStage {
    /// Returns the stage at which a retry starts.
    fn retry_stage(self) -> ReadStage {
        match self {
            ReadStage::AtLeader => ReadStage::AtLeader,
            ReadStage::FollowerVote | ReadStage::Index(..) | ReadStage::ReadAt(..) => ReadStage::FollowerVote,
        }
    }
}

/// The kind of requests that a client sends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ClientRole {
    Tenant,
    /// Only reads, at any replica.
    Reader,
    /// Migrations and drains.
    Operator,
}

/// A client with one request in flight at a time.
pub(super) struct Client {
    address: Address,
    rng: Rng,
    pending: Option<PendingRequest>,
    next_ms: u64,
    calls: u64,
    leader_hint: u64,
    role: ClientRole,
    /// Whether it also sends batches and workflows.
    pub(super) sends_workflows: bool,
    /// Setup requests, which are sent first and in order.
    script: Vec<(Urn, Value, bool)>,
    versions: BTreeMap<Urn, u64>,
}

impl Client {
    pub(super) fn new(address: Address, seed: u64, script: Vec<(Urn, Value, bool)>) -> Client {
        let rng = Rng::of(seed, ("client", address));
        let script = script.into_iter().rev().collect();
        let versions = BTreeMap::new();
        Client {
            address,
            rng,
            pending: None,
            next_ms: 0,
            calls: 0,
            leader_hint: 1,
            role: ClientRole::Tenant,
            sends_workflows: false,
            script,
            versions,
        }
    }

    /// Creates a client that only reads, at any replica.
    pub(super) fn reader(address: Address, seed: u64) -> Client {
        Client { role: ClientRole::Reader, ..Client::new(address, seed, Vec::new()) }
    }

    /// Creates a client that migrates instances and drains hosts.
    pub(super) fn operator(address: Address, seed: u64) -> Client {
        Client { role: ClientRole::Operator, ..Client::new(address, seed, migrations::script()) }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_none()
    }

    /// Returns whether the client has finished its setup script.
    pub(super) fn is_set_up(&self) -> bool {
        self.script.is_empty()
    }

    pub(super) fn step(
        &mut self,
        now_ms: u64,
        members: &[u64],
        network: &Network,
        ledger: &Ledger,
        wants: bool,
    ) {
        for packet in network.arrived(self.address) {
            if let Content::Response { call, reply } = packet.content {
                self.receive(now_ms, (packet.from, members), (call, reply), network, ledger);
            }
        }
        if let Some(desired) = &self.pending
            && now_ms >= desired.since_ms + if desired.is_planned() { PLANNED_TIMEOUT_MS } else { TIMEOUT_MS }
        {
            ledger.count("given up");
            self.pending = None;
            self.next_ms = now_ms;
        }
        match self.pending.as_ref().map(|desired| now_ms >= desired.sent_ms + ATTEMPT_MS) {
            Some(true) => {
                ledger.count("asked again");
                if let Some(desired) = &mut self.pending {
                    desired.reads = desired.reads.map(ReadStage::retry_stage);
                    desired.request.again_since = Some(desired.acknowledged);
                }
                self.leader_hint = self.rng.pick(members).copied().unwrap_or(1);
                self.send(now_ms, network);
            }
            None if now_ms >= self.next_ms && (wants || !self.script.is_empty()) => {
                self.start_request(now_ms, ledger);
                if self.pending.as_ref().is_some_and(|desired| desired.reads.is_some()) {
                    // Pick a random replica: one that is not the leader must reject the read.
                    self.leader_hint = self.rng.pick(members).copied().unwrap_or(1);
                }
                self.send(now_ms, network);
            }
            Some(false) | None => {}
        }
    }

    fn receive(
        &mut self,
        now_ms: u64,
        (from, members): (u64, &[u64]),
        (call, reply): (u64, Reply),
        network: &Network,
        ledger: &Ledger,
    ) {
        let Some(desired) = self.pending.as_mut().filter(|desired| desired.call == call) else { return };
        let id = desired.request.id;
        match reply {
            Reply::NotLeader | Reply::OutcomeUnknown | Reply::Desired(_) => {
                // Retry soon, at a newly picked replica.
                desired.sent_ms = now_ms.saturating_sub(ATTEMPT_MS - 100);
                return;
            }
            Reply::Ballot(voted) => {
                desired.reads = Some(ReadStage::Index(from, voted));
                // The follower may not know yet that its leader was deposed.
                let others: Vec<_> =
                    members.iter().copied().filter(|id| ![from, voted.candidate].contains(id)).collect();
                let another = self.rng.pick(&others).copied().filter(|_| self.rng.permille(500));
                self.leader_hint = another.unwrap_or(voted.candidate);
                self.send(now_ms, network);
                return;
            }
            Reply::Index(index) => {
                desired.check("says to look at", from, index, ledger);
                if let Some(ReadStage::Index(partner, _)) = desired.reads {
                    desired.reads = Some(ReadStage::ReadAt(index));
                    self.leader_hint = partner;
                    self.send(now_ms, network);
                }
                return;
            }
            Reply::Done(version) => {
                if !workflows::may_do_nothing(&desired.request.call) || ledger.has_taken_effect(id) {
                    ledger.acknowledged(id);
                }
                ledger.count("acknowledged");
                match desired.request.call {
                    Call::Workflow { .. } => ledger.count("workflow acknowledged"),
                    Call::Batch { .. } => ledger.count("batch acknowledged"),
                    _ => {}
                }
                let urn = desired.request.call.urn().clone();
                if let Some(version) = version {
                    self.versions.insert(urn, version);
                }
                self.script.pop();
            }
            Reply::Read(index) => {
                ledger.count("read");
                desired.check("saw", from, index, ledger);
                // Later reads must not see an older state.
                let mut pages = ledger.data();
                pages.acknowledged = pages.acknowledged.max(index);
            }
            Reply::Refused(why) => {
                ledger.count("refused");
                // Check only retries: a first attempt has one copy, apart from the packets that this network duplicates. One kind of
                // refusal reports that the write did take effect.
                let was_done = why.contains("was written by this request");
                if desired.request.again_since.is_some() && !was_done {
                    ledger.refused(id, &why);
                }
                if !self.script.is_empty() {
                    ledger.violated(|| format!("{:?}: {why}", desired.request.call.urn()));
                }
            }
        }
        self.leader_hint = from;
        self.pending = None;
        self.next_ms = now_ms + self.rng.between(0, if self.role == ClientRole::Reader { 20 } else { 150 });
    }

    fn send(&mut self, now_ms: u64, network: &Network) {
        self.calls += 1;
        let Some(desired) = &mut self.pending else { return };
        (desired.call, desired.sent_ms) = (self.calls, now_ms);
        let question = match desired.reads {
            None => ClientRequest::Execute(Box::new(desired.request.clone())),
            Some(ReadStage::AtLeader) => ClientRequest::Read { partner: None },
            Some(ReadStage::FollowerVote) => ClientRequest::Ballot,
            Some(ReadStage::Index(partner, voted)) => ClientRequest::Read { partner: Some((partner, voted)) },
            Some(ReadStage::ReadAt(index)) => ClientRequest::ReadAt { index },
        };
        let content = Content::Request { call: desired.call, request: question };
        network.send(Packet { from: self.address, to: self.leader_hint, content });
    }

    fn start_request(&mut self, now_ms: u64, ledger: &Ledger) {
        let id = Uuid::from_u64_pair(self.rng.draw(), self.rng.draw());
        let (call, reads, operates) = match self.script.last() {
            Some((urn, spec, operates)) => (put(urn.clone(), spec, None), false, *operates),
            None if self.role == ClientRole::Operator => {
                let call = migrations::any_call(&mut self.rng);
                let operates = call.urn().kind() != Kind::Instance;
                (call, false, operates)
            }
            None => {
                let (call, reads) = self.any_call();
                (call, reads, false)
            }
        };
        let subject = if operates { "operator" } else { "alice" };
        let caller = Caller { subject: subject.to_owned(), proof: Proof::default(), operates, address: None };
        let request = Request::new(id, caller, call);
        let acknowledged = ledger.data().acknowledged;
        let reads = reads.then(|| {
            if self.role == ClientRole::Reader || self.rng.permille(500) {
                ReadStage::FollowerVote
            } else {
                ReadStage::AtLeader
            }
        });
        self.pending =
            Some(PendingRequest { request, since_ms: now_ms, sent_ms: now_ms, call: 0, acknowledged, reads });
    }

    fn any_call(&mut self) -> (Call, bool) {
        let (kind, name) = self.any_name();
        let urn = Urn::in_workspace(kind, "t1", "w1", &name);
        let version = self.versions.get(&urn).copied().filter(|_| self.rng.permille(300));
        let if_unmodified_since = version.map(|version| version - version.min(self.rng.below(8) / 7));
        if self.role == ClientRole::Reader {
            return (Call::Get { urn }, true);
        }
        if self.sends_workflows && self.rng.permille(300) {
            return (workflows::any_call(&mut self.rng), false);
        }
        let call = match self.rng.below(100) {
            0..12 => return (Call::Get { urn }, true),
            12..34 => Call::Delete { urn, if_unmodified_since: if_unmodified_since.filter(|at| at % 2 == 0) },
            34..54 => {
                let urn = Urn::in_workspace(Kind::Instance, "t1", "w1", &format!("i{}", self.rng.below(4)));
                let actions = [PowerAction::Start, PowerAction::Stop, PowerAction::Restart];
                let action = self.rng.pick(&actions).copied().unwrap_or(PowerAction::Start);
                Call::Power { urn, if_unmodified_since: None, action }
            }
            _ => {
                let spec = self.any_spec(kind, &name);
                put(urn, &spec, if_unmodified_since)
            }
        };
        (call, false)
    }

    fn any_name(&mut self) -> (Kind, String) {
        let number = self.rng.below(4);
        match self.rng.below(10) {
            0..4 => (Kind::Instance, format!("i{number}")),
            4..7 => (Kind::BlockStorage, format!("v{}", self.rng.below(6))),
            7..9 => (Kind::Nic, format!("n{number}")),
            _ => (Kind::PublicIp, format!("p{}", number % 3)),
        }
    }

    fn any_spec(&mut self, kind: Kind, name: &str) -> Value {
        let number = name.get(1..).and_then(|number| number.parse::<u64>().ok()).unwrap_or_default();
        match kind {
            Kind::Instance => {
                let boot = if self.rng.permille(800) { number } else { self.rng.below(6) };
                let sku =
                    self.rng.pick(&["seca.d2xs", "seca.dxs", "seca.ds"]).copied().unwrap_or("seca.d2xs");
                let mut spec =
                    json!({"skuRef": sku, "zone": "a", "bootVolume": {"deviceRef": format!("v{boot}")}});
                if self.rng.permille(300) {
                    spec["userData"] = json!(format!("#{}", self.rng.below(4)));
                }
                spec
            }
            Kind::BlockStorage => json!({"sizeGB": self.rng.between(1, 3), "skuRef": "seca.le500"}),
            Kind::Nic => json!({"subnetRef": "networks/n/subnets/s"}),
            _ => json!({"version": "IPv4"}),
        }
    }
}

pub(super) fn put(urn: Urn, spec: &Value, if_unmodified_since: Option<u64>) -> Call {
    let spec = Spec::parse(urn.kind(), spec).unwrap();
    let (labels, annotations, extensions) = (StringMap::new(), StringMap::new(), StringMap::new());
    let body = Box::new(Body { labels, annotations, extensions, spec, ..Body::placeholder() });
    Call::Put { urn, if_unmodified_since, body }
}
