//! Tests model endpoints in the web console, with a toy model in a real guest: first in English, then in French on a phone.

use std::time::Duration;

use rempart_api::Kind;
use rempart_tests::try_until_some;
use serde_json::{Value, json};

use super::accessibility::check_open_page;
use super::chromium::{Browser, run_web_script};
use crate::models::endpoint::Scenario;

/// The time that an emulated guest may take to boot and load its model, or to answer.
const GUEST_TIMEOUT: Duration = Duration::from_secs(240);

/// A script that replaces the gateway. Its answer has markup and multi-byte characters, and arrives one byte at a time.
const FRAGMENTING_GATEWAY: &str = r#"
    const encode = (text) => new TextEncoder().encode(text);
    const event = { choices: [{ delta: { content: '<img src=x> déjà 🙂' } }] };
    const body = encode(`data: ${JSON.stringify(event)}\n\ndata: [DONE]\n\n`);
    const chunks = [...body].flatMap((byte) => [...encode('1\r\n'), byte, 13, 10]);
    const response = [...encode('HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n'), ...chunks];
    const Real = WebSocket;
    window.WebSocket = class {
        constructor() {
            window.WebSocket = Real;
            setTimeout(() => this.onopen());
        }
        async send() {
            for (const byte of response) {
                this.onmessage({ data: Uint8Array.of(byte).buffer });
                await null;
            }
        }
        close() {}
    };"#;

struct Fixture {
    browser: Browser,
    scenario: Scenario,
    axe: String,
}

impl Fixture {
    async fn go(&self, path: &str) {
        self.browser.go(&format!("{}{path}", self.scenario.fixture.cluster.layout.url(1))).await;
    }

    async fn audit(&self, description: &str) {
        check_open_page(&self.browser, &self.axe, description, true).await;
    }

    async fn spec(&self, name: &str) -> Value {
        let lab = &self.scenario.fixture;
        lab.alice.get(&lab.in_workspace(Kind::ModelEndpoint, name)).await.expect("the endpoint").spec
    }

    /// Returns the API key that the page shows.
    async fn shown_key(&self) -> String {
        let key = self.browser.run("return document.querySelector('.new-key code').textContent", json!([]));
        key.await.expect("a key").as_str().expect("a text").to_owned()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn web_console_serves_a_model_and_chats_with_it() {
    run_web_script(&[]);
    let axe = format!("{}/axe.min.js", run_web_script(&["library", "axe-core"]));
    let axe = std::fs::read_to_string(axe).expect("axe-core");
    let Some(scenario) = Scenario::open(1).await else { return };
    let fixture = Fixture { browser: Browser::open("en").await, scenario, axe };
    let link = fixture.scenario.fixture.alice.sign_in_link().await.expect("a link");
    fixture.go(&format!("/sign-in#{}", link.url.split_once('#').expect("a fragment").1)).await;
    fixture.browser.click("Model endpoints").await;
    fixture.browser.click("chat").await;

    pasted_key_opens_the_chat(&fixture).await;
    tokens_of_the_chat_are_counted(&fixture).await;
    answer_is_plain_text_however_it_is_split(&fixture).await;
    refused_message_is_explained_and_kept(&fixture).await;
    revoked_key_is_replaced_with_one_click(&fixture).await;
    added_key_is_shown_once(&fixture).await;
    parts_lead_to_their_endpoint(&fixture).await;
    settings_change_only_what_was_edited(&fixture).await;
    certificate_makes_the_endpoint_public(&fixture).await;
    domains_are_added_and_leave_with_the_public_address(&fixture).await;
    endpoint_is_deleted(&fixture).await;
    fixture.scenario.fixture.log_progress("the first endpoint is deleted");
    new_endpoint_answers_with_its_first_key(&fixture).await;
}

async fn pasted_key_opens_the_chat(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.sees("rempart endpoint connect chat").await;
    fixture.audit("an endpoint without a known key").await;
    browser.fill("API key", "sk-wrong").await;
    browser.click("Use this key").await;
    browser.sees("not one of the endpoint’s API keys").await;
    browser.fill("API key", &fixture.scenario.key).await;
    browser.click("Use this key").await;

    browser.fill("Message", "Hello").await;
    browser.click("Send").await;
    browser.click("Stop").await;
    browser.sees("Stopped").await;
    browser.click("New conversation").await;

    browser.click("Chat options").await;
    browser.fill("Maximum answer length", "3").await;
    browser.fill("Message", "Hello").await;
    browser.click("Send").await;
    browser.sees_within("in the answer", GUEST_TIMEOUT).await;
    fixture.audit("a conversation").await;
}

async fn tokens_of_the_chat_are_counted(fixture: &Fixture) {
    let script = "const counts = document.querySelectorAll('.api-keys td[data-title$=tokens]');
        return [...counts].filter((cell) => parseInt(cell.textContent) > 0).length";
    let counted = try_until_some("the prompt and completion tokens of the key", GUEST_TIMEOUT, || async {
        let columns = fixture.browser.run(script, json!([])).await?;
        if columns == 2 { Ok(()) } else { Err(format!("{columns} columns have a count")) }
    });
    counted.await.unwrap_or_else(|error| panic!("{error}"));
    fixture.browser.sees("start again from zero when the instance is replaced").await;
}

async fn answer_is_plain_text_however_it_is_split(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.run(FRAGMENTING_GATEWAY, json!([])).await.expect("a mock");
    browser.fill("Message", "Again").await;
    browser.click("Send").await;
    browser.sees("<img src=x> déjà 🙂").await;
    browser.click("New conversation").await;
}

/// Sends a message that exceeds both the model's context and the size of one WebSocket message.
async fn refused_message_is_explained_and_kept(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.fill("Message", &"word ".repeat(14_000)).await;
    browser.click("Send").await;
    browser.sees_within("does not fit the model’s context", GUEST_TIMEOUT).await;
    let is_kept = "return document.querySelector('.composer textarea').value.length === 70000";
    browser.wait_until("the message to be editable again", is_kept).await;
}

async fn revoked_key_is_replaced_with_one_click(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("Revoke").await;
    browser.sees("Revoke API key default?").await;
    browser.click("Revoke").await;
    browser.sees("has no API keys").await;
    browser.click("Create a key for the chat").await;
    browser.sees("API key: web-console-").await;
    browser.click("Chat options").await;
    browser.fill("Maximum answer length", "3").await;
    browser.fill("Message", "Hello").await;
    browser.click("Send").await;
    browser.sees_within("in the answer", GUEST_TIMEOUT).await;
}

async fn added_key_is_shown_once(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("Add API key").await;
    browser.fill("Name", "my-app").await;
    browser.click("Create").await;
    browser.sees("Save the API key “my-app”").await;
    let key = fixture.shown_key().await;
    assert_eq!(key.len(), "sk-".len() + 64, "{key}");
    browser.click("I have saved it").await;
    let script = "return JSON.stringify([localStorage, sessionStorage, document.body.innerText])";
    let kept = browser.run(script, json!([])).await.expect("the page's data").to_string();
    assert!(!kept.contains(&key), "{kept}");
}

async fn parts_lead_to_their_endpoint(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("endpoint-chat").await;
    browser.sees("A model endpoint manages this instance").await;
    browser.sees("Allowed traffic").await;
    let actions = "return document.querySelectorAll('main [aria-haspopup=dialog]').length";
    assert_eq!(browser.run(actions, json!([])).await, Ok(json!(0)));
    fixture.audit("the instance of an endpoint").await;
    browser.click("Volumes").await;
    browser.click("Managed by endpoint chat").await;
}

async fn settings_change_only_what_was_edited(fixture: &Fixture) {
    let browser = &fixture.browser;
    let mut expected = fixture.spec("chat").await;
    browser.click("Settings").await;
    browser.fill("Parallel requests", "65").await;
    browser.sees("Parallel requests: ").await;
    browser.fill("Parallel requests", "").await;
    browser.fill("Requests a minute per key", "77").await;
    browser.sees("Will be changed").await;
    browser.click("Save").await;
    browser.wait_until("the dialog to close", "return !document.querySelector('dialog[open]')").await;
    expected["requestsPerMinute"] = json!(77);
    assert_eq!(fixture.spec("chat").await, expected);
}

async fn certificate_makes_the_endpoint_public(fixture: &Fixture) {
    let browser = &fixture.browser;
    let certified = rcgen::generate_simple_self_signed(["chat.example".to_owned()]).expect("a certificate");
    browser.click("Edit").await;
    browser.fill("Public address", "").await;
    browser.sees("One per line, without wildcards").await;
    browser.fill("Type of certificate", "Uploaded").await;
    browser.sees("PEM file without a passphrase").await;
    browser.select_pem(0, "CERTIFICATE", certified.cert.der()).await;
    browser.select_pem(1, "PRIVATE KEY", &certified.signing_key.serialize_der()).await;
    browser.sees("Will be changed").await;
    browser.click("CLI, API and Terraform").await;
    browser.click("curl").await;
    browser.sees(r#""privateKey":"PRIVATE-KEY""#).await;
    browser.click("Save").await;
    browser.sees("https://chat.example/v1").await;
    browser.sees("Point chat.example to").await;
}

/// The cluster has no certificate authority, so the order fails.
async fn domains_are_added_and_leave_with_the_public_address(fixture: &Fixture) {
    let browser = &fixture.browser;
    let is_closed = "return !document.querySelector('dialog[open]')";
    browser.click("Edit").await;
    browser.fill("Type of certificate", "Automatic").await;
    browser.fill("Domains", "*.example.eu").await;
    browser.sees("Domains: must not be a wildcard").await;
    browser.fill("Domains", "ai.example.eu").await;
    browser.sees("serves its uploaded certificate until the automatic one is issued").await;
    browser.click("Save").await;
    browser.sees("https://ai.example.eu/v1").await;
    browser.sees_within("The order of certificate endpoint-chat has failed", GUEST_TIMEOUT).await;
    browser.sees("ai.example.eu. IN A ").await;
    fixture.audit("an endpoint whose order has failed").await;
    browser.click("Retry order").await;
    browser.sees("Correct the cause first").await;
    browser.click("Retry order").await;
    browser.click("Continue anyway").await;
    browser.wait_until("the dialog to close", is_closed).await;
    assert_eq!(fixture.spec("chat").await["domains"], json!(["ai.example.eu"]));

    browser.click("Certificates").await;
    browser.sees("Endpoint chat").await;
    browser.click("endpoint-chat").await;
    browser.sees("The model endpoint chat manages this resource").await;
    let actions = "return document.querySelectorAll('main [aria-haspopup=dialog]').length";
    assert_eq!(browser.run(actions, json!([])).await, Ok(json!(0)));
    browser.click("Endpoint chat").await;

    browser.click("Edit").await;
    browser.fill("Public address", "").await;
    browser.sees("the endpoint will serve plain HTTP").await;
    browser.click("Save").await;
    browser.wait_until("the dialog to close", is_closed).await;
    let spec = fixture.spec("chat").await;
    assert!(spec["domains"].is_null() && spec["certificate"].is_null(), "{spec}");
}

async fn endpoint_is_deleted(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("Delete").await;
    browser.fill("This cannot be undone", "chat").await;
    browser.click("Delete").await;
    browser.sees_within("No model endpoints yet", GUEST_TIMEOUT).await;
    fixture.audit("the empty list").await;
}

async fn new_endpoint_answers_with_its_first_key(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.click("alice · Account and settings").await;
    browser.click("Français").await;
    browser.is_dark_phone(true).await;
    browser.click("Créer un endpoint").await;
    browser.sees("licence mit").await;
    browser.fill("Nom", "aide").await;
    browser.sees("endpoint d’inférence aide").await;
    browser.click("Créer").await;
    browser.sees("Enregistrez la clé d’API").await;
    browser.sees_within("Le système démarre.", GUEST_TIMEOUT).await;
    browser.sees_within("\nactif\n", GUEST_TIMEOUT).await;
    browser.click("Options de la conversation").await;
    browser.fill("Longueur maximale", "3").await;
    browser.fill("Message", "Bonjour").await;
    browser.click("Envoyer").await;
    browser.sees_within("en sortie", GUEST_TIMEOUT).await;
    fixture.audit("a new endpoint on a phone").await;
}
