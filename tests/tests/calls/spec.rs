//! Generates specs of every kind. Subnets have two or six addresses and the address pool has four, so that they sometimes run out.

use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use crate::calls::callers::{EDITOR, KEY, NEIGHBOUR, OUTSIDER, OWNER, REVOKED, SERVICE_ACCOUNT, VIEWER};
use rempart_tests::SeededRng;

pub(crate) const SSH_KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFUYsjtp/vux/gUEXjD7xRZgXnpaoGj4bQKWZmUvs7B1";

/// Generates a spec for `urn`. `key` is the service account's public key.
pub(crate) fn generate(rng: &mut SeededRng, urn: &Urn, key: &str) -> Value {
    match urn.kind() {
        Kind::Region => json!({}),
        Kind::Tenant => tenant(rng, urn.name()),
        Kind::WorkspaceQuota => json!({ "quota": quota(rng) }),
        // No event of this topic occurs, so nothing is sent.
        Kind::NotificationChannel => json!({
            "url": rng.pick(&["https://127.0.0.1:1", "https://127.0.0.1:2", "nowhere"]),
            "signingSecret": format!("whsec_{}", "A".repeat(32)), "topics": ["backups"],
        }),
        Kind::WorkspaceKey => json!({ "workspaceRef": "workspaces/w" }),
        Kind::Budget => {
            json!({ "amount": rng.below(3), "currency": rng.pick(&["EUR", "EUR", "EUR", "eur"]) })
        }
        Kind::Workspace => json!({}),
        Kind::InstanceSku => json!({ "vCPU": 1 + rng.below(4), "ram": 1 + rng.below(4) }),
        Kind::StorageSku => {
            json!({ "iops": 100, "minVolumeSize": 1 + rng.below(2), "type": "local-durable" })
        }
        Kind::NetworkSku => json!({ "bandwidth": 1000, "packets": 1 + rng.below(9000) }),
        Kind::Host => {
            let zone = rng.pick(&["a", "b", "c"]);
            json!({ "zone": zone, "cordoned": rng.one_in(3), "overcommit": { "vcpuPercent": 100 + rng.below(2) } })
        }
        Kind::User => json!({ "displayName": rng.pick(&["Alice", "Bob"]) }),
        Kind::TokenRevocation => json!({ "subject": rng.pick(&[REVOKED, "nobody", "nobody"]) }),
        Kind::ServiceAccount => {
            let own = json!({ "kid": KEY, "kty": "OKP", "crv": "Ed25519", "x": key });
            let other = json!({ "kid": "other", "kty": "OKP", "crv": "Ed25519", "x": "A".repeat(43) });
            json!({ "keys": rng.pick_weighted(&[(4, json!([own])), (2, json!([own, other])), (1, json!([])), (1, json!([other]))]) })
        }
        // The second one is truncated.
        Kind::SshKey => json!({ "publicKey": rng.pick_weighted(&[(5, SSH_KEY), (1, &SSH_KEY[..40])]) }),
        Kind::Role => {
            let resources =
                rng.pick(&["*", "instances/*", "nics/c0", "block-storages", "networks/n/subnets/*"]);
            let provider =
                rng.pick_weighted(&[(3, "seca.compute"), (2, "seca.network"), (2, "seca.storage"), (1, "*")]);
            let verbs = rng.pick(&[["get", "list"], ["get", "put"], ["*", "*"]]);
            json!({ "permissions": [{ "provider": provider, "resources": [resources], "verb": verbs }] })
        }
        Kind::RoleAssignment => assignment(rng),
        Kind::BlockStorage => {
            let sku = rng.pick(&["skus/LE500", "skus/seca.le5k", "LE500", "skus/own"]);
            let mut spec = json!({ "sizeGB": 1 + rng.below(6), "skuRef": sku });
            if rng.one_in(4) {
                spec["sourceImageRef"] = json!(rng.pick(&["images/m0", "images/m1"]));
            }
            spec
        }
        Kind::Image => {
            let source = ["v0", "v1", "v2"].map(|name| format!("workspaces/w/block-storages/{name}"));
            json!({ "blockStorageRef": rng.pick(&source), "cpuArchitecture": "amd64", "boot": "UEFI" })
        }
        Kind::Snapshot => {
            rng.pick(&[json!({ "blockStorageRef": "v0" }), json!({ "instanceRef": "i0" }), json!({})])
        }
        Kind::Backup => json!({ "blockStorageRef": rng.pick(&["v0", "v1"]) }),
        Kind::BackupSchedule => json!({ "everyHours": rng.below(25), "keep": 1 + rng.below(9) }),
        Kind::BackupBucket => {
            json!({ "place": "s3://mine", "endpoint": "https://s3.example", "accessKeyId": "a", "secretAccessKey": "b" })
        }
        Kind::ObjectGateway => unreachable_gateway(),
        Kind::ObjectStorageAccount => json!({ "quotaGB": rng.below(9) }),
        Kind::BackupTarget => json!({ "place": rng.pick(&["/mnt/a", "/mnt/a", "/mnt/b", "backups"]) }),
        Kind::PriceList => {
            let price = json!({ "item": "instance", "monthly": rng.pick(&["4.50", "4.50", "0", "4,50"]) });
            json!({ "validFrom": "2027-01-01", "currency": "EUR", "prices": [price] })
        }
        Kind::ProviderNetwork => {
            json!({ "interface": rng.pick(&["br0", "br0", "bond0", "-"]), "cidr": { "ipv4": "192.0.2.0/24" } })
        }
        Kind::Model => {
            json!({ "sha256": "a".repeat(64), "license": rng.pick(&["mit", "mit", "apache-2.0", ""]) })
        }
        Kind::ModelEndpoint => json!({
            "modelRef": "b0", "skuRef": "DS", "imageRef": "m0", "storageSkuRef": "LE5K", "zone": "a",
            "subnetRef": rng.pick(&["networks/n/subnets/s", "s"]), "publicIp": rng.one_in(3),
        }),
        Kind::Instance => instance(rng),
        _ => network(rng, urn.kind()),
    }
}

/// Returns the spec of a gateway that never answers, so that no account changes in the background.
pub(crate) fn unreachable_gateway() -> Value {
    json!({ "endpoint": "http://127.0.0.1:1", "adminEndpoints": ["http://127.0.0.1:2"], "accessKeyId": "a", "secretAccessKey": "b" })
}

/// Generates a tenant spec. `acme` and `globex` always keep their owner, so that the run can continue.
fn tenant(rng: &mut SeededRng, name: &str) -> Value {
    let owners = match name {
        "acme" => vec![OWNER],
        "globex" => vec![NEIGHBOUR],
        _ => rng.pick(&[vec![OWNER], vec![NEIGHBOUR, OWNER], vec![]]),
    };
    json!({ "owners": owners, "quota": quota(rng), "suspended": name == "initech" && rng.one_in(3) })
}

fn quota(rng: &mut SeededRng) -> Value {
    let quota = rng.pick(&["instances", "volumes", "storageGB", "publicIps", "addresses", "resources"]);
    if rng.one_in(3) { json!({ quota: 3 + rng.below(20) }) } else { json!({}) }
}

fn assignment(rng: &mut SeededRng) -> Value {
    let role = rng.pick_weighted(&[
        (4, "seca.workspace-editor"),
        (3, "seca.workspace-viewer"),
        (2, "seca.workspace-admin"),
        (2, "seca.admin"),
        (2, "seca.region-admin"),
        (3, "custom"),
        (1, "missing"),
    ]);
    let subject = rng.pick_weighted(&[
        (4, EDITOR),
        (3, VIEWER),
        (5, SERVICE_ACCOUNT),
        (3, REVOKED),
        (1, "*"),
        (1, OUTSIDER),
    ]);
    let scope = rng.pick_weighted(&[
        (4, json!({ "workspaces": ["w"] })),
        (2, json!({})),
        (1, json!({ "workspaces": ["v", "w"] })),
        (1, json!({ "tenants": ["globex"] })),
        (1, json!({ "regions": ["elsewhere"] })),
    ]);
    json!({ "roles": [role], "subs": [subject], "scopes": [scope] })
}

fn instance(rng: &mut SeededRng) -> Value {
    let volumes = ["v0", "v1", "v2", "v3", "v4"];
    let sku = rng.pick(&["skus/DXS", "skus/seca.ds", "skus/seca.dl", "DXS"]);
    let mut spec = json!({ "skuRef": sku, "zone": rng.pick_weighted(&[(4, "a"), (2, "b"), (1, "c")]), "bootVolume": { "deviceRef": rng.pick(&volumes) } });
    if rng.one_in(3) {
        spec["dataVolumes"] = json!([{ "deviceRef": rng.pick(&volumes) }]);
    }
    if rng.one_in(3) {
        spec["primaryNicRef"] = json!(rng.pick(&["nics/c0", "c1"]));
    }
    if rng.one_in(4) {
        spec["securityGroupRef"] = json!(rng.pick(&["g0", "g1"]));
    }
    if rng.one_in(3) {
        spec["userData"] = json!(rng.pick(&["#!/bin/sh\necho '$(id)'; -- \u{0}", "", "{{ x }}"]));
    }
    if rng.one_in(4) {
        spec["antiAffinityGroup"] = json!("apart");
    }
    spec
}

fn network(rng: &mut SeededRng, kind: Kind) -> Value {
    match kind {
        Kind::Network => {
            let cidr = rng.pick_weighted(&[
                (6, "10.0.0.0/16"),
                (1, "10.1.0.0/16"),
                (1, "0.0.0.0/16"),
                (1, "8.8.0.0/16"),
            ]);
            let mut spec = json!({ "cidr": { "ipv4": cidr }, "skuRef": "skus/n1k" });
            if rng.one_in(4) {
                spec["additionalCidrs"] = json!([{ "ipv4": rng.pick(&["10.2.0.0/16", "10.0.0.0/24"]) }]);
            }
            if rng.one_in(4) {
                spec["cidr"]["ipv6"] = json!("fd00::/56");
            }
            spec
        }
        Kind::Subnet => {
            let cidr = rng.pick(&["10.0.1.0/29", "10.0.1.0/29", "0.0.0.0/29", "10.0.2.0/30"]);
            let zone = rng.pick_weighted(&[(7, "a"), (1, "c")]);
            json!({ "cidr": { "ipv4": cidr }, "zone": zone, "routeTableRef": rng.pick_weighted(&[(9, "rt"), (1, "none")]) })
        }
        Kind::RouteTable => {
            let target =
                rng.pick(&["internet-gateways/gw", "internet-gateways/gx", "instances/i0", "nics/c0"]);
            json!({ "routes": [{ "destinationCidrBlock": "0.0.0.0/0", "targetRef": target }] })
        }
        Kind::InternetGateway => json!({ "egressOnly": rng.one_in(2) }),
        Kind::Nic => {
            let subnet =
                rng.pick(&["networks/n/subnets/s", "networks/n/subnets/t", "subnets/s", "subnets/t"]);
            let mut spec = json!({ "subnetRef": subnet });
            if rng.one_in(3) {
                spec["addresses"] = json!([rng.pick(&["10.0.1.1", "10.0.1.2", "10.0.1.9", "0.0.0.0"])]);
            }
            if rng.one_in(3) {
                spec["publicIpRefs"] = json!([rng.pick(&["p0", "p1", "p2"])]);
            }
            if rng.one_in(4) {
                spec["securityGroupRefs"] = json!([rng.pick(&["g0", "g1"])]);
            }
            spec
        }
        Kind::Certificate => json!({ "domains": [rng.pick(&["a.example", "b.example", "*.example"])] }),
        Kind::NatGateway => {
            json!({ "nicRef": rng.pick(&["c4", "c4", "c3"]), "publicIpRef": rng.pick(&["p2", "p2", "p1"]), "zone": "a" })
        }
        Kind::LoadBalancer => {
            let target = json!({ "members": Vec::from_iter(rng.one_in(3).then(|| rng.pick(&["c0", "c5"]))) });
            let frontend =
                json!({ "port": rng.pick(&[80, 80, 443, 0]), "protocol": "tcp", "target": target });
            json!({ "nicRef": rng.pick(&["c5", "c5", "c5", "c4"]), "frontends": [frontend] })
        }
        Kind::PublicIp => {
            let mut spec = json!({ "version": rng.pick(&["IPv4", "IPv4", "IPv4", "IPv6"]) });
            if rng.one_in(4) {
                spec["address"] = json!(rng.pick(&["203.0.113.1", "198.51.100.1"]));
            }
            spec
        }
        Kind::SecurityGroup => {
            let source = rng.pick(&["10.0.0.0/8", "security-groups/g0", "instances/i0", "nics/c0"]);
            let mut spec = json!({ "rules": [{ "direction": "ingress", "sourceRef": [source] }] });
            if rng.one_in(2) {
                spec["ruleRefs"] = json!([rng.pick(&["r0", "r1"])]);
            }
            spec
        }
        Kind::SecurityGroupRule => json!({ "direction": "egress", "ports": { "from": rng.below(100) } }),
        Kind::AddressPool => {
            json!({ "blocks": rng.pick(&[["203.0.113.0/31"], ["203.0.113.2/31"], ["2001:db8::/127"]]) })
        }
        other => unreachable!("{other} is no network kind"),
    }
}
