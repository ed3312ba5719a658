//! The system roles that every tenant has. SECA names them and describes them in prose.
//!
//! They affect the result of `apply`, so changing one requires a new cluster version.

use std::sync::{Arc, LazyLock};

use rempart_api::authorization::{Permission, RoleSpec};
use rempart_api::{Kind, Phase, Status, Timestamp, Urn};
use uuid::Uuid;

use crate::core::object::{Detail, Layout, Object, SparseMap};
use crate::core::state::SHARED_TENANT;
use crate::core::state::permissions::Permissions;

/// Name prefix of system roles. Tenants cannot create or delete such roles.
pub(crate) const SYSTEM_PREFIX: &str = "seca.";

/// The role that the creator of a workspace gets in it.
pub(crate) const WORKSPACE_ADMIN: &str = "seca.workspace-admin";

/// Creation time in the metadata of system roles: 2026-11-24.
const WRITTEN_UNIX_MS: i64 = 1_795_478_400_000;

/// A system role, both as clients see it and compiled.
struct SystemRole {
    object: Arc<Object>,
    permissions: Permissions,
}

static ROLES: LazyLock<Vec<SystemRole>> = LazyLock::new(|| {
    const ALL: &[&str] = &["get", "list", "put", "delete", "post"];
    const READ: &[&str] = &["get", "list"];
    let resource_providers =
        |verbs| ["seca.compute", "seca.storage", "seca.network"].map(|provider| (provider, verbs));
    let role = |name: &str, others: &[(&str, &[&str])], verbs: &'static [&'static str]| {
        let all = others.iter().copied().chain(resource_providers(verbs));
        system_role(
            name,
            RoleSpec { permissions: all.map(|(provider, verbs)| on(provider, verbs)).collect() },
        )
    };
    let tenant = [
        ("rempart.identity", ALL),
        ("rempart.tenancy", ALL),
        ("seca.authorization", ALL),
        ("seca.region", READ),
        ("seca.workspace", ALL),
    ];
    // Sorted by name, because they are merged into lists.
    vec![
        role("seca.admin", &tenant, ALL),
        role("seca.region-admin", &[("seca.region", READ), ("seca.workspace", ALL)], ALL),
        role(WORKSPACE_ADMIN, &[("seca.workspace", &["get", "list", "put"])], ALL),
        role("seca.workspace-editor", &[("seca.workspace", READ)], &["get", "list", "put", "post"]),
        role("seca.workspace-viewer", &[("seca.workspace", READ)], READ),
    ]
});

fn on(provider: &str, verbs: &[&str]) -> Permission {
    Permission {
        provider: format!("{provider}/v1"),
        resources: vec!["*".to_owned()],
        verb: verbs.iter().map(|verb| (*verb).to_owned()).collect(),
    }
}

fn system_role(name: &str, spec: RoleSpec) -> SystemRole {
    let permissions = Permissions::compile(&spec);
    let written = Timestamp::from_unix_ms(WRITTEN_UNIX_MS);
    let mut status = Status::default();
    for phase in [Phase::Pending, Phase::Creating, Phase::Active] {
        status.enter(phase, written);
    }
    let object = Object {
        schema: Layout,
        urn: Urn::in_tenant(Kind::Role, SHARED_TENANT, name),
        uid: Uuid::nil(),
        labels: SparseMap::default(),
        annotations: SparseMap::default(),
        extensions: SparseMap::default(),
        created_at: written,
        modified_at: written,
        deleted_at: None,
        resource_version: 1,
        changed_index: 0,
        spec: spec.into(),
        status,
        detail: Detail::None,
        overdue: None,
        owner: None,
        interval: None,
    };
    SystemRole { object: Arc::new(object), permissions }
}

/// Returns the system roles from `from` on, by name; empty unless `from` is a role. Every tenant lists them.
pub fn system_roles(from: &Urn) -> impl Iterator<Item = &'static Arc<Object>> + use<> {
    let (is_role, first) = (from.kind() == Kind::Role, from.name().to_owned());
    let all = ROLES.iter().map(|role| &role.object);
    all.filter(move |object| is_role && object.urn.name() >= first.as_str())
}

/// The system role of this name.
pub(super) fn by_name(name: &str) -> Option<&'static Arc<Object>> {
    ROLES.iter().map(|role| &role.object).find(|object| object.urn.name() == name)
}

/// Returns the permissions of the named system role.
pub(super) fn permissions(name: &str) -> Option<&'static Permissions> {
    ROLES.iter().find(|role| role.object.urn.name() == name).map(|role| &role.permissions)
}
