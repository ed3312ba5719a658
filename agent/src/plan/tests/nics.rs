//! Hot-plug of NICs. The fixture asserts after every step that no NIC can send outside its network.

use super::rules::check;
use super::*;
use proptest::prelude::*;

fn state(fixture: &Fixture) -> (Progress, bool) {
    let plan = &fixture.plan()[&Object::Instance(INSTANCE)];
    (plan.progress.clone(), plan.awaits_restart)
}

fn add_disk(fixture: &mut Fixture, slot: u32) {
    let uid = Uuid::from_u128(0x1000 + fixture.ledger.volumes.len() as u128);
    fixture.add_volume(Volume { uid, source: None, ..volume() });
    fixture.want_hardware(|hardware| hardware.disks.push(Disk { volume: uid, slot, serial: "data".into() }));
}

fn restart(fixture: &mut Fixture) {
    let generation = fixture.ledger.instances[&INSTANCE].instance.power.generation + 1;
    fixture.power(true, generation, true);
}

#[test]
fn nic_is_hot_plugged_then_attached_then_enabled() {
    let mut fixture = Fixture::settled();
    fixture.add_nic(1);
    check(&fixture, &["hot-plug NIC"]);
    assert_eq!(state(&fixture), (Progress::Working, false));
    fixture.drive_for(1);
    check(&fixture, &["attach NIC", "enable link"]);
    assert_eq!(state(&fixture), (Progress::Working, false));
    fixture.drive();
    assert_eq!((state(&fixture), fixture.starts), ((Progress::Reached, false), 1));

    let live = fixture.domain().attached.clone();
    restart(&mut fixture);
    fixture.drive();
    assert_eq!(fixture.starts, 2);
    assert_eq!(fixture.domain().attached, live);
}

#[test]
fn nic_without_a_free_port_awaits_a_restart() {
    // The guest has no port 8, and an interface that the controllers do not know uses port 1.
    for slot in [8, 1] {
        let mut fixture = Fixture::settled();
        fixture.domain().attached.nic_slots.insert(1);
        fixture.add_nic(slot);
        check(&fixture, &[]);
        assert_eq!(state(&fixture), (Progress::Reached, true));
        restart(&mut fixture);
        fixture.drive();
        assert_eq!((state(&fixture), fixture.wired.len()), ((Progress::Reached, false), 1));
    }
}

#[test]
fn hot_unplug_waits_for_the_commit_of_overlays() {
    let mut fixture = Fixture::settled();
    add_disk(&mut fixture, 1);
    fixture.drive();
    fixture.want_hardware(|hardware| hardware.disks.truncate(1));
    fixture.domain().attached.overlaid.insert(VOLUME);
    check(&fixture, &[]);
    assert_eq!(state(&fixture), (Progress::Working, false));
    fixture.domain().attached.overlaid.clear();
    check(&fixture, &["detach disk"]);
}

#[test]
fn nic_waits_for_the_hot_unplug_of_a_disk_in_its_port() {
    let mut fixture = Fixture::settled();
    add_disk(&mut fixture, 1);
    fixture.drive();
    fixture.want_hardware(|hardware| hardware.disks.truncate(1));
    fixture.add_nic(1);
    check(&fixture, &["detach disk"]);
    assert_eq!(state(&fixture), (Progress::Working, false));
    fixture.drive_for(1);
    check(&fixture, &["hot-plug NIC"]);
}

#[test]
fn nic_added_during_a_start_is_hot_plugged_after_it() {
    let mut fixture = Fixture::desired();
    fixture.add_nic(1);
    while !fixture.is_running() {
        fixture.drive_for(1);
    }
    fixture.add_nic(2);
    check(&fixture, &["record power", "attach NIC", "resume", "record power"]);
    fixture.drive();
    assert_eq!(fixture.wired.len(), 2);
}

#[test]
fn nic_is_not_hot_plugged_on_an_unadmitted_host_or_during_a_shutdown() {
    let mut fixture = Fixture { obeys_power_button: false, ..Fixture::settled() };
    fixture.add_nic(1);
    fixture.world.starts_blocked = true;
    check(&fixture, &[]);
    assert_eq!(state(&fixture), (Progress::Working, false));
    fixture.world.starts_blocked = false;
    fixture.power(false, 2, false);
    fixture.drive_for(2);
    check(&fixture, &[]);
}

#[derive(Debug, Clone)]
enum Event {
    /// A new NIC, in the free slot with this index.
    AddNic(usize),
    /// A new disk, in the free slot with this index.
    AddDisk(usize),
    DetachDisks,
    Steps(usize),
    AgentCrash,
    GuestShutdown,
    Restart,
    HostReboot,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        3 => (0..8_usize).prop_map(Event::AddNic),
        2 => (0..8_usize).prop_map(Event::AddDisk),
        1 => Just(Event::DetachDisks),
        8 => (1..6_usize).prop_map(Event::Steps),
        2 => Just(Event::AgentCrash),
        1 => Just(Event::GuestShutdown),
        1 => Just(Event::Restart),
        1 => Just(Event::HostReboot),
    ]
}

fn desired_devices(fixture: &Fixture) -> AttachedDevices {
    let record = &fixture.ledger.instances[&INSTANCE];
    AttachedDevices::from_guest(&guest(&fixture.host, &fixture.ledger, record, &BTreeMap::new()).unwrap())
}

fn slots(devices: &AttachedDevices) -> BTreeSet<u32> {
    devices.disks.values().chain(&devices.nic_slots).copied().collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn devices_converge_after_any_interleaving(events in prop::collection::vec(event(), 1..30)) {
        let mut fixture = Fixture::settled();
        for (number, event) in events.into_iter().enumerate() {
            let used = slots(&desired_devices(&fixture));
            let free = |index| (0..88).filter(|slot| !used.contains(slot)).nth(index).unwrap();
            match event {
                Event::AddNic(index) => fixture.add_nic(free(index)),
                Event::AddDisk(index) => add_disk(&mut fixture, free(index)),
                Event::DetachDisks => fixture.want_hardware(|hardware| hardware.disks.truncate(1)),
                Event::Steps(steps) => _ = fixture.drive_for(steps),
                Event::AgentCrash => fixture.crash(),
                Event::GuestShutdown => fixture.go_off(OffCause::Shutdown),
                Event::Restart => restart(&mut fixture),
                Event::HostReboot => fixture.reboot(&format!("reboot-{number}")),
            }
        }
        fixture.drive();
        let (desired, live) = (desired_devices(&fixture), fixture.domain().attached.clone());
        let (with_port, without): (BTreeSet<_>, _) = slots(&desired).into_iter().partition(|slot| *slot < live.slots);
        prop_assert_eq!(slots(&live), with_port);
        prop_assert!(live.links_down.is_empty());
        prop_assert_eq!(state(&fixture), (Progress::Reached, !without.is_empty()));

        restart(&mut fixture);
        fixture.drive();
        prop_assert_eq!(&fixture.wired, &desired.taps);
        prop_assert_eq!(&fixture.domain().attached, &desired);
    }
}
