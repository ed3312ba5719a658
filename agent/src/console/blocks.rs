//! Passes the records of an upload from the leader's stream to a thread that writes them into their volume.

use crate::disk::volumes::Volumes;
use crate::ledger::SharedLedger;
use crate::uploads::{UploadError, Uploads, VolumeUpload};
use bytes::{Buf as _, Bytes};
use rempart_proto::agent::v1::BlockWrite;
use rempart_proto::console::close;
use rempart_proto::console::v1::{Close, Reason};
use std::io::{self, Read};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use uuid::Uuid;

/// Number of frames that are queued for the writer.
const QUEUED_FRAMES: usize = 16;

/// The received frames as a blocking reader, which ends with the stream.
struct FrameReader {
    frames: mpsc::Receiver<Bytes>,
    current: Bytes,
}

impl Read for FrameReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            let Some(next) = self.frames.blocking_recv() else { return Ok(0) };
            self.current = next;
        }
        let length = into.len().min(self.current.len());
        self.current.copy_to_slice(&mut into[..length]);
        Ok(length)
    }
}

/// Starts a writer. Returns the queue of its frames, and its result.
pub(super) fn open(
    ledger: SharedLedger,
    uploads: Uploads,
    volumes: Volumes,
    request: Option<&BlockWrite>,
) -> Result<(mpsc::Sender<Bytes>, JoinHandle<Close>), Close> {
    let target =
        request.and_then(|request| Some((Uuid::try_parse(&request.volume_uid).ok()?, request.length)));
    let (volume, length) = target.ok_or_else(|| close(Reason::Failed, "the leader specified no volume"))?;
    let (sender, frames) = mpsc::channel(QUEUED_FRAMES);
    let write = move || {
        let driver = volumes.driver(volume).map_err(io::Error::other)?;
        let upload = VolumeUpload {
            ledger: &ledger,
            uploads: &uploads,
            data: &volumes.data,
            volume,
            driver: &*driver,
        };
        upload.write(&mut FrameReader { frames, current: Bytes::new() }, length)
    };
    let result = tokio::task::spawn_blocking(move || match write() {
        Ok(()) => close(Reason::Done, "the blocks are durable"),
        Err(error @ (UploadError::Busy | UploadError::NotReady)) => close(Reason::Busy, error.to_string()),
        Err(UploadError::Format(error)) => close(Reason::Invalid, error.to_string()),
        Err(UploadError::Io(error)) => {
            tracing::warn!(%volume, %error, "the blocks of an upload were not written");
            close(
                Reason::Failed,
                "the volume's host could not store the data, and may be out of space; an operator must investigate",
            )
        }
    });
    Ok((sender, result))
}
