//! Captures images from volumes that have data on a host: the host copies the volume, and the image is complete once a controller
//! has received the copy.
//!
//! ```text
//!   PUT image ── volume: capture, image: creating ──> host copies ──> bytes to a controller, a majority ──> Capture ──> active
//! ```
//!
//! Invariants: a volume is copied to one image at a time, and stays on its host meanwhile, even if deleted. Only the volume's own
//! data becomes the image's content, so a host cannot set the digest of an image that it was not asked for. An instance may be
//! started meanwhile: its host serialises the two. The image of an encrypted volume is encrypted.

use std::sync::Arc;

use rempart_api::{ErrorCode, Phase};
use uuid::Uuid;

use crate::core::agents::AgentFeature;
use crate::core::answer::{Answer, Outcome};
use crate::core::command::CaptureCommand;
use crate::core::conflicts::Operation;
use crate::core::explanation::{Explanation, RETRY_SUFFIX, explain_failure, explain_host_problem};
use crate::core::object::instance::is_on;
use crate::core::object::{Detail, ImageCapture, ImageDetail, Object, VolumeDetail};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::stored_failures::VOLUME_LOST;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::storage::volumes::apply::check_data_exists;

impl Tx {
    /// Gives a new image the content of `source`, or asks the volume's host for it.
    pub(crate) fn admit_new_image(&mut self, image: &mut Object, source: &Object) -> Result<(), Refusal> {
        let (Spec::BlockStorage(spec), Detail::Volume(volume_detail)) = (&source.spec, &source.detail) else {
            return Ok(());
        };
        let Detail::Image(detail) = &mut image.detail else { return Ok(()) };
        detail.size_gb = spec.size_gb;
        if volume_detail.restored_from().is_some() && volume_detail.work.placement().is_none() {
            return Err(Refusal::conflict(message!(
                "snapshot.volume-not-created",
                "{} has no data of its own yet: it is provisioned when an instance first uses it; try again when that instance \
                 is active",
                source.urn
            )).with_code(ErrorCode::NotProvisioned, []));
        }
        // Only the host can read data that came from a snapshot or a backup.
        let is_brought = volume_detail.copied_from.is_some() || volume_detail.restored_from().is_some();
        let is_unused =
            volume_detail.work.placement().is_none() || !volume_detail.work.is_provisioned() && !is_brought;
        if is_unused && volume_detail.encrypted_upload.is_none() {
            if volume_detail.encrypting && volume_detail.content.is_some() {
                return Err(Refusal::conflict(message!(
                    "image.source-encrypting",
                    "{} is not encrypted until an instance first uses it, so its image would be in clear text; attach it to an \
                     instance first, or cancel its encryption",
                    source.urn
                )));
            }
            detail.content.clone_from(&volume_detail.content);
            return Ok(());
        }
        check_data_exists(&source.urn, volume_detail)?;
        if volume_detail.encrypted {
            self.check_encrypted_source(source, volume_detail, is_unused)?;
            if is_unused {
                detail.content.clone_from(&volume_detail.content);
                detail.encrypted.clone_from(&volume_detail.encrypted_upload);
                return Ok(());
            }
        }
        self.state.check_conflicts(Operation::CreateImage, source)?;
        if let Some(user) = self.state.referrers(&source.urn).find(|user| is_on(user)) {
            return Err(Refusal::conflict(message!(
                "image.source-in-use",
                "{} is used by {}, which is running; stop the instance first, so that the volume is not written to while it is \
                 copied",
                source.urn,
                user.urn
            )));
        }
        detail.source = Some(source.uid);
        let mut volume = source.clone();
        if let Detail::Volume(volume_detail) = &mut volume.detail {
            volume_detail.capture = Some(Box::new(ImageCapture { image: image.uid, failure: None }));
            volume_detail.work.change(volume.resource_version);
        }
        self.write(volume);
        Ok(())
    }

    /// Refuses an image that would protect the data of an encrypted volume less than the volume does.
    fn check_encrypted_source(
        &self,
        source: &Object,
        volume: &VolumeDetail,
        is_unused: bool,
    ) -> Result<(), Refusal> {
        if self.state.core.version < ClusterVersion::WITH_ENCRYPTED_IMAGES {
            return Err(Refusal::conflict(message!(
                "image.source-encrypted",
                "{} is encrypted, but images are not; to create an unencrypted image, copy a snapshot of it to a volume with an \
                 unencrypted SKU and create the image from that volume",
                source.urn
            )));
        }
        if is_unused {
            // An upload has a key of the operator's. Before images could be encrypted, that was the volume's own.
            if volume.encrypted_upload.as_ref().is_some_and(|upload| upload.key_id == source.uid) {
                return Err(Refusal::conflict(message!(
                    "image.upload-too-old",
                    "{} was uploaded before this installation could encrypt images; upload the file to a new volume",
                    source.urn
                )));
            }
            return Ok(());
        }
        if volume.customer_key.is_some() {
            return Err(Refusal::conflict(message!(
                "image.source-customer-key",
                "{} has a key that only you hold, but the operator holds the keys of images; to accept that, copy a snapshot of it \
                 with --decrypt to a volume of another SKU, and create the image from that volume",
                source.urn
            )));
        }
        let feature = AgentFeature::EncryptedImages;
        if source.placement().is_some_and(|on| self.state.lacks(&on.host, feature)) {
            let why = message!(
                "image.agent-too-old",
                "{} is encrypted, and its host has an agent that is too old to copy it; an operator must first upgrade that agent to \
                 {} or later",
                source.urn,
                feature.release()
            );
            return Err(Refusal::conflict(why).with_code(ErrorCode::AgentTooOld, [source.urn.clone()]));
        }
        Ok(())
    }

    /// Sets an image's content to the finished copy of its volume.
    pub(crate) fn capture(&mut self, capture: &CaptureCommand) -> Outcome {
        let obsolete = || {
            Refusal::conflict(message!(
                "image.capture-not-requested",
                "this image copy was not requested, or is no longer needed"
            ))
        };
        let volume = self.bound(capture.volume, &capture.host, capture.epoch).ok_or_else(obsolete)?;
        let requested_image = match &volume.detail {
            Detail::Volume(detail) if detail.encrypted == capture.encrypted.is_some() => {
                detail.capture.as_ref().map(|pending| pending.image)
            }
            _ => None,
        };
        if requested_image != Some(capture.image) {
            return Err(obsolete());
        }
        let mut image =
            self.state.by_uid(capture.image).map(|image| (**image).clone()).ok_or_else(obsolete)?;
        let Detail::Image(detail) = &mut image.detail else { return Err(obsolete()) };
        detail.content = Some(Arc::new(capture.content.clone()));
        detail.encrypted.clone_from(&capture.encrypted);
        detail.source = None;
        self.resume(&mut image);
        image.status.enter(Phase::Active, self.now);
        self.write(image);
        self.end_capture(capture.volume, capture.image);
        Ok(Answer::Done)
    }

    /// Puts `image` in state `error`, without content, because its source volume is lost.
    pub(crate) fn fail_capture(&mut self, image: Uuid) {
        let Some(mut image) = self.state.by_uid(image).map(|image| (**image).clone()) else { return };
        image.status.enter(Phase::Error, self.now);
        self.write(image);
    }

    /// Clears the volume's pending capture for `image`.
    pub(crate) fn end_capture(&mut self, volume: Uuid, image: Uuid) {
        let Some(mut volume) = self.state.by_uid(volume).map(|volume| (**volume).clone()) else { return };
        let version = volume.resource_version;
        let Detail::Volume(detail) = &mut volume.detail else { return };
        if detail.capture.take_if(|capture| capture.image == image).is_some() {
            // If the volume is being deleted, only the capture kept the host from removing it.
            detail.work.change(version);
            self.write(volume);
        }
    }
}

pub(crate) fn explain_image(state: &State, uid: Uuid, image: &ImageDetail) -> Option<Explanation> {
    let Some((volume, capture)) = state.copied_to(uid, image) else {
        let message = message!(
            "image.source-lost",
            "The data of the source volume was missing when the installation was restored from a backup. This image \
            cannot be completed; delete it."
        );
        return Some(Explanation::shared(VOLUME_LOST, message));
    };
    let host = &volume.placement()?.host;
    if let Some(problem) = explain_host_problem(state, host) {
        return Some(problem);
    }
    if let Some(failure) = &capture.failure {
        return Some(explain_failure(host, failure, RETRY_SUFFIX));
    }
    let message = match state.referrers(&volume.urn).find(|user| is_on(user)) {
        Some(user) => message!(
            "image.waits-for-power-off",
            "{} will be copied once {} is stopped.",
            volume.urn,
            user.urn
        ),
        None => message!("image.copying", "{} is being copied.", volume.urn),
    };
    Some(Explanation::new(
        "Copying",
        &message,
        message.followed_by(message!("status.on-host", "On host {host}.")),
    ))
}
