//! A drain as its operator sees it: the resources that are left, and the setbacks so far. Nothing here is stored.

use rempart_api::migration::{
    DrainEvent, DrainEventKind, DrainItem, DrainItemState, DrainStatus, FALLBACK_REASON, MigrationOutcome,
    MigrationPhase,
};

use super::drain::{DrainAction, OUTAGE_GRACE_MINUTES, latest_outage, migrations_at_limit, next_action};
use super::{GuestOutage, subjects};
use crate::core::message::Message;
use crate::core::object::instance::is_on;
use crate::core::object::{GuestImpact, MigrationDetail, Object};
use crate::core::state::State;
use crate::core::transition::overdue;

fn drain_item(resource: String, state: DrainItemState, message: Message) -> DrainItem {
    DrainItem { resource, state, message_id: message.id(), message: message.into() }
}

/// Returns the progress of a host's drain; `None` unless it is being drained.
pub fn drain_status(state: &State, host: &str) -> Option<DrainStatus> {
    let drain = state.host_detail(host)?.drain.as_deref()?;
    let shutdown = match latest_outage(state) {
        Some((_, host)) => {
            message!(
                "drain.will-stop-later",
                "will be shut down once {host} has been unavailable for {OUTAGE_GRACE_MINUTES} minutes"
            )
        }
        None => message!("drain.will-stop", "will be shut down"),
    };
    let is_jammed =
        migrations_at_limit(state, host).is_some_and(|all| all.iter().all(|one| is_stuck(state, one)));
    let item = |subject: &Object| {
        let (state, message) = match next_action(state, drain, subject) {
            DrainAction::Migrate { .. } if is_jammed => (
                DrainItemState::Blocked,
                message!("drain.behind-overdue", "waits for the overdue migrations of its host"),
            ),
            DrainAction::Migrate { target, .. } => {
                (DrainItemState::Waiting, message!("drain.can-move", "can move to {target}"))
            }
            DrainAction::Follow(migration) => progress_of(state, migration),
            DrainAction::ShutDown(why) => {
                (DrainItemState::Waiting, message!("list.semicolon", "{why}; {shutdown}"))
            }
            DrainAction::None(state, message) => (state, message),
        };
        drain_item(subject.urn.to_string(), state, message)
    };
    let mut remaining: Vec<DrainItem> = subjects(state, host).map(item).collect();
    // Migrations to this host, and those whose copy it still has.
    let others = state.migrations_of(host).filter(|(_, detail)| match detail.host_to_clean_up() {
        Some(stale_host) => stale_host == host || detail.progress.phase == MigrationPhase::Confirming,
        None => detail.progress.target == host,
    });
    remaining.extend(others.map(|(migration, detail)| {
        let (state, message) = progress_of(state, migration);
        drain_item(detail.progress.subject.clone(), state, message)
    }));
    remaining.extend(state.services_held_by(host).map(|service| {
        let (state, message) = match state.can_hand_over(service) {
            true if service.service_hosts().len() == 1 => {
                (DrainItemState::Waiting, message!("nat.drain-moves", "moves to another host"))
            }
            true => (DrainItemState::Waiting, message!("balancer.drain-moves", "moves to its standby")),
            false => (
                DrainItemState::Blocked,
                message!("balancer.drain-blocked", "no other host can receive its traffic"),
            ),
        };
        drain_item(service.urn.to_string(), state, message)
    }));
    Some(DrainStatus {
        since: drain.since,
        fallback: drain.fallback,
        settled: remaining
            .iter()
            .all(|item| matches!(item.state, DrainItemState::Blocked | DrainItemState::Stopped)),
        // A reboot would also harm a guest that is off for a cold migration, or that may arrive at any moment.
        running: state.on_host(host).chain(state.incoming_to(host)).filter(|object| is_on(object)).count()
            as u64,
        remaining,
    })
}

/// Returns whether a migration is overdue, and only its hosts or an operator can end it.
fn is_stuck(state: &State, migration: &Object) -> bool {
    overdue(state, migration).is_some() && state.migration_step(migration).is_none()
}

fn progress_of(state: &State, migration: &Object) -> (DrainItemState, Message) {
    let name = migration.urn.name();
    let queued = migration.migration().filter(|detail| detail.progress.phase == MigrationPhase::Queued);
    match queued.and_then(|detail| state.transfer_blocker(detail)) {
        _ if is_stuck(state, migration) => (
            DrainItemState::Blocked,
            message!(
                "drain.migration-overdue",
                "its migration is overdue; for the cause: rempart migration explain {name}"
            ),
        ),
        Some(blocker) => (
            DrainItemState::Waiting,
            message!("drain.migration-waits", "migration {name} waits for {}", blocker.describe(state)),
        ),
        None => (DrainItemState::Migrating, format!("migration {name}").into()),
    }
}

/// Returns the setbacks of the migrations that have left a host, or tried to, since its drain was last requested.
pub(crate) fn drain_events(state: &State, host: &str) -> Vec<DrainEvent> {
    let Some(drain) = state.host_detail(host).and_then(|host| host.drain.as_deref()) else {
        return Vec::new();
    };
    let mut own: Vec<_> = state
        .all_migrations()
        .filter(|(_, MigrationDetail { progress, .. })| {
            progress.source == host
                && (progress.phase != MigrationPhase::Finished || progress.since >= drain.since)
        })
        .collect();
    own.sort_by_key(|(migration, _)| migration.created_at);
    own.into_iter().flat_map(|(migration, detail)| events_of(state, migration, detail)).collect()
}

fn events_of(state: &State, migration: &Object, detail: &MigrationDetail) -> Vec<DrainEvent> {
    let progress = &detail.progress;
    let fallback =
        migration.annotations.get(FALLBACK_REASON).filter(|_| detail.guest >= Some(GuestImpact::ShutDown));
    let failure = progress.failure.as_ref().filter(|_| progress.outcome == Some(MigrationOutcome::Failed));
    // An outage that began after a successful migration is not the drain's doing.
    let is_to_blame =
        detail.guest == Some(GuestImpact::LeftOff) || progress.phase != MigrationPhase::Finished;
    let outage = match state.guest_outage(detail) {
        Some(GuestOutage::Failed(why)) if is_to_blame => Some(why),
        _ => None,
    };
    let events = [
        (DrainEventKind::ColdFallback, fallback.cloned()),
        (DrainEventKind::MigrationFailed, failure.cloned()),
        (DrainEventKind::GuestLeftOff, outage),
    ];
    let event = |(kind, message): (DrainEventKind, Option<String>)| {
        Some(DrainEvent {
            resource: progress.subject.clone(),
            migration: migration.urn.name().to_owned(),
            kind,
            message: message?,
        })
    };
    events.into_iter().filter_map(event).collect()
}
