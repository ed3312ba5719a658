//! A guest as its definition describes it, in the same terms for every hypervisor.

use uuid::Uuid;

use crate::{MAX_DEVICES, MAX_DISK_BYTES, Result};

pub(crate) const LOCAL_CLOCK: &str =
    "the local-time clock: the hardware clock is in UTC, so set RealTimeIsUniversal in Windows first";
pub(crate) const NESTED_VIRTUALISATION: &str = "nested virtualisation";
pub(crate) const SUSPENDED_STATE: &str = "its suspended state: the guest boots as after a power cut";
pub(crate) const RAW_DEVICE: &str = "it is a physical device of its host";
pub(crate) const SHARED_DISK: &str = "it is shared with other guests";

/// A virtual machine of another hypervisor.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Guest {
    /// The display name, which may be any text, or empty.
    pub name: String,
    /// The id that tells it from the other guests of its server; empty for a guest in a file.
    pub id: String,
    /// Number of vCPUs.
    pub vcpus: u32,
    /// Size of its memory.
    pub memory_mib: u64,
    /// Whether its firmware is UEFI.
    pub uefi: bool,
    /// Whether it uses Secure Boot.
    pub secure_boot: bool,
    /// Whether it is declared to run Windows.
    pub is_windows: bool,
    /// Whether it has a TPM.
    pub has_tpm: bool,
    /// The UUID that the guest reads from SMBIOS.
    pub smbios_uuid: Option<Uuid>,
    /// The disks, with the boot disk first.
    pub disks: Vec<Disk>,
    /// Whether the definition names the boot disk. Otherwise the first disk is taken for it.
    pub has_boot_order: bool,
    /// The NICs, in the order of their numbers.
    pub nics: Vec<Nic>,
    /// The file with its UEFI variables, if that has OVMF's format.
    pub uefi_variables: Option<FileReference>,
    /// The file with the state of its TPM 2.0, if that has one of swtpm's formats.
    pub tpm_state: Option<FileReference>,
    /// Descriptions of the devices and settings that no instance can have.
    pub dropped: Vec<String>,
}

/// The controller of a disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Bus {
    Ide,
    Sata,
    #[default]
    Scsi,
    Nvme,
    Usb,
    VirtioScsi,
    Virtio,
}

impl Bus {
    /// Returns the name in messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ide => "IDE",
            Self::Sata => "SATA",
            Self::Scsi => "SCSI",
            Self::Nvme => "NVMe",
            Self::Usb => "USB",
            Self::VirtioScsi => "virtio-scsi",
            Self::Virtio => "virtio",
        }
    }
}

/// A hard disk.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Disk {
    /// The name by which a user chooses it, such as `scsi0:1`.
    pub label: String,
    /// The bus of the disk controller.
    pub bus: Bus,
    /// The declared capacity; 0 if the definition has none.
    pub capacity_bytes: u64,
    /// The disk image; `None` for an empty disk.
    pub file: Option<FileReference>,
    /// The serial number, or empty.
    pub serial: String,
    /// The reason why it is imported only if the user supplies its content.
    pub obstacle: Option<String>,
}

/// A file that a definition names.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct FileReference {
    /// The path, URL or volume id on the source hypervisor.
    pub location: String,
    /// The names that it may have beside the definition, the most specific one first. They may be any text.
    pub names: Vec<String>,
    /// The rule that determines the image format.
    pub format: DiskFormat,
    /// The declared file size, which reveals a truncated raw image.
    pub size_bytes: Option<u64>,
    /// The declared size of its content if that is raw, even after a user has compressed the file or named another one.
    pub raw_bytes: Option<u64>,
    /// Whether it is declared to be compressed.
    pub is_compressed: bool,
    /// The size of its chunks, if it is split into `NAME.000000000` and so on.
    pub chunk_bytes: Option<u64>,
    /// The name of its device in a VMA backup.
    pub backup_device: Option<String>,
}

/// The way to learn the format of a disk file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DiskFormat {
    /// The format is probed from the header.
    #[default]
    Detected,
    /// A raw image. The guest controls its content, so the format must never be probed.
    Raw,
    /// A raw image, unless the file extension names another format.
    ByExtension,
}

impl FileReference {
    /// Returns the reference to a file that is found by its location, or else by the last part of that.
    pub(crate) fn at(location: &str) -> FileReference {
        let last = location.rsplit(['/', '\\']).next().unwrap_or(location);
        let mut names = vec![location.to_owned(), last.to_owned()];
        names.dedup();
        FileReference { location: location.to_owned(), names, ..FileReference::default() }
    }
}

/// A network card.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Nic {
    /// The name by which a user chooses it, such as `net0`.
    pub label: String,
    /// The device model in lower case, or empty.
    pub model: String,
    /// The MAC address, in lower case with colons.
    pub mac: Option<String>,
    /// The name of its port group, bridge or network, or empty.
    pub network: String,
    /// Whether its link is down when the guest starts.
    pub is_disconnected: bool,
}

impl Nic {
    /// Returns whether the name of its network ends in a VLAN ID, as in `vmbr0.20`.
    pub fn is_in_vlan(&self) -> bool {
        self.network.rsplit_once('.').is_some_and(|(_, id)| id.parse::<u16>().is_ok())
    }
}

impl Guest {
    /// Makes the first disk in a boot order the boot disk.
    pub(crate) fn apply_boot_order<'a>(&mut self, labels: impl IntoIterator<Item = &'a str>) {
        let position = |label: &str| self.disks.iter().position(|disk| disk.label == label);
        if let Some(position) = labels.into_iter().take(MAX_DEVICES).find_map(position) {
            self.disks[..=position].rotate_right(1);
            self.has_boot_order = true;
        }
    }

    /// Adds a NIC, whose `mac` is as the definition spells it.
    pub(crate) fn add_nic(&mut self, mut nic: Nic, mac: &str) {
        let digits = mac.replace([':', '-', '.'], "").to_lowercase();
        if digits.len() == 12 && digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            nic.mac = Some([0, 2, 4, 6, 8, 10].map(|at| &digits[at..at + 2]).join(":"));
        } else if !mac.is_empty() {
            self.dropped.push(format!("the MAC address {mac:?} of {}, which is malformed", nic.label));
        }
        nic.model = nic.model.to_lowercase();
        self.nics.push(nic);
    }

    /// Applies the rules that all formats share.
    pub(crate) fn finish(&mut self) -> Result<()> {
        if self.disks.len().max(self.nics.len()) > MAX_DEVICES {
            return Err(format!("it has more than {MAX_DEVICES} disks or NICs"));
        }
        if let Some(disk) = self.disks.iter().find(|disk| disk.capacity_bytes > MAX_DISK_BYTES) {
            return Err(format!("its disk {} is larger than {} TiB", disk.label, MAX_DISK_BYTES >> 40));
        }
        // An empty disk boots only once a system has been installed on it.
        if let Some(position) = self.disks.iter().position(|disk| disk.file.is_some() && !self.has_boot_order)
        {
            self.disks[..=position].rotate_right(1);
        }
        self.vcpus = self.vcpus.max(1);
        self.secure_boot &= self.uefi;
        self.smbios_uuid = self.smbios_uuid.filter(|uuid| !uuid.is_nil());
        let mut seen = std::collections::BTreeSet::new();
        self.dropped.retain(|loss| seen.insert(loss.clone()));
        Ok(())
    }
}

/// Parses a whole number. `what` names it in the error.
pub(crate) fn number<T: std::str::FromStr>(what: &str, text: &str) -> Result<T> {
    text.trim().parse().map_err(|_| {
        format!("its {what} is not a whole number: {:?}", text.chars().take(40).collect::<String>())
    })
}
