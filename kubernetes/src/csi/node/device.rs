//! Finds the guest's disks in sysfs. It uses neither udev's links, which can lag behind a hot-plug, nor device names, which are reused.

use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tonic::Status;

use super::mounts::failed;

/// The time for the guest to notice a new disk or a new size. The kubelet waits two minutes for a call.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The unit of sizes in sysfs.
const SECTOR_BYTES: i64 = 512;

const PCI_DEVICES: &str = "/sys/bus/pci/devices";
/// The addresses of the PCI root ports that disks and NICs share (`agent/src/vm/definition/pci.rs`).
const SLOT_PORTS: RangeInclusive<&str> = "0000:00:03.0"..="0000:00:0d.7";
/// The beginning of the PCI class of network controllers.
const NETWORK_CLASS: &str = "0x02";
/// The most data volumes that an instance can have.
const MAX_DATA_VOLUMES: usize = 64;

/// A block device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Device {
    /// The kernel's name, such as `vdc`.
    name: String,
}

impl Device {
    /// Waits for the disk with this serial number.
    pub(super) fn with_serial(serial: &str) -> Result<Device, Status> {
        let find = || {
            let has_serial =
                |disk: &fs::DirEntry| attribute(&disk.path(), "serial").is_some_and(|own| own == serial);
            let disk = fs::read_dir("/sys/block").ok()?.flatten().find(has_serial)?;
            Some(Device { name: disk.file_name().into_string().ok()? })
                .filter(|device| device.path().exists())
        };
        poll(find).ok_or_else(|| {
            Status::not_found(format!(
                "The node has no disk with the serial number {serial}. Run `rempart explain instance` for the node's instance. If that \
                 has run out of hot-plug ports, restart it."
            ))
        })
    }

    /// Returns the block device with this number, if there is one.
    pub(super) fn with_number(major: u32, minor: u32) -> Option<Device> {
        let target = fs::read_link(format!("/sys/dev/block/{major}:{minor}")).ok()?;
        Some(Device { name: target.file_name()?.to_str()?.to_owned() })
    }

    pub(super) fn path(&self) -> PathBuf {
        Path::new("/dev").join(&self.name)
    }

    /// Returns the size in bytes.
    pub(super) fn size(&self) -> Result<i64, Status> {
        let sectors = attribute(&Path::new("/sys/class/block").join(&self.name), "size")
            .and_then(|text| text.parse::<i64>().ok());
        sectors
            .map(|sectors| sectors * SECTOR_BYTES)
            .ok_or_else(|| Status::not_found(format!("The disk {} has been detached.", self.name)))
    }

    /// Waits until the device has at least this size, and returns its size.
    pub(super) fn wait_for_size(&self, min_bytes: i64) -> Result<i64, Status> {
        poll(|| self.size().ok().filter(|size| *size >= min_bytes)).ok_or_else(|| {
            Status::unavailable(format!("The disk {} has not grown to {min_bytes} bytes yet.", self.name))
        })
    }
}

fn attribute(directory: &Path, name: &str) -> Option<String> {
    fs::read_to_string(directory.join(name)).ok().map(|text| text.trim().to_owned())
}

fn poll<T>(check: impl Fn() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let found = check();
        if found.is_some() || Instant::now() >= deadline {
            return found;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Returns the number of data volumes that the guest can have without a restart. Root ports cannot be hot-plugged.
pub(super) fn data_volume_slots() -> Result<usize, Status> {
    let (mut ports, mut nics) = (0_usize, 0);
    for device in
        fs::read_dir(PCI_DEVICES).map_err(|error| failed("list", Path::new(PCI_DEVICES), error))?.flatten()
    {
        ports += usize::from(SLOT_PORTS.contains(&&*device.file_name().to_string_lossy()));
        nics += usize::from(
            attribute(&device.path(), "class").is_some_and(|class| class.starts_with(NETWORK_CLASS)),
        );
    }
    // The boot volume has a port too.
    Ok(ports.saturating_sub(nics + 1).min(MAX_DATA_VOLUMES))
}
