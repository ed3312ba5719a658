//! Converts the desired state of an instance, and adds the secrets that its guest needs.

use rempart_api::hardware::HardwareProfile;
use rempart_model::{CdFile, DesiredInstance, DesiredNic, State};
use rempart_proto::agent::v1 as proto;

use super::{blob, firmware, origin, presence, uid_or_empty};
use crate::fleet::networks::to_strings;
use crate::pki::{DataKey, Keyring};

pub(in crate::fleet) fn instance(
    instance: DesiredInstance,
    state: &State,
    keyring: &Keyring,
) -> proto::Instance {
    let (hardware, windows) = (instance.hardware, instance.profile.is_windows());
    let needs_key = instance.present && (instance.is_encrypted || instance.keep_seed);
    let sealer = keyring.sealer(state, instance.workspace_key);
    // Without the key, the host could only store the secrets in clear text. It keeps what it has until the key arrives.
    let has_secrets = sealer.is_some();
    let key = if needs_key { sealer.map(|sealer| sealer.volume_key(instance.uid)) } else { None };
    proto::Instance {
        uid: instance.uid.to_string(),
        generation: instance.generation,
        epoch: instance.epoch,
        presence: presence(instance.present),
        hardware: Some(proto::Hardware {
            machine: hardware.machine.name().to_owned(),
            cpu_model: hardware.cpu_model.name().to_owned(),
            cpu_features: hardware.cpu_features.names().map(str::to_owned).collect(),
            firmware: firmware(hardware.firmware).into(),
            vcpus: hardware.vcpus,
            memory_mib: hardware.memory_mib,
            disks: hardware
                .disks
                .into_iter()
                .map(|disk| proto::Disk {
                    volume_uid: disk.volume.to_string(),
                    slot: disk.slot,
                    serial: disk.serial(),
                })
                .collect(),
            nics: instance.nics.iter().map(nic).collect(),
            emulated_devices: instance.profile.has_emulated_devices(),
            windows,
            ignition: instance.profile == HardwareProfile::Ignition,
            revision: hardware.revision.into(),
            watchdog: instance.watchdog,
            smbios_uuid: instance.smbios_uuid.map(|uuid| uuid.to_string()),
            cd_drives: instance
                .cd_drives
                .iter()
                .map(|cd| cd.as_deref().map(|cd| cd_drive(cd, state, keyring)).unwrap_or_default())
                .collect(),
            gpus: hardware.gpus.map(|gpus| proto::GuestGpus { model: gpus.model, count: gpus.count }),
        }),
        seed: Some(proto::Seed {
            admin_password: (windows && has_secrets)
                .then(|| keyring.root().initial_password(instance.uid, &instance.instance_id)),
            instance_id: instance.instance_id,
            hostname: instance.hostname,
            ssh_keys: instance.ssh_keys,
            user_data: if has_secrets { instance.user_data } else { String::new() },
            nics: instance.nics.iter().map(seed_nic).collect(),
        }),
        power: Some(proto::Power {
            on: instance.power.on,
            generation: instance.power.generation,
            restart: instance.power.restart,
        }),
        request_id: uid_or_empty(instance.request_id),
        origin: Some(origin(&instance.origin)),
        rescue: instance.rescue_keys.map(|ssh_keys| proto::Rescue { ssh_keys }),
        keep_seed: instance.keep_seed || !has_secrets,
        encrypted: instance.is_encrypted,
        key: key.map(Vec::from).unwrap_or_default(),
        fails_over: instance.fails_over,
        uefi_variables: instance.uefi_variables,
        service: None,
    }
}

fn cd_drive(cd: &CdFile, state: &State, keyring: &Keyring) -> proto::CdDrive {
    let mut image = blob(&cd.blob);
    let mut key = Vec::new();
    if let Some(id) = cd.key_id {
        image.format = proto::ImageFormat::Luks.into();
        key.extend(
            keyring.data_key(state, DataKey { id, workspace_key: cd.workspace_key }).into_iter().flatten(),
        );
    }
    proto::CdDrive { image: Some(image), key }
}

fn seed_nic(nic: &DesiredNic) -> proto::SeedNic {
    let (ipv4, ipv6) = nic.versions;
    let fixed = nic.fixed.as_ref().map(|fixed| proto::StaticAddresses {
        addresses: fixed.addresses.clone(),
        gateways: to_strings(&fixed.gateways),
        resolvers: to_strings(&fixed.resolvers),
    });
    proto::SeedNic { mac: nic.mac.to_string(), ipv4, ipv6, fixed }
}

fn nic(nic: &DesiredNic) -> proto::Nic {
    proto::Nic {
        uid: nic.uid.to_string(),
        mac: nic.mac.to_string(),
        slot: nic.slot,
        network_uid: nic.network.to_string(),
        mtu: nic.mtu,
    }
}
