mod granting;

use rempart_api::{Kind, Scope, Urn};
use serde_json::{Value, json};

use super::*;
use crate::RefusalClass;
use crate::core::state::permissions::matches;
use crate::fixture::World;
use crate::fixture::specs::{in_net, instance, volume, workspace};

/// Gives role `name`, made of one permission, to `subject` in `scope`.
fn grant(world: &mut World, name: &str, permission: Value, subject: &str, scope: Value) {
    let role = Urn::in_tenant(Kind::Role, "t1", name);
    world.put(&role, json!({ "permissions": [permission] })).unwrap();
    assign(world, name, &[name], subject, scope);
}

fn assign(world: &mut World, name: &str, roles: &[&str], subject: &str, scope: Value) {
    let assignment = Urn::in_tenant(Kind::RoleAssignment, "t1", name);
    world.put(&assignment, json!({"roles": roles, "subs": [subject], "scopes": [scope]})).unwrap();
}

fn on(provider: &str, resources: &[&str], verb: &[&str]) -> Value {
    json!({"provider": provider, "resources": resources, "verb": verb})
}

fn all_of(urn: &Urn) -> Urn {
    urn.with_name("")
}

#[test]
fn wildcard_matches_any_substring() {
    for (pattern, text, expected) in [
        ("*", "", true),
        ("*", "instances/a/b", true),
        ("instances/*", "instances/a", true),
        ("instances/*", "instances/", true),
        ("instances/*", "instances", false),
        ("*/a", "networks/n/subnets/a", true),
        ("networks/*/subnets/*", "networks/n/subnets/s", true),
        ("a*b*c", "axxbyyc", true),
        ("a*b*c", "axxbyy", false),
        ("a*bc", "abcbc", true),
        ("**", "x", true),
        ("", "", true),
        ("", "x", false),
        ("a", "a*", false),
        ("a*", "a*", true),
        ("é*", "éa", true),
    ] {
        assert_eq!(matches(pattern, text), expected, "{pattern} {text}");
    }
    // Many wildcards do not cause exponential backtracking.
    let (pattern, text) = ("a*".repeat(128), "a".repeat(300) + "b");
    assert!(matches(&pattern, &text) && !matches(&format!("{pattern}c"), &text));
}

#[test]
fn write_permission_on_a_name_makes_collection_writable() {
    for (resource, verb, expected) in [
        ("instances/web-*", "put", true),
        ("instances/db", "put", true),
        ("*", "put", true),
        ("instances/web-*", "get", false),
        ("instances", "put", false),
        ("skus/*", "put", false),
    ] {
        let mut world = World::hostless();
        grant(&mut world, "r", on("seca.compute", &["skus/a", resource], &[verb]), "bob", json!({}));
        let some = world.state.writable_in("bob", &all_of(&instance("vm")));
        assert_eq!(world.state.is_allowed("bob", &some, VerbSet::PUT), expected, "{verb} {resource}");
    }
}

#[test]
fn resource_matches_by_each_of_its_names() {
    let subnet = in_net(Kind::Subnet, "s");
    for resource in
        ["*", "subnets/*", "subnets/s", "networks/subnets/s", "networks/net/subnets/s", "networks/*"]
    {
        let mut world = World::hostless();
        grant(&mut world, "r", on("seca.network", &[resource], &["get"]), "bob", json!({}));
        assert!(world.state.is_allowed("bob", &subnet, VerbSet::GET), "{resource}");
        assert!(!world.state.is_allowed("bob", &subnet, VerbSet::PUT), "{resource}");
        assert!(!world.state.is_allowed("carol", &subnet, VerbSet::GET), "{resource}");
    }
    for resource in ["subnets", "subnets/", "subnet/*", "subnets/t", "networks/other/subnets/s", "SUBNETS/*"]
    {
        let mut world = World::hostless();
        grant(&mut world, "r", on("seca.network", &[resource], &["get"]), "bob", json!({}));
        assert!(!world.state.is_allowed("bob", &subnet, VerbSet::GET), "{resource}");
    }
}

#[test]
fn collection_is_granted_by_name_or_wildcard() {
    let images = Urn::in_tenant(Kind::Image, "t1", "");
    for (resource, expected) in [("images", true), ("images/*", true), ("*", true), ("images/debian", false)]
    {
        let mut world = World::hostless();
        grant(&mut world, "r", on("seca.storage/v1", &[resource], &["list"]), "bob", json!({}));
        assert_eq!(world.state.is_allowed("bob", &images, VerbSet::LIST), expected, "{resource}");
    }
}

#[test]
fn post_grants_every_action_and_an_action_only_itself() {
    for (verb, start, stop) in [("post", true, true), ("POST.START", true, false), ("*", true, true)] {
        let mut world = World::hostless();
        grant(&mut world, "r", on("seca.compute", &["instances/*"], &[verb]), "bob", json!({}));
        let is_allowed = |verbs| world.state.is_allowed("bob", &instance("vm"), verbs);
        assert_eq!((is_allowed(VerbSet::START), is_allowed(VerbSet::STOP)), (start, stop), "{verb}");
    }
}

#[test]
fn scopes_are_a_union_of_intersections() {
    let full_access = on("seca.compute", &["*"], &["*"]);
    for (scope, w1, w2) in [
        (json!({}), true, true),
        (json!({"workspaces": []}), true, true),
        (json!({"workspaces": ["w1"]}), true, false),
        (json!({"workspaces": ["w2", "w1"], "regions": ["eu-1"], "tenants": ["t1"]}), true, true),
        (json!({"workspaces": ["later"]}), false, false),
    ] {
        let mut world = World::hostless();
        grant(&mut world, "r", full_access.clone(), "bob", scope.clone());
        let is_allowed = |workspace: &str| {
            world.state.is_allowed(
                "bob",
                &Urn::in_workspace(Kind::Instance, "t1", workspace, "x"),
                VerbSet::PUT,
            )
        };
        assert_eq!((is_allowed("w1"), is_allowed("w2")), (w1, w2), "{scope}");
        assert!(!world.state.is_allowed(
            "bob",
            &Urn::in_workspace(Kind::Instance, "t2", "w1", "x"),
            VerbSet::PUT
        ));
    }
}

#[test]
fn workspace_scope_covers_workspace_and_contents() {
    let mut world = World::hostless();
    world.created(&workspace("w2"), json!({}));
    assign(&mut world, "a", &["seca.workspace-admin"], "bob", json!({"workspaces": ["w1"]}));
    let state = &world.state;
    assert!(
        state.is_allowed("bob", &workspace("w1"), VerbSet::GET)
            && state.is_allowed("bob", &workspace("w1"), VerbSet::LIST)
    );
    for verb in [VerbSet::PUT, VerbSet::DELETE, VerbSet::ALL, VerbSet::ACT] {
        assert!(!state.is_allowed("bob", &workspace("w1"), verb), "{verb:?} is checked at tenant level");
    }
    assert!(!state.is_allowed("bob", &workspace("w2"), VerbSet::GET));
    assert!(!state.is_allowed("bob", &all_of(&workspace("")), VerbSet::LIST), "not all of them");
    assert_eq!(state.visible_workspaces("bob", "t1"), Visibility::Only(["w1".to_owned()].into()));
    assert_eq!(state.visible_workspaces("alice", "t1"), Visibility::All);
    assert_eq!(state.visible_workspaces("mallory", "t1"), Visibility::Only(BTreeSet::new()));
    assert_eq!(state.visible_workspaces("bob", "t2"), Visibility::Only(BTreeSet::new()));
    assert!(
        !state.is_allowed("bob", &Urn::in_tenant(Kind::Image, "t1", "i"), VerbSet::GET),
        "outside of any workspace"
    );
}

/// SECA: at the tenant level, a workspace scope allows only reading the named workspaces.
#[test]
fn workspace_scope_cannot_create_or_delete_workspaces() {
    for (scope, on_w1, on_later) in [
        (json!({"workspaces": ["w1", "later"]}), false, false),
        (json!({}), true, true),
        (json!({"workspaces": []}), true, true),
    ] {
        let mut world = World::hostless();
        grant(&mut world, "r", on("seca.workspace", &["*"], &["*"]), "bob", scope.clone());
        let is_allowed = |name: &str, verbs| world.state.is_allowed("bob", &workspace(name), verbs);
        for verbs in [VerbSet::PUT, VerbSet::DELETE, VerbSet::ALL] {
            assert_eq!(
                (is_allowed("w1", verbs), is_allowed("later", verbs)),
                (on_w1, on_later),
                "{scope} {verbs:?}"
            );
        }
        assert!(is_allowed("w1", VerbSet::GET) && is_allowed("later", VerbSet::READ), "{scope}");
    }
}

#[test]
fn permissions_end_with_role_or_assignment() {
    let mut world = World::hostless();
    let vm = instance("vm");
    grant(&mut world, "r", on("seca.compute", &["*"], &["get"]), "bob", json!({}));
    assert!(world.state.is_allowed("bob", &vm, VerbSet::GET));
    world.deleted(&Urn::in_tenant(Kind::Role, "t1", "r"));
    assert!(!world.state.is_allowed("bob", &vm, VerbSet::GET), "the assignment gives nothing through it");
    grant(&mut world, "r", on("seca.compute", &["*"], &["get"]), "bob", json!({}));
    assert!(world.state.is_allowed("bob", &vm, VerbSet::GET));
    world
        .put(
            &Urn::in_tenant(Kind::Role, "t1", "r"),
            json!({"permissions": [on("seca.compute", &["x"], &["get"])]}),
        )
        .unwrap();
    assert!(!world.state.is_allowed("bob", &vm, VerbSet::GET), "the role has changed");
    assign(&mut world, "r", &["seca.workspace-viewer"], "bob", json!({}));
    assert!(world.state.is_allowed("bob", &vm, VerbSet::GET));
    assign(&mut world, "r", &["seca.workspace-viewer"], "carol", json!({}));
    assert!(
        !world.state.is_allowed("bob", &vm, VerbSet::GET)
            && world.state.is_allowed("carol", &vm, VerbSet::GET)
    );
    world.deleted(&Urn::in_tenant(Kind::RoleAssignment, "t1", "r"));
    assert!(!world.state.is_allowed("carol", &vm, VerbSet::GET));
}

/// `*` covers the subjects that the tenant knows: those named somewhere, and its service accounts.
#[test]
fn wildcard_subject_excludes_outsiders() {
    let mut world = World::hostless();
    let vm = instance("vm");
    assign(&mut world, "all", &["seca.workspace-viewer"], "*", json!({}));
    assign(&mut world, "some", &["nothing"], "bob", json!({}));
    for (subject, expected) in [
        ("bob", true),
        ("sa:t1/robot", true),
        ("sa:t10/robot", false),
        ("sa:t1", false),
        ("mallory", false),
        ("*", false),
    ] {
        assert_eq!(world.state.is_allowed(subject, &vm, VerbSet::GET), expected, "{subject}");
        assert_eq!(world.state.knows("t1", subject), expected, "{subject}");
    }
}

#[test]
fn owners_have_all_permissions_in_their_tenant_only() {
    let world = World::hostless();
    for row in Kind::table().iter().filter(|row| row.scope != Scope::Global) {
        let own = Urn::in_network(row.kind, "t1", "w1", "n", "x").sibling(row.kind, "x");
        let foreign = own.with_tenant("t2");
        assert!(world.state.is_allowed("alice", &own, VerbSet::ALL), "{own}");
        assert!(!world.state.is_allowed("alice", &foreign, VerbSet::GET), "{foreign}");
    }
}

/// SECA's table of system roles, once more.
#[test]
fn system_roles_match_seca() {
    let assignments = Urn::in_tenant(Kind::RoleAssignment, "t1", "x");
    let bits = |verbs: &[VerbSet]| verbs.iter().copied().fold(VerbSet::default(), VerbSet::union);
    let (none, read) = (VerbSet::default(), bits(&[VerbSet::GET, VerbSet::LIST]));
    let edit = bits(&[read, VerbSet::PUT]);
    for (role, roles, workspaces, planes) in [
        ("seca.admin", VerbSet::ALL, VerbSet::ALL, VerbSet::ALL),
        ("seca.region-admin", none, VerbSet::ALL, VerbSet::ALL),
        ("seca.workspace-admin", none, edit, VerbSet::ALL),
        ("seca.workspace-editor", none, read, bits(&[edit, VerbSet::POST])),
        ("seca.workspace-viewer", none, read, read),
    ] {
        let mut world = World::hostless();
        assign(&mut world, "a", &[role], "bob", json!({}));
        for (urn, expected) in [
            (&assignments, roles),
            (&Urn::in_tenant(Kind::Role, "t1", "x"), roles),
            (&Urn::in_tenant(Kind::ServiceAccount, "t1", "x"), roles),
            (&workspace("x"), workspaces),
            (&instance("x"), planes),
            (&volume("x"), planes),
            (&Urn::in_tenant(Kind::Image, "t1", "x"), planes),
            (&in_net(Kind::Subnet, "x"), planes),
            (&Urn::in_workspace(Kind::SecurityGroupRule, "t1", "w1", "x"), planes),
        ] {
            for bit in
                [VerbSet::GET, VerbSet::LIST, VerbSet::PUT, VerbSet::DELETE, VerbSet::START, VerbSet::ACT]
            {
                assert_eq!(
                    world.state.is_allowed("bob", urn, bit),
                    expected.contains(bit),
                    "{role} {urn} {bit:?}"
                );
            }
        }
    }
}

#[test]
fn system_roles_are_visible_and_read_only() {
    let mut world = World::hostless();
    let urn = Urn::in_tenant(Kind::Role, "t1", "seca.admin");
    assert_eq!(world.state.get_visible(&urn).unwrap().urn.name(), "seca.admin");
    let all: Vec<_> =
        system_roles(&Urn::in_tenant(Kind::Role, "t1", "")).map(|role| role.urn.name().to_owned()).collect();
    assert!(all.is_sorted() && all.len() == 5, "{all:?}");
    assert_eq!(system_roles(&Urn::in_tenant(Kind::Role, "t1", "seca.workspace-e")).count(), 2);
    assert_eq!(system_roles(&workspace("")).count(), 0);
    let spec = json!({"permissions": [on("seca.compute", &["*"], &["*"])]});
    for name in ["seca.admin", "seca.mine"] {
        let urn = Urn::in_tenant(Kind::Role, "t1", name);
        assert_eq!(world.put(&urn, spec.clone()).unwrap_err().class, RefusalClass::Forbidden);
        assert_eq!(world.delete(&urn).unwrap_err().class, RefusalClass::Forbidden);
    }
    for kind in [Kind::Role, Kind::RoleAssignment] {
        let urn = Urn::in_tenant(kind, "public", "r");
        let spec = if kind == Kind::Role {
            spec.clone()
        } else {
            json!({"roles": ["r"], "subs": ["x"], "scopes": [{}]})
        };
        assert_eq!(world.put(&urn, spec).unwrap_err().class, RefusalClass::Forbidden);
    }
}

/// Puts a workspace as a request of the API does.
fn create_workspace(world: &mut World, subject: &str, name: &str) -> crate::Outcome {
    let put = world.put_command(&workspace(name), json!({}));
    let mut envelope = world.envelope(crate::Command::Put(Box::new(put)));
    envelope.actor = subject.to_owned();
    envelope.trace = Some("00-1-1-01".to_owned());
    world.apply_envelope(&envelope).outcome
}

#[test]
fn workspace_creator_is_admin_while_it_exists() {
    let mut world = World::hostless();
    let instance_in = |name: &str| Urn::in_workspace(Kind::Instance, "t1", name, "x");
    let assignments = |world: &World| world.state.of_tenant(Kind::RoleAssignment, "t1").count();
    grant(&mut world, "r", on("seca.workspace", &["*"], &["put", "delete"]), "bob", json!({}));
    for name in ["a", "b"] {
        create_workspace(&mut world, "bob", name).unwrap();
        assert!(world.state.is_allowed("bob", &instance_in(name), VerbSet::ALL), "{name}");
    }
    assert!(
        !world.state.is_allowed("bob", &instance_in("w1"), VerbSet::GET),
        "workspaces created by others are not accessible"
    );
    assert_eq!(assignments(&world), 3);
    create_workspace(&mut world, "bob", "a").unwrap();
    assert_eq!(assignments(&world), 3, "once");
    create_workspace(&mut world, "alice", "c").unwrap();
    assert_eq!(assignments(&world), 3, "an owner needs none");
    world.deleted(&workspace("a"));
    assert!(!world.state.is_allowed("bob", &instance_in("a"), VerbSet::GET));
    assert_eq!(assignments(&world), 2);
    // Another subject's workspace with the same name.
    create_workspace(&mut world, "alice", "a").unwrap();
    assert!(!world.state.is_allowed("bob", &instance_in("a"), VerbSet::GET));
    // The creator's assignment can be revoked.
    let his = world
        .state
        .of_tenant(Kind::RoleAssignment, "t1")
        .find(|found| found.urn.name().starts_with("b-creator-"));
    let his = his.unwrap().urn.clone();
    world.deleted(&his);
    assert!(!world.state.is_allowed("bob", &instance_in("b"), VerbSet::GET));
    world.deleted(&workspace("b"));
}

#[test]
fn lookup_skips_assignments_of_other_workspaces() {
    let mut world = World::hostless();
    for number in 0..20 {
        let scope = json!({"workspaces": [format!("w{number}"), "shared"]});
        assign(&mut world, &format!("a{number}"), &["seca.workspace-admin"], "bob", scope);
    }
    assign(&mut world, "everywhere", &["seca.viewer"], "bob", json!({"workspaces": []}));
    let state = &world.state;
    let count = |place| state.assignments_of("t1", "bob", place).count();
    assert_eq!(count(Some("")), 1, "outside of any");
    assert_eq!(count(Some("w7")), 2);
    assert_eq!(count(Some("shared")), 21);
    assert_eq!(count(None), 41, "each workspace of each");
    let volume = |workspace| Urn::in_workspace(Kind::BlockStorage, "t1", workspace, "v");
    assert!(
        state.is_allowed("bob", &volume("w7"), VerbSet::ALL)
            && !state.is_allowed("bob", &volume("w20"), VerbSet::PUT)
    );
}

#[test]
fn large_assignment_is_indexed_once_per_subject() {
    let mut world = World::hostless();
    let subjects: Vec<_> = (0..256).map(|number| format!("s{number}")).collect();
    let scopes: Vec<_> = (0..256)
        .map(|scope| json!({"workspaces": (0..256).map(|number| format!("{scope}-{number}")).collect::<Vec<_>>()}))
        .collect();
    let spec = json!({"roles": ["seca.workspace-admin"], "subs": subjects, "scopes": scopes});
    world.put(&Urn::in_tenant(Kind::RoleAssignment, "t1", "all"), spec).unwrap();
    assert_eq!(world.state.assigned.len(), 256);
    let volume = |workspace| Urn::in_workspace(Kind::BlockStorage, "t1", workspace, "v");
    assert!(world.state.is_allowed("s255", &volume("255-0"), VerbSet::PUT));
    assert!(!world.state.is_allowed("s255", &volume("256-0"), VerbSet::PUT));
}
