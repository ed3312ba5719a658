//! Model-based tests: several callers make random calls to a live controller, and each response is compared with the model (status,
//! class, invalid fields, versions, states, pages). A concurrent test checks that nothing is lost, duplicated or dangling.
//!
//! A failure prints its seed. `CALLS_SEEDS=1,2,3` runs only those seeds, and `CALLS_LENGTH=10000` lengthens each run.

mod callers;
mod concurrency;
mod model;
mod plan;
mod spec;
mod wire;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rempart_api::client::Client;
use rempart_api::{Kind, StringMap, Urn, Verbs};
use rempart_model::{PutCommand, Spec};
use rempart_tests::Cluster;
use serde_json::json;
use uuid::Uuid;

use crate::calls::callers::{AccountKey, OPERATOR, OUTSIDER, OWNER};
use crate::calls::model::{Expected, Model};
use crate::calls::plan::{Call, Operation};
use crate::calls::wire::HttpDriver;
use rempart_tests::SeededRng;

/// The seeds of every run. `REMPART_SEED` adds one.
const SEEDS: [u64; 3] = [1, 2, 3];
/// Calls per run.
const CALLS_PER_RUN: usize = 1500;
/// The number of preceding calls that are printed with a failure.
const CONTEXT_CALLS: usize = 12;

/// The number of times each outcome occurred.
type Coverage = BTreeMap<String, usize>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_match_the_model() {
    let numbers = |name: &str| -> Option<Vec<u64>> {
        let text = std::env::var(name).ok()?;
        Some(text.split(',').map(|number| number.trim().parse().expect("numbers")).collect())
    };
    let requested = numbers("CALLS_SEEDS");
    let ordinary = || SEEDS.into_iter().chain(numbers("REMPART_SEED").unwrap_or_default()).collect();
    let seeds = requested.clone().unwrap_or_else(ordinary);
    let length = numbers("CALLS_LENGTH")
        .map_or(CALLS_PER_RUN, |requested| usize::try_from(requested[0]).expect("a number"));
    let mut exercised = Coverage::new();
    for (position, seed) in seeds.into_iter().enumerate() {
        let mut met = Coverage::new();
        if let Err(difference) = run_seed(seed, length, position % 2 == 0, &mut met).await {
            panic!("CALLS_SEEDS={seed} (of {length} calls): {difference}");
        }
        // Coverage is required only of the fixed seeds.
        if SEEDS.contains(&seed) {
            for (outcome, count) in met {
                *exercised.entry(outcome).or_default() += count;
            }
        }
    }
    if requested.is_none() {
        check_exercised(&exercised);
    }
}

/// Runs one seed against a new controller. `by_spec` selects the status table.
async fn run_seed(seed: u64, length: usize, by_spec: bool, exercised: &mut Coverage) -> Result<(), String> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let table = if by_spec { "spec" } else { "client" };
    let settings = [("REMPART_STATUS_TABLE", table)];
    let cluster = Cluster::start_with(&dir.path().join("c"), 1, &settings).await.expect("a cluster");
    let robot = AccountKey::new();
    let tokens = callers::tokens(&cluster.layout, &robot);
    let wire = HttpDriver::new(&cluster, &tokens, by_spec);
    let founded = catalogue(&cluster.client(1, OPERATOR).expect("a client")).await;
    let mut model = Model::founded(founded, &tokens, &robot.x, &wire.url);
    let mut rng = SeededRng::new(seed);
    let mut last = VecDeque::new();
    let mut calls = VecDeque::from(setup_calls(&robot.x));
    let rare = plan::rare_calls();
    let length = length + rare.len();
    calls.extend(rare);
    for number in 0.. {
        if number == length {
            calls.extend(plan::teardown_calls(&model.state));
        }
        let call = match calls.pop_front() {
            Some(call) => call,
            None if number < length => plan::next(&mut rng, &model.state, &robot.x),
            None => break,
        };
        let expected = model.expected_response(&call);
        record_coverage(exercised, &call, &expected);
        if let Err(difference) = wire.check_response(&call, &expected).await {
            let before: Vec<String> = last.iter().map(|before| format!("  {before:?}")).collect();
            return Err(format!("call {number}: {call:?}\n{difference}\nbefore:\n{}", before.join("\n")));
        }
        if last.len() == CONTEXT_CALLS {
            last.pop_front();
        }
        last.push_back(call);
    }
    Ok(())
}

/// Returns the catalogue with which the cluster was founded.
async fn catalogue(operator: &Client) -> Vec<PutCommand> {
    let mut all = vec![Urn::global(Kind::Tenant, "public")];
    for row in Kind::table().iter().filter(|row| row.catalogue) {
        let page = operator.list(&Urn::in_tenant(row.kind, "public", "")).await.expect("a list");
        all.extend(page.items.iter().map(|item| Urn::in_tenant(row.kind, "public", &item.metadata.name)));
    }
    let mut puts = Vec::new();
    for urn in all {
        let view = operator.get(&urn).await.expect("it is there");
        puts.push(PutCommand {
            if_unmodified_since: None,
            labels: view.labels.unwrap_or_default(),
            annotations: StringMap::new(),
            extensions: StringMap::new(),
            spec: Spec::parse(urn.kind(), &view.spec).expect("a spec"),
            uid: Uuid::now_v7(),
            host: None,
            urn,
        });
    }
    puts
}

/// Returns the setup calls that precede the random ones: two tenants, a workspace in each, and a subject for every role.
fn setup_calls(key: &str) -> Vec<Call> {
    let put = |caller, urn, spec| Call {
        caller,
        urn,
        operation: Operation::Put(json!({ "spec": spec }).to_string()),
        version: None,
    };
    let list = |caller| Call {
        caller,
        urn: Urn::in_tenant(Kind::Workspace, "acme", "w"),
        operation: Operation::List { limit: 1, labels: "" },
        version: None,
    };
    let assigned = |name: &str, role: &str, subject: &str, scope: serde_json::Value| {
        let spec = json!({ "roles": [role], "subs": [subject], "scopes": [scope] });
        put(OWNER, Urn::in_tenant(Kind::RoleAssignment, "acme", name), spec)
    };
    let in_workspace = |kind, name: &str| Urn::in_workspace(kind, "acme", "w", name);
    let in_network = |kind, name: &str| Urn::in_network(kind, "acme", "w", "n", name);
    let route = json!({ "destinationCidrBlock": "0.0.0.0/0", "targetRef": "internet-gateways/gw" });
    let subnet = json!({ "cidr": { "ipv4": "10.0.1.0/29" }, "routeTableRef": "rt", "zone": "a" });
    let instance = json!({ "skuRef": "skus/DXS", "zone": "a", "bootVolume": { "deviceRef": "v0" } });
    let account = json!({ "keys": [{ "kid": callers::KEY, "kty": "OKP", "crv": "Ed25519", "x": key }] });
    vec![
        put(OPERATOR, Urn::global(Kind::Tenant, "acme"), json!({ "owners": [OWNER] })),
        put(OPERATOR, Urn::global(Kind::Tenant, "globex"), json!({ "owners": [callers::NEIGHBOUR] })),
        put(OPERATOR, Urn::global(Kind::AddressPool, "a1"), json!({ "blocks": ["203.0.113.0/31"] })),
        put(OWNER, Urn::in_tenant(Kind::Workspace, "acme", "w"), json!({})),
        put(OWNER, Urn::in_tenant(Kind::Workspace, "acme", "v"), json!({})),
        put(callers::NEIGHBOUR, Urn::in_tenant(Kind::Workspace, "globex", "w"), json!({})),
        put(
            OWNER,
            in_workspace(Kind::Network, "n"),
            json!({ "cidr": { "ipv4": "10.0.0.0/16" }, "skuRef": "skus/n1k" }),
        ),
        put(OWNER, in_workspace(Kind::InternetGateway, "gw"), json!({})),
        put(OWNER, in_network(Kind::RouteTable, "rt"), json!({ "routes": [route] })),
        put(OWNER, in_network(Kind::Subnet, "s"), subnet),
        put(OWNER, in_workspace(Kind::BlockStorage, "v0"), json!({ "sizeGB": 1, "skuRef": "skus/LE500" })),
        put(OWNER, in_workspace(Kind::Instance, "i0"), instance.clone()),
        put(OWNER, in_workspace(Kind::Instance, "i0"), instance),
        Call {
            operation: Operation::Action("start"),
            ..put(OWNER, in_workspace(Kind::Instance, "i0"), json!({}))
        },
        put(OWNER, Urn::in_tenant(Kind::ServiceAccount, "acme", "robot"), account),
        put(OWNER, Urn::in_tenant(Kind::SshKey, "acme", "ada"), json!({ "publicKey": spec::SSH_KEY })),
        assigned("ed", "seca.workspace-editor", callers::EDITOR, json!({ "workspaces": ["w"] })),
        assigned("vic", "seca.workspace-viewer", callers::VIEWER, json!({ "workspaces": ["w"] })),
        assigned("robot", "seca.region-admin", callers::SERVICE_ACCOUNT, json!({})),
        assigned("rita", "seca.admin", callers::REVOKED, json!({})),
        // Of the two workspaces, they see only their own.
        list(callers::EDITOR),
        list(callers::VIEWER),
        list(OWNER),
    ]
}

fn record_coverage(exercised: &mut Coverage, call: &Call, expected: &Expected) {
    let mut count = |what: String| *exercised.entry(what).or_default() += 1;
    let kind = call.urn.kind();
    let operation = match &call.operation {
        Operation::Get => "get",
        Operation::List { .. } => "list",
        Operation::Put(_) => "put",
        Operation::Create(_) => "create",
        Operation::Delete => "delete",
        Operation::Action(action) => action,
        Operation::Unsupported { .. } => "odd",
    };
    let outcome = match expected {
        Expected::Shown { created: true, .. } => "created".to_owned(),
        Expected::Shown { .. } if operation == "put" => "replaced".to_owned(),
        Expected::Refused(no) => no.status.to_string(),
        Expected::Pages(pages) if pages.len() > 1 => "pages".to_owned(),
        _ => "done".to_owned(),
    };
    count(format!("{operation} {kind} {outcome}"));
    count(format!("{operation} {outcome}"));
    count(format!("{operation} {kind}"));
    let refused = matches!(expected, Expected::Refused(_));
    count(format!("{} {}", call.caller, if refused { "refused" } else { "served" }));
    if let (true, Some(_)) = (refused, call.version) {
        count(format!("version {outcome}"));
    }
}

/// Checks that the runs covered the expected outcomes, so that they cannot pass vacuously.
fn check_exercised(exercised: &Coverage) {
    let mut expected = BTreeSet::new();
    let mut expect = |what: String| _ = expected.insert(what);
    for row in Kind::table() {
        let kind = row.kind;
        // No host has anything to move. The model's random logs and the simulator cover migrations.
        if kind == Kind::Migration {
            continue;
        }
        expect(format!("get {kind} 404"));
        expect(format!("list {kind} done"));
        for action in row.actions {
            expect(format!("{action} {kind}"));
        }
        // There is no host that could take a snapshot or backup.
        if [Kind::Snapshot, Kind::Backup].contains(&kind) {
            for what in ["put KIND 403", "put KIND 409", "delete KIND 404"] {
                expect(what.replace("KIND", kind.info().name));
            }
            continue;
        }
        // No model gets its file, so none can be served. The model's random logs cover endpoints.
        if kind == Kind::ModelEndpoint {
            for what in ["put KIND 403", "delete KIND 404"] {
                expect(what.replace("KIND", kind.info().name));
            }
            continue;
        }
        expect(format!("get {kind} done"));
        if row.verbs == Verbs::All || row.catalogue {
            for outcome in ["created", "replaced", "403"] {
                expect(format!("put {kind} {outcome}"));
            }
            expect(format!("delete {kind} done"));
            expect(format!("delete {kind} 404"));
        }
    }
    for caller in callers::ALL {
        expect(format!("{caller} refused"));
        expect(format!("{caller} served"));
    }
    for what in [
        "get 401",
        "get 403",
        "put 401",
        "put 403",
        "put 404",
        "put 405",
        "put 409",
        "put 412",
        "create created",
        "create 403",
        "create 412",
        "delete 409",
        "delete 412",
        "list pages",
        "list 403",
        "list 404",
        "odd 404",
        "odd 405",
        "put 400",
        "put 422",
        "version 412",
        "start 409",
        "start 404",
        "start 403",
        "cordon done",
    ] {
        expect(what.to_owned());
    }
    let missing: Vec<_> = expected.iter().filter(|what| !exercised.contains_key(*what)).collect();
    assert!(missing.is_empty(), "never exercised: {missing:?}\n{exercised:#?}");
    assert!(exercised[&format!("{OUTSIDER} served")] < exercised[&format!("{OUTSIDER} refused")]);
}
