use rempart_api::Timestamp;
use serde_json::json;

use super::*;
use crate::fixture::*;
use crate::iam::last_uses::MAX_SUBJECTS;
use crate::{AccessUse, Command, RefusalClass};
use SecondFactorRule::{Everyone, Nobody, Operators};

const TOKEN: Proof = Proof::Own { issued_unix_s: 1 };
const EMERGENCY: Proof = Proof::Emergency { issued_unix_s: 1 };

fn provider(has_second_factor: bool) -> Proof {
    Proof::Provider { has_second_factor, signed_in_unix_s: None }
}

fn tenant(name: &str) -> Urn {
    Urn::global(Kind::Tenant, name)
}

fn region() -> Urn {
    Urn::global(Kind::Region, "local")
}

fn require(world: &mut World, name: Option<&str>, rule: SecondFactorRule) -> Outcome {
    let urn = name.map_or(Urn::global(Kind::Region, &world.state.core.region), tenant);
    world.apply(Command::Access(Box::new(AccessCommand::Require { urn, rule })))
}

fn record(world: &mut World, subjects: impl IntoIterator<Item = String>, credential: CredentialKind) {
    let uses =
        subjects.into_iter().map(|subject| AccessUse { tenant: Some("t1".into()), subject, credential });
    world.apply(Command::Access(Box::new(AccessCommand::Used(uses.collect())))).unwrap();
}

fn set_owner(world: &mut World, name: &str, owner: &str) -> Outcome {
    world.put(&tenant(name), json!({ "owners": [owner] }))
}

#[test]
fn each_rule_refuses_exactly_the_credentials_without_a_second_factor() {
    let mut world = World::hostless();
    let names: Vec<String> =
        world.state.of_kind(Kind::Tenant).map(|tenant| tenant.urn.name().to_owned()).collect();
    for name in names {
        set_owner(&mut world, &name, "corp:alice").unwrap();
    }
    let passkey = Proof::Passkey { uid: uuid::Uuid::nil(), generation: 0, issued_unix_s: 1 };
    let account =
        Proof::Account { tenant: "t1".into(), name: "ci".into(), kid: String::new(), x: String::new() };
    // The rules of the installation and of the tenant, and whether operators and members then need a second factor.
    for (installation, own, of_operators, of_members) in [
        (Nobody, Nobody, false, false),
        (Nobody, Everyone, false, true),
        (Operators, Nobody, true, false),
        (Everyone, Nobody, true, true),
    ] {
        require(&mut world, None, installation).unwrap();
        require(&mut world, Some("t1"), own).unwrap();
        let refusals = |proof: &Proof| {
            [None, Some("t1")].map(|scope| world.state.check_second_factor(scope, proof).is_err())
        };
        for weak in [TOKEN, provider(false), Proof::Foreign, Proof::Session { id: uuid::Uuid::max() }] {
            assert_eq!(refusals(&weak), [of_operators, of_members], "{weak:?}");
        }
        assert_eq!(refusals(&EMERGENCY), [false, of_members]);
        // As an operator, the account counts only while nobody with a single factor can replace its keys.
        assert_eq!(refusals(&account), [of_operators && !of_members, false]);
        for strong in [&passkey, &provider(true)] {
            assert_eq!(refusals(strong), [false, false], "{strong:?}");
        }
    }
}

#[test]
fn no_rule_locks_out_the_last_administrator() {
    let mut world = World::hostless();
    for weak in [TOKEN, EMERGENCY, provider(false)] {
        assert!(world.state.check_caller_complies(&region(), Operators, &weak).is_err());
        assert!(world.state.check_caller_complies(&tenant("t1"), Everyone, &weak).is_err());
    }
    refused(require(&mut world, None, Everyone), RefusalClass::Conflict, "t1");
    refused(require(&mut world, Some("t1"), Operators), RefusalClass::Invalid, "everyone or nobody");

    set_owner(&mut world, "t1", "corp:alice").unwrap();
    require(&mut world, Some("t1"), Everyone).unwrap();
    refused(set_owner(&mut world, "t1", "bob"), RefusalClass::Invalid, "requires a second factor");
    set_owner(&mut world, "t1", "corp:bob").unwrap();
    assert!(world.state.members_need_second_factor("t1"), "an operator's PUT has lifted the rule");

    require(&mut world, None, Operators).unwrap();
    world.state.check_caller_complies(&region(), Nobody, &EMERGENCY).unwrap();
}

#[test]
fn service_account_is_neither_a_back_door_nor_deleted_as_the_last_owner() {
    let mut world = World::hostless();
    let account = Urn::in_tenant(Kind::ServiceAccount, "t1", "ci");
    world.put(&account, json!({ "keys": [] })).unwrap();
    world.put(&tenant("t1"), json!({ "owners": [world.actor.clone(), "sa:t1/ci"] })).unwrap();
    set_owner(&mut world, "side", "corp:alice").unwrap();
    require(&mut world, Some("t1"), Everyone).unwrap();
    refused(world.delete(&account), RefusalClass::Conflict, "only owner");

    let foreign =
        Proof::Account { tenant: "side".into(), name: "bot".into(), kid: String::new(), x: String::new() };
    assert!(world.state.check_second_factor(Some("t1"), &foreign).is_err());
    require(&mut world, Some("side"), Everyone).unwrap();
    world.state.check_second_factor(Some("t1"), &foreign).unwrap();
}

#[test]
fn account_of_another_tenant_is_no_sufficient_owner() {
    let mut world = World::hostless();
    let owner = world.actor.clone();
    set_owner(&mut world, "side", &owner).unwrap();
    world.put(&Urn::in_tenant(Kind::ServiceAccount, "side", "bot"), json!({ "keys": [] })).unwrap();
    set_owner(&mut world, "t1", "sa:side/bot").unwrap();
    refused(require(&mut world, Some("t1"), Everyone), RefusalClass::Conflict, "lock out the owners");
    assert!(!world.state.members_need_second_factor("t1"));
    set_owner(&mut world, "t1", "corp:alice").unwrap();
    require(&mut world, Some("t1"), Everyone).unwrap();
    refused(set_owner(&mut world, "t1", "sa:side/bot"), RefusalClass::Invalid, "requires a second factor");
}

#[test]
fn restored_cluster_accepts_rules_records_emergencies_and_tells_its_tenants() {
    let mut world = World::hostless();
    world.subscribe();
    let backup = world.state.clone();
    world.restore(&backup);
    require(&mut world, None, Operators).unwrap();
    let used = world.state.unrecorded_use(None, "root", &EMERGENCY, world.state.core.clock).unwrap();
    world.apply(Command::Access(Box::new(AccessCommand::Used(vec![used])))).unwrap();
    world.apply(Command::Resume(crate::ResumeCommand { without: Vec::new() })).unwrap();
    assert!(world.deliver("hook")[0].starts_with("access.restored t1 ("));
}

#[test]
fn earlier_use_does_not_hide_an_emergency() {
    let mut world = World::hostless();
    let unrecorded =
        |world: &World| world.state.unrecorded_use(None, "root", &EMERGENCY, world.state.core.clock);
    let ordinary = unrecorded(&world).unwrap();
    world.apply(Command::Access(Box::new(AccessCommand::Used(vec![ordinary])))).unwrap();
    require(&mut world, None, Operators).unwrap();
    assert_eq!(unrecorded(&world).unwrap().credential, CredentialKind::EmergencyToken);
}

#[test]
fn use_is_recorded_once_an_hour_and_only_for_members() {
    let mut world = World::hostless();
    set_owner(&mut world, "t1", "corp:alice").unwrap();
    let is_due = |world: &World, subject: &str, proof: Proof, minutes: i64| {
        let now = Timestamp::from_unix_ms(world.state.core.clock.unix_ms() + minutes * 60_000);
        world.state.unrecorded_use(Some("t1"), subject, &proof, now).is_some()
    };
    assert!(is_due(&world, "corp:alice", provider(false), 0) && !is_due(&world, "mallory", TOKEN, 0));
    let version = world.get(&tenant("t1")).resource_version;
    record(&mut world, ["corp:alice".to_owned()], CredentialKind::Provider);
    assert!(
        !is_due(&world, "corp:alice", provider(false), 59)
            && is_due(&world, "corp:alice", provider(false), 60)
    );
    assert!(is_due(&world, "corp:alice", provider(true), 0));
    assert_eq!(world.get(&tenant("t1")).resource_version, version);
}

#[test]
fn report_lists_grants_and_last_uses_and_admits_what_it_has_forgotten() {
    let mut world = World::hostless();
    let owner = world.actor.clone();
    set_owner(&mut world, "t1", &owner).unwrap();
    let assignment = json!({ "subs": ["corp:bob", "*"], "roles": ["seca.workspace-viewer"], "scopes": [{ "workspaces": ["w"] }] });
    world.put(&Urn::in_tenant(Kind::RoleAssignment, "t1", "viewers"), assignment).unwrap();
    record(&mut world, ["corp:bob".to_owned()], CredentialKind::Provider);
    let first_use = world.state.core.clock;
    let report = |world: &World| serde_json::to_value(world.state.tenant_access("t1", &owner)).unwrap();
    let bob = |world: &World| {
        report(world)["subjects"]
            .as_array()
            .unwrap()
            .iter()
            .find(|one| one["subject"] == "corp:bob")
            .unwrap()
            .clone()
    };
    assert_eq!(
        bob(&world),
        json!({ "subject": "corp:bob", "hasFullAccess": false, "grants": ["viewers"], "lacksSecondFactor": true,
            "lastUses": [{ "credential": "provider", "at": first_use }] })
    );
    assert_eq!(report(&world)["subjects"][0]["subject"], "*");
    assert_eq!(report(&world)["grants"]["viewers"]["workspaces"], json!(["w"]));
    assert_eq!(report(&world)["roles"]["seca.workspace-viewer"][0]["verb"], json!(["get", "list"]));

    record(&mut world, ["corp:bob".to_owned()], CredentialKind::ProviderWithSecondFactor);
    let second_use = world.state.core.clock;
    assert_eq!(bob(&world)["lacksSecondFactor"], false);
    record(
        &mut world,
        (0..MAX_SUBJECTS).map(|number| format!("sa:t1/{number}")),
        CredentialKind::ServiceAccount,
    );
    assert_eq!(bob(&world)["lastUses"], json!([]));
    assert_eq!(report(&world)["recordedSince"], json!(second_use));
}
