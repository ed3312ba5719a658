//! The leader's console broker: redeems the token, requests the console from the guest's host, and supervises it until it ends.
//!
//! ```text
//!   token ── verified ── slot ── Redeem (log) ── State: same incarnation, still an owner, on ── OpenConsole to the host
//!       the host's agent dials back with the id ──> Line (frames to it, frames from it) ──> whoever asked
//! ```
//!
//! Invariants: guest output goes only to a caller who owned the guest when opening the console and still does; an agent serves only
//! consoles requested from its own host; when this replica loses leadership, every console closes with that reason. Deliberately
//! absent: buffering beyond a few frames (the two ends do flow control, see `rempart_proto::console`).

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use rempart_api::compute::PowerState;
use rempart_api::{Kind, Urn};
use rempart_model::message;
use rempart_model::{Command, Detail, Envelope, Object, PowerAction, RedeemCommand, State};
use rempart_proto::agent::v1::{ConsoleKind as WireKind, OpenConsole};
use rempart_proto::console::v1::attach::What;
use rempart_proto::console::v1::frame::Frame as Says;
use rempart_proto::console::v1::{Close, Frame, Reason, SerialLog};
use rempart_proto::console::{MAX_QUEUED_FRAMES, close};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use uuid::Uuid;

use super::ConsoleKind;
use super::callbacks::PendingCallbacks;
use super::refused::ConsoleError;
use super::slots::{ConsoleSlot, ConsoleSlots};
use super::token;
use crate::auth::{Proof, TokenAuthority};
use crate::fleet::Fleet;
use crate::raft::{Node, Proposal, ProposeError};
use crate::replica::{Replica, now};
use crate::service::{Body, Call, Caller, Service, ServiceError};

/// Timeout for an agent's callback.
const CALLBACK_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between permission checks on an open console.
const PERMISSION_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The requester's end of a console.
pub struct ConsoleStream {
    /// Frames to the agent.
    pub to_agent: mpsc::Sender<Frame>,
    /// Frames from it.
    pub from_agent: Pin<Box<dyn Stream<Item = Result<Frame, Status>> + Send>>,
}

/// See the module. Cheap to clone.
#[derive(Clone)]
pub(super) struct ConsoleBroker {
    pub(super) node: Node,
    pub(super) replica: Replica,
    pub(super) service: Service,
    pub(super) fleet: Fleet,
    pub(super) authority: Arc<TokenAuthority>,
    pub(super) slots: ConsoleSlots,
    callbacks: PendingCallbacks<AgentStreams>,
}

/// The streams of an agent's callback.
pub(super) struct AgentStreams {
    pub(super) refusal: Option<Close>,
    pub(super) from_agent: Streaming<Frame>,
    pub(super) to_agent: mpsc::Sender<Frame>,
}

/// A console's target and viewer.
#[derive(Clone)]
pub(super) struct ConsoleSession {
    pub(super) caller: Caller,
    /// The instance, the snapshot that contains the disk, or the volume that gets the blocks.
    pub(super) urn: Urn,
    pub(super) uid: Uuid,
}

impl ConsoleBroker {
    pub(super) fn new(
        node: Node,
        replica: Replica,
        service: Service,
        fleet: Fleet,
        authority: Arc<TokenAuthority>,
    ) -> ConsoleBroker {
        let (slots, callbacks) = (ConsoleSlots::default(), PendingCallbacks::default());
        ConsoleBroker { node, replica, service, fleet, authority, slots, callbacks }
    }

    /// Opens the requested console, guest file or disk. Leader only.
    pub(super) async fn open(&self, target: What) -> Result<ConsoleStream, ConsoleError> {
        if !self.node.is_leader() {
            return Err(ConsoleError::unavailable());
        }
        match target {
            What::Token(token) => self.console(&token).await,
            What::SerialLog(request) => self.guest_file(request, WireKind::SerialLog).await,
            What::UefiVariables(request) => self.guest_file(request, WireKind::UefiVariables).await,
            What::Disk(request) => self.disk(request, WireKind::Disk).await,
            What::TpmState(request) => self.disk(request, WireKind::TpmState).await,
            What::Blocks(request) => self.blocks(request).await,
        }
    }

    async fn console(&self, token: &str) -> Result<ConsoleStream, ConsoleError> {
        let verified =
            token::verify(&self.authority, token).map_err(|why| ConsoleError::Token(why.into()))?;
        let (urn, uid, kind) = (verified.claims.urn(), verified.claims.uid, verified.claims.kind);
        // Take the slot before redeeming, so that a caller who must first close another console can reuse the token.
        let caller = verified.caller();
        let slot = self.slots.take(&caller.subject, Some(uid))?;
        self.redeem(&verified, &caller).await?;
        self.check_right(&caller, &urn).await?;
        let (host, power) = host_and_power(&self.replica.state(), &urn, uid)?;
        if power == PowerState::Off {
            return Err(ConsoleError::off(&urn));
        }
        let kind = match kind {
            ConsoleKind::Serial => WireKind::Serial,
            ConsoleKind::Vnc => WireKind::Vnc,
            ConsoleKind::Ssh => WireKind::Ssh,
            ConsoleKind::Http => WireKind::Http,
        };
        let open = OpenConsole { instance_uid: uid.to_string(), kind: kind.into(), ..Default::default() };
        self.request_from_host(&host, ConsoleSession { caller, urn, uid }, open, slot).await
    }

    /// Opens the serial log or the UEFI variable store of an instance.
    async fn guest_file(&self, request: SerialLog, kind: WireKind) -> Result<ConsoleStream, ConsoleError> {
        let urn = Urn::in_workspace(Kind::Instance, &request.tenant, &request.workspace, &request.instance);
        let slot = self.slots.take(&request.subject, None)?;
        let caller = self.authenticated(request.subject);
        self.check_right(&caller, &urn).await?;
        let state = self.replica.state();
        let uid = state.get(&urn).map(|instance| instance.uid).ok_or_else(|| not_found(&urn))?;
        let (host, _) = host_and_power(&state, &urn, uid)?;
        let kind = kind.into();
        let open = OpenConsole {
            instance_uid: uid.to_string(),
            kind,
            tail_bytes: request.tail_bytes,
            ..Default::default()
        };
        self.request_from_host(&host, ConsoleSession { caller, urn, uid }, open, slot).await
    }

    /// Builds the caller of a relayed request, whom the relaying replica has just authenticated.
    pub(super) fn authenticated(&self, subject: String) -> Caller {
        let operates = self.service.is_operator(&subject);
        Caller { subject, proof: Proof::Vouched, operates, address: None }
    }

    /// Records the token's redemption in the log, which also audits it. Never retried: a retry answered from the log would admit the
    /// token twice.
    async fn redeem(&self, verified: &token::VerifiedToken, caller: &Caller) -> Result<(), ConsoleError> {
        let envelope = Envelope {
            format: rempart_model::ENVELOPE_FORMAT,
            request_id: Uuid::now_v7(),
            actor: caller.subject.clone(),
            trace: None,
            address: caller.address,
            time: now(),
            command: Command::Redeem(RedeemCommand {
                token: verified.to_use(),
                purpose: format!("console {}", verified.claims.kind),
                urn: Some(verified.claims.urn()),
            }),
        };
        match self.node.propose(Proposal(envelope.encode().into())).await {
            Ok(outcome) => match &*outcome {
                Ok(_) => Ok(()),
                Err(refusal) => Err(ConsoleError::Token(refusal.detail.clone())),
            },
            Err(ProposeError::TooLarge { bytes }) => {
                Err(ConsoleError::Internal(format!("log entry too large: {bytes} bytes")))
            }
            Err(_) => Err(ConsoleError::unavailable()),
        }
    }

    pub(super) async fn check_right(&self, caller: &Caller, urn: &Urn) -> Result<(), ConsoleError> {
        // The credential was checked by the receiving replica, or when the token was issued.
        self.service
            .check_right(Uuid::now_v7(), caller.clone(), required_call(urn))
            .await
            .map_err(ConsoleError::from)
    }

    /// Sends `open` to the host, after assigning its callback id.
    pub(super) async fn request_from_host(
        &self,
        host: &str,
        session: ConsoleSession,
        mut open: OpenConsole,
        slot: ConsoleSlot,
    ) -> Result<ConsoleStream, ConsoleError> {
        let mut leadership = self.node.leadership();
        leadership.mark_unchanged();
        let mut callback = self.callbacks.expect(host);
        let kind = open.kind();
        open.id = callback.id.as_bytes().to_vec();
        if !self.fleet.request_console(host, open) {
            return Err(ConsoleError::host_unreachable());
        }
        let served = timeout(CALLBACK_TIMEOUT, &mut callback.receiver).await.ok().and_then(Result::ok);
        let served = served.ok_or_else(ConsoleError::host_unreachable)?;
        if let Some(refused) = served.refusal {
            return Err(match refused.reason() {
                Reason::GuestOff => ConsoleError::off(&session.urn),
                Reason::Busy => ConsoleError::TooMany(refused.detail.into()),
                _ => ConsoleError::Unavailable(refused.detail.into()),
            });
        }
        // Disks are not logged: they come in many parts, and their snapshots and checkpoints are in the audit trail.
        let is_logged = !matches!(kind, WireKind::Disk | WireKind::Blocks);
        if is_logged {
            tracing::info!(instance = %session.urn, subject = session.caller.subject, kind = ?kind, "console opened");
        }
        let (to_viewer, from_agent) = mpsc::channel(MAX_QUEUED_FRAMES);
        let to_agent = served.to_agent.clone();
        let broker = self.clone();
        tokio::spawn(async move {
            let why = broker.supervise(&session, served.from_agent, &to_viewer, leadership).await;
            if is_logged {
                tracing::info!(instance = %session.urn, subject = session.caller.subject, reason = ?why.reason(), why = why.detail, "console closed");
            }
            let last = Frame { frame: Some(Says::Close(why)) };
            // Best effort: the agent may have disconnected, and also detects the close itself. The viewer is either reading or
            // disconnected.
            let _ = served.to_agent.try_send(last.clone());
            let _ = timeout(CALLBACK_TIMEOUT, to_viewer.send(last)).await;
            drop(slot);
        });
        Ok(ConsoleStream { to_agent, from_agent: Box::pin(ReceiverStream::new(from_agent).map(Ok)) })
    }

    /// Forwards the agent's frames until the console must close.
    async fn supervise(
        &self,
        session: &ConsoleSession,
        mut from_agent: Streaming<Frame>,
        to_viewer: &mpsc::Sender<Frame>,
        mut leadership: tokio::sync::watch::Receiver<crate::raft::Leadership>,
    ) -> Close {
        let passing_on = async {
            loop {
                let frame = match from_agent.message().await {
                    Ok(Some(frame)) => frame,
                    Ok(None) | Err(_) => {
                        let message = "the connection to the instance's host was lost; open a new console";
                        return close(Reason::HostLost, message);
                    }
                };
                if let Some(Says::Close(why)) = frame.frame {
                    // A snapshot's data is complete only if the snapshot existed until the end.
                    let deleted = self.close_reason(session).filter(|_| session.urn.kind() == Kind::Snapshot);
                    return deleted.unwrap_or(why);
                }
                if to_viewer.send(frame).await.is_err() {
                    return close(Reason::Done, "the client disconnected");
                }
            }
        };
        let replaced = async {
            while self.node.is_leader() {
                if leadership.changed().await.is_err() {
                    break;
                }
            }
            close(Reason::LeaderChanged, "the leader changed; open a new console")
        };
        let revoked = async {
            loop {
                sleep(PERMISSION_CHECK_INTERVAL).await;
                if let Some(why) = self.close_reason(session) {
                    return why;
                }
            }
        };
        tokio::select! {
            why = passing_on => why,
            why = replaced => why,
            why = revoked => why,
            () = to_viewer.closed() => close(Reason::Done, "the client disconnected"),
        }
    }

    /// Returns the reason to close if the target is gone or the caller has lost permission.
    fn close_reason(&self, session: &ConsoleSession) -> Option<Close> {
        let is_snapshot = session.urn.kind() == Kind::Snapshot;
        let is_deleted =
            |object: &Object| object.uid != session.uid || is_snapshot && object.deleted_at.is_some();
        if self.replica.state().get(&session.urn).is_none_or(|object| is_deleted(object)) {
            let message = match session.urn.kind() {
                Kind::Snapshot => "the snapshot was deleted",
                Kind::BlockStorage => "the volume was deleted",
                _ => "the instance was deleted",
            };
            return Some(close(Reason::GuestOff, message));
        }
        match self.service.reauthorise(&session.caller, &required_call(&session.urn)) {
            Ok(()) => None,
            Err(ServiceError::Revoked) => {
                Some(close(Reason::Revoked, "the token used to open this console has been revoked"))
            }
            Err(_) => Some(close(Reason::Revoked, "you no longer have permission to access this instance")),
        }
    }

    /// Hands an agent's callback to its waiter. `host` is the agent's authenticated host.
    pub(super) fn serve(&self, host: &str, id: &[u8], served: AgentStreams) -> Result<(), Status> {
        if self.callbacks.deliver(host, id, served) {
            return Ok(());
        }
        Err(Status::not_found("no client is waiting for this console any more"))
    }
}

/// Returns the call whose permission is required: restart for a console, since its user can turn the instance off and on; snapshot
/// creation for a snapshot's data; a change of a volume for its blocks.
pub(super) fn required_call(urn: &Urn) -> Call {
    let (urn, if_unmodified_since) = (urn.clone(), None);
    match urn.kind() {
        Kind::Snapshot | Kind::BlockStorage => {
            Call::Put { urn, if_unmodified_since, body: Box::new(Body::placeholder()) }
        }
        _ => Call::Power { urn, if_unmodified_since, action: PowerAction::Restart },
    }
}

pub(super) fn not_found(urn: &Urn) -> ConsoleError {
    ConsoleError::NotFound(message!("resource.not-found", "{urn} does not exist"))
}

/// Host and power of an incarnation of an instance.
pub(super) fn host_and_power(
    state: &State,
    urn: &Urn,
    uid: Uuid,
) -> Result<(String, PowerState), ConsoleError> {
    let instance = state.get(urn).ok_or_else(|| not_found(urn))?;
    if instance.uid != uid {
        let message = message!(
            "console.instance-recreated",
            "{urn} has since been deleted and recreated; open a new console"
        );
        return Err(ConsoleError::Forbidden(message));
    }
    match (&instance.detail, instance.placement()) {
        (Detail::Instance(detail), Some(placement)) => Ok((placement.host.to_string(), detail.power_state)),
        _ => Err(ConsoleError::Conflict(message!(
            "console.no-host",
            "{urn} has no host yet: it has never run, so it has no console or log"
        ))),
    }
}
