//! A restore in place: rolls an existing instance back to its backup.
//!
//! The backup is restored to new volumes, which replace the present ones as in a rebuild (`compute/offline.rs`). Nothing is overwritten,
//! so a backup that turns out to be unreadable costs no data. Volumes are matched by their disk serials, which every restore keeps.

use std::sync::Arc;

use rempart_api::hardware::HardwareProfile;
use rempart_api::workflow::{
    ChangeAction, KeepReason, NetworkOptions, ORIGINAL_IMAGE_ANNOTATION, Restore, predecessors,
};
use rempart_api::workspace::KUBERNETES_CLUSTER_LABEL;
use rempart_api::{Kind, Urn};

use super::apply_metadata;
use crate::compute::workflows::launch::CopySource;
use crate::core::command::{BatchStep, PutCommand};
use crate::core::conflicts::Operation;
use crate::core::object::{
    BackupDetail, Detail, Object, PendingBootVolume, PendingDataVolume, SnapshotGuest,
};
use crate::core::planner::Planner;
use crate::core::planner::lookup::has_serial_of;
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::permissions::VerbSet;

/// The boot volume and 64 data volumes.
const MAX_VOLUMES: usize = 65;

impl Planner<'_> {
    pub(super) fn restore_in_place(
        &mut self,
        urn: &Urn,
        backup: &Object,
        detail: &BackupDetail,
        request: &Restore,
    ) -> Result<(), Refusal> {
        if [&request.sku, &request.volume_sku, &request.zone].into_iter().any(Option::is_some)
            || request.network != NetworkOptions::default()
        {
            return Err(Refusal::invalid_at(
                "/inPlace",
                message!(
                    "restore.in-place-with-options",
                    "cannot be combined with another SKU, zone or network"
                ),
            ));
        }
        let (instance, state) = (self.existing(urn)?, self.state().clone());
        instance.check_not_protected()?;
        self.check_volumes_not_replaced(Operation::RestoreInPlace, &instance)?;
        let mut unmatched: Vec<&Object> = state.linked(&instance, Kind::BlockStorage).collect();
        self.check_restorable(&instance, &unmatched, backup, detail)?;
        // The id of the plan then covers the backup, which its changes would not otherwise name.
        self.reuse(backup);

        let mut restored = Vec::new();
        let copies = CopySource::of_backup(&backup.urn, detail, urn).copies(self, urn, None)?;
        for (position, (mut copy, disk)) in copies.into_iter().zip(detail.disks()).enumerate() {
            let saved = detail.settings.as_ref().and_then(|settings| settings.volumes.get(position));
            saved.inspect(|saved| apply_metadata(&mut copy, saved));
            // The boot volume is replaced even if a rebuild has given it another serial.
            let present =
                unmatched.iter().position(|volume| position == 0 || has_serial_of(volume, disk.volume_uid));
            // A pod's volume only happened to be on this node, and its claim names the present volume.
            if position > 0
                && (copy.labels.contains_key(KUBERNETES_CLUSTER_LABEL)
                    || present.is_some_and(|position| belongs_to_kubernetes(unmatched[position])))
            {
                self.warn(message!(
                    "restore.kubernetes-volume-skipped",
                    "{} belongs to Kubernetes, and is not restored",
                    disk.volume
                ));
                continue;
            }
            let new = match present.map(|position| unmatched.remove(position)) {
                Some(old) => self.replace_with_copy(&instance, old, copy, request.keep_volumes)?,
                None => {
                    let volume = self.free_name(&copy.urn.with_name(disk.volume.name()));
                    self.create(PutCommand { urn: volume.clone(), ..copy }, Some(urn))?;
                    PendingDataVolume { volume, replaces: None, delete_old: false }
                }
            };
            if disk.customer_key.is_some() {
                self.warn(message!(
                    "restore.volume-locked",
                    "{} is locked, so the guest starts again only after you unlock it",
                    new.volume
                ));
            }
            restored.push(new);
        }
        if restored.len() + unmatched.len() > MAX_VOLUMES {
            return Err(Refusal::conflict(message!(
                "restore.too-many-volumes",
                "{urn} would have too many volumes; detach those that are not in the backup"
            )));
        }
        for earlier in self.replaced_earlier(&instance) {
            self.warn(message!(
                "restore.earlier-volume-kept",
                "{earlier} has the data from before an unfinished rebuild or restore, and is kept"
            ));
        }
        for volume in unmatched.into_iter().filter(|volume| !belongs_to_kubernetes(volume)) {
            self.warn(message!(
                "restore.volume-not-in-backup",
                "{} is not in the backup, and stays attached with its present data",
                volume.urn
            ));
        }
        if let Some(settings) = &detail.settings {
            self.warn_of_other_profile(&instance, HardwareProfile::of(&settings.metadata.extensions));
        }

        let PendingDataVolume { volume, delete_old, .. } = restored.remove(0);
        let boot_volume = PendingBootVolume {
            volume,
            delete_old,
            data_volumes: restored,
            guest: guest_in(detail, &instance),
        };
        self.change_offline(
            &instance,
            BatchStep::RollBack { urn: urn.clone(), boot_volume: Box::new(boot_volume) },
        )?;
        if request.start { self.start(urn) } else { Ok(()) }
    }

    /// Refuses the backup of another instance, and one for which the guest would be stopped in vain.
    fn check_restorable(
        &self,
        instance: &Object,
        volumes: &[&Object],
        backup: &Object,
        detail: &BackupDetail,
    ) -> Result<(), Refusal> {
        let (urn, name) = (&instance.urn, &backup.urn);
        let is_original = self.state().targets(backup, Kind::Instance).any(|source| source == *urn)
            && backup.was_created_for(detail.instance_uid, instance);
        let boot_copy = volumes.iter().position(|volume| has_serial_of(volume, detail.first.volume_uid));
        // A restored instance shares its serials and instance-id with its original. So do later copies, whose data is not its own.
        let has_instance_id = matches!((&instance.detail, &detail.settings), (Detail::Instance(present), Some(saved))
            if present.instance_id(instance.uid) == saved.instance_id);
        let is_ancestor =
            backup.created_at <= instance.created_at && (boot_copy == Some(0) || has_instance_id);
        let why = match boot_copy {
            _ if detail.broken || self.state().get(&detail.target_urn()).is_none() => {
                message!(
                    "restore.backup-damaged",
                    "{name} is damaged, or its target was deleted; choose another backup"
                )
            }
            _ if !is_original && !is_ancestor => {
                message!(
                    "restore.other-instance",
                    "{name} was not taken from {urn}; restore it as a new instance instead"
                )
            }
            Some(position @ 1..) => message!(
                "restore.boot-serial-in-use",
                "{} has the disk serial of the backup's boot volume; detach it first",
                volumes[position].urn
            ),
            _ => return Ok(()),
        };
        Err(Refusal::conflict(why))
    }

    /// Creates a volume with the data of `copy`, and with the settings, SKU, owner and schedules of `old`.
    fn replace_with_copy(
        &mut self,
        instance: &Object,
        old: &Object,
        copy: PutCommand,
        keep_old: bool,
    ) -> Result<PendingDataVolume, Refusal> {
        let mut put = self.successor_of(old, &old.urn);
        // Counting from the first predecessor keeps repeated restores from lengthening the name.
        let first_name = predecessors(&put.annotations).next().unwrap_or_default();
        let volume = self.free_name(&copy.urn.with_name(first_name));
        put.urn = volume.clone();
        put.extensions.extend(
            copy.extensions.into_iter().filter(|(key, _)| rempart_api::settings::is_creation_only(key)),
        );
        put.annotations
            .extend(copy.annotations.into_iter().filter(|(key, _)| key == ORIGINAL_IMAGE_ANNOTATION));
        if let (Spec::BlockStorage(spec), Spec::BlockStorage(saved)) = (&mut put.spec, &copy.spec) {
            let spec = Arc::make_mut(spec);
            (spec.size_gb, spec.source_image_ref) = (spec.size_gb.max(saved.size_gb), None);
        }
        self.create(put, old.is_part_of(instance, true).then_some(&instance.urn))?;
        self.depend_on(old);
        // The old volume stays listed until it is deleted, because the instance returns to it if the restore fails.
        self.schedule_successor(&old.urn, &volume, true);

        let reasons = [
            (keep_old, KeepReason::Requested),
            (old.is_protected(), KeepReason::Protected),
            (self.state().is_kept_by_snapshots(&old.urn), KeepReason::HasSnapshots),
        ];
        let reason = reasons.into_iter().find_map(|(applies, reason)| applies.then_some(reason));
        match reason {
            Some(reason) => self.keep(&old.urn, reason),
            None => {
                self.authorise(&old.urn, VerbSet::DELETE, "delete")?;
                self.note(ChangeAction::Delete, &old.urn);
            }
        }
        Ok(PendingDataVolume { volume, replaces: Some(old.uid), delete_old: reason.is_none() })
    }
}

fn belongs_to_kubernetes(volume: &Object) -> bool {
    volume.labels.contains_key(KUBERNETES_CLUSTER_LABEL)
}

/// Returns how often `instance` had been reinitialised at the time of the backup, so that cloud-init does not repeat its first boot.
fn guest_in(backup: &BackupDetail, instance: &Object) -> Option<SnapshotGuest> {
    let (Detail::Instance(present), Some(settings)) = (&instance.detail, &backup.settings) else {
        return None;
    };
    let mut then = present.clone();
    let counter = settings.instance_id.strip_prefix(&format!("{}-", instance.uid));
    then.reinitialized = counter.and_then(|counter| counter.parse().ok());
    (then.instance_id(instance.uid) == settings.instance_id).then_some(SnapshotGuest {
        instance: instance.uid,
        reinitialized: then.reinitialized,
        profile: None,
    })
}
