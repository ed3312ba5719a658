//! Findings about the hosts' own networks, and about tenants' routes.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::installation::{Finding, Urgency};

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
        let message = format!("Guests may have no internet access on these hosts: {}.", names(&hosts));
        add_finding(findings, Urgency::Soon, "no-internet-access", message, problem);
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
        let message = format!(
            "Instances with routed public addresses cannot fail over from these hosts: {}.",
            names(&pinned)
        );
        add_finding(
            findings,
            Urgency::Note,
            "pinned-instances",
            message,
            "If such a host fails, route its blocks to another host, or have the addresses detached.",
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
            [] => format!("The last network check failed on {}.", names(&hosts)),
            peers => {
                format!("The last network check failed on paths from {} to {}.", names(&hosts), names(peers))
            }
        };
        add_finding(
            findings,
            Urgency::Soon,
            "network-check-failed",
            message,
            format!("{fault} Then run: rempart host check"),
        );
    }
}

/// Reports the routes that drop their packets. They are only notes: a tenant who stops a VPN must not fail the operator's monitoring.
fn report_pending_routes(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    let next = "Have its tenant start or create the target, or remove the route";
    let mut routes = facts
        .pending_routes
        .iter()
        .flat_map(|(table, routes)| routes.iter().map(move |route| (table, route)));
    for (table, (destination, why)) in routes.by_ref().take(MAX_ROUTES_LISTED) {
        let message = format!("The route to {destination} in {table} drops its packets, because {why}.");
        add_finding(findings, Urgency::Note, "pending-routes", message, next);
    }
    if let more @ 1.. = routes.count() {
        let message = format!("Further routes that drop their packets: {more}.");
        add_finding(
            findings,
            Urgency::Note,
            "pending-routes",
            message,
            "Tenants see theirs with rempart network routes",
        );
    }
}
