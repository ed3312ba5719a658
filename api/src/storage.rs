//! Provider `seca.storage`: storage SKUs, block storages (volumes) and images.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::image::{DownloadStatus, ImageSource};
use crate::{Reference, Status, Timestamp};

/// Extension of a storage SKU: `on` throttles each volume to the SKU's `iops` and [`BANDWIDTH`].
pub const LIMITS: &str = "rempart.storage/limits";

/// Extension of a storage SKU: combined read and write limit per volume in MB (MiB) per second, 1..100000.
pub const BANDWIDTH: &str = "rempart.storage/bandwidth";

/// Extension of a storage SKU: `luks` encrypts new volumes of this SKU; `customer-key` encrypts them with a key that the tenant holds
/// and supplies ([`Unlock`]). On a volume, `luks` encrypts it even if it exists, and `none` cancels that while it is unfinished.
pub const ENCRYPTION: &str = "rempart.storage/encryption";

/// Extension of a new volume that is copied from a snapshot or restored from a backup. With `on`, it is encrypted only as its SKU says.
/// Otherwise it also keeps the encryption of its source.
pub const DECRYPT: &str = "rempart.storage/decrypt";

/// Extension of a tenant. With `on`, its new volumes are encrypted whatever their SKU. On the shared tenant, it applies to all tenants.
pub const REQUIRE_ENCRYPTION: &str = "rempart.storage/require-encryption";

/// Extension of a storage SKU: name of the storage pool for new volumes of this SKU.
pub const POOL: &str = "rempart.storage/pool";

/// A storage class.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StorageSkuSpec {
    /// Guaranteed IOPS per volume, 1..45000.
    #[schemars(range(min = 1, max = 45_000))]
    pub iops: u32,
    /// Size in GB from which the performance is guaranteed, 1..4294967295. Smaller volumes are allowed.
    #[schemars(range(min = 1, max = 4_294_967_295_u32))]
    pub min_volume_size: u32,
    /// Durability and locality.
    #[serde(rename = "type")]
    pub class: StorageClass,
}

/// Durability and locality of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum StorageClass {
    /// Local to the host; can be lost with it.
    LocalEphemeral,
    /// Local to the host, with redundancy.
    LocalDurable,
    /// Network-attached, with redundancy.
    RemoteDurable,
}

/// Desired state of a volume.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BlockStorageSpec {
    /// Virtual size in GB (GiB), 1..1000000; only grows.
    #[serde(rename = "sizeGB")]
    #[schemars(range(min = 1, max = 1_000_000))]
    #[schemars(extend("x-only-grows" = true))]
    pub size_gb: u32,
    /// Storage SKU; immutable.
    #[reference(StorageSku, AtPut, fixed)]
    pub sku_ref: Reference,
    /// Source image; immutable. Without one, the volume is blank.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[reference(Image, Copied, fixed)]
    pub source_image_ref: Option<Box<Reference>>,
}

/// Status of a volume.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BlockStorageStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Current size in GB. Equals the spec once a resize has completed.
    #[serde(rename = "sizeGB")]
    pub size_gb: u32,
    /// The instance that the volume is attached to, whether running or not.
    pub attached_to: Option<Reference>,
    /// The point in time of the newest verified backup, if any.
    pub backed_up_at: Option<Timestamp>,
    /// Whether the volume is encrypted at rest.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub encrypted: bool,
    /// Whether the volume's encryption has been requested, and is not finished.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub encrypting: bool,
    /// Whether the volume uses a customer-managed key.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub customer_key: bool,
    /// I/O limits, if the SKU sets any.
    pub limits: Option<VolumeLimits>,
}

/// Status of a volume.
// A separate type, because a new field would break struct literals of the released `BlockStorageStatus`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BlockStorageStatus")]
pub struct VolumeStatus {
    /// State, size and attachment.
    #[serde(flatten)]
    pub storage: BlockStorageStatus,
    /// Serial number of the disk in the guest. Linux lists the disk as `/dev/disk/by-id/virtio-SERIAL`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub serial: Option<String>,
    /// Whether the volume's host lacks its customer-managed key. A running guest keeps its access; other operations wait for the key.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub locked: bool,
    /// The workspace key that encrypts the volume, while that exists.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub key_ref: Option<Reference>,
    /// Whether its workspace key has been destroyed, so that its data is erased.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub key_destroyed: bool,
    /// Whether the volume was created empty, and no instance has used it yet.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub blank: bool,
    /// Whether a TPM belongs to the volume, because a Windows instance has booted from it or from its source.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub tpm: bool,
    /// The upload that streams, or streamed, into the volume.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub upload: Option<crate::upload::VolumeUpload>,
}

/// Request body of `POST /providers/rempart.storage/v1/{path of the block storage}/unlock`. `Debug` omits the key.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Unlock {
    /// An age private key, `AGE-SECRET-KEY-1...`. The first key supplied for a volume becomes its permanent key.
    pub key: String,
}

impl std::fmt::Debug for Unlock {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.write_str("Unlock")
    }
}

/// I/O limits of a volume, for reads and writes combined.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumeLimits {
    /// Operations per second.
    pub iops: u32,
    /// MB (MiB) per second; absent if only IOPS are limited.
    #[serde(rename = "bandwidthMB", skip_serializing_if = "Option::is_none", default)]
    pub bandwidth_mb: Option<u32>,
}

/// Desired state of an image.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ImageSpec {
    /// Source volume; immutable. Omit it if the image has a `source`; it then reads `block-storages/-`.
    #[serde(default = "crate::image::no_volume")]
    #[schemars(!default)]
    #[reference(BlockStorage, Copied, fixed)]
    pub block_storage_ref: Reference,
    /// CPU architecture of the image.
    pub cpu_architecture: CpuArchitecture,
    /// Boot firmware; defaults to UEFI.
    pub boot: Option<BootMode>,
    /// The tool that configures the guest at first boot; defaults to none.
    pub initializer: Option<Initializer>,
    /// The file to download, instead of a source volume. An update that omits it keeps it. Not part of SECA.
    #[secret(CapabilityUrl)]
    pub source: Option<ImageSource>,
}

/// Status of an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ImageStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Size of the image's disk in MB.
    #[serde(rename = "sizeMB")]
    pub size_mb: u64,
    /// Whether the image is encrypted at rest. Volumes that are created from it are encrypted too.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub encrypted: bool,
    /// The download of an image that has a `source`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub download: Option<DownloadStatus>,
}

/// A CPU architecture.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs)]
pub enum CpuArchitecture {
    Amd64,
    Arm64,
}

impl CpuArchitecture {
    /// All architectures.
    pub const ALL: [CpuArchitecture; 2] = [CpuArchitecture::Amd64, CpuArchitecture::Arm64];

    /// Returns the name used in the API.
    pub const fn name(self) -> &'static str {
        match self {
            CpuArchitecture::Amd64 => "amd64",
            CpuArchitecture::Arm64 => "arm64",
        }
    }
}

/// The firmware that a disk boots with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
#[allow(missing_docs)]
pub enum BootMode {
    #[default]
    Uefi,
    Bios,
}

/// The tool that configures a guest at first boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
pub enum Initializer {
    /// No first-boot configuration.
    #[default]
    #[serde(rename = "none")]
    None,
    /// cloud-init 22 or later.
    #[serde(rename = "cloudinit-22")]
    CloudInit22,
}

/// Content-addressed data of an image or volume. The format is always explicit, never probed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BlobSpec {
    /// SHA-256 of the data, 64 lower-case hexadecimal digits.
    #[schemars(regex(pattern = r"^[0-9a-f]{64}$"))]
    pub sha256: String,
    /// Disk image format.
    pub format: BlobFormat,
    /// File size in bytes.
    pub size_bytes: u64,
    /// Virtual size of the disk in bytes.
    pub virtual_size_bytes: u64,
}

/// A supported disk image format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum BlobFormat {
    /// A raw disk image.
    Raw,
    /// QEMU copy-on-write, version 2 or 3, without backing or data file.
    Qcow2,
}
