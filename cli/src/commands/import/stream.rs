//! Streams disks into volumes on their hosts, and resumes at their checkpoints (`docs/design/import-and-export.md`).
//!
//! ```text
//!   BlockSource ──> BlockWriter ── parts of 64 MiB ──> POST .../blocks, and now and then a checkpoint
//!   (a thread)
//! ```
//!
//! Invariants: nothing is stored locally; an upload is finished only after its source has been read to the end without a change; a volume
//! never mixes two versions of a disk.

mod writer;

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rempart_api::Urn;
use rempart_api::upload::{UploadCheckpoint, UploadState, VolumeUpload};
use rempart_api::workflow::{Mode, Workflow};
use rempart_block_stream::BLOCK_BYTES;
use tokio::sync::mpsc;

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::quantity::bytes;
use crate::plumbing::session::Session;
use crate::plumbing::wait;
pub(super) use writer::BlockWriter;
use writer::{Part, Progress};

/// The longest interval between checkpoints. Each is a log entry, and an interrupted upload repeats at most this much.
const MAX_CHECKPOINT_INTERVAL: Duration = Duration::from_secs(30);

/// The data of one or more disks.
pub(super) trait BlockSource: Send + Sync + 'static {
    /// Returns a text that changes whenever the data does; empty if there is none. Blocks.
    fn version(&self) -> Result<String>;

    /// Returns whether only a second read shows a change, as for a block device that another server may write to.
    fn can_change_unnoticed(&self) -> bool {
        false
    }

    /// Delivers the blocks of each disk to its writer, and finishes that. Blocks.
    fn read(&self, writers: &mut [BlockWriter]) -> Result<()>;
}

/// A volume, as it was when this attempt began.
struct Target<'a> {
    urn: &'a Urn,
    size_bytes: u64,
    /// Whether it accepts blocks. Otherwise it has them all.
    is_open: bool,
    earlier: Progress,
    /// The version of the source from which it got those.
    version: String,
}

impl<'a> Target<'a> {
    async fn fetch(session: &Session<'_>, urn: &'a Urn) -> Result<Target<'a>> {
        let view = session.get(urn).await?;
        let upload = VolumeUpload::of(&view).ok_or_else(|| has_other_data(urn))?;
        let is_open = upload.is_open();
        let checkpoint =
            upload.checkpoint.filter(|own| own.position_bytes.is_multiple_of(BLOCK_BYTES as u64));
        let checkpoint = checkpoint.unwrap_or_default();
        let earlier = Progress {
            position: checkpoint.position_bytes,
            checksum: checkpoint.checksum.parse().unwrap_or_default(),
        };
        let size_bytes = view.spec["sizeGB"].as_u64().unwrap_or(0) << 30;
        Ok(Target { urn, size_bytes, is_open, earlier, version: checkpoint.source })
    }

    async fn checkpoint(&self, session: &Session<'_>, progress: Progress, version: &str) -> Result<()> {
        let checkpoint =
            UploadCheckpoint::new(progress.position, progress.checksum.to_string(), version.to_owned());
        let result =
            session.client.workflow(self.urn, &Workflow::CheckpointUpload(checkpoint), &Mode::Run).await;
        result.map(drop).map_err(|error| session.failure("record the upload of", self.urn, &error))
    }
}

fn has_other_data(volume: &Urn) -> Failure {
    Failure::new(
        Exit::Refused,
        format!("{} has other data than its source has now, and is left unchanged", full_name(volume)),
    )
    .next("Delete the instance and its volumes, or choose another name with --name")
}

async fn version_of(source: &Arc<dyn BlockSource>) -> Result<String> {
    let source = source.clone();
    tokio::task::spawn_blocking(move || source.version())
        .await
        .map_err(|error| Failure::failed(error.to_string()))?
}

/// Sends the disks of a source to their volumes, whose hosts then verify them.
pub(super) async fn send(session: &Session<'_>, source: Arc<dyn BlockSource>, volumes: &[Urn]) -> Result<()> {
    let (version, mut targets) = (version_of(&source).await?, Vec::new());
    for urn in volumes {
        targets.push(Target::fetch(session, urn).await?);
    }
    let is_same = |target: &Target<'_>| !version.is_empty() && target.version == version;
    if targets.iter().all(|target| !target.is_open && is_same(target)) {
        return Ok(());
    }
    let totals = loop {
        let (sender, parts) = mpsc::channel(1);
        let verb =
            if targets.iter().any(|target| target.earlier.position > 0) { "resuming" } else { "uploading" };
        let label = format!("{verb} {}", Vec::from_iter(volumes.iter().map(Urn::name)).join(", "));
        let bar = session.screen.bytes(&label, targets.iter().map(|target| target.size_bytes).sum());
        let mut writers = Vec::new();
        for (position, target) in targets.iter().enumerate() {
            let mut writer =
                BlockWriter::new(position, target.size_bytes, target.earlier, sender.clone(), bar.clone());
            writer.may_skip = is_same(target);
            writers.push(writer);
        }
        drop(sender);
        let reader = source.clone();
        let reading = tokio::task::spawn_blocking(move || {
            let result = reader.read(&mut writers);
            let totals: Vec<_> = writers.iter().map(|writer| writer.progress).collect();
            (result.map(|()| totals), writers.iter().position(|writer| writer.has_changed))
        });
        let sent = send_parts(session, &targets, &version, parts, bar.is_hidden()).await;
        let read = reading.await.map_err(|error| Failure::failed(error.to_string()));
        session.screen.clear();
        sent?;
        match read? {
            (totals, None) => break totals?,
            (_, Some(changed)) if !targets[changed].is_open => {
                return Err(has_other_data(targets[changed].urn));
            }
            (_, Some(changed)) => {
                let target = &mut targets[changed];
                session.screen.note(&format!(
                    "The source of {} has changed, so its upload starts again.",
                    full_name(target.urn)
                ));
                // The old checkpoint must not outlive the blocks that it describes.
                target.earlier = Progress::default();
                target.checkpoint(session, target.earlier, "").await?;
            }
        }
    };
    let has_changed = version_of(&source).await? != version
        || source.can_change_unnoticed() && !reads_the_same(session, &source, &totals).await?;
    if has_changed {
        return Err(Failure::failed(format!(
            "the source of {} changed while it was being read",
            full_name(&volumes[0])
        ))
        .next("Shut its guest down, and repeat the command"));
    }
    for (target, total) in targets.iter().zip(totals).filter(|(target, _)| target.is_open) {
        target.checkpoint(session, total, &version).await?;
    }
    Ok(())
}

/// Reads a source again without sending it, and returns whether its disks still have the checksums `totals`.
async fn reads_the_same(
    session: &Session<'_>,
    source: &Arc<dyn BlockSource>,
    totals: &[Progress],
) -> Result<bool> {
    let bar = session.screen.bytes("comparing", totals.iter().map(|total| total.position).sum());
    let checker =
        |total: &Progress| BlockWriter::new(0, total.position, *total, mpsc::channel(1).0, bar.clone());
    let mut writers = Vec::from_iter(totals.iter().map(checker));
    let source = source.clone();
    let compared = tokio::task::spawn_blocking(move || match source.read(&mut writers) {
        Err(_) if writers.iter().any(|writer| writer.has_changed) => Ok(false),
        read => read.map(|()| true),
    });
    let compared = compared.await.map_err(|error| Failure::failed(error.to_string()))?;
    session.screen.clear();
    compared
}

/// Sends the parts in order, and records checkpoints at growing intervals.
async fn send_parts(
    session: &Session<'_>,
    targets: &[Target<'_>],
    version: &str,
    mut parts: mpsc::Receiver<Part>,
    prints_progress: bool,
) -> Result<()> {
    let start = Instant::now();
    let mut due = vec![Duration::ZERO; targets.len()];
    while let Some(Part { volume, records, progress }) = parts.recv().await {
        let target = &targets[volume];
        let written = session.client.write_blocks(target.urn, records).await;
        written.map_err(|error| session.failure("upload to", target.urn, &error))?;
        let elapsed = start.elapsed();
        // A checkpoint at the volume's size would finish the upload before the source has been checked.
        if elapsed >= due[volume] && progress.position < target.size_bytes {
            due[volume] = elapsed + elapsed.min(MAX_CHECKPOINT_INTERVAL);
            target.checkpoint(session, progress, version).await?;
            if prints_progress {
                let (done, total) = (bytes(progress.position), bytes(target.size_bytes));
                session.screen.note(&format!("{}: {done} of {total}", target.urn.name()));
            }
        }
    }
    Ok(())
}

/// Waits until the host has compared a volume with its checksum.
pub(super) async fn await_verification(session: &Session<'_>, volume: &Urn) -> Result<()> {
    let name = full_name(volume);
    let check = async || {
        let view = session.get(volume).await?;
        let upload = VolumeUpload::of(&view).unwrap_or_default();
        let condition = view.status.as_ref().and_then(|status| status["conditions"][0]["message"].as_str());
        match upload.state {
            UploadState::Complete => Ok(ControlFlow::Break(upload.checkpoint.unwrap_or_default().checksum)),
            UploadState::Verifying => Ok(ControlFlow::Continue(condition.unwrap_or("verifying").to_owned())),
            _ => Err(Failure::failed(format!("{name} does not match the checksum of its source"))),
        }
    };
    let checksum = wait::poll(session, &name, None, check).await?;
    session.screen.note(&format!("Created {name}; it matches the checksum {checksum} of its source."));
    Ok(())
}
