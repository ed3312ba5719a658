//! The agent's side of the session with the leader. The agent dials, and keeps reconnecting.
//!
//! ```text
//!   next controller -> connect -> Hello -> Welcome -> { Desired -> ledger -> wake-up
//!         ^                |                            Observed (changes only), Heartbeat }
//!         |  back-off      | NotLeader(address): that one next
//!         +----------------+---- lost, refused, silent, stale
//! ```
//!
//! Only the ledger's stamp carries over between sessions: each begins with the whole observation and expects the whole desired
//! state. A controller that vanished or hangs is detected by HTTP/2 keepalive within `identity::KEEPALIVE_INTERVAL` +
//! `identity::KEEPALIVE_TIMEOUT`, or earlier by the kernel (`rempart_mutual_tls::DEAD_PEER_TIMEOUT`); one that responds but no longer
//! reads or acknowledges reports, after [`ACK_TIMEOUT`].
//!
//! Invariants: the end of a session never stops a guest; controllers are never dialled in a tight loop; at most
//! [`UNACKNOWLEDGED_MAX`] reports are in flight (further changes wait, and are coalesced per object).

use crate::console::Consoles;
use crate::desired::wire as door;
use crate::identity::Controllers;
use crate::ledger::{LedgerError, Removal, SharedLedger};
use crate::networks::{NetworkReports, Networks};
use crate::reconcile::Observations;
use crate::report::{self, Observation};
use crate::stop::StopSignal;
use fencing::Fencing;
use rempart_proto::agent::v1 as wire;
use rempart_proto::refusal::HostRefusal;
use std::collections::{BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tonic::{Status, Streaming};

mod dial;
pub mod fencing;
pub mod introduction;
mod successor;
#[cfg(test)]
mod tests;

pub use dial::run;
use introduction::HelloSource;

/// Timeout from the first message to the controller's Welcome.
const WELCOME_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a hypervisor survey between heartbeats.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(4);
const ACK_TIMEOUT: Duration = Duration::from_secs(60);
const UNACKNOWLEDGED_MAX: usize = 8;
/// Batching delay for non-urgent reports, so that they share one entry of the controllers' log with the next changes.
const BATCH_WINDOW: Duration = Duration::from_millis(100);
/// Largest message a controller may send: a whole desired state with the user data of every guest on a host.
pub const MAX_DESIRED_BYTES: usize = 64 << 20;
const OUTGOING_MESSAGES: usize = 16;
const HEARTBEAT_DEFAULT: Duration = Duration::from_secs(5);
const HEARTBEAT_BOUNDS_S: std::ops::RangeInclusive<u32> = 1..=60;

/// The reason why a session ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SessionEnd {
    /// The controller is not the leader; holds the leader's address, if known.
    NotLeader(Option<String>),
    /// The connection was refused or lost, or the controller fell silent.
    Lost(String),
    /// The controller does not admit this host: it was revoked, removed or replaced.
    Refused(HostRefusal, String),
    /// The ledger refused the controller's desired state: the controller lags behind, or belongs to another cluster.
    Stale(String),
    /// The Hello is outdated: the hypervisor was unavailable then, or the capacity has changed.
    ResendHello,
    /// The agent stops.
    Stopped,
}

/// The handles that a session needs.
#[derive(Clone)]
pub struct SessionContext {
    /// Source of each session's Hello.
    pub hello_source: Arc<HelloSource>,
    /// The ledger that receives the desired state.
    pub ledger: SharedLedger,
    /// Wakes the core after a ledger change.
    pub notify: Arc<Notify>,
    /// The networks, which are also woken after a ledger change.
    pub networks: Option<Arc<Networks>>,
    /// The reports on those networks.
    pub network_reports: NetworkReports,
    /// The observations to report.
    pub observations: Observations,
    /// The storage pools in Ceph, which follow drains and the epochs of volumes.
    pub ceph: crate::disk::ceph::CephPools,
    /// The state of this host's own fences.
    pub fencing: Fencing,
    /// The console server.
    pub consoles: Consoles,
    /// The shutdown signal.
    pub stop: StopSignal,
}

/// An established session.
struct Session {
    context: SessionContext,
    controllers: Controllers,
    cluster_id: String,
    /// The Raft term of the controller's leadership.
    term: u64,
    outgoing: mpsc::Sender<wire::AgentMessage>,
    /// The last observation sent to this controller.
    last_sent: Option<Arc<Observation>>,
    sequence: u64,
    /// Deadline for sending a delayed report.
    send_at: Option<Instant>,
    /// Reports in flight.
    unacknowledged: VecDeque<PendingReport>,
    /// The task that is persisting a desired state. The next message waits in the stream meanwhile.
    accepting: Option<JoinHandle<Result<bool, SessionEnd>>>,
    introduced_hypervisor: bool,
    /// The capacity in the Hello.
    introduced_capacity: Option<wire::Capacity>,
}

/// A report that was sent.
struct PendingReport {
    sequence: u64,
    sent: Instant,
    /// The objects that the report declares gone.
    removals: Vec<Removal>,
    /// The storage pools, if the report lists them.
    pools: Option<wire::Pools>,
}

impl Session {
    /// Runs the session until it ends. The Welcome has already been read from `incoming`.
    async fn run_session(
        mut self,
        mut incoming: Streaming<wire::ControllerMessage>,
        heartbeat: Duration,
    ) -> SessionEnd {
        let mut observations = self.context.observations.clone();
        let mut heartbeats = tokio::time::interval(heartbeat);
        heartbeats.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        // Report the current observation at once.
        observations.mark_changed();
        let reports = &self.context.network_reports;
        let mut public = reports.public_addresses.subscribe();
        public.mark_changed();
        let mut surveys = reports.survey.subscribe();
        surveys.mark_changed();
        let mut health = reports.health.subscribe();
        health.mark_changed();
        let (controllers, heard) = (self.controllers.clone(), Notify::new());
        let mut successor =
            std::pin::pin!(successor::find(&controllers, self.term, &heard, heartbeat * 3 / 2));
        loop {
            let may_report = self.unacknowledged.len() < UNACKNOWLEDGED_MAX;
            let step = tokio::select! {
                message = incoming.message(), if self.accepting.is_none() => match message {
                    Ok(Some(message)) => {
                        heard.notify_one();
                        self.handle_message(message)
                    }
                    Ok(None) => Err(SessionEnd::Lost("the controller closed the session".into())),
                    Err(status) => Err(SessionEnd::of_status(&status)),
                },
                accepted = accepted(&mut self.accepting) => {
                    accepted.map(|complete| self.context.ledger.admission().desired_state_accepted(complete))
                },
                Ok(()) = public.changed() => {
                    let addresses = public.borrow_and_update().clone();
                    self.send_public_addresses(addresses).await
                },
                Ok(()) = surveys.changed() => {
                    let Some(survey) = surveys.borrow_and_update().clone() else { continue };
                    self.send(wire::agent_message::Message::HostSurvey(survey)).await
                },
                Ok(()) = health.changed() => {
                    let Some(report) = health.borrow_and_update().clone() else { continue };
                    self.send(wire::agent_message::Message::MemberHealth(report)).await
                },
                changed = observations.changed(), if may_report => match changed {
                    Ok(()) => {
                        let now = observations.borrow_and_update().clone();
                        self.send_observation_in_time(now).await
                    }
                    Err(_) => Err(SessionEnd::Stopped),
                },
                () = at(self.send_at), if may_report => {
                    let now = observations.borrow_and_update().clone();
                    self.send_observation(now).await
                },
                address = &mut successor => Err(SessionEnd::NotLeader(Some(address))),
                _ = heartbeats.tick() => self.heartbeat().await,
            };
            if let Err(end) = step {
                return end;
            }
        }
    }

    fn handle_message(&mut self, message: wire::ControllerMessage) -> Result<(), SessionEnd> {
        use wire::controller_message::Message;
        match message.message {
            Some(Message::Desired(desired)) => {
                let offered = desired.stamp.as_ref().map(|stamp| stamp.cluster_id.as_str());
                if offered != Some(&self.cluster_id) {
                    return Err(SessionEnd::Stale(format!(
                        "cluster {} welcomed this host, but sent state for {offered:?}",
                        self.cluster_id
                    )));
                }
                let context = self.context.clone();
                self.accepting = Some(tokio::task::spawn_blocking(move || accept(&context, desired)));
                Ok(())
            }
            Some(Message::Acknowledged(wire::Acknowledged { sequence })) => {
                let mut removals = Vec::new();
                while let Some(report) =
                    self.unacknowledged.pop_front_if(|report| report.sequence <= sequence)
                {
                    removals.extend(report.removals);
                    if let Some(reported) = report.pools {
                        let ceph = self.context.ceph.clone();
                        tokio::task::spawn_blocking(move || ceph.set_reported(&reported.pools));
                    }
                }
                if !removals.is_empty() {
                    let (ledger, notify) = (self.context.ledger.clone(), self.context.notify.clone());
                    // Not awaited: if the process exits first, this is repeated in the next session.
                    tokio::task::spawn_blocking(move || {
                        ledger.lock().close(&removals);
                        notify.notify_one();
                    });
                }
                Ok(())
            }
            Some(Message::NotLeader(not_leader)) => Err(SessionEnd::not_leader(not_leader)),
            Some(Message::OpenConsole(request)) => {
                self.context.consoles.open(request);
                Ok(())
            }
            Some(Message::GivenKey(key)) => {
                if let Some(volume) = self.context.ledger.keys().learn_tenant_key(key) {
                    let (ledger, notify) = (self.context.ledger.clone(), self.context.notify.clone());
                    tokio::task::spawn_blocking(move || {
                        ledger.lock().note(crate::desired::Object::Volume(volume));
                        notify.notify_one();
                    });
                }
                Ok(())
            }
            Some(Message::FencingRequest(request)) => {
                let (id, context, outgoing) = (request.id, self.context.clone(), self.outgoing.downgrade());
                tokio::spawn(async move {
                    let failure = fencing::serve(context, request)
                        .await
                        .err()
                        .map(|error| error.to_string())
                        .unwrap_or_default();
                    let reply =
                        wire::agent_message::Message::FencingReply(wire::FencingReply { id, failure });
                    if let Some(outgoing) = outgoing.upgrade() {
                        // The leader repeats a request whose session has ended.
                        let _ = outgoing.send(wire::AgentMessage { message: Some(reply) }).await;
                    }
                });
                Ok(())
            }
            // Its arrival is the main point: a connection with traffic needs no keepalive ping.
            Some(Message::Heartbeat(beat)) => {
                if !beat.controllers.is_empty() {
                    self.controllers.learn(beat.controllers);
                }
                Ok(())
            }
            Some(Message::Welcome(_)) => Err(SessionEnd::Lost("received a second Welcome".into())),
            None => {
                tracing::debug!("ignoring a message of an unknown type");
                Ok(())
            }
        }
    }

    /// Sends `now`, or delays it for batching with the next changes.
    async fn send_observation_in_time(&mut self, now: Option<Arc<Observation>>) -> Result<(), SessionEnd> {
        if let (Some(last_sent), Some(now)) = (&self.last_sent, &now)
            && report::can_wait(last_sent, now)
        {
            self.send_at.get_or_insert_with(|| Instant::now() + BATCH_WINDOW);
            return Ok(());
        }
        self.send_observation(now).await
    }

    async fn send_observation(&mut self, now: Option<Arc<Observation>>) -> Result<(), SessionEnd> {
        let Some(mut now) = now else { return Ok(()) };
        if now.hypervisor.available && !self.introduced_hypervisor {
            // No guest is placed on a host without a survey, so report the reason to operators.
            let reason = self.resend_hello().await?;
            let health = &mut Arc::make_mut(&mut now).hypervisor;
            (health.available, health.reason) = (false, reason);
        }
        for mut observed in report::difference(self.last_sent.as_deref(), &now) {
            self.sequence += 1;
            observed.sequence = self.sequence;
            let removals = report::removals(&observed);
            self.unacknowledged.push_back(PendingReport {
                sequence: self.sequence,
                sent: Instant::now(),
                removals,
                pools: observed.pools.clone(),
            });
            self.send(wire::agent_message::Message::Observed(observed)).await?;
        }
        (self.last_sent, self.send_at) = (Some(now), None);
        Ok(())
    }

    async fn send_public_addresses(&self, addresses: Option<BTreeSet<IpAddr>>) -> Result<(), SessionEnd> {
        let Some(addresses) = addresses else { return Ok(()) };
        let addresses = addresses.iter().map(IpAddr::to_string).collect();
        self.send(wire::agent_message::Message::PublicAddresses(wire::PublicAddresses { addresses })).await
    }

    /// Ends this session if a new Hello would include the hypervisor survey; otherwise returns the survey's error. Listing domains
    /// may work while the survey fails, and reconnecting on that basis would loop forever.
    async fn resend_hello(&self) -> Result<String, SessionEnd> {
        let introduction = self.context.hello_source.clone();
        let survey = tokio::task::spawn_blocking(move || introduction.hypervisor.survey());
        match survey.await {
            Ok(Ok(_)) => Err(SessionEnd::ResendHello),
            Ok(Err(error)) => Ok(error.to_string()),
            Err(error) => Ok(error.to_string()),
        }
    }

    async fn heartbeat(&mut self) -> Result<(), SessionEnd> {
        if let Some(PendingReport { sequence, sent, .. }) = self.unacknowledged.front()
            && sent.elapsed() > ACK_TIMEOUT
        {
            return Err(SessionEnd::Lost(format!("report {sequence} was not acknowledged")));
        }
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let unix_ms = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
        let heartbeat = wire::Heartbeat { unix_ms, ..wire::Heartbeat::default() };
        self.send(wire::agent_message::Message::Heartbeat(heartbeat)).await?;
        if self.introduced_capacity != Some(self.context.hello_source.capacity()) {
            return Err(SessionEnd::ResendHello);
        }
        // A host without guests may have no other change that triggers this check.
        let answers = self.context.observations.borrow().as_ref().is_some_and(|now| now.hypervisor.available);
        if answers && !self.introduced_hypervisor {
            // A stalled libvirt must not hold heartbeats back until the session times out.
            if let Ok(Err(end)) = tokio::time::timeout(SURVEY_TIMEOUT, self.resend_hello()).await {
                return Err(end);
            }
        }
        Ok(())
    }

    async fn send(&self, message: wire::agent_message::Message) -> Result<(), SessionEnd> {
        let message = wire::AgentMessage { message: Some(message) };
        match tokio::time::timeout(ACK_TIMEOUT, self.outgoing.send(message)).await {
            Ok(sent) => sent.map_err(|_| SessionEnd::Lost("the stream is closed".into())),
            Err(_) => Err(SessionEnd::Lost("the controller is not reading the stream".into())),
        }
    }
}

impl SessionEnd {
    fn of_status(status: &Status) -> Self {
        match HostRefusal::of(status) {
            Some(refusal) => Self::Refused(refusal, status.message().to_owned()),
            None => Self::Lost(status.to_string()),
        }
    }

    fn not_leader(message: wire::NotLeader) -> Self {
        let address = message.leader_address;
        Self::NotLeader((!address.is_empty()).then_some(address))
    }
}

/// Sleeps until `moment`, or forever if it is `None`.
async fn at(moment: Option<Instant>) {
    match moment {
        Some(moment) => tokio::time::sleep_until(moment).await,
        None => std::future::pending().await,
    }
}

/// Waits until the pending desired state is persisted, or forever if there is none.
async fn accepted(accepting: &mut Option<JoinHandle<Result<bool, SessionEnd>>>) -> Result<bool, SessionEnd> {
    let Some(handle) = accepting else { return std::future::pending().await };
    let outcome = handle.await;
    *accepting = None;
    outcome.unwrap_or_else(|error| Err(SessionEnd::Lost(format!("accepting desired state failed: {error}"))))
}

/// Accepts a desired state into the ledger and wakes the core. Returns whether it was complete. Blocks.
fn accept(context: &SessionContext, message: wire::Desired) -> Result<bool, SessionEnd> {
    let (wants_inventory, drained) = (message.tell_everything, message.drained);
    let policy = message.network_policy.clone();
    // Store the keys before any step that needs them is planned.
    door::learn_keys(&message, context.ledger.keys());
    for volume in door::withdrawn_keys(&message) {
        if context.ledger.keys().forget_unused(volume)
            && let Err(error) = context.hello_source.hypervisor.forget_key(volume)
        {
            tracing::warn!(%volume, %error, "the hypervisor keeps a withdrawn key in memory until it restarts");
        }
    }
    let desired = door::desired(message).map_err(SessionEnd::Stale)?;
    for invalid in &desired.invalid {
        tracing::error!(object = ?invalid.object, why = invalid.reason, "rejected an invalid object");
    }
    let passed = desired.orders.iter().flatten().filter(|(_, order)| **order == door::OrphanOrder::LetGo);
    passed.for_each(|(volume, _)| _ = context.ledger.keys().forget(*volume));
    desired.volumes.iter().for_each(|volume| context.ceph.note_epoch(volume));
    let volumes = Vec::from_iter(desired.volumes.iter().map(|volume| volume.uid));
    let (stamp, is_full) = (desired.stamp.clone(), desired.is_full);
    let outcome = {
        let mut ledger = context.ledger.lock();
        let outcome = ledger.accept(desired);
        if outcome.is_ok() {
            ledger.request_inventory(wants_inventory);
            let accepted = ledger.snapshot().volumes;
            let is_plain =
                |uid: &uuid::Uuid| accepted.get(uid).is_some_and(|record| !record.volume.encrypted);
            volumes.into_iter().filter(is_plain).for_each(|uid| _ = context.ledger.keys().forget_unused(uid));
        }
        outcome
    };
    match outcome {
        Ok(accepted) => {
            let (changed, outdated) = (accepted.changed.len(), accepted.outdated.len());
            tracing::info!(index = stamp.applied_index, is_full, changed, outdated, "desired state accepted");
            for object in accepted.outdated {
                tracing::warn!(%object, "rejected an object that is older than the ledger's record");
            }
            if let Some((networks, policy)) = context.networks.as_ref().zip(policy)
                && let Err(error) = networks.set_policy(&policy)
            {
                tracing::error!(%error, "failed to store the network policy");
            }
            drained.into_iter().for_each(|drained| context.ceph.set_drained(drained));
            context.notify.notify_one();
            context.networks.iter().for_each(|networks| networks.notify());
            Ok(is_full)
        }
        Err(error @ LedgerError::Refused { .. }) => Err(SessionEnd::Stale(error.to_string())),
        Err(error) => Err(SessionEnd::Lost(error.to_string())),
    }
}
