//! End-to-end tests of the web console, with a real browser, three controllers and a real guest.
//!
//! The scenarios run in sequence on one lab and one browser: sign-in by link, an instance's whole lifecycle, a leader failure, a
//! session that expires during a form, and concurrent edits. Accessibility checks of every page follow.

use std::time::Instant;

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::{Lab, WAIT_TIMEOUT, instance, until_some, volume};
use serde_json::{Value, json};

mod accessibility;
mod backups;
mod balancers;
mod cd;
mod certificates;
pub(crate) mod chromium;
mod connection;
mod connectivity;
mod declared;
mod dialogs;
mod documents;
mod endpoints;
mod enforced;
mod first_instance;
mod forms;
mod long_list;
mod migration;
mod passkeys;
mod permissions;
mod present_state;
mod routing;
mod side_effects;
mod small_forms;
mod workflows;

use chromium::{Browser, run_web_script};

/// A script that returns whether the graphical console shows anything.
const SCREEN_IS_LIT: &str = "const screen = document.querySelector('.viewport canvas');
    if (!screen?.width) return 'no picture';
    const { data } = screen.getContext('2d').getImageData(0, 0, screen.width, screen.height);
    return data.some((value, at) => at % 4 < 3 && value > 100)";

struct Fixture {
    lab: Lab,
    browser: Browser,
    /// The controller that the browser uses, which is a follower.
    replica: usize,
}

impl Fixture {
    /// Starts three controllers and a French browser, and also returns the leader.
    async fn open_at_follower() -> (Fixture, usize) {
        run_web_script(&[]);
        let lab = Lab::open(3).await;
        let operators: Vec<Client> =
            (1..=3).map(|id| lab.cluster.client(id, "operator").expect("a client")).collect();
        let leader = lab.cluster.leader(&operators).await;
        let replica = (1..=3).find(|id| *id != leader).expect("there are three");
        (Fixture { lab, browser: Browser::open("fr").await, replica }, leader)
    }

    fn url(&self, path: &str) -> String {
        format!("{}{path}", self.lab.cluster.layout.url(self.replica))
    }

    fn client(&self, subject: &str) -> Client {
        self.lab.cluster.client(self.replica, subject).expect("a client")
    }

    /// Returns a sign-in link like the one that `rempart web` prints.
    async fn sign_in_link(&self, subject: &str) -> String {
        // A revocation also covers tokens issued within the same second, so retry.
        let link = until_some("a link", WAIT_TIMEOUT, || async {
            self.client(subject).sign_in_link().await.map_err(|error| error.to_string())
        })
        .await;
        // The public URL may differ, so use this controller's.
        let token = link.url.split_once('#').expect("a fragment").1;
        self.url(&format!("/sign-in#{token}"))
    }

    async fn go(&self, path: &str) {
        self.browser.go(&self.url(path)).await;
    }

    async fn wait_until_deleted(&self, urn: &Urn) {
        let alice = self.client("alice");
        until_some(&format!("{urn} to be deleted"), WAIT_TIMEOUT, || async {
            match alice.get(urn).await {
                Err(error) if error.status() == Some(404) => Ok(()),
                other => Err(format!("{:?}", other.map(|view| view.status))),
            }
        })
        .await;
    }

    async fn status(&self, urn: &Urn, description: &str, condition: impl Fn(&Value) -> bool) {
        let client = self.client("alice");
        until_some(&format!("{urn} {description}"), WAIT_TIMEOUT, || async {
            let view = client.get(urn).await.map_err(|error| error.to_string())?;
            let status = view.status.unwrap_or_default();
            if condition(&status) { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_signs_in_and_reaches_a_new_guest() {
    let (fixture, _) = Fixture::open_at_follower().await;
    sign_in_link_is_single_use(&fixture).await;
    initial_download_is_small(&fixture).await;
    api_errors_are_translated(&fixture).await;
    instance_is_created_and_serial_console_works(&fixture).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_web_console_works_end_to_end() {
    let axe = format!("{}/axe.min.js", run_web_script(&["library", "axe-core"]));
    let axe = std::fs::read_to_string(axe).expect("axe-core");
    let start = Instant::now();
    let log_step = |name: &str| eprintln!("{:>6.1} s  {name}", start.elapsed().as_secs_f64());
    let (mut fixture, leader) = Fixture::open_at_follower().await;
    log_step("open");
    sign_in_link_is_single_use(&fixture).await;
    log_step("signed in");
    let bytes = initial_download_is_small(&fixture).await;
    api_errors_are_translated(&fixture).await;
    long_list::typing_stays_responsive(&fixture).await;
    log_step("a long list");
    instance_is_created_and_serial_console_works(&fixture).await;
    side_effects::guest_receives_only_typed_input(&fixture).await;
    graphical_console_shows_the_guest(&fixture).await;
    log_step("connected to the guest");
    fixture.lab.cluster.kill(leader);
    a_volume_is_attached(&fixture).await;
    log_step("attached, without the leader");
    fixture.lab.cluster.start_controller(leader).expect("it starts");
    a_volume_is_backed_up(&fixture).await;
    log_step("backed up");
    guest_sees_the_displayed_disk_serial(&fixture).await;
    markup_in_names_is_escaped(&fixture).await;
    expired_session_keeps_form_input(&fixture).await;
    log_step("signed in again");
    backups::instance_is_restored_into_another_workspace(&fixture).await;
    backups::schedule_has_local_time_and_retention(&fixture).await;
    log_step("restored");
    concurrent_changes_are_shown(&fixture).await;
    log_step("two people");
    fixture.browser.go(&fixture.sign_in_link("operator").await).await;
    fixture.browser.sees("Status").await;
    forms::operator_sets_prices_and_quota(&fixture).await;
    accessibility::axe_reports_no_violations(&fixture, &axe, accessibility::OPERATOR_PAGES).await;
    fixture.go("/region/hosts/h1").await;
    fixture
        .browser
        .wait_until("the host's load", "return Boolean(document.querySelector('.chart .line'))")
        .await;
    permissions::buttons_show_missing_permissions(&fixture).await;
    log_step("rights");
    accessibility::axe_reports_no_violations(&fixture, &axe, accessibility::TENANT_PAGES).await;
    accessibility::mobile_french_has_no_violations(&fixture, &axe).await;
    log_step("accessible");
    instance_is_deleted_with_its_resources(&fixture).await;
    log_step("deleted");
    forms::refused_instance_leaves_no_resources(&fixture).await;
    // Alice's first token was revoked.
    fixture.lab.alice = fixture.client("alice");
    forms::resize_counts_once_towards_quota(&fixture).await;
    forms::bulk_delete_honours_filter_and_confirmation(&fixture).await;
    forms::users_with_similar_names_keep_their_roles(&fixture).await;
    forms::upload_does_not_reuse_an_existing_volume(&fixture).await;
    log_step("forms");
    documents::form_and_yaml_stay_in_sync(&fixture).await;
    documents::instance_is_created_from_yaml(&fixture).await;
    log_step("documents");
    side_effects::selected_workspace_is_remembered(&fixture).await;
    side_effects::user_data_cannot_replace_the_password(&fixture).await;
    side_effects::workspace_deletion_is_all_or_nothing(&fixture).await;
    side_effects::rules_and_traces_show_open_ports(&fixture).await;
    log_step("no surprises");
    connection::network_errors_are_shown(&fixture).await;
    connection::slow_connection_is_usable(&fixture, bytes).await;
    log_step("slow");
}

async fn sign_in_link_is_single_use(fixture: &Fixture) {
    let (browser, link) = (&fixture.browser, fixture.sign_in_link("alice").await);
    fixture.go("/t/acme").await;
    browser.sees("Se connecter").await;
    browser.sees("Les clés d’accès ne sont pas disponibles").await;
    // Back from an identity provider, too late.
    fixture.go("/session/callback?code=a&state=b").await;
    browser.sees("Plus de 15 minutes").await;
    browser.go(&link).await;
    // The overview of the one tenant, in the browser's language.
    browser.sees("Espaces de travail").await;
    let address = browser.run("return location.href", json!([])).await.expect("an address");
    assert_eq!(address, fixture.url("/t/acme"), "nothing of the link is left");
    let cookie = browser.run("return document.cookie", json!([])).await.expect("cookies");
    assert_eq!(cookie, "", "no script can read the session");
    browser.go(&link).await;
    browser.sees("a déjà été utilisé").await;
    browser.click("Continuer en tant que alice").await;
    browser.sees("Espaces de travail").await;
}

/// Measures the bytes fetched before a page is usable, which users wait for on slow connections.
async fn initial_download_is_small(fixture: &Fixture) -> usize {
    fixture.go("/t/acme/w/w/instances").await;
    fixture.browser.sees("Créer une instance").await;
    let measure = "
        const [page] = performance.getEntriesByType('navigation');
        const files = performance.getEntriesByType('resource').filter((one) => one.name.includes('/assets/'));
        const named = (path) => document.head.querySelector(`[href='${path}'], [src='${path}']`);
        const late = files.map((one) => new URL(one.name).pathname).filter((path) => !named(path));
        const bytes = files.reduce((sum, one) => sum + one.encodedBodySize, page.encodedBodySize);
        return { bytes, requests: files.length + 1, late }";
    let measured = fixture.browser.run(measure, json!([])).await.expect("figures");
    eprintln!("         the first page: {measured}");
    assert!(measured["bytes"].as_u64().is_some_and(|bytes| (10_000..50_000).contains(&bytes)), "{measured}");
    assert_eq!(measured["late"], json!([]), "the HTML names all that the page needs");
    serde_json::from_value(measured["bytes"].clone()).expect("a number")
}

async fn api_errors_are_translated(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/backups").await;
    browser.click("Créer une sauvegarde").await;
    browser.fill("Volume", "absent").await;
    // A later release may word the refusal differently, so the translation must come from its id.
    let reword = "const send = window.fetch;
        window.fetch = async (...request) => {
            const response = await send(...request);
            if (response.ok || request[1].method !== 'PUT') return response;
            Object.assign(window, { fetch: send, reworded: true });
            return new Response((await response.text()).replace('does not exist', 'is nowhere to be found'), response);
        };
        return true";
    browser.wait_until("the rewording is set up", reword).await;
    browser.click("Sauvegarder").await;
    browser.wait_until("the reworded refusal", "return window.reworded === true").await;
    browser.sees("olume absent n’existe pas").await;
}

async fn instance_is_created_and_serial_console_works(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/instances").await;
    browser.click("Créer une instance").await;
    browser.fill("Nom", "web-1").await;
    browser.fill("Réseau", "Aucun réseau").await;
    browser.click("Créer").await;
    browser.sees("allumée").await;
    // The same page, in the other language.
    browser.click("alice · Compte et paramètres").await;
    browser.click("English").await;
    browser.click("Serial console").await;
    // The guest is still booting, and competes with the browser for CPU.
    browser.sees_within("tiny# ", WAIT_TIMEOUT * 2).await;
    browser.types("echo from-the-page-$((40+2))\n").await;
    browser.sees("from-the-page-42").await;
}

/// Checks that the guest's screen shows the firmware's output.
async fn graphical_console_shows_the_guest(fixture: &Fixture) {
    fixture.go("/t/acme/w/w/instances/web-1/screen").await;
    fixture.browser.wait_until("the guest's screen", SCREEN_IS_LIT).await;
}

async fn a_volume_is_attached(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/volumes").await;
    browser.click("Create volume").await;
    browser.fill("Name", "data").await;
    browser.fill("Size (GB)", "1").await;
    browser.fill("Attached to", "web-1").await;
    browser.click("Create").await;
    fixture.status(&volume("data"), "to be attached", |status| status["attachedTo"].is_object()).await;
    browser.wait_until("the instance to be shown next to the volume", "return [...document.querySelectorAll('tr')].some((row) => row.textContent.includes('data') && row.textContent.includes('web-1') && !row.textContent.includes('boot'))").await;
    fixture.go("/t/acme/w/w/instances/web-1").await;
    browser.sees("data").await;
    browser.sees("alice attached volume data to instance web-1").await;
    browser.click("Edit labels").await;
    browser.fill("Labels", " env = prod \n\nteam=web").await;
    fixture.confirm("Save").await;
    browser.sees("env=prod").await;
    browser.sees("alice changed the labels of instance web-1").await;
    browser
        .wait_until("four graphs", "return document.querySelectorAll('.chart:has(.line)').length === 4")
        .await;
}

async fn a_volume_is_backed_up(fixture: &Fixture) {
    let (browser, backup_dir) = (&fixture.browser, fixture.lab.cluster.layout.dir.join("backups"));
    std::fs::create_dir_all(&backup_dir).expect("a directory");
    let target = json!({ "spec": { "place": backup_dir, "sameDisk": true } });
    fixture
        .client("operator")
        .put(&Urn::global(Kind::BackupTarget, "main"), &target)
        .await
        .expect("a target");
    fixture.go("/t/acme/w/w/volumes").await;
    browser.click("Back up").await;
    browser.sees("Backup of web-1-boot").await;
    browser.click("Back up").await;
    browser.sees("Creating backup ").await;
    // The time appears once the whole backup has been read back.
    let since = "return [...document.querySelectorAll('tr')].some((row) => row.querySelector('time'))";
    browser.wait_until("when a volume was backed up", since).await;
}

async fn guest_sees_the_displayed_disk_serial(fixture: &Fixture) {
    let browser = &fixture.browser;
    let status =
        fixture.client("alice").get(&volume("data")).await.expect("a volume").status.expect("a status");
    let serial = status["serial"].as_str().expect("a serial");
    fixture.go("/t/acme/w/w/instances/web-1").await;
    browser.sees(&format!("/dev/disk/by-id/virtio-{serial}")).await;
    browser.click("Serial console").await;
    browser.sees("no-keys-43").await;
    browser.types("echo serial=$(cat /sys/block/vd*/serial | grep -c ").await;
    browser.types(&format!("{serial})\n")).await;
    browser.sees("serial=1").await;
}

/// Checks that text containing markup is displayed literally.
async fn markup_in_names_is_escaped(fixture: &Fixture) {
    let hostile = "<img src=x onerror=\"document.title='taken'\">";
    let body = json!({ "labels": { "owner": hostile }, "spec": {} });
    let urn = Urn::in_tenant(Kind::Workspace, "acme", "w");
    fixture.client("alice").put(&urn, &body).await.expect("a label");
    fixture.go("/document?ref=seca.workspace/v1/tenants/acme/workspaces/w").await;
    let script = "return document.querySelector('textarea')?.value.includes('onerror') && !document.querySelector('img') && document.title !== 'taken'";
    fixture.browser.wait_until("the label as text", script).await;
}

async fn expired_session_keeps_form_input(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme").await;
    browser.click("Create workspace").await;
    browser.fill("Name", "late").await;
    let revocation = Urn::global(Kind::TokenRevocation, "alice-left");
    let body = json!({ "spec": { "subject": "alice" } });
    fixture.client("operator").put(&revocation, &body).await.expect("it is called back");
    browser.click("Create").await;
    browser.sees("Sign in again").await;
    let link = fixture.sign_in_link("alice").await;
    browser.fill("Sign-in link", &link).await;
    browser.click("Sign in").await;
    // The form resumes where it left off.
    browser.wait_until("the new workspace", "return location.pathname === '/t/acme/w/late/instances'").await;
}

async fn concurrent_changes_are_shown(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/document?ref=seca.compute/v1/tenants/acme/workspaces/w/instances/web-1").await;
    browser.wait_until("the document", "return Boolean(document.querySelector('textarea')?.value)").await;
    browser.fill("Manifest", "").await;
    browser.fill("Manifest", "labels: {}\nspec:\n  zone: 7\n").await;
    browser.click("Save").await;
    browser.sees("Line 3").await;
    let alice = fixture.client("alice");
    let view = alice.get(&instance("web-1")).await.expect("it is there");
    let concurrent = json!({ "labels": { "tier": "theirs" }, "spec": view.spec });
    alice.put(&instance("web-1"), &concurrent).await.expect("a label");
    let mine = json!({ "labels": { "tier": "mine" }, "spec": view.spec }).to_string();
    browser.fill("Manifest", &mine).await;
    browser.click("Save").await;
    browser.sees("This resource has changed since you opened it").await;
    browser.sees("labels").await;
    browser.sees("theirs").await;
    browser.click("Overwrite with my version").await;
    until_some("the label", WAIT_TIMEOUT, || async {
        let view = alice.get(&instance("web-1")).await.map_err(|error| error.to_string())?;
        let tier = view.labels.and_then(|labels| labels.get("tier").map(ToString::to_string));
        if tier.as_deref() == Some("mine") { Ok(()) } else { Err(format!("{tier:?}")) }
    })
    .await;
}

async fn instance_is_deleted_with_its_resources(fixture: &Fixture) {
    let browser = &fixture.browser;
    let (alice, snapshot) = (fixture.client("alice"), Urn::in_workspace(Kind::Snapshot, "acme", "w", "held"));
    alice.put(&snapshot, &json!({ "spec": { "instanceRef": "instances/web-1" } })).await.expect("a snapshot");
    connection::snapshot_copy_shows_its_blocker(fixture, &snapshot).await;
    fixture.go("/t/acme/w/w/instances/web-1").await;
    browser.click("Delete").await;
    browser.sees("has snapshots").await;
    browser.click("Cancel").await;
    alice.delete(&snapshot).await.expect("it is deleted");
    fixture.wait_until_deleted(&snapshot).await;
    browser.click("Delete").await;
    browser.fill("volume data", "").await;
    browser.fill("This cannot be undone", "web-1").await;
    browser.click("Delete").await;
    browser.sees("No instances yet.").await;
    for urn in [instance("web-1"), volume("web-1-boot"), volume("data")] {
        fixture.wait_until_deleted(&urn).await;
    }
}
