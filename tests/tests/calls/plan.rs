//! Generates the next call. It uses few names so that calls collide, and mostly valid input so that they get past validation.

use rempart_api::{Kind, Urn, Verbs};
use rempart_model::State;
use serde_json::{Map, Value, json};

use crate::calls::callers::{EDITOR, NEIGHBOUR, OPERATOR, OUTSIDER, OWNER, REVOKED, SERVICE_ACCOUNT, VIEWER};
use crate::calls::spec;
use rempart_tests::SeededRng;

/// A call and its caller.
#[derive(Debug, Clone)]
pub(crate) struct Call {
    pub(crate) caller: &'static str,
    pub(crate) urn: Urn,
    pub(crate) operation: Operation,
    /// `if-unmodified-since`
    pub(crate) version: Option<u64>,
}

/// The operation of a call.
#[derive(Debug, Clone)]
pub(crate) enum Operation {
    Get,
    /// Lists all pages, with at most `limit` items each.
    List {
        limit: usize,
        labels: &'static str,
    },
    /// A PUT with this body.
    Put(String),
    /// A create-only PUT with this body.
    Create(String),
    Delete,
    Action(&'static str),
    /// An unsupported method, or a nonexistent path.
    Unsupported {
        method: &'static str,
        subpath: &'static str,
    },
}

/// Selectors over the labels that bodies have.
pub(crate) const SELECTORS: [&str; 7] = ["", "", "tier=gold", "tier!=gold", "!tier", "n>4", "tier,n<=7"];

/// Generates the next call from the current state.
pub(crate) fn next(rng: &mut SeededRng, state: &State, key: &str) -> Call {
    let caller = rng.pick_weighted(&[
        (9, OWNER),
        (5, OPERATOR),
        (3, EDITOR),
        (1, VIEWER),
        (3, NEIGHBOUR),
        (2, OUTSIDER),
        (3, SERVICE_ACCOUNT),
        (1, REVOKED),
    ]);
    let kind = kind(rng, caller);
    let mut urn = urn(rng, caller, kind);
    let kinds = kind.info();
    let acts = !kinds.actions.is_empty() && state.get(&urn).is_some() && rng.one_in(5);
    let operation = match rng.below(20) {
        _ if acts => Operation::Action(rng.pick(kinds.actions)),
        0..=2 => Operation::Get,
        3..=5 => Operation::List { limit: rng.pick(&[1, 2, 3, 1000]), labels: rng.pick(&SELECTORS) },
        6..=7 if is_deletable(state, &urn) => Operation::Delete,
        8..=9 if !kinds.actions.is_empty() => Operation::Action(rng.pick(kinds.actions)),
        10 if rng.one_in(3) => unusual_operation(rng),
        11 => Operation::Create(body(rng, state, &mut urn, key)),
        _ => Operation::Put(body(rng, state, &mut urn, key)),
    };
    let now = state.get(&urn).map_or(1, |object| object.resource_version);
    let version = match rng.below(14) {
        0 | 1 => Some(now),
        2 => Some(rng.pick(&[0, now + 1, now.saturating_sub(1)])),
        _ => None,
    };
    let version =
        version.filter(|_| matches!(operation, Operation::Put(_) | Operation::Delete | Operation::Action(_)));
    Call { caller, urn, operation, version }
}

/// Returns calls that random ones rarely amount to: the lives of an S3 account, a workspace key, a NAT gateway and a load balancer
/// with all that they need, an outsider's success, a drain, and lists of roles and keys.
pub(crate) fn rare_calls() -> Vec<Call> {
    let prerequisites = [
        (Kind::ObjectGateway, super::spec::unreachable_gateway()),
        (Kind::AddressPool, json!({ "blocks": ["198.51.100.8/32"] })),
        (Kind::PublicIp, json!({ "version": "IPv4" })),
        (Kind::Network, json!({ "cidr": { "ipv4": "10.0.0.0/16" }, "skuRef": "n1k" })),
        (
            Kind::RouteTable,
            json!({ "routes": [{ "destinationCidrBlock": "0.0.0.0/0", "targetRef": "internet-nat-gateway-instances/x" }] }),
        ),
        (Kind::Subnet, json!({ "cidr": { "ipv4": "10.0.1.0/24" }, "routeTableRef": "x", "zone": "" })),
        (Kind::Nic, json!({ "subnetRef": "networks/x/subnets/x" })),
    ];
    let services = [
        (Kind::ObjectStorageAccount, json!({})),
        (Kind::WorkspaceKey, json!({ "workspaceRef": "workspaces/w" })),
        (Kind::NatGateway, json!({ "nicRef": "x", "publicIpRef": "x", "zone": "a" })),
        (
            Kind::LoadBalancer,
            json!({ "nicRef": "x", "frontends": [{ "port": 80, "protocol": "tcp", "target": { "members": [] } }] }),
        ),
    ];
    let call = |kind: Kind, operation| Call {
        caller: if matches!(kind, Kind::AddressPool | Kind::ObjectGateway | Kind::Host) {
            OPERATOR
        } else {
            OWNER
        },
        urn: Urn::in_network(kind, "acme", "w", "x", "x").sibling(kind, "x"),
        operation,
        version: None,
    };
    let put = |(kind, spec): &(Kind, Value)| call(*kind, Operation::Put(json!({ "spec": spec }).to_string()));
    let end =
        |item: &(Kind, Value)| [call(item.0, Operation::Get), put(item), call(item.0, Operation::Delete)];
    let lives = services.iter().flat_map(|service| std::iter::once(put(service)).chain(end(service)));
    let teardown = prerequisites.iter().rev().flat_map(end);
    let regions = names(Kind::Region).iter().map(|name| Call {
        caller: OUTSIDER,
        urn: Urn::global(Kind::Region, name),
        operation: Operation::Get,
        version: None,
    });
    let others = [
        put(&(Kind::Host, json!({ "zone": "a" }))),
        call(Kind::Host, Operation::Action("drain")),
        call(Kind::Host, Operation::Delete),
        call(Kind::Role, Operation::List { limit: 1000, labels: "" }),
        call(Kind::WorkspaceKey, Operation::List { limit: 1000, labels: "" }),
        Call { caller: OUTSIDER, ..put(&services[1]) },
    ];
    prerequisites.iter().map(put).chain(lives).chain(teardown).chain(regions).chain(others).collect()
}

/// Returns the final calls: rewrites every resource unchanged, deletes it (dependents first), and then reads one name of each kind.
pub(crate) fn teardown_calls(state: &State) -> Vec<Call> {
    const ORDER: [Kind; 42] = [
        Kind::ObjectStorageAccount,
        Kind::ObjectGateway,
        Kind::ModelEndpoint,
        Kind::LoadBalancer,
        Kind::NatGateway,
        Kind::Certificate,
        Kind::Instance,
        Kind::Snapshot,
        Kind::Backup,
        Kind::BackupSchedule,
        Kind::BackupBucket,
        Kind::Image,
        Kind::Nic,
        Kind::PublicIp,
        Kind::SecurityGroup,
        Kind::SecurityGroupRule,
        Kind::Subnet,
        Kind::RouteTable,
        Kind::InternetGateway,
        Kind::Network,
        Kind::BlockStorage,
        Kind::WorkspaceQuota,
        Kind::WorkspaceKey,
        Kind::Budget,
        Kind::NotificationChannel,
        Kind::Workspace,
        Kind::RoleAssignment,
        Kind::Role,
        Kind::ServiceAccount,
        Kind::SshKey,
        Kind::User,
        Kind::TokenRevocation,
        Kind::AddressPool,
        Kind::ProviderNetwork,
        Kind::PriceList,
        Kind::BackupTarget,
        Kind::Model,
        Kind::Host,
        Kind::InstanceSku,
        Kind::StorageSku,
        Kind::NetworkSku,
        Kind::Tenant,
    ];
    let owner = |urn: &Urn| match urn.tenant() {
        "acme" => Some(OWNER),
        "globex" => Some(NEIGHBOUR),
        "" | "public" => Some(OPERATOR),
        _ => None,
    };
    let call =
        |urn: &Urn, operation| Some(Call { caller: owner(urn)?, urn: urn.clone(), operation, version: None });
    let mut calls = Vec::new();
    for kind in ORDER {
        for object in state
            .of_kind(kind)
            .filter(|object| object.urn.name() != "public" && is_deletable(state, &object.urn))
        {
            let again = Operation::Put(json!({ "spec": object.spec.to_json() }).to_string());
            let operations = [Operation::Get, again, Operation::Delete];
            calls.extend(operations.into_iter().filter_map(|operation| call(&object.urn, operation)));
        }
        let (tenant, name) = (if kind.info().catalogue { "public" } else { "acme" }, names(kind)[0]);
        let deleted = Urn::in_network(kind, tenant, "w", "n", name).sibling(kind, name);
        calls.extend(
            [Operation::Delete, Operation::Get].into_iter().filter_map(|operation| call(&deleted, operation)),
        );
    }
    calls
}

/// Returns whether the test may delete `urn`. A suspended tenant is deleted gradually in the background, which would make responses
/// depend on timing.
fn is_deletable(state: &State, urn: &Urn) -> bool {
    urn.kind() != Kind::Tenant || !state.is_suspended(urn.name())
}

fn unusual_operation(rng: &mut SeededRng) -> Operation {
    let (method, beneath) =
        rng.pick(&[("PATCH", ""), ("POST", ""), ("POST", "/explode"), ("GET", "/start"), ("GET", "/a/b")]);
    Operation::Unsupported { method, subpath: beneath }
}

/// Picks a kind, favouring those with many dependencies and those that the caller is responsible for.
fn kind(rng: &mut SeededRng, caller: &str) -> Kind {
    const OPERATOR_KINDS: [(usize, Kind); 15] = [
        (1, Kind::ObjectGateway),
        (3, Kind::Host),
        (3, Kind::Tenant),
        (2, Kind::AddressPool),
        (2, Kind::ProviderNetwork),
        (1, Kind::PriceList),
        (2, Kind::BackupTarget),
        (2, Kind::Model),
        (2, Kind::TokenRevocation),
        (1, Kind::User),
        (1, Kind::Region),
        (2, Kind::InstanceSku),
        (2, Kind::StorageSku),
        (2, Kind::NetworkSku),
        (1, Kind::Image),
    ];
    const TENANT_KINDS: [(usize, Kind); 30] = [
        (2, Kind::ObjectStorageAccount),
        (2, Kind::Role),
        (4, Kind::RoleAssignment),
        (3, Kind::Workspace),
        (2, Kind::WorkspaceQuota),
        (2, Kind::Budget),
        (2, Kind::NotificationChannel),
        (2, Kind::ServiceAccount),
        (2, Kind::SshKey),
        (9, Kind::Instance),
        (6, Kind::BlockStorage),
        (2, Kind::Snapshot),
        (2, Kind::Backup),
        (2, Kind::BackupSchedule),
        (2, Kind::BackupBucket),
        (2, Kind::ModelEndpoint),
        (5, Kind::LoadBalancer),
        (6, Kind::NatGateway),
        (2, Kind::Certificate),
        (2, Kind::Image),
        (2, Kind::Network),
        (4, Kind::Subnet),
        (3, Kind::RouteTable),
        (3, Kind::InternetGateway),
        (9, Kind::Nic),
        (3, Kind::PublicIp),
        (3, Kind::SecurityGroup),
        (2, Kind::SecurityGroupRule),
        (1, Kind::InstanceSku),
        (1, Kind::StorageSku),
    ];
    if (caller == OPERATOR) == rng.one_in(8) {
        rng.pick_weighted(&TENANT_KINDS)
    } else {
        rng.pick_weighted(&OPERATOR_KINDS)
    }
}

/// Names of a kind's resources.
pub(crate) fn names(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::Region => &["local", "other"],
        Kind::Role => &["custom", "other", "seca.workspace-viewer"],
        Kind::RoleAssignment => &["ed", "vic", "robot", "rita", "extra"],
        Kind::Workspace | Kind::WorkspaceQuota => &["w", "v", "u"],
        Kind::InstanceSku => &["seca.dxs", "DS", "own"],
        Kind::StorageSku => &["seca.le500", "LE5K", "own"],
        Kind::NetworkSku => &["seca.n1k", "N5K", "own"],
        Kind::Instance => &["i0", "i1", "i2"],
        Kind::BlockStorage => &["v0", "v1", "v2", "v3", "v4"],
        Kind::Image => &["m0", "m1"],
        Kind::Network => &["n", "m"],
        Kind::Subnet => &["s", "t"],
        Kind::RouteTable => &["rt"],
        Kind::InternetGateway => &["gw", "gx"],
        Kind::Nic => &["c0", "c1", "c2", "c3", "c4", "c5"],
        Kind::PublicIp => &["p0", "p1", "p2"],
        Kind::SecurityGroup => &["g0", "g1"],
        Kind::SecurityGroupRule => &["r0", "r1"],
        Kind::Tenant => &["acme", "globex", "initech", "hooli"],
        Kind::Host => &["h1", "h2"],
        Kind::ServiceAccount => &["robot", "spare"],
        Kind::SshKey
        | Kind::WorkspaceKey
        | Kind::NotificationChannel
        | Kind::ObjectGateway
        | Kind::ObjectStorageAccount => &["ada"],
        Kind::Session => unreachable!("it has no generic routes"),
        Kind::TokenRevocation | Kind::User => &["one", "two"],
        Kind::AddressPool => &["a1", "a2"],
        // There is no host that could take a snapshot or backup.
        Kind::Snapshot | Kind::Backup | Kind::BackupSchedule | Kind::BackupBucket => &["k0"],
        Kind::BackupTarget | Kind::Model | Kind::ProviderNetwork | Kind::PriceList | Kind::Budget => &["b0"],
        // No model gets its file.
        Kind::ModelEndpoint => &["e0"],
        Kind::LoadBalancer | Kind::Certificate | Kind::NatGateway => &["l0"],
        Kind::Migration => &["g0"],
    }
}

fn urn(rng: &mut SeededRng, caller: &str, kind: Kind) -> Urn {
    let home = if caller == NEIGHBOUR { "globex" } else { "acme" };
    let is_catalogue = kind.info().verbs == Verbs::ReadOnly;
    let tenant = if is_catalogue && rng.one_in(3) != (caller == OPERATOR) {
        "public"
    } else {
        rng.pick_weighted(&[
            (30, home),
            (2, "globex"),
            (2, "acme"),
            (1, "initech"),
            (1, "public"),
            (1, "nowhere"),
        ])
    };
    let workspace = rng.pick_weighted(&[(14, "w"), (2, "v"), (1, "none")]);
    let network = rng.pick_weighted(&[(12, "n"), (2, "m"), (1, "none")]);
    let name = rng.pick(names(kind));
    Urn::in_network(kind, tenant, workspace, network, name).sibling(kind, name)
}

/// Generates a body for the item. Occasionally makes the body or the item's name invalid.
fn body(rng: &mut SeededRng, state: &State, urn: &mut Urn, key: &str) -> String {
    let mut spec = match state.get(urn) {
        // Reuse the spec sometimes: many fields are immutable, so a different one is usually refused.
        Some(object) if rng.one_in(3) => object.spec.to_json(),
        _ => spec::generate(rng, urn, key),
    };
    let mut body = Map::new();
    if rng.one_in(2) {
        let mut labels = Map::new();
        if rng.one_in(2) {
            labels.insert("tier".to_owned(), json!(rng.pick(&["gold", "iron"])));
        }
        labels.insert("n".to_owned(), json!(rng.below(10).to_string()));
        body.insert("labels".to_owned(), labels.into());
    }
    if rng.one_in(3) {
        body.insert(
            "annotations".to_owned(),
            json!({ "note": format!("{} 'quoted' \u{202e}", rng.below(100)) }),
        );
    }
    if rng.one_in(4) {
        body.insert(
            "metadata".to_owned(),
            json!({ "name": urn.name(), "tenant": urn.tenant(), "region": "local" }),
        );
    }
    match rng.below(28) {
        0 => {
            let field = rng.pick(&["name", "tenant", "workspace", "network", "region"]);
            body.insert("metadata".to_owned(), json!({ field: "elsewhere" }));
        }
        1 => _ = body.insert("labels".to_owned(), json!({ "tier": "x".repeat(63 + rng.below(2)) })),
        2 => {
            let invalid =
                [json!({ "a": 1 }), json!([]), json!({ "": "x" }), json!({ "k": null }), json!({ "k": "v" })];
            let field = rng.pick(&["labels", "annotations", "extensions"]);
            body.insert(field.to_owned(), rng.pick(&invalid));
        }
        3..=5 => mutate(rng, &mut spec),
        6 => spec = Value::Null,
        7 => {
            let invalid = ["Upper", "under_score", "-dash", "two..dots", &"x".repeat(65), &"x".repeat(129)];
            *urn = urn.with_name(rng.pick(&invalid));
        }
        8 if rng.one_in(2) => {
            return rng.pick(&["", "{", "[]", "null", "5", "{\"spec\": 1e999}", "{}{}"]).to_owned();
        }
        _ => {}
    }
    if !spec.is_null() || rng.one_in(2) {
        body.insert("spec".to_owned(), spec);
    }
    Value::Object(body).to_string()
}

/// Mutates a spec by changing a value, removing a field or adding an unknown one.
fn mutate(rng: &mut SeededRng, spec: &mut Value) {
    let Value::Object(members) = spec else { return };
    let keys: Vec<String> = members.keys().cloned().collect();
    let unusual = [
        json!(null),
        json!(-1),
        json!(1.5),
        json!("text"),
        json!([]),
        json!({}),
        json!(u64::MAX),
        json!(true),
    ];
    match rng.below(4) {
        0 => _ = members.insert("hostName".to_owned(), json!("h1")),
        1 if !keys.is_empty() => _ = members.remove(&rng.pick(&keys)),
        _ if !keys.is_empty() => {
            let value = rng.pick(&unusual);
            members.insert(rng.pick(&keys), value);
        }
        _ => {}
    }
}
