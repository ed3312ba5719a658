//! Tests of fencing and evacuation. `protocol` covers the orders of events.

mod agents;
mod gpus;
mod interruptions;
mod obstacles;
mod overlaps;
mod power_off;
mod protocol;
mod provider_networks;
mod recovery;
mod revocation;
mod routed;
mod undo;

use rempart_api::action::InstanceAction;
use rempart_api::failover::{FAILOVER, FailoverStatus, FenceState};
use rempart_api::fleet::{CephHealth, HostReport};
use rempart_api::storage::POOL;
use rempart_api::{Phase, Urn};
use serde_json::json;

use super::*;
use crate::core::answer::Outcome;
use crate::core::command::{
    Command, FailoverCommand, FailoverStep, HostAction, InstanceReport, ObjectReport,
};
use crate::core::refusal::RefusalClass;
use crate::fixture::*;

/// Returns the report of host `hN`, with the Ceph pool `nfs` and room for four instances.
fn ceph_host(name: &str) -> HostReport {
    let mut report = HostReport { memory_mib: 4096, vcpus: 4, ..migrating_host() };
    report.pools[0].ceph = Some(CephHealth::default());
    report.pools[0].client_addresses = vec![[10, 0, 0, name[1..].parse().unwrap()].into()];
    report
}

fn vm() -> Urn {
    instance("vm")
}

impl World {
    /// Hosts `h1` to `hN`, with `vm` running on `h1` from the volume `vm` in Ceph.
    pub(crate) fn for_failover(hosts: u8) -> World {
        let mut world = World::for_workflows();
        let spec = json!({"iops": 100, "minVolumeSize": 1, "type": "remote-durable"});
        let mut sku = world.put_command(&Urn::in_tenant(Kind::StorageSku, "public", "ceph"), spec);
        sku.extensions.insert(POOL.to_owned(), "nfs".to_owned());
        world.apply(Command::Put(sku.into())).unwrap();
        (1..=hosts).for_each(|number| world.come_back(&format!("h{number}")));
        world.run_in_ceph("vm", "h1");
        world
    }

    fn ceph_volume(&mut self, name: &str) {
        self.created(&volume(name), json!({"sizeGB": 1, "skuRef": "skus/ceph"}));
    }

    fn run_in_ceph(&mut self, name: &str, host: &str) -> Urn {
        self.ceph_volume(name);
        self.run_from_volume(name, host)
    }

    fn run_from_volume(&mut self, name: &str, host: &str) -> Urn {
        let mut put = self.put_command(&instance(name), instance_spec(name));
        put.host = Some(host.into());
        self.apply(Command::Put(Box::new(put))).unwrap();
        self.instance_action(&instance(name), InstanceAction::Start).unwrap();
        (0..2).for_each(|_| self.report(host));
        instance(name)
    }

    fn set_priority(&mut self, urn: &Urn, value: &str) -> Outcome {
        self.edit(urn, |put| _ = put.extensions.insert(FAILOVER.to_owned(), value.to_owned()))
    }

    pub(crate) fn come_back(&mut self, host: &str) {
        self.join(host, "a", ceph_host(host));
    }

    fn step(&mut self, host: &str, step: FailoverStep) -> Outcome {
        self.apply(Command::Failover(Box::new(FailoverCommand { host: host.into(), step })))
    }

    fn fence_step(&self, host: &str) -> FailoverStep {
        FailoverStep::Fence(self.get(&Urn::global(Kind::Host, host)).changed_index)
    }

    fn blocklisted_step(&self, host: &str) -> Option<FailoverStep> {
        let fence = self.state.fence_of(host)?;
        Some(FailoverStep::Blocklisted { fence: fence.id, pool: *fence.blocklists.keys().next()? })
    }

    fn blocklist(&mut self, host: &str) {
        self.step(host, self.fence_step(host)).unwrap();
        self.step(host, self.blocklisted_step(host).unwrap()).unwrap();
    }

    /// Moves everything that can move, as the leader does.
    pub(crate) fn evacuate(&mut self, host: &str) {
        for urn in [0, 1].into_iter().flat_map(|_| evacuation_order(&self.state, host)).collect::<Vec<_>>() {
            if let Some(step) = self.state.evacuation_step(&urn) {
                self.step(host, step).unwrap();
            }
        }
    }

    /// Loses the host of `vm`, moves `vm` to another, and brings the host back.
    pub(crate) fn fail_over(&mut self) {
        let (host, uid) = (self.host_of(&vm()).to_string(), self.get(&vm()).uid);
        self.disconnect(&host);
        self.blocklist(&host);
        self.evacuate(&host);
        assert_ne!(self.host_of(&vm()), host);
        self.come_back(&host);
        let fence = self.state.fence_of(&host).unwrap().clone();
        self.report_removal(&host, uid, fence.evicted[&uid]);
        self.step(&host, FailoverStep::Lift).unwrap();
        self.step(&host, FailoverStep::Lifted(fence.id)).unwrap();
    }

    fn report_removal(&mut self, host: &str, uid: Uuid, epoch: u64) {
        let known = instance_report(&self.state, self.get(&vm()));
        let report = InstanceReport { uid, epoch, generation: 1, present: false, running: false, ..known };
        self.send_report(host, vec![ObjectReport::Instance(report)]);
    }

    fn failover(&self, host: &str) -> FailoverStatus {
        failover_status(&self.state, host).unwrap()
    }

    fn hold(&self, host: &str, silent: &[&str]) -> Option<FenceHold> {
        let silent = silent.iter().map(|name| (*name).to_owned()).collect();
        self.state.fence_hold(host, &silent, Timestamp::from_unix_ms(self.clock))
    }
}

#[test]
fn instance_moves_only_with_a_proof_and_its_host_returns_without_it() {
    let mut world = World::for_failover(2);
    let evacuate = FailoverStep::Evacuate { urn: vm(), target: Some("h2".into()), recovery: false };
    world.disconnect("h1");
    world.step("h1", evacuate.clone()).unwrap_err();
    world.step("h1", world.fence_step("h1")).unwrap();
    assert_eq!(world.failover("h1").state, FenceState::Fencing);
    world.step("h1", evacuate.clone()).unwrap_err();
    world.step("h1", world.blocklisted_step("h1").unwrap()).unwrap();
    world.step("h1", evacuate).unwrap();
    assert_eq!([world.host_of(&vm()), world.host_of(&volume("vm"))], ["h2"; 2]);
    assert_eq!((world.get(&vm()).status.state, &*world.power_state(&vm())), (Phase::Updating, "off"));
    world.report("h2");
    assert_eq!((world.get(&vm()).status.state, &*world.power_state(&vm())), (Phase::Active, "on"));
    assert!(world.status(&vm())["conditions"].to_string().contains("FailedOver"));

    world.come_back("h1");
    world.migrate("back", &vm(), json!({})).unwrap_err();
    world.step("h1", FailoverStep::Lift).unwrap_err();
    let fence = world.state.fence_of("h1").unwrap().clone();
    let uid = world.get(&vm()).uid;
    world.report_removal("h1", uid, fence.evicted[&uid]);
    world.step("h1", FailoverStep::Lift).unwrap();
    world.step("h1", FailoverStep::Lifted(fence.id)).unwrap();
    assert_eq!(failover_status(&world.state, "h1"), None);
    world.migrate("back", &vm(), json!({})).unwrap();
}

#[test]
fn priorities_decide_who_gets_the_remaining_capacity() {
    let mut world = World::for_failover(2);
    for (name, priority) in [("a", "low"), ("b", "off"), ("z", "high")] {
        let urn = world.run_in_ceph(name, "h1");
        world.set_priority(&urn, priority).unwrap();
    }
    refused(world.set_priority(&vm(), "yes"), RefusalClass::Invalid, "must be high, normal, low or off");
    world.run_in_ceph("x", "h2");
    assert_eq!(failover_capacity(&world.state).uncovered_hosts, ["h2"], "h1 is full");
    world.run_in_ceph("y", "h2");
    assert_eq!(
        (failover_capacity(&world.state).instances, failover_capacity(&world.state).uncovered_hosts.len()),
        (5, 2)
    );
    world.blocklist("h1");
    world.evacuate("h1");
    assert_eq!(["z", "vm", "a", "b"].map(|name| world.host_of(&instance(name))), ["h2", "h2", "h1", "h1"]);
    let left: Vec<_> =
        world.failover("h1").remaining.into_iter().map(|item| (item.automatic, item.blocked)).collect();
    assert_eq!(
        left,
        [true, false]
            .map(|automatic| (automatic, Some("no host can take it (h2: has insufficient memory)".into())))
    );
}

#[test]
fn blocklist_does_not_cover_a_local_volume() {
    let mut world = World::for_failover(2);
    world.created(&volume("local"), volume_spec(1));
    world
        .updated(&vm(), instance_with("vm", json!({"dataVolumes": [{"deviceRef": "block-storages/local"}]})));
    world.set_priority(&vm(), "high").unwrap();
    assert_eq!(world.hold("h1", &[]), Some(FenceHold::NothingToRestart));
    world.blocklist("h1");
    world.evacuate("h1");
    assert_eq!(world.host_of(&vm()), "h1");
}

#[test]
fn many_silent_hosts_fence_nothing() {
    let many = Some(FenceHold::ManyHostsSilent);
    for (hosts, others, expected) in [
        (2, &[][..], None),
        (3, &["h2"], many),
        (5, &["h2"], None),
        (9, &["h2", "h3"], many),
        (30, &["h2", "h3"], None),
    ] {
        let mut world = World::for_failover(hosts);
        assert_eq!(world.hold("h1", others), expected, "{hosts} hosts");
        others.iter().chain(&["h1"]).for_each(|host| world.disconnect(host));
        world.clock += 3_600_000;
        assert_eq!(world.hold("h1", &[]), expected, "an hour later, {hosts} hosts");
    }
    let mut world = World::for_failover(3);
    world.disconnect("h2");
    world.clock += 3_600_000;
    assert_eq!(world.hold("h1", &[]), None, "an earlier failure is another outage");
}

#[test]
fn shared_address_is_never_blocklisted() {
    let mut world = World::for_failover(2);
    world.join("h2", "a", ceph_host("h1"));
    assert_eq!(world.hold("h1", &[]), Some(FenceHold::NoOwnAddress));
    assert_eq!(failover_capacity(&world.state).unfenceable_hosts, ["h1"]);
}

#[test]
fn restored_cluster_trusts_no_fence() {
    let mut world = World::for_failover(2);
    world.blocklist("h1");
    world.restore(&world.state.clone());
    assert_eq!(
        (world.state.fence_of("h1"), world.hold("h1", &[])),
        (None, Some(FenceHold::UnseenSinceRestore))
    );
}
