//! Volume backups that are created or deleted after the backup of the control plane.

use rempart_api::{Kind, Urn};
use rempart_tests::{Lab, WAIT_TIMEOUT, until_some};
use serde_json::json;

fn backup(name: &str) -> Urn {
    Urn::in_workspace(Kind::Backup, "acme", "w", name)
}

async fn verified(lab: &Lab, name: &str) {
    lab.wait_for_status(&backup(name), "to be verified", |status| status["verifiedAt"].is_string()).await;
}

async fn create(lab: &Lab, name: &str) {
    lab.alice
        .put(&backup(name), &json!({ "spec": { "instanceRef": "instances/halts" } }))
        .await
        .expect("accepted");
    verified(lab, name).await;
}

async fn delete(lab: &Lab, name: &str) {
    lab.alice.delete(&backup(name)).await.expect("accepted");
    until_some("the backup to be removed", WAIT_TIMEOUT, || async {
        lab.view(&backup(name)).await.err().ok_or(String::new())
    })
    .await;
}

/// Returns the directory of the target.
pub(super) async fn before_the_backup(lab: &Lab) -> tempfile::TempDir {
    let backup_dir = tempfile::tempdir().expect("a directory");
    let target = json!({ "spec": { "place": backup_dir.path(), "sameDisk": true } });
    lab.operator.put(&Urn::global(Kind::BackupTarget, "main"), &target).await.expect("a target");
    create(lab, "kept").await;
    create(lab, "deleted").await;
    backup_dir
}

pub(super) async fn after_the_backup(lab: &Lab) {
    create(lab, "forgotten").await;
    delete(lab, "deleted").await;
}

pub(super) async fn check_backups_are_reconciled(lab: &Lab, backup_dir: &std::path::Path) {
    let is_damaged = |status: &serde_json::Value| status["conditions"][0]["reason"] == "BackupDamaged";
    let status = lab.wait_for_status(&backup("deleted"), "to be found missing", is_damaged).await;
    assert!(status["verifiedAt"].is_null(), "{status}");
    verified(lab, "kept").await;
    verified(lab, "forgotten").await;
    assert_eq!(lab.view(&backup("forgotten")).await.expect("it is listed").spec["target"], "main");
    for name in ["deleted", "kept", "forgotten"] {
        delete(lab, name).await;
    }
    assert_eq!(rempart_tests::backup_workspaces(backup_dir), [""; 0], "no file is left");
}
