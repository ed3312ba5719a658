//! Findings: problems that need an operator, each with a message and a next step.
//!
//! Each finding has a heading or anchor of the same name in docs/operating/symptoms.md; a test enforces that. Deliberately absent:
//! configurable thresholds. Findings cover only problems that every operator needs to know about; finer conditions are alerts on
//! metrics.

use std::collections::BTreeMap;

use rempart_api::Timestamp;
use rempart_api::cluster::{CertificateUse, Replica, ReplicaList, ReplicaReport, ReplicaRole};
use rempart_api::fleet::{HostState, PoolStatus};
use rempart_api::installation::{Finding, OverdueResource, Urgency, ZoneStatus};

use super::Host;

mod agents;
mod failover;
mod gpus;
mod migrations;
mod network;
mod storage_pools;

/// The inputs from which findings are computed.
pub(super) struct FindingInputs<'a> {
    pub(super) now: Timestamp,
    pub(super) list: &'a ReplicaList,
    pub(super) hosts: &'a [Host],
    pub(super) zones: &'a [ZoneStatus],
    pub(super) pools: &'a [PoolStatus],
    pub(super) network: &'a rempart_api::fleet_network::FleetNetwork,
    /// The result of `State::pending_routes`.
    pub(super) pending_routes: &'a [(&'a rempart_api::Urn, Vec<(&'a str, String)>)],
    /// The ability to absorb the loss of a host.
    pub(super) failover: &'a rempart_api::failover::FailoverCapacity,
    /// The hosts that the leader fails to fence, each with the reason.
    pub(super) fence_obstacles: &'a [(&'a str, &'a rempart_model::FenceObstacle)],
    /// The hosts whose agents lack some feature.
    pub(super) outdated_hosts: &'a [String],
    /// The features among those that instances use.
    pub(super) feature_gaps: &'a BTreeMap<rempart_model::AgentFeature, rempart_model::FeatureGap>,
    pub(super) overdue: &'a [OverdueResource],
    /// Instances that have waited for a host for longer than a moment.
    pub(super) waiting_long: usize,
    /// Volumes whose scheduled backup is overdue.
    pub(super) without_backup: usize,
}

/// Number of entries by which a healthy database may briefly lag.
const MAX_DATABASE_LAG: u64 = 1000;
/// Maximum number of hosts named in a message.
const MAX_HOSTS_LISTED: usize = 5;
const GIB: u64 = 1 << 30;
const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// Returns all findings, the most urgent first.
pub(super) fn collect(facts: &FindingInputs<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    check_cluster(facts, &mut findings);
    for replica in &facts.list.items {
        check_controller(facts, replica, &mut findings);
    }
    failover::check(facts, &mut findings);
    check_hosts(facts, &mut findings);
    agents::check(facts, &mut findings);
    storage_pools::check(facts, &mut findings);
    gpus::check(facts, &mut findings);
    network::check(facts, &mut findings);
    migrations::check_drains(facts, &mut findings);
    migrations::check_deadlines(facts, &mut findings);
    check_resources(facts, &mut findings);
    findings.sort_by_key(|finding| finding.urgency);
    findings
}

fn add_finding(
    findings: &mut Vec<Finding>,
    urgency: Urgency,
    symptom: &str,
    message: impl Into<String>,
    next: impl Into<String>,
) {
    findings.push(Finding {
        urgency,
        symptom: symptom.to_owned(),
        message: message.into(),
        next: next.into(),
    });
}

fn check_cluster(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    let list = facts.list;
    if let Some(warning) = &list.warning {
        let next =
            "Start the controllers that are down; check each with: systemctl status rempart-controller";
        add_finding(findings, Urgency::Now, "no-leader", warning, next);
    }
    if let Some(restored) = list.restored.as_ref().filter(|restored| restored.opened_at.is_none()) {
        let awaited = names(&restored.waits_for);
        let message = format!(
            "The cluster was restored from a backup and is read-only until these hosts have reported: {awaited}"
        );
        let next =
            "Start their agents. For hosts that will not come back: rempart cluster resume --without HOST";
        add_finding(findings, Urgency::Now, "restored", message, next);
    }
    if states_differ(&list.items) {
        let message = "The controllers have different states: one of them is corrupt.";
        add_finding(
            findings,
            Urgency::Now,
            "states-differ",
            message,
            "Run rempart cluster status, then check their logs",
        );
    }
    let mut versions: Vec<&str> = reports(list).map(|own| own.version.as_str()).collect();
    versions.extend(facts.hosts.iter().map(|(.., host)| host.host.agent_version.as_str()));
    versions.retain(|version| !version.is_empty());
    versions.sort_unstable();
    versions.dedup();
    if versions.len() > 1 {
        let message = format!("Controllers and agents run different versions: {}.", versions.join(", "));
        let next = "Finish the upgrade: controllers first, one at a time, then agents";
        add_finding(findings, Urgency::Soon, "versions-differ", message, next);
    }
    if voters(list) < 3 {
        let message = "The cluster has fewer than three controllers: if one fails, no changes can be made.";
        add_finding(
            findings,
            Urgency::Note,
            "few-controllers",
            message,
            "Add controllers: rempart cluster add ID ADDRESS",
        );
    }
}

fn reports(list: &ReplicaList) -> impl Iterator<Item = &ReplicaReport> {
    list.items.iter().filter_map(|replica| replica.status.own.as_ref())
}

fn voters(list: &ReplicaList) -> usize {
    list.items.iter().filter(|replica| votes(replica)).count()
}

fn votes(replica: &Replica) -> bool {
    matches!(replica.status.role, ReplicaRole::Voter | ReplicaRole::Leader)
}

/// Returns whether the controllers' state digests differ at the newest index for which any has one.
fn states_differ(controllers: &[Replica]) -> bool {
    let recorded = || controllers.iter().filter_map(|one| one.status.own.as_ref()?.state_digest.as_ref());
    let last = recorded().map(|recorded| recorded.index).max();
    let mut digests =
        recorded().filter(|recorded| Some(recorded.index) == last).map(|recorded| &recorded.digest);
    digests.next().is_some_and(|first| digests.any(|other| other != first))
}

fn check_controller(facts: &FindingInputs<'_>, replica: &Replica, findings: &mut Vec<Finding>) {
    let (id, address, status) = (replica.id, &replica.spec.address, &replica.status);
    let replace = format!("rempart cluster replace {id} NEW-ID ADDRESS");
    let Some(own) = &status.own else {
        if votes(replica) {
            let last_seen = status.heard_at.map(|at| format!(", last seen {} ago", age(at, facts.now)));
            let spare = (voters(facts.list).saturating_sub(1)) / 2;
            let silent = facts.list.items.iter().filter(|one| votes(one) && one.status.own.is_none()).count();
            let rest = match spare.checked_sub(silent) {
                None => "No changes can be made until it is back.",
                Some(0) => {
                    "The cluster still has quorum, but if one more controller fails, no changes can be made."
                }
                Some(_) => "The cluster still has quorum.",
            };
            let message = format!(
                "Controller {id} ({address}) is unreachable{}. {rest}",
                last_seen.unwrap_or_default()
            );
            let next = format!(
                "On its server: systemctl status rempart-controller. If it is permanently lost: {replace}"
            );
            add_finding(findings, Urgency::Now, "controller-down", message, next);
        }
        return;
    };
    match (&status.waiting_for, votes(replica)) {
        (Some(why), true) => {
            let message = format!("Controller {id} ({address}) needs {why}.");
            add_finding(findings, Urgency::Now, "controller-lost-data", message, replace);
        }
        (Some(why), false) => {
            let message = format!("Controller {id} is waiting for {why}.");
            add_finding(
                findings,
                Urgency::Note,
                "controllers-change",
                message,
                "Follow the progress with rempart cluster status",
            );
        }
        (None, _) => {}
    }
    let queued = own.applied_index.unwrap_or(0).saturating_sub(own.flushed_index.unwrap_or(0));
    if queued >= MAX_DATABASE_LAG {
        let message = format!(
            "The database of controller {id} is {queued} entries behind. Writes will slow down, then stop."
        );
        let next = format!("Check the controller's disk and log on {address}");
        add_finding(findings, Urgency::Now, "database-behind", message, next);
    }
    let Some(server) = &own.machine else { return };
    let (free, size) = (server.disk_free_bytes, server.disk_size_bytes);
    let urgency = match () {
        () if free < (size / 20).min(5 * GIB) => Some(Urgency::Now),
        () if free < (size / 10).min(20 * GIB) => Some(Urgency::Soon),
        () => None,
    };
    if let Some(urgency) = urgency {
        let message = format!(
            "The disk of controller {id} is nearly full: {} MiB of {} MiB free. The controller stops when it is full.",
            free >> 20,
            size >> 20
        );
        let next = "Free up space or enlarge the disk; --audit-days limits the size of the audit trail";
        add_finding(findings, urgency, "controller-disk", message, next);
    }
    for certificate in &server.certificates {
        let left_ms = certificate.not_after.unix_ms() - facts.now.unix_ms();
        let lifetime_ms = certificate.not_after.unix_ms() - certificate.not_before.unix_ms();
        if left_ms > (lifetime_ms / 4).min(14 * DAY_MS) {
            continue;
        }
        let urgency = if left_ms < 2 * DAY_MS { Urgency::Now } else { Urgency::Soon };
        let expiry = format!("expires on {}", certificate.not_after);
        let (message, next) = match certificate.shown_to {
            CertificateUse::Api => (
                format!(
                    "The REST API certificate of controller {id} {expiry}. Clients will reject it after that."
                ),
                "Replace the files in --http-tls-cert and --http-tls-key, then restart the controller",
            ),
            CertificateUse::Machines => (
                format!("The certificate of controller {id} {expiry} and has not been renewed."),
                "Check the controller's log for the cause",
            ),
        };
        add_finding(findings, urgency, "certificate-ends", message, next);
    }
}

fn check_hosts(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    for (host, why) in reports(facts.list).flat_map(|own| &own.refused_hosts) {
        let message = format!("The agent of host {host} is refused when it connects: {why}.");
        add_finding(
            findings,
            Urgency::Now,
            "host-refused",
            message,
            "Correct the host's settings, then restart rempart-agent on it",
        );
    }
    let in_state = |state| move |host: &&Host| host.2.host_state == state && !failover::has_fence(&host.2);
    // A reachable host has had its problem since libvirt last responded, not since its agent connected.
    let since = |(name, _, host): &Host| {
        let start =
            if host.host_state == HostState::NoHypervisor { host.host.hypervisor.since } else { host.since };
        start.map_or_else(|| name.clone(), |start| format!("{name} for {}", age(start, facts.now)))
    };
    let of = |state| -> (Vec<String>, u64) {
        let these: Vec<&Host> = facts.hosts.iter().filter(in_state(state)).collect();
        (these.iter().map(|host| since(host)).collect(), these.iter().map(|host| host.2.instances).sum())
    };
    let (silent, guests) = of(HostState::Unreachable);
    if !silent.is_empty() {
        let message = format!(
            "Unreachable hosts: {}. Their instances ({guests}) are probably still running, but cannot be monitored or changed.",
            names(&silent)
        );
        let next = "On the host: systemctl status rempart-agent; then check its network. If it is powered off: rempart host fence NAME";
        add_finding(findings, Urgency::Now, "host-unreachable", message, next);
    }
    let (no_hypervisor, guests) = of(HostState::NoHypervisor);
    if !no_hypervisor.is_empty() {
        let message = format!(
            "libvirt is not responding on {}. The instances there ({guests}) cannot be changed.",
            names(&no_hypervisor)
        );
        add_finding(
            findings,
            Urgency::Now,
            "hypervisor-away",
            message,
            "On the host: systemctl status libvirtd",
        );
    }
    let (revoked, guests) = of(HostState::Revoked);
    if guests > 0 {
        let message = format!("Revoked hosts still have {guests} instances: {}.", names(&revoked));
        let next =
            "Rejoin the hosts. If one is dead: rempart host fence NAME, then rempart host recover NAME";
        add_finding(findings, Urgency::Soon, "host-revoked", message, next);
    }
    let is_full = |host: &&Host| host.2.host.disk.is_some_and(|disk| disk.is_nearly_full());
    let is_low = |host: &&Host| host.2.host.disk.is_some_and(|disk| disk.is_low()) && !is_full(host);
    let names_where = |these: &dyn Fn(&&Host) -> bool| -> Vec<String> {
        facts.hosts.iter().filter(these).map(|(name, ..)| name.clone()).collect()
    };
    let next = "Run rempart explain host NAME to see the disk usage";
    let full = names_where(&is_full);
    if !full.is_empty() {
        let message = format!(
            "Hosts whose disk is nearly full and accepts no new volumes: {}. Guests pause when the disk is full.",
            names(&full)
        );
        add_finding(findings, Urgency::Now, "host-disk", message, next);
    }
    let low = names_where(&is_low);
    if !low.is_empty() {
        add_finding(
            findings,
            Urgency::Soon,
            "host-disk",
            format!("Disk space is low on {}.", names(&low)),
            next,
        );
    }
    check_zones(facts, findings);
    let leftovers: usize = facts.hosts.iter().map(|(.., host)| host.host.leftovers.len()).sum();
    if leftovers > 0 {
        let message =
            format!("Hosts have {leftovers} orphaned objects, which may hold data that tenants still need.");
        add_finding(findings, Urgency::Note, "orphans", message, "rempart fleet orphans");
    }
}

fn check_zones(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    for zone in facts.zones {
        let name = &zone.zone;
        // A zone that was never equipped is no fault, as long as another one has hosts. Instances that wait for it have their own finding.
        if zone.hosts == 0 && facts.zones.iter().any(|other| other.hosts > 0) {
            let next = "Join a host to it, or remove the zone from the region";
            add_finding(
                findings,
                Urgency::Note,
                Finding::NO_CAPACITY,
                format!("Zone {name} has no hosts yet."),
                next,
            );
            continue;
        }
        if zone.ready == 0 {
            let message = format!("Zone {name} has no host that accepts instances.");
            let next = match zone.hosts {
                0 => "Create a token with rempart-controller token join, then join a host with it",
                _ => "Run rempart hosts for the cause; for a cordoned host: rempart host uncordon NAME",
            };
            add_finding(findings, Urgency::Now, Finding::NO_CAPACITY, message, next);
            continue;
        }
        let (allocated, allocatable) = (zone.allocated.memory_mib, zone.allocatable.memory_mib);
        if allocated.saturating_mul(10) >= allocatable.saturating_mul(9) {
            let message = format!("Zone {name} has allocated {allocated} of {allocatable} MiB of memory.");
            add_finding(
                findings,
                Urgency::Soon,
                Finding::NO_CAPACITY,
                message,
                "Add a host before new instances have to wait",
            );
        }
    }
}

fn check_resources(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    if facts.waiting_long > 0 {
        let message = format!("{} instances are waiting for a host.", facts.waiting_long);
        add_finding(
            findings,
            Urgency::Soon,
            "instances-wait",
            message,
            "Run rempart fleet instances --waiting for the cause",
        );
    }
    if facts.without_backup > 0 {
        let message =
            format!("{} volumes have a backup schedule but no recent backup.", facts.without_backup);
        let next = "Check that the backup target has free space and that the hosts can reach it; the agents' logs show the errors";
        add_finding(findings, Urgency::Soon, "backups-missing", message, next);
    }
    // Lost hosts and migrations are reported above; steps owned by a tenant are that tenant's concern.
    let already_reported = ["awaiting-host", "host-unreachable", "hypervisor-away", "host-revoked"];
    let ours =
        facts.overdue.iter().filter(|one| one.owner != "tenant" && !already_reported.contains(&&*one.step));
    let ours = ours.filter(|one| migrations::migration_name(one).is_none());
    let mut steps: BTreeMap<&str, Vec<&OverdueResource>> = BTreeMap::new();
    ours.for_each(|one| steps.entry(&one.step).or_default().push(one));
    for (step, overdue) in steps {
        let first = &overdue[0].reference;
        let message = match overdue.len() {
            1 => format!("{first} is past its deadline at step {step}."),
            more => {
                format!("{more} resources are past their deadline at step {step}, including {first}.")
            }
        };
        let next =
            "Run rempart explain KIND NAME for the cause; rempart status -o json lists all overdue resources";
        add_finding(findings, Urgency::Soon, "overdue", message, next);
    }
}

fn names(all: &[String]) -> String {
    let some = all.iter().take(MAX_HOSTS_LISTED).cloned().collect::<Vec<_>>().join(", ");
    match all.len().saturating_sub(MAX_HOSTS_LISTED) {
        0 => some,
        more => format!("{some} and {more} more"),
    }
}

fn age(since: Timestamp, now: Timestamp) -> String {
    match (now.unix_ms() - since.unix_ms()).max(0) / 1000 {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds @ 7200..172_800 => format!("{} h", seconds / 3600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests;
