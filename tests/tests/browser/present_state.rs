//! Tests that pages show what is so: connectivity, activity, budgets, costs, shutdowns, hosts and memberships.

use rempart_api::workflow::{Delete, Launch, Mode, Workflow};
use rempart_api::{Kind, Urn};
use rempart_tests::{Lab, instance, lab_host};
use serde_json::{Value, json};

use super::Fixture;
use super::chromium::{Browser, run_web_script};

impl Fixture {
    pub(super) async fn open_in_english() -> Fixture {
        run_web_script(&[]);
        let fixture = Fixture { lab: Lab::open(1).await, browser: Browser::open("en").await, replica: 1 };
        fixture.create_address_pool().await;
        fixture.sign_in("alice", "Workspaces").await;
        fixture
    }

    async fn sign_in(&self, subject: &str, first_page: &str) {
        self.browser.go(&self.sign_in_link(subject).await).await;
        self.browser.sees(first_page).await;
    }

    pub(super) async fn launch(&self, name: &str, request: Value) {
        let launch: Launch = serde_json::from_value(request).expect("a request");
        let launch = Workflow::Launch(launch.into());
        self.lab.alice.workflow(&instance(name), &launch, &Mode::Run).await.expect("an instance");
    }

    pub(super) async fn set_tenant(&self, spec: Value) {
        let tenant = Urn::global(Kind::Tenant, "acme");
        self.lab.operator.put(&tenant, &json!({ "spec": spec })).await.expect("a change of the tenant");
    }

    pub(super) async fn set_prices(&self) {
        let prices = ["volume", "instance"].map(|item| json!({ "item": item, "monthly": "1000.25" }));
        let list = json!({ "spec": { "validFrom": "2020-01-01", "currency": "EUR", "prices": prices } });
        self.lab.operator.put(&Urn::global(Kind::PriceList, "all"), &list).await.expect("prices");
    }

    pub(super) async fn does_not_show(&self, text: &str) {
        let script = format!("return !document.body.innerText.includes({})", json!(text));
        self.browser.wait_until(&format!("no {text:?}"), &script).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_show_the_present_state() {
    let mut fixture = Fixture::open_in_english().await;
    truncated_key_is_refused(&fixture).await;
    private_source_is_not_the_internet(&fixture).await;
    activity_names_changes_and_hides_secrets(&fixture).await;
    budget_warns_in_the_form_and_on_the_overview(&fixture).await;
    dialogs_announce_the_forced_power_off(&fixture).await;
    finished_failover_asks_for_nothing(&mut fixture).await;
    page_follows_the_membership(&fixture).await;
}

async fn truncated_key_is_refused(fixture: &Fixture) {
    fixture.go("/t/acme/w/w/new-instance").await;
    fixture.browser.fill("Name", "locked").await;
    fixture.browser.fill("SSH keys", "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEYwoPhjPYv0GMhy").await;
    fixture.browser.click("Create").await;
    fixture.browser.sees("is damaged or incomplete").await;
}

async fn private_source_is_not_the_internet(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture
        .launch(
            "web",
            json!({ "image": "tiny", "sizeGB": 1, "stopped": true, "network": { "publicIp": true } }),
        )
        .await;
    let rule = |port: u16, peer: &str| json!({ "direction": "ingress", "protocol": "tcp", "ports": { "from": port }, "sourceRef": [peer] });
    let rules = [rule(80, "198.51.100.0/24"), rule(5432, "192.168.0.0/16")];
    fixture.create(Kind::SecurityGroup, "w", "default", json!({ "spec": { "rules": rules } })).await;
    fixture.go("/t/acme/w/w/instances/web").await;
    browser.sees("tcp 80 (listed addresses only)").await;
    browser
        .wait_until(
            "no private rule",
            "return !document.querySelector('.connect').innerText.includes('5432')",
        )
        .await;

    fixture.go("/t/acme/w/w/networks").await;
    for (source, destination, expected) in [
        (" 198.51.100.7 ", "web", "web has the public IP"),
        ("198.51.100.0/24", "web", "is not an IPv4 or IPv6 address"),
        ("2001:db8::1", "2001:db8::7", "2001:db8::7 is not a public IP of this workspace"),
        ("web", "9.9.9.9", "sends from"),
    ] {
        browser.fill("Source", source).await;
        browser.fill("Destination", destination).await;
        browser.click("Check").await;
        browser.sees(expected).await;
    }
}

async fn activity_names_changes_and_hides_secrets(fixture: &Fixture) {
    let (browser, alice) = (&fixture.browser, &fixture.lab.alice);
    let mut web = json!(alice.get(&instance("web")).await.expect("it is there"));
    web["spec"]["userData"] = json!("password: canary");
    web["labels"] = json!({ "tier": "front" });
    alice.put(&instance("web"), &web).await.expect("a change");
    for (owners, vcpus) in [(json!(["alice"]), 8), (json!(["alice", "carol"]), 16)] {
        fixture.set_tenant(json!({ "owners": owners, "quota": { "vCPU": vcpus } })).await;
    }
    fixture.go("/t/acme/activity?actor=ALI").await;
    for text in
        ["User data: changed; the values are not recorded", "labels.tier: set to front", "from 127.0.0.1"]
    {
        browser.sees(text).await;
    }
    fixture.does_not_show("canary").await;
    fixture.does_not_show("operator changed").await;

    fixture.sign_in("operator", "Status").await;
    fixture.go("/region/tenants/acme").await;
    browser
        .wait_until(
            "the link to its entries",
            "document.querySelector('main a[href*=audit]').click(); return true",
        )
        .await;
    for text in ["Owners: added carol", "from 8 to 16", "alice changed the labels of instance web"] {
        browser.sees(text).await;
    }
    fixture.does_not_show("front").await;
    fixture.sign_in("alice", "Workspaces").await;
}

async fn budget_warns_in_the_form_and_on_the_overview(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.set_prices().await;
    let budget = json!({ "spec": { "amount": 5000, "currency": "EUR" } });
    fixture.lab.alice.put(&Urn::in_tenant(Kind::Budget, "acme", "all"), &budget).await.expect("a budget");
    fixture.go("/t/acme/w/w/volumes").await;
    browser.click("Create volume").await;
    browser.fill("Name", "large").await;
    browser.fill("Size", "10").await;
    browser.click("Create").await;
    browser.sees("which is above the 5000.00 EUR of budget all").await;
    fixture.confirm("Continue anyway").await;
    fixture.go("/t/acme").await;
    browser.sees("is above the budget of 5000.00 EUR").await;

    fixture.go("/t/acme/costs").await;
    let downloads_agree = "return (async () => {
        const shown = Number(document.querySelector('.meter b').innerText.replace(/[^\\d.]/g, ''));
        const link = [...document.querySelectorAll('a[download]')].find((one) => one.text === 'JSON').href;
        const total = async () => (await (await fetch(link)).json()).items.reduce((sum, line) => sum + Number(line.amount ?? 0), 0);
        const [first, second] = [await total(), await total()];
        return (first === second && Math.abs(first - shown) < 0.006) || [shown, first, second];
    })()";
    browser.wait_until("the download to have the total on the page", downloads_agree).await;
}

async fn dialogs_announce_the_forced_power_off(fixture: &Fixture) {
    let web = instance("web");
    fixture.lab.wait_until_active(&web).await;
    fixture.lab.alice.act(&web, "start").await.expect("accepted");
    fixture
        .status(&web, "to run", |status| status["powerState"] == "on" && status["state"] == "active")
        .await;
    fixture.go("/t/acme/w/w/instances/web").await;
    for action in ["Stop", "Restart", "Resize", "Rebuild"] {
        fixture.browser.click(action).await;
        fixture.browser.sees("is powered off if it is still running after 30 seconds").await;
        fixture.confirm("Cancel").await;
    }
}

async fn finished_failover_asks_for_nothing(fixture: &mut Fixture) {
    let deletion = Workflow::Delete(Delete::default());
    fixture.lab.alice.workflow(&instance("web"), &deletion, &Mode::Run).await.expect("accepted");
    fixture.wait_until_deleted(&rempart_tests::volume("web-boot")).await;
    fixture.lab.cut_host_power();
    fixture.lab.wait_for_host("to be unreachable", |status| status["reachable"] == false).await;
    fixture.sign_in("operator", "Status").await;
    fixture.go("/region/hosts/h1").await;
    fixture.browser.sees("operator action required").await;
    fixture.lab.operator.act(&lab_host(), "fence").await.expect("accepted");
    fixture.browser.sees("The failover has finished").await;
    fixture.browser.sees("its resources have left it").await;
    fixture.does_not_show("action required").await;
}

async fn page_follows_the_membership(fixture: &Fixture) {
    fixture.sign_in("dave", "not a member").await;
    fixture.set_tenant(json!({ "owners": ["alice", "dave"] })).await;
    fixture.go("/welcome").await;
    fixture.browser.sees("Workspaces").await;
    fixture.go("/t/acme/w/w/volumes").await;
    fixture.browser.sees("large").await;
    fixture.set_tenant(json!({ "owners": ["alice"] })).await;
    fixture.does_not_show("large").await;
}
