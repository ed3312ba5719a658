//! The protocol between the two agents of a migration.
//!
//! The source opens one mutual TLS connection for each [`Purpose`]. Messages are JSON, preceded by their length; fields may only be
//! added, with a default. The target confirms each request with a `Result`.

use super::{MigrationError, Result};
use crate::desired::Blob;
use crate::disk::source::RbdAccess;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::runtime::Handle;
use uuid::Uuid;

/// Maximum size of a message: the tracked connections of a guest.
const MAX_MESSAGE_BYTES: u32 = 64 << 20;
/// Interval at which a blocked operation checks whether it was cancelled.
const CANCEL_POLL: Duration = Duration::from_millis(200);

/// The first message of a connection.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Open {
    pub(super) migration: Uuid,
    pub(super) purpose: Purpose,
    /// The target confirms [`Purpose::Files`] with the same value.
    pub(super) mirror_target: MirrorTarget,
}

/// The file on the target into which QEMU mirrors the overlay of a running guest. Agents of 0.5.0 need it on the wire.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MirrorTarget {
    /// The copy of the volume, which is inconsistent from the start of the mirror until the handover. Another overlay would fail under
    /// AppArmor, whose profile denies all writes to a backing file.
    Volume,
}

/// The use of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Purpose {
    /// An [`Offer`], a [`Layout`] in return, then files (`super::files`).
    Files,
    /// libvirt's own protocol.
    Control,
    /// QEMU's migration stream.
    Memory,
    /// NBD, for the overlays.
    Disks,
    /// A [`HandOver`], then the guest's tracked connections.
    HandOver,
}

/// The volumes that the source is about to send.
#[derive(Serialize, Deserialize)]
pub(super) struct Offer {
    /// The source's [`crate::desired::migration::Migration::live`], which the controllers fix when the transfer begins.
    pub(super) live: Option<u64>,
    pub(super) volumes: Vec<OfferedVolume>,
    /// The images in the guest's CD drives.
    #[serde(default)]
    pub(super) cds: Vec<Blob>,
    /// Set if no files follow, because this is a preflight check. The text only pads the message.
    #[serde(default)]
    pub(super) preflight: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct OfferedVolume {
    pub(super) uid: Uuid,
    /// The base image that backs its file.
    pub(super) image: Option<Blob>,
    /// Always false. Agents of 0.5.0 need it on the wire.
    pub(super) has_overlay: bool,
    /// A key that only its tenant and the source have.
    pub(super) key: Option<String>,
    /// The space that its copy needs; 0 if both hosts share the volume.
    #[serde(default)]
    pub(super) allocated_bytes: u64,
}

/// The target's directories, and its needs.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Layout {
    pub(super) data_dir: PathBuf,
    pub(super) image_dir: PathBuf,
    pub(super) missing_images: Vec<Blob>,
    /// The volumes that enter a storage pool, and so lose their base image.
    pub(super) flattened: Vec<Uuid>,
    /// The volumes in Ceph, with the target's access to each.
    pub(super) in_ceph: BTreeMap<Uuid, RbdAccess>,
}

/// The message with which the source gives up its copy for good.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct HandOver {
    /// The guest's serial output since its log was sent, in base64.
    pub(super) serial_output: String,
}

/// A byte stream to the other agent.
pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// A test for whether the work should end.
pub(super) type Cancelled = Arc<dyn Fn() -> bool + Send + Sync>;

/// A connection for a blocking thread. Its operations fail soon after they are cancelled.
pub(super) struct Channel {
    pub(super) stream: Box<dyn Stream>,
    runtime: Handle,
    pub(super) cancelled: Cancelled,
}

impl Channel {
    pub(super) fn new(stream: impl Stream + 'static, runtime: Handle, cancelled: Cancelled) -> Self {
        Self { stream: Box::new(stream), runtime, cancelled }
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let stream = &mut self.stream;
        block_on(&self.runtime, &self.cancelled, async {
            stream.write_all(bytes).await?;
            stream.flush().await
        })
    }

    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<()> {
        block_on(&self.runtime, &self.cancelled, self.stream.read_exact(buffer)).map(drop)
    }

    pub(super) fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        let json = serde_json::to_vec(message)?;
        let length = u32::try_from(json.len()).map_err(io::Error::other)?;
        self.write(&[&length.to_be_bytes()[..], &json].concat())
    }

    pub(super) fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut length = [0; 4];
        self.read(&mut length)?;
        let length = u32::from_be_bytes(length);
        if length > MAX_MESSAGE_BYTES {
            return Err(io::Error::other("the other host sent an oversized message"));
        }
        let mut json = vec![0; length as usize];
        self.read(&mut json)?;
        Ok(serde_json::from_slice(&json)?)
    }

    /// Sends the outcome of a request, and returns it.
    pub(super) fn reply<T: Serialize>(&mut self, outcome: Result<T>) -> Result<T> {
        let sent = self.send(&outcome.as_ref().map_err(ToString::to_string));
        outcome.and_then(|value| Ok(sent.map(|()| value)?))
    }

    /// Receives the outcome of a request.
    pub(super) fn outcome<T: DeserializeOwned>(&mut self) -> Result<T> {
        let outcome: Result<T, String> = self.receive().map_err(connection_error)?;
        outcome.map_err(MigrationError::OnTarget)
    }
}

/// Describes a failed connection to the target.
pub(super) fn connection_error(error: io::Error) -> MigrationError {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => MigrationError::ConnectionClosed,
        _ => MigrationError::ConnectionFailed(error),
    }
}

fn block_on<T>(
    runtime: &Handle,
    cancelled: &Cancelled,
    operation: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    runtime.block_on(async {
        tokio::pin!(operation);
        loop {
            if cancelled() {
                return Err(io::Error::other("the migration was cancelled"));
            }
            if let Ok(outcome) = tokio::time::timeout(CANCEL_POLL, &mut operation).await {
                return outcome;
            }
        }
    })
}
