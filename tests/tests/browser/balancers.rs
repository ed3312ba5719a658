//! Tests load balancers in the web console: first in English, then in French on a phone. The members are stopped, so no guest boots.

use rempart_api::Kind;
use rempart_api::workflow::{Launch, Mode, Workflow};
use rempart_tests::{Lab, instance};
use serde_json::{Value, json};

use super::Fixture;
use super::accessibility::check_open_page;
use super::chromium::{Browser, run_web_script};
use super::enforced::{in_workspace, spec};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn web_console_creates_changes_and_deletes_a_load_balancer() {
    run_web_script(&[]);
    let axe = format!("{}/axe.min.js", run_web_script(&["library", "axe-core"]));
    let axe = std::fs::read_to_string(axe).expect("axe-core");
    let fixture = Fixture { lab: Lab::open(1).await, browser: Browser::open("en").await, replica: 1 };
    for (name, labels) in [("a", json!({})), ("b", json!({})), ("c", json!({ "app": "<i>web</i>" }))] {
        let launch = json!({ "image": "tiny", "sizeGB": 1, "stopped": true, "labels": labels });
        let launch: Launch = serde_json::from_value(launch).expect("a request");
        let launch = Workflow::Launch(launch.into());
        fixture.lab.alice.workflow(&instance(name), &launch, &Mode::Run).await.expect("an instance");
    }
    fixture.create_address_pool().await;
    fixture.browser.go(&fixture.sign_in_link("alice").await).await;

    balancer_is_created(&fixture).await;
    check_open_page(&fixture.browser, &axe, "a load balancer", true).await;
    balancer_is_made_internal(&fixture).await;
    ports_and_members_are_changed(&fixture).await;
    settings_are_changed(&fixture).await;
    other_pages_know_the_provider_version(&fixture).await;
    balancer_is_admitted_to_its_members(&fixture).await;
    member_settings_are_changed(&fixture).await;
    route_is_added_and_changed(&fixture).await;
    route_is_removed_in_french(&fixture, &axe).await;
    balancer_is_deleted_in_french(&fixture, &axe).await;
}

async fn frontends(fixture: &Fixture) -> Value {
    spec(fixture, &in_workspace(Kind::LoadBalancer, "web")).await["frontends"].take()
}

async fn balancer_is_created(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("Load balancers").await;
    browser.sees("No load balancers yet.").await;
    browser.click("Create load balancer").await;
    browser.fill("Name", "web").await;
    browser.fill("Target port", "8080").await;
    browser.click("Add port").await;
    browser.sees("Members see the client’s address").await;
    browser.fill("Port", "53").await;
    browser.fill("Protocol", "UDP").await;
    browser.fill("a", "").await;
    browser.fill("Member labels", "app=<i>web</i>").await;
    browser.fill("Public IP", "").await;
    browser.click("Health check").await;
    browser.fill("Retries", "0").await;
    browser.click("CLI, API and Terraform").await;
    browser
        .sees("create web --port=80:8080 --port=53/udp --member=a '--member-label=app=<i>web</i>' --public --check-retries=0")
        .await;
    fixture.confirm("Create").await;
    browser.sees("TCP 8080 every 2 s, timeout 1 s, 0 retries").await;
    for text in ["web.internal", "app=<i>web</i>", "c selected by label", "203.0.113.", "No second host"] {
        browser.sees(text).await;
    }
}

async fn balancer_is_made_internal(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("Make internal").await;
    browser.sees("The load balancer loses 203.0.113.").await;
    browser.sees("public IP web-lb Will be deleted").await;
    browser.click("CLI, API and Terraform").await;
    browser.sees("update web --internal").await;
    fixture.confirm("Make internal").await;
    fixture.wait_until_deleted(&in_workspace(Kind::PublicIp, "web-lb")).await;
    browser.sees("Port 80 has no healthy member").await;
}

async fn ports_and_members_are_changed(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.click_in_row("UDP 53", "Remove").await;
    fixture.confirm("Remove").await;
    browser.click("Add port").await;
    browser.fill("Port", "443").await;
    fixture.confirm("Add port").await;
    browser.click("Add member").await;
    browser.fill("Instance", "b").await;
    fixture.confirm("Add member").await;
    browser.sees("0 of 3").await;
    fixture.click_in_row("a", "Drain").await;
    browser.sees("Its established TCP connections stay open.").await;
    fixture.confirm("Drain").await;
    browser.sees("0 of 2").await;
    let frontends = frontends(fixture).await;
    assert_eq!([&frontends[0]["port"], &frontends[1]["port"]], [80, 443]);
    let members = frontends[1]["target"]["members"].to_string();
    assert!(members.contains("nics/b") && !members.contains("nics/a"), "{members}");
}

async fn settings_are_changed(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("Edit health check").await;
    browser.fill("Interval (seconds)", "10").await;
    browser.sees("UDP ports are checked only if").await;
    fixture.confirm("Save").await;
    browser.sees("TCP 443 every 10 s, timeout 1 s, 0 retries").await;
    browser.click("Edit member labels").await;
    browser.fill("Member labels", "").await;
    fixture.confirm("Save").await;
    browser.sees("0 of 1").await;
    browser.click("Change security group").await;
    browser.wait_until("the groups", "return document.querySelector('dialog[open] select').length > 1").await;
    browser.fill("Security group", "default").await;
    fixture.confirm("Save").await;
    let stored = spec(fixture, &in_workspace(Kind::LoadBalancer, "web")).await;
    assert!(stored["securityGroupRef"].to_string().contains("security-groups/default"), "{stored}");
}

/// The provider of load balancers has the version `v1beta1`, unlike all others.
async fn other_pages_know_the_provider_version(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("Activity").await;
    browser.sees("alice created load balancer web").await;
    browser.sees("alice configured load balancer web").await;
    browser.click("Resources").await;
    browser.fill("Type", "Load balancers").await;
    browser.click("web").await;
    browser
        .wait_until("the YAML", "return document.querySelector('textarea')?.value.includes('frontends')")
        .await;
    let is_explained = "return performance.getEntriesByType('resource')
        .some((one) => one.name.includes('/rempart.explain/v1/seca.loadbalancer/tenants/') && one.responseStatus === 200)";
    browser.click("Load balancers").await;
    browser.wait_until("the explanation", is_explained).await;
    browser.sees("TCP 80, TCP 443").await;
}

async fn balancer_is_admitted_to_its_members(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("web").await;
    // The group `default` admits its own members, so the balancer leaves it.
    browser.click("Change security group").await;
    browser.fill("Security group", "None").await;
    fixture.confirm("Save").await;
    browser.click("Add port").await;
    browser.fill("Port", "8000").await;
    browser.fill("Protocol", "HTTP").await;
    browser.sees("the security groups of b do not admit the load balancer").await;
    fixture.confirm("Add port").await;
    browser.sees("The security groups of b do not admit the load balancer").await;
    browser.click("Admit the load balancer").await;
    browser.wait_until("the admission", "return !document.body.innerText.includes('do not admit')").await;
    let rule = spec(fixture, &in_workspace(Kind::SecurityGroupRule, "web-lb")).await;
    assert_eq!(rule["ports"]["list"], json!([8000]));
}

async fn member_settings_are_changed(fixture: &Fixture) {
    let browser = &fixture.browser;
    let root = rcgen::generate_simple_self_signed(["app.example".to_owned()]).expect("a certificate");
    browser.click("Edit member settings").await;
    browser.fill("Least connections", "").await;
    browser.fill("TLS to members", "").await;
    browser.fill("CA certificate", &root.cert.pem()).await;
    browser.sees("Server name: is required to verify the members").await;
    browser.fill("Server name", "app.example").await;
    browser.click("CLI, API and Terraform").await;
    browser
        .sees("update web --least-connections --member-tls --member-server-name=app.example --member-ca=FILE")
        .await;
    fixture.confirm("Save").await;
    browser.sees("TLS to members (verified as app.example)").await;
}

async fn route_is_added_and_changed(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("Add route").await;
    browser.fill("Host name", "Shop.example").await;
    browser.fill("Path", "api/").await;
    browser.fill("a", "").await;
    browser.fill("b", "").await;
    browser.fill("Target port", "9000").await;
    browser.sees("The most specific host name wins").await;
    browser.click("Member settings").await;
    // The route starts with the settings of its port, so this turns TLS off.
    browser.fill("TLS to members", "").await;
    browser.fill("HTTP/2 (gRPC)", "").await;
    browser.click("Health check").await;
    browser.fill("HTTP path", "/ready").await;
    browser.fill("Host header", "api.example").await;
    browser.fill("Check over TLS", "").await;
    scroll_to(browser, "dialog[open] details").await;
    browser.click("CLI, API and Terraform").await;
    browser.sees("add-route web shop.example/api --member=a --member=b --target-port=9000 --member-http2 --no-member-tls").await;
    // Debian 12 has no HAProxy for it.
    browser.fill("HTTP/2 (gRPC)", "").await;
    fixture.confirm("Add route").await;
    scroll_to(browser, ".route-name").await;
    browser.sees("HTTPS 9000 api.example/ready every 10 s").await;
    let has_members = "return document.querySelectorAll('.member-states .route-name').length === 2";
    browser.wait_until("the route in the table of members", has_members).await;

    fixture.click_in_row("shop.example/api", "Edit").await;
    browser.fill("b", "").await;
    browser.fill("Member labels", "app=api").await;
    browser.click("CLI, API and Terraform").await;
    browser.sees("update-route web shop.example/api --member-label=app=api").await;
    browser.sees("remove-member web b --route=shop.example/api").await;
    fixture.confirm("Save").await;
    browser.sees("a, app=api").await;
    fixture.click_in_row("a", "Drain").await;
    fixture.confirm("Drain").await;
    let port = frontends(fixture).await[2].take();
    let target = &port["http"]["routes"][0]["target"];
    assert!(port["target"]["members"].to_string().contains("nics/b"), "{port}");
    assert!(target["members"][0].is_null() && target["tls"].is_null() && target["http2"].is_null(), "{port}");
}

/// Waits for an element and brings it into view, for the screenshots.
async fn scroll_to(browser: &Browser, selector: &str) {
    let script = format!("document.querySelector('{selector}').scrollIntoView(); return true");
    browser.wait_until(selector, &script).await;
}

async fn route_is_removed_in_french(fixture: &Fixture, axe: &str) {
    let browser = &fixture.browser;
    browser.click("alice · Account and settings").await;
    browser.click("Français").await;
    browser.is_dark_phone(true).await;
    fixture.go("/t/acme/w/w/load-balancers/web").await;
    scroll_to(browser, ".route-name").await;
    browser.sees("Moins de connexions").await;
    check_open_page(browser, axe, "a load balancer with a route", true).await;
    browser.click("Ajouter une route").await;
    browser.fill("Chemin", "/api/*").await;
    browser.sees("le chemin d’une route ne peut contenir").await;
    browser.click("Annuler").await;
    fixture.click_in_row("shop.example/api", "Retirer").await;
    fixture.confirm("Retirer").await;
    browser.sees("Aucune route pour le moment").await;
    fixture.click_in_row("HTTP 8000", "Retirer").await;
    fixture.confirm("Retirer").await;
}

async fn balancer_is_deleted_in_french(fixture: &Fixture, axe: &str) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/load-balancers").await;
    browser.sees("Le port 80 n’a aucun membre opérationnel").await;
    browser.click("Créer un répartiteur").await;
    browser.click("Ajouter un port").await;
    browser.sees("Les membres voient l’adresse du client").await;
    browser.click("Annuler").await;
    browser.click("web").await;
    browser.sees("Nom DNS").await;
    browser.click("Rendre public").await;
    browser.sees("autoriser les clients externes").await;
    fixture.confirm("Rendre public").await;
    browser.sees("L’IP publique est injoignable").await;
    fixture.go("/t/acme/w/w/load-balancers").await;
    browser.sees("sans hôte de secours").await;
    check_open_page(browser, axe, "the load balancers", true).await;
    browser.click("web").await;
    browser.sees("Aucun hôte de secours").await;
    check_open_page(browser, axe, "a load balancer in French", false).await;
    browser.run("scrollTo(0, document.body.scrollHeight)", json!([])).await.expect("it scrolls");
    browser.sees("toutes les 10 s").await;
    browser.click("Supprimer").await;
    browser.sees("interface réseau web-lb").await;
    browser.sees("IP publique web-lb").await;
    browser.fill("Cette action", "web").await;
    browser.click("Supprimer").await;
    browser.sees("Aucun répartiteur de charge").await;
    fixture.wait_until_deleted(&in_workspace(Kind::Nic, "web-lb")).await;
    fixture.wait_until_deleted(&in_workspace(Kind::PublicIp, "web-lb")).await;
}
