//! Tests dialogs against concurrent changes, cancellation and navigation. `audit.js` has the checks that every dialog gets.

use rempart_api::{Kind, Urn};
use rempart_tests::{Lab, WAIT_TIMEOUT, until_some};
use serde_json::json;

use super::Fixture;
use super::chromium::{Browser, run_web_script};

const CONFLICT: &str = "This resource has changed since you opened it";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dialogs_lose_no_change_and_leave_nothing_behind() {
    run_web_script(&[]);
    let fixture = Fixture { lab: Lab::open(1).await, browser: Browser::open("en").await, replica: 1 };
    fixture.browser.go(&fixture.sign_in_link("alice").await).await;
    fixture.browser.sees("Workspaces").await;
    form_writes_only_its_changes_and_shows_conflicts(&fixture).await;
    cancelled_upload_leaves_nothing(&fixture).await;
    deletion_warns_of_a_schedule_which_a_form_repairs(&fixture).await;
    address_is_attached_to_a_balancer(&fixture).await;
    editor_asks_before_it_loses_text(&fixture).await;
    fixture.browser.go(&fixture.sign_in_link("operator").await).await;
    fixture.browser.sees("Status").await;
    dialog_keeps_its_action(&fixture).await;
}

async fn form_writes_only_its_changes_and_shows_conflicts(fixture: &Fixture) {
    let (browser, alice) = (&fixture.browser, &fixture.lab.alice);
    let budget = Urn::in_tenant(Kind::Budget, "acme", "all");
    let spec = |amount: u32, percent: u32| json!({ "amount": amount, "currency": "EUR", "warnAtPercent": percent, "enforced": true });
    alice.put(&budget, &json!({ "spec": { "amount": 100, "currency": "EUR" } })).await.expect("a budget");
    fixture.go("/t/acme/budgets/all").await;
    browser.click("Edit").await;
    browser.fill("Amount per month", "200").await;
    alice.put(&budget, &json!({ "spec": spec(100, 50) })).await.expect("a colleague's change");
    fixture.confirm("Save").await;
    assert_eq!(alice.get(&budget).await.expect("it is there").spec, spec(200, 50));

    browser.sees("€200").await;
    browser.click("Edit").await;
    browser.fill("Amount per month", "300").await;
    alice.put(&budget, &json!({ "spec": spec(250, 60) })).await.expect("a conflicting change");
    browser.click("Save").await;
    browser.sees(CONFLICT).await;
    browser.sees("spec.amount: 200 250").await;
    assert_eq!(alice.get(&budget).await.expect("it is there").spec, spec(250, 60));
    fixture.confirm("Continue anyway").await;
    assert_eq!(alice.get(&budget).await.expect("it is there").spec, spec(300, 60));
}

async fn cancelled_upload_leaves_nothing(fixture: &Fixture) {
    let (browser, alice) = (&fixture.browser, &fixture.lab.alice);
    let wait_for_volumes = async |count: usize| {
        until_some(&format!("{count} volumes"), WAIT_TIMEOUT, || async {
            let all = alice.list_all(&Urn::in_workspace(Kind::BlockStorage, "acme", "w", ""), None).await;
            let found = all.map_err(|error| error.to_string())?.len();
            if found == count { Ok(()) } else { Err(found.to_string()) }
        })
        .await;
    };
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("disk.raw");
    std::fs::write(&file, vec![1; 1 << 20]).expect("a disk");
    let begin = async || {
        browser.click("Upload image").await;
        browser.select_file("Image file", &file).await;
        browser.click("Upload image").await;
    };
    fixture.go("/t/acme/images").await;
    browser.limit_uploads(Some(10_000)).await;
    begin().await;
    wait_for_volumes(1).await;
    browser.click("Cancel").await;
    wait_for_volumes(0).await;
    begin().await;
    wait_for_volumes(1).await;
    fixture.go("/t/acme/images").await;
    wait_for_volumes(0).await;
    browser.limit_uploads(None).await;
    browser.sees("No images yet").await;
    begin().await;
    browser.sees("Creating image disk").await;
}

async fn deletion_warns_of_a_schedule_which_a_form_repairs(fixture: &Fixture) {
    let browser = &fixture.browser;
    for name in ["old", "kept"] {
        fixture
            .create(Kind::BlockStorage, "w", name, json!({ "spec": { "sizeGB": 1, "skuRef": "le500" } }))
            .await;
    }
    let spec = json!({ "spec": { "blockStorageRefs": ["block-storages/old", "block-storages/kept"] } });
    fixture.create(Kind::BackupSchedule, "w", "daily", spec).await;
    fixture.go("/t/acme/w/w/volumes").await;
    fixture.click_in_row("old", "Delete").await;
    browser.fill("This cannot be undone", "old").await;
    browser.click("Delete").await;
    browser.sees("schedule daily names").await;
    fixture.confirm("Continue anyway").await;
    fixture.go("/t/acme/w/w/backups").await;
    browser.click("Edit sources").await;
    browser.fill("old", "").await;
    fixture.confirm("Save").await;
    let schedule =
        fixture.lab.alice.get(&Urn::in_workspace(Kind::BackupSchedule, "acme", "w", "daily")).await;
    assert_eq!(
        schedule.expect("it is there").spec["blockStorageRefs"],
        json!([{ "resource": "block-storages/kept" }])
    );
}

async fn address_is_attached_to_a_balancer(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.create_address_pool().await;
    let address = fixture.create(Kind::PublicIp, "w", "www", json!({ "spec": { "version": "IPv4" } })).await;
    fixture.go("/t/acme/w/w/load-balancers").await;
    browser.click("Create load balancer").await;
    browser.fill("Name", "front").await;
    fixture.confirm("Create").await;
    fixture.go("/t/acme/w/w/addresses").await;
    browser.click("Attach").await;
    browser.fill("Type", "Load balancer").await;
    browser.fill("Load balancer", "front").await;
    fixture.confirm("Attach").await;
    fixture
        .status(&address, "to be attached", |status| status["attachedTo"].to_string().contains("front"))
        .await;
}

async fn editor_asks_before_it_loses_text(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme").await;
    browser.click("Manifest").await;
    fixture.edit("spec:", "# unsaved\nspec:").await;
    browser
        .run("window.questions = 0; window.confirm = () => ++questions > 2", json!([]))
        .await
        .expect("a user");
    let has_stayed = |questions: u32| {
        format!(
            "return questions === {questions} && location.pathname === '/document' && document.querySelector('textarea').value.includes('unsaved')"
        )
    };
    browser.click("Images").await;
    browser.wait_until("the text after a link", &has_stayed(1)).await;
    browser.run("history.back()", json!([])).await.expect("a step back");
    browser.wait_until("the text after a step back", &has_stayed(2)).await;
    browser.click("Images").await;
    browser.sees("Upload image").await;
}

async fn dialog_keeps_its_action(fixture: &Fixture) {
    let (browser, operator) = (&fixture.browser, &fixture.lab.operator);
    let (host, acme) = (Urn::global(Kind::Host, "h1"), Urn::global(Kind::Tenant, "acme"));
    let suspended = json!({ "spec": { "owners": ["alice"], "suspended": true } });
    fixture.go("/region/tenants/acme").await;
    browser.click("Suspend").await;
    operator.put(&acme, &suspended).await.expect("another operator's suspension");
    browser.sees("Resume").await;
    browser.run("document.querySelector('dialog [type=checkbox]').click()", json!([])).await.expect("a tick");
    fixture.confirm("Suspend").await;
    assert_eq!(operator.get(&acme).await.expect("it is there").spec["suspended"], true);

    fixture.go("/region/hosts/h1").await;
    browser.click("Cordon").await;
    operator.act(&host, "cordon").await.expect("another operator's cordon");
    browser.sees("Uncordon").await;
    browser.click("Cordon").await;
    browser.sees(CONFLICT).await;
    fixture.confirm("Continue anyway").await;
    assert_eq!(operator.get(&host).await.expect("it is there").spec["cordoned"], true);
}
