//! Fault injection. Each seed selects a subset of the fault kinds, and their frequency.

use super::network::NetworkFaults;
use super::rng::Rng;
use super::world::{CrashKind, World};

/// Kinds of faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Crash,
    PowerCut,
    Stop,
    HandOver,
    Isolate,
    OneWay,
    DegradedNetwork,
    Pause,
    ClockJump,
    DatabaseDown,
    DiskFull,
    DiskSlow,
    HostReboot,
    GuestShutdown,
    Replace,
    Refuse,
}

const ALL: [Fault; 16] = [
    Fault::Crash,
    Fault::PowerCut,
    Fault::Stop,
    Fault::HandOver,
    Fault::Isolate,
    Fault::OneWay,
    Fault::DegradedNetwork,
    Fault::Pause,
    Fault::ClockJump,
    Fault::DatabaseDown,
    Fault::DiskFull,
    Fault::DiskSlow,
    Fault::HostReboot,
    Fault::GuestShutdown,
    Fault::Replace,
    Fault::Refuse,
];

/// A temporary fault, which expires by itself.
enum TemporaryFault {
    Partition(u64, u64),
    DatabaseDown(u64),
    DiskFull(u64),
    DiskSlow(u64),
    Refusing(u64),
    DegradedNetwork,
}

/// The fault injector of one run.
pub(super) struct FaultInjector {
    kinds: Vec<Fault>,
    every_ms: u64,
    next_ms: u64,
    active: Vec<(u64, TemporaryFault)>,
    replaced: bool,
}

impl FaultInjector {
    pub(super) fn new(rng: &mut Rng) -> FaultInjector {
        let kinds: Vec<Fault> = ALL.into_iter().filter(|_| rng.permille(600)).collect();
        let kinds = if kinds.is_empty() { ALL.to_vec() } else { kinds };
        let every_ms = *rng.pick(&[300, 700, 1_500, 3_000]).unwrap_or(&700);
        FaultInjector { kinds, every_ms, next_ms: 0, active: Vec::new(), replaced: false }
    }

    /// Creates an injector of the faults that disturb a leader during a failover. Its caller decides when one is due.
    pub(super) fn for_failovers() -> FaultInjector {
        use Fault::{ClockJump, Crash, DegradedNetwork, HandOver, Isolate, OneWay, Pause};
        let kinds = vec![Crash, HandOver, Isolate, OneWay, DegradedNetwork, Pause, ClockJump];
        FaultInjector { kinds, every_ms: 0, next_ms: 0, active: Vec::new(), replaced: false }
    }

    /// Ends the faults whose time is over.
    pub(super) fn end_expired(&mut self, world: &World) {
        let now_ms = world.now_ms();
        let all = std::mem::take(&mut self.active);
        let (over, passing): (Vec<_>, Vec<_>) = all.into_iter().partition(|(until, _)| *until <= now_ms);
        self.active = passing;
        end(over, world);
    }

    /// Ends the expired faults, and injects a new one if it is due.
    pub(super) fn inject_if_due(&mut self, world: &mut World) {
        self.end_expired(world);
        let now_ms = world.now_ms();
        if now_ms < self.next_ms {
            return;
        }
        self.next_ms = now_ms + world.rng.between(self.every_ms / 2, self.every_ms * 2);
        let Some(fault) = world.rng.pick(&self.kinds).copied() else { return };
        let running: Vec<u64> = world.controllers.keys().copied().collect();
        let Some(id) = world.rng.pick(&running).copied() else { return };
        let until_ms = now_ms + world.rng.between(200, 4_000);
        world.log_event(&format!("{fault:?} of {id}, until {until_ms}"));
        self.inject(world, fault, id, until_ms, &running);
    }

    fn inject(&mut self, world: &mut World, fault: Fault, id: u64, until_ms: u64, running: &[u64]) {
        let now_ms = world.now_ms();
        let others = || running.iter().copied().filter(|other| *other != id);
        match fault {
            Fault::Crash => {
                world.ledger.count("crash");
                let death = if world.rng.permille(700) { CrashKind::Process } else { CrashKind::Server };
                world.crash(id, until_ms - now_ms, death);
            }
            Fault::PowerCut => {
                world.ledger.count("power cut");
                for id in running {
                    let back_ms = world.rng.between(100, 1_500);
                    world.crash(*id, back_ms, CrashKind::Server);
                }
            }
            Fault::Stop => {
                if let Some(controller) = world.controllers.get_mut(&id).filter(|one| !one.is_stopping()) {
                    world.ledger.count("stop");
                    controller.begin_stop();
                }
            }
            Fault::HandOver => {
                for controller in world.controllers.values().filter(|one| one.node.is_leader()) {
                    world.ledger.count("hand-over");
                    controller.begin_leadership_transfer();
                }
            }
            Fault::Isolate => {
                world.ledger.count("partition");
                for other in others() {
                    for (from, to) in [(id, other), (other, id)] {
                        world.network.cut(from, to, true);
                        self.active.push((until_ms, TemporaryFault::Partition(from, to)));
                    }
                }
            }
            Fault::OneWay => {
                if let Some(other) = others().next() {
                    world.ledger.count("partition");
                    world.network.cut(id, other, true);
                    self.active.push((until_ms, TemporaryFault::Partition(id, other)));
                }
            }
            Fault::DegradedNetwork => {
                world.ledger.count("weather");
                let rng = &mut world.rng;
                let bad = rng.permille(250);
                let faults = NetworkFaults {
                    lost_permille: rng.below(if bad { 200 } else { 40 }),
                    doubled_permille: rng.below(100),
                    late_permille: rng.below(if bad { 400 } else { 100 }),
                    delay_ms: rng.between(5, if bad { 800 } else { 200 }),
                };
                self.active.push((until_ms, TemporaryFault::DegradedNetwork));
                world.network.set_faults(faults);
                world.environment.breaks.set(world.rng.permille(500));
            }
            Fault::Pause => {
                world.ledger.count("pause");
                if let Some(controller) = world.controllers.get_mut(&id) {
                    controller.asleep_since_ms = now_ms;
                    world.paused.insert(id, until_ms);
                }
            }
            Fault::ClockJump => {
                world.ledger.count("clock jump");
                let skew = i64::try_from(world.rng.below(200_000)).unwrap_or_default() - 100_000;
                world.environment.skew_ms.borrow_mut().insert(id, skew);
            }
            // One database at a time, so that the other replicas keep writing and a snapshot falls due during the outage.
            Fault::DatabaseDown if world.databases.values().all(|memory| !memory.tables().is_down) => {
                world.ledger.count("database away");
                if let Some(memory) = world.databases.get(&id) {
                    memory.tables().is_down = true;
                    self.active.push((until_ms + 9_000, TemporaryFault::DatabaseDown(id)));
                }
            }
            Fault::DatabaseDown => {}
            Fault::DiskFull => {
                world.excused.insert(id);
                world.disks.fill(id, true);
                self.active.push((until_ms, TemporaryFault::DiskFull(id)));
            }
            Fault::DiskSlow => {
                world.ledger.count("slow disk");
                world.environment.slow_ms.borrow_mut().insert(id, 200);
                self.active.push((until_ms, TemporaryFault::DiskSlow(id)));
            }
            Fault::HostReboot | Fault::GuestShutdown => {
                let host_index = usize::try_from(id).unwrap_or_default() % world.hosts.len();
                match fault {
                    Fault::HostReboot => world.hosts[host_index].reboot(&world.ledger),
                    _ => world.hosts[host_index].end_guest(&world.ledger),
                }
            }
            Fault::Replace if !self.replaced && id != 4 => {
                self.replaced = true;
                world.ledger.count("controller replaced");
                world.join(4);
                world.leave(id);
            }
            Fault::Replace => {}
            Fault::Refuse => {
                // The process is alive, but its connections are refused as if it had exited.
                world.ledger.count("refused in error");
                world.network.refuse(id, true);
                world.network.hang_up(id);
                self.active.push((until_ms, TemporaryFault::Refusing(id)));
            }
        }
    }

    /// Ends all faults, and brings back the controllers that are down or paused.
    pub(super) fn heal_all(&mut self, world: &mut World) {
        let all = std::mem::take(&mut self.active);
        end(all, world);
        world.network.heal();
        world.environment.breaks.set(false);
        world.environment.skew_ms.borrow_mut().clear();
        let now_ms = world.now_ms();
        for at in world.down.values_mut().chain(world.paused.values_mut()) {
            *at = (*at).min(now_ms);
        }
    }
}

fn end(over: Vec<(u64, TemporaryFault)>, world: &World) {
    for (_, passing) in over {
        match passing {
            TemporaryFault::Partition(from, to) => world.network.cut(from, to, false),
            TemporaryFault::DatabaseDown(id) => {
                if let Some(memory) = world.databases.get(&id) {
                    memory.tables().is_down = false;
                }
            }
            TemporaryFault::DiskFull(id) => world.disks.fill(id, false),
            TemporaryFault::DegradedNetwork => world.network.set_faults(NetworkFaults::default()),
            TemporaryFault::Refusing(id) if world.controllers.contains_key(&id) => {
                world.network.refuse(id, false)
            }
            TemporaryFault::Refusing(_) => {}
            TemporaryFault::DiskSlow(id) => _ = world.environment.slow_ms.borrow_mut().remove(&id),
        }
    }
}
