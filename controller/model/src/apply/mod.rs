//! Applies log entries to the state.
//!
//! A command mutates the `State` in place while the previous version of each written object is kept, so a refused command is rolled
//! back ([`Tx::rolled_back`]). Admission runs the same code on a throwaway copy. Copies are O(1) (persistent maps), but writes to shared
//! parts are copy-on-write. To limit that cost, `apply` shares only with readers, once per run, and admission skips updates that the
//! command never reads ([`Command::rereads`]).

mod batch;
mod check;
mod delete;
mod expire;
mod guards;
mod members;
mod put;
mod report;
mod wind_down;

use std::sync::Arc;

use rempart_api::region::RegionSpec;
use rempart_api::{Kind, Urn};

use crate::billing::spending::Spending;
use crate::core::answer::{Answer, Outcome, RecordedAnswer};
use crate::core::command::network::NetworkCommand;
use crate::core::command::sessions::SessionCommand;
use crate::core::command::{Command, FoundCommand, MigrationCommand, ReportCommand};
use crate::core::envelope::Envelope;
use crate::core::planted::planted;
use crate::core::refusal::{Faults as _, Refusal};
use crate::core::spec::Spec;
use crate::core::state::permissions::VerbSet;
use crate::core::state::{State, WINDOW};
use crate::core::tx::metering::UsageRecord;
use crate::core::tx::{CREATED_PHASES, ObjectChange, Tx};

/// The effects of applying an entry.
#[derive(Debug, Clone)]
pub struct ApplyResult {
    /// The answer to its caller.
    pub outcome: Outcome,
    /// Objects that differ afterwards, in the order of storage.
    pub changes: Vec<ObjectChange>,
    /// The usage intervals that it has closed.
    pub usage: Vec<UsageRecord>,
    /// Answer to keep for retries.
    pub recorded: Option<RecordedAnswer>,
    /// Stored answers of entries up to this index were dropped.
    pub dropped_answers_to: Option<u64>,
    /// The request was a duplicate: the recorded answer was returned and nothing changed.
    pub repeated: bool,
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
                usage: Vec::new(),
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
        self.advance_clock(now);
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
        let usage = self.closed_intervals(&changes);
        ApplyResult { outcome, changes, usage, recorded, dropped_answers_to, repeated: false }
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

    /// Returns whether the command can make an instance use another feature of its agent. Placements and moves check their target.
    fn may_need_features(&self) -> bool {
        match self {
            Command::Put(_) | Command::Create(_) | Command::Batch(_) => true,
            Command::Network(command) => matches!(**command, NetworkCommand::Change(_)),
            _ => false,
        }
    }
}

impl Tx {
    /// Runs the entry at `index` on `state`. The returned state may be partially updated if the command is refused or `dry_run`
    /// is set.
    fn decide(state: State, index: u64, envelope: &Envelope, dry_run: bool) -> (Tx, Outcome) {
        let now =
            if planted("clock-runs-back") { envelope.time } else { state.core.clock.max(envelope.time) };
        let usage_before = match &envelope.command {
            Command::Put(put) | Command::Create(put) => state.sums_of_owners(&put.urn),
            Command::Instance(command) => state.sums_of_owners(&command.urn),
            Command::Download(command) => state.sums_of_owners(&command.urn),
            Command::Member(command) => {
                state.sums_of_owners(&Urn::in_tenant(Kind::RoleAssignment, command.tenant.name(), ""))
            }
            Command::Batch(batch) => state.sums_of_steps(&batch.steps),
            _ => Vec::new(),
        };
        let gates_agents = state.gates_agents() && envelope.command.may_need_features();
        let has_budget = envelope.command.is_spending(state.core.version)
            && usage_before.iter().any(|(owner, _)| state.enforces_budget(owner));
        // A comparison with the earlier state needs complete indexes, and makes each write copy a part of them.
        let before = (gates_agents || has_budget).then(|| state.clone());
        let mut tx = Tx {
            // The control plane's own entries have no trace, nor do entries that predate this field. Replaying an old log therefore
            // still yields the same state.
            request_id: envelope.trace.as_ref().map(|_| envelope.request_id),
            dry_run: dry_run && before.is_none(),
            ..Tx::new(State { applied_index: index, ..state }, index, now, envelope.actor.clone())
        };
        let mut outcome = tx.run(&envelope.command);
        if outcome.is_ok()
            && let Err(refusal) = tx.state.check_quotas(&usage_before)
            && !planted("quota-unchecked")
        {
            outcome = Err(refusal);
        }
        if let Some(before) = before {
            outcome = outcome.and_then(|answer| {
                if has_budget {
                    Spending::new(&before, &tx.state, tx.written.keys(), now)
                        .check_budgets(&|urn| tx.state.is_allowed(&tx.actor, urn, VerbSet::PUT))?;
                }
                if gates_agents {
                    tx.state.check_agents(&before, tx.written.keys())?;
                }
                Ok(answer)
            });
        }
        (tx, outcome)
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
            Command::Model(command) => self.record_model_file(command),
            Command::Download(command) => self.record_download(command),
            Command::User(command) => self.change_credentials(command),
            Command::Session(command) => self.session(command),
            Command::Member(command) => self.change_tenant_members(command),
            Command::Access(command) => self.change_access(command),
            Command::Billing(command) => self.billing(command),
            Command::Notification(command) => self.update_channel(command),
            Command::ObjectStorage(command) => self.record_gateway_work(command),
            Command::Audit(command) => self.record_audit(command),
            Command::WorkspaceKey(command) => self.record_key_work(command),
            Command::Recovery(command) => self.record_recovery(command),
            Command::Schedule(command) => self.record_refused_backups(command),
            Command::Place(place) => self.place(place),
            Command::HostSeen(seen) => self.host_seen(seen),
            Command::HostUnreachable(host) => self.host_unreachable(host),
            Command::Network(command) => self.fleet_network(command),
            Command::HostAddresses(command) => self.host_addresses(command),
            Command::Report(report) => self.apply_report(report),
            Command::Enrol(enrol) => self.enrol(enrol),
            Command::Redeem(redeem) => self.redeem_for(redeem.urn.as_ref(), &redeem.token),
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

    pub(super) fn found_cluster(&mut self, founding: &FoundCommand) -> Outcome {
        if self.state.core.cluster_id.is_some() {
            return Err(Refusal::conflict("the cluster is already initialised"));
        }
        let region = RegionSpec { available_zones: founding.zones.clone(), providers: Vec::new() };
        let mut faults = Vec::new();
        if let Err(error) = rempart_api::check_short_name(&founding.region) {
            faults.add("/region", error.to_string());
        }
        let spec = Spec::from(region);
        spec.rules().check(&self.state, &mut faults);
        faults.into_result()?;
        self.state.core.cluster_id = Some(founding.cluster_id);
        self.state.core.incarnation = 1;
        self.state.core.region = founding.region.as_str().into();
        self.state.core.zones = Arc::new(founding.zones.clone());
        let urn = Urn::global(Kind::Region, &founding.region);
        let object = self.new_object(urn, founding.cluster_id, spec, &CREATED_PHASES);
        self.write(object);
        for entry in &founding.catalogue {
            self.put(entry)?;
        }
        self.raise_version(founding.version.unwrap_or_default());
        Ok(Answer::Done)
    }

    fn session(&mut self, command: &SessionCommand) -> Outcome {
        if let SessionCommand::Start(new) = command
            && let Some(token) = &new.token
        {
            self.redeem_for(None, token)?;
        }
        self.change_sessions(command)
    }

    pub(super) fn migration(&mut self, command: &MigrationCommand) -> Outcome {
        match command {
            MigrationCommand::Create(put, cause) => {
                self.migration_cause = *cause;
                return self.create(put, None);
            }
            MigrationCommand::Advance(uid) => {
                self.advance_migration(*uid);
                self.resize_without_migration(*uid)?;
            }
            MigrationCommand::Cancel(urn) => return self.cancel_migration(urn),
            MigrationCommand::Report { host, migrations } => {
                if self.state.host_detail(host).is_none_or(|host| host.is_revoked()) {
                    return Err(Refusal::conflict(format!(
                        "host {host:?} was revoked; its reports are ignored"
                    )));
                }
                migrations.iter().for_each(|report| self.migration_report(host, report));
            }
            MigrationCommand::ShutDown(uid) => self.shut_down_for_drain(*uid, None)?,
            MigrationCommand::ShutDownBecause(uid, reason) => self.shut_down_for_drain(*uid, Some(reason))?,
        }
        Ok(Answer::Done)
    }
}

#[cfg(test)]
mod tests;
