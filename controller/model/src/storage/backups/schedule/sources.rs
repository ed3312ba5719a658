//! Finds the volumes and instances that a schedule covers, and its series of backups of each.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rempart_api::backup::ScheduleSpec;
use rempart_api::{Kind, Urn};
use uuid::Uuid;

use crate::core::command::PutCommand;
use crate::core::object::{BackupDetail, Detail, Object};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::version::ClusterVersion;
use crate::storage::backups::with_detail;

/// Makes a schedule without sources cover each instance as a unit, and every other volume. Runs at admission only, so that the log
/// states the choice. A stored schedule without sources keeps its meaning.
pub fn select_default_sources(state: &State, put: &mut PutCommand) {
    let lacks_sources = |spec: &Spec| matches!(spec, Spec::BackupSchedule(spec) if !spec.has_sources());
    if state.core.version < ClusterVersion::WITH_WORKSPACE_SCHEDULES
        || !lacks_sources(&put.spec)
        || state.get(&put.urn).is_some_and(|old| lacks_sources(&old.spec))
    {
        return;
    }
    if let Spec::BackupSchedule(spec) = &mut put.spec {
        let spec = Arc::make_mut(spec);
        spec.all_instances = true;
        spec.all_volumes = true;
    }
}

/// Returns the volumes with data that the schedule backs up on their own.
pub(super) fn volumes<'a>(
    state: &'a State,
    schedule: &Object,
    spec: &ScheduleSpec,
) -> impl Iterator<Item = &'a Object> {
    let mut volumes = selected(state, schedule, Kind::BlockStorage, spec.all_volumes || !spec.has_sources());
    if spec.all_volumes {
        let attached =
            instances(state, schedule, spec).flat_map(|instance| state.linked(instance, Kind::BlockStorage));
        let covered: BTreeSet<Uuid> = attached.map(|volume| volume.uid).collect();
        volumes.retain(|volume| !covered.contains(&volume.uid));
    }
    volumes.into_iter().filter(
        |volume| matches!(&volume.detail, Detail::Volume(detail) if detail.work.is_provisioned() && !detail.gone),
    )
}

/// Returns the schedule's instances that a host has created.
pub(super) fn instances<'a>(
    state: &'a State,
    schedule: &Object,
    spec: &ScheduleSpec,
) -> impl Iterator<Item = &'a Object> {
    selected(state, schedule, Kind::Instance, spec.all_instances).into_iter().filter(
        |instance| matches!(&instance.detail, Detail::Instance(detail) if detail.work.is_provisioned()),
    )
}

/// Returns all resources of a kind in the schedule's workspace, or those that it refers to. Omits those that are being deleted,
/// and the parts of managed services.
fn selected<'a>(state: &'a State, schedule: &Object, kind: Kind, all: bool) -> Vec<&'a Object> {
    let mut objects: Vec<&Object> = if all {
        state.collection(&schedule.urn.sibling(kind, "")).map(|object| &**object).collect()
    } else {
        let listed: BTreeSet<Urn> = state.targets(schedule, kind).collect();
        listed.iter().filter_map(|urn| state.get(urn)).map(|object| &**object).collect()
    };
    objects.retain(|object| !object.is_deleting() && object.manager().is_none());
    objects
}

/// The source of a series. An instance is not identified by its volumes, so its series continues when it is rebuilt.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum SeriesSource {
    Instance(Urn),
    Volume(Uuid),
}

type Series<'a> = Vec<(&'a Object, &'a BackupDetail)>;

/// The backups of a schedule by source, newest first.
pub(super) struct SeriesIndex<'a>(BTreeMap<SeriesSource, Series<'a>>);

impl<'a> SeriesIndex<'a> {
    pub(super) fn new(state: &'a State, schedule: &Object) -> SeriesIndex<'a> {
        let mut index = SeriesIndex(BTreeMap::new());
        let backups = state.named(state.lookups.backups_by_schedule.get(schedule.urn.clone()));
        for (backup, detail) in backups.filter(|backup| !backup.is_deleting()).filter_map(with_detail) {
            let instance = state.targets(backup, Kind::Instance).next();
            let source =
                instance.map_or(SeriesSource::Volume(detail.first.volume_uid), SeriesSource::Instance);
            index.0.entry(source).or_default().push((backup, detail));
        }
        for series in index.0.values_mut() {
            series.sort_by_key(|(backup, _)| Reverse(backup.created_at));
        }
        index
    }

    /// Returns the schedule's backups of a volume or instance. Excludes those of an earlier schedule or source with the same name.
    pub(super) fn series(&self, schedule: &Object, source: &Object) -> Series<'a> {
        let is_instance = source.urn.kind() == Kind::Instance;
        let key = if is_instance {
            SeriesSource::Instance(source.urn.clone())
        } else {
            SeriesSource::Volume(source.uid)
        };
        let series = self.0.get(&key);
        let is_own = |(backup, detail): &(&Object, &BackupDetail)| {
            backup.was_created_for(detail.schedule_uid, schedule)
                && (!is_instance || backup.was_created_for(detail.instance_uid, source))
        };
        series.into_iter().flatten().copied().filter(is_own).collect()
    }
}
