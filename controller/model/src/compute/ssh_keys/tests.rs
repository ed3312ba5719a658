use rempart_api::Kind;
use serde_json::json;

use super::*;
use crate::core::state::permissions::VerbSet;
use crate::fixture::World;

const KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFUYsjtp/vux/gUEXjD7xRZgXnpaoGj4bQKWZmUvs7B1 ada@laptop";

fn urn() -> Urn {
    Urn::in_tenant(Kind::SshKey, "t1", "ada")
}

#[test]
fn key_needs_version_4_and_is_immutable() {
    let mut world = World::at(3).hostless();
    assert!(world.put(&urn(), json!({ "publicKey": KEY })).is_err());
    world.upgrade(4);
    world.created(&urn(), json!({ "publicKey": format!("\u{feff}{KEY}\r\n") }));
    assert_eq!(world.status(&urn())["fingerprint"], "SHA256:EQZHwumbN9A9O/qY94XlWB3BZwowkR0oK7bIga2BYew");
    world.updated(&urn(), json!({ "publicKey": KEY }));
    let refusal = world.put(&urn(), json!({ "publicKey": KEY.replace("7B1", "7B2") })).unwrap_err();
    assert_eq!(refusal.sources[0].pointer, PUBLIC_KEY);
    assert!(refusal.detail.contains("cannot be changed"), "{}", refusal.detail);
    world.deleted(&urn());
    assert!(world.is_gone(&urn()));
}

#[test]
fn private_key_is_refused_at_admission_without_being_quoted() {
    let mut world = World::hostless();
    let put =
        world.put_command(&urn(), json!({ "publicKey": "-----BEGIN OPENSSH PRIVATE KEY-----\ncanary" }));
    let detail = check_ssh_keys(&world.state, &put).unwrap_err().detail;
    assert!(detail.contains("must stay secret") && !detail.contains("canary"), "{detail}");
}

#[test]
fn members_read_keys_but_cannot_replace_them() {
    let mut world = World::hostless();
    let assignment =
        json!({ "roles": ["seca.workspace-admin"], "subs": ["bob"], "scopes": [{ "workspaces": ["w1"] }] });
    world.created(&Urn::in_tenant(Kind::RoleAssignment, "t1", "bob"), assignment);
    let may = |subject, verbs| world.state.is_allowed(subject, &urn(), verbs);
    assert!(may("bob", VerbSet::GET) && may("bob", VerbSet::LIST));
    assert!(!may("bob", VerbSet::PUT) && !may("bob", VerbSet::DELETE) && !may("bob", VerbSet::ALL));
    assert!(!may("mallory", VerbSet::GET));
}

#[test]
fn instance_refuses_every_truncated_key_unless_it_has_it_already() {
    let mut world = World::at(7).with_active_instance();
    let vm = world.state.of_kind(Kind::Instance).next().unwrap().urn.clone();
    let spec = |key: &str| crate::fixture::instance_with("boot", json!({ "sshKeys": [key] }));
    let check = |world: &mut World, key: &str| {
        let put = world.put_command(&vm, spec(key));
        check_ssh_keys(&world.state, &put).map_err(|refusal| refusal.detail)
    };
    for length in "ssh-ed25519 A".len()..KEY.rfind(' ').unwrap() {
        let refusal = check(&mut world, &KEY[..length]).unwrap_err();
        assert!(refusal.contains("is damaged or incomplete"), "{refusal}");
    }
    assert!(check(&mut world, &KEY.replace("ed25519 ", "rsa ")).is_err());
    assert!(check(&mut world, &format!("{KEY}\n{}", &KEY[..40])).is_err());
    assert_eq!(check(&mut world, &format!("# laptop\r\ncommand=\"ssh-add -l\",no-pty {KEY}\r\n")), Ok(()));
    world.updated(&vm, spec(&KEY[..40]));
    assert_eq!(check(&mut world, &KEY[..40]), Ok(()));
}
