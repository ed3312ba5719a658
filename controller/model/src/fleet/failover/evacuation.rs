//! Decides which resources leave a fenced host, in which order, and where to. The leader proposes, and `apply` verifies.

use rempart_api::failover::FailoverPriority;
use rempart_api::{Kind, Timestamp, Urn};

use crate::core::command::FailoverStep;
use crate::core::conflicts::{Decision, Operation};
use crate::core::object::{Detail, Object, RestoredFrom};
use crate::core::state::State;
use crate::core::version::ClusterVersion;
use crate::fleet::migration::obstacle::MoveObstacle;
use crate::fleet::migration::{MigrationPlan, subjects};
use crate::storage::backups::backups_of;

/// An instance with its volumes, or an unattached volume, that is to leave its fenced host.
pub(crate) struct Evacuation<'a> {
    state: &'a State,
    host: &'a str,
    pub(crate) subject: &'a Object,
    pub(crate) volumes: Vec<&'a Object>,
    /// Whether an operator's recovery is the only cause of the move.
    pub(crate) is_recovery: bool,
}

/// Returns the instances and unattached volumes of a host: running instances by priority, then the rest.
pub fn evacuation_order(state: &State, host: &str) -> Vec<Urn> {
    let mut all: Vec<&Object> = subjects(state, host).collect();
    all.sort_by_cached_key(|subject| {
        let runs = matches!(&subject.detail, Detail::Instance(instance) if instance.is_meant_to_run());
        (!runs, state.failover_priority(subject))
    });
    all.into_iter().map(|subject| subject.urn.clone()).collect()
}

/// Returns whether a volume has, or may have, data that only its host's disk holds.
pub(crate) fn has_local_data(volume: &Object) -> bool {
    matches!(&volume.detail, Detail::Volume(detail)
        if detail.pool.is_none() && (detail.work.is_provisioned() || detail.copied_from.is_some()))
}

impl<'a> Evacuation<'a> {
    /// Returns the evacuation of a resource, if a proof covers it and its priority or a recovery asks for one.
    pub(crate) fn due(state: &'a State, subject: &'a Object) -> Option<Self> {
        let host = &*subject.placement()?.host;
        let is_recovering = state.fence_of(host)?.recovering;
        let is_user_here =
            |user: &std::sync::Arc<Object>| user.urn.kind() == Kind::Instance && user.is_on_host(host);
        let volumes = state.volumes_moving_with(subject);
        let is_recovery = state.failover_priority(subject) == FailoverPriority::Off;
        let is_due = (!is_recovery || is_recovering)
            && state.is_fenced_for(host, &volumes)
            && !state.referrers(&subject.urn).any(is_user_here);
        is_due.then_some(Evacuation { state, host, subject, volumes, is_recovery })
    }

    /// Returns the reason why a resource could not leave `host`, also before a fence or a recovery makes that due.
    pub(crate) fn obstacle(state: &'a State, host: &'a str, subject: &'a Object) -> Option<MoveObstacle> {
        let volumes = state.volumes_moving_with(subject);
        match (Evacuation { state, host, subject, volumes, is_recovery: true }).plan() {
            Ok(plan) => plan?.obstacle(),
            Err(why) => Some(why),
        }
    }

    /// Returns the host that should take the resource, or `None` if only its deletion remains to be completed.
    pub(crate) fn choose(&self) -> Result<Option<String>, MoveObstacle> {
        self.plan()?.map(|plan| plan.choose()).transpose()
    }

    /// Checks the result of [`Evacuation::choose`].
    pub(crate) fn verify(&self, target: Option<&str>) -> Result<(), MoveObstacle> {
        match (self.plan()?, target) {
            (None, None) => Ok(()),
            (Some(plan), Some(target)) => plan.check_target(target),
            _ => Err(MoveObstacle::Changed),
        }
    }

    fn plan(&self) -> Result<Option<MigrationPlan<'a>>, MoveObstacle> {
        let (state, subject) = (self.state, self.subject);
        if let Some(awaited) = state.conflicts(Operation::FailOver, subject, Decision::Wait).next() {
            return Err(MoveObstacle::UnfinishedMigration(awaited.cause.urn.name().to_owned()));
        }
        // A volume in a storage pool needs a host to delete it.
        let is_released = subject.is_deleting()
            && (subject.urn.kind() == Kind::Instance
                || subject.pool().is_none() && !state.is_needed(subject));
        if is_released {
            return Ok(None);
        }
        Ok(Some(MigrationPlan::for_failover(
            state,
            subject,
            &self.volumes,
            self.host,
            self.host_of_origin()?,
        )))
    }

    /// Returns the host of the snapshot that one of the volumes is still being copied from: only that host can finish the copy.
    fn host_of_origin(&self) -> Result<Option<String>, MoveObstacle> {
        let origin = |volume: &&Object| match &volume.detail {
            Detail::Volume(copy)
                if copy.pool.is_some() && copy.may_need_source() && !volume.is_deleting() =>
            {
                self.state.by_uid(copy.copied_from?.volume)
            }
            _ => None,
        };
        let mut origins = self.volumes.iter().filter_map(origin);
        let Some(origin) = origins.find(|origin| self.volumes.iter().all(|own| own.uid != origin.uid)) else {
            return Ok(None);
        };
        match origin.placement().map(|placement| &*placement.host) {
            Some(host) if host == self.host => {
                Err(MoveObstacle::OriginMovesFirst(origin.urn.name().to_owned()))
            }
            host => Ok(host.map(str::to_owned)),
        }
    }
}

impl State {
    /// Returns the step that moves a resource off its fenced host; `None` unless it is due and a host can take it.
    pub fn evacuation_step(&self, urn: &Urn) -> Option<FailoverStep> {
        let due = Evacuation::due(self, self.get(urn)?)?;
        Some(FailoverStep::Evacuate {
            urn: urn.clone(),
            target: due.choose().ok()?,
            recovery: due.is_recovery,
        })
    }

    /// Returns the newest verified backup of a volume, and its point in time. One that may lack changes comes last.
    pub(crate) fn newest_backup(&self, volume: &Object) -> Option<(RestoredFrom, Timestamp)> {
        let usable = backups_of(self, &volume.urn, &[volume.uid])
            .filter(|(object, backup)| backup.is_verified() && !object.is_deleting());
        let (object, backup) = usable.max_by_key(|(object, backup)| {
            let is_suspect =
                self.core.version >= ClusterVersion::WITH_SAFEST_BACKUPS && object.may_lack_changes();
            (!is_suspect, backup.taken_at, object.created_at)
        })?;
        let size_gb = backup.disk(Some(volume.uid)).size_gb;
        let disk = Some(volume.uid).filter(|uid| *uid != backup.first.volume_uid);
        Some((RestoredFrom { backup: object.uid, volume: disk, size_gb }, backup.taken_at?))
    }
}
