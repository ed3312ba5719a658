//! Findings about host drains and migrations.

use rempart_api::installation::{Finding, OverdueResource, Urgency};
use rempart_api::migration::{DrainItemState, DrainStatus};
use rempart_api::{Kind, Urn};
use rempart_model::message;

use super::{FindingInputs, add_finding, age, names};

/// Reports every drain. One is blocked if it has settled while guests still run, so that the host cannot be rebooted.
pub(super) fn check_drains(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    for (host, _, status) in facts.hosts {
        let Some(drain) = &status.drain else { continue };
        let DrainStatus { running, settled, .. } = drain;
        if !settled {
            let (age, left) = (age(drain.since, facts.now), drain.remaining.len());
            let message = message!(
                "health.draining",
                "Host {host} has been draining for {age}. Resources left: {left}."
            );
            let next = message!("health.draining-fix", "Follow the progress with rempart migration list");
            add_finding(findings, Urgency::Note, "host-draining", message, next);
        } else if *running == 0 {
            let message = message!("health.drained", "Host {host} is drained and runs no guests.");
            let next = message!("health.drained-fix", "After its maintenance: rempart host uncordon {host}");
            add_finding(findings, Urgency::Note, "host-draining", message, next);
        } else {
            let blocked = drain.remaining.iter().filter(|item| item.state == DrainItemState::Blocked).count();
            let message = message!(
                "health.drain-blocked",
                "The drain of host {host} is blocked. Resources that cannot move: {blocked}. Running guests: {running}."
            );
            let next = message!("health.drain-blocked-fix", "For the reasons: rempart host show {host}");
            add_finding(findings, Urgency::Soon, "drain-blocked", message, next);
        }
    }
}

/// Reports the migrations that are past their deadline.
pub(super) fn check_deadlines(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    let stuck: Vec<String> = facts.overdue.iter().filter_map(migration_name).collect();
    if !stuck.is_empty() {
        let message =
            message!("health.migrations-stuck", "Migrations past their deadline: {}.", names(&stuck));
        let next =
            message!("health.migrations-stuck-fix", "Run rempart explain migration NAME for the cause");
        add_finding(findings, Urgency::Soon, "migration-stuck", message, next);
    }
}

/// Returns the name of an overdue migration; `None` for other kinds.
pub(super) fn migration_name(overdue: &OverdueResource) -> Option<String> {
    let urn: Urn = overdue.reference.parse().ok()?;
    (urn.kind() == Kind::Migration).then(|| urn.name().to_owned())
}
