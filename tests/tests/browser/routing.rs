//! Tests NAT gateways and routes in the web console: first in English, then in French on a phone. No guest boots.

use rempart_api::workflow::{Launch, Mode, Workflow};
use rempart_api::{Kind, Urn};
use rempart_tests::{Lab, instance};
use serde_json::json;

use super::Fixture;
use super::accessibility::check_open_page;
use super::chromium::{Browser, run_web_script};
use super::enforced::in_workspace;
use super::permissions::expect_enabled;

const GATEWAYS: &str = "/t/acme/w/w/nat-gateways";
const NETWORK: &str = "/t/acme/w/w/networks/default";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn web_console_manages_nat_gateways_and_routes() {
    run_web_script(&[]);
    let axe = format!("{}/axe.min.js", run_web_script(&["library", "axe-core"]));
    let axe = std::fs::read_to_string(axe).expect("axe-core");
    let fixture = Fixture { lab: Lab::open(1).await, browser: Browser::open("en").await, replica: 1 };
    let launch = json!({ "image": "tiny", "sizeGB": 1, "stopped": true });
    let launch: Launch = serde_json::from_value(launch).expect("a request");
    let launch = Workflow::Launch(launch.into());
    fixture.lab.alice.workflow(&instance("vpn"), &launch, &Mode::Run).await.expect("an instance");
    fixture.create_address_pool().await;
    fixture.browser.go(&fixture.sign_in_link("alice").await).await;

    gateway_is_created(&fixture, &axe).await;
    other_pages_know_the_gateway(&fixture).await;
    routes_are_added_and_changed(&fixture, &axe).await;
    viewer_cannot_change_anything(&fixture).await;
    gateway_and_route_are_deleted_in_french(&fixture, &axe).await;
}

async fn gateway_is_created(fixture: &Fixture, axe: &str) {
    let browser = &fixture.browser;
    browser
        .wait_until(
            "the workspace in the menu",
            "return Boolean(document.querySelector('a[href$=\"/w/w/nat-gateways\"]'))",
        )
        .await;
    browser.click("NAT gateways").await;
    browser.click("Create NAT gateway").await;
    browser.fill("Name", "out").await;
    browser.sees("ends their open connections to the internet").await;
    browser.sees("public IP out-nat").await;
    browser.click("CLI, API and Terraform").await;
    browser.fill("default", "").await;
    browser.sees("nat-gateway create out --network=default --no-routes").await;
    browser.fill("default", "").await;
    browser.sees("--subnet=default").await;
    fixture.confirm("Create").await;
    browser.sees("203.0.113.").await;
    check_open_page(browser, axe, "a NAT gateway", true).await;
}

async fn other_pages_know_the_gateway(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("Activity").await;
    browser.sees("alice created NAT gateway out").await;
    browser.click("Public IPs").await;
    browser.sees("203.0.113.").await;
    let is_blocked = "return document.body.textContent.includes('This address is used by NAT gateway out')";
    browser.wait_until("the address to be immovable", is_blocked).await;
    browser.click("out").await;
}

async fn routes_are_added_and_changed(fixture: &Fixture, axe: &str) {
    let browser = &fixture.browser;
    browser.click("Show routes").await;
    browser.click("Add route").await;
    browser.fill("Destination", "0.0.0.0/0").await;
    browser.fill("Target", "vpn").await;
    browser.sees("already routes 0.0.0.0/0").await;
    browser.fill("Destination", "198.51.100.0/24").await;
    browser.sees("to 198.51.100.0/24 drops its packets, because instance vpn").await;
    fixture.confirm("Add route").await;
    browser.sees("The route drops its packets, because instance vpn").await;
    check_open_page(browser, axe, "a network", true).await;
    fixture.click_in_row("198.51.100.0/24", "Change target").await;
    browser.fill("Type of target", "Address").await;
    browser.fill("Target", "192.0.2.1").await;
    browser.sees("Target: 192.0.2.1 is outside").await;
    browser.fill("Type of target", "NAT gateway").await;
    browser.fill("Target", "out").await;
    browser.click("CLI, API and Terraform").await;
    browser.sees("--via=internet-nat-gateway-instances/out --replace").await;
    fixture.confirm("Save").await;
}

async fn viewer_cannot_change_anything(fixture: &Fixture) {
    let spec =
        json!({ "roles": ["seca.workspace-viewer"], "subs": ["vic"], "scopes": [{ "workspaces": ["w"] }] });
    let assignment = Urn::in_tenant(Kind::RoleAssignment, "acme", "vic");
    fixture.lab.alice.put(&assignment, &json!({ "spec": spec })).await.expect("a role");
    fixture.browser.go(&fixture.sign_in_link("vic").await).await;
    for (link, button) in
        [("NAT gateways", "Create NAT gateway"), ("out", "Delete"), ("Show routes", "Add route")]
    {
        fixture.browser.click(link).await;
        expect_enabled(fixture, button, false).await;
    }
    fixture.browser.go(&fixture.sign_in_link("alice").await).await;
}

async fn gateway_and_route_are_deleted_in_french(fixture: &Fixture, axe: &str) {
    let browser = &fixture.browser;
    browser.click("alice · Account and settings").await;
    browser.click("Français").await;
    browser.is_dark_phone(true).await;
    fixture.go(GATEWAYS).await;
    browser.sees("La passerelle NAT n’a pas encore d’hôte").await;
    browser.click("Créer une passerelle NAT").await;
    browser.fill("Nom", "second").await;
    browser.fill("IP publique existante", "out-nat").await;
    browser.sees("utilisez une autre IP publique").await;
    check_open_page(browser, axe, "the form for a NAT gateway", false).await;
    browser.click("Annuler").await;
    browser.click("out").await;
    browser.sees("Voir les routes").await;
    browser.click("Supprimer").await;
    browser.sees("conservent des routes vers la passerelle NAT supprimée").await;
    browser.fill("Cette action", "out").await;
    browser.click("Supprimer").await;
    browser.sees("Aucune passerelle NAT").await;
    fixture.wait_until_deleted(&in_workspace(Kind::PublicIp, "out-nat")).await;

    fixture.go(NETWORK).await;
    browser.sees("out n’existe pas").await;
    check_open_page(browser, axe, "a network in French", false).await;
    fixture.click_in_row("198.51.100.0/24", "Retirer").await;
    fixture.confirm("Retirer").await;
    let is_restored = "const text = [...document.querySelectorAll('tbody')].at(-1).textContent;
        return text.includes('0.0.0.0/0') && !text.includes('passerelle NAT')";
    browser.wait_until("only the original routes to remain", is_restored).await;
}
