//! Decides the scope of the next reconcile round: the objects that may have changed, or the whole host.
//!
//! ```text
//!   ledger changed, domain event, step ended, wait is over ──> objects ──> with all objects connected to them
//!   start, every `poll_interval`, hypervisor came back, ─────> everything
//!   whole message, unknown domain, a failed observation
//! ```
//!
//! A partial round costs in proportion to its objects, however many others the host has. A full round finds changes that no event
//! announced.
//!
//! Invariants: a change is examined in the next full round at the latest; a scope always includes the dependents of its objects.

use crate::desired::Object;
use crate::execute::Executor;
use crate::ledger::LedgerSnapshot;
use crate::plan::Claim;
use crate::report::scope::RoundScope;
use crate::vm::HypervisorError;
use crate::world::ObservedHost;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

#[cfg(test)]
mod tests;

/// The ledger and the host, as observed at the start of a round.
pub(super) struct RoundInput {
    pub(super) scope: RoundScope,
    /// The ledger, restricted to the scope.
    pub(super) ledger: LedgerSnapshot,
    /// The observed state, restricted to the scope.
    pub(super) world: ObservedHost,
    /// The error, if the domains could not be listed.
    pub(super) error: Option<HypervisorError>,
    /// Whether any of our domains is missing from the ledger. Such a domain might use any volume.
    pub(super) has_unknown_domains: bool,
}

/// The schedule of objects that are due for a round.
#[derive(Debug)]
pub(super) struct Schedule {
    poll_interval: Duration,
    full_round_due: bool,
    next_full_round: Instant,
    dirty: BTreeSet<Object>,
    /// Objects that are waiting for a claim to be released.
    waiting: BTreeSet<Object>,
    /// Objects to replan at a given time, when a grace period or backoff ends.
    due: BTreeMap<Object, Instant>,
    has_unknown_domains: bool,
}

impl Schedule {
    pub(super) fn new(poll_interval: Duration) -> Self {
        Self {
            poll_interval,
            full_round_due: true,
            next_full_round: Instant::now(),
            dirty: BTreeSet::new(),
            waiting: BTreeSet::new(),
            due: BTreeMap::new(),
            has_unknown_domains: false,
        }
    }

    /// Makes the next round a full one.
    pub(super) fn request_full_round(&mut self) {
        self.full_round_due = true;
    }

    /// Records that the steps of `object` ended and released `claims`.
    pub(super) fn ended(&mut self, object: Object, claims: &BTreeSet<Claim>) {
        self.dirty.insert(object);
        self.dirty.extend(claims.iter().filter_map(|claim| match claim {
            Claim::Instance(uid) => Some(Object::Instance(*uid)),
            Claim::Volume(uid) | Claim::Captures(uid) | Claim::Snapshots(uid) => Some(Object::Volume(*uid)),
            Claim::Image(_) => None,
        }));
        self.dirty.append(&mut self.waiting);
    }

    /// Returns the scope of the round that begins now, and removes it from the schedule.
    pub(super) fn take_scope(&mut self, now: Instant) -> RoundScope {
        if self.full_round_due || self.has_unknown_domains || self.next_full_round <= now {
            self.full_round_due = false;
            self.next_full_round = now + self.poll_interval;
            (self.dirty, self.waiting, self.due) = Default::default();
            return RoundScope::Everything;
        }
        self.due.retain(|object, at| {
            let over = *at <= now;
            if over {
                self.dirty.insert(*object);
            }
            !over
        });
        RoundScope::Objects(std::mem::take(&mut self.dirty))
    }

    /// Updates the schedule after an observation.
    pub(super) fn observed(&mut self, input: &RoundInput, now: Instant) {
        match &input.scope {
            RoundScope::Everything => {
                self.next_full_round = now + self.poll_interval;
                self.has_unknown_domains = input.has_unknown_domains;
                (self.waiting, self.due) = Default::default();
            }
            RoundScope::Objects(objects) => {
                for object in objects {
                    self.waiting.remove(object);
                    self.due.remove(object);
                }
            }
        }
        // The domains' state is unknown. When the hypervisor returns, it signals a change for all of them.
        self.full_round_due |= input.error.is_some();
    }

    /// Records that the object is waiting for another object's claims.
    pub(super) fn mark_waiting(&mut self, object: Object) {
        self.waiting.insert(object);
    }

    /// Schedules the object for replanning at `at`.
    pub(super) fn due_at(&mut self, object: Object, at: Instant) {
        self.due.insert(object, at);
    }

    /// Returns the time until the next round, barring wake-ups.
    pub(super) fn pause(&self, now: Instant) -> Duration {
        let next = self.due.values().copied().chain([self.next_full_round]).min();
        next.map_or(self.poll_interval, |next| next.saturating_duration_since(now))
    }
}

/// Observes the scheduled objects, and those that the ledger or hypervisor marked as changed. Returns `None` if there are none.
/// Skips objects with running steps, which are rescheduled when those end. Blocks.
pub(super) fn observe(
    executor: &Executor,
    requested: RoundScope,
    claimed: &BTreeSet<Claim>,
) -> Option<RoundInput> {
    let (changed, ledger) = {
        let mut ledger = executor.ledger.lock();
        (ledger.take_changed(), ledger.snapshot())
    };
    let domains = executor.hypervisor.take_changed();
    let is_known = |uuid| ledger.instances.get(uuid).is_some_and(|record| record.listed);
    let unknown = !domains.uuids.iter().all(is_known);
    let scope = match requested {
        RoundScope::Objects(mut objects)
            if !(changed.all || domains.all || unknown || ledger.inventory_stamp.is_some()) =>
        {
            let at_work = |object: &Object| claimed.contains(&Claim::on(*object));
            let touched = domains.uuids.into_iter().map(Object::Instance).chain(changed.objects);
            objects.extend(touched.filter(|object| !at_work(object)));
            if objects.is_empty() {
                return None;
            }
            RoundScope::Objects(ledger.connected_objects(objects))
        }
        _ => RoundScope::Everything,
    };
    let ledger = match &scope {
        RoundScope::Everything => ledger,
        RoundScope::Objects(objects) => ledger.only(objects),
    };
    let (world, error) = executor.observe(&ledger, scope.is_everything());
    let has_unknown_domains = scope.is_everything()
        && world
            .domains
            .iter()
            .flatten()
            .any(|(uuid, domain)| domain.definition.is_some() && !ledger.instances.contains_key(uuid));
    Some(RoundInput { scope, ledger, world, error, has_unknown_domains })
}
