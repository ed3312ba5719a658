//! Tests the forms that call the server's workflows, deletion protection and stored SSH keys. The scenarios build on each other.

use rempart_api::protection::{DELETION_PROTECTION, ON};
use rempart_api::workflow::{CreateNetwork, Mode, OWNER_ANNOTATION, Workflow};
use rempart_api::{Kind, Urn};
use rempart_tests::{WAIT_TIMEOUT, instance, until_some, volume};
use serde_json::json;

use super::Fixture;
use super::enforced::{in_workspace, spec};
use super::forms::CLOSED;

pub(super) const PUBLIC_KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKoH+xoNlFR6umQQ4K1zJSIpsTDV66YI8Lx17/hDwVXB alice@laptop";
/// The output of `ssh-keygen -l` for [`PUBLIC_KEY`].
const FINGERPRINT: &str = "SHA256:NSLx0O1sbqUz6vLwIGTdm/dLxS2xYw1QmBWS8KaT7l8";

impl Fixture {
    /// Submits the form for a new instance so that no guest boots. `yaml` is added to the request.
    pub(super) async fn launch_stopped(&self, name: &str, yaml: &str) {
        self.browser.click("YAML").await;
        self.edit("network:", &format!("stopped: true\n{yaml}\nnetwork:")).await;
        self.browser.click("Create").await;
        let arrived = format!("return location.pathname.endsWith('/instances/{name}')");
        self.browser.wait_until("the instance's page", &arrived).await;
    }

    /// Confirms the open dialog, and waits for it to close.
    pub(super) async fn confirm(&self, button: &str) {
        self.browser.click(button).await;
        self.browser.wait_until("the dialog to close", CLOSED).await;
    }

    async fn assert_kept(&self, urn: &Urn) {
        let view = self.lab.alice.get(urn).await.unwrap_or_else(|error| panic!("{urn}: {error}"));
        assert!(view.metadata.deleted_at.is_none(), "{urn}");
    }
}

pub(super) async fn ssh_key_is_stored(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("SSH keys").await;
    browser.click("Add SSH key").await;
    browser.fill("Name", "laptop").await;
    browser.fill("Public key", PUBLIC_KEY).await;
    fixture.confirm("Add SSH key").await;
    browser.sees(FINGERPRINT).await;
}

/// Starts on the page of the protected instance `db`, and leaves only its public IP protected.
pub(super) async fn protection_is_shown_and_switched(fixture: &Fixture) {
    let browser = &fixture.browser;
    let is_blocked = "const one = [...document.querySelectorAll('main button')].find((one) => one.textContent === 'Delete');
        return one.ariaDisabled === 'true' && one.parentElement.textContent.includes('Deletion protection is enabled')";
    browser.wait_until("deletion to be blocked", is_blocked).await;
    browser.click("Unprotect").await;
    browser.sees("Disable deletion protection for db?").await;
    fixture.confirm("Unprotect").await;
    browser.sees("disabled").await;
    browser.click("Volumes").await;
    browser.sees("protected").await;
    browser.click("Unprotect").await;
    browser.sees("Disable deletion protection for db-boot?").await;
    fixture.confirm("Unprotect").await;
    for (urn, expected) in
        [(instance("db"), false), (volume("db-boot"), false), (in_workspace(Kind::PublicIp, "db"), true)]
    {
        let view = json!(fixture.lab.alice.get(&urn).await.expect("it exists"));
        assert_eq!(view["extensions"][DELETION_PROTECTION] == ON, expected, "{urn}");
    }
}

pub(super) async fn deleting_an_ssh_key_leaves_instances_alone(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("SSH keys").await;
    browser.sees(FINGERPRINT).await;
    browser.click("Delete").await;
    browser.sees("Existing instances keep the key.").await;
    fixture.confirm("Delete").await;
    browser.sees("No SSH keys yet.").await;
    assert_eq!(spec(fixture, &instance("db")).await["sshKeys"], json!([PUBLIC_KEY]));
}

/// Starts on the page of `db`, which has the separately created volumes `data` and `logs`.
pub(super) async fn deletion_follows_the_confirmed_plan(fixture: &Fixture) {
    let browser = &fixture.browser;
    let shows = async |part: &str, effect: &str| {
        let script = format!(
            "return [...document.querySelectorAll('dialog li')].some((one) => one.textContent === '{part}{effect}')"
        );
        browser.wait_until(&format!("{part}: {effect}"), &script).await;
    };
    browser.click("Delete").await;
    shows("volume db-boot", "Will be deleted").await;
    shows("volume data", "Kept: created separately").await;
    shows("public IP db", "Kept: deletion protection is enabled").await;
    for part in ["network interface db", "volume db-boot", "volume logs", "volume data"] {
        browser.fill(part, "").await;
    }
    shows("volume data", "Will be deleted").await;
    shows("network interface db", "Kept: at your request").await;

    let protected =
        json!({ "extensions": { DELETION_PROTECTION: ON }, "spec": spec(fixture, &volume("data")).await });
    fixture.create(Kind::BlockStorage, "w", "data", protected).await;
    browser.fill("This cannot be undone", "db").await;
    browser.click("Delete").await;
    browser.sees("the affected resources have changed").await;
    fixture.assert_kept(&instance("db")).await;
    shows("volume data", "Kept: deletion protection is enabled").await;
    fixture.confirm("Delete").await;
    for urn in [instance("db"), volume("logs")] {
        fixture.wait_until_deleted(&urn).await;
    }
    for urn in
        [volume("db-boot"), volume("data"), in_workspace(Kind::Nic, "db"), in_workspace(Kind::PublicIp, "db")]
    {
        fixture.assert_kept(&urn).await;
    }
}

pub(super) async fn instance_is_launched_from_a_kept_volume(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/new-instance").await;
    browser.fill("Name", "db").await;
    browser.fill("Boot from", "Existing volume").await;
    browser.fill("Existing volume", "db-boot").await;
    browser.fill("Network", "No network").await;
    fixture.launch_stopped("db", "dataVolumes: [{name: data}]").await;
    let created = spec(fixture, &instance("db")).await;
    assert!(created["bootVolume"].to_string().contains("db-boot"), "{created}");
}

/// Starts on the page of `db`, which has no NIC.
pub(super) async fn nic_and_public_ip_are_rewired(fixture: &Fixture) {
    let (browser, nic) = (&fixture.browser, in_workspace(Kind::Nic, "db"));
    browser.click("Attach interface").await;
    browser.fill("Existing interface", "db").await;
    fixture.confirm("Attach").await;
    assert!(spec(fixture, &instance("db")).await["primaryNicRef"].to_string().contains("nics/db"));

    browser.click("Public IPs").await;
    browser.sees("Create public IP").await;
    browser.click("Detach").await;
    browser.sees("The address remains reserved for you.").await;
    browser.click("Detach").await;
    browser.sees("no longer reachable").await;
    fixture.confirm("Continue anyway").await;
    assert!(spec(fixture, &nic).await["publicIpRefs"][0].is_null());
    browser.click("Attach").await;
    browser.fill("Instance", "db").await;
    fixture.confirm("Attach").await;
    assert!(spec(fixture, &nic).await["publicIpRefs"].to_string().contains("public-ips/db"));
}

pub(super) async fn instance_is_resized_rebuilt_and_deleted(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/instances/db").await;
    browser.click("Resize").await;
    let choose = "[...document.querySelectorAll('dialog small')].find((one) => one.textContent === 'd2xs').click(); return true";
    browser.wait_until("the size d2xs", choose).await;
    fixture.confirm("Resize").await;
    assert!(spec(fixture, &instance("db")).await["skuRef"].to_string().contains("d2xs"));

    browser.click("Rebuild").await;
    browser.sees("volume db-boot Will be deleted").await;
    browser.fill("This cannot be undone", "db").await;
    fixture.confirm("Rebuild").await;
    let boot = until_some("a new boot volume", WAIT_TIMEOUT, || async {
        let device = spec(fixture, &instance("db")).await["bootVolume"]["deviceRef"]["resource"].take();
        let name = device.as_str().and_then(|path| path.rsplit('/').next());
        name.filter(|name| *name != "db-boot").map(str::to_owned).ok_or_else(|| device.to_string())
    })
    .await;
    fixture.wait_until_deleted(&volume("db-boot")).await;

    fixture.go("/t/acme/w/w/instances").await;
    browser.sees("d2xs").await;
    browser.wait_until("all to be chosen", "document.querySelector('th input').click(); return true").await;
    browser.click("Delete").await;
    browser.sees(&format!("deletes {boot} · keeps data")).await;
    browser.fill("This cannot be undone", "delete").await;
    browser.click("Delete").await;
    fixture.wait_until_deleted(&volume(&boot)).await;
    fixture.assert_kept(&volume("data")).await;
}

pub(super) async fn bulk_delete_keeps_data_and_disowned_volumes(fixture: &Fixture) {
    let browser = &fixture.browser;
    let volumes = [("app-boot", ""), ("app-data", "app")];
    for (name, owner) in volumes {
        let spec = json!({ "sizeGB": 1, "skuRef": "skus/le500" });
        let body = json!({ "annotations": { OWNER_ANNOTATION: owner }, "spec": spec });
        fixture.create(Kind::BlockStorage, "w", name, body).await;
    }
    let devices = json!({
        "bootVolume": { "deviceRef": "block-storages/app-boot" },
        "dataVolumes": [{ "deviceRef": "block-storages/app-data" }],
    });
    fixture.create(Kind::Instance, "w", "app", fixture.lab.instance_body("app", devices)).await;

    fixture.go("/t/acme/w/w/instances").await;
    browser.sees("d2xs").await;
    browser.wait_until("all to be chosen", "document.querySelector('th input').click(); return true").await;
    browser.click("Delete").await;
    browser.sees("keeps app-boot, app-data").await;
    browser.fill("This cannot be undone", "delete").await;
    browser.click("Delete").await;
    fixture.wait_until_deleted(&instance("app")).await;
    for (name, _) in volumes {
        fixture.assert_kept(&volume(name)).await;
    }
}

pub(super) async fn network_deletion_keeps_a_shared_gateway(fixture: &Fixture) {
    let (browser, alice) = (&fixture.browser, &fixture.lab.alice);
    let (network, create) =
        (in_workspace(Kind::Network, "front"), Workflow::CreateNetwork(CreateNetwork::default()));
    alice.workflow(&network, &create, &Mode::Run).await.expect("a network");
    let route = json!({ "destinationCidrBlock": "0.0.0.0/0", "targetRef": "internet-gateways/front" });
    let table = Urn::in_network(Kind::RouteTable, "acme", "w", "default", "via-front");
    alice.put(&table, &json!({ "spec": { "routes": [route] } })).await.expect("a route table");
    fixture.go("/t/acme/w/w/networks").await;
    fixture.click_in_row("front", "Delete").await;
    browser.sees("internet gateway front Kept: used by another resource").await;
    fixture.confirm("Delete").await;
    fixture.wait_until_deleted(&network).await;
    fixture.assert_kept(&in_workspace(Kind::InternetGateway, "front")).await;
}
