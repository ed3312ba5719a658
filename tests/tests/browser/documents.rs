//! Tests that a form and its YAML view edit the same document.

use rempart_tests::{instance, volume};
use serde_json::json;

use super::Fixture;
use super::forms::{CLOSED, REFUSED};

impl Fixture {
    /// Replaces the first `old` in the YAML that is shown.
    pub(super) async fn edit(&self, old: &str, new: &str) {
        let text = "document.querySelector('.editor textarea')?.value";
        self.browser.wait_until(old, &format!("return {text}?.includes({}) || {text}", json!(old))).await;
        let text = self.browser.run(&format!("return {text}"), json!([])).await.expect("YAML");
        let label =
            self.browser.run("return document.querySelector('.editor span').textContent", json!([])).await;
        let label = label.expect("a label");
        self.browser
            .fill(label.as_str().expect("text"), &text.as_str().expect("text").replacen(old, new, 1))
            .await;
    }
}

pub(super) async fn form_and_yaml_stay_in_sync(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/volumes").await;
    browser.click("Create volume").await;
    browser.sees("Remaining quota: Volumes").await;
    browser.fill("Name", "logs").await;
    browser.click("YAML").await;
    fixture.edit("workspace: w", "workspace: late").await;
    browser.sees("Line 5 refers to a different tenant or workspace").await;
    fixture.edit("workspace: late", "workspace: w\n  labels: {tier: web}").await;
    browser.sees("labels must be at the top level").await;
    fixture.edit("  labels:", "labels:").await;
    fixture.edit("sizeGB: 10", "sizeGB: 3\n  sourceImage: x").await;
    browser.click("Create").await;
    browser.sees("spec.sourceImage is not a known field. Did you mean sourceImageRef?").await;
    fixture.edit("\n  sourceImage: x", "").await;

    browser.click("Form").await;
    browser
        .wait_until(
            "the size in its field",
            "return document.querySelector('dialog [type=number]').value === '3'",
        )
        .await;
    browser.sees("Also set in YAML: labels").await;
    browser.fill("Name", "kept").await;
    browser.click("CLI, API and Terraform").await;
    browser.sees("rempart apply").await;
    browser.click("Create").await;
    browser.wait_until("the form to close", CLOSED).await;
    let view = json!(fixture.lab.alice.get(&volume("kept")).await.expect("it is there"));
    assert_eq!((&view["labels"], &view["spec"]["sizeGB"]), (&json!({ "tier": "web" }), &json!(3)));
}

pub(super) async fn instance_is_created_from_yaml(fixture: &Fixture) {
    let browser = &fixture.browser;
    fixture.go("/t/acme/w/w/new-instance").await;
    browser.fill("Name", "first").await;
    browser.fill("Network", "No network").await;
    browser.click("YAML").await;
    fixture.edit("network:", "stopped: true\nantiAffinity: apart\nnetwork:").await;
    browser.click("Create").await;
    browser.wait_until("the unknown field to be refused", REFUSED).await;
    fixture.edit("antiAffinity:", "antiAffinityGroup:").await;
    browser.click("Form").await;
    browser.fill("Name", "written").await;
    browser.click("Create").await;
    browser.wait_until("its page", "return location.pathname.endsWith('/instances/written')").await;
    let spec = fixture.lab.alice.get(&instance("written")).await.expect("it is there").spec;
    assert_eq!(spec["antiAffinityGroup"], "apart");
    assert!(spec["bootVolume"].to_string().contains("written-boot"), "{spec}");
    for urn in [instance("written"), volume("written-boot")] {
        fixture.lab.alice.delete(&urn).await.expect("it is deleted");
    }
}
