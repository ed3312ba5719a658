use rempart_api::fleet::{HostNetwork, HostReport};
use serde_json::{Value, json};

use super::*;
use crate::core::command::Command;
use crate::core::command::network::{HostUplink, NetworkCommand};
use crate::fixture::*;

impl World {
    fn with_tunnel_hosts(addresses: &[u8]) -> World {
        let mut world = World::new();
        for (number, last) in (1..).zip(addresses) {
            world.join_with_tunnel(&format!("h{number}"), *last);
        }
        world
    }

    fn join_with_tunnel(&mut self, host: &str, last: u8) {
        let network = Some(HostNetwork { tunnel_address: [192, 168, 70, last].into(), outside: false });
        self.join(host, "a", HostReport { network, ..migrating_host() });
    }

    fn stage(&self) -> TunnelStage {
        self.state.core.network.tunnels.stage
    }

    fn generations(&self) -> (Option<u32>, u32, Option<u32>) {
        (self.stage().previous, self.stage().active, self.stage().next)
    }

    /// Lets the leader take all steps that are due.
    fn lead_tunnels(&mut self) {
        while let Some(stage) = self.state.next_tunnel_stage(self.state.core.clock) {
            self.done(Command::Network(Box::new(NetworkCommand::Tunnels(stage))));
        }
    }

    fn report_tunnels(&mut self, host: &str, stage: TunnelStage, has_passed: bool) {
        let generations = [stage.previous, Some(stage.active), stage.next].into_iter().flatten();
        let keys =
            generations.filter(|own| *own != CLEAR_TEXT).map(|own| (own, format!("{host}-{own}"))).collect();
        let passed_probe = self.state.tunnel_order().filter(|_| has_passed).map_or(0, |order| order.probe);
        let tunnels = Some(Box::new(TunnelReport { stage, keys, passed_probe, failures: Vec::new() }));
        let uplink = HostUplink { tunnels, ..HostUplink::default() };
        self.done(Command::Network(Box::new(NetworkCommand::Host(host.to_owned(), uplink))));
    }

    /// Lets these hosts follow the current stage, and the leader then go on.
    fn follow_tunnels(&mut self, hosts: &[&str]) {
        for has_passed in [false, true] {
            hosts.iter().for_each(|host| self.report_tunnels(host, self.stage(), has_passed));
        }
        self.lead_tunnels();
    }

    fn change_tunnels(&mut self, change: Value) {
        self.done(Command::Network(Box::new(NetworkCommand::Change(
            serde_json::from_value(change).unwrap(),
        ))));
        self.lead_tunnels();
    }
}

const BOTH: [&str; 2] = ["h1", "h2"];

#[test]
fn new_cluster_is_encrypted_before_its_first_host_joins() {
    let mut world = World::new();
    assert!(!world.state.is_too_old_for_tunnels("0.5.0"));
    world.lead_tunnels();
    assert_eq!(world.generations(), (None, 1, None));
    assert!(world.state.is_too_old_for_tunnels("0.5.0") && !world.state.is_too_old_for_tunnels("0.6.0"));
    assert_eq!(World::at(6).hostless().state.next_tunnel_stage(world.state.core.clock), None);
}

#[test]
fn each_step_waits_for_every_host() {
    let mut world = World::with_tunnel_hosts(&[1, 2]);
    world.lead_tunnels();
    world.follow_tunnels(&["h1"]);
    assert_eq!(world.state.tunnel_status().waits_for, ["h2"]);
    // The first host has not probed the key that the second one reports only now.
    world.follow_tunnels(&["h2"]);
    assert_eq!(
        (world.generations(), world.state.tunnel_status().waits_for),
        ((None, 0, Some(1)), vec!["h1".to_owned()])
    );
    world.follow_tunnels(&["h1"]);
    world.follow_tunnels(&["h1"]);
    assert_eq!((world.generations(), world.state.tunnel_status().is_encrypted), ((Some(0), 1, None), false));
    world.follow_tunnels(&["h2"]);
    assert_eq!((world.generations(), world.state.tunnel_status().is_encrypted), ((None, 1, None), true));

    let next_month = Timestamp::from_unix_ms(world.state.core.clock.unix_ms() + KEY_LIFETIME_MS);
    assert_eq!(world.state.next_tunnel_stage(next_month).unwrap().next, Some(2));
    world.change_tunnels(json!({"replaceTunnelKeys": true}));
    // Keys that are already being made may be the ones that the operator distrusts.
    world.change_tunnels(json!({"replaceTunnelKeys": true}));
    (0..5).for_each(|_| world.follow_tunnels(&BOTH));
    assert_eq!(world.generations(), (None, 3, None));

    world.change_tunnels(json!({"unencryptedTunnels": true}));
    assert_eq!(world.generations(), (None, 3, Some(0)));
    world.change_tunnels(json!({"unencryptedTunnels": false}));
    assert_eq!(world.generations(), (None, 3, None));
    world.change_tunnels(json!({"unencryptedTunnels": true}));
    (0..3).for_each(|_| world.follow_tunnels(&BOTH));
    assert_eq!(world.generations(), (None, 0, None));
}

#[test]
fn host_cannot_claim_the_packets_of_another() {
    let mut world = World::with_tunnel_hosts(&[1, 2, 3]);
    world.lead_tunnels();
    (0..3).for_each(|_| world.follow_tunnels(&["h1", "h2", "h3"]));
    let keys = |world: &World| {
        Vec::from_iter(world.state.tunnel_order().unwrap().peers.iter().map(|peer| peer.keys.len()))
    };
    let copied = world.state.uplink_of("h3").unwrap().clone();
    world.done(Command::Network(Box::new(NetworkCommand::Host("h2".to_owned(), copied.clone()))));
    assert!(world.state.knows_uplink("h2", &copied));
    assert_eq!(keys(&world), [1, 0, 1]);

    world.join_with_tunnel("h1", 3);
    assert_eq!(keys(&world), [0, 0, 1]);
    world.follow_tunnels(&["h1", "h2", "h3"]);
    assert_eq!(keys(&world), [0, 1, 1]);
    assert_eq!(world.state.tunnel_status().failures["h1"][0].peers, ["h3"]);
}

#[test]
fn host_at_a_later_step_cannot_skip_the_probe() {
    let mut world = World::with_tunnel_hosts(&[1, 2, 3]);
    world.lead_tunnels();
    world.report_tunnels("h3", TunnelStage { step: 99, ..TunnelStage::default() }, false);
    world.follow_tunnels(&BOTH);
    assert_eq!(world.generations(), (None, 0, Some(1)));
    assert_eq!(world.state.tunnel_status().waits_for, ["h3"]);
}

#[test]
fn restored_opt_out_does_not_end_a_later_encryption() {
    let mut world = World::with_tunnel_hosts(&[1, 2]);
    world.change_tunnels(json!({"unencryptedTunnels": true}));
    let later = TunnelStage { step: 3, active: 1, next: None, previous: None };
    BOTH.iter().for_each(|host| world.report_tunnels(host, later, false));
    world.lead_tunnels();
    assert_eq!((world.stage(), world.state.network_policy().unencrypted_tunnels), (later, false));
}

#[test]
fn restored_control_plane_adopts_the_stage_of_most_hosts() {
    let mut world = World::with_tunnel_hosts(&[1, 2, 3]);
    world.lead_tunnels();
    let later = TunnelStage { step: 9, active: 3, next: None, previous: None };
    world.report_tunnels("h1", TunnelStage { step: 99, active: CLEAR_TEXT, ..later }, false);
    world.lead_tunnels();
    assert_eq!(world.stage().step, 1);
    world.report_tunnels("h2", later, false);
    world.lead_tunnels();
    assert_eq!(world.stage(), later);
}
