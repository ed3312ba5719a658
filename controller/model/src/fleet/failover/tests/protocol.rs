//! Runs the failover protocol with hosts that crash, freeze and lose the controllers, and with a leader that suspects any host at
//! any time. Proposals and Ceph commands are delayed, reordered and repeated, as across leader changes; the clock jumps.

use super::*;
use crate::core::planted::plant;
use crate::desired::DesiredObject;

const HOSTS: [&str; 3] = ["h1", "h2", "h3"];
const STEPS: usize = 400;
const SEEDS: u64 = 12;

#[derive(Default)]
struct SimulatedHost {
    is_off: bool,
    has_session: bool,
    is_blocklisted: bool,
    /// The guests that its ledger tells it to run; emptied by a boot, after which it must ask.
    may_run: BTreeSet<Uuid>,
    running: BTreeSet<Uuid>,
    evicted: BTreeMap<Uuid, u64>,
    lifted: BTreeSet<u64>,
}

enum Message {
    Proposal(FailoverStep),
    Blocklist(FailoverStep),
    Unblock(u64),
}

struct Simulation {
    world: World,
    hosts: [SimulatedHost; 3],
    in_flight: Vec<(usize, Message)>,
    random: u64,
    evacuations: usize,
}

impl Simulation {
    fn below(&mut self, limit: usize) -> usize {
        self.random =
            self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) as usize % limit
    }

    fn step(&mut self) {
        let position = self.below(HOSTS.len());
        let (name, choice) = (HOSTS[position], self.below(40));
        let host = &mut self.hosts[position];
        match choice {
            0 => {
                *host = SimulatedHost {
                    is_off: true,
                    is_blocklisted: host.is_blocklisted,
                    lifted: host.lifted.clone(),
                    ..SimulatedHost::default()
                }
            }
            1..=3 => {
                host.has_session = false;
                self.in_flight.push((position, Message::Proposal(self.world.fence_step(name))));
            }
            4 if host.is_off => {
                self.world.disconnect(name);
                self.world.host_action(name, HostAction::Fence).unwrap();
            }
            4 => self.world.clock += 3_600_000,
            5..=7 => {
                (host.is_off, host.has_session) = (false, true);
                self.world.come_back(name);
                self.synchronise(position);
            }
            8..=10 => self.synchronise(position),
            11..=13 => host.running.extend(&host.may_run),
            14 | 15 => {
                if let Some((uid, epoch)) = host.evicted.pop_first().filter(|_| host.has_session) {
                    host.running.remove(&uid);
                    self.world.report_removal(name, uid, epoch);
                }
            }
            16..=27 => self.lead(position),
            _ => self.deliver(),
        }
    }

    fn synchronise(&mut self, position: usize) {
        let (host, state) = (&mut self.hosts[position], &self.world.state);
        if host.has_session {
            let desired = state.on_host(HOSTS[position]).filter_map(|object| state.desired(object));
            host.may_run = desired
                .filter_map(
                    |object| if let DesiredObject::Instance(guest) = object { Some(guest.uid) } else { None },
                )
                .collect();
            host.evicted =
                state.fence_of(HOSTS[position]).map(|fence| fence.evicted.clone()).unwrap_or_default();
        }
    }

    /// Sends every message that some leader could send now, leaving all checks to `apply`.
    fn lead(&mut self, position: usize) {
        let (name, state) = (HOSTS[position], &self.world.state);
        let Some(fence) = state.fence_of(name) else { return };
        let mut messages: Vec<_> = evacuation_order(state, name)
            .iter()
            .filter_map(|urn| state.evacuation_step(urn))
            .map(Message::Proposal)
            .collect();
        messages.extend(state.may_lift_fence(name).then_some(Message::Proposal(FailoverStep::Lift)));
        if fence.lifting {
            messages.push(Message::Unblock(fence.id));
        } else if fence.blocklists.values().any(|entry| !entry.confirmed) {
            messages.extend(self.world.blocklisted_step(name).map(Message::Blocklist));
        }
        self.in_flight.extend(messages.into_iter().map(|message| (position, message)));
    }

    fn deliver(&mut self) {
        if self.in_flight.is_empty() {
            return;
        }
        let index = self.below(self.in_flight.len());
        let (position, message) = self.in_flight.swap_remove(index);
        let host = &mut self.hosts[position];
        let reply = match message {
            Message::Proposal(step) => {
                let is_evacuation = matches!(step, FailoverStep::Evacuate { .. });
                self.evacuations +=
                    usize::from(self.world.step(HOSTS[position], step).is_ok() && is_evacuation);
                return;
            }
            Message::Blocklist(confirmation) => {
                host.is_blocklisted = true;
                confirmation
            }
            Message::Unblock(_) if host.is_off => return,
            Message::Unblock(fence) => {
                host.is_blocklisted &= !host.lifted.insert(fence);
                FailoverStep::Lifted(fence)
            }
        };
        self.in_flight.push((position, Message::Proposal(reply)));
    }

    /// Returns whether a host could write to the volume of an instance that is placed on another.
    fn has_stale_writer(&self) -> bool {
        HOSTS.iter().zip(&self.hosts).filter(|(_, host)| !host.is_blocklisted).any(|(name, host)| {
            host.running
                .union(&host.may_run)
                .any(|uid| *self.world.state.by_uid(*uid).unwrap().placement().unwrap().host != **name)
        })
    }
}

/// Returns the number of evacuations, or `None` if a stale guest could write.
fn run(seed: u64) -> Option<usize> {
    let mut world = World::for_failover(3);
    world.run_in_ceph("a", "h1");
    world.run_in_ceph("b", "h2");
    let mut simulation =
        Simulation { world, hosts: Default::default(), in_flight: Vec::new(), random: seed, evacuations: 0 };
    for _ in 0..STEPS {
        simulation.step();
        if simulation.has_stale_writer() {
            return None;
        }
    }
    Some(simulation.evacuations)
}

#[test]
fn no_volume_ever_has_two_writers() {
    let evacuations: usize =
        (0..SEEDS).map(|seed| run(seed).unwrap_or_else(|| panic!("seed {seed} has two writers"))).sum();
    assert!(evacuations > 20, "only {evacuations} evacuations");
}

#[test]
fn planted_bugs_lead_to_two_writers() {
    for (bug, seed) in [("restart-before-the-proof", 1), ("lifted-under-a-stale-guest", 48)] {
        plant(Some(bug));
        let outcome = run(seed);
        plant(None);
        assert_eq!(outcome, None, "seed {seed} no longer finds {bug}");
    }
}

/// The random runs rarely reach these two orders of events.
#[test]
fn blocklist_entry_that_may_have_been_removed_proves_nothing() {
    let mut world = World::for_failover(2);
    world.blocklist("h1");
    let (delayed, id) = (world.blocklisted_step("h1").unwrap(), world.state.fence_of("h1").unwrap().id);
    world.come_back("h1");
    world.step("h1", FailoverStep::Lift).unwrap();
    world.disconnect("h1");
    assert_eq!(world.state.evacuation_step(&vm()), None, "the host may have left the blocklist");
    world.step("h1", FailoverStep::Lifted(id)).unwrap();
    world.step("h1", world.fence_step("h1")).unwrap();
    world.step("h1", delayed).unwrap();
    assert_eq!(world.state.evacuation_step(&vm()), None, "the entry belongs to the earlier fence");
}
