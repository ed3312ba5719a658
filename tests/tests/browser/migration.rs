//! Tests drains and migrations in the web console, with two hosts and a running guest: first in English, then in French.

use rempart_api::{Kind, Urn};
use rempart_tests::{Agent, Hypervisor, Lab, WAIT_TIMEOUT, instance, until_some};
use serde_json::json;

use super::chromium::{Browser, run_web_script};
use super::{Fixture, accessibility};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn web_console_migrates_and_drains() {
    run_web_script(&[]);
    let axe = format!("{}/axe.min.js", run_web_script(&["library", "axe-core"]));
    let axe = std::fs::read_to_string(axe).expect("axe-core");
    // The path must be short, because it contains the guests' unix sockets.
    let dir = tempfile::Builder::new().prefix("rb").tempdir_in("/tmp").expect("a temporary directory");
    let hypervisor_dir = dir.path().join("hv");
    let starting = std::thread::spawn(move || Hypervisor::start(&hypervisor_dir));
    let fixture = Fixture { lab: Lab::open(1).await, browser: Browser::open("en").await, replica: 1 };
    let hypervisor = starting.join().expect("no panic").expect("a hypervisor");
    start_guest(&fixture).await;
    fixture.browser.go(&fixture.sign_in_link("operator").await).await;
    blocked_drain_shows_its_reason(&fixture, &axe).await;

    let agent = Agent::new(dir.path(), "h2", &fixture.lab.cluster.layout, &hypervisor.uri());
    let agent = agent.expect("an agent");
    let _daemon = agent.start().expect("it starts");
    until_some("h2 to be ready", WAIT_TIMEOUT, || async {
        let host = fixture.lab.operator.get(&Urn::global(Kind::Host, "h2")).await;
        let status = host.map_err(|error| error.to_string())?.status.unwrap_or_default();
        if status["hostState"] == "ready" { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
    migration_is_checked_and_cancelled(&fixture).await;
    fixture.browser.click("operator · Account and settings").await;
    fixture.browser.click("Français").await;
    drain_empties_the_host(&fixture).await;
    tenant_sees_the_migration(&fixture).await;
}

async fn start_guest(fixture: &Fixture) {
    let urn = fixture.lab.create("web", json!({})).await;
    fixture.lab.wait_until_active(&urn).await;
    fixture.lab.alice.act(&urn, "start").await.expect("it starts");
    fixture.status(&urn, "to run", |status| status["powerState"] == "on").await;
}

async fn blocked_drain_shows_its_reason(fixture: &Fixture, axe: &str) {
    let browser = &fixture.browser;
    browser.click("Hosts").await;
    browser.click("Drain").await;
    browser.sees("No guest is shut down").await;
    // The dialog previews the drain.
    browser.sees("there is no other host").await;
    browser.click("Drain").await;
    browser.sees("The drain is blocked").await;
    browser.sees("there is no other host").await;
    accessibility::check(fixture, axe, "/region/hosts/h1", false).await;
    browser.click("Uncordon").await;
    browser.sees("This ends the drain").await;
    browser.click("Uncordon").await;
    browser.sees("ready").await;
}

async fn migration_is_checked_and_cancelled(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("Migrations").await;
    browser.sees("No migrations yet").await;
    browser.click("Migrate").await;
    browser.fill("Resource", &instance("web").to_string()).await;
    browser.sees("The migration is possible").await;
    browser.fill("Target host", "h1").await;
    browser.sees("the resource is already there").await;
    browser.fill("Target host", "h2").await;
    browser.fill("Bandwidth limit (MiB/s)", "1").await;
    browser.click("Migrate").await;
    browser.sees("transferring").await;
    browser.click("Cancel migration").await;
    browser.sees("unless the target host has already taken over").await;
    browser.click("Cancel migration").await;
    browser.sees("cancelled\nan operator cancelled it").await;
}

async fn drain_empties_the_host(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("h1").await;
    browser.click("Évacuer").await;
    browser.fill("Si la migration à chaud est impossible", "Migrer à froid").await;
    browser.sees("déplacée, puis redémarrée").await;
    browser.click("Évacuer").await;
    browser.sees_within("l’hôte peut être redémarré", WAIT_TIMEOUT).await;
    browser.click("Migrations").await;
    browser.sees("réussie").await;
    browser.click("h2").await;
    browser.sees("vCPU ·").await;
    browser.click("Migrer").await;
    browser.sees("aucun hôte ne peut l’accueillir (h1\u{a0}: est isolé)").await;
}

async fn tenant_sees_the_migration(fixture: &Fixture) {
    fixture.browser.go(&fixture.sign_in_link("alice").await).await;
    fixture.browser.sees("Espaces de travail").await;
    fixture.go("/t/acme/w/w/instances/web").await;
    fixture.browser.sees("déplacée vers un autre hôte tout en restant en service").await;
}
