use serde_json::{Value, json};

use super::*;
use crate::fixture::World;

fn account() -> Urn {
    Urn::in_tenant(Kind::ServiceAccount, "t1", "deploy")
}

fn key(kid: &str, first: char) -> Value {
    json!({ "kid": kid, "kty": "OKP", "crv": "Ed25519", "x": format!("{first}{}", "A".repeat(42)) })
}

#[test]
fn key_is_valid_while_in_a_live_account() {
    let mut world = World::hostless();
    let x =
        |world: &World, kid| world.state.account_key("t1", "deploy", kid).map(|key| key.x[..1].to_owned());
    assert_eq!(x(&world, "1"), None);
    world.created(&account(), json!({ "keys": [key("1", 'a')] }));
    assert_eq!(x(&world, "1").as_deref(), Some("a"));
    assert_eq!(world.state.account_key("t2", "deploy", "1"), None);
    world.put(&account(), json!({ "keys": [key("1", 'b'), key("2", 'c')] })).unwrap();
    assert_eq!((x(&world, "1").as_deref(), x(&world, "2").as_deref()), (Some("b"), Some("c")));
    world.put(&account(), json!({ "keys": [key("2", 'c')] })).unwrap();
    assert_eq!((x(&world, "1"), x(&world, "2").as_deref()), (None, Some("c")));
    world.put(&account(), json!({})).unwrap();
    assert_eq!(x(&world, "2"), None);
    world.put(&account(), json!({ "keys": [key("2", 'c')] })).unwrap();
    world.delete(&account()).unwrap();
    assert_eq!(x(&world, "2"), None);
}

#[test]
fn invalid_key_is_refused_with_pointer() {
    let mut world = World::hostless();
    let with_field = |field: &str, value: Value| {
        let mut key = key("1", 'a');
        key[field] = value;
        json!({ "keys": [key] })
    };
    for (spec, pointer) in [
        (with_field("kid", json!("")), "/spec/keys/0/kid"),
        (with_field("kid", json!("k".repeat(65))), "/spec/keys/0/kid"),
        (with_field("kty", json!("RSA")), "/spec/keys/0/kty"),
        (with_field("crv", json!("P-256")), "/spec/keys/0/crv"),
        (with_field("x", json!("A".repeat(42))), "/spec/keys/0/x"),
        (with_field("x", json!("+".repeat(43))), "/spec/keys/0/x"),
        (json!({ "keys": [key("1", 'a'), key("1", 'b')] }), "/spec/keys/1/kid"),
        (json!({ "keys": vec![key("1", 'a'); 9] }), "/spec/keys"),
    ] {
        let refusal = world.put(&account(), spec).unwrap_err();
        assert!(refusal.sources.iter().any(|source| source.pointer == pointer), "{pointer}: {refusal:?}");
    }
    let long = Urn::in_tenant(Kind::ServiceAccount, "t1", &"a".repeat(65));
    assert!(world.put(&long, json!({})).is_err());
}

#[test]
fn tokens_are_revoked_up_to_the_latest_put() {
    let mut world = World::at(6).hostless();
    let (one, other) =
        (Urn::global(Kind::TokenRevocation, "one"), Urn::global(Kind::TokenRevocation, "other"));
    assert_eq!(world.state.revoked_until("alice"), None);
    world.created(&one, json!({ "subject": "alice" }));
    let first = world.state.revoked_until("alice").unwrap();
    assert_eq!(first, world.state.core.clock);
    assert_eq!(world.state.revoked_until("alic"), None);
    assert_eq!(world.state.revoked_until("alice2"), None);
    world.created(&other, json!({ "subject": "alice" }));
    let second = world.state.revoked_until("alice").unwrap();
    assert!(second > first);
    world.put(&one, json!({ "subject": "alice" })).unwrap();
    let third = world.state.revoked_until("alice").unwrap();
    assert!(third > second, "said again");
    world.put(&one, json!({ "subject": "bob" })).unwrap();
    assert_eq!(world.state.revoked_until("alice"), Some(second));
    assert!(world.state.revoked_until("bob").unwrap() > third);
    world.delete(&other).unwrap();
    assert_eq!(world.state.revoked_until("alice"), None);
    assert!(world.put(&one, json!({ "subject": "" })).is_err());
}

#[test]
fn tokens_stay_revoked_when_their_revocation_is_reused_or_deleted() {
    let mut world = World::hostless();
    let revocation = Urn::global(Kind::TokenRevocation, "lost");
    let times = ["alice", "bob"].map(|subject| {
        world.put(&revocation, json!({ "subject": subject })).unwrap();
        Some(world.state.core.clock)
    });
    world.deleted(&revocation);
    assert_eq!(["alice", "bob"].map(|subject| world.state.revoked_until(subject)), times);
}
