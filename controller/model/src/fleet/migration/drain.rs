//! Drains: the next action for each resource on a host that is to be emptied.
//!
//! A drain stores no progress. It is derived from the host's resources and the migrations since the request, so a new leader and a
//! repeated request continue it alike.

use rempart_api::migration::{
    DrainFallback, DrainItemState, MigrationCause, MigrationOutcome, MigrationSpec,
};
use rempart_api::{Kind, Phase, Timestamp};

use super::obstacle::MoveObstacle;
use super::plan::moves_live;
use super::waits::STALL_LIMIT_SECONDS;
use super::{MigrationPlan, awaited_change};
use crate::core::message::Message;
use crate::core::object::instance::is_on;
use crate::core::object::{Detail, DrainDetail, GuestImpact, MigrationDetail, Object};
use crate::core::state::State;
use crate::core::transition::overdue;
use crate::core::version::ClusterVersion;

/// Failed attempts after which a drain gives up on live migration, and likewise on cold migration.
const MAX_ATTEMPTS: usize = 3;

/// How long a host's outage defers the shutdown fallback: a restarting agent or libvirt is no reason to stop guests.
pub(super) const OUTAGE_GRACE_MINUTES: i64 = 5;

/// The next action of a drain for one resource.
#[derive(Debug)]
pub(crate) enum DrainAction<'a> {
    Migrate {
        spec: MigrationSpec,
        target: String,
        /// The reason why a running guest cannot be migrated live.
        fallback_reason: Option<Message>,
    },
    /// Wait for this migration of it.
    Follow(&'a Object),
    /// Shut it down, because it cannot move for this reason.
    ShutDown(Message),
    None(DrainItemState, Message),
}

/// Returns the instances and the unattached volumes of a host.
pub(crate) fn subjects<'a>(state: &'a State, host: &'a str) -> impl Iterator<Item = &'a Object> {
    let is_attached_here = move |volume: &Object| {
        let mut users = state.referrers(&volume.urn).filter(|user| user.urn.kind() == Kind::Instance);
        users.any(|user| user.is_on_host(host))
    };
    state.on_host(host).map(|object| &**object).filter(move |object| !is_attached_here(object))
}

pub(crate) fn next_action<'a>(state: &'a State, drain: &DrainDetail, subject: &Object) -> DrainAction<'a> {
    let waiting = |message: Message| DrainAction::None(DrainItemState::Waiting, message);
    if let Some(migration) = subject.incoming().and_then(|incoming| state.by_uid(incoming.migration)) {
        return DrainAction::Follow(migration);
    }
    let is_stopped = matches!(&subject.detail, Detail::Instance(instance) if drain.stopped.get(&subject.uid) == Some(&instance.power.generation));
    if is_stopped && !is_on(subject) {
        let restart = restart_condition(state, subject);
        let message = drain
            .reasons
            .get(&subject.uid)
            .map(|why| message!("drain.stopped-because", "{restart}; it could not move: {why}"));
        return DrainAction::None(DrainItemState::Stopped, message.unwrap_or(restart));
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
    if is_in_transition && is_reachable && !is_failing && !is_stuck && overdue(state, subject).is_none() {
        return match state.held_volume(subject) {
            Some(volume) => waiting(message!(
                "drain.releasing-volume",
                "its guest has two minutes to release the detached volume {volume}"
            )),
            None => waiting(message!("drain.changing", "a change is in progress")),
        };
    }
    if state.is_finishing_migration(subject.uid) {
        return waiting(message!("drain.finishing", "its last migration is finishing"));
    }
    let mut attempts = state.attempts(subject.uid);
    attempts.retain(|(migration, _)| migration.created_at >= drain.since);
    // An operator who cancels a migration does not ask for the fallback.
    let cancelled =
        attempts.iter().find(|(_, detail)| detail.progress.outcome == Some(MigrationOutcome::Cancelled));
    if let Some((migration, _)) = cancelled {
        let why = message!("drain.cancelled", "migration {} was cancelled", migration.urn.name());
        return DrainAction::None(DrainItemState::Blocked, why);
    }
    let failed =
        attempts.into_iter().filter(|(_, detail)| detail.progress.outcome == Some(MigrationOutcome::Failed));
    let failed: Vec<_> = failed.map(|(migration, detail)| (migration.urn.name(), detail)).collect();
    let can_stop = is_reachable && matches!(&subject.detail, Detail::Instance(instance) if instance.power.on);
    let action = next_attempt(state, subject, &failed, None).or_else(|why| match drain.fallback {
        DrainFallback::Cold if can_stop => next_attempt(state, subject, &failed, Some(why.message())),
        DrainFallback::Shutdown if can_stop => Ok(DrainAction::ShutDown(why.message())),
        _ => Err(why),
    });
    action.unwrap_or_else(|why| DrainAction::None(DrainItemState::Blocked, why.message()))
}

/// Plans a migration after the `failed` ones, which are listed by name, newest first. With a `fallback_reason`, it is cold.
fn next_attempt(
    state: &State,
    subject: &Object,
    failed: &[(&str, &MigrationDetail)],
    fallback_reason: Option<Message>,
) -> Result<DrainAction<'static>, MoveObstacle> {
    let cold = fallback_reason.is_some();
    let reason = |detail: &MigrationDetail| detail.progress.failure.clone().unwrap_or_default();
    let alike: Vec<_> =
        failed.iter().filter(|(_, detail)| detail.progress.live == moves_live(subject, cold)).collect();
    if let Some((name, last)) = alike.first().filter(|_| alike.len() >= MAX_ATTEMPTS) {
        return Err(MoveObstacle::TooManyFailures(MAX_ATTEMPTS, (*name).to_owned(), reason(last)));
    }
    if let Some((name, attempt)) =
        failed.iter().find(|(_, detail)| cold && detail.guest >= Some(GuestImpact::ShutDown))
    {
        return Err(MoveObstacle::ColdAttemptFailed((*name).to_owned(), reason(attempt)));
    }
    let spec = MigrationSpec { resource: subject.urn.to_string(), cold, ..MigrationSpec::default() };
    let plan = MigrationPlan::of(state, subject, &spec, MigrationCause::Drain)?;
    let targets: Vec<&str> = failed.iter().map(|(_, detail)| detail.progress.target.as_str()).collect();
    let target = plan.choose_avoiding(&targets)?;
    if cold && !state.runs_preflight(plan.source) && state.core.version >= ClusterVersion::WITH_SAFE_DRAINS {
        // An agent of 0.3.0 proves nothing in advance, so the drain must not proceed where it has a reason for doubt.
        let has_sent_nothing = |(_, detail): &(&str, &MigrationDetail)| {
            detail.progress.target == target && detail.progress.total_bytes == 0
        };
        if has_customer_key(state, subject) || failed.iter().any(has_sent_nothing) {
            return Err(MoveObstacle::NoPreflight(plan.source.to_owned()));
        }
    }
    Ok(DrainAction::Migrate { spec, target, fallback_reason })
}

fn has_customer_key(state: &State, instance: &Object) -> bool {
    let mut volumes = state.volumes_moving_with(instance).into_iter();
    volumes.any(|volume| matches!(&volume.detail, Detail::Volume(volume) if volume.customer_key.is_some()))
}

/// Says when a guest that the drain shuts down runs again. A host loses its tenants' keys when it reboots.
pub(crate) fn restart_condition(state: &State, instance: &Object) -> Message {
    match has_customer_key(state, instance) {
        true => message!(
            "drain.stopped-until-unlocked",
            "starts again when the host is uncordoned and its tenant has unlocked its volumes"
        ),
        false => message!("drain.stopped", "starts again when the host is uncordoned"),
    }
}

/// Returns whether the causes that keep an instance from moving have lasted long enough to shut its guest down.
pub(super) fn may_shut_down(state: &State, instance: &Object, now: Timestamp) -> bool {
    let has_lasted = |since: Timestamp, seconds: i64| now.unix_ms() >= since.unix_ms() + seconds * 1000;
    let members = state.volumes_moving_with(instance).into_iter().chain([instance]);
    let mut failures = members.filter_map(|member| member.work()?.observed().failing_since);
    failures.all(|since| has_lasted(since, STALL_LIMIT_SECONDS.into()))
        && latest_outage(state).is_none_or(|(since, _)| has_lasted(since, OUTAGE_GRACE_MINUTES * 60))
}

/// Returns the migrations that keep a host's drain from creating another; `None` if it may.
pub(super) fn migrations_at_limit<'a>(state: &'a State, host: &'a str) -> Option<Vec<&'a Object>> {
    let undecided = state.migrations_of(host).filter(|(_, detail)| detail.progress.outcome.is_none());
    let undecided: Vec<&Object> = undecided.map(|(migration, _)| &**migration).collect();
    (undecided.len() >= state.migration_support(host)?.max_parallel as usize).then_some(undecided)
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
        !matches!(next_action(state, drain, subject), DrainAction::Migrate { .. } | DrainAction::Follow(_))
    })
}
