//! The reasons why a host is not fenced, and the events that end them.

use super::*;
use crate::FenceObstacle;

impl World {
    fn obstruct(&mut self, obstacle: FenceObstacle) {
        self.step("h1", self.state.obstacle_step("h1", obstacle).unwrap()).unwrap();
    }

    fn host_message(&self) -> String {
        self.explanation(&Urn::global(Kind::Host, "h1")).map(|why| why.operator.into()).unwrap_or_default()
    }
}

#[test]
fn obstacle_is_shown_until_it_stops_mattering() {
    let ends: [fn(&mut World); 5] = [
        |world| world.come_back("h1"),
        |world| _ = world.step("h1", world.fence_step("h1")).unwrap(),
        |world| _ = world.host_action("h1", HostAction::Fence).unwrap(),
        |world| world.deleted(&vm()),
        |world| world.restore(&world.state.clone()),
    ];
    for (number, end) in ends.into_iter().enumerate() {
        let mut world = World::for_failover(3);
        world.disconnect("h1");
        world.obstruct(FenceObstacle::NoPeer);
        world.obstruct(FenceObstacle::Responds);
        assert!(world.host_message().ends_with("another host still reaches it."));
        end(&mut world);
        assert_eq!(world.state.fence_obstacle("h1"), None, "{number}");
    }
}

#[test]
fn obstacle_of_an_earlier_outage_is_ignored() {
    let mut world = World::for_failover(3);
    world.disconnect("h1");
    let late = world.state.obstacle_step("h1", FenceObstacle::Responds).unwrap();
    world.come_back("h1");
    world.obstruct(FenceObstacle::NoPeer);
    world.disconnect("h1");
    world.step("h1", late).unwrap();
    assert_eq!(world.state.fence_obstacle("h1"), None);
}

#[test]
fn first_error_of_ceph_is_shown_and_retries_add_nothing_to_the_log() {
    let mut world = World::for_failover(3);
    world.step("h1", world.fence_step("h1")).unwrap();
    world.obstruct(FenceObstacle::blocklist_failed("access\0denied.\n"));
    assert!(world.host_message().ends_with("blocklist: access denied."));
    let step = world.state.obstacle_step("h1", FenceObstacle::blocklist_failed("timed out")).unwrap();
    assert!(
        !world.state.would_change(&Command::Failover(Box::new(FailoverCommand { host: "h1".into(), step })))
    );
    world.step("h1", world.blocklisted_step("h1").unwrap()).unwrap();
    assert_eq!(world.state.fence_obstacle("h1"), None);
}
