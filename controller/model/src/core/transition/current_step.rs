//! Which step an object is in.

use rempart_api::fleet::HostState;
use rempart_api::migration::{MigrationPhase, MigrationProgress};
use rempart_api::{Kind, Phase, Timestamp};

use super::{Overdue, Step};
use crate::core::object::instance::{is_converged, is_on, is_settled};
use crate::core::object::{
    BackupDetail, Detail, HostDetail, ImageDetail, InstanceDetail, ModelDetail, Object, ObservedState,
    SnapshotDetail, VolumeDetail,
};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::state::queries::host_state;
use crate::core::tx::resume_phase;
use crate::core::version::ClusterVersion;

/// The step that an object is in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CurrentStep {
    /// The step.
    pub step: Step,
    /// Approximate start of the step: `State` records the times of states, not of each step within a state.
    pub since: Timestamp,
}

/// Returns the object's current step; `None` if nothing is pending, or if the pending step is another object's (objects on a lost
/// host wait for that host).
pub fn current_step(state: &State, object: &Object) -> Option<CurrentStep> {
    let own = own_step(state, object)?;
    // A host does nothing else for the members of a migration, so the steps' own deadlines must not run.
    let captured = if let Detail::Image(image) = &object.detail { image.source } else { None };
    let mut volumes = object.snapshot_volumes().iter().map(|member| member.uid).chain(captured);
    let is_held = own.step.info().owner == super::StepOwner::Agent
        && own.step != Step::Failing
        && (state.is_transferring(object)
            || volumes.any(|uid| state.by_uid(uid).is_some_and(|volume| state.is_transferring(volume))));
    Some(if is_held { CurrentStep { step: Step::AwaitingMigration, ..own } } else { own })
}

fn own_step(state: &State, object: &Object) -> Option<CurrentStep> {
    match &object.detail {
        Detail::Instance(instance) => of_instance(state, object, instance),
        Detail::Volume(volume) => of_volume(object, volume, || state.referrers(&object.urn).next().is_some()),
        Detail::Image(image) if !object.is_deleting() => of_image(state, object, image),
        Detail::Host(host) if !object.is_deleting() => of_host(state, object, host),
        Detail::Snapshot(snapshot) => of_snapshot(object, snapshot),
        Detail::Model(model) if !object.is_deleting() => of_model(object, model),
        Detail::Backup(backup) => of_backup(object, backup),
        Detail::Migration(migration) => of_migration(&migration.progress),
        Detail::Account(_) => of_account(object),
        Detail::WorkspaceKey(_) if object.is_deleting() => {
            Some(CurrentStep { step: Step::DestroyingKey, ..held(object) })
        }
        _ if object.urn.kind() == Kind::Tenant => of_tenant(state, object),
        _ => object.is_deleting().then(|| held(object)),
    }
}

/// Returns whether [`current_step`] may find a step, judging from the object alone. Defines the `in_flight` index of `State`.
pub(crate) fn may_be_in_flight(object: &Object) -> bool {
    if object.is_deleting() {
        return true;
    }
    match (&object.spec, &object.detail) {
        (_, Detail::Instance(instance)) => {
            instance.work.observed().failure.is_some() || !is_converged(instance)
        }
        (_, Detail::Volume(volume)) => of_volume(object, volume, || false).is_some(),
        (_, Detail::Image(image)) => image.source.is_some() || image.running_download().is_some(),
        (_, Detail::Model(model)) => of_model(object, model).is_some(),
        (_, Detail::Snapshot(snapshot)) => of_snapshot(object, snapshot).is_some(),
        (_, Detail::Backup(backup)) => of_backup(object, backup).is_some(),
        (_, Detail::Host(host)) => {
            host.drain.is_some()
                || !matches!(host_state(object, host), HostState::Ready | HostState::Cordoned)
        }
        (_, Detail::Migration(migration)) => of_migration(&migration.progress).is_some(),
        (_, Detail::Account(_)) => of_account(object).is_some(),
        (Spec::Tenant(tenant), _) => tenant.suspended,
        _ => false,
    }
}

/// Returns the object's overdue record, if it still applies.
pub fn overdue<'a>(state: &State, object: &'a Object) -> Option<&'a Overdue> {
    object.overdue.as_deref().filter(|overdue| is_current(state, object, overdue))
}

/// Returns whether an overdue record still applies. A timeout failure lasts until the next request or until the step succeeds.
pub(crate) fn is_current(state: &State, object: &Object, overdue: &Overdue) -> bool {
    if overdue.resource_version != object.resource_version {
        return false;
    }
    let Some(now) = current_step(state, object) else { return false };
    let failed = object.status.state == Phase::Error && overdue.step.fails();
    // The host generation can change without a request, e.g. when a volume is also to be copied.
    let same = overdue.host_generation == object.host_generation()
        && overdue.step == now.step
        && overdue.since == now.since;
    failed || same
}

fn entered(object: &Object) -> Timestamp {
    object.status.conditions.first().map_or(object.modified_at, |newest| newest.last_transition_at())
}

/// Returns the step of a failing object. It counts from the start of the failure, not from a state that may be a month old.
fn failing(object: &Object, observed: &ObservedState) -> CurrentStep {
    let entered = entered(object);
    let since = observed.failing_since.map_or(entered, |since| since.max(entered));
    let awaits_key = observed.obstacle().is_some_and(|failure| failure.awaits_key());
    CurrentStep { step: if awaits_key { Step::AwaitingKey } else { Step::Failing }, since }
}

fn held(object: &Object) -> CurrentStep {
    CurrentStep { step: Step::Held, since: object.deleted_at.unwrap_or(object.modified_at) }
}

fn of_instance(state: &State, object: &Object, instance: &InstanceDetail) -> Option<CurrentStep> {
    let at = |step| Some(CurrentStep { step, since: entered(object) });
    if instance.work.placement().is_none() {
        let is_gathering = state.core().version >= ClusterVersion::WITH_SAFE_DRAINS
            && state
                .linked(object, rempart_api::Kind::BlockStorage)
                .any(|volume| volume.incoming().is_some());
        let step = if is_gathering { Step::AwaitingMigration } else { Step::AwaitingHost };
        return if object.is_deleting() { Some(held(object)) } else { at(step) };
    }
    if instance.work.observed().obstacle().is_some() {
        return Some(failing(object, instance.work.observed()));
    }
    if object.is_deleting() {
        return at(Step::RemovingGuest);
    }
    if is_converged(instance) {
        return None;
    }
    if is_settled(instance) {
        return at(Step::AwaitingMigration);
    }
    // An instance may be started before it is created.
    if (!instance.work.is_provisioned() || instance.work.observed().has_resumed())
        && state.core().version >= ClusterVersion::WITH_INSTANCE_ACTIONS
        && volumes_of(state, object).any(|(_, volume)| is_unmade(volume))
    {
        return at(Step::PreparingVolumes);
    }
    if instance.executed_power_generation < instance.power.generation {
        return at(match (instance.power.on, instance.power.restart) {
            (true, true) => Step::RestartingGuest,
            (true, false) => Step::StartingGuest,
            (false, _) => Step::StoppingGuest,
        });
    }
    if !instance.work.is_done() {
        return at(match object.status.state {
            _ if volumes_of(state, object).any(|(_, volume)| is_unmade(volume)) => Step::PreparingVolumes,
            _ if !instance.leaving.is_empty() => Step::DetachingVolume,
            Phase::Creating => Step::DefiningGuest,
            Phase::Error if resume_phase(&object.status) == Phase::Creating => Step::DefiningGuest,
            _ => Step::ChangingGuest,
        });
    }
    // The guest was on, and no stop was requested.
    let since = instance.power_state_since.unwrap_or_else(|| entered(object));
    Some(CurrentStep { step: Step::ReturningGuest, since })
}

pub(crate) fn is_unmade(volume: &VolumeDetail) -> bool {
    !volume.work.is_provisioned() || volume.work.observed().has_resumed() || volume.encrypting
}

pub(crate) fn volumes_of<'a>(
    state: &'a State,
    object: &'a Object,
) -> impl Iterator<Item = (&'a Object, &'a VolumeDetail)> {
    let hardware = match &object.detail {
        Detail::Instance(instance) => instance.hardware.as_ref(),
        _ => None,
    };
    let disks = hardware.into_iter().flat_map(|hardware| &hardware.disks);
    disks.filter_map(|disk| {
        let object = state.by_uid(disk.volume)?;
        match &object.detail {
            Detail::Volume(volume) => Some((&**object, &**volume)),
            _ => None,
        }
    })
}

fn of_volume(object: &Object, volume: &VolumeDetail, is_used: impl Fn() -> bool) -> Option<CurrentStep> {
    let at = |step| Some(CurrentStep { step, since: entered(object) });
    if object.is_deleting() && (volume.work.placement().is_none() || is_used()) {
        return Some(held(object));
    }
    volume.work.placement()?;
    if volume.work.observed().obstacle().is_some() {
        return Some(failing(object, volume.work.observed()));
    }
    if object.is_deleting() {
        return at(Step::RemovingVolume);
    }
    if volume.realised_size_gb.is_some() && !volume.encrypting {
        return at(Step::GrowingVolume);
    }
    if volume.is_incomplete() && volume.work.is_provisioned() {
        return Some(CurrentStep { step: Step::UploadingVolume, since: object.modified_at });
    }
    if !volume.work.is_done() || is_unmade(volume) {
        // Time spent waiting for the key does not count.
        return Some(CurrentStep {
            step: Step::MaterialisingVolume,
            ..failing(object, volume.work.observed())
        });
    }
    None
}

fn of_image(state: &State, object: &Object, image: &ImageDetail) -> Option<CurrentStep> {
    let at = |step| Some(CurrentStep { step, since: entered(object) });
    if let Some(download) = image.running_download() {
        return Some(CurrentStep { step: Step::DownloadingImage, since: download.since });
    }
    image.source?;
    let Some((volume, capture)) = state.copied_to(object.uid, image) else { return at(Step::Lost) };
    let in_use = state.referrers(&volume.urn).any(|user| is_on(user));
    match (capture.failure.is_some(), in_use) {
        (true, _) => at(Step::Failing),
        (false, true) => at(Step::AwaitingPowerOff),
        (false, false) => at(Step::CopyingVolume),
    }
}

fn of_snapshot(object: &Object, snapshot: &SnapshotDetail) -> Option<CurrentStep> {
    let step = match (object.is_deleting(), snapshot.is_taken()) {
        (true, _) => Step::RemovingSnapshot,
        (false, false) => Step::TakingSnapshot,
        (false, true) => snapshot.restore.map(|_| Step::RestoringSnapshot)?,
    };
    Some(CurrentStep { step, since: entered(object) })
}

fn of_backup(object: &Object, backup: &BackupDetail) -> Option<CurrentStep> {
    let step = match (object.is_deleting(), backup.is_stored()) {
        (true, _) => Step::RemovingBackup,
        (false, false) => Step::MakingBackup,
        (false, true) if backup.verified_at.is_none() && !backup.broken => Step::VerifyingBackup,
        (false, true) => return None,
    };
    Some(CurrentStep { step, since: entered(object) })
}

fn of_migration(progress: &MigrationProgress) -> Option<CurrentStep> {
    let step = match progress.phase {
        MigrationPhase::Preparing | MigrationPhase::Queued | MigrationPhase::Stopping => {
            Step::PreparingMigration
        }
        MigrationPhase::Transferring => Step::Transferring,
        MigrationPhase::Confirming | MigrationPhase::CleaningUp => Step::FinishingMigration,
        MigrationPhase::Finished | MigrationPhase::Unknown => return None,
    };
    Some(CurrentStep { step, since: progress.since })
}

fn of_host(state: &State, object: &Object, host: &HostDetail) -> Option<CurrentStep> {
    let at = |step, since: Option<Timestamp>| {
        Some(CurrentStep { step, since: since.unwrap_or(object.modified_at) })
    };
    let identity = host.identity.as_ref();
    match host_state(object, host) {
        HostState::Revoked => {
            state.on_host(object.urn.name()).next()?;
            at(Step::HostRevoked, identity.and_then(|identity| identity.revoked_at))
        }
        HostState::Joining if identity.is_none() => at(Step::JoiningHost, Some(object.created_at)),
        HostState::Joining => at(Step::IntroducingHost, identity.map(|identity| identity.enrolled_at)),
        HostState::Unreachable => at(Step::HostUnreachable, host.since),
        HostState::NoHypervisor => at(Step::HypervisorAway, host.report.hypervisor.since),
        HostState::Cordoned | HostState::Ready | HostState::Unknown => None,
    }
}

fn of_account(object: &Object) -> Option<CurrentStep> {
    let step = if object.is_deleting() { Step::RemovingAccount } else { Step::UpdatingAccount };
    (object.status.state != Phase::Active).then(|| CurrentStep { step, since: entered(object) })
}

fn of_tenant(state: &State, object: &Object) -> Option<CurrentStep> {
    if object.is_deleting() {
        let keys =
            state.of_tenant(Kind::WorkspaceKey, object.urn.name()).filter(|key| key.is_deleting()).count();
        let awaits_only_keys = keys > 0 && keys as u64 == state.child_count(&object.urn);
        let step = if awaits_only_keys { Step::DestroyingKey } else { Step::WindingDownTenant };
        return Some(CurrentStep { step, ..held(object) });
    }
    let on = state.is_suspended(object.urn.name()) && state.sums(object.urn.name(), "").powered_on > 0;
    on.then_some(CurrentStep { step: Step::SuspendingTenant, since: object.modified_at })
}

fn of_model(object: &Object, model: &ModelDetail) -> Option<CurrentStep> {
    let is_in_hub = matches!(&object.spec, Spec::Model(spec) if spec.hub.is_some());
    let step = if is_in_hub { Step::DownloadingModel } else { Step::UploadingModel };
    matches!(model, ModelDetail::Awaited { .. }).then(|| CurrentStep { step, since: entered(object) })
}
