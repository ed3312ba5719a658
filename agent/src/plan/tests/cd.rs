//! The download and change of CDs.

use super::rules::check;
use super::*;

fn attach(fixture: &mut Fixture, digit: &str, state: ImageState) -> Blob {
    let cd = Blob { sha256: Digest::parse(&digit.repeat(64)).unwrap(), ..blob() };
    fixture.world.images.insert(cd.clone(), state);
    fixture.want_hardware(|hardware| hardware.cd_drives = vec![Some(cd.clone().into())]);
    cd
}

#[test]
fn first_cd_needs_a_restart_and_later_ones_do_not() {
    let mut fixture = Fixture::settled();
    let first = attach(&mut fixture, "1", ImageState::Missing);
    fixture.drive();
    assert!(fixture.plan()[&Object::Instance(INSTANCE)].awaits_restart);
    fixture.power(true, 2, true);
    fixture.drive();
    fixture.world.images.insert(first, ImageState::Unverified);
    check(&fixture, &[]);

    attach(&mut fixture, "2", ImageState::Unverified);
    check(&fixture, &["verify base image"]);
    fixture.domain().attached.overlaid.insert(VOLUME);
    assert_eq!(fixture.drive(), 1, "AppArmor would forbid the commit of the overlay after a change");
    fixture.domain().attached.overlaid.clear();
    check(&fixture, &["change CD"]);
    fixture.want_hardware(|hardware| hardware.cd_drives.clear());
    fixture.drive();
    assert_eq!((fixture.starts, &fixture.domain().attached.cd_drives[..]), (2, &[None][..]));
}

#[test]
fn download_delays_a_start_but_not_a_stop() {
    let mut fixture = Fixture::settled();
    let cd = attach(&mut fixture, "1", ImageState::Missing);
    assert_eq!(fixture.plan()[&Object::Instance(INSTANCE)].claims, [Claim::Image(cd.sha256.clone())].into());
    fixture.power(false, 2, false);
    fixture.drive();
    assert_eq!(fixture.world.images[&cd], ImageState::Missing);
    assert_eq!(fixture.plan()[&Object::Instance(INSTANCE)].progress, Progress::Reached);
    assert!(!fixture.is_running());
    fixture.power(true, 3, false);
    check(&fixture, &["fetch image"]);
    fixture.drive();
    assert!(fixture.is_running());
}

#[test]
fn rescue_system_has_its_own_seed_and_keeps_its_cd_until_a_restart() {
    let set_rescue = |fixture: &mut Fixture, rescue| {
        let record = Arc::make_mut(fixture.ledger.instances.get_mut(&INSTANCE).unwrap());
        record.instance.rescue = rescue;
        record.seed_fingerprint = seed::fingerprint(record.instance.boot_seed());
    };
    let mut fixture = Fixture::settled();
    let own_seed = fixture.world.seeds[&INSTANCE].clone();
    attach(&mut fixture, "1", ImageState::Missing);
    fixture.power(true, 2, true);
    set_rescue(&mut fixture, Some(Seed::default()));
    fixture.drive();
    assert!(fixture.domain().attached.is_rescue && fixture.world.seeds[&INSTANCE] != own_seed);

    // A restored control plane asks for this.
    fixture.want_hardware(|hardware| hardware.cd_drives.clear());
    set_rescue(&mut fixture, None);
    check(&fixture, &[]);
    assert!(fixture.plan()[&Object::Instance(INSTANCE)].awaits_restart);
    fixture.power(true, 3, true);
    fixture.drive();
    assert!(!fixture.domain().attached.is_rescue && fixture.world.seeds[&INSTANCE] == own_seed);
}
