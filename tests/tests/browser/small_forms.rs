//! Tests forms with the input that people really give, and their messages in both languages.

use rempart_api::{Kind, Urn};
use serde_json::json;

use super::Fixture;
use super::chromium::Browser;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forms_take_untidy_input_and_explain_their_results() {
    let mut fixture = Fixture::open_in_english().await;
    taken_name_asks_for_another(&fixture).await;
    rules_are_trimmed_and_never_repeated(&fixture).await;
    subnet_size_is_shown_and_another_is_added(&fixture).await;
    windows_gets_a_larger_size_and_a_total(&fixture).await;
    bulk_deletion_names_the_addresses(&fixture).await;
    fixture.browser = Browser::open("fr").await;
    french_messages_have_french_numbers(&fixture).await;
}

async fn taken_name_asks_for_another(fixture: &Fixture) {
    fixture.go("/t/acme").await;
    fixture.browser.click("Create workspace").await;
    fixture.browser.fill("Name", "w").await;
    fixture.browser.click("Create").await;
    fixture.browser.sees("w already exists. Choose a different name.").await;
}

async fn rules_are_trimmed_and_never_repeated(fixture: &Fixture) {
    let browser = &fixture.browser;
    let ping = json!({ "direction": "ingress", "protocol": "icmp" });
    let group =
        fixture.create(Kind::SecurityGroup, "w", "web", json!({ "spec": { "rules": [ping, ping] } })).await;
    fixture.go("/t/acme/w/w/groups").await;
    browser.click("Add rule").await;
    browser.fill("Source or destination", " 192.0.2.0/24 , 198.51.100.7 ").await;
    fixture.confirm("Add rule").await;
    browser.sees("192.0.2.0/24, 198.51.100.7/32").await;
    browser.click("Add rule").await;
    browser.fill("Source or destination", "198.51.100.7 192.0.2.0/24").await;
    let is_refused =
        "return document.querySelector('dialog[open]').textContent.includes('already has this rule')";
    browser.wait_until("a repeated rule to be refused", is_refused).await;
    fixture.confirm("Cancel").await;
    browser
        .wait_until("a rule to delete", "document.querySelector('td li button').click(); return true")
        .await;
    fixture.confirm("Delete").await;
    let rules = fixture.lab.alice.get(&group).await.expect("it is there").spec["rules"].take();
    assert_eq!((&rules[0], rules.as_array().map(Vec::len)), (&ping, Some(2)));
}

async fn subnet_size_is_shown_and_another_is_added(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/networks").await;
    browser.click("Create network").await;
    browser.fill("Name", "small").await;
    browser.fill("IPv4", "10.9.0.0/24 ").await;
    browser.sees("Its first subnet gets 14 addresses").await;
    fixture.confirm("Create").await;
    fixture.go("/t/acme/w/w/networks/small").await;
    browser.click("Add subnet").await;
    browser.fill("Name", "more").await;
    browser.sees("a free one with 62 addresses").await;
    fixture.confirm("Create").await;
    browser.sees("10.9.0.64/26").await;
}

async fn windows_gets_a_larger_size_and_a_total(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.set_prices().await;
    fixture.go("/t/acme/w/w/new-instance").await;
    browser.fill("Storage class", "Automatic").await;
    browser
        .wait_until(
            "a total",
            "return /per month/.test(document.querySelector('.launch [role=status] b').innerText)",
        )
        .await;
    browser.click("Advanced options").await;
    browser.fill("Hardware", "Windows").await;
    let size = "return /^[2-9] vCPU · [4-9] GB/.test(document.querySelector('[name=size]:checked').parentElement.innerText)";
    browser.wait_until("a size for Windows", size).await;
    fixture.go("/t/acme/images").await;
    browser.click("Upload image").await;
    browser.fill("Firmware", "BIOS").await;
    browser
        .wait_until(
            "the firmware in the command",
            "return document.querySelector('dialog[open]').textContent.includes('--boot=bios')",
        )
        .await;
}

async fn bulk_deletion_names_the_addresses(fixture: &Fixture) {
    let (browser, name) = (&fixture.browser, "a-very-long-name-".repeat(3) + "web");
    fixture
        .launch(
            &name,
            json!({ "image": "tiny", "sizeGB": 1, "stopped": true, "network": { "publicIp": true } }),
        )
        .await;
    fixture.go("/t/acme/w/w/instances").await;
    browser.is_dark_phone(true).await;
    browser
        .wait_until("a row to select", "document.querySelector('tbody [type=checkbox]').click(); return true")
        .await;
    browser.click("Delete").await;
    browser.sees(&format!("releases the public IP {name}")).await;
    let fits = "const list = document.querySelector('.results'); return list.scrollWidth <= list.clientWidth";
    browser.wait_until("whole rows", fits).await;
}

async fn french_messages_have_french_numbers(fixture: &Fixture) {
    let browser = &fixture.browser;
    let budget = json!({ "spec": { "amount": 1000, "currency": "EUR" } });
    fixture.lab.alice.put(&Urn::in_tenant(Kind::Budget, "acme", "all"), &budget).await.expect("a budget");
    fixture.set_tenant(json!({ "owners": ["alice", "carol"], "quota": { "publicIps": 1 } })).await;
    browser.is_dark_phone(true).await;
    browser.go(&fixture.sign_in_link("alice").await).await;
    browser.sees("1\u{202f}000,00\u{a0}€").await;
    fixture.go("/t/acme/activity").await;
    browser.sees("ajout de carol").await;
    fixture.go("/t/acme/w/w/networks").await;
    browser.sees("Vérifier une autre connexion").await;
    fixture.go("/t/acme/w/w/networks/small").await;
    browser.sees("Ajouter un sous-réseau").await;
}
