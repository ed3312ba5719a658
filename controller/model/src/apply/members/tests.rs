use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::core::state::permissions::VerbSet;
use crate::fixture::*;
use crate::{Command, StoredPasskey, UserCommand, UserEvent, WindDownCommand};

const VIEWER: &str = "seca.workspace-viewer";

fn user(name: &str) -> Urn {
    Urn::global(Kind::User, name)
}

fn account(world: &mut World, name: &str) -> InvitedAccount {
    InvitedAccount {
        name: name.into(),
        uid: world.token(1).id,
        display_name: Some(name.to_uppercase()),
        digest: name.into(),
    }
}

fn change(world: &mut World, tenant: &str, event: MemberEvent) -> Result<(), String> {
    let command = MemberCommand { tenant: Urn::global(Kind::Tenant, tenant), event };
    world.apply(Command::Member(Box::new(command))).map(drop).map_err(|refusal| refusal.detail.into())
}

fn invite(world: &mut World, name: &str, role: &str) -> Result<(), String> {
    let (account, assignment_uid) = (account(world, name), world.token(1).id);
    change(
        world,
        "t1",
        MemberEvent::Invite {
            account,
            assignment_uid,
            role: role.into(),
            workspaces: Vec::new(),
            limit: 2,
            image_access: None,
        },
    )
}

fn remove(world: &mut World, name: &str) -> Result<(), String> {
    change(world, "t1", MemberEvent::Remove { subject: format!("user:{name}"), is_operator: false })
}

fn credentials(world: &mut World, name: &str, event: UserEvent) -> Outcome {
    let uid = world.get(&user(name)).uid;
    world.apply(Command::User(Box::new(UserCommand { urn: user(name), uid, generation: 0, event })))
}

fn accept(world: &mut World, name: &str) -> Outcome {
    let passkey = StoredPasskey { id: "a".into(), name: "laptop".into(), credential: "{}".into() };
    credentials(world, name, UserEvent::Accept { digest: name.into(), passkey, recovery_codes: Vec::new() })
}

#[test]
fn onboarding_creates_all_or_nothing() {
    let mut world = World::hostless();
    for (name, tenant, is_accepted) in
        [("carol", "t1", false), ("carol", "seca", false), ("carol", "home", true), ("carol", "other", false)]
    {
        let event = MemberEvent::Onboard {
            account: account(&mut world, name),
            tenant_uid: world.token(1).id,
            quota: Quota::new(),
        };
        assert_eq!(change(&mut world, tenant, event).is_ok(), is_accepted, "{tenant}");
        assert_eq!(world.state.owns(tenant, "user:carol"), is_accepted);
    }
    accept(&mut world, "carol").unwrap();
}

#[test]
fn the_limit_counts_accounts_for_as_long_as_they_exist() {
    let mut world = World::hostless();
    assert!(invite(&mut world, "a", "typo").unwrap_err().contains("typo"));
    ["a", "b"].into_iter().try_for_each(|name| invite(&mut world, name, VIEWER)).unwrap();
    accept(&mut world, "a").unwrap();
    world.created(&Urn::global(Kind::Tenant, "own"), json!({"owners": ["user:a"]}));
    remove(&mut world, "a").unwrap();
    assert!(!world.is_gone(&user("a")) && !world.state.knows("t1", "user:a"));
    assert!(invite(&mut world, "c", VIEWER).unwrap_err().contains("limit"));
    remove(&mut world, "b").unwrap();
    assert!(world.is_gone(&user("b")));
    for (spec, expected) in [
        (json!({"owners": ["alice"], "subjects": []}), "operator"),
        (json!({"owners": ["alice"], "quota": {"resources": 1}}), "quota"),
    ] {
        world.updated(&Urn::global(Kind::Tenant, "t1"), spec);
        assert!(invite(&mut world, "c", VIEWER).unwrap_err().contains(expected));
    }
}

#[test]
fn an_owner_learns_nothing_about_other_accounts_and_cannot_delete_them() {
    let [absent, present] = [false, true].map(|exists| {
        let mut world = World::hostless();
        if exists {
            world.created(&user("carol"), json!({"displayName": "Carol"}));
        }
        let unnamed = remove(&mut world, "carol");
        let assignment = json!({"roles": [VIEWER], "subs": ["user:carol", "dave"], "scopes": [{}]});
        world.created(&Urn::in_tenant(Kind::RoleAssignment, "t1", "probe"), assignment);
        let seen = (unnamed, world.state.tenant_members("t1", 2), remove(&mut world, "carol"));
        assert!(world.is_gone(&user("carol")) != exists && world.state.knows("t1", "dave"));
        seen
    });
    assert_eq!(absent, present);
}

#[test]
fn an_existing_user_takes_the_place_of_an_unused_account_only() {
    let mut world = World::hostless();
    ["a", "b"].into_iter().try_for_each(|name| invite(&mut world, name, VIEWER)).unwrap();
    accept(&mut world, "b").unwrap();
    credentials(&mut world, "b", UserEvent::Invite { digest: "b".into(), reset: true }).unwrap();
    let [a, b] = ["a", "b"].map(|name| world.get(&user(name)).uid);
    for (actor, user, digest, is_accepted) in [
        ("alice", a, "a", false),
        ("user:b", a, "a", false),
        ("bob", a, "b", false),
        ("bob", b, "b", false),
        ("bob", a, "a", true),
        ("eve", a, "a", false),
    ] {
        world.actor = actor.into();
        assert_eq!(
            change(&mut world, "t1", MemberEvent::Join { user, digest: digest.into() }).is_ok(),
            is_accepted,
            "{actor} {digest}"
        );
    }
    let members = world.state.tenant_members("t1", 2).unwrap();
    assert_eq!(
        (&*members.items[1].subject, members.items[1].display_name.as_deref(), members.invitations_left),
        ("bob", Some("A"), 1)
    );
}

#[test]
fn an_invitation_in_a_restored_backup_is_shown_as_expired() {
    let mut world = World::hostless();
    invite(&mut world, "a", VIEWER).unwrap();
    world.restore(&world.state.clone());
    let (status, now) = (world.status(&user("a")), json!(world.state.core.clock));
    assert_eq!(
        [&status["invitationExpiresAt"], &status["restoredAt"], &status["invitedBy"]],
        [&now, &now, &json!("t1")]
    );
}

#[test]
fn an_invitation_ends_with_its_tenant_and_does_not_open_a_namesake() {
    let (mut world, tenant) = (World::hostless(), Urn::global(Kind::Tenant, "home"));
    world.created(&tenant, json!({"owners": ["alice"]}));
    let (account, assignment_uid) = (account(&mut world, "a"), world.token(1).id);
    let join = MemberEvent::Join { user: account.uid, digest: "a".into() };
    let event = MemberEvent::Invite {
        account,
        assignment_uid,
        role: VIEWER.into(),
        workspaces: Vec::new(),
        limit: 2,
        image_access: None,
    };
    change(&mut world, "home", event).unwrap();
    world.updated(&tenant, json!({"owners": ["alice"], "suspended": true}));
    world.deleted(&tenant);
    world.apply(Command::WindDown(WindDownCommand { tenant: "home".into() })).unwrap();
    assert!(world.is_gone(&tenant));
    world.created(&tenant, json!({"owners": ["carol"]}));
    world.actor = "bob".into();
    assert!(change(&mut world, "home", join).unwrap_err().contains("invitation"));
    assert!(accept(&mut world, "a").unwrap_err().detail.contains("invitation"));
    assert!(!world.state.knows("home", "bob") && !world.state.knows("home", "user:a"));
}

fn invite_to_shop(world: &mut World, name: &str, images: &[&str]) -> Result<(), String> {
    let images = images.iter().map(|name| (*name).to_owned()).collect();
    let event = MemberEvent::Invite {
        account: account(world, name),
        assignment_uid: world.token(1).id,
        role: "seca.workspace-admin".into(),
        workspaces: vec!["shop".into()],
        limit: 3,
        image_access: Some(ImageAccess {
            role_uid: world.token(1).id,
            assignment_uid: world.token(1).id,
            images,
        }),
    };
    change(world, "t1", event)
}

fn with_shop(mut world: World) -> World {
    world.created(&Urn::in_tenant(Kind::Workspace, "t1", "shop"), json!({}));
    world
}

#[test]
fn an_invitation_never_assigns_a_widened_image_role() {
    let mut world = with_shop(World::hostless());
    invite_to_shop(&mut world, "a", &[]).unwrap();
    let wider =
        json!({"permissions": [{"provider": "seca.storage/v1", "resources": ["*"], "verb": ["get"]}]});
    world.updated(&Urn::in_tenant(Kind::Role, "t1", IMAGE_USER), wider);
    assert!(invite_to_shop(&mut world, "b", &[]).unwrap_err().contains("its own version"));
    assert!(world.is_gone(&user("b")));
}

fn image(name: &str) -> Urn {
    Urn::in_tenant(Kind::Image, "t1", name)
}

fn reads(world: &World, subject: &str, name: &str) -> bool {
    world.state.is_allowed(subject, &image(name), VerbSet::GET)
}

fn create_image(world: &mut World, name: &str) {
    let source = json!({ "url": "https://images.example/a.qcow2", "checksum": "a".repeat(64) });
    world.created(&image(name), json!({ "cpuArchitecture": "amd64", "source": source }));
}

#[test]
fn an_invitation_grants_only_the_named_images_until_they_or_the_workspace_are_deleted() {
    let mut world = with_shop(World::at(6).hostless());
    for name in ["base", "tools", "production"] {
        create_image(&mut world, name);
    }
    assert!(invite_to_shop(&mut world, "a", &["base"]).unwrap_err().contains("cluster version 7"));
    world.upgrade(7);
    assert!(invite_to_shop(&mut world, "a", &["bsae"]).unwrap_err().contains("does not exist"));
    invite_to_shop(&mut world, "a", &["base", "tools"]).unwrap();
    invite_to_shop(&mut world, "b", &["base"]).unwrap();
    invite_to_shop(&mut world, "c", &["tools"]).unwrap();
    assert!(reads(&world, "user:a", "base") && !reads(&world, "user:a", "production"));
    let visible = world.state.visible_images("user:a", "t1");
    assert_eq!(visible, crate::Visibility::Only(["base".to_owned(), "tools".to_owned()].into()));

    world.deleted(&image("base"));
    create_image(&mut world, "base");
    assert!(!reads(&world, "user:a", "base") && !reads(&world, "user:b", "base"));
    assert!(reads(&world, "user:a", "tools"));
    remove(&mut world, "c").unwrap();
    assert_eq!(world.state.of_tenant(Kind::Role, "t1").count(), 1);

    world.deleted(&Urn::in_tenant(Kind::Workspace, "t1", "shop"));
    assert!(!world.state.knows("t1", "user:a") && !world.state.knows("t1", "user:b"));
    assert_eq!(world.state.of_tenant(Kind::Role, "t1").count(), 0);
}

#[test]
fn an_earlier_grant_of_all_images_is_reported_and_ends_with_its_workspace() {
    for is_deleted_before_upgrade in [true, false] {
        let mut world = with_shop(World::at(6).hostless());
        let shop = Urn::in_tenant(Kind::Workspace, "t1", "shop");
        invite_to_shop(&mut world, "a", &[]).unwrap();
        assert_eq!(Vec::from_iter(world.state.grants_of_all_images().map(Urn::name)), ["a-images"]);
        if is_deleted_before_upgrade {
            world.deleted(&shop);
        }
        assert!(reads(&world, "user:a", "any"));
        world.upgrade(7);
        if !is_deleted_before_upgrade {
            assert!(reads(&world, "user:a", "any"));
            world.deleted(&shop);
        }
        assert!(!world.state.knows("t1", "user:a"));
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Membership {
    Outside,
    Invited,
    Accepted,
    Joined,
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn exactly_the_members_have_access_and_accounts_stay_within_the_limit(steps in prop::collection::vec((0..5_u8, 0..6_usize, 4..6_usize), 1..40)) {
        use Membership::*;
        // The first four are invited, and the last two may join in their place.
        let mut names = ["a", "b", "c", "d", "x", "y"].map(str::to_owned);
        let (mut world, mut people) = (with_shop(World::hostless()), [Outside; 6]);
        let accounts = |people: &[Membership]| people.iter().filter(|one| matches!(one, Invited | Accepted)).count();
        for (operation, pick, joiner) in steps {
            // The server never chooses the same name twice.
            if pick < 4 && people[pick] == Outside {
                names[pick].push('0');
            }
            let (name, before) = (&*names[pick], people[pick]);
            world.actor = "alice".into();
            let (is_accepted, expected, after) = match (operation, before) {
                (0 | 1, Outside) if pick < 4 => (invite_to_shop(&mut world, name, &[]).is_ok(), accounts(&people) < 3, Invited),
                (2, Invited | Accepted) => (accept(&mut world, name).is_ok(), before == Invited, Accepted),
                (3, Invited | Accepted) => {
                    world.actor = format!("user:{}", names[joiner]);
                    let join = MemberEvent::Join { user: world.get(&user(name)).uid, digest: name.into() };
                    let expected = before == Invited && people[joiner] == Outside;
                    if expected {
                        people[joiner] = Joined;
                    }
                    (change(&mut world, "t1", join).is_ok(), expected, Outside)
                }
                (4, _) => (remove(&mut world, name).is_ok(), before != Outside, Outside),
                _ => continue,
            };
            prop_assert_eq!(is_accepted, expected);
            people[pick] = if is_accepted { after } else { before };
            prop_assert_eq!(world.state.of_kind(Kind::User).count(), accounts(&people));
            let image = Urn::in_tenant(Kind::Image, "t1", "i");
            let [own, other] = ["shop", "other"].map(|workspace| Urn::in_workspace(Kind::BlockStorage, "t1", workspace, "v"));
            for (name, membership) in names.iter().zip(people) {
                let allowed = [(&image, VerbSet::GET), (&own, VerbSet::PUT), (&image, VerbSet::PUT), (&other, VerbSet::GET)]
                    .map(|(urn, verbs)| world.state.is_allowed(&format!("user:{name}"), urn, verbs));
                prop_assert_eq!(allowed, [membership != Outside, membership != Outside, false, false]);
            }
        }
    }
}
