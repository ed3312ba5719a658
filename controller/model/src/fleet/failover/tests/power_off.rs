//! A host that is fenced through its BMC.

use rempart_api::fleet::HostNetwork;

use super::*;

fn host() -> Urn {
    Urn::global(Kind::Host, "h1")
}

fn bmc(url: &str) -> serde_json::Value {
    json!({"zone": "a", "bmcUrl": url, "bmcUsername": "admin", "bmcPassword": "secret"})
}

fn verify(world: &mut World) {
    let version = world.get(&host()).resource_version;
    world.step("h1", FailoverStep::BmcChecked { version, trouble: None }).unwrap();
}

fn powered_off(world: &World) -> FailoverStep {
    FailoverStep::PoweredOff(world.state.host_detail("h1").unwrap().since.unwrap())
}

/// `vm` has opted in, and its storage pool is a shared directory.
fn shared_directory() -> World {
    let mut world = World::for_failover(2);
    let network = Some(HostNetwork { tunnel_address: [10, 0, 0, 1].into(), outside: false });
    world.join("h1", "a", HostReport { network, ..migrating_host() });
    world.set_priority(&vm(), "normal").unwrap();
    world.updated(&host(), bmc("https://bmc-1"));
    world
}

#[test]
fn verified_bmc_proves_what_the_blocklist_cannot() {
    let mut world = shared_directory();
    assert_eq!(world.hold("h1", &[]), Some(FenceHold::NothingToRestart));
    verify(&mut world);
    assert_eq!(world.hold("h1", &[]), None);
    world.step("h1", world.fence_step("h1")).unwrap();
    assert_eq!(world.state.power_off_cause("h1"), Some(PowerOffCause::UncoveredVolumes));
    world.evacuate("h1");
    assert_eq!(world.host_of(&vm()), "h1");
    world.step("h1", powered_off(&world)).unwrap();
    world.evacuate("h1");
    assert_eq!((world.host_of(&vm()), world.state.power_off_cause("h1")), ("h2", None));
}

#[test]
fn host_that_the_blocklist_covers_keeps_its_power_unless_an_operator_asks() {
    let mut world = World::for_failover(2);
    world.updated(&host(), bmc("https://bmc-1"));
    verify(&mut world);
    world.step("h1", world.fence_step("h1")).unwrap();
    assert_eq!(world.state.power_off_cause("h1"), None);
    world.host_action("h1", HostAction::PowerOff).unwrap();
    assert_eq!(world.state.power_off_cause("h1"), Some(PowerOffCause::Operator));
    world.come_back("h1");
    world.disconnect("h1");
    assert_eq!(world.state.power_off_cause("h1"), None);
}

#[test]
fn power_off_proves_nothing_about_a_later_outage() {
    let mut world = shared_directory();
    world.step("h1", world.fence_step("h1")).unwrap();
    let late = powered_off(&world);
    world.come_back("h1");
    world.step("h1", late.clone()).unwrap_err();
    world.disconnect("h1");
    world.step("h1", late).unwrap_err();
}

#[test]
fn host_that_peers_cannot_probe_is_never_powered_off_automatically() {
    let mut world = shared_directory();
    verify(&mut world);
    world.join("h1", "a", migrating_host());
    assert!(world.hold("h1", &[]).is_some());
}

#[test]
fn other_settings_need_a_new_check() {
    let mut world = shared_directory();
    let late = FailoverStep::BmcChecked { version: world.get(&host()).resource_version, trouble: None };
    verify(&mut world);
    world.updated(&host(), bmc("https://bmc-2"));
    world.step("h1", late).unwrap_err();
    assert_eq!(world.hold("h1", &[]), Some(FenceHold::NothingToRestart));
}
