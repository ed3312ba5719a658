//! Translates hosts' reports on backups and targets into events of the log.

use rempart_api::Timestamp;
use rempart_model::{
    BackupEvent, BackupGeneration, DiskRead, Failure, FoundBackup, ProbedTarget, StoredGeneration,
};
use rempart_proto::backup::v1 as wire;
use rempart_proto::backup::v1::report_request::Event;
use tonic::Status;
use uuid::Uuid;

use super::{record, uid};
use crate::pki::Sealer;

/// The last millisecond of the year 9999.
const LATEST_UNIX_MS: i64 = 253_402_300_799_999;

pub(super) fn event(sealer: &Sealer, event: Option<Event>) -> Result<BackupEvent, Status> {
    let missing = || Status::invalid_argument("the report is incomplete");
    Ok(match event.ok_or_else(missing)? {
        Event::StoredBytes(bytes) => BackupEvent::Stored(bytes),
        Event::Whole(intact) => BackupEvent::Checked(intact),
        Event::Removed(_) => BackupEvent::Removed,
        Event::Failure(why) => BackupEvent::Failed(failure(why)),
        Event::StoredGeneration(stored) => BackupEvent::StoredGeneration(StoredGeneration {
            generation: generation(&stored.generation.ok_or_else(missing)?)?,
            bytes: stored.new_bytes,
            sizes_gb: stored.sizes_bytes.into_iter().map(gigabytes).collect::<Result<_, _>>()?,
            found_damage: stored.found_damage,
            reads: stored
                .reads
                .into_iter()
                .map(|wire::DiskRead { bytes, found_untracked_changes, has_tpm }| DiskRead {
                    has_tpm,
                    bytes,
                    found_untracked_changes,
                })
                .collect(),
        }),
        Event::IncrementIntact(_) => BackupEvent::CheckedIncrement,
        Event::Probed(wire::Probed { version, failure: why, unlisted }) => {
            BackupEvent::Probed(ProbedTarget { version, failure: why.map(failure), unlisted })
        }
        Event::Found(backup) => BackupEvent::Found(Box::new(found_backup(sealer, &backup)?)),
    })
}

fn found_backup(sealer: &Sealer, found: &wire::Found) -> Result<FoundBackup, Status> {
    let workspace = uid(&found.workspace_uid)?;
    let generation = found.generation.as_ref().map(generation).transpose()?;
    let record = record::open(sealer, workspace, &found.record)
        .filter(|record| record.detail.generation == generation);
    if generation.is_some() && record.is_none() {
        return Err(Status::failed_precondition("the backup was not created by this cluster"));
    }
    let sizes = found.sizes_bytes.iter().map(|(volume, bytes)| Ok((uid(volume)?, gigabytes(*bytes)?)));
    Ok(FoundBackup {
        uid: Uuid::now_v7(),
        workspace,
        taken_at: timestamp(found.taken_unix_ms)?,
        sizes_gb: sizes.collect::<Result<_, Status>>()?,
        generation,
        record,
    })
}

fn generation(generation: &wire::Generation) -> Result<BackupGeneration, Status> {
    Ok(BackupGeneration {
        started_at: timestamp(generation.started_unix_ms)?,
        backup: uid(&generation.backup_uid)?,
    })
}

/// Refuses a time that the log could not encode.
fn timestamp(unix_ms: i64) -> Result<Timestamp, Status> {
    let is_valid = (0..=LATEST_UNIX_MS).contains(&unix_ms);
    is_valid
        .then(|| Timestamp::from_unix_ms(unix_ms))
        .ok_or_else(|| Status::failed_precondition("the time is out of range"))
}

/// Refuses more than 16 PiB, so that sums of sizes cannot overflow.
fn gigabytes(bytes: u64) -> Result<u32, Status> {
    let size_gb = u32::try_from(bytes.div_ceil(1 << 30)).ok().filter(|size_gb| *size_gb <= 1 << 24);
    size_gb.ok_or_else(|| Status::failed_precondition("the size is out of range"))
}

/// Truncates an agent's failure text before it is stored.
fn failure(failure: wire::Failure) -> Failure {
    let short = |text: String| text.chars().take(1024).collect();
    Failure { reason: short(failure.reason), message: short(failure.message), detail: short(failure.detail) }
}
