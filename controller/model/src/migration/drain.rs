//! Drains: the next action for each resource on a host that is to be emptied.
//!
//! A drain stores no progress. It is derived from the host's resources and the migrations since the request, so a new leader and a
//! repeated request continue it alike.

use rempart_api::compute::PowerState;
use rempart_api::migration::{
    DrainFallback, DrainItem, DrainItemState, DrainStatus, MigrationCause, MigrationOutcome, MigrationSpec,
};
use rempart_api::{Kind, Phase, Timestamp};

use super::{MigrationPlan, awaited_change};
use crate::explain::is_on;
use crate::object::{Detail, DrainDetail, Object};
use crate::state::State;

/// Failed attempts after which a drain gives up on live migration, and likewise on cold migration.
const MAX_ATTEMPTS: usize = 3;

/// How long a host's outage defers the shutdown fallback: a restarting agent or libvirt is no reason to stop guests.
pub(super) const OUTAGE_GRACE_MINUTES: i64 = 5;

/// The next action of a drain for one resource.
#[derive(Debug)]
pub(super) enum DrainAction {
    /// Migrate it to this host.
    Migrate(MigrationSpec, String),
    ShutDown,
    None(DrainItemState, String),
}

/// Returns the instances and the unattached volumes of a host.
pub(crate) fn subjects<'a>(state: &'a State, host: &'a str) -> impl Iterator<Item = &'a Object> {
    let is_attached_here = move |volume: &Object| {
        let mut users = state.referrers(&volume.urn).filter(|user| user.urn.kind() == Kind::Instance);
        users.any(|user| user.placement().is_some_and(|placement| *placement.host == *host))
    };
    state.on_host(host).map(|object| &**object).filter(move |object| !is_attached_here(object))
}

pub(super) fn next_action(state: &State, drain: &DrainDetail, subject: &Object) -> DrainAction {
    let waiting = |message: &str| DrainAction::None(DrainItemState::Waiting, message.to_owned());
    if let Some(migration) = subject.incoming().and_then(|incoming| state.by_uid(incoming.migration)) {
        return DrainAction::None(DrainItemState::Migrating, format!("migration {}", migration.urn.name()));
    }
    let is_stopped = matches!(&subject.detail, Detail::Instance(instance) if drain.stopped.get(&subject.uid) == Some(&instance.power.generation));
    if is_stopped && !is_on(subject) {
        return DrainAction::None(
            DrainItemState::Stopped,
            "starts again when the host is uncordoned".to_owned(),
        );
    }
    let is_failing = subject.work().is_some_and(|work| work.observed().obstacle().is_some());
    let is_reachable =
        subject.placement().and_then(|at| state.host_detail(&at.host)).is_some_and(|host| host.reachable);
    let is_in_transition =
        matches!(subject.status.state, Phase::Creating | Phase::Updating | Phase::Deleting);
    // An attachment or resize that no host can take stays in progress until its deadline, hours later.
    let is_stuck = awaited_change(subject).is_some_and(|(spec, cause)| {
        let is_moving = spec.resource.parse().is_ok_and(|uid| state.is_in_unfinished_migration(uid));
        !is_moving && !MigrationPlan::new(state, &spec, cause).is_ok_and(|plan| plan.choose().is_ok())
    });
    if is_in_transition
        && is_reachable
        && !is_failing
        && !is_stuck
        && crate::overdue(state, subject).is_none()
    {
        return waiting("a change is in progress");
    }
    let mut attempts = state.attempts(subject.uid);
    if attempts.iter().any(|(migration, detail)| {
        migration.status.state == Phase::Creating
            && crate::overdue(state, migration).is_none()
            && detail.loser().and_then(|host| state.host_detail(host)).is_some_and(|host| host.reachable)
    }) {
        return waiting("its last migration is finishing");
    }
    attempts.retain(|(migration, _)| migration.created_at >= drain.since);
    // An operator who cancels a migration does not ask for the fallback.
    let cancelled =
        attempts.iter().find(|(_, detail)| detail.progress.outcome == Some(MigrationOutcome::Cancelled));
    if let Some((migration, _)) = cancelled {
        let why = format!("migration {} was cancelled", migration.urn.name());
        return DrainAction::None(DrainItemState::Blocked, why);
    }
    let attempt = |cold: bool| {
        let spec = MigrationSpec { resource: subject.urn.to_string(), cold, ..MigrationSpec::default() };
        let mut failures = 0;
        for (migration, detail) in
            attempts.iter().filter(|(_, detail)| detail.progress.live == (is_on(subject) && !cold))
        {
            let name = migration.urn.name();
            failures += usize::from(detail.progress.outcome == Some(MigrationOutcome::Failed));
            if failures == MAX_ATTEMPTS {
                let reason = detail.progress.failure.as_deref().unwrap_or_default();
                return Err(format!("{MAX_ATTEMPTS} migrations failed ({name}: {reason})"));
            }
        }
        let target = MigrationPlan::of(state, subject, &spec, MigrationCause::Drain)?.choose()?;
        Ok(DrainAction::Migrate(spec, target))
    };
    let can_stop = is_reachable && matches!(&subject.detail, Detail::Instance(instance) if instance.power.on);
    let action = attempt(false).or_else(|why| match drain.fallback {
        DrainFallback::Cold if can_stop => attempt(true),
        DrainFallback::Shutdown if can_stop => Ok(DrainAction::ShutDown),
        _ => Err(why),
    });
    action.unwrap_or_else(|why| DrainAction::None(DrainItemState::Blocked, why))
}

/// Returns the host that most recently lost its agent or libvirt and is still without it, and since when.
pub(super) fn latest_outage(state: &State) -> Option<(Timestamp, &str)> {
    let outages = state.of_kind(Kind::Host).filter_map(|host| {
        let since = match &host.detail {
            Detail::Host(detail) if !detail.reachable => detail.since,
            Detail::Host(detail) if !detail.report.hypervisor.available => {
                detail.reported_at.max(detail.since)
            }
            _ => None,
        };
        Some((since?, host.urn.name()))
    });
    outages.max()
}

/// Returns whether a resource is on a drained host, and not about to leave it. The operator may reboot that host at any moment.
pub(crate) fn is_left_by_drain(state: &State, subject: &Object) -> bool {
    let drain = subject.placement().and_then(|at| state.host_detail(&at.host)?.drain.as_deref());
    drain.is_some_and(|drain| {
        !matches!(
            next_action(state, drain, subject),
            DrainAction::Migrate(..) | DrainAction::None(DrainItemState::Migrating, _)
        )
    })
}

/// Returns the progress of a host's drain; `None` unless it is being drained.
pub fn drain_status(state: &State, host: &str) -> Option<DrainStatus> {
    let drain = state.host_detail(host)?.drain.as_deref()?;
    let shutdown = match latest_outage(state) {
        Some((_, host)) => {
            format!("will be shut down once {host} has been unavailable for {OUTAGE_GRACE_MINUTES} minutes")
        }
        None => "will be shut down".to_owned(),
    };
    let item = |subject: &Object| {
        let (state, message) = match next_action(state, drain, subject) {
            DrainAction::Migrate(_, target) => (DrainItemState::Waiting, format!("can move to {target}")),
            DrainAction::ShutDown => (DrainItemState::Waiting, shutdown.clone()),
            DrainAction::None(state, message) => (state, message),
        };
        DrainItem { resource: subject.urn.to_string(), state, message }
    };
    let mut remaining: Vec<DrainItem> = subjects(state, host).map(item).collect();
    // Migrations to this host, and those whose copy it still has.
    let others = state.migrations_of(host).filter(|(_, detail)| match detail.loser() {
        Some(loser) => {
            loser == host || detail.progress.phase == rempart_api::migration::MigrationPhase::Confirming
        }
        None => detail.progress.target == host,
    });
    remaining.extend(others.map(|(migration, detail)| DrainItem {
        resource: detail.progress.subject.clone(),
        state: DrainItemState::Migrating,
        message: format!("migration {}", migration.urn.name()),
    }));
    let is_running = |object: &&std::sync::Arc<Object>| matches!(&object.detail, Detail::Instance(instance) if instance.power.on || instance.power_state == PowerState::On);
    Some(DrainStatus {
        since: drain.since,
        fallback: drain.fallback,
        settled: remaining
            .iter()
            .all(|item| matches!(item.state, DrainItemState::Blocked | DrainItemState::Stopped)),
        running: state.on_host(host).filter(is_running).count() as u64,
        remaining,
    })
}
