//! The leader's work on migrations: advancing them, and creating those that drains, attachments and resizes need.

use rempart_api::migration::{MigrationCause, MigrationOutcome, MigrationSpec};
use rempart_api::{Kind, StringMap, Timestamp, Urn};
use uuid::Uuid;

use super::drain::{self, DrainAction};
use super::{MigrationPlan, awaited_change};
use crate::command::{Command, MigrationCommand, PutCommand};
use crate::object::{Detail, Object};
use crate::state::State;
use crate::version::ClusterVersion;

/// Delay after a failed migration before the next attempt. It doubles with each failure, up to 64 times.
const RETRY_MS: i64 = 5_000;

/// An entry that the leader should propose.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DueMigration {
    /// Advance the migration with this uid, or resize the instance with it on its current host.
    Advance(Uuid),
    /// Create a migration.
    Create {
        /// The name of the instance or volume.
        name: String,
        /// The request.
        spec: MigrationSpec,
        /// The chosen target.
        host: String,
        /// The reason.
        cause: MigrationCause,
    },
    /// Shut down the instance with this uid.
    ShutDown(Uuid),
}

impl DueMigration {
    /// Returns the command. `uid` is that of a new migration.
    pub fn command(self, uid: Uuid) -> Command {
        Command::Migration(Box::new(match self {
            Self::Advance(migration) => MigrationCommand::Advance(migration),
            Self::ShutDown(instance) => MigrationCommand::ShutDown(instance),
            Self::Create { name, spec, host, cause } => {
                let put = PutCommand {
                    urn: Urn::global(Kind::Migration, &rempart_api::migration::name_for(&name, uid)),
                    if_unmodified_since: None,
                    labels: StringMap::new(),
                    annotations: StringMap::new(),
                    extensions: StringMap::new(),
                    spec: spec.into(),
                    uid,
                    host: Some(host),
                };
                MigrationCommand::Create(Box::new(put), cause)
            }
        }))
    }
}

/// Returns the entries that are due at `now`. Each may invalidate the following ones, which `apply` then refuses.
pub fn due_migrations(state: &State, now: Timestamp) -> Vec<DueMigration> {
    if state.core().version < ClusterVersion::WITH_MIGRATIONS {
        return Vec::new();
    }
    let mut due = Vec::new();
    for object in state.in_flight() {
        if state.migration_step(object).is_some() || state.awaited_size_that_fits(object).is_some() {
            due.push(DueMigration::Advance(object.uid));
        } else if let Some((spec, cause)) = awaited_change(object)
            && let Ok(plan) = MigrationPlan::new(state, &spec, cause)
            && may_retry(state, plan.subject, now)
            && let Ok(host) = plan.choose()
        {
            due.push(DueMigration::Create { name: plan.subject.urn.name().to_owned(), spec, host, cause });
        }
        due.extend(next_of_drain(state, object, now));
    }
    due
}

/// Returns the next entry of a host's drain. Targets are chosen one at a time, so that each choice sees the last reservation.
fn next_of_drain(state: &State, host: &Object, now: Timestamp) -> Option<DueMigration> {
    let Detail::Host(detail) = &host.detail else { return None };
    let (drain, name) = (detail.drain.as_deref()?, host.urn.name());
    let undecided =
        state.migrations_of(name).filter(|(_, migration)| migration.progress.outcome.is_none()).count();
    if detail.report.migration.is_some_and(|support| undecided >= support.max_parallel as usize) {
        return None;
    }
    let may_shut_down = || {
        drain::latest_outage(state)
            .is_none_or(|(since, _)| now.unix_ms() >= since.unix_ms() + drain::OUTAGE_GRACE_MINUTES * 60_000)
    };
    drain::subjects(state, name).find_map(|subject| match drain::next_action(state, drain, subject) {
        DrainAction::Migrate(spec, host) if may_retry(state, subject, now) => Some(DueMigration::Create {
            name: subject.urn.name().to_owned(),
            spec,
            host,
            cause: MigrationCause::Drain,
        }),
        DrainAction::ShutDown if may_shut_down() => Some(DueMigration::ShutDown(subject.uid)),
        _ => None,
    })
}

fn may_retry(state: &State, subject: &Object, now: Timestamp) -> bool {
    let attempts = state.attempts(subject.uid);
    let outcomes = attempts.iter().map(|(_, detail)| detail.progress.outcome);
    let is_failure =
        |outcome: &_| matches!(outcome, Some(MigrationOutcome::Failed | MigrationOutcome::Cancelled));
    let failures = outcomes.take_while(is_failure).count();
    attempts.first().filter(|_| failures > 0).is_none_or(|(_, last)| {
        now.unix_ms() >= last.progress.since.unix_ms() + (RETRY_MS << (failures - 1).min(6))
    })
}
