//! Tests restoring a whole instance and scheduling backups. Both leave the workspace `late` empty.

use rempart_api::workflow::{ChangeAction, DataVolumes, Delete, Mode, Workflow};
use rempart_api::{Kind, Urn};
use serde_json::json;

use super::Fixture;

pub(super) async fn instance_is_restored_into_another_workspace(fixture: &Fixture) {
    let (browser, alice) = (&fixture.browser, fixture.client("alice"));
    let backup = Urn::in_workspace(Kind::Backup, "acme", "w", "whole");
    alice.put(&backup, &json!({ "spec": { "instanceRef": "instances/web-1" } })).await.expect("a backup");
    fixture.status(&backup, "to be verified", |status| status["verifiedAt"].is_string()).await;
    fixture.go("/t/acme/w/w/backups").await;
    browser.click("Restore instance").await;
    browser.sees("already exists").await;
    let offered =
        "return [...document.querySelectorAll('dialog option')].some((one) => one.value === 'late')";
    browser.wait_until("the workspaces", offered).await;
    browser.fill("Workspace", "late").await;
    browser.sees("instance web-1 Will be created").await;
    browser.click("Restore").await;
    browser
        .wait_until("the instance's page", "return location.pathname === '/t/acme/w/late/instances/web-1'")
        .await;

    let restored = Urn::in_workspace(Kind::Instance, "acme", "late", "web-1");
    let spec = alice.get(&restored).await.expect("an instance").spec;
    assert_eq!(spec["dataVolumes"].as_array().map(Vec::len), Some(1), "{spec}");
    let mut delete = Delete::default();
    delete.data_volumes = DataVolumes::All;
    let plan = alice.workflow(&restored, &Workflow::Delete(delete), &Mode::Run).await.expect("it is deleted");
    for urn in plan.resources(ChangeAction::Delete) {
        fixture.wait_until_deleted(urn).await;
    }
}

pub(super) async fn schedule_has_local_time_and_retention(fixture: &Fixture) {
    let (browser, alice) = (&fixture.browser, fixture.client("alice"));
    fixture.go("/t/acme/w/late/backups").await;
    browser.click("Create schedule").await;
    for (label, value) in
        [("Name", "nightly"), ("Source", "All instances"), ("Time of day", "02:30"), ("Weekly", "4")]
    {
        browser.fill(label, value).await;
    }
    fixture.confirm("Create").await;
    browser.sees("Most recent: 14 · Weekly: 4").await;
    let zone = browser.run("return Intl.DateTimeFormat().resolvedOptions().timeZone", json!([])).await;
    let schedule = Urn::in_workspace(Kind::BackupSchedule, "acme", "late", "nightly");
    let expected = json!({
        "everyHours": 24, "at": "02:30", "timeZone": zone.expect("a time zone"), "keep": 14, "keepWeekly": 4, "allInstances": true,
    });
    assert_eq!(alice.get(&schedule).await.expect("a schedule").spec, expected);
    alice.delete(&schedule).await.expect("it is deleted");
}
