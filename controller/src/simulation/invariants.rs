//! The invariants that are checked after every step and at the end of a run.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::compute::PowerState;
use rempart_api::fleet::Overcommit;
use rempart_api::{Kind, Phase};
use rempart_model::{Detail, HostAssignment, Object, Spec, State};
use uuid::Uuid;

use crate::raft::{Ballot, Status};
use crate::store::simulated::MemoryDatabase;

use super::controller::Controller;
use super::digest;
use super::hosts::Host;
use super::ledger::Ledger;
use super::workflows;

/// Interval, in States, between runs of [`State::check`], which rebuilds every index. The last State is also checked.
const FULL_CHECK_INTERVAL: u64 = 5;

/// The checker's state across steps.
#[derive(Default)]
pub(super) struct InvariantChecker {
    /// The newest epoch of each placement.
    epochs: BTreeMap<Uuid, u64>,
    /// Each replica's latest vote, across restarts.
    votes: BTreeMap<u64, Ballot>,
    /// The highest commit index that any replica reported.
    committed: Option<u64>,
    /// The durable end that each replica reported: one past the last index.
    durable: BTreeMap<u64, u64>,
    /// Each replica's latest acknowledgement to a leader: the term, and one past the last index.
    acknowledged: BTreeMap<u64, (u64, u64)>,
    /// Number of States seen.
    states: u64,
    /// The newest State on any replica.
    pub(super) newest: State,
}

impl InvariantChecker {
    /// Checks one replica: purged <= durably applied <= applied <= committed, its promises, and its State.
    pub(super) fn check_replica(
        &mut self,
        controller: &mut Controller,
        memory: &MemoryDatabase,
        ledger: &Ledger,
    ) {
        let id = controller.id;
        let status = controller.node.status();
        let (mark, commits) = {
            let tables = memory.tables();
            (tables.mark.as_ref().map(|mark| mark.applied_index), tables.commits)
        };
        let applied = ledger.data().applied_indexes.get(&id).copied();
        let flushed = controller.flushed();
        ledger.check(flushed <= mark, || {
            format!("replica {id}: {flushed:?} is taken for durable, and its database has {mark:?}")
        });
        let chain = [status.purged_index, mark, applied];
        ledger.check(chain.is_sorted(), || {
            format!("replica {id}: purged, durably applied and applied are {chain:?}")
        });
        if let Some(committed) = status.committed_index {
            // A replica's own report may lag while its disk is slow, but an index that any replica reported is committed.
            self.committed = self.committed.max(Some(committed));
            let known =
                [self.committed, controller.resumed, status.snapshot_index].into_iter().max().flatten();
            ledger.check(applied <= known, || {
                format!("replica {id}: applied {applied:?}, and no more than {known:?} is committed")
            });
        }
        if let Some(vote) = controller.node.voted() {
            let known = self.votes.entry(id).or_insert(vote);
            ledger.check(vote >= *known, || format!("replica {id} voted {known:?}, and now {vote:?}"));
            *known = vote;
        }
        self.record_promises(controller, &status);
        if status.snapshot_index > controller.snapshot_index {
            controller.snapshot_index = status.snapshot_index;
            ledger.count("snapshot");
        }
        if status.purged_index.is_some() {
            ledger.count("purged");
        }
        self.check_state(controller, ledger);
        if controller.seen_commits != commits {
            controller.seen_commits = commits;
            check_tables(id, memory, ledger);
        }
    }

    /// Checks that a restarted replica has every entry that it reported as durable. Call before it receives any message: a leader
    /// may truncate its log immediately.
    pub(super) fn check_restart(&self, controller: &Controller, ledger: &Ledger) {
        let (id, status) = (controller.id, controller.node.status());
        let end = status.durable_end.max(status.snapshot_index.map_or(0, |index| index + 1));
        let durable = self.durable.get(&id).copied().unwrap_or_default();
        let acknowledged = self.acknowledged.get(&id).map_or(0, |known| known.1);
        ledger
            .check(end >= durable, || format!("replica {id} had {durable} entries for good, and has {end}"));
        ledger.check(end >= acknowledged, || {
            format!("replica {id} acknowledged {acknowledged} entries, and has {end}")
        });
    }

    fn record_promises(&mut self, controller: &Controller, status: &Status) {
        let id = controller.id;
        let term = self.votes.get(&id).map_or(0, |vote| vote.term);
        // A newer leader may truncate acknowledged entries.
        if self.acknowledged.get(&id).is_some_and(|known| known.0 < term) {
            self.acknowledged.remove(&id);
        }
        self.durable.insert(id, status.durable_end);
        for (follower, matched) in &status.matched_index {
            let follows = self.votes.get(follower).is_some_and(|vote| vote.term == status.term);
            if let Some(matched) = matched.filter(|_| follows && *follower != id) {
                self.acknowledged.insert(*follower, (status.term, matched + 1));
            }
        }
    }

    fn check_state(&mut self, controller: &mut Controller, ledger: &Ledger) {
        let state = controller.replica.state();
        let index = state.applied_index();
        if controller.seen_index == Some(index) || index == 0 {
            return;
        }
        controller.seen_index = Some(index);
        let digest = controller.digest.of(&state);
        if !ledger.state(&format!("replica {}", controller.id), index, digest) {
            return;
        }
        if index > self.newest.applied_index() {
            self.newest = (*state).clone();
            self.states += 1;
            if self.states.is_multiple_of(FULL_CHECK_INTERVAL) {
                state.check();
            }
            self.check_meaning(&state, ledger);
        }
    }

    /// Checks the invariants of any State, independently of the model's own checks.
    fn check_meaning(&mut self, state: &State, ledger: &Ledger) {
        let mut addresses = BTreeSet::new();
        let mut disks = BTreeSet::new();
        for object in state.objects() {
            let urn = &object.urn;
            if let Some(placement) = object.placement() {
                let epoch = self.epochs.entry(object.uid).or_insert(placement.epoch);
                ledger.check(placement.epoch >= *epoch, || {
                    format!("{urn}: epoch {} after {epoch}", placement.epoch)
                });
                *epoch = placement.epoch;
            }
            match &object.detail {
                Detail::Nic(nic) => {
                    for address in &nic.addresses {
                        let free = addresses.insert((nic.subnet.to_string(), *address));
                        ledger.check(free, || format!("{urn}: {address} has another owner"));
                    }
                }
                Detail::PublicIp(public) => {
                    let free = addresses.insert((String::new(), public.address));
                    ledger.check(free, || format!("{urn}: {} has another owner", public.address));
                }
                Detail::Instance(instance) => {
                    for disk in instance.hardware.iter().flat_map(|hardware| &hardware.disks) {
                        let free = instance.work.placement().is_none() || disks.insert(disk.volume);
                        ledger.check(free, || format!("{urn}: its disk {} is another's, too", disk.volume));
                        check_reach(state, object, disk.volume, ledger);
                    }
                }
                _ => {}
            }
        }
        check_capacity(state, ledger);
        check_quota(state, ledger);
        workflows::check_pairs(state, ledger);
    }

    /// Compares the hosts' actual state with the state recorded for them in State.
    pub(super) fn check_hosts(&self, hosts: &[Host], ledger: &Ledger) {
        let mut open: BTreeMap<Uuid, &str> = BTreeMap::new();
        let mut running: BTreeMap<Uuid, &str> = BTreeMap::new();
        // After a migration, the work may have been done by the previous host.
        let newest = |uid: Uuid, of: fn(&Host) -> &BTreeMap<Uuid, u64>| {
            hosts.iter().filter_map(|host| of(host).get(&uid).copied()).max().unwrap_or_default()
        };
        // The guests of a blocklisted host cannot write. Those of a frozen one may continue at any time.
        for host in hosts.iter().filter(|host| !host.is_blocklisted) {
            for (uid, _) in host.guests.iter().filter(|(_, guest)| guest.running) {
                let other = running.insert(*uid, &host.name);
                ledger
                    .check(other.is_none(), || format!("guest {uid} runs on {} and on {other:?}", host.name));
            }
            for disk in host.guests.values().filter(|guest| guest.running).flat_map(|guest| &guest.disks) {
                let other = open.insert(*disk, &host.name);
                ledger.check(other.is_none(), || {
                    format!("the disk {disk} is open on {} and on {other:?}", host.name)
                });
            }
            for object in self.newest.on_host(&host.name) {
                let Some(observed) = object.work().map(HostAssignment::observed) else { continue };
                let done = newest(object.uid, |host| &host.observed_generations);
                ledger.check(observed.generation <= done, || {
                    let recorded = observed.generation;
                    format!("{}: taken for realised is {recorded}, and {} did {done}", object.urn, host.name)
                });
                if let Detail::Instance(instance) = &object.detail {
                    let executed = newest(object.uid, |host| &host.executed_generations);
                    let recorded = instance.executed_power_generation;
                    ledger.check(recorded <= executed || object.is_deleting(), || {
                        format!("{}: power {recorded} is taken for done, {executed} is", object.urn)
                    });
                }
            }
        }
    }

    /// Describes the first object that has not converged to its desired state, or returns `None` if all have.
    pub(super) fn unconverged(&self, hosts: &[Host]) -> Option<String> {
        let state = &self.newest;
        for object in state.objects() {
            let (urn, phase) = (&object.urn, object.status.state);
            let Detail::Instance(instance) = &object.detail else {
                let has_failed = phase == Phase::Error && urn.kind() == Kind::Migration;
                if phase != Phase::Active && !has_failed {
                    return Some(format!("{urn} is {phase:?}"));
                }
                continue;
            };
            let Some(placement) = instance.work.placement() else {
                if phase != Phase::Pending {
                    return Some(format!("{urn} is {phase:?}, and nowhere"));
                }
                if rempart_model::placement::choose(state, object).is_some() {
                    return Some(format!("{urn} waits, and a host would take it"));
                }
                continue;
            };
            let on = instance.power_state == PowerState::On;
            // A resize may wait for capacity indefinitely.
            if (phase != Phase::Active && instance.awaited.is_none()) || (instance.power.on && !on) {
                return Some(format!("{urn} is {phase:?}, on: {on}: {instance:?}"));
            }
            let host = hosts.iter().find(|host| *host.name == *placement.host);
            let guest = host.and_then(|host| host.guests.get(&object.uid));
            if guest.is_none_or(|guest| guest.running != on) {
                return Some(format!("{urn} is not what runs on its host: {guest:?}, {instance:?}"));
            }
        }
        for host in hosts {
            let uids = host.guests.keys().chain(&host.volumes);
            let placement = |uid: &Uuid| state.by_uid(*uid)?.placement();
            if let Some(orphan) =
                uids.into_iter().find(|uid| placement(uid).is_none_or(|at| *at.host != *host.name))
            {
                return Some(format!("{orphan} exists on {}, but is not placed there", host.name));
            }
        }
        None
    }
}

/// Checks that a replica's database holds the State at its mark.
fn check_tables(id: u64, memory: &MemoryDatabase, ledger: &Ledger) {
    let tables = memory.tables();
    let Some(mark) = tables.mark.as_ref().map(|mark| mark.applied_index) else { return };
    if let Some(digest) = digest::of_tables(&tables) {
        ledger.state(&format!("the database of {id}"), mark, digest);
    }
}

/// Checks that the audit rows of each request belong to one entry, and are identical on every replica.
pub(super) fn check_history(memories: &BTreeMap<u64, MemoryDatabase>, ledger: &Ledger) {
    let mut known = BTreeMap::new();
    for (id, memory) in memories {
        let tables = memory.tables();
        let mut requests = BTreeMap::new();
        for (key, row) in &tables.audit {
            let other = requests.insert(row.request_id, key.0);
            ledger.check(other.is_none_or(|other| other == key.0), || {
                format!("replica {id}: request {} took effect at {other:?} and at {}", row.request_id, key.0)
            });
            let first = known.entry(*key).or_insert_with(|| row.clone());
            ledger.check(first == row, || format!("replica {id}: another history of entry {}", key.0));
        }
    }
}

/// Checks that an instance and its disk are on the same host.
fn check_reach(state: &State, instance: &Object, volume: Uuid, ledger: &Ledger) {
    let there = state.by_uid(volume).and_then(|volume| volume.placement()).map(|there| &there.host);
    let here = instance.placement().map(|here| &here.host);
    ledger.check(here.is_none() || here == there, || {
        format!("{} runs on {here:?}, its disk is on {there:?}", instance.urn)
    });
}

/// Checks that each host's allocations fit its capacity times its overcommit ratio. Neither ever decreases in a simulation.
fn check_capacity(state: &State, ledger: &Ledger) {
    for host in state.of_kind(Kind::Host) {
        let (Spec::Host(spec), Detail::Host(detail)) = (&host.spec, &host.detail) else { continue };
        let (mut vcpus, mut memory_mib, mut disk_mib) = (0, 0, 0);
        for object in state.on_host(host.urn.name()).chain(state.incoming_to(host.urn.name())) {
            match (&object.spec, &object.detail) {
                (_, Detail::Instance(instance)) => {
                    let hardware = instance.hardware.as_ref();
                    vcpus += hardware.map_or(0, |hardware| u64::from(hardware.vcpus));
                    memory_mib += hardware.map_or(0, |hardware| hardware.memory_mib);
                }
                (Spec::BlockStorage(volume), _) => disk_mib += u64::from(volume.size_gb) << 10,
                _ => {}
            }
        }
        let Overcommit { vcpu_percent, memory_percent, disk_percent } = spec.overcommit.unwrap_or_default();
        let report = &detail.report;
        let within = |resource: &str, used: u64, capacity: u64, percent: u32| {
            let limit = capacity * u64::from(percent) / 100;
            ledger.check(used <= limit, || format!("{}: {used} {resource} of {limit}", host.urn));
        };
        within("vCPUs", vcpus, report.vcpus.into(), vcpu_percent);
        within("MiB of memory", memory_mib, report.memory_mib, memory_percent);
        if spec.overcommit.is_some() {
            within("MiB of disk", disk_mib, report.disk_mib, disk_percent);
        }
    }
}

/// Checks that no quota is exceeded. A simulation sets quotas only once.
fn check_quota(state: &State, ledger: &Ledger) {
    for tenant in state.of_kind(Kind::Tenant) {
        let Spec::Tenant(spec) = &tenant.spec else { continue };
        let name = tenant.urn.name();
        let count = |kind| {
            state.objects().filter(|object| object.urn.kind() == kind && object.urn.tenant() == name).count()
                as u64
        };
        let volumes = state.of_tenant(Kind::BlockStorage, name).filter_map(|volume| match &volume.spec {
            Spec::BlockStorage(spec) => Some(u64::from(spec.size_gb)),
            _ => None,
        });
        let storage: u64 = volumes.sum();
        for (resource, limit) in &spec.quota {
            use rempart_api::tenancy::Countable;
            let used = match resource {
                Countable::Instances => count(Kind::Instance),
                Countable::Volumes => count(Kind::BlockStorage),
                Countable::PublicIps => count(Kind::PublicIp),
                Countable::Addresses => count(Kind::Nic),
                Countable::StorageGb => storage,
                _ => continue,
            };
            ledger.check(used <= *limit, || {
                format!("tenant {name} has {used} of {resource:?}, and may have {limit}")
            });
        }
    }
}
