//! Relays the blocks of an upload through the leader to the volume's host.
//!
//! Invariants: the caller has permission to change the volume; success means that the host has flushed every block. Deliberately absent:
//! storage, and the format of the records, which only the agent parses.

use std::time::Duration;

use bytes::Bytes;
use rempart_api::{Kind, Urn};
use rempart_model::{Detail, message};
use rempart_proto::agent::v1::{BlockWrite, ConsoleKind as WireKind, OpenConsole};
use rempart_proto::console::v1::attach::What;
use rempart_proto::console::v1::{Blocks, Close, Reason};
use rempart_proto::console::{DISK_WINDOW_BYTES, Receiver, Sender};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::broker::{self, ConsoleBroker, ConsoleSession, ConsoleStream};
use super::{ConsoleError, Consoles};
use crate::service::Caller;

/// Time for the host to take more data, or to flush it. An encrypted volume in Ceph has to store even the zeroes of a request.
const HOST_TIMEOUT: Duration = Duration::from_secs(1800);

/// An open stream of records to a volume's host.
pub struct BlockSink {
    sender: Sender,
    closed: JoinHandle<Close>,
    /// Kept alive, or the other end would consider this one gone.
    _receiver: Receiver,
}

impl Consoles {
    /// Checks that the caller may write the blocks of a volume.
    ///
    /// # Errors
    /// The caller lacks that permission.
    pub async fn check_block_writer(&self, caller: &Caller, volume: &Urn) -> Result<(), ConsoleError> {
        self.broker.check_right(caller, volume).await
    }

    /// Opens a stream for `length` bytes of records.
    ///
    /// # Errors
    /// The caller may not change the volume, the volume accepts no blocks, or its host or the leader is unreachable or busy.
    pub async fn blocks(&self, caller: Caller, volume: &Urn, length: u64) -> Result<BlockSink, ConsoleError> {
        let request = Blocks {
            subject: caller.subject,
            tenant: volume.tenant().to_owned(),
            workspace: volume.workspace().to_owned(),
            volume: volume.name().to_owned(),
            length,
        };
        let (sender, _receiver, closed) =
            self.attach(What::Blocks(request)).await?.start_with_window(DISK_WINDOW_BYTES);
        Ok(BlockSink { sender, closed: tokio::spawn(closed), _receiver })
    }
}

impl BlockSink {
    /// Sends bytes as soon as the host has room for them.
    ///
    /// # Errors
    /// The stream has ended, for this reason.
    pub async fn send(&mut self, bytes: Bytes) -> Result<(), Close> {
        tokio::select! {
            biased;
            Ok(true) = timeout(HOST_TIMEOUT, self.sender.send(bytes)) => Ok(()),
            why = Self::end(&mut self.closed) => Err(why),
        }
    }

    /// Waits until the host has flushed all records.
    ///
    /// # Errors
    /// The stream has ended for another reason.
    pub async fn finish(mut self) -> Result<(), Close> {
        let why = Self::end(&mut self.closed).await;
        if why.reason() == Reason::Done { Ok(()) } else { Err(why) }
    }

    async fn end(closed: &mut JoinHandle<Close>) -> Close {
        timeout(HOST_TIMEOUT, closed).await.ok().and_then(Result::ok).unwrap_or_default()
    }
}

impl Drop for BlockSink {
    /// Aborting makes the host close the volume.
    fn drop(&mut self) {
        self.closed.abort();
    }
}

impl ConsoleBroker {
    /// Opens a stream of records to the host of a volume.
    pub(super) async fn blocks(&self, request: Blocks) -> Result<ConsoleStream, ConsoleError> {
        let urn = Urn::in_workspace(Kind::BlockStorage, &request.tenant, &request.workspace, &request.volume);
        let slot = self.slots.take(&request.subject, None)?;
        let caller = self.authenticated(request.subject);
        self.check_right(&caller, &urn).await?;
        let state = self.replica.state();
        let volume = state.get(&urn).ok_or_else(|| broker::not_found(&urn))?;
        let host = state.upload_host(volume).map_err(|refusal| ConsoleError::Conflict(refusal.detail))?;
        let name = urn.name();
        if matches!(&volume.detail, Detail::Volume(detail) if detail.locked) {
            return Err(ConsoleError::Conflict(message!(
                "upload.locked",
                "volume {name} is locked; unlock it first: rempart volume unlock {name} --key-file FILE"
            )));
        }
        let blocks = BlockWrite { volume_uid: volume.uid.to_string(), length: request.length };
        let open = OpenConsole { kind: WireKind::Blocks.into(), blocks: Some(blocks), ..Default::default() };
        let result =
            self.request_from_host(host, ConsoleSession { caller, urn, uid: volume.uid }, open, slot).await;
        result.map_err(|refused| {
            if refused == ConsoleError::host_unreachable() {
                super::disk::host_unreachable()
            } else {
                refused
            }
        })
    }
}
