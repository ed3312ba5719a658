//! Volume captures sent by hosts: the leader receives them like uploads, replicates them to a majority, and makes them the content
//! of their image.
//!
//! Invariant: a host cannot supply data for an image it was not asked to capture, or name data it did not send.

use std::time::Duration;

use rempart_api::storage::BlobFormat;
use rempart_model::{CaptureCommand, Command, Detail, Spec};
use rempart_proto::blob::v1 as wire;
use rempart_proto::blob::v1::deposit_piece::Piece;
use tokio::time::timeout;
use tonic::{Status, Streaming};
use uuid::Uuid;

use super::{Blobs, ExpectedBlob, server};
use crate::pki::DataKey;
use crate::replica::propose_as_system;

/// Idle timeout for a host's transfer.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

impl Blobs {
    pub(super) async fn receive_copy(
        &self,
        host: String,
        mut pieces: Streaming<wire::DepositPiece>,
    ) -> Result<(), Status> {
        if !self.inner.node.is_leader() {
            return Err(Status::failed_precondition("this controller is not the leader"));
        }
        let Some(Piece::Copy(copy)) = next(&mut pieces).await? else {
            return Err(Status::invalid_argument("the first message must describe the copy"));
        };
        let uid = |text: &str| Uuid::parse_str(text).map_err(|_| Status::invalid_argument("invalid uid"));
        let (volume, image) = (uid(&copy.volume_uid)?, uid(&copy.image_uid)?);
        let (name, blob) = server::from_wire(copy.blob)?;
        if blob.format != BlobFormat::Qcow2 {
            return Err(Status::invalid_argument("a copy must be in qcow2 format"));
        }
        let (size_bytes, encrypt_for) = self.requested_copy(&host, volume, copy.epoch, image)?;
        let expected = ExpectedBlob {
            // Allowance for the image's tables, which take far less than 1 % of the disk.
            limit_bytes: size_bytes + size_bytes / 100 + (64 << 20),
            virtual_limit_bytes: size_bytes,
            encrypt_for,
            ..ExpectedBlob::exactly(name, &blob)
        };
        // Receive the data even if the blob exists: naming a digest must not give access to it.
        let failed = |error: super::BlobError| Status::failed_precondition(error.to_string());
        let mut incoming = self.begin(expected).await.map_err(failed)?;
        while let Some(piece) = next(&mut pieces).await? {
            let Piece::Bytes(bytes) = piece else {
                return Err(Status::invalid_argument("messages after the first must contain data"));
            };
            incoming.push(bytes).await.map_err(failed)?;
        }
        let (content, encrypted) = incoming.finish_upload().await.map_err(failed)?;
        self.replicate(&content).await.map_err(|error| Status::unavailable(error.to_string()))?;
        let capture = CaptureCommand { host, volume, epoch: copy.epoch, image, content, encrypted };
        let outcome = propose_as_system(&self.inner.node, Command::Capture(capture)).await;
        match &*outcome.map_err(|error| Status::unavailable(error.to_string()))? {
            Ok(_) => Ok(()),
            Err(refusal) => Err(Status::failed_precondition(refusal.detail.clone())),
        }
    }

    /// Returns the size of the volume that `host` was asked to copy for this image, and the key if it is encrypted.
    fn requested_copy(
        &self,
        host: &str,
        volume: Uuid,
        epoch: u64,
        image: Uuid,
    ) -> Result<(u64, Option<DataKey>), Status> {
        let state = self.inner.replica.state();
        let found = state.by_uid(volume).and_then(|volume| {
            let placement = volume.placement()?;
            let (Spec::BlockStorage(spec), Detail::Volume(detail)) = (&volume.spec, &volume.detail) else {
                return None;
            };
            let is_requested = detail.capture.as_ref()?.image == image;
            let is_on_host = *placement.host == *host && placement.epoch == epoch;
            let key = DataKey { id: image, workspace_key: detail.workspace_key };
            (is_requested && is_on_host)
                .then_some((u64::from(spec.size_gb) << 30, detail.encrypted.then_some(key)))
        });
        found.ok_or_else(|| {
            Status::permission_denied("this image copy was not requested, or is no longer needed")
        })
    }
}

async fn next(pieces: &mut Streaming<wire::DepositPiece>) -> Result<Option<Piece>, Status> {
    let message = timeout(IDLE_TIMEOUT, pieces.message()).await;
    let message = message.map_err(|_| Status::deadline_exceeded("timed out waiting for the host"))??;
    match message {
        None => Ok(None),
        Some(message) => message.piece.map(Some).ok_or_else(|| Status::invalid_argument("empty message")),
    }
}
