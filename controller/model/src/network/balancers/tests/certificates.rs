//! The succession of certificates, and the accounts and times of their orders.

use rempart_api::Timestamp;

use super::proxies::{certificate, https, report_proxy, served_keys};
use super::public::settle;
use super::*;
use crate::fixture::specs::TWO_NAMES;
use crate::{IssuedCertificate, OrderChallenges, ProxyState};

fn record(world: &mut World, command: impl FnOnce(uuid::Uuid) -> NetworkCommand) {
    let uid = world.get(&certificate("web")).uid;
    world.done(Command::Network(Box::new(command(uid))));
}

fn in_hours(world: &World, hours: i64) -> Timestamp {
    Timestamp::from_unix_ms(world.clock + hours * 3_600_000)
}

fn issue(world: &mut World) -> Timestamp {
    let (domains, renew_at) =
        (world.get(&certificate("web")).automatic_domains().unwrap().to_vec(), in_hours(world, 1000));
    let issued = IssuedCertificate { domains, chain: "c".into(), sealed_key: "issued".into(), renew_at };
    record(world, |uid| NetworkCommand::Issued(uid, issued));
    renew_at
}

#[test]
fn a_replaced_certificate_is_served_until_its_successor_is_ready() {
    let mut world = https();
    world.created(&certificate("old"), json!({"certificate": "c", "privateKey": "old"}));
    world.created(&certificate("empty"), json!({}));
    for name in ["old", "empty", "web"] {
        configure(&mut world, json!({"certificates": [name]})).unwrap();
        assert_eq!(served_keys(&world, "h2"), ["old"]);
    }
    world.delete(&certificate("old")).unwrap();
    record(&mut world, |uid| NetworkCommand::OrderFailed(uid, "No.".into()));
    assert_eq!(served_keys(&world, "h3"), ["old"]);
    assert_eq!(world.status(&balancer())["retainedCertificates"], json!(["old"]));
    issue(&mut world);
    assert_eq!(world.get(&balancer()).retained_certificates(), []);

    configure(&mut world, json!({"certificates": ["empty"]})).unwrap();
    assert_eq!(served_keys(&world, "h2"), ["issued"]);
    world.put(&certificate("empty"), json!({"certificate": "c", "privateKey": "new"})).unwrap();
    assert_eq!(served_keys(&world, "h2"), ["new"]);
    assert_eq!(world.get(&balancer()).retained_certificates(), []);
}

#[test]
fn orders_follow_the_times_of_the_authority_and_slow_down_to_one_a_day() {
    let mut world = https();
    configure(&mut world, json!({"publicIp": true, "domains": ["a.example", "b.example"]})).unwrap();
    settle(&mut world);
    report_proxy(&mut world, "h2", ProxyState::ServingChallenges);
    let hours = |world: &World| {
        (0..).find(|hours| !world.state.certificates_to_order(in_hours(world, *hours)).is_empty()).unwrap()
    };
    let request = |world: &mut World, domains: &[&str]| {
        world.put(&certificate("web"), json!({"domains": domains})).unwrap();
        hours(world)
    };
    let planned = issue(&mut world);
    assert_eq!(request(&mut world, &["B.example.", "a.example", "a.example"]), 1000);
    for time in [2, 500].map(|hours| in_hours(&world, hours)) {
        record(&mut world, |uid| NetworkCommand::RenewAt(uid, planned, time));
        assert_eq!(hours(&world), 2);
    }
    let until = in_hours(&world, 48);
    record(&mut world, |uid| NetworkCommand::OrderDeferred(uid, "Later.".into(), until));
    assert_eq!(request(&mut world, &["a.example", "b.example"]), 48);
    assert!(world.explanation(&certificate("web")).unwrap().tenant.ends_with("Later."));
    assert_eq!(request(&mut world, &["a.example"]), 1);
    (0..9).for_each(|_| record(&mut world, |uid| NetworkCommand::OrderFailed(uid, "No.".into())));
    assert_eq!(hours(&world), 24);
}

#[test]
fn the_shared_account_is_closed_to_names_that_another_workspace_has() {
    let mut world = https();
    let rival = Urn::in_workspace(Kind::Certificate, balancer().tenant(), "other", "c");
    let may_share = |world: &World, hours| {
        [&certificate("web"), &rival]
            .map(|urn| world.state.may_use_shared_account(world.get(urn), in_hours(world, hours)))
    };
    world.created(&workspace("other"), json!({}));
    world.created(&rival, json!({"domains": ["A.example."]}));
    configure(&mut world, json!({"publicIp": true})).unwrap();
    settle(&mut world);
    report_proxy(&mut world, "h2", ProxyState::ServingChallenges);
    // The rival cannot be ordered, so its claim does no harm.
    assert_eq!(may_share(&world, 0), [true, false]);

    let challenges = OrderChallenges {
        tokens: [("a.example".into(), "t".into())].into(),
        expires_at: in_hours(&world, 1),
    };
    record(&mut world, |uid| NetworkCommand::Challenges(uid, challenges));
    configure(&mut world, json!({"domains": ["b.example"]})).unwrap();
    assert_eq!([may_share(&world, 0), may_share(&world, 2)], [[true, false], [true, true]]);
}

#[test]
fn an_automatic_certificate_that_has_lapsed_unused_replaces_nothing_until_it_is_renewed() {
    let mut world = https();
    issue(&mut world);
    world.created(&certificate("own"), json!({"certificate": TWO_NAMES, "privateKey": "own"}));
    configure(&mut world, json!({"certificates": ["own"]})).unwrap();
    world.clock = in_hours(&world, 2000).unix_ms();
    report_proxy(&mut world, "h2", ProxyState::Serving);
    let warnings =
        world.workflow(&balancer(), "configure", json!({"certificates": ["web"]})).unwrap().warnings;
    assert!(warnings[0].contains("stops serving www.a.example"), "{warnings:?}");

    // The copy also outlasts a time without any host.
    world.done(Command::Network(Box::new(NetworkCommand::Fronts(world.get(&balancer()).uid, Vec::new()))));
    settle(&mut world);
    assert_eq!(served_keys(&world, "h2"), ["own", "issued"]);
    issue(&mut world);
    assert_eq!(served_keys(&world, "h2"), ["issued"]);
}
