//! Findings about the hosts' own networks, and about tenants' routes.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::fleet_network::{CheckFailure, TunnelChange};
use rempart_api::installation::{Finding, Urgency};
use rempart_model::message;

use super::{FindingInputs, add_finding, names};

/// Maximum number of routes that are listed one by one.
const MAX_ROUTES_LISTED: usize = 50;

/// The time after which a step of the tunnels' encryption is reported.
const SLOW_STEP_MS: i64 = 120_000;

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
    report_tunnels(facts, findings);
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

/// Returns each fault with the hosts that have it, and the peers at the other end.
fn by_fault<'a>(
    failures: impl Iterator<Item = (&'a String, &'a Vec<CheckFailure>)>,
) -> BTreeMap<&'a str, (Vec<String>, BTreeSet<String>)> {
    let mut faults: BTreeMap<&str, (Vec<String>, BTreeSet<String>)> = BTreeMap::new();
    for (host, failures) in failures {
        for failure in failures {
            let (hosts, peers) = faults.entry(&failure.message).or_default();
            hosts.push(host.clone());
            peers.extend(failure.peers.iter().cloned());
        }
    }
    faults
}

fn report_tunnels(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    let tunnels = &facts.network.tunnels;
    // While a change is only being probed, guests still use the paths from before it.
    let urgency = if tunnels.change.is_some() { Urgency::Soon } else { Urgency::Now };
    for (fault, (hosts, peers)) in by_fault(tunnels.failures.iter()) {
        let message = match Vec::from_iter(peers).as_slice() {
            [] => message!("health.tunnels-failed", "The tunnels cannot be encrypted on {}.", names(&hosts)),
            peers => {
                message!(
                    "health.tunnel-paths",
                    "The probes of the tunnels fail from {} to {}.",
                    names(&hosts),
                    names(peers)
                )
            }
        };
        add_finding(findings, urgency, "tunnel-encryption", message, fault);
    }
    let is_slow = tunnels.since.is_some_and(|since| facts.now.unix_ms() - since.unix_ms() > SLOW_STEP_MS);
    if tunnels.waits_for.is_empty() || !is_slow {
        return;
    }
    let hosts = names(&tunnels.waits_for);
    let (urgency, message) = match tunnels.change {
        Some(TunnelChange::Encrypting) => (
            Urgency::Soon,
            message!(
                "health.tunnels-clear",
                "Guests' packets cross the network in clear text until these hosts are ready: {hosts}."
            ),
        ),
        _ => (
            Urgency::Note,
            message!("health.tunnels-waiting", "A change of the tunnels' encryption waits for {hosts}."),
        ),
    };
    let next = message!(
        "health.tunnels-waiting-fix",
        "Upgrade or start their agents, or remove the hosts that are gone"
    );
    add_finding(findings, urgency, "tunnel-encryption", message, next);
}

fn report_failed_checks(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    for (fault, (hosts, peers)) in
        by_fault(facts.network.hosts.iter().map(|host| (&host.name, &host.failures)))
    {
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
