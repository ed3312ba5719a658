//! Findings: problems that need an operator, each with a message and a next step.
//!
//! Each finding has a heading or anchor of the same name in docs/operating/symptoms.md; a test enforces that. Deliberately absent:
//! configurable thresholds. Findings cover only problems that every operator needs to know about; finer conditions are alerts on
//! metrics.

use std::collections::BTreeMap;

use rempart_api::Timestamp;
use rempart_api::cluster::ReplicaList;
use rempart_api::fleet::{HostState, PoolStatus};
use rempart_api::installation::{Finding, OverdueResource, Urgency, ZoneStatus};
use rempart_model::{Message, message};

use super::Host;

mod agents;
mod controllers;
mod failover;
mod gpus;
mod migrations;
mod network;
mod object_storage;
mod recovery;
mod storage_pools;

pub(super) use object_storage::ObjectStorageFacts;

/// The inputs from which findings are computed.
pub(super) struct FindingInputs<'a> {
    pub(super) now: Timestamp,
    pub(super) list: &'a ReplicaList,
    pub(super) hosts: &'a [Host],
    pub(super) zones: &'a [ZoneStatus],
    pub(super) pools: &'a [PoolStatus],
    pub(super) network: &'a rempart_api::fleet_network::FleetNetwork,
    /// The result of `State::pending_routes`.
    pub(super) pending_routes: &'a [(&'a rempart_api::Urn, Vec<(&'a str, Message)>)],
    /// The provider networks that some of their hosts lack, each with the explanation.
    pub(super) provider_problems: &'a [(String, Message)],
    /// The ability to absorb the loss of a host.
    pub(super) failover: &'a rempart_api::failover::FailoverCapacity,
    /// The readiness for the loss of all controllers.
    pub(super) recovery: Option<&'a rempart_api::recovery::RecoveryStatus>,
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
    /// Backups that relied on a faulty record of changes.
    pub(super) suspect_backups: usize,
    /// The role assignments with which earlier invitations granted all images of a tenant.
    pub(super) image_grants: &'a [String],
    /// The revoked or removed hosts that can still use Ceph.
    pub(super) ceph_revocations: &'a [(&'a str, rempart_model::CephRevocation)],
    /// The earliest month whose statements await an operator's decision.
    pub(super) held_month: Option<rempart_api::billing::Month>,
    /// The stream of the audit trail to a log server.
    pub(super) audit_stream: rempart_api::audit::tree::AuditStream,
    pub(super) object_storage: ObjectStorageFacts<'a>,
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
    controllers::check_cluster(facts, &mut findings);
    for replica in &facts.list.items {
        controllers::check_controller(facts, replica, &mut findings);
    }
    failover::check(facts, &mut findings);
    check_hosts(facts, &mut findings);
    agents::check(facts, &mut findings);
    storage_pools::check(facts, &mut findings);
    object_storage::check(facts, &mut findings);
    gpus::check(facts, &mut findings);
    network::check(facts, &mut findings);
    migrations::check_drains(facts, &mut findings);
    migrations::check_deadlines(facts, &mut findings);
    check_resources(facts, &mut findings);
    recovery::check(facts, &mut findings);
    findings.sort_by_key(|finding| finding.urgency);
    findings
}

fn add_finding(
    findings: &mut Vec<Finding>,
    urgency: Urgency,
    symptom: &str,
    message: impl Into<Message>,
    next: impl Into<Message>,
) {
    let (message, next): (Message, Message) = (message.into(), next.into());
    findings.push(Finding {
        urgency,
        symptom: symptom.to_owned(),
        message_id: message.id(),
        next_id: next.id(),
        message: message.into(),
        next: next.into(),
    });
}

fn check_hosts(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    for (host, why) in controllers::reports(facts.list).flat_map(|own| &own.refused_hosts) {
        let message = format!("The agent of host {host} is refused when it connects: {why}.");
        add_finding(
            findings,
            Urgency::Now,
            "host-refused",
            message,
            message!(
                "health.host-settings-fix",
                "Correct the host's settings, then restart rempart-agent on it"
            ),
        );
    }
    let in_state = |state| move |host: &&Host| host.2.host_state == state && !failover::has_fence(&host.2);
    // A reachable host has had its problem since libvirt last responded, not since its agent connected.
    let since = |(name, _, host): &Host| {
        let start =
            if host.host_state == HostState::NoHypervisor { host.host.hypervisor.since } else { host.since };
        start.map_or_else(
            || name.as_str().into(),
            |start| message!("health.host-for-duration", "{name} for {}", age(start, facts.now)),
        )
    };
    let of = |state| -> (Vec<Message>, u64) {
        let these: Vec<&Host> = facts.hosts.iter().filter(in_state(state)).collect();
        (these.iter().map(|host| since(host)).collect(), these.iter().map(|host| host.2.instances).sum())
    };
    let (silent, guests) = of(HostState::Unreachable);
    if !silent.is_empty() {
        let message = message!(
            "health.hosts-unreachable",
            "Unreachable hosts: {}. Their instances ({guests}) are probably still running, but cannot be monitored or changed.",
            names(&silent)
        );
        let next = message!(
            "health.hosts-unreachable-fix",
            "On the host: systemctl status rempart-agent; then check its network. If it is powered off: rempart host fence NAME"
        );
        add_finding(findings, Urgency::Now, "host-unreachable", message, next);
    }
    let (no_hypervisor, guests) = of(HostState::NoHypervisor);
    if !no_hypervisor.is_empty() {
        let message = message!(
            "health.libvirt-down",
            "libvirt is not responding on {}. The instances there ({guests}) cannot be changed.",
            names(&no_hypervisor)
        );
        add_finding(
            findings,
            Urgency::Now,
            "hypervisor-away",
            message,
            message!("health.libvirt-down-fix", "On the host: systemctl status libvirtd"),
        );
    }
    let (revoked, guests) = of(HostState::Revoked);
    if guests > 0 {
        let message = message!(
            "health.revoked-hosts",
            "Revoked hosts still have {guests} instances: {}.",
            names(&revoked)
        );
        let next = message!(
            "health.revoked-hosts-fix",
            "Rejoin the hosts. If one is dead: rempart host fence NAME, then rempart host recover NAME"
        );
        add_finding(findings, Urgency::Soon, "host-revoked", message, next);
    }
    for (host, revocation) in facts.ceph_revocations {
        let why = revocation.trouble.as_deref().unwrap_or("that is being ended");
        let message = message!(
            "health.ceph-access",
            "The former host {host} can still read and write the volumes in Ceph: {why}."
        );
        let next = message!(
            "health.ceph-access-fix",
            "If that lasts, follow the manual's page on Ceph, under Remove a host"
        );
        add_finding(findings, Urgency::Now, "ceph-access", message, next);
    }
    let is_full = |host: &&Host| host.2.host.disk.is_some_and(|disk| disk.is_nearly_full());
    let is_low = |host: &&Host| host.2.host.disk.is_some_and(|disk| disk.is_low()) && !is_full(host);
    let names_where = |these: &dyn Fn(&&Host) -> bool| -> Vec<String> {
        facts.hosts.iter().filter(these).map(|(name, ..)| name.clone()).collect()
    };
    let next = message!("health.host-disk-fix", "Run rempart explain host NAME to see the disk usage");
    let full = names_where(&is_full);
    if !full.is_empty() {
        let message = message!(
            "health.host-disks-full",
            "Hosts whose disk is nearly full and accepts no new volumes: {}. Guests pause when the disk is full.",
            names(&full)
        );
        add_finding(findings, Urgency::Now, "host-disk", message, &next);
    }
    let low = names_where(&is_low);
    if !low.is_empty() {
        add_finding(
            findings,
            Urgency::Soon,
            "host-disk",
            message!("health.host-disks-low", "Disk space is low on {}.", names(&low)),
            next,
        );
    }
    check_zones(facts, findings);
    let leftovers: usize = facts.hosts.iter().map(|(.., host)| host.host.leftovers.len()).sum();
    if leftovers > 0 {
        let message = message!(
            "health.orphans",
            "Hosts have {leftovers} orphaned objects, which may hold data that tenants still need."
        );
        add_finding(
            findings,
            Urgency::Note,
            "orphans",
            message,
            message!("health.orphans-fix", "rempart fleet orphans"),
        );
    }
}

fn check_zones(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    for zone in facts.zones {
        let name = &zone.zone;
        // A zone that was never equipped is no fault, as long as another one has hosts. Instances that wait for it have their own finding.
        if zone.hosts == 0 && facts.zones.iter().any(|other| other.hosts > 0) {
            let next =
                message!("health.zone-empty-fix", "Join a host to it, or remove the zone from the region");
            add_finding(
                findings,
                Urgency::Note,
                Finding::NO_CAPACITY,
                message!("health.zone-empty", "Zone {name} has no hosts yet."),
                next,
            );
            continue;
        }
        if zone.ready == 0 {
            let message =
                message!("health.zone-without-host", "Zone {name} has no host that accepts instances.");
            let next = match zone.hosts {
                0 => message!(
                    "health.join-host",
                    "Create a token with rempart-controller token join, then join a host with it"
                ),
                _ => message!(
                    "health.uncordon-host",
                    "Run rempart hosts for the cause; for a cordoned host: rempart host uncordon NAME"
                ),
            };
            add_finding(findings, Urgency::Now, Finding::NO_CAPACITY, message, next);
            continue;
        }
        let (allocated, allocatable) = (zone.allocated.memory_mib, zone.allocatable.memory_mib);
        if allocated.saturating_mul(10) >= allocatable.saturating_mul(9) {
            let message = message!(
                "health.zone-memory",
                "Zone {name} has allocated {allocated} of {allocatable} MiB of memory."
            );
            add_finding(
                findings,
                Urgency::Soon,
                Finding::NO_CAPACITY,
                message,
                message!("health.zone-memory-fix", "Add a host before new instances have to wait"),
            );
        }
    }
}

fn check_resources(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    if facts.waiting_long > 0 {
        let message =
            message!("health.instances-unplaced", "{} instances are waiting for a host.", facts.waiting_long);
        add_finding(
            findings,
            Urgency::Soon,
            "instances-wait",
            message,
            message!("health.instances-unplaced-fix", "Run rempart fleet instances --waiting for the cause"),
        );
    }
    if let (Some(server), Some(error)) = (&facts.audit_stream.server, &facts.audit_stream.error) {
        let message = message!("health.audit-stream", "The audit trail does not reach {server}: {error}.");
        let next = message!(
            "health.audit-stream-fix",
            "Check the log server and its certificate. The waiting entries are sent once it is back"
        );
        add_finding(findings, Urgency::Soon, "audit-stream", message, next);
    }
    if let Some(month) = facts.held_month {
        let message = message!(
            "health.statements-held",
            "The statements of {month} are not closed, because of a restore or a jump of the clock."
        );
        let next = message!(
            "health.statements-held-fix",
            "Review the unobserved periods, then run rempart statement close"
        );
        add_finding(findings, Urgency::Soon, "statements-held", message, next);
    }
    if facts.without_backup > 0 {
        let message =
            format!("{} volumes have a backup schedule but no recent backup.", facts.without_backup);
        let next = "Check that the backup target has free space and that the hosts can reach it; the agents' logs show the errors";
        add_finding(findings, Urgency::Soon, "backups-missing", message, next);
    }
    if facts.suspect_backups > 0 {
        let message = message!(
            "health.untracked-changes",
            "{} backups may lack changes, because a full read found some that were not tracked.",
            facts.suspect_backups
        );
        let next = message!(
            "health.untracked-changes-fix",
            "Search the agents' logs for \"untracked changes\", and check the disk of that host"
        );
        // The backups remain after the cause is removed, so this cannot be a reason to call the region unhealthy.
        add_finding(findings, Urgency::Note, "untracked-changes", message, next);
    }
    if !facts.image_grants.is_empty() {
        let message = message!(
            "health.all-images-granted",
            "Earlier invitations let members of single workspaces use all images of their tenant: {}.",
            names(facts.image_grants)
        );
        let next = message!(
            "health.all-images-granted-fix",
            "Ask the tenants' owners to delete these role assignments, and to grant images by name"
        );
        add_finding(findings, Urgency::Note, "all-images-granted", message, next);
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
            1 => message!("health.resource-overdue", "{first} is past its deadline at step {step}."),
            more => {
                message!(
                    "health.resources-overdue",
                    "{more} resources are past their deadline at step {step}, including {first}."
                )
            }
        };
        let next = message!(
            "health.overdue-fix",
            "Run rempart explain KIND NAME for the cause; rempart status -o json lists all overdue resources"
        );
        add_finding(findings, Urgency::Soon, "overdue", message, next);
    }
}

fn names(all: &[impl Clone + Into<Message>]) -> Message {
    let some = Message::join(all.iter().take(MAX_HOSTS_LISTED).cloned(), ", ");
    match all.len().saturating_sub(MAX_HOSTS_LISTED) {
        0 => some,
        more => message!("list.and-more", "{some} and {more} more"),
    }
}

fn age(since: Timestamp, now: Timestamp) -> Message {
    match (now.unix_ms() - since.unix_ms()).max(0) / 1000 {
        seconds @ 0..120 => format!("{seconds} s").into(),
        seconds @ 120..7200 => message!("duration.minutes", "{} min", seconds / 60),
        seconds @ 7200..172_800 => format!("{} h", seconds / 3600).into(),
        seconds => message!("duration.days", "{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests;
