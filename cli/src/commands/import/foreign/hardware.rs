//! Chooses the hardware profile for a foreign guest, and lists the devices that change with it.

use std::collections::BTreeMap;

use rempart_api::hardware::HardwareProfile;
use rempart_foreign_vm::{Bus, Guest};

pub(super) fn memory_gb(guest: &Guest) -> u32 {
    u32::try_from(guest.memory_mib.div_ceil(1024).max(1)).unwrap_or(u32::MAX)
}

/// Returns the profile whose boot disk the guest most likely has a driver for.
pub(super) fn closest_profile(guest: &Guest) -> HardwareProfile {
    // Linux on KVM has all virtio drivers at boot, and its cloud kernels have no others. Windows enables only the one that it uses.
    let has_virtio = match guest.disks.first().map(|disk| disk.bus) {
        Some(Bus::Virtio) => true,
        Some(Bus::VirtioScsi) => !guest.is_windows,
        _ => false,
    };
    HardwareProfile::new(guest.is_windows, !has_virtio)
}

/// Returns the bus of the volume at a position among an instance's volumes.
pub(super) fn bus(profile: HardwareProfile, position: usize) -> Bus {
    if position == 0 && profile.has_emulated_devices() { Bus::Sata } else { Bus::Virtio }
}

pub(super) fn nic_model(profile: HardwareProfile) -> &'static str {
    if profile.has_emulated_devices() { "e1000e" } else { "virtio" }
}

/// Describes what a guest loses with a profile, apart from the state of its firmware.
pub(super) fn losses(guest: &Guest, profile: HardwareProfile) -> Vec<String> {
    let mut changes: BTreeMap<(String, &str), Vec<&str>> = BTreeMap::new();
    for (position, disk) in
        guest.disks.iter().enumerate().filter(|(position, disk)| disk.bus != bus(profile, *position))
    {
        let effect = match (disk.bus, bus(profile, position)) {
            (_, Bus::Sata) => "the guest needs its SATA driver to boot",
            (Bus::VirtioScsi, _) if !guest.is_windows => "the device names change, so mount by UUID or label",
            _ => "install the virtio drivers first",
        };
        changes.entry((format!("the {} bus", disk.bus.name()), effect)).or_default().push(&disk.label);
    }
    let is_other = |model: &str| !model.is_empty() && !model.starts_with(nic_model(profile));
    let effect = if profile.has_emulated_devices() {
        "the guest needs its e1000e driver"
    } else {
        "install the virtio drivers first"
    };
    for nic in guest.nics.iter().filter(|nic| is_other(&nic.model)) {
        changes.entry((format!("the NIC model {}", nic.model), effect)).or_default().push(&nic.label);
    }
    let mut losses: Vec<String> = changes
        .into_iter()
        .map(|((what, effect), labels)| format!("{what} of {}: {effect}", labels.join(", ")))
        .collect();
    if !profile.is_windows() {
        losses.extend(
            guest
                .secure_boot
                .then(|| "Secure Boot: only the hardware profiles for Windows have it".to_owned()),
        );
        losses
            .extend(guest.is_windows.then(|| "Hyper-V enlightenments, which make Windows faster".to_owned()));
    }
    losses.extend(guest.dropped.iter().cloned());
    losses
}

#[cfg(test)]
mod tests {
    use rempart_foreign_vm::Disk;

    use super::*;

    #[test]
    fn guest_gets_a_boot_disk_that_it_has_a_driver_for() {
        for (bus, is_windows, expected, loss) in [
            (Bus::Scsi, false, "compatible", "the SCSI bus of a: the guest needs its SATA driver"),
            (Bus::Sata, true, "windows", "the SATA bus of b: install the virtio drivers"),
            (Bus::VirtioScsi, false, "virtio", "the virtio-scsi bus of a, b: the device names change"),
            (Bus::VirtioScsi, true, "windows", "the virtio-scsi bus of b: install"),
            (Bus::Virtio, true, "windows-virtio", ""),
        ] {
            let disks = ["a", "b"].map(|label| Disk { label: label.into(), bus, ..Disk::default() }).into();
            let guest = Guest { disks, is_windows, ..Guest::default() };
            let (profile, losses) =
                (closest_profile(&guest), losses(&guest, closest_profile(&guest)).join("; "));
            assert!(
                profile.name() == expected && losses.contains(loss) && losses.is_empty() == loss.is_empty(),
                "{profile:?}: {losses}"
            );
        }
    }
}
