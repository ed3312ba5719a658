use super::*;
use crate::desired::Upload;

#[test]
fn guest_starts_only_once_its_volume_is_verified_and_known_to_be_complete() {
    let (mut fixture, empty) = (Fixture::desired(), "0".repeat(32));
    fixture.power(true, 1, false);
    for (upload, progress, runs) in [
        (Upload::Open, Progress::Reached, false),
        (
            Upload::Verifying("1".repeat(32)),
            Progress::Blocked(Obstacle::UploadMismatch(empty.clone())),
            false,
        ),
        (Upload::Verifying(empty.clone()), Progress::Reached, false),
        (Upload::Complete(empty), Progress::Reached, true),
    ] {
        fixture.want_volume(|volume| volume.upload = Some(upload));
        fixture.drive();
        assert_eq!(
            (&fixture.plan()[&Object::Volume(VOLUME)].progress, fixture.is_running()),
            (&progress, runs)
        );
    }
}

/// A restored control plane asks for this if the guest has been started without the volume since the backup.
#[test]
fn running_guest_continues_beside_an_incomplete_volume_but_does_not_restart_with_it() {
    let mut fixture = Fixture::desired();
    fixture.power(true, 1, false);
    fixture.drive();
    fixture.want_volume(|volume| volume.upload = Some(Upload::Open));
    fixture.drive();
    assert!(fixture.is_running());
    for (is_on, generation) in [(false, 2), (true, 3)] {
        fixture.power(is_on, generation, false);
        fixture.drive();
        assert!(!fixture.is_running());
    }
}
