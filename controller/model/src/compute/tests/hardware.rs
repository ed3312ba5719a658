//! Machine types and CPUs: the choice for new guests, and upgrades of older ones.

use rempart_api::action::InstanceAction;
use rempart_api::fleet::{GuestHardware, HostReport};
use rempart_api::{Kind, Urn};
use serde_json::json;

use crate::core::answer::Answer;
use crate::core::refusal::RefusalClass;
use crate::fixture::*;

const VM: fn() -> Urn = || instance("vm");

fn equipped(machine_types: &[&str], cpu_models: &[&str], cpu_features: &[&str]) -> HostReport {
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let mut report = host_report();
    report.virtualization.guest_hardware = Some(Box::new(GuestHardware {
        machines: names(machine_types),
        cpu_models: names(cpu_models),
        cpu_features: names(cpu_features),
    }));
    report
}

fn new_host() -> HostReport {
    let models = ["Cascadelake-Server-noTSX", "EPYC-Future", "Haswell-noTSX", "Westmere"];
    equipped(
        &["pc-q35-10.0", "pc-q35-7.2", "pc-q35-99.0"],
        &models,
        &["pcid", "md-clear", "spec-ctrl", "of-2030"],
    )
}

/// At the newest cluster version, with a volume to boot from.
fn world() -> World {
    let mut world = World::hostless();
    world.created(&volume("boot"), volume_spec(1));
    world
}

/// Machine type, CPU model, CPU flags.
fn assigned_hardware(world: &World) -> String {
    let hardware = world.detail(&VM()).hardware.clone().unwrap();
    let features: Vec<_> = hardware.cpu_features.names().collect();
    format!("{} {} {}", hardware.machine.name(), hardware.cpu_model.name(), features.join(","))
}

#[test]
fn guests_get_newest_hardware_common_to_their_zone() {
    let mut world = world();
    world.join("h1", "a", new_host());
    world.join("elsewhere", "b", host_report());
    world.created(&VM(), instance_spec("boot"));
    assert_eq!(assigned_hardware(&world), "pc-q35-10.0 Cascadelake-Server-noTSX pcid,spec-ctrl,md-clear");
    world.report("h1");

    // An older host joins: existing guests keep their hardware, and new ones get hardware that it supports too.
    let older = equipped(&["pc-q35-7.2"], &["Westmere", "Haswell-noTSX"], &["spec-ctrl", "pcid"]);
    world.join("h2", "a", older);
    world.updated(&VM(), instance_with("boot", json!({"userData": "#x"})));
    world.report("h1");
    assert_eq!(assigned_hardware(&world), "pc-q35-10.0 Cascadelake-Server-noTSX pcid,spec-ctrl,md-clear");
    assert_eq!(world.instance_action(&VM(), InstanceAction::UpgradeHardware), Ok(Answer::Accepted));
    assert_eq!(assigned_hardware(&world), "pc-q35-7.2 Haswell-noTSX pcid,spec-ctrl");
}

#[test]
fn hardware_upgrade_requires_a_stopped_instance() {
    let mut world = world();
    world.join("h1", "a", host_report());
    world.created(&VM(), instance_spec("boot"));
    world.report("h1");
    assert_eq!(assigned_hardware(&world), "pc-q35-7.2 Westmere ", "the agent reports no supported models");
    world.join("h1", "a", new_host());
    world.start(&VM()).unwrap();
    world.report("h1");
    let refusal = world.instance_action(&VM(), InstanceAction::UpgradeHardware);
    refused(refusal, RefusalClass::Conflict, "is running; stop it first");
    world.stop(&VM()).unwrap();
    world.report("h1");
    assert_eq!(assigned_hardware(&world), "pc-q35-7.2 Westmere ");

    world.instance_action(&VM(), InstanceAction::UpgradeHardware).unwrap();
    assert_eq!(assigned_hardware(&world), "pc-q35-10.0 Cascadelake-Server-noTSX pcid,spec-ctrl,md-clear");
    assert!(world.history(&VM()).starts_with("updating active"));
    world.report("h1");
    assert!(world.history(&VM()).starts_with("active updating"));
    let version = world.version(&VM());
    world.instance_action(&VM(), InstanceAction::UpgradeHardware).unwrap();
    assert_eq!(world.version(&VM()), version, "it has the newest");
}

#[test]
fn operator_can_cap_the_cpu_model_of_a_zone() {
    let mut world = world();
    world.join("h1", "a", new_host());
    let host = Urn::global(Kind::Host, "h1");
    let put = world.put(&host, json!({"zone": "a", "cpuModel": "host-passthrough"}));
    refused(put, RefusalClass::Invalid, "must be one of the supported CPU models: EPYC-Genoa, ");
    world.updated(&host, json!({"zone": "a", "cpuModel": "Skylake-Server-noTSX-IBRS"}));
    world.created(&VM(), instance_spec("boot"));
    assert_eq!(assigned_hardware(&world), "pc-q35-10.0 Haswell-noTSX pcid,spec-ctrl,md-clear");
}

#[test]
fn hardware_selection_requires_its_cluster_version() {
    let mut world = World::at(2).hostless();
    world.created(&volume("boot"), volume_spec(1));
    world.join("h1", "a", host_report());
    world.created(&VM(), instance_spec("boot"));
    world.report("h1");
    assert!(world.instance_action(&VM(), InstanceAction::UpgradeHardware).is_err());
    assert_eq!(assigned_hardware(&world), "pc-q35-7.2 Westmere ");
}

#[test]
fn baseline_reads_one_host_of_each_class() {
    let mut world = world();
    for number in 0..20 {
        world.join(&format!("h{number}"), "a", if number == 7 { host_report() } else { new_host() });
    }
    let baseline = |world: &World| {
        let machine = world.state.newest_hardware("a", Some(&new_host())).machine;
        (machine.name(), world.state.lookups.hosts_by_hardware.representatives().count())
    };
    assert_eq!(baseline(&world), ("pc-q35-7.2", 2));
    world.join("h7", "a", new_host());
    assert_eq!(baseline(&world), ("pc-q35-10.0", 1));
}
