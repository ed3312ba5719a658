//! Tokens that work once.

use rempart_api::{Kind, Timestamp, Urn};
use uuid::Uuid;

use crate::core::answer::{Answer, Outcome};
use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::fixture::*;

fn redeem(world: &mut World, token: &TokenUse, urn: Option<Urn>) -> Outcome {
    let redeem = RedeemCommand { token: token.clone(), purpose: "console serial".into(), urn };
    world.apply(Command::Redeem(redeem))
}

fn enrol(world: &mut World, host: &str, token: &TokenUse) -> Outcome {
    world.apply(Command::Enrol(EnrolCommand {
        host: host.into(),
        uid: Uuid::from_u128(77 << 64),
        zone: None,
        key_sha256: "a".repeat(64),
        token: token.clone(),
    }))
}

#[test]
fn token_is_single_use_across_purposes() {
    let mut world = World::new();
    let token = world.token(60);
    assert_eq!(redeem(&mut world, &token, None), Ok(Answer::Accepted));
    refused(redeem(&mut world, &token, None), RefusalClass::Conflict, "already been used");
    refused(enrol(&mut world, "h9", &token), RefusalClass::Conflict, "already been used");
    assert!(world.is_gone(&Urn::global(Kind::Host, "h9")));
    let other = world.token(60);
    assert_eq!(enrol(&mut world, "h9", &other), Ok(Answer::Accepted));
    refused(redeem(&mut world, &other, None), RefusalClass::Conflict, "already been used");
}

#[test]
fn repeated_request_gets_the_same_answer() {
    let mut world = World::new();
    let token = world.token(60);
    let redeem = Command::Redeem(RedeemCommand { token, purpose: "console vnc".into(), urn: None });
    let envelope = world.envelope(redeem);
    assert_eq!(world.apply_envelope(&envelope).outcome, Ok(Answer::Accepted));
    let again = world.apply_envelope(&envelope);
    assert!(again.repeated && again.outcome == Ok(Answer::Accepted));
}

#[test]
fn token_expiry_uses_the_state_clock() {
    let mut world = World::new();
    let token = world.token(1);
    refused(redeem(&mut world, &token, None), RefusalClass::Conflict, "expired");
    refused(enrol(&mut world, "h9", &token), RefusalClass::Conflict, "expired");
    // A leader whose clock is behind does not revive the token.
    world.clock -= 3_600_000;
    refused(redeem(&mut world, &token, None), RefusalClass::Conflict, "expired");
}

#[test]
fn redeemed_ids_are_kept_until_expiry() {
    let mut world = World::new();
    let (short, long) = (world.token(60), world.token(3600));
    redeem(&mut world, &short, None).unwrap();
    redeem(&mut world, &long, None).unwrap();
    let redeemed_ids = |world: &World| world.state.core().redeemed.keys().copied().collect::<Vec<_>>();
    assert_eq!(redeemed_ids(&world), [short.id, long.id]);
    world.clock += 61_000;
    let next = world.token(60);
    redeem(&mut world, &next, None).unwrap();
    assert_eq!(redeemed_ids(&world), [long.id, next.id], "expired tokens are dropped");
    refused(redeem(&mut world, &short, None), RefusalClass::Conflict, "expired");
    refused(redeem(&mut world, &long, None), RefusalClass::Conflict, "already been used");
}

#[test]
fn redeem_requires_a_live_resource() {
    let mut world = World::with_active_instance();
    let token = world.token(600);
    refused(
        redeem(&mut world, &token, Some(instance("other"))),
        RefusalClass::NotFound,
        "instances/other does not exist",
    );
    world.deleted(&instance("vm"));
    refused(redeem(&mut world, &token, Some(instance("vm"))), RefusalClass::Conflict, "being deleted");
    world.report("h1");
    refused(redeem(&mut world, &token, Some(instance("vm"))), RefusalClass::NotFound, "does not exist");
    assert_eq!(redeem(&mut world, &token, Some(volume("boot"))), Ok(Answer::Accepted), "it was not used up");
}

#[test]
fn redeemed_token_limit_does_not_block_enrolment() {
    let mut world = World::new();
    let clock = world.clock;
    for number in 0..4096u128 {
        let token = TokenUse {
            id: Uuid::from_u128(number + (9 << 100)),
            expires_at: Timestamp::from_unix_ms(clock + 10_000_000),
        };
        let redeem = Command::Redeem(RedeemCommand { token, purpose: "test".into(), urn: None });
        let envelope = world.envelope(redeem);
        let index = world.state.applied_index() + 1;
        world.state.apply(index, &envelope).outcome.unwrap();
    }
    let token = world.token(60);
    refused(redeem(&mut world, &token, None), RefusalClass::Conflict, "too many");
    assert_eq!(enrol(&mut world, "h9", &token), Ok(Answer::Accepted));
    world.clock = clock + 10_000_000;
    let token = world.token(60);
    assert_eq!(redeem(&mut world, &token, None), Ok(Answer::Accepted));
    assert_eq!(world.state.core().redeemed.len(), 1);
}
