//! Inspects and resets PCI devices through sysfs and `/dev/vfio`.
//!
//! Deliberately absent: binding a device to `vfio-pci`. Taking a device from its driver can hang or crash the host, so that is left to
//! the operator.

use crate::vm::GuestGpu;
use crate::vm::pci_function::PciFunction;
use rustix::io::Errno;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

const VFIO_DRIVER: &str = "vfio-pci";
/// The classes of host bridges and PCI bridges, which share an IOMMU group with the devices behind them but do no DMA.
const BRIDGE_CLASSES: [&str; 2] = ["0x0600", "0x0604"];
/// The kernel's flag for a 64-bit memory BAR.
const IORESOURCE_MEM_64: u64 = 0x10_0000;
const BARS_PER_FUNCTION: usize = 6;

/// A reason why a device cannot be given to a guest. The messages are for operators.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GpuProblem {
    /// The address names no device.
    #[error(
        "There is no PCI device at this address. Find the card with lspci -D, and correct gpus in agent.toml."
    )]
    Missing,
    /// The device at the address has this ID, and is no GPU.
    #[error(
        "The device at this address ({0}) is not a GPU; the addresses may have shifted. Find the card with lspci -Dnn, and correct gpus \
         in agent.toml and the overrides of driverctl. To offer this device on purpose, end its entry with @{0}."
    )]
    NotGpu(String),
    /// The device at the address is not the configured card.
    #[error(
        "The device at this address is {found}, not {expected}; the addresses may have shifted. Find the card with lspci -Dnn, and \
         correct gpus in agent.toml and the overrides of driverctl. If you have replaced the card, end its entry with @{found}."
    )]
    OtherDevice {
        /// The ID of the device.
        found: String,
        /// The ID of the card.
        expected: String,
    },
    /// The file with the card's ID cannot be read or written.
    #[error("Its ID cannot be kept in {0}: {1}. Check that file and its disk.")]
    Unrecorded(PathBuf, String),
    /// The device has no IOMMU group.
    #[error(
        "The host has no active IOMMU. Enable VT-d or AMD-Vi in its firmware, add intel_iommu=on to the kernel's command line if its \
         CPU is Intel's, and reboot."
    )]
    NoIommu,
    /// The hardware does not isolate the device from another one.
    #[error(
        "It shares its IOMMU group with {0}, so a guest could reach that device. Move the card to another slot, or enable ACS in the firmware."
    )]
    SharedGroup(PciFunction),
    /// A driver of the host has one of its functions.
    #[error("The host's driver {1} still uses {0}. Release it: driverctl set-override {0} vfio-pci")]
    HostDriver(PciFunction, String),
    /// One of its functions has no driver.
    #[error("{0} is not bound to vfio-pci. Bind it: driverctl set-override {0} vfio-pci")]
    Unbound(PciFunction),
    /// The file of its IOMMU group is missing or inaccessible.
    #[error("/dev/vfio/{0} cannot be opened: {1}. Check the kernel's log, or reboot the host.")]
    GroupFile(u32, String),
    /// Something other than an instance has opened it.
    #[error("It is in use by {0}, which is not an instance of this host. Stop that to free it.")]
    ForeignUser(String),
    /// The kernel cannot reset it.
    #[error(
        "The kernel has no method to reset it, so it cannot pass safely between tenants. A card with several functions needs a function-level reset (FLR), or Linux 6.13 or later."
    )]
    NoReset,
    /// A reset returned an error.
    #[error(
        "The reset of {0} failed: {1}. It is repeated every five minutes; if it keeps failing, drain and power-cycle the host."
    )]
    ResetFailed(PciFunction, String),
}

/// A reason why a device was not reset.
#[derive(Debug)]
pub(super) enum ResetError {
    /// A process has it open.
    Busy,
    Problem(GpuProblem),
}

/// The facts about a device that are reported, whether or not it is usable.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct DeviceFacts {
    pub(super) pci_id: String,
    pub(super) iommu_group: Option<u32>,
    pub(super) reset_methods: Vec<String>,
}

/// The host's PCI devices.
#[derive(Debug, Clone)]
pub(super) struct PciBus {
    /// The directory that contains `sys` and `dev`.
    pub(super) root: PathBuf,
}

impl PciBus {
    pub(super) fn facts(&self, address: PciFunction) -> DeviceFacts {
        let id = |name: &str| Some(self.read(address, name)?.trim_start_matches("0x").to_owned());
        let methods = self.read(address, "reset_method").unwrap_or_default();
        DeviceFacts {
            pci_id: id("vendor")
                .zip(id("device"))
                .map(|(vendor, device)| format!("{vendor}:{device}"))
                .unwrap_or_default(),
            iommu_group: self.group(address),
            reset_methods: methods.split_whitespace().map(str::to_owned).collect(),
        }
    }

    /// Returns the device at `address` with all its functions, if it is isolated and bound to VFIO.
    pub(super) fn inspect(&self, address: PciFunction) -> Result<GuestGpu, GpuProblem> {
        let candidates = (0..8).map(|function| PciFunction { function, ..address });
        let functions: Vec<_> = candidates.filter(|function| self.directory(*function).exists()).collect();
        // The problems of the hardware come first, so that nobody unbinds a driver in vain.
        for function in &functions {
            self.group(*function).ok_or(GpuProblem::NoIommu)?;
            let members = functions_in(&self.directory(*function).join("iommu_group/devices"));
            if let Some(other) = members
                .into_iter()
                .find(|other| other.device() != address && !self.has_class(*other, &BRIDGE_CLASSES))
            {
                return Err(GpuProblem::SharedGroup(other));
            }
        }
        for function in &functions {
            match self.link_name(*function, "driver") {
                // Some cards have a variant of the driver, such as `nvgrace_gpu_vfio_pci`.
                Some(driver) if driver.replace('_', "-").ends_with(VFIO_DRIVER) => {}
                Some(driver) => return Err(GpuProblem::HostDriver(*function, driver)),
                None => return Err(GpuProblem::Unbound(*function)),
            }
        }
        let bar_bytes = functions.iter().map(|function| self.bar_bytes(*function)).sum();
        Ok(GuestGpu { functions, bar_bytes })
    }

    /// Opens the device's IOMMU groups. The kernel allows one user per group, so this both proves and ensures that nobody else has it.
    pub(super) fn open_groups(&self, gpu: &GuestGpu) -> Result<Vec<File>, ResetError> {
        let groups: BTreeSet<u32> =
            gpu.functions.iter().filter_map(|function| self.group(*function)).collect();
        let open = |group: u32| {
            File::open(self.root.join(format!("dev/vfio/{group}"))).map_err(|error| match error.kind() {
                io::ErrorKind::ResourceBusy => ResetError::Busy,
                _ => ResetError::Problem(GpuProblem::GroupFile(group, error.kind().to_string())),
            })
        };
        groups.into_iter().map(open).collect()
    }

    /// Resets a device that nobody uses. Blocks for up to a minute if the device hangs.
    ///
    /// QEMU also resets its devices, but ignores a failure, and libvirt leaves the reset of VFIO devices to QEMU.
    pub(super) fn reset(&self, gpu: &GuestGpu) -> Result<(), ResetError> {
        let _exclusive = self.open_groups(gpu)?;
        if let Some(first) = gpu.functions.first()
            && !self.disable_weak_reset(*first).map_err(ResetError::Problem)?
        {
            return self.reset_bus(gpu, *first).map_err(ResetError::Problem);
        }
        for function in &gpu.functions {
            let Err(error) = self.reset_through(*function, "reset") else { continue };
            let is_unsupported =
                error.kind() == io::ErrorKind::NotFound || Errno::from_io_error(&error) == Some(Errno::NOTTY);
            match (is_unsupported, function.function) {
                (true, 0) => return self.reset_bus(gpu, *function).map_err(ResetError::Problem),
                // A card's audio function often has no reset of its own.
                (true, _) => {}
                (false, _) => {
                    return Err(ResetError::Problem(GpuProblem::ResetFailed(*function, error.to_string())));
                }
            }
        }
        Ok(())
    }

    /// Keeps the kernel from resetting a function by a change of its power state, which need not clear the card, and which the kernel
    /// prefers to a bus reset. Returns false if the function has no other method.
    fn disable_weak_reset(&self, function: PciFunction) -> Result<bool, GpuProblem> {
        let methods = self.facts(function).reset_methods;
        let Some(position) = methods.iter().position(|method| method == "pm") else { return Ok(true) };
        // The kernel lists `bus` for the first function of a card that has several, but refuses a new list with it.
        let kept = if position > 0 { &methods[..position] } else { &methods[1..] };
        if kept.is_empty() {
            return Ok(false);
        }
        match std::fs::write(self.directory(function).join("reset_method"), kept.join(" ")) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(false),
            Err(error) => Err(GpuProblem::ResetFailed(function, error.to_string())),
        }
    }

    /// Resets all functions of a card through its bridge, which Linux offers from 6.13 on. The card must be alone behind that bridge.
    fn reset_bus(&self, gpu: &GuestGpu, first: PciFunction) -> Result<(), GpuProblem> {
        let bridge = self.directory(first).join("..");
        if !bridge.join("reset_subordinate").exists() || !functions_in(&bridge).iter().eq(&gpu.functions) {
            return Err(GpuProblem::NoReset);
        }
        self.reset_through(first, "../reset_subordinate")
            .map_err(|error| GpuProblem::ResetFailed(first, error.to_string()))
    }

    fn reset_through(&self, function: PciFunction, attribute: &str) -> io::Result<()> {
        let directory = self.directory(function);
        File::options().write(true).open(directory.join(attribute))?.write_all(b"1")?;
        // Some cards report success and then drop off the bus, after which every read returns ones.
        let mut vendor = [0; 2];
        File::open(directory.join("config"))?.read_exact(&mut vendor)?;
        if vendor == [0xff; 2] { Err(io::Error::other("the device no longer responds")) } else { Ok(()) }
    }

    /// Returns the total size of a function's 64-bit BARs. Each line of `resource` has a start, an end and flags.
    fn bar_bytes(&self, function: PciFunction) -> u64 {
        let size = |line: &str| {
            let mut numbers =
                line.split_whitespace().map(|word| u64::from_str_radix(word.strip_prefix("0x")?, 16).ok());
            let (start, end, flags) = (numbers.next()??, numbers.next()??, numbers.next()??);
            (flags & IORESOURCE_MEM_64 != 0).then(|| end.saturating_sub(start) + 1)
        };
        let resources = self.read(function, "resource").unwrap_or_default();
        resources.lines().take(BARS_PER_FUNCTION).filter_map(size).sum()
    }

    pub(super) fn has_class(&self, function: PciFunction, prefixes: &[&str]) -> bool {
        self.read(function, "class")
            .is_some_and(|class| prefixes.iter().any(|prefix| class.starts_with(prefix)))
    }

    fn group(&self, function: PciFunction) -> Option<u32> {
        self.link_name(function, "iommu_group")?.parse().ok()
    }

    fn link_name(&self, function: PciFunction, link: &str) -> Option<String> {
        let target = fs::read_link(self.directory(function).join(link)).ok()?;
        Some(target.file_name()?.to_str()?.to_owned())
    }

    fn read(&self, function: PciFunction, attribute: &str) -> Option<String> {
        Some(fs::read_to_string(self.directory(function).join(attribute)).ok()?.trim().to_owned())
    }

    fn directory(&self, function: PciFunction) -> PathBuf {
        self.root.join(format!("sys/bus/pci/devices/{function}"))
    }
}

fn functions_in(directory: &Path) -> BTreeSet<PciFunction> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| PciFunction::parse(entry.file_name().to_str()?)).collect()
}
