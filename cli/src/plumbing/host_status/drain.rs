//! Describes a drain, its setbacks and the resources that are left on its host.

use rempart_api::migration::{DrainEvent, DrainEventKind, DrainItem, DrainItemState, DrainStatus};
use rempart_api::{Kind, ResourceView, Urn};

use crate::plumbing::untrusted::sanitise;
use crate::plumbing::wording::with_full_names;

/// Returns the drain of a resource, if it is a host that has one.
pub(crate) fn of(view: &ResourceView) -> Option<DrainStatus> {
    serde_json::from_value(view.status.as_ref()?.get("drain")?.clone()).ok()
}

/// Returns the setbacks of a host's drain.
pub(crate) fn events(view: &ResourceView) -> Vec<DrainEvent> {
    let events = view.status.as_ref().and_then(|status| status.get("drainEvents"));
    events.and_then(|events| serde_json::from_value(events.clone()).ok()).unwrap_or_default()
}

/// Returns the state of a drain in one word.
pub(crate) fn summary(drain: &DrainStatus) -> &'static str {
    match (drain.settled, drain.running) {
        (false, _) => "draining",
        (true, 0) if !holds_service(drain) => "drained",
        (true, _) => "blocked",
    }
}

pub(crate) fn holds_service(drain: &DrainStatus) -> bool {
    drain.remaining.iter().any(|item| {
        item.resource
            .parse()
            .is_ok_and(|urn: Urn| matches!(urn.kind(), Kind::LoadBalancer | Kind::NatGateway))
    })
}

fn state_name(state: DrainItemState) -> &'static str {
    match state {
        DrainItemState::Migrating => "migrating",
        DrainItemState::Waiting => "waiting",
        DrainItemState::Blocked => "blocked",
        DrainItemState::Stopped => "stopped",
        DrainItemState::Unknown => "unknown",
    }
}

/// Counts a drain's resources by state: `2 migrating, 5 waiting`. While nothing moves, adds the reason of the first that waits.
pub(crate) fn progress(drain: &DrainStatus) -> String {
    use DrainItemState::{Blocked, Migrating, Stopped, Waiting};
    let count = |state| {
        let count = drain.remaining.iter().filter(|item| item.state == state).count();
        (count > 0).then(|| format!("{count} {}", state_name(state)))
    };
    let counts =
        [Migrating, Waiting, Blocked, Stopped].into_iter().filter_map(count).collect::<Vec<_>>().join(", ");
    match drain.remaining.iter().find(|item| item.state == Waiting).filter(|_| count(Migrating).is_none()) {
        Some(waiting) => format!("{counts} ({})", describe(waiting)),
        None => counts,
    }
}

/// Formats a resource that is left on a host, with the reason.
pub(crate) fn describe(item: &DrainItem) -> String {
    let state = state_name(item.state);
    sanitise(&with_full_names(&format!("{} is {state}: {}", item.resource, item.message)))
}

/// Formats a setback of a drain.
pub(crate) fn describe_event(DrainEvent { resource, migration, kind, message }: &DrainEvent) -> String {
    sanitise(&with_full_names(&match kind {
        DrainEventKind::ColdFallback => format!("{resource} was shut down for a cold migration: {message}"),
        DrainEventKind::MigrationFailed => format!("Migration {migration} of {resource} failed: {message}"),
        DrainEventKind::GuestLeftOff => format!("{resource} is off after migration {migration}: {message}"),
        DrainEventKind::Unknown => format!("{resource}: {message}"),
    }))
}

#[cfg(test)]
mod tests {
    use rempart_api::Timestamp;
    use rempart_api::migration::DrainFallback;

    use super::*;

    #[test]
    fn drain_is_summarised_and_its_resources_are_named() {
        let item = |state| DrainItem {
            resource: Urn::in_workspace(Kind::Instance, "acme", "shop", "web").to_string(),
            state,
            message: "there is no\u{1b} other host".to_owned(),
            message_id: None,
        };
        let mut drain = DrainStatus {
            since: Timestamp::from_unix_ms(0),
            fallback: DrainFallback::None,
            settled: false,
            running: 3,
            remaining: [DrainItemState::Blocked, DrainItemState::Migrating, DrainItemState::Blocked]
                .map(item)
                .into(),
        };
        assert_eq!((summary(&drain), &*progress(&drain)), ("draining", "1 migrating, 2 blocked"));
        assert_eq!(
            describe(&drain.remaining[0]),
            "instance \"web\" in acme/shop is blocked: there is no\u{fffd} other host"
        );
        drain.settled = true;
        assert_eq!(summary(&drain), "blocked");
        drain.running = 0;
        assert_eq!(summary(&drain), "drained");
    }
}
