//! Tests channels, their queues, and the events and alerts that fill them.

use rempart_api::migration::DrainFallback;
use rempart_api::notification::{DeliveryState, Notification};
use rempart_api::{Kind, Timestamp, Urn};
use serde_json::{Value, json};

use crate::core::command::users::{UserCommand, UserEvent};
use crate::core::command::{BatchCommand, BatchOrigin, BatchStep, Command, HostAction, NotificationStep};
use crate::core::refusal::RefusalClass::{Conflict, Invalid};
use crate::core::spec::Spec;
use crate::fixture::*;

const NOTHING: [&str; 0] = [];

fn subscribed() -> World {
    let mut world = World::for_workflows();
    world.subscribe();
    world
}

/// Causes an event: gives a service account the key `kid` instead of its others.
fn set_key(world: &mut World, account: &str, kid: &str) {
    let key = json!({"kid": kid, "kty": "OKP", "crv": "Ed25519", "x": "A".repeat(43)});
    world.put(&Urn::in_tenant(Kind::ServiceAccount, "t1", account), json!({"keys": [key]})).unwrap();
}

fn newest(world: &World) -> Notification {
    world.get(&channel("hook")).notifications().last().unwrap().clone()
}

fn attempt(world: &mut World) -> String {
    let Notification { id, attempts, .. } = newest(world);
    world.notification_step("hook", NotificationStep::Attempt { id: id.clone(), attempts }).unwrap();
    id
}

#[test]
fn invalid_channels_are_refused_with_their_field() {
    let mut world = subscribed();
    let webhook = |field: &str, value: Value| {
        let mut spec = webhook_spec();
        spec[field] = value;
        spec
    };
    let addresses = [
        "a",
        "a@b",
        "A <a@b.eu>",
        "a@b.eu,c@d.eu",
        "a@b.eu\r\nBcc: c@d.eu",
        "a%b.eu@c.eu",
        "é@b.eu",
        "a..b@c.eu",
    ];
    let urls = ["example.eu", "file:///etc/passwd", "https://a:b@example.eu", "https://", "https://a.eu/\nb"];
    let cases = addresses.map(|address| (json!({"email": address}), "email")).into_iter();
    let cases = cases.chain(urls.map(|url| (webhook("url", json!(url)), "url"))).chain([
        (json!({}), "either"),
        (webhook("email", json!("a@b.eu")), "either"),
        (json!({"url": "https://example.eu"}), "signingSecret"),
        (webhook("topics", json!([])), "topics"),
    ]);
    for (spec, expected) in cases {
        refused(world.put(&channel("x"), spec), Invalid, expected);
    }
    for (key, is_valid) in [
        ("A".repeat(43) + "=", true),
        ("A".repeat(43), false),
        ("A".repeat(28), false),
        ("-".repeat(32), false),
    ] {
        let spec = webhook("signingSecret", json!(format!("whsec_{key}")));
        assert_eq!(
            Spec::parse(Kind::NotificationChannel, &spec).unwrap().check_clear_secrets().is_ok(),
            is_valid,
            "{key}"
        );
    }
    (1..10).for_each(|number| {
        world.created(&channel(&format!("c{number}")), json!({"email": "o'neil+x@example.eu"}))
    });
    refused(world.put(&channel("x"), webhook_spec()), Conflict, "at most 10");
}

#[test]
fn address_gets_only_its_code_until_it_is_confirmed() {
    let (mut world, mail) = (World::for_workflows(), channel("mail"));
    world.created(&mail, json!({"email": "a@example.eu", "topics": ["credentials"]}));
    set_key(&mut world, "robot", "1");
    assert_eq!(world.deliver("mail"), ["channel.confirmation"]);
    world.workflow(&mail, "send-test", json!({})).unwrap();
    assert_eq!(world.deliver("mail"), ["channel.confirmation"]);
    assert!(world.workflow(&mail, "confirm-address", json!({"code": "guess"})).is_err());
    assert_eq!(world.explanation(&mail).unwrap().reason, "AwaitingConfirmation");

    let steps = vec![BatchStep::ConfirmAddress(mail.clone())];
    world
        .apply(Command::Batch(Box::new(BatchCommand {
            origin: BatchOrigin::Client,
            expected: Vec::new(),
            steps,
        })))
        .unwrap();
    refused(world.put(&mail, json!({"email": "victim@example.eu"})), Invalid, "email");
    refused(world.put(&mail, webhook_spec()), Invalid, "email");
    world.launched("vm", json!({"sku": "dxs"}));
    world.host_action("h1", HostAction::Drain(DrainFallback::None)).unwrap();
    set_key(&mut world, "robot", "2");
    assert_eq!(world.deliver("mail"), ["credentials.changed robot (add-key) robot (revoke-key)"]);
    set_key(&mut world, "robot", "2");
    assert_eq!(world.deliver("mail"), NOTHING);
}

#[test]
fn attempts_are_bounded_even_if_no_leader_records_their_result() {
    for records_failures in [true, false] {
        let mut world = subscribed();
        set_key(&mut world, "robot", "1");
        while let Some(due) = newest(&world).next_attempt_at {
            assert!(world.state.due_notifications(Timestamp::from_unix_ms(due.unix_ms() - 1)).is_empty());
            assert_eq!(world.state.due_notifications(due).len(), 1);
            world.stop_clock_at(due.unix_ms());
            let id = attempt(&mut world);
            let repeated = NotificationStep::Attempt { id: id.clone(), attempts: 0 };
            refused(world.notification_step("hook", repeated), Conflict, "has changed");
            if records_failures {
                let failed = NotificationStep::Failed { id, error: "No answer.".into(), is_permanent: false };
                world.notification_step("hook", failed).unwrap();
            }
        }
        let ended = newest(&world);
        assert_eq!((ended.delivery, ended.attempts), (DeliveryState::Failed, 10));
        assert_eq!((world.clock - ended.at.unix_ms()) / 3_600_000, 21);
        assert_eq!(world.explanation(&channel("hook")).unwrap().reason, "DeliveryFailed");
    }
}

#[test]
fn events_join_a_notification_only_until_its_first_attempt() {
    let mut world = subscribed();
    set_key(&mut world, "a", "1");
    set_key(&mut world, "b", "1");
    attempt(&mut world);
    set_key(&mut world, "c", "1");
    assert_eq!(
        world.deliver("hook"),
        ["credentials.changed a (add-key) b (add-key)", "credentials.changed c (add-key)"]
    );
}

#[test]
fn queue_and_history_are_bounded_and_show_what_was_dropped() {
    let mut world = subscribed();
    for number in 0..80 {
        set_key(&mut world, "robot", &number.to_string());
        attempt(&mut world);
    }
    let all = world.get(&channel("hook")).notifications();
    let (dropped, pending) = all.split_at(50);
    assert!(dropped.iter().all(|one| one.error.as_ref().is_some_and(|error| error.contains("dropped"))));
    assert!(pending.len() == 20 && pending.iter().all(|one| one.delivery == DeliveryState::Pending));
}

#[test]
fn new_url_is_tried_at_once() {
    let mut world = subscribed();
    set_key(&mut world, "robot", "1");
    attempt(&mut world);
    let id = attempt(&mut world);
    world
        .notification_step("hook", NotificationStep::Failed { id, error: "404".into(), is_permanent: false })
        .unwrap();
    let mut spec = webhook_spec();
    spec["url"] = json!("https://example.eu/new");
    world.updated(&channel("hook"), spec);
    assert_eq!(world.state.due_notifications(Timestamp::from_unix_ms(world.clock)).len(), 1);
}

#[test]
fn restored_control_plane_sends_nothing_until_it_resumes() {
    let mut world = subscribed();
    set_key(&mut world, "robot", "1");
    let (backup, queued) = (world.state.clone(), newest(&world));
    world.restore(&backup);
    assert!(world.state.due_notifications(queued.next_attempt_at.unwrap()).is_empty());
    assert_eq!(newest(&world), queued);
}

#[test]
fn drain_is_reported_once_and_hides_the_outage_of_its_host() {
    let mut world = subscribed();
    let vm = world.launched("vm", json!({"sku": "dxs"}));
    for expected in [&["maintenance.started vm"][..], &[]] {
        world.host_action("h1", HostAction::Drain(DrainFallback::Shutdown)).unwrap();
        assert_eq!(world.deliver("hook"), expected);
    }
    world.apply(Command::Migration(Box::new(crate::MigrationCommand::ShutDown(world.get(&vm).uid)))).unwrap();
    world.disconnect("h1");
    world.clock += 600_000;
    assert_eq!(world.deliver("hook"), ["maintenance.instance-stopped vm"]);
}

#[test]
fn outage_is_reported_after_five_minutes_without_the_name_of_the_host() {
    let mut world = subscribed();
    world.launched("vm", json!({"sku": "dxs"}));
    world.disconnect("h1");
    for expected in [&[][..], &["failover.host-unreachable vm"], &[]] {
        world.clock += 200_000;
        assert_eq!(world.deliver("hook"), expected);
    }
    let host = world.get(&Urn::global(Kind::Host, "h1")).uid.to_string();
    assert!(["h1", &host].iter().all(|secret| !world.status(&channel("hook")).to_string().contains(secret)));
}

#[test]
fn budget_is_reported_each_time_that_it_gets_worse() {
    let mut world = subscribed();
    let prices = json!({"validFrom": "2020-01-01", "currency": "EUR", "prices": [{"item": "instance", "monthly": "90"}]});
    world.created(&Urn::global(Kind::PriceList, "p"), prices);
    world.launched("vm", json!({"sku": "dxs"}));
    for (amount, expected) in [
        (200, &[][..]),
        (50, &["budget.exceeded b (90.00 / 50.00 EUR)"]),
        (100, &[]),
        (200, &[]),
        (100, &["budget.warning b (90.00 / 100.00 EUR)"]),
        (80, &["budget.exceeded b (90.00 / 80.00 EUR)"]),
    ] {
        world
            .put(&Urn::in_tenant(Kind::Budget, "t1", "b"), json!({"amount": amount, "currency": "EUR"}))
            .unwrap();
        assert_eq!(world.deliver("hook"), expected, "{amount}");
    }
}

#[test]
fn missing_backup_is_reported_once() {
    let mut world = subscribed();
    world.launched("vm", json!({"sku": "dxs"}));
    world.created(
        &in_workspace(Kind::BackupSchedule, "daily"),
        json!({"allInstances": true, "everyHours": 24}),
    );
    for count in [0, 1, 0] {
        world.clock += 30 * 3_600_000;
        world.report("h1");
        let sent = world.deliver("hook");
        assert!(
            sent.len() == count && sent.iter().all(|text| text.starts_with("backup.missing vm")),
            "{sent:?}"
        );
    }
}

#[test]
fn tenant_cannot_watch_an_account_by_giving_it_a_role() {
    let (mut world, bob) = (subscribed(), Urn::global(Kind::User, "bob"));
    let subject = format!("{}bob", rempart_api::user::SUBJECT_PREFIX);
    world.created(&bob, json!({}));
    let invite = |world: &mut World| {
        let event = UserEvent::Invite { digest: "d".into(), reset: false };
        let command = UserCommand { urn: bob.clone(), uid: world.get(&bob).uid, generation: 0, event };
        world.apply(Command::User(Box::new(command))).unwrap();
        world.deliver("hook")
    };
    let role =
        json!({"subs": [subject], "roles": ["seca.workspace-viewer"], "scopes": [{"workspaces": ["w1"]}]});
    world.created(&Urn::in_tenant(Kind::RoleAssignment, "t1", "bob"), role);
    assert_eq!(invite(&mut world), NOTHING);
    world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": [subject]}));
    assert_eq!(invite(&mut world), ["credentials.changed bob (invite)"]);
}
