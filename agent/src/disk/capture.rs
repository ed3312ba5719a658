//! Captures volumes as images: copies a volume that no guest has open, and uploads the copy to the leader.
//!
//! A copy is a standalone qcow2 file that includes the base image's data. It is renamed into place once complete and synced, so a
//! crash loses only the work. Every step is idempotent.
//!
//! Invariants: a disk is never copied while it is being written (`plan` ensures this; QEMU's image lock is the last line of
//! defence); a copy never outlives its capture request.

use super::DiskError;
use super::fetch::ImageSource;
use super::tool_image::ToolImage;
use super::volume::{self, ToolLimits};
use crate::durable;
use rempart_proto::blob::v1 as wire;
use rempart_proto::blob::v1::blobs_client::BlobsClient;
use rempart_proto::blob::v1::deposit_piece::Piece;
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use uuid::Uuid;

#[cfg(test)]
mod tests;

const PIECE_BYTES: usize = 256 << 10;
const PIECES: usize = 4;
/// Timeout for finding and connecting to the leader, per attempt.
const LEADER_TIMEOUT: Duration = Duration::from_secs(15);
/// Upload timeout: this base, plus one second per `DEPOSIT_BYTES_PER_SECOND`.
const MIN_DEPOSIT_TIMEOUT: Duration = Duration::from_secs(120);
const DEPOSIT_BYTES_PER_SECOND: u64 = 4 << 20;

/// Copies `volume` to the file `copy`.
pub fn create(volume: &ToolImage, copy: &Path) -> Result<(), DiskError> {
    let at = DiskError::at(copy);
    let unfinished = durable::unfinished(copy);
    durable::remove(&unfinished).map_err(&at)?;
    // qemu-img would create the file world-readable, but keeps the mode of an existing file, which it truncates.
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(&unfinished).map_err(&at)?;
    let mut command = volume::qemu_img("convert");
    let _key_guard = volume.add_to(&mut command)?;
    command.args(["-O", "qcow2"]).arg(&unfinished);
    let copied = volume::run("convert", &mut command, ToolLimits::COPY);
    // A copy that failed for lack of space must release that space.
    copied.inspect_err(|_| _ = fs::remove_file(&unfinished))?;
    volume::sync(&unfinished).map_err(&at)?;
    fs::rename(&unfinished, copy).map_err(&at)?;
    copy.parent().map_or(Ok(()), durable::sync_directory).map_err(at)
}

/// Lists the complete copies in `dir`, as image uids by volume.
pub fn list(dir: &Path) -> io::Result<BTreeMap<Uuid, BTreeSet<Uuid>>> {
    let mut list: BTreeMap<Uuid, BTreeSet<Uuid>> = BTreeMap::new();
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let uids = name.to_str().and_then(|name| name.strip_suffix(".qcow2")?.split_once('.'));
        let uids = uids
            .and_then(|(volume, image)| Some((Uuid::try_parse(volume).ok()?, Uuid::try_parse(image).ok()?)));
        if let Some((volume, image)) = uids {
            list.entry(volume).or_default().insert(image);
        }
    }
    Ok(list)
}

impl ImageSource {
    /// Uploads a copy to the leader, which stores it as the image's content. Blocks; must not be called on a runtime thread.
    pub fn deposit(&self, copy: &Path, volume: Uuid, epoch: u64, image: Uuid) -> Result<(), DiskError> {
        let blob = describe(copy).map_err(DiskError::at(copy))?;
        let time_limit =
            MIN_DEPOSIT_TIMEOUT + Duration::from_secs(blob.size_bytes / DEPOSIT_BYTES_PER_SECOND);
        let head = wire::Copy {
            volume_uid: volume.to_string(),
            epoch,
            image_uid: image.to_string(),
            blob: Some(blob),
        };
        let file = File::open(copy).map_err(DiskError::at(copy))?;
        let (sender, receiver) = mpsc::channel(PIECES);
        // The reader ends with the call, which drops its receiver.
        self.runtime.spawn_blocking(move || read(file, head, &sender));
        let failed = |why: String| DiskError::DepositFailed(why);
        let sending = async {
            let leader = timeout(LEADER_TIMEOUT, self.controllers.leader()).await;
            let leader = leader.map_err(|_| failed("the cluster has no leader".into()))?;
            let leader = leader.map_err(|error| failed(error.to_string()))?;
            let response =
                timeout(time_limit, BlobsClient::new(leader).deposit(ReceiverStream::new(receiver))).await;
            response
                .map_err(|_| failed(format!("no response within {} s", time_limit.as_secs())))?
                .map_err(|status| failed(status.message().to_owned()))
        };
        self.runtime.block_on(async {
            tokio::select! {
                sent = sending => sent.map(drop),
                () = self.stop.wait() => Err(failed("the agent is shutting down".into())),
            }
        })
    }
}

fn read(mut file: File, head: wire::Copy, sender: &mpsc::Sender<wire::DepositPiece>) {
    let mut next = Piece::Copy(head);
    while sender.blocking_send(wire::DepositPiece { piece: Some(next) }).is_ok() {
        let mut bytes = vec![0; PIECE_BYTES];
        match file.read(&mut bytes) {
            Ok(count) if count > 0 => bytes.truncate(count),
            // After a read error the leader receives an incomplete copy, and rejects it.
            _ => return,
        }
        next = Piece::Bytes(bytes.into());
    }
}

fn describe(copy: &Path) -> io::Result<wire::Blob> {
    let header = volume::read(copy).map_err(io::Error::other)?.ok_or(io::ErrorKind::NotFound)?;
    let mut file = File::open(copy)?;
    let (mut hasher, mut size_bytes, mut bytes) = (Sha256::new(), 0, vec![0; PIECE_BYTES]);
    loop {
        match file.read(&mut bytes)? {
            0 => break,
            count => {
                hasher.update(&bytes[..count]);
                size_bytes += count as u64;
            }
        }
    }
    Ok(wire::Blob {
        sha256: hex::encode(hasher.finalize()),
        format: wire::Format::Qcow2.into(),
        size_bytes,
        virtual_size_bytes: header.virtual_size_bytes,
    })
}
