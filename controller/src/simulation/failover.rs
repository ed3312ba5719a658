//! Runs with failovers: three hosts with guests in Ceph fail and return, while the controllers are partitioned, paused and replaced
//! as leader, and their clocks jump. No volume may ever have two writers (`InvariantChecker::check_hosts`).
//!
//! These runs have no client load, because one failover takes most of an ordinary run's time.

mod agents;
mod liveness;
pub(super) mod sessions;

use std::net::IpAddr;

use rempart_api::action::InstanceAction;
use rempart_api::fleet::{CephHealth, DiskUsage, HostPool};
use rempart_api::storage::POOL;
use rempart_api::{Kind, StringMap, Urn};
use rempart_model::{Command, InstanceCommand, PutCommand, Spec};
use serde_json::json;
use uuid::Uuid;

use self::agents::FencingAgent;
use super::clients::Client;
use super::faults::FaultInjector;
use super::network::FIRST_CLIENT_ADDRESS;
use super::world::{SETUP_MS, World};

pub(super) const HOSTS: u64 = 3;
/// Number of host outages in a run, one after the other.
const OUTAGES: usize = 2;
/// Duration of an outage that causes no failover. The leader needs 16 s, and starts again when it changes.
const MAX_OUTAGE_MS: u64 = 35_000;

/// The way in which a host fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outage {
    PowerCut,
    /// A pause of the host; its guests resume afterwards.
    Frozen,
    /// A partition from everything but Ceph; the guests keep writing.
    Isolated,
    /// A fault during which the host still responds to probes.
    ControllersUnreachable,
}

const ALL_OUTAGES: [Outage; 6] = [
    Outage::PowerCut,
    Outage::Frozen,
    Outage::Frozen,
    Outage::Isolated,
    Outage::Isolated,
    Outage::ControllersUnreachable,
];

fn ceph_address(host: &str) -> IpAddr {
    [192, 0, 2, host[1..].parse().unwrap()].into()
}

/// Returns the Ceph pool as host `hN` reports it.
pub(super) fn ceph_pool(host: &str, is_lost: bool) -> HostPool {
    HostPool {
        name: "ceph".into(),
        id: (!is_lost).then_some(Uuid::from_u128(2)),
        trouble: if is_lost { "timed out" } else { "" }.to_owned(),
        disk: DiskUsage { size_mib: 1 << 20, free_mib: 1 << 20, ..DiskUsage::default() },
        ceph: Some(CephHealth::default()),
        client_addresses: vec![ceph_address(host)],
    }
}

fn ceph_sku() -> Command {
    let spec = json!({"iops": 1, "minVolumeSize": 1, "type": "remote-durable"});
    Command::Put(Box::new(PutCommand {
        urn: Urn::in_tenant(Kind::StorageSku, "t1", "ceph"),
        spec: Spec::parse(Kind::StorageSku, &spec).unwrap(),
        if_unmodified_since: None,
        labels: StringMap::new(),
        annotations: StringMap::new(),
        extensions: [(POOL.to_owned(), "ceph".to_owned())].into_iter().collect(),
        uid: Uuid::from_u128(3),
        host: None,
    }))
}

/// The agents of a run with failovers; empty in other runs.
#[derive(Default)]
pub(super) struct FencingAgents {
    agents: Vec<FencingAgent>,
    has_faults: bool,
}

impl World {
    pub(super) fn run_failovers(&mut self, seed: u64) {
        let agent = |number| FencingAgent::new(FIRST_CLIENT_ADDRESS + 60 + number, seed);
        self.fencing.agents = (0..HOSTS).map(agent).collect();
        if !self.start_guests_in_ceph(seed) {
            return self.ledger.violated(|| "the guests in Ceph did not start".to_owned());
        }
        self.fencing.has_faults = true;
        let mut injector = FaultInjector::for_failovers();
        for _ in 0..OUTAGES {
            self.fail_a_host(&mut injector);
        }
        self.fencing.has_faults = false;
        injector.heal_all(self);
        self.log_event("healed");
        self.check_dead_host_is_fenced();
        self.converge();
    }

    fn start_guests_in_ceph(&mut self, seed: u64) -> bool {
        self.commands.push(ceph_sku());
        let is_done = |world: &World| world.commands.is_empty();
        if !self.run_until(SETUP_MS, is_done) {
            return false;
        }
        for host in &mut self.hosts {
            host.enable_migrations();
            host.has_ceph = true;
        }
        let instances = ["a", "b"].map(|name| Urn::in_workspace(Kind::Instance, "t1", "w1", name));
        let script = instances.iter().flat_map(|urn| {
            let volume = urn.sibling(Kind::BlockStorage, urn.name());
            let spec = json!({"skuRef": "seca.d2xs", "zone": "a", "bootVolume": {"deviceRef": urn.name()}});
            [(volume, json!({"sizeGB": 1, "skuRef": "ceph"}), false), (urn.clone(), spec, false)]
        });
        self.clients.push(Client::new(FIRST_CLIENT_ADDRESS + 40, seed, script.collect()));
        if !self.run_until(SETUP_MS, World::is_set_up) {
            return false;
        }
        self.commands.extend(instances.map(|urn| {
            let start = InstanceCommand { urn, if_unmodified_since: None, action: InstanceAction::Start };
            Command::Instance(Box::new(start))
        }));
        self.run_until(SETUP_MS, |world| {
            let guests = world.hosts.iter().flat_map(|host| host.guests.values());
            is_done(world) && guests.filter(|guest| guest.running).count() == 2
        })
    }

    /// Fails a host that has guests. It returns at a random time after its fence has begun, possibly before that is complete.
    fn fail_a_host(&mut self, injector: &mut FaultInjector) {
        let has_guests = |index: &usize| !self.hosts[*index].guests.is_empty();
        let candidates: Vec<usize> = (0..self.hosts.len()).filter(has_guests).collect();
        let index = self.rng.pick(&candidates).copied().unwrap_or_default();
        let (name, outage) = (self.hosts[index].name.clone(), self.rng.pick(&ALL_OUTAGES).copied());
        self.log_event(&format!("{name}: {outage:?}"));
        self.hosts[index].outage = outage;
        if outage == Some(Outage::PowerCut) {
            self.hosts[index].reboot(&self.ledger);
        }
        let limit_ms = if outage == Some(Outage::ControllersUnreachable) { 20_000 } else { MAX_OUTAGE_MS };
        self.run_with_faults(injector, limit_ms, 1, |world| world.invariants.newest.has_failed(&name));
        if self.invariants.newest.has_failed(&name) {
            let duration_ms = self.rng.between(500, 10_000);
            self.run_with_faults(injector, duration_ms, 5, |_| false);
        }
        if self.invariants.newest.fence_of(&name).is_some_and(|fence| !fence.evicted.is_empty()) {
            self.ledger.count("failed over");
        }
        self.log_event(&format!("{name} returns"));
        self.hosts[index].outage = None;
        let duration_ms = self.rng.between(1_000, 8_000);
        self.run_with_faults(injector, duration_ms, 1, |_| false);
    }

    /// Runs with a fault of the controllers in `permille` of the steps.
    fn run_with_faults(
        &mut self,
        injector: &mut FaultInjector,
        limit_ms: u64,
        permille: u64,
        is_done: impl Fn(&World) -> bool,
    ) {
        let end_ms = self.now_ms() + limit_ms;
        while self.now_ms() < end_ms && self.ledger.violation().is_none() && !is_done(self) {
            match self.rng.permille(permille) {
                true => injector.inject_if_due(self),
                false => injector.end_expired(self),
            }
            self.step();
        }
    }

    pub(super) fn step_fencing(&mut self, now_ms: u64, members: &[u64]) {
        for (index, agent) in self.fencing.agents.iter_mut().enumerate() {
            agent.exchange(now_ms, &self.hosts[index], members, &self.network);
            agent.work(now_ms, &mut self.hosts, index, self.fencing.has_faults, &self.ledger);
        }
    }

    /// Describes a host that is not back in service.
    pub(super) fn unlifted_fence(&self) -> Option<String> {
        let is_fenced = |name| self.invariants.newest.fence_of(name).is_some();
        let host = self.hosts.iter().find(|host| host.is_blocklisted || is_fenced(&host.name))?;
        Some(format!("{} stays fenced or blocklisted", host.name))
    }
}
