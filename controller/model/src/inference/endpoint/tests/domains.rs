use rempart_api::Timestamp;

use super::*;
use crate::{DesiredModelGateway, IssuedCertificate, NetworkCommand, OrderChallenges};

fn certificate() -> Urn {
    in_workspace(Kind::Certificate, "endpoint-chat")
}

fn desired(world: &World) -> DesiredModelGateway {
    world.state.desired_model_gateway(world.get(&endpoint())).unwrap()
}

fn in_a_minute(world: &World) -> Timestamp {
    Timestamp::from_unix_ms(world.state.core.clock.unix_ms() + 60_000)
}

fn is_due(world: &World) -> bool {
    !world.state.certificates_to_order(in_a_minute(world)).is_empty()
}

fn record(world: &mut World, command: NetworkCommand) {
    world.apply(Command::Network(command.into())).unwrap();
}

fn issue(world: &mut World) {
    let (domains, renew_at) = (vec!["ai.example".into()], Timestamp::from_unix_ms(4_000_000_000_000));
    let issued = IssuedCertificate { domains, chain: "issued".into(), sealed_key: "k".into(), renew_at };
    record(world, NetworkCommand::Issued(world.get(&certificate()).uid, issued));
    assert_eq!(shown(world), "updating Configuring");
    world.run_endpoint();
}

#[test]
fn a_certificate_is_ordered_through_the_guest_and_outlives_it() {
    let (mut world, request) = (World::with_endpoint(), json!({"domains": ["AI.example."]}));
    serve(&mut world, json!({"domains": ["*.example"]})).unwrap_err();
    serve(&mut world, request.clone()).unwrap();
    assert!(desired(&world).required.acme, "plain HTTP must end before port 80 opens");
    world.reconcile_parts();
    assert!(!is_due(&world));
    world.run_endpoint();
    assert!(is_due(&world) && shown(&world) == "active OrderingCertificate");
    assert_eq!(world.status(&endpoint())["url"], "https://ai.example/v1");
    assert_eq!(world.delete(&certificate()).unwrap_err().code, Some(ErrorCode::Managed));

    let (uid, sent) = (world.get(&certificate()).uid, world.get(&guest()).changed_index);
    let challenges = OrderChallenges {
        tokens: [("ai.example".into(), "t".into())].into(),
        expires_at: in_a_minute(&world),
    };
    record(&mut world, NetworkCommand::Challenges(uid, challenges));
    assert!(world.get(&guest()).changed_index > sent && desired(&world).acme_challenges.is_some());
    assert_eq!(world.state.service_answers_challenges(uid), Some(false));
    world.run_endpoint();
    record(&mut world, NetworkCommand::OrderFailed(uid, "No such name.".into()));
    world.workflow(&endpoint(), "add-key", api_key("second", "2")).unwrap();
    world.run_endpoint();
    assert!(!is_due(&world) && shown(&world) == "active CertificateOrderFailed");
    serve(&mut world, request).unwrap();
    world.run_endpoint();
    assert!(is_due(&world));

    issue(&mut world);
    serve(&mut world, json!({"sku": "big"})).unwrap();
    world.run_endpoint();
    assert!(shown(&world) == "active" && desired(&world).issued.is_some() && !is_due(&world));
    serve(&mut world, json!({"publicIp": false})).unwrap_err();
    world.deleted(&endpoint());
    world.reconcile_parts();
    assert!(world.is_gone(&certificate()) && world.is_gone(&endpoint()));
}

#[test]
fn uploaded_and_automatic_certificates_replace_each_other_without_a_gap() {
    let (mut world, upload) = (World::with_endpoint(), json!({"certificate": "c", "privateKey": "k"}));
    serve(&mut world, upload.clone()).unwrap();
    serve(&mut world, json!({"domains": ["ai.example"]})).unwrap();
    world.run_endpoint();
    // The gateway of 0.4.0 accepts this configuration, and keeps serving.
    assert!(configuration(&world).tls.is_some() && !desired(&world).required.acme);
    issue(&mut world);
    assert!(desired(&world).required.acme && rules(&world)[1]["ports"]["from"] == 80);
    serve(&mut world, json!({"certificate": ""})).unwrap();
    assert!(configuration(&world).tls.is_none() && desired(&world).issued.is_some());
    serve(&mut world, upload).unwrap();
    assert!(desired(&world).issued.is_none());
    world.run_endpoint();
    assert!(world.is_gone(&certificate()) && rules(&world)[1].is_null());
}

#[test]
fn domains_are_rolled_back_only_if_the_endpoint_has_never_run_with_them() {
    let mut world = World::with_endpoint();
    for has_run in [false, true] {
        serve(&mut world, json!({"domains": ["ai.example"]})).unwrap();
        if has_run {
            world.run_endpoint();
            serve(&mut world, json!({"sku": "big"})).unwrap();
        }
        world.reconcile_parts();
        world.report_service(ServiceState::Failed, "choose a newer image");
        world.run_endpoint();
        let status = world.status(&endpoint());
        assert!(status["rollbackReason"].is_string());
        assert_eq!([desired(&world).required.acme, status["publicAddress"].is_string()], [has_run; 2]);
    }
}

#[test]
fn removing_an_upload_warns_until_the_automatic_certificate_is_issued() {
    let mut world = World::with_endpoint();
    serve(&mut world, json!({"certificate": "c", "privateKey": "k"})).unwrap();
    serve(&mut world, json!({"domains": ["ai.example"]})).unwrap();
    world.run_endpoint();
    let warnings = |world: &mut World| {
        world.plan(&endpoint(), "serve", json!({"certificate": ""})).unwrap().warnings.concat()
    };
    assert!(warnings(&mut world).contains("stops serving"));
    issue(&mut world);
    assert_eq!(warnings(&mut world), "");
}

#[test]
fn port_80_closes_in_the_entry_that_returns_to_plain_http() {
    let mut world = World::with_endpoint();
    let (plain, private) = (world.get(&endpoint()).spec.clone(), rules(&world));
    serve(&mut world, json!({"domains": ["ai.example"]})).unwrap();
    world.run_endpoint();
    assert_ne!(rules(&world), private);
    world.edit(&endpoint(), |put| put.spec = plain).unwrap();
    assert_eq!(rules(&world), private);
}

#[test]
fn an_upload_that_expires_before_the_first_order_succeeds_is_an_error() {
    let mut world = World::with_endpoint();
    serve(&mut world, json!({"certificate": crate::fixture::specs::TWO_NAMES, "privateKey": "k"})).unwrap();
    serve(&mut world, json!({"domains": ["ai.example"]})).unwrap();
    world.run_endpoint();
    world.clock = 5_000_000_000_000;
    let uid = world.get(&certificate()).uid;
    record(&mut world, NetworkCommand::OrderFailed(uid, "No such name.".into()));
    assert_eq!(shown(&world), "error CertificateOrderFailed");
}
