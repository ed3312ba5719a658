//! Applies the creation, growth and upload of volumes, and their hosts' reports.

use std::sync::Arc;

use rempart_api::storage::BlockStorageSpec;
use rempart_api::{Kind, Phase, Urn};
use uuid::Uuid;

use super::space::SpaceRequest;
use crate::core::answer::{Answer, Outcome};
use crate::core::command::{FillCommand, VolumeReport};
use crate::core::conflicts::Operation;
use crate::core::object::{Detail, EncryptedUpload, Object, VolumeDetail};
use crate::core::planted::planted;
use crate::core::refusal::{Faults as _, Refusal};
use crate::core::spec::{Spec, check_digest};
use crate::core::stored_failures::NOT_RECOVERED;
use crate::core::tx::Tx;

impl Tx {
    pub(crate) fn admit_volume(
        &mut self,
        object: &mut Object,
        new: &BlockStorageSpec,
        old: Option<&Spec>,
    ) -> Result<(), Refusal> {
        let image = match &new.source_image_ref {
            Some(reference) if old.is_none() => {
                let urn = self.state.resolve(reference, Kind::Image, &object.urn);
                urn.ok().and_then(|urn| self.state.get(&urn).cloned())
            }
            _ => None,
        };
        if let Some(Spec::BlockStorage(old)) = old
            && new.size_gb > old.size_gb
        {
            self.check_space_on_target([(&*object, new.size_gb - old.size_gb)])?;
            let is_boot_volume = self.booting_from_volume(&object.urn).is_some();
            let operation =
                if is_boot_volume { Operation::GrowBootVolume } else { Operation::GrowDataVolume };
            self.state.check_conflicts(operation, object)?;
        }
        let Detail::Volume(detail) = &mut object.detail else { return Ok(()) };
        if let Some(image) = image
            && let (Spec::Image(spec), Detail::Image(image_detail)) = (&image.spec, &image.detail)
        {
            if let Some(why) = image_detail.why_incomplete(&image.urn) {
                return Err(Refusal::conflict_at("/spec/sourceImageRef", why));
            }
            let needed_gb = image_detail.disk().map_or(u64::from(image_detail.size_gb), |content| {
                content.virtual_size_bytes.div_ceil(1 << 30)
            });
            if u64::from(new.size_gb) < needed_gb {
                let why = message!(
                    "volume.smaller-than-image",
                    "the image requires at least {needed_gb} GB; got {} GB",
                    new.size_gb
                );
                return Err(Refusal::invalid_at("/spec/sizeGB", why));
            }
            detail.content.clone_from(&image_detail.content);
            detail.encrypted_upload.clone_from(&image_detail.encrypted);
            if let Some(container) = &image_detail.encrypted {
                detail.encrypted = true;
                detail.workspace_key = detail.workspace_key.or(container.workspace_key);
            }
            detail.boot = Some(spec.boot.unwrap_or_default());
        }
        if let Some(Spec::BlockStorage(old)) = old
            && old.size_gb != new.size_gb
        {
            let more_gb = new.size_gb - old.size_gb;
            if let Some(placement) = detail.work.placement()
                && !self.has_space(&SpaceRequest::of(detail.pool.as_deref(), more_gb), &placement.host)?
            {
                let why = message!(
                    "volume.grow-no-capacity",
                    "not enough free space for another {more_gb} GB where {} is stored; choose a smaller size",
                    object.urn
                );
                return Err(Refusal::conflict_at("/spec/sizeGB", why));
            }
            check_data_exists(&object.urn, detail)?;
            detail.work.change(object.resource_version);
            if detail.work.is_provisioned() {
                detail.realised_size_gb.get_or_insert(old.size_gb);
            }
        }
        Ok(())
    }

    /// Sets the content of a blank, unused volume at the end of an upload.
    pub(crate) fn fill(&mut self, fill: &FillCommand) -> Outcome {
        let mut object = (*self.expect(&fill.urn)?).clone();
        if object.is_deleting() {
            return Err(Refusal::conflict(message!("resource.deleting", "{} is being deleted", fill.urn)));
        }
        let Spec::BlockStorage(spec) = &object.spec else {
            return Err(Refusal::conflict(message!("volume.not-a-volume", "{} is not a volume", fill.urn)));
        };
        let content = fill.encrypted.as_ref().map_or(&fill.content, |upload| &upload.plaintext);
        let mut faults = Vec::new();
        check_digest(&mut faults, "/sha256", &content.sha256);
        if content.size_bytes == 0 {
            faults.add("/sizeBytes", message!("field.zero", "must not be 0"));
        }
        if content.virtual_size_bytes == 0 || content.virtual_size_bytes > u64::from(spec.size_gb) << 30 {
            let why = message!(
                "volume.content-size",
                "must be between 1 byte and the volume's size of {} GB; got {} bytes",
                spec.size_gb,
                content.virtual_size_bytes
            );
            faults.add("/virtualSizeBytes", why);
        }
        faults.into_result()?;
        let in_use = self.state.referrers(&fill.urn).next().is_some();
        let has_source = spec.source_image_ref.is_some();
        // Changes only the copy, which is written only if the command is accepted.
        object.count_request(self.now);
        let Detail::Volume(detail) = &mut object.detail else { return Ok(Answer::Accepted) };
        if detail.content.as_deref() == Some(&fill.content) {
            return Ok(Answer::Accepted);
        }
        // The volume was replaced during the upload, so its key does not open the container.
        let key_ids = [object.uid, EncryptedUpload::key_id_for(object.uid, self.state.core.version)];
        let is_replaced = fill.encrypted.as_ref().is_some_and(|upload| {
            !key_ids.contains(&upload.key_id)
                || !detail.encrypted
                || upload.workspace_key != detail.workspace_key
        });
        if is_replaced
            || has_source
            || detail.content.is_some()
            || detail.upload.is_some()
            || detail.work.placement().is_some()
            || in_use
        {
            return Err(Refusal::conflict(message!(
                "volume.not-blank",
                "{} already has content or is referenced by another resource; only a new, blank volume accepts an upload",
                fill.urn
            )));
        }
        detail.content = Some(Arc::new(fill.content.clone()));
        detail.encrypted_upload.clone_from(&fill.encrypted);
        detail.work.change(object.resource_version);
        object.status.enter(Phase::Updating, self.now);
        object.status.enter(Phase::Active, self.now);
        self.write(object);
        Ok(Answer::Accepted)
    }

    pub(crate) fn volume_report(&mut self, host: &str, report: &VolumeReport) {
        let Some(before) = self.bound(report.uid, host, report.epoch) else { return };
        // While it is needed, a deleted volume is desired present: its absence is then a failure, not the end.
        let may_go = before.is_deleting() && !self.state.is_needed(&before);
        let mut object = (*before).clone();
        let Detail::Volume(volume) = &mut object.detail else { return };
        let current = report.generation == volume.work.generation() || planted("generation-ignored");
        if !current || self.end_verification(&before, report) || self.adopt_encryption(&before, report) {
            return;
        }
        let observed = self.observed_state(&volume.work, volume.work.generation(), report.failure.as_ref());
        let absent = !report.present && report.failure.is_none();
        if absent && !may_go {
            return;
        }
        let capture_changed = volume.capture.as_mut().is_some_and(|capture| {
            let differs = capture.failure != report.capture_failure;
            capture.failure.clone_from(&report.capture_failure);
            differs
        });
        let lock_changed = std::mem::replace(&mut volume.locked, report.locked) != report.locked;
        let gains_tpm = report.has_tpm && !volume.has_tpm;
        volume.has_tpm |= gains_tpm;
        if absent {
            volume.work.unbind();
            let urn = object.urn.clone();
            self.write(object);
            self.finish_deletion(&urn);
        } else if capture_changed || lock_changed || gains_tpm || *volume.work.observed() != observed {
            volume.work.report(observed);
            if report.present && report.failure.is_none() {
                // The host must learn that the volume exists before any other host can take it over.
                if let Some(pool) = volume.pool.as_mut().filter(|pool| !pool.made) {
                    pool.made = true;
                    volume.work.change(before.resource_version);
                }
                // The volume is a full copy, so the controllers and the host can delete its source.
                if volume.encrypted_upload.take().is_some() | std::mem::take(&mut volume.encrypting) {
                    volume.content = None;
                    volume.work.change(before.resource_version);
                }
                if volume.imported_tpm.take().is_some() {
                    volume.work.change(before.resource_version);
                }
                self.finish_resize(&mut object);
            }
            self.write(object);
        }
        if let Some(snapshots) = &report.snapshots {
            self.observe_snapshots(&before.urn, snapshots);
        }
    }

    /// Ends a volume's pending growth, because it reached its size or its data is lost. No-op for other objects.
    pub(crate) fn finish_resize(&self, object: &mut Object) {
        let Detail::Volume(volume) = &mut object.detail else { return };
        if volume.realised_size_gb.take().is_some() && !object.is_deleting() {
            self.resume(object);
            object.status.enter(Phase::Active, self.now);
        }
    }

    /// Changes a volume's detail, and starts a new host generation.
    pub(crate) fn change_volume(&mut self, uid: Uuid, change: impl FnOnce(&mut VolumeDetail)) {
        let Some(mut volume) = self.state.by_uid(uid).map(|volume| (**volume).clone()) else { return };
        let version = volume.resource_version;
        if let Detail::Volume(detail) = &mut volume.detail {
            change(detail);
            detail.work.change(version);
            self.write(volume);
        }
    }

    /// Binds a volume to `host`, and to the storage pool that the host has under the pool's name.
    pub(crate) fn assign_volume(&self, volume: &mut Object, host: &str) {
        let Detail::Volume(detail) = &mut volume.detail else { return };
        let mut epoch = self.state.first_epoch();
        if let Some(before) = detail.work.placement() {
            epoch = epoch.max(before.epoch + 1);
            detail.work.change(volume.resource_version);
        }
        detail.work.bind(self.state.shared_name(host), epoch);
        if let Some(pool) = &mut detail.pool {
            pool.id = pool.id.or_else(|| self.state.pool_of(host, &pool.name));
        }
    }
}

/// Refuses operations on a volume whose data was missing when the cluster was restored.
pub(crate) fn check_data_exists(urn: &Urn, volume: &VolumeDetail) -> Result<(), Refusal> {
    if volume.work.observed().failure.as_ref().is_some_and(|failure| failure.reason == NOT_RECOVERED) {
        return Err(Refusal::conflict(message!(
            "failover.volume-unusable",
            "the data of {urn} was lost with its host; delete and recreate the volume"
        )));
    }
    if volume.gone {
        return Err(Refusal::conflict(message!(
            "image.source-lost-recreate",
            "the data of {urn} was missing when the installation was restored from a backup; delete and recreate the volume"
        )));
    }
    Ok(())
}
