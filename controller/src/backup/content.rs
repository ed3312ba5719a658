//! The plaintext format of a backup: JSON lines, readable without our programs.
//!
//! ```text
//!   { "rempartBackup": 1, "backupId": .., "clusterId": .., "appliedIndex": .., .. }
//!   { "caCertificate": .., "caKey": .., "issuerKey": .. }           the keys as sealed under root.key, base64
//!   the State, in the lines of a snapshot's content (`replica/snapshot_codec.rs`)
//!   { "usage": .. }  in format 2: for every usage record up to the applied index, in order
//!   { "audit": .. }  for every row of the audit trail up to the applied index, in order
//!   { "end": { "resources": .., "audit": .., "usage": .., "sha256": .., "mark": .. } }      the digest of all lines before; who wrote it
//! ```
//!
//! The formats are frozen: a new layout gets a new number in the first line, and the earlier ones stay readable forever.
//!
//! The mark is a MAC made with the root key. Encryption to a public key does not authenticate the author, and a restore trusts the
//! entire content.

use std::io::{self, BufRead, Write};

use aws_lc_rs::digest;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_api::Timestamp;
use rempart_model::State;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::pki::{SealedKeys, Sealer};
use crate::replica::{now, snapshot_codec};
use crate::store::{AuditRow, UsageKey, UsageRow};

/// The newest format, which adds usage records.
pub(super) const FORMAT: u32 = 2;
/// Longest line that is read: an object is far below it.
const MAX_LINE_BYTES: u64 = 64 << 20;

/// The first line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupHeader {
    pub(super) rempart_backup: u32,
    /// The backup's id.
    pub backup_id: Uuid,
    /// The cluster's id.
    pub cluster_id: Uuid,
    /// Name of its region.
    pub region: String,
    /// The region's zones.
    pub zones: Vec<String>,
    /// Creation time, by the clock of the controller that took the backup.
    pub taken_at: Timestamp,
    /// The last entry of the log in it.
    pub applied_index: u64,
    /// The cluster's incarnation.
    pub incarnation: u64,
    /// Version of the program that took it.
    pub version: String,
    /// Ids of the controllers that took part.
    pub controllers: Vec<u64>,
    /// Term of the last entry, for backups of a stopped controller. Among several such backups of a cluster, the one with the
    /// highest term, then the highest index, has every acknowledged write that any of them has.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub term: Option<u64>,
}

impl BackupHeader {
    /// Returns the header for a backup taken now; `None` before the cluster is founded.
    pub(super) fn of(state: &State, controllers: Vec<u64>) -> Option<BackupHeader> {
        let core = state.core();
        Some(BackupHeader {
            rempart_backup: FORMAT,
            backup_id: Uuid::now_v7(),
            cluster_id: core.cluster_id?,
            region: core.region.to_string(),
            zones: core.zones.to_vec(),
            taken_at: now(),
            applied_index: state.applied_index(),
            incarnation: core.incarnation,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            controllers,
            term: None,
        })
    }
}

/// The last line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupTrailer {
    /// Resources in it.
    pub resources: u64,
    /// Rows of the audit trail.
    pub audit: u64,
    /// Usage records; absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    usage: Option<u64>,
    sha256: String,
    /// Base64.
    mark: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum BackupLine {
    Usage(UsageLine),
    Audit(AuditLine),
    End(BackupTrailer),
}

/// A row of a backup's history.
#[derive(Debug, PartialEq)]
pub(super) enum HistoryRow {
    Usage(UsageRow),
    Audit(AuditRow),
}

/// A usage record.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct UsageLine {
    index: i64,
    ordinal: i32,
    tenant_uid: Uuid,
    uid: Uuid,
    from_ms: i64,
    to_ms: i64,
    body: String,
}

/// A row of the audit trail.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct AuditLine {
    index: i64,
    ordinal: i32,
    at_ms: i64,
    request_id: Uuid,
    actor: String,
    action: String,
    subject: String,
    outcome: String,
}

/// Writes lines, and keeps their digest and counts.
pub(super) struct BackupWriter<W> {
    out: W,
    hasher: digest::Context,
    trailer: BackupTrailer,
}

impl<W: Write> BackupWriter<W> {
    pub(super) fn begin(out: W, head: &BackupHeader, keys: &SealedKeys, state: &State) -> io::Result<Self> {
        let end = BackupTrailer {
            resources: state.object_count() as u64,
            audit: 0,
            usage: None,
            sha256: String::new(),
            mark: String::new(),
        };
        let mut writer = Self { out, hasher: digest::Context::new(&digest::SHA256), trailer: end };
        writer.line(head)?;
        writer.line(keys)?;
        snapshot_codec::write(state, &mut writer)?;
        Ok(writer)
    }

    pub(super) fn usage(&mut self, row: UsageRow) -> io::Result<()> {
        *self.trailer.usage.get_or_insert(0) += 1;
        let UsageRow { key: UsageKey { log_index: index, ordinal }, tenant_uid, uid, from_ms, to_ms, body } =
            row;
        self.line(&BackupLine::Usage(UsageLine { index, ordinal, tenant_uid, uid, from_ms, to_ms, body }))
    }

    pub(super) fn audit(&mut self, row: AuditRow) -> io::Result<()> {
        self.trailer.audit += 1;
        let AuditRow { log_index: index, ordinal, at_ms, request_id, actor, action, subject, outcome } = row;
        self.line(&BackupLine::Audit(AuditLine {
            index,
            ordinal,
            at_ms,
            request_id,
            actor,
            action,
            subject,
            outcome,
        }))
    }

    /// Writes the end line.
    pub(super) fn finish(mut self, sealer: &Sealer) -> io::Result<W> {
        let sum = self.hasher.clone().finish();
        let end = BackupTrailer {
            sha256: hex::encode(sum.as_ref()),
            mark: STANDARD.encode(sealer.mac(&mac_input(sum.as_ref()))),
            ..self.trailer.clone()
        };
        self.line(&BackupLine::End(end))?;
        Ok(self.out)
    }

    fn line(&mut self, value: &impl Serialize) -> io::Result<()> {
        let mut text = serde_json::to_vec(value)?;
        text.push(b'\n');
        self.write_all(&text)
    }
}

impl<W: Write> Write for BackupWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.out.write(bytes)?;
        self.hasher.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Returns the input of the MAC, with a prefix that no other MAC input has.
fn mac_input(sum: &[u8]) -> Vec<u8> {
    [b"rempart backup 1\n", sum].concat()
}

/// A backup that was read to its end.
pub(super) struct BackupContents {
    pub(super) header: BackupHeader,
    pub(super) keys: SealedKeys,
    pub(super) state: State,
    pub(super) trailer: BackupTrailer,
    digest: Vec<u8>,
}

impl BackupContents {
    /// Returns whether the backup was written by the cluster whose root key `sealer` holds.
    pub(super) fn is_marked_by(&self, sealer: &Sealer) -> bool {
        STANDARD.decode(&self.trailer.mark).is_ok_and(|mark| sealer.is_mark(&mac_input(&self.digest), &mark))
    }
}

/// Reads a whole backup. `history` receives the rows in order, before the backup's integrity is verified.
///
/// # Errors
/// `InvalidData` if the backup was altered; those of `history`.
pub(super) fn read(
    input: &mut impl BufRead,
    mut history: impl FnMut(HistoryRow) -> io::Result<()>,
) -> io::Result<BackupContents> {
    let mut lines = LineReader { input, hasher: digest::Context::new(&digest::SHA256), text: String::new() };
    let found: FormatVersion = lines.next("its first line")?;
    if !(1..=FORMAT).contains(&found.rempart_backup) {
        let why =
            format!("it has format {}, but this version reads formats 1 to {FORMAT}", found.rempart_backup);
        return Err(invalid_backup(&why));
    }
    let head: BackupHeader = lines.reparse("its first line")?;
    let keys: SealedKeys = lines.next("its key record")?;
    lines.read()?;
    let mut reading = snapshot_codec::StateDecoder::begin(&lines.text)?;
    let (mut rows, mut records) = (0, 0);
    loop {
        let before = lines.hasher.clone();
        lines.read()?;
        if !["{\"usage\"", "{\"audit\"", "{\"end\""].iter().any(|start| lines.text.starts_with(start)) {
            reading.take(&lines.text)?;
            continue;
        }
        match lines.reparse("a line")? {
            BackupLine::Usage(UsageLine { index, ordinal, tenant_uid, uid, from_ms, to_ms, body }) => {
                records += 1;
                let key = UsageKey { log_index: index, ordinal };
                history(HistoryRow::Usage(UsageRow { key, tenant_uid, uid, from_ms, to_ms, body }))?;
            }
            BackupLine::Audit(row) => {
                rows += 1;
                history(HistoryRow::Audit(AuditRow {
                    log_index: row.index,
                    ordinal: row.ordinal,
                    at_ms: row.at_ms,
                    request_id: row.request_id,
                    actor: row.actor,
                    action: row.action,
                    subject: row.subject,
                    outcome: row.outcome,
                }))?;
            }
            BackupLine::End(end) => {
                let sum = before.finish().as_ref().to_vec();
                if hex::encode(&sum) != end.sha256 || rows != end.audit || records != end.usage.unwrap_or(0) {
                    return Err(invalid_backup("its digest or counts do not match its end record"));
                }
                lines.expect_eof()?;
                let (state, _) = reading.finish();
                let same = state.applied_index() == head.applied_index
                    && state.core().cluster_id == Some(head.cluster_id)
                    && state.core().incarnation == head.incarnation
                    && state.object_count() as u64 == end.resources;
                if !same {
                    return Err(invalid_backup(
                        "its first line, state and end record are not from the same backup",
                    ));
                }
                return Ok(BackupContents { header: head, keys, state, trailer: end, digest: sum });
            }
        }
    }
}

/// The format number, which every format has in the same place.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FormatVersion {
    rempart_backup: u32,
}

struct LineReader<'a, R> {
    input: &'a mut R,
    hasher: digest::Context,
    text: String,
}

impl<R: BufRead> LineReader<'_, R> {
    fn read(&mut self) -> io::Result<()> {
        self.text.clear();
        let mut input = io::Read::take(&mut *self.input, MAX_LINE_BYTES);
        input.read_line(&mut self.text)?;
        if !self.text.ends_with('\n') {
            return Err(invalid_backup("it is truncated"));
        }
        self.hasher.update(self.text.as_bytes());
        Ok(())
    }

    fn next<T: serde::de::DeserializeOwned>(&mut self, description: &str) -> io::Result<T> {
        self.read()?;
        self.reparse(description)
    }

    /// Parses the last line again as another type.
    fn reparse<T: serde::de::DeserializeOwned>(&self, description: &str) -> io::Result<T> {
        serde_json::from_str(&self.text)
            .map_err(|error| invalid_backup(&format!("{description} is invalid: {error}")))
    }

    fn expect_eof(&mut self) -> io::Result<()> {
        if self.input.fill_buf()?.is_empty() {
            Ok(())
        } else {
            Err(invalid_backup("there is data after its end record"))
        }
    }
}

fn invalid_backup(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the file is not a backup, or is corrupt: {why}"))
}
