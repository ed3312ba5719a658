//! Plans the steps of one volume.

use super::{Action, Claim, ObjectPlan, Obstacle, PlanInput, Progress, snapshot};
use crate::desired::{Object, Presence, Restore, Upload, Volume};
use crate::disk::image::ImageState;
use crate::disk::volume::VolumeMetadata;
use crate::vm::Domain;
use crate::world::VolumeState;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

pub(super) fn plan(input: PlanInput<'_>, volume: &Volume) -> ObjectPlan {
    let plan = steps(input, volume);
    let source = plan.actions.iter().find_map(|action| match action {
        Action::CopySnapshot { from, .. } => Some(from.volume),
        _ => None,
    });
    // QEMU has the key of a volume that it merges.
    let is_opened = volume.presence == Presence::Present
        && !matches!(plan.actions[..], [] | [Action::MergeOverlay { guest: Some(_), .. }]);
    missing_key(input, [volume.uid].into_iter().chain(source))
        .filter(|_| is_opened)
        .map_or(plan, ObjectPlan::blocked)
}

/// Returns the obstacle if the key of one of these volumes is missing.
pub(super) fn missing_key(input: PlanInput<'_>, mut volumes: impl Iterator<Item = Uuid>) -> Option<Obstacle> {
    let uid = volumes.find(|uid| input.world.missing_keys.contains(uid))?;
    let volume = &input.ledger.volumes.get(&uid)?.volume;
    let name =
        volume.origin.as_ref().and_then(|origin| origin.reference.rsplit('/').next()).unwrap_or("VOLUME");
    Some(match (&volume.customer_key, volume.workspace_key) {
        (Some(_), _) => Obstacle::Locked(name.to_owned()),
        (None, Some(_)) => Obstacle::WorkspaceKeyMissing,
        (None, None) => Obstacle::KeyMissing,
    })
}

fn steps(input: PlanInput<'_>, volume: &Volume) -> ObjectPlan {
    let state = input.world.volumes.get(&volume.uid);
    if let Some(plan) = drop_captures(input, volume) {
        return plan;
    }
    match (volume.presence, state) {
        (_, Some(VolumeState::Unreachable(why))) => {
            ObjectPlan::blocked(Obstacle::PoolUnavailable(why.clone()))
        }
        (_, Some(VolumeState::Unlinked)) => {
            let link = volume.pool.clone().map(|pool| Action::LinkVolume(volume.uid, pool));
            ObjectPlan::new(link.into_iter().collect(), [Claim::Volume(volume.uid)].into())
        }
        (Presence::Absent, None) => ObjectPlan::idle(Progress::Reached),
        (Presence::Absent, Some(_)) => delete(input, volume),
        (Presence::Present, None | Some(VolumeState::LinkOnly)) => create(input, volume),
        (Presence::Present, Some(VolumeState::Unreadable(why))) => {
            ObjectPlan::blocked(Obstacle::VolumeUnreadable(why.clone()))
        }
        (Presence::Present, Some(VolumeState::Exists(file))) => match mismatch(input, volume, file) {
            None => verify(input, volume)
                .or_else(|| snapshot::plan(input, volume, file))
                .unwrap_or_else(|| capture(input, volume)),
            Some(FileMismatch::ToRestore(desired)) => {
                free_space(input, volume, file).unwrap_or_else(|| restore(input, volume.uid, file, desired))
            }
            Some(FileMismatch::ToEncrypt) => encrypt(input, volume.uid, file),
            Some(FileMismatch::HasOverlay) => merge(input, volume.uid),
            Some(FileMismatch::TooSmall) => {
                free_space(input, volume, file).unwrap_or_else(|| grow(input, volume))
            }
            Some(FileMismatch::Obstacle(obstacle)) => ObjectPlan::blocked(obstacle),
        },
    }
}

/// Plans the verification of an upload, unless the volume has matched its checksum. The controllers take a volume that is reported as
/// present for verified.
fn verify(input: PlanInput<'_>, volume: &Volume) -> Option<ObjectPlan> {
    let expected = match volume.upload.as_ref()? {
        Upload::Verifying(expected) => expected,
        Upload::Forgotten(checksum) => {
            return Some(ObjectPlan::blocked(Obstacle::UploadForgotten(checksum.clone())));
        }
        Upload::Open | Upload::Complete(_) => return None,
    };
    let Some(found) = input.world.checksums.get(&volume.uid).map(ToString::to_string) else {
        let verify = Action::VerifyUpload { volume: volume.uid, checksum: expected.clone() };
        return Some(ObjectPlan::new(vec![verify], [Claim::Volume(volume.uid)].into()));
    };
    (found != *expected).then(|| ObjectPlan::blocked(Obstacle::UploadMismatch(found)))
}

/// Returns whether the volume awaits the rest of its upload, or its verification.
pub(super) fn is_incomplete(input: PlanInput<'_>, volume: Uuid) -> bool {
    input.ledger.volumes.get(&volume).is_some_and(|record| record.volume.is_incomplete())
}

/// Plans the deletion of a snapshot ahead of a step that cannot succeed while the storage is full.
fn free_space(input: PlanInput<'_>, volume: &Volume, file: &VolumeMetadata) -> Option<ObjectPlan> {
    let plan = snapshot::plan(input, volume, file)?;
    matches!(plan.actions[..], [Action::DropSnapshot { .. }])
        .then_some(ObjectPlan { progress: Progress::Working, ..plan })
}

/// Returns whether a guest may be started on the volume.
pub(super) fn is_ready(input: PlanInput<'_>, volume: Uuid) -> bool {
    check_file(input, volume, |mismatch| mismatch.is_none())
}

/// Returns whether the volume's plan is the single short step that creates its file, with its image already prepared.
pub(super) fn is_created_next(input: PlanInput<'_>, volume: Uuid) -> bool {
    let record =
        input.ledger.volumes.get(&volume).filter(|record| record.listed && record.volume.pool.is_none());
    let record = record.filter(|_| !input.ledger.is_held(Object::Volume(volume)));
    record.is_some_and(|record| matches!(*plan(input, &record.volume).actions, [Action::CreateVolume { .. }]))
}

/// Returns whether a guest may keep running on the volume. A volume that has yet to grow is still usable.
pub(super) fn is_usable(input: PlanInput<'_>, volume: Uuid) -> bool {
    check_file(input, volume, |mismatch| {
        !matches!(
            mismatch,
            Some(FileMismatch::Obstacle(_) | FileMismatch::ToRestore(_) | FileMismatch::ToEncrypt)
        )
    })
}

fn check_file(input: PlanInput<'_>, volume: Uuid, accept: impl FnOnce(Option<FileMismatch>) -> bool) -> bool {
    let Some(record) = input.ledger.volumes.get(&volume) else { return false };
    record.volume.presence == Presence::Present
        && !input.ledger.is_held(Object::Volume(volume))
        && match input.world.volumes.get(&volume) {
            Some(VolumeState::Exists(file)) => accept(mismatch(input, &record.volume, file)),
            _ => false,
        }
}

enum FileMismatch {
    ToRestore(Restore),
    ToEncrypt,
    TooSmall,
    HasOverlay,
    Obstacle(Obstacle),
}

fn mismatch(input: PlanInput<'_>, volume: &Volume, file: &VolumeMetadata) -> Option<FileMismatch> {
    let base =
        volume.source.as_ref().map(|blob| (input.host.images.file(blob), blob.format.name().to_owned()));
    if file.encrypted && !volume.encrypted {
        return Some(FileMismatch::Obstacle(Obstacle::VolumeEncrypted));
    }
    let base = base.filter(|_| volume.pool.is_none() && volume.encrypted_source.is_none());
    if !volume.encrypting && (file.base != base || file.encrypted != volume.encrypted) {
        return Some(FileMismatch::Obstacle(Obstacle::VolumeMismatch));
    }
    if input.world.overlays.contains(&volume.uid) {
        return Some(FileMismatch::HasOverlay);
    }
    if volume.encrypting && (!file.encrypted || file.base.is_some()) {
        return Some(FileMismatch::ToEncrypt);
    }
    let restored = input.ledger.volumes.get(&volume.uid).and_then(|record| record.restored);
    if let Some(desired) = volume.restore.filter(|desired| restored != Some(desired.id)) {
        return Some(FileMismatch::ToRestore(desired));
    }
    match file.virtual_size_bytes.cmp(&volume.size_bytes) {
        std::cmp::Ordering::Less => Some(FileMismatch::TooSmall),
        std::cmp::Ordering::Equal => None,
        std::cmp::Ordering::Greater => Some(FileMismatch::Obstacle(Obstacle::ShrinkRefused)),
    }
}

/// Returns whether the volume had a file, or `None` if unknown. The evidence is a domain that lists the file: domains are defined
/// only after their volumes exist.
fn had_file(input: PlanInput<'_>, volume: Uuid) -> Option<bool> {
    for uid in input.ledger.users(volume) {
        let domain = input.world.domains.as_ref()?.get(&uid);
        if domain.is_some_and(|domain| domain.attached.disks.contains_key(&volume)) {
            return Some(true);
        }
    }
    Some(false)
}

fn create(input: PlanInput<'_>, volume: &Volume) -> ObjectPlan {
    // A new file in place of a received one would pass for the proof after which the source deletes its copy.
    if volume.pool.as_ref().is_some_and(|pool| pool.made)
        || input.ledger.is_migrating(Object::Volume(volume.uid))
    {
        return ObjectPlan::blocked(Obstacle::VolumeLost);
    }
    match had_file(input, volume.uid) {
        Some(false) => {}
        Some(true) => return ObjectPlan::blocked(Obstacle::VolumeLost),
        None => return ObjectPlan::idle(Progress::Unknown),
    }
    let mut actions = Vec::new();
    let mut claims = BTreeSet::from([Claim::Volume(volume.uid)]);
    if let Some(blob) = &volume.source {
        match input.world.images.get(blob) {
            Some(ImageState::Verified) => {}
            Some(ImageState::Unverified) => {
                actions.push(Action::VerifyBase(blob.clone()));
                claims.insert(Claim::Image(blob.sha256.clone()));
            }
            Some(ImageState::Missing | ImageState::Refused) | None => {
                // The volume is not claimed: it may be deleted long before a large image has arrived.
                let claims = [Claim::Image(blob.sha256.clone())].into();
                return ObjectPlan::new(vec![Action::FetchImage(blob.clone())], claims);
            }
        }
    }
    let (uid, size_bytes, base) = (volume.uid, volume.size_bytes, volume.source.clone());
    actions.push(match volume.copied_from {
        Some(from) => {
            claims.insert(Claim::Snapshots(from.volume));
            Action::CopySnapshot { from, volume: uid, size_bytes, base }
        }
        None if volume.from_backup => Action::RestoreBackup { volume: uid, size_bytes },
        None => match base.clone().zip(volume.encrypted_source) {
            Some(upload) => Action::CopyUpload { volume: uid, size_bytes, upload },
            None => Action::CreateVolume { volume: uid, size_bytes, base },
        },
    });
    ObjectPlan::new(actions, claims)
}

/// Plans a rollback. Controllers request one only while no guest is on; a guest that is running anyway is not disturbed.
fn restore(input: PlanInput<'_>, volume: Uuid, file: &VolumeMetadata, desired: Restore) -> ObjectPlan {
    if !file.snapshots.contains_key(&desired.snapshot) {
        return ObjectPlan::blocked(Obstacle::SnapshotLost);
    }
    replace_data(input, volume, Action::RestoreVolume { volume, restore: desired })
}

/// Plans the encryption of a volume. The copy would lack its snapshots, so the controllers request it only without any.
fn encrypt(input: PlanInput<'_>, volume: Uuid, file: &VolumeMetadata) -> ObjectPlan {
    if !file.snapshots.is_empty() {
        return ObjectPlan::blocked(Obstacle::VolumeMismatch);
    }
    replace_data(input, volume, Action::EncryptVolume(volume))
}

/// Plans a step that replaces all of a volume's data, unless a guest may have it open.
fn replace_data(input: PlanInput<'_>, volume: Uuid, action: Action) -> ObjectPlan {
    let Some(domains) = &input.world.domains else { return ObjectPlan::idle(Progress::Unknown) };
    match users(input, domains, volume) {
        VolumeUsers { running: Some(_), .. } => ObjectPlan::blocked(Obstacle::VolumeInUse),
        VolumeUsers { maybe_unknown_domain: true, .. } => ObjectPlan::blocked(Obstacle::UnexpectedDomain),
        _ => ObjectPlan::new(vec![action], [Claim::Volume(volume), Claim::Snapshots(volume)].into()),
    }
}

fn merge(input: PlanInput<'_>, volume: Uuid) -> ObjectPlan {
    let Some(domains) = &input.world.domains else { return ObjectPlan::idle(Progress::Unknown) };
    let guest = users(input, domains, volume).running;
    let claims =
        [Claim::Volume(volume), Claim::Snapshots(volume)].into_iter().chain(guest.map(Claim::Instance));
    ObjectPlan::new(vec![Action::MergeOverlay { volume, guest }], claims.collect())
}

fn grow(input: PlanInput<'_>, volume: &Volume) -> ObjectPlan {
    let Some(domains) = &input.world.domains else { return ObjectPlan::idle(Progress::Unknown) };
    match users(input, domains, volume.uid) {
        VolumeUsers { running: Some(instance), .. } => ObjectPlan::new(
            vec![Action::GrowRunning { instance, volume: volume.uid, size_bytes: volume.size_bytes }],
            [Claim::Volume(volume.uid), Claim::Instance(instance)].into(),
        ),
        VolumeUsers { maybe_unknown_domain: true, .. } => ObjectPlan::blocked(Obstacle::UnexpectedDomain),
        _ => ObjectPlan::new(
            vec![Action::GrowVolume { volume: volume.uid, size_bytes: volume.size_bytes }],
            [Claim::Volume(volume.uid)].into(),
        ),
    }
}

/// Plans a capture. Captures do not affect the volume's progress.
fn capture(input: PlanInput<'_>, volume: &Volume) -> ObjectPlan {
    let Some(image) = volume.capture else { return ObjectPlan::idle(Progress::Reached) };
    let copied = input.world.captures.get(&volume.uid).is_some_and(|images| images.contains(&image));
    let (action, claim) = if copied {
        // A guest may be started meanwhile: the volume itself is not needed any more.
        let send = Action::SendCapture { volume: volume.uid, epoch: volume.epoch, image };
        (send, Claim::Captures(volume.uid))
    } else {
        let quiet = input.world.domains.as_ref().is_some_and(|domains| {
            let users = users(input, domains, volume.uid);
            users.running.is_none() && !users.maybe_unknown_domain
        });
        if !quiet {
            return ObjectPlan::idle(Progress::Reached);
        }
        (Action::CaptureVolume { volume: volume.uid, image }, Claim::Volume(volume.uid))
    };
    ObjectPlan { progress: Progress::Reached, ..ObjectPlan::new(vec![action], [claim].into()) }
}

/// Plans the deletion of the volume's captures that are not, or no longer, requested.
fn drop_captures(input: PlanInput<'_>, volume: &Volume) -> Option<ObjectPlan> {
    let requested = volume.capture.filter(|_| volume.presence == Presence::Present);
    let images = input.world.captures.get(&volume.uid)?;
    let actions: Vec<_> = images
        .iter()
        .filter(|image| Some(**image) != requested)
        .map(|image| Action::DropCapture { volume: volume.uid, image: *image })
        .collect();
    (!actions.is_empty()).then(|| ObjectPlan::new(actions, [Claim::Captures(volume.uid)].into()))
}

fn delete(input: PlanInput<'_>, volume: &Volume) -> ObjectPlan {
    let Some(domains) = &input.world.domains else { return ObjectPlan::idle(Progress::Unknown) };
    match users(input, domains, volume.uid) {
        VolumeUsers { staying: true, .. } => ObjectPlan::blocked(Obstacle::VolumeInUse),
        VolumeUsers { maybe_unknown_domain: true, .. } => ObjectPlan::blocked(Obstacle::UnexpectedDomain),
        VolumeUsers { leaving: true, .. } => ObjectPlan::idle(Progress::Working),
        _ => ObjectPlan::new(vec![Action::DeleteVolume(volume.uid)], [Claim::Volume(volume.uid)].into()),
    }
}

/// The kinds of domains that use a volume.
#[derive(Default)]
pub(super) struct VolumeUsers {
    /// A running domain that has the volume open.
    pub(super) running: Option<Uuid>,
    /// Whether a domain that stays on this host uses the volume.
    staying: bool,
    /// Whether the volume is used by a domain that is being removed, or that is off and about to be redefined without it.
    leaving: bool,
    /// Whether one of our domains is missing from the ledger, and so might use the volume.
    pub(super) maybe_unknown_domain: bool,
}

pub(super) fn users(input: PlanInput<'_>, domains: &BTreeMap<Uuid, Domain>, volume: Uuid) -> VolumeUsers {
    let mut users = VolumeUsers::default();
    for (uid, domain) in domains {
        let Some(record) = input.ledger.instances.get(uid) else {
            users.maybe_unknown_domain |= domain.definition.is_some();
            continue;
        };
        let is_attached = domain.attached.disks.contains_key(&volume);
        let is_desired = record.instance.volumes().any(|used| used == volume);
        if is_attached || is_desired {
            if domain.running && is_attached {
                users.running = Some(*uid);
            }
            let awaits_redefinition = record.listed && !domain.running && !is_desired;
            let leaving = record.instance.presence == Presence::Absent || awaits_redefinition;
            users.staying |= !leaving;
            users.leaving |= leaving;
        }
    }
    users
}
