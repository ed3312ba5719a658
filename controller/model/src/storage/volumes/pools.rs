//! Storage pools: their volumes, their allocation, and when a volume may move to another host.
//!
//! Like any volume, a pooled volume is bound to one host at a time. It moves to another host with access to the same pool only while
//! no instance uses it and its host has no pending work for it.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::Kind;
use rempart_api::fleet::{HostPool, PoolStatus, VolumePool};
use rempart_api::storage::POOL;
use uuid::Uuid;

use crate::core::command::PutCommand;
use crate::core::object::{Detail, Object};
use crate::core::refusal::FieldError;
use crate::core::state::State;
use crate::core::version::ClusterVersion;

impl Object {
    /// Returns whether this is a pooled volume that is bound to a host other than `host`.
    pub fn has_passed_from(&self, host: &str) -> bool {
        matches!(&self.detail, Detail::Volume(detail) if detail.pool.is_some() && !detail.gone)
            && self.placement().is_some_and(|placement| *placement.host != *host)
    }
}

impl State {
    /// Sets the storage pool of a new volume from its SKU.
    pub(crate) fn admit_pool(&self, volume: &mut Object) {
        let name =
            self.sku_extension(volume, POOL).filter(|_| self.core.version >= ClusterVersion::WITH_POOLS);
        if let Detail::Volume(detail) = &mut volume.detail {
            detail.pool =
                name.map(|name| Box::new(VolumePool { name: name.to_owned(), id: None, made: false }));
        }
    }

    /// Returns the id of the storage pool that `host` knows as `name`.
    pub(crate) fn pool_of(&self, host: &str, name: &str) -> Option<Uuid> {
        let Detail::Host(host) = &self.get(&rempart_api::Urn::global(Kind::Host, host))?.detail else {
            return None;
        };
        host.report.pools.iter().find(|pool| pool.name == name)?.id
    }

    /// Returns whether any host knows `name` as a storage pool in Ceph.
    pub(crate) fn is_ceph_pool(&self, name: &str) -> bool {
        self.of_kind(Kind::Host).any(|host| {
            matches!(&host.detail, Detail::Host(host) if host.report.pools.iter().any(|pool| pool.name == name && pool.ceph.is_some()))
        })
    }

    /// Returns whether a pooled volume is idle, and so may move to another host.
    pub(crate) fn can_change_host(&self, volume: &Object) -> bool {
        let Detail::Volume(detail) = &volume.detail else { return false };
        volume.pool().is_some_and(|pool| pool.made)
            && detail.work.is_done()
            && detail.capture.is_none()
            && !detail.is_incomplete()
            && !self.is_in_unfinished_migration(volume.uid)
            && !self.referrers(&volume.urn).any(|user| self.keeps_host_busy(user))
    }

    /// Returns whether a volume's host has work to do for this user of the volume.
    pub(crate) fn keeps_host_busy(&self, user: &Object) -> bool {
        match &user.detail {
            Detail::Snapshot(_) => {
                user.is_deleting() || user.is_copy_in_flight() || self.pending_clone_of(user).is_some()
            }
            Detail::Instance(_) => user.placement().is_some(),
            _ => true,
        }
    }

    /// All pools, by name.
    pub fn pools(&self) -> Vec<PoolStatus> {
        let mut all = BTreeMap::new();
        let mut encrypted = BTreeSet::new();
        for host in self.of_kind(Kind::Host) {
            let Detail::Host(detail) = &host.detail else { continue };
            for pool in detail.report.pools.iter().filter(|_| detail.reachable) {
                let new = || PoolStatus {
                    pool: HostPool { client_addresses: Vec::new(), ..pool.clone() },
                    hosts: Vec::new(),
                    allocated_mib: self.pooled_mib(pool.id),
                };
                let health = pool.ceph.as_ref().map(|health| (health.state, &health.checks));
                let status = all.entry((&pool.name, pool.id, &pool.trouble, health)).or_insert_with(new);
                status.hosts.push(host.urn.name().to_owned());
                if pool.ceph.as_ref().is_some_and(|health| health.is_encrypted) {
                    encrypted.insert(pool.id);
                }
            }
        }
        // Not every host may ask Ceph about its encryption.
        for PoolStatus { pool, .. } in all.values_mut() {
            pool.ceph.iter_mut().for_each(|health| health.is_encrypted = encrypted.contains(&pool.id));
        }
        all.into_values().collect()
    }
}

/// Validates a storage SKU's pool extension.
pub(crate) fn check(put: &PutCommand, faults: &mut Vec<FieldError>) {
    if let Some(Err(error)) = put.extensions.get(POOL).map(|name| rempart_api::check_short_name(name)) {
        faults.push(FieldError::extension(POOL, error.to_string()));
    }
}

#[cfg(test)]
mod tests;
