//! The parts of a domain that pass GPUs through: the devices, and the address space that their BARs need.

use super::attached::devices_of;
use super::pci::{PciAddress, RootPort};
use crate::vm::pci_function::PciFunction;
use crate::vm::{Firmware, Guest};
use serde::{Deserialize, Serialize};

const GIB: u64 = 1 << 30;
/// The size of OVMF's window for 64-bit BARs unless it is told otherwise.
const DEFAULT_WINDOW_BYTES: u64 = 32 * GIB;
/// The width of a guest's physical addresses unless QEMU is told otherwise.
const DEFAULT_ADDRESS_BITS: u32 = 40;

/// A `<hostdev>` element: one function of a device.
#[derive(Debug, Serialize)]
pub(super) struct HostDevice {
    #[serde(rename = "@mode")]
    mode: &'static str,
    #[serde(rename = "@type")]
    kind: &'static str,
    /// "no": a managed device would return to the host's driver whenever its guest stops.
    #[serde(rename = "@managed")]
    managed: &'static str,
    source: HostDeviceSource,
    address: PciAddress,
}

#[derive(Debug, Serialize, Deserialize)]
struct HostDeviceSource {
    address: Option<PciAddress>,
}

/// A `<maxphysaddr>` element.
#[derive(Debug, Serialize)]
pub(super) struct AddressWidth {
    #[serde(rename = "@mode")]
    mode: &'static str,
    #[serde(rename = "@bits")]
    bits: u32,
}

/// Returns the elements of a guest's GPUs. Each is behind one of `ports`, and its functions keep their numbers.
pub(super) fn host_devices(guest: &Guest, ports: impl Iterator<Item = RootPort>) -> Vec<HostDevice> {
    let mut devices = Vec::new();
    for (gpu, port) in guest.gpus.iter().zip(ports) {
        devices.extend(gpu.functions.iter().map(|function| HostDevice {
            mode: "subsystem",
            kind: "pci",
            managed: "no",
            source: HostDeviceSource { address: Some(PciAddress::on_host(function)) },
            address: port.function_behind(function.function.into(), gpu.functions.len() > 1),
        }));
    }
    devices
}

/// Returns the size of the window that holds the guest's 64-bit BARs; `None` if the default is enough.
fn window_bytes(guest: &Guest) -> Option<u64> {
    // A BAR is aligned to its size, and so is the window of its root port. Half of the default is left for the other devices.
    let gpus: u64 = guest.gpus.iter().map(|gpu| gpu.bar_bytes.next_power_of_two()).sum();
    Some((gpus + DEFAULT_WINDOW_BYTES / 2).next_power_of_two()).filter(|bytes| *bytes > DEFAULT_WINDOW_BYTES)
}

/// Returns the value of `-fw_cfg` that enlarges OVMF's window. SeaBIOS sizes its window by itself.
pub(super) fn firmware_setting(guest: &Guest) -> Option<String> {
    let mib = window_bytes(guest).filter(|_| guest.firmware == Firmware::Uefi)? >> 20;
    Some(format!("name=opt/ovmf/X-PciMmio64Mb,string={mib}"))
}

/// Returns the width of physical addresses that reaches the end of the window; `None` if the default does.
pub(super) fn address_width(guest: &Guest) -> Option<AddressWidth> {
    let window = window_bytes(guest)?;
    // The window follows the memory, up to 4 GiB of which are moved above the hole for 32-bit BARs.
    let end = ((guest.memory_mib << 20) + 4 * GIB).next_multiple_of(window) + window;
    // The spare bit lets the firmware avoid the range below 1 TiB that AMD's CPUs reserve.
    let bits = end.next_power_of_two().ilog2() + 1;
    (bits > DEFAULT_ADDRESS_BITS).then_some(AddressWidth { mode: "emulate", bits })
}

/// A `<hostdev>` element of any domain.
#[derive(Deserialize)]
struct DefinedHostDevice {
    source: Option<HostDeviceSource>,
}

/// Returns the host's PCI functions that libvirt's `document` passes through.
pub fn passed_through(document: &str) -> Vec<PciFunction> {
    #[derive(Deserialize)]
    struct Devices {
        #[serde(default)]
        hostdev: Vec<DefinedHostDevice>,
    }
    let function = |device: DefinedHostDevice| {
        let PciAddress { domain, bus, slot, function, .. } = device.source?.address?;
        PciFunction::parse(&format!("{domain}:{bus}:{slot}.{function}").replace("0x", ""))
    };
    devices_of::<Devices>(document).into_iter().flat_map(|all| all.hostdev).filter_map(function).collect()
}

#[cfg(test)]
mod tests;
