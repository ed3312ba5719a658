//! Onboarding, logins of the CLI, sessions and a tenant's invitations, all through the web console.

use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use super::super::accessibility::check_open_page;
use super::{CLOSED, Fixture, TENANT, run_web_script};

impl Fixture {
    async fn go(&self, path: &str) {
        self.browser.go(&format!("{}{path}", self.origin)).await;
    }

    async fn sign_in_link(&self, subject: &str) -> String {
        self.cluster.client(2, subject).expect("a client").sign_in_link().await.expect("a link").url
    }

    async fn paste_link(&self, link: &str) {
        self.browser.fill("Sign-in link", link).await;
        self.browser.click("Sign in").await;
    }

    async fn audit(&self, page: &str) {
        let axe = format!("{}/axe.min.js", run_web_script(&["library", "axe-core"]));
        check_open_page(&self.browser, &std::fs::read_to_string(axe).expect("axe-core"), page, false).await;
    }

    /// Submits the open invitation form, and returns the link.
    async fn invite(&self) -> String {
        self.browser.click("Invite").await;
        self.browser.sees("Send this link only to").await;
        self.audit("the invitation link").await;
        let link = self
            .browser
            .run("return document.querySelector('body > dialog code').textContent", json!([]))
            .await;
        self.browser.click("I have copied it").await;
        serde_json::from_value(link.expect("a link")).expect("text")
    }

    async fn create_account(&self) {
        self.browser.fill("Name of the passkey", "Laptop").await;
        self.browser.click("Create a passkey").await;
        self.browser.click("I have saved them").await;
        self.browser.sees("Workspaces").await;
    }

    /// Presses the button in the first table row that contains `text`, and confirms its dialog.
    async fn act_on_row(&self, text: &str, confirm: &str) {
        let script = format!(
            "[...document.querySelectorAll('tr')].find((row) => row.textContent.includes('{text}')).querySelector('button').click();
            return true"
        );
        self.browser.wait_until(text, &script).await;
        self.browser.click(confirm).await;
        self.browser.wait_until("the dialog to close", CLOSED).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_onboarded_owner_signs_in_the_cli_and_invites_colleagues() {
    let fixture = Fixture::start().await;
    fixture.browser.add_authenticator().await;
    an_operator_onboards_an_owner(&fixture).await;
    a_login_is_approved_and_ended(&fixture).await;
    colleagues_join_with_existing_and_new_accounts(&fixture).await;
    a_failed_sign_out_is_reported(&fixture).await;
}

async fn an_operator_onboards_an_owner(fixture: &Fixture) {
    let browser = &fixture.browser;
    browser.go(&fixture.sign_in_link("operator").await).await;
    browser.click("Users").await;
    browser.click("Invite a user").await;
    browser.fill("User name", "carol").await;
    browser.fill("Full name", "Carol Dupont").await;
    browser.fill("Name of the tenant", "acme").await;
    browser.fill("Instances", "5").await;
    let link = fixture.invite().await;
    let tenant = fixture.operator.get(&Urn::global(Kind::Tenant, "acme")).await.expect("a tenant");
    assert_eq!(tenant.spec["quota"]["instances"], 5);

    browser.click("Tenants").await;
    browser.click("Create tenant").await;
    browser.fill("Name", "second").await;
    browser.fill("Owners", "carol").await;
    browser.sees("Did you mean the account Carol Dupont (user:carol)?").await;
    browser.click("Use user:carol").await;
    browser.click("Create").await;
    browser.wait_until("the dialog to close", CLOSED).await;
    browser.sees("second\tuser:carol").await;

    fixture.sign_out().await;
    fixture.paste_link(&link).await;
    browser.sees("Welcome, Carol Dupont").await;
    // The page survives a reload, although its address has no secret.
    fixture.go("/invitation").await;
    fixture.audit("the invitation").await;
    fixture.create_account().await;
}

async fn a_login_is_approved_and_ended(fixture: &Fixture) {
    let (browser, cli) = (&fixture.browser, &fixture.operator);
    fixture.sign_out().await;
    let login = cli.begin_login("<b>workstation").await.expect("a login");
    assert!(cli.poll_login(&login).await.expect("it is pending").token.is_none());
    browser.go(&login.url).await;
    browser.click("Sign in with a passkey").await;
    browser.sees("<b>workstation").await;
    browser.sees(&login.code).await;
    fixture.audit("the login").await;
    browser.click("Approve").await;
    browser.sees("The login is approved").await;
    assert!(cli.poll_login(&login).await.expect("it is approved").token.is_some());
    browser.click("See your sessions").await;
    browser.sees("this session").await;
    fixture.audit("the account").await;
    fixture.act_on_row("workstation", "End session").await;
    browser.wait_until("the session to end", "return !document.body.innerText.includes('workstation')").await;

    let login = cli.begin_login("stranger").await.expect("a login");
    cli.poll_login(&login).await.expect("it is pending");
    fixture.go("/login?code=wrong").await;
    browser.sees("No login is waiting").await;
    browser.fill("Code", &login.code.to_lowercase()).await;
    browser.click("Continue").await;
    browser.click("Deny").await;
    browser.sees("The login is denied").await;
    assert_eq!(cli.poll_login(&login).await.err().and_then(|error| error.status()), Some(403));
}

async fn colleagues_join_with_existing_and_new_accounts(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/members").await;
    let invite = async |name: &str| {
        browser.click("Invite a member").await;
        browser.fill("Name", name).await;
        browser.fill("Role", "Administrator").await;
        fixture.invite().await
    };
    let (bob, dave, eve) = (invite("Bob Martin").await, invite("Dave Roy").await, invite("Eve Petit").await);
    fixture.act_on_row("Eve Petit", "Remove").await;
    browser.go(&eve).await;
    browser.sees("can send a new link").await;

    fixture.sign_out().await;
    browser.go(&bob).await;
    browser.click("I already have an account").await;
    browser.sees("should accept the invitation").await;
    browser.go(&fixture.sign_in_link("bob").await).await;
    browser.click("Join as bob").await;
    browser.click("Activity").await;
    browser.sees("Bob Martin (bob) joined tenant acme").await;

    browser.go(&dave).await;
    browser.sees("Welcome, Dave Roy").await;
    fixture.create_account().await;
    browser.click("Members").await;
    browser.sees("Bob Martin\tbob\tAdministrator").await;
    browser
        .wait_until(
            "his name in the header",
            "return document.querySelector('.who').textContent === 'Dave Roy'",
        )
        .await;
}

async fn a_failed_sign_out_is_reported(fixture: &Fixture) {
    let browser = &fixture.browser;
    let fail_once = "const real = fetch; document.querySelector('.menu').open = true;
        window.fetch = async (path, sent) =>
            sent?.method === 'DELETE' ? ((window.fetch = real), new Response('', { status: 503 })) : real(path, sent)";
    browser.run(fail_once, json!([])).await.expect("it runs");
    browser.click("Sign out").await;
    browser.sees("you are still signed in").await;
    browser.click("Sign out").await;
    browser.sees("Sign in with a passkey").await;
    assert_eq!(fixture.fetch("GET", TENANT, Value::Null).await, 401);
}
