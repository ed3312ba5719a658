//! Failovers and recoveries: hosts that fail and return, Ceph's blocklist, and a leader whose messages are delayed and repeated.
//!
//! The leader here fences any silent host, and ignores the holds and the probe: safety must rest on the proofs alone.

mod operation;

use std::collections::BTreeMap;

use rempart_api::action::InstanceAction;
use rempart_api::failover::FAILOVER;
use rempart_api::fleet::{CephHealth, DiskUsage, HostPool};
use rempart_api::sku::DEFAULT;
use rempart_api::storage::POOL;
use rempart_api::{Kind, Timestamp, Urn};
use rempart_model::{
    Command, Detail, FailoverCommand, FailoverStep, FenceObstacle, HostAction, InstanceCommand, ObjectChange,
    ReportCommand, State, evacuation_order,
};
use serde_json::json;
use uuid::Uuid;

pub(crate) use operation::{FailoverOperation, failover_operation};

use crate::liveness::ROUNDS_WITH_MIGRATIONS;
use crate::operation::Operation;
use crate::spec::name_of_host;
use crate::workflow::existing;
use crate::world::World;

const HOSTS: u8 = 3;
const POOL_ID: Uuid = Uuid::from_u128(11 << 100);

/// Events that the scenarios with failovers must cover.
pub(crate) const EXERCISED: [&str; 18] = [
    "recovery undone",
    "powered off",
    "BMC checked",
    "fence begun",
    "blocklisted",
    "failed over",
    "recovered",
    "deleted without its host",
    "fence lifting",
    "fence lifted",
    "failover step refused",
    "failover step ignored",
    "confirmed off",
    "recovery requested",
    "priority set",
    "late report of an evicted instance",
    "volume restored by a recovery",
    "volume lost in a recovery",
];

/// Events that the restores with failovers must cover.
pub(crate) const EXERCISED_OF_RESTORES: [&str; 3] = ["resumed", "failed over", "restored with a fence"];

/// A message that may be delayed, as across a change of leader.
#[derive(Debug, Clone)]
pub(crate) enum FailoverMessage {
    Proposal(FailoverStep),
    /// A peer's command to Ceph, for the fence with this id.
    Blocklist(u64),
    /// The request to the host to leave the blocklist.
    Unblock(u64),
    /// The request to the BMC of a host that has been unreachable since this time.
    PowerOff(Timestamp),
    Report(ReportCommand),
}

/// Returns the Ceph pool as host `hN` reports it.
pub(crate) fn ceph_pool(host: &str) -> HostPool {
    HostPool {
        name: "ceph".into(),
        id: Some(POOL_ID),
        trouble: String::new(),
        disk: DiskUsage { size_mib: 1 << 20, free_mib: 1 << 20, ..DiskUsage::default() },
        ceph: Some(CephHealth::default()),
        client_addresses: vec![[192, 0, 2, host[1..].parse().unwrap()].into()],
    }
}

/// Returns the event to count for an accepted step.
pub(crate) fn event(step: &FailoverStep, changes: &[ObjectChange]) -> &'static str {
    match step {
        _ if changes.is_empty() => "failover step ignored",
        FailoverStep::Fence(_) => "fence begun",
        FailoverStep::Blocklisted { .. } => "blocklisted",
        FailoverStep::Evacuate { target: None, .. } => "deleted without its host",
        FailoverStep::Evacuate { recovery: true, .. } => "recovered",
        FailoverStep::Evacuate { .. } => "failed over",
        FailoverStep::PoweredOff(_) => "powered off",
        FailoverStep::BmcChecked { .. } => "BMC checked",
        FailoverStep::Obstructed(..) => "fence obstructed",
        FailoverStep::Lift => "fence lifting",
        FailoverStep::Lifted(_) => "fence lifted",
        FailoverStep::CephRevoked { .. } => "revoked in Ceph",
    }
}

fn is_reachable(state: &State, host: &str) -> bool {
    state.hosts().any(|(name, detail)| name == host && detail.reachable)
}

impl World {
    /// Like [`World::with_migrations`], with a Ceph pool as the default storage, and a running instance in it on two hosts. The
    /// volumes of `i0` are local, and its backup is verified. Two hosts have a BMC.
    pub(crate) fn with_failovers() -> World {
        let mut world = World::with_migrations();
        world.has_failovers = true;
        (0..HOSTS).for_each(|host| world.announce_host(&name_of_host(host), "a", 20, true, None));
        let sku = json!({"iops": 1, "minVolumeSize": 1, "type": "remote-durable"});
        let mut sku = world.put_command(Urn::in_tenant(Kind::StorageSku, "public", "ceph"), sku);
        sku.extensions.insert(POOL.to_owned(), "ceph".to_owned());
        sku.extensions.insert(DEFAULT.to_owned(), "true".to_owned());
        world.propose(Command::Put(Box::new(sku))).unwrap();
        for host in 1..HOSTS {
            let name = format!("i{}", host + 1);
            let urn = Urn::in_workspace(Kind::Instance, "t1", "w1", &name);
            let volume = json!({"sizeGB": 1, "skuRef": "ceph"});
            let mut volume = world.put_command(urn.sibling(Kind::BlockStorage, &name), volume);
            let spec = json!({"skuRef": "s0", "zone": "a", "bootVolume": {"deviceRef": name}});
            let mut instance = world.put_command(urn.clone(), spec);
            instance.host = Some(name_of_host(host));
            for put in [&mut volume, &mut instance] {
                put.extensions.clear();
                world.propose(Command::Put(Box::new(put.clone()))).unwrap();
            }
            let start = InstanceCommand { urn, if_unmodified_since: None, action: InstanceAction::Start };
            world.propose(Command::Instance(Box::new(start))).unwrap();
        }
        for host in ["h0", "h1"] {
            let put = world.edited(&Urn::global(Kind::Host, host), |spec| {
                spec["bmcUrl"] = json!(format!("https://{host}.invalid"));
                (spec["bmcUsername"], spec["bmcPassword"]) = (json!("admin"), json!("secret"));
            });
            world.propose(Command::Put(put)).unwrap();
        }
        (0..2 * HOSTS).for_each(|host| world.drive(host % HOSTS, |_| true));
        world
    }

    /// Returns whether a host exchanges messages with the leader. Without failovers, every host does.
    pub(crate) fn has_session(&self, host: &str) -> bool {
        !self.has_failovers
            || is_reachable(&self.log.state, host) && self.hosts.get(host).is_none_or(|host| !host.is_silent)
    }

    /// Begins a host's session, with its full desired state.
    pub(crate) fn connect(&mut self, name: &str) {
        let (state, host) = (&self.log.state, self.hosts.entry(name.to_owned()).or_default());
        (host.is_silent, host.is_off) = (false, false);
        if state.read_only().is_none() {
            host.receive(state, name, |_| true);
            host.check_nothing_is_stranded(state, name);
        }
    }

    pub(crate) fn perform_failover(&mut self, operation: &FailoverOperation) {
        use FailoverOperation as F;
        match *operation {
            F::Fail { host, is_off: true } => self.host(host).power_off(),
            F::Fail { host, .. } => self.host(host).is_silent = true,
            F::Return { host } => self.announce_host(&name_of_host(host), "a", 20, true, None),
            F::Lead { host, is_deferred: true } => {
                self.delayed.extend(self.due_messages(host).into_iter().map(|message| (host, message)));
            }
            F::Lead { host, .. } => self.lead_failover(host),
            F::Deliver { .. } if self.delayed.is_empty() => {}
            F::Deliver { pick, is_doubled } => {
                let (host, message) = self.delayed.remove(usize::from(pick) % self.delayed.len());
                self.delayed.extend(is_doubled.then(|| (host, message.clone())));
                let reply = self.deliver(host, message);
                self.delayed.extend(reply.map(|step| (host, FailoverMessage::Proposal(step))));
            }
            F::Stale { host, pick, choice } => self.propose_stale_step(host, pick, choice),
            F::DeferReport { host } => {
                let objects = self.host(host).report(|_| true);
                let report = ReportCommand { host: name_of_host(host), objects };
                self.delayed.push((host, FailoverMessage::Report(report)));
            }
            F::Confirm { host, recovers } if self.host(host).is_off => self.confirm_off(host, recovers),
            F::Confirm { .. } => {}
            F::Undo { host, dies_first } => self.undo_recovery(host, dies_first),
            F::PowerOff { host } => self.request_power_off(host),
            F::CheckBmc { host, is_stale } => self.check_bmc(host, is_stale),
            F::Recover { host } => self.host_action(&name_of_host(host), HostAction::Recover),
            F::Prioritise { pick, priority } => {
                let Some(urn) = existing(&self.log.state, Kind::Instance, pick) else { return };
                let mut put = self.edited(&urn, |_| {});
                put.extensions.insert(FAILOVER.to_owned(), priority.to_owned());
                if self.propose(Command::Put(put)).is_ok() {
                    assert_ne!(priority, "never", "an unknown priority is accepted");
                    self.log.note("priority set");
                }
            }
            F::Round => self.failover_round(),
        }
    }

    fn failover_round(&mut self) {
        self.lead_failovers();
        self.lead_migrations();
        (0..HOSTS).for_each(|host| self.drive(host, |_| true));
    }

    fn undo_recovery(&mut self, host: u8, dies_first: bool) {
        if dies_first {
            self.host(host).power_off();
            self.confirm_off(host, true);
            self.failover_round();
        }
        self.perform_failover(&FailoverOperation::Return { host });
        (0..3).for_each(|_| self.failover_round());
        crate::adoption::undo_recoveries(self, &name_of_host(host));
    }

    fn request_power_off(&mut self, host: u8) {
        if self.host(host).is_silent {
            self.perform(&Operation::HostUnreachable { host, lag: None });
        }
        self.host_action(&name_of_host(host), HostAction::PowerOff);
    }

    fn check_bmc(&mut self, host: u8, is_stale: bool) {
        let Some(object) = self.log.state.get(&Urn::global(Kind::Host, &name_of_host(host))) else { return };
        let version = object.resource_version - u64::from(is_stale);
        self.propose_step(host, FailoverStep::BmcChecked { version, trouble: None });
    }

    fn confirm_off(&mut self, host: u8, recovers: bool) {
        self.perform(&Operation::HostUnreachable { host, lag: None });
        self.host_action(&name_of_host(host), HostAction::Fence);
        if recovers {
            self.host_action(&name_of_host(host), HostAction::Recover);
        }
    }

    /// Returns every message that a leader could send about a host now.
    fn due_messages(&self, host: u8) -> Vec<FailoverMessage> {
        let (name, state) = (name_of_host(host), &self.log.state);
        let Some(fence) = state.fence_of(&name) else {
            let silent = state.get(&Urn::global(Kind::Host, &name)).filter(|_| !self.has_session(&name));
            let step = silent.map(|host| FailoverStep::Fence(host.changed_index));
            return step.map(FailoverMessage::Proposal).into_iter().collect();
        };
        let order = evacuation_order(state, &name);
        let steps = order.iter().filter_map(|urn| state.evacuation_step(urn));
        let steps = steps.chain(state.may_lift_fence(&name).then_some(FailoverStep::Lift));
        let mut messages: Vec<_> = steps.map(FailoverMessage::Proposal).collect();
        let since = state.hosts().find(|(other, _)| *other == name).and_then(|(_, detail)| detail.since);
        messages.extend(state.power_off_cause(&name).and(since).map(FailoverMessage::PowerOff));
        let obstacle = state.obstacle_step(&name, FenceObstacle::PeersSilent);
        messages.extend(obstacle.map(FailoverMessage::Proposal));
        if fence.lifting {
            messages.push(FailoverMessage::Unblock(fence.id));
        } else if fence.blocklists.values().any(|entry| !entry.confirmed) {
            messages.push(FailoverMessage::Blocklist(fence.id));
        }
        messages
    }

    fn lead_failover(&mut self, host: u8) {
        for message in self.due_messages(host) {
            if let Some(step) = self.deliver(host, message) {
                self.propose_step(host, step);
            }
        }
    }

    /// Takes the next steps of every failover.
    pub(crate) fn lead_failovers(&mut self) {
        if self.has_failovers {
            (0..HOSTS).for_each(|host| self.lead_failover(host));
        }
    }

    /// Carries out a message, and returns the step that confirms it.
    fn deliver(&mut self, host: u8, message: FailoverMessage) -> Option<FailoverStep> {
        match message {
            FailoverMessage::Proposal(step) => self.propose_step(host, step),
            FailoverMessage::Blocklist(fence) => {
                self.host(host).is_blocklisted = true;
                return Some(FailoverStep::Blocklisted { fence, pool: POOL_ID });
            }
            FailoverMessage::Unblock(fence) if self.has_session(&name_of_host(host)) => {
                let host = self.host(host);
                host.is_blocklisted &= !host.lifted.insert(fence);
                return Some(FailoverStep::Lifted(fence));
            }
            FailoverMessage::Unblock(_) => {}
            FailoverMessage::PowerOff(since) => {
                self.host(host).power_off();
                return Some(FailoverStep::PoweredOff(since));
            }
            FailoverMessage::Report(report) => self.propose_late_report(report),
        }
        None
    }

    /// Proposes the part of a delayed report that concerns resources which have left its host. A session keeps the rest in order.
    fn propose_late_report(&mut self, mut report: ReportCommand) {
        let before = self.log.state.clone();
        report.objects.retain(|object| before.on_host(&report.host).all(|placed| placed.uid != object.uid()));
        let evicted = before.fence_of(&report.host).map(|fence| &fence.evicted);
        if report.objects.iter().any(|object| evicted.is_some_and(|all| all.contains_key(&object.uid()))) {
            self.log.note("late report of an evicted instance");
        }
        let _ = self.propose(Command::Report(report));
        let mut resources = self.log.state.objects().filter(|object| object.urn.kind() != Kind::Host);
        assert!(
            resources.all(|object| before.get(&object.urn) == Some(object)),
            "a late report has an effect"
        );
    }

    fn propose_stale_step(&mut self, host: u8, pick: u8, choice: u8) {
        let (name, state) = (name_of_host(host), &self.log.state);
        let earlier = state.fence_of(&name).map_or(0, |fence| fence.id - 1);
        let kind = if choice.is_multiple_of(3) { Kind::BlockStorage } else { Kind::Instance };
        let step = match (choice % 8, existing(state, kind, pick)) {
            (0, _) => FailoverStep::Fence(state.applied_index() - u64::from(pick % 4)),
            (1, _) => FailoverStep::Blocklisted { fence: earlier, pool: POOL_ID },
            (2, _) => FailoverStep::Lifted(earlier),
            (4, _) if pick.is_multiple_of(2) => FailoverStep::PoweredOff(Timestamp::from_unix_ms(1)),
            (3, _) | (_, None) => FailoverStep::Lift,
            (_, Some(urn)) => {
                let target = Some(choice >> 3 & 3).filter(|target| *target < HOSTS).map(name_of_host);
                FailoverStep::Evacuate { urn, target, recovery: choice >> 5 == 0 }
            }
        };
        self.propose_step(host, step);
    }

    /// Proposes a step, and checks that a resource leaves only a host that can no longer write to it.
    fn propose_step(&mut self, host: u8, step: FailoverStep) {
        let (name, before) = (name_of_host(host), self.log.state.clone());
        let command = Command::Failover(Box::new(FailoverCommand { host: name.clone(), step: step.clone() }));
        if self.propose(command.clone()).is_err() {
            return self.log.note("failover step refused");
        }
        let after = self.log.state.clone();
        assert!(before.would_change(&command) || after.objects().eq(before.objects()), "{step:?} is dropped");
        let FailoverStep::Evacuate { urn, recovery, .. } = step else { return };
        let (is_off, is_blocklisted) = (self.host(host).is_off, self.host(host).is_blocklisted);
        assert!(is_off || is_blocklisted, "{urn} leaves {name}, which can still write");
        for old in before.on_host(&name).filter(|old| old.pool().is_none()) {
            let Some(new) = after.by_uid(old.uid).filter(|new| new.placement() != old.placement()) else {
                continue;
            };
            let Detail::Volume(volume) = &new.detail else { continue };
            assert!(is_off && recovery, "the local volume {} leaves {name} without a recovery", old.urn);
            if let Detail::Volume(old) = &old.detail {
                self.log.failed_captures.extend(old.capture.as_ref().map(|capture| capture.image));
            }
            self.log.note(if volume.gone {
                "volume lost in a recovery"
            } else {
                "volume restored by a recovery"
            });
        }
    }

    /// Checks that no volume is open in two guests that can write.
    pub(crate) fn check_writers(&self) {
        let mut writers = BTreeMap::new();
        for (name, host) in self.hosts.iter().filter(|(_, host)| !host.is_blocklisted) {
            for volume in host.open_volumes() {
                let other = writers.insert(volume, name);
                assert!(other.is_none_or(|other| other == name), "{name} and {other:?} write to {volume}");
            }
        }
    }

    /// Checks that an operator can empty a host that is off, without its help.
    pub(crate) fn check_recovery(&mut self) {
        let Some(dead) = (0..HOSTS).find(|host| self.host(*host).is_off) else { return };
        for host in (0..HOSTS).filter(|host| *host != dead) {
            self.host(host).broken.clear();
            self.host_action(&name_of_host(host), HostAction::Uncordon);
            self.announce_host(&name_of_host(host), "a", 1 << 10, true, None);
        }
        self.confirm_off(dead, true);
        let name = name_of_host(dead);
        for _ in 0..ROUNDS_WITH_MIGRATIONS {
            if self.log.state.on_host(&name).next().is_none() {
                return;
            }
            self.failover_round();
            self.check_copies();
        }
        let left: Vec<_> = self.log.state.on_host(&name).collect();
        panic!("resources never leave {name}: {left:#?}");
    }

    /// Checks that every fence is lifted, and that no stale guest depends on an entry that is left in the blocklist.
    pub(crate) fn check_fences_lifted(&mut self) {
        for (name, detail) in self.log.state.hosts() {
            assert_eq!(detail.fence, None, "{name} stays fenced");
        }
        self.hosts.values_mut().for_each(|host| host.is_blocklisted = false);
        self.check_copies();
    }
}
