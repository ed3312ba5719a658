//! Ends the access to Ceph of a host that is revoked or removed.
//!
//! Controllers cannot reach Ceph, so the leader asks the other hosts. The task is recorded apart from the host, which it may outlive.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use rempart_api::fleet::HostReport;
use uuid::Uuid;

use crate::core::object::{CephRevocation, HostDetail};
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::fleet::migration::storable;

impl State {
    /// Returns the unfinished revocations, each with only the storage pools that another host uses, and the addresses that none does.
    pub fn ceph_revocations(&self) -> impl Iterator<Item = (&str, CephRevocation)> {
        self.core.ceph_revocations.iter().filter_map(|(host, revocation)| {
            let mut revocation = revocation.clone();
            revocation.pools.retain(|pool, addresses| {
                addresses.retain(|address| !self.is_address_of_other_host(host, *address));
                self.hosts().any(|(_, other)| !other.is_revoked() && other.has_pool(*pool))
            });
            (!revocation.pools.is_empty()).then_some((host.as_str(), revocation))
        })
    }
}

impl CephRevocation {
    /// Returns whether `trouble` is already recorded.
    pub fn has_trouble(&self, trouble: &str) -> bool {
        self.trouble == Some(storable(trouble))
    }
}

impl Tx {
    /// Records that a host must lose its access to Ceph, because it has been revoked or is being removed.
    pub(crate) fn begin_ceph_revocation(&mut self, host: &str, detail: &HostDetail) {
        let in_ceph = detail.report.pools.iter().filter(|pool| pool.ceph.is_some());
        let pools: BTreeMap<Uuid, Vec<IpAddr>> =
            in_ceph.filter_map(|pool| Some((pool.id?, pool.client_addresses.clone()))).collect();
        if pools.is_empty() || self.state.core.version < ClusterVersion::WITH_CEPH_REVOCATION {
            return;
        }
        let revocation =
            CephRevocation { id: self.index, is_distrusted: detail.is_revoked(), pools, trouble: None };
        Arc::make_mut(&mut self.state.core.ceph_revocations).insert(host.to_owned(), revocation);
    }

    /// Abandons the revocation of a name whose present holder uses Ceph, since its user has the same name.
    ///
    /// Enrolment alone does not end it: another server may have taken the name, and the former one would keep its key.
    pub(crate) fn cancel_ceph_revocation(&mut self, host: &str, report: &HostReport) {
        let uses_ceph = report.pools.iter().any(|pool| pool.ceph.is_some());
        if uses_ceph && self.state.core.ceph_revocations.contains_key(host) {
            Arc::make_mut(&mut self.state.core.ceph_revocations).remove(host);
        }
    }

    pub(super) fn record_ceph_revocation(&mut self, host: &str, id: u64, pool: Uuid, trouble: Option<&str>) {
        let all = Arc::make_mut(&mut self.state.core.ceph_revocations);
        let Some(revocation) = all.get_mut(host).filter(|revocation| revocation.id == id) else { return };
        revocation.trouble = trouble.map(storable);
        if trouble.is_none() {
            revocation.pools.remove(&pool);
        }
        if revocation.pools.is_empty() {
            all.remove(host);
        }
    }
}
