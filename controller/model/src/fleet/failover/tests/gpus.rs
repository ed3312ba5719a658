//! The failover of instances with GPUs.

use rempart_api::gpu::GpuState::Idle;

use super::*;

#[test]
fn instance_waits_for_a_host_with_its_gpus_and_the_status_says_so() {
    let mut world = World::for_failover(2);
    world.add_gpu_skus();
    world.join("h1", "a", with_gpus(ceph_host("h1"), &[Idle]));
    world.stop(&vm()).unwrap();
    world.converge();
    world.workflow(&vm(), "resize", json!({"sku": "l4-1"})).unwrap();
    world.converge();
    world.start(&vm()).unwrap();
    world.converge();
    assert_eq!(failover_capacity(&world.state).uncovered_hosts, ["h1"]);

    world.disconnect("h1");
    world.blocklist("h1");
    world.evacuate("h1");
    let status = format!("{:?}", world.failover("h1"));
    assert!(status.contains("h2: lacks enough free GPUs of the required model"), "{status}");

    world.join("h2", "a", with_gpus(ceph_host("h2"), &[Idle]));
    world.evacuate("h1");
    assert_eq!((world.host_of(&vm()), world.reserved_gpus("h1"), world.reserved_gpus("h2")), ("h2", 0, 1));
    assert!(world.detail(&vm()).power.on);
}
