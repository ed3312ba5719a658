//! Findings about storage pools, and about the Ceph clusters behind them.

use rempart_api::fleet::{CephState, PoolStatus};
use rempart_api::installation::{Finding, Urgency};

use super::{FindingInputs, add_finding, names};

/// The checks that are only warnings to Ceph, although the I/O of guests stands still. Agents add `PAUSED` for `ceph osd pause`.
const STALLING_CHECKS: [&str; 3] = ["PAUSED", "PG_AVAILABILITY", "POOL_FULL"];

pub(super) fn check(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    for status in facts.pools {
        check_capacity(status, findings);
        check_ceph(status, findings);
    }
}

fn check_capacity(PoolStatus { pool, hosts, .. }: &PoolStatus, findings: &mut Vec<Finding>) {
    let (urgency, problem) = match pool.id {
        None => (Urgency::Now, format!("cannot be used: {}", pool.trouble)),
        Some(_) if pool.ceph.is_some() && pool.disk.size_mib > 0 && pool.disk.free_mib == 0 => (
            Urgency::Now,
            "is full, so the writes of guests wait; delete volumes or snapshots, or add space".to_owned(),
        ),
        Some(_) if pool.disk.is_nearly_full() => {
            (Urgency::Now, "is nearly full and accepts no new volumes".to_owned())
        }
        Some(_) if pool.disk.is_low() => (Urgency::Soon, "is filling up".to_owned()),
        Some(_) => return,
    };
    let message = format!("Storage pool {} on {} {problem}.", pool.name, names(hosts));
    add_finding(findings, urgency, "pool", message, "rempart fleet pools");
}

fn check_ceph(PoolStatus { pool, hosts, .. }: &PoolStatus, findings: &mut Vec<Finding>) {
    let Some(health) = pool.ceph.as_ref().filter(|_| pool.id.is_some()) else { return };
    let urgency = match health.state {
        CephState::Ok => return,
        _ if health.checks.iter().any(|check| STALLING_CHECKS.contains(&check.as_str())) => Urgency::Now,
        CephState::Unknown | CephState::Warning => Urgency::Soon,
        CephState::Error => Urgency::Now,
    };
    let message = format!("Ceph reports {health} for storage pool {} on {}.", pool.name, names(hosts));
    add_finding(findings, urgency, Finding::CEPH, message, "On a Ceph monitor: ceph health detail");
}
