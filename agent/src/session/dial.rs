//! The reconnect loop: chooses the next controller to dial, and the backoff.

use super::{
    HEARTBEAT_BOUNDS_S, HEARTBEAT_DEFAULT, MAX_DESIRED_BYTES, OUTGOING_MESSAGES, Session, SessionContext,
    SessionEnd, WELCOME_TIMEOUT,
};
use crate::identity::Controllers;
use rempart_proto::agent::v1 as wire;
use rempart_proto::agent::v1::fleet_client::FleetClient;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use uuid::Uuid;
use wire::controller_message::Message;

/// The shortest pause between two attempts.
const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(10);
/// Session duration that resets the backoff.
const STABLE_SESSION: Duration = Duration::from_secs(5);
/// Number of consecutive redirects that are followed without increasing the backoff.
const PROMPT_REDIRECTIONS: u32 = 2;

/// Dials until the agent stops.
pub async fn run(controllers: Controllers, context: SessionContext) {
    let stop = context.stop.clone();
    let mut pace = Backoff::default();
    let mut next = 0;
    let mut redirected = None;
    while !stop.is_set() {
        // The addresses can change at any time.
        let known = controllers.addresses();
        if known.is_empty() {
            return;
        }
        let address = redirected.take().unwrap_or_else(|| {
            next += 1;
            known[(next - 1) % known.len()].clone()
        });
        tokio::select! {
            // Wait for an expired certificate to be renewed: no controller would accept it.
            () = controllers.in_force() => {}
            () = stop.wait() => return,
        }
        let start = Instant::now();
        let end = tokio::select! {
            end = session(&controllers, &address, &context) => end,
            () = stop.wait() => SessionEnd::Stopped,
        };
        let pause = pace.after(&end, start.elapsed(), jitter());
        match end {
            SessionEnd::Stopped => return,
            SessionEnd::NotLeader(leader) => {
                tracing::info!(%address, leader, "not the leader");
                redirected = leader;
            }
            SessionEnd::ResendHello => {
                tracing::info!(%address, "reconnecting to report this host's new capabilities");
                redirected = Some(address);
            }
            SessionEnd::Lost(why) => tracing::warn!(%address, why, "session ended"),
            SessionEnd::Refused(refusal, why) => {
                tracing::warn!(%address, why, "session refused");
                tokio::select! {
                    () = context.ledger.admission().session_refused(&controllers, refusal, &why) => {}
                    () = stop.wait() => return,
                }
            }
            SessionEnd::Stale(why) => tracing::error!(%address, why, "desired state refused"),
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = stop.wait() => return,
        }
    }
}

/// Exponential backoff with jitter between failed sessions.
#[derive(Debug, Default)]
pub(super) struct Backoff {
    failures: u32,
    redirections: u32,
}

impl Backoff {
    /// Returns the delay before the next attempt. `jitter` is a number from 0 to 255.
    pub(super) fn after(&mut self, end: &SessionEnd, lasted: Duration, jitter: u8) -> Duration {
        if lasted >= STABLE_SESSION {
            *self = Self::default();
        }
        match end {
            SessionEnd::NotLeader(Some(_)) if self.redirections < PROMPT_REDIRECTIONS => {
                self.redirections += 1
            }
            _ => self.failures += 1,
        }
        let doublings = self.failures.saturating_sub(1).min(10);
        let longest = INITIAL_BACKOFF.saturating_mul(1 << doublings).min(MAX_BACKOFF);
        // Between 50 % and 100 % of the backoff.
        longest.mul_f64(0.5 + f64::from(jitter) / 510.0)
    }
}

fn jitter() -> u8 {
    Uuid::new_v4().as_bytes()[0]
}

/// Runs one session, from connecting to its end.
async fn session(controllers: &Controllers, address: &str, context: &SessionContext) -> SessionEnd {
    match open(controllers, address, context).await {
        Ok((session, incoming, heartbeat)) => {
            controllers.set_leader(Some(address.to_owned()));
            metrics::gauge!("rempart_agent_session_up").set(1.0);
            let end = session.run_session(incoming, heartbeat).await;
            metrics::gauge!("rempart_agent_session_up").set(0.0);
            controllers.set_leader(None);
            context.ledger.admission().session_ended();
            end
        }
        Err(end) => end,
    }
}

async fn open(
    controllers: &Controllers,
    address: &str,
    context: &SessionContext,
) -> Result<(Session, tonic::Streaming<wire::ControllerMessage>, Duration), SessionEnd> {
    let introduction = context.hello_source.clone();
    let hello = tokio::task::spawn_blocking(move || introduction.hello()).await;
    let mut hello =
        hello.map_err(|error| SessionEnd::Lost(format!("the survey of this host failed: {error}")))?;
    hello.disk = context.observations.borrow().as_ref().and_then(|observed| observed.disk).or(hello.disk);
    let introduced_hypervisor = hello.virtualization.is_some();
    let introduced_capacity = hello.capacity;
    let held = hello.ledger.clone();
    let (outgoing, messages) = mpsc::channel(OUTGOING_MESSAGES);
    let first = wire::AgentMessage { message: Some(wire::agent_message::Message::Hello(hello)) };
    // Queue the Hello before the call: a server may wait for it before responding. The channel is empty.
    outgoing.send(first).await.map_err(|_| SessionEnd::Lost("the stream is closed".into()))?;
    let request = ReceiverStream::new(messages);
    let opening = async {
        let connection =
            controllers.at(address).await.map_err(|error| SessionEnd::Lost(error.to_string()))?;
        let mut client = FleetClient::new(connection).max_decoding_message_size(MAX_DESIRED_BYTES);
        let answer = client.session(request).await.map_err(|status| SessionEnd::of_status(&status))?;
        let mut incoming = answer.into_inner();
        let welcome = incoming.message().await.map_err(|status| SessionEnd::of_status(&status))?;
        Ok((incoming, welcome.and_then(|welcome| welcome.message)))
    };
    let (incoming, first) = tokio::time::timeout(WELCOME_TIMEOUT, opening)
        .await
        .unwrap_or_else(|_| Err(SessionEnd::Lost("timed out waiting for Welcome".into())))?;
    let welcome = match first {
        Some(Message::Welcome(welcome)) => welcome,
        Some(Message::NotLeader(not_leader)) => return Err(SessionEnd::not_leader(not_leader)),
        _ => return Err(SessionEnd::Lost("the first message was not Welcome".into())),
    };
    if let Some(held) = held.filter(|held| held.cluster_id != welcome.cluster_id) {
        let why = format!(
            "the controller is in cluster {}, but this host belongs to {}",
            welcome.cluster_id, held.cluster_id
        );
        return Err(SessionEnd::Stale(why));
    }
    tracing::info!(%address, cluster = welcome.cluster_id, "welcomed");
    let ceph = context.ceph.clone();
    tokio::task::spawn_blocking(move || ceph.save_recovery_recipient(&welcome.recovery_recipient));
    let heartbeat = match welcome.heartbeat_seconds {
        seconds if HEARTBEAT_BOUNDS_S.contains(&seconds) => Duration::from_secs(seconds.into()),
        _ => HEARTBEAT_DEFAULT,
    };
    let session = Session {
        context: context.clone(),
        controllers: controllers.clone(),
        cluster_id: welcome.cluster_id,
        term: welcome.term,
        outgoing,
        last_sent: None,
        sequence: 0,
        send_at: None,
        unacknowledged: VecDeque::new(),
        accepting: None,
        introduced_hypervisor,
        introduced_capacity,
    };
    Ok((session, incoming, heartbeat))
}
