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
