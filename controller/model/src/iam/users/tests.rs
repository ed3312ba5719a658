use serde_json::json;

use super::*;
use crate::Command;
use crate::fixture::*;

fn alice() -> Urn {
    Urn::global(Kind::User, "alice")
}

fn credentials(world: &World) -> UserDetail {
    world.get(&alice()).credentials().unwrap().clone()
}

fn command(world: &World, event: UserEvent) -> Command {
    let (uid, generation) = (world.get(&alice()).uid, credentials(world).generation);
    Command::User(Box::new(UserCommand { urn: alice(), uid, generation, event }))
}

fn accepts(world: &mut World, event: UserEvent) -> bool {
    world.apply(command(world, event)).is_ok()
}

fn passkey(id: &str) -> StoredPasskey {
    StoredPasskey { id: id.into(), name: "laptop".into(), credential: "{}".into() }
}

fn invite(digest: &str, reset: bool) -> UserEvent {
    UserEvent::Invite { digest: digest.into(), reset }
}

fn accept(digest: &str) -> UserEvent {
    UserEvent::Accept {
        digest: digest.into(),
        passkey: passkey(digest),
        recovery_codes: vec!["code-1".into(), "code-2".into()],
    }
}

fn recover(digest: &str, id: &str) -> UserEvent {
    UserEvent::Recover { digest: digest.into(), passkey: passkey(id), recovery_codes: vec!["fresh".into()] }
}

fn invited() -> World {
    let mut world = World::hostless();
    world.created(&alice(), json!({}));
    assert!(accepts(&mut world, invite("first", false)));
    world
}

#[test]
fn only_the_latest_invitation_works_once_and_for_a_week() {
    let mut world = invited();
    let (stored, created_at) = (credentials(&world), credentials(&world).invitation.unwrap().1.unix_ms());
    let kind_after = |ms| world.state.secret_kind(&stored, "first", Timestamp::from_unix_ms(created_at + ms));
    assert_eq!(
        [INVITATION_LIFETIME_MS - 1, INVITATION_LIFETIME_MS].map(kind_after),
        [Some(SecretKind::Invitation), None]
    );
    for (event, is_accepted) in [
        (UserEvent::AddPasskey(passkey("early")), false),
        (recover("first", "a"), false),
        (invite("second", false), true),
        (accept("first"), false),
        (accept("second"), true),
        (accept("second"), false),
        (accept("code-1"), false),
        (invite("third", false), false),
    ] {
        assert_eq!(accepts(&mut world, event.clone()), is_accepted, "{event:?}");
    }
    assert!(credentials(&world).resets.is_empty());
    assert!(!world.status(&alice()).to_string().contains("code-1"), "digests are not shown");
}

#[test]
fn a_reset_removes_every_credential_and_stays_on_record() {
    let mut world = invited();
    assert!(accepts(&mut world, accept("first")));
    let late = command(&world, UserEvent::AddPasskey(passkey("late")));
    assert!(accepts(&mut world, invite("second", true)));
    assert!(!accepts(&mut world, recover("code-1", "a")));
    assert!(accepts(&mut world, accept("second")));
    world.apply(late).unwrap_err();
    world.updated(&alice(), json!({"displayName": "Alice"}));
    let after = credentials(&world);
    assert_eq!(
        (after.passkeys.len(), after.passkeys[0].0.id.as_str(), after.resets.len(), after.generation),
        (1, "second", 1, 1)
    );
}

#[test]
fn a_recovery_leaves_no_earlier_credential() {
    let mut world = invited();
    assert!(accepts(&mut world, accept("first")));
    assert!(!accepts(&mut world, UserEvent::RemovePasskey("first".into())), "it is the last one");
    let added =
        (0..20).filter(|id| accepts(&mut world, UserEvent::AddPasskey(passkey(&id.to_string())))).count();
    assert_eq!(added, MAX_PASSKEYS - 1);
    assert!(
        accepts(&mut world, recover("code-1", "new")) && !accepts(&mut world, recover("code-2", "other"))
    );
    let after = credentials(&world);
    assert_eq!(
        (after.passkeys.len(), after.recovery_codes, after.generation),
        (1, vec!["fresh".to_owned()], 1)
    );
}

#[test]
fn an_account_with_permissions_cannot_be_deleted_to_lose_its_record() {
    let (mut world, tenant) = (invited(), Urn::global(Kind::Tenant, "own"));
    world.created(&tenant, json!({"owners": ["user:alice"]}));
    assert!(world.delete(&alice()).unwrap_err().detail.contains("tenant own"));
    world.updated(&tenant, json!({"owners": ["bob"]}));
    world.deleted(&alice());
}
