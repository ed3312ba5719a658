//! The failovers of unreachable and fenced hosts, as series that exist only meanwhile.

use rempart_api::failover::{FailoverItem, FailoverStatus, FenceHold, FenceState};
use rempart_daemon::metrics::ScrapeMetrics;

/// Adds the series of the hosts that have a failover, each given with its name and zone.
pub(super) fn add_series(metrics: &mut ScrapeMetrics, hosts: &[(&str, &str, &FailoverStatus)]) {
    let states = hosts.iter().map(|(host, zone, failover)| {
        ([("host", *host), ("zone", *zone), ("state", fence_label(failover.state))], 1)
    });
    metrics.gauge("rempart_host_fence", states);
    let holds = hosts.iter().filter_map(|(host, zone, failover)| {
        Some(([("host", *host), ("zone", *zone), ("reason", hold_label(failover.hold?))], 1))
    });
    metrics.gauge("rempart_host_failover_held", holds);
    let resources = hosts.iter().flat_map(|(host, zone, failover)| {
        ["automatic", "blocked", "manual"].map(|label| {
            let count = failover.remaining.iter().filter(|item| item_label(failover, item) == label).count();
            ([("host", *host), ("zone", *zone), ("state", label)], count as u64)
        })
    });
    metrics.gauge("rempart_host_failover_resources", resources);
}

fn fence_label(state: FenceState) -> &'static str {
    match state {
        FenceState::Unfenced => "unfenced",
        FenceState::Fencing => "fencing",
        FenceState::Fenced => "fenced",
        FenceState::Lifting => "lifting",
        FenceState::Unknown => "unknown",
    }
}

fn hold_label(hold: FenceHold) -> &'static str {
    match hold {
        FenceHold::NothingToRestart => "nothing-to-restart",
        FenceHold::NoOwnAddress => "no-own-address",
        FenceHold::ManyHostsSilent => "many-hosts-silent",
        FenceHold::LiftInterrupted => "lift-interrupted",
        FenceHold::UnseenSinceRestore => "unseen-since-restore",
        FenceHold::Unknown => "unknown",
    }
}

fn item_label(failover: &FailoverStatus, item: &FailoverItem) -> &'static str {
    match item {
        _ if failover.is_blocked(item) => "blocked",
        FailoverItem { automatic: true, .. } => "automatic",
        FailoverItem { .. } => "manual",
    }
}
