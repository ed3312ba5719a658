//! Metrics that are computed on each scrape of `/metrics`. Events (steps, calls) are counted where they occur.
//! `docs/operating/metrics.md` has the list. No label contains a path or a name chosen by a tenant.

use crate::reconcile::Observations;
use crate::report::failure;
use metrics::gauge;
use rempart_daemon::metrics::ScrapeMetrics;
use rempart_net::{BalancerTraffic, ConnectionUsage, NatTraffic, ProxyState, ProxyTraffic, Traffic};
use rempart_proto::agent::v1::Presence;
use std::collections::BTreeMap;
use uuid::Uuid;

/// Returns the traffic counters per NIC, with directions from the guest's point of view.
pub fn traffic(nics: BTreeMap<Uuid, Traffic>) -> ScrapeMetrics {
    let nics: Vec<_> = nics.into_iter().map(|(nic, traffic)| (nic.to_string(), traffic)).collect();
    let mut passing = ScrapeMetrics::default();
    let both = |nic, sent, received| {
        [([("nic", nic), ("direction", "sent")], sent), ([("nic", nic), ("direction", "received")], received)]
    };
    passing.counter(
        "rempart_agent_nic_bytes_total",
        nics.iter().flat_map(|(nic, traffic)| both(nic, traffic.sent_bytes, traffic.received_bytes)),
    );
    passing.counter(
        "rempart_agent_nic_packets_total",
        nics.iter().flat_map(|(nic, traffic)| both(nic, traffic.sent_packets, traffic.received_packets)),
    );
    let dropped = nics.iter().flat_map(|(nic, traffic)| {
        let nic = nic.as_str();
        [
            ([("nic", nic), ("why", "spoofed")], traffic.spoofed_packets),
            ([("nic", nic), ("why", "guest_too_slow")], traffic.missed_packets),
            ([("nic", nic), ("why", "connection_limit")], traffic.over_limit_packets),
        ]
    });
    passing.counter("rempart_agent_nic_dropped_packets_total", dropped);
    passing
}

/// Adds the usage of the conntrack tables, by network uid or `edge`.
pub fn connections(metrics: &mut ScrapeMetrics, usage: ConnectionUsage) {
    let labelled = |counts: BTreeMap<Uuid, u64>| -> Vec<(String, u64)> {
        counts.into_iter().map(|(network, count)| (network.to_string(), count)).collect()
    };
    let mut tables = labelled(usage.networks);
    tables.extend(usage.edge.map(|entries| ("edge".to_owned(), entries)));
    let entries = tables.iter().map(|(table, entries)| ([("table", table.as_str())], *entries));
    metrics.gauge("rempart_agent_conntrack_entries", entries);
    let limits = tables.iter().map(|(table, _)| ([("table", table.as_str())], usage.table_size));
    metrics.gauge("rempart_agent_conntrack_entries_limit", limits);
    let dropped = labelled(usage.over_limit_packets);
    let dropped = dropped.iter().map(|(network, packets)| ([("network", network.as_str())], *packets));
    metrics.counter("rempart_agent_edge_connection_limit_drops_total", dropped);
}

/// Adds the connections that this host's guests have opened to each load balancer, by its uid.
pub fn balancers(metrics: &mut ScrapeMetrics, traffic: BTreeMap<Uuid, BalancerTraffic>) {
    let traffic: Vec<_> =
        traffic.into_iter().map(|(balancer, traffic)| (balancer.to_string(), traffic)).collect();
    let labelled = || traffic.iter().map(|(balancer, traffic)| ([("balancer", balancer.as_str())], traffic));
    let connections = labelled().map(|(labels, traffic)| (labels, traffic.connections));
    metrics.counter("rempart_agent_balancer_connections_total", connections);
    let refused = labelled().map(|(labels, traffic)| (labels, traffic.refused));
    metrics.counter("rempart_agent_balancer_refused_connections_total", refused);
}

/// Adds the traffic of this host's NAT gateways, by their uids.
pub fn nat_gateways(metrics: &mut ScrapeMetrics, traffic: BTreeMap<Uuid, NatTraffic>) {
    let traffic: Vec<_> =
        traffic.into_iter().map(|(gateway, traffic)| (gateway.to_string(), traffic)).collect();
    let labelled = || traffic.iter().map(|(gateway, traffic)| (("gateway", gateway.as_str()), traffic));
    metrics.counter(
        "rempart_agent_nat_gateway_connections_total",
        labelled().map(|(label, traffic)| ([label], traffic.connections)),
    );
    let bytes = labelled().flat_map(|(label, traffic)| {
        [
            ([label, ("direction", "sent")], traffic.sent_bytes),
            ([label, ("direction", "received")], traffic.received_bytes),
        ]
    });
    metrics.counter("rempart_agent_nat_gateway_bytes_total", bytes);
}

/// Adds the state and the traffic of this host's proxies, by the uid of their load balancer.
pub fn proxies(metrics: &mut ScrapeMetrics, proxies: BTreeMap<Uuid, (ProxyState, ProxyTraffic)>) {
    let proxies: Vec<_> =
        proxies.into_iter().map(|(balancer, observed)| (balancer.to_string(), observed)).collect();
    let labelled = || {
        proxies.iter().map(|(balancer, (state, traffic))| (("balancer", balancer.as_str()), state, traffic))
    };
    metrics.gauge(
        "rempart_agent_proxy_up",
        labelled().map(|(label, state, _)| ([label], u64::from(*state != ProxyState::Failed))),
    );
    metrics.gauge(
        "rempart_agent_proxy_connections",
        labelled().map(|(label, _, traffic)| ([label], traffic.connections)),
    );
    let responses = labelled().flat_map(|(label, _, traffic)| {
        ["1xx", "2xx", "3xx", "4xx", "5xx"]
            .map(|class| [label, ("status", class)])
            .into_iter()
            .zip(traffic.responses)
    });
    metrics.counter("rempart_agent_proxy_responses_total", responses);
}

/// Sets every gauge.
pub fn update_gauges(observations: &Observations) {
    let Some(observed) = observations.borrow().clone() else { return };
    let (mut running, mut off, mut failing) = (0.0, 0.0, 0.0);
    // One that failed before it was defined has no presence.
    let present = observed.instances.values().filter(|guest| guest.presence() != Presence::Absent);
    for guest in present {
        if guest.running {
            running += 1.0
        } else {
            off += 1.0
        }
        if guest.failure.as_ref().is_some_and(|cause| !failure::is_about_key(cause)) {
            failing += 1.0;
        }
    }
    gauge!("rempart_agent_guests", "state" => "running").set(running);
    gauge!("rempart_agent_guests", "state" => "off").set(off);
    gauge!("rempart_agent_guests_failing").set(failing);
    let waiting = observed.instances.values().filter(|guest| {
        guest.failure.as_ref().is_some_and(|failure| failure.reason == failure::PAUSED_FOR_SPACE)
    });
    let waiting = u32::try_from(waiting.count()).unwrap_or(u32::MAX);
    gauge!("rempart_agent_guests_paused_for_disk_space").set(f64::from(waiting));
    if let Some(disk) = observed.disk {
        for (label, mib) in [
            ("size", disk.size_mib),
            ("free", disk.free_mib),
            ("reserve", disk.reserve_mib),
            ("warning", disk.warning_mib),
            ("volumes", disk.volumes_mib),
            ("growth", disk.growth_mib),
            ("images", disk.images_mib),
            ("copies", disk.copies_mib),
        ] {
            gauge!("rempart_agent_disk_bytes", "what" => label).set(bytes(mib));
        }
    }
    gauge!("rempart_agent_hypervisor_up").set(if observed.hypervisor.available { 1.0 } else { 0.0 });
    let unexpected = u32::try_from(observed.unexpected.len()).unwrap_or(u32::MAX);
    gauge!("rempart_agent_unexpected_domains").set(f64::from(unexpected));
}

/// Converts MiB to bytes as `f64`, Prometheus's only number type; exact up to 2^53.
#[allow(clippy::cast_precision_loss)]
fn bytes(mib: u64) -> f64 {
    (mib << 20) as f64
}
