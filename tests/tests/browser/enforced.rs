//! The web console shows the rules and defaults that the server applies, and deletes only what the user selected.
//!
//! No guest boots here.

use std::process::Command;

use rempart_api::{Kind, Urn};
use rempart_tests::{Lab, instance, volume};
use serde_json::{Value, json};

use super::chromium::{Browser, run_web_script};
use super::forms::CLOSED;
use super::{Fixture, backups, workflows};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn web_console_shows_enforced_settings() {
    run_web_script(&[]);
    let fixture = Fixture { lab: Lab::open(1).await, browser: Browser::open("en").await, replica: 1 };
    fixture.browser.go(&fixture.sign_in_link("operator").await).await;
    fixture.browser.sees("Status").await;
    operator_sets_default_skus(&fixture).await;
    fixture.browser.go(&fixture.sign_in_link("alice").await).await;
    fixture.browser.sees("Workspaces").await;
    groups_show_their_effective_rules(&fixture).await;
    workflows::ssh_key_is_stored(&fixture).await;
    new_instance_gets_defaults_and_password_hash(&fixture).await;
    workflows::protection_is_shown_and_switched(&fixture).await;
    workflows::deleting_an_ssh_key_leaves_instances_alone(&fixture).await;
    open_ports_include_the_group_of_the_instance(&fixture).await;
    workflows::deletion_follows_the_confirmed_plan(&fixture).await;
    workflows::instance_is_launched_from_a_kept_volume(&fixture).await;
    workflows::nic_and_public_ip_are_rewired(&fixture).await;
    workflows::instance_is_resized_rebuilt_and_deleted(&fixture).await;
    workflows::bulk_delete_keeps_data_and_disowned_volumes(&fixture).await;
    workflows::network_deletion_keeps_a_shared_gateway(&fixture).await;
    backups::shorter_retention_lists_released_backups(&fixture).await;
    backups::instance_is_restored_in_place(&fixture).await;
}

pub(super) async fn spec(fixture: &Fixture, urn: &Urn) -> Value {
    fixture.lab.alice.get(urn).await.unwrap_or_else(|error| panic!("{urn}: {error}")).spec
}

pub(super) fn in_workspace(kind: Kind, name: &str) -> Urn {
    Urn::in_workspace(kind, "acme", "w", name)
}

async fn operator_sets_default_skus(fixture: &Fixture) {
    fixture.create_address_pool().await;
    fixture.go("/region/catalogue").await;
    for sku in ["seca.dxs", "seca.le5k", "seca.n5k"] {
        fixture.click_in_row(sku, "Set as default").await;
        fixture.browser.sees(&format!("Make {sku} the default?")).await;
        fixture.browser.click("Set as default").await;
        fixture.browser.wait_until("the dialog to close", CLOSED).await;
    }
    let marked = "return [...document.querySelectorAll('tbody tr')].filter((row) => row.textContent.includes('Default'))
        .map((row) => row.cells[0].textContent).join() === 'seca.dxs,seca.le5k,seca.n5k'";
    fixture.browser.wait_until("one default of each kind", marked).await;
    fixture.browser.sees("Default").await;
}

async fn groups_show_their_effective_rules(fixture: &Fixture) {
    let browser = &fixture.browser;
    let shared = |port: u16| {
        let ports = json!({ "from": port });
        json!({ "spec": { "direction": "ingress", "protocol": "tcp", "ports": ports, "sourceRef": ["0.0.0.0/0"] } })
    };
    fixture.create(Kind::SecurityGroupRule, "w", "open", shared(5432)).await;
    let rules = json!([
        { "direction": "egress" },
        { "direction": "ingress", "protocol": "tcp", "ports": { "from": 3306 }, "sourceRef": [] },
        { "direction": "ingress", "protocol": "udp", "ports": { "from": 53 } },
    ]);
    let group = json!({ "spec": { "rules": rules, "ruleRefs": ["open"] } });
    let group = fixture.create(Kind::SecurityGroup, "w", "default", group).await;
    fixture.go("/t/acme/w/w/groups").await;
    browser.sees("tcp 3306\nfrom no addresses").await;
    browser.sees("tcp 5432\nfrom 0.0.0.0/0\nshared rule open").await;
    fixture.create(Kind::SecurityGroupRule, "w", "open", shared(80)).await;
    browser.sees("tcp 80\n").await;
    browser.click("×Delete rule udp 53").await;
    browser.sees("New connections that no other rule allows").await;
    browser.click("Delete").await;
    browser.wait_until("the dialog to close", CLOSED).await;
    assert_eq!(spec(fixture, &group).await["rules"], json!([rules[0], rules[1]]));
}

async fn new_instance_gets_defaults_and_password_hash(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/new-instance").await;
    browser.fill("Name", "db").await;
    browser.fill("laptop", "").await;
    browser.sees("with an SSH key").await;
    browser.fill("Deletion protection", "").await;
    browser.fill("Generate a console password", "").await;
    browser.click("Advanced options").await;
    browser
        .run("document.querySelector('main details').scrollIntoView()", json!([]))
        .await
        .expect("scrolled");
    browser.sees("shared rule open").await;
    let password = browser.run("return document.querySelector('.check code').textContent", json!([])).await;
    let password = password.expect("a password").as_str().expect("text").to_owned();
    fixture.launch_stopped("db", "").await;

    let created = spec(fixture, &instance("db")).await;
    let user_data = created["userData"].as_str().expect("user data");
    assert!(!user_data.contains(&password), "{user_data}");
    let hash = user_data.lines().find_map(|line| line.strip_prefix("password: ")).expect("a hash");
    let salt = hash.split('$').nth(2).expect("a salt");
    let expected = Command::new("openssl").args(["passwd", "-6", "-salt", salt, &password]).output();
    assert_eq!(String::from_utf8_lossy(&expected.expect("openssl runs").stdout).trim(), hash);

    for (urn, sku) in [
        (instance("db"), "skus/seca.dxs"),
        (volume("db-boot"), "skus/seca.le5k"),
        (in_workspace(Kind::Network, "default"), "skus/seca.n5k"),
    ] {
        assert_eq!(spec(fixture, &urn).await["skuRef"]["resource"], sku);
    }
}

/// The references are bare names, as Terraform configurations write them.
async fn open_ports_include_the_group_of_the_instance(fixture: &Fixture) {
    let rule = json!({ "direction": "ingress", "protocol": "tcp", "ports": { "from": 22 }, "sourceRef": ["192.0.2.7"] });
    fixture.create(Kind::SecurityGroup, "w", "admins", json!({ "spec": { "rules": [rule] } })).await;
    let disk = json!({ "spec": { "sizeGB": 1, "skuRef": "le500" } });
    for name in ["data", "logs"] {
        fixture.create(Kind::BlockStorage, "w", name, disk.clone()).await;
    }
    let mut db = spec(fixture, &instance("db")).await;
    db["securityGroupRef"] = json!("admins");
    db["dataVolumes"] = json!([{ "deviceRef": "data" }, { "deviceRef": "logs" }]);
    fixture.create(Kind::Instance, "w", "db", json!({ "spec": db })).await;
    fixture.go("/t/acme/w/w/networks").await;
    fixture.browser.sees("↓ tcp 80, tcp 22 (restricted)").await;
    fixture.go("/t/acme/w/w/volumes").await;
    fixture.browser.sees("Serial number").await;
    fixture.go("/t/acme/w/w/instances/db").await;
    fixture.browser.sees("tcp 22\nfrom 192.0.2.7/32").await;
}
