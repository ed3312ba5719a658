use serde_json::{Value, json};

use super::*;
use crate::core::answer::Outcome;
use crate::core::command::Command;
use crate::core::state::restore::RestoreState;
use crate::fixture::*;

/// Each kind with the name of the fixture's SKU.
const KINDS: [(Kind, &str); 3] =
    [(Kind::InstanceSku, "seca.dxs"), (Kind::StorageSku, "rd100"), (Kind::NetworkSku, "n1k")];

/// Returns a spec that released clients prefer to the fixture's, given a name that sorts first.
fn smallest(kind: Kind) -> Value {
    match kind {
        Kind::InstanceSku => json!({"vCPU": 1, "ram": 1}),
        Kind::StorageSku => json!({"iops": 1, "minVolumeSize": 1, "type": "local-durable"}),
        _ => json!({"bandwidth": 1, "packets": 1}),
    }
}

fn put(world: &mut World, kind: Kind, tenant: &str, name: &str, marker: Option<&str>) -> Outcome {
    let mut put = world.put_command(&Urn::in_tenant(kind, tenant, name), smallest(kind));
    put.extensions.extend(marker.map(|value| (DEFAULT.to_owned(), value.to_owned())));
    world.apply(Command::Put(Box::new(put)))
}

/// Returns the names of the shared default and of tenant `t1`'s.
fn defaults(state: &State, kind: Kind) -> [&str; 2] {
    ["public", "t1"].map(|tenant| state.default_sku(kind, tenant).map_or("", |sku| sku.urn.name()))
}

#[test]
fn only_a_marker_or_a_deletion_moves_the_default() {
    for (kind, first) in KINDS {
        let mut world = World::hostless();
        put(&mut world, kind, "public", "b", None).unwrap();
        put(&mut world, kind, "public", "a", Some("false")).unwrap();
        put(&mut world, kind, "t1", "a-own", None).unwrap();
        assert_eq!(defaults(&world.state, kind), [first; 2]);

        put(&mut world, kind, "public", "b", Some("true")).unwrap();
        put(&mut world, kind, "public", "a", Some("true")).unwrap();
        assert!(world.get(&Urn::in_tenant(kind, "public", "b")).extensions.is_empty());
        put(&mut world, kind, "public", "a", None).unwrap();
        assert_eq!(defaults(&world.state, kind), ["a"; 2]);

        for (deleted, expected) in [("a", [first; 2]), (first, ["b"; 2]), ("b", ["", "a-own"])] {
            world.deleted(&Urn::in_tenant(kind, "public", deleted));
            assert_eq!(defaults(&world.state, kind), expected);
        }
        put(&mut world, kind, "public", "new", None).unwrap();
        assert_eq!(defaults(&world.state, kind), ["new", "a-own"]);
    }
}

#[test]
fn a_tenants_own_default_overrides_the_shared_one_until_it_is_unmarked() {
    let (mut world, kind) = (World::hostless(), Kind::StorageSku);
    put(&mut world, kind, "t1", "own", Some("true")).unwrap();
    assert_eq!(defaults(&world.state, kind), ["rd100", "own"]);
    put(&mut world, kind, "t1", "own", None).unwrap();
    assert_eq!(defaults(&world.state, kind), ["rd100"; 2]);
    put(&mut world, kind, "t1", "rd100", None).unwrap();
    assert_eq!(world.state.default_sku(kind, "t1").unwrap().urn.tenant(), "t1");
}

#[test]
fn an_upgrade_or_a_restore_keeps_the_defaults_of_released_clients() {
    for (kind, _) in KINDS {
        let mut world = World::at(3).hostless();
        put(&mut world, kind, "public", "c", None).unwrap();
        put(&mut world, kind, "t1", "b", None).unwrap();
        assert_eq!(*world.state.core().default_skus, BTreeSet::new());
        let from = RestoreState {
            backup_id: BACKUP,
            taken_at: world.state.core().clock,
            taken_index: world.state.applied_index(),
            restored_at: world.state.core().clock,
            first_replica_id: 4,
            opened_at: None,
            hosts: std::collections::BTreeMap::new(),
        };
        assert_eq!(defaults(&world.state.restored(from.clone(), 2), kind), ["c", "b"]);

        world.upgrade(ClusterVersion::WITH_DEFAULT_SKUS.0);
        put(&mut world, kind, "public", "a", None).unwrap();
        assert_eq!(defaults(&world.state, kind), ["c", "b"]);
        assert_eq!(defaults(&world.state.restored(from, 2), kind), ["c", "b"]);
        put(&mut world, kind, "t1", "b", Some("false")).unwrap();
        assert_eq!(defaults(&world.state, kind), ["c"; 2]);
    }
}

#[test]
fn the_marker_needs_cluster_version_4_and_a_boolean() {
    let mut world = World::at(1).hostless();
    for (version, value, reason) in
        [(3, "true", "is not supported on this resource"), (4, "yes", "must be \"true\" or")]
    {
        world.upgrade(version);
        let refusal = put(&mut world, Kind::NetworkSku, "public", "a", Some(value)).unwrap_err();
        assert!(refusal.detail.contains(reason), "{refusal:?}");
    }
}
