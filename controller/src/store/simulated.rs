//! Simulated Postgres: in-memory tables that outlive their replica and change one transaction at a time, with the semantics of
//! `commit`. It has latency and outages, and its connection may break between COMMIT and the acknowledgement. Tests only.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use rempart_model::planted;
use tokio::sync::watch;
use uuid::Uuid;

use super::coalesce::CoalescedWrites;
use super::projection::BatchStore;
use super::rows::{AuditRow, Batch, LoadedRows, LogMark, ResourceRow, UsageKey, UsageRow};
use super::{StoreError, embedded};

/// The contents of a database.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tables {
    /// The log position of the rows.
    pub(crate) mark: Option<LogMark>,
    /// Rows of objects.
    pub(crate) resources: BTreeMap<Uuid, ResourceRow>,
    /// Remembered answers, each with the index of its entry.
    pub(crate) answers: BTreeMap<Uuid, (u64, String)>,
    /// The audit trail.
    pub(crate) audit: BTreeMap<(i64, i32), AuditRow>,
    /// The usage records.
    pub(crate) usage: BTreeMap<UsageKey, UsageRow>,
    /// The ranges of entries (first, last) whose history is missing.
    pub(crate) gaps: Vec<(u64, u64)>,
    /// Whether the database is unreachable.
    pub(crate) is_down: bool,
    /// Transactions so far.
    pub(crate) commits: u64,
}

/// Source of simulated latency and faults.
pub(crate) trait Latency: Send + Sync + 'static {
    /// Waits as long as half a transaction takes.
    fn half(&self) -> impl Future<Output = ()> + Send;
    /// Returns whether the connection breaks before the response.
    fn breaks(&self) -> bool;
}

/// A replica's database. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct MemoryDatabase(Arc<Mutex<Tables>>);

/// A connection to a [`MemoryDatabase`] database.
pub(crate) struct Connection<P> {
    pub(crate) database: MemoryDatabase,
    pub(crate) latency: P,
}

impl MemoryDatabase {
    pub(crate) fn tables(&self) -> MutexGuard<'_, Tables> {
        self.0.lock()
    }

    /// As [`Store::load`](super::Store::load).
    pub(crate) fn load(&self) -> LoadedRows {
        let tables = self.tables();
        let mut answers: Vec<_> =
            tables.answers.iter().map(|(id, (index, text))| (*id, *index, text.clone())).collect();
        answers.sort_by_key(|(_, index, _)| *index);
        let resources = tables.resources.values().map(|row| (row.uid, row.body.clone())).collect();
        LoadedRows { mark: tables.mark.clone(), resources, answers }
    }
}

impl Tables {
    fn applied_index(&self) -> Option<u64> {
        self.mark.as_ref().map(|mark| mark.applied_index)
    }

    /// Writes the rows of a batch, but not its mark.
    fn put(&mut self, batch: &Batch) {
        let writes = CoalescedWrites::of(batch.writes());
        if let Some(full_state) = writes.replace {
            self.resources = full_state.0.resources().map(|row| (row.uid, row)).collect();
            self.answers = full_state.0.answers().map(|(id, index, text)| (id, (index, text))).collect();
        }
        if let Some(upto) = writes.drop_answers_up_to {
            self.answers.retain(|_, (index, _)| *index > upto);
        }
        for (uid, row) in &writes.resources {
            match row {
                Some(row) => _ = self.resources.insert(*uid, (*row).clone()),
                None => _ = self.resources.remove(uid),
            }
        }
        for (id, index, text) in &writes.answers {
            self.answers.insert(*id, (*index, (*text).to_owned()));
        }
        for row in &writes.audit {
            self.audit.insert((row.log_index, row.ordinal), (*row).clone());
        }
        self.usage.extend(writes.usage.iter().map(|row| (row.key, (*row).clone())));
        self.gaps.extend(writes.audit_gaps);
    }
}

fn too_slow(operation: &'static str) -> StoreError {
    StoreError::TooSlow { endpoint: "memory".to_owned(), operation, waited_s: 0 }
}

impl<P: Latency> Connection<P> {
    async fn query<T>(
        &self,
        operation: &'static str,
        query: impl FnOnce(&mut Tables) -> T,
    ) -> Result<T, StoreError> {
        self.latency.half().await;
        let answer = {
            let mut tables = self.database.tables();
            if tables.is_down {
                return Err(too_slow(operation));
            }
            query(&mut tables)
        };
        self.latency.half().await;
        if self.latency.breaks() { Err(too_slow(operation)) } else { Ok(answer) }
    }
}

impl<P: Latency> BatchStore for Connection<P> {
    async fn commit(&self, batch: &Batch) -> Result<(), StoreError> {
        if planted("mark-in-a-second-transaction") {
            self.query("commit", |tables| tables.put(batch)).await?;
        }
        let committed = self.query("commit", |tables| {
            let (actual, leads) = (tables.applied_index(), Some(batch.applied_index()));
            if actual == leads {
                return Ok(());
            }
            if actual != batch.after() {
                return Err(actual);
            }
            tables.put(batch);
            tables.mark = Some(batch.mark());
            tables.commits += 1;
            Ok(())
        });
        committed.await?.map_err(|actual| self.out_of_step(batch.after(), actual))
    }

    async fn applied_index(&self) -> Result<Option<u64>, StoreError> {
        self.query("answer", |tables| tables.applied_index()).await
    }

    fn server(&self) -> Option<watch::Receiver<embedded::Status>> {
        None
    }

    fn out_of_step(&self, expected: Option<u64>, actual: Option<u64>) -> StoreError {
        StoreError::OutOfStep { endpoint: "memory".to_owned(), expected, actual }
    }
}
