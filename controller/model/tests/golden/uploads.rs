//! Samples of uploads that stream into a volume.

use rempart_api::upload::{UploadCheckpoint, UploadState, VolumeUpload};
use rempart_api::{Kind, Urn};
use rempart_model::{
    BatchCommand, BatchOrigin, BatchStep, Command, CompareCommand, Detail, InventoryItem, InventoryKind,
    Object,
};

use crate::uuid;

fn checkpoint() -> UploadCheckpoint {
    UploadCheckpoint::new(1 << 30, "a".repeat(32), "v1".into())
}

pub(crate) fn commands() -> [Command; 2] {
    let urn = Urn::in_workspace(Kind::BlockStorage, "t1", "w1", "x");
    let steps = vec![BatchStep::Checkpoint { urn: urn.clone(), checkpoint: checkpoint() }];
    let origin = BatchOrigin::Workflow { name: "checkpoint-upload".into(), urn };
    let volume = InventoryItem {
        uid: uuid(5),
        sort: InventoryKind::Volume,
        here: true,
        going: false,
        running: false,
        off_cause: None,
        moved: None,
        uploaded: Some(checkpoint().checksum),
    };
    [
        Command::Batch(Box::new(BatchCommand { origin, expected: Vec::new(), steps })),
        Command::Compare(Box::new(CompareCommand { host: "h1".into(), things: vec![volume] })),
    ]
}

pub(crate) fn rows(objects: &[Object]) -> [Object; 4] {
    [UploadState::Receiving, UploadState::Verifying, UploadState::Mismatch, UploadState::Complete].map(
        |state| {
            let mut object =
                objects.iter().find(|object| object.spec.kind() == Kind::BlockStorage).unwrap().clone();
            let upload =
                VolumeUpload { state, checkpoint: (state != UploadState::Mismatch).then(checkpoint) };
            let Detail::Volume(volume) = &mut object.detail else { unreachable!() };
            volume.upload = Some(Box::new(upload));
            object
        },
    )
}

pub(crate) fn encrypting_row(objects: &[Object]) -> Object {
    let mut object = objects.iter().find(|object| object.spec.kind() == Kind::BlockStorage).unwrap().clone();
    let Detail::Volume(volume) = &mut object.detail else { unreachable!() };
    (volume.encrypted, volume.encrypting) = (true, true);
    object
}
