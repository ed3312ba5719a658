//! An independent reimplementation of the authorisation rules, by path.

use crate::routes::fixture::{Fixture, Operation};

/// A kind of caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caller {
    /// Without a token.
    Unauthenticated,
    /// Has a valid token, but no permissions.
    Unprivileged,
    /// Owns another tenant.
    OtherTenant,
    Viewer,
    Editor,
    /// Has the tenant's system role.
    Admin,
    Owner,
    Operator,
}

impl Caller {
    pub(crate) const ALL: [Caller; 8] = [
        Caller::Unauthenticated,
        Caller::Unprivileged,
        Caller::OtherTenant,
        Caller::Viewer,
        Caller::Editor,
        Caller::Admin,
        Caller::Owner,
        Caller::Operator,
    ];

    pub(crate) fn subject(self) -> &'static str {
        match self {
            Caller::Unauthenticated => "",
            Caller::Unprivileged => "mallory",
            Caller::OtherTenant => "bob",
            Caller::Viewer => "vic",
            Caller::Editor => "ed",
            Caller::Admin => "dora",
            Caller::Owner => "alice",
            Caller::Operator => "operator",
        }
    }

    pub(crate) fn token(self, fixture: &Fixture) -> Option<&str> {
        fixture.tokens.iter().find(|(caller, _)| *caller == self).map(|(_, token)| token.trim())
    }
}

/// The access class of a path.
enum AccessClass {
    /// Needs no authentication.
    Public,
    /// A console, which needs its own token.
    ConsoleToken,
    /// Readable by every authenticated subject.
    Authenticated,
    /// Needs the session of an account with a passkey, which none of the callers has.
    BuiltInAccounts,
    Owners,
    Operators,
    /// A tenant itself: managed by operators, and readable by its administrators.
    Tenants,
    /// Restricted to the tenant's administrators.
    Administration,
    /// Readable by the tenant's members.
    Catalogue,
    /// A workspace itself.
    Workspace,
    /// A resource inside a workspace.
    WorkspaceResource,
    /// Actions that an editor may take: power, console access, and workflows other than deletions.
    Power,
}

/// Classifies an operation by its path after the version. Returns `None` for an unclassified one.
fn class(operation: &Operation) -> Option<AccessClass> {
    let explained = operation.explained_path();
    let path = explained.as_deref().unwrap_or(&operation.path);
    if !path.starts_with("/providers/") {
        let known =
            ["/.wellknown/secapi", "/.well-known/secapi", "/healthz", "/readyz", "/openapi.json", "/docs"];
        let pages = ["/", "/assets/{name}", "/session", "/session/sign-in/{prefix}", "/session/callback"];
        return match path {
            "/session/logins" | "/session/tokens" | "/session/invitations" => Some(AccessClass::Public),
            "/session/confirmations" => Some(AccessClass::BuiltInAccounts),
            "/session/links"
            | "/session/sessions"
            | "/session/sessions/{id}"
            | "/session/logins/{code}"
            | "/session/memberships" => Some(AccessClass::Authenticated),
            // Only the session of a built-in account is accepted, which `tests/browser/passkeys.rs` checks.
            "/session/ceremonies" | "/session/passkeys" | "/session/credentials" => Some(AccessClass::Public),
            _ if path.starts_with("/manual") => Some(AccessClass::Public),
            _ => known.iter().chain(&pages).any(|open| *open == path).then_some(AccessClass::Public),
        };
    }
    let (provider, rest) = ["/v1/", "/v1beta1/"]
        .into_iter()
        .find_map(|version| path.strip_prefix("/providers/")?.split_once(version))?;
    let rest = rest.strip_prefix("tenants/{tenant}/").unwrap_or(rest);
    let in_workspace = rest.strip_prefix("workspaces/{workspace}/");
    let rest = in_workspace.unwrap_or(rest);
    let rest = rest.strip_prefix("networks/{network}/").unwrap_or(rest);
    let (collection, beneath) = rest.split_once('/').unwrap_or((rest, ""));
    let beneath = beneath.strip_prefix("{name}").unwrap_or(beneath);
    Some(match (provider, in_workspace.is_some(), collection, beneath) {
        ("rempart.console", true, "instances", "{instance}/{kind}") if operation.method == "get" => {
            AccessClass::ConsoleToken
        }
        (
            "rempart.console",
            true,
            "instances",
            "{instance}/{kind}"
            | "{instance}/serial/log"
            | "{instance}/guest/identity"
            | "{instance}/guest/password",
        ) => AccessClass::Power,
        ("rempart.catalogue", false, "models" | "price-lists", "") if operation.method == "get" => {
            AccessClass::Authenticated
        }
        ("rempart.catalogue", false, "models", "" | "/content") => AccessClass::Operators,
        ("rempart.catalogue", false, "price-lists", "") => AccessClass::Operators,
        ("rempart.billing", false, "prices", "") => AccessClass::Authenticated,
        ("rempart.billing", false, "statements", "{month}" | "{month}/lines")
            if path.contains("{tenant}") =>
        {
            AccessClass::Administration
        }
        ("rempart.billing", false, "statements", "{month}" | "{month}/lines" | "{month}/close") => {
            AccessClass::Operators
        }
        ("rempart.catalogue", false, "distributions", "") => AccessClass::Authenticated,
        ("seca.region", false, "regions", "") => AccessClass::Authenticated,
        // Without a query it names nothing that could be refused.
        ("rempart.events", false, "events", "") => AccessClass::Authenticated,
        // Each tool is a call of its own.
        ("rempart.assistant", false, "mcp", "") => AccessClass::Authenticated,
        // Each write or request is authorised separately.
        ("rempart.dry-run", false, "writes" | "rights", "") => AccessClass::Authenticated,
        ("rempart.dry-run", false, "moves", "") => AccessClass::Operators,
        ("rempart.workflow", false, "batches", "") => AccessClass::Authenticated,
        // A workflow needs the permission to write or delete its target. The planner authorises each further change.
        (
            "rempart.workflow",
            true,
            "instances",
            "/launch" | "/restore" | "/resize" | "/rebuild" | "/attach-nic" | "/detach-nic" | "/attach-cd"
            | "/eject-cd" | "/rescue" | "/unrescue",
        )
        | ("rempart.workflow", true, "networks", "/create-network" | "/edit-routes")
        | ("rempart.workflow", true, "internet-nat-gateway-instances", "/create-nat-gateway")
        | ("rempart.workflow", true, "model-endpoints", "/serve" | "/add-key" | "/revoke-key")
        | ("rempart.workflow", true, "network-load-balancers", "/configure")
        | ("rempart.workflow", true, "block-storages", "/checkpoint-upload")
        | ("rempart.workflow", true, "public-ips", "/move") => AccessClass::Power,
        (
            "rempart.workflow",
            true,
            "instances" | "networks" | "network-load-balancers" | "internet-nat-gateway-instances",
            "/delete",
        ) => AccessClass::WorkspaceResource,
        ("seca.loadbalancer", true, "network-load-balancers", "")
        | ("seca.natgateway", true, "internet-nat-gateway-instances", "")
        | ("rempart.network", true, "certificates", "") => AccessClass::WorkspaceResource,
        ("seca.objectstorage", true, "accounts", "") | ("rempart.workflow", true, "accounts", "/purge") => {
            AccessClass::WorkspaceResource
        }
        ("rempart.objectstorage", true, "accounts", "{account}/buckets" | "{account}/buckets/{bucket}")
            if operation.method == "get" =>
        {
            AccessClass::WorkspaceResource
        }
        (
            "rempart.objectstorage",
            true,
            "accounts",
            "{account}/buckets" | "{account}/buckets/{bucket}" | "{account}/client-settings",
        )
        | (
            "rempart.workflow",
            true,
            "accounts",
            "/rotate-access-key" | "/create-access-key" | "/revoke-access-key",
        ) => AccessClass::Power,
        ("rempart.inference", true, "model-endpoints", "") => AccessClass::WorkspaceResource,
        ("rempart.workflow", false, "workspaces", "/delete") => AccessClass::Workspace,
        (
            "rempart.fleet",
            false,
            "hosts",
            "" | "/cordon" | "/uncordon" | "/revoke" | "/drain" | "/fence" | "/power-off" | "/recover",
        )
        | ("rempart.fleet", false, "migrations", "" | "/cancel") => AccessClass::Operators,
        ("rempart.fleet", false, "orphans", "" | "{id}/{repair}") => AccessClass::Operators,
        ("rempart.cluster", false, "replicas", "" | "{id}" | "{id}/lead") => AccessClass::Operators,
        (
            "rempart.cluster",
            false,
            "backup" | "network" | "recovery-kit" | "resume" | "status" | "target-backups",
            "",
        ) => AccessClass::Operators,
        ("rempart.cluster", false, "network", "check") => AccessClass::Operators,
        ("rempart.fleet", false, "placements", "") => AccessClass::Operators,
        ("rempart.audit", false, "entries" | "tree" | "leaves", "") if path.contains("{tenant}") => {
            AccessClass::Administration
        }
        ("rempart.audit", false, "entries" | "tree" | "leaves" | "checkpoints", "") => AccessClass::Operators,
        ("seca.activitylog", true, "activity-logs", "") => AccessClass::Administration,
        ("rempart.identity", false, "users", "" | "/invitation") => AccessClass::Operators,
        ("rempart.identity", false, "onboarding", "") => AccessClass::Operators,
        ("rempart.identity", false, "access", "") if !path.contains("{tenant}") => AccessClass::Operators,
        ("rempart.identity", false, "members" | "access", "") if operation.method == "get" => {
            AccessClass::Administration
        }
        ("rempart.identity", false, "members" | "access", "") => AccessClass::Owners,
        ("rempart.identity", false, "token-revocations", "") => AccessClass::Operators,
        (
            "rempart.catalogue",
            false,
            "address-pools" | "backup-targets" | "object-gateways" | "provider-networks" | "regions",
            "",
        ) => AccessClass::Operators,
        (_, false, "tenants", "public/skus/{name}") => AccessClass::Operators,
        ("rempart.tenancy", false, "tenants", "") => AccessClass::Tenants,
        ("rempart.tenancy", false, "workspace-quotas" | "budgets" | "notification-channels", "")
        | ("rempart.workflow", false, "notification-channels", "/confirm-address" | "/send-test") => {
            AccessClass::Administration
        }
        ("rempart.identity", false, "service-accounts", "") => AccessClass::Administration,
        ("rempart.metrics", false, "instances" | "prometheus", "") => AccessClass::Catalogue,
        ("rempart.metrics", false, "hosts", "/history") => AccessClass::Operators,
        ("rempart.metrics", true, "instances", "/history")
        | ("rempart.metrics", true, "model-endpoints", "/tokens") => AccessClass::WorkspaceResource,
        ("rempart.identity", false, "ssh-keys", "") => AccessClass::Catalogue,
        ("seca.authorization", false, "roles" | "role-assignments", "") => AccessClass::Administration,
        ("rempart.storage", false, "workspace-keys", "")
        | ("rempart.workflow", false, "workspace-keys", "/rotate" | "/destroy" | "/cancel-destruction") => {
            AccessClass::Administration
        }
        ("seca.storage", false, "images", "") => AccessClass::Administration,
        ("rempart.storage", false, "images", "/content") => AccessClass::Administration,
        ("seca.compute" | "seca.storage" | "seca.network", false, "skus", "") => AccessClass::Catalogue,
        ("seca.workspace", false, "workspaces", "") => AccessClass::Workspace,
        ("seca.compute", true, "instances", "/start" | "/stop" | "/restart") => AccessClass::Power,
        ("rempart.compute", true, "instances", _) => AccessClass::Power,
        ("seca.compute", true, "instances", "") => AccessClass::WorkspaceResource,
        ("seca.storage", true, "block-storages", "" | "/content") => AccessClass::WorkspaceResource,
        ("rempart.storage", true, "snapshots" | "backups" | "backup-schedules" | "backup-buckets", "") => {
            AccessClass::WorkspaceResource
        }
        ("rempart.storage", true, "block-storages", "/unlock" | "/content" | "/blocks") => AccessClass::Power,
        ("rempart.storage", true, "snapshots", "/restore" | "/content" | "/tpm") => AccessClass::Power,
        (
            "seca.network",
            true,
            "networks"
            | "subnets"
            | "route-tables"
            | "internet-gateways"
            | "nics"
            | "public-ips"
            | "security-groups"
            | "security-group-rules",
            "",
        ) => AccessClass::WorkspaceResource,
        _ => return None,
    })
}

/// Returns whether the caller is authenticated, and whether they are authorised.
pub(crate) fn access(operation: &Operation, caller: Caller) -> (bool, bool) {
    use Caller as C;
    let class = class(operation).unwrap_or_else(|| panic!("{operation:?} has no access class"));
    let open = matches!(class, AccessClass::Public | AccessClass::ConsoleToken);
    assert_eq!(open, operation.is_public, "{operation:?}: the document says otherwise");
    let reads = operation.method == "get";
    let lists = reads && !operation.path.ends_with('}');
    let administers = [C::Admin, C::Owner].contains(&caller);
    let allowed = match class {
        AccessClass::Public => return (true, true),
        // An API token cannot open a console.
        AccessClass::ConsoleToken => return (false, false),
        AccessClass::Authenticated => true,
        AccessClass::BuiltInAccounts => false,
        AccessClass::Owners => caller == C::Owner,
        AccessClass::Operators => caller == C::Operator,
        AccessClass::Tenants => caller == C::Operator || (administers && reads && !lists),
        AccessClass::Administration => administers,
        AccessClass::Catalogue | AccessClass::Workspace if reads => {
            administers || [C::Editor, C::Viewer].contains(&caller)
        }
        AccessClass::Catalogue | AccessClass::Workspace => administers,
        AccessClass::WorkspaceResource if reads => administers || [C::Editor, C::Viewer].contains(&caller),
        AccessClass::WorkspaceResource if operation.method == "put" => administers || caller == C::Editor,
        AccessClass::WorkspaceResource => administers,
        AccessClass::Power => administers || caller == C::Editor,
    };
    // Operators may explain any resource, because they have to repair stuck ones.
    let allowed = allowed || (caller == C::Operator && operation.explained_path().is_some());
    (caller != C::Unauthenticated, caller != C::Unauthenticated && allowed)
}
