//! The API's logic: authorise, admit, propose, view. Independent of HTTP and of hosts.
//!
//! ```text
//!   write:  authorise -> admit (apply on a throw-away copy) -> propose -> view
//!           on a follower: passed to the leader, once, with the same request id until its outcome is known
//!   read:   ReadIndex from the leader -> wait until applied here -> authorise -> view
//! ```

mod access;
mod accounts;
mod authorise;
mod call;
mod certificate;
mod cluster;
mod command;
mod dry_run;
mod error;
mod fleet_network;
mod forward;
mod installation;
mod list;
mod logins;
mod network_gauges;
mod object_storage;
mod orphans;
mod outage;
mod password;
mod pressure;
mod progress;
mod reading;
mod restored;
mod self_service;
mod shared_reads;
pub(crate) mod sizes;
mod tpm;
mod trace;
mod unlock;
mod update;
mod upload;
mod view_cache;
mod watch;
mod workflow;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use parking_lot::Mutex;
use rempart_api::{Kind, Phase, Provider, console, events, standing};
use rempart_model::{Answer, ClusterVersion, Command, Envelope, Outcome, State, ViewOptions};
use rempart_proto::raft::v1::leader_server::LeaderServer;
use tokio::time::{Instant, timeout_at};

pub use authorise::Caller;
pub use call::{Body, Call, DeletedFilter, Page, Reply, Request};
pub use cluster::{ClusterCall, ClusterReply, ClusterRequest, Observations};
pub use dry_run::DryRun;
pub use error::{Fault, ServiceError};
pub use list::selector::Selector;
pub use logins::LoginCall;
pub use trace::traceparent;
pub use unlock::KeySender;
pub use upload::UploadTarget;
pub use view_cache::Json;
pub use watch::{Event, Watch, WatchScope};

use crate::object_gateway::GatewayClients;
use crate::pki::{Peers, Sealer};
use crate::raft::{Node, Proposal, ProposeError, ReadError};
use crate::replica::{Pressure, Replica, now};
use forward::Forwarder;
use outage::OutageTracker;
use shared_reads::SharedReads;
use view_cache::ViewCache;

/// Providers advertised in the region document: those of resources, and those that have none.
static ADVERTISED_PROVIDERS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let without_resources = [
        rempart_api::assistant::PROVIDER,
        rempart_api::cluster::PROVIDER,
        console::PROVIDER,
        rempart_api::dry_run::PROVIDER,
        events::PROVIDER,
        standing::PROVIDER,
        rempart_api::action::PROVIDER,
        rempart_api::audit::PROVIDER,
        rempart_api::workflow::PROVIDER,
        rempart_api::audit::activity::PROVIDER,
    ];
    Provider::all().map(Provider::name).chain(without_resources).collect()
});

/// Timeout after which a call fails with an unknown outcome. Long enough to cover an election.
const CALL_TIMEOUT: Duration = Duration::from_secs(12);

/// The API's logic on one replica. Cheap to clone.
#[derive(Clone)]
pub struct Service {
    inner: Arc<Inner>,
}

struct Inner {
    node: Node,
    replica: Replica,
    forwarder: Forwarder,
    sealer: Arc<Sealer>,
    pressure: tokio::sync::watch::Receiver<Pressure>,
    gateways: GatewayClients,
    settings: Settings,
    observed: Observations,
    lists: list::ListState,
    logins: logins::PendingLogins,
    pending_uses: access::PendingUses,
    views: Arc<ViewCache>,
    /// Read index requests, shared between concurrent reads.
    read_indexes: SharedReads<Result<u64, ServiceError>>,
    outage: OutageTracker,
    /// The last time this replica confirmed that it was up to date.
    caught_up_at: Mutex<Option<Instant>>,
    /// Newest term in which this replica led and had applied all writes acknowledged by earlier leaders.
    caught_up_term: AtomicU64,
}

/// Installation-wide settings of the service.
#[derive(Clone)]
pub struct Settings {
    /// External base URL, without a trailing slash.
    pub public_url: String,
    /// The address on which the REST API listens.
    pub http_listen: std::net::SocketAddr,
    /// Subjects who operate the installation.
    pub operators: Vec<String>,
    /// Scale factor for operation deadlines, in percent.
    pub deadline_percent: u64,
    /// Highest cluster version that this controller allows.
    pub cluster_version_limit: ClusterVersion,
    /// Whether the operator has chosen an authority for automatic certificates.
    pub has_certificate_authority: bool,
    /// Delivers tenant-held keys to hosts.
    pub send_key: KeySender,
}

impl Service {
    /// Creates the service. `peers` is used to reach the leader, and `sealer` encrypts secrets before they enter the log.
    pub fn new(
        node: Node,
        replica: Replica,
        pressure: tokio::sync::watch::Receiver<Pressure>,
        peers: Peers,
        sealer: Arc<Sealer>,
        observed: Observations,
        settings: Settings,
    ) -> Service {
        let forwarder = Forwarder::new(peers);
        let views = Arc::new(ViewCache::new());
        Service {
            inner: Arc::new(Inner {
                node,
                replica,
                forwarder,
                gateways: GatewayClients::new(sealer.clone()),
                sealer,
                pressure,
                settings,
                observed,
                lists: list::ListState::new(views.clone()),
                logins: logins::PendingLogins::default(),
                pending_uses: access::PendingUses::default(),
                views,
                read_indexes: SharedReads::new(),
                outage: OutageTracker::default(),
                caught_up_at: Mutex::new(None),
                caught_up_term: AtomicU64::new(0),
            }),
        }
    }

    /// Returns the gRPC server for forwarded calls, for the peer listener.
    pub fn leader_server(&self) -> LeaderServer<forward::LeaderService> {
        forward::server(self.clone())
    }

    /// Handles an authenticated call on any replica.
    ///
    /// # Errors
    /// A refusal by the model, a missing permission, or a fault that indicates whether a retry helps.
    pub async fn call(&self, mut request: Request) -> Result<Reply, ServiceError> {
        self.check_outage()?;
        self.check_with_gateway(&request).await?;
        let deadline = Instant::now() + CALL_TIMEOUT;
        if !request.call.is_write() {
            self.catch_up(deadline).await?;
            return self.read(&self.inner.replica.state(), &request, deadline).await;
        }
        self.check_leader_knows(&request, deadline).await?;
        let commit_index = self.inner.node.known_committed();
        loop {
            // One attempt: here if this replica leads, else on the leader.
            let attempt = async {
                if self.inner.node.is_leader() {
                    return self.write(&request).await;
                }
                let Some((leader, address)) = self.inner.node.leader() else {
                    return Err(ServiceError::Fault(Fault::NoLeader));
                };
                self.unless_leader_changes(leader, self.inner.forwarder.execute(leader, &address, &request))
                    .await
            };
            let mut leadership = self.inner.node.leadership();
            leadership.mark_unchanged();
            let outcome = timeout_at(deadline, attempt).await;
            match outcome {
                Err(_) => return Err(self.unknown_outcome()),
                // The request id makes the retry idempotent, whatever the outcome of the attempt.
                Ok(Err(ServiceError::Fault(fault))) if fault.is_retryable() && Instant::now() < deadline => {
                    tracing::debug!(request_id = %request.id, %fault, "retrying");
                    // Once an attempt may have reached the log, only a response from the model can rule that out.
                    if fault.is_in_doubt() {
                        request.again_since = Some(commit_index);
                    }
                    let pause = Duration::from_millis(100);
                    let _ = tokio::time::timeout(pause, leadership.changed()).await;
                }
                Ok(Err(ServiceError::Fault(fault)))
                    if request.again_since.is_some() || fault.is_in_doubt() =>
                {
                    tracing::debug!(request_id = %request.id, %fault, "giving up");
                    return Err(self.unknown_outcome());
                }
                Ok(result) => return result,
            }
        }
    }

    /// Whether a subject is one of the operators.
    pub fn is_operator(&self, subject: &str) -> bool {
        self.inner.settings.operators.iter().any(|operator| operator == subject)
    }

    /// Returns the tenant that answers for the load of a request, by this replica's local state.
    pub fn accountable_tenant(&self, subject: &str, addressed: Option<&str>) -> Option<String> {
        self.inner.replica.state().accountable_tenant(subject, addressed)
    }

    pub(crate) fn sealer(&self) -> &Sealer {
        &self.inner.sealer
    }

    /// Returns the cluster version that this replica has reached.
    pub fn cluster_version(&self) -> ClusterVersion {
        self.inner.replica.state().core().version
    }

    /// Name of the region this installation serves.
    pub fn region(&self) -> String {
        self.inner.replica.state().core().region.to_string()
    }

    /// Executes a forwarded call as the leader; never forwards it again.
    pub(crate) async fn execute_as_leader(&self, request: &Request) -> Result<Reply, ServiceError> {
        if !self.inner.node.is_leader() {
            return Err(ServiceError::Fault(Fault::NoLeader));
        }
        self.write(request).await
    }

    /// Awaits the response of `leader`, unless another leader takes over first: a server that loses power does not close its
    /// connections.
    async fn unless_leader_changes<T>(
        &self,
        leader: u64,
        answer: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<T, ServiceError> {
        let mut leadership = self.inner.node.leadership();
        let term = leadership.borrow().term;
        let replaced =
            leadership.wait_for(|now| now.term > term && now.leader.is_some_and(|id| id != leader));
        tokio::select! {
            answer = answer => answer,
            Ok(_) = replaced => Err(ServiceError::Fault(Fault::LeaderUnreachable)),
        }
    }

    /// Waits, once per term, until this leader has applied all writes acknowledged by earlier leaders, so that it refuses nothing
    /// based on stale state. From then on its State is ahead of every response.
    async fn catch_up_as_leader(&self) -> Result<(), ServiceError> {
        let term = self.inner.node.leadership().borrow().term;
        if self.inner.caught_up_term.load(Ordering::Acquire) != term {
            self.linearize().await?;
            self.inner.caught_up_term.store(term, Ordering::Release);
        }
        if self.is_cluster_member() { Ok(()) } else { Err(ServiceError::Fault(Fault::NotFounded)) }
    }

    /// Waits until a quorum has confirmed this replica's leadership and its State includes all previously acknowledged writes.
    async fn linearize(&self) -> Result<(), ServiceError> {
        self.inner.node.linearize(Instant::now() + CALL_TIMEOUT).await.map_err(read_error)
    }

    async fn read(&self, state: &State, request: &Request, deadline: Instant) -> Result<Reply, ServiceError> {
        let operator = self.authorise(state, request)?;
        match &request.call {
            Call::Get { urn } => {
                let object = state.get_visible(urn).ok_or_else(|| ServiceError::not_found(urn))?;
                let show = self.presentation("GET", operator, &request.caller);
                let view = match object.urn.kind() {
                    // The cache must not hold a view with a secret key.
                    Kind::ObjectStorageAccount => self.render_for(request, state, object, show)?,
                    _ => {
                        self.inner.views.render(state, object, request.tenant(), show, &self.inner.sealer)?
                    }
                };
                Ok(Reply::Resource { created: false, view })
            }
            Call::Explain { urn } => {
                progress::standing(state, urn, operator, self.inner.settings.deadline_percent)
            }
            Call::Workflow { .. } | Call::Batch { .. } => self.preview(state, request),
            Call::Trace { urn, connection } => progress::trace(state, urn, connection),
            Call::Orphans { .. } => Ok(Reply::Orphans(Box::new(rempart_model::orphans(state)))),
            Call::List { from, page } => {
                let show = || self.presentation("GET", operator, &request.caller);
                let lists = &self.inner.lists;
                let allowed = authorise::visible_part(state, &request.caller, from);
                let query = list::Query { from, tenant: request.tenant(), page, allowed };
                let list = lists.list(state, &query, &show, &self.inner.sealer, deadline);
                list.await.map(Reply::List)
            }
            _ => Err(ServiceError::Fault(Fault::Internal("a write was handled as a read".to_owned()))),
        }
    }

    async fn write(&self, request: &Request) -> Result<Reply, ServiceError> {
        if let Call::Login(_, call) = &request.call {
            return Json::of(&self.inner.logins.answer(call)).map(Reply::Document);
        }
        self.catch_up_as_leader().await?;
        // A controller of an old release may still forward calls.
        self.inner.replica.state().check_version(ClusterVersion::OLDEST_SERVED)?;
        if let Some(since) = request.again_since
            && let Some(reply) = self.earlier_reply(request, since).await?
        {
            return Ok(reply);
        }
        // Backpressure: writers wait while Postgres lags, so that the queue does not reach its hard limit.
        pressure::throttle(self.inner.pressure.clone()).await.map_err(ServiceError::Fault)?;
        if request.call.is_planned() {
            return self.carry_out(request).await;
        }
        // Only a guarded update is repeated, and the deadline of the call ends the loop.
        loop {
            let admitted = match self.admit(&self.inner.replica.state(), request) {
                // A refusal writes no entry, so nothing would reveal that it came from a deposed leader with stale state. An accepted
                // command is validated again when it is applied.
                Err(ServiceError::Refused(_) | ServiceError::Forbidden | ServiceError::Revoked) => {
                    self.linearize().await?;
                    self.admit(&self.inner.replica.state(), request)
                }
                other => other,
            };
            let (envelope, operator) = admitted?;
            let outcome = self.inner.node.propose(Proposal(envelope.encode().into())).await?;
            if !(*outcome).as_ref().is_err_and(update::is_overtaken) {
                return self.reply(&outcome, request, operator);
            }
        }
    }

    /// Returns the reply to an earlier attempt executed after log index `since`, if there was one. Runs before authorisation,
    /// because that attempt may have removed the caller's own permissions.
    ///
    /// # Errors
    /// [`Fault::OutcomeUnknown`] when so much has been written since that the reply may have been evicted: executing the call again
    /// could undo other callers' writes.
    async fn earlier_reply(&self, request: &Request, since: u64) -> Result<Option<Reply>, ServiceError> {
        // The attempt may still be in flight in this replica's own log.
        self.inner.node.linearize_whole_log(Instant::now() + CALL_TIMEOUT).await.map_err(read_error)?;
        let state = self.inner.replica.state();
        match state.answer_to(request.id) {
            Some(outcome) => {
                let operator = self.authorise(&state, request).unwrap_or(false);
                self.reply(&outcome, request, operator).map(Some)
            }
            None if state.has_answers_since(since) => Ok(None),
            None => Err(ServiceError::Fault(Fault::OutcomeUnknown)),
        }
    }

    /// Authorises the call and checks that the model would accept it on the current State. A refused command would also be refused
    /// when applied, unless an in-flight entry changes that; then the two callers raced and either result is correct. A recorded
    /// reply comes back through the log.
    fn admit(&self, state: &State, request: &Request) -> Result<(Envelope, bool), ServiceError> {
        let operator = self.authorise(state, request)?;
        let mut envelope = Self::envelope(request, self.command(state, &request.call)?);
        let answer = match state.admit(&envelope) {
            // Refuse through the log, which records the refusal: an earlier attempt may still be in flight and must be refused too.
            Err(_) if request.again_since.is_some() && envelope.command.since() <= state.core().version => {
                envelope.command = update::pinned(state, &request.call, envelope.command);
                return Ok((envelope, operator));
            }
            admitted => {
                admitted.map_err(|refusal| state.name_outdated_hosts(refusal, request.caller.operates))?
            }
        };
        if let Command::Put(put) | Command::Create(put) = &mut envelope.command {
            rempart_model::placement::check_architecture(state, put)?;
            // Verified when applied. If the host no longer fits by then, the instance waits instead of being refused.
            put.host = put.host.take().or_else(|| propose_host(state, &answer));
        }
        envelope.command = update::guarded(state, &request.call, envelope.command);
        Ok((envelope, operator))
    }

    fn envelope(request: &Request, command: Command) -> Envelope {
        Envelope {
            format: rempart_model::ENVELOPE_FORMAT,
            request_id: request.id,
            actor: request.caller.subject.clone(),
            // Every API request has a trace: the model uses it to record requests.
            trace: Some(traceparent(request.trace.as_deref(), request.id)),
            address: request.caller.address,
            time: now(),
            command,
        }
    }

    fn reply(&self, outcome: &Outcome, request: &Request, operator: bool) -> Result<Reply, ServiceError> {
        match outcome {
            Ok(Answer::Put { created, object }) => {
                let state = self.inner.replica.state();
                let show = self.presentation("PUT", operator, &request.caller);
                // As this PUT left it; explanations look at the State as it is now.
                let view = self.render_for(request, &state, object, show)?;
                Ok(Reply::Resource { created: *created, view })
            }
            // The batch of a guarded update does not return its resource.
            Ok(Answer::Accepted) if matches!(request.call, Call::Put { .. }) => {
                let urn = request.call.urn();
                let object = self
                    .inner
                    .replica
                    .state()
                    .get(urn)
                    .cloned()
                    .ok_or_else(|| ServiceError::not_found(urn))?;
                self.reply(&Ok(Answer::Put { created: false, object }), request, operator)
            }
            // An earlier attempt was carried out. Its plan is not stored.
            Ok(_) if request.call.is_planned() => Ok(Reply::Plan(Box::default())),
            Ok(Answer::Accepted | Answer::Done) => {
                if let Call::Unlock { urn, key } = &request.call {
                    self.forward_key(urn, key)?;
                }
                tracing::debug!(request_id = %request.id, "accepted");
                Ok(Reply::Accepted)
            }
            Err(refusal) => Err(refusal.clone().into()),
        }
    }

    fn presentation<'a>(&'a self, verb: &'a str, operator: bool, caller: &'a Caller) -> ViewOptions<'a> {
        ViewOptions {
            public_url: &self.inner.settings.public_url,
            providers: &ADVERTISED_PROVIDERS,
            verb,
            operator,
            reader: Some(&caller.subject),
            verdicts: None,
        }
    }

    fn authorise(&self, state: &State, request: &Request) -> Result<bool, ServiceError> {
        self.authorise_call(state, &request.caller, &request.call)
    }
}

/// Proposes a host if the PUT would create an instance that needs one.
fn propose_host(state: &State, answer: &Answer) -> Option<String> {
    match answer {
        Answer::Put { created: true, object }
            if object.urn.kind() == Kind::Instance && object.status.state == Phase::Pending =>
        {
            rempart_model::placement::choose(state, object)
        }
        _ => None,
    }
}

fn read_error(error: ReadError) -> ServiceError {
    match error {
        ReadError::TimedOut => ServiceError::Fault(Fault::Behind),
        // For a proposal this would mean an unknown outcome, but nothing was proposed.
        ReadError::Unconfirmed(ProposeError::Unknown) => ServiceError::Fault(Fault::NoLeader),
        ReadError::Unconfirmed(other) => other.into(),
    }
}
