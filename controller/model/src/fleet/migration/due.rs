//! The leader's work on migrations: advancing them, and creating those that new instances, drains, attachments and resizes need.

use rempart_api::migration::{
    DrainFallback, FALLBACK_REASON, MigrationCause, MigrationOutcome, MigrationSpec,
};
use rempart_api::{Kind, StringMap, Timestamp, Urn};
use uuid::Uuid;

use super::drain::{self, DrainAction};
use super::{GatherStep, MigrationPlan, awaited_change, gather, gather_step};
use crate::core::command::{Command, MigrationCommand, PutCommand};
use crate::core::object::{Detail, Object};
use crate::core::state::State;
use crate::core::version::ClusterVersion;

/// Delay after a failed migration before the next attempt. It doubles with each failure, up to 64 times.
const RETRY_MS: i64 = 5_000;
const MAX_REASON_BYTES: usize = 1000;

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
        /// The reason why a drain does not migrate a running guest live.
        fallback_reason: Option<String>,
    },
    /// Shut down the instance with this uid. The reason why it cannot move is given if the cluster version can store it.
    ShutDown(Uuid, Option<String>),
}

impl DueMigration {
    pub(crate) fn for_drain(
        subject: &Object,
        spec: MigrationSpec,
        host: String,
        fallback_reason: Option<String>,
    ) -> Self {
        Self::Create {
            name: subject.urn.name().to_owned(),
            spec,
            host,
            cause: MigrationCause::Drain,
            fallback_reason,
        }
    }

    /// Returns the command. `uid` is that of a new migration.
    pub fn command(self, uid: Uuid) -> Command {
        Command::Migration(Box::new(match self {
            Self::Advance(migration) => MigrationCommand::Advance(migration),
            Self::ShutDown(instance, None) => MigrationCommand::ShutDown(instance),
            Self::ShutDown(instance, Some(why)) => {
                MigrationCommand::ShutDownBecause(instance, storable(&why))
            }
            Self::Create { name, spec, host, cause, fallback_reason } => {
                let put = PutCommand {
                    urn: Urn::global(Kind::Migration, &rempart_api::migration::name_for(&name, uid)),
                    if_unmodified_since: None,
                    labels: StringMap::new(),
                    annotations: fallback_reason
                        .iter()
                        .map(|why| (FALLBACK_REASON.to_owned(), storable(why)))
                        .collect(),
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

/// Returns a reason, which may quote a host's error, in a form that is valid as an annotation.
pub(crate) fn storable(reason: &str) -> String {
    let kept = reason.char_indices().take_while(|(at, _)| *at < MAX_REASON_BYTES);
    kept.map(|(_, character)| if character.is_control() { ' ' } else { character }).collect()
}

/// Returns the entries that are due at `now`. Each may invalidate the following ones, which `apply` then refuses.
pub fn due_migrations(state: &State, now: Timestamp) -> Vec<DueMigration> {
    if state.core().version < ClusterVersion::WITH_MIGRATIONS {
        return Vec::new();
    }
    // This comes before the drains, which would move the same volume to a host that its instance may not fit on.
    let mut due = Vec::from_iter(next_of_new_instances(state, now));
    // Objects are visited in the order of their URNs, which sort by kind first.
    let mut kinds = [Kind::Host, Kind::Instance, Kind::Migration];
    kinds.sort_unstable();
    for object in kinds.into_iter().flat_map(|kind| state.in_flight_of(kind)) {
        if state.migration_step(object).is_some() || state.awaited_size_that_fits(object).is_some() {
            due.push(DueMigration::Advance(object.uid));
        } else if let Some((spec, cause)) = awaited_change(object)
            && let Ok(plan) = MigrationPlan::new(state, &spec, cause)
            && may_retry(state, plan.subject, now)
            && let Ok(host) = plan.choose()
        {
            due.push(DueMigration::Create {
                name: plan.subject.urn.name().to_owned(),
                spec,
                host,
                cause,
                fallback_reason: None,
            });
        }
        due.extend(next_of_drain(state, object, now));
    }
    due
}

/// Returns the next migration that an unplaced instance needs. As in a drain, targets are chosen one at a time.
fn next_of_new_instances(state: &State, now: Timestamp) -> Option<DueMigration> {
    state.waiting().find_map(|instance| match gather_step(state, instance)? {
        GatherStep::Move { volume, host } if may_retry(state, volume, now) => Some(DueMigration::Create {
            name: volume.urn.name().to_owned(),
            spec: gather::request(volume, &host),
            host,
            cause: MigrationCause::Attachment,
            fallback_reason: None,
        }),
        _ => None,
    })
}

/// Returns the next entry of a host's drain. Targets are chosen one at a time, so that each choice sees the last reservation.
fn next_of_drain(state: &State, host: &Object, now: Timestamp) -> Option<DueMigration> {
    let Detail::Host(detail) = &host.detail else { return None };
    let (drain, name) = (detail.drain.as_deref()?, host.urn.name());
    let has_slot = drain::migrations_at_limit(state, name).is_none();
    if !has_slot && drain.fallback != DrainFallback::Shutdown {
        return None;
    }
    drain::subjects(state, name).find_map(|subject| match drain::next_action(state, drain, subject) {
        DrainAction::Migrate { spec, target, fallback_reason }
            if has_slot && may_retry(state, subject, now) =>
        {
            Some(DueMigration::for_drain(subject, spec, target, fallback_reason.map(String::from)))
        }
        DrainAction::ShutDown(why) if drain::may_shut_down(state, subject, now) => {
            let is_storable = state.core().version >= ClusterVersion::WITH_SAFE_DRAINS;
            Some(DueMigration::ShutDown(subject.uid, is_storable.then(|| why.into())))
        }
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
