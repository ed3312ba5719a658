//! Tests that the web console takes no unrequested actions and shows no stale data.

use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use super::Fixture;
use super::forms::{CLOSED, REFUSED};

impl Fixture {
    pub(super) async fn create(&self, kind: Kind, workspace: &str, name: &str, body: Value) -> Urn {
        let urn = Urn::in_workspace(kind, "acme", workspace, name);
        self.lab.alice.put(&urn, &body).await.unwrap_or_else(|error| panic!("{urn}: {error}"));
        urn
    }

    pub(super) async fn create_address_pool(&self) {
        let pool = json!({ "spec": { "blocks": ["203.0.113.0/24"] } });
        self.lab.operator.put(&Urn::global(Kind::AddressPool, "public"), &pool).await.expect("a pool");
    }
}

/// Requires an open terminal of a running guest.
pub(super) async fn guest_receives_only_typed_input(fixture: &Fixture) {
    let browser = &fixture.browser;
    // Query the cursor position and the terminal type. `read` consumes the replies.
    browser.types("printf '\\033[6n\\033[c'; read x; echo asked-$((40+1))\n").await;
    browser.sees("[?1;2c").await;
    browser.types("\n").await;
    browser.sees("asked-41").await;
    let note = "const send = WebSocket.prototype.send;
        window.sent = '';
        WebSocket.prototype.send = function (bytes) { window.sent += new TextDecoder().decode(bytes); send.call(this, bytes) }";
    browser.with_script(note, fixture.go("/t/acme/w/w/instances/web-1/terminal")).await;
    browser.sees("asked-41").await;
    browser.insert_text("echo no-keys-$((40+3))").await;
    assert_eq!(browser.run("return window.sent", json!([])).await, Ok(json!("echo no-keys-$((40+3))")));
    browser.types("\n").await;
    browser.sees("no-keys-43").await;
}

pub(super) async fn selected_workspace_is_remembered(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/instances").await;
    browser.sees("Create instance").await;
    browser.click("Overview").await;
    // Workspace `late` sorts before `w`.
    browser
        .wait_until("the workspace late", "return document.querySelector('td')?.textContent === 'late'")
        .await;
    browser.click("Create instance").await;
    browser.wait_until("a form of w", "return location.pathname === '/t/acme/w/w/new-instance'").await;
}

pub(super) async fn user_data_cannot_replace_the_password(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/new-instance").await;
    browser.sees("with a console password").await;
    browser.click("Advanced options").await;
    browser.fill("User data", "#cloud-config\nlock_passwd: true").await;
    browser.sees("Nobody could log in").await;
    let held = "return document.querySelector('[type=submit]').ariaDisabled === 'true'";
    browser.wait_until("Create to be held back", held).await;
    browser.fill("SSH keys", "ssh-ed25519 AAAA").await;
    browser.sees("with an SSH key").await;
    browser.fill("Generate a console password", "").await;
    browser.sees("would replace the password").await;
    browser.wait_until("Create to be held back", held).await;
}

pub(super) async fn workspace_deletion_is_all_or_nothing(fixture: &Fixture) {
    let (browser, alice) = (&fixture.browser, &fixture.lab.alice);
    let workspace = Urn::in_tenant(Kind::Workspace, "acme", "old");
    alice.put(&workspace, &json!({ "spec": {} })).await.expect("a workspace");
    let left = json!({ "annotations": { "rempart.run.made-for": "old" }, "spec": {} });
    let group = fixture.create(Kind::SecurityGroup, "old", "default", left).await;
    let daily = json!({ "spec": { "everyHours": 24, "keep": 1 } });
    let schedule = fixture.create(Kind::BackupSchedule, "old", "daily", daily).await;
    fixture.go("/t/acme").await;
    fixture.click_in_row("old", "Delete").await;
    browser.wait_until("a refusal", REFUSED).await;
    assert!(alice.get(&group).await.expect("it is still there").metadata.deleted_at.is_none());

    browser.click("Cancel").await;
    alice.delete(&schedule).await.expect("it is deleted");
    fixture.wait_until_deleted(&schedule).await;
    fixture.click_in_row("old", "Delete").await;
    browser.sees("security group default").await;
    browser.fill("This cannot be undone", "old").await;
    browser.click("Delete").await;
    fixture.wait_until_deleted(&workspace).await;
}

/// Runs in workspace `late`, with an instance that stays off.
pub(super) async fn rules_and_traces_show_open_ports(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/late/networks").await;
    for outcome in [CLOSED, REFUSED] {
        browser.click("Create network").await;
        browser.fill("Name", "back").await;
        browser.click("Create").await;
        browser.wait_until("a new network, and then its name to be taken", outcome).await;
        browser.sees("IPv4").await;
    }

    let outgoing = json!({ "spec": { "rules": [{ "direction": "egress" }] } });
    fixture.create(Kind::SecurityGroup, "late", "web", outgoing).await;
    fixture.go("/t/acme/w/late/groups").await;
    browser.click("Add rule").await;
    browser.fill("Port", "").await;
    browser
        .wait_until(
            "the port to be required",
            "return !document.querySelector('dialog form').checkValidity()",
        )
        .await;
    browser.fill("Open all ports", "").await;
    browser.click("Add rule").await;
    browser.sees("tcp all ports").await;

    let nic =
        json!({ "subnetRef": "networks/back/subnets/back", "securityGroupRefs": ["security-groups/web"] });
    fixture.create(Kind::Nic, "late", "one", json!({ "spec": nic })).await;
    let disk = json!({ "spec": { "sizeGB": 1, "skuRef": "skus/le500" } });
    fixture.create(Kind::BlockStorage, "late", "one", disk).await;
    fixture
        .create(
            Kind::Instance,
            "late",
            "one",
            fixture.lab.instance_body("one", json!({ "primaryNicRef": "nics/one" })),
        )
        .await;
    fixture.go("/t/acme/w/late/networks").await;
    browser.sees("one has no public IPv4 address").await;
    // The security group allows egress, but the lab's host has no external network.
    browser.sees("no external connectivity").await;
    fixture.create(Kind::SecurityGroup, "late", "web", json!({ "spec": {} })).await;
    browser.sees("no rule in security group web").await;
    browser.block_requests(&["*/rempart.explain/*"]).await;
    browser.fill("Source", "one").await;
    browser.fill("Destination", "9.9.9.9").await;
    browser.click("Check").await;
    browser.sees("Cannot reach the server.").await;
    browser.block_requests(&[]).await;
}
