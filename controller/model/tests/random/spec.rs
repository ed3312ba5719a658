//! The small set of resource names, and generators for their specs.

mod network;

use rempart_api::storage::{BlobFormat, BlobSpec};
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use crate::operation::{ResourceId, ResourceKind};

pub(crate) fn name_of_host(host: u8) -> String {
    format!("h{}", host % 4)
}

pub(crate) fn storage_sku() -> Value {
    json!({"iops": 1, "minVolumeSize": 1, "type": "local-durable"})
}

pub(crate) fn blob(content: u8) -> BlobSpec {
    BlobSpec {
        sha256: format!("{content}").repeat(64),
        format: BlobFormat::Raw,
        size_bytes: 1,
        virtual_size_bytes: u64::from(content) << 30,
    }
}

pub(crate) fn urn(resource: ResourceId) -> Urn {
    let tenant = ["t1", "t2", "public"][usize::from(resource.tenant)];
    let workspace = ["w1", "w2"][usize::from(resource.workspace)];
    let in_workspace = |kind, letter: char| {
        Urn::in_workspace(kind, tenant, workspace, &format!("{letter}{}", resource.name))
    };
    let pair = |kind, letter: char| {
        Urn::in_workspace(kind, tenant, workspace, &format!("{letter}{}", resource.name % 2))
    };
    match resource.kind {
        ResourceKind::Tenant => Urn::global(Kind::Tenant, tenant),
        ResourceKind::Workspace => Urn::in_tenant(Kind::Workspace, tenant, workspace),
        ResourceKind::InstanceSku => {
            Urn::in_tenant(Kind::InstanceSku, tenant, &format!("s{}", resource.name))
        }
        ResourceKind::StorageSku => {
            Urn::in_tenant(Kind::StorageSku, tenant, &format!("s{}", resource.name % 2))
        }
        ResourceKind::Volume => in_workspace(Kind::BlockStorage, 'v'),
        ResourceKind::Instance => in_workspace(Kind::Instance, 'i'),
        ResourceKind::Image => Urn::in_tenant(Kind::Image, tenant, &format!("m{}", resource.name % 2)),
        ResourceKind::Network => pair(Kind::Network, 'n'),
        ResourceKind::Subnet => {
            let network = format!("n{}", resource.name % 2);
            Urn::in_network(Kind::Subnet, tenant, workspace, &network, &format!("s{}", resource.name / 2))
        }
        ResourceKind::Nic => in_workspace(Kind::Nic, 'c'),
        ResourceKind::PublicIp => in_workspace(Kind::PublicIp, 'p'),
        ResourceKind::Group => pair(Kind::SecurityGroup, 'g'),
        ResourceKind::Rule => pair(Kind::SecurityGroupRule, 'r'),
        ResourceKind::Pool => Urn::global(Kind::AddressPool, &format!("p{}", resource.name % 2)),
        ResourceKind::RouteTable => {
            Urn::in_network(Kind::RouteTable, tenant, workspace, &format!("n{}", resource.name % 2), "r0")
        }
        ResourceKind::Gateway => in_workspace(Kind::InternetGateway, 'g'),
        ResourceKind::Host => Urn::global(Kind::Host, &format!("h{}", resource.name % 4)),
        ResourceKind::Account => {
            Urn::in_tenant(Kind::ServiceAccount, tenant, &format!("a{}", resource.name % 2))
        }
        ResourceKind::WorkspaceQuota => Urn::in_tenant(Kind::WorkspaceQuota, tenant, workspace),
        ResourceKind::Role => Urn::in_tenant(Kind::Role, tenant, &format!("r{}", resource.name % 2)),
        ResourceKind::Assignment => {
            Urn::in_tenant(Kind::RoleAssignment, tenant, &format!("r{}", resource.name % 2))
        }
        ResourceKind::Revocation => Urn::global(Kind::TokenRevocation, &format!("r{}", resource.name % 3)),
    }
}

/// Generates a spec for `resource.kind`. Most choices are valid.
pub(crate) fn spec(resource: ResourceId, choice: u16) -> Value {
    let bits = |position: u16, count: u16| choice >> position & ((1 << count) - 1);
    let volume = |number: u16| format!("v{}", number % 5);
    let sku =
        if bits(0, 4) == 0 { "s9" } else { ["s0", "skus/S0", "seca.s0", "s1"][usize::from(bits(0, 2))] };
    match resource.kind {
        ResourceKind::Tenant => {
            let owners = if choice.is_multiple_of(9) { vec![] } else { vec!["alice"] };
            json!({"owners": owners, "suspended": bits(0, 3) == 1, "quota": quota(choice)})
        }
        ResourceKind::WorkspaceQuota => json!({"quota": quota(choice)}),
        ResourceKind::Workspace => json!({"note": choice % 3}),
        ResourceKind::InstanceSku => json!({"vCPU": choice % 5, "ram": 1}),
        ResourceKind::StorageSku => storage_sku(),
        ResourceKind::Volume => {
            let mut spec = json!({"sizeGB": bits(4, 3), "skuRef": if sku == "s1" { "s0" } else { sku }});
            if bits(6, 3) == 0 {
                spec["sourceImageRef"] = json!(format!("images/m{}", bits(9, 1)));
            }
            spec
        }
        ResourceKind::Instance => {
            let zone = ["a", "a", "a", "a", "a", "a", "a", "b"][usize::from(bits(2, 3))];
            let boot = if bits(5, 3) == 0 { u16::from(resource.name) + 1 } else { u16::from(resource.name) };
            let mut spec = json!({"skuRef": sku, "zone": zone, "bootVolume": {"deviceRef": volume(boot)}});
            if bits(7, 2) == 3 {
                let device = if bits(9, 2) == 3 {
                    "workspaces/w2/block-storages/v0".into()
                } else {
                    volume(bits(9, 3))
                };
                spec["dataVolumes"] = json!([{"deviceRef": device}]);
            }
            if bits(12, 2) == 3 {
                spec["antiAffinityGroup"] = json!("apart");
            }
            if bits(9, 2) == 1 {
                spec["primaryNicRef"] = json!(format!("nics/c{}", bits(10, 2)));
                spec["securityGroupRef"] = json!(format!("g{}", bits(11, 1)));
            }
            match bits(13, 2) {
                1 => spec["userData"] = json!(format!("#{}", bits(14, 2))),
                2 => spec["sshKeys"] = json!([format!("key {}", bits(11, 1))]),
                _ => {}
            }
            spec
        }
        ResourceKind::Image => {
            let source = format!("workspaces/w1/block-storages/{}", volume(bits(0, 3)));
            json!({"blockStorageRef": source, "cpuArchitecture": "amd64", "boot": if bits(4, 1) == 0 { "UEFI" } else { "BIOS" }})
        }
        ResourceKind::Network
        | ResourceKind::Subnet
        | ResourceKind::RouteTable
        | ResourceKind::Nic
        | ResourceKind::PublicIp
        | ResourceKind::Group
        | ResourceKind::Rule
        | ResourceKind::Pool => network::spec(resource, choice),
        ResourceKind::Gateway => json!({"egressOnly": choice.is_multiple_of(2)}),
        ResourceKind::Account => {
            let key = |kid: u16| json!({"kid": kid.to_string(), "kty": "OKP", "crv": "Ed25519", "x": "A".repeat(43)});
            json!({"keys": [key(bits(0, 1)), key(bits(1, 1))]})
        }
        ResourceKind::Role => {
            let resources = [["*"], ["instances/*"], ["instances/i0"], [""]][usize::from(bits(0, 2))];
            json!({"permissions": [{"provider": "seca.compute", "resources": resources, "verb": ["get", "put"]}]})
        }
        ResourceKind::Assignment => {
            let roles = [["r0"], ["r1"], ["seca.admin"], ["r2"]][usize::from(bits(0, 2))];
            let subjects = [["bob"], ["*"]][usize::from(bits(2, 1))];
            let workspaces = [vec![], vec!["w1"], vec!["w1", "w3"]];
            json!({"roles": roles, "subs": subjects, "scopes": [{"workspaces": workspaces[usize::from(bits(3, 2) % 3)]}]})
        }
        ResourceKind::Revocation => json!({"subject": if bits(0, 1) == 0 { "alice" } else { "bob" }}),
        ResourceKind::Host => {
            let mut spec =
                json!({"zone": if bits(0, 4) == 0 { "b" } else { "a" }, "cordoned": bits(4, 2) == 0});
            if bits(6, 1) == 1 {
                let percent = |some: [u32; 2], bit| some[usize::from(bits(bit, 1))];
                spec["overcommit"] = json!({
                    "vcpuPercent": percent([100, 300], 7),
                    "memoryPercent": percent([50, 150], 8),
                    "diskPercent": percent([25, 200], 9),
                });
            }
            spec
        }
    }
}

/// Generates a quota that is occasionally small enough to be exceeded.
fn quota(choice: u16) -> Value {
    let countables =
        ["instances", "vCPU", "volumes", "storageGB", "publicIps", "addresses", "resources", "ramGB"];
    match choice >> 8 & 3 {
        0 => json!({countables[usize::from(choice >> 10 & 7)]: choice >> 13}),
        _ => json!({}),
    }
}
