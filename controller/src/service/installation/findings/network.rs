//! Findings about the hosts' own networks, and about tenants' routes.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::installation::{Finding, Urgency};
use rempart_model::message;

use super::{FindingInputs, add_finding, names};

/// Maximum number of routes that are listed one by one.
const MAX_ROUTES_LISTED: usize = 50;

/// Reports each obstacle on the hosts' uplinks once, with all the hosts that have it, then failed checks and pinned instances.
pub(super) fn check(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    let mut affected: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for host in &facts.network.hosts {
        host.problems.iter().for_each(|problem| affected.entry(problem).or_default().push(host.name.clone()));
    }
    for (problem, hosts) in affected {
        let message = message!(
            "health.no-internet-access",
            "Guests may have no internet access on these hosts: {}.",
            names(&hosts)
        );
        add_finding(findings, Urgency::Soon, "no-internet-access", message, problem);
    }
    for (name, explanation) in facts.provider_problems {
        let message =
            message!("health.provider-network", "Provider network {name} is not available on all its hosts.");
        add_finding(findings, Urgency::Soon, "provider-network-unavailable", message, explanation);
    }
    report_failed_checks(facts, findings);
    report_pending_routes(facts, findings);
    let pinned: Vec<_> = facts
        .network
        .hosts
        .iter()
        .filter(|host| host.pinned_instances > 0)
        .map(|host| host.name.clone())
        .collect();
    if !pinned.is_empty() {
        let message = message!(
            "health.pinned-instances",
            "Instances with routed public addresses cannot fail over from these hosts: {}.",
            names(&pinned)
        );
        add_finding(
            findings,
            Urgency::Note,
            "pinned-instances",
            message,
            message!(
                "health.pinned-instances-fix",
                "If such a host fails, route its blocks to another host, or have the addresses detached."
            ),
        );
    }
}

fn report_failed_checks(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    let mut failed: BTreeMap<&str, (Vec<String>, BTreeSet<String>)> = BTreeMap::new();
    for host in &facts.network.hosts {
        for failure in &host.failures {
            let (hosts, peers) = failed.entry(&failure.message).or_default();
            hosts.push(host.name.clone());
            peers.extend(failure.peers.iter().cloned());
        }
    }
    for (fault, (hosts, peers)) in failed {
        let message = match Vec::from_iter(peers).as_slice() {
            [] => message!("health.check-failed", "The last network check failed on {}.", names(&hosts)),
            peers => {
                message!(
                    "health.check-paths",
                    "The last network check failed on paths from {} to {}.",
                    names(&hosts),
                    names(peers)
                )
            }
        };
        add_finding(
            findings,
            Urgency::Soon,
            "network-check-failed",
            message,
            message!("health.check-fix", "{fault} Then run: rempart host check"),
        );
    }
}

/// Reports the routes that drop their packets. They are only notes: a tenant who stops a VPN must not fail the operator's monitoring.
fn report_pending_routes(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    let next = message!(
        "health.pending-route-fix",
        "Have its tenant start or create the target, or remove the route"
    );
    let mut routes = facts
        .pending_routes
        .iter()
        .flat_map(|(table, routes)| routes.iter().map(move |route| (table, route)));
    for (table, (destination, why)) in routes.by_ref().take(MAX_ROUTES_LISTED) {
        let message = message!(
            "health.pending-route",
            "The route to {destination} in {table} drops its packets, because {why}."
        );
        add_finding(findings, Urgency::Note, "pending-routes", message, &next);
    }
    if let more @ 1.. = routes.count() {
        let message =
            message!("health.pending-routes-more", "Further routes that drop their packets: {more}.");
        add_finding(
            findings,
            Urgency::Note,
            "pending-routes",
            message,
            message!("health.pending-routes-more-fix", "Tenants see theirs with rempart network routes"),
        );
    }
}
