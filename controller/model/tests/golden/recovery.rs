//! Samples of the commands and the state of the control plane's own backups.

use std::sync::Arc;

use rempart_api::backup::BackupTargetSpec;
use rempart_model::{
    BackupAttempt, Command, CoreState, FetchedKit, RecoveryCommand, RecoveryState, StoredControlPlane,
};

use crate::{time, uuid};

fn spec() -> BackupTargetSpec {
    serde_json::from_value(serde_json::json!({ "place": "/mnt/backups" })).expect("a spec")
}

fn attempt() -> BackupAttempt {
    let newest = Some(StoredControlPlane { taken_at: time(0), is_on_controllers: true });
    BackupAttempt { spec: spec(), request_index: 7, newest, failure: Some("it is full".into()) }
}

pub(crate) fn commands() -> [Command; 3] {
    [
        RecoveryCommand::FetchKit([(uuid(5), spec())].into()),
        RecoveryCommand::RequestBackup,
        RecoveryCommand::Attempted(uuid(5), attempt()),
    ]
    .map(|command| Command::Recovery(Box::new(command)))
}

pub(crate) fn core() -> CoreState {
    let recovery = RecoveryState {
        kit: Some(FetchedKit { at: time(0), targets: [(uuid(5), spec())].into() }),
        request_index: 7,
        attempts: [(uuid(5), attempt())].into(),
    };
    CoreState { recovery: Arc::new(recovery), ..CoreState::default() }
}
