//! Estimates whether the other hosts could restart the instances of any one host.
//!
//! Deliberately absent: anti-affinity and CPU models. The estimate counts vCPUs and memory, and separately GPUs, within a zone, its
//! Ceph pools and its provider networks.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use rempart_api::Kind;
use rempart_api::failover::FailoverCapacity;

use crate::core::capacity::HostOffer;
use crate::core::object::Detail;
use crate::core::state::State;

/// Returns the number of instances that would be restarted automatically, and the hosts whose instances would not all fit.
pub fn failover_capacity(state: &State) -> FailoverCapacity {
    let offers: Vec<_> =
        state.of_kind(Kind::Host).filter_map(|host| Some((host.urn.name(), HostOffer::of(host)?))).collect();
    let mut capacity = FailoverCapacity::default();
    for (host, offer) in offers.iter().filter(|(_, offer)| offer.reachable && !offer.pools.is_empty()) {
        let Some(detail) = state.host_detail(host) else { continue };
        let (mut sizes, mut pools, mut features) = (Vec::new(), Vec::new(), BTreeSet::new());
        let mut gpus: BTreeMap<&str, Vec<(u64, u64)>> = BTreeMap::new();
        let mut provider_networks = BTreeSet::new();
        for object in state.on_host(host).filter(|object| state.restarts_automatically(object, detail)) {
            let Detail::Instance(instance) = &object.detail else { continue };
            sizes.extend(instance.largest_size().map(|(vcpus, memory_mib)| (memory_mib, u64::from(vcpus))));
            features.extend(state.wanted_features(object).into_iter().filter(|own| own.is_essential()));
            provider_networks.extend(state.provider_networks_of(object));
            if let Some(needed) = object.gpus() {
                gpus.entry(&needed.model).or_default().push((needed.count.into(), 0));
            }
            pools.extend(
                state.volumes_moving_with(object).iter().map(|volume| volume.pool().and_then(|pool| pool.id)),
            );
        }
        if !sizes.is_empty() && !state.can_be_fenced(host, detail) {
            capacity.unfenceable_hosts.push((*host).to_owned());
            continue;
        }
        pools.sort_unstable();
        pools.dedup();
        let is_target = |(name, other): &&(&str, HostOffer<'_>)| {
            name != host
                && other.zone == offer.zone
                && features.iter().all(|feature| !state.lacks(name, *feature))
                && provider_networks.iter().all(|network| state.has_provider_network(name, network))
                && pools.iter().all(|id| other.pools.iter().any(|pool| pool.id == *id))
        };
        let free = offers.iter().filter(is_target).filter_map(|(name, other)| {
            let allocated = state.allocated(name);
            Some((other.free_mib(allocated)?, other.vcpus.saturating_sub(allocated.vcpus)))
        });
        let gpus_fit = gpus.into_iter().all(|(model, counts)| {
            let targets = offers.iter().filter(is_target);
            let open = targets.filter(|(name, other)| other.free_mib(state.allocated(name)).is_some());
            all_fit(counts, open.map(|(name, _)| (state.free_gpus(name, model).into(), 0)).collect())
        });
        capacity.instances += sizes.len() as u64;
        if !(gpus_fit && all_fit(sizes, free.collect())) {
            capacity.uncovered_hosts.push((*host).to_owned());
        }
    }
    capacity
}

/// Places the largest first, each on the host with the most free memory. Sizes are MiB of memory and vCPUs, or GPUs and zero.
fn all_fit(mut sizes: Vec<(u64, u64)>, mut free: BinaryHeap<(u64, u64)>) -> bool {
    sizes.sort_unstable();
    sizes.into_iter().rev().all(|(memory_mib, vcpus)| {
        let mut skipped = Vec::new();
        while let Some(host) = free.pop().filter(|(free_mib, _)| *free_mib >= memory_mib) {
            if host.1 >= vcpus {
                free.extend(skipped.into_iter().chain([(host.0 - memory_mib, host.1 - vcpus)]));
                return true;
            }
            skipped.push(host);
        }
        false
    })
}
