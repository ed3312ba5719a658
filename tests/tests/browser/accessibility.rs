//! Checks that axe-core finds no violations on any page or in its dialogs, and that each dialog starts afresh.

use serde_json::json;

use super::Fixture;
use super::chromium::Browser;

pub(super) const TENANT_PAGES: &[&str] = &[
    "/t/acme",
    "/t/acme/w/w/instances",
    "/t/acme/w/w/instances/web-1",
    "/t/acme/w/w/instances/web-1/terminal",
    "/t/acme/w/w/instances/web-1/screen",
    "/t/acme/w/w/new-instance",
    "/t/acme/w/w/volumes",
    "/t/acme/w/w/snapshots",
    "/t/acme/w/w/backups",
    "/t/acme/w/w/s3-accounts",
    "/t/acme/w/w/networks",
    "/t/acme/w/w/networks/default",
    "/t/acme/w/w/groups",
    "/t/acme/w/w/addresses",
    "/t/acme/w/w/nat-gateways",
    "/t/acme/w/w/load-balancers",
    "/t/acme/w/w/certificates",
    "/t/acme/w/w/endpoints",
    "/t/acme/w/w/resources",
    "/t/acme/images",
    "/t/acme/ssh-keys",
    "/t/acme/members",
    "/t/acme/activity",
    "/t/acme/costs",
    "/t/acme/budgets",
    "/t/acme/channels",
    "/account",
    "/login",
];

pub(super) const OPERATOR_PAGES: &[&str] = &[
    "/region",
    "/region/hosts",
    "/region/hosts/h1",
    "/region/migrations",
    "/region/tenants",
    "/region/tenants/acme",
    "/region/catalogue",
    "/region/pools",
    "/region/backups",
    "/region/object-gateways",
    "/region/controllers",
    "/region/users",
    "/region/audit",
    "/region/costs",
    "/region/resources",
];

const AUDIT_SCRIPT: &str = include_str!("audit.js");

pub(super) async fn check(fixture: &Fixture, axe: &str, path: &str, with_dialogs: bool) {
    fixture.go(path).await;
    check_open_page(&fixture.browser, axe, path, with_dialogs).await;
}

/// Audits the page without reloading it, so that it keeps its state. `path` names it in failures.
pub(super) async fn check_open_page(browser: &Browser, axe: &str, path: &str, with_dialogs: bool) {
    let ready = "return Boolean(document.querySelector('h1')) && !document.querySelector('.waiting')";
    browser.wait_until(&format!("{path} to be there"), ready).await;
    browser.run(&format!("{axe}; window.axe = axe"), json!([])).await.expect("axe-core");
    assert_eq!(browser.run(AUDIT_SCRIPT, json!([with_dialogs])).await, Ok(json!([])), "{path}");
}

pub(super) async fn axe_reports_no_violations(fixture: &Fixture, axe: &str, paths: &[&str]) {
    for path in paths {
        check(fixture, axe, path, true).await;
    }
}

/// Also audits the dark theme. French is used because its words are longer.
pub(super) async fn mobile_french_has_no_violations(fixture: &Fixture, axe: &str) {
    let browser = &fixture.browser;
    browser.click("alice · Account and settings").await;
    browser.click("Français").await;
    browser.is_dark_phone(true).await;
    for path in [
        "/t/acme",
        "/t/acme/w/w/instances/web-1",
        "/t/acme/w/w/new-instance",
        "/t/acme/w/w/volumes",
        "/t/acme/members",
    ] {
        check(fixture, axe, path, false).await;
    }
    browser.click("Menu").await;
    check_open_page(browser, axe, "the menu", false).await;
    browser.click("Volumes").await;
    let is_closed = "return location.pathname.endsWith('/volumes') && !document.querySelector('.side a').checkVisibility()";
    browser.wait_until("the menu to close", is_closed).await;
    browser.is_dark_phone(false).await;
    browser.click("alice · Compte et paramètres").await;
    browser.click("English").await;
}
