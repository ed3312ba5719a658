use super::*;

fn valid_message() -> wire::Desired {
    let volume = Uuid::from_u128(1).to_string();
    wire::Desired {
        network_policy: None,
        drained: None,
        migrations: None,
        stamp: Some(wire::Stamp {
            cluster_id: "c".into(),
            incarnation: 1,
            restored_unix_ms: 0,
            applied_index: 2,
        }),
        orders: None,
        tell_everything: false,
        networks: Vec::new(),
        whole: true,
        volumes: vec![wire::Volume {
            tpm: None,
            upload: None,
            uid: volume.clone(),
            generation: 1,
            epoch: 1,
            presence: wire::Presence::Present.into(),
            size_bytes: 1 << 30,
            source: Some(wire::Blob {
                sha256: "ab".repeat(32),
                format: wire::ImageFormat::Qcow2.into(),
                size_bytes: 4096,
                virtual_size_bytes: 1 << 20,
            }),
            request_id: String::new(),
            origin: None,
            capture_image_uid: Uuid::from_u128(9).to_string(),
            snapshots: vec![],
            restore: None,
            copied_from: None,
            from_backup: false,
            encryption: None,
            limits: None,
            pool: None,
        }],
        instances: vec![wire::Instance {
            uid: Uuid::from_u128(2).to_string(),
            generation: 1,
            epoch: 1,
            presence: wire::Presence::Present.into(),
            hardware: Some(wire::Hardware {
                gpus: None,
                cd_drives: Vec::new(),
                emulated_devices: false,
                ignition: false,
                revision: 0,
                watchdog: false,
                smbios_uuid: None,
                windows: false,
                machine: "pc-q35-7.2".into(),
                cpu_model: "Nehalem".into(),
                cpu_features: Vec::new(),
                firmware: wire::Firmware::Bios.into(),
                vcpus: 1,
                memory_mib: 256,
                disks: vec![wire::Disk { volume_uid: volume, slot: 0, serial: "root".into() }],
                nics: vec![wire::Nic {
                    uid: Uuid::from_u128(3).to_string(),
                    mac: "52:54:00:aa:bb:cc".into(),
                    slot: 1,
                    network_uid: Uuid::from_u128(4).to_string(),
                    mtu: 1450,
                }],
            }),
            seed: None,
            power: Some(wire::Power { on: true, generation: 1, restart: false }),
            request_id: String::new(),
            origin: None,
            keep_seed: false,
            encrypted: false,
            key: Vec::new(),
            fails_over: false,
            rescue: None,
            service: None,
            uefi_variables: String::new(),
        }],
    }
}

/// Changes a sound message; expects `volumes` and `instances` to pass and the rest to be refused with `why`.
fn check(change: impl FnOnce(&mut wire::Desired), passing: (usize, usize), why: &str) {
    let mut message = valid_message();
    change(&mut message);
    let desired = desired(message).unwrap();
    assert_eq!((desired.volumes.len(), desired.instances.len()), passing);
    let whys: Vec<&str> = desired.invalid.iter().map(|invalid| invalid.reason.as_str()).collect();
    assert!(whys.iter().all(|actual| actual.contains(why)), "{whys:?}");
    assert_eq!(whys.len(), 2 - passing.0 - passing.1);
}

fn hardware(message: &mut wire::Desired) -> &mut wire::Hardware {
    message.instances[0].hardware.as_mut().unwrap()
}

#[test]
fn valid_message_is_accepted() {
    check(|_| {}, (1, 1), "");
}

#[test]
fn path_and_xml_injection_is_rejected() {
    check(|m| m.volumes[0].uid = "../../etc/passwd".into(), (0, 1), "uid");
    check(|m| m.volumes[0].uid = Uuid::from_u128(1).simple().to_string(), (0, 1), "uid");
    check(|m| m.instances[0].uid = "{00000000-0000-0000-0000-000000000002}".into(), (1, 0), "uid");
    check(|m| m.volumes[0].source.as_mut().unwrap().sha256 = "AB".repeat(32), (0, 1), "digest");
    check(|m| m.volumes[0].source.as_mut().unwrap().sha256 = "../".repeat(21) + "a", (0, 1), "digest");
    check(|m| hardware(m).machine = "pc'/><qemu:commandline>".into(), (1, 0), "invalid name");
    check(|m| hardware(m).disks[0].serial = "a\nb".into(), (1, 0), "serial");
    check(|m| hardware(m).nics[0].mac = "52:54:00:aa:bb".into(), (1, 0), "MAC");
}

#[test]
fn out_of_range_numbers_are_rejected() {
    check(|m| m.volumes[0].size_bytes = 0, (0, 1), "size");
    check(|m| m.volumes[0].size_bytes = u64::MAX - 511, (0, 1), "size");
    check(|m| m.volumes[0].size_bytes = 1024, (0, 1), "smaller");
    check(|m| hardware(m).vcpus = 0, (1, 0), "CPUs");
    check(|m| hardware(m).nics[0].slot = 0, (1, 0), "slot");
    check(|m| m.instances[0].presence = 0, (1, 0), "unspecified");
    check(|m| m.volumes[0].source.as_mut().unwrap().format = 77, (0, 1), "format");
    let keys = wire::Seed { ssh_keys: vec!["k".into(); 1 << 16], ..Default::default() };
    check(|m| m.instances[0].seed = Some(keys), (1, 0), "SSH keys");
}

/// Everything that the API contract allows must pass validation.
#[test]
fn maximum_number_of_ssh_keys_is_accepted() {
    let keys = vec!["k".repeat(MAX_SSH_KEY_CHARACTERS); MAX_SSH_KEYS];
    check(|m| m.instances[0].seed = Some(wire::Seed { ssh_keys: keys, ..Default::default() }), (1, 1), "");
}

/// Otherwise the object would be stuck in deletion forever, together with the resources that it holds.
#[test]
fn invalid_object_can_still_be_deleted() {
    let absent = i32::from(wire::Presence::Absent);
    let keys = wire::Seed { ssh_keys: vec!["k".into(); 1 << 16], ..Default::default() };
    let remove = |m: &mut wire::Desired| {
        (m.volumes[0].presence, m.instances[0].presence) = (absent, absent);
        m.volumes[0].source.as_mut().unwrap().format = 77;
        m.volumes[0].size_bytes = 0;
        hardware(m).vcpus = 0;
        m.instances[0].seed = Some(keys);
    };
    check(remove, (1, 1), "");
}

#[test]
fn invalid_object_is_reported_without_affecting_others() {
    let mut message = valid_message();
    message.volumes[0].size_bytes = 3;
    let desired = desired(message).unwrap();
    assert_eq!(desired.invalid[0].object, Some(Object::Volume(Uuid::from_u128(1))));
    assert_eq!(desired.instances.len(), 1);
}

#[test]
fn message_without_a_stamp_is_rejected() {
    let mut message = valid_message();
    message.stamp = None;
    assert!(desired(message).is_err());
}

/// An agent that predates encryption sees a size of 0, and refuses the volume.
#[test]
fn encrypted_volume_size_and_key_are_extracted() {
    let mut message = valid_message();
    let size_bytes = std::mem::take(&mut message.volumes[0].size_bytes);
    message.volumes[0].encryption =
        Some(wire::Encryption { key: vec![7; 32], size_bytes, ..Default::default() });
    let keys = crate::keys::VolumeKeys::default();
    learn_keys(&message, &keys);
    assert_eq!(keys.of(Uuid::from_u128(1)), VolumeKey::new(&[7; 32]));
    let desired = desired(message).unwrap();
    assert!(desired.volumes[0].encrypted && desired.volumes[0].size_bytes == size_bytes);
}
