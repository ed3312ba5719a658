//! Provider `rempart.fleet`: the hypervisor hosts, for operators.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::Timestamp;
use crate::migration::{DrainStatus, MigrationSupport};

mod last_desired;
mod placement;
mod pool;

pub use last_desired::{LastDesired, LastDisk, LastInstance, LastObject, LastVolume};
pub use placement::{Placement, PlacementQuery, Placements};
pub use pool::{HostPool, PoolStatus, VolumePool};

/// The operator's settings for a host.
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
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub overcommit: Option<Overcommit>,
    /// The newest CPU model offered to guests, by its QEMU name (`Cascadelake-Server-noTSX`, `EPYC-Rome`). Defaults to the newest
    /// that the CPU supports. New instances get the newest model that all hosts in their zone offer.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub cpu_model: Option<String>,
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
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostStatus {
    /// Overall state.
    pub host_state: HostState,
    /// Whether the agent is reachable.
    pub reachable: bool,
    /// Time at which `reachable` last changed; absent if the host has never connected.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub since: Option<Timestamp>,
    /// Time at which the host's report last changed. A reachable host has been in contact within the last few seconds.
    #[serde(skip_serializing_if = "Option::is_none", default)]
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
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub enrolled_at: Option<Timestamp>,
    /// Time at which the host's identity was revoked.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub revoked_at: Option<Timestamp>,
    /// Progress of the host's drain; absent unless it is being drained.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub drain: Option<DrainStatus>,
}

/// A host's report about itself.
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
    /// Usage of the volume file system; absent if the agent does not report it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub disk: Option<DiskUsage>,
    /// The host's setup for tenant networks; absent if it carries none.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub network: Option<HostNetwork>,
    /// The storage pools configured on the host.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub pools: Vec<HostPool>,
    /// The agent's support for migrations; absent if it has none.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub migration: Option<MigrationSupport>,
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

/// The remains of an object that is not in a host's desired state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Leftover {
    /// UID of the object.
    #[schemars(with = "String")]
    pub uid: Uuid,
    /// The remaining parts.
    pub parts: Vec<LeftoverPart>,
    /// Disk space used by the files, in bytes.
    pub bytes: u64,
    /// Whether a running domain, its own or another, has it open.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub running: bool,
    /// The reason why a requested repair failed, or another obstacle.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub trouble: String,
    /// The last desired state that the host received, which is enough to recreate the resource.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub last_desired: Option<Box<LastDesired>>,
}

/// A part of a leftover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LeftoverPart {
    /// A domain defined by a Rempart agent.
    Domain,
    /// A volume file.
    Volume,
    /// A cloud-init seed.
    Seed,
    /// A guest's directory, with its serial log and firmware variables.
    GuestDirectory,
    /// A copy of a volume that is being captured as an image.
    Capture,
    /// Files that an operator quarantined.
    Quarantined,
}

/// Objects without a resource, and resources without their object, as reported by hosts and reachable controllers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Orphans {
    /// Orphans on hosts; at most 1000.
    pub items: Vec<Orphan>,
    /// Whether the list is truncated. The rest appear as these are resolved.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub more: bool,
    /// Orphans on controllers.
    #[serde(default)]
    pub blobs: BlobOrphans,
}

/// An orphan on a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Orphan {
    /// Identifier for repairs: `HOST:UID`.
    pub id: String,
    /// Type of problem.
    pub class: OrphanClass,
    /// Name of the host.
    pub host: String,
    /// The resource, if it exists.
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none", default)]
    pub reference: Option<String>,
    /// The parts that exist on the host.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub parts: Vec<LeftoverPart>,
    /// Disk space used by those parts, in bytes.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub bytes: Option<u64>,
    /// Whether a running domain, its own or another, has it open. If so, nothing is moved or removed.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub running: bool,
    /// Description and next step.
    pub message: String,
    /// The former resource, as last known to the host.
    #[serde(rename = "lastRef", skip_serializing_if = "Option::is_none", default)]
    pub last_reference: Option<String>,
    /// Whether the orphan can be adopted: returned to its tenant by recreating the resource.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub adoptable: bool,
    /// The repair that is currently available.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub repair: Option<Repair>,
    /// The repair that was requested and that the host has not confirmed yet.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub ordered: Option<Repair>,
}

/// The type of an orphan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum OrphanClass {
    /// Files or a domain created by a Rempart agent, with no resource bound to that host.
    Leftover,
    /// Leftover files that were quarantined.
    Quarantined,
    /// A domain that no Rempart agent created.
    ForeignDomain,
    /// A resource whose host reports that its data is lost.
    Lost,
    /// A resource that is bound to a revoked host.
    HostRevoked,
}

/// Image data (blobs) on controllers without a resource, and resources whose blob is missing. There are no manual repairs: each
/// controller reconciles its own blobs.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BlobOrphans {
    /// At most 1000 items.
    pub items: Vec<BlobOrphan>,
    /// Whether the list is truncated. The rest appear as these are resolved.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub more: bool,
    /// Controllers that are not covered by this report.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub not_asked: Vec<NotAsked>,
}

/// A controller that did not report its blobs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NotAsked {
    /// Controller ID.
    pub controller: u64,
    /// The reason.
    pub why: String,
}

/// Preferred name of [`NotAsked`].
pub type UnreportedController = NotAsked;

/// A blob that is unreferenced or missing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BlobOrphan {
    /// File name in the controller's blob store: `SHA256.FORMAT`.
    pub name: String,
    /// Type of problem.
    pub class: BlobOrphanClass,
    /// The controller that has or lacks the blob; absent if no controller has it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub controller: Option<u64>,
    /// Actual or expected size in bytes.
    pub bytes: u64,
    /// Time at which the controller detected the problem; reset by a restart. Absent just after detection.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub since: Option<Timestamp>,
    /// Earliest time at which the blob is removed automatically.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub goes_at: Option<Timestamp>,
    /// The first 20 volumes and images that refer to the blob.
    #[serde(rename = "refs", skip_serializing_if = "Vec::is_empty", default)]
    pub references: Vec<String>,
    /// Description of the automatic handling and of the next step.
    pub message: String,
}

/// The type of an orphaned blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum BlobOrphanClass {
    /// Referenced, but missing from every controller that was queried.
    Lost,
    /// Missing from one controller, but present on another.
    Missing,
    /// Present on a controller, but unreferenced.
    Unneeded,
}

/// A repair that an operator can request for an orphan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Repair {
    /// The host moves the files aside and undefines the domain, which must be off. No data is deleted.
    Quarantine,
    /// The host deletes the quarantined files.
    Remove,
    /// Completes the deletion of a resource on a revoked host without that host's confirmation.
    Release,
}

impl Repair {
    /// Returns the name used in paths.
    pub const fn name(self) -> &'static str {
        match self {
            Repair::Quarantine => "quarantine",
            Repair::Remove => "remove",
            Repair::Release => "release",
        }
    }

    /// Returns the repair with the given name.
    pub fn from_name(name: &str) -> Option<Repair> {
        [Repair::Quarantine, Repair::Remove, Repair::Release].into_iter().find(|repair| repair.name() == name)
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
