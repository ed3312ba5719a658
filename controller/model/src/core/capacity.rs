//! Host capacity and allocation: indexes in `State` that let placement read one entry per host instead of the host's objects.
//!
//! The allocation is the sum over all objects bound to a host, in any state: an object being deleted counts until its host reports
//! it gone, and one being migrated counts on both hosts. Limits are the host's capacity times the operator's overcommit ratio. If they fall below the allocation (the host
//! shrank), nothing new is placed and nothing is moved.

mod gpus;
pub(crate) mod requirements;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use rempart_api::fleet::{HostPool, Overcommit};
use rempart_api::gpu::{HostGpu, InstanceGpus};
use rempart_api::{Kind, Urn};
use uuid::Uuid;

use super::command::network::ProviderLinkReport;
use super::object::{Detail, Object};
use super::planted::planted;
use super::spec::Spec;
use super::state::{Name, State};
use requirements::Connectivity;

/// Resources allocated on a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Allocation {
    /// Virtual CPUs of all instances bound there.
    pub vcpus: u64,
    /// Their memory in MiB.
    pub memory_mib: u64,
    /// Virtual size of the volumes on the local disk, plus their snapshots, in MiB.
    pub disk_mib: u64,
    /// Number of instances.
    pub instances: u64,
    /// Number of volumes.
    pub volumes: u64,
}

/// An anti-affinity group: instances of one workspace that must be on different hosts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AntiAffinityGroup {
    pub(crate) tenant: String,
    pub(crate) workspace: String,
    pub(crate) name: String,
}

impl AntiAffinityGroup {
    /// The group an instance names.
    pub(crate) fn of(object: &Object) -> Option<AntiAffinityGroup> {
        let Spec::Instance(spec) = &object.spec else { return None };
        let name = spec.anti_affinity_group.as_deref()?.to_owned();
        Some(AntiAffinityGroup {
            tenant: object.urn.tenant().to_owned(),
            workspace: object.urn.workspace().to_owned(),
            name,
        })
    }
}

/// One object's share of its host's allocation.
#[derive(Debug, PartialEq, Eq)]
struct HostShare<'a> {
    host: &'a str,
    allocated: Allocation,
    group: Option<AntiAffinityGroup>,
    /// Not summed up, but a change of them may free capacity.
    gpus: Option<&'a InstanceGpus>,
}

fn share(object: &Object) -> Option<HostShare<'_>> {
    let host = &*object.placement()?.host;
    match (&object.spec, &object.detail) {
        (Spec::Instance(_), Detail::Instance(instance)) => {
            let hardware = instance.hardware.as_ref();
            let allocated = Allocation {
                vcpus: hardware.map_or(0, |hardware| hardware.vcpus.into()),
                memory_mib: hardware.map_or(0, |hardware| hardware.memory_mib),
                instances: 1,
                ..Allocation::default()
            };
            Some(HostShare { host, allocated, group: AntiAffinityGroup::of(object), gpus: object.gpus() })
        }
        (Spec::BlockStorage(spec), Detail::Volume(volume)) => {
            let disk_mib = if volume.pool.is_some() { 0 } else { volume.reserved_mib(spec) };
            let allocated = Allocation { disk_mib, volumes: 1, ..Allocation::default() };
            Some(HostShare { host, allocated, group: None, gpus: None })
        }
        _ => None,
    }
}

/// Returns the capacity that an object's migration reserves on its target.
fn incoming_share(object: &Object) -> Option<HostShare<'_>> {
    let incoming = object.incoming()?;
    let mut allocated = Allocation::default();
    match (&object.spec, &object.detail) {
        (_, Detail::Instance(instance)) => {
            let (vcpus, memory_mib) = instance.largest_size()?;
            (allocated.vcpus, allocated.memory_mib) = (vcpus.into(), memory_mib);
        }
        (Spec::BlockStorage(spec), Detail::Volume(volume)) if incoming.pool.is_none() => {
            allocated.disk_mib = volume.reserved_mib(spec);
        }
        _ => return None,
    }
    Some(HostShare {
        host: &incoming.placement.host,
        allocated,
        group: AntiAffinityGroup::of(object),
        gpus: object.gpus(),
    })
}

fn shares(object: Option<&Object>) -> [Option<HostShare<'_>>; 2] {
    [object.and_then(share), object.and_then(incoming_share)]
}

/// Index key of a schedulable host: zone, free memory, name.
pub(crate) type CapacityKey = (Name, Reverse<u64>, Name);

/// A host's capacity and status, as needed for placement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HostOffer<'a> {
    pub(crate) zone: &'a str,
    pub(crate) seen: bool,
    pub(crate) revoked: bool,
    pub(crate) reachable: bool,
    pub(crate) hypervisor: bool,
    pub(crate) cordoned: bool,
    pub(crate) uefi: bool,
    pub(crate) vcpus: u64,
    pub(crate) memory_mib: u64,
    /// Physical memory, without overcommit.
    pub(crate) physical_mib: u64,
    /// `None` if volumes are not counted, as on hosts that predate disk accounting.
    pub(crate) disk_mib: Option<u64>,
    /// The disk has almost no free space, regardless of the allocation.
    pub(crate) disk_nearly_full: bool,
    /// The network connectivity that the host gives its guests.
    pub(crate) connectivity: Connectivity,
    /// The state of its links to provider networks, whose repair may let a waiting instance fit.
    pub(crate) provider_links: &'a BTreeMap<String, ProviderLinkReport>,
    /// The storage pools configured on the host.
    pub(crate) pools: &'a [HostPool],
    /// Percentage of the storage pools' space that may be allocated.
    pub(crate) disk_percent: u32,
    /// The GPUs that the operator offers, in any state.
    pub(crate) gpus: &'a [HostGpu],
    /// The release of its agent, whose upgrade may let a waiting instance fit.
    pub(crate) agent_version: &'a str,
}

impl HostOffer<'_> {
    /// Returns the offer of the host with this name, if it exists.
    pub(crate) fn named<'a>(state: &'a State, host: &str) -> Option<HostOffer<'a>> {
        HostOffer::of(state.get(&Urn::global(Kind::Host, host))?)
    }

    /// Returns the offer of `host`; `None` if the object is not a host.
    pub(crate) fn of(host: &Object) -> Option<HostOffer<'_>> {
        let (Spec::Host(spec), Detail::Host(detail)) = (&host.spec, &host.detail) else { return None };
        let Overcommit { vcpu_percent, memory_percent, disk_percent } = spec.overcommit.unwrap_or_default();
        let part = |total: u64, percent: u32| total.saturating_mul(percent.into()) / 100;
        let report = &detail.report;
        Some(HostOffer {
            zone: &spec.zone,
            seen: detail.was_seen(),
            revoked: detail.is_revoked(),
            reachable: detail.reachable,
            hypervisor: report.hypervisor.available,
            cordoned: spec.cordoned || detail.fence.is_some(),
            uefi: report.virtualization.uefi,
            vcpus: part(report.vcpus.into(), vcpu_percent),
            memory_mib: part(report.memory_mib, memory_percent),
            physical_mib: report.memory_mib,
            disk_mib: spec.overcommit.map(|overcommit| part(report.disk_mib, overcommit.disk_percent)),
            disk_nearly_full: report.disk.is_some_and(|disk| disk.is_nearly_full()),
            connectivity: Connectivity::of_host(detail),
            provider_links: &detail.uplink.provider_links,
            pools: &report.pools,
            disk_percent,
            gpus: &report.gpus,
            agent_version: &report.agent_version,
        })
    }

    /// Returns the free memory in MiB given the allocation `taken`; `None` if nothing at all can be placed on the host.
    pub(crate) fn free_mib(&self, allocated: Allocation) -> Option<u64> {
        let open = self.seen && !self.revoked && self.reachable && self.hypervisor && !self.cordoned;
        let free_mib = self.memory_mib.saturating_sub(allocated.memory_mib);
        let any = free_mib > 0 && self.vcpus > allocated.vcpus;
        (open && any || planted("room-unchecked")).then_some(free_mib)
    }

    /// Returns the host's key in the `rooms` index, if it is schedulable.
    fn capacity_key(&self, host: &Name, allocated: Allocation) -> Option<CapacityKey> {
        self.free_mib(allocated).map(|free_mib| (self.zone.into(), Reverse(free_mib), host.clone()))
    }
}

impl State {
    /// Returns the resources allocated on a host.
    pub fn allocated(&self, host: &str) -> Allocation {
        self.allocated.get(host).copied().unwrap_or_default()
    }

    /// Returns the log index of the newest entry after which a waiting instance may fit: capacity was freed, a host's offer changed,
    /// or a new instance waits. Not stored: after a restart it is the index of the loaded state.
    pub fn capacity_changed(&self) -> u64 {
        self.capacity_changed
    }

    /// Hosts that hold members of a group, other than `but`.
    pub(crate) fn hosts_of_group(&self, group: &AntiAffinityGroup, but: &Object) -> Vec<String> {
        let first = (group.clone(), Name::from(""), but.urn.clone());
        let mut hosts: Vec<String> = self
            .groups
            .range(first..)
            .take_while(|(key, ..)| key == group)
            .filter(|(_, _, member)| *member != but.urn)
            .map(|(_, host, _)| host.to_string())
            .collect();
        hosts.dedup();
        hosts
    }

    /// Returns the schedulable hosts of a zone with their free memory in MiB, ordered by most free memory, then by name.
    pub(crate) fn hosts_by_capacity<'a>(
        &'a self,
        zone: &'a str,
    ) -> impl Iterator<Item = (u64, &'a str)> + 'a {
        let first = (Name::from(zone), Reverse(u64::MAX), Name::from(""));
        let rooms = self.by_capacity.range(first..).take_while(move |(key, ..)| **key == *zone);
        rooms.map(|(_, Reverse(free_mib), host)| (*free_mib, &**host))
    }

    /// Returns the interned name of a host, shared with other objects and index entries.
    pub(crate) fn shared_name(&self, host: &str) -> Name {
        self.allocated.get_key_value(host).map_or_else(|| host.into(), |(name, _)| name.clone())
    }

    fn replace_capacity_key(&mut self, before: Option<CapacityKey>, now: Option<CapacityKey>) {
        if before == now {
            return;
        }
        if let Some(key) = before {
            self.by_capacity.remove(&key);
        }
        if let Some(key) = now {
            self.by_capacity.insert(key);
        }
    }

    /// Updates the `rooms` index after a host was added, changed or removed.
    pub(crate) fn index_capacity(&mut self, old: Option<&Object>, new: Option<&Object>) {
        let key_of = |host: &Object| {
            let name = self.shared_name(host.urn.name());
            HostOffer::of(host)?.capacity_key(&name, self.allocated(&name))
        };
        let (before, now) = (old.and_then(key_of), new.and_then(key_of));
        self.replace_capacity_key(before, now);
    }

    /// Updates the allocation when `new` replaces `old`.
    pub(crate) fn update_allocation(&mut self, old: Option<&Object>, new: Option<&Arc<Object>>) {
        let (before, now) = (shares(old), shares(new.map(|new| &**new)));
        if before == now {
            return;
        }
        for (share, old) in before.into_iter().filter_map(|share| share.zip(old)) {
            self.vacate(share, &old.urn);
        }
        for (share, new) in now.into_iter().filter_map(|share| share.zip(new)) {
            self.occupy(share, &new.urn);
        }
    }

    fn occupy(&mut self, HostShare { host, allocated, group, .. }: HostShare<'_>, urn: &Urn) {
        let host = self.shared_name(host);
        self.change_allocation(&host, |sum| {
            sum.vcpus += allocated.vcpus;
            sum.memory_mib += allocated.memory_mib;
            sum.disk_mib += allocated.disk_mib;
            sum.instances += allocated.instances;
            sum.volumes += allocated.volumes;
        });
        if let Some(group) = group {
            self.groups.insert((group, host, urn.clone()));
        }
    }

    fn vacate(&mut self, HostShare { host, allocated, group, .. }: HostShare<'_>, urn: &Urn) {
        if planted("room-not-given-back") {
            return;
        }
        let host = self.shared_name(host);
        self.change_allocation(&host, |sum| {
            sum.vcpus -= allocated.vcpus;
            sum.memory_mib -= allocated.memory_mib;
            sum.disk_mib -= allocated.disk_mib;
            sum.instances -= allocated.instances;
            sum.volumes -= allocated.volumes;
        });
        if let Some(group) = group {
            self.groups.remove(&(group, host, urn.clone()));
        }
    }

    /// Changes a host's allocation, and updates its entry in the `rooms` index.
    fn change_allocation(&mut self, host: &Name, change: impl FnOnce(&mut Allocation)) {
        let before = self.allocated(host);
        let mut now = before;
        change(&mut now);
        if now == Allocation::default() {
            self.allocated.remove(host);
        } else {
            self.allocated.insert(host.clone(), now);
        }
        let found = self.get(&Urn::global(Kind::Host, host));
        // Volumes take no memory.
        let rooms = found.and_then(|found| HostOffer::of(found)).and_then(|offer| {
            let changes = offer.free_mib(before) != offer.free_mib(now);
            changes.then(|| (offer.capacity_key(host, before), offer.capacity_key(host, now)))
        });
        if let Some((before, now)) = rooms {
            self.replace_capacity_key(before, now);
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
}

/// Returns whether this change may let a waiting instance fit.
pub(crate) fn frees_capacity(old: Option<&Object>, new: Option<&Object>) -> bool {
    let released = shares(old).iter().zip(shares(new)).any(|(old, new)| old.is_some() && *old != new);
    let differs = |new: &Object| old.is_none_or(|old| old.spec != new.spec);
    let affects_placement = new.is_some_and(|new| match &new.spec {
        Spec::Host(_) => old.and_then(HostOffer::of) != HostOffer::of(new),
        // The volume may now use less of its storage pool, or be free to move to another host.
        Spec::BlockStorage(_) => new.pool().is_some(),
        // Its pooled volumes are free to move to another host again.
        Spec::Migration(_) => new.status.state != rempart_api::Phase::Creating,
        Spec::InstanceSku(_) | Spec::ProviderNetwork(_) => differs(new),
        // Its network may no longer need a feature that the agents lack.
        Spec::RouteTable(_) | Spec::Subnet(_) => old.is_some() && differs(new),
        Spec::Instance(_) => new.placement().is_none() && !new.is_deleting() && differs(new),
        _ => false,
    });
    let ends_feature_use = old.is_some_and(|old| matches!(old.urn.kind(), Kind::LoadBalancer | Kind::Subnet))
        && new.is_none_or(Object::is_deleting);
    released || affects_placement || ends_feature_use
}
