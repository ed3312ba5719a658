//! The permanent PCI address of every device of a guest.
//!
//! ```text
//! pcie.0  00      host bridge                        (q35's own)
//!         01      VGA
//!         03.0-7  root ports of slots 0-7
//!         04.0-7  root ports of slots 8-15, and so on
//!         ...
//!         0d.0-7  root ports of slots 80-87
//!         0e.0-7  root ports of GPUs
//!         1a.0-2  root ports of the system: seed, rng, balloon
//!         1b      virtio-serial, for the guest agent
//!         1c      USB, in a guest with a tablet
//!         1d      the optional watchdog
//!         0f-19   free; for system ports to come
//!         1f      LPC bridge, SATA, SMBus            (q35's own)
//! ```
//!
//! A slot's address follows from its number alone, so attaching or detaching a device moves no other. Ports are created in whole
//! groups of eight, and no more groups than needed: under emulation each port adds about 0.15 s to a guest's boot. A group added
//! later comes after the existing ones, so the firmware, which enumerates buses in this order, keeps their numbers: a guest's
//! `enp5s0` keeps its name.

use serde::Serialize;

/// Slots for a guest's disks and network interfaces: [`crate::vm::GuestDisk::slot`] is below this.
///
/// SECA allows 64 data volumes and 17 interfaces; a boot disk makes 82. Rounded up to whole groups.
pub const SLOTS: u32 = 88;

/// Ports kept free behind the highest slot in use, since a root port cannot be hot-plugged itself: so many devices
/// can be attached to a running guest (up to [`SLOTS`]); more need a restart.
const HOT_PLUG_RESERVE: u32 = 4;

const PORTS_PER_GROUP: u32 = 8;
const SYSTEM_PORTS: u32 = 3;
/// Behind all slots: Linux names disks in this order, and the boot disk is expected to be `/dev/vda`.
const SYSTEM_DEVICE: u32 = 0x1a;
const FIRST_SLOT_DEVICE: u32 = 0x03;
/// Behind all slots too, so that a guest's disks and NICs keep their names when it gains or loses a GPU.
pub(super) const GPU_DEVICE: u32 = 0x0e;

/// A PCI Express root port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RootPort {
    device: u32,
    function: u32,
    /// libvirt's number of the bus behind it; bus 0 is the root complex. The guest does not see it.
    bus: u32,
}

impl RootPort {
    /// Carries the NoCloud seed.
    pub(super) const SEED: Self = Self::of_system(0);
    /// Carries the random number generator.
    pub(super) const RNG: Self = Self::of_system(1);
    /// Carries the memory balloon.
    pub(super) const BALLOON: Self = Self::of_system(2);

    const fn of_system(function: u32) -> Self {
        Self { device: SYSTEM_DEVICE, function, bus: 1 + function }
    }

    /// Returns the port of a slot, if the slot exists.
    pub(super) fn of_slot(slot: u32) -> Option<Self> {
        (slot < SLOTS).then_some(Self {
            device: FIRST_SLOT_DEVICE + slot / PORTS_PER_GROUP,
            function: slot % PORTS_PER_GROUP,
            bus: 1 + SYSTEM_PORTS + slot,
        })
    }

    /// Returns the ports of a guest that uses slots up to `highest`.
    pub(super) fn all(highest: u32) -> impl Iterator<Item = Self> {
        (0..SYSTEM_PORTS).map(Self::of_system).chain((0..ports_of(highest)).filter_map(Self::of_slot))
    }

    /// Returns the ports for the GPUs of such a guest. libvirt allows no gaps between its bus numbers, so theirs follow those of the slots.
    pub(super) fn for_gpus(highest: u32) -> impl Iterator<Item = Self> {
        let first_bus = 1 + SYSTEM_PORTS + ports_of(highest);
        (0..PORTS_PER_GROUP).map(move |function| Self {
            device: GPU_DEVICE,
            function,
            bus: first_bus + function,
        })
    }

    /// Returns libvirt's number of the bus behind the port.
    pub(super) fn bus(self) -> u32 {
        self.bus
    }

    /// Returns the address of the port itself.
    pub(super) fn address(self) -> PciAddress {
        PciAddress::new(0, self.device, self.function, (self.function == 0).then_some("on"))
    }

    /// Returns the address of the device behind the port.
    pub(super) fn address_behind(self) -> PciAddress {
        PciAddress::new(self.bus, 0, 0, None)
    }

    /// Returns the address of one function of the device behind the port.
    pub(super) fn function_behind(self, function: u32, is_multifunction: bool) -> PciAddress {
        PciAddress::new(self.bus, 0, function, (is_multifunction && function == 0).then_some("on"))
    }

    /// Port number as the guest reads it from the link capabilities; it must be unique.
    pub(super) fn number(self) -> u32 {
        (self.device << 3) | self.function
    }
}

/// Returns the slot whose port leads to `bus`, if any.
pub(super) fn slot_of_bus(bus: u32) -> Option<u32> {
    bus.checked_sub(1 + SYSTEM_PORTS).filter(|slot| *slot < SLOTS)
}

/// Returns the number of slots that have a port in a guest that uses slots up to `highest`.
pub(super) fn ports_of(highest: u32) -> u32 {
    highest.saturating_add(1 + HOT_PLUG_RESERVE).min(SLOTS).next_multiple_of(PORTS_PER_GROUP)
}

/// Address of the controller that carries the guest agent's channel. It has no port: that would renumber the buses of running guests.
pub(super) fn channel_address() -> PciAddress {
    PciAddress::new(0, 0x1b, 0, None)
}

/// Address of the USB controller.
pub(super) fn usb_address() -> PciAddress {
    PciAddress::new(0, 0x1c, 0, None)
}

/// Address of the watchdog.
pub(super) fn watchdog_address() -> PciAddress {
    PciAddress::new(0, 0x1d, 0, None)
}

/// Address of the VGA adapter.
pub(super) fn video_address() -> PciAddress {
    PciAddress::new(0, 0x01, 0, None)
}

/// libvirt's handle of the disk in a slot: `vda`, ..., `vdz`, `vdaa`, ... The guest does not see it.
pub fn target_name(slot: u32) -> String {
    let mut letters = Vec::new();
    let mut rest = slot + 1;
    while rest > 0 {
        rest -= 1;
        letters.push(char::from(b'a' + u8::try_from(rest % 26).unwrap_or_default()));
        rest /= 26;
    }
    letters.push('d');
    letters.push('v');
    letters.iter().rev().collect()
}

/// An `<address>` element of a PCI function. On the host, it has no type.
#[derive(Debug, Default, PartialEq, Eq, Serialize, serde::Deserialize)]
#[serde(default)]
pub(super) struct PciAddress {
    #[serde(rename = "@type", skip_deserializing, skip_serializing_if = "str::is_empty")]
    kind: &'static str,
    #[serde(rename = "@domain")]
    pub(super) domain: String,
    #[serde(rename = "@bus")]
    pub(super) bus: String,
    #[serde(rename = "@slot")]
    pub(super) slot: String,
    #[serde(rename = "@function")]
    pub(super) function: String,
    #[serde(rename = "@multifunction", skip_deserializing, skip_serializing_if = "Option::is_none")]
    multifunction: Option<&'static str>,
}

impl PciAddress {
    pub(super) fn on_host(at: &crate::vm::pci_function::PciFunction) -> Self {
        let address = Self::new(at.bus.into(), at.slot.into(), at.function.into(), None);
        Self { kind: "", domain: format!("{:#06x}", at.domain), ..address }
    }

    fn new(bus: u32, device: u32, function: u32, multifunction: Option<&'static str>) -> Self {
        Self {
            kind: "pci",
            domain: "0x0000".to_owned(),
            bus: format!("{bus:#04x}"),
            slot: format!("{device:#04x}"),
            function: format!("{function:#x}"),
            multifunction,
        }
    }
}
