//! Findings about failed hosts, their fences, and the spare capacity for a failover.

use rempart_api::failover::{FailoverStatus, FenceHold, FenceState};
use rempart_api::fleet::{HostState, HostStatus};
use rempart_api::installation::{Finding, Urgency};
use rempart_model::{FenceObstacle, Message, message};

use super::{FindingInputs, add_finding, names};

pub(super) fn check(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    for (host, _, status) in facts.hosts {
        if let Some(failover) = &status.failover {
            check_fence(host, failover, findings);
        }
        if let Some(trouble) = status.bmc.as_ref().and_then(|bmc| bmc.trouble.as_ref()) {
            let message = message!(
                "health.bmc-unusable",
                "Host {host} cannot be powered off through its BMC: {trouble}."
            );
            let next = message!(
                "health.bmc-unusable-fix",
                "Check the BMC, or correct its settings: rempart host set-bmc {host} --help"
            );
            add_finding(findings, Urgency::Soon, "bmc-unusable", message, next);
        }
    }
    check_holds(facts, findings);
    for (host, obstacle) in facts.fence_obstacles {
        let (urgency, next) = match obstacle {
            // Its guests still run, so no failover is missing.
            FenceObstacle::Responds => (
                Urgency::Note,
                message!(
                    "health.fence-lifting-fix",
                    "If this persists, check on the host: journalctl -u rempart-agent"
                ),
            ),
            _ => (
                Urgency::Now,
                message!(
                    "health.host-fencing-fix",
                    "If this persists, check Ceph, or power the host off and run: rempart host fence {host}"
                ),
            ),
        };
        add_finding(findings, urgency, "failover-held", obstacle.describe(host), next);
    }
    if !facts.failover.unfenceable_hosts.is_empty() {
        let message = message!(
            "health.held-no-address",
            "Hosts without an address of their own in Ceph are not fenced automatically: {}.",
            names(&facts.failover.unfenceable_hosts)
        );
        let next = message!(
            "health.host-unfenceable-fix",
            "Connect each host to Ceph from its own address, or add its BMC: rempart host set-bmc --help"
        );
        add_finding(findings, Urgency::Note, "host-unfenceable", message, next);
    }
    if !facts.failover.uncovered_hosts.is_empty() {
        let message = message!(
            "health.no-failover-capacity",
            "If one of these hosts fails, the others lack the capacity to restart all its instances: {}.",
            names(&facts.failover.uncovered_hosts)
        );
        let next = message!(
            "health.no-failover-capacity-fix",
            "Add or uncordon a host in the same zone, with the same storage pools"
        );
        add_finding(findings, Urgency::Note, "no-failover-capacity", message, next);
    }
}

/// Returns whether a host is reported here, instead of as merely unreachable.
pub(super) fn has_fence(status: &HostStatus) -> bool {
    status.failover.as_ref().is_some_and(|failover| failover.state != FenceState::Unfenced)
}

fn check_fence(host: &str, failover: &FailoverStatus, findings: &mut Vec<Finding>) {
    let left = failover.remaining.len();
    let blocked = failover.remaining.iter().filter(|item| failover.is_blocked(item)).count();
    let (urgency, symptom, message, next) = match failover.state {
        FenceState::Unfenced | FenceState::Unknown => return,
        FenceState::Fencing if failover.powering_off => (
            Urgency::Now,
            "host-fenced",
            message!(
                "health.host-powering-off",
                "Host {host} has failed. Its instances are restarted once its BMC has powered it off."
            ),
            message!(
                "health.host-powering-off-fix",
                "If this persists, power the host off and run: rempart host fence {host}"
            ),
        ),
        FenceState::Fencing => (
            Urgency::Now,
            "host-fenced",
            message!(
                "health.host-fencing",
                "Host {host} has failed. Its instances are restarted once it is on Ceph's blocklist."
            ),
            message!(
                "health.host-fencing-fix",
                "If this persists, check Ceph, or power the host off and run: rempart host fence {host}"
            ),
        ),
        FenceState::Fenced if blocked > 0 => (
            Urgency::Now,
            "failover-blocked",
            message!(
                "health.failover-blocked",
                "The failover of host {host} is blocked. Resources that cannot move: {blocked} of {left}."
            ),
            message!("health.drain-blocked-fix", "For the reasons: rempart host show {host}"),
        ),
        FenceState::Fenced if left > 0 => (
            Urgency::Now,
            "host-fenced",
            message!(
                "health.host-fenced",
                "Host {host} has failed and is fenced. Resources left on it: {left}."
            ),
            message!(
                "health.host-fenced-fix",
                "Repair the host, or preview a recovery: rempart host recover {host} --dry-run"
            ),
        ),
        FenceState::Fenced => (
            Urgency::Soon,
            "host-fenced",
            message!(
                "health.host-fenced-empty",
                "Host {host} has failed and is fenced. No resources are left on it."
            ),
            message!(
                "health.host-fenced-empty-fix",
                "Repair the host, or remove it: rempart host remove {host}"
            ),
        ),
        FenceState::Lifting => (
            Urgency::Soon,
            "fence-lifting",
            message!(
                "health.fence-lifting",
                "Host {host} is back, but still fenced. Stale guests to remove: {}.",
                failover.evicted
            ),
            message!(
                "health.fence-lifting-fix",
                "If this persists, check on the host: journalctl -u rempart-agent"
            ),
        ),
    };
    add_finding(findings, urgency, symptom, message, next);
}

/// Reports the unreachable hosts whose instances would be restarted, but that are not fenced automatically.
fn check_holds(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    let mut report = |hold, message: fn(&Message) -> Message| {
        let held = facts.hosts.iter().filter(|(.., status)| {
            status.host_state == HostState::Unreachable
                && status.failover.as_ref().is_some_and(|failover| failover.hold == Some(hold))
        });
        let hosts: Vec<String> = held.map(|(host, ..)| host.clone()).collect();
        if !hosts.is_empty() {
            let next = message!(
                "health.held-fix",
                "Check the network. For each host that is powered off: rempart host fence NAME"
            );
            add_finding(findings, Urgency::Now, "failover-held", message(&names(&hosts)), next);
        }
    };
    report(FenceHold::ManyHostsSilent, |hosts| {
        message!(
            "health.held-many-silent",
            "Many hosts fell silent together, so these are not fenced automatically: {hosts}."
        )
    });
    report(FenceHold::NoOwnAddress, |hosts| {
        message!(
            "health.held-no-address",
            "Hosts without an address of their own in Ceph are not fenced automatically: {hosts}."
        )
    });
    report(FenceHold::LiftInterrupted, |hosts| {
        message!(
            "health.held-lift-interrupted",
            "Hosts that failed again while lifting their fence are not fenced automatically: {hosts}."
        )
    });
    report(FenceHold::UnseenSinceRestore, |hosts| {
        message!(
            "health.held-since-restore",
            "Hosts that have not connected since the restore are not fenced automatically: {hosts}."
        )
    });
}
