//! Uploads that stream into a volume on its host (`docs/design/import-and-export.md`). The data never passes through the log.
//!
//! ```text
//!   receiving ── checkpoint at the volume's size ──> verifying ── the host's report ──> complete
//!       ^                                                │
//!       └──────────── any checkpoint ──── mismatch <─────┘
//! ```
//!
//! Invariants: only the host's report completes a volume; no request starts an instance with an incomplete volume. A restored control
//! plane can find such a guest running; its agent then keeps the volume from it.

use rempart_api::storage::BlockStorageSpec;
use rempart_api::upload::{UPLOAD, UploadCheckpoint, UploadState};
use rempart_api::{Kind, Phase, Urn, backup, snapshot};

use crate::core::command::{BatchStep, PutCommand, VolumeReport};
use crate::core::explanation::Explanation;
use crate::core::object::{Detail, Object, VolumeDetail};
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{IMMUTABLE, Spec, check_text};
use crate::core::state::State;
use crate::core::state::permissions::VerbSet;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// The agent's failure reason for a volume that differs from its checksum.
const MISMATCH: &str = "UploadMismatch";
/// Its reason for a volume that it knows to be complete, with the checksum as the detail.
const FORGOTTEN: &str = "UploadForgotten";

impl Plan<UploadCheckpoint, BlockStorageSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &UploadCheckpoint) -> Result<(), Refusal> {
        self.authorise(urn, VerbSet::PUT, "change")?;
        // A client repeats a request whose response it has lost, even after the verification.
        if let Detail::Volume(volume) = &self.existing(urn)?.detail
            && volume.upload.as_ref().is_some_and(|upload| upload.checkpoint.as_ref() == Some(request))
        {
            return Ok(());
        }
        self.change(
            BatchStep::Checkpoint { urn: urn.clone(), checkpoint: request.clone() },
            VerbSet::PUT,
            "change",
        )
    }
}

impl Tx {
    /// Checks the extension that announces an upload, and returns whether the resource may have it.
    pub(crate) fn check_upload(
        &self,
        put: &PutCommand,
        old: Option<&Object>,
        faults: &mut Vec<FieldError>,
    ) -> bool {
        let Spec::BlockStorage(spec) = &put.spec else { return false };
        let is_supported = self.state.core.version >= ClusterVersion::WITH_VOLUME_UPLOADS;
        let Some(value) = put.extensions.get(UPLOAD).filter(|_| is_supported) else { return false };
        let has_source = spec.source_image_ref.is_some()
            || [snapshot::COPIED_FROM, backup::RESTORED_FROM]
                .iter()
                .any(|key| put.extensions.contains_key(*key));
        let fault = match old.map(|old| &old.detail) {
            _ if value != "on" => Some(message!("upload.must-be-on", "must be on")),
            // A client may repeat the body with which it created the volume.
            Some(Detail::Volume(volume)) => volume.upload.is_none().then_some(IMMUTABLE),
            _ => has_source.then(|| {
                message!("upload.has-source", "cannot be combined with an image, a snapshot or a backup")
            }),
        };
        faults.extend(fault.map(|why| FieldError::extension(UPLOAD, why)));
        true
    }

    pub(crate) fn checkpoint_upload(
        &mut self,
        urn: &Urn,
        checkpoint: &UploadCheckpoint,
    ) -> Result<(), Refusal> {
        let mut object = (*self.expect(urn)?).clone();
        self.state.upload_host(&object)?;
        let (size_bytes, mut faults) = (size_bytes(&object), Vec::new());
        if checkpoint.position_bytes > size_bytes {
            faults.add(
                "/positionBytes",
                message!("upload.beyond-end", "must not exceed the volume's {size_bytes} bytes"),
            );
        }
        let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if checkpoint.checksum.len() != 32 || !checkpoint.checksum.bytes().all(is_digit) {
            faults.add(
                "/checksum",
                message!("upload.invalid-checksum", "must be 32 lower-case hexadecimal digits"),
            );
        }
        if !checkpoint.source.is_empty() {
            check_text(&mut faults, "/source".to_owned(), &checkpoint.source, 128);
        }
        faults.into_result()?;
        object.count_request(self.now);
        let Detail::Volume(volume) = &mut object.detail else { return Ok(()) };
        let (upload, is_last) =
            (volume.upload.get_or_insert_default(), checkpoint.position_bytes == size_bytes);
        upload.checkpoint = Some(checkpoint.clone());
        upload.state = if is_last { UploadState::Verifying } else { UploadState::Receiving };
        if is_last {
            volume.work.change(object.resource_version);
        }
        self.write(object);
        Ok(())
    }

    /// Ends a verification if the report for the volume's current generation has its result. Returns whether it does.
    pub(super) fn end_verification(&mut self, before: &Object, report: &VolumeReport) -> bool {
        if !before.is_incomplete() {
            return false;
        }
        let mut object = before.clone();
        // This host was away while a restored cluster compared itself with its hosts.
        if let Some(failure) = report.failure.as_ref().filter(|failure| failure.reason == FORGOTTEN) {
            complete_after_restore(&mut object, &failure.detail);
            self.write(object);
            return true;
        }
        let Detail::Volume(volume) = &mut object.detail else { return false };
        let is_verifying = |state| state == UploadState::Verifying && !before.is_deleting();
        let Some(upload) = volume.upload.as_mut().filter(|upload| is_verifying(upload.state)) else {
            return false;
        };
        match &report.failure {
            None if report.present => upload.state = UploadState::Complete,
            Some(failure) if failure.reason == MISMATCH => {
                (upload.state, upload.checkpoint) = (UploadState::Mismatch, None)
            }
            _ => return false,
        }
        volume.work.report(self.observed_state(&volume.work, volume.work.generation(), None));
        volume.work.change(before.resource_version);
        // The host has yet to learn the result, and the deadline for that counts from here.
        object.status.enter(Phase::Updating, self.now);
        object.status.enter(Phase::Active, self.now);
        self.write(object);
        true
    }
}

/// Moves the checked extension out of the visible ones, so that no copy of the volume's definition awaits an upload.
pub(crate) fn adopt_upload(object: &mut Object, put: &PutCommand, created: bool) {
    let (true, Detail::Volume(volume)) = (put.extensions.contains_key(UPLOAD), &mut object.detail) else {
        return;
    };
    let mut visible = (*object.extensions).clone();
    visible.remove(UPLOAD);
    object.extensions = visible.into();
    if created {
        volume.upload = Some(Box::default());
    }
}

/// Completes an upload that ended after the backup from which the control plane was restored. Resuming it would overwrite the guest's data.
pub(crate) fn complete_after_restore(object: &mut Object, checksum: &str) {
    let checkpoint = UploadCheckpoint::new(size_bytes(object), checksum.to_owned(), String::new());
    if let Detail::Volume(volume) = &mut object.detail
        && volume.is_incomplete()
    {
        let upload = volume.upload.get_or_insert_default();
        (upload.state, upload.checkpoint) = (UploadState::Complete, Some(checkpoint));
        volume.work.change(object.resource_version);
    }
}

fn size_bytes(volume: &Object) -> u64 {
    if let Spec::BlockStorage(spec) = &volume.spec { u64::from(spec.size_gb) << 30 } else { 0 }
}

impl State {
    /// Returns the host that takes the blocks of a volume.
    ///
    /// # Errors
    /// The volume accepts no blocks, or has no host.
    pub fn upload_host<'a>(&self, object: &'a Object) -> Result<&'a str, Refusal> {
        let (urn, name) = (&object.urn, object.urn.name());
        let volume = match &object.detail {
            _ if object.is_deleting() => {
                return Err(Refusal::conflict(message!("resource.deleting", "{urn} is being deleted")));
            }
            Detail::Volume(volume) if volume.upload.as_ref().is_some_and(|upload| upload.is_open()) => volume,
            _ => {
                return Err(Refusal::conflict(message!(
                    "upload.closed",
                    "volume {name} accepts no blocks, because it was not created for an upload or its upload has ended"
                )));
            }
        };
        super::apply::check_data_exists(urn, volume)?;
        let placement = volume.work.placement().ok_or_else(|| {
            Refusal::conflict(message!(
                "upload.no-host",
                "volume {name} has no host yet; attach it to a stopped instance, and wait until that is active"
            ))
        })?;
        Ok(&placement.host)
    }

    /// Returns the incomplete volumes of an instance.
    pub(crate) fn incomplete_volumes<'a>(&'a self, instance: &'a Object) -> impl Iterator<Item = &'a Object> {
        self.linked(instance, Kind::BlockStorage).filter(|volume| volume.is_incomplete())
    }
}

/// Explains a volume that is incomplete, or its instance.
pub(crate) fn explain(object: &Object, volume: &VolumeDetail) -> Option<Explanation> {
    let (upload, name) = (volume.upload.as_ref().filter(|_| !object.is_deleting())?, object.urn.name());
    let position = upload.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.position_bytes);
    let percent = position.saturating_mul(100) / size_bytes(object).max(1);
    Some(match upload.state {
        UploadState::Complete => return None,
        UploadState::Verifying => Explanation::shared(
            "VerifyingUpload",
            message!(
                "upload.verifying",
                "Volume {name} has been uploaded, and is being compared with its checksum."
            ),
        ),
        UploadState::Mismatch => Explanation::shared(
            MISMATCH,
            message!(
                "upload.mismatch",
                "Volume {name} does not match the checksum of its upload, so it cannot be used. Repeat the upload or import."
            ),
        ),
        _ => Explanation::shared(
            "AwaitingUpload",
            message!(
                "upload.incomplete",
                "Volume {name} has received {percent} percent of its upload, and cannot be used yet. If the upload or import was interrupted, repeat it to resume."
            ),
        ),
    })
}

#[cfg(test)]
mod tests;
