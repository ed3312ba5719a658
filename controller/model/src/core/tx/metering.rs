//! Opens and closes the usage intervals of resources.
//!
//! Every write compares the resource's meters with those of its open interval. No feature emits events, so none can be missed.
//!
//! Invariants: the intervals of a resource never overlap, and they cover the whole time in which it was billable; a resource that is
//! being deleted has no open interval, unless it is an S3 account.

use std::sync::Arc;

use rempart_api::{Kind, Timestamp, Urn};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{ObjectChange, Tx};
use crate::core::object::{MeteredPeriod, Meters, Object, OpenInterval, SparseMap};
use crate::core::planted::planted;
use crate::core::state::State;

/// The time between two entries from which it counts as unobserved.
const JUMP_MS: i64 = 24 * 3_600_000;

/// A closed interval in which a resource's meters and labels did not change. It is stored for ever, so its format is frozen.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UsageRecord {
    /// The uid of the tenant, whose name may later belong to another one. It is nil in the records of prices.
    pub tenant_uid: Uuid,
    /// The uid of the resource.
    pub uid: Uuid,
    /// The name of the resource.
    pub urn: Urn,
    /// The composite resource that it is a part of.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub part_of: Option<Urn>,
    /// The start, which is included.
    pub from: Timestamp,
    /// The end, which is excluded. It is later than the start.
    pub to: Timestamp,
    /// The quantities.
    pub meters: Meters,
    /// The resource's labels.
    #[serde(skip_serializing_if = "SparseMap::are_none", default)]
    pub labels: SparseMap,
}

impl UsageRecord {
    /// Returns the record for the open interval of `object`, if that ends at `to`.
    fn of(object: &Object, tenant_uid: Uuid, to: Timestamp) -> Option<UsageRecord> {
        let OpenInterval { since, meters } = object.interval.as_deref()?;
        Some(UsageRecord {
            tenant_uid: if meters.prices.is_some() { Uuid::nil() } else { tenant_uid },
            uid: object.uid,
            urn: object.urn.clone(),
            part_of: object.manager().cloned(),
            from: *since,
            to,
            meters: meters.clone(),
            labels: object.labels.clone(),
        })
    }
}

impl State {
    /// Returns the open interval of `object` as a record that never ends.
    pub fn open_record(&self, object: &Object) -> Option<UsageRecord> {
        let tenant = self.get(&Urn::global(Kind::Tenant, object.urn.tenant()));
        UsageRecord::of(object, tenant.map_or(Uuid::nil(), |tenant| tenant.uid), Timestamp::MAX)
    }

    /// Sets the clock to the time of the entry just applied, and records a large jump.
    pub(crate) fn advance_clock(&mut self, now: Timestamp) {
        let before = std::mem::replace(&mut self.core.clock, now);
        if let Some(period) = &mut self.core.metered
            && now.unix_ms() - before.max(period.since).unix_ms() >= JUMP_MS
        {
            Arc::make_mut(period).unobserved.push((before, now));
        }
    }

    /// Returns the meters that `object` must have in this state.
    pub(crate) fn measure(&self, object: &Object) -> Option<Meters> {
        // An S3 account stays usable for as long as its buckets hold up its deletion.
        let is_billable = !object.is_deleting() || object.account_detail().is_some();
        let is_metered = self.core.metered.is_some() && is_billable;
        is_metered.then(|| object.spec.rules().meters(self, object))?
    }

    /// Gives `object` the open interval of its `earlier` version, or a new one if its meters or labels differ from that version's.
    pub(crate) fn update_interval(&self, object: &mut Object, earlier: Option<&Object>, now: Timestamp) {
        let earlier = earlier.filter(|earlier| earlier.uid == object.uid);
        object.interval = earlier.and_then(|earlier| earlier.interval.clone());
        let meters = self.measure(object);
        if meters.as_ref() != object.meters()
            || earlier.is_some_and(|earlier| earlier.labels != object.labels)
        {
            let since = if planted("interval-starts-at-creation") { object.created_at } else { now };
            object.interval = meters.map(|meters| Arc::new(OpenInterval { since, meters }));
        }
    }

    /// Returns the intervals that the entry just applied has closed. `changes` are its changes, in the order of their names.
    pub(crate) fn closed_intervals(&self, changes: &[ObjectChange]) -> Vec<UsageRecord> {
        let tenant_uid = |name: &str| {
            // The entry may have removed the tenant together with its last resource.
            let urn = Urn::global(Kind::Tenant, name);
            let changed = changes.binary_search_by(|change| change.urn.cmp(&urn)).ok();
            let tenant = changed.and_then(|position| changes[position].before.as_ref());
            tenant.or_else(|| self.get(&urn)).map_or(Uuid::nil(), |tenant| tenant.uid)
        };
        let close = |change: &ObjectChange| {
            let before = change.before.as_deref()?;
            let interval = before.interval.as_ref()?;
            let after = change.after.as_deref().filter(|after| after.uid == before.uid);
            let is_open = after.is_some_and(|after| after.interval == before.interval);
            let is_closed = !is_open && interval.since < self.core.clock;
            is_closed.then(|| UsageRecord::of(before, tenant_uid(before.urn.tenant()), self.core.clock))?
        };
        changes.iter().filter_map(close).collect()
    }

    /// Records that a backup of this state lacks usage records. Their periods are unknown.
    pub fn note_lost_usage(&mut self) {
        if let Some(period) = &mut self.core.metered {
            Arc::make_mut(period).incomplete_before = Some(self.core.clock);
        }
    }

    /// Records that the usage between a backup, taken at `taken_at`, and its restore is unknown.
    pub(crate) fn note_unobserved_since(&mut self, taken_at: Timestamp) {
        let now = self.core.clock;
        if let Some(period) = &mut self.core.metered {
            Arc::make_mut(period).unobserved.push((taken_at.min(now), now));
        }
    }
}

impl Tx {
    /// Turns metering on, and opens an interval for each billable resource.
    pub(crate) fn begin_metering(&mut self) {
        self.state.core.metered =
            Some(Arc::new(MeteredPeriod { since: self.now, ..MeteredPeriod::default() }));
        let state = self.state.clone();
        for object in state.objects().filter(|object| state.measure(object).is_some()) {
            self.write((**object).clone());
        }
    }
}

#[cfg(test)]
mod tests;
