//! Tests import, generated configuration and drift detection for every kind.

use std::collections::BTreeSet;

use rempart_api::{Kind, Urn};
use rempart_terraform::kinds::{RESOURCES, Resource};
use rempart_terraform::schema::{Attribute, Presence};
use rempart_terraform::value::{Object, Value};
use serde_json::{Value as Json, json};

use crate::terraform::client::{Fixture, fixture, object};
use crate::terraform::driver::{TerraformCli, has_terraform};

/// A resource before and after a change of all its mutable fields.
struct Sample {
    urn: Urn,
    before: Json,
    after: Json,
}

fn sample(urn: Urn, before: Json, after: Json) -> Sample {
    Sample { urn, before, after }
}

/// Returns one sample of each kind, in dependency order.
fn samples() -> Vec<Sample> {
    let tenant = |kind, name: &str| Urn::in_tenant(kind, "acme", name);
    let in_workspace = |kind, name: &str| Urn::in_workspace(kind, "acme", "w", name);
    let in_network = |kind, name: &str| Urn::in_network(kind, "acme", "w", "nw", name);
    let gate = |block: &str| json!({ "destinationCidrBlock": block, "targetRef": "internet-gateways/item" });
    let key = json!({ "kid": "k", "kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo" });
    let permission = |verb: &str| json!({ "provider": "seca.compute", "resources": ["*"], "verb": [verb] });
    let quota = json!({
        "addresses": 90, "gpus": 90, "instances": 90, "loadBalancers": 90, "natGateways": 90, "publicIps": 90, "ramGB": 90, "resources": 90, "storageGB": 90, "vCPU": 90, "volumes": 90,
    });
    let bucket = |region: &str, key: &str, secret: &str| {
        let endpoint = format!("https://{region}.example");
        json!({ "place": "s3://bucket/p", "endpoint": endpoint, "region": region, "accessKeyId": key, "secretAccessKey": secret })
    };
    let sku = |kind| Urn::in_tenant(kind, "public", "item");
    vec![
        sample(
            sku(Kind::InstanceSku),
            json!({ "vCPU": 1, "ram": 1 }),
            json!({ "vCPU": 2, "ram": 2, "gpu": { "count": 1, "model": "l4", "vendor": "v", "ram": 24 } }),
        ),
        sample(
            sku(Kind::NetworkSku),
            json!({ "bandwidth": 1, "packets": 1 }),
            json!({ "bandwidth": 2, "packets": 2 }),
        ),
        sample(
            sku(Kind::StorageSku),
            json!({ "iops": 1, "minVolumeSize": 1, "type": "local-ephemeral" }),
            json!({ "iops": 2, "minVolumeSize": 2, "type": "local-durable" }),
        ),
        sample(
            Urn::global(Kind::Host, "item"),
            json!({ "zone": "a" }),
            json!({
                "zone": "b", "cordoned": true, "cpuModel": "EPYC-Rome",
                "overcommit": { "vcpuPercent": 200, "memoryPercent": 90, "diskPercent": 90 },
            }),
        ),
        sample(
            Urn::global(Kind::AddressPool, "item"),
            json!({ "blocks": ["203.0.113.0/28"] }),
            json!({ "blocks": ["203.0.113.0/28", "198.51.100.0/28"] }),
        ),
        sample(
            Urn::global(Kind::TokenRevocation, "item"),
            json!({ "subject": "zed" }),
            json!({ "subject": "zoe" }),
        ),
        sample(
            Urn::global(Kind::BackupTarget, "item"),
            bucket("one", "a", "secret"),
            bucket("two", "b", "other"),
        ),
        sample(
            Urn::global(Kind::Tenant, "globex"),
            json!({ "owners": ["bob"] }),
            json!({ "owners": ["carol"], "quota": quota, "subjects": ["dave"], "suspended": true }),
        ),
        sample(tenant(Kind::Workspace, "w"), json!({}), json!({})),
        sample(tenant(Kind::WorkspaceQuota, "w"), json!({}), json!({ "quota": quota })),
        sample(tenant(Kind::ServiceAccount, "item"), json!({}), json!({ "keys": [key] })),
        sample(
            tenant(Kind::SshKey, "item"),
            json!({ "publicKey": SSH_KEY }),
            json!({ "publicKey": SSH_KEY }),
        ),
        sample(
            tenant(Kind::Role, "item"),
            json!({ "permissions": [permission("get")] }),
            json!({ "permissions": [permission("get"), permission("list")] }),
        ),
        sample(
            tenant(Kind::RoleAssignment, "item"),
            json!({ "roles": ["item"], "subs": ["bob"], "scopes": [{ "workspaces": ["w"] }] }),
            json!({ "roles": ["seca.workspace-viewer"], "subs": ["bob", "carol"], "scopes": [{ "tenants": ["acme"] }] }),
        ),
        sample(
            in_workspace(Kind::BlockStorage, "item"),
            json!({ "sizeGB": 1, "skuRef": "skus/LE500" }),
            json!({ "sizeGB": 2, "skuRef": "skus/LE500" }),
        ),
        sample(
            in_workspace(Kind::BlockStorage, "other"),
            json!({ "sizeGB": 1, "skuRef": "skus/LE500" }),
            json!({ "sizeGB": 2, "skuRef": "skus/LE500" }),
        ),
        sample(
            tenant(Kind::Image, "item"),
            json!({ "blockStorageRef": "workspaces/w/block-storages/item", "cpuArchitecture": "amd64" }),
            json!({
                "blockStorageRef": "workspaces/w/block-storages/item", "cpuArchitecture": "arm64", "boot": "BIOS",
                "initializer": "cloudinit-22",
            }),
        ),
        // The controllers refuse to download from this address.
        sample(
            tenant(Kind::Image, "pulled"),
            json!({ "cpuArchitecture": "amd64", "source": { "url": "http://127.0.0.1/a", "checksum": "a".repeat(64) } }),
            json!({
                "cpuArchitecture": "amd64",
                "source": {
                    "url": "http://127.0.0.1/b", "checksum": "http://127.0.0.1/SUMS", "format": "raw", "refresh": "daily", "trigger": "1",
                },
            }),
        ),
        sample(
            in_workspace(Kind::Network, "nw"),
            json!({ "cidr": { "ipv4": "10.0.0.0/16" }, "skuRef": "skus/n1k" }),
            json!({
                "cidr": { "ipv4": "10.0.0.0/16" }, "skuRef": "skus/n1k", "additionalCidrs": [{ "ipv4": "10.1.0.0/16" }],
            }),
        ),
        sample(in_workspace(Kind::InternetGateway, "item"), json!({}), json!({ "egressOnly": true })),
        sample(
            in_network(Kind::RouteTable, "item"),
            json!({ "routes": [gate("0.0.0.0/0")] }),
            json!({ "routes": [gate("192.0.2.0/24")] }),
        ),
        sample(
            in_network(Kind::RouteTable, "other"),
            json!({ "routes": [gate("0.0.0.0/0")] }),
            json!({ "routes": [gate("192.0.2.0/24")] }),
        ),
        sample(
            in_network(Kind::Subnet, "empty"),
            json!({ "cidr": { "ipv4": "10.0.2.0/24" }, "routeTableRef": "item", "zone": "a" }),
            json!({ "cidr": { "ipv4": "10.0.2.0/24" }, "routeTableRef": "other", "zone": "b", "skuRef": "skus/n1k" }),
        ),
        sample(
            in_network(Kind::Subnet, "item"),
            json!({ "cidr": { "ipv4": "10.0.1.0/24" }, "routeTableRef": "item", "zone": "a" }),
            json!({ "cidr": { "ipv4": "10.0.1.0/24" }, "routeTableRef": "other", "zone": "a" }),
        ),
        sample(
            in_workspace(Kind::PublicIp, "item"),
            json!({ "version": "IPv4" }),
            json!({ "version": "IPv4", "address": "203.0.113.9" }),
        ),
        sample(
            in_workspace(Kind::SecurityGroupRule, "item"),
            json!({ "direction": "egress" }),
            json!({
                "direction": "ingress", "protocol": "tcp", "version": "IPv4", "ports": { "from": 1, "to": 9 },
                "sourceRef": ["10.0.0.0/8"], "annotations": { "a": "b" },
            }),
        ),
        sample(
            in_workspace(Kind::SecurityGroup, "item"),
            json!({}),
            json!({ "ruleRefs": ["item"], "rules": [{ "direction": "ingress", "protocol": "icmp", "icmp": { "type": 8, "code": 0 } }] }),
        ),
        sample(
            in_workspace(Kind::Nic, "item"),
            json!({ "subnetRef": "networks/nw/subnets/item" }),
            json!({
                "subnetRef": "networks/nw/subnets/item", "addresses": ["10.0.1.9"], "publicIpRefs": ["item"],
                "securityGroupRefs": ["item"], "skuRef": "skus/n1k",
            }),
        ),
        sample(
            in_workspace(Kind::Nic, "other"),
            json!({ "subnetRef": "networks/nw/subnets/item" }),
            json!({ "subnetRef": "networks/nw/subnets/item", "addresses": ["10.0.1.10"] }),
        ),
        sample(
            in_workspace(Kind::Instance, "item"),
            json!({ "skuRef": "skus/DXS", "zone": "a", "bootVolume": { "deviceRef": "item" }, "userData": "#cloud-config" }),
            json!({
                "skuRef": "skus/DXS", "zone": "a", "bootVolume": { "deviceRef": "item", "type": "virtio" }, "userData": "#!/bin/sh",
                "dataVolumes": [{ "deviceRef": "other" }], "primaryNicRef": "item", "additionalNicRefs": ["other"],
                "securityGroupRef": "item", "antiAffinityGroup": "g", "sshKeys": [SSH_KEY],
            }),
        ),
        sample(
            in_workspace(Kind::Nic, "front"),
            json!({ "subnetRef": "networks/nw/subnets/item", "addresses": ["10.0.1.11"] }),
            json!({ "subnetRef": "networks/nw/subnets/item", "addresses": ["10.0.1.12"] }),
        ),
        sample(
            in_workspace(Kind::Nic, "nat"),
            json!({ "subnetRef": "networks/nw/subnets/item", "addresses": ["10.0.1.13"] }),
            json!({ "subnetRef": "networks/nw/subnets/item", "addresses": ["10.0.1.14"] }),
        ),
        sample(
            in_workspace(Kind::PublicIp, "first"),
            json!({ "version": "IPv4" }),
            json!({ "version": "IPv4" }),
        ),
        sample(
            in_workspace(Kind::PublicIp, "second"),
            json!({ "version": "IPv4" }),
            json!({ "version": "IPv4" }),
        ),
        sample(
            in_workspace(Kind::NatGateway, "item"),
            json!({ "nicRef": "nat", "publicIpRef": "first", "zone": "a" }),
            json!({ "nicRef": "nat", "publicIpRef": "second", "zone": "a", "securityGroupRef": "item" }),
        ),
        sample(
            in_workspace(Kind::Certificate, "item"),
            json!({ "domains": ["a.example"] }),
            json!({ "domains": ["b.example"] }),
        ),
        sample(
            in_workspace(Kind::LoadBalancer, "item"),
            json!({ "nicRef": "front", "frontends": [{ "port": 80, "protocol": "tcp", "target": {
                "members": ["item"], "memberLabels": { "app": "web" }, "healthCheck": { "interval": 2, "timeout": 1, "retry": 0 },
            } }, { "port": 81, "protocol": "tcp", "target": {}, "http": {} },
            { "port": 443, "protocol": "tcp", "target": {}, "http": { "certificateRefs": ["item"] } }] }),
            json!({
                "nicRef": "front", "securityGroupRef": "item", "frontendPort": 1, "backendPort": 1,
                "frontends": [{ "port": 53, "protocol": "both", "target": { "members": ["other"], "port": 5353 } }],
            }),
        ),
        sample(
            in_workspace(Kind::BackupBucket, "item"),
            json!({ "place": "s3://mine", "endpoint": "https://a.example", "accessKeyId": "a", "secretAccessKey": "s" }),
            json!({ "place": "s3://mine", "endpoint": "https://b.example", "accessKeyId": "b", "secretAccessKey": "s", "region": "r" }),
        ),
        sample(
            in_workspace(Kind::BackupSchedule, "other"),
            json!({ "at": "03:00" }),
            json!({
                "bucketRef": "item", "allInstances": true, "at": "02:30", "timeZone": "Europe/Paris", "keepDaily": 7, "keepWeekly": 4,
                "keepMonthly": 0,
            }),
        ),
        sample(
            in_workspace(Kind::BackupSchedule, "item"),
            json!({ "everyHours": 1, "keep": 1 }),
            json!({ "everyHours": 2, "keep": 2, "target": "item", "blockStorageRefs": ["item"], "instanceRefs": ["item"], "quiesce": true }),
        ),
    ]
}

pub(crate) const SSH_KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAINdamAGCsQq31Uv+08lkBzoO4XLz2qYjJa8CGmj3B1Ea a@b";

fn is_operators(urn: &Urn) -> bool {
    ["", "public"].contains(&urn.tenant())
}

async fn put(fixture: &Fixture, urn: &Urn, spec: &Json, labels: &Json) {
    let client = if is_operators(urn) { &fixture.operator } else { &fixture.alice };
    let body = json!({ "labels": labels, "annotations": labels, "spec": spec });
    client.put(urn, &body).await.unwrap_or_else(|error| panic!("{urn}: {error}"));
}

/// Returns the configuration that `terraform plan -generate-config-out` writes: all configurable attributes except secrets.
fn generated(resource: &Resource, state: &Object) -> Object {
    let value = |one: &Attribute| {
        let is_configurable = one.presence != Presence::Computed && !one.sensitive && !one.write_only;
        if is_configurable { state[&one.name].clone() } else { Value::Null }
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
            assert_eq!(differs(&one.name), is_changed, "{urn}: {}", one.name);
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
            Kind::BackupBucket => &["secret_access_key"],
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
    assert_eq!([&created["every_hours"], &created["keep"]], [&json!(24).into(), &json!(1).into()]);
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
    let plan = cli.succeeds("plan");
    assert!(plan.contains(&format!("{} to import, 0 to add", samples.len())), "{plan}");
    let changes =
        plan.lines().filter(|line| ["~", "+", "-"].iter().any(|mark| line.trim_start().starts_with(mark)));
    let is_wait = |line: &&str| {
        line.contains("~ resource") || line.contains("~ state") || line.contains("~ update in-place")
    };
    let changes: Vec<_> = changes.filter(|line| !is_wait(line)).collect();
    assert_eq!(changes, [""; 0], "{plan}");
}
