//! Offline backup from the directories of a stopped controller: the last resort when the quorum is lost permanently.
//!
//! The backup has everything on this controller's disks, including its whole log, and so every acknowledged write that reached it.
//! The controller can still run as before if the others come back: possibly uncommitted entries are applied only in memory.

use std::fs::{self, File};
use std::io::{self, BufWriter};
use std::ops::RangeInclusive;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, anyhow, bail};
use rempart_api::Timestamp;
use tempfile::NamedTempFile;
use tokio::runtime::Handle;
use uuid::Uuid;

use super::content::BackupHeader;
use super::online::{BackupJob, TrailSource, parse};
use crate::pki::{ClusterDir, DirOwner};
use crate::raft::{LostEntries, StoppedLog};
use crate::replica::{self, Quarantine, Replay, StartState};
use crate::store::{self, AuditRow, Source};

/// Source, recipients and destination of an offline backup.
#[derive(Debug, Clone)]
pub struct OfflineBackupSettings {
    /// The controller's identity.
    pub cluster_dir: PathBuf,
    /// The data directory with the controller's log and database.
    pub data_dir: PathBuf,
    /// URL of the controller's Postgres, unless it is private.
    pub database_url: Option<String>,
    /// Unprivileged user that runs the private Postgres when this is root.
    pub postgres_user: String,
    /// Back up only the database, because the log is corrupt.
    pub without_log: bool,
    /// Public keys that the backup is encrypted to.
    pub recipients: Vec<String>,
    /// The output file, which must not exist.
    pub output: PathBuf,
}

/// A backup that was taken.
#[derive(Debug, Clone)]
pub struct BackupResult {
    /// The backup's header.
    pub header: BackupHeader,
    /// Resources in it.
    pub resources: usize,
    /// Rows of the audit trail.
    pub audit_rows: u64,
    /// Entries whose audit rows and usage records this controller had still to fetch from the others.
    pub missing: Vec<RangeInclusive<u64>>,
}

/// Takes an offline backup.
///
/// # Errors
/// When the controller is running, or its data cannot be read. No file is created then.
pub async fn take(settings: OfflineBackupSettings) -> anyhow::Result<BackupResult> {
    let OfflineBackupSettings { data_dir, output: to, .. } = &settings;
    let recipients = parse(&settings.recipients).context("--recipient")?;
    let log_dir = data_dir.join("log");
    check_owner(if settings.without_log { data_dir } else { &log_dir })?;
    Quarantine::of(data_dir).check().map_err(|why| {
        anyhow!("{why}; if no majority is left to do that, back up another controller, or restore the latest backup")
    })?;
    let cluster_dir = ClusterDir::new(&settings.cluster_dir);
    let DirOwner { cluster, replica_id, sealer } = cluster_dir.owner()?;
    let keys = cluster_dir.sealed()?;
    let source = Source::chosen(settings.database_url.as_deref(), data_dir, &settings.postgres_user);
    let identity = store::Identity { cluster_id: cluster.cluster_id, replica_id };
    let store = Arc::new(store::unopened(&source, identity));
    if store.needs_init() {
        bail!(
            "{}: no database found; if the controller uses an external one, specify it with --database-url",
            data_dir.display()
        );
    }
    let file = create_temp_file(to)?;
    // Open the log before the database: it detects and reports a running controller.
    let log = match settings.without_log {
        true => None,
        false => Some(StoppedLog::open(&log_dir).map_err(add_without_log_hint)?),
    };
    store.ready().await?;
    let taking = async {
        let start = StartState::of(store.load_and_read(replica::read).await?)?;
        let gaps = store.audit_gaps().await?;
        let (store, runtime, to) = (store.clone(), Handle::current(), to.clone());
        let is_external = settings.database_url.is_some();
        let work = move || {
            let Replay { mut state, term, applied, missing, rows, usage, controllers } =
                Replay::run(start, log.as_ref()).map_err(add_without_log_hint)?;
            if applied.is_none() && is_external {
                bail!(
                    "the database at --database-url had no data of this controller, and now contains empty tables: specify the \
                     database that the controller used"
                );
            }
            let missing: Vec<_> = gaps.into_iter().chain(missing).collect();
            if !missing.is_empty() {
                state.note_lost_usage();
            }
            let head = BackupHeader::of(&state, controllers.into_iter().collect());
            let head =
                head.ok_or_else(|| anyhow!("nothing to back up: the cluster was never bootstrapped"))?;
            let head = BackupHeader { term: Some(term), ..head };
            let resources = state.object_count();
            let mut trail = trail(applied, &missing, |gap| gap_marker(gap, head.backup_id, head.taken_at));
            trail.push(TrailSource::InMemory(rows));
            let work = BackupJob {
                header: head.clone(),
                keys,
                state: Arc::new(state),
                store,
                trail,
                replayed_usage: usage,
                sealer,
            };
            let written = work.write(&recipients, BufWriter::new(file.as_file()), &runtime);
            let audit = written.and_then(|audit| finish(file, &to).map(|()| audit));
            let audit = audit.with_context(|| format!("writing {}", to.display()))?;
            anyhow::Ok(BackupResult { header: head, resources, audit_rows: audit, missing })
        };
        tokio::task::spawn_blocking(work).await?
    };
    let result = taking.await;
    store.close().await;
    result
}

/// Requires running as the directory's owner: the controller could not use files created by another user.
fn check_owner(dir: &Path) -> anyhow::Result<()> {
    let metadata = fs::metadata(dir);
    let owner = metadata.with_context(|| format!("{}: no controller data found", dir.display()))?.uid();
    let own = rustix::process::geteuid().as_raw();
    if owner != own {
        bail!(
            "{} is owned by user {owner}, but this command runs as user {own}: run it as the user that ran the controller (as \
             root: runuser -u NAME -- rempart-controller backup ...)",
            dir.display()
        );
    }
    Ok(())
}

/// Adds the `--without-log` hint to a damaged log's error, whose own advice assumes a majority.
fn add_without_log_hint(error: io::Error) -> anyhow::Error {
    let lacks_entries = error.get_ref().is_some_and(|why| {
        why.is::<LostEntries>() || matches!(why.downcast_ref(), Some(rempart_wal::Error::Corrupt { .. }))
    });
    if !lacks_entries {
        return error.into();
    }
    anyhow!("{error}; if no majority is left to do that, use --without-log to back up the database only")
}

/// The audit trail up to `last`, with a note where some of it is missing. `missing` is in order.
fn trail(
    last: Option<u64>,
    missing: &[RangeInclusive<u64>],
    note: impl Fn(&RangeInclusive<u64>) -> AuditRow,
) -> Vec<TrailSource> {
    let (mut next, mut parts) = (0, Vec::new());
    for gap in missing {
        if next < *gap.start() {
            parts.push(TrailSource::Stored(next..=gap.start() - 1));
        }
        parts.push(TrailSource::InMemory(vec![note(gap)]));
        next = gap.end() + 1;
    }
    parts.extend(last.filter(|last| next <= *last).map(|last| TrailSource::Stored(next..=last)));
    parts
}

/// Returns the audit row that marks a permanent gap.
fn gap_marker(gap: &RangeInclusive<u64>, backup_id: Uuid, at: Timestamp) -> AuditRow {
    let subject = format!("audit trail of entries {} to {}", gap.start(), gap.end());
    AuditRow::marker(*gap.start(), at.unix_ms(), backup_id, "missing", subject)
}

/// Creates a private temporary file beside `to`, to be renamed once it is complete and durable.
fn create_temp_file(to: &Path) -> anyhow::Result<NamedTempFile> {
    if to.exists() {
        bail!("{} already exists and will not be overwritten; specify another file with --to", to.display());
    }
    let mut name = to.file_name().unwrap_or_default().to_owned();
    name.push(".");
    let file = tempfile::Builder::new().prefix(&name).suffix(".unfinished").tempfile_in(directory(to));
    file.with_context(|| format!("--to {}", to.display()))
}

fn finish(file: NamedTempFile, to: &Path) -> io::Result<()> {
    file.as_file().sync_all()?;
    file.persist_noclobber(to)?;
    File::open(directory(to))?.sync_all()
}

fn directory(to: &Path) -> &Path {
    to.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audit_trail_marks_its_gaps() {
        let describe = |last, missing: &[RangeInclusive<u64>]| {
            let parts = trail(last, missing, |gap| gap_marker(gap, Uuid::nil(), Timestamp::from_unix_ms(1)));
            let descriptions = parts.into_iter().map(|part| match part {
                TrailSource::Stored(range) => format!("{}-{}", range.start(), range.end()),
                TrailSource::InMemory(rows) => format!("{}: {}", rows[0].log_index, rows[0].subject),
            });
            descriptions.collect::<Vec<_>>()
        };
        assert!(describe(None, &[]).is_empty());
        assert_eq!(describe(Some(9), &[]), ["0-9"]);
        let (first, second) = ("0: audit trail of entries 0 to 3", "6: audit trail of entries 6 to 7");
        assert_eq!(describe(Some(9), &[0..=3, 6..=7]), [first, "4-5", second, "8-9"]);
        let beyond = "10: audit trail of entries 10 to 30";
        assert_eq!(describe(Some(9), &[10..=30]), ["0-9", beyond], "a snapshot beyond Postgres");
    }
}
