//! Converts ledger entries back to wire messages, for controllers that have lost their records.
//!
//! Invariant: a seed is never sent back. It may hold secrets, and stays with its guest.

use super::{Blob, Hardware, ImageFormat, Instance, Origin, Presence, Volume};
use rempart_proto::agent::v1 as wire;

#[cfg(test)]
mod tests;

/// Converts a volume.
pub fn volume(volume: &Volume) -> wire::Volume {
    wire::Volume {
        uid: volume.uid.to_string(),
        generation: volume.generation,
        epoch: volume.epoch,
        presence: presence(volume.presence).into(),
        size_bytes: volume.size_bytes,
        source: volume
            .source
            .as_ref()
            .filter(|_| volume.encrypted_source.is_none() && !volume.encrypting)
            .map(blob),
        request_id: String::new(),
        capture_image_uid: String::new(),
        origin: volume.origin.as_ref().map(origin),
        encryption: volume.encrypted.then(|| wire::Encryption {
            customer_key: volume.customer_key.clone(),
            workspace_key_uid: volume.workspace_key.map(String::from).unwrap_or_default(),
            ..Default::default()
        }),
        pool: volume.pool.as_ref().map(|pool| wire::VolumePool {
            name: pool.name.clone(),
            id: pool.id.to_string(),
            made: pool.made,
        }),
        ..wire::Volume::default()
    }
}

/// Converts an instance, omitting its seed and the configuration of its service.
pub fn instance(instance: &Instance) -> wire::Instance {
    wire::Instance {
        uid: instance.uid.to_string(),
        generation: instance.generation,
        epoch: instance.epoch,
        presence: presence(instance.presence).into(),
        hardware: instance.hardware.as_ref().map(hardware),
        seed: None,
        service: None,
        power: Some(wire::Power {
            on: instance.power.on,
            generation: instance.power.generation,
            restart: instance.power.restart,
        }),
        request_id: String::new(),
        origin: instance.origin.as_ref().map(origin),
        keep_seed: false,
        encrypted: false,
        key: Vec::new(),
        uefi_variables: String::new(),
        fails_over: false,
        rescue: None,
    }
}

fn presence(presence: Presence) -> wire::Presence {
    match presence {
        Presence::Present => wire::Presence::Present,
        Presence::Absent => wire::Presence::Absent,
    }
}

fn firmware(uefi: bool) -> i32 {
    if uefi { wire::Firmware::Uefi } else { wire::Firmware::Bios }.into()
}

fn origin(origin: &Origin) -> wire::Origin {
    wire::Origin {
        r#ref: origin.reference.clone(),
        sku: origin.sku.clone(),
        image: origin.image.clone(),
        firmware: origin.uefi.map(firmware).unwrap_or_default(),
    }
}

fn blob(blob: &Blob) -> wire::Blob {
    let format = match blob.format {
        ImageFormat::Raw => wire::ImageFormat::Raw,
        ImageFormat::Qcow2 => wire::ImageFormat::Qcow2,
    };
    wire::Blob {
        sha256: blob.sha256.to_string(),
        format: format.into(),
        size_bytes: blob.size_bytes,
        virtual_size_bytes: blob.virtual_size_bytes,
    }
}

fn hardware(hardware: &Hardware) -> wire::Hardware {
    let disks = hardware.disks.iter().map(|disk| wire::Disk {
        volume_uid: disk.volume.to_string(),
        slot: disk.slot,
        serial: disk.serial.clone(),
    });
    let nics = hardware.nics.iter().map(|nic| wire::Nic {
        uid: nic.uid.to_string(),
        mac: nic.mac.clone(),
        slot: nic.slot,
        network_uid: nic.network.map(|network| network.to_string()).unwrap_or_default(),
        mtu: nic.mtu,
    });
    wire::Hardware {
        machine: hardware.machine.clone(),
        cpu_model: hardware.cpu_model.clone(),
        cpu_features: hardware.cpu_features.clone(),
        firmware: firmware(hardware.uefi),
        vcpus: hardware.vcpus,
        memory_mib: hardware.memory_mib,
        disks: disks.collect(),
        nics: nics.collect(),
        // An adopted instance gets no CD, because the name of its image is unknown.
        cd_drives: Vec::new(),
        emulated_devices: hardware.emulated_devices,
        windows: hardware.windows,
        ignition: hardware.ignition,
        revision: hardware.revision,
        watchdog: hardware.watchdog,
        smbios_uuid: hardware.smbios_uuid.map(|uuid| uuid.to_string()),
        gpus: hardware.gpus.clone().map(|gpus| wire::GuestGpus { model: gpus.model, count: gpus.count }),
    }
}
