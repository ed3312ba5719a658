//! Capacity and usage of each host, as series that come and go with it. Cardinality is bounded: a region has a few hundred hosts,
//! named by operators.

use rempart_api::Kind;
use rempart_api::fleet::{CephState, HostState, HostStatus};
use rempart_api::migration::{DrainItemState, DrainStatus};
use rempart_daemon::metrics::ScrapeMetrics;
use rempart_model::{Object, Spec, State, host_status};

/// A metric name, and a function that returns a host's allocatable and allocated amounts.
type Amount = (&'static str, fn(&HostStatus) -> (Option<u64>, Option<u64>));

const AMOUNTS: [Amount; 3] = [
    ("rempart_host_vcpus", |host| (Some(host.allocatable.vcpus), Some(host.allocated.vcpus))),
    ("rempart_host_memory_bytes", |host| {
        (Some(host.allocatable.memory_mib << 20), Some(host.allocated.memory_mib << 20))
    }),
    ("rempart_host_disk_bytes", |host| {
        let bytes = |mib: Option<u64>| mib.map(|mib| mib << 20);
        (bytes(host.allocatable.disk_mib), bytes(host.allocated.disk_mib))
    }),
];

const DRAIN_STATES: [(DrainItemState, &str); 4] = [
    (DrainItemState::Waiting, "waiting"),
    (DrainItemState::Migrating, "migrating"),
    (DrainItemState::Blocked, "blocked"),
    (DrainItemState::Stopped, "stopped"),
];

/// Returns the series of all hosts.
pub(super) fn capacity<'a>(state: &'a State) -> ScrapeMetrics {
    let hosts: Vec<(&'a str, &'a str, HostStatus)> =
        state.of_kind(Kind::Host).filter_map(|object| of_host(state, object)).collect();
    let mut passing = ScrapeMetrics::default();
    for (name, amounts) in AMOUNTS {
        let series = hosts.iter().flat_map(|(host, zone, status)| {
            let (offered, allocated) = amounts(status);
            let one = |label, amount: Option<u64>| {
                amount.map(|amount| ([("host", *host), ("zone", *zone), ("what", label)], amount))
            };
            one("allocatable", offered).into_iter().chain(one("allocated", allocated))
        });
        passing.gauge(name, series);
    }
    let one =
        |(host, zone, _): &(&'a str, &'a str, HostStatus), count| ([("host", *host), ("zone", *zone)], count);
    passing.gauge("rempart_host_instances", hosts.iter().map(|host| one(host, host.2.instances)));
    // Joining and revoked hosts are not expected to be up.
    let expected =
        hosts.iter().filter(|host| !matches!(host.2.host_state, HostState::Joining | HostState::Revoked));
    passing.gauge("rempart_host_up", expected.map(|host| one(host, host.2.reachable.into())));
    gpus(&hosts, &mut passing);
    pools(state, &mut passing);
    let draining =
        hosts.iter().filter_map(|(host, zone, status)| Some((*host, *zone, status.drain.as_ref()?)));
    drains(&draining.collect::<Vec<_>>(), &mut passing);
    let failed =
        hosts.iter().filter_map(|(host, zone, status)| Some((*host, *zone, status.failover.as_ref()?)));
    super::failover::add_series(&mut passing, &failed.collect::<Vec<_>>());
    passing
}

/// Adds the series of the hosts that are being drained, each given with its name and zone.
pub(super) fn drains(draining: &[(&str, &str, &DrainStatus)], passing: &mut ScrapeMetrics) {
    let guests =
        draining.iter().map(|(host, zone, drain)| ([("host", *host), ("zone", *zone)], drain.running));
    passing.gauge("rempart_host_drain_guests", guests);
    let resources = draining.iter().flat_map(|(host, zone, drain)| {
        DRAIN_STATES.map(|(state, label)| {
            let count = drain.remaining.iter().filter(|item| item.state == state).count();
            ([("host", *host), ("zone", *zone), ("state", label)], count as u64)
        })
    });
    passing.gauge("rempart_host_drain_resources", resources);
}

/// Adds the series of the hosts that have GPUs, by model.
fn gpus(hosts: &[(&str, &str, HostStatus)], passing: &mut ScrapeMetrics) {
    let series = hosts.iter().flat_map(|(host, _, status)| {
        status.gpu_capacity.iter().flat_map(|capacity| {
            let offered = status.host.gpus.iter().filter(|gpu| gpu.model == capacity.model).count() as u64;
            let amounts = [
                ("offered", offered),
                ("usable", capacity.usable.into()),
                ("allocated", capacity.allocated.into()),
            ];
            amounts.map(|(label, count)| {
                ([("host", *host), ("model", &*capacity.model), ("what", label)], count)
            })
        })
    });
    passing.gauge("rempart_host_gpus", series);
}

/// Adds the storage pool series, as each host sees them.
fn pools(state: &State, passing: &mut ScrapeMetrics) {
    let all = state.pools();
    let statuses = all.iter().flat_map(|status| {
        status.hosts.iter().map(move |host| (("pool", &*status.pool.name), ("host", &**host), status))
    });
    passing.gauge(
        "rempart_pool_up",
        statuses.clone().map(|(pool, host, status)| ([pool, host], u64::from(status.pool.id.is_some()))),
    );
    let healthy = statuses.clone().filter_map(|(pool, host, status)| {
        Some(([pool, host], u64::from(status.pool.ceph.as_ref()?.state == CephState::Ok)))
    });
    passing.gauge("rempart_pool_ceph_healthy", healthy);
    let bytes = statuses.filter(|(.., status)| status.pool.id.is_some()).flat_map(|(pool, host, status)| {
        let amounts = [
            ("size", status.pool.disk.size_mib),
            ("free", status.pool.disk.free_mib),
            ("allocated", status.allocated_mib),
        ];
        amounts.map(|(label, mib)| ([pool, host, ("what", label)], mib << 20))
    });
    passing.gauge("rempart_pool_bytes", bytes);
}

fn of_host<'a>(state: &State, object: &'a Object) -> Option<(&'a str, &'a str, HostStatus)> {
    let Spec::Host(spec) = &object.spec else { return None };
    Some((object.urn.name(), &spec.zone, host_status(state, object)?))
}
