use super::super::tests::{facts, guest};
use super::super::{AttachedDevices, write};
use super::*;
use crate::vm::GuestGpu;

fn with_gpus(firmware: Firmware, count: u8, bar_gib: u64) -> Guest {
    let functions = |bus| [0, 1].map(|function| PciFunction { domain: 0, bus, slot: 0, function }).into();
    let gpus =
        (1..=count).map(|bus| GuestGpu { functions: functions(bus), bar_bytes: bar_gib * GIB + (32 << 20) });
    Guest { gpus: gpus.collect(), ..guest(firmware) }
}

#[test]
fn gpus_are_read_back_and_their_ports_are_not_taken_for_slots() {
    let guest = with_gpus(Firmware::Bios, 8, 0);
    let document = write(&guest, &facts()).unwrap();
    let functions: Vec<_> = guest.gpus.iter().flat_map(|gpu| gpu.functions.clone()).collect();
    assert_eq!(passed_through(&document), functions);
    assert_eq!(AttachedDevices::read(&document).unwrap().slots, AttachedDevices::from_guest(&guest).slots);
    assert_ne!(guest.digest(), Guest { gpus: Vec::new(), ..guest }.digest());
}

#[test]
fn address_space_grows_with_the_bars() {
    for (count, bar_gib, window_gib, bits) in [
        (0, 0, None, None),
        (1, 8, None, None),
        (1, 32, Some(128), None),
        (1, 128, Some(512), Some(41)),
        (8, 128, Some(4096), Some(44)),
    ] {
        let guest = with_gpus(Firmware::Uefi, count, bar_gib);
        assert_eq!(window_bytes(&guest).map(|bytes| bytes / GIB), window_gib);
        assert_eq!(address_width(&guest).map(|width| width.bits), bits);
        assert_eq!(write(&guest, &facts()).unwrap().contains("X-PciMmio64Mb"), window_gib.is_some());
    }
    assert!(firmware_setting(&with_gpus(Firmware::Bios, 1, 128)).is_none());
}
