//! Checks every kind, verb, action, scope and type of caller against an independently written permission table, and proves that the
//! comparison would detect a hole.

use rempart_api::migration::DrainFallback;
use rempart_api::storage::{BlobFormat, BlobSpec};
use rempart_api::{Kind, Scope, StringMap};
use rempart_model::{
    Command, ENVELOPE_FORMAT, Envelope, FoundCommand, HostAction, PowerAction, PutCommand, Spec,
    canonical_tenant,
};
use serde_json::{Value, json};
use uuid::Uuid;

use super::super::call::{Body, Page};
use super::*;

const OPERATOR: &str = "operator";
/// Owns tenant `acme`.
const OWNER: &str = "alice";
/// Owns tenant `globex`, and nothing in `acme`.
const NEIGHBOUR: &str = "bob";
const OUTSIDER: &str = "mallory";
/// Have a system role in all of `acme`.
const ADMIN: &str = "dora";
const REGION_ADMIN: &str = "emil";
/// Have one in workspace `w` of `acme`.
const WORKSPACE_ADMIN: &str = "fay";
const EDITOR: &str = "gil";
const VIEWER: &str = "hana";
/// Has a role of the tenant's own: to start instance `x` wherever it is.
const STARTER: &str = "ivo";
/// A service account of `acme` with no role: like every member, it may only list workspaces.
const ROBOT: &str = "sa:acme/robot";
const CALLERS: [&str; 11] = [
    OPERATOR,
    OWNER,
    NEIGHBOUR,
    OUTSIDER,
    ADMIN,
    REGION_ADMIN,
    WORKSPACE_ADMIN,
    EDITOR,
    VIEWER,
    STARTER,
    ROBOT,
];
/// Places: the owner's tenant and its workspace `w`, its workspace `v`, a tenant that does not exist, and the shared one.
const SCOPES: [&str; 4] = ["acme", "acme/v", "nowhere", SHARED_TENANT];

/// An attempted operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    List,
    Get,
    Explain,
    Put,
    Delete,
    Action(&'static str),
    /// Content of a volume: the bytes, or only their digest.
    Fill {
        uploaded: bool,
    },
}

fn operations(kind: Kind) -> Vec<Operation> {
    let mut operations =
        vec![Operation::List, Operation::Get, Operation::Explain, Operation::Put, Operation::Delete];
    operations.extend(kind.info().actions.iter().copied().map(Operation::Action));
    if kind == Kind::BlockStorage {
        operations.extend([Operation::Fill { uploaded: true }, Operation::Fill { uploaded: false }]);
    }
    operations
}

/// Returns the expected permission, written independently of the implementation. A kind without a line here does not compile.
fn expected_permission(caller: &str, kind: Kind, scope_name: &str, operation: Operation) -> bool {
    let operates = caller == OPERATOR;
    if operation == Operation::Explain {
        return operates || expected_permission(caller, kind, scope_name, Operation::Get);
    }
    let read = matches!(operation, Operation::List | Operation::Get);
    let (acme, in_w) = (scope_name.starts_with("acme"), scope_name == "acme");
    let shared = scope_name == SHARED_TENANT;
    // No caller may supply a digest instead of the data.
    let write = !read && operation != Operation::Fill { uploaded: false };
    let full_access = acme && [OWNER, ADMIN].contains(&caller) && (read || write);
    let planes = full_access || (acme && caller == REGION_ADMIN && (read || write));
    match kind {
        Kind::Region => read || (operates && write),
        Kind::Session => false,
        Kind::Model | Kind::PriceList => read || operates,
        Kind::Host
        | Kind::User
        | Kind::Migration
        | Kind::TokenRevocation
        | Kind::AddressPool
        | Kind::ProviderNetwork
        | Kind::ObjectGateway
        | Kind::BackupTarget => operates,
        Kind::Tenant => {
            operates
                || ([OWNER, ADMIN].contains(&caller) && scope_name == "acme" && operation == Operation::Get)
        }
        Kind::InstanceSku | Kind::StorageSku | Kind::NetworkSku => {
            if shared {
                operates || read
            } else {
                acme && read && ![OPERATOR, NEIGHBOUR, OUTSIDER].contains(&caller)
            }
        }
        Kind::Image if shared => operates || read,
        _ if shared => operates,
        Kind::Role
        | Kind::RoleAssignment
        | Kind::ServiceAccount
        | Kind::WorkspaceQuota
        | Kind::Budget
        | Kind::NotificationChannel => full_access,
        Kind::SshKey => full_access || (acme && read && ![OPERATOR, NEIGHBOUR, OUTSIDER].contains(&caller)),
        Kind::Image | Kind::WorkspaceKey => planes,
        // The item is called `x`, which is neither `w` nor `v`; a list shows what one may see.
        Kind::Workspace => {
            planes
                || (acme
                    && operation == Operation::List
                    && [WORKSPACE_ADMIN, EDITOR, VIEWER, STARTER, ROBOT].contains(&caller))
        }
        Kind::Instance
        | Kind::BlockStorage
        | Kind::Snapshot
        | Kind::Backup
        | Kind::BackupSchedule
        | Kind::BackupBucket
        | Kind::ObjectStorageAccount
        | Kind::ModelEndpoint
        | Kind::LoadBalancer
        | Kind::NatGateway
        | Kind::Certificate
        | Kind::Network
        | Kind::Subnet
        | Kind::RouteTable
        | Kind::InternetGateway
        | Kind::Nic
        | Kind::PublicIp
        | Kind::SecurityGroup
        | Kind::SecurityGroupRule => {
            let in_workspace = match caller {
                WORKSPACE_ADMIN => read || write,
                EDITOR => read || (write && operation != Operation::Delete),
                VIEWER => read,
                _ => false,
            };
            let starts =
                caller == STARTER && kind == Kind::Instance && operation == Operation::Action("start");
            planes || (in_w && in_workspace) || (acme && starts)
        }
    }
}

/// The item of `kind` that is `place`, or called `x` in it.
fn item(kind: Kind, scope_name: &str) -> Urn {
    let (tenant, workspace) = scope_name.split_once('/').unwrap_or((scope_name, "w"));
    match kind.info().scope {
        Scope::Global => Urn::global(kind, scope_name),
        Scope::Tenant => Urn::in_tenant(kind, tenant, "x"),
        Scope::Workspace => Urn::in_workspace(kind, tenant, workspace, "x"),
        Scope::Network => Urn::in_network(kind, tenant, workspace, "n", "x"),
    }
}

fn call(kind: Kind, scope_name: &str, operation: Operation) -> Call {
    let (urn, if_unmodified_since) = (item(kind, scope_name), None);
    let power = |action| Call::Power { urn: urn.clone(), if_unmodified_since, action };
    let host = |action| Call::Host { urn: urn.clone(), if_unmodified_since, action };
    match operation {
        Operation::List => {
            let from = urn.with_name("");
            Call::List { from, page: Page::default() }
        }
        Operation::Get => Call::Get { urn },
        Operation::Explain => Call::Explain { urn },
        Operation::Put => Call::Put { urn, if_unmodified_since, body: Box::new(Body::placeholder()) },
        Operation::Delete => Call::Delete { urn, if_unmodified_since },
        Operation::Fill { uploaded } => {
            let content = BlobSpec {
                sha256: "0".repeat(64),
                format: BlobFormat::Raw,
                size_bytes: 1,
                virtual_size_bytes: 1,
            };
            Call::Fill { urn, content, uploaded, encrypted: None }
        }
        Operation::Action("start") => power(PowerAction::Start),
        Operation::Action("stop") => power(PowerAction::Stop),
        Operation::Action("restart") => power(PowerAction::Restart),
        Operation::Action("restore") => Call::Restore { urn, if_unmodified_since },
        Operation::Action("cordon") => host(HostAction::Cordon),
        Operation::Action("uncordon") => host(HostAction::Uncordon),
        Operation::Action("revoke") => host(HostAction::Revoke),
        Operation::Action("drain") => host(HostAction::Drain(DrainFallback::Shutdown)),
        Operation::Action("fence") => host(HostAction::Fence),
        Operation::Action("power-off") => host(HostAction::PowerOff),
        Operation::Action("recover") => host(HostAction::Recover),
        Operation::Action("cancel") => Call::CancelMigration { urn },
        Operation::Action(other) => panic!("{kind} has an action {other:?} that this test does not try"),
    }
}

fn put(urn: Urn, spec: Value) -> PutCommand {
    PutCommand {
        spec: Spec::parse(urn.kind(), &spec).unwrap(),
        urn,
        if_unmodified_since: None,
        labels: StringMap::new(),
        annotations: StringMap::new(),
        extensions: StringMap::new(),
        uid: Uuid::now_v7(),
        host: None,
    }
}

/// Returns a State with tenants `acme`, `globex` and the shared one, and the roles of `acme`.
fn state() -> State {
    let tenant = |name: &str, owner: &str| put(Urn::global(Kind::Tenant, name), json!({ "owners": [owner] }));
    let founding = FoundCommand {
        cluster_id: Uuid::now_v7(),
        region: "local".to_owned(),
        zones: vec!["a".to_owned()],
        catalogue: vec![tenant(SHARED_TENANT, "system"), tenant("acme", OWNER), tenant("globex", NEIGHBOUR)],
        version: Some(rempart_model::ClusterVersion::NEWEST),
    };
    let mut commands = vec![Command::Found(founding)];
    let mut roles = |kind, name: &str, spec| {
        commands.push(Command::Put(Box::new(put(Urn::in_tenant(kind, "acme", name), spec))));
    };
    let permission = |provider, resources, verb| json!({ "permissions": [{"provider": provider, "resources": [resources], "verb": [verb]}] });
    roles(Kind::Role, "starter", permission("seca.compute", "instances/x", "post.start"));
    roles(Kind::Role, "walker", permission("seca.workspace", "workspaces", "list"));
    let (tenant, workspace) = (json!({}), json!({"workspaces": ["w"]}));
    for (role, subject, scope) in [
        ("seca.admin", ADMIN, &tenant),
        ("seca.region-admin", REGION_ADMIN, &tenant),
        ("seca.workspace-admin", WORKSPACE_ADMIN, &workspace),
        ("seca.workspace-editor", EDITOR, &workspace),
        ("seca.workspace-viewer", VIEWER, &workspace),
        ("starter", STARTER, &tenant),
        ("walker", "*", &tenant),
    ] {
        let spec = json!({"roles": [role], "subs": [subject], "scopes": [scope]});
        roles(Kind::RoleAssignment, role, spec);
    }
    let mut state = State::default();
    for (index, command) in (1..).zip(commands) {
        apply(&mut state, index, command);
    }
    state
}

fn apply(state: &mut State, index: u64, command: Command) {
    let envelope = Envelope {
        format: ENVELOPE_FORMAT,
        request_id: Uuid::now_v7(),
        actor: OWNER.to_owned(),
        trace: None,
        address: None,
        time: rempart_api::Timestamp::from_unix_ms(1_800_000_000_000),
        command,
    };
    let applied = state.apply(index, &envelope);
    assert!(applied.outcome.is_ok(), "{:?}", applied.outcome);
}

fn caller_named(subject: &str) -> Caller {
    Caller {
        subject: subject.to_owned(),
        proof: Proof::Foreign,
        operates: subject == OPERATOR,
        address: None,
    }
}

fn is_allowed(state: &State, caller: &str, call: &Call) -> bool {
    authorise(state, &caller_named(caller), call).is_ok()
}

/// Returns the cases in which `judge` and the table differ.
fn differences(judge: impl Fn(&State, &str, &Call) -> bool) -> Vec<String> {
    let state = state();
    let mut found = Vec::new();
    for kind in Kind::table().iter().map(|row| row.kind) {
        for (operation, scope_name) in operations(kind)
            .into_iter()
            .flat_map(|operation| SCOPES.map(|scope_name| (operation, scope_name)))
        {
            let call = call(kind, scope_name, operation);
            for caller in CALLERS {
                if judge(&state, caller, &call) != expected_permission(caller, kind, scope_name, operation) {
                    found.push(format!("{caller}: {operation:?} {kind} in {scope_name}"));
                }
            }
        }
    }
    found
}

#[test]
fn permissions_match_the_table_exactly() {
    assert_eq!(differences(is_allowed), Vec::<String>::new());
}

/// Mutations of `authorise` that once passed all tests, and similar ones.
#[test]
fn table_detects_every_mutation() {
    let read = |call: &Call| !call.is_write();
    let kind = |call: &Call, kinds: &[Kind]| kinds.contains(&call.urn().kind());
    let power = differences(|state, caller, call| {
        matches!(call, Call::Power { .. }) || is_allowed(state, caller, call)
    });
    assert!(power.contains(&format!("{OUTSIDER}: Action(\"stop\") instance in acme")), "{power:?}");
    let readable = [Kind::Workspace, Kind::Image, Kind::Network, Kind::Subnet];
    let reads = differences(|state, caller, call| {
        (read(call) && kind(call, &readable)) || is_allowed(state, caller, call)
    });
    for kind in readable {
        assert!(reads.contains(&format!("{NEIGHBOUR}: Get {kind} in acme")), "{reads:?}");
    }
    let digests = differences(|state, caller, call| {
        let fill = matches!(call, Call::Fill { uploaded: false, .. });
        (fill && state.owns(call.urn().tenant(), caller)) || is_allowed(state, caller, call)
    });
    let case_name = |scope_name| format!("{OWNER}: Fill {{ uploaded: false }} block-storage in {scope_name}");
    assert_eq!(digests, ["acme", "acme/v"].map(case_name));
    for row in Kind::table() {
        for operation in operations(row.kind) {
            // Flip one cell for one caller.
            let one = call(row.kind, "acme", operation);
            let flipped = differences(|state, caller, call| {
                let is_exception = caller == OUTSIDER && format!("{call:?}") == format!("{one:?}");
                is_exception != is_allowed(state, caller, call)
            });
            assert!(!flipped.is_empty(), "{operation:?} {}", row.name);
        }
    }
}

#[test]
fn only_operators_get_the_operator_view() {
    let state = state();
    let authorised = |subject: &str, call: &Call| {
        authorise(&state, &caller_named(subject), call).ok().map(|found| found.is_operator)
    };
    let region = call(Kind::Region, "local", Operation::Get);
    assert_eq!((authorised(OPERATOR, &region), authorised(OWNER, &region)), (Some(true), Some(false)));
    assert_eq!(authorised(OWNER, &call(Kind::Instance, "acme", Operation::Get)), Some(false));
    assert_eq!(authorised(OPERATOR, &call(Kind::Host, "h1", Operation::Get)), Some(true));
}

/// Routes pass on only the canonical name of the shared tenant; the alias grants no access.
#[test]
fn shared_tenant_alias_grants_no_access() {
    assert_eq!(canonical_tenant("seca"), SHARED_TENANT);
    let state = state();
    for caller in CALLERS {
        assert!(!is_allowed(&state, caller, &call(Kind::Image, "seca", Operation::Put)), "{caller}");
    }
}

#[test]
fn suspended_tenant_is_read_only() {
    let mut state = state();
    let spec = json!({"owners": [OWNER], "suspended": true});
    let command = Command::Put(Box::new(put(Urn::global(Kind::Tenant, "acme"), spec)));
    apply(&mut state, 100, command);
    for kind in Kind::table().iter().map(|row| row.kind).filter(|kind| kind.info().scope != Scope::Global) {
        for operation in operations(kind) {
            let allowed = is_allowed(&state, OWNER, &call(kind, "acme", operation));
            assert_eq!(
                allowed,
                matches!(operation, Operation::List | Operation::Get | Operation::Explain),
                "{operation:?} {kind}"
            );
        }
    }
    let error_for = |subject: &str| {
        authorise(&state, &caller_named(subject), &call(Kind::Workspace, "acme", Operation::Put)).unwrap_err()
    };
    assert!(error_for(OWNER).to_string().contains("suspended"), "{}", error_for(OWNER));
    assert!(
        matches!(error_for(OUTSIDER), ServiceError::Forbidden),
        "the suspension is not disclosed to outsiders"
    );
}

#[test]
fn orphans_are_for_operators_only() {
    let state = state();
    let hosts = Urn::global(Kind::Host, "");
    let repair = rempart_api::fleet::Repair::Release;
    let calls = [
        Call::Orphans { hosts },
        Call::Repair { host: Urn::global(Kind::Host, "h1"), uid: Uuid::nil(), repair },
        Call::Adopt { host: Urn::global(Kind::Host, "h1"), uid: Uuid::nil(), reference: None },
    ];
    for (caller, call) in CALLERS.iter().flat_map(|caller| calls.iter().map(move |call| (caller, call))) {
        assert_eq!(is_allowed(&state, caller, call), *caller == OPERATOR, "{caller}: {call:?}");
    }
}

#[test]
fn operator_with_one_factor_admits_nobody_to_a_tenant_that_requires_two() {
    let mut state = state();
    let (acme, user) = (Urn::global(Kind::Tenant, "acme"), Urn::global(Kind::User, "ines"));
    let rule = rempart_api::access::SecondFactorRule::Everyone;
    let commands = [
        Command::Put(Box::new(put(user.clone(), json!({})))),
        Command::Put(Box::new(put(acme.clone(), json!({ "owners": ["user:ines"] })))),
        Command::Access(Box::new(rempart_model::AccessCommand::Require { urn: acme.clone(), rule })),
    ];
    for (index, command) in (100..).zip(commands) {
        apply(&mut state, index, command);
    }
    let with_owner = |owner: &str| {
        let spec = put(acme.clone(), json!({ "owners": [owner] })).spec;
        Call::Put {
            urn: acme.clone(),
            if_unmodified_since: None,
            body: Box::new(Body { spec, ..Body::placeholder() }),
        }
    };
    let event = UserEvent::Invite { digest: String::new(), reset: true };
    let reset =
        Call::User(rempart_model::UserCommand { urn: user, uid: Uuid::nil(), generation: 0, event }.into());
    assert!(is_allowed(&state, OPERATOR, &with_owner("user:ines")));
    for call in [with_owner("corp:mallory"), reset] {
        assert!(!is_allowed(&state, OPERATOR, &call), "{call:?}");
        let root = Caller {
            proof: Proof::Emergency { issued_unix_s: u64::from(u32::MAX) },
            ..caller_named(OPERATOR)
        };
        assert!(authorise(&state, &root, &call).is_ok(), "{call:?}");
    }
}
