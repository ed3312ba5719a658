//! Finds scheduled volumes that lack a recent verified backup, for explanations and metrics.

use std::collections::BTreeSet;

use rempart_api::backup::ScheduleSpec;
use rempart_api::{Kind, Urn};

use super::cadence::Cadence;
use super::sources::{instances, volumes};
use super::zone::LocalZone;
use crate::core::object::{Detail, Object};
use crate::core::spec::Spec;
use crate::core::state::State;

/// Counts the volumes of all schedules that have no verified backup within twice their schedule's interval.
pub fn volumes_without_backup(state: &State) -> usize {
    let schedules = state.of_kind(Kind::BackupSchedule).filter(|schedule| !schedule.is_deleting());
    let overdue = schedules.filter_map(|schedule| match &schedule.spec {
        Spec::BackupSchedule(spec) => Some(overdue_volumes(state, schedule, spec)),
        _ => None,
    });
    overdue.flatten().collect::<BTreeSet<_>>().len()
}

/// Returns the volumes of a schedule and of its instances that have no verified backup within twice its interval. The time counts
/// from the creation of the schedule, the volume or the instance at the earliest.
pub(crate) fn overdue_volumes<'a>(
    state: &'a State,
    schedule: &Object,
    spec: &ScheduleSpec,
) -> BTreeSet<&'a Urn> {
    let zone = LocalZone::of(spec);
    let cadence = Cadence::new(spec, &zone, schedule.created_at);
    let of_instances = instances(state, schedule, spec).flat_map(|instance| {
        let attached = state.targets(instance, Kind::BlockStorage).filter_map(|volume| state.get(&volume));
        attached.map(|volume| (&**volume, instance.created_at.max(volume.created_at)))
    });
    let covered =
        volumes(state, schedule, spec).map(|volume| (volume, volume.created_at)).chain(of_instances);
    covered
        .filter(|(volume, since)| {
            let last = if let Detail::Volume(detail) = &volume.detail { detail.backed_up_at() } else { None };
            cadence.is_overdue(last.map_or(*since, |last| last.max(*since)), state.core().clock)
        })
        .map(|(volume, _)| &volume.urn)
        .collect()
}
