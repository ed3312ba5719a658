//! Resize and rebuild of a running guest. The controllers send the changes together with a power-off, and once the guest is off,
//! the new boot volume together with a power-on.

use super::*;

const NEW_VOLUME: Uuid = Uuid::from_u128(0xc);

/// Takes all planned steps and returns their names. Asserts that no obstacle arises that would be reported as a failure.
fn steps_without_failure(fixture: &mut Fixture) -> Vec<&'static str> {
    let mut names = Vec::new();
    loop {
        for plan in fixture.plan().values() {
            let is_failure =
                matches!(&plan.progress, Progress::Blocked(why) if !matches!(why, Obstacle::Volumes(_)));
            assert!(!is_failure && !plan.awaits_restart, "after {names:?}: {plan:?}");
        }
        let Some(action) = fixture.next() else { return names };
        names.push(action.name());
        fixture.take(&action);
    }
}

/// Returns a running UEFI guest in the first stage of a rebuild.
pub(super) fn stopping_for_a_rebuild() -> Fixture {
    let mut fixture = Fixture::desired();
    fixture.want_hardware(|hardware| hardware.uefi = true);
    fixture.drive();
    fixture.add_volume(Volume { uid: NEW_VOLUME, ..volume() });
    fixture.want(|instance| instance.seed.user_data = "new".into());
    fixture.power(false, 2, false);
    fixture
}

/// Desires the second stage of a rebuild, which also deletes the old boot volume.
pub(super) fn swap_boot_volume(fixture: &mut Fixture) {
    fixture.want_hardware(|hardware| hardware.disks[0].volume = NEW_VOLUME);
    fixture.want_volume(|volume| volume.presence = Presence::Absent);
    fixture.power(true, 3, false);
}

#[test]
fn resize_waits_for_a_graceful_shutdown() {
    let mut fixture = Fixture { obeys_power_button: false, ..Fixture::settled() };
    fixture.want_hardware(|hardware| (hardware.vcpus, hardware.memory_mib) = (2, 1024));
    fixture.power(false, 2, false);
    assert_eq!(steps_without_failure(&mut fixture), ["record power", "press power button"]);
    assert_eq!(fixture.ledger.power[&INSTANCE].settled_generation, 1, "the stop is not reported early");
    fixture.go_off(OffCause::Shutdown);
    assert_eq!(steps_without_failure(&mut fixture), ["define", "record power"]);
    assert_eq!(fixture.ledger.power[&INSTANCE].settled_generation, 2);
    fixture.power(true, 3, false);
    let start = ["record power", "start", "record power", "resume", "record power"];
    assert_eq!(steps_without_failure(&mut fixture), start);
}

#[test]
fn rebuild_shuts_down_gracefully() {
    let mut fixture = stopping_for_a_rebuild();
    let stop = ["create volume", "record power", "press power button", "write seed", "record power"];
    assert_eq!(steps_without_failure(&mut fixture), stop);

    swap_boot_volume(&mut fixture);
    let steps = steps_without_failure(&mut fixture);
    assert_eq!(steps[..3], ["mark first boot", "define", "delete volume"]);
    assert!(fixture.is_running());
}
