//! Undoing a recovery: a volume returns to the file that it left on its failed host.
//!
//! ```text
//!   recovered: lost, or restored from a backup on another host ── adopt the old file ──> on the old host, with its instance
//! ```
//!
//! Invariants: no file is deleted, and the replaced copy becomes an orphan that can be adopted in turn; an instance gets the old
//! files of all its local volumes or of none; a guest that may be running never moves.

use rempart_api::Kind;
use rempart_api::compute::PowerState;
use rempart_api::fleet::{LastObject, LastVolume, LeftoverPart};

use crate::core::conflicts::{Decision, Operation};
use crate::core::object::{Detail, InstanceDetail, Object};
use crate::core::state::State;
use crate::core::version::ClusterVersion;
use crate::fleet::migration::MigrationPlan;
use crate::fleet::migration::obstacle::MoveObstacle;

/// An instance with its volumes, or an unattached volume, that can return to the host that has its old files.
pub(crate) struct RecoveryUndo<'a> {
    pub(crate) subject: &'a Object,
    /// The volumes, each with its old file if it has one.
    pub(crate) volumes: Vec<(&'a Object, Option<&'a LastVolume>)>,
}

/// A reason why a recovery cannot be undone.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UndoObstacle {
    #[error("instance {0} is being changed; try again afterwards")]
    InstanceBusy(String),
    #[error("instance {0} may be running; have its tenant stop it")]
    MayBeRunning(String),
    #[error("volume {0} {1}")]
    Volume(String, VolumeObstacle),
    #[error("the host cannot take it now ({0})")]
    Host(MoveObstacle),
    #[error("the file cannot get another name while that volume exists; omit --as")]
    Renamed,
}

/// A reason why one of the volumes cannot return.
#[derive(Debug, thiserror::Error)]
pub(crate) enum VolumeObstacle {
    #[error("is being copied; try again afterwards")]
    BeingCopied,
    #[error("is being changed; try again afterwards")]
    BeingChanged,
    #[error(
        "of the same instance has no file there; have the tenant detach the instance's data volumes, and attach them again afterwards"
    )]
    NoFile,
    #[error("has a snapshot or an unfinished backup of its present data; have its tenant delete that")]
    HasSnapshot,
}

impl State {
    /// Returns the complete file that `host` still has of a volume that is lost, or was restored from a backup elsewhere.
    pub(crate) fn file_left_behind(&self, volume: &Object, host: &str) -> Option<&LastVolume> {
        let Detail::Volume(detail) = &volume.detail else { return None };
        let reporter = self.host_detail(host)?;
        let left = reporter.report.leftovers.iter().find(|left| left.uid == volume.uid)?;
        let LastObject::Volume(file) = &left.last_desired.as_ref()?.object else { return None };
        let is_usable = self.core.version >= ClusterVersion::WITH_RECOVERY_UNDO
            && (detail.gone || detail.restored_from().is_some())
            && self.has_left(volume, host)
            && !volume.is_deleting()
            && left.parts.contains(&LeftoverPart::Volume)
            && !left.running
            && file.pool.is_none()
            && !reporter.orders.contains_key(&volume.uid);
        is_usable.then_some(file)
    }
}

impl<'a> RecoveryUndo<'a> {
    /// Plans the return of `volume` to `host`, or returns the obstacle.
    pub(crate) fn plan(state: &'a State, volume: &'a Object, host: &str) -> Result<Self, UndoObstacle> {
        let user = state.referrers(&volume.urn).find(|user| user.urn.kind() == Kind::Instance);
        let subject = user.map_or(volume, |user| &**user);
        let source = volume.placement().map_or("", |placement| &placement.host);
        let volumes = state.volumes_moving_with(subject);
        let is_fenced = state.is_fenced_for(source, &volumes);
        if let Detail::Instance(instance) = &subject.detail {
            let is_changing = !subject.is_on_host(source)
                || subject.is_deleting()
                || state.is_in_unfinished_migration(subject.uid)
                || state.own_conflicts(Operation::UndoRecovery, subject, Decision::Refuse).next().is_some();
            if is_changing {
                return Err(UndoObstacle::InstanceBusy(subject.urn.name().to_owned()));
            }
            // A guest cannot start without one of its volumes, although its tenant may have tried.
            let cannot_start =
                instance.power_state == PowerState::Off && state.lost_volume_of(subject).is_some();
            if !is_fenced && !cannot_start && !is_stopped(instance) {
                return Err(UndoObstacle::MayBeRunning(subject.urn.name().to_owned()));
            }
        }
        let files: Vec<_> = volumes.iter().map(|own| (*own, state.file_left_behind(own, host))).collect();
        for (own, file) in &files {
            check_volume(state, own, file.is_some(), is_fenced)
                .map_err(|why| UndoObstacle::Volume(own.urn.name().to_owned(), why))?;
        }
        let plan = MigrationPlan::for_failover(state, subject, &volumes, source, None);
        plan.check_return(host).map_err(UndoObstacle::Host)?;
        Ok(Self { subject, volumes: files })
    }
}

/// Returns whether the host has confirmed that the guest is off, so that no earlier order can start it any more.
fn is_stopped(instance: &InstanceDetail) -> bool {
    !instance.power.on
        && instance.power_state == PowerState::Off
        && instance.executed_power_generation == instance.power.generation
}

fn check_volume(
    state: &State,
    volume: &Object,
    has_file: bool,
    is_fenced: bool,
) -> Result<(), VolumeObstacle> {
    let Detail::Volume(detail) = &volume.detail else { return Ok(()) };
    let mut snapshots = state.snapshots_of(&volume.urn).map(|(snapshot, _)| snapshot);
    if state.check_conflicts(Operation::UndoRecovery, volume).is_err()
        || state.is_in_unfinished_migration(volume.uid)
    {
        Err(VolumeObstacle::BeingCopied)
    } else if detail.pool.is_some() {
        let is_busy = !detail.work.is_done() || snapshots.any(|snapshot| state.keeps_host_busy(snapshot));
        if is_busy && !is_fenced { Err(VolumeObstacle::BeingChanged) } else { Ok(()) }
    } else if !has_file {
        Err(VolumeObstacle::NoFile)
    } else if !detail.gone && snapshots.next().is_some() {
        Err(VolumeObstacle::HasSnapshot)
    } else {
        Ok(())
    }
}
