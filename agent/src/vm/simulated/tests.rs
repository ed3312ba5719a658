use super::*;
use crate::vm::Firmware;

fn guest(uuid: Uuid) -> Guest {
    Guest {
        gpus: Vec::new(),
        cd_drives: Vec::new(),
        emulated_devices: false,
        is_tuned: false,
        watchdog: false,
        smbios_uuid: None,
        windows: false,
        is_rescue: false,
        is_seed_encrypted: false,
        serial_log_dir: None,
        uuid,
        machine: "pc-q35-7.2".into(),
        cpu_model: "qemu64".into(),
        cpu_features: Vec::new(),
        firmware: Firmware::Bios,
        vcpus: 1,
        memory_mib: 64,
        disks: Vec::new(),
        nics: vec![],
        seed: "/seed".into(),
        run_dir: "/run".into(),
    }
}

/// The one domain's (running, cause).
fn power(host: &SimulatedHypervisor) -> (bool, Option<OffCause>) {
    let domains = host.domains().unwrap();
    (domains[0].running, domains[0].off_cause)
}

#[test]
fn lifecycle_matches_a_real_host_and_is_idempotent() {
    let host = SimulatedHypervisor::new(GuestBehaviour::default());
    let changes = host.changes();
    let guest = guest(Uuid::from_u128(1));
    let uuid = guest.uuid;
    assert!(matches!(host.start(uuid), Err(HypervisorError::Refused { action: "start", .. })));
    type Step = fn(&SimulatedHypervisor, Uuid) -> Result<(), HypervisorError>;
    let steps: [Step; 5] = [
        |host, uuid| host.start(uuid),
        |host, uuid| host.press_power_button(uuid),
        |host, uuid| host.start(uuid),
        |host, uuid| host.power_off(uuid),
        |host, uuid| host.undefine(uuid),
    ];
    for step in steps {
        host.define(&guest).unwrap();
        let rings = *changes.borrow();
        step(&host, uuid).unwrap();
        step(&host, uuid).unwrap();
        assert!(*changes.borrow() > rings);
    }
    assert_eq!(host.domains().unwrap(), []);
    host.power_off(uuid).unwrap();
}

#[test]
fn power_off_causes_are_reported() {
    let host = SimulatedHypervisor::new(GuestBehaviour::default());
    let guest = guest(Uuid::from_u128(1));
    host.define(&guest).unwrap();
    assert_eq!(host.domains().unwrap()[0].definition, Some(guest.digest()));
    assert_eq!(power(&host), (false, None));
    host.start(guest.uuid).unwrap();
    assert!(matches!(host.undefine(guest.uuid), Err(HypervisorError::Refused { .. })));
    host.end(guest.uuid, OffCause::Crashed);
    assert_eq!(power(&host), (false, Some(OffCause::Crashed)));
    // Off already: the cause stays.
    host.power_off(guest.uuid).unwrap();
    assert_eq!(power(&host), (false, Some(OffCause::Crashed)));
    host.start(guest.uuid).unwrap();
    assert_eq!(power(&host), (true, None));
    host.reboot_host();
    assert_eq!(power(&host), (false, None));
}

#[test]
fn faults_can_be_injected() {
    let host =
        SimulatedHypervisor::new(GuestBehaviour { ignores_power_button: true, ..GuestBehaviour::default() });
    let guest = guest(Uuid::from_u128(1));
    host.define(&guest).unwrap();
    host.start(guest.uuid).unwrap();
    host.press_power_button(guest.uuid).unwrap();
    assert_eq!(power(&host), (true, None));
    host.set_outage(Some("stopped"));
    assert!(matches!(host.domains(), Err(HypervisorError::Unavailable(_))));
    assert!(matches!(host.start(guest.uuid), Err(HypervisorError::Unavailable(_))));
    host.set_outage(None);
    assert_eq!(power(&host), (true, None));
}
