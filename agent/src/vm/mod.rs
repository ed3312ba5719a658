//! The agent's minimal interface to a hypervisor.
//!
//! [`libvirt`] is the real implementation and the only code in Rempart that uses `virt`; [`simulated`] exists for scale tests. Calls
//! block; `execute` runs them on a bounded blocking pool. A guest is identified by the UUID of its SECA instance's incarnation,
//! never by anything a tenant chose.

mod change_notifier;
pub mod definition;
pub mod guest_hardware;
pub(crate) mod guest_log;
mod host_shutdown;
pub mod libvirt;
pub mod migration;
pub mod pci_function;
pub mod simulated;
pub(crate) mod sockets;
pub mod virtualization;

use crate::desired::VolumeLimits;
use crate::disk::bitmaps::DirtyBitmaps;
use crate::disk::source::DiskSource;
use crate::keys::VolumeKey;
use crate::vm::pci_function::PciFunction;
pub(crate) use change_notifier::ChangeNotifier;
pub use change_notifier::ChangedDomains;
pub use definition::AttachedDevices;
use guest_hardware::GuestHardware;
pub use host_shutdown::HostShutdown;
use std::collections::BTreeSet;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use uuid::Uuid;

/// The operations that the agent needs from a hypervisor. Every call is idempotent, so it can be repeated after a crash.
pub trait Hypervisor: Send + Sync + 'static {
    /// Returns the hypervisor's version and capabilities.
    fn survey(&self) -> Result<HypervisorSurvey, HypervisorError>;
    /// Returns every domain on this host, including foreign ones.
    fn domains(&self) -> Result<Vec<Domain>, HypervisorError>;
    /// Returns every running or paused domain, with the files that its QEMU may have open.
    fn running(&self) -> Result<Vec<RunningDomain>, HypervisorError>;
    /// Returns a running or paused domain that may have a file named after `uid` open.
    fn user_of(&self, uid: Uuid) -> Result<Option<RunningDomain>, HypervisorError> {
        let name = uid.hyphenated().to_string();
        Ok(self.running()?.into_iter().find(|running| running.uses(&name)))
    }
    /// Returns those of the given domains that exist.
    fn domains_among(&self, uuids: &BTreeSet<Uuid>) -> Result<Vec<Domain>, HypervisorError>;
    /// Defines or redefines `guest` without starting it.
    fn define(&self, guest: &Guest) -> Result<(), HypervisorError>;
    /// Takes the key of a volume that a guest is about to open. It stays in memory, until the hypervisor service ends.
    fn set_key(&self, volume: Uuid, key: &VolumeKey) -> Result<(), HypervisorError>;

    /// Does the same with the passphrase of a volume's TPM.
    fn set_tpm_key(&self, volume: Uuid, key: &VolumeKey) -> Result<(), HypervisorError>;
    /// Takes this host's cephx key for a storage pool, and keeps it like a volume's key. Only libvirt opens RBD images.
    fn set_ceph_key(&self, _pool: Uuid, _key: &[u8]) -> Result<(), HypervisorError> {
        Ok(())
    }
    /// Returns whether a running guest opens a volume through librbd's encryption, or would after a hot-plug. Otherwise QEMU decrypts it.
    fn uses_librbd(&self, _uuid: Uuid, _volume: Uuid) -> Result<bool, HypervisorError> {
        Ok(true)
    }
    /// Drops the key of a volume.
    fn forget_key(&self, volume: Uuid) -> Result<(), HypervisorError>;
    /// Launches a defined guest's QEMU, paused until [`Hypervisor::resume`]. Does nothing if QEMU is already running.
    fn start(&self, uuid: Uuid) -> Result<(), HypervisorError>;
    /// Resumes a guest after its start. Does nothing if it is executing or off.
    fn resume(&self, uuid: Uuid) -> Result<(), HypervisorError>;
    /// Resumes a guest that was paused by a full disk, which retries the failed write. Does nothing to any other guest, even one
    /// that was paused manually.
    fn resume_after_full_disk(&self, uuid: Uuid) -> Result<(), HypervisorError>;
    /// Resumes a guest that a migration or the commit of an overlay has paused. Does nothing to a guest that executes, is off, or
    /// waits for disk space.
    fn unpause(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        self.resume(uuid)
    }
    /// Continues the commit of the overlay on a running guest's volume, together with its other overlays. Returns true once the guest
    /// writes to the volume itself, and may then leave it paused. Only a hypervisor that migrates guests ever has overlays.
    fn commit_overlay(&self, _uuid: Uuid, _volume: Uuid) -> Result<bool, HypervisorError> {
        Ok(true)
    }
    /// Returns whether a running guest writes to the volume's file and not to its overlay, according to its QEMU.
    fn writes_directly(&self, _uuid: Uuid, _volume: Uuid) -> Result<bool, HypervisorError> {
        Ok(false)
    }
    /// Presses the ACPI power button. The guest may take its time, or ignore it. An off guest is left alone.
    fn press_power_button(&self, uuid: Uuid) -> Result<(), HypervisorError>;
    /// Turns a guest off at once, as pulling the plug would. An off guest is left alone.
    fn power_off(&self, uuid: Uuid) -> Result<(), HypervisorError>;
    /// Grows a running guest's volume; the guest sees the new size at once. Does nothing if the disk already
    /// has that size. Fails for a guest that is off, whose volume the agent resizes itself.
    fn grow_disk(&self, uuid: Uuid, volume: Uuid, size_bytes: u64) -> Result<(), HypervisorError>;
    /// Hot-plugs a disk into a running guest.
    fn attach_disk(&self, uuid: Uuid, disk: &GuestDisk) -> Result<(), HypervisorError>;
    /// Requests the hot-unplug of a disk. The guest may be slow or miss the request: until the disk is gone from
    /// [`Domain::attached`] it is still in use, and the request must be repeated. May block for some seconds.
    fn detach_disk(&self, uuid: Uuid, volume: Uuid) -> Result<(), HypervisorError>;
    /// Applies a disk's I/O limits to a running guest.
    fn limit_disk(&self, uuid: Uuid, disk: &GuestDisk) -> Result<(), HypervisorError>;
    /// Replaces or ejects the CD in a drive of a running guest, even if the guest has locked the tray.
    fn change_cd(&self, uuid: Uuid, drive: u8, cd: Option<&GuestCd>) -> Result<(), HypervisorError>;
    /// Hot-plugs a NIC into a running guest, with its link down. Its tap appears in the host's network namespace.
    fn attach_nic(&self, uuid: Uuid, nic: &GuestNic) -> Result<(), HypervisorError>;
    /// Brings up the link of a running guest's NIC. Does nothing if it is up.
    fn enable_link(&self, uuid: Uuid, tap: &str) -> Result<(), HypervisorError>;
    /// Takes a snapshot of volumes of a running guest, all at one moment. The guest is not paused.
    fn take_snapshot(&self, uuid: Uuid, snapshot: Uuid, volumes: &[Uuid]) -> Result<(), HypervisorError>;
    /// Returns the dirty bitmaps of a running guest's volume, which has `size_bytes`; `None` from a simulated hypervisor.
    fn bitmaps(&self, _uuid: Uuid, _volume: Uuid, _size_bytes: u64) -> Option<Box<dyn DirtyBitmaps + '_>> {
        None
    }
    /// Sends a request to the guest agent, and waits a few seconds at most. Does nothing for a guest that is off.
    fn call_guest_agent(&self, uuid: Uuid, request: GuestRequest) -> Result<(), HypervisorError>;
    /// Sends a command to the managed service that takes the guest agent's place in a guest, and waits a few seconds at most. Returns
    /// its response, which is not trusted; `None` if the guest is off.
    fn call_service(&self, _uuid: Uuid, _command: String) -> Result<Option<String>, HypervisorError> {
        Ok(None)
    }
    /// Deletes a snapshot of a volume of a running guest.
    fn drop_snapshot(&self, uuid: Uuid, snapshot: Uuid, volume: Uuid) -> Result<(), HypervisorError>;
    /// Opens an already authenticated VNC connection to a guest's screen. Returns `None` if the guest is off.
    fn open_screen(&self, uuid: Uuid) -> Result<Option<UnixStream>, HypervisorError>;
    /// Undefines a guest that is off, and deletes its firmware variables. Does nothing for an unknown guest.
    fn undefine(&self, uuid: Uuid) -> Result<(), HypervisorError>;
    /// Returns a channel that is notified (at least once) after any domain changes state, and when the connection is lost or
    /// restored. It carries no data: the receiver calls [`Hypervisor::take_changed`] and observes again.
    fn changes(&self) -> tokio::sync::watch::Receiver<u64>;
    /// Returns the domains that changed since the last call. Supports only one caller.
    fn take_changed(&self) -> ChangedDomains;
}

/// The actual capabilities of a host's hypervisor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HypervisorSurvey {
    /// Whether guests run on the CPU or are emulated.
    pub acceleration: Acceleration,
    /// Explanation of `acceleration`, for operators.
    pub reason: String,
    /// "QEMU 7.2.22"
    pub hypervisor_version: String,
    /// Whether a migration notices every write of a running guest to its memory. Under emulation, QEMU before 9.0 can miss some.
    pub tracks_all_writes: bool,
    /// "9.0.0"
    pub libvirt_version: String,
    /// The vendor of the host's CPU, such as "GenuineIntel".
    pub cpu_vendor: String,
    /// Firmware for UEFI guests was found.
    pub uefi: bool,
    /// The virtual hardware available to guests.
    pub guest_hardware: GuestHardware,
}

/// The execution mode of guest instructions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acceleration {
    /// By the CPU, through KVM.
    Kvm,
    /// By QEMU's software emulation (TCG): complete but slow.
    Emulation,
}

/// A domain as the hypervisor shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Domain {
    /// The domain's UUID.
    pub uuid: Uuid,
    /// The domain's name.
    pub name: String,
    /// Whether it executes, or is paused on its way to or from executing.
    pub running: bool,
    /// Whether it is paused: there is a QEMU, in which nothing executes.
    pub paused: bool,
    /// The disks ("vda") that ran out of space and so paused the guest; empty otherwise.
    pub full_disks: Vec<String>,
    /// The reason why the domain is off, if the hypervisor still knows it.
    pub off_cause: Option<OffCause>,
    /// [`Guest::digest`] of the definition we made it from; `None` for a domain that is not ours.
    pub definition: Option<String>,
    /// The attached devices: live if the domain is running, otherwise as of its next start. Empty for a foreign domain.
    pub attached: AttachedDevices,
}

impl Domain {
    /// Returns whether the domain runs with a volume attached.
    pub fn has_open(&self, volume: Uuid) -> bool {
        self.running && self.attached.disks.contains_key(&volume)
    }
}

/// A domain that has a QEMU.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunningDomain {
    /// The domain's UUID.
    pub uuid: Uuid,
    /// The domain's name.
    pub name: String,
    /// The live definition, in the hypervisor's format. It names every file that QEMU has open, including backing files.
    pub definition: String,
}

impl RunningDomain {
    /// Returns whether a file whose path contains this UUID or digest may be open. All of our files have one in their path, wherever
    /// they are stored.
    pub fn uses(&self, name: &str) -> bool {
        self.definition.contains(name)
    }
}

/// A request to qemu-guest-agent. A tenant's own guest gets no other requests, and its responses are not parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GuestRequest {
    /// Checks that the guest agent is running.
    Ping,
    /// Flushes all file systems and blocks further writes.
    Freeze,
    /// Unblocks writes.
    Thaw,
}

/// The reason why a domain is off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffCause {
    /// The guest shut itself down (also after our ACPI button).
    Shutdown,
    /// The domain was powered off externally.
    Destroyed,
    /// QEMU or the guest failed.
    Crashed,
    /// `libvirt-guests` shut the domain down, with or without the host.
    HostShutdown {
        /// The host stays up, and guests may be started again.
        over: bool,
    },
}

/// A guest in the hypervisor's terms: hardware that was allocated once, with the host paths behind it.
/// The domain definition derives from it and from nothing else.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Guest {
    /// UUID of the domain: the instance's uid.
    pub uuid: Uuid,
    /// Versioned machine type: "pc-q35-7.2".
    pub machine: String,
    /// Named CPU model.
    pub cpu_model: String,
    /// CPU flags beyond those of the model.
    pub cpu_features: Vec<String>,
    /// The guest's firmware.
    pub firmware: Firmware,
    /// Virtual CPUs.
    pub vcpus: u32,
    /// Memory in MiB.
    pub memory_mib: u64,
    /// Disks, boot disk first.
    pub disks: Vec<GuestDisk>,
    /// Network interfaces, the primary one first.
    pub nics: Vec<GuestNic>,
    /// The host's devices that are passed through, at most 8. Only the definition from which a guest starts has any.
    pub gpus: Vec<GuestGpu>,
    /// The content of each SATA CD drive; `None` for an empty one. A guest with a drive also has a USB tablet.
    pub cd_drives: Vec<Option<GuestCd>>,
    /// Whether the boot disk is on SATA. Such a guest also has a USB tablet.
    pub emulated_devices: bool,
    /// Whether the guest has a TPM, Hyper-V enlightenments, its seed in a CD drive too and, with UEFI, Secure Boot.
    pub windows: bool,
    /// Whether its virtio disks have an I/O thread, and its balloon reports free pages to the host.
    pub is_tuned: bool,
    /// Whether it has a watchdog that resets it.
    pub watchdog: bool,
    /// The UUID that it reads from SMBIOS, if that is not `uuid`.
    pub smbios_uuid: Option<Uuid>,
    /// Whether the guest boots only from its CD, with temporary UEFI variables.
    pub is_rescue: bool,
    /// The seed, read-only.
    pub seed: PathBuf,
    /// Whether the seed is a LUKS container, whose key has the guest's uuid.
    pub is_seed_encrypted: bool,
    /// The directory of the serial log, if that is not `run_dir`.
    pub serial_log_dir: Option<PathBuf>,
    /// Directory, for libvirt to write, of this guest's serial log (`serial.log`), serial socket (`serial.sock`) and
    /// firmware variables (`nvram.fd`). At most 95 bytes: a unix socket's path is short.
    pub run_dir: PathBuf,
}

/// A guest's firmware.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Firmware {
    /// SeaBIOS.
    Bios,
    /// OVMF.
    Uefi,
}

impl Guest {
    /// Returns the file in each CD drive.
    pub(crate) fn cd_files(&self) -> Vec<Option<PathBuf>> {
        self.cd_drives.iter().map(|cd| Some(cd.as_ref()?.file.clone())).collect()
    }
}

/// The content of a CD drive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GuestCd {
    /// A raw file.
    pub file: PathBuf,
    /// The id of its key, if it is a LUKS container.
    pub key_id: Option<Uuid>,
}

/// A disk: virtio-blk, unless it is the boot disk of a guest with emulated devices.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GuestDisk {
    /// The volume's uid.
    pub volume: Uuid,
    /// The location of its data.
    pub source: DiskSource,
    /// 0-based index of the PCIe root port that carries it, below [`definition::SLOTS`]; kept for the life of the
    /// attachment.
    pub slot: u32,
    /// Serial the guest sees, at most 20 characters.
    pub serial: String,
    /// Whether the volume is encrypted.
    pub encrypted: bool,
    /// The disk's I/O limits.
    pub limits: VolumeLimits,
}

impl GuestDisk {
    /// Creates a plain disk without a serial or limits.
    pub fn new(volume: Uuid, source: DiskSource, slot: u32) -> Self {
        Self {
            volume,
            source,
            slot,
            serial: String::new(),
            encrypted: false,
            limits: VolumeLimits::default(),
        }
    }
}

/// A network interface. Its tap is created when the guest starts or the NIC is hot-plugged, and removed when the guest
/// stops.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GuestNic {
    /// Name of its tap on the host.
    pub tap: String,
    /// MAC address that the guest sees.
    pub mac: String,
    /// MTU advertised to the guest.
    pub mtu: u32,
    /// As [`GuestDisk::slot`]; no disk has the same.
    pub slot: u32,
    /// Whether it is an e1000e instead of a virtio device.
    pub is_emulated: bool,
    /// Number of queue pairs, at least 1.
    pub queues: u32,
}

/// A PCI device of the host, bound to VFIO.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GuestGpu {
    /// All its functions, in order.
    pub functions: Vec<PciFunction>,
    /// The total size of their 64-bit BARs.
    pub bar_bytes: u64,
}

/// A failed hypervisor call.
#[derive(Debug, Clone, thiserror::Error)]
pub enum HypervisorError {
    /// The hypervisor service is unreachable; guests may well be running. Retry when [`Hypervisor::changes`] is notified.
    #[error("the hypervisor service is not responding: {0}")]
    Unavailable(String),
    /// The hypervisor rejected the call.
    #[error("cannot {action} (domain {uuid}): {cause}")]
    Refused {
        /// The requested action, such as "start".
        action: &'static str,
        /// The domain's UUID.
        uuid: Uuid,
        /// The hypervisor's error message.
        cause: String,
    },
}
