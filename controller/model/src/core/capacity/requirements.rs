//! The size and connectivity that an instance requires, and the rules by which a host can fail to provide them.

use rempart_api::Kind;
use rempart_api::storage::BootMode;

use super::HostOffer;
use crate::core::agents::AgentFeature;
use crate::core::message::Message;
use crate::core::object::{Detail, HostDetail, Object};
use crate::core::spec::Spec;
use crate::core::state::State;

/// A reason why a host cannot take an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PlacementRule {
    /// No such host, or not a host.
    Unknown,
    /// The instance's SKU was deleted, so its size is unknown.
    InstanceSize,
    /// The host is in another zone.
    Zone,
    /// The host has not connected yet.
    Joining,
    /// The host's identity was revoked.
    Revoked,
    /// The host's agent is unreachable.
    Unreachable,
    /// The host's hypervisor service does not respond.
    Hypervisor,
    /// The host is cordoned.
    Cordoned,
    /// The boot volume is for another CPU architecture.
    Architecture,
    /// No UEFI firmware for guests.
    Firmware,
    /// A volume of the instance has its data on another host.
    VolumeReach,
    /// The host has another instance of the same anti-affinity group.
    AntiAffinity,
    /// The host has less physical memory than the instance, regardless of overcommit.
    PhysicalSize,
    /// Not enough virtual CPUs left.
    Vcpus,
    /// Not enough memory left.
    Memory,
    /// Not enough space left for the instance's volumes.
    Disk,
    /// The host's disk is nearly full, regardless of the allocation, so it takes no new volumes.
    DiskNearlyFull,
    /// The host has no access to the storage pool of one of the instance's volumes.
    Pool,
    /// A storage pool of the instance's volumes is fully allocated, or nearly full.
    PoolSpace,
    /// A volume of the instance is being migrated, so its host is not known yet.
    VolumeMigrating,
    /// A public address of the instance is routed to another host.
    PublicAddress,
    /// Not enough GPUs of the instance's model left.
    Gpus,
    /// The host has no working link to a provider network of the instance.
    ProviderNetwork,
    /// The host's agent lacks a feature that the instance uses.
    Agent(AgentFeature),
}

impl PlacementRule {
    /// Describes the rejected `hosts`, which are a name or a number. Tenants never see host names.
    pub fn describe(self, hosts: &str) -> Message {
        match self {
            PlacementRule::Agent(feature) => {
                message!("agent.placement", "{hosts} with an agent that is too old for {}", feature.noun())
            }
            PlacementRule::Unknown => message!("placement.unknown", "{hosts} unknown"),
            PlacementRule::InstanceSize => {
                message!("placement.sku-unknown", "{hosts} unable to resolve the instance's SKU")
            }
            PlacementRule::Zone => message!("placement.other-zone", "{hosts} in another zone"),
            PlacementRule::Joining => message!("placement.joining", "{hosts} still joining"),
            PlacementRule::Revoked => message!("placement.revoked", "{hosts} out of service"),
            PlacementRule::Unreachable => message!("placement.unreachable", "{hosts} unreachable"),
            PlacementRule::Hypervisor => {
                message!("placement.hypervisor-down", "{hosts} with an unavailable hypervisor")
            }
            PlacementRule::Cordoned => message!("placement.cordoned", "{hosts} cordoned"),
            PlacementRule::Architecture => {
                message!("placement.other-architecture", "{hosts} with a different CPU architecture")
            }
            PlacementRule::Firmware => message!("placement.firmware", "{hosts} without UEFI firmware"),
            PlacementRule::VolumeReach => {
                message!("placement.volumes-inaccessible", "{hosts} without access to the instance's volumes")
            }
            PlacementRule::AntiAffinity => message!(
                "placement.anti-affinity",
                "{hosts} with another instance of the same anti-affinity group"
            ),
            PlacementRule::PhysicalSize => {
                message!("placement.too-small", "{hosts} smaller than the instance")
            }
            PlacementRule::Vcpus => message!("placement.no-cpu", "{hosts} with insufficient vCPUs"),
            PlacementRule::Memory => message!("placement.no-memory", "{hosts} with insufficient memory"),
            PlacementRule::Gpus => {
                message!("placement.no-gpus", "{hosts} without enough free GPUs of the required model")
            }
            PlacementRule::Pool => {
                message!("placement.pool", "{hosts} without the storage that the instance's volumes require")
            }
            PlacementRule::VolumeMigrating => {
                message!("placement.volume-migrating", "{hosts} waiting for a volume that is being moved")
            }
            PlacementRule::PublicAddress => message!(
                "placement.public-address",
                "{hosts} without the routed block of the instance's public IP"
            ),
            PlacementRule::ProviderNetwork => {
                message!("placement.provider-network", "{hosts} without the instance's provider network")
            }
            PlacementRule::PoolSpace => {
                message!("placement.no-pool-space", "{hosts} with insufficient space in the storage pool")
            }
            PlacementRule::Disk => message!("placement.no-disk", "{hosts} with insufficient disk space"),
            PlacementRule::DiskNearlyFull => {
                message!("placement.disk-nearly-full", "{hosts} with a nearly full disk")
            }
        }
    }

    /// Returns the description without its subject: "in another zone".
    pub(crate) fn tenant_description(self) -> String {
        self.describe("").trim_start().to_owned()
    }
}

/// An instance's size and firmware.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct InstanceSize {
    /// Virtual CPUs.
    pub(crate) vcpus: u32,
    /// Memory in MiB.
    pub(crate) memory_mib: u64,
    /// Boot firmware.
    pub(crate) firmware: BootMode,
}

/// A level of connectivity. Each level includes the previous ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Connectivity {
    /// Nothing.
    Isolated,
    /// Guests of its network on other hosts.
    Network,
    /// Egress through the host's own uplink.
    Outbound,
    /// The external network: public addresses and egress.
    External,
}

impl Connectivity {
    /// Returns the connectivity that a host provides.
    pub(crate) fn of_host(host: &HostDetail) -> Connectivity {
        match &host.report.network {
            None => Connectivity::Isolated,
            Some(network) if network.outside => Connectivity::External,
            Some(_) if host.uplink.forwards() => Connectivity::Outbound,
            Some(_) => Connectivity::Network,
        }
    }
}

/// Returns the size of `instance`; `None` if its SKU was deleted before it was placed.
pub(crate) fn size(state: &State, instance: &Object) -> Option<InstanceSize> {
    let Spec::Instance(spec) = &instance.spec else { return None };
    if let Detail::Instance(detail) = &instance.detail
        && let Some(hardware) = &detail.hardware
    {
        return Some(InstanceSize {
            vcpus: hardware.vcpus,
            memory_mib: hardware.memory_mib,
            firmware: hardware.firmware,
        });
    }
    let sku = state.resolve(&spec.sku_ref, Kind::InstanceSku, &instance.urn).ok()?;
    let Spec::InstanceSku(sku) = &state.get(&sku)?.spec else { return None };
    let volume = state.resolve(&spec.boot_volume.device_ref, Kind::BlockStorage, &instance.urn).ok()?;
    let firmware = match &state.get(&volume)?.detail {
        Detail::Volume(volume) => volume.boot.unwrap_or_default(),
        _ => BootMode::default(),
    };
    Some(InstanceSize { vcpus: sku.vcpu, memory_mib: u64::from(sku.ram) * 1024, firmware })
}

/// Returns whether `host` can give this many additional vCPUs and MiB of memory to one of its instances.
pub(crate) fn has_capacity(state: &State, host: &str, (vcpus, memory_mib): (u32, u64)) -> bool {
    let Some(offer) = HostOffer::named(state, host) else { return false };
    let allocated = state.allocated(host);
    // A request for no increase always fits, however full the host is.
    (vcpus == 0 || allocated.vcpus + u64::from(vcpus) <= offer.vcpus)
        && (memory_mib == 0 || allocated.memory_mib + memory_mib <= offer.memory_mib)
}
