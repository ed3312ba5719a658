use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::Command;
use crate::fixture::*;

fn start(world: &mut World, client: SessionClient, source: Option<Uuid>, seconds: i64) -> Option<Uuid> {
    let token = world.token(seconds);
    let spec = SessionSpec {
        subject: world.actor.clone(),
        client,
        device: String::new(),
        address: None,
        expires_at: token.expires_at,
    };
    let fresh = Proof::Own { issued_unix_s: world.state.core.clock.unix_ms().unsigned_abs() / 1000 + 1 };
    let (id, proof) = (token.id, source.map_or(fresh, |id| Proof::Session { id }));
    let new = NewSession { id, spec, proof, is_direct: source.is_none(), token: Some(token), replaces: None };
    world.apply(Command::Session(SessionCommand::Start(Box::new(new)))).ok().map(|_| id)
}

fn holds(world: &World, subject: &str, id: Uuid) -> bool {
    world.state.accepts_proof(subject, &Proof::Session { id })
}

#[test]
fn sessions_are_bounded_and_expired_ones_are_removed() {
    let mut world = World::hostless();
    world.actor = "bob".into();
    start(&mut world, SessionClient::Browser, None, 10).unwrap();
    world.actor = "alice".into();
    let ids: Vec<_> = (0..=MAX_SESSIONS_PER_SUBJECT)
        .map(|_| start(&mut world, SessionClient::Cli, None, 3600).unwrap())
        .collect();
    assert!(
        !holds(&world, "alice", ids[0]) && holds(&world, "alice", ids[1]) && !holds(&world, "bob", ids[1])
    );
    assert_eq!(world.state.of_kind(Kind::Session).count(), MAX_SESSIONS_PER_SUBJECT);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn exactly_the_sessions_that_nothing_has_ended_hold(steps in prop::collection::vec((0..12_u8, any::<bool>(), 0..64_usize), 1..40)) {
        let mut world = World::hostless();
        let mut backup = world.state.clone();
        // The subject, id and parent of every session, and whether it should hold.
        let mut all: Vec<(&str, Uuid, Option<Uuid>, bool)> = Vec::new();
        for (operation, is_alice, pick) in steps {
            let actor = if is_alice { "alice" } else { "bob" };
            world.actor = actor.into();
            let picked = all.get(pick % all.len().max(1)).copied();
            let (target, is_usable) = (picked.map(|one| one.1), picked.is_none_or(|one| one.0 == actor && one.3));
            match operation {
                0..=5 => {
                    let source = target.filter(|_| operation > 1);
                    let client = if operation == 5 { SessionClient::Cli } else { SessionClient::Browser };
                    let id = start(&mut world, client, source, 3600);
                    prop_assert_eq!(id.is_some(), source.is_none() || is_usable);
                    all.extend(id.map(|id| (actor, id, source.filter(|_| operation != 5), true)));
                }
                6 | 7 => {
                    let _ = world.apply(Command::Session(SessionCommand::End(target.unwrap_or_default())));
                    let mut ended: Vec<_> = target.filter(|_| is_usable).into_iter().collect();
                    for one in all.iter_mut().filter(|one| one.3) {
                        if ended.iter().any(|id| *id == one.1 || Some(*id) == one.2) {
                            one.3 = false;
                            ended.push(one.1);
                        }
                    }
                }
                8 => {
                    world.apply(Command::Session(SessionCommand::EndOthers(target))).unwrap();
                    all.iter_mut().for_each(|one| one.3 &= one.0 != actor || Some(one.1) == target);
                }
                9 => {
                    world.put(&Urn::global(Kind::TokenRevocation, actor), json!({"subject": actor})).unwrap();
                    all.iter_mut().for_each(|one| one.3 &= one.0 != actor);
                }
                10 => backup = world.state.clone(),
                _ => {
                    world.restore(&backup);
                    all.iter_mut().for_each(|one| one.3 = false);
                }
            }
            for &(subject, id, _, expected) in &all {
                let is_listed = world.state.sessions_of(subject, world.state.core.clock).any(|session| session.uid == id);
                prop_assert_eq!((holds(&world, subject, id), is_listed), (expected, expected));
            }
        }
    }
}
