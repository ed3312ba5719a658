//! Failover: fencing a failed host, so that its resources can move (`docs/design/migration-and-failover.md`).
//!
//! ```text
//!   in service
//!      │ Fence: neither the leader nor its peers reach the host, or an operator fences it
//!   fencing ──────────────────────────────────────────────────────────────────────────────┐
//!      │ Blocklisted: Ceph rejects the host. This proof covers the volumes of one pool.   │
//!      │ PoweredOff, or an operator's confirmation. This proof covers all volumes.        │
//!   fenced ── Evacuate, once for each covered resource. Local volumes need a recovery.    │
//!      │ the host reconnects, so no further resource leaves it                            │
//!   back <────────────────────────────────────────────────────────────────────────────────┘
//!      │ Lift: the host has removed its stale guests
//!   lifting
//!      │ Lifted: Ceph admits the host again
//!   in service
//! ```
//!
//! The arrows are the variants of `FailoverStep`. The leader proposes them, and `apply` verifies each against these invariants:
//!
//! - A resource leaves only an unreachable host, and only if a proof covers all its volumes. Two guests could otherwise write to
//!   the same volume.
//! - A blocklist entry is removed only after it has stopped counting as a proof.
//! - A fenced host gets no new resources.

pub(crate) mod bmc;
mod capacity;
mod evacuate;
mod evacuation;
pub(crate) mod fence;
mod obstacle;
mod revocation;
mod status;
#[cfg(test)]
mod tests;
mod undo;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use rempart_api::failover::{FailoverPriority, FenceHold};
use rempart_api::fleet::HostPool;
use rempart_api::{Kind, Timestamp};
use uuid::Uuid;

use crate::core::object::{BlocklistEntry, Detail, Fence, HostDetail, Object};
use crate::core::planted::planted;
use crate::core::state::State;
use crate::core::tx::ObjectChange;
use crate::core::version::ClusterVersion;
use crate::storage::backups::backups_of;
pub use capacity::failover_capacity;
pub use evacuation::evacuation_order;
pub(crate) use evacuation::{Evacuation, has_local_data};
pub(crate) use status::failover_status;
pub(crate) use undo::RecoveryUndo;

/// Hosts that become unreachable within this time count as one outage.
const OUTAGE_WINDOW_MS: i64 = 5 * 60_000;

/// The reason why a failed host is to be powered off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PowerOffCause {
    /// An operator has requested it.
    Operator,
    /// The blocklist does not cover an instance that is to be restarted. The host's peers must not reach it.
    UncoveredVolumes,
}

impl HostDetail {
    /// Returns whether the host's agent knows fencing, which came with migrations and Ceph.
    pub fn takes_part_in_fencing(&self) -> bool {
        self.report.migration.is_some() || self.ceph_addresses().next().is_some()
    }

    /// Returns whether the host can be powered off without an operator. Without a probe, a crashed agent would look like a dead host.
    fn has_automatic_power_off(&self) -> bool {
        self.bmc.as_ref().is_some_and(|bmc| bmc.verified_at.is_some())
            && self.takes_part_in_fencing()
            && !self.probe_addresses().is_empty()
    }

    /// Returns whether the host reports the storage pool with this id.
    pub fn has_pool(&self, id: Uuid) -> bool {
        self.report.pools.iter().any(|pool| pool.id == Some(id))
    }

    /// Returns the addresses at which other hosts can check whether this one is alive.
    pub fn probe_addresses(&self) -> BTreeSet<IpAddr> {
        self.ceph_addresses()
            .chain(self.report.network.as_ref().map(|network| network.tunnel_address))
            .collect()
    }

    fn ceph_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.report.pools.iter().flat_map(|pool| pool.client_addresses.iter().copied())
    }

    pub(super) fn ceph_pool_of(&self, volume: &Object) -> Option<&HostPool> {
        let name = &volume.pool()?.name;
        self.report.pools.iter().find(|pool| pool.name == *name && pool.ceph.is_some())
    }
}

impl State {
    /// Returns the ids of a host's storage pools. A host omits the id of one that it cannot reach, but its volumes still have it.
    pub fn pools_of_host(&self, host: &str) -> BTreeSet<Uuid> {
        let reported = self.host_detail(host).into_iter().flat_map(|detail| &detail.report.pools);
        reported
            .filter_map(|pool| pool.id)
            .chain(self.on_host(host).filter_map(|volume| volume.pool()?.id))
            .collect()
    }

    /// Returns a host's fence.
    pub fn fence_of(&self, host: &str) -> Option<&Fence> {
        self.host_detail(host)?.fence.as_deref()
    }

    /// Returns the priority with which a resource leaves its fenced host; `Off` if only a recovery moves it.
    pub(crate) fn failover_priority(&self, subject: &Object) -> FailoverPriority {
        let host = subject.placement().and_then(|placement| self.host_detail(&placement.host));
        let Some(host) = host.filter(|host| !host.report.pools.is_empty()) else {
            return FailoverPriority::Off;
        };
        let volumes = self.volumes_moving_with(subject);
        match FailoverPriority::of(&subject.extensions) {
            Some(chosen) if volumes.iter().all(|volume| volume.pool().is_some()) => chosen,
            None if volumes.iter().all(|volume| host.ceph_pool_of(volume).is_some()) => {
                FailoverPriority::Normal
            }
            _ => FailoverPriority::Off,
        }
    }

    /// Returns whether a host that has booted must ask before it starts an instance, because a failover or a recovery may have
    /// started it elsewhere. Its priority does not matter: the tenant can change that while the host is away.
    pub(crate) fn needs_permission_to_start(&self, instance: &Object) -> bool {
        // An unfinished backup counts, because the host may fail before it hears of the verification.
        let has_backup = |volume: &Object| {
            matches!(&volume.detail, Detail::Volume(detail) if detail.backed_up_at().is_some())
                || backups_of(self, &volume.urn, &[volume.uid]).next().is_some()
        };
        self.volumes_moving_with(instance).iter().any(|volume| volume.pool().is_some() || has_backup(volume))
    }

    /// Returns the instances whose need for a permission to start may have changed with the creation or removal of a backup.
    pub fn instances_affected_by_backup<'a>(
        &'a self,
        change: &'a ObjectChange,
    ) -> impl Iterator<Item = &'a Arc<Object>> {
        let backup =
            change.before.as_ref().xor(change.after.as_ref()).and_then(|object| match &object.detail {
                Detail::Backup(backup) => Some(backup),
                _ => None,
            });
        let volumes = backup
            .into_iter()
            .flat_map(|backup| backup.disks())
            .filter_map(|disk| self.by_uid(disk.volume_uid));
        volumes
            .flat_map(|volume| self.referrers(&volume.urn))
            .filter(|user| user.urn.kind() == Kind::Instance)
    }

    /// Returns whether an instance should run, and needs no operator to be restarted elsewhere.
    pub(crate) fn restarts_automatically(&self, object: &Object, host: &HostDetail) -> bool {
        self.qualifies_for_restart(object, host) && !self.is_pinned(object)
    }

    /// Like [`State::restarts_automatically`], regardless of the instance's public addresses.
    pub(crate) fn qualifies_for_restart(&self, object: &Object, host: &HostDetail) -> bool {
        matches!(&object.detail, Detail::Instance(instance) if instance.is_meant_to_run())
            && self.failover_priority(object) != FailoverPriority::Off
            && (host.has_automatic_power_off()
                || self.volumes_moving_with(object).iter().all(|volume| host.ceph_pool_of(volume).is_some()))
    }

    /// Returns the reason to power a failed host off now. The blocklist is preferred, because it leaves other guests running.
    pub fn power_off_cause(&self, host: &str) -> Option<PowerOffCause> {
        let detail = self.host_detail(host).filter(|detail| !detail.reachable && detail.bmc.is_some())?;
        let fence = detail.fence.as_deref().filter(|fence| fence.confirmed_by.is_none())?;
        if fence.power_off {
            return Some(PowerOffCause::Operator);
        }
        let is_covered = |volume: &&Object| self.covering_entry(detail, volume).is_some();
        let mut restarted = self.on_host(host).filter(|object| self.restarts_automatically(object, detail));
        let is_needed = detail.has_automatic_power_off()
            && restarted.any(|instance| !self.volumes_moving_with(instance).iter().all(is_covered));
        is_needed.then_some(PowerOffCause::UncoveredVolumes)
    }

    /// Returns whether the log proves that `host` writes to none of these volumes.
    pub(crate) fn is_fenced_for(&self, host: &str, volumes: &[&Object]) -> bool {
        let Some(detail) = self.host_detail(host).filter(|detail| !detail.reachable) else { return false };
        let Some(fence) = &detail.fence else { return false };
        let is_blocklisted = |volume: &&Object| {
            let entry = self.covering_entry(detail, volume);
            entry.is_some_and(|entry| entry.confirmed || planted("restart-before-the-proof"))
        };
        fence.confirmed_by.is_some() || !fence.lifting && volumes.iter().all(is_blocklisted)
    }

    /// Returns the entry of a host's fence that blocks all of its clients from a volume, once Ceph has accepted it.
    fn covering_entry<'a>(&self, host: &'a HostDetail, volume: &Object) -> Option<&'a BlocklistEntry> {
        let entry =
            host.fence.as_ref().filter(|fence| !fence.lifting)?.blocklists.get(&volume.pool()?.id?)?;
        // A host with too many addresses has none on record.
        let is_listed = |clients: &[IpAddr]| {
            !clients.is_empty() && clients.iter().all(|address| entry.addresses.contains(address))
        };
        let is_complete = self.core.version < ClusterVersion::WITH_GROWING_FENCES
            || host.ceph_pool_of(volume).is_none_or(|pool| is_listed(&pool.client_addresses));
        is_complete.then_some(entry)
    }

    /// Returns whether a host other than `host` reaches Ceph from an address.
    pub fn is_address_of_other_host(&self, host: &str, address: IpAddr) -> bool {
        let mut others = self.hosts().filter(|(name, other)| *name != host && !other.is_revoked());
        others.any(|(_, other)| other.ceph_addresses().any(|used| used == address))
    }

    /// Returns whether a host is down, and fenced in any way.
    pub fn has_failed(&self, host: &str) -> bool {
        self.host_detail(host).is_some_and(|detail| !detail.reachable && detail.fence.is_some())
    }

    /// Returns whether a fenced host is back, has no stale guests, and is not yet told to leave the blocklist.
    pub fn may_lift_fence(&self, host: &str) -> bool {
        let fence = self
            .host_detail(host)
            .filter(|detail| detail.reachable)
            .and_then(|detail| detail.fence.as_deref());
        fence.is_some_and(|fence| {
            !fence.lifting && (fence.evicted.is_empty() || planted("lifted-under-a-stale-guest"))
        })
    }

    /// Returns the entries that would fence a host off its volumes in Ceph, except for addresses that another host uses too.
    pub(crate) fn blocklist_entries(&self, host: &str) -> BTreeMap<Uuid, BlocklistEntry> {
        let Some(detail) = self.host_detail(host) else { return BTreeMap::new() };
        let volumes = self.on_host(host).chain(self.incoming_to(host));
        let mut pools: BTreeMap<Uuid, &Vec<IpAddr>> = volumes
            .filter_map(|volume| Some((volume.pool()?.id?, &detail.ceph_pool_of(volume)?.client_addresses)))
            .collect();
        pools.retain(|_, own| {
            !own.is_empty() && !own.iter().any(|address| self.is_address_of_other_host(host, *address))
        });
        let entry =
            |addresses: &Vec<IpAddr>| BlocklistEntry { addresses: addresses.clone(), confirmed: false };
        pools.into_iter().map(|(pool, addresses)| (pool, entry(addresses))).collect()
    }

    /// Returns the reason not to fence a silent host. `silent` has the hosts that the leader misses but has not yet marked as
    /// unreachable.
    pub fn fence_hold(&self, host: &str, silent: &BTreeSet<String>, now: Timestamp) -> Option<FenceHold> {
        let detail = self.host_detail(host)?;
        let unreachable_since = |detail: &HostDetail| detail.since.filter(|_| !detail.reachable);
        // A fence can stop guests that are still running, which is worthwhile only if one of them is restarted elsewhere.
        if !self.on_host(host).any(|object| self.restarts_automatically(object, detail)) {
            return Some(FenceHold::NothingToRestart);
        }
        // A restored control plane does not know where the host's resources have moved since the backup.
        if self.core.restored.as_ref().is_some_and(|restored| {
            unreachable_since(detail).is_some_and(|since| since <= restored.restored_at)
        }) {
            return Some(FenceHold::UnseenSinceRestore);
        }
        let start = unreachable_since(detail).unwrap_or(now);
        let (mut total, mut lost) = (0, 0);
        for (name, other) in self.hosts().filter(|(_, other)| other.was_seen() && !other.is_revoked()) {
            let since = unreachable_since(other).or(silent.contains(name).then_some(now));
            let is_same_outage =
                since.is_some_and(|since| (since.unix_ms() - start.unix_ms()).abs() < OUTAGE_WINDOW_MS);
            total += 1;
            lost += u32::from(name == host || is_same_outage && other.drain.is_none());
        }
        // When many hosts fall silent together, a network failure is more likely than their deaths, and fences would make it
        // worse.
        if lost >= 2 && lost * 2 >= total || lost > 2 && lost * 10 > total {
            return Some(FenceHold::ManyHostsSilent);
        }
        (!self.can_be_fenced(host, detail)).then_some(FenceHold::NoOwnAddress)
    }

    /// Returns whether the leader has a means to fence a host.
    pub(crate) fn can_be_fenced(&self, host: &str, detail: &HostDetail) -> bool {
        detail.has_automatic_power_off() || !self.blocklist_entries(host).is_empty()
    }
}
