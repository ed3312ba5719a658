//! Scenarios in which every new instance needs GPUs.

use rempart_api::gpu::HostGpu;
use rempart_api::{Kind, Urn};
use rempart_model::{Command, InstanceCommand};
use serde_json::json;

use crate::spec::name_of_host;
use crate::world::World;

/// Returns the four GPUs of a host, of which a smaller host has more in quarantine.
pub(crate) fn of_host(size: u32) -> Vec<HostGpu> {
    let gpu = |number: u32| {
        let state = if number < size / 6 { "idle" } else { "quarantined" };
        serde_json::from_value(json!({"address": number.to_string(), "model": "l4", "state": state})).unwrap()
    };
    (0..4).map(gpu).collect()
}

impl World {
    /// Like [`World::with_failovers`], with GPUs in the hosts and SKUs, and a running instance in Ceph that has one.
    pub(crate) fn with_gpus() -> World {
        let mut world = World::with_failovers();
        world.has_gpus = true;
        (0..3).for_each(|host| world.announce_host(&name_of_host(host), "a", 20, true, None));
        for (name, size, count) in [("s0", 1, 1), ("s1", 4, 2)] {
            let spec = json!({"vCPU": size, "ram": size, "gpu": {"count": count, "model": "l4"}});
            world.put(Urn::in_tenant(Kind::InstanceSku, "public", name), spec);
        }
        let urn = Urn::in_workspace(Kind::Instance, "t1", "w1", "gpu");
        let mut volume =
            world.put_command(urn.sibling(Kind::BlockStorage, "gpu"), json!({"sizeGB": 1, "skuRef": "ceph"}));
        let mut instance = world.put_command(
            urn.clone(),
            json!({"skuRef": "s0", "zone": "a", "bootVolume": {"deviceRef": "gpu"}}),
        );
        instance.host = Some(name_of_host(1));
        for put in [&mut volume, &mut instance] {
            put.extensions.clear();
            world.propose(Command::Put(Box::new(put.clone()))).unwrap();
        }
        let start = InstanceCommand {
            urn,
            if_unmodified_since: None,
            action: rempart_api::action::InstanceAction::Start,
        };
        world.propose(Command::Instance(Box::new(start))).unwrap();
        (0..2).for_each(|_| world.drive(1, |_| true));
        world
    }
}
