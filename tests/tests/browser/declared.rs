//! Tests the list and the detail page that the web console derives from a kind's declaration. No guest boots.
//!
//! Every kind so far has pages of its own, so the test replaces those of NAT gateways in the running web console.

use rempart_api::workflow::{Launch, Mode, Workflow};
use rempart_api::{Kind, Urn};
use rempart_tests::{Lab, instance};
use serde_json::json;

use super::Fixture;
use super::chromium::{Browser, run_web_script};
use super::enforced::in_workspace;

/// Puts a kind's derived pages first in the route table. The bundler renames that table, so it is recognised by its first route.
const DERIVE_PAGES: &str = "const [kind, path] = arguments;
    const files = performance.getEntriesByType('resource').filter(({ name }) => name.endsWith('.js'));
    return Promise.all(files.map(({ name }) => import(name))).then(async (modules) => {
        const routes = modules.flatMap(Object.values).find((one) => Array.isArray(one) && one[0]?.[0] === '/t/:tenant');
        const { list, detail } = await modules.find((one) => one.loadDeclaredPages).loadDeclaredPages(kind);
        routes.unshift([path, async () => list], [`${path}/:name`, async () => detail]);
    })";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn derived_pages_list_show_and_delete_a_resource() {
    run_web_script(&[]);
    let fixture = Fixture { lab: Lab::open(1).await, browser: Browser::open("en").await, replica: 1 };
    let browser = &fixture.browser;
    create_gateway(&fixture).await;
    let arguments = json!(["internet-nat-gateway-instance", "/t/:tenant/w/:workspace/nat-gateways"]);
    browser.run(DERIVE_PAGES, arguments).await.expect("the derived pages");

    browser.click("NAT gateways").await;
    browser.sees("Create from YAML").await;
    browser.sees("203.0.113.").await;
    browser.click("out").await;
    let has_facts = "const facts = document.querySelector('.facts');
        return Boolean(facts?.textContent.includes('Address203.0.113.') && facts.querySelector('a[href$=\"/networks/default\"]'))";
    browser.wait_until("the declared columns as facts", has_facts).await;

    // The kind owns parts, so its deletion also releases the public IP.
    browser.click("Delete").await;
    browser.fill("This cannot be undone", "out").await;
    browser.click("Delete").await;
    browser.sees("No resources of this type yet.").await;
    fixture.wait_until_deleted(&in_workspace(Kind::PublicIp, "out-nat")).await;
    quota_refusal_is_shown_in_french(&fixture).await;
}

async fn quota_refusal_is_shown_in_french(fixture: &Fixture) {
    let browser = &fixture.browser;
    let tenant = json!({ "spec": { "owners": ["alice"], "quota": { "publicIps": 0 } } });
    fixture.lab.operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a quota");
    browser.click("alice · Account and settings").await;
    browser.click("Français").await;
    fixture.go(&format!("/document?new&ref={}", in_workspace(Kind::PublicIp, "extra"))).await;
    let write = "const editor = document.querySelector('textarea');
        if (!editor) return false;
        editor.value = 'metadata: {kind: public-ip, name: extra}\\nspec: {version: IPv4}';
        return editor.dispatchEvent(new Event('input', { bubbles: true }))";
    browser.wait_until("the editor", write).await;
    browser.click("Créer").await;
    browser.sees("a droit à 0 IP publiques").await;
}

/// Creates the NAT gateway `out` with its form, which also loads the chunk that has the derived pages.
async fn create_gateway(fixture: &Fixture) {
    let browser = &fixture.browser;
    // The launch creates the default network.
    let launch = json!({ "image": "tiny", "sizeGB": 1, "stopped": true });
    let launch: Launch = serde_json::from_value(launch).expect("a request");
    let launch = Workflow::Launch(launch.into());
    fixture.lab.alice.workflow(&instance("web"), &launch, &Mode::Run).await.expect("an instance");
    fixture.create_address_pool().await;
    browser.go(&fixture.sign_in_link("alice").await).await;
    browser
        .wait_until(
            "the workspace in the menu",
            "return Boolean(document.querySelector('a[href$=\"/w/w/nat-gateways\"]'))",
        )
        .await;
    browser.click("NAT gateways").await;
    browser.click("Create NAT gateway").await;
    browser.fill("Name", "out").await;
    fixture.confirm("Create").await;
    browser.sees("Show routes").await;
}
