//! Enrols hosts and controllers: the only service that accepts callers with no certificate or an expired one.
//!
//! ```text
//!   Enrol: token genuine, in force ── host ──────> Enrol (log) ──────────────────────┐
//!                                  └─ controller ─> Redeem (log), before there is    ├──> certificate
//!                                                   one the founder's file;          │    (controller: keys)
//!                                                   then Replica Join (log)          ┘
//!   Renew: certificate, expired or not ── key is what State says, not revoked ───────────> certificate
//! ```
//!
//! Invariants: a certificate is signed only after the token's redemption is durable on a quorum; it names the token's subject,
//! regardless of the request; a token for new hosts cannot take over an existing host; Renew reads State linearizably, so it sees
//! every acknowledged revocation. Enrolling a host again with the same key succeeds, since the first response may have been lost.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use rempart_api::{Kind, Timestamp, Urn};
use rempart_model::{
    Command, EnrolCommand, Envelope, Outcome, RedeemCommand, ReplicaCommand, ReplicaIntent, SHARED_TENANT,
    Spec, State, TokenUse,
};
use rempart_mutual_tls::ca::RequestedKey;
use rempart_mutual_tls::{Certificate, Identity, peer};
use rempart_proto::enrol::v1::enrol_response::Outcome as EnrolOutcome;
use rempart_proto::enrol::v1::enrolment_server::{Enrolment as EnrolmentRpc, EnrolmentServer};
use rempart_proto::enrol::v1::renew_response::Outcome as RenewOutcome;
use rempart_proto::enrol::v1::{
    EnrolRequest, EnrolResponse, Enrolled, NotLeader, RenewRequest, RenewResponse,
};
use tokio::sync::Mutex;
use tokio::time::Instant;
use tonic::{Code, Request, Response, Status};
use uuid::Uuid;

use super::cluster_dir::{ClusterDir, ControllerKeys};
use super::founding_tokens::FoundingTokens;
use super::token::JoinScope;
use super::{Peers, check_caller, transfer};
use crate::auth::{OneTimeToken, TokenAudience};
use crate::raft::{Node, Proposal, ProposeError, ReadError};
use crate::replica::{Replica, now};

/// A request is a token and a certificate request: a few KiB.
const MAX_REQUEST_BYTES: usize = 64 << 10;
const READ_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);

/// The service. Cheap to clone.
#[derive(Clone)]
pub struct Enrolment(Arc<Inner>);

struct Inner {
    node: Node,
    replica: Replica,
    peers: Peers,
    dir: ClusterDir,
    keys: Arc<ControllerKeys>,
    before_founding: FoundingTokens,
    /// Public URL of the REST API.
    public_url: String,
    /// Held from checking the existing members until the new one is recorded.
    taking_in: Mutex<()>,
}

/// A redirect to the leader's address.
struct LeaderRedirect(String);

impl Enrolment {
    /// Creates the service for the cluster of `dir`.
    ///
    /// # Errors
    /// When the list of tokens used before founding cannot be read.
    pub fn new(
        node: Node,
        replica: Replica,
        peers: Peers,
        dir: ClusterDir,
        keys: Arc<ControllerKeys>,
        public_url: String,
    ) -> io::Result<Enrolment> {
        let before_founding = FoundingTokens::open(dir.path().join("used-tokens.json"))?;
        let taking_in = Mutex::default();
        let inner = Inner { node, replica, peers, dir, keys, before_founding, public_url, taking_in };
        Ok(Enrolment(Arc::new(inner)))
    }

    /// The gRPC service joiners call.
    pub fn server(&self) -> EnrolmentServer<Enrolment> {
        EnrolmentServer::new(self.clone()).max_decoding_message_size(MAX_REQUEST_BYTES)
    }

    fn leader(&self) -> LeaderRedirect {
        LeaderRedirect(self.0.node.leader().map(|(_, address)| address).unwrap_or_default())
    }

    /// Returns all controllers' addresses by id: from the log or, before there is one, from the settings.
    fn controllers(&self) -> HashMap<u64, String> {
        let members = self.0.node.members().borrow().addresses.clone();
        if !members.is_empty() {
            return members.into_iter().collect();
        }
        let peers = &self.0.peers;
        peers.others().into_iter().filter_map(|id| Some((id, peers.address(id)?))).collect()
    }

    fn sign(&self, identity: &Identity, requested: &RequestedKey) -> Result<Certificate, Status> {
        let signed = self.0.keys.ca.sign(identity, requested, self.0.keys.lifetime);
        signed.map_err(|error| Status::internal(error.to_string()))
    }

    async fn propose(&self, command: Command) -> Result<Result<Arc<Outcome>, LeaderRedirect>, Status> {
        let envelope = Envelope {
            format: rempart_model::ENVELOPE_FORMAT,
            request_id: Uuid::now_v7(),
            actor: "enrolment".to_owned(),
            trace: None,
            address: None,
            time: now(),
            command,
        };
        match self.0.node.propose(Proposal(envelope.encode().into())).await {
            Ok(outcome) => Ok(Ok(outcome)),
            Err(ProposeError::NotLeader { .. }) => Ok(Err(self.leader())),
            Err(error) => Err(Status::unavailable(error.to_string())),
        }
    }

    /// Returns a State with all acknowledged writes, as a linearizable read does. Leader only.
    async fn linearizable_state(&self) -> Result<Result<Arc<State>, LeaderRedirect>, Status> {
        if !self.0.node.is_leader() {
            return Ok(Err(self.leader()));
        }
        match self.0.node.linearize(Instant::now() + READ_TIMEOUT).await {
            Ok(()) => Ok(Ok(self.0.replica.state())),
            Err(ReadError::Unconfirmed(ProposeError::NotLeader { .. })) => Ok(Err(self.leader())),
            Err(error) => Err(Status::unavailable(error.to_string())),
        }
    }

    /// Enrols a host. An existing host can be replaced only by a token that names it.
    async fn enrol_host(
        &self,
        host: &str,
        token: &OneTimeToken,
        requested: &RequestedKey,
        may_replace: bool,
    ) -> Result<Result<(), LeaderRedirect>, Status> {
        let _guard = self.0.taking_in.lock().await;
        let state = match self.linearizable_state().await? {
            Ok(state) => state,
            Err(redirect) => return Ok(Err(redirect)),
        };
        if state.core().cluster_id.is_none() {
            return Err(Status::unavailable("the cluster is not bootstrapped yet"));
        }
        if is_enrolled(&state, host, &requested.key_sha256) {
            return Ok(Ok(()));
        }
        if !may_replace && state.host_identity(host).is_some() {
            return Err(Status::permission_denied(format!(
                "a host named {host:?} already exists; choose another name with --name, or replace that host using a token for \
                 its name: rempart-controller token join --host {host}"
            )));
        }
        let enrol = EnrolCommand {
            host: host.to_owned(),
            uid: Uuid::now_v7(),
            zone: token.zone.clone(),
            key_sha256: requested.key_sha256.clone(),
            token: token_use(token),
        };
        Ok(match self.propose(Command::Enrol(enrol)).await? {
            Ok(outcome) => Ok(check_accepted(&outcome)?),
            Err(redirect) => Err(redirect),
        })
    }

    async fn enrol_controller(
        &self,
        replica_id: u64,
        token: &OneTimeToken,
        address: &str,
    ) -> Result<Result<(), LeaderRedirect>, Status> {
        let Inner { node, replica, peers, .. } = &*self.0;
        if replica_id == node.replica_id() {
            return Err(Status::permission_denied(format!(
                "ID {replica_id} belongs to the controller that was contacted; each controller needs its own ID"
            )));
        }
        let state = replica.state();
        let Some(founded_at) = founded_at(&state) else {
            if peers.address(replica_id).is_none() {
                return Err(Status::permission_denied(format!(
                    "controller {replica_id} is not in this controller's peers setting, which lists the founding members; other \
                     controllers can join once the cluster is bootstrapped"
                )));
            }
            if node.status().last_log_index.is_some() {
                return Err(Status::unavailable("the cluster is bootstrapping; try again"));
            }
            return match node.founder() {
                Some(founder) if founder == node.replica_id() => {
                    let id = token.id;
                    let this = self.clone();
                    let used = tokio::task::spawn_blocking(move || this.0.before_founding.redeem(id)).await;
                    let used = used.map_err(|error| Status::internal(error.to_string()))?;
                    match used.map_err(|error| Status::internal(error.to_string()))? {
                        true => Ok(Ok(())),
                        false => Err(Status::permission_denied(
                            "this one-time token has already been used; request a new one",
                        )),
                    }
                }
                Some(founder) => Ok(Err(LeaderRedirect(peers.address(founder).unwrap_or_default()))),
                None => Err(Status::unavailable("this controller is starting; try again")),
            };
        };
        if state.core().replicas.get(&replica_id) == Some(&ReplicaIntent::Leave) {
            return Err(Status::permission_denied(format!(
                "controller {replica_id} was removed, and its ID cannot be reused; request a token for another ID"
            )));
        }
        if !node.is_leader() {
            return Ok(Err(self.leader()));
        }
        // Redemptions before founding are recorded only in the founder's file, so all tokens from that time are refused.
        if token.issued_at_ms < founded_at.unix_ms() {
            return Err(Status::permission_denied(
                "this token was issued before the cluster was bootstrapped; request a new one",
            ));
        }
        let members = node.members().borrow().clone();
        if let Some((other, _)) = members.addresses.iter().find(|(_, known)| *known == address) {
            return Err(Status::permission_denied(format!("{address} is the address of controller {other}")));
        }
        let purpose = format!("join as controller {replica_id}");
        let redeem = RedeemCommand { token: token_use(token), purpose, urn: None };
        match self.propose(Command::Redeem(redeem)).await? {
            Ok(outcome) => check_accepted(&outcome)?,
            Err(redirect) => return Ok(Err(redirect)),
        }
        // Without an address, an operator adds it (`rempart cluster add`).
        if address.is_empty() { Ok(Ok(())) } else { self.add_to_members(replica_id, address).await }
    }

    /// Enrols one of the `count` controllers that a token admits, under the next id.
    async fn enrol_new_controller(
        &self,
        count: u32,
        token: &OneTimeToken,
        address: &str,
    ) -> Result<Result<u64, LeaderRedirect>, Status> {
        if address.is_empty() {
            return Err(Status::permission_denied(
                "this token adds the server as a member immediately, but the request has no listen address; join without --dir, \
                 or use a token from `rempart-controller token join --controller ID`",
            ));
        }
        let _guard = self.0.taking_in.lock().await;
        let state = match self.linearizable_state().await? {
            Ok(state) => state,
            Err(redirect) => return Ok(Err(redirect)),
        };
        let core = state.core();
        let mut uses = (1..=count).map(|number| token.derive_use(&number.to_string()));
        let Some(token) = uses.find(|token| !core.redeemed.contains_key(&token.id)) else {
            return Err(Status::permission_denied(format!(
                "this token was valid for {count} controllers, which have all joined; run `rempart-controller setup` to get a \
                 new one"
            )));
        };
        let members = self.0.node.members().borrow().clone();
        // Ids are never reused, including those from before a restore.
        let before = core.restored.as_ref().map(|restored| restored.first_replica_id.saturating_sub(1));
        let known = members.addresses.keys().chain(core.replicas.keys()).copied().chain(before);
        let id = known.max().unwrap_or_default() + 1;
        Ok(self.enrol_controller(id, &token, address).await?.map(|()| id))
    }

    /// Adds a joined controller to the members; it becomes a voter once it has the whole log.
    async fn add_to_members(
        &self,
        replica_id: u64,
        address: &str,
    ) -> Result<Result<(), LeaderRedirect>, Status> {
        let intent = ReplicaIntent::Join { address: address.to_owned() };
        Ok(match self.propose(Command::Replica(ReplicaCommand { replica_id, intent })).await? {
            Ok(outcome) => Ok(check_accepted(&outcome)?),
            Err(redirect) => Err(redirect),
        })
    }

    async fn renewed(&self, presented: &Certificate) -> Result<Result<Certificate, LeaderRedirect>, Status> {
        let Identity::Host(host) = &presented.identity else {
            return Err(Status::permission_denied("controllers sign their own certificates"));
        };
        let state = match self.linearizable_state().await? {
            Ok(state) => state,
            Err(redirect) => return Ok(Err(redirect)),
        };
        check_caller(&state, presented, Code::PermissionDenied).inspect_err(|status| {
            tracing::warn!(host, why = status.message(), "certificate renewal refused")
        })?;
        let requested = RequestedKey::from_certificate(presented);
        let requested = requested.map_err(|error| Status::invalid_argument(error.to_string()))?;
        Ok(Ok(self.sign(&presented.identity, &requested)?))
    }
}

/// Returns the founding time: the shared tenant is created in the cluster's first entry.
fn founded_at(state: &State) -> Option<Timestamp> {
    state.core().cluster_id?;
    Some(state.get(&Urn::global(Kind::Tenant, SHARED_TENANT))?.created_at)
}

fn is_enrolled(state: &State, host: &str, key_sha256: &str) -> bool {
    let known = state.host_identity(host);
    known.is_some_and(|known| known.revoked_at.is_none() && known.key_sha256 == key_sha256)
}

/// Returns the zones that a host may be in: its own, or all while it has none.
fn zones_for(state: &State, identity: &Identity) -> Vec<String> {
    let Identity::Host(host) = identity else { return Vec::new() };
    let known = state.get(&Urn::global(Kind::Host, host));
    match known.map(|host| &host.spec) {
        Some(Spec::Host(host)) if !host.zone.is_empty() => vec![host.zone.clone()],
        _ => state.zones().iter().map(ToString::to_string).collect(),
    }
}

fn token_use(token: &OneTimeToken) -> TokenUse {
    TokenUse { id: token.id, expires_at: Timestamp::from_unix_ms(token.expires_at_ms) }
}

fn check_accepted(outcome: &Outcome) -> Result<(), Status> {
    match outcome {
        Ok(_) => Ok(()),
        Err(refusal) => Err(Status::permission_denied(refusal.detail.clone())),
    }
}

#[tonic::async_trait]
impl EnrolmentRpc for Enrolment {
    async fn enrol(&self, request: Request<EnrolRequest>) -> Result<Response<EnrolResponse>, Status> {
        let request = request.into_inner();
        let token = self.0.keys.issuer.verify_once(TokenAudience::Join, &request.token);
        let token = token.map_err(Status::permission_denied)?;
        let admits: JoinScope = token.subject.parse().map_err(Status::permission_denied)?;
        let requested = RequestedKey::read(&request.certificate_request);
        let requested = requested.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let is_for_host = matches!(admits, JoinScope::NewHosts | JoinScope::One(Identity::Host(_)));
        // Check before the token is redeemed.
        if !is_for_host && transfer::seal(&request, b"", b"").is_none() {
            let why =
                "a controller's request must include an exchange key; join with `rempart-controller join`";
            return Err(Status::invalid_argument(why));
        }
        let result = match admits {
            JoinScope::One(Identity::Host(host)) => {
                let result = self.enrol_host(&host, &token, &requested, true).await?;
                result.map(|()| Identity::Host(host))
            }
            JoinScope::NewHosts => {
                let host = request.host.clone();
                let own = token.derive_use(&requested.key_sha256);
                self.enrol_host(&host, &own, &requested, false).await?.map(|()| Identity::Host(host))
            }
            JoinScope::One(Identity::Controller(id)) => {
                let result = self.enrol_controller(id, &token, &request.address).await?;
                result.map(|()| Identity::Controller(id))
            }
            JoinScope::NewControllers(count) => {
                let result = self.enrol_new_controller(count, &token, &request.address).await?;
                result.map(Identity::Controller)
            }
        };
        let identity = match result {
            Ok(identity) => identity,
            Err(LeaderRedirect(leader_address)) => {
                let outcome = EnrolOutcome::NotLeader(NotLeader { leader_address });
                return Ok(Response::new(EnrolResponse { outcome: Some(outcome) }));
            }
        };
        let certificate = self.sign(&identity, &requested)?;
        let ca = self.0.keys.ca.certificate().to_vec();
        let keys = match &identity {
            Identity::Host(_) => None,
            Identity::Controller(_) => {
                let shared = self.0.dir.shared().map_err(|error| Status::internal(error.to_string()))?;
                let json =
                    serde_json::to_vec(&shared).map_err(|error| Status::internal(error.to_string()))?;
                transfer::seal(&request, &ca, &json)
            }
        };
        tracing::info!(%identity, token = %token.id, "a server joined");
        let enrolled = Enrolled {
            certificate: certificate.der.to_vec(),
            ca,
            keys,
            controllers: self.controllers(),
            zones: zones_for(&self.0.replica.state(), &identity),
            public_url: self.0.public_url.clone(),
        };
        Ok(Response::new(EnrolResponse { outcome: Some(EnrolOutcome::Enrolled(enrolled)) }))
    }

    async fn renew(&self, request: Request<RenewRequest>) -> Result<Response<RenewResponse>, Status> {
        let presented = peer::certificate(&request);
        let presented =
            presented.ok_or_else(|| Status::unauthenticated("renewal requires the current certificate"))?;
        let outcome = match self.renewed(&presented).await? {
            Ok(certificate) => RenewOutcome::Certificate(certificate.der.to_vec()),
            Err(LeaderRedirect(leader_address)) => RenewOutcome::NotLeader(NotLeader { leader_address }),
        };
        Ok(Response::new(RenewResponse { outcome: Some(outcome) }))
    }
}
