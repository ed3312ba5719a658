//! Drives Debian's Chromium over WebDriver, finding elements by their visible text as a user would.
//!
//! The browser can reach only loopback. Screenshots of failures go to `target/web-failures`. With `REMPART_WEB_SCREENSHOTS=1`, that
//! directory also gets a screenshot for each text that a test waits for.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_tests::{Daemon, free_port, try_until_some, until_some};
use serde_json::{Value, json};

/// The default timeout, long enough for a page on a busy machine. Slower steps pass their own.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A script that finds a button or field by its text. It picks the last visible match, because dialogs come last.
///
/// A dialog opens one frame after it is added to the page. Meanwhile the script finds nothing, since the page behind the dialog may
/// have a button with the same text.
const FIND_SCRIPT: &str = "
    const [kind, text] = arguments;
    if (document.querySelector('dialog:not([open], .palette)')) return null;
    const shown = (one) => one.checkVisibility() && !one.closest('[inert]');
    const within = [...document.querySelectorAll('dialog[open]')].at(-1) ?? document;
    const said = (one) => (one.getAttribute('aria-label') ?? one.textContent).trim();
    if (kind === 'button') return [...within.querySelectorAll('button, a, summary, [role=option]')].filter(shown).findLast((one) => said(one) === text);
    const labels = [...within.querySelectorAll('label')].filter(shown);
    const label = labels.findLast((one) => said(one.querySelector('span, b') ?? one) === text) ?? labels.findLast((one) => said(one).startsWith(text));
    return label?.querySelector('input, select, textarea');";

/// Runs `scripts/web` and returns its output.
pub(crate) fn run_web_script(arguments: &[&str]) -> String {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/web");
    let output = Command::new(script).args(arguments).output().expect("scripts/web runs");
    assert!(output.status.success(), "scripts/web: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

pub(crate) struct Browser {
    http: reqwest::Client,
    session: String,
    /// The driver process. Dropping it also stops the browser.
    _driver: Daemon,
    _profile: tempfile::TempDir,
}

impl Browser {
    /// Starts a browser whose preferred language is `language`.
    pub(crate) async fn open(language: &str) -> Browser {
        let profile = tempfile::Builder::new().prefix("rw").tempdir_in("/tmp").expect("a directory");
        let log = profile.path().join("driver.log");
        // Use a PID namespace that dies with this test however it ends; otherwise the browser would outlive its driver.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "unshare", "--pid", "--fork", "--kill-child", "--mount-proc"]);
        // With port 0, the driver takes a free IPv6 port, and exits if the same IPv4 port is in use.
        let port = free_port().expect("a port");
        command.args(["chromedriver", &format!("--port={port}")]).env("HOME", profile.path());
        let driver =
            Daemon::spawn("chromedriver", command, &log).expect("scripts/setup installs chromium-driver");
        until_some("chromedriver", TIMEOUT, || async {
            let output = driver.log();
            if output.contains("started successfully") { Ok(()) } else { Err(output) }
        })
        .await;
        let mut arguments = vec![
            "--headless".to_owned(),
            "--disable-gpu".to_owned(),
            "--disable-quic".to_owned(),
            "--disable-background-networking".to_owned(),
            "--disable-component-update".to_owned(),
            "--disable-sync".to_owned(),
            "--no-first-run".to_owned(),
            "--window-size=1280,900".to_owned(),
            // Only loopback addresses resolve.
            "--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE 127.0.0.1 , EXCLUDE 127.0.0.2 , EXCLUDE localhost".to_owned(),
            format!("--user-data-dir={}", profile.path().join("profile").display()),
        ];
        if rustix::process::geteuid().is_root() {
            arguments.push("--no-sandbox".to_owned());
        }
        let options = json!({ "args": arguments, "prefs": { "intl.accept_languages": language } });
        let capabilities = json!({ "browserName": "chrome", "goog:chromeOptions": options });
        let http = reqwest::Client::builder().no_proxy().build().expect("a client");
        let base = format!("http://127.0.0.1:{port}/session");
        let mut browser = Browser { http, session: base, _driver: driver, _profile: profile };
        let response =
            browser.send_command("", &json!({ "capabilities": { "alwaysMatch": capabilities } })).await;
        let response = response.expect("Chromium starts");
        let id = response["sessionId"].as_str().expect("a session");
        browser.session = format!("{}/{id}", browser.session);
        // One script audits every dialog of a page, which can exceed the driver's default of 30 seconds while guests boot.
        browser.send_command("/timeouts", &json!({ "script": 120_000 })).await.expect("a timeout");
        browser
    }

    async fn send_command(&self, command: &str, body: &Value) -> Result<Value, String> {
        let request = self.http.post(format!("{}{command}", self.session)).body(body.to_string());
        let answer = request.send().await.map_err(|error| error.to_string())?;
        let ok = answer.status().is_success();
        let text = answer.text().await.map_err(|error| error.to_string())?;
        let output: Value = serde_json::from_str(&text).map_err(|error| format!("{error}: {text}"))?;
        if ok { Ok(output["value"].clone()) } else { Err(output["value"]["message"].to_string()) }
    }

    /// Sends a command of Chromium's debugging protocol.
    async fn devtools(&self, command: &str, parameters: Value) -> Result<Value, String> {
        self.send_command("/goog/cdp/execute", &json!({ "cmd": command, "params": parameters })).await
    }

    pub(crate) async fn go(&self, url: &str) {
        self.send_command("/url", &json!({ "url": url })).await.expect("the page loads");
    }

    /// Runs a script and returns its result, awaiting it if it is a promise.
    pub(crate) async fn run(&self, script: &str, arguments: Value) -> Result<Value, String> {
        self.send_command("/execute/sync", &json!({ "script": script, "args": arguments })).await
    }

    /// Waits until the page shows `text`.
    pub(crate) async fn sees(&self, text: &str) {
        self.sees_within(text, TIMEOUT).await;
    }

    pub(crate) async fn sees_within(&self, text: &str, timeout: Duration) {
        // Poll inside the page, five times a second. More frequent polling would take CPU from the guest being waited for.
        let wait_script = "const [text] = arguments;
            const until = Date.now() + 1000;
            return new Promise((done) => {
                const look = () => {
                    const said = document.body.innerText;
                    if (said.includes(text) || Date.now() > until) done(said); else setTimeout(look, 200);
                };
                look();
            })";
        let description = format!("{text:?} on the page");
        let result = try_until_some(&description, timeout, || async {
            let output = self.run(wait_script, json!([text])).await?;
            let output = output.as_str().unwrap_or_default();
            if output.contains(text) { Ok(()) } else { Err(output.to_owned()) }
        });
        if let Err(error) = result.await {
            panic!("{error}\nthe page: {}", self.save_screenshot(text).await.display());
        }
        if std::env::var_os("REMPART_WEB_SCREENSHOTS").is_some() {
            self.save_screenshot(text).await;
        }
    }

    /// Waits until a script returns true.
    pub(crate) async fn wait_until(&self, description: &str, script: &str) {
        let held = try_until_some(description, TIMEOUT, || async {
            let value = self.run(script, json!([])).await?;
            if value == true { Ok(()) } else { Err(value.to_string()) }
        });
        if let Err(error) = held.await {
            panic!("{error}\nthe page: {}", self.save_screenshot(description).await.display());
        }
    }

    async fn find(&self, kind: &str, text: &str) -> Value {
        let description = format!("the {kind} {text:?}");
        let found = try_until_some(&description, TIMEOUT, || async {
            let found = self.run(FIND_SCRIPT, json!([kind, text])).await?;
            if found.is_null() { Err("it is not there".to_owned()) } else { Ok(found) }
        });
        match found.await {
            Ok(found) => found,
            Err(error) => panic!("{error}\nthe page: {}", self.save_screenshot(text).await.display()),
        }
    }

    /// Clicks the button or link with this text, once it is enabled.
    pub(crate) async fn click(&self, text: &str) {
        let description = format!("to click {text:?}");
        let clicked = try_until_some(&description, TIMEOUT, || async {
            let button = self.find("button", text).await;
            let script = "const [one] = arguments;
                if (one.getAttribute('aria-disabled') === 'true') return one.parentElement.textContent;
                one.click(); return null";
            match self.run(script, json!([button])).await? {
                Value::Null => Ok(()),
                why => Err(why.to_string()),
            }
        });
        if let Err(error) = clicked.await {
            panic!("{error}\nthe page: {}", self.save_screenshot(text).await.display());
        }
    }

    /// Fills in the field with this label. In a select list, chooses the option that is `text`, or else starts with it.
    pub(crate) async fn fill(&self, label: &str, text: &str) {
        let field = self.find("field", label).await;
        let script = "const [field, text] = arguments;
            if (field.type === 'radio' || field.type === 'checkbox') return field.click();
            if (field.tagName === 'SELECT') field.value = ([...field.options].find((one) => one.text === text) ?? [...field.options].find((one) => one.text.startsWith(text))).value;
            else Object.getOwnPropertyDescriptor(Object.getPrototypeOf(field), 'value').set.call(field, text);
            field.dispatchEvent(new Event(field.tagName === 'SELECT' ? 'change' : 'input', { bubbles: true }))";
        self.run(script, json!([field, text])).await.expect("it can be filled in");
    }

    /// Selects a local file in the field with this label.
    pub(crate) async fn select_file(&self, label: &str, path: &Path) {
        let field = self.find("field", label).await;
        // WebDriver represents an element as an object whose only value is its id.
        let id = field.as_object().and_then(|field| field.values().next()?.as_str()).expect("an element");
        let keys = json!({ "text": path.canonicalize().expect("the file exists") });
        self.send_command(&format!("/element/{id}/value"), &keys).await.expect("the file is selected");
    }

    /// Selects a PEM file in the dialog's file field at `position`.
    pub(crate) async fn select_pem(&self, position: usize, label: &str, der: &[u8]) {
        let pem = format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der));
        let script = "const [position, text] = arguments;
            const field = document.querySelectorAll('dialog[open] [type=file]')[position];
            const transfer = new DataTransfer();
            transfer.items.add(new File([text], `${position}.pem`));
            field.files = transfer.files;
            field.dispatchEvent(new Event('change', { bubbles: true }))";
        self.run(script, json!([position, pem])).await.expect("the file is selected");
    }

    /// Adds latency to every response and limits the bandwidth. The throttling is never lifted.
    pub(crate) async fn throttle(&self, wait: Duration, bytes_per_second: u32) {
        let (wait, rate) = (wait.as_millis(), bytes_per_second);
        let conditions = json!({ "offline": false, "latency": wait, "downloadThroughput": rate, "uploadThroughput": rate });
        for (command, parameters) in [
            ("Network.enable", json!({})),
            ("Network.clearBrowserCache", json!({})),
            ("Network.emulateNetworkConditions", conditions),
        ] {
            self.devtools(command, parameters).await.expect("the browser slows down");
        }
    }

    /// Limits the bytes per second that the browser sends, or lifts the limit.
    pub(crate) async fn limit_uploads(&self, rate: Option<i32>) {
        let conditions = json!({ "offline": false, "latency": 0, "downloadThroughput": -1, "uploadThroughput": rate.unwrap_or(-1) });
        for (command, parameters) in
            [("Network.enable", json!({})), ("Network.emulateNetworkConditions", conditions)]
        {
            self.devtools(command, parameters).await.expect("the browser takes the limit");
        }
    }

    /// Connects a new virtual authenticator that verifies its user, and returns its id.
    pub(crate) async fn add_authenticator(&self) -> String {
        let options = json!({
            "protocol": "ctap2", "transport": "usb", "hasResidentKey": true, "hasUserVerification": true, "isUserVerified": true,
        });
        let id = self.send_command("/webauthn/authenticator", &options).await.expect("an authenticator");
        id.as_str().expect("an id").to_owned()
    }

    /// Disconnects a virtual authenticator, and returns its only passkey. If it were merely left untouched, its answer that it lacks
    /// a passkey would race with that of the next authenticator.
    pub(crate) async fn remove_authenticator(&self, id: &str) -> Value {
        let id = json!({ "authenticatorId": id });
        let mut found = self.devtools("WebAuthn.getCredentials", id.clone()).await.expect("its passkeys");
        self.devtools("WebAuthn.removeVirtualAuthenticator", id).await.expect("it is removed");
        found["credentials"][0].take()
    }

    /// Connects a virtual authenticator with the passkey of a removed one, and returns its id.
    pub(crate) async fn restore_authenticator(&self, passkey: &Value) -> String {
        let id = self.add_authenticator().await;
        let parameters = json!({ "authenticatorId": id, "credential": passkey });
        self.devtools("WebAuthn.addCredential", parameters).await.expect("the passkey is added");
        id
    }

    /// Emulates a phone with a dark theme, or restores the normal window.
    pub(crate) async fn is_dark_phone(&self, wanted: bool) {
        let phone = json!({ "width": 360, "height": 740, "deviceScaleFactor": 1, "mobile": false });
        let size = if wanted {
            ("Emulation.setDeviceMetricsOverride", phone)
        } else {
            ("Emulation.clearDeviceMetricsOverride", json!({}))
        };
        let colours =
            json!({ "name": "prefers-color-scheme", "value": if wanted { "dark" } else { "light" } });
        for (command, parameters) in [size, ("Emulation.setEmulatedMedia", json!({ "features": [colours] }))]
        {
            self.devtools(command, parameters).await.expect("the browser changes");
        }
    }

    /// Blocks requests that match `patterns`, replacing any earlier patterns.
    pub(crate) async fn block_requests(&self, patterns: &[&str]) {
        for (command, parameters) in
            [("Network.enable", json!({})), ("Network.setBlockedURLs", json!({ "urls": patterns }))]
        {
            self.devtools(command, parameters).await.expect("the browser blocks them");
        }
    }

    /// Injects a script at the start of every page that is opened during `scenario`.
    pub(crate) async fn with_script(&self, script: &str, scenario: impl Future<Output = ()>) {
        let command = async |name: &str, parameters: Value| {
            let name = format!("Page.{name}ScriptToEvaluateOnNewDocument");
            self.devtools(&name, parameters).await.expect("the browser takes a script")
        };
        let added = command("add", json!({ "source": script })).await;
        scenario.await;
        command("remove", added).await;
    }

    /// Types on the keyboard, wherever the focus is.
    pub(crate) async fn types(&self, text: &str) {
        let strokes = text.chars().flat_map(|one| {
            let one = if one == '\n' { '\u{e007}' } else { one };
            [json!({ "type": "keyDown", "value": one }), json!({ "type": "keyUp", "value": one })]
        });
        let strokes: Vec<Value> = strokes.collect();
        let keys = json!({ "actions": [{ "type": "key", "id": "keyboard", "actions": strokes }] });
        self.send_command("/actions", &keys).await.expect("it types");
    }

    /// Inserts text without key events, as dictation and on-screen keyboards do.
    pub(crate) async fn insert_text(&self, text: &str) {
        self.devtools("Input.insertText", json!({ "text": text })).await.expect("the browser takes text");
    }

    /// Saves a screenshot for diagnosing a failure.
    async fn save_screenshot(&self, name: &str) -> PathBuf {
        let name: String = name.chars().map(|one| if one.is_alphanumeric() { one } else { '-' }).collect();
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/web-failures");
        let path = directory.join(format!("{name}.png"));
        let answer = self.http.get(format!("{}/screenshot", self.session)).send().await;
        if let Ok(answer) = answer
            && let Ok(text) = answer.text().await
            && let Ok(output) = serde_json::from_str::<Value>(&text)
            && let Ok(bytes) = STANDARD.decode(output["value"].as_str().unwrap_or_default())
        {
            let saved = std::fs::create_dir_all(&directory).and_then(|()| std::fs::write(&path, bytes));
            saved.expect("a picture");
        }
        path
    }
}
