//! Compares the usage intervals with an independent calculation, which adds up what each resource holds between any two entries.

use std::collections::BTreeMap;

use rempart_api::compute::PowerState;
use rempart_api::{Kind, Timestamp};
use rempart_model::{Detail, Meters, Object, SnapshotState, Spec, State, UsageRecord};
use uuid::Uuid;

/// The usage of every resource so far, as weights multiplied by milliseconds.
#[derive(Default, Clone)]
pub(crate) struct UsageTotals {
    expected: BTreeMap<Uuid, u128>,
    /// The total of each resource's records, and the end of the last one.
    recorded: BTreeMap<Uuid, (u128, Timestamp)>,
}

/// Returns a number that depends on what a resource holds; 0 if it is free.
fn weight_of_object(object: &Object) -> u64 {
    let gib = |size_gb: u32| u64::from(size_gb) << 30;
    let held = match (&object.spec, &object.detail) {
        _ if object.is_deleting() => None,
        (_, Detail::Instance(instance)) => {
            let gpus = instance.hardware.as_ref().and_then(|hardware| hardware.gpus.as_ref());
            let weight = u64::from(instance.power_state == PowerState::On)
                + gpus.map_or(0, |gpus| 2 * u64::from(gpus.count));
            object.placement().map(|_| weight)
        }
        (Spec::BlockStorage(spec), Detail::Volume(volume)) if !volume.gone => {
            object.placement().map(|_| gib(volume.realised_size_gb.unwrap_or(spec.size_gb)))
        }
        (_, Detail::Snapshot(snapshot)) if snapshot.taken_at.is_some() => {
            let kept = snapshot.volumes.iter().filter(|volume| volume.state != SnapshotState::Gone);
            kept.map(|volume| gib(volume.size_gb)).reduce(|sum, size| sum + size)
        }
        (_, Detail::Backup(backup)) if backup.bucket.is_none() && !backup.removed => backup.stored_bytes,
        (_, Detail::Image(image)) => image.content.as_ref().map(|content| content.size_bytes),
        _ => [Kind::PublicIp, Kind::LoadBalancer, Kind::NatGateway, Kind::ModelEndpoint]
            .contains(&object.urn.kind())
            .then_some(0),
    };
    held.map_or(0, |held| held + 1)
}

fn weight_of_meters(meters: &Meters) -> u64 {
    let gpus = meters.gpus.as_ref().map_or(0, |gpus| 2 * u64::from(gpus.count));
    1 + u64::from(meters.running == Some(true)) + gpus + meters.storage_bytes.unwrap_or(0)
}

fn weighted(weight: u64, from: Timestamp, to: Timestamp) -> u128 {
    u128::from(weight) * u128::try_from(to.unix_ms() - from.unix_ms()).unwrap()
}

fn open_usage(state: &State, object: &Object) -> u128 {
    let open = object.interval.as_ref();
    open.map_or(0, |open| weighted(weight_of_meters(&open.meters), open.since, state.core().clock))
}

impl UsageTotals {
    /// Begins with the open intervals of a restored state.
    pub(crate) fn of(state: &State) -> UsageTotals {
        let expected = state.objects().map(|object| (object.uid, open_usage(state, object))).collect();
        UsageTotals { expected, recorded: BTreeMap::new() }
    }

    /// Checks the `records` of the entry that has turned `before` into `after`.
    pub(crate) fn check(&mut self, before: &State, after: &State, records: &[UsageRecord]) {
        for record in records {
            let (total, end) = self.recorded.entry(record.uid).or_default();
            assert!(*end <= record.from && record.from < record.to, "{record:?} follows {end}");
            *total += weighted(weight_of_meters(&record.meters), record.from, record.to);
            *end = record.to;
            let tenant = before.by_uid(record.tenant_uid).map(|tenant| tenant.urn.name());
            assert_eq!(tenant, Some(record.urn.tenant()), "{record:?}");
        }
        for object in before.objects().filter(|_| before.core().metered.is_some()) {
            let expected = self.expected.entry(object.uid).or_default();
            *expected += weighted(weight_of_object(object), before.core().clock, after.core().clock);
            let closed = self.recorded.get(&object.uid).map_or(0, |(total, _)| *total);
            let open = after.by_uid(object.uid).map_or(0, |object| open_usage(after, object));
            assert_eq!(closed + open, *expected, "the usage of {}", object.urn);
        }
    }
}
