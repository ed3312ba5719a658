use rempart_api::Urn;
use rempart_api::fleet::{DiskUsage, HostPool, HostReport};
use serde_json::json;

use super::*;
use crate::RefusalClass;
use crate::core::command::{Command, HostAction};
use crate::fixture::*;
use crate::fleet::placement;

/// `h1` and `h2` share a pool of 10 GB; `h0` has another one of that name. `vm` is on `h1`, with `boot` in the pool.
fn pooled() -> World {
    let mut world = World::hostless();
    let spec = json!({"iops": 100, "minVolumeSize": 1, "type": "remote-durable"});
    let mut sku = world.put_command(&Urn::in_tenant(Kind::StorageSku, "public", "rd100"), spec);
    sku.extensions.insert(POOL.to_owned(), "nas".to_owned());
    world.apply(Command::Put(sku.into())).unwrap();
    world.created(&volume("boot"), volume_spec(4));
    world.join("plain", "a", host_report());
    world.created(&instance("vm"), instance_spec("boot"));
    assert!(world.explanation(&instance("vm")).unwrap().tenant.contains("without the storage"));
    for (host, id) in [("h0", 9), ("h1", 1), ("h2", 1)] {
        let disk = DiskUsage { size_mib: 10 << 10, free_mib: 10 << 10, ..DiskUsage::default() };
        let pool = HostPool {
            name: "nas".into(),
            id: Some(Uuid::from_u128(id)),
            trouble: String::new(),
            disk,
            ceph: None,
            client_addresses: Vec::new(),
        };
        world.join(host, "a", HostReport { pools: vec![pool], ..host_report() });
    }
    world.place(&instance("vm"), "h1").unwrap();
    world.report("h1");
    world.report("h1");
    world
}

#[test]
fn shared_pool_capacity_is_counted_once() {
    let mut world = pooled();
    assert_eq!(world.state.allocated("h1").disk_mib, 0);
    refused(world.put(&volume("boot"), volume_spec(11)), RefusalClass::Conflict, "not enough free space");
    world.host_action("h0", HostAction::Cordon).unwrap();
    world.created(&volume("large"), volume_spec(7));
    world.created(&instance("other"), instance_spec("large"));
    refused(world.place(&instance("other"), "h2"), RefusalClass::Conflict, "PoolSpace");
    let listed: Vec<_> =
        world.state.pools().into_iter().map(|pool| (pool.hosts.join(","), pool.allocated_mib)).collect();
    assert_eq!(listed, [("h1,h2".to_owned(), 4 << 10), ("h0".to_owned(), 0)]);
}

#[test]
fn idle_pooled_volume_moves_between_hosts() {
    let mut world = pooled();
    assert!(!world.state.can_change_host(world.get(&volume("boot"))), "an instance has it");
    world.deleted(&instance("vm"));
    world.report("h1");
    world.host_action("h1", HostAction::Cordon).unwrap();
    world.created(&in_workspace(Kind::Snapshot, "s"), json!({ "blockStorageRef": "block-storages/boot" }));
    world.created(&instance("heir"), instance_spec("boot"));
    let chosen = |world: &World| placement::choose(&world.state, world.get(&instance("heir")));
    for _ in 0..2 {
        assert_eq!(chosen(&world), None);
        world.report("h1");
    }
    assert_eq!(chosen(&world).as_deref(), Some("h2"));
    refused(world.place(&instance("heir"), "h0"), RefusalClass::Conflict, "Pool");
    let before = world.get(&volume("boot")).placement().unwrap().epoch;
    world.place(&instance("heir"), "h2").unwrap();
    let boot = world.get(&volume("boot"));
    assert!(boot.has_passed_from("h1") && boot.placement().unwrap().epoch > before);
}
