//! Tests import, generated configuration and drift detection for every kind.

use std::collections::BTreeSet;

use rempart_api::Kind;
use rempart_terraform::kinds::{RESOURCES, Resource};
use rempart_terraform::schema::{Attribute, Presence};
use rempart_terraform::value::{Object, Value};
use serde_json::{Value as Json, json};

use crate::terraform::client::{Fixture, fixture, object};
use crate::terraform::driver::{TerraformCli, has_terraform};
use crate::terraform::samples::{Sample, is_operators, put, samples};

/// Returns the configuration that `terraform plan -generate-config-out` writes: all configurable attributes except secrets.
pub(crate) fn generated(resource: &Resource, state: &Object) -> Object {
    let value = |one: &Attribute| {
        let is_configurable = one.presence != Presence::Computed && !one.sensitive && !one.write_only;
        state.get(&one.name).filter(|_| is_configurable).cloned().unwrap_or(Value::Null)
    };
    resource.attributes().iter().map(|one| (one.name.clone(), value(one))).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_kind_is_imported_and_its_drift_detected() {
    let fixture = fixture().await;
    let samples = samples();
    for Sample { urn, before, .. } in &samples {
        put(&fixture, urn, before, &json!({})).await;
    }
    let [mut tenants, mut operators] =
        [fixture.provider_as("alice").await, fixture.provider_as("operator").await];
    let mut known = Vec::new();
    for Sample { urn, .. } in &samples {
        let resource = RESOURCES.iter().find(|one| one.kind == urn.kind()).expect("each has one");
        let provider = if is_operators(urn) { &mut operators } else { &mut tenants };
        let mut state = provider.import(&resource.type_name, &urn.to_string()).await;
        // Without a host, some are not active yet, which an apply would wait for.
        state.entry("state".to_owned()).and_modify(|state| *state = "active".into());
        let config = generated(resource, &state);
        let planned = provider.plan(&resource.type_name, Some(&state), &config).await;
        assert_eq!(
            planned,
            Ok((state.clone(), vec![])),
            "{urn}: a configuration of what there is changes nothing"
        );
        known.push((resource, state, config));
    }
    if has_terraform() {
        generates_configurations(&fixture, &samples);
    }
    omitted_defaults_cause_no_difference(&fixture).await;
    let mut missing: BTreeSet<Kind> =
        RESOURCES.iter().filter(|one| one.is_managed()).map(|one| one.kind).collect();
    // An endpoint needs a real guest; see `models::endpoint`.
    missing.remove(&Kind::ModelEndpoint);
    // The specs of snapshots and backups are entirely immutable.
    missing.remove(&Kind::Snapshot);
    missing.remove(&Kind::Backup);
    for (Sample { urn, before, after }, (resource, state, config)) in samples.iter().zip(known) {
        missing.remove(&urn.kind());
        put(&fixture, urn, after, &json!({ "a": "b" })).await;
        let provider = if is_operators(urn) { &mut operators } else { &mut tenants };
        let found = provider.read(&resource.type_name, &state).await.expect("it exists");
        let differs = |name: &str| found[name] != state[name];
        assert!(differs("labels") && differs("annotations"), "{urn}");
        for one in resource.spec.iter().filter(|one| !one.member.is_empty()) {
            let is_changed = after.get(&one.member) != before.get(&one.member);
            // A volume that another client has attached is not a difference, and a secret key cannot be read.
            let is_drift = is_changed && !["data_volumes", "secret_access_key"].contains(&one.name.as_str());
            assert_eq!(differs(&one.name), is_drift, "{urn}: {}", one.name);
        }
        let (planned, _) =
            provider.plan(&resource.type_name, Some(&found), &config).await.unwrap_or_default();
        assert_ne!(planned, found, "{urn}: it is to be as it was");
    }
    assert_eq!(missing, BTreeSet::new(), "each kind has a sample");
    // Every attribute that can be updated in place must be changed by some sample.
    for resource in RESOURCES.iter().filter(|one| one.is_managed() && one.kind != Kind::ModelEndpoint) {
        let changed = |member: &str| {
            let mut own = samples.iter().filter(|one| one.urn.kind() == resource.kind);
            own.any(|one| one.after.get(member) != one.before.get(member))
        };
        let alike = resource.spec.iter().filter(|one| !one.member.is_empty() && !one.is_immutable());
        let alike: Vec<&str> =
            alike.filter(|one| !changed(&one.member)).map(|one| one.name.as_str()).collect();
        let expected: &[&str] = match resource.kind {
            // A PUT cannot change it; see `instances`.
            Kind::Instance => &["sku_ref"],
            // Only for directories.
            Kind::BackupTarget => &["same_disk"],
            // Never shown.
            Kind::BackupBucket | Kind::ObjectGateway => &["secret_access_key"],
            Kind::WorkspaceKey => &["secret_id"],
            // Only for uploads, which the sample is not.
            Kind::Certificate => &["certificate", "private_key"],
            // With ports or without.
            Kind::SecurityGroupRule => &["icmp"],
            _ => &[],
        };
        assert_eq!(alike, expected, "{}", resource.type_name);
    }
}

/// Checks a schedule whose `every_hours` and `keep` are left to the server, and whose other values equal their defaults.
async fn omitted_defaults_cause_no_difference(fixture: &Fixture) {
    let (schedule, mut provider) = ("rempart_backup_schedule", fixture.provider().await);
    let config = object(json!({
        "name": "nightly", "at": "02:30", "time_zone": "UTC", "keep_daily": 7, "keep_weekly": 0, "all_instances": false,
    }));
    let created = provider.create(schedule, &config).await;
    assert_eq!([&created["every_hours"], &created["keep"]], [&json!(24).into(), &json!(14).into()]);
    let read = provider.read(schedule, &created).await.expect("it exists");
    assert_eq!(provider.plan(schedule, Some(&read), &config).await, Ok((read.clone(), vec![])));
    assert_eq!(provider.apply(schedule, Some(&read), None).await, (None, vec![]));
}

/// Checks that `terraform` generates configuration for imported resources, and then plans nothing except to wait for inactive ones.
fn generates_configurations(fixture: &Fixture, samples: &[Sample]) {
    let token = |subject: &str| fixture.cluster.layout.token(subject).expect("a token");
    let (alice, operator, server) = (token("alice"), token("operator"), fixture.cluster.layout.url(1));
    let environment =
        [("TF_VAR_operator", operator.as_str()), ("REMPART_TOKEN", &alice), ("REMPART_SERVER", &server)];
    let mut text = r#"
terraform {
  required_providers {
    rempart = { source = "terraform.local/rempart/rempart" }
  }
}
variable "operator" {}
provider "rempart" {
  alias = "operator"
  token = var.operator
}
"#
    .to_owned();
    for (number, Sample { urn, .. }) in samples.iter().enumerate() {
        let resource = RESOURCES.iter().find(|one| one.kind == urn.kind()).expect("each has one");
        let provider = if is_operators(urn) { "provider = rempart.operator" } else { "" };
        let to = format!("{}.n{number}", resource.type_name);
        text.push_str(&format!("import {{\n  to = {to}\n  id = \"{urn}\"\n  {provider}\n}}\n"));
    }
    let dir = tempfile::tempdir().expect("a directory");
    let cli = TerraformCli::with_configuration(dir.path(), &text, &environment);
    cli.succeeds("init");
    cli.succeeds("plan -generate-config-out=made.tf");
    cli.succeeds("plan -out=saved");
    let mut plan: Json = serde_json::from_str(&cli.succeeds("show -json saved")).expect("JSON");
    let resources = plan["resource_changes"].as_array_mut().expect("a list");
    assert_eq!(resources.len(), samples.len());
    for change in resources.iter_mut().map(|resource| &mut resource["change"]) {
        let state = change["before"].get_mut("state").map(|state| std::mem::replace(state, json!("active")));
        let action = if state.is_none_or(|state| state == "active") { "no-op" } else { "update" };
        let id = change["importing"]["id"].as_str().expect("an import");
        assert_eq!((&change["actions"], &change["after"]), (&json!([action]), &change["before"]), "{id}");
    }
}
