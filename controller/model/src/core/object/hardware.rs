//! A guest's virtual hardware. It is the same at every start, even if the host could offer newer hardware.

use rempart_api::gpu::InstanceGpus;
use rempart_api::storage::BootMode;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use thin_vec::ThinVec;
use uuid::Uuid;

use super::{CpuFeatures, CpuModel};

/// Guest hardware that must not change under the guest: domain definitions derive from it alone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Hardware {
    /// Versioned machine type.
    pub machine: MachineType,
    /// Named CPU model.
    pub cpu_model: CpuModel,
    /// CPU flags beyond those of the model. Given from cluster version 3 on.
    #[serde(skip_serializing_if = "CpuFeatures::is_empty", default)]
    pub cpu_features: CpuFeatures,
    /// Firmware.
    pub firmware: BootMode,
    /// Virtual CPUs.
    pub vcpus: u32,
    /// Memory in MiB.
    #[serde(rename = "memoryMiB")]
    pub memory_mib: u64,
    /// Disks, boot disk first.
    pub disks: Vec<HardwareDisk>,
    /// Network interfaces, the primary one first. Given from cluster version 3 on.
    #[serde(skip_serializing_if = "ThinVec::is_empty", default)]
    pub nics: ThinVec<HardwareNic>,
    /// GPUs. Given from cluster version 5 on.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub gpus: Option<Box<InstanceGpus>>,
    /// The set of defaults for its devices; see [`Hardware::NEWEST_REVISION`]. Given from cluster version 6 on.
    #[serde(skip_serializing_if = "is_zero", default)]
    pub revision: u8,
}

impl Hardware {
    /// The revision of new instances. Revision 1 adds multiqueue NICs, an I/O thread and free page reporting.
    pub const NEWEST_REVISION: u8 = 1;
}

fn is_zero(revision: &u8) -> bool {
    *revision == 0
}

/// A network interface of a guest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HardwareNic {
    /// Uid of the NIC.
    pub nic: Uuid,
    /// PCIe root port, kept for the life of the attachment.
    pub slot: u32,
}

/// Machine types, by QEMU's names. Never remove a variant: a guest keeps its type until its owner requests a newer one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum MachineType {
    /// The newest that Debian 12's QEMU (7.2) has.
    #[serde(rename = "pc-q35-7.2")]
    Q35V7_2,
    /// The newest that Ubuntu 24.04's QEMU (8.2) has. Given from cluster version 3 on, like those that follow.
    #[serde(rename = "pc-q35-8.2")]
    Q35V8_2,
    /// The newest that Debian 13's QEMU (10.0) has.
    #[serde(rename = "pc-q35-10.0")]
    Q35V10_0,
}

impl MachineType {
    /// All machine types.
    pub(crate) const NEWEST_FIRST: [MachineType; 3] =
        [MachineType::Q35V10_0, MachineType::Q35V8_2, MachineType::Q35V7_2];

    /// QEMU's name.
    pub fn name(self) -> &'static str {
        match self {
            MachineType::Q35V7_2 => "pc-q35-7.2",
            MachineType::Q35V8_2 => "pc-q35-8.2",
            MachineType::Q35V10_0 => "pc-q35-10.0",
        }
    }
}

/// A disk of a guest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HardwareDisk {
    /// Uid of the volume.
    pub volume: Uuid,
    /// PCIe root port, kept for the life of the attachment.
    pub slot: u32,
}

impl HardwareDisk {
    /// Returns the serial that the guest sees. virtio-blk shows at most 20 characters, so this is the random end of the UUIDv7.
    pub fn serial(&self) -> String {
        self.volume.simple().encode_lower(&mut Uuid::encode_buffer())[12..].to_owned()
    }
}

/// The serialised form of a disk, which includes the serial for readers of the database.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredDisk {
    volume: Uuid,
    slot: u32,
    serial: String,
}

impl Serialize for HardwareDisk {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        StoredDisk { volume: self.volume, slot: self.slot, serial: self.serial() }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for HardwareDisk {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<HardwareDisk, D::Error> {
        let StoredDisk { volume, slot, serial } = StoredDisk::deserialize(deserializer)?;
        let disk = HardwareDisk { volume, slot };
        if serial != disk.serial() {
            // The serial that a guest sees must never change.
            let why =
                format!("the disk of volume {volume} has serial {serial:?}; expected {:?}", disk.serial());
            return Err(de::Error::custom(why));
        }
        Ok(disk)
    }
}
