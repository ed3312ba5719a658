//! The simulated world, which steps all participants and injects faults.
//!
//! ```text
//!   bootstrap, set up ──> seeded faults, under load ──> heal: all controllers are back ──> the desired state is reached
//!        └────────────────── after every step of 10 ms: the invariants ──────────────────┘
//! ```

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use rempart_api::{Kind, Timestamp, Urn};
use rempart_model::{Command, ReplicaCommand, ReplicaIntent};
use rempart_mutual_tls::Lane;
use serde_json::json;
use tonic::body::Body;

use crate::raft::simulated::{self, Environment, Pause, PendingResponse, RandomPurpose};
use crate::store::simulated::MemoryDatabase;

use super::Scenario;
use super::clients::{Client, ClientRequest};
use super::controller::{Controller, SharedSetup};
use super::disk::Disks;
use super::failover::{self, FencingAgents};
use super::faults::FaultInjector;
use super::hosts::Host;
use super::invariants::{InvariantChecker, check_history};
use super::ledger::Ledger;
use super::network::{Content, FIRST_CLIENT_ADDRESS, Network, Packet};
use super::rng::{Rng, hash};
use super::setup::script;
use super::workflows;
use super::{metering, migrations};

/// Duration of one step.
pub(super) const STEP_MS: u64 = 10;
/// Time allowed for bootstrap and setup.
pub(super) const SETUP_MS: u64 = 40_000;
/// Duration of the fault phase.
const FAULTS_MS: u64 = 20_000;
/// Time for which clients keep sending requests after the fault phase.
const AFTER_MS: u64 = 4_000;
/// Time then allowed for convergence to the desired state.
const END_MS: u64 = 90_000;
const CLIENTS: u64 = 3;
const HOSTS: u64 = 2;

/// The way in which a replica crashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CrashKind {
    /// Only the process dies: its kernel closes its connections and refuses new ones.
    Process,
    /// The whole server dies, so peers get no notification.
    Server,
}

/// The controllers' simulated environment.
pub(super) struct SimEnvironment {
    network: Network,
    pub(super) now_ms: Cell<u64>,
    /// Id of the controller that is currently running.
    current_replica: Cell<u64>,
    rngs: RefCell<BTreeMap<(u64, u64), Rng>>,
    seed: u64,
    /// Wall-clock skew per controller.
    pub(super) skew_ms: RefCell<BTreeMap<u64, i64>>,
    /// Maximum fsync latency per controller with a slow disk.
    pub(super) slow_ms: RefCell<BTreeMap<u64, u64>>,
    /// Whether connections to databases break.
    pub(super) breaks: Cell<bool>,
}

impl SimEnvironment {
    /// Calls `draw` with the current controller's random stream for one purpose.
    fn with_rng<T>(&self, purpose: impl Hash, draw: impl FnOnce(&mut Rng) -> T) -> T {
        let (turn, purpose) = (self.current_replica.get(), hash(purpose));
        let mut all = self.rngs.borrow_mut();
        draw(all.entry((turn, purpose)).or_insert_with(|| Rng::of(self.seed, (turn, purpose))))
    }
}

impl Environment for SimEnvironment {
    fn duration(&self, operation: Pause) -> Duration {
        let slow_ms = self.slow_ms.borrow().get(&self.current_replica.get()).copied().unwrap_or(6);
        Duration::from_millis(self.with_rng(operation, |rng| match operation {
            Pause::Fsync => rng.between(0, slow_ms),
            Pause::Apply | Pause::Disk => rng.between(0, 2),
            Pause::Postgres => rng.between(1, 30),
        }))
    }

    fn now(&self) -> Timestamp {
        let skew = self.skew_ms.borrow().get(&self.current_replica.get()).copied().unwrap_or_default();
        let since = i64::try_from(self.now_ms.get()).unwrap_or_default();
        Timestamp::from_unix_ms(1_800_000_000_000 + since + skew)
    }

    fn draw(&self, purpose: RandomPurpose) -> u64 {
        self.with_rng(purpose, Rng::draw)
    }

    fn breaks(&self) -> bool {
        self.breaks.get() && self.with_rng("breaks", |rng| rng.permille(20))
    }

    fn count_event(&self, event: &'static str) {
        self.network.count_event(event);
    }

    fn call(&self, to: u64, lane: Lane, path: String, body: Body) -> PendingResponse {
        self.network.call(self.current_replica.get(), to, lane, path, body)
    }
}

/// All participants and state of one run.
pub(super) struct World {
    pub(super) ledger: Ledger,
    pub(super) network: Network,
    pub(super) environment: Rc<SimEnvironment>,
    pub(super) disks: Disks,
    pub(super) rng: Rng,
    pub(super) controllers: BTreeMap<u64, Controller>,
    pub(super) databases: BTreeMap<u64, MemoryDatabase>,
    /// Controllers that are down, with their restart times.
    pub(super) down: BTreeMap<u64, u64>,
    /// Controllers that are paused, with their resume times.
    pub(super) paused: BTreeMap<u64, u64>,
    /// Controllers that were removed, or are being removed.
    pub(super) left: BTreeSet<u64>,
    pub(super) hosts: Vec<Host>,
    pub(super) clients: Vec<Client>,
    pub(super) fencing: FencingAgents,
    pub(super) invariants: InvariantChecker,
    setup: SharedSetup,
    under_load: bool,
    /// Controllers whose disk was full, and which may therefore stop by themselves.
    pub(super) excused: BTreeSet<u64>,
    /// Pending operator commands.
    pub(super) commands: Vec<Command>,
    command_call: u64,
}

impl Drop for World {
    fn drop(&mut self) {
        // Drop the controllers before their environment.
        self.controllers.clear();
        simulated::set_environment(None);
    }
}

impl World {
    pub(super) fn new(scenario: Scenario, seed: u64, ledger: &Ledger) -> io::Result<World> {
        let network = Network::new(seed, ledger.clone());
        let ground = Rc::new(SimEnvironment {
            network: network.clone(),
            now_ms: Cell::new(0),
            current_replica: Cell::new(0),
            rngs: RefCell::default(),
            seed,
            skew_ms: RefCell::default(),
            slow_ms: RefCell::default(),
            breaks: Cell::new(false),
        });
        simulated::set_environment(Some(ground.clone()));
        let members: BTreeMap<u64, String> = (1..=3).map(|id| (id, address(id))).collect();
        let common = SharedSetup { scenario, ledger: ledger.clone(), network: network.clone(), members };
        let mut scripts: Vec<_> = (0..CLIENTS).map(|_| Vec::new()).collect();
        scripts[0] = script();
        let host_count = if scenario == Scenario::Failovers { failover::HOSTS } else { HOSTS };
        for number in 1..=host_count {
            let overcommit = json!({"vcpuPercent": 150, "memoryPercent": 100, "diskPercent": 100});
            let host = Urn::global(Kind::Host, format!("h{number}").as_str());
            scripts[0].push((host, json!({"zone": "a", "overcommit": overcommit}), true));
        }
        let clients =
            scripts.into_iter().zip(FIRST_CLIENT_ADDRESS..).map(|(script, at)| Client::new(at, seed, script));
        let clients = clients.chain([Client::reader(FIRST_CLIENT_ADDRESS + CLIENTS, seed)]).collect();
        let hosts = (1..=host_count)
            .map(|at| Host::new(FIRST_CLIENT_ADDRESS + 50 + at, seed, format!("h{at}")))
            .collect();
        Ok(World {
            ledger: ledger.clone(),
            network,
            environment: ground,
            disks: Disks::new(ledger.clone())?,
            rng: Rng::of(seed, "world"),
            controllers: BTreeMap::new(),
            databases: BTreeMap::new(),
            down: (1..=3).map(|id| (id, 0)).collect(),
            paused: BTreeMap::new(),
            left: BTreeSet::new(),
            hosts,
            clients,
            fencing: FencingAgents::default(),
            invariants: InvariantChecker::default(),
            setup: common,
            under_load: false,
            excused: BTreeSet::new(),
            commands: Vec::new(),
            command_call: 0,
        })
    }

    /// Runs the simulation from bootstrap to convergence. Ends early at the first violation.
    pub(super) fn run(&mut self) {
        if !self.run_until(SETUP_MS, World::is_set_up) {
            return self.ledger.violated(|| "no client completed its setup".to_owned());
        }
        if self.setup.scenario == Scenario::Failovers {
            return self.run_failovers(self.environment.seed);
        }
        if workflows::are_in_run(self.environment.seed) {
            self.clients.iter_mut().for_each(|client| client.sends_workflows = true);
            self.hosts.iter_mut().for_each(Host::enable_migrations);
            self.clients.push(Client::operator(FIRST_CLIENT_ADDRESS + CLIENTS + 1, self.environment.seed));
            if !self.run_until(SETUP_MS, World::is_set_up) {
                return self.ledger.violated(|| "the operator did not complete its setup".to_owned());
            }
        }
        self.log_event("set up");
        self.under_load = true;
        let mut injector = FaultInjector::new(&mut self.rng);
        let end_ms = self.now_ms() + FAULTS_MS;
        while self.now_ms() < end_ms && self.ledger.violation().is_none() {
            injector.inject_if_due(self);
            self.step();
        }
        injector.heal_all(self);
        self.log_event("healed");
        self.run_until(AFTER_MS, |_| false);
        self.under_load = false;
        self.converge();
    }

    pub(super) fn is_set_up(&self) -> bool {
        self.clients.iter().all(Client::is_set_up)
    }

    /// Runs without faults until the desired state is reached, and makes the final checks.
    pub(super) fn converge(&mut self) {
        let settled = self.run_until(END_MS, |world| world.unconverged().is_none());
        if !settled {
            let why = self.unconverged().unwrap_or_default();
            self.ledger.violated(|| format!("{END_MS} ms after the faults: {why}"));
        }
        self.invariants.newest.check();
        check_history(&self.databases, &self.ledger);
        metering::check(&self.databases, &self.ledger);
        self.log_event("at rest");
    }

    pub(super) fn run_until(&mut self, within_ms: u64, reached: impl Fn(&World) -> bool) -> bool {
        let end_ms = self.now_ms() + within_ms;
        while self.now_ms() < end_ms {
            if self.ledger.violation().is_some() || reached(&*self) {
                return true;
            }
            self.step();
        }
        false
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.environment.now_ms.get()
    }

    pub(super) fn log_event(&self, message: &str) {
        self.ledger.log_event(self.now_ms(), || message.to_owned());
    }

    /// Returns the expected final members.
    fn members(&self) -> Vec<u64> {
        self.databases.keys().copied().filter(|id| !self.left.contains(id)).collect()
    }

    pub(super) fn step(&mut self) {
        let now_ms = self.now_ms() + STEP_MS;
        self.environment.now_ms.set(now_ms);
        self.network.set_now(now_ms);
        self.start_due_controllers();
        self.paused.retain(|id, until_ms| match *until_ms > now_ms {
            true => true,
            false => {
                if let Some(controller) = self.controllers.get_mut(id) {
                    self.environment.current_replica.set(*id);
                    controller
                        .wake_after(self.environment.now_ms.get().saturating_sub(controller.asleep_since_ms));
                }
                false
            }
        });
        for (id, controller) in &mut self.controllers {
            if self.paused.contains_key(id) {
                continue;
            }
            self.environment.current_replica.set(*id);
            controller.step(STEP_MS, self.network.arrived(*id));
        }
        // Include controllers that are being removed: one may still be the leader.
        let members: Vec<u64> = self.databases.keys().copied().collect();
        for client in &mut self.clients {
            client.step(now_ms, &members, &self.network, &self.ledger, self.under_load);
        }
        for host in &mut self.hosts {
            host.step(now_ms, &members, &self.network, &self.ledger);
        }
        migrations::step(&mut self.hosts, &mut self.rng, self.under_load, &self.ledger);
        self.step_fencing(now_ms, &members);
        self.operate(now_ms, &members);
        self.check_invariants();
    }

    fn check_invariants(&mut self) {
        for (id, controller) in &mut self.controllers {
            self.environment.current_replica.set(*id);
            if let Some(memory) = self.databases.get(id) {
                self.invariants.check_replica(controller, memory, &self.ledger);
            }
        }
        self.invariants.check_hosts(&self.hosts, &self.ledger);
        let ended: Vec<u64> =
            self.controllers.values().filter(|one| one.has_stopped()).map(|one| one.id).collect();
        for id in ended {
            self.log_event(&format!("{id} has stopped"));
            self.crash(id, 500, CrashKind::Process);
        }
        let failed: Vec<_> = self
            .controllers
            .values()
            .filter(|one| !one.is_stopping())
            .filter_map(|one| Some((one.id, one.failure()?)))
            .collect();
        for (id, why) in failed {
            let excused = self.excused.contains(&id) || self.left.contains(&id);
            self.ledger.check(excused, || format!("replica {id} stopped by itself: {why}"));
            self.log_event(&format!("{id} failed"));
            self.crash(id, 1_000, CrashKind::Process);
        }
    }

    fn start_due_controllers(&mut self) {
        let now_ms = self.now_ms();
        let due: Vec<u64> = self.down.iter().filter(|(_, at)| **at <= now_ms).map(|(id, _)| *id).collect();
        for id in due {
            self.environment.current_replica.set(id);
            let memory = self.databases.entry(id).or_default().clone();
            match Controller::start(id, self.disks.log_dir(id), &memory, &self.setup) {
                Ok(mut controller) => {
                    controller.drift = i64::try_from(self.rng.below(21)).unwrap_or_default() - 10;
                    self.log_event(&format!("{id} runs"));
                    self.invariants.check_restart(&controller, &self.ledger);
                    self.network.add_process(id);
                    self.network.refuse(id, false);
                    self.controllers.insert(id, controller);
                    self.down.remove(&id);
                    if !self.disks.is_full(id) {
                        self.excused.remove(&id);
                    }
                }
                Err(why) => {
                    let excused = self.excused.contains(&id);
                    self.ledger.check(excused, || format!("replica {id} does not start: {why}"));
                    self.down.insert(id, now_ms + 1_000);
                }
            }
        }
    }

    /// Crashes a replica instantly, and schedules its restart.
    pub(super) fn crash(&mut self, id: u64, back_after_ms: u64, death: CrashKind) {
        self.environment.current_replica.set(id);
        if self.controllers.remove(&id).is_none() {
            return;
        }
        if death == CrashKind::Process {
            self.network.refuse(id, true);
            self.network.hang_up(id);
        }
        self.network.remove_process(id);
        self.paused.remove(&id);
        if let Err(error) = self.disks.crash(id, &mut self.rng) {
            self.ledger.violated(|| format!("the simulated disk of {id}: {error}"));
        }
        if !self.left.contains(&id) {
            self.down.insert(id, self.now_ms() + back_after_ms);
        }
    }

    /// Installs another controller, and queues the operator command that adds it.
    pub(super) fn join(&mut self, id: u64) {
        self.down.insert(id, self.now_ms());
        self.databases.insert(id, MemoryDatabase::default());
        let intent = ReplicaIntent::Join { address: address(id) };
        self.commands.push(Command::Replica(ReplicaCommand { replica_id: id, intent }));
    }

    /// Queues the operator command that removes a controller.
    pub(super) fn leave(&mut self, id: u64) {
        self.left.insert(id);
        self.commands.push(Command::Replica(ReplicaCommand { replica_id: id, intent: ReplicaIntent::Leave }));
    }

    /// Resends each operator command until it is answered.
    fn operate(&mut self, now_ms: u64, members: &[u64]) {
        let address = FIRST_CLIENT_ADDRESS + 99;
        for packet in self.network.arrived(address) {
            let Content::Response { call, reply } = packet.content else { continue };
            let answered =
                matches!(reply, super::clients::Reply::Done(_) | super::clients::Reply::Refused(_));
            if call == self.command_call && answered && !self.commands.is_empty() {
                self.commands.remove(0);
                // Ignore a duplicate of this reply, which must not acknowledge the next command.
                self.command_call = u64::MAX;
            }
        }
        if now_ms.is_multiple_of(500)
            && let Some(order) = self.commands.first()
        {
            self.command_call = now_ms;
            let question = ClientRequest::Propose(Box::new(order.clone()));
            let to = self.rng.pick(members).copied().unwrap_or(1);
            let content = Content::Request { call: now_ms, request: question };
            self.network.send(Packet { from: address, to, content });
        }
    }

    /// Describes the first thing that has not converged, or returns `None` if everything has.
    fn unconverged(&self) -> Option<String> {
        if !self.commands.is_empty() || !self.clients.iter().all(Client::is_idle) {
            return Some("a client is waiting for a response".to_owned());
        }
        let newest = self.invariants.newest.applied_index();
        let acknowledged = self.ledger.data().acknowledged;
        if newest < acknowledged {
            return Some(format!("{acknowledged} was acknowledged, but no replica has more than {newest}"));
        }
        let members: BTreeSet<u64> = self.members().into_iter().collect();
        for id in &members {
            let Some(controller) = self.controllers.get(id) else { return Some(format!("{id} is down")) };
            let applied = controller.replica.state().applied_index();
            if applied != newest {
                return Some(format!("replica {id} has {applied} of {newest}"));
            }
            let mark =
                self.databases.get(id).and_then(|memory| Some(memory.tables().mark.as_ref()?.applied_index));
            if mark != Some(newest) {
                return Some(format!("the database of {id} has {mark:?} of {newest}"));
            }
            let voters = controller.node.status().members.voters;
            if voters.len() != 1 || voters[0] != members {
                return Some(format!("on {id} the voters are {voters:?}, to be {members:?}"));
            }
        }
        self.unlifted_fence()
            .or_else(|| self.invariants.unconverged(&self.hosts))
            .or_else(|| migrations::unconverged(&self.invariants.newest))
    }
}

fn address(id: u64) -> String {
    format!("c{id}:7080")
}
