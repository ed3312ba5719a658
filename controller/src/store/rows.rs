//! The data written to and read from Postgres: rows, marks, and batches of writes.
//!
//! These types are independent of SQL and of the model: the model's consumers turn `Change`s into [`Write`]s. JSON is passed as
//! text, because the state digest covers the exact bytes and only the model parses them.

use std::fmt;
use std::sync::Arc;

use rempart_api::Urn;
use uuid::Uuid;

/// The Raft log position that a set of rows reflects. Always stored in the same transaction as the rows.
#[derive(Clone, Debug, PartialEq)]
pub struct LogMark {
    /// Index of the last log entry whose effects are in the rows.
    pub applied_index: u64,
    /// The Raft log id of that entry, as the adapter in `raft` writes it.
    pub position: serde_json::Value,
    /// The last Raft membership at or below that entry.
    pub membership: serde_json::Value,
    /// The part of State outside rows and answers: its clock, the cluster version, ...
    pub core: serde_json::Value,
    /// Digest of the whole State, computed by `replica`; loaded data must match it. `None` in marks that predate digests.
    pub digest: Option<String>,
}

/// A lazily serialised [`LogMark`]. Only the last batch in a transaction has its mark written, so serialisation is deferred until then.
pub trait LazyMark: Send + Sync {
    /// Returns the index of the last log entry whose effects are in the batch.
    fn applied_index(&self) -> u64;
    /// Returns the mark of that entry.
    fn mark(&self) -> LogMark;
}

impl LazyMark for LogMark {
    fn applied_index(&self) -> u64 {
        self.applied_index
    }

    fn mark(&self) -> LogMark {
        self.clone()
    }
}

/// One effect of a log entry on the tables.
#[derive(Clone, Debug, PartialEq)]
pub enum Write {
    /// Insert the row, or replace the one of the same uid.
    PutResource(ResourceRow),
    /// Remove the row of this uid, if there is one.
    DeleteResource(Uuid),
    /// Record the answer to a request. Log indexes of answers only ever grow, and no request has two.
    PutAnswer {
        /// Request id of the proposal.
        request_id: Uuid,
        /// Log index of the entry that was answered.
        log_index: u64,
        /// The answer, JSON text.
        answer: String,
    },
    /// Forget the answers to entries up to and including this one: the window moved on.
    DropAnswersUpTo {
        /// Log index of the last entry whose answer is forgotten.
        log_index: u64,
    },
    /// Append one audit row. Its key must be new.
    Audit(AuditRow),
    /// Append one usage record.
    Usage(UsageRow),
    /// Replace every resource and answer with those of another State (a Raft snapshot). The audit trail and the usage records are kept.
    Replace(FullState),
    /// Record that the audit rows and usage records of these entries are missing, and must be fetched from another replica.
    AuditGap {
        /// The first entry of the gap.
        first: u64,
        /// The last entry of the gap.
        last: u64,
    },
}

/// The rows of a whole State, generated lazily as they are written: all of them at once might not fit in memory beside the State.
pub trait Rows: Send + Sync {
    /// Iterates over all resources.
    fn resources(&self) -> Box<dyn Iterator<Item = ResourceRow> + Send + '_>;
    /// Iterates over all remembered answers, as (request id, log index, JSON text), ordered by log index.
    fn answers(&self) -> Box<dyn Iterator<Item = (Uuid, u64, String)> + Send + '_>;
    /// Returns the approximate total size in bytes.
    fn bytes(&self) -> usize;
}

/// A whole State. Compared by pointer identity.
#[derive(Clone)]
pub struct FullState(pub Arc<dyn Rows>);

impl PartialEq for FullState {
    fn eq(&self, other: &FullState) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl fmt::Debug for FullState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Whole(about {} bytes)", self.0.bytes())
    }
}

/// One resource as it is stored. Times are milliseconds since 1970 UTC by the clock of State.
#[derive(Clone, Debug, PartialEq)]
pub struct ResourceRow {
    /// The resource's URN.
    pub urn: Urn,
    /// The primary key, which identifies this incarnation of the name.
    pub uid: Uuid,
    /// SECA resourceVersion: raised by requests only.
    pub resource_version: i64,
    /// Log index of the last change of any sort.
    pub changed_index: i64,
    /// Creation time.
    pub created_at_ms: i64,
    /// Time of the last modification.
    pub modified_at_ms: i64,
    /// Time at which deletion was requested.
    pub deleted_at_ms: Option<i64>,
    /// The remaining data as JSON text, which is loaded back byte for byte.
    pub body: String,
}

/// One row of the audit trail, keyed by (log index, ordinal) and identical on every replica.
#[derive(Clone, Debug, PartialEq)]
pub struct AuditRow {
    /// Log index of the entry that this row describes.
    pub log_index: i64,
    /// Position among the rows of that entry.
    pub ordinal: i32,
    /// Milliseconds since 1970 UTC by the clock of State.
    pub at_ms: i64,
    /// Request id of the proposal.
    pub request_id: Uuid,
    /// The caller.
    pub actor: String,
    /// The requested action.
    pub action: String,
    /// The target of the action.
    pub subject: String,
    /// The result, as JSON text.
    pub outcome: String,
}

impl AuditRow {
    /// The action of the marker row that replaces trimmed rows.
    pub const TRIMMED: &str = "trimmed";
    /// The action of a row that holds a checkpoint.
    pub const CHECKPOINT: &str = "sign-checkpoint";

    /// Creates a marker row at entry `log_index` that replaces absent rows. `by` identifies its origin, and is stored as the request
    /// id.
    pub fn marker(log_index: u64, at_ms: i64, origin: Uuid, action: &str, subject: String) -> AuditRow {
        AuditRow {
            log_index: i64::try_from(log_index).unwrap_or(i64::MAX),
            ordinal: 0,
            at_ms,
            request_id: origin,
            actor: "system".to_owned(),
            action: action.to_owned(),
            subject,
            outcome: r#"{"accepted":true}"#.to_owned(),
        }
    }
}

/// The position of a usage record, which is identical on every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UsageKey {
    /// Log index of the entry that closed the interval.
    pub log_index: i64,
    /// Position among the records of that entry.
    pub ordinal: i32,
}

impl UsageKey {
    /// Returns the key of an entry's first record.
    #[must_use]
    pub fn first_of(log_index: u64) -> UsageKey {
        UsageKey { log_index: i64::try_from(log_index).unwrap_or(i64::MAX), ordinal: 0 }
    }

    /// Returns the smallest key after this one.
    #[must_use]
    pub fn next(self) -> UsageKey {
        UsageKey { ordinal: self.ordinal + 1, ..self }
    }
}

/// One usage record. Times are milliseconds since 1970 UTC by the clock of State.
#[derive(Clone, Debug, PartialEq)]
pub struct UsageRow {
    /// The primary key.
    pub key: UsageKey,
    /// The uid of the tenant.
    pub tenant_uid: Uuid,
    /// The uid of the resource.
    pub uid: Uuid,
    /// The start of the interval.
    pub from_ms: i64,
    /// The end of the interval.
    pub to_ms: i64,
    /// The whole record as JSON text.
    pub body: String,
}

/// The effects of one or more consecutive log entries, committed atomically.
///
/// A batch records the applied index that it follows. So a resent batch (a connection may die between COMMIT and its
/// acknowledgement) never takes effect twice, and a batch that would leave a gap is refused.
#[derive(Clone)]
pub struct Batch {
    after: Option<u64>,
    leads_to: Arc<dyn LazyMark>,
    writes: Vec<Write>,
    bytes: usize,
}

/// Memory overhead of a batch and of each write beyond their text: the structs and their share of the collections.
const OVERHEAD_BYTES: usize = 256;

impl Batch {
    /// Creates a batch that follows index `after` (`None` if nothing was ever applied; 0 is a real entry) and ends at `leads_to`.
    #[must_use]
    pub fn new(after: Option<u64>, leads_to: impl LazyMark + 'static, writes: Vec<Write>) -> Batch {
        let bytes = OVERHEAD_BYTES + writes.iter().map(Write::bytes).sum::<usize>();
        Batch { after, leads_to: Arc::new(leads_to), writes, bytes }
    }

    /// Returns the applied index that this batch follows, or `None` for the first batch.
    #[must_use]
    pub fn after(&self) -> Option<u64> {
        self.after
    }

    /// Returns the database's applied index once this batch is committed.
    #[must_use]
    pub fn applied_index(&self) -> u64 {
        self.leads_to.applied_index()
    }

    /// Returns the database's mark once this batch is committed.
    #[must_use]
    pub fn mark(&self) -> LogMark {
        self.leads_to.mark()
    }

    /// Returns the writes, in order.
    #[must_use]
    pub fn writes(&self) -> &[Write] {
        &self.writes
    }

    /// Returns the batch's approximate memory use in bytes, the measure that bounds the projection's queue.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Appends `next`, which must follow this batch directly: both are then one transaction.
    pub(super) fn append(&mut self, next: Batch) {
        debug_assert_eq!(
            next.after,
            Some(self.applied_index()),
            "batches are merged in order, without a gap"
        );
        self.leads_to = next.leads_to;
        self.writes.extend(next.writes);
        self.bytes += next.bytes;
    }
}

impl fmt::Debug for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (after, leads_to) = (self.after, self.applied_index());
        write!(f, "Batch({after:?} to {leads_to}, {} writes)", self.writes.len())
    }
}

impl Write {
    fn bytes(&self) -> usize {
        OVERHEAD_BYTES
            + match self {
                Write::PutResource(row) => row.body.len(),
                Write::PutAnswer { answer, .. } => answer.len(),
                Write::Audit(row) => {
                    row.actor.len() + row.action.len() + row.subject.len() + row.outcome.len()
                }
                Write::Usage(row) => row.body.len(),
                Write::Replace(full_state) => full_state.0.bytes(),
                Write::DeleteResource(_) | Write::DropAnswersUpTo { .. } | Write::AuditGap { .. } => 0,
            }
    }
}

/// The data that a replica needs to resume from its database, read in one consistent transaction.
#[derive(Debug, Default)]
pub struct LoadedRows<R = Vec<(Uuid, String)>> {
    /// The log position of the rows; `None` if nothing was ever applied.
    pub mark: Option<LogMark>,
    /// Every resource as (uid, JSON text), in no particular order.
    pub resources: R,
    /// Every remembered answer as (request id, log index, JSON text), in the order of their log indexes.
    pub answers: Vec<(Uuid, u64, String)>,
}

impl LoadedRows {
    /// Decodes the resources with `read`, keeping the other fields.
    pub fn read<T>(self, read: impl FnOnce(Vec<(Uuid, String)>) -> T) -> LoadedRows<Vec<T>> {
        LoadedRows { mark: self.mark, resources: vec![read(self.resources)], answers: self.answers }
    }
}
