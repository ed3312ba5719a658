//! The shared record of a run: the entries applied on each replica, the acknowledged requests, and other events. Anything that
//! contradicts it is a violation, which ends the run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rempart_model::{Answer, Command, Envelope, Outcome};
use uuid::Uuid;

use super::rng::hash;

/// Handle to the record of a run. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Ledger(Arc<Mutex<LedgerData>>);

/// The contents of the [`Ledger`].
#[derive(Default)]
pub(super) struct LedgerData {
    /// The first violation.
    violation: Option<String>,
    /// By index: hashes of the entry and its outcome, from the first replica that applied it.
    applied: BTreeMap<u64, (u64, u64)>,
    /// The applied entries that have a command.
    pub(super) log: BTreeMap<u64, Envelope>,
    /// By index: the State after it.
    states: BTreeMap<u64, (u64, String)>,
    /// By request: the index at which it was first applied and accepted.
    effects: BTreeMap<Uuid, u64>,
    /// Requests whose refusal was reported to a client.
    refused: BTreeSet<Uuid>,
    /// Each replica's applied index in its current process.
    pub(super) applied_indexes: BTreeMap<u64, u64>,
    /// The highest index that was acknowledged to a client, or read by one.
    pub(super) acknowledged: u64,
    /// Event counters.
    counts: BTreeMap<&'static str, u64>,
    /// Running hash of everything above.
    trace: u64,
    events: Vec<String>,
}

impl Ledger {
    pub(super) fn data(&self) -> MutexGuard<'_, LedgerData> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts an event that matters for the run's coverage.
    pub(super) fn count(&self, event: &'static str) {
        *self.data().counts.entry(event).or_default() += 1;
    }

    /// Records an event in the trace.
    pub(super) fn log_event(&self, now_ms: u64, message: impl FnOnce() -> String) {
        self.data().log_event(now_ms, message());
    }

    /// Records a violation, unless there already is one.
    pub(super) fn violated(&self, message: impl FnOnce() -> String) {
        let mut pages = self.data();
        if pages.violation.is_none() {
            pages.violation = Some(message());
        }
    }

    /// Records a violation unless `holds`.
    pub(super) fn check(&self, holds: bool, message: impl FnOnce() -> String) {
        if !holds {
            self.violated(message);
        }
    }

    pub(super) fn violation(&self) -> Option<String> {
        self.data().violation.clone()
    }

    pub(super) fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.data().counts.clone()
    }

    pub(super) fn trace(&self) -> u64 {
        self.data().trace
    }

    /// Returns the most recent events.
    pub(super) fn recent_events(&self) -> Vec<String> {
        self.data().events.clone()
    }

    /// Records that replica `id` applied an entry. Checks that all replicas agree on it, and that each request takes effect once.
    pub(super) fn applied(&self, id: u64, index: u64, proposal: Option<&[u8]>, outcome: Option<&Outcome>) {
        let mut pages = self.data();
        pages.applied_indexes.insert(id, index);
        let entry = (hash(proposal), hash(format!("{outcome:?}")));
        let known = *pages.applied.entry(index).or_insert(entry);
        if known != entry {
            let difference = if known.0 == entry.0 { "answered something else" } else { "is another entry" };
            pages.violate(format!(
                "entry {index} {difference} on replica {id} than where it was applied first"
            ));
        }
        let Some(envelope) = proposal.and_then(|bytes| Envelope::decode(bytes).ok()) else { return };
        pages.log.entry(index).or_insert_with(|| envelope.clone());
        let Some(Ok(answer)) = outcome else { return };
        let first = *pages.effects.entry(envelope.request_id).or_insert(index);
        if pages.refused.contains(&envelope.request_id) {
            let request = envelope.request_id;
            pages.violate(format!(
                "entry {index} does what request {request} asked for, which had been refused"
            ));
        }
        if first == index {
            pages.check_precondition(index, &envelope.command, answer);
        }
    }

    /// Checks, just before a request is answered, that the published State includes its effect.
    pub(super) fn published(&self, request: Uuid, index: u64) {
        let mut pages = self.data();
        if let Some(effect) = pages.effects.get(&request).copied().filter(|effect| *effect > index) {
            pages
                .violate(format!("request {request} is answered, and readers see {index}, not yet {effect}"));
        }
    }

    /// Returns whether an accepted entry for the request exists.
    pub(super) fn has_taken_effect(&self, request: Uuid) -> bool {
        self.data().effects.contains_key(&request)
    }

    /// Records an acknowledgement to a client. Checks that an accepted entry for the request exists.
    pub(super) fn acknowledged(&self, request: Uuid) {
        let mut pages = self.data();
        match pages.effects.get(&request).copied() {
            Some(index) => pages.acknowledged = pages.acknowledged.max(index),
            None => pages.violate(format!("request {request} was acknowledged, and no entry did it")),
        }
    }

    /// Records a refusal to a client. The request must not have taken effect, and must not do so later.
    pub(super) fn refused(&self, request: Uuid, why: &str) {
        let mut pages = self.data();
        pages.refused.insert(request);
        if let Some(index) = pages.effects.get(&request).copied() {
            pages.violate(format!("request {request} was refused ({why}), and entry {index} had done it"));
        }
    }

    /// Checks that the State of `who` at `index` matches all others at that index. Returns false if that index was seen before.
    pub(super) fn state(&self, source: &str, index: u64, digest: u64) -> bool {
        let mut pages = self.data();
        let Some((known, first)) = pages.states.get(&index).cloned() else {
            pages.states.insert(index, (digest, source.to_owned()));
            pages.fold(&(index, digest));
            if super::is_verbose() {
                eprintln!("            state {index} {digest:x} of {source}");
            }
            return true;
        };
        if known != digest {
            pages.violate(format!("at entry {index} the state of {source} is not that of {first}"));
        }
        false
    }
}

impl LedgerData {
    fn violate(&mut self, message: String) {
        self.violation.get_or_insert(message);
    }

    fn fold(&mut self, value: &impl std::hash::Hash) {
        self.trace = hash((self.trace, hash(value)));
    }

    fn log_event(&mut self, now_ms: u64, message: String) {
        self.fold(&(now_ms, &message));
        if super::is_verbose() {
            eprintln!("{now_ms:>7} ms  {message}");
        }
        self.events.push(format!("{now_ms} ms: {message}"));
        if self.events.len() > 40 {
            self.events.remove(0);
        }
    }

    /// Checks that a conditional write was applied to the version it expected.
    fn check_precondition(&mut self, index: u64, command: &Command, answer: &Answer) {
        if let (Command::Put(put), Answer::Put { object, .. }) = (command, answer)
            && let Some(expected) = put.if_unmodified_since
            && object.resource_version != expected + 1
        {
            let version = object.resource_version;
            self.violate(format!("entry {index} changed version {expected} of {} into {version}", put.urn));
        }
    }
}
