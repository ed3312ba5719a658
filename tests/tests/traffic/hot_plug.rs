//! A NIC that is added to a running guest.

use rempart_api::{Kind, Urn};
use rempart_tests::{console, instance};
use serde_json::json;

use super::fixture::{Fixture, Guest, address};

/// Name of the NIC, its subnet and its security group.
pub(super) const NIC: &str = "added";
const ADDRESS: &str = "10.0.2.20";
/// Prints the sysfs path of the NIC, which includes its PCI address.
const DEVICE_PATH: &str = "readlink /sys/class/net/eth1";

/// Hot-plugs a NIC into `guest` and checks its traffic with `peer`. Returns the PCI path of the device.
pub(super) async fn add_nic(fixture: &Fixture, guest: &Guest, peer: &Guest) -> String {
    let subnet = json!({ "cidr": { "ipv4": "10.0.2.0/24" }, "routeTableRef": "route-tables/rt", "zone": "" });
    fixture.put(&Urn::in_network(Kind::Subnet, "acme", "w", "default", NIC), subnet).await;
    let rules = json!([{ "direction": "ingress", "protocol": "icmp" }, { "direction": "egress" }]);
    fixture.put(&fixture.in_workspace(Kind::SecurityGroup, NIC), json!({ "rules": rules })).await;
    let nic = json!({
        "subnetRef": format!("networks/default/subnets/{NIC}"),
        "securityGroupRefs": [format!("security-groups/{NIC}")],
        "addresses": [ADDRESS],
    });
    fixture.nic(NIC, nic).await;
    let urn = instance(&guest.name);
    let mut spec = fixture.alice.get(&urn).await.expect("it exists").spec;
    spec["additionalNicRefs"] = json!([format!("nics/{NIC}")]);
    fixture.put(&urn, spec).await;

    guest.wait_for_console(&format!("tiny: address eth1 {ADDRESS}/")).await;
    fixture
        .wait_for_status(&urn, "to need no restart", |status| {
            status["state"] == "active" && status["conditions"][0]["reason"] != "TakesEffectAtNextStart"
        })
        .await;
    assert_eq!(console(&fixture.hosts[guest.host].agent, &guest.uid).matches("tiny: ready").count(), 1);

    // Anti-spoofing drops replies that leave through the other NIC, so route the peer through the new one.
    let peer_address = address(peer);
    guest.command(&format!("ip route add {peer_address} dev eth1"), "").await;
    peer.command(&format!("until ping -c 1 -W 1 {ADDRESS}; do :; done"), "1 packets received").await;
    // The NIC's own group has no rule for the port on which the guest serves its page.
    peer.command(&format!("nc -w 1 {ADDRESS} 80 </dev/null; echo status=$?"), "status=1").await;
    let spoofed = format!("ping -c 1 -W 1 -I {} {peer_address}; ip route del {peer_address}", address(guest));
    guest.command(&spoofed, "100% packet loss").await;
    pci_path(guest).await
}

/// Checks that the NIC has the same addresses, IP and PCI, after the guest's second boot.
pub(super) async fn check_after_restart(guest: &Guest, expected_path: &str) {
    guest.command(&format!("until ip addr show eth1 | grep {ADDRESS}/; do sleep 0.2; done"), "inet ").await;
    assert_eq!(pci_path(guest).await, expected_path);
}

async fn pci_path(guest: &Guest) -> String {
    let output = guest.command(DEVICE_PATH, "/virtio").await;
    let path = output.split_once("devices/").and_then(|(_, path)| path.split_once("/virtio"));
    path.expect("a PCI device").0.to_owned()
}
