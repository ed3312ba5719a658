//! Converts the storage pools that a host reports.

use rempart_api::fleet::{CephHealth, CephState, HostPool, HostReport};
use rempart_proto::agent::v1 as proto;

use super::{disk_usage, uid};

/// Converts storage pools, truncating host-supplied text before it is stored.
pub(in crate::fleet) fn pools(pools: &proto::Pools) -> Vec<HostPool> {
    let pool = |pool: &proto::Pool| HostPool {
        name: pool.name.chars().take(64).collect(),
        id: uid(&pool.id).ok(),
        trouble: pool.trouble.chars().take(512).collect(),
        disk: disk_usage(&pool.disk.unwrap_or_default()),
        ceph: pool.ceph.as_ref().map(ceph_health),
        client_addresses: client_addresses(&pool.client_addresses).unwrap_or_default(),
    };
    pools.pools.iter().take(64).map(pool).collect()
}

/// Returns all addresses or none, because a fence with only some of them would prove nothing.
fn client_addresses(reported: &[String]) -> Option<Vec<std::net::IpAddr>> {
    (reported.len() <= 64).then(|| reported.iter().map(|text| text.parse().ok()).collect())?
}

fn ceph_health(health: &proto::CephHealth) -> CephHealth {
    CephHealth {
        state: match health.state() {
            proto::CephState::Unspecified => CephState::Unknown,
            proto::CephState::Ok => CephState::Ok,
            proto::CephState::Warning => CephState::Warning,
            proto::CephState::Error => CephState::Error,
        },
        checks: health.checks.iter().take(16).map(|check| check.chars().take(64).collect()).collect(),
        is_encrypted: health.is_encrypted,
    }
}

/// Returns the storage pools to assume until a host reports them again. A reboot may have degraded Ceph.
pub(in crate::fleet) fn last_known_pools(last: &HostReport, hello: &proto::Hello) -> Vec<HostPool> {
    let mut pools = last.pools.clone();
    if last.boot_id != hello.boot_id {
        pools
            .iter_mut()
            .filter_map(|pool| pool.ceph.as_mut())
            .for_each(|health| *health = CephHealth::default());
    }
    pools
}
