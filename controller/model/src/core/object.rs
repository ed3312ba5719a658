//! A stored resource: the client's spec, the control plane's decisions, and the host's reports.

mod access;
mod backup;
mod channel;
mod cpu;
mod fence;
mod hardware;
mod host;
mod image;
mod inference;
pub(crate) mod instance;
mod layout;
mod metering;
mod migration;
mod network_services;
mod object_storage;
mod service;
mod session;
mod settings;
mod snapshot;
mod user;
mod volume;
mod work;
mod workspace_key;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use rempart_api::network::Cidr;
use rempart_api::{Status, StringMap, Timestamp, Urn};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::command::network::HealthResults;
use super::spec::Spec;
use super::transition::Overdue;
pub use access::{AccessState, TenantDetail};
pub use backup::{
    BackupDetail, BackupDisk, BackupGeneration, RefusedBackups, RestoredFrom, ScheduleDetail, TargetDetail,
};
pub use channel::{AlertKey, ChannelDetail, EventType};
pub use cpu::{CpuFeatures, CpuModel};
pub use fence::{BlocklistEntry, CephRevocation, Fence, FenceObstacle};
pub use hardware::{Hardware, HardwareDisk, HardwareNic, MachineType};
pub use host::{HostAddresses, HostCredential, HostDetail};
pub use image::{DownloadProgress, ImageDetail, ImageDownload};
pub use inference::{EndpointRollout, EngineSettings, ModelDetail, ModelFootprint, StoredModel};
pub use instance::{
    CdFile, DesiredPower, DetachingDisk, ImportedIdentity, InstanceDetail, OffCause, PendingBootVolume,
    PendingChange, PendingDataVolume, PendingSize, RescueMode, RescueSystem,
};
pub use layout::{Layout, ReadError};
pub use metering::{MeteredPeriod, Meters, OpenInterval};
pub use migration::{
    AbortRequest, AwaitedChanges, DrainDetail, GuestImpact, IncomingPlacement, MigrationDetail,
    MigrationMember, MigrationTraits, Preflight,
};
pub use network_services::{
    BalancerDetail, CertificateDetail, IssuedCertificate, NatGatewayDetail, OrderChallenges, OrderFailure,
    ProxyState, RetainedCertificate, ServedCertificate,
};
pub use object_storage::{AccountDetail, GatewayReport};
pub use service::{ServiceDetail, ServiceReport, ServiceState};
pub use session::{Proof, SessionDetail};
pub use settings::{InstanceSettings, InternetAccess, SavedGroup, SavedMetadata, SavedNic, SavedPublicIp};
pub use snapshot::{CopiedFrom, SnapshotDetail, SnapshotGuest, SnapshotState, SnapshotVolume};
pub use user::{StoredPasskey, UserDetail};
pub use volume::{CustomerKey, EncryptedUpload, ImageCapture, ImportedTpm, VolumeBackups, VolumeDetail};
pub use work::{Failure, HostAssignment, ObservedState, Placement};
pub use workspace_key::{KeyCondition, KeyDetail, KeyProblem, WrappedKey};

/// One incarnation of a resource. Also its row in Postgres (`resource.body`), so changes must be backward compatible.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Object {
    /// Version of this layout.
    pub schema: Layout,
    /// Name.
    pub urn: Urn,
    /// Unique id; a reused name gets a new one.
    pub uid: Uuid,
    /// Client's labels.
    #[serde(skip_serializing_if = "SparseMap::are_none", default)]
    pub labels: SparseMap,
    /// Client's annotations.
    #[serde(skip_serializing_if = "SparseMap::are_none", default)]
    pub annotations: SparseMap,
    /// Extensions the operator accepts.
    #[serde(skip_serializing_if = "SparseMap::are_none", default)]
    pub extensions: SparseMap,
    /// Time at which the first PUT was accepted.
    pub created_at: Timestamp,
    /// Time at which the last request was accepted.
    pub modified_at: Timestamp,
    /// Time at which deletion was requested.
    pub deleted_at: Option<Timestamp>,
    /// Generation: raised by accepted requests only.
    pub resource_version: u64,
    /// Log index of the last change of any sort.
    pub changed_index: u64,
    /// The client's desired state.
    pub spec: Spec,
    /// State and its history.
    pub status: Status,
    /// Kind-specific internal state.
    #[serde(skip_serializing_if = "Detail::is_none", default)]
    pub detail: Detail,
    /// Record of a missed step deadline. Use [`super::transition::overdue`] to check whether it still applies.
    pub overdue: Option<Box<Overdue>>,
    /// The resource that it was created for, from cluster version 4 on. From version 5 on, it follows the annotation.
    pub owner: Option<Box<Owner>>,
    /// The open usage interval of a billable resource, from cluster version 6 on. The transaction sets it at every write.
    pub interval: Option<Arc<OpenInterval>>,
}

/// The resource that another one was created for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Owner {
    /// URN of the owner, which need not exist unless it manages the part.
    pub urn: Urn,
    /// The owner is a composite resource, and only its reconciler changes the part.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub manages: bool,
    /// Uid of the owner; nil while the part waits for its owner to be created. `None` if the part is managed, or was recorded before
    /// cluster version 5.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub uid: Option<Uuid>,
}

/// A client's labels, annotations or extensions. Most objects have none, so the empty map costs only a pointer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(from = "StringMap")]
pub struct SparseMap(Option<Box<StringMap>>);

impl SparseMap {
    pub(crate) fn are_none(&self) -> bool {
        self.0.is_none()
    }
}

impl From<StringMap> for SparseMap {
    fn from(texts: StringMap) -> SparseMap {
        SparseMap((!texts.is_empty()).then(|| Box::new(texts)))
    }
}

impl std::ops::Deref for SparseMap {
    type Target = StringMap;

    fn deref(&self) -> &StringMap {
        static NONE: StringMap = StringMap::new();
        self.0.as_deref().unwrap_or(&NONE)
    }
}

impl Object {
    /// Counts a request accepted at `now`. SECA requires `lastModifiedAt` to change with every request, so it runs ahead of the
    /// clock if several arrive within a millisecond.
    pub(crate) fn count_request(&mut self, now: Timestamp) {
        if self.resource_version > 0 {
            let next = Timestamp::from_unix_ms(self.modified_at.unix_ms() + 1);
            self.modified_at = now.max(next);
        }
        self.resource_version += 1;
    }

    /// Deletion was requested.
    pub fn is_deleting(&self) -> bool {
        self.deleted_at.is_some()
    }

    /// Returns the object's host assignment; `None` for kinds that involve no host.
    pub fn work(&self) -> Option<&HostAssignment> {
        match &self.detail {
            Detail::Instance(instance) => Some(&instance.work),
            Detail::Volume(volume) => Some(&volume.work),
            _ => None,
        }
    }

    pub(crate) fn work_mut(&mut self) -> Option<&mut HostAssignment> {
        match &mut self.detail {
            Detail::Instance(instance) => Some(&mut instance.work),
            Detail::Volume(volume) => Some(&mut volume.work),
            _ => None,
        }
    }

    /// Returns a value that changes whenever the host's work for this object does; `None` if the object is not placed.
    pub(crate) fn task(&self) -> Option<(&Placement, u64, u64, bool)> {
        let power = match &self.detail {
            Detail::Instance(instance) => instance.power.generation,
            _ => 0,
        };
        Some((self.placement()?, self.host_generation(), power, self.is_deleting()))
    }

    /// Returns the object's placement, if any.
    pub fn placement(&self) -> Option<&Placement> {
        self.work()?.placement()
    }

    /// Returns the generation of the host's desired state; 0 for kinds that involve no host.
    pub fn host_generation(&self) -> u64 {
        self.work().map_or(0, HostAssignment::generation)
    }

    /// Returns the disks that await hot-unplug.
    pub(crate) fn detaching_disks(&self) -> &[DetachingDisk] {
        match &self.detail {
            Detail::Instance(instance) => &instance.leaving,
            _ => &[],
        }
    }

    fn pending_change(&self) -> Option<&PendingChange> {
        match &self.detail {
            Detail::Instance(instance) => instance.pending.as_deref(),
            _ => None,
        }
    }

    /// Returns the volumes that this instance gets once its guest has stopped, the boot volume first.
    pub(crate) fn pending_volumes(&self) -> impl Iterator<Item = &Urn> {
        self.pending_change()
            .into_iter()
            .flat_map(|change| &change.boot_volume)
            .flat_map(PendingBootVolume::volumes)
    }

    pub(crate) fn is_being_resized(&self) -> bool {
        self.pending_change().is_some_and(|change| change.size.is_some())
    }

    /// Returns the volumes of a snapshot, or those whose snapshot a backup is being made from.
    pub(crate) fn snapshot_volumes(&self) -> &[SnapshotVolume] {
        match &self.detail {
            Detail::Snapshot(snapshot) => &snapshot.volumes,
            Detail::Backup(backup) => &backup.kept,
            _ => &[],
        }
    }

    /// Whether it is a snapshot that its host takes or restores, or a backup that is not stored yet.
    pub(crate) fn is_copy_in_flight(&self) -> bool {
        match &self.detail {
            Detail::Snapshot(snapshot) => !snapshot.is_taken() || snapshot.restore.is_some(),
            Detail::Backup(backup) => !backup.is_stored(),
            _ => false,
        }
    }

    /// Whether something of it is, or may be, in a backup target.
    pub(crate) fn is_in_target(&self) -> bool {
        matches!(&self.detail, Detail::Backup(backup) if !backup.removed)
    }

    /// Returns whether this is an instance whose attached `volume` is still on another host.
    pub(crate) fn awaits_volume(&self, volume: Uuid) -> bool {
        matches!(&self.detail, Detail::Instance(instance) if instance.awaited_volumes().contains(&volume))
    }

    /// Returns whether a hot-unplug of `volume` was requested and has not completed.
    pub(crate) fn is_detaching(&self, volume: &Urn) -> bool {
        self.detaching_disks().iter().any(|disk| disk.volume == *volume)
    }
}

/// Kind-specific internal state, stored in addition to spec and status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub enum Detail {
    /// Nothing.
    #[default]
    None,
    /// Detail of an instance.
    Instance(Box<InstanceDetail>),
    /// Detail of a volume.
    Volume(Box<VolumeDetail>),
    /// Detail of an image.
    Image(Box<ImageDetail>),
    /// Detail of a host.
    Host(Box<HostDetail>),
    /// Detail of a network or subnet for which the server allocated a block.
    Blocks(Box<BlocksDetail>),
    /// Detail of a NIC.
    Nic(Box<NicDetail>),
    /// Detail of a public IP.
    PublicIp(Box<PublicIpDetail>),
    /// Detail of a snapshot.
    Snapshot(Box<SnapshotDetail>),
    /// Detail of a backup.
    Backup(Box<BackupDetail>),
    /// Detail of a backup target or bucket.
    BackupTarget(Box<TargetDetail>),
    /// Detail of a migration.
    Migration(Box<MigrationDetail>),
    /// Detail of a backup schedule whose retention has been shortened.
    BackupSchedule(Box<ScheduleDetail>),
    /// Detail of a language model.
    Model(Box<ModelDetail>),
    /// Detail of a user account.
    User(Box<UserDetail>),
    /// Detail of a load balancer that has a host.
    LoadBalancer(Box<BalancerDetail>),
    /// Detail of an automatic certificate that has been ordered.
    Certificate(Box<CertificateDetail>),
    /// Detail of a NAT gateway that has a host.
    NatGateway(Box<NatGatewayDetail>),
    /// Detail of a session.
    Session(Box<SessionDetail>),
    /// Detail of a model endpoint whose last change has not succeeded, or not yet.
    Endpoint(Box<EndpointRollout>),
    /// Detail of a notification channel.
    Channel(Box<ChannelDetail>),
    /// Detail of the object gateway.
    Gateway(Box<GatewayReport>),
    /// Detail of an object storage account.
    Account(Box<AccountDetail>),
    /// Detail of a tenant.
    Tenant(Box<TenantDetail>),
    /// Detail of a workspace key.
    WorkspaceKey(Box<KeyDetail>),
}

impl Detail {
    fn is_none(&self) -> bool {
        matches!(self, Detail::None)
    }
}

/// The resolved CIDR blocks of a network or subnet. Not stored if the spec fully determines them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct BlocksDetail {
    /// Main block.
    pub cidr: Cidr,
    /// A network's additional blocks, in spec order.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub additional: Vec<Cidr>,
    /// A network's VXLAN identifier, which never changes. `None` before cluster version 3.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub vni: Option<u32>,
}

/// Internal state of a NIC.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NicDetail {
    /// The subnet that it was created in, even if its reference would now resolve differently.
    pub subnet: Urn,
    /// The assigned addresses; requested ones are in spec order.
    pub addresses: Vec<IpAddr>,
    /// The MAC address, which never changes.
    pub mac: Mac,
    /// The tenant chose the MAC address. It is then unique in its network only.
    #[serde(rename = "macRequested", skip_serializing_if = "std::ops::Not::not", default)]
    pub mac_requested: bool,
    /// The results of load balancers' health checks, as its host last reported them. Empty before cluster version 5.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub health: HealthResults,
    /// The name of the provider network that its network is bridged to.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub provider_network: Option<String>,
}

impl NicDetail {
    /// Returns the addresses that the guest gets by DHCP: the first IPv4 address and all IPv6 addresses.
    pub(crate) fn dhcp_addresses(&self) -> impl Iterator<Item = IpAddr> {
        let ipv4 = self.addresses.iter().find(|address| address.is_ipv4());
        ipv4.into_iter().chain(self.addresses.iter().filter(|address| address.is_ipv6())).copied()
    }
}

/// A MAC address: `02:00:5e:00:53:01`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mac(pub(crate) u64);

impl std::fmt::Display for Mac {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [_, _, a, b, c, d, e, g] = self.0.to_be_bytes();
        write!(f, "{a:02x}:{b:02x}:{c:02x}:{d:02x}:{e:02x}:{g:02x}")
    }
}

impl Serialize for Mac {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl std::str::FromStr for Mac {
    type Err = String;

    fn from_str(text: &str) -> Result<Mac, String> {
        let number = u64::from_str_radix(&text.replace(':', ""), 16).map(Mac);
        number
            .ok()
            .filter(|mac| mac.to_string() == text)
            .ok_or_else(|| format!("{text:?} is not a MAC address such as 02:00:5e:00:53:01"))
    }
}

impl<'de> Deserialize<'de> for Mac {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Mac, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

/// Internal state of a public IP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PublicIpDetail {
    /// The address, from one of the operator's pools.
    pub address: IpAddr,
}

#[cfg(test)]
mod tests;
