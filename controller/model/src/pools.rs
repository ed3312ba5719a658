//! Storage pools: their volumes, their allocation, and when a volume may move to another host.
//!
//! Like any volume, a pooled volume is bound to one host at a time. It moves to another host with access to the same pool only while
//! no instance uses it and its host has no pending work for it.

use std::collections::BTreeMap;

use rempart_api::Kind;
use rempart_api::fleet::{HostPool, PoolStatus, VolumePool};
use rempart_api::storage::POOL;
use uuid::Uuid;

use crate::command::PutCommand;
use crate::kinds::Spec;
use crate::object::{Detail, Object};
use crate::refusal::FieldError;
use crate::state::State;
use crate::version::ClusterVersion;

impl Object {
    /// Returns the storage pool of a pooled volume.
    pub fn pool(&self) -> Option<&VolumePool> {
        if let Detail::Volume(detail) = &self.detail { detail.pool.as_deref() } else { None }
    }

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

    /// Returns the MiB allocated in a storage pool.
    pub(crate) fn pooled_mib(&self, pool: Option<Uuid>) -> u64 {
        pool.and_then(|pool| self.pooled.get(&pool)).copied().unwrap_or_default()
    }

    /// Updates the storage pool allocation when `new` replaces `old`.
    pub(crate) fn count_pooled(&mut self, old: Option<&Object>, new: Option<&Object>) {
        let shares = |object: Option<&Object>| match object.map(|object| (&object.spec, &object.detail)) {
            Some((Spec::BlockStorage(spec), Detail::Volume(volume))) => {
                let own = volume.pool.as_ref().and_then(|pool| pool.id);
                let incoming = volume.work.incoming().and_then(|incoming| incoming.pool.as_ref()?.id);
                [own, incoming.filter(|_| incoming != own)]
                    .map(|pool| Some((pool?, volume.reserved_mib(spec))))
            }
            _ => [None, None],
        };
        for (pool, mib) in shares(old).into_iter().flatten() {
            match self.pooled_mib(Some(pool)) - mib {
                0 => self.pooled.remove(&pool),
                left => self.pooled.insert(pool, left),
            };
        }
        for (pool, mib) in shares(new).into_iter().flatten() {
            *self.pooled.entry(pool).or_default() += mib;
        }
    }

    /// All pools, by name.
    pub fn pools(&self) -> Vec<PoolStatus> {
        let mut all = BTreeMap::new();
        for host in self.of_kind(Kind::Host) {
            let Detail::Host(detail) = &host.detail else { continue };
            for pool in detail.report.pools.iter().filter(|_| detail.reachable) {
                let new = || PoolStatus {
                    pool: HostPool { client_addresses: Vec::new(), ..pool.clone() },
                    hosts: Vec::new(),
                    allocated_mib: self.pooled_mib(pool.id),
                };
                all.entry((&pool.name, pool.id, &pool.trouble, &pool.ceph))
                    .or_insert_with(new)
                    .hosts
                    .push(host.urn.name().to_owned());
            }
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
