//! Capacity checks for volumes, on a host's local disk and in its storage pools.

use std::collections::BTreeMap;

use rempart_api::fleet::VolumePool;
use uuid::Uuid;

use crate::core::capacity::requirements::PlacementRule;
use crate::core::capacity::{Allocation, HostOffer};
use crate::core::object::{Detail, Object};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::tx::Tx;

/// Space requested in addition to the current allocation, in MiB.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SpaceRequest {
    local_mib: u64,
    /// Keyed by storage pool name, and by id if one specific pool is required. The host must reach each pool, even for 0 MiB.
    pools: BTreeMap<(String, Option<Uuid>), u64>,
}

impl SpaceRequest {
    /// Creates a request for `more_gb` in a storage pool, or on the local disk.
    pub(crate) fn of(pool: Option<&VolumePool>, more_gb: u32) -> SpaceRequest {
        let mut space = SpaceRequest::default();
        space.add(pool, more_gb);
        space
    }

    /// Returns the space needed by the unplaced volumes of `instance`.
    pub(crate) fn of_new_volumes(state: &State, instance: &Object) -> SpaceRequest {
        let mut space = SpaceRequest::default();
        for volume in state.strong_targets(instance).iter().filter_map(|urn| state.get(urn)) {
            if let (Spec::BlockStorage(spec), None) = (&volume.spec, volume.placement()) {
                space.add(volume.pool(), spec.size_gb);
            }
        }
        space
    }

    pub(crate) fn add(&mut self, pool: Option<&VolumePool>, more_gb: u32) {
        let sum = match pool {
            Some(pool) => self.pools.entry((pool.name.clone(), pool.id)).or_default(),
            None => &mut self.local_mib,
        };
        *sum += u64::from(more_gb) << 10;
    }

    /// Adds a volume that moves into `pool`, with its snapshots. A volume that stays in its storage pool needs no space.
    pub(crate) fn add_moved(&mut self, volume: &Object, pool: Option<&VolumePool>) {
        if let (Spec::BlockStorage(spec), Detail::Volume(detail)) = (&volume.spec, &volume.detail) {
            let is_shared = pool.is_some_and(|pool| pool.id.is_some());
            self.add(pool, if is_shared { 0 } else { spec.size_gb + detail.snapshots_gb });
        }
    }

    /// Returns the total in GB.
    pub(crate) fn gb(&self) -> u64 {
        (self.local_mib + self.pools.values().sum::<u64>()) >> 10
    }

    /// Checks that `host` has this space.
    pub(crate) fn check_on(&self, state: &State, host: &str) -> Result<(), PlacementRule> {
        let offer = HostOffer::named(state, host);
        self.check(state, offer.ok_or(PlacementRule::Unknown)?, state.allocated(host))
    }

    pub(crate) fn check(
        &self,
        state: &State,
        offer: HostOffer<'_>,
        allocated: Allocation,
    ) -> Result<(), PlacementRule> {
        for ((name, id), more_mib) in &self.pools {
            let pool = offer.pools.iter().find(|pool| pool.name == *name);
            let pool = pool
                .filter(|pool| pool.id.is_some() && (id.is_none() || pool.id == *id))
                .ok_or(PlacementRule::Pool)?;
            let limit_mib = pool
                .disk
                .size_mib
                .saturating_sub(pool.disk.reserve_mib)
                .saturating_mul(offer.disk_percent.into())
                / 100;
            check_disk(*more_mib, state.pooled_mib(pool.id), Some(limit_mib), pool.disk.is_nearly_full())
                .map_err(|_| PlacementRule::PoolSpace)?;
        }
        check_disk(self.local_mib, allocated.disk_mib, offer.disk_mib, offer.disk_nearly_full)
    }
}

fn check_disk(
    more_mib: u64,
    allocated_mib: u64,
    limit_mib: Option<u64>,
    is_nearly_full: bool,
) -> Result<(), PlacementRule> {
    match more_mib {
        0 => Ok(()),
        _ if is_nearly_full => Err(PlacementRule::DiskNearlyFull),
        _ if limit_mib.is_some_and(|limit| allocated_mib + more_mib > limit) => Err(PlacementRule::Disk),
        _ => Ok(()),
    }
}

impl Tx {
    /// Returns whether `host` has the space. Refuses outright if it has no access to a required storage pool.
    pub(crate) fn has_space(&self, space: &SpaceRequest, host: &str) -> Result<bool, Refusal> {
        match space.check_on(&self.state, host) {
            Err(PlacementRule::Pool) => Err(Refusal::conflict(message!(
                "volume.storage-unreachable",
                "the storage behind the volume's SKU is not accessible from the required host; choose another SKU, or contact \
                 the operator"
            ))),
            checked => Ok(checked.is_ok()),
        }
    }

    /// Checks that the target of their migration has space for these volumes to grow, each by the given number of GB.
    pub(crate) fn check_space_on_target<'a>(
        &self,
        growth: impl IntoIterator<Item = (&'a Object, u32)>,
    ) -> Result<(), Refusal> {
        let (mut first, mut space) = (None, SpaceRequest::default());
        for (volume, more_gb) in growth {
            let Some(incoming) = volume.incoming() else { continue };
            first.get_or_insert((&volume.urn, &incoming.placement.host));
            space.add(incoming.pool.as_ref(), more_gb);
        }
        first.map_or(Ok(()), |(volume, target)| {
            space.check_on(&self.state, target).map_err(|_| Refusal::migrating(volume))
        })
    }
}
