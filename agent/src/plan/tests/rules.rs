//! One test per rule, each checking the plan for one situation.

use super::*;
use rempart_proto::agent::v1::DiskUsage;

const OTHER: Uuid = Uuid::from_u128(0xc);

/// Expects exactly these steps, by name, of all objects in order.
pub(super) fn check(fixture: &Fixture, expected: &[&str]) {
    let plans = fixture.plan();
    let names: Vec<&str> = plans.values().flat_map(|plan| plan.actions.iter().map(Action::name)).collect();
    assert_eq!(names, expected, "{plans:?}");
}

fn obstacle(fixture: &Fixture, object: Object) -> Option<Obstacle> {
    match &fixture.plan()[&object].progress {
        Progress::Blocked(obstacle) => Some(obstacle.clone()),
        _ => None,
    }
}

#[test]
fn new_volume_and_instance_are_prepared_in_order() {
    let mut fixture = Fixture::desired();
    check(&fixture, &["verify base image", "create volume"]);
    fixture.drive_for(2);
    let rest = [
        "create run directory",
        "write seed",
        "define",
        "record power",
        "start",
        "record power",
        "resume",
        "record power",
    ];
    check(&fixture, &rest);
    fixture.drive();
    check(&fixture, &[]);
}

#[test]
fn stopped_instance_is_planned_after_its_volumes() {
    let fresh = |on| {
        let mut fixture = Fixture::desired();
        fixture.world.images.insert(blob(), ImageState::Verified);
        fixture.power(on, 1, false);
        fixture
    };
    let mut fixture = fresh(false);
    check(&fixture, &["create volume", "create run directory", "write seed", "define", "record power"]);
    let dependencies = |fixture: &Fixture| fixture.plan()[&Object::Instance(INSTANCE)].after.clone();
    assert_eq!(dependencies(&fixture), [VOLUME]);
    assert_eq!(obstacle(&fixture, Object::Instance(INSTANCE)), Some(Obstacle::Volumes(vec![VOLUME])));
    // An image is read for long; nothing but the volume waits for it.
    fixture.world.images.insert(blob(), ImageState::Unverified);
    check(&fixture, &["verify base image", "create volume", "record power"]);
    assert!(dependencies(&fixture).is_empty());
    // So does a start, and a volume is reported before.
    check(&fresh(true), &["create volume"]);
    fixture.drive();
    check(&fixture, &[]);
}

#[test]
fn missing_image_is_fetched_without_blocking_others() {
    let mut fixture = Fixture::desired();
    fixture.world.images.insert(blob(), ImageState::Missing);
    check(&fixture, &["fetch image"]);
    assert_eq!(fixture.plan()[&Object::Volume(VOLUME)].claims, [Claim::Image(blob().sha256)].into());
    assert_eq!(obstacle(&fixture, Object::Instance(INSTANCE)), Some(Obstacle::Volumes(vec![VOLUME])));
    fixture.drive();
    assert!(fixture.is_running());
}

#[test]
fn corrupt_image_is_fetched_again() {
    let mut fixture = Fixture::desired();
    fixture.world.images.insert(blob(), ImageState::Refused);
    check(&fixture, &["fetch image"]);
    fixture.drive();
    assert!(fixture.is_running());
}

#[test]
fn existing_volume_file_is_never_recreated() {
    let mut fixture = Fixture::desired();
    let file = VolumeMetadata {
        virtual_size_bytes: GIB,
        base: None,
        encrypted: false,
        is_encrypted_by_librbd: false,
        snapshots: Default::default(),
    };
    fixture.world.volumes.insert(VOLUME, VolumeState::Exists(file));
    assert_eq!(obstacle(&fixture, Object::Volume(VOLUME)), Some(Obstacle::VolumeMismatch));
    fixture.world.volumes.insert(VOLUME, VolumeState::Unreadable("garbage".into()));
    check(&fixture, &[]);
}

#[test]
fn unresponsive_hypervisor_yields_no_conclusions() {
    let mut fixture = Fixture::settled();
    fixture.world.domains = None;
    fixture.want(|instance| instance.presence = Presence::Absent);
    fixture.want_volume(|volume| volume.presence = Presence::Absent);
    check(&fixture, &[]);
    assert!(fixture.plan().values().all(|plan| plan.progress == Progress::Unknown));
}

#[test]
fn volume_outlives_every_domain_that_may_use_it() {
    let mut fixture = Fixture::settled();
    fixture.want_volume(|volume| volume.presence = Presence::Absent);
    check(&fixture, &[]);
    assert_eq!(obstacle(&fixture, Object::Volume(VOLUME)), Some(Obstacle::VolumeInUse));
    // Detached on paper: the running guest still has it.
    fixture.want(|instance| instance.hardware.as_mut().unwrap().disks[0].volume = OTHER);
    assert_eq!(obstacle(&fixture, Object::Volume(VOLUME)), Some(Obstacle::VolumeInUse));
    // A ledger that lost the instance does not make its disk free.
    fixture.ledger.instances.clear();
    check(&fixture, &[]);
    assert_eq!(obstacle(&fixture, Object::Volume(VOLUME)), Some(Obstacle::UnexpectedDomain));
    fixture.domain().definition = None;
    check(&fixture, &["delete volume"]);
}

#[test]
fn volume_grows_online_and_never_shrinks() {
    let mut fixture = Fixture::settled();
    fixture.want_volume(|volume| volume.size_bytes *= 2);
    check(&fixture, &["grow running volume"]);
    assert_eq!(obstacle(&fixture, Object::Instance(INSTANCE)), None, "the guest is where it should be");
    fixture.go_off(OffCause::Shutdown);
    check(&fixture, &["grow volume", "record power"]);
    fixture.want_volume(|volume| volume.size_bytes /= 4);
    assert_eq!(obstacle(&fixture, Object::Volume(VOLUME)), Some(Obstacle::ShrinkRefused));
}

#[test]
fn running_guest_keeps_its_definition_and_seed() {
    let mut fixture = Fixture::settled();
    fixture.want(|instance| instance.hardware.as_mut().unwrap().vcpus = 2);
    fixture.want(|instance| instance.seed.user_data = "new".into());
    check(&fixture, &[]);
    fixture.power(true, 2, true);
    check(&fixture, &["record power", "press power button"]);
    fixture.drive_for(2);
    check(
        &fixture,
        &["write seed", "define", "record power", "start", "record power", "resume", "record power"],
    );
}

#[test]
fn guest_initiated_power_change_is_respected_and_recorded() {
    for (cause, ended) in [
        (OffCause::Shutdown, Some(crate::ledger::power::SelfStopCause::ByGuest)),
        (OffCause::Crashed, Some(crate::ledger::power::SelfStopCause::Crashed)),
        (OffCause::Destroyed, None),
    ] {
        let mut fixture = Fixture::settled();
        fixture.go_off(cause);
        fixture.drive();
        assert!(!fixture.is_running());
        // The hypervisor forgets, the agent restarts: still off.
        fixture.domain().off_cause = None;
        fixture.pressed.clear();
        check(&fixture, &[]);
        assert_eq!(fixture.ledger.power[&INSTANCE].ended, ended);
        // A new generation starts it. Another boot brings back only what had not ended by itself: the host may have gone
        // down before the controllers heard of it.
        let mut again = fixture.clone();
        again.power(true, 2, false);
        again.drive();
        assert!(again.is_running());
        fixture.reboot("boot-2");
        fixture.drive();
        assert_eq!(fixture.is_running(), ended.is_none());
    }
}

#[test]
fn unknown_domains_are_untouched() {
    let mut fixture = Fixture::settled();
    let mut record = InstanceRecord::clone(&fixture.ledger.instances[&INSTANCE]);
    record.listed = false;
    record.instance.power = Power { on: false, generation: 2, restart: false };
    fixture.ledger.put_instance(record);
    check(&fixture, &[]);
    fixture.ledger.instances.clear();
    check(&fixture, &[]);
}

#[test]
fn claims_serialise_a_volume_and_its_instance() {
    let fixture = Fixture::desired();
    let plans = fixture.plan();
    assert!(plans[&Object::Volume(VOLUME)].claims.contains(&Claim::Image(blob().sha256)));
    let mut fixture = Fixture::settled();
    fixture.power(false, 2, false);
    let claims = &fixture.plan()[&Object::Instance(INSTANCE)].claims;
    assert!(claims.contains(&Claim::Volume(VOLUME)) && claims.contains(&Claim::Instance(INSTANCE)));
}

#[test]
fn logged_steps_omit_tenant_data() {
    let mut fixture = Fixture::desired();
    fixture.want(|instance| instance.seed.user_data = "hunter2".into());
    fixture.drive_for(2);
    let rendered = format!("{:?}", fixture.plan());
    assert!(rendered.contains("WriteSeed") && !rendered.contains("hunter2"));
}

/// The image a volume is copied to, in these tests.
const IMAGE: Uuid = Uuid::from_u128(0xd);

#[test]
fn volume_is_captured_only_while_its_guest_is_off() {
    let mut fixture = Fixture::settled();
    fixture.want_volume(|volume| volume.capture = Some(IMAGE));
    check(&fixture, &[]);
    assert_eq!(
        fixture.plan()[&Object::Volume(VOLUME)].progress,
        Progress::Reached,
        "nothing is wrong with it"
    );
    fixture.world.domains = None;
    check(&fixture, &[]);
    fixture.world.domains = Fixture::settled().world.domains;
    fixture.power(false, 2, false);
    fixture.drive_for(2);
    check(&fixture, &["capture volume", "record power"]);
    let claims = |fixture: &Fixture| fixture.plan()[&Object::Volume(VOLUME)].claims.clone();
    assert_eq!(claims(&fixture), [Claim::Volume(VOLUME)].into(), "a guest that is to start waits");
    fixture.drive_for(1);
    check(&fixture, &["send capture", "record power"]);
    assert_eq!(claims(&fixture), [Claim::Captures(VOLUME)].into(), "a guest may start");
    fixture.drive_for(1);
    assert_eq!(fixture.sent, [IMAGE]);
    // The upload repeats until the controllers confirm that they have the image.
    check(&fixture, &["send capture", "record power"]);
    fixture.want_volume(|volume| volume.capture = None);
    check(&fixture, &["drop capture", "record power"]);
    fixture.drive();
    assert!(fixture.world.captures.is_empty());
}

#[test]
fn stale_capture_is_not_reused() {
    let mut fixture = Fixture::settled();
    fixture.world.captures.insert(VOLUME, [OTHER].into());
    fixture.want_volume(|volume| volume.capture = Some(IMAGE));
    check(&fixture, &["drop capture"]);
    // Nor does one stay when its volume goes.
    fixture.world.captures.insert(VOLUME, [IMAGE].into());
    fixture.want(|instance| instance.presence = Presence::Absent);
    fixture.want_volume(|volume| volume.presence = Presence::Absent);
    fixture.drive();
    assert!(fixture.world.captures.is_empty() && fixture.world.volumes.is_empty());
}

#[test]
fn lost_volume_is_not_recreated() {
    let mut fixture = Fixture::settled();
    fixture.world.volumes.clear();
    check(&fixture, &[]);
    assert_eq!(obstacle(&fixture, Object::Volume(VOLUME)), Some(Obstacle::VolumeLost));
    // Nor while the domains are unknown: the file may have existed.
    fixture.world.domains = None;
    assert_eq!(fixture.plan()[&Object::Volume(VOLUME)].progress, Progress::Unknown);
    check(&fixture, &[]);
}

#[test]
fn new_volume_is_created_for_a_defined_guest() {
    let mut fixture = Fixture::settled();
    fixture.power(false, 2, false);
    fixture.drive();
    let volume = Volume { uid: OTHER, source: None, ..volume() };
    fixture
        .ledger
        .volumes
        .insert(OTHER, Arc::new(VolumeRecord { stamp: stamp(), listed: true, restored: None, volume }));
    fixture.want(|instance| {
        let disk = Disk { volume: OTHER, slot: 1, serial: "data".into() };
        instance.hardware.as_mut().unwrap().disks.push(disk);
    });
    let plans = fixture.plan();
    let names: Vec<_> = plans[&Object::Volume(OTHER)].actions.iter().map(Action::name).collect();
    assert_eq!(names, ["create volume"]);
}

#[test]
fn guest_paused_for_disk_space_resumes_when_space_is_free() {
    let mut fixture = Fixture::settled();
    let free = |fixture: &mut Fixture, free_mib| {
        fixture.world.disk =
            Some(DiskUsage { size_mib: 1000, reserve_mib: 50, free_mib, ..DiskUsage::default() });
    };
    fixture.domain().paused = true;
    free(&mut fixture, 1000);
    check(&fixture, &[]);
    fixture.domain().full_disks = vec!["vda".into()];
    free(&mut fixture, 49);
    check(&fixture, &[]);
    assert!(fixture.plan()[&Object::Instance(INSTANCE)].wake_after.is_some(), "room does not ring");
    free(&mut fixture, 50);
    check(&fixture, &["resume after full disk"]);
    // A stop request is still carried out.
    fixture.power(false, 2, false);
    check(&fixture, &["record power", "press power button"]);
    fixture.power(true, 1, false);
    fixture.world.disk = None;
    check(&fixture, &[]);
}

/// A blank volume beside the boot volume, and the instance with it in `slot`.
fn with_data(fixture: &mut Fixture, slot: u32) {
    let volume = Volume { uid: OTHER, source: None, ..volume() };
    fixture
        .ledger
        .volumes
        .insert(OTHER, Arc::new(VolumeRecord { stamp: stamp(), listed: true, restored: None, volume }));
    let disk = Disk { volume: OTHER, slot, serial: "data".into() };
    fixture.want(|instance| instance.hardware.as_mut().unwrap().disks.push(disk));
}

fn without_data(fixture: &mut Fixture) {
    fixture.want(|instance| instance.hardware.as_mut().unwrap().disks.truncate(1));
}

#[test]
fn running_guest_hot_plugs_and_unplugs_a_volume() {
    let mut fixture = Fixture::settled();
    let awaits_restart = |fixture: &Fixture| fixture.plan()[&Object::Instance(INSTANCE)].awaits_restart;
    with_data(&mut fixture, 1);
    check(&fixture, &["create volume"]);
    fixture.drive_for(1);
    check(&fixture, &["attach disk"]);
    assert_eq!(fixture.plan()[&Object::Instance(INSTANCE)].progress, Progress::Working);
    fixture.drive();
    assert_eq!(fixture.domain().attached.disks.len(), 2);
    assert!(!awaits_restart(&fixture));
    // The volume's file is not recreated, although the guest's definition does not include it yet.
    let files = std::mem::take(&mut fixture.world.volumes);
    assert_eq!(obstacle(&fixture, Object::Volume(OTHER)), Some(Obstacle::VolumeLost));
    fixture.world.volumes = files;

    without_data(&mut fixture);
    fixture.ledger.volumes.get_mut(&OTHER).map(Arc::make_mut).unwrap().volume.presence = Presence::Absent;
    fixture.missed_unplugs = 3;
    for _ in 0..3 {
        check(&fixture, &["detach disk"]);
        assert_eq!(obstacle(&fixture, Object::Volume(OTHER)), Some(Obstacle::VolumeInUse));
        fixture.drive_for(1);
    }
    assert!(fixture.plan()[&Object::Instance(INSTANCE)].wake_after.is_some(), "it may not have heard");
    fixture.drive_for(1);
    check(&fixture, &["delete volume"]);
}

/// An adopted guest has an interface of which the controllers know nothing.
#[test]
fn disk_waits_for_a_restart_if_a_nic_uses_its_port() {
    let mut fixture = Fixture::settled();
    fixture.world.domains.as_mut().unwrap().get_mut(&INSTANCE).unwrap().attached.nic_slots.insert(1);
    with_data(&mut fixture, 1);
    fixture.drive_for(1);
    check(&fixture, &[]);
    assert!(fixture.plan()[&Object::Instance(INSTANCE)].awaits_restart);
}

#[test]
fn disk_forgotten_by_a_restore_keeps_its_port() {
    let mut fixture = Fixture::settled();
    let keep = |fixture: &mut Fixture| {
        fixture.ledger.instances.get_mut(&INSTANCE).map(Arc::make_mut).unwrap().kept_volumes = [OTHER].into();
    };
    with_data(&mut fixture, 1);
    fixture.drive();
    without_data(&mut fixture);
    keep(&mut fixture);
    check(&fixture, &[]);

    let third = Uuid::from_u128(0xd);
    let volume = Volume { uid: third, ..fixture.ledger.volumes[&OTHER].volume.clone() };
    let record = VolumeRecord { volume, ..VolumeRecord::clone(&fixture.ledger.volumes[&OTHER]) };
    fixture.ledger.volumes.insert(third, record.into());
    let disk = Disk { volume: third, slot: 1, serial: "third".into() };
    fixture.want(|instance| instance.hardware.as_mut().unwrap().disks.push(disk));
    keep(&mut fixture);
    check(&fixture, &["create volume"]);
    assert!(fixture.plan()[&Object::Instance(INSTANCE)].awaits_restart);
}

#[test]
fn volume_that_another_guest_has_open_is_neither_hot_plugged_nor_booted_with() {
    let mut fixture = Fixture::settled();
    with_data(&mut fixture, 1);
    fixture.drive_for(1);
    let guest = Uuid::from_u128(0xf);
    let instance = Instance { uid: guest, hardware: None, ..instance() };
    fixture.ledger.put_instance(InstanceRecord {
        listed: false,
        former_volumes: [OTHER].into(),
        instance,
        ..record()
    });
    let mut domain = Domain { uuid: guest, ..fixture.domain().clone() };
    domain.attached.disks = [(OTHER, 1)].into();
    fixture.world.domains.as_mut().unwrap().insert(guest, domain);
    let taken = Some(Obstacle::VolumeOfOtherGuest { volume: OTHER, guest });
    check(&fixture, &[]);
    assert_eq!(obstacle(&fixture, Object::Instance(INSTANCE)), taken);

    fixture.power(true, 2, true);
    fixture.drive();
    assert!(!fixture.domain().running);
    assert_eq!(obstacle(&fixture, Object::Instance(INSTANCE)), taken);
    fixture.world.domains.as_mut().unwrap().get_mut(&guest).unwrap().running = false;
    fixture.drive();
    assert!(fixture.domain().has_open(OTHER));
}

#[test]
fn pending_detach_completes_when_the_guest_stops() {
    let mut fixture = Fixture::settled();
    with_data(&mut fixture, 1);
    fixture.drive();
    without_data(&mut fixture);
    fixture.missed_unplugs = usize::MAX;
    fixture.power(false, 2, false);
    check(&fixture, &["record power", "press power button"]);
    fixture.drive_for(2);
    check(&fixture, &["record power"]);
    fixture.drive();
    assert_eq!(fixture.domain().attached.disks.len(), 1);
}

#[test]
fn volume_without_a_port_is_attached_at_the_next_start() {
    let mut fixture = Fixture::settled();
    with_data(&mut fixture, 8);
    fixture.drive();
    check(&fixture, &[]);
    let plan = fixture.plan()[&Object::Instance(INSTANCE)].clone();
    assert_eq!((plan.progress, plan.awaits_restart), (Progress::Reached, true));
    fixture.power(true, 2, true);
    fixture.drive();
    assert!(!fixture.plan()[&Object::Instance(INSTANCE)].awaits_restart);
    assert_eq!(fixture.domain().attached.disks.len(), 2);
}

const SNAPSHOT: Uuid = Uuid::from_u128(0xe);

/// A snapshot of both volumes.
fn desired_snapshot(presence: Presence, taken: bool) -> crate::desired::Snapshot {
    crate::desired::Snapshot {
        uid: SNAPSHOT,
        presence,
        volumes: vec![VOLUME, OTHER],
        taken,
        quiesce: false,
        track_changes: false,
    }
}

fn want_snapshot(fixture: &mut Fixture, presence: Presence, taken: bool) {
    for uid in [VOLUME, OTHER] {
        let record = fixture.ledger.volumes.get_mut(&uid).map(Arc::make_mut).unwrap();
        record.volume.snapshots = vec![desired_snapshot(presence, taken)];
    }
}

/// Two volumes of a running guest.
fn with_two() -> Fixture {
    let mut fixture = Fixture::settled();
    with_data(&mut fixture, 1);
    fixture.drive();
    fixture
}

#[test]
fn multi_volume_snapshot_is_atomic() {
    let mut fixture = with_two();
    want_snapshot(&mut fixture, Presence::Present, false);
    check(&fixture, &["take snapshot"]);
    let plans = fixture.plan();
    assert!(
        plans.values().all(|plan| plan.progress == Progress::Reached),
        "the volumes are as they should be"
    );
    let claims = &plans[&Object::Volume(VOLUME)].claims;
    assert!([Claim::Volume(OTHER), Claim::Instance(INSTANCE)].iter().all(|claim| claims.contains(claim)));
    // An interrupted attempt left the snapshot in one volume.
    fixture.file(OTHER).snapshots.insert(SNAPSHOT, -1);
    check(&fixture, &["take snapshot"]);
    fixture.drive();
    let moments = [VOLUME, OTHER].map(|uid| fixture.file(uid).snapshots[&SNAPSHOT]);
    assert_eq!(moments, [1, 1]);
    // Once it was there it is not taken again.
    want_snapshot(&mut fixture, Presence::Present, true);
    fixture.file(OTHER).snapshots.clear();
    check(&fixture, &[]);
    want_snapshot(&mut fixture, Presence::Absent, true);
    check(&fixture, &["drop snapshot"]);
    fixture.drive();
    assert!(fixture.file(VOLUME).snapshots.is_empty());
    // An unlisted snapshot is left alone.
    fixture.file(VOLUME).snapshots.insert(INSTANCE, 1);
    check(&fixture, &[]);
}

#[test]
fn snapshot_is_deleted_before_a_step_that_needs_space() {
    let mut fixture = with_two();
    want_snapshot(&mut fixture, Presence::Present, false);
    fixture.drive();
    fixture.want_volume(|volume| {
        (volume.size_bytes, volume.snapshots[0].presence) = (volume.size_bytes * 2, Presence::Absent)
    });
    check(&fixture, &["drop snapshot"]);
}

#[test]
fn snapshot_waits_for_all_its_volumes() {
    let mut fixture = with_two();
    want_snapshot(&mut fixture, Presence::Present, false);
    fixture.ledger.volumes.get_mut(&OTHER).map(Arc::make_mut).unwrap().volume.snapshots.clear();
    check(&fixture, &[]);
    want_snapshot(&mut fixture, Presence::Present, false);
    fixture.world.domains = None;
    check(&fixture, &[]);
}

#[test]
fn volume_is_restored_once_before_its_guest_starts() {
    let mut fixture = with_two();
    want_snapshot(&mut fixture, Presence::Present, false);
    fixture.drive();
    let restore = crate::desired::Restore { id: Uuid::from_u128(1), snapshot: SNAPSHOT };
    fixture.want_volume(|volume| (volume.restore, volume.snapshots) = (Some(restore), vec![]));
    assert_eq!(obstacle(&fixture, Object::Volume(VOLUME)), Some(Obstacle::VolumeInUse));
    fixture.go_off(OffCause::Shutdown);
    fixture.power(true, 2, false);
    check(&fixture, &["restore volume"]);
    fixture.drive();
    assert!(fixture.is_running());
    fixture.power(false, 3, false);
    fixture.drive();
    check(&fixture, &[]);
    // A second restore from the same snapshot is a new request.
    let again = crate::desired::Restore { id: Uuid::from_u128(2), ..restore };
    fixture.want_volume(|volume| volume.restore = Some(again));
    check(&fixture, &["restore volume"]);
    fixture.file(VOLUME).snapshots.clear();
    assert_eq!(obstacle(&fixture, Object::Volume(VOLUME)), Some(Obstacle::SnapshotLost));
}

#[test]
fn copying_a_snapshot_does_not_affect_its_guest() {
    let mut fixture = with_two();
    want_snapshot(&mut fixture, Presence::Present, false);
    fixture.drive();
    let copy = Uuid::from_u128(0xf);
    let copied_from = Some(crate::desired::CopySource { volume: OTHER, snapshot: SNAPSHOT });
    let volume = Volume { uid: copy, source: None, copied_from, ..volume() };
    let record = VolumeRecord { stamp: stamp(), listed: true, restored: None, volume };
    fixture.ledger.volumes.insert(copy, Arc::new(record));
    check(&fixture, &["copy snapshot"]);
    let claims = fixture.plan()[&Object::Volume(copy)].claims.clone();
    assert_eq!(claims, [Claim::Volume(copy), Claim::Snapshots(OTHER)].into());
    fixture.drive();
}

#[test]
fn new_limits_apply_to_a_running_guest_immediately() {
    let mut fixture = with_two();
    let limits = crate::desired::VolumeLimits { iops: 100, bytes_per_second: 1 << 20 };
    fixture.want_volume(|volume| volume.limits = limits);
    check(&fixture, &["limit disk"]);
    assert_eq!(fixture.plan()[&Object::Instance(INSTANCE)].progress, Progress::Reached);
    fixture.drive();
    assert_eq!(fixture.domain().attached.limits.values().collect::<Vec<_>>(), [&limits]);
    check(&fixture, &[]);
    fixture.want_volume(|volume| volume.limits = Default::default());
    fixture.drive();
    assert!(fixture.domain().attached.limits.is_empty());
}

#[test]
fn guest_with_an_encrypted_volume_starts_once_the_key_arrives() {
    let mut fixture = Fixture::settled();
    fixture.go_off(OffCause::Shutdown);
    fixture.want_volume(|volume| volume.encrypted = true);
    assert_eq!(obstacle(&fixture, Object::Volume(VOLUME)), Some(Obstacle::VolumeMismatch), "it is in clear");
    fixture.file(VOLUME).encrypted = true;
    fixture.world.missing_keys.insert(VOLUME);
    check(&fixture, &["define", "record power"]);
    fixture.power(true, 2, false);
    assert_eq!(obstacle(&fixture, Object::Instance(INSTANCE)), Some(Obstacle::KeyMissing));
    // Nothing that needs the key is tried without it.
    fixture.want_volume(|volume| volume.size_bytes *= 2);
    assert_eq!(obstacle(&fixture, Object::Volume(VOLUME)), Some(Obstacle::KeyMissing));
    fixture.want_volume(|volume| volume.size_bytes /= 2);
    fixture.world.missing_keys.clear();
    check(
        &fixture,
        &["define", "record power", "start", "record power", "give key", "resume", "record power"],
    );
    // Run all steps in a row, as a worker does: the world does not show whether a key was given.
    let actions = fixture.plan().into_values().flat_map(|plan| plan.actions);
    actions.for_each(|action| fixture.take(&action));
    assert!(fixture.is_running() && !fixture.domain().paused);
}

#[test]
fn first_boot_is_marked_only_for_a_new_boot_volume_from_an_image() {
    let fixture_with = |from_backup| {
        let mut fixture = Fixture::settled();
        fixture.power(false, 2, false);
        fixture.drive();
        let volume = Volume { uid: OTHER, from_backup, ..volume() };
        let record = VolumeRecord { stamp: stamp(), listed: true, restored: None, volume };
        fixture.ledger.volumes.insert(OTHER, Arc::new(record));
        let file = fixture.world.volumes[&VOLUME].clone();
        fixture.world.volumes.insert(OTHER, file);
        fixture.want(|instance| instance.hardware.as_mut().unwrap().disks[0].volume = OTHER);
        fixture
    };
    check(&fixture_with(true), &["define"]);
    let mut fixture = fixture_with(false);
    check(&fixture, &["mark first boot", "define"]);
    fixture.world.domains.as_mut().unwrap().clear();
    check(&fixture, &["define"]);
}

#[test]
fn volume_of_a_migration_is_never_created_anew() {
    use crate::desired::migration::{Migration, MigrationMember, MigrationOrder};
    use crate::ledger::migrations::{MigrationActivity, MigrationProgress, MigrationRecord};
    let migration = Migration {
        uid: OTHER,
        is_source: false,
        order: Some(MigrationOrder::TakeOver),
        members: vec![MigrationMember { object: Object::Volume(VOLUME), epoch: 1, shared: false }],
        peer_key: String::new(),
        peer_address: None,
        live: None,
        bandwidth_mib: None,
    };
    let (progress, activity) = (MigrationProgress::TakenOver, MigrationActivity::Idle);
    let mut fixture = Fixture::desired();
    fixture.ledger.migrations.insert(OTHER, MigrationRecord { migration, progress, activity }.into());
    assert_eq!(obstacle(&fixture, Object::Volume(VOLUME)), Some(Obstacle::VolumeLost));
}
