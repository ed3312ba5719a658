//! Exports disks in snapshots as files, in parts, from the volume's host through the leader.
//!
//! Invariants: the caller has permission to take the snapshot; the last bytes of a part are held back until the host has confirmed
//! the whole part, and the leader that the snapshot still exists. Deliberately absent: the file's layout (the agent knows it).

use std::io;

use bytes::Bytes;
use futures::Stream;
use rempart_api::tpm::TpmState;
use rempart_api::{Kind, Urn};
use rempart_model::{Detail, HardwareDisk, SnapshotVolume, State, message};
use rempart_proto::agent::v1::{self as agent, ConsoleKind as WireKind, OpenConsole};
use rempart_proto::console::v1::attach::What;
use rempart_proto::console::v1::{Close, Disk, FileHead, Reason};
use rempart_proto::console::{DISK_WINDOW_BYTES, Receiver, Sender};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use uuid::Uuid;

use super::broker::{self, ConsoleBroker, ConsoleSession, ConsoleStream};
use super::{ConsoleError, Consoles};
use crate::service::Caller;

/// Time the host may take to compute the file's layout and the digest of the requested part.
const HEAD_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(120);

/// Upper bound of a TPM state with its UEFI variables, even incompressible ones.
const MAX_TPM_BYTES: u32 = 7 << 20;

/// Part of the file of a disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskPart {
    /// Name of the volume; empty: the only one that the snapshot has.
    pub volume: String,
    /// Start offset in bytes.
    pub offset: u64,
    /// Length in bytes; 0 means up to the end.
    pub length: u64,
}

/// A part of a disk being streamed.
pub struct DiskFile {
    /// Metadata of the whole file.
    pub head: FileHead,
    /// The disk's serial number as guests see it; empty if the volume no longer exists.
    pub serial: String,
    receiver: Receiver,
    reader: JoinHandle<Close>,
    held_back: Option<Bytes>,
    /// Kept alive, or the other end would consider this one gone.
    _sender: Sender,
}

impl Consoles {
    /// Reads part of a disk in a snapshot.
    ///
    /// # Errors
    /// The caller may not download this snapshot, the snapshot or volume does not exist, or the host or leader is unreachable or
    /// busy.
    pub async fn disk(
        &self,
        caller: Caller,
        snapshot: &Urn,
        part: DiskPart,
    ) -> Result<DiskFile, ConsoleError> {
        self.broker.check_right(&caller, snapshot).await?;
        let source = find(&self.broker.replica.state(), snapshot, &part.volume).ok();
        let serial = source.map(|(_, source, _)| HardwareDisk { volume: source.uid, slot: 0 }.serial());
        let request =
            Disk { offset: part.offset, length: part.length, ..request(caller, snapshot, part.volume) };
        let (sender, receiver, reader) =
            self.attach(What::Disk(request)).await?.start_with_window(DISK_WINDOW_BYTES);
        let (head, reader) = (FileHead::default(), tokio::spawn(reader));
        let serial = serial.unwrap_or_default();
        let mut file = DiskFile { head, serial, receiver, reader, held_back: None, _sender: sender };
        let first = timeout(HEAD_TIMEOUT, file.receiver.next()).await.map_err(|_| host_unreachable())?;
        let Some(first) = first else {
            return Err(match (&mut file.reader).await {
                Ok(why) => ConsoleError::Unavailable(why.detail.into()),
                Err(_) => host_unreachable(),
            });
        };
        file.head = FileHead::from_bytes(&first).ok_or_else(|| {
            ConsoleError::Internal("the agent's disk stream does not start with a file header".to_owned())
        })?;
        Ok(file)
    }

    /// Reads the state of the TPM that belongs to a volume in a snapshot.
    ///
    /// # Errors
    /// As for [`Consoles::disk`]; or the volume has no TPM, or its state is lost.
    pub async fn tpm_state(
        &self,
        caller: Caller,
        snapshot: &Urn,
        volume: String,
    ) -> Result<TpmState, ConsoleError> {
        self.broker.check_right(&caller, snapshot).await?;
        let document =
            self.read_all(What::TpmState(request(caller, snapshot, volume.clone())), MAX_TPM_BYTES).await?;
        if !document.is_empty() {
            return serde_json::from_slice(&document)
                .map_err(|_| ConsoleError::Internal("the agent sent an invalid TPM state".to_owned()));
        }
        let (_, source, _) = find(&self.broker.replica.state(), snapshot, &volume)?;
        let name = source.volume.name();
        Err(match source.has_tpm {
            true => ConsoleError::Conflict(message!(
                "tpm.lost-in-snapshot",
                "the TPM state of volume {name} is missing from {snapshot}, or damaged; use another snapshot or a backup"
            )),
            false => ConsoleError::NotFound(message!(
                "tpm.none-in-snapshot",
                "volume {name} has no TPM in {snapshot}"
            )),
        })
    }
}

fn request(caller: Caller, snapshot: &Urn, volume: String) -> Disk {
    Disk {
        subject: caller.subject,
        tenant: snapshot.tenant().to_owned(),
        workspace: snapshot.workspace().to_owned(),
        snapshot: snapshot.name().to_owned(),
        volume,
        offset: 0,
        length: 0,
    }
}

impl Drop for DiskFile {
    /// Aborting makes the host stop reading.
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl DiskFile {
    /// Streams the bytes, ending with an error if they are incomplete.
    pub fn bytes(self) -> impl Stream<Item = io::Result<Bytes>> + Send {
        futures::stream::try_unfold(self, |mut file| async move {
            loop {
                let Some(next) = file.receiver.next().await else { break };
                if let Some(before) = file.held_back.replace(next) {
                    return Ok(Some((before, file)));
                }
            }
            let Some(last) = file.held_back.take() else { return Ok(None) };
            match (&mut file.reader).await {
                Ok(why) if why.reason() == Reason::Done => Ok(Some((last, file))),
                Ok(why) => Err(io::Error::other(why.detail)),
                Err(error) => Err(io::Error::other(error)),
            }
        })
    }
}

impl ConsoleBroker {
    /// Opens a part of a disk, or its TPM state.
    pub(super) async fn disk(&self, request: Disk, kind: WireKind) -> Result<ConsoleStream, ConsoleError> {
        let urn = Urn::in_workspace(Kind::Snapshot, &request.tenant, &request.workspace, &request.snapshot);
        let slot = self.slots.take(&request.subject, None)?;
        let caller = self.authenticated(request.subject);
        self.check_right(&caller, &urn).await?;
        let (uid, source, host) = find(&self.replica.state(), &urn, &request.volume)?;
        let disk = agent::DiskPart {
            volume_uid: source.uid.to_string(),
            snapshot_uid: uid.to_string(),
            offset: request.offset,
            length: request.length,
        };
        let open = OpenConsole { kind: kind.into(), disk: Some(disk), ..Default::default() };
        let result = self.request_from_host(&host, ConsoleSession { caller, urn, uid }, open, slot).await;
        result.map_err(
            |refused| if refused == ConsoleError::host_unreachable() { host_unreachable() } else { refused },
        )
    }
}

/// Returns the snapshot's uid, the volume in it, and the host that has both.
fn find(state: &State, urn: &Urn, volume: &str) -> Result<(Uuid, SnapshotVolume, String), ConsoleError> {
    let snapshot = state.get(urn).ok_or_else(|| broker::not_found(urn))?;
    let Detail::Snapshot(detail) = &snapshot.detail else { return Err(broker::not_found(urn)) };
    if snapshot.deleted_at.is_some() || detail.taken_at.is_none() {
        let status =
            if snapshot.deleted_at.is_some() { "is being deleted" } else { "has not been taken yet" };
        return Err(ConsoleError::Conflict(
            format!("{urn} {status}; its disks can be downloaded only while it is active").into(),
        ));
    }
    let mut wanted =
        detail.volumes.iter().filter(|source| volume.is_empty() || source.volume.name() == volume);
    let (Some(source), None) = (wanted.next(), wanted.next()) else {
        let names: Vec<_> = detail.volumes.iter().map(|source| source.volume.name()).collect();
        let message =
            format!("{urn} contains the volumes {}; select one with ?volume=NAME", names.join(", "));
        return Err(ConsoleError::NotFound(message.into()));
    };
    let existing = state.get(&source.volume).filter(|existing| existing.uid == source.uid);
    let placement = existing.and_then(|volume| volume.placement());
    let host = placement.ok_or_else(|| broker::not_found(&source.volume))?.host.to_string();
    Ok((snapshot.uid, source.clone(), host))
}

pub(super) fn host_unreachable() -> ConsoleError {
    ConsoleError::Unavailable(
        "the volume's host is currently unreachable; no data is lost, try again later".into(),
    )
}
