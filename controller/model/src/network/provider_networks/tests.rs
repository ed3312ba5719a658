use rempart_api::portability::MAC_ADDRESS;
use rempart_api::provider_network::EXTENSION;
use rempart_api::trace::Connection;
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use crate::core::answer::Outcome;
use crate::core::command::Command;
use crate::core::refusal::RefusalClass::{Conflict, Invalid};
use crate::fixture::*;
use crate::network::trace::trace;

/// Returns a world in which `t1` and `t2` have the same grant and a network `office`, and `h1` has a link.
fn world() -> World {
    let mut world = World::for_workflows();
    world.add_office();
    world.report_link("h1", None);
    world.put(&Urn::global(Kind::Tenant, "t2"), json!({"owners": ["alice"]})).unwrap();
    world.put(&Urn::in_tenant(Kind::Workspace, "t2", "w1"), json!({})).unwrap();
    world.updated(&office(), office_spec(json!([office_grant("t1"), office_grant("t2")])));
    world
        .workflow(&of("t2", Kind::Network, "office"), "create-network", json!({"providerNetwork": "office"}))
        .unwrap();
    world
}

fn of(tenant: &str, kind: Kind, name: &str) -> Urn {
    Urn::in_workspace(kind, tenant, "w1", name)
}

impl World {
    fn put_nic(&mut self, tenant: &str, name: &str, addresses: &[&str], mac: Option<&str>) -> Outcome {
        let spec = json!({"subnetRef": "networks/office/subnets/office", "addresses": addresses});
        let mut put = self.put_command(&of(tenant, Kind::Nic, name), spec);
        put.extensions.extend(mac.map(|mac| (MAC_ADDRESS.to_owned(), mac.to_owned())));
        self.apply(Command::Put(Box::new(put)))
    }

    fn addresses(&self, tenant: &str, name: &str) -> Value {
        self.status(&of(tenant, Kind::Nic, name))["addresses"].clone()
    }

    /// Replaces one value in the spec of `office`.
    fn set_office(&mut self, pointer: &str, value: Value) -> Outcome {
        let (mut spec, (parent, key)) =
            (self.get(&office()).spec.to_json(), pointer.rsplit_once('/').unwrap());
        spec.pointer_mut(parent).unwrap()[key] = value;
        self.put(&office(), spec)
    }

    fn launch_at(&mut self, name: &str, address: &str) -> Urn {
        let urn = self.launched(name, json!({"network": {"name": "office", "addresses": [address]}}));
        self.converge();
        urn
    }

    /// Returns the verdict and the last step of a trace.
    fn traced(&self, from: &str, to: &str, port: u16) -> (bool, String) {
        let (name, connection) = Connection::between(from, to, None, Some(port));
        let mut found = trace(&self.state, self.get(&instance(name)), &connection).unwrap();
        (found.passes, found.steps.pop().unwrap().message)
    }
}

#[test]
fn invalid_specs_are_refused_with_their_field() {
    let mut world = world();
    for (field, value, pointer, expected) in [
        ("/interface", json!("eth0; reboot"), "/spec/interface", "is not the name of an interface"),
        ("/interface", json!("rmp-wan1"), "/spec/interface", "is not the name of an interface"),
        ("/interface", json!(null), "/spec/interface", "is required"),
        ("/hostInterfaces", json!({"h1": "-a"}), "/spec/hostInterfaces", "is not the name of an interface"),
        ("/vlan", json!(4095), "/spec/vlan", "between 1 and 4094"),
        ("/gateways", json!(["198.51.100.1"]), "/spec/gateways/0", "is outside"),
        ("/resolvers", json!(["dns.example"]), "/spec/resolvers/0", "is not an IPv4 or IPv6 address"),
        ("/cidr/ipv4", json!("169.254.0.0/16"), "/spec/cidr/ipv4", "cannot be the block"),
        ("/cidr/ipv6", json!(null), "/spec/gateways/1", "is outside"),
        ("/zone", json!("a"), "/spec/zone", "cannot be changed"),
        (
            "/grants/0/addresses",
            json!(["192.0.2.9-192.0.2.8"]),
            "/spec/grants/0/addresses/0",
            "is not a range",
        ),
        ("/grants/0/addresses", json!(["192.0.0.0/16"]), "/spec/grants/0/addresses/0", "is outside"),
        ("/grants/1/tenant", json!("t1"), "/spec/grants/1/tenant", "more than once"),
        ("/grants/1/tenant", json!("t3"), "/spec/grants/1/tenant", "does not exist"),
    ] {
        assert_eq!(refused(world.set_office(field, value), Invalid, expected), pointer);
    }
    let (second, mut spec) = (office().with_name("second"), office_spec(json!([])));
    refused(world.put(&second, spec.clone()), Conflict, "office has the same interface");
    spec["vlan"] = json!(21);
    world.created(&second, spec);
}

#[test]
fn only_a_granted_tenant_sees_and_uses_a_provider_network() {
    let mut world = world();
    world.created(
        &office().with_name("secret"),
        json!({"interface": "br1", "cidr": {"ipv4": "198.51.100.0/24"}}),
    );
    let [hidden, missing] = ["secret", "absent"].map(|name| {
        let refusal =
            world.plan(&network("n"), "create-network", json!({"providerNetwork": name})).unwrap_err();
        refusal.detail.replace(name, "NAME")
    });
    assert!(hidden == missing && hidden.ends_with("choose one of these: office"), "{hidden}");
    let mut put = world.put_command(&network("n"), network_spec("198.51.100.0/24"));
    put.extensions.insert(EXTENSION.to_owned(), "secret".to_owned());
    refused(world.apply(Command::Put(Box::new(put))), Invalid, "is not offered");
    let offers = &world.status(&Urn::global(Kind::Tenant, "t1"))["providerNetworks"];
    assert_eq!(*offers, json!([world.status(&network("office"))["providerNetwork"]]));
    assert!(offers[0]["grant"]["tenant"] == "t1" && !offers.to_string().contains("t2"), "{offers}");
}

#[test]
fn a_network_stays_bridged_and_no_other_becomes_so() {
    let mut world = world();
    world.edit(&network("office"), |put| put.extensions.clear()).unwrap();
    assert_eq!(world.get(&network("office")).provider_network(), Some("office"));
    world.workflow(&network("own"), "create-network", json!({})).unwrap();
    for (name, provider) in [("own", "office"), ("office", "other")] {
        let outcome = world
            .edit(&network(name), |put| _ = put.extensions.insert(EXTENSION.to_owned(), provider.to_owned()));
        refused(outcome, Invalid, "cannot be changed");
    }
    let mut put = world.put_command(&network("half"), network_spec("192.0.2.0/25"));
    put.extensions.insert(EXTENSION.to_owned(), "office".to_owned());
    refused(world.apply(Command::Put(Box::new(put))), Invalid, "must match provider network office");
}

#[test]
fn addresses_are_granted_and_unique_among_all_tenants() {
    let mut world = world();
    world.put_nic("t1", "a", &["192.0.2.7", "2001:db8::7"], None).unwrap();
    refused(world.put_nic("t1", "b", &["192.0.2.7"], None), Conflict, "is in use by");
    assert!(
        world.put_nic("t2", "b", &["192.0.2.7"], None).unwrap_err().detail.ends_with("192.0.2.7 is in use")
    );
    refused(world.put_nic("t1", "b", &["192.0.2.200"], None), Conflict, "is not granted");
    world.created(&Urn::global(Kind::AddressPool, "same-link"), json!({"blocks": ["192.0.2.102/32"]}));
    for reserved in ["192.0.2.1", "192.0.2.51", "192.0.2.102"] {
        refused(world.put_nic("t1", "b", &[reserved], None), Conflict, "belongs to the infrastructure");
    }
    // The resolver and the public address are skipped, and IPv6 has no automatic range.
    for (tenant, expected) in [("t1", "192.0.2.100"), ("t2", "192.0.2.103")] {
        world.put_nic(tenant, "b", &[], None).unwrap();
        assert_eq!(world.addresses(tenant, "b"), json!([expected]));
    }
    refused(world.put_nic("t1", "c", &[], None), Conflict, "request one of these: 192.0.2.1 - 192.0.2.99");
    world.set_office("/grants/1/addresses", json!(["192.0.2.1"])).unwrap();
    world.put_nic("t2", "router", &["192.0.2.1"], None).unwrap();
}

#[test]
fn the_sites_dhcp_decides_on_addresses_as_far_as_the_grant_allows() {
    let mut world = world();
    world.set_office("/dhcp", json!(true)).unwrap();
    let grant = json!({"tenant": "t1", "automaticAddresses": ["2001:db8::/64"], "customMacAddresses": true});
    world.set_office("/grants", json!([grant, {"tenant": "t2", "anyAddress": true}])).unwrap();
    world.put_nic("t1", "slaac", &[], Some("00:50:56:12:34:56")).unwrap();
    assert_eq!(world.addresses("t1", "slaac"), json!(["2001:db8::250:56ff:fe12:3456"]));
    world.put_nic("t2", "leased", &[], None).unwrap();
    assert_eq!(world.addresses("t2", "leased"), json!([]));
}

#[test]
fn a_chosen_mac_address_needs_a_grant_and_is_unique_on_the_link() {
    let (mut world, mac) = (world(), Some("00:50:56:00:00:01"));
    refused(world.put_nic("t1", "a", &[], mac), Conflict, "set customMacAddresses");
    for grant in 0..2 {
        world.set_office(&format!("/grants/{grant}/customMacAddresses"), json!(true)).unwrap();
    }
    world.put_nic("t1", "a", &["192.0.2.7"], mac).unwrap();
    world.put_nic("t1", "b", &["192.0.2.8"], None).unwrap();
    let generated = world.status(&of("t1", Kind::Nic, "b"))["macAddress"].clone();
    for taken in [mac, generated.as_str()] {
        assert!(world.put_nic("t2", "a", &[], taken).unwrap_err().detail.ends_with("is in use"));
    }
    refused(
        world.put_nic("t2", "a", &[], Some("52:54:00:00:00:01")),
        Conflict,
        "belongs to the infrastructure",
    );
}

#[test]
fn an_operator_cannot_withdraw_what_is_in_use() {
    let mut world = world();
    world.put_nic("t1", "a", &["192.0.2.7"], None).unwrap();
    refused(world.set_office("/grants/0/addresses", json!([])), Conflict, "uses 192.0.2.7");
    refused(world.set_office("/gateways", json!(["192.0.2.7"])), Conflict, "uses 192.0.2.7");
    refused(world.set_office("/grants", json!([office_grant("t1")])), Conflict, "t2 must keep its grant");
    refused(world.delete(&office()), Conflict, "delete these networks first");

    world.workflow(&of("t2", Kind::Network, "office"), "delete", json!({})).unwrap();
    let t2 = Urn::global(Kind::Tenant, "t2");
    for workspace in Vec::from_iter(world.state.of_tenant(Kind::Workspace, "t2").map(|own| own.urn.clone())) {
        world.deleted(&workspace);
    }
    world.deleted(&t2);
    world.set_office("/mtu", json!(9000)).unwrap();
    refused(world.put(&t2, json!({"owners": ["mallory"]})), Conflict, "grant for an earlier tenant");
    world.set_office("/grants", json!([office_grant("t1")])).unwrap();
    world.created(&t2, json!({"owners": ["mallory"]}));
}

#[test]
fn a_bridged_network_has_no_routes_services_or_public_ips() {
    let mut world = world();
    let web = world.launch_at("web", "192.0.2.7");
    for (urn, workflow, body, expected) in [
        (
            web,
            "attach-nic",
            json!({"network": {"name": "office", "publicIp": true}}),
            "cannot have a public IP",
        ),
        (
            network("office"),
            "edit-routes",
            json!({"add": [{"destination": "10.0.0.0/8", "via": "web"}]}),
            "the site routes",
        ),
        (
            in_workspace(Kind::NatGateway, "nat"),
            "create-nat-gateway",
            json!({"network": "office"}),
            "only instances",
        ),
        (
            in_workspace(Kind::LoadBalancer, "lb"),
            "configure",
            json!({"create": true, "network": "office", "addPorts": [{"port": 80}]}),
            "only instances",
        ),
    ] {
        let refusal = world.plan(&urn, workflow, body).unwrap_err();
        assert!(refusal.detail.contains(expected), "{workflow}: {}", refusal.detail);
    }
    world.add_model("m", "a", 1 << 20);
    let refusal = world
        .plan(&endpoint(), "serve", json!({"model": "m", "image": "debian-12", "network": "office"}))
        .unwrap_err();
    assert!(refusal.detail.contains("only instances"), "{}", refusal.detail);
}

#[test]
fn hosts_get_the_link_and_guests_their_static_configuration() {
    let mut world = world();
    world.set_office("/mtu", json!(9000)).unwrap();
    let web = world.launch_at("web", "192.0.2.7");
    let desired = world.state.desired_network("h1", &network("office")).unwrap();
    assert!(desired.mtu == 9000 && desired.subnets[0].routes.is_empty());
    let bridging = desired.bridging.unwrap();
    assert_eq!(json!(bridging.link), json!({"interface": "bond0", "vlan": 20}));
    assert_eq!(json!(bridging.servers.addresses), json!(["10.9.0.1", "192.0.2.51"]));
    let nic = |world: &World| match world.state.desired(world.get(&web)) {
        Some(crate::DesiredObject::Instance(instance)) => instance.nics[0].clone(),
        other => panic!("{other:?}"),
    };
    let fixed = nic(&world).fixed.unwrap();
    assert_eq!(
        json!([fixed.addresses, fixed.gateways, fixed.resolvers]),
        json!([["192.0.2.7/24"], ["192.0.2.1"], ["192.0.2.101"]])
    );
    assert_eq!(nic(&world).mtu, 9000);

    // The hosts of a bridged network must hear of a change to its provider network, and of the addresses of any other host.
    world.join("h2", "a", host_report());
    world.report_link("h2", None);
    let spec = office_spec(json!([office_grant("t1"), office_grant("t2")]));
    let put = Command::Put(Box::new(world.put_command(&office(), spec)));
    for command in [put, Command::Network(serde_json::from_value(json!({"host": ["h2", {}]})).unwrap())] {
        let envelope = world.envelope(command);
        let change = &world.apply_envelope(&envelope).changes[0];
        assert!(
            world.state.hosts_to_notify(change).contains(&("h1".into(), network("office"))),
            "{}",
            change.urn
        );
    }
}

#[test]
fn an_instance_waits_for_a_host_with_a_working_link() {
    let mut world = world();
    let other = world.launched("other", json!({}));
    world.report_link("h1", Some("The interface bond0 is down."));
    assert!(world.explanation(&office()).unwrap().operator.ends_with("h1. The interface bond0 is down."));
    let refusal = world.plan(&other, "attach-nic", json!({"network": {"name": "office"}})).unwrap_err();
    assert!(refusal.detail.contains("is not connected to provider network office"), "{}", refusal.detail);
    let web = world.launch_at("web", "192.0.2.7");
    assert!(world.explanation(&web).unwrap().tenant.contains("without the instance's provider network"));
    world.place(&web, "h1").ok();
    assert!(world.get(&web).placement().is_none());

    world.report_link("h1", None);
    world.place(&web, "h1").unwrap();
    world.converge();
    assert_eq!((world.explanation(&web), world.explanation(&office())), (None, None));
    // The report is about another VLAN now.
    world.set_office("/vlan", json!(21)).unwrap();
    let explanation = world.explanation(&web).unwrap();
    assert!(
        explanation.reason == "NetworkNotConnected" && !explanation.tenant.contains("h1"),
        "{explanation:?}"
    );
}

#[test]
fn a_trace_follows_the_groups_to_the_edge_of_the_site() {
    let mut world = world();
    world.done(Command::Network(serde_json::from_value(json!({"change": {"closeServers": true}})).unwrap()));
    world.launch_at("web", "192.0.2.7");
    world.launch_at("db", "192.0.2.8");
    world.put_nic("t2", "hidden", &["192.0.2.9"], None).unwrap();
    let assert_trace = |world: &World, (from, to, port), passes, expected: &str| {
        let found = world.traced(from, to, port);
        assert!(found.0 == passes && found.1.contains(expected), "{from} to {to}: {found:?}");
    };
    assert_trace(&world, ("web", "db", 5432), true, "security group default allows");
    assert_trace(&world, ("192.0.2.30", "web", 22), true, "security group default allows");
    assert_trace(&world, ("10.1.1.1", "web", 80), false, "no rule in security group");
    assert_trace(&world, ("web", "10.1.1.1", 25), true, "crosses provider network office");
    assert_eq!(world.traced("web", "192.0.2.9", 80), world.traced("web", "192.0.2.10", 80));
    assert_trace(&world, ("web", "192.0.2.51", 22), false, "is a server of this cloud");
    world.set_office("/gateways", json!(null)).unwrap();
    assert_trace(&world, ("web", "10.1.1.1", 80), false, "has no IPv4 gateway");
    assert_trace(&world, ("10.1.1.1", "web", 22), false, "has no IPv4 gateway");

    world.set_office("/grants/0/anyAddress", json!(true)).unwrap();
    world.set_office("/dhcp", json!(true)).unwrap();
    world.launched("leased", json!({"network": {"name": "office"}}));
    assert_trace(&world, ("192.0.2.30", "leased", 22), true, "security group default allows");
    assert_trace(&world, ("leased", "10.1.1.1", 80), true, "crosses provider network office");
    assert_trace(&world, ("web", "leased", 22), false, "unknown: NIC leased does not declare");
    world.report_link("h1", Some("Down."));
    assert_trace(&world, ("web", "10.1.1.1", 80), false, "is not connected to provider network office");
    assert_trace(&world, ("web", "db", 5432), true, "security group default allows");
}
