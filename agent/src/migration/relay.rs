//! Carries libvirt's and QEMU's connections of a live migration from the source's sockets to the target's agent.
//!
//! The relay of libvirt's control connection holds back one message: the target's successful reply to the Finish call. That reply
//! proves that the target's QEMU is complete, and until the source's libvirtd has read it, that libvirtd can neither resume nor end its
//! own QEMU. The handover happens in between. libvirt's framing and procedure numbers are part of its stable wire protocol.

use super::channel::Stream;
use super::cpu_check::CpuCheck;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::sync::oneshot;

/// Size of each direction's buffer.
const BUFFER_BYTES: usize = 256 << 10;
/// libvirt's limit for a message.
const MAX_MESSAGE_BYTES: u32 = 32 << 20;
/// Size of a message's length, program, version, procedure, type, serial and status.
const HEADER_BYTES: u32 = 28;
const REMOTE_PROGRAM: u32 = 0x2000_8086;
const MIGRATE_PREPARE3_PARAMS: u32 = 303;
const MIGRATE_FINISH3_PARAMS: u32 = 306;
const CALL: u32 = 0;
const REPLY: u32 = 1;
const OK: u32 = 0;

/// The news that the target's QEMU is complete and paused. Dropping it fails the migration.
pub(super) struct TargetComplete {
    /// The source libvirtd's connection.
    client: OwnedFd,
    forward: oneshot::Sender<()>,
}

impl TargetComplete {
    /// Returns whether the source's libvirtd still waits for the reply. It closes the connection before it gives up and resumes.
    pub(super) fn is_awaited(&self) -> bool {
        // Sending nothing fails on a socket whose peer has closed.
        rustix::net::send(&self.client, &[], rustix::net::SendFlags::NOSIGNAL).is_ok()
    }

    /// Lets the source's libvirtd finish.
    pub(super) fn forward(self) {
        _ = self.forward.send(());
    }
}

/// Copies bytes in both directions until either end closes.
pub(super) async fn bytes(mut local: UnixStream, mut peer: Box<dyn Stream>) -> io::Result<()> {
    tokio::io::copy_bidirectional_with_sizes(&mut local, &mut peer, BUFFER_BYTES, BUFFER_BYTES)
        .await
        .map(drop)
}

/// Relays the source libvirtd's connection, and calls `complete` in place of forwarding the Finish reply.
pub(super) async fn control(
    mut local: UnixStream,
    peer: Box<dyn Stream>,
    cpu_check: &CpuCheck,
    complete: impl Fn(TargetComplete),
) -> io::Result<()> {
    let client = local.as_fd().try_clone_to_owned()?;
    let ((mut calls, mut to_client), (mut replies, mut to_target)) = (local.split(), tokio::io::split(peer));
    let calling = async {
        loop {
            let mut message = read_message(&mut calls).await?;
            if has_header(&message, MIGRATE_PREPARE3_PARAMS, CALL) {
                cpu_check.edit_prepare_call(&mut message);
            }
            to_target.write_all(&message).await?;
            to_target.flush().await?;
        }
    };
    let replying = async {
        loop {
            let message = read_message(&mut replies).await?;
            if has_header(&message, MIGRATE_FINISH3_PARAMS, REPLY) {
                let (forward, forwarded) = oneshot::channel();
                complete(TargetComplete { client: client.try_clone()?, forward });
                forwarded.await.map_err(|_| io::Error::other("the handover was abandoned"))?;
            }
            to_client.write_all(&message).await?;
        }
    };
    tokio::select! {
        ended = calling => ended,
        ended = replying => ended,
    }
}

async fn read_message(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = stream.read_u32().await?;
    if !(HEADER_BYTES..=MAX_MESSAGE_BYTES).contains(&length) {
        return Err(io::Error::other("the peer does not speak libvirt's protocol"));
    }
    let mut message = vec![0; length as usize];
    message[..4].copy_from_slice(&length.to_be_bytes());
    stream.read_exact(&mut message[4..]).await?;
    Ok(message)
}

/// Returns whether `message` is a call, or a successful reply, of `procedure`.
fn has_header(message: &[u8], procedure: u32, message_type: u32) -> bool {
    let (words, _) = message.as_chunks::<4>();
    let word = |position: usize| words.get(position).copied().map(u32::from_be_bytes);
    [1, 3, 4, 6].map(word) == [REMOTE_PROGRAM, procedure, message_type, OK].map(Some)
}
