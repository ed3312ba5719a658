//! Tests restoring a whole instance and scheduling backups. The scenarios leave the workspace `late` empty.

use rempart_api::failover::FAILOVER;
use rempart_api::protection::{DELETION_PROTECTION, ON};
use rempart_api::workflow::{ChangeAction, DataVolumes, Delete, Mode, Workflow};
use rempart_api::{Kind, Urn};
use rempart_tests::{instance, volume};
use serde_json::json;

use super::Fixture;
use super::enforced::{in_workspace, spec};

pub(super) async fn instance_is_restored_into_another_workspace(fixture: &Fixture) {
    let (browser, alice) = (&fixture.browser, fixture.client("alice"));
    let backup = Urn::in_workspace(Kind::Backup, "acme", "w", "whole");
    alice.put(&backup, &json!({ "spec": { "instanceRef": "instances/web-1" } })).await.expect("a backup");
    fixture.status(&backup, "to be verified", |status| status["verifiedAt"].is_string()).await;
    fixture.go("/t/acme/w/w/backups").await;
    browser.click("Restore instance").await;
    browser.sees("instance web-1-restored Will be created").await;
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
    let delete = Delete { data_volumes: DataVolumes::All, ..Delete::default() };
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

/// Leaves the stopped instance `shop` with its backups.
pub(super) async fn shorter_retention_lists_released_backups(fixture: &Fixture) {
    let (browser, lab) = (&fixture.browser, &fixture.lab);
    let directory = lab.cluster.layout.dir.join("backups");
    std::fs::create_dir_all(&directory).expect("a directory");
    let target = json!({ "spec": { "place": directory, "sameDisk": true } });
    lab.operator.put(&Urn::global(Kind::BackupTarget, "main"), &target).await.expect("a target");
    lab.wait_until_active(&lab.create("shop", json!({})).await).await;
    let schedule = in_workspace(Kind::BackupSchedule, "daily");
    let body = json!({ "spec": { "everyHours": 24, "keep": 5, "instanceRefs": ["instances/shop"] } });
    lab.alice.put(&schedule, &body).await.expect("a schedule");
    for name in ["monday", "tuesday"] {
        let backup = in_workspace(Kind::Backup, name);
        let body = json!({ "spec": { "instanceRef": "instances/shop", "schedule": "daily" } });
        lab.alice.put(&backup, &body).await.expect("a backup");
        fixture.status(&backup, "to be verified", |status| status["verifiedAt"].is_string()).await;
    }

    fixture.go(&format!("/document?ref={schedule}")).await;
    fixture.edit("keep: 5", "keep: many").await;
    browser.click("Save").await;
    browser.sees("Line ").await;
    fixture.edit("keep: many", "keep: 1").await;
    browser.click("Save").await;
    browser.sees("backup monday Will be deleted").await;
    browser.sees("are deleted in 7 days").await;
    assert_eq!(spec(fixture, &schedule).await["keep"], 5, "nothing is saved before the confirmation");
    fixture.confirm("Save").await;
    fixture.go("/t/acme/w/w/backups").await;
    browser.sees("will be deleted on").await;
    let status = lab.alice.get(&schedule).await.expect("a schedule").status.expect("a status");
    let is_listed = format!(
        "const row = document.querySelector('time[datetime={}]')?.closest('tr');
        return row?.querySelector('details').textContent.includes('monday')",
        status["nextRunAt"]
    );
    browser.wait_until("the next run and the released backup", &is_listed).await;
}

pub(super) async fn instance_is_restored_in_place(fixture: &Fixture) {
    let (browser, shop) = (&fixture.browser, instance("shop"));
    let extensions = json!({ DELETION_PROTECTION: ON, FAILOVER: "off" });
    let body = json!({ "extensions": extensions, "spec": spec(fixture, &shop).await });
    fixture.lab.alice.put(&shop, &body).await.expect("it is protected");
    browser.click("Restore in place").await;
    browser.sees("has deletion protection").await;
    fixture.go("/t/acme/w/w/instances").await;
    browser.sees("protected").await;
    browser.click("shop").await;
    browser.click("Unprotect").await;
    browser.sees("Disable deletion protection for shop?").await;
    fixture.confirm("Unprotect").await;

    browser.click("Backups").await;
    browser.click("Restore in place").await;
    browser.sees("volume shop-2 Will be created").await;
    browser.fill("Keep the replaced volumes", "").await;
    browser.sees("volume shop Kept").await;
    browser.click("CLI, API and Terraform").await;
    browser.sees("shop --in-place --keep-volumes").await;
    browser.fill("Keep the replaced volumes", "").await;
    browser.sees("volume shop Will be deleted").await;
    browser.fill("This cannot be undone", "shop").await;
    fixture.confirm("Restore").await;
    fixture.wait_until_deleted(&volume("shop")).await;
    assert!(spec(fixture, &shop).await["bootVolume"].to_string().contains("shop-2"));

    // The priority has survived both the protection form and the restore.
    fixture.go("/t/acme/w/w/instances").await;
    let has_priority = "return [...document.querySelectorAll('td')].some((one) => one.textContent === 'off')";
    browser.wait_until("the failover priority", has_priority).await;
}
