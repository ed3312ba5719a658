//! Host selection. Pure: the leader uses it to propose a host, and `apply` to verify the proposal.
//!
//! The filter is a chain of named rules; the first rule that rejects a host is the one counted. An instance is first reduced to a
//! [`PlacementDemand`]. Equal demands get equal results from one `State`, so many identical waiting instances cost one evaluation
//! ([`VerdictCache`]). The policy is to spread: of the hosts that fit, the one with the most free memory wins. Hosts with
//! GPUs come last, so that other instances do not use up the memory that goes with those GPUs.

mod apply;
mod architecture;
mod connectivity;
pub(crate) mod explain;
mod gathering;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::Rc;

use rempart_api::gpu::InstanceGpus;
use rempart_api::storage::BootMode;
use rempart_api::{Kind, Urn};

use crate::core::agents::AgentFeature;
use crate::core::capacity::requirements::{Connectivity, InstanceSize, PlacementRule, size};
use crate::core::capacity::{Allocation, AntiAffinityGroup, HostOffer};
use crate::core::object::{Detail, Object};
use crate::core::planted::planted;
use crate::core::spec::Spec;
use crate::core::state::{Name, State};
use crate::storage::volumes::space::SpaceRequest;
pub use architecture::check_architecture;
use architecture::is_foreign;

/// Everything about an instance that decides where it fits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PlacementDemand {
    zone: String,
    vcpus: u32,
    memory_mib: u64,
    gpus: Option<InstanceGpus>,
    uefi: bool,
    /// The boot volume is for a CPU architecture that the hosts do not have.
    foreign_arch: bool,
    /// Space for the volumes that are not placed yet, or may move to another host.
    space: SpaceRequest,
    /// Hosts of the other volumes. The instance must run there, so they must all be the same host.
    volume_hosts: Vec<Name>,
    /// Hosts of the other members of its anti-affinity group.
    apart_from: Vec<String>,
    /// The instance's public addresses that the host must have in a routed block.
    routed: Vec<IpAddr>,
    /// The provider networks that the host must be connected to.
    provider_networks: BTreeSet<String>,
    /// Preferred network connectivity of the host.
    connectivity: Connectivity,
    /// The features that it wants of the host's agent.
    features: BTreeSet<AgentFeature>,
}

/// Returns the requirements that `instance` has of a host.
///
/// # Errors
/// [`PlacementRule::InstanceSize`] if its SKU was deleted before it was placed.
pub fn demand(state: &State, instance: &Object) -> Result<PlacementDemand, PlacementRule> {
    let (_, demand) = demand_of_any_architecture(state, instance)?;
    Ok(PlacementDemand { foreign_arch: is_foreign(state, instance), ..demand })
}

fn demand_of_any_architecture(
    state: &State,
    instance: &Object,
) -> Result<(InstanceSize, PlacementDemand), PlacementRule> {
    let Spec::Instance(spec) = &instance.spec else { return Err(PlacementRule::Unknown) };
    let size = size(state, instance).ok_or(PlacementRule::InstanceSize)?;
    let InstanceSize { vcpus, memory_mib, firmware } = size;
    let (mut space, mut reach) = (SpaceRequest::default(), Vec::new());
    for volume in state.strong_targets(instance) {
        let Some(volume) = state.get(&volume) else { continue };
        match (volume.placement(), &volume.spec) {
            _ if volume.incoming().is_some() => return Err(PlacementRule::VolumeMigrating),
            (Some(_), _) if state.can_change_host(volume) => space.add(volume.pool(), 0),
            (Some(placement), _) => reach.push(placement.host.clone()),
            (None, Spec::BlockStorage(spec)) => space.add(volume.pool(), spec.size_gb),
            _ => {}
        }
    }
    reach.sort_unstable();
    reach.dedup();
    let apart_from = AntiAffinityGroup::of(instance).map(|group| state.hosts_of_group(&group, instance));
    let demand = PlacementDemand {
        zone: spec.zone.to_string(),
        vcpus,
        memory_mib,
        gpus: state.required_gpus(instance),
        uefi: firmware == BootMode::Uefi,
        foreign_arch: false,
        space,
        volume_hosts: reach,
        apart_from: apart_from.unwrap_or_default(),
        routed: state.all_public_addresses(instance).filter(|address| state.is_routed(*address)).collect(),
        provider_networks: state.provider_networks_of(instance),
        connectivity: Connectivity::required(state, instance),
        features: state.wanted_features(instance),
    };
    Ok((size, demand))
}

/// Returns the size of `instance` if `host` can take it.
///
/// This is the check that `apply` runs. It omits the CPU architecture and the physical memory: they do not change after the leader's
/// choice, and old logs were written without these rules.
///
/// # Errors
/// The first rule that rejects the host.
pub(crate) fn fits(state: &State, instance: &Object, host: &str) -> Result<InstanceSize, PlacementRule> {
    let found = state.get(&Urn::global(Kind::Host, host)).ok_or(PlacementRule::Unknown)?;
    let (size, demand) = demand_of_any_architecture(state, instance)?;
    let offer = HostOffer { physical_mib: u64::MAX, ..HostOffer::of(found).ok_or(PlacementRule::Unknown)? };
    check(state, &demand, host, offer, state.allocated(host))?;
    Ok(size)
}

/// Checks that `host` can take a migrating instance or volume, whose volumes need `space`.
///
/// # Errors
/// The first rule that rejects the host.
pub(crate) fn takes_migration(
    state: &State,
    subject: &Object,
    space: SpaceRequest,
    host: &str,
    ignore_cordon: bool,
) -> Result<(), PlacementRule> {
    let source = subject.placement().and_then(|placement| HostOffer::named(state, &placement.host));
    let (source, offer) = source.zip(HostOffer::named(state, host)).ok_or(PlacementRule::Unknown)?;
    let instance = if let Detail::Instance(instance) = &subject.detail { Some(instance) } else { None };
    let (vcpus, memory_mib) = instance.and_then(|instance| instance.largest_size()).unwrap_or_default();
    let demand = PlacementDemand {
        zone: source.zone.to_owned(),
        vcpus,
        memory_mib,
        gpus: subject.gpus().cloned(),
        uefi: size(state, subject).is_some_and(|size| size.firmware == BootMode::Uefi),
        foreign_arch: false,
        space,
        volume_hosts: Vec::new(),
        apart_from: AntiAffinityGroup::of(subject)
            .map(|group| state.hosts_of_group(&group, subject))
            .unwrap_or_default(),
        routed: state.pinning_addresses(subject),
        provider_networks: state.provider_networks_of(subject),
        connectivity: Connectivity::Isolated,
        features: state.wanted_features(subject),
    };
    let offer = HostOffer { cordoned: offer.cordoned && !ignore_cordon, ..offer };
    check(state, &demand, host, offer, state.allocated(host))
}

/// Ranks a host as the target of a move: first by having every feature that `subject` uses, then by having no GPUs, then by the MiB
/// of its memory that are not allocated.
pub(crate) fn rank_as_target(state: &State, subject: &Object, host: &Object) -> (bool, bool, u64) {
    let allocated = state.allocated(host.urn.name());
    let has_features = state.missing_features(subject, host.urn.name()).is_empty();
    let rank = |offer: HostOffer<'_>| {
        (has_features, offer.gpus.is_empty(), offer.memory_mib.saturating_sub(allocated.memory_mib))
    };
    HostOffer::of(host).map(rank).unwrap_or_default()
}

/// How well a host that fits suits a demand; more is better.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Suitability {
    connectivity: Connectivity,
    /// False if the host's agent lacks a feature that the instance can do without.
    has_features: bool,
    /// False if the instance would take memory from a host with GPUs without needing any.
    spares_gpu_hosts: bool,
}

impl PlacementDemand {
    fn suitability(&self, state: &State, host: &str, offer: HostOffer<'_>) -> Suitability {
        Suitability {
            connectivity: offer.connectivity.min(self.connectivity),
            has_features: self.features.iter().all(|feature| !state.lacks(host, *feature)),
            spares_gpu_hosts: self.gpus.is_some() || offer.gpus.is_empty(),
        }
    }
}

/// Maximum number of fitting hosts to compare if none is ideal.
const MAX_CANDIDATES: usize = 1000;

/// Returns the host with the most free memory among those that fit and best suit the instance.
pub fn choose(state: &State, instance: &Object) -> Option<String> {
    choose_for(state, &demand(state, instance).ok()?)
}

/// Like [`choose`], for a demand. Tries schedulable hosts starting with the emptiest, which usually fits.
pub fn choose_for(state: &State, demand: &PlacementDemand) -> Option<String> {
    let fits = |host: &str| {
        let offer = HostOffer::named(state, host)?;
        check(state, demand, host, offer, state.allocated(host)).ok()?;
        Some(demand.suitability(state, host, offer))
    };
    match demand.volume_hosts.as_slice() {
        [volume_host] if !planted("disk-on-another-host") => {
            fits(volume_host).map(|_| volume_host.to_string())
        }
        [_, _, ..] if !planted("disk-on-another-host") => None,
        _ => {
            let enough = |free_mib| free_mib >= demand.memory_mib || planted("room-unchecked");
            let rooms = state.hosts_by_capacity(&demand.zone).take_while(|(free_mib, _)| enough(*free_mib));
            let ideal =
                Suitability { connectivity: demand.connectivity, has_features: true, spares_gpu_hosts: true };
            let mut best: Option<(Suitability, &str)> = None;
            let fitting = rooms.filter_map(|(_, host)| Some((fits(host)?, host)));
            for (suitability, host) in fitting.take(MAX_CANDIDATES) {
                if best.is_none_or(|(most, _)| suitability > most) {
                    best = Some((suitability, host));
                }
                if suitability == ideal {
                    break;
                }
            }
            best.map(|(_, host)| host.to_owned())
        }
    }
}

/// Evaluates every host for `instance`. Linear in the number of hosts.
pub fn verdict(state: &State, instance: &Object) -> PlacementVerdict {
    verdict_on(state, demand(state, instance).as_ref())
}

fn verdict_on(state: &State, demand: Result<&PlacementDemand, &PlacementRule>) -> PlacementVerdict {
    match demand {
        Ok(demand) => evaluate(state, demand),
        Err(rule) => PlacementVerdict::unknowable(state, *rule),
    }
}

/// The result of evaluating all hosts for one demand.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PlacementVerdict {
    /// The best host that fits.
    pub host: Option<String>,
    /// Number of rejected hosts, by rule.
    pub refusals: BTreeMap<PlacementRule, usize>,
    /// The first [`MAX_NAMED_HOSTS`] rejected hosts, each with its rule.
    pub by_name: Vec<(String, PlacementRule)>,
}

/// Maximum number of rejected hosts that are named to an operator.
pub const MAX_NAMED_HOSTS: usize = 50;

impl PlacementVerdict {
    fn refuse(&mut self, host: &str, rule: PlacementRule) {
        *self.refusals.entry(rule).or_insert(0) += 1;
        if self.by_name.len() < MAX_NAMED_HOSTS {
            self.by_name.push((host.to_owned(), rule));
        }
    }

    /// Nothing is known of the demand, so every host refuses by `rule`.
    fn unknowable(state: &State, rule: PlacementRule) -> PlacementVerdict {
        let mut verdict = PlacementVerdict::default();
        for host in state.of_kind(Kind::Host) {
            verdict.refuse(host.urn.name(), rule);
        }
        verdict
    }
}

fn evaluate(state: &State, demand: &PlacementDemand) -> PlacementVerdict {
    let mut verdict = PlacementVerdict::default();
    let mut most = None;
    for host in state.of_kind(Kind::Host) {
        let name = host.urn.name();
        let Some(offer) = HostOffer::of(host) else { continue };
        let allocated = state.allocated(name);
        match check(state, demand, name, offer, allocated) {
            Ok(()) => {
                let free_mib = offer.memory_mib.saturating_sub(allocated.memory_mib);
                let best = Some((demand.suitability(state, name, offer), free_mib));
                if best > most {
                    (most, verdict.host) = (best, Some(name.to_owned()));
                }
            }
            Err(rule) => verdict.refuse(name, rule),
        }
    }
    verdict
}

fn check(
    state: &State,
    demand: &PlacementDemand,
    name: &str,
    offer: HostOffer<'_>,
    allocated: Allocation,
) -> Result<(), PlacementRule> {
    let refuse = |rule, refused| if refused { Err(rule) } else { Ok(()) };
    refuse(PlacementRule::Joining, !offer.seen)?;
    refuse(PlacementRule::Zone, *offer.zone != *demand.zone)?;
    refuse(PlacementRule::Revoked, offer.revoked)?;
    refuse(PlacementRule::Unreachable, !offer.reachable)?;
    refuse(PlacementRule::Hypervisor, !offer.hypervisor)?;
    refuse(PlacementRule::Cordoned, offer.cordoned)?;
    for feature in demand.features.iter().filter(|feature| feature.is_essential()) {
        refuse(PlacementRule::Agent(*feature), state.lacks(name, *feature))?;
    }
    refuse(PlacementRule::Architecture, demand.foreign_arch)?;
    refuse(PlacementRule::Firmware, demand.uefi && !offer.uefi)?;
    refuse(
        PlacementRule::VolumeReach,
        demand.volume_hosts.iter().any(|volume_host| **volume_host != *name)
            && !planted("disk-on-another-host"),
    )?;
    refuse(
        PlacementRule::PublicAddress,
        demand.routed.iter().any(|address| !state.is_routed_to(name, *address)),
    )?;
    refuse(
        PlacementRule::ProviderNetwork,
        demand.provider_networks.iter().any(|network| !state.has_provider_network(name, network)),
    )?;
    refuse(PlacementRule::AntiAffinity, demand.apart_from.iter().any(|other| other == name))?;
    if planted("room-unchecked") {
        return Ok(());
    }
    let lacks_gpus = |gpus: &InstanceGpus| state.free_gpus(name, &gpus.model) < gpus.count;
    refuse(PlacementRule::Gpus, demand.gpus.as_ref().is_some_and(lacks_gpus))?;
    refuse(PlacementRule::PhysicalSize, demand.memory_mib > offer.physical_mib)?;
    refuse(PlacementRule::Vcpus, allocated.vcpus + u64::from(demand.vcpus) > offer.vcpus)?;
    refuse(PlacementRule::Memory, allocated.memory_mib + demand.memory_mib > offer.memory_mib)?;
    demand.space.check(state, offer, allocated)
}

/// A cache of verdicts by demand, valid for one `State`.
#[derive(Debug, Default)]
pub struct VerdictCache(RefCell<BTreeMap<Result<PlacementDemand, PlacementRule>, Rc<PlacementVerdict>>>);

impl VerdictCache {
    /// Returns the verdict for `instance`. `state` must be the same in every call.
    pub fn of(&self, state: &State, instance: &Object) -> Rc<PlacementVerdict> {
        let demand = demand(state, instance);
        let mut known = self.0.borrow_mut();
        if let Some(verdict) = known.get(&demand) {
            return verdict.clone();
        }
        let verdict = Rc::new(verdict_on(state, demand.as_ref()));
        known.insert(demand, verdict.clone());
        verdict
    }
}

#[cfg(test)]
mod tests;
