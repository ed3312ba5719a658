//! Applies log entries to the state.
//!
//! A command mutates the `State` in place while the previous version of each written object is kept, so a refused command is rolled
//! back ([`Tx::rolled_back`]). Admission runs the same code on a throwaway copy. Copies are O(1) (persistent maps), but writes to shared
//! parts are copy-on-write. To limit that cost, `apply` shares only with readers, once per run, and admission skips updates that the
//! command never reads ([`Command::rereads`]).

mod addresses;
mod adopt;
mod backup_targets;
mod backups;
mod batch;
mod blocks;
mod bmc;
mod capture;
mod check;
mod compare;
mod delete;
mod devices;
mod evacuate;
mod expire;
mod fence;
mod fleet_network;
mod generations;
mod guards;
mod host_addresses;
mod hosts;
mod identity;
mod instance;
mod maintenance;
mod migrations;
mod offline;
mod orphans;
mod owners;
mod permissions;
mod place;
mod power;
mod put;
mod region;
mod replicas;
mod report;
mod revert;
mod routed_addresses;
mod snapshots;
mod stored_failures;
mod tokens;
mod unlock;
mod upgrade;
mod vni;
mod wind_down;

pub(crate) use blocks::effective_cidrs;
pub(crate) use check::identity;
pub(crate) use delete::{MAX_LISTED, list_names};
use permissions::creators_assignment;
pub(crate) use place::{is_converged, is_settled};
pub(crate) use region::zone_of;

use std::collections::BTreeMap;
use std::sync::Arc;

use rempart_api::migration::MigrationCause;
use rempart_api::{Kind, Phase, Status, Timestamp, Urn};
use uuid::Uuid;

use crate::answer::{Answer, Outcome, RecordedAnswer};
use crate::command::{Command, ReportCommand};
use crate::envelope::Envelope;
use crate::object::Object;
use crate::planted;
use crate::refusal::{Refusal, RefusalClass};
use crate::state::{State, WINDOW};
use crate::transition::is_current;

/// The effects of applying an entry.
#[derive(Debug, Clone)]
pub struct ApplyResult {
    /// The answer to its caller.
    pub outcome: Outcome,
    /// Objects that differ afterwards, in the order of storage.
    pub changes: Vec<ObjectChange>,
    /// Answer to keep for retries.
    pub recorded: Option<RecordedAnswer>,
    /// Stored answers of entries up to this index were dropped.
    pub dropped_answers_to: Option<u64>,
    /// The request was a duplicate: the recorded answer was returned and nothing changed.
    pub repeated: bool,
}

/// An object before and after.
#[derive(Debug, Clone, PartialEq)]
pub struct ObjectChange {
    /// The changed object's URN.
    pub urn: Urn,
    /// None: it was created.
    pub before: Option<Arc<Object>>,
    /// None: it is gone.
    pub after: Option<Arc<Object>>,
}

impl State {
    /// Applies the entry at `index`. Deterministic: equal State and entry, equal result, on every replica.
    pub fn apply(&mut self, index: u64, envelope: &Envelope) -> ApplyResult {
        self.applied_index = index;
        if let Some((_, recorded)) = self.answers.get(&envelope.request_id)
            && !planted("repeated-request-done-again")
        {
            let outcome = self.replay_answer(recorded);
            return ApplyResult {
                outcome,
                changes: Vec::new(),
                recorded: None,
                dropped_answers_to: None,
                repeated: true,
            };
        }
        let (capacity_changed, core) = (self.capacity_changed, self.core.clone());
        let (mut tx, outcome) = Tx::decide(std::mem::take(self), index, envelope, false);
        let now = tx.now;
        let mut changes = Vec::new();
        if outcome.is_ok() {
            changes = tx.changes();
            *self = tx.state;
        } else {
            *self = State { capacity_changed, core, ..tx.rolled_back() };
        }
        self.core.clock = now;
        // A refused batch was planned on a state that has changed since. The leader plans it again under the same request id.
        let is_replanned = outcome.is_err() && matches!(envelope.command, Command::Batch(_));
        let recorded = RecordedAnswer::of(&outcome).filter(|_| !is_replanned);
        let mut dropped_answers_to = None;
        if let Some(recorded) = &recorded {
            self.answers.insert(envelope.request_id, (index, recorded.clone()));
            self.answer_order.insert(index, envelope.request_id);
            while self.answers.len() > WINDOW {
                let Some((oldest, request_id)) = self.answer_order.get_min().copied() else { break };
                self.answer_order.remove(&oldest);
                self.answers.remove(&request_id);
                dropped_answers_to = Some(oldest);
            }
        }
        ApplyResult { outcome, changes, recorded, dropped_answers_to, repeated: false }
    }

    /// Returns the answer that the entry would get now, without changing the state.
    pub fn admit(&self, envelope: &Envelope) -> Outcome {
        match self.answers.get(&envelope.request_id) {
            Some((_, recorded)) => self.replay_answer(recorded),
            None => {
                let dry_run = !envelope.command.rereads();
                Tx::decide(self.clone(), self.applied_index + 1, envelope, dry_run).1
            }
        }
    }

    /// Returns whether the report would change the state. If not, it needs no log entry.
    pub fn report_changes_anything(&self, report: &ReportCommand) -> bool {
        let mut tx =
            Tx { dry_run: true, ..Tx::new(self.clone(), self.applied_index, self.core.clock, String::new()) };
        tx.apply_report(report).is_err() || !tx.written.is_empty()
    }

    /// Returns whether the command would be accepted and change an object. If not, it needs no log entry.
    pub fn would_change(&self, command: &Command) -> bool {
        let mut tx = Tx::new(self.clone(), self.applied_index, self.core.clock, String::new());
        tx.run(command).is_ok() && !tx.written.is_empty()
    }

    /// Advances past an entry without a command (a leader's first, or a membership change).
    pub fn skip(&mut self, index: u64) {
        self.applied_index = index;
    }

    /// Rebuilds the outcome from a recorded answer.
    pub(crate) fn replay_answer(&self, recorded: &RecordedAnswer) -> Outcome {
        match recorded {
            RecordedAnswer::Accepted => Ok(Answer::Accepted),
            RecordedAnswer::Refused(refusal) => Err(refusal.clone()),
            RecordedAnswer::Put { created, urn, uid } => match self.get(urn) {
                Some(object) if object.uid == *uid => {
                    Ok(Answer::Put { created: *created, object: object.clone() })
                }
                _ => Err(Refusal::conflict(format!(
                    "{urn} was written by this request and has been deleted since"
                ))),
            },
        }
    }
}

/// The state that work on a failed object resumes in: creating if it was never created, else updating.
pub(crate) fn resume_phase(status: &Status) -> Phase {
    match status.conditions.iter().map(|entry| entry.state).find(|state| *state != Phase::Error) {
        Some(Phase::Pending | Phase::Creating) => Phase::Creating,
        _ => Phase::Updating,
    }
}

/// The transaction of one command on its copy of the state.
pub(crate) struct Tx {
    pub(crate) state: State,
    pub(crate) index: u64,
    pub(crate) now: Timestamp,
    written: BTreeMap<Urn, ObjectVersions>,
    /// Id of the current request, recorded on the host work that it causes.
    request_id: Option<Uuid>,
    /// The requesting subject.
    pub(crate) actor: String,
    /// The composite resource whose parts are being reconciled.
    manager: Option<Urn>,
    /// The cause of a migration that the command creates.
    migration_cause: MigrationCause,
    /// Dry run: the state will be discarded, so writes update only the usage sums that quotas need.
    dry_run: bool,
}

/// Lets a feature delete a resource. The dispatch of `apply` implements it, because a deletion can involve every feature.
pub(crate) trait Deletion {
    /// Deletes a resource as a DELETE request would, but regardless of its deletion protection.
    fn delete_resource(&mut self, urn: Urn) -> Outcome;
}

/// An object that a command wrote, before and after; `None` if it did not or does not exist.
#[derive(Debug, Clone)]
struct ObjectVersions {
    before: Option<Arc<Object>>,
    after: Option<Arc<Object>>,
}

impl Command {
    /// Returns whether the command reads its own writes, other than usage sums. If not, admission skips most of the work. Every test
    /// of the model compares admission with `apply`.
    fn rereads(&self) -> bool {
        match self {
            // The usage of waiting instances depends on their SKU, and uncordoning a host may start guests.
            Command::Put(put) | Command::Create(put) => {
                matches!(put.urn.kind(), Kind::InstanceSku | Kind::Host)
            }
            Command::Power(_) | Command::Fill(_) => false,
            _ => true,
        }
    }
}

impl Tx {
    fn new(state: State, index: u64, now: Timestamp, actor: String) -> Tx {
        Tx {
            state,
            index,
            now,
            written: BTreeMap::new(),
            request_id: None,
            actor,
            manager: None,
            migration_cause: MigrationCause::Operator,
            dry_run: false,
        }
    }

    /// Runs the entry at `index` on `state`. The returned state may be partially updated if the command is refused or `dry_run`
    /// is set.
    fn decide(state: State, index: u64, envelope: &Envelope, dry_run: bool) -> (Tx, Outcome) {
        let now =
            if planted("clock-runs-back") { envelope.time } else { state.core.clock.max(envelope.time) };
        let usage_before = match &envelope.command {
            Command::Put(put) | Command::Create(put) => state.sums_of_owners(&put.urn),
            Command::Instance(command) => state.sums_of_owners(&command.urn),
            Command::Batch(batch) => state.sums_of_steps(&batch.steps),
            _ => Vec::new(),
        };
        let mut tx = Tx {
            // The control plane's own entries have no trace, nor do entries that predate this field. Replaying an old log therefore
            // still yields the same state.
            request_id: envelope.trace.as_ref().map(|_| envelope.request_id),
            dry_run,
            ..Tx::new(State { applied_index: index, ..state }, index, now, envelope.actor.clone())
        };
        let mut outcome = tx.run(&envelope.command);
        if outcome.is_ok()
            && let Err(refusal) = tx.state.check_quotas(&usage_before)
            && !planted("quota-unchecked")
        {
            outcome = Err(refusal);
        }
        (tx, outcome)
    }

    /// Rolls back every written object. The indexes follow, since they are derived from the objects.
    fn rolled_back(mut self) -> State {
        // Release all claims first: an address may have moved between two written objects, and its old owner must reclaim it.
        for object in self.written.values().filter_map(|versions| versions.after.as_ref()) {
            for claim in object.claims() {
                self.state.claims.release(claim, &object.urn);
            }
        }
        for (urn, versions) in std::mem::take(&mut self.written) {
            match versions.before {
                Some(object) => self.state.insert(object),
                None => self.state.remove(&urn),
            }
        }
        self.state
    }

    fn run(&mut self, command: &Command) -> Outcome {
        self.check_switched_on(command)?;
        self.check_open(command)?;
        self.check_target_not_managed(command)?;
        match command {
            Command::Found(founding) => self.found_cluster(founding),
            Command::Put(put) => self.put(put),
            Command::Create(put) => self.create(put, None),
            Command::Delete(delete) => self.delete_unless_protected(delete),
            Command::Batch(batch) => self.batch(batch),
            Command::Power(power) => self.power(power),
            Command::Revert(revert) => self.revert(revert),
            Command::Backup(command) => self.backup(command),
            Command::Unlock(command) => self.unlock(command),
            Command::Fill(fill) => self.fill(fill),
            Command::Place(place) => self.place(place),
            Command::HostSeen(seen) => self.host_seen(seen),
            Command::HostUnreachable(host) => self.host_unreachable(host),
            Command::Network(command) => self.fleet_network(command),
            Command::HostAddresses(command) => self.host_addresses(command),
            Command::Report(report) => self.apply_report(report),
            Command::Enrol(enrol) => self.enrol(enrol),
            Command::Redeem(redeem) => self.redeem(redeem),
            Command::Capture(capture) => self.capture(capture),
            Command::Host(host) => self.host_action(host),
            Command::WindDown(command) => self.wind_down(command),
            Command::Replica(command) => self.replica(command),
            Command::Expire(command) => self.expire(command),
            Command::Orphan(command) => self.order_orphan(command),
            Command::Release(command) => self.release_from_host(command),
            Command::Upgrade(command) => self.upgrade(command),
            // The replica takes and compares the digest; `State` does not change.
            Command::Digest(_) => Ok(Answer::Done),
            Command::Compare(command) => self.compare(command),
            Command::Resume(command) => self.resume_writes(command),
            Command::Adopt(command) => self.adopt_orphan(command),
            Command::Instance(command) => self.instance_action(command),
            Command::Migration(command) => self.migration(command),
            Command::Failover(command) => self.failover(command),
        }
    }

    /// Returns the id of the current request; `None` for the control plane's own entries.
    pub(crate) fn request_id(&self) -> Option<Uuid> {
        self.request_id
    }

    /// Writes an object.
    pub(crate) fn write(&mut self, mut object: Object) -> Arc<Object> {
        object.changed_index = self.index;
        if let Some(overdue) = &object.overdue
            && !is_current(&self.state, &object, overdue)
        {
            object.overdue = None;
        }
        let old = self.state.get(&object.urn).cloned();
        if let Some(request_id) = self.request_id
            && object.task() != old.as_deref().and_then(Object::task)
            && let Some(work) = object.work_mut()
        {
            work.note_request(request_id);
        }
        let object = Arc::new(object);
        if !self.dry_run {
            self.state.insert(object.clone());
        } else if !self.written.contains_key(&object.urn) {
            // Count only once: an agent may name an object twice, and a dry run finds the old version both times.
            self.state.count(old.as_deref(), Some(&object));
        }
        self.record_write(&object.urn, old, Some(object.clone()));
        object
    }

    /// Records a write. `before` is kept only from the object's first write in this transaction.
    fn record_write(&mut self, urn: &Urn, before: Option<Arc<Object>>, after: Option<Arc<Object>>) {
        match self.written.get_mut(urn) {
            Some(versions) => versions.after = after,
            None => _ = self.written.insert(urn.clone(), ObjectVersions { before, after }),
        }
    }

    /// Removes an object, and completes the deletions that waited for it: its parent's and those of the objects it used.
    pub(crate) fn remove(&mut self, urn: &Urn) {
        let Some(old) = self.state.get(urn).cloned() else { return };
        let targets = self.state.strong_targets(&old);
        self.record_write(urn, Some(old.clone()), None);
        self.state.remove(urn);
        self.replace_default_sku(urn);
        if urn.kind() == Kind::Workspace {
            self.remove(&creators_assignment(&old));
        }
        for next in targets.into_iter().chain(old.urn.parent()).chain(old.manager().cloned()) {
            self.finish_deletion(&next);
            self.release(&next);
        }
    }

    /// Emits a change for a deleted volume whose last user is gone. No field differs, but the host must now remove the volume, and
    /// desired state is sent only on changes.
    fn release(&mut self, urn: &Urn) {
        if let Some(object) = self.state.get(urn).cloned()
            && object.is_deleting()
            && object.placement().is_some()
            && self.state.referrers(urn).next().is_none()
        {
            self.write((*object).clone());
        }
    }

    fn changes(&mut self) -> Vec<ObjectChange> {
        std::mem::take(&mut self.written)
            .into_iter()
            .map(|(urn, ObjectVersions { before, after })| ObjectChange { urn, before, after })
            .filter(|change| change.before.is_some() || change.after.is_some())
            .collect()
    }

    /// Returns the object that a request names, or refuses with `NotFound`.
    pub(crate) fn expect(&self, urn: &Urn) -> Result<Arc<Object>, Refusal> {
        self.state.get(urn).cloned().ok_or_else(|| Refusal::not_found(urn))
    }

    /// Refuses a uid that is already in use.
    pub(crate) fn check_fresh(&self, uid: Uuid) -> Result<(), Refusal> {
        match self.state.by_uid(uid) {
            None => Ok(()),
            Some(_) => {
                Err(Refusal::conflict("the identifier generated for this resource is in use; try again"))
            }
        }
    }
}

/// `if-unmodified-since`: in SECA a version, not a date.
pub(crate) fn check_version(object: &Object, expected: Option<u64>) -> Result<(), Refusal> {
    match expected {
        Some(expected) if expected != object.resource_version && !planted("precondition-skipped") => {
            Err(Refusal::new(
                RefusalClass::PreconditionFailed,
                format!(
                    "{} is at version {}, but the request expects version {expected}; read the resource again and reapply your \
                     change",
                    object.urn, object.resource_version
                ),
            ))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
