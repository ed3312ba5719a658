//! Configures the managed services in guests, and observes whether they answer.
//!
//! ```text
//!   ledger ── configuration ──> the guest agent's channel ──> service
//!   report <──────── state ────────────────────────────────────┘
//! ```
//!
//! Every call carries the whole configuration, so a guest that has rebooted or migrated needs no special treatment. The channel
//! does not cross the tenant's network.
//!
//! Invariants: a revision is reported only after the guest has accepted it; guests are called one at a time, so those that stall occupy
//! only one of libvirt's workers; a new configuration is sent before any routine check.

use crate::desired::{Instance, Object, Service};
use crate::ledger::SharedLedger;
use crate::periodic;
use crate::vm::{Hypervisor, HypervisorError};
use parking_lot::Mutex;
use rempart_proto::agent::v1::{ServiceObserved, ServiceState};
use rempart_proto::metrics::v1::TokenCount;
use serde::Deserialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use uuid::Uuid;

#[cfg(test)]
mod tests;

const TICK: Duration = Duration::from_millis(200);
/// The pause between two calls to one guest. It also limits the log entries that a guest can cause.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The time that a guest has for its first answer after a start.
const BOOT_TIMEOUT: Duration = Duration::from_secs(300);
/// The time for which a guest may be silent later.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_MESSAGE_CHARACTERS: usize = 512;
/// An endpoint has at most 100 keys, whose names have at most 64 characters.
const MAX_KEYS: usize = 100;
const MAX_KEY_BYTES: usize = 256;

/// One start of a guest on this host. Observations of an earlier one say nothing about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct GuestRun {
    uid: Uuid,
    epoch: u64,
    power_generation: u64,
}

impl GuestRun {
    /// Returns the run that `instance` asks for.
    pub fn of(instance: &Instance) -> Self {
        Self { uid: instance.uid, epoch: instance.epoch, power_generation: instance.power.generation }
    }
}

#[derive(Debug, Clone)]
struct Observation {
    state: ServiceObserved,
    /// The counts change with every request, so they are reported as metrics, which cause no log entries.
    tokens: Vec<(String, TokenCount)>,
}

/// The newest observation of each service. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct ServiceStates(Arc<Mutex<BTreeMap<GuestRun, Observation>>>);

impl ServiceStates {
    /// Returns all observations.
    pub fn all(&self) -> BTreeMap<GuestRun, ServiceObserved> {
        self.0.lock().iter().map(|(run, observed)| (*run, observed.state.clone())).collect()
    }

    /// Returns the token counts of the service in `instance`, by the name of the API key.
    pub fn tokens(&self, instance: &Instance) -> Vec<(String, TokenCount)> {
        self.0.lock().get(&GuestRun::of(instance)).map(|observed| observed.tokens.clone()).unwrap_or_default()
    }
}

/// The schedule of the calls to one guest.
struct Schedule {
    /// The service that the last call was about.
    sent: Service,
    next_call: Instant,
    /// The time at which a silent guest counts as unresponsive.
    deadline: Instant,
}

/// Calls the services of this host's guests in turn.
#[derive(Default)]
pub struct ServiceMonitor {
    schedules: BTreeMap<GuestRun, Schedule>,
    states: ServiceStates,
}

impl ServiceMonitor {
    /// Runs until the process exits.
    pub fn spawn(
        states: ServiceStates,
        ledger: SharedLedger,
        hypervisor: Arc<dyn Hypervisor>,
        notify: Arc<Notify>,
    ) -> std::io::Result<()> {
        let mut monitor = Self { states, ..Self::default() };
        periodic::spawn("services", TICK, move || {
            loop {
                let snapshot = ledger.lock().snapshot();
                let records = snapshot.instances.values().filter(|record| record.listed);
                let instances: Vec<&Instance> = records.map(|record| &record.instance).collect();
                let Some((run, service)) = monitor.next_due(&instances, Instant::now()) else { return };
                let command = json!({ "execute": "rempart-configure", "arguments": { "document": service.configuration } });
                let response = hypervisor.call_service(run.uid, command.to_string());
                if monitor.record(run, service, response, Instant::now()) {
                    ledger.lock().note(Object::Instance(run.uid));
                    notify.notify_one();
                }
            }
        })
    }

    /// Returns the guest to call now, and forgets those that have stopped or left.
    fn next_due<'a>(&mut self, instances: &[&'a Instance], now: Instant) -> Option<(GuestRun, &'a Service)> {
        let running = instances.iter().filter(|instance| instance.power.on);
        let services: BTreeMap<GuestRun, &Service> = running
            .filter_map(|instance| Some((GuestRun::of(instance), instance.service.as_ref()?)))
            .collect();
        self.schedules.retain(|run, _| services.contains_key(run));
        self.states.0.lock().retain(|run, _| services.contains_key(run));
        // `None` sorts first: a new configuration may revoke a key.
        let due_at = |run: &GuestRun, service: &Service| {
            self.schedules.get(run).filter(|last| last.sent == *service).map(|last| last.next_call)
        };
        let first = services.into_iter().min_by_key(|(run, service)| due_at(run, service));
        first.filter(|(run, service)| due_at(run, service).is_none_or(|at| at <= now))
    }

    /// Records the outcome of a call, and returns whether the state of the service has changed.
    fn record(
        &mut self,
        run: GuestRun,
        service: &Service,
        response: Result<Option<String>, HypervisorError>,
        now: Instant,
    ) -> bool {
        let last_deadline = self.schedules.get(&run).map_or(now + BOOT_TIMEOUT, |last| last.deadline);
        let mut states = self.states.0.lock();
        let last = states.get(&run).cloned();
        let unresponsive =
            ServiceObserved { state: ServiceState::Unresponsive.into(), ..ServiceObserved::default() };
        let (observed, deadline) = match response.map(|text| text.map(|text| parse(&text, service.revision)))
        {
            Ok(Some(Some(answer))) => (Some(answer), now + SILENCE_TIMEOUT),
            Ok(None) => (None, now + BOOT_TIMEOUT),
            // An unavailable libvirt is reported for the host, and is not the guest's fault.
            Err(HypervisorError::Unavailable(_)) => (last.clone(), last_deadline.max(now + SILENCE_TIMEOUT)),
            _ if now < last_deadline => (last.clone(), last_deadline),
            _ => (Some(Observation { state: unresponsive, tokens: Vec::new() }), last_deadline),
        };
        self.schedules
            .insert(run, Schedule { sent: service.clone(), next_call: now + CHECK_INTERVAL, deadline });
        match &observed {
            Some(observed) => states.insert(run, observed.clone()),
            None => states.remove(&run),
        };
        observed.map(|observed| observed.state) != last.map(|last| last.state)
    }
}

#[derive(Deserialize)]
struct Response {
    #[serde(rename = "return")]
    status: Status,
}

#[derive(Deserialize)]
struct Status {
    state: String,
    #[serde(default)]
    message: String,
    /// The prompt and completion tokens of each key. The gateway of 0.4.0 omits them.
    #[serde(default)]
    tokens: BTreeMap<String, [u64; 2]>,
}

fn parse(response: &str, revision: u64) -> Option<Observation> {
    let Response { status } = serde_json::from_str(response).ok()?;
    let state = match status.state.as_str() {
        "starting" => ServiceState::Starting,
        "ready" => ServiceState::Ready,
        "failed" => ServiceState::Failed,
        _ => return None,
    };
    let message = status.message.chars().take(MAX_MESSAGE_CHARACTERS).collect();
    let counts = status.tokens.into_iter().filter(|(name, _)| name.len() <= MAX_KEY_BYTES).take(MAX_KEYS);
    Some(Observation {
        state: ServiceObserved { revision, state: state.into(), message },
        tokens: counts
            .map(|(name, [prompt, completion])| (name, TokenCount { prompt, completion }))
            .collect(),
    })
}
