//! A crash at every point: before each step, after each step, and twice.

use super::*;

/// Drives the stage from `prepare` to completion without a crash, then once for every pair of crash points (losing in-memory state),
/// and expects the same final state.
fn check(prepare: impl Fn() -> Fixture, starts: std::ops::RangeInclusive<usize>) {
    let mut expected = prepare();
    let steps = expected.drive();
    assert!(steps > 0, "nothing was exercised");
    for first in 0..=steps {
        for second in 0..=steps {
            let mut fixture = prepare();
            for steps in [first, second] {
                fixture.drive_for(steps);
                fixture.crash();
            }
            fixture.drive();
            assert_eq!(fixture.world, expected.world, "after crashes at {first} and {second}");
            assert_eq!(fixture.step(), expected.step());
            let new_starts = fixture.starts - prepare().starts;
            assert!(
                starts.contains(&new_starts),
                "{new_starts} starts after crashes at {first} and {second}"
            );
            assert!(fixture.plan().values().all(|plan| plan.progress == Progress::Reached));
        }
    }
}

fn after(settled: impl Fn(&mut Fixture)) -> impl Fn() -> Fixture {
    move || {
        let mut fixture = Fixture::settled();
        settled(&mut fixture);
        fixture
    }
}

#[test]
fn create_survives_crashes() {
    check(Fixture::desired, 1..=1);
    let mut fixture = Fixture::desired();
    fixture.drive();
    let domains = fixture.world.domains.as_ref().unwrap();
    assert_eq!(domains.len(), 1);
    assert!(domains[&INSTANCE].running);
    let VolumeState::Exists(file) = &fixture.world.volumes[&VOLUME] else { panic!() };
    assert_eq!(file.base, Some((fixture.host.images.file(&blob()), "qcow2".into())));
}

#[test]
fn guest_that_shuts_down_immediately_is_not_restarted() {
    check(|| Fixture { exits_at_once: true, ..Fixture::desired() }, 1..=1);
}

#[test]
fn delete_survives_crashes() {
    let mark_absent = |fixture: &mut Fixture| {
        fixture.want(|instance| instance.presence = Presence::Absent);
        fixture.want_volume(|volume| volume.presence = Presence::Absent);
    };
    check(after(mark_absent), 0..=0);
    let mut fixture = after(mark_absent)();
    fixture.drive();
    assert!(
        fixture.world.volumes.is_empty()
            && fixture.world.seeds.is_empty()
            && fixture.world.run_dirs.is_empty()
    );
}

#[test]
fn stop_and_restart_survive_crashes() {
    for polite in [true, false] {
        check(
            after(|fixture| (fixture.obeys_power_button, _) = (polite, fixture.power(false, 2, false))),
            0..=0,
        );
        check(
            after(|fixture| (fixture.obeys_power_button, _) = (polite, fixture.power(true, 2, true))),
            1..=1,
        );
    }
}

#[test]
fn start_during_a_stop_survives_crashes() {
    let interrupted = |fixture: &mut Fixture| {
        fixture.obeys_power_button = false;
        fixture.power(false, 2, false);
        fixture.drive_for(2);
        assert_eq!(fixture.step(), Some(PowerStep::Stopping));
        fixture.power(true, 3, false);
    };
    check(after(interrupted), 1..=1);
}

#[test]
fn host_reboot_is_handled_in_any_state() {
    check(after(|fixture| fixture.reboot("boot-2")), 1..=1);
    let steps = after(|fixture| fixture.power(true, 2, true))().drive();
    for cut in 0..=steps {
        check(
            after(|fixture| {
                fixture.power(true, 2, true);
                fixture.drive_for(cut);
                fixture.reboot("boot-2");
            }),
            1..=1,
        );
    }
}

#[test]
fn offline_resize_survives_crashes() {
    let changed = |fixture: &mut Fixture| {
        fixture.power(false, 2, false);
        fixture.drive();
        fixture.want_volume(|volume| volume.size_bytes *= 2);
        fixture.want(|instance| instance.hardware.as_mut().unwrap().memory_mib = 512);
        fixture.want(|instance| instance.seed.hostname = "web-2".into());
        fixture.power(true, 3, false);
    };
    check(after(changed), 1..=1);
}

#[test]
fn disk_hot_plug_survives_crashes() {
    const OTHER: Uuid = Uuid::from_u128(0xc);
    let disk = Disk { volume: OTHER, slot: 1, serial: "data".into() };
    let exchanged = |fixture: &mut Fixture| {
        let volume = Volume { uid: OTHER, source: None, ..volume() };
        fixture
            .ledger
            .volumes
            .insert(OTHER, Arc::new(VolumeRecord { stamp: stamp(), listed: true, restored: None, volume }));
        fixture.want(|instance| instance.hardware.as_mut().unwrap().disks.push(disk.clone()));
    };
    check(after(exchanged), 0..=0);
    let taken = |fixture: &mut Fixture| {
        exchanged(fixture);
        fixture.drive();
        fixture.want(|instance| instance.hardware.as_mut().unwrap().disks.truncate(1));
    };
    check(after(taken), 0..=0);
}

#[test]
fn nic_hot_plug_survives_crashes() {
    check(after(|fixture| [1, 2].into_iter().for_each(|slot| fixture.add_nic(slot))), 0..=0);
}

#[test]
fn rebuild_survives_crashes() {
    let rebuilding = || {
        let mut fixture = rebuild::stopping_for_a_rebuild();
        fixture.drive();
        rebuild::swap_boot_volume(&mut fixture);
        fixture
    };
    check(rebuilding, 1..=1);
}
