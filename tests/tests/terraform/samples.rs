//! A resource of every kind that Terraform manages, with values for all its fields.

use rempart_api::{Kind, Urn};
use serde_json::{Value as Json, json};

use crate::terraform::client::Fixture;

/// A resource before and after a change of all its mutable fields.
pub(crate) struct Sample {
    pub(crate) urn: Urn,
    pub(crate) before: Json,
    pub(crate) after: Json,
}

fn sample(urn: Urn, before: Json, after: Json) -> Sample {
    Sample { urn, before, after }
}

/// Returns one sample of each kind, in dependency order.
pub(crate) fn samples() -> Vec<Sample> {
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
    let authority = rcgen::generate_simple_self_signed(["api".to_owned()]).expect("a certificate").cert.pem();
    let secured = json!({
        "leastConnections": true, "http2": true, "tls": true, "tlsServerName": "api", "tlsCaCertificate": authority,
        "healthCheck": { "interval": 2, "timeout": 1, "retry": 0, "path": "/", "host": "api", "tls": true },
    });
    let routes = json!([{ "host": "a.example", "path": "/a", "target": secured }]);
    let routed = json!({ "port": 82, "protocol": "tcp", "target": secured, "http": { "routes": routes } });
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
            Urn::global(Kind::PriceList, "item"),
            json!({ "validFrom": "2027-01-01", "currency": "EUR", "prices": [{ "item": "gpu", "monthly": "1" }] }),
            json!({
                "validFrom": "2027-02-01", "currency": "CHF", "providerName": "Example",
                "prices": [{ "item": "instance", "variant": "dxs", "monthly": "4.5" }],
            }),
        ),
        sample(
            Urn::global(Kind::ProviderNetwork, "item"),
            json!({ "interface": "br0", "zone": "a", "cidr": { "ipv4": "192.0.2.0/24" } }),
            json!({
                "interface": "bond0", "hostInterfaces": { "h1": "eno1" }, "vlan": 20, "mtu": 9000, "zone": "a", "dhcp": true,
                "cidr": { "ipv4": "192.0.2.0/24" }, "gateways": ["192.0.2.1"], "resolvers": ["192.0.2.53"],
                "grants": [{
                    "tenant": "acme", "addresses": ["192.0.2.7"], "automaticAddresses": ["192.0.2.64/26"], "anyAddress": true,
                    "customMacAddresses": true, "dhcpServers": true,
                }],
            }),
        ),
        sample(
            Urn::global(Kind::ObjectGateway, "item"),
            json!({ "endpoint": "http://127.0.0.1:1", "adminEndpoints": ["http://127.0.0.1:2"], "accessKeyId": "a", "secretAccessKey": "s" }),
            json!({
                "endpoint": "https://127.0.0.1:3", "internalEndpoint": "https://127.0.0.1:4", "adminEndpoints": ["https://127.0.0.1:5"],
                "accessKeyId": "b", "secretAccessKey": "s", "region": "eu-1", "caCertificate": authority, "adminCaCertificate": authority,
                "separateCeph": true,
            }),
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
            json!({ "owners": ["carol"], "quota": quota, "extendedQuota": { "objectStorageGB": 90 }, "subjects": ["dave"], "suspended": true }),
        ),
        sample(tenant(Kind::Workspace, "w"), json!({}), json!({})),
        sample(
            tenant(Kind::WorkspaceQuota, "w"),
            json!({}),
            json!({ "quota": quota, "extendedQuota": { "objectStorageGB": 90 } }),
        ),
        sample(
            tenant(Kind::Budget, "item"),
            json!({ "amount": 100, "currency": "EUR" }),
            json!({ "amount": 1_000_000, "currency": "CHF", "forWorkspace": "w", "enforced": true, "warnAtPercent": 90 }),
        ),
        sample(
            tenant(Kind::NotificationChannel, "item"),
            json!({ "url": "https://127.0.0.1:1", "signingSecret": format!("whsec_{}", "A".repeat(32)), "topics": ["backups"] }),
            json!({
                "url": "https://127.0.0.1:2", "signingSecret": format!("whsec_{}", "B".repeat(32)), "topics": ["failover"], "language": "fr",
            }),
        ),
        sample(
            tenant(Kind::WorkspaceKey, "item"),
            json!({ "workspaceRef": "workspaces/w", "address": "https://127.0.0.1:1", "roleId": "a", "secretId": "s" }),
            json!({
                "workspaceRef": "workspaces/w", "address": "https://127.0.0.1:2", "roleId": "b", "secretId": "s", "rotationDays": 90,
                "caCertificate": "-----BEGIN CERTIFICATE-----", "mount": "m", "authMount": "a", "namespace": "n",
            }),
        ),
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
            json!({ "cidr": { "ipv4": "10.0.2.0/24" }, "routeTableRef": "item", "zone": "" }),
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
            // In a printed plan, these lines look like changes.
            json!({ "direction": "egress", "annotations": { "a": "+ b\n- c\n" } }),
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
            } }, { "port": 81, "protocol": "tcp", "target": {}, "http": {} }, routed,
            { "port": 443, "protocol": "tcp", "target": {}, "http": { "certificateRefs": ["item"] } }] }),
            json!({
                "nicRef": "front", "securityGroupRef": "item", "frontendPort": 1, "backendPort": 1,
                "frontends": [{ "port": 53, "protocol": "both", "target": { "members": ["other"], "port": 5353 } }, routed],
            }),
        ),
        sample(
            in_workspace(Kind::ObjectStorageAccount, "item"),
            json!({ "quotaGB": 1, "maxBuckets": 1 }),
            json!({ "quotaGB": 2, "maxBuckets": 2 }),
        ),
        sample(
            in_workspace(Kind::BackupBucket, "item"),
            json!({ "place": "s3://mine", "endpoint": "https://a.example", "accessKeyId": "a", "secretAccessKey": "s" }),
            json!({ "place": "s3://mine", "endpoint": "https://b.example", "accessKeyId": "b", "secretAccessKey": "s", "region": "r", "sameDisk": true }),
        ),
        sample(
            in_workspace(Kind::BackupSchedule, "other"),
            json!({ "at": "03:00", "instanceRefs": ["item"] }),
            json!({
                "bucketRef": "item", "allInstances": true, "allVolumes": true, "at": "02:30", "timeZone": "Europe/Paris", "keepDaily": 7, "keepWeekly": 4,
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

pub(crate) fn is_operators(urn: &Urn) -> bool {
    ["", "public"].contains(&urn.tenant())
}

pub(crate) async fn put(fixture: &Fixture, urn: &Urn, spec: &Json, labels: &Json) {
    let client = if is_operators(urn) { &fixture.operator } else { &fixture.alice };
    let body = json!({ "labels": labels, "annotations": labels, "spec": spec });
    client.put(urn, &body).await.unwrap_or_else(|error| panic!("{urn}: {error}"));
}
