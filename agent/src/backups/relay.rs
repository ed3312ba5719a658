//! Reads and writes files in a backup target for the leader, which stores the backups of the control plane there.
//!
//! Invariants: this host sees only ciphertext, and the leader reaches only the target's directory for the control plane.

use std::net::{ToSocketAddrs as _, UdpSocket};
use std::time::Duration;

use rempart_backup_repository::{CONTROL_PLANE, Store};
use rempart_proto::backup::v1::relay_request::Operation;
use rempart_proto::backup::v1::target_relay_client::TargetRelayClient;
use rempart_proto::backup::v1::{self as wire, RelayReply};
use rempart_proto::backup::{MAX_RELAY_MESSAGE_BYTES, RELAY_TIMEOUT};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;

use super::Backups;
use super::repositories::{self, BackupError};

/// Delay before the next call, if the leader stays the same.
const RECONNECT_DELAY: Duration = Duration::from_secs(5);

/// The magic numbers of file systems whose data is on other servers: NFS, CIFS, SMB2, CephFS, FUSE, 9P, OCFS2 and GFS2.
const REMOTE_FILE_SYSTEMS: [u32; 8] =
    [0x6969, 0xff53_4d42, 0xfe53_4d42, 0x00c3_6400, 0x6573_5546, 0x0102_1997, 0x7461_636f, 0x0116_1970];

impl Backups {
    /// Offers this host to each leader, until the future is dropped.
    pub(super) async fn relay_forever(&self) {
        let mut leaders = self.controllers.follow_leader();
        loop {
            leaders.mark_unchanged();
            let relaying = async {
                if let Err(error) = Box::pin(self.relay()).await {
                    tracing::debug!(error, "the relay for backups of the control plane has ended");
                }
                sleep(RECONNECT_DELAY).await;
            };
            tokio::select! {
                () = relaying => {}
                Ok(()) = leaders.changed() => {}
            }
        }
    }

    async fn relay(&self) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let client = TargetRelayClient::new(self.controllers.leader().await?);
        let mut client = client.max_decoding_message_size(MAX_RELAY_MESSAGE_BYTES);
        let (replies, outgoing) = mpsc::channel(1);
        let mut requests = client.relay(ReceiverStream::new(outgoing)).await?.into_inner();
        let mut store = None;
        while let Some(request) = requests.message().await? {
            let done = timeout(RELAY_TIMEOUT, self.carry_out(request.operation, &mut store)).await;
            let reply = done.unwrap_or(Err(BackupError::TooSlow));
            let failed =
                |error: BackupError| RelayReply { error: Some(error.to_string()), ..RelayReply::default() };
            replies.send(reply.unwrap_or_else(failed)).await?;
        }
        Ok(())
    }

    async fn carry_out(
        &self,
        operation: Option<Operation>,
        open: &mut Option<Store>,
    ) -> Result<RelayReply, BackupError> {
        let mut reply = RelayReply::default();
        match (operation, &*open) {
            (Some(Operation::Open(place)), _) => {
                *open = None;
                let this = self.clone();
                // A network file system can hang.
                let opened = tokio::task::spawn_blocking(move || {
                    let store = repositories::open_location(Some(&place), None, &this)?;
                    Ok::<_, BackupError>((store, this.is_on_controller(&place)))
                });
                let (store, is_on_controller) = opened
                    .await
                    .map_err(|_| BackupError::Invalid("opening the backup target panicked"))??;
                *open = Some(store.subtree(CONTROL_PLANE));
                reply.is_on_controller = is_on_controller;
            }
            (Some(Operation::Close(_)), _) => *open = None,
            (Some(Operation::Put(file)), Some(store)) => store.put(&file.path, file.content).await?,
            (Some(Operation::Get(path)), Some(store)) => reply.content = store.get(&path).await?,
            (Some(Operation::List(path)), Some(store)) => reply.paths = store.paths_below(&path).await?,
            (Some(Operation::Directories(path)), Some(store)) => {
                reply.paths = store.subtree(&path).directories().await?;
            }
            (Some(Operation::Delete(files)), Some(store)) => store.delete_all(files.paths).await?,
            (Some(_), None) => return Err(BackupError::Invalid("the leader has opened no backup target")),
            (None, _) => return Err(BackupError::Invalid("this agent does not support the request")),
        }
        Ok(reply)
    }

    /// Returns whether the target is a directory on a disk of this server, and a controller runs here too.
    fn is_on_controller(&self, place: &wire::Place) -> bool {
        if !place.place.starts_with('/') {
            return false;
        }
        let file_system = rustix::fs::statfs(place.place.as_str());
        if file_system
            .is_ok_and(|found| REMOTE_FILE_SYSTEMS.iter().any(|magic| i64::from(*magic) == found.f_type))
        {
            return false;
        }
        // Only this server's own addresses can be bound.
        let addresses = self.controllers.addresses();
        let mut resolved = addresses.iter().filter_map(|address| address.to_socket_addrs().ok()).flatten();
        resolved.any(|address| UdpSocket::bind((address.ip(), 0)).is_ok())
    }
}
