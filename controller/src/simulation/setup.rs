//! The resources that a run starts with.

use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

/// Returns the setup script of a run: a tenant with quotas, a network, a pool of public addresses.
pub(super) fn script() -> Vec<(Urn, Value, bool)> {
    let quota =
        json!({"instances": 4, "vCPU": 6, "volumes": 5, "storageGB": 10, "publicIps": 2, "addresses": 4});
    let in_workspace = |kind, name| Urn::in_workspace(kind, "t1", "w1", name);
    let mut script = vec![
        (Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "quota": quota}), true),
        (Urn::global(Kind::AddressPool, "p"), json!({"blocks": ["203.0.113.0/30"]}), true),
        (Urn::in_tenant(Kind::Workspace, "t1", "w1"), json!({}), false),
        (
            in_workspace(Kind::Network, "n"),
            json!({"cidr": {"ipv4": "10.0.0.0/16"}, "skuRef": "seca.n1k"}),
            false,
        ),
        (
            Urn::in_network(Kind::RouteTable, "t1", "w1", "n", "r"),
            json!({"routes": [{"destinationCidrBlock": "0.0.0.0/0", "targetRef": "instances/i0"}]}),
            false,
        ),
        (
            Urn::in_network(Kind::Subnet, "t1", "w1", "n", "s"),
            json!({"cidr": {"ipv4": "10.0.1.0/28"}, "zone": "a", "routeTableRef": "r"}),
            false,
        ),
    ];
    for volume in ["v0", "v1", "v2"] {
        script.push((
            in_workspace(Kind::BlockStorage, volume),
            json!({"sizeGB": 1, "skuRef": "seca.le500"}),
            false,
        ));
    }
    script
}
