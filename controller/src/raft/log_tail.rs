//! In-memory cache of the newest log entries and of the current vote.
//!
//! # Invariants
//!
//! - An entry is evicted only after it is written to disk, so every entry of the log is readable at any time.
//! - `durable` never includes an entry that a power cut could lose.

use std::{collections::VecDeque, io, ops::Range, sync::Arc};

use bytes::Bytes;
use parking_lot::RwLock;
use rempart_wal::{Wal, WalReader};
use tokio::sync::watch;

use super::{
    Position,
    engine::{Entry, EntryPayload, LeaderId, LogId, Vote},
    error::StartError,
    log_writer::{COMMITTED, PURGED, VOTE, wal_index},
    record,
    snapshot::SnapshotFile,
    workers::off_thread,
};

/// Approximate memory overhead per entry, in addition to its encoded size.
const OVERHEAD_BYTES: usize = 128;

/// The durable end of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DurableEnd {
    /// One after the last durable index.
    pub(crate) end: u64,
    /// The failure that stopped the writer, if any.
    pub(crate) failure: Option<String>,
    /// Number of group commits, each with one fsync.
    pub(crate) syncs: u64,
}

/// State shared by the writer thread and the readers.
pub(super) struct LogTail {
    disk: WalReader,
    memory: RwLock<TailCache>,
    durable: watch::Sender<DurableEnd>,
    limit_bytes: usize,
    /// The commit index recorded by the previous process.
    committed_at_open: Option<LogId>,
}

/// The end of the log.
#[derive(Default)]
struct TailCache {
    vote: Option<Vote>,
    purged: Option<LogId>,
    last: Option<LogId>,
    /// Index of the newest membership entry appended by this process.
    membership_index: Option<u64>,
    /// Consecutive entries, ending with the last entry of the log.
    tail: VecDeque<Entry>,
    bytes: usize,
    /// One after the last index that the log on disk has, durable or not.
    written: u64,
}

impl TailCache {
    fn start(&self) -> Option<u64> {
        self.tail.front().map(|entry| entry.log_id.index)
    }

    fn push(&mut self, entry: Entry) {
        self.bytes += record::entry_bytes(&entry) + OVERHEAD_BYTES;
        self.last = Some(entry.log_id);
        if matches!(entry.payload, EntryPayload::Membership(_)) {
            self.membership_index = self.membership_index.max(Some(entry.log_id.index));
        }
        self.tail.push_back(entry);
    }

    fn pop_back(&mut self) {
        if let Some(entry) = self.tail.pop_back() {
            self.bytes -= record::entry_bytes(&entry) + OVERHEAD_BYTES;
        }
    }

    fn pop_front(&mut self) {
        if let Some(entry) = self.tail.pop_front() {
            self.bytes -= record::entry_bytes(&entry) + OVERHEAD_BYTES;
        }
    }

    /// Evicts entries that are already on disk until the cache fits `limit_bytes`.
    fn shrink(&mut self, limit_bytes: usize) {
        while self.bytes > limit_bytes && self.start().is_some_and(|start| start < self.written) {
            self.pop_front();
        }
    }
}

/// Called by openraft.
impl LogTail {
    /// Loads the log state from disk. Blocks.
    pub(super) fn load(wal: &Wal, limit_bytes: usize) -> io::Result<Self> {
        let slot = |name| wal.slot(name).map_err(io::Error::other);
        let vote = slot(VOTE)?.map(|bytes| record::read_vote(&bytes)).transpose()?;
        let purged = slot(PURGED)?.map(|bytes| record::read_log_id(&bytes)).transpose()?;
        let committed_at_open = slot(COMMITTED)?.map(|bytes| record::read_log_id(&bytes)).transpose()?;
        let end = wal.next_index().map_or(0, |next| next.saturating_sub(wal_index(0)));
        let memory = TailCache { vote, purged, last: purged, written: end, ..TailCache::default() };
        let tail = Self {
            disk: wal.reader(),
            memory: RwLock::new(memory),
            durable: watch::Sender::new(DurableEnd { end, failure: None, syncs: 0 }),
            limit_bytes,
            committed_at_open,
        };
        if let Some(last) = tail.disk.last_index() {
            let index = last - wal_index(0);
            tail.memory.write().last = tail.read_disk(index..index + 1, 0)?.first().map(|entry| entry.log_id);
        }
        Ok(tail)
    }

    pub(super) fn durable(&self) -> watch::Receiver<DurableEnd> {
        self.durable.subscribe()
    }

    pub(super) fn vote(&self) -> Option<Vote> {
        self.memory.read().vote
    }

    /// Records the latest vote. Call only after the vote is on disk.
    pub(super) fn set_vote(&self, vote: Vote) {
        self.memory.write().vote = Some(vote);
    }

    /// Returns whether the latest vote is for `me` in `term`, and no membership entry follows index `members`.
    ///
    /// openraft passes both to the store before any peer can see them: a vote before it is granted, an entry before it is sent.
    /// After a membership entry is truncated, the result stays false for longer than necessary.
    pub(super) fn still_leader(&self, me: u64, term: u64, members: u64) -> bool {
        let memory = self.memory.read();
        let voted = |vote: &Vote| vote.leader_id == LeaderId { term, node_id: me };
        memory.vote.as_ref().is_some_and(voted) && memory.membership_index <= Some(members)
    }

    /// Returns the ids of the last purged entry and of the last entry, which are equal if the log is empty.
    pub(super) fn ends(&self) -> (Option<LogId>, Option<LogId>) {
        let memory = self.memory.read();
        (memory.purged, memory.last)
    }

    /// Caches `entries`, making them readable before they are on disk.
    pub(super) fn push(&self, entries: &[Entry]) {
        let mut memory = self.memory.write();
        for entry in entries {
            memory.push(entry.clone());
        }
    }

    /// Drops any cached entries after `last`. Call after truncating the log on disk.
    pub(super) fn truncate_after(&self, last: Option<LogId>) {
        let end = last.map_or(0, |id| id.index + 1);
        let mut memory = self.memory.write();
        while memory.tail.back().is_some_and(|entry| entry.log_id.index >= end) {
            memory.pop_back();
        }
        memory.last = memory.last.min(last).max(memory.purged);
    }

    /// Drops cached entries up to `upto`. Call after purging the log on disk.
    pub(super) fn purge(&self, upto: LogId) {
        let mut memory = self.memory.write();
        while memory.start().is_some_and(|start| start <= upto.index) {
            memory.pop_front();
        }
        memory.purged = Some(upto);
        memory.last = memory.last.max(Some(upto));
        memory.written = memory.written.max(upto.index + 1);
    }

    /// Returns the commit index recorded by the previous process, validated against the log: an entry counts as committed only if it
    /// is present.
    pub(super) async fn committed_at_open(self: &Arc<Self>) -> io::Result<Option<LogId>> {
        let Some(recorded) = self.committed_at_open else { return Ok(None) };
        let (purged, _) = self.ends();
        if purged >= Some(recorded) {
            return Ok(purged);
        }
        let found = self.entries(recorded.index..recorded.index + 1, 0).await?;
        Ok(found.first().map(|entry| entry.log_id).filter(|found| *found == recorded))
    }

    /// Returns the available entries of `range`, limited to `max_bytes`, but at least one if any exists.
    pub(super) async fn entries(
        self: &Arc<Self>,
        range: Range<u64>,
        max_bytes: usize,
    ) -> io::Result<Vec<Entry>> {
        let from_disk = {
            let memory = self.memory.read();
            let tail_start = memory.start().unwrap_or(memory.written);
            // Entries before the first one on disk were purged.
            let start = range.start.max(self.start_on_disk().unwrap_or(tail_start));
            if tail_start <= start {
                let skip = usize::try_from(start - tail_start).unwrap_or(usize::MAX);
                let wanted = memory.tail.iter().skip(skip).take_while(|entry| entry.log_id.index < range.end);
                return Ok(prefix_within(wanted.cloned(), max_bytes));
            }
            // Read cached entries from disk too: otherwise a lagging reader would never catch up with eviction.
            start..range.end.min(memory.written)
        };
        let shared = Arc::clone(self);
        off_thread(move || shared.read_disk(from_disk, max_bytes)).await?
    }

    fn read_disk(&self, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<Entry>> {
        let places = wal_index(range.start)..wal_index(range.end);
        let records = self.disk.read(places, max_bytes).map_err(io::Error::other)?;
        records
            .into_iter()
            .map(|(at, record)| record::read_entry(at - wal_index(0), Bytes::from(record)))
            .collect()
    }

    /// Returns the size on disk of the entries in `range`, in bytes.
    pub(super) fn bytes(&self, range: Range<u64>) -> u64 {
        self.disk.bytes(wal_index(range.start)..range.end.saturating_add(1))
    }

    /// Returns the first index of the longest run of entries that ends before `end` and fits in `bytes`.
    pub(super) fn suffix_start(&self, bytes: u64, end: u64) -> u64 {
        self.disk.first_of_last(bytes, wal_index(end)).saturating_sub(wal_index(0))
    }

    /// Returns the disk usage of the log in bytes.
    pub(super) fn disk_bytes(&self) -> u64 {
        self.disk.disk_bytes()
    }

    /// Returns the index of the first entry on disk.
    fn start_on_disk(&self) -> Option<u64> {
        self.disk.first_index().map(|first| first - wal_index(0))
    }
}

/// Called by the writer thread.
impl LogTail {
    /// Records that all entries below `end` are written to disk.
    pub(super) fn written(&self, end: u64) {
        let mut memory = self.memory.write();
        memory.written = end;
        memory.shrink(self.limit_bytes);
    }

    /// Records that all written entries are durable.
    pub(super) fn synced(&self) {
        let end = self.memory.read().written;
        self.durable.send_modify(|durable| {
            durable.end = end;
            durable.syncs += 1;
        });
    }

    /// Records that the log on disk now ends before `index`.
    pub(super) fn truncated(&self, index: u64) {
        let mut memory = self.memory.write();
        memory.written = memory.written.min(index);
        drop(memory);
        self.durable.send_modify(|durable| durable.end = durable.end.min(index));
    }

    /// Records a write failure, after which no entry becomes durable.
    pub(super) fn failed(&self, why: &str) {
        self.durable.send_modify(|durable| durable.failure = Some(why.to_owned()));
    }
}

/// Returns the longest prefix of `entries` that fits in `max_bytes`, but at least one entry if any exists.
fn prefix_within(entries: impl Iterator<Item = Entry>, max_bytes: usize) -> Vec<Entry> {
    let mut bytes = 0;
    let mut some = Vec::new();
    for entry in entries {
        bytes += record::entry_bytes(&entry);
        if bytes > max_bytes && !some.is_empty() {
            break;
        }
        some.push(entry);
    }
    some
}

/// Returns the last index covered by a log that ends at `last`, or by the newest snapshot.
pub(super) fn covered(last: Option<u64>, snapshot: Option<&SnapshotFile>) -> Option<u64> {
    last.max(snapshot.map(|snapshot| snapshot.position().index()))
}

/// Checks that the log or a snapshot still covers every applied or committed entry, and that this replica's vote is present. Neither
/// applying nor committing can be undone.
pub(super) fn check_complete(
    log: &LogTail,
    applied: Option<&Position>,
    snapshot: Option<&SnapshotFile>,
) -> Result<(), StartError> {
    // Entries are durable before their commit index is recorded, so a crash cannot explain a shorter log.
    let known = applied.map(Position::index).max(log.committed_at_open.map(|id| id.index));
    let Some(applied) = known else { return Ok(()) };
    let (_, last) = log.ends();
    let lost = match covered(last.map(|id| id.index), snapshot) {
        Some(last) if last < applied => format!("the log ends at entry {last}: the later entries are lost"),
        None => "the log is empty: its entries are lost".to_owned(),
        Some(_) if log.vote().is_none() => "the log has lost its votes".to_owned(),
        Some(_) => return Ok(()),
    };
    Err(StartError::LogLost { applied, lost })
}
