mod domains;
mod gpus;
mod memory;
mod rollout;

use rempart_api::inference::PrivateKey;
use rempart_api::inference::gateway::GatewayConfiguration;
use rempart_api::migration::DrainFallback;
use rempart_api::{ErrorCode, Urn};
use serde_json::{Value, json};

use super::*;
use crate::core::command::{Command, HostAction, WindDownCommand};
use crate::core::object::{OffCause, ServiceState};
use crate::fixture::*;

fn guest() -> Urn {
    instance("endpoint-chat")
}

/// Returns the endpoint's state, and its reason if there is one.
fn shown(world: &World) -> String {
    let status = world.status(&endpoint());
    let reason = status["conditions"][0]["reason"].as_str().unwrap_or_default();
    format!("{} {reason}", status["state"].as_str().unwrap()).trim().to_owned()
}

fn serve(world: &mut World, request: Value) -> Result<(), Refusal> {
    world.workflow(&endpoint(), "serve", request).map(drop)
}

fn configuration(world: &World) -> GatewayConfiguration {
    world.state.gateway_configuration(world.get(&endpoint())).unwrap()
}

fn rules(world: &World) -> Value {
    world.get(&in_workspace(Kind::SecurityGroup, "endpoint-chat")).spec.to_json()["rules"].take()
}

#[test]
fn an_endpoint_is_active_only_while_its_model_answers() {
    let mut world = World::for_workflows();
    world.add_model("small", "b", 512);
    serve(&mut world, json!({"model": "small", "image": "debian-12"})).unwrap();
    assert_eq!(shown(&world), "creating Preparing");
    assert!(!world.status(&endpoint())["conditions"].to_string().contains("active"));
    world.reconcile_parts();
    assert_eq!(shown(&world), "creating Booting");
    for (state, expected) in [
        (ServiceState::Starting, "creating ServiceStarting"),
        (ServiceState::Failed, "error ServiceFailed"),
        (ServiceState::Unresponsive, "error ServiceUnresponsive"),
        (ServiceState::Ready, "active"),
    ] {
        world.report_service(state, "the guest's reason");
        assert_eq!(shown(&world), expected);
    }
    world.report_instance(&guest(), |report| {
        (report.running, report.off_cause) = (false, Some(OffCause::Crashed))
    });
    assert!(shown(&world).starts_with("updating"));
    world.reconcile_parts();
    assert_eq!((shown(&world).as_str(), world.power_state(&guest()).as_str()), ("updating Booting", "on"));
    world.report_service(ServiceState::Ready, "");
    world.disconnect("h1");
    assert_eq!(shown(&world), "error HostUnreachable");
}

#[test]
fn a_change_of_keys_is_sent_to_the_host_and_awaited_without_a_restart() {
    let mut world = World::with_endpoint();
    let (before, index) = (world.detail(&guest()).clone(), world.get(&guest()).changed_index);
    world.workflow(&endpoint(), "add-key", api_key("second", "2")).unwrap();
    world.workflow(&endpoint(), "revoke-key", json!({"name": "first"})).unwrap();
    world.reconcile_parts();
    assert_eq!(json!(configuration(&world).api_keys), json!([api_key("second", "2")]));
    assert!(world.get(&guest()).changed_index > index && *world.detail(&guest()) == before);
    assert_eq!(shown(&world), "updating Configuring");
    for (workflow, body, expected) in [
        ("add-key", api_key("second", "3"), "is the name of another key"),
        ("add-key", api_key("third", "2"), "listed under another name"),
        ("add-key", api_key("a\nb", "3"), "control characters"),
        ("revoke-key", json!({"name": "first"}), "its keys: second"),
    ] {
        let refusal = world.plan(&endpoint(), workflow, body).unwrap_err();
        assert!(refusal.detail.contains(expected), "{refusal:?}");
    }
}

#[test]
fn only_https_is_public_and_nothing_may_leave() {
    let mut world = World::with_endpoint();
    let internal = rules(&world);
    assert_eq!((internal.as_array().unwrap().len(), &internal[0]["ports"]["from"]), (1, &json!(80)));
    assert!(
        internal[0]["direction"] == "ingress" && internal[0]["sourceRef"].to_string().contains("10.0.0.0/16")
    );
    assert!(serve(&mut world, json!({"publicIp": true})).unwrap_err().detail.contains("serves only HTTPS"));
    let leaked = json!({"certificate": "-----BEGIN PRIVATE KEY-----", "privateKey": "k"});
    assert!(serve(&mut world, leaked).unwrap_err().detail.contains("must not contain the private key"));

    serve(&mut world, json!({"publicIp": true, "certificate": "c", "privateKey": "k"})).unwrap();
    world.run_endpoint();
    assert_eq!(rules(&world), json!([{"direction": "ingress", "protocol": "tcp", "ports": {"from": 443}}]));
    assert_eq!(world.status(&endpoint())["url"], "https://203.0.113.8/v1");

    serve(&mut world, json!({"publicIp": false, "certificate": ""})).unwrap();
    world.run_endpoint();
    assert!(rules(&world) == internal && world.is_gone(&in_workspace(Kind::PublicIp, "endpoint-chat")));
    assert_eq!(configuration(&world).tls, None);
}

#[test]
fn the_private_key_is_kept_but_not_for_a_tenants_new_image() {
    let mut world = World::with_endpoint();
    serve(&mut world, json!({"certificate": "c", "privateKey": "k"})).unwrap();
    serve(&mut world, json!({"contextTokens": 512})).unwrap();
    world.workflow(&endpoint(), "add-key", api_key("second", "2")).unwrap();
    assert_eq!(configuration(&world).tls, Some(("c".into(), PrivateKey("k".into()))));
    let image = world.get(&Urn::in_tenant(Kind::Image, "t1", "debian-12")).spec.to_json();
    world.created(&Urn::in_tenant(Kind::Image, "t1", "spy"), image);
    // The image may have been replaced under its name since the key was uploaded.
    for change in [json!({"image": "spy"}), json!({"sku": "big"})] {
        assert!(serve(&mut world, change).unwrap_err().detail.contains("privateKey"));
    }
}

#[test]
fn another_model_replaces_the_instance_and_keeps_the_url() {
    let mut world = World::with_endpoint();
    let (uid, url) = (world.get(&guest()).uid, world.status(&endpoint())["url"].take());
    world.add_model("large", "c", 1200 << 20);
    assert!(
        serve(&mut world, json!({"model": "large"})).unwrap_err().detail.contains("cannot hold the model")
    );
    serve(&mut world, json!({"model": "large", "sku": "big"})).unwrap();
    world.run_endpoint();
    assert!(
        world.get(&guest()).uid != uid
            && world.status(&endpoint())["url"] == url
            && shown(&world) == "active"
    );
    let Detail::Volume(model) = &world.get(&volume("endpoint-chat-model")).detail else { panic!() };
    assert_eq!(model.content.as_ref().unwrap().sha256, "c".repeat(64));
    world.deleted(&Urn::global(Kind::Model, "small"));
    assert_eq!(world.delete(&Urn::global(Kind::Model, "large")).unwrap_err().code, Some(ErrorCode::UsedBy));
}

#[test]
fn a_replacement_that_cannot_be_created_is_refused_before_anything_is_deleted() {
    let mut world = World::with_endpoint();
    world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "quota": {"vCPU": 1}}));
    assert_eq!(serve(&mut world, json!({"sku": "big"})).unwrap_err().code, Some(ErrorCode::QuotaExceeded));
    world.add_model("other", "c", 512);
    world.plan(&endpoint(), "serve", json!({"model": "other"})).unwrap();
    world.deleted(&Urn::in_tenant(Kind::Image, "t1", "debian-12"));
    assert!(serve(&mut world, json!({"model": "other"})).unwrap_err().detail.contains("no longer exists"));
    serve(&mut world, json!({"contextTokens": 512})).unwrap();
    world.run_endpoint();
    assert_eq!(shown(&world), "active");
}

#[test]
fn a_plain_update_over_the_quota_keeps_the_instance() {
    let mut world = World::with_endpoint();
    let (uid, mut spec) = (world.get(&guest()).uid, world.get(&endpoint()).spec.to_json());
    world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "quota": {"vCPU": 1}}));
    spec["skuRef"] = json!("big");
    world.updated(&endpoint(), spec);
    world.run_endpoint();
    assert_eq!((world.get(&guest()).uid, shown(&world).as_str()), (uid, "active"));
    assert!(world.status(&endpoint())["rollbackReason"].as_str().unwrap().contains("quota"));
}

#[test]
fn an_endpoint_grants_no_permission_for_its_parts() {
    let mut world = World::with_endpoint();
    let reading = ["seca.storage", "seca.network"].map(|provider| (provider, "get"));
    let permissions = [("rempart.inference", "*")].into_iter().chain(reading);
    let permissions =
        permissions.map(|(provider, verb)| json!({"provider": provider, "resources": ["*"], "verb": [verb]}));
    world.created(
        &Urn::in_tenant(Kind::Role, "t1", "keys"),
        json!({"permissions": Vec::from_iter(permissions)}),
    );
    world.created(
        &Urn::in_tenant(Kind::RoleAssignment, "t1", "bob"),
        json!({"subs": ["bob"], "roles": ["keys"], "scopes": [{}]}),
    );
    world.actor = "bob".into();
    world.workflow(&endpoint(), "add-key", api_key("second", "2")).unwrap();
    serve(&mut world, json!({"contextTokens": 512})).unwrap();
    for change in [json!({"publicIp": true, "certificate": "c", "privateKey": "k"}), json!({"sku": "big"})] {
        let refusal = serve(&mut world, change).unwrap_err();
        assert!(
            refusal.code == Some(ErrorCode::PermissionDenied) && refusal.detail.contains("endpoint-chat"),
            "{refusal:?}"
        );
    }
}

#[test]
fn the_history_has_only_states_that_were_reached() {
    let mut world = World::with_endpoint();
    serve(&mut world, json!({"contextTokens": 512})).unwrap();
    assert_eq!(world.status(&endpoint())["upToDate"], false);
    world.report_service(ServiceState::Failed, "out of memory");
    assert_eq!(world.status(&endpoint())["upToDate"], true);
    serve(&mut world, json!({"contextTokens": 256})).unwrap();
    let history = world.status(&endpoint())["conditions"].take();
    let states: Vec<_> = history.as_array().unwrap().iter().map(|condition| &condition["state"]).collect();
    assert_eq!(json!(states), json!(["updating", "error", "updating", "active", "creating", "pending"]));
}

#[test]
fn refused_deletions_name_the_endpoint_and_not_its_parts() {
    let mut world = World::with_endpoint();
    let subnet = world.state.of_kind(Kind::Subnet).next().unwrap().urn.clone();
    for urn in [subnet, endpoint().parent().unwrap()] {
        let detail = world.delete(&urn).unwrap_err().detail;
        assert!(!detail.contains("endpoint-chat"), "{detail}");
    }
}

#[test]
fn parts_cannot_be_copied_attached_or_backed_up() {
    let mut world = World::with_endpoint();
    let own_nic =
        json!({"subnetRef": "networks/default/subnets/default", "securityGroupRefs": ["endpoint-chat"]});
    for (kind, spec) in [
        (Kind::Snapshot, json!({"instanceRef": "endpoint-chat"})),
        (Kind::Backup, json!({"blockStorageRef": "endpoint-chat-boot"})),
        (Kind::BackupSchedule, json!({"everyHours": 1, "keep": 1, "instanceRefs": ["endpoint-chat"]})),
        (Kind::Nic, own_nic),
    ] {
        assert_eq!(
            world.put(&in_workspace(kind, "x"), spec).unwrap_err().code,
            Some(ErrorCode::Managed),
            "{kind}"
        );
    }
    let peer = json!({"rules": [{"direction": "egress", "sourceRef": ["security-groups/endpoint-chat"]}]});
    world.created(&in_workspace(Kind::SecurityGroup, "x"), peer);
    world.created(
        &in_workspace(Kind::BackupSchedule, "all"),
        json!({"everyHours": 1, "keep": 1, "allInstances": true}),
    );
    world.clock += 10 * 3_600_000;
    world.created(&volume("later"), volume_spec(1));
    assert_eq!(crate::volumes_without_backup(&world.state), 0);
}

#[test]
fn a_drain_moves_the_endpoint_or_keeps_it_stopped_until_it_ends() {
    let mut world = World::with_endpoint();
    world.host_action("h1", HostAction::Drain(DrainFallback::Shutdown)).unwrap();
    world.reconcile_parts();
    assert_eq!((world.host_of(&guest()), shown(&world).as_str()), ("h2", "active"));
    world.host_action("h2", HostAction::Drain(DrainFallback::Shutdown)).unwrap();
    world.reconcile_parts();
    assert_eq!(
        (world.power_state(&guest()).as_str(), shown(&world).as_str()),
        ("off", "updating StoppedForMaintenance")
    );
    world.host_action("h2", HostAction::Uncordon).unwrap();
    world.run_endpoint();
    assert_eq!(shown(&world), "active");
}

#[test]
fn an_endpoint_whose_host_is_recovered_is_rebuilt_elsewhere() {
    let mut world = World::with_endpoint();
    world.disconnect("h1");
    world.host_action("h1", HostAction::Fence).unwrap();
    world.host_action("h1", HostAction::Recover).unwrap();
    world.evacuate("h1");
    world.run_endpoint();
    assert_eq!((world.host_of(&guest()), shown(&world).as_str()), ("h2", "active"));
}

#[test]
fn a_deletion_finishes_although_the_tenant_is_then_suspended() {
    let mut world = World::with_endpoint();
    world.deleted(&endpoint());
    world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "suspended": true}));
    world.reconcile_parts();
    assert!(world.state.objects().all(|object| !object.urn.name().contains("chat")));
}

#[test]
fn a_suspension_stops_the_endpoint_until_it_is_lifted_and_a_deletion_leaves_no_part() {
    let (mut world, tenant) = (World::with_endpoint(), Urn::global(Kind::Tenant, "t1"));
    world.updated(&tenant, json!({"owners": ["alice"], "suspended": true}));
    world.done(Command::WindDown(WindDownCommand { tenant: "t1".into() }));
    world.reconcile_parts();
    assert_eq!((world.power_state(&guest()).as_str(), shown(&world).as_str()), ("off", "error Suspended"));
    world.updated(&tenant, json!({"owners": ["alice"]}));
    world.run_endpoint();
    assert_eq!(shown(&world), "active");
    world.deleted(&endpoint());
    world.reconcile_parts();
    assert!(world.state.objects().all(|object| !object.urn.name().contains("chat")));
}

#[test]
fn a_restored_control_plane_changes_no_part_while_it_is_read_only() {
    let mut world = World::with_endpoint();
    serve(&mut world, json!({"sku": "big"})).unwrap();
    world.restore(&world.state.clone());
    let planned = world
        .with_context(|state, context| crate::reconcile(state, state.get(&endpoint()).unwrap(), context));
    assert_eq!(planned, Ok(None));
}
