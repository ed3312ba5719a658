//! The desired state of this host, in the agent's own types.
//!
//! The ledger stores these types, so fields may only be added, and with a default. [`wire`] is the only place that converts wire
//! types into them, and validates them: afterwards a uid is a UUID, a digest is 64 hexadecimal digits, a size is in bounds, and
//! nothing needs checking again.

use serde::{Deserialize, Serialize};
use std::fmt;
use uuid::Uuid;

mod cd;
pub mod hostname;
pub mod last_desired;
pub mod migration;
pub mod network;
mod seed;
mod tpm;
mod upload;
pub mod wire;

pub use cd::{Cd, MAX_CD_DRIVES};
pub use seed::{Seed, SeedNic, StaticAddresses};
pub use tpm::{TpmState, VolumeTpm};
pub use upload::Upload;

/// Position of a desired state in the order of states: see [`Stamp::supersedes`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// The cluster this host belongs to.
    pub cluster_id: String,
    /// Raised when the cluster is restored from a backup.
    pub incarnation: u64,
    /// Time of that restore in Unix milliseconds; 0 if there was none or the controller omitted it. One backup may have been
    /// restored twice.
    #[serde(skip_serializing_if = "is_never", default)]
    pub restored_unix_ms: i64,
    /// Log index of the state that the desired state was compiled from.
    pub applied_index: u64,
}

impl Stamp {
    /// Returns whether a desired state stamped `self` may follow one stamped `older`. Equal stamps may: after a leader change the
    /// same state is compiled again. Of two clusters with the same incarnation, the host stays with the one it heard from first.
    pub fn supersedes(&self, older: &Self) -> bool {
        let restored = [self.restored_unix_ms, older.restored_unix_ms];
        let same_restore = restored[0] == restored[1] || restored.contains(&0);
        self.cluster_id == older.cluster_id
            && (self.incarnation > older.incarnation
                || self.incarnation == older.incarnation
                    && same_restore
                    && self.applied_index >= older.applied_index)
    }
}

fn is_never(unix_ms: &i64) -> bool {
    *unix_ms == 0
}

#[allow(clippy::trivially_copy_pass_by_ref)] // as serde asks
fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// An object of this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Object {
    /// A volume, by uid.
    Volume(Uuid),
    /// An instance, by uid.
    Instance(Uuid),
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Volume(uid) => write!(f, "volume {uid}"),
            Self::Instance(uid) => write!(f, "instance {uid}"),
        }
    }
}

/// Whether an object should exist on this host. There is no third state: objects that are not mentioned are left alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Presence {
    /// The object should exist.
    Present,
    /// The object should be removed.
    Absent,
}

/// SHA-256 of an image's bytes, as 64 lower-case hexadecimal digits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Digest(String);

impl Digest {
    /// Accepts exactly 64 lower-case hexadecimal digits: the text becomes a file name.
    pub fn parse(text: &str) -> Option<Self> {
        let hexadecimal = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
        (text.len() == 64 && text.bytes().all(hexadecimal)).then(|| Self(text.to_owned()))
    }

    /// Returns the hexadecimal digits.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the id under which the agent and its hypervisor keep the key of the file with this digest.
    pub fn key_id(&self) -> Uuid {
        Uuid::try_parse(&self.0[..32]).unwrap_or_default()
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl TryFrom<String> for Digest {
    type Error = &'static str;
    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::parse(&text).ok_or("not a SHA-256 digest")
    }
}

impl From<Digest> for String {
    fn from(digest: Digest) -> Self {
        digest.0
    }
}

/// Declared format of an image; never probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ImageFormat {
    /// Bytes as the guest sees them.
    Raw,
    /// qcow2, version 2 or 3.
    Qcow2,
}

impl ImageFormat {
    /// Returns qemu-img's name for the format, which is also the file extension.
    pub fn name(self) -> &'static str {
        match self {
            Self::Raw => "raw",
            Self::Qcow2 => "qcow2",
        }
    }

    /// Converts to the format type of the image validator.
    pub fn to_validator_format(self) -> rempart_image_format::Format {
        match self {
            Self::Raw => rempart_image_format::Format::Raw,
            Self::Qcow2 => rempart_image_format::Format::Qcow2,
        }
    }
}

/// Content-addressed image bytes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Blob {
    /// Digest of the file.
    pub sha256: Digest,
    /// Declared format of the file.
    pub format: ImageFormat,
    /// Size of the file.
    pub size_bytes: u64,
    /// Size of the disk a guest sees.
    pub virtual_size_bytes: u64,
}

/// Resource metadata that the agent does not need, kept for recovery if the controllers lose the record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// Full name of the resource.
    pub reference: String,
    /// The resource's SKU, as referenced in its spec.
    pub sku: String,
    /// For a volume: its source image, as referenced in its spec.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub image: String,
    /// For a volume: whether its content boots with UEFI; `None` if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uefi: Option<bool>,
}

/// Desired state of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    /// The volume's uid, which also names its file.
    pub uid: Uuid,
    /// Generation of the desired state.
    pub generation: u64,
    /// Epoch of the placement on this host.
    pub epoch: u64,
    /// Whether the volume should exist.
    pub presence: Presence,
    /// Size of the disk a guest sees.
    pub size_bytes: u64,
    /// Content to start from; none = blank.
    pub source: Option<Blob>,
    /// If `source` is a LUKS container: the format of the image in it. The volume is then a full copy of that image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted_source: Option<ImageFormat>,
    /// Whether a plain volume, or one with a base image, must be replaced with an encrypted copy that has none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypting: bool,
    /// The image to capture the volume to, while no guest runs on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capture: Option<Uuid>,
    /// The volume's snapshots. Snapshots that are not listed are left alone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub snapshots: Vec<Snapshot>,
    /// A one-time rollback to a snapshot, carried out while no guest uses the volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<Restore>,
    /// The snapshot that the volume is cloned from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied_from: Option<CopySource>,
    /// Whether the volume is initialised from a backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_backup: bool,
    /// Whether the file is encrypted, with a key held in [`crate::keys`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypted: bool,
    /// For a customer-managed key: the public key that identifies it; empty until the tenant first supplies the key.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub customer_key: Option<String>,
    /// The uid of its workspace key.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub workspace_key: Option<Uuid>,
    /// I/O limits.
    #[serde(default, skip_serializing_if = "VolumeLimits::is_unlimited")]
    pub limits: VolumeLimits,
    /// The volume's storage pool; `None` for this host's own disk.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub pool: Option<VolumePool>,
    /// The TPM of the system on the volume.
    #[serde(default, skip_serializing_if = "VolumeTpm::is_default")]
    pub tpm: VolumeTpm,
    /// The upload from which the volume gets, or got, its data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upload: Option<Upload>,
    /// The request that last changed the volume, for logs; `None` if the controller omits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_id: Option<Uuid>,
    /// Metadata of the owning resource; `None` if the controller omits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
}

/// I/O limits of a volume, for reads and writes combined; 0 means unlimited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default)]
pub struct VolumeLimits {
    /// Operations per second.
    pub iops: u32,
    /// Bytes per second.
    pub bytes_per_second: u64,
}

impl VolumeLimits {
    /// Returns whether no limit is set.
    pub fn is_unlimited(&self) -> bool {
        *self == Self::default()
    }
}

/// The storage pool that holds a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumePool {
    /// The pool's name in this host's settings.
    pub name: String,
    /// The id stored in the pool.
    pub id: Uuid,
    /// Whether the volume's file has existed before; if so, it is never recreated.
    pub made: bool,
}

/// Desired state of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The snapshot's uid, which also names it in its volumes' files.
    pub uid: Uuid,
    /// Whether the snapshot should exist.
    pub presence: Presence,
    /// All volumes that the snapshot captures at a single point in time.
    pub volumes: Vec<Uuid>,
    /// Whether the snapshot has been taken; if so, a missing snapshot is lost.
    pub taken: bool,
    /// Whether a running guest freezes its file systems for the snapshot.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub quiesce: bool,
    /// Whether the snapshot is a backup's, and the changes after it are to be tracked.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub track_changes: bool,
}

/// A request to roll a volume back to a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// Idempotency key: a completed restore is not repeated.
    pub id: Uuid,
    /// The snapshot to roll back to.
    pub snapshot: Uuid,
}

/// A volume in a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopySource {
    /// The source volume.
    pub volume: Uuid,
    /// The source snapshot.
    pub snapshot: Uuid,
}

/// Desired state of an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instance {
    /// The instance's uid, which is also the domain's UUID.
    pub uid: Uuid,
    /// Generation of the desired state.
    pub generation: u64,
    /// Epoch of the placement on this host.
    pub epoch: u64,
    /// Whether the instance should exist.
    pub presence: Presence,
    /// None only for an instance that should be gone.
    pub hardware: Option<Hardware>,
    /// The guest's cloud-init data.
    pub seed: Seed,
    /// Desired power state.
    pub power: Power,
    /// The request that last changed the instance, for logs; `None` if the controller omits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_id: Option<Uuid>,
    /// Metadata of the owning resource; `None` if the controller omits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// Whether to keep the stored seed and ignore `seed`.
    #[serde(skip)]
    pub keep_seed: bool,
    /// Whether the guest's user data, password and serial log are stored encrypted, as its boot volume is.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_encrypted: bool,
    /// The key for that, until the ledger has sealed the seed with it.
    #[serde(skip)]
    pub key: Option<crate::keys::VolumeKey>,
    /// The encoded UEFI variable store that the guest starts with; empty for the firmware's default.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub uefi_variables: String,
    /// Whether the controllers may restart it on another host.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fails_over: bool,
    /// The managed service that the guest runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Service>,
    /// In rescue mode, the seed of the system on the CD. The guest then boots from nothing else.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rescue: Option<Seed>,
}

impl Instance {
    /// Returns the uids of the attached volumes.
    pub fn volumes(&self) -> impl Iterator<Item = Uuid> + '_ {
        self.hardware.iter().flat_map(|hardware| hardware.disks.iter().map(|disk| disk.volume))
    }

    /// Returns whether the instance has a hardware profile for Windows.
    pub fn is_windows(&self) -> bool {
        self.hardware.as_ref().is_some_and(|hardware| hardware.windows)
    }

    /// Returns the seed for the guest's next start.
    pub fn boot_seed(&self) -> &Seed {
        self.rescue.as_ref().unwrap_or(&self.seed)
    }

    /// Returns the images in the CD drives.
    pub fn cds(&self) -> impl Iterator<Item = &Blob> {
        self.hardware.iter().flat_map(|hardware| hardware.cd_drives.iter().flatten()).map(|cd| &cd.image)
    }
}

/// Guest-visible hardware, allocated once by the controllers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hardware {
    /// Versioned machine type.
    pub machine: String,
    /// Named CPU model.
    pub cpu_model: String,
    /// CPU flags beyond those of the model.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cpu_features: Vec<String>,
    /// UEFI instead of BIOS.
    pub uefi: bool,
    /// Virtual CPUs.
    pub vcpus: u32,
    /// Memory in MiB.
    pub memory_mib: u64,
    /// Boot disk first.
    pub disks: Vec<Disk>,
    /// Network interfaces that the guest should have on this host.
    pub nics: Vec<Nic>,
    /// GPUs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpus: Option<GuestGpus>,
    /// The content of each CD drive; `None` for an empty one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cd_drives: Vec<Option<Cd>>,
    /// Whether the boot disk is on SATA and the NICs are e1000e.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub emulated_devices: bool,
    /// Whether the guest has a hardware profile for Windows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub windows: bool,
    /// Whether the guest is configured by Ignition.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignition: bool,
    /// The set of defaults for its devices.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub revision: u32,
    /// Whether the guest has a watchdog.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub watchdog: bool,
    /// The UUID that the guest sees instead of the instance's uid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub smbios_uuid: Option<Uuid>,
}

/// The GPUs that a guest gets at each start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuestGpus {
    /// The model, as the host's settings name it.
    pub model: String,
    /// Their number, 1 to 8.
    pub count: u32,
}

/// A volume attached to an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disk {
    /// The volume's uid.
    pub volume: Uuid,
    /// PCI slot, kept for the life of the attachment.
    pub slot: u32,
    /// Serial the guest sees.
    pub serial: String,
}

/// A network interface.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Nic {
    /// The NIC's uid.
    pub uid: Uuid,
    /// MAC address, as the controllers wrote it.
    pub mac: String,
    /// PCI slot, kept for the life of the attachment.
    pub slot: u32,
    /// The NIC's network; `None` if the controller omits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<Uuid>,
    /// MTU advertised to the guest.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub mtu: u32,
}

/// The configuration of a managed service. It holds secrets, so `Debug` omits it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// The number by which the controllers recognise this configuration in a report.
    pub revision: u64,
    /// A document that only the guest interprets.
    pub configuration: String,
}

impl fmt::Debug for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Service").field("revision", &self.revision).finish_non_exhaustive()
    }
}

/// Desired power.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Power {
    /// On or off.
    pub on: bool,
    /// Raised by every start, stop and restart.
    pub generation: u64,
    /// `generation` asks for a running guest to be restarted.
    pub restart: bool,
}
