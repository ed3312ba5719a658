//! Tests that forms show prices, write exactly the data that they display, and leave unrelated resources alone.

use rempart_api::{Kind, Urn};
use rempart_tests::volume;
use serde_json::json;

use super::Fixture;

pub(super) const CLOSED: &str = "return !document.querySelector('dialog[open]')";
pub(super) const REFUSED: &str = "return Boolean(document.querySelector('form [role=alert]'))";

impl Fixture {
    /// Clicks a button in the row of a table that has this name.
    pub(super) async fn click_in_row(&self, name: &str, button: &str) {
        let script = format!(
            "const row = [...document.querySelectorAll('tr')].find((row) => row.cells[0].textContent === '{name}');
            const button = [...row.querySelectorAll('button')].find((one) => one.textContent === '{button}');
            if (button.getAttribute('aria-disabled') === 'true') return button.parentElement.textContent;
            button.click(); return true"
        );
        self.browser.wait_until(&format!("{button} of {name}"), &script).await;
    }
}

/// Later scenarios rely on these prices and this quota.
pub(super) async fn operator_sets_prices_and_quota(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/region/catalogue").await;
    for (sku, amount, expected) in
        [("seca.d2xs", "4,5", "€4.50 per month"), ("seca.le500", "0.045", "€0.045 per GB per month")]
    {
        fixture.click_in_row(sku, "Set price").await;
        browser.fill("Price per", amount).await;
        browser.click("Save").await;
        browser.sees(expected).await;
        browser.wait_until("the form to close", CLOSED).await;
    }
    fixture.go("/region/tenants").await;
    fixture.click_in_row("acme", "Quota").await;
    browser.fill("Memory", "2").await;
    let (operator, acme) = (fixture.client("operator"), Urn::global(Kind::Tenant, "acme"));
    let concurrent = json!({ "spec": { "owners": ["alice"], "quota": { "volumes": 50 } } });
    operator.put(&acme, &concurrent).await.expect("another operator's quota");
    browser.click("Save").await;
    browser.wait_until("the form to close", CLOSED).await;
    let view = operator.get(&acme).await.expect("it is there");
    assert_eq!(view.spec["quota"], json!({ "ramGB": 2, "volumes": 50 }));
}

pub(super) async fn refused_instance_leaves_no_resources(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/new-instance").await;
    browser.fill("Name", "refused").await;
    browser.fill("Network", "No network").await;
    browser.click("Advanced options").await;
    browser.fill("Disk size", "20").await;
    browser.sees("€5.40 per month").await;
    // This storage class has no price, so there is no total.
    browser.fill("Storage class", "seca.le5k").await;
    browser.wait_until("no sum", "return !document.querySelector('form [role=status]')").await;

    browser.fill("User data", "echo ${HOME} | chpasswd").await;
    browser.click("CLI, API and Terraform").await;
    browser.sees("--volume-sku=seca.le5k --no-network --user-data").await;
    browser.click("curl").await;
    browser.sees("/instances/refused/launch").await;
    browser.sees(r#""userData":"echo ${HOME} | chpasswd""#).await;

    browser.fill("SSH keys", &"secret".repeat(1000)).await;
    browser.click("Create").await;
    browser.wait_until("a refusal", REFUSED).await;
    fixture.wait_until_deleted(&volume("refused-boot")).await;
    let keys = fixture.client("alice").list_all(&Urn::in_tenant(Kind::SshKey, "acme", ""), None).await;
    assert_eq!(keys.expect("a list").len(), 0, "a refused key is not stored");
}

pub(super) async fn resize_counts_once_towards_quota(fixture: &Fixture) {
    let browser = &fixture.browser;
    let off = fixture.lab.create("off", json!({})).await;
    fixture.lab.wait_until_active(&off).await;
    fixture.go("/t/acme/w/w/instances/off").await;
    browser.click("Resize").await;
    browser.sees("Remaining quota: 2 GB of memory.").await;
}

pub(super) async fn bulk_delete_honours_filter_and_confirmation(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/instances").await;
    browser.sees("d2xs").await;
    // The instance arrives through an event, which proves that the list is being watched.
    fixture.lab.create("other", json!({})).await;
    browser.sees("other").await;
    for (text, expected) in [("tier=none", "No results."), ("", "other")] {
        let search = "const field = document.querySelector('main [type=search]');
            field.value = arguments[0];
            field.dispatchEvent(new Event('input'))";
        browser.run(search, json!([text])).await.expect("a search");
        browser.sees(expected).await;
    }
    browser.wait_until("all to be chosen", "document.querySelector('th input').click(); return true").await;
    browser.click("Delete").await;
    browser.sees("All data on them will be lost.").await;
    browser.sees("keeps other").await;
    browser.fill("Also delete their other volumes", "").await;
    browser.click("CLI, API and Terraform").await;
    for (form, expected) in
        [("curl", "/instances/other/delete"), ("Terraform", "-target=rempart_block_storage.other")]
    {
        browser.click(form).await;
        browser.sees(expected).await;
    }
    browser.fill("This cannot be undone", "delete").await;
    browser.click("Delete").await;
    // The report stays visible after the rows are gone.
    browser.sees("No instances yet.").await;
    browser.click("Close").await;
}

pub(super) async fn users_with_similar_names_keep_their_roles(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/members").await;
    browser.sees("Only the owners have access").await;
    for subject in ["jean.luc", "jean-luc"] {
        browser.click("Assign role").await;
        browser.fill("User ID", subject).await;
        browser.click("Assign role").await;
        browser.wait_until("the form to close", CLOSED).await;
        browser.sees(subject).await;
    }
    browser.sees("jean.luc").await;
}

pub(super) async fn upload_does_not_reuse_an_existing_volume(fixture: &Fixture) {
    let (browser, alice) = (&fixture.browser, fixture.client("alice"));
    // In the first workspace, which uploads pass through.
    let own = Urn::in_workspace(Kind::BlockStorage, "acme", "late", "disk-upload");
    alice
        .put(&own, &json!({ "spec": { "sizeGB": 1, "skuRef": "skus/seca.le500" } }))
        .await
        .expect("a volume");
    fixture.go("/t/acme/images").await;
    browser.click("Upload image").await;
    let choose = "const [field, chosen] = [document.querySelector('[type=file]'), new DataTransfer()];
        chosen.items.add(new File([new Uint8Array(4096)], 'disk.raw'));
        field.files = chosen.files;
        return field.dispatchEvent(new Event('change'))";
    browser.wait_until("a file to be chosen", choose).await;
    browser.click("Upload image").await;
    browser.wait_until("the form to close", CLOSED).await;
    alice.get(&Urn::in_tenant(Kind::Image, "acme", "disk")).await.expect("an image");
    assert!(alice.get(&own).await.expect("it is still there").metadata.deleted_at.is_none());
}
