use rempart_api::fleet::{DiskUsage, HostReport};
use rempart_api::{Kind, Urn};
use serde_json::json;

use crate::core::command::HostAction;
use crate::fixture::*;

/// Returns the reason, tenant message and operator message for `vm`.
fn explained(world: &World) -> (String, String, String) {
    let why = world.explanation(&instance("vm")).unwrap();
    (why.reason, why.tenant.into(), why.operator.into())
}

#[test]
fn tenants_get_counts_and_operators_names() {
    let mut world = World::hostless();
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("vm"), instance_spec("boot"));
    world.join("h1", "b", host_report());
    for host in ["h2", "h3"] {
        world.join(host, "a", host_report());
        world.host_action(host, HostAction::Cordon).unwrap();
    }
    let (reason, tenant, operator) = explained(&world);
    assert_eq!(reason, "NoHost");
    assert!(tenant.contains("1 in another zone, 2 cordoned."), "{tenant}");
    assert!(!tenant.contains("h2"), "{tenant}");
    assert!(operator.contains("h1 in another zone; h2 cordoned; h3 cordoned."), "{operator}");
}

#[test]
fn long_host_list_is_truncated() {
    let mut world = World::hostless();
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("vm"), instance_spec("boot"));
    for number in 0..52 {
        world.join(&format!("h{number:02}"), "b", host_report());
    }
    let (_, tenant, operator) = explained(&world);
    assert!(tenant.contains("52 in another zone"), "{tenant}");
    assert!(operator.ends_with("h49 in another zone; and 2 more."), "{operator}");
}

#[test]
fn deleted_sku_is_explained_with_next_step() {
    let mut world = World::hostless();
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("vm"), instance_spec("boot"));
    world.join("h1", "a", host_report());
    let sku = Urn::in_tenant(Kind::InstanceSku, "public", "seca.dxs");
    world.deleted(&sku);
    let (reason, tenant, _) = explained(&world);
    assert_eq!(reason, "SizeGone");
    assert!(tenant.contains("skus/DXS") && tenant.contains("recreate it with an existing SKU"), "{tenant}");
    world.created(&sku, json!({"vCPU": 1, "ram": 1}));
    world.place(&instance("vm"), "h1").unwrap();
    world.deleted(&sku);
    world.report("h1");
    assert_eq!(world.explanation(&instance("vm")), None, "a placed instance keeps its hardware");
}

#[test]
fn attachment_to_running_guest_explains_restart() {
    let mut world = World::with_running_instance();
    world.created(&volume("data"), volume_spec(1));
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data"])));
    world.report("h1");
    let (reason, tenant, _) = explained(&world);
    assert_eq!(reason, "TakesEffectAtNextStart", "{tenant}");
    // Other changes to the instance do not clear the notice.
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data"])));
    world.report("h1");
    assert_eq!(explained(&world).0, "TakesEffectAtNextStart");
    world.restart(&instance("vm")).unwrap();
    world.report("h1");
    assert_eq!(world.explanation(&instance("vm")), None);
}

#[test]
fn attachment_to_stopped_guest_needs_no_explanation() {
    let mut world = World::with_active_instance();
    world.created(&volume("data"), volume_spec(1));
    world.updated(&instance("vm"), instance_with("boot", data_volumes(&["data"])));
    world.report("h1");
    assert_eq!(world.explanation(&instance("vm")), None);
}

#[test]
fn each_host_state_is_explained() {
    let mut world = World::hostless();
    let urn = Urn::global(Kind::Host, "h1");
    let check = |world: &World, word: &str, message: &str| {
        assert_eq!(world.status(&urn)["hostState"], word);
        match world.explanation(&urn) {
            Some(why) => assert!(!message.is_empty() && why.operator.contains(message), "{}", why.operator),
            None => assert_eq!(message, ""),
        }
    };
    world.created(&urn, json!({"zone": "a"}));
    check(&world, "joining", "create a join token");
    world.enrol("h1", 'a', None).unwrap();
    check(&world, "joining", "check that rempart-agent is running");
    world.connect("h1", 'a', "a").unwrap();
    check(&world, "ready", "");
    world.host_action("h1", HostAction::Cordon).unwrap();
    check(&world, "cordoned", "accepts no new instances");
    let mut report = host_report();
    report.hypervisor.available = false;
    world.join("h1", "a", report);
    check(&world, "no-hypervisor", "libvirtd has not responded");
    world.disconnect("h1");
    check(&world, "unreachable", "has been unreachable");
    world.host_action("h1", HostAction::Revoke).unwrap();
    check(&world, "revoked", "with a new token");
}

#[test]
fn low_disk_space_explains_usage() {
    let mut world = World::hostless();
    world.state.core.version = crate::ClusterVersion::NEWEST;
    let urn = Urn::global(Kind::Host, "h1");
    let mut check = |free_gib: u64, reason: Option<&str>| {
        let disk = DiskUsage {
            size_mib: 100 << 10,
            free_mib: free_gib << 10,
            reserve_mib: 10 << 10,
            warning_mib: 20 << 10,
            volumes_mib: 60 << 10,
            growth_mib: 30 << 10,
            images_mib: 512,
            copies_mib: 0,
        };
        world.join("h1", "a", HostReport { disk: Some(disk), ..host_report() });
        let why = world.explanation(&urn);
        assert_eq!(why.as_ref().map(|why| &*why.reason), reason);
        if let Some(why) = why {
            let usage = "Volumes use 60 GiB and may grow by 30 GiB; cached images use 512 MiB, and volume copies 0 MiB.";
            assert!(
                why.operator.contains(usage) && why.operator.contains("of 100 GiB free"),
                "{}",
                why.operator
            );
        }
        assert_eq!(world.status(&urn)["hostState"], "ready");
    };
    check(20, None);
    check(19, Some("DiskSpaceLow"));
    check(9, Some("DiskNearlyFull"));
    check(30, None);
}

#[test]
fn guest_paused_for_disk_space_is_on_and_explained() {
    let mut world = World::with_running_instance();
    world.report_instance(&instance("vm"), |report| {
        report.failure = Some(crate::Failure {
            reason: "PausedForDiskSpace".into(),
            message: "Paused: its machine has run out of disk space. It goes on by itself.".into(),
            detail: "Disk vda.".into(),
        });
    });
    let (reason, tenant, operator) = explained(&world);
    assert_eq!(reason, "PausedForDiskSpace");
    assert_eq!(tenant, "Paused: its machine has run out of disk space. It goes on by itself.");
    assert!(
        operator.starts_with("Paused") && operator.ends_with(". Details on host h1: Disk vda."),
        "{operator}"
    );
    let status = world.status(&instance("vm"));
    assert_eq!((&status["state"], &status["powerState"]), (&json!("active"), &json!("on")));
    world.report("h1");
    assert_eq!(world.explanation(&instance("vm")), None);
}

#[test]
fn revoked_host_is_not_named_to_tenants() {
    let mut world = World::hostless();
    world.enrol("h1", 'a', Some("a")).unwrap();
    world.connect("h1", 'a', "a").unwrap();
    world.join("h1", "a", HostReport { disk_mib: 1 << 20, ..host_report() });
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("vm"), instance_spec("boot"));
    world.host_action("h1", HostAction::Revoke).unwrap();
    let (reason, tenant, operator) = explained(&world);
    assert_eq!(reason, "HostRevoked");
    assert!(!tenant.contains("h1") && operator.contains("h1"), "{tenant}");
}

#[test]
fn missing_role_is_explained_until_created() {
    let mut world = World::new();
    let assignment = Urn::in_tenant(Kind::RoleAssignment, "t1", "devs");
    world.created(
        &assignment,
        json!({"roles": ["seca.workspace-viewer", "deployer"], "subs": ["eve"], "scopes": [{}]}),
    );
    let why = world.explanation(&assignment).unwrap();
    assert_eq!(why.reason, "RoleMissing");
    assert!(why.tenant.contains("Role deployer does not exist"), "{why:?}");
    let permission = json!({"provider": "seca.compute", "resources": ["*"], "verb": ["get"]});
    world.created(&Urn::in_tenant(Kind::Role, "t1", "deployer"), json!({"permissions": [permission]}));
    assert_eq!(world.explanation(&assignment), None);
}
