//! Tests that a button shows a missing permission before the user fills in its form.

use rempart_api::{Kind, Urn};
use serde_json::json;

use super::Fixture;

/// Waits until the button or link with this text is enabled, or reports the missing permission.
pub(super) async fn expect_enabled(fixture: &Fixture, label: &str, allowed: bool) {
    let script = format!(
        "const one = [...document.querySelectorAll('main :is(a, button)')].find((one) => one.textContent === '{label}');
        const why = document.getElementById(one.getAttribute('aria-describedby'))?.textContent ?? '';
        return {allowed} ? one.ariaDisabled !== 'true' : why.includes('do not have permission')"
    );
    fixture.browser.wait_until(&format!("{label} to be allowed: {allowed}"), &script).await;
}

/// Leaves alice signed in.
pub(super) async fn buttons_show_missing_permissions(fixture: &Fixture) {
    let (browser, alice) = (&fixture.browser, fixture.client("alice"));
    browser.go(&fixture.sign_in_link("alice").await).await;
    browser.click("Members").await;
    browser.click("Create role").await;
    browser.fill("Name", "on-call").await;
    // Choosing "No access" also removes the entries that were added in YAML.
    browser.click("YAML").await;
    fixture
        .edit("seca.network/v1\n      resources:", "seca.network/v1\n      resources:\n        - nics/one")
        .await;
    browser.click("Form").await;
    browser.fill("Networks, IP addresses and load balancers", "No access").await;
    browser.click("Create").await;
    browser.wait_until("the form to close", super::forms::CLOSED).await;
    let spec = alice.get(&Urn::in_tenant(Kind::Role, "acme", "on-call")).await.expect("a role").spec;
    assert!(!spec.to_string().contains("seca.network"), "{spec}");

    let assignment = Urn::in_tenant(Kind::RoleAssignment, "acme", "vic");
    let role = |role: &str| json!({ "spec": { "roles": [role], "subs": ["vic"], "scopes": [{ "workspaces": ["w"] }] } });
    alice.put(&assignment, &role("seca.workspace-viewer")).await.expect("a role");
    browser.go(&fixture.sign_in_link("vic").await).await;
    browser.click("Instances").await;
    expect_enabled(fixture, "Create instance", false).await;
    browser.click("web-1").await;
    for label in ["Serial console", "Stop", "Delete", "Take snapshot", "Attach"] {
        expect_enabled(fixture, label, false).await;
    }
    // The page stays open.
    alice.put(&assignment, &role("on-call")).await.expect("another role");
    for (label, allowed) in
        [("Stop", true), ("Serial console", true), ("Delete", false), ("Take snapshot", false)]
    {
        expect_enabled(fixture, label, allowed).await;
    }
    alice.delete(&assignment).await.expect("it is taken back");
    browser.go(&fixture.sign_in_link("alice").await).await;
    browser.sees("Workspaces").await;
}
