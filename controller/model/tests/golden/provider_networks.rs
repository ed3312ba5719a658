//! Samples of provider networks, the hosts' links to them, and their NICs.

use rempart_api::{Kind, Urn};
use rempart_model::{Command, Detail, Object, Spec};
use serde_json::{Value, from_value, json};

fn spec() -> Spec {
    let grant = json!({
        "tenant": "t1", "addresses": ["192.0.2.7"], "automaticAddresses": ["192.0.2.64/26"], "anyAddress": true,
        "customMacAddresses": true, "dhcpServers": false,
    });
    let spec = json!({
        "interface": "bond0", "hostInterfaces": {"h1": "br0"}, "vlan": 20, "mtu": 9000, "zone": "a", "dhcp": true,
        "cidr": {"ipv4": "192.0.2.0/24"}, "gateways": ["192.0.2.1"], "resolvers": ["192.0.2.53"], "grants": [grant],
    });
    Spec::parse(Kind::ProviderNetwork, &spec).unwrap()
}

fn urn() -> Urn {
    Urn::global(Kind::ProviderNetwork, "office")
}

fn uplink() -> Value {
    let link = json!({"interface": "br0", "vlan": 20});
    json!({"providerLinks": {"office": {"link": link, "problem": "Down.", "addresses": ["192.0.2.2"], "macs": ["52:54:00:00:00:01"]}}})
}

pub(crate) fn commands() -> [Command; 2] {
    let commands = [
        Command::Put(Box::new(crate::entries::put(urn(), spec()))),
        Command::Network(from_value(json!({"host": ["h1", uplink()]})).unwrap()),
    ];
    assert!(commands.iter().all(|command| command.since().0 == 6));
    commands
}

pub(crate) fn rows(objects: &[Object]) -> [Object; 3] {
    let of_kind = |kind| objects.iter().find(|object| object.spec.kind() == kind).unwrap().clone();
    let (mut host, mut nic) = (of_kind(Kind::Host), of_kind(Kind::Nic));
    let (Detail::Host(on_host), Detail::Nic(on_nic)) = (&mut host.detail, &mut nic.detail) else {
        unreachable!()
    };
    (on_host.uplink, on_nic.provider_network) = (from_value(uplink()).unwrap(), Some("office".into()));
    [Object { urn: urn(), spec: spec(), ..of_kind(Kind::AddressPool) }, host, nic]
}
