use serde_json::{Value, json};

use super::*;
use crate::core::state::permissions::VerbSet;
use crate::fixture::*;
use crate::{Command, RefusalClass, WindDownCommand};

const ADMIN: &str = "seca.workspace-admin";

fn in_tenant(kind: Kind, name: &str) -> Urn {
    Urn::in_tenant(kind, "t1", name)
}

fn assign(world: &mut World, name: &str, roles: &[&str], subjects: &[&str], scopes: Value) -> Urn {
    let urn = in_tenant(Kind::RoleAssignment, name);
    world.created(&urn, json!({ "roles": roles, "subs": subjects, "scopes": scopes }));
    urn
}

fn reads(world: &World, subject: &str, workspace: &str) -> bool {
    world.state.is_allowed(subject, &Urn::in_workspace(Kind::Instance, "t1", workspace, "vm"), VerbSet::GET)
}

fn recreate(world: &mut World, urn: &Urn, spec: Value) {
    world.deleted(urn);
    world.created(urn, spec);
}

#[test]
fn a_recreated_service_account_has_no_roles() {
    let mut world = World::hostless();
    let account = in_tenant(Kind::ServiceAccount, "ci");
    world.created(&account, json!({ "keys": [] }));
    let own = assign(&mut world, "own", &[ADMIN], &["sa:t1/ci"], json!([{ "workspaces": ["a", "b"] }]));
    assign(&mut world, "shared", &[ADMIN], &["sa:t1/ci", "bob"], json!([{}]));
    assert!(reads(&world, "sa:t1/ci", "a"));
    recreate(&mut world, &account, json!({ "keys": [] }));
    assert!(!reads(&world, "sa:t1/ci", "a") && reads(&world, "bob", "a"));
    assert!(world.is_gone(&own));
}

#[test]
fn the_accounts_of_a_deleted_tenant_lose_their_permissions_in_other_tenants() {
    let mut world = World::hostless();
    let (partner, owned) = (Urn::global(Kind::Tenant, "partner"), Urn::global(Kind::Tenant, "owned"));
    world.created(&partner, json!({ "owners": [world.actor] }));
    world.created(&Urn::in_tenant(Kind::ServiceAccount, "partner", "ci"), json!({ "keys": [] }));
    world.created(&owned, json!({ "owners": ["sa:partner/ci"] }));
    let subjects = ["sa:partner/ci", "sa:partner/never-created", "sa:partner-2/ci"];
    assign(&mut world, "partner", &[ADMIN], &subjects, json!([{}]));
    world.updated(&partner, json!({ "owners": [world.actor], "suspended": true }));
    world.deleted(&partner);
    world.apply(Command::WindDown(WindDownCommand { tenant: "partner".into() })).unwrap();
    assert!(world.is_gone(&partner));
    assert!(!world.state.knows("t1", "sa:partner/ci") && !world.state.owns("owned", "sa:partner/ci"));
    assert!(!reads(&world, "sa:partner/never-created", "a") && reads(&world, "sa:partner-2/ci", "a"));
}

#[test]
fn a_recreated_workspace_is_closed_to_the_members_of_the_old_one() {
    let mut world = World::hostless();
    let shop = in_tenant(Kind::Workspace, "shop");
    world.created(&shop, json!({}));
    let only = assign(&mut world, "only", &[ADMIN], &["bob"], json!([{ "workspaces": ["shop"] }]));
    let scopes = json!([{ "workspaces": ["shop"] }, { "workspaces": ["shop", "blog"] }]);
    assign(&mut world, "several", &[ADMIN], &["carol"], scopes);
    assign(&mut world, "all", &[ADMIN], &["dave"], json!([{ "workspaces": [] }, { "workspaces": ["shop"] }]));
    recreate(&mut world, &shop, json!({}));
    let access = |subject| ["shop", "blog", "other"].map(|workspace| reads(&world, subject, workspace));
    assert_eq!(["bob", "carol", "dave"].map(access), [[false; 3], [false, true, false], [true; 3]]);
    assert!(world.is_gone(&only));
}

#[test]
fn a_recreated_role_has_no_holders() {
    let mut world = World::hostless();
    let role = in_tenant(Kind::Role, "reader");
    let spec =
        json!({ "permissions": [{ "provider": "seca.compute", "resources": ["*"], "verb": ["get"] }] });
    world.created(&role, spec.clone());
    assign(&mut world, "one", &["reader"], &["bob"], json!([{}]));
    assign(&mut world, "two", &["reader", ADMIN], &["carol"], json!([{}]));
    recreate(&mut world, &role, spec);
    assert!(!reads(&world, "bob", "a") && reads(&world, "carol", "a"));
}

#[test]
fn an_owner_needs_an_account() {
    let mut world = World::hostless();
    let tenant = Urn::global(Kind::Tenant, "new");
    for owner in ["user:nobody", "sa:t1/nobody"] {
        refused(world.put(&tenant, json!({ "owners": [owner] })), RefusalClass::Invalid, "has no account");
    }
    world.created(&Urn::global(Kind::User, "nobody"), json!({}));
    world.created(&tenant, json!({ "owners": ["user:nobody", "corp:alice", "sa:new/ci"] }));
}

#[test]
fn restore_of_an_old_backup_revokes_leftover_grants() {
    let mut world = World::at(6).hostless();
    assign(&mut world, "leftover", &[ADMIN], &["sa:t1/gone", "user:bob"], json!([{}]));
    world.restore(&world.state.clone());
    assert!(!reads(&world, "sa:t1/gone", "w1") && reads(&world, "user:bob", "w1"));
}

#[test]
fn a_new_account_inherits_nothing() {
    let mut world = World::at(6).hostless();
    let tenant = Urn::global(Kind::Tenant, "early");
    world.created(&tenant, json!({ "owners": ["user:eve"] }));
    assign(
        &mut world,
        "leftover",
        &[ADMIN],
        &["sa:t1/gone", "user:bob"],
        json!([{ "workspaces": ["later"] }]),
    );
    world.upgrade(7);
    assert!(!reads(&world, "sa:t1/gone", "later") && reads(&world, "user:bob", "later"));
    world.created(&Urn::global(Kind::User, "bob"), json!({}));
    assert!(!reads(&world, "user:bob", "later"));
    refused(world.put(&Urn::global(Kind::User, "eve"), json!({})), RefusalClass::Conflict, "as an owner");
    world.updated(&tenant, json!({ "owners": ["user:eve"], "suspended": true }));
}
