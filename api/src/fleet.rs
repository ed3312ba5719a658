//! Provider `rempart.fleet`: the hypervisor hosts, for operators.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Timestamp;
use crate::failover::{BmcStatus, FailoverStatus};
use crate::gpu::{GpuCapacity, HostGpu};
use crate::migration::{DrainStatus, MigrationSupport};

mod last_desired;
mod orphans;
mod placement;
mod pool;

pub use last_desired::{LastDesired, LastDisk, LastInstance, LastObject, LastVolume};
pub use orphans::{
    BlobOrphan, BlobOrphanClass, BlobOrphans, Leftover, LeftoverPart, NotAsked, Orphan, OrphanClass, Orphans,
    Repair,
};
pub use placement::{Placement, PlacementQuery, Placements};
pub use pool::{CephHealth, CephState, HostPool, PoolStatus, VolumePool};

/// The operator's settings for a host.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostSpec {
    /// Zone of the host; immutable once the host has connected. If empty, the host supplies it.
    #[schemars(extend("x-immutable" = true))]
    pub zone: String,
    /// Excludes the host from new placements.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub cordoned: bool,
    /// Overcommit ratios. A PUT that omits them resets them to [`Overcommit::default`].
    pub overcommit: Option<Overcommit>,
    /// The newest CPU model offered to guests, by its QEMU name (`Cascadelake-Server-noTSX`, `EPYC-Rome`). Defaults to the newest
    /// that the CPU supports. New instances get the newest model that all hosts in their zone offer.
    pub cpu_model: Option<String>,
    /// HTTPS URL of the host's BMC, through which the controllers power it off with Redfish. If the BMC manages several servers,
    /// add the path of this one, such as `/redfish/v1/Systems/1`.
    #[schemars(length(max = 255))]
    pub bmc_url: Option<String>,
    /// User name at the BMC.
    #[schemars(length(max = 255))]
    pub bmc_username: Option<String>,
    /// Password at the BMC. Never returned; a PUT that omits it keeps it, unless `bmcUrl` changes.
    #[schemars(with = "Option<String>")]
    #[secret(WriteOnly)]
    pub bmc_password: Option<Box<str>>,
    /// SHA-256 fingerprint of the BMC's TLS certificate, in hexadecimal. No other certificate is trusted; without it,
    /// `status.bmc.trouble` shows the fingerprint that the BMC presents.
    pub bmc_certificate_sha256: Option<String>,
}

/// Allocatable capacity as a percentage of physical capacity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Overcommit {
    /// Percentage of logical CPUs, 10..10000; defaults to 400.
    #[serde(default = "default_vcpu_percent")]
    #[schemars(range(min = 10, max = 10_000))]
    pub vcpu_percent: u32,
    /// Percentage of memory, 10..1000; defaults to 100.
    #[serde(default = "no_overcommit")]
    #[schemars(range(min = 10, max = 1000))]
    pub memory_percent: u32,
    /// Percentage of volume storage, 10..10000; defaults to 100. Volumes count with their virtual size.
    #[serde(default = "no_overcommit")]
    #[schemars(range(min = 10, max = 10_000))]
    pub disk_percent: u32,
}

impl Default for Overcommit {
    fn default() -> Overcommit {
        Overcommit {
            vcpu_percent: default_vcpu_percent(),
            memory_percent: no_overcommit(),
            disk_percent: no_overcommit(),
        }
    }
}

fn default_vcpu_percent() -> u32 {
    400
}

fn no_overcommit() -> u32 {
    100
}

/// The overall state of a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum HostState {
    /// Created or enrolled, but has not reported yet.
    Joining,
    /// Accepts instances.
    Ready,
    /// Excluded from new placements by an operator.
    Cordoned,
    /// The hypervisor service is not responding.
    NoHypervisor,
    /// The agent is unreachable.
    Unreachable,
    /// The host's identity was revoked.
    Revoked,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// Amounts of CPU, memory and storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostResources {
    /// CPUs.
    pub vcpus: u64,
    /// Memory in MiB.
    #[serde(rename = "memoryMiB")]
    pub memory_mib: u64,
    /// Volume storage in MiB; absent if unlimited.
    #[serde(rename = "diskMiB", skip_serializing_if = "Option::is_none", default)]
    pub disk_mib: Option<u64>,
}

/// Status of a host, in addition to the common state and conditions.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostStatus {
    /// Overall state.
    pub host_state: HostState,
    /// Whether the agent is reachable.
    pub reachable: bool,
    /// Time at which `reachable` last changed; absent if the host has never connected.
    pub since: Option<Timestamp>,
    /// Time at which the host's report last changed. A reachable host has been in contact within the last few seconds.
    pub reported_at: Option<Timestamp>,
    /// The host's report: capacity, virtualisation, versions, boot ID, unexpected domains.
    pub host: HostReport,
    /// Allocatable capacity, including overcommit.
    pub allocatable: HostResources,
    /// Allocated capacity.
    pub allocated: HostResources,
    /// Number of instances bound to the host.
    pub instances: u64,
    /// Number of volumes bound to the host.
    pub volumes: u64,
    /// Time of enrolment; absent if the host has never enrolled.
    pub enrolled_at: Option<Timestamp>,
    /// Time at which the host's identity was revoked.
    pub revoked_at: Option<Timestamp>,
    /// Progress of the host's drain; absent unless it is being drained.
    pub drain: Option<DrainStatus>,
    /// The host's failover; absent unless it is unreachable or fenced.
    pub failover: Option<FailoverStatus>,
    /// The result of the checks of its BMC; absent if it has none.
    pub bmc: Option<BmcStatus>,
    /// The GPUs that the host has or that its instances need, by model.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub gpu_capacity: Vec<GpuCapacity>,
}

/// A host's report about itself.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostReport {
    /// Logical CPUs.
    pub vcpus: u32,
    /// Memory in MiB.
    #[serde(rename = "memoryMiB")]
    pub memory_mib: u64,
    /// Volume storage in MiB.
    #[serde(rename = "diskMiB")]
    pub disk_mib: u64,
    /// The virtualisation in use.
    pub virtualization: Virtualization,
    /// Kernel boot ID.
    pub boot_id: String,
    /// Version of the agent.
    pub agent_version: String,
    /// Health of the hypervisor service.
    pub hypervisor: HypervisorHealth,
    /// Domains that Rempart does not manage. They are left untouched.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub unexpected_domains: Vec<UnexpectedDomain>,
    /// Files in the agent's directories, and domains, that are not in the host's desired state. They are left untouched.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub leftovers: Vec<Leftover>,
    /// The hardware of leftover instances by UID, unless it is that of release 0.4.0.
    #[serde(skip_serializing_if = "std::collections::BTreeMap::is_empty", default)]
    pub leftover_hardware: std::collections::BTreeMap<String, crate::hardware::LeftoverHardware>,
    /// Usage of the volume file system; absent if the agent does not report it.
    pub disk: Option<DiskUsage>,
    /// The host's setup for tenant networks; absent if it carries none.
    pub network: Option<HostNetwork>,
    /// The storage pools configured on the host.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub pools: Vec<HostPool>,
    /// The agent's support for migrations; absent if it has none.
    pub migration: Option<MigrationSupport>,
    /// The server's SMBIOS UUID, which identifies it at its BMC; absent if unknown.
    #[schemars(with = "Option<String>")]
    pub system_uuid: Option<uuid::Uuid>,
    /// The GPUs that the operator offers on the host.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub gpus: Vec<HostGpu>,
    /// Whether the host's proxies can serve gRPC, which needs HAProxy 3.0.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub supports_grpc: bool,
}

/// A host's connectivity to other hosts and to the external network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostNetwork {
    /// Tunnel endpoint to which other hosts send tenant traffic.
    #[schemars(with = "String")]
    pub tunnel_address: std::net::IpAddr,
    /// Whether the host has an interface on the external network, which its guests need for public addresses.
    pub outside: bool,
}

/// Usage of the file system that holds a host's volumes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DiskUsage {
    /// Total size in MiB.
    #[serde(rename = "sizeMiB")]
    pub size_mib: u64,
    /// Free space in MiB.
    #[serde(rename = "freeMiB")]
    pub free_mib: u64,
    /// Reserved space in MiB. With less free space, the host accepts no new volumes.
    #[serde(rename = "reserveMiB")]
    pub reserve_mib: u64,
    /// Free space in MiB below which a warning is raised.
    #[serde(rename = "warningMiB")]
    pub warning_mib: u64,
    /// Space used by volumes in MiB.
    #[serde(rename = "volumesMiB")]
    pub volumes_mib: u64,
    /// Additional space that volumes need to reach their virtual size, in MiB.
    #[serde(rename = "growthMiB")]
    pub growth_mib: u64,
    /// Space used by cached images in MiB.
    #[serde(rename = "imagesMiB")]
    pub images_mib: u64,
    /// Space used by volume copies (image captures and quarantined volumes) in MiB.
    #[serde(rename = "copiesMiB")]
    pub copies_mib: u64,
}

impl DiskUsage {
    /// Returns whether free space is low. New volumes are still placed on the host.
    pub fn is_low(&self) -> bool {
        self.free_mib < self.warning_mib
    }

    /// Returns whether the disk is too full for new placements that need space.
    pub fn is_nearly_full(&self) -> bool {
        self.free_mib < self.reserve_mib
    }
}

/// The virtualisation stack of a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Virtualization {
    /// KVM, or software emulation.
    pub acceleration: Acceleration,
    /// Human-readable reason for the choice of acceleration.
    pub reason: String,
    /// Hypervisor version, such as "QEMU 7.2.22".
    pub hypervisor_version: String,
    /// libvirt version, such as "9.0.0".
    pub libvirt_version: String,
    /// Whether UEFI firmware for guests is installed.
    pub uefi: bool,
    /// Virtual hardware available to guests; absent if the agent does not report it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub guest_hardware: Option<Box<GuestHardware>>,
}

/// The virtual hardware that a host offers, by its QEMU and libvirt names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GuestHardware {
    /// Versioned machine types, such as `pc-q35-7.2`.
    pub machines: Vec<String>,
    /// CPU models, such as `EPYC-Rome`; empty under emulation.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub cpu_models: Vec<String>,
    /// CPU flags that mitigate vulnerabilities or indicate immunity, such as `md-clear`.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub cpu_features: Vec<String>,
}

/// The execution mode of guests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Acceleration {
    /// Hardware virtualisation with KVM.
    Kvm,
    /// QEMU's software emulation: fully functional but slow.
    #[default]
    Emulation,
}

/// Health of the hypervisor service (libvirtd).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HypervisorHealth {
    /// Whether the service responds.
    pub available: bool,
    /// Human-readable reason if it does not.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub reason: String,
    /// Time of the last change.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub since: Option<Timestamp>,
}

/// A domain on a host that is not in the desired state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnexpectedDomain {
    /// UUID in libvirt.
    pub uuid: String,
    /// Name of the domain.
    pub name: String,
    /// Whether the domain is running.
    pub running: bool,
}
