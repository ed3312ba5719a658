//! Samples of volumes with a TPM.

use rempart_api::Kind;
use rempart_model::{Command, Detail, ImportedTpm, Object, ObjectReport, ReportCommand, VolumeReport};

use crate::uuid;

pub(crate) fn report() -> Command {
    let volume = VolumeReport {
        uid: uuid(5),
        generation: 1,
        epoch: 1,
        present: true,
        failure: None,
        capture_failure: None,
        snapshots: None,
        locked: false,
        has_tpm: true,
    };
    let command =
        Command::Report(ReportCommand { host: "h1".into(), objects: vec![ObjectReport::Volume(volume)] });
    assert_eq!(command.since().0, 6);
    command
}

pub(crate) fn rows(objects: &[Object]) -> [Object; 2] {
    [Kind::BlockStorage, Kind::Backup].map(|kind| {
        let mut object = objects.iter().find(|object| object.spec.kind() == kind).unwrap().clone();
        match &mut object.detail {
            Detail::Volume(volume) => {
                let imported =
                    ImportedTpm { state: "sealed:v1:AAAA".into(), uefi_variables: Some("H4sI".into()) };
                (volume.has_tpm, volume.imported_tpm) = (true, Some(imported.into()));
            }
            Detail::Backup(backup) => {
                backup.first.has_tpm = true;
                backup.kept.iter_mut().for_each(|member| member.has_tpm = true);
            }
            _ => unreachable!(),
        }
        object
    })
}
