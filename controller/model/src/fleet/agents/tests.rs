use rempart_api::fleet::{HostNetwork, HostReport};
use rempart_api::trace::Connection;
use serde_json::{Value, json};

use super::*;
use crate::core::answer::{Answer, Outcome};
use crate::core::command::network::{HostUplink, NetworkCommand};
use crate::core::command::{Command, HostAction};
use crate::core::refusal::RefusalClass::Conflict;
use crate::fixture::*;
use crate::fleet::placement;

const OLD: &str = "0.3.0";
const CURRENT: &str = "0.6.0";
const NO_ROUTES: &str = "too old for NAT gateways and routes through instances";

impl World {
    /// Connects host `hN` with an agent of this release.
    fn run_agent(&mut self, number: u8, release: &str) {
        let network = Some(HostNetwork { tunnel_address: [192, 168, 70, number].into(), outside: true });
        let report = HostReport { network, agent_version: release.to_owned(), ..migrating_host() };
        self.join(&format!("h{number}"), "a", report);
    }

    fn ask(&mut self, urn: &Urn, workflow: &str, body: Value) -> Outcome {
        self.workflow(urn, workflow, body).map(|_| Answer::Done)
    }

    fn add_gateway(&mut self) -> Outcome {
        self.ask(&gateway(), "create-nat-gateway", json!({}))
    }

    fn add_balancer(&mut self) -> Outcome {
        let body = json!({"create": true, "addPorts": [{"port": 80}], "addMembers": ["web"]});
        self.ask(&balancer(), "configure", body)
    }

    fn add_route(&mut self, destination: &str) -> Outcome {
        let body = json!({"add": [{"destination": destination, "via": "web"}]});
        self.ask(&network("default"), "edit-routes", body)
    }

    fn block_smtp(&mut self, is_blocked: bool) -> Outcome {
        let change = serde_json::from_value(json!({"blockSmtp": is_blocked})).unwrap();
        self.apply(Command::Network(Box::new(NetworkCommand::Change(change))))
    }

    /// Returns the step that ends a trace of `web`, or nothing if the trace passes.
    fn obstacle(&self, to: &str, port: u16, inbound: bool) -> String {
        let connection = Connection { to: to.to_owned(), protocol: None, port: Some(port), inbound };
        let steps = crate::trace(&self.state, self.get(&instance("web")), &connection).unwrap().steps;
        steps.into_iter().find(|step| !step.passes).map(|step| step.message).unwrap_or_default()
    }
}

/// Joins host `hN` with a current agent, which can also run gateways.
fn join(world: &mut World, number: u8) {
    world.run_agent(number, CURRENT);
    let uplink =
        HostUplink { migration_address: Some(([192, 168, 70, number], 1).into()), ..HostUplink::default() };
    world.done(Command::Network(Box::new(NetworkCommand::Host(format!("h{number}"), uplink))));
}

fn gateway() -> Urn {
    in_workspace(Kind::NatGateway, "out")
}

fn balancer() -> Urn {
    in_workspace(Kind::LoadBalancer, "front")
}

/// Returns a world with `web` running on `h1`, whose agent is of this release, and with the empty and current host `h2`.
fn world(release: &str) -> World {
    let mut world = World::for_workflows();
    world.run_agent(1, release);
    world.launched("web", json!({"network": {"publicIp": true}}));
    join(&mut world, 2);
    world
}

#[test]
fn requests_that_need_more_of_an_outdated_agent_are_refused_until_it_is_upgraded() {
    type Request = fn(&mut World) -> Outcome;
    let requests: [(Request, &str); 4] = [
        (World::add_gateway, NO_ROUTES),
        (|world| world.add_route("192.168.0.0/16"), NO_ROUTES),
        (World::add_balancer, "too old for load balancers"),
        (|world| world.block_smtp(true), "too old for the network policy"),
    ];
    for (request, cause) in requests {
        let mut world = world(OLD);
        let refusal = request(&mut world).unwrap_err();
        assert!(refusal.detail.contains(cause) && !refusal.detail.contains("h1"), "{refusal:?}");
        assert_eq!(
            (refusal.code, &refusal.resources),
            (Some(ErrorCode::AgentTooOld), &vec![instance("web")])
        );
        assert_eq!(world.state.name_outdated_hosts(refusal.clone(), false), refusal);
        assert!(world.state.name_outdated_hosts(refusal, true).detail.ends_with("the hosts are h1"));
        world.run_agent(1, CURRENT);
        request(&mut world).unwrap();
    }
}

#[test]
fn plain_writes_are_refused_only_once_they_affect_an_instance() {
    let mut world = world(OLD);
    let part = |kind, name| Urn::in_network(kind, "t1", "w1", "default", name);
    refused(world.put(&part(Kind::RouteTable, "default"), routes_to("instances/web")), Conflict, NO_ROUTES);
    world.created(&part(Kind::RouteTable, "unused"), routes_to("instances/web"));
    let mut subnet = world.get(&part(Kind::Subnet, "default")).spec.to_json();
    subnet["routeTableRef"] = json!("unused");
    refused(world.put(&part(Kind::Subnet, "default"), subnet), Conflict, NO_ROUTES);

    world.ask(&network("other"), "create-network", json!({})).unwrap();
    world.ask(&gateway(), "create-nat-gateway", json!({"network": "other"})).unwrap();
    let nic = in_workspace(Kind::Nic, "second");
    world.created(&nic, json!({"subnetRef": "networks/other/subnets/other"}));
    let mut spec = world.get(&instance("web")).spec.to_json();
    spec["additionalNicRefs"] = json!(["second"]);
    refused(world.put(&instance("web"), spec), Conflict, NO_ROUTES);
}

#[test]
fn a_plan_is_refused_if_an_agent_is_rolled_back_before_its_entry() {
    let mut world = world(CURRENT);
    let batch = world.plan(&gateway(), "create-nat-gateway", json!({})).unwrap().batch.unwrap();
    world.run_agent(1, OLD);
    refused(world.apply(Command::Batch(Box::new(batch))), Conflict, NO_ROUTES);
}

#[test]
fn entries_of_cluster_version_5_keep_their_effect() {
    let mut world = World::for_workflows_at(5);
    world.run_agent(1, OLD);
    world.launched("web", json!({}));
    world.add_gateway().unwrap();
    assert_eq!(world.explanation(&instance("web")).unwrap().reason, "AgentTooOld");
}

#[test]
fn a_new_instance_waits_for_an_agent_with_its_features() {
    let mut world = world(CURRENT);
    world.add_balancer().unwrap();
    world.run_agent(2, OLD);
    world.host_action("h1", HostAction::Cordon).unwrap();
    let second = world.launched("second", json!({}));
    let why = world.explanation(&second).unwrap();
    assert!(why.tenant.contains("1 with an agent that is too old for load balancers"), "{why:?}");
    assert!(!why.tenant.contains("smaller SKU"), "{why:?}");
    assert!(why.operator.contains("h2 with an agent that is too old"), "{why:?}");
    refused(world.place(&second, "h2"), Conflict, "LoadBalancers");

    // Either remedy must wake the leader's placement.
    let remedies: [fn(&mut World); 2] =
        [|world| world.run_agent(2, CURRENT), |world| world.deleted(&balancer())];
    for remedy in remedies {
        let mut world = world.clone();
        remedy(&mut world);
        assert_eq!(world.state.capacity_changed(), world.state.applied_index());
        assert_eq!(placement::choose(&world.state, world.get(&second)).as_deref(), Some("h2"));
    }
}

#[test]
fn the_guest_of_an_endpoint_needs_an_agent_that_configures_it() {
    let mut world = World::with_endpoint();
    world.run_agent(2, OLD);
    let moved = world.migrate("m", &instance("endpoint-chat"), json!({}));
    refused(moved, Conflict, "too old for model endpoints");
    world.run_agent(1, OLD);
    assert_eq!(world.explanation(&endpoint()).unwrap().reason, "AgentTooOld");
}

#[test]
fn a_host_without_the_network_policy_is_the_last_choice() {
    let mut world = world(CURRENT);
    world.block_smtp(true).unwrap();
    world.run_agent(2, OLD);
    let second = world.launched("second", json!({}));
    assert_eq!(world.host_of(&second), "h1");
    join(&mut world, 3);
    world.migrate("m", &second, json!({})).unwrap();
    assert_eq!(world.progress("m").target, "h3");
    world.migrate("n", &instance("web"), json!({"host": "h2"})).unwrap();
}

#[test]
fn an_instance_moves_to_an_outdated_host_only_if_it_loses_nothing() {
    let mut world = world(CURRENT);
    world.add_gateway().unwrap();
    world.run_agent(2, OLD);
    refused(world.migrate("m", &instance("web"), json!({})), Conflict, "h2: has an agent that is too old");
    world.run_agent(1, OLD);
    world.migrate("m", &instance("web"), json!({})).unwrap();
}

#[test]
fn the_target_of_a_migration_counts_as_a_host_of_its_instance() {
    let mut world = world(CURRENT);
    world.run_agent(2, OLD);
    world.migrate("m", &instance("web"), json!({})).unwrap();
    let refusal = world.add_gateway().unwrap_err();
    assert!(world.state.name_outdated_hosts(refusal, true).detail.ends_with("the hosts are h2"));
}

#[test]
fn a_rollback_is_reported_and_only_its_remedies_are_accepted() {
    let mut world = world(CURRENT);
    world.add_gateway().unwrap();
    world.add_balancer().unwrap();
    world.block_smtp(true).unwrap();
    world.run_agent(1, OLD);

    let gap = FeatureGap { hosts: ["h1".to_owned()].into(), instances: 1 };
    let features = [AgentFeature::CustomRoutes, AgentFeature::LoadBalancers, AgentFeature::NetworkPolicy];
    assert_eq!(world.state.feature_gaps(), features.map(|feature| (feature, gap.clone())).into());
    for urn in [instance("web"), gateway(), balancer()] {
        let why = world.explanation(&urn).unwrap();
        assert!(why.reason == "AgentTooOld" && why.operator.contains("on h1"), "{urn}: {why:?}");
    }
    assert!(world.obstacle("9.9.9.9", 443, false).contains(NO_ROUTES));
    assert!(world.obstacle("9.9.9.9", 22, true).contains(NO_ROUTES));
    assert!(world.obstacle("front", 80, false).contains("too old for load balancers"));

    refused(world.add_route("192.168.0.0/16"), Conflict, NO_ROUTES);
    world.edit(&instance("web"), |put| _ = put.labels.insert("a".into(), "b".into())).unwrap();
    for urn in [gateway(), balancer()] {
        world.ask(&urn, "delete", json!({})).unwrap();
    }
    assert_eq!(world.explanation(&instance("web")), None);
    assert_eq!(world.obstacle("9.9.9.9", 25, false), "", "the agent does not block the port");
    world.block_smtp(false).unwrap();
    assert_eq!(world.state.feature_gaps(), BTreeMap::new());
}

#[test]
fn an_outdated_host_does_not_prevent_the_revocation_of_an_exemption() {
    let (mut world, tenant) = (world(CURRENT), Urn::global(Kind::Tenant, "t1"));
    world.block_smtp(true).unwrap();
    let smtp = rempart_api::fleet_network::SMTP;
    world.edit(&tenant, |put| _ = put.extensions.insert(smtp.into(), "allowed".into())).unwrap();
    world.run_agent(1, OLD);
    world.edit(&tenant, |put| put.extensions.clear()).unwrap();
    assert!(world.state.feature_gaps().contains_key(&AgentFeature::NetworkPolicy));
}
