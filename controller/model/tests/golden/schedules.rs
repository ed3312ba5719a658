//! Samples of the schedules of cluster version 7.

use rempart_api::{Kind, Urn};
use rempart_model::{Command, RefusedBackups, ScheduleCommand, Spec};
use serde_json::json;

use crate::entries::put;
use crate::{time, uuid};

pub(crate) fn commands() -> [Command; 2] {
    let spec = json!({ "everyHours": 24, "keep": 14, "allInstances": true, "allVolumes": true });
    let spec = Spec::parse(Kind::BackupSchedule, &spec).expect("a spec");
    let refused =
        RefusedBackups { sources: vec!["db".into()], reason: "it is full".into(), alert_at: time(0) };
    [
        Command::Put(Box::new(put(Urn::in_workspace(Kind::BackupSchedule, "acme", "shop", "nightly"), spec))),
        Command::Schedule(Box::new(ScheduleCommand { schedule: uuid(6), refused: Some(refused) })),
    ]
}
