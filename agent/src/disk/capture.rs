//! Captures volumes as images: copies a volume that no guest has open, and uploads the copy to the leader.
//!
//! A copy is a standalone qcow2 file that includes the base image's data. It is renamed into place once complete and synced, so a
//! crash loses only the work. Every step is idempotent. The copy of an encrypted volume is inside a LUKS container with that volume's
//! key, and the leader encrypts it again with the image's.
//!
//! Invariants: a disk is never copied while it is being written (`plan` ensures this; QEMU's image lock is the last line of
//! defence); a copy never outlives its capture request; an encrypted volume's data never reaches the disk in plain text.

use super::fetch::ImageSource;
use super::tool_image::ToolImage;
use super::volume;
use super::volume_path::VolumePath;
use super::{DiskError, luks, nbd};
use crate::desired::ImageFormat;
use crate::keys::VolumeKey;
use crate::memory_file::MemoryFile;
use rempart_image_format::Header;
use rempart_proto::blob::v1 as wire;
use rempart_proto::blob::v1::blobs_client::BlobsClient;
use rempart_proto::blob::v1::deposit_piece::Piece;
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read};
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

/// Copies `volume`, a disk of `size_bytes`, to the file `copy`.
pub fn create(volume: &ToolImage, size_bytes: u64, copy: VolumePath<'_>) -> Result<(), DiskError> {
    volume::delete(copy.path)?;
    volume::write_new(copy.path, |unfinished| {
        let target = match copy.key {
            Some(key) => format_in_container(unfinished, key, size_bytes)?,
            None => volume::format(unfinished.into(), size_bytes, None)
                .map(|()| ToolImage::qcow2(unfinished.into()))?,
        };
        volume::convert(volume, &target, &["--target-is-zero".as_ref()])
    })
}

/// Makes an empty file a LUKS container with an empty qcow2 disk, and returns that disk. The container grows with it.
fn format_in_container(file: &Path, key: &VolumeKey, size_bytes: u64) -> Result<ToolImage, DiskError> {
    let empty = MemoryFile::with(&[]).map_err(DiskError::at(file))?;
    volume::format((&empty.path()).into(), size_bytes, None)?;
    let write_header = || {
        fs::write(file, luks::raw_header(key)?)?;
        let content_bytes = fs::metadata(empty.path())?.len().next_multiple_of(512);
        File::options().write(true).open(file)?.set_len(u64::from(luks::HEADER_BYTES) + content_bytes)
    };
    write_header().map_err(DiskError::at(file))?;
    volume::convert(
        &ToolImage::base(&empty.path(), ImageFormat::Raw),
        &ToolImage::container(file, key),
        &[],
    )?;
    Ok(ToolImage::upload(file, ImageFormat::Qcow2, key))
}

/// Opens the qcow2 file of a copy.
fn open(copy: VolumePath<'_>, socket: &Path) -> io::Result<Box<dyn Read + Send>> {
    Ok(match copy.key {
        Some(key) => Box::new(nbd::NbdReader::open(&ToolImage::container(copy.path, key), socket)?),
        None => Box::new(File::open(copy.path)?),
    })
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
    pub fn deposit(
        &self,
        copy: VolumePath<'_>,
        volume: Uuid,
        epoch: u64,
        image: Uuid,
    ) -> Result<(), DiskError> {
        let open = || open(copy, &copy.path.with_file_name(format!("{volume}.sock")));
        let blob = open().and_then(describe).map_err(DiskError::at(copy.path))?;
        let time_limit =
            MIN_DEPOSIT_TIMEOUT + Duration::from_secs(blob.size_bytes / DEPOSIT_BYTES_PER_SECOND);
        let head = wire::Copy {
            volume_uid: volume.to_string(),
            epoch,
            image_uid: image.to_string(),
            blob: Some(blob),
        };
        let file = open().map_err(DiskError::at(copy.path))?;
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

fn read(mut file: impl Read, head: wire::Copy, sender: &mpsc::Sender<wire::DepositPiece>) {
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

fn describe(mut file: impl Read) -> io::Result<wire::Blob> {
    let mut bytes = Vec::with_capacity(PIECE_BYTES);
    let (mut hasher, mut size_bytes, mut virtual_size_bytes) = (Sha256::new(), 0, 0);
    while file.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut bytes)? > 0 {
        if size_bytes == 0 {
            virtual_size_bytes = Header::parse(&bytes).map_err(io::Error::other)?.virtual_size_bytes;
        }
        hasher.update(&bytes);
        size_bytes += bytes.len() as u64;
        bytes.clear();
    }
    Ok(wire::Blob {
        sha256: hex::encode(hasher.finalize()),
        format: wire::Format::Qcow2.into(),
        size_bytes,
        virtual_size_bytes,
    })
}
