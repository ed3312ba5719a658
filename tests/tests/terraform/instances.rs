//! Tests changes to an instance through the provider protocol: user data, stored SSH keys, its SKU and deletion protection.

use rempart_api::audit::AuditQuery;
use rempart_api::protection::{DELETION_PROTECTION, is_protected};
use rempart_api::{Kind, ResourceView, Urn};
use rempart_terraform::protocol::{Diagnostic, StopRequest};
use rempart_terraform::value::{Object, Value};
use serde_json::{Value as Json, json};

use crate::terraform::client::{Fixture, Planned, Provider, attribute_of, fixture, object};
use crate::terraform::samples::SSH_KEY;

const INSTANCE: &str = "rempart_instance";
const VOLUME: &str = "rempart_block_storage";

fn web() -> Urn {
    Urn::in_workspace(Kind::Instance, "acme", "w", "web")
}

fn initial_config() -> Object {
    object(
        json!({ "name": "web", "sku_ref": "skus/DXS", "zone": "a", "boot_volume": { "device_ref": "disk" }, "user_data": "#old" }),
    )
}

/// An instance with its configuration and state.
struct ManagedInstance {
    fixture: Fixture,
    provider: Provider,
    config: Object,
    state: Object,
}

impl ManagedInstance {
    fn config_with(&self, changes: Json) -> Object {
        self.config.clone().into_iter().chain(object(changes)).collect()
    }

    /// Plans the changes without keeping them.
    async fn plan(&mut self, changes: Json) -> Planned {
        let config = self.config_with(changes);
        self.provider.plan(INSTANCE, Some(&self.state), &config).await
    }

    fn warnings(&self) -> String {
        self.provider.warnings.join("; ")
    }

    async fn refresh(&mut self) {
        self.state = self.provider.read(INSTANCE, &self.state).await.expect("it exists");
    }

    /// Applies the changes in place, and returns the plan's warnings and the apply's diagnostics.
    async fn try_apply(&mut self, changes: Json) -> (String, Vec<Diagnostic>) {
        self.config = self.config_with(changes);
        let (planned, replacing) = self.plan(json!({})).await.expect("a plan");
        assert_eq!(replacing, [""; 0]);
        let (state, diagnostics) =
            self.provider.apply_with(INSTANCE, Some(&self.state), Some(planned), &self.config).await;
        self.state = state.expect("it exists");
        (self.warnings(), diagnostics)
    }

    /// Applies the changes in place, asserts that the next plan is empty, and returns the first plan's warnings.
    async fn apply(&mut self, changes: Json) -> String {
        let (warnings, diagnostics) = self.try_apply(changes).await;
        assert_eq!(diagnostics, []);
        self.refresh().await;
        assert_eq!(self.plan(json!({})).await, Ok((self.state.clone(), vec![])));
        warnings
    }

    async fn view(&self) -> ResourceView {
        self.fixture.alice.get(&web()).await.expect("it exists")
    }

    async fn assert_size_and_power(&self, sku: &str, power: &str) {
        let view = self.view().await;
        let reference = view.spec["skuRef"]["resource"].as_str().expect("a reference").to_lowercase();
        assert!(
            reference.ends_with(sku)
                && view.status.as_ref().is_some_and(|status| status["powerState"] == power),
            "{view:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_is_changed_in_place() {
    let fixture = fixture().await;
    let _host = fixture.simulated_host().await;
    let mut provider = fixture.provider().await;
    provider.create(VOLUME, &object(json!({ "name": "disk", "size_gb": 1, "sku_ref": "skus/LE500" }))).await;
    let config = initial_config();
    let state = provider.create(INSTANCE, &config).await;
    let mut instance = ManagedInstance { fixture, provider, config, state };
    changed_user_data_replaces_or_reinitializes(&mut instance).await;
    stored_keys_are_copied_once(&mut instance).await;
    a_new_sku_resizes(&mut instance).await;
    a_refused_or_interrupted_resize_converges(&mut instance).await;
    protection_fails_the_plan(&mut instance).await;

    let ManagedInstance { fixture, mut provider, state, .. } = instance;
    assert_eq!(provider.apply(INSTANCE, Some(&state), None).await, (None, vec![]));
    let disk =
        fixture.alice.get(&web().sibling(Kind::BlockStorage, "disk")).await.expect("its volume is kept");
    assert_eq!(disk.metadata.deleted_at, None);
}

async fn changed_user_data_replaces_or_reinitializes(instance: &mut ManagedInstance) {
    let change = |action: Option<&str>| json!({ "user_data": "#new", "user_data_on_change": action });
    assert_eq!(instance.plan(change(None)).await.expect("a plan").1, [""; 0]);
    assert!(instance.warnings().contains("user_data_on_change"), "{}", instance.warnings());
    assert_eq!(instance.plan(change(Some("replace"))).await.expect("a plan").1, ["user_data"]);
    assert_eq!(instance.warnings(), "");
    let warnings = instance.apply(change(Some("reinitialize"))).await;
    assert!(warnings.contains("rempart restart web"), "{warnings}");
    assert_eq!(instance.view().await.spec["userData"], "#new");
    let trail =
        instance.fixture.alice.audit(Some("acme"), &AuditQuery::default()).await.expect("the audit trail");
    let done: Vec<_> = trail.items.into_iter().map(|entry| entry.action).collect();
    assert!(done.iter().any(|action| action.contains("reinitialize")), "{done:?}");
}

async fn stored_keys_are_copied_once(instance: &mut ManagedInstance) {
    let own = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEYwoPhjPYv0GMhyOWGcTzhYQnAT8jdvyYmNV7bpKcjM own";
    let (warnings, refused) =
        instance.try_apply(json!({ "ssh_keys": [own], "ssh_key_names": ["bob"] })).await;
    assert!(warnings.contains("rempart_ssh_key"), "{warnings}");
    assert_eq!(attribute_of(&refused[0]), "ssh_key_names");

    let key = object(json!({ "name": "bob", "public_key": format!("{SSH_KEY}\n") }));
    let key = instance.provider.create("rempart_ssh_key", &key).await;
    assert!(key["fingerprint"].text().is_some_and(|text| text.starts_with("SHA256:")), "{key:?}");
    instance.apply(json!({})).await;
    assert_eq!(instance.view().await.spec["sshKeys"], json!([own, SSH_KEY]));

    // A key that was removed from the instance is restored.
    let mut spec = instance.view().await.spec;
    spec["sshKeys"] = json!([own]);
    instance.fixture.alice.put(&web(), &json!({ "spec": spec })).await.expect("changed");
    instance.refresh().await;
    instance.apply(json!({})).await;
    // The instance does not depend on the stored key afterwards.
    assert_eq!(instance.provider.apply("rempart_ssh_key", Some(&key), None).await, (None, vec![]));
    instance.apply(json!({ "labels": { "a": "b" } })).await;
    assert_eq!(instance.view().await.spec["sshKeys"], json!([own, SSH_KEY]));
}

async fn a_new_sku_resizes(instance: &mut ManagedInstance) {
    let is_restart =
        |warnings: &str| warnings.starts_with("The guest is shut down") && !warnings.contains("; ");
    let mut unknown = instance.config.clone();
    unknown.insert("sku_ref".to_owned(), Value::Unknown);
    let planned = instance.provider.plan(INSTANCE, Some(&instance.state), &unknown).await.expect("a plan");
    assert!(planned.1.is_empty() && is_restart(&instance.warnings()), "{}", instance.warnings());

    // The reference is an alias in the shared tenant, which the workflow does not store as written.
    let warnings =
        instance.apply(json!({ "sku_ref": "tenants/public/skus/DS", "labels": { "size": "s" } })).await;
    assert!(is_restart(&warnings), "{warnings}");
    instance.assert_size_and_power("ds", "on").await;
    assert_eq!(instance.state["labels"], json!({ "size": "s" }).into());
    for (sku, power) in [("d2xs", "off"), ("ds", "off"), ("dxs", "on")] {
        assert_eq!(instance.apply(json!({ "sku_ref": sku, "power_state": power })).await, "");
        instance.assert_size_and_power(sku, power).await;
    }
}

async fn a_refused_or_interrupted_resize_converges(instance: &mut ManagedInstance) {
    let quota = json!({ "spec": { "owners": ["alice"], "quota": { "vCPU": 2 } } });
    instance.fixture.operator.put(&Urn::global(Kind::Tenant, "acme"), &quota).await.expect("a quota");
    // The timeout ends the wait for another resource to release quota.
    let (warnings, refused) =
        instance.try_apply(json!({ "sku_ref": "dm", "timeouts": { "update": "0s" } })).await;
    assert!(warnings.contains("is limited to 2"), "{warnings}");
    assert_eq!(
        (attribute_of(&refused[0]).as_str(), instance.state["sku_ref"].text()),
        ("sku_ref", Some("dxs"))
    );
    instance.assert_size_and_power("dxs", "on").await;

    instance.provider.client.stop_provider(StopRequest {}).await.expect("an answer");
    let (_, interrupted) = instance.try_apply(json!({ "sku_ref": "ds", "timeouts": null })).await;
    assert!(interrupted[0].detail.contains("interrupted"), "{interrupted:?}");
    instance.provider = instance.fixture.provider().await;
    instance.refresh().await;
    instance.apply(json!({})).await;
    instance.assert_size_and_power("ds", "on").await;
}

async fn protection_fails_the_plan(instance: &mut ManagedInstance) {
    let is_refusal =
        |diagnostics: &[Diagnostic]| diagnostics[0].detail.contains("deletion_protection = false");
    let unprotected = instance.state.clone();
    for changes in [
        json!({ "deletion_protection": true }),
        json!({ "deletion_protection": null, "extensions": { DELETION_PROTECTION: "on" } }),
    ] {
        instance.apply(changes).await;
        assert!(is_protected(&instance.view().await.extensions.expect("extensions")));
        assert!(is_refusal(&instance.provider.plan_to_delete(INSTANCE, &instance.state).await));
        let replaced = json!({ "zone": "b", "deletion_protection": false, "extensions": null });
        assert!(is_refusal(&instance.plan(replaced).await.expect_err("it is protected")));
    }
    // A tainted instance is read, and then planned without a prior state.
    let mut provider = instance.fixture.provider().await;
    provider.read(INSTANCE, &instance.state).await;
    assert!(is_refusal(&provider.plan(INSTANCE, None, &instance.config).await.expect_err("it is protected")));
    // A saved plan can be older than the protection.
    let (kept, refused) = provider.apply(INSTANCE, Some(&unprotected), None).await;
    assert!(kept.is_some() && is_refusal(&refused), "{refused:?}");

    instance.apply(json!({ "extensions": null })).await;
    assert!(is_protected(&instance.view().await.all_extensions()));
    instance.apply(json!({ "deletion_protection": false })).await;
    assert!(!is_protected(&instance.view().await.extensions.unwrap_or_default()));
    assert_eq!(instance.provider.plan_to_delete(INSTANCE, &instance.state).await, []);
}
