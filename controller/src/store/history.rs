//! Tracks and backfills the gaps in the audit trail of a replica that installed a snapshot.
//!
//! A range leaves the gap list only in the transaction that writes its rows. So the list is always accurate, and an empty list means
//! that the trail is complete.

use std::ops::RangeInclusive;

use sqlx::{Connection, PgConnection, Row};
use tokio::time::timeout;
use uuid::Uuid;

use super::rows::AuditRow;
use super::session::Session;
use super::{COMMIT_TIMEOUT, OpenDatabase, Store, StoreError, commit};

/// Rows deleted per trim.
const TRIM_ROWS: i64 = 1000;

pub(super) async fn record_gaps(
    connection: &mut PgConnection,
    gaps: &[(u64, u64)],
) -> Result<(), sqlx::Error> {
    for (first, last) in gaps {
        sqlx::query("INSERT INTO audit_gap (first_index, last_index) VALUES ($1, $2)")
            .bind(first.cast_signed())
            .bind(last.cast_signed())
            .execute(&mut *connection)
            .await?;
    }
    Ok(())
}

/// A page of the audit trail.
#[derive(Debug, Clone, PartialEq)]
pub struct AuditHistory {
    /// All rows of the entries up to `complete_to`.
    pub rows: Vec<AuditRow>,
    /// The last entry of which all rows are here.
    pub complete_to: u64,
    /// Whether old rows in this range were trimmed and replaced by a marker row.
    pub trimmed: bool,
}

impl Store {
    /// Returns the ranges of entries whose audit rows are missing on this replica, in order.
    ///
    /// # Errors
    /// If Postgres cannot be read.
    pub async fn audit_gaps(&self) -> Result<Vec<RangeInclusive<u64>>, StoreError> {
        let OpenDatabase { session, readers, .. } = self.opened()?;
        let rows: Vec<(i64, i64)> =
            sqlx::query_as("SELECT first_index, last_index FROM audit_gap ORDER BY first_index")
                .fetch_all(readers)
                .await
                .map_err(session.endpoint().failed("read the gaps in the audit trail"))?;
        Ok(rows.into_iter().map(|(first, last)| first.cast_unsigned()..=last.cast_unsigned()).collect())
    }

    /// Returns the audit rows from the start of `entries`, up to the next gap and at most about `rows` of them. Returns `None` if
    /// not even the first entry is complete here.
    ///
    /// # Errors
    /// If Postgres cannot be read.
    pub async fn history(
        &self,
        entries: RangeInclusive<u64>,
        rows: u32,
    ) -> Result<Option<AuditHistory>, StoreError> {
        let (first, last) = entries.into_inner();
        let OpenDatabase { session, readers, .. } = self.opened()?;
        let endpoint = session.endpoint();
        let mut reader = readers.acquire().await.map_err(endpoint.failed("provide a read connection"))?;
        // Use one snapshot: neither the gaps nor the mark may change between the queries.
        let mut reading = reader
            .begin_with("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
            .await
            .map_err(endpoint.failed("begin a read transaction"))?;
        let (applied, gap): (Option<i64>, Option<i64>) = sqlx::query_as(
            "SELECT (SELECT applied_index FROM replica), \
                    (SELECT min(first_index) FROM audit_gap WHERE last_index >= $1)",
        )
        .bind(first.cast_signed())
        .fetch_one(&mut *reading)
        .await
        .map_err(endpoint.failed("read the gaps in the audit trail"))?;
        let Some(applied) = applied.map(i64::cast_unsigned) else { return Ok(None) };
        // The available rows end before the next gap.
        let available = gap.map_or(Some(applied), |gap| gap.cast_unsigned().checked_sub(1));
        let Some(last) =
            available.map(|available| available.min(applied).min(last)).filter(|last| *last >= first)
        else {
            return Ok(None);
        };
        let found = sqlx::query(
            "SELECT * FROM (SELECT log_index, ordinal, at_ms, request_id, actor, action, subject, outcome::text FROM audit \
             WHERE log_index BETWEEN $1 AND $2 ORDER BY log_index FETCH FIRST ($3) ROWS WITH TIES) AS page \
             ORDER BY log_index, ordinal",
        )
        .bind(first.cast_signed())
        .bind(last.cast_signed())
        .bind(i64::from(rows))
        .fetch_all(&mut *reading)
        .await
        .map_err(endpoint.failed("read the audit trail"))?;
        let mut found = found
            .iter()
            .map(audit_row)
            .collect::<Result<Vec<_>, sqlx::Error>>()
            .map_err(endpoint.failed("read the audit trail"))?;
        // The limit cuts no entry, however many rows it has.
        let cut = found.last().filter(|_| found.len() >= rows as usize);
        let complete_to = cut.map_or(last, |row| row.log_index.cast_unsigned());
        // The trim marker is always the oldest row.
        let oldest: Option<(i64, String)> =
            sqlx::query_as("SELECT log_index, action FROM audit ORDER BY log_index, ordinal LIMIT 1")
                .fetch_optional(&mut *reading)
                .await
                .map_err(endpoint.failed("read the audit trail"))?;
        let trimmed_up_to =
            oldest.filter(|(_, action)| action == AuditRow::TRIMMED).map(|(upto, _)| upto.cast_unsigned());
        let trimmed = trimmed_up_to.is_some_and(|upto| upto >= first);
        if let Some(upto) = trimmed_up_to.filter(|upto| *upto > complete_to) {
            found.push(trim_marker(complete_to, upto, 0));
        }
        Ok(Some(AuditHistory { rows: found, complete_to, trimmed })
            .filter(|history| history.complete_to >= first))
    }

    /// Deletes the oldest audit rows from before `before_ms`, and leaves a marker row in their place. Deletes about a thousand per
    /// call, because the projection is blocked meanwhile. Returns false if there was nothing to delete.
    ///
    /// # Errors
    /// If the transaction fails. Nothing is changed then.
    pub async fn trim_audit(&self, before_ms: i64) -> Result<bool, StoreError> {
        let session = &self.opened()?.session;
        let too_slow = || session.endpoint().too_slow("trim the audit trail", COMMIT_TIMEOUT);
        timeout(COMMIT_TIMEOUT, trim(session, before_ms)).await.unwrap_or_else(|_| Err(too_slow()))
    }

    /// Stores audit rows fetched from another replica, starting at entry `first`, which must be the start of a gap.
    ///
    /// # Errors
    /// If the transaction fails. Nothing is changed then.
    pub async fn fill_audit_gap(&self, first: u64, history: &AuditHistory) -> Result<(), StoreError> {
        let session = &self.opened()?.session;
        // This holds the only write connection, so an unresponsive database must not block it indefinitely.
        let filling = fill(session, first, history);
        let too_slow = || session.endpoint().too_slow("backfill the audit trail", COMMIT_TIMEOUT);
        timeout(COMMIT_TIMEOUT, filling).await.unwrap_or_else(|_| Err(too_slow()))
    }
}

/// Builds the marker row, at entry `at`, that replaces the trimmed rows up to entry `upto`.
fn trim_marker(at: u64, upto: u64, at_ms: i64) -> AuditRow {
    AuditRow::marker(at, at_ms, Uuid::nil(), AuditRow::TRIMMED, format!("audit trail up to entry {upto}"))
}

async fn trim(session: &Session, before_ms: i64) -> Result<bool, StoreError> {
    let failed = || session.endpoint().failed("trim the audit trail");
    let mut lease = session.lease().await?;
    let mut trimming = lease.connection().begin().await.map_err(failed())?;
    // The rows of an entry share a timestamp and are deleted together; timestamps are monotonic. Gaps must be filled first, or the
    // marker would not be the oldest row.
    let last: Option<(i64, i64)> = sqlx::query_as(
        "SELECT log_index, at_ms FROM (SELECT * FROM audit ORDER BY log_index, ordinal LIMIT $2) AS oldest \
         WHERE at_ms < $1 AND action <> $3 AND NOT EXISTS (SELECT FROM audit_gap) ORDER BY log_index DESC LIMIT 1",
    )
    .bind(before_ms)
    .bind(TRIM_ROWS)
    .bind(AuditRow::TRIMMED)
    .fetch_optional(&mut *trimming)
    .await
    .map_err(failed())?;
    let Some((last, at_ms)) = last else {
        trimming.rollback().await.map_err(failed())?;
        lease.release();
        return Ok(false);
    };
    let removed = sqlx::query("DELETE FROM audit WHERE log_index <= $1").bind(last);
    removed.execute(&mut *trimming).await.map_err(failed())?;
    let note = trim_marker(last.cast_unsigned(), last.cast_unsigned(), at_ms);
    commit::append_audit(&mut trimming, &[&note]).await.map_err(failed())?;
    trimming.commit().await.map_err(failed())?;
    lease.release();
    Ok(true)
}

async fn fill(session: &Session, first: u64, history: &AuditHistory) -> Result<(), StoreError> {
    let endpoint = session.endpoint();
    let mut lease = session.lease().await?;
    let mut filling = lease.connection().begin().await.map_err(endpoint.failed("begin a transaction"))?;
    let moved =
        sqlx::query("UPDATE audit_gap SET first_index = $2 + 1 WHERE first_index = $1 AND last_index > $2")
            .bind(first.cast_signed())
            .bind(history.complete_to.cast_signed())
            .execute(&mut *filling)
            .await
            .map_err(endpoint.failed("update the gaps in the audit trail"))?;
    let closed = sqlx::query("DELETE FROM audit_gap WHERE first_index = $1 AND last_index <= $2")
        .bind(first.cast_signed())
        .bind(history.complete_to.cast_signed())
        .execute(&mut *filling)
        .await
        .map_err(endpoint.failed("update the gaps in the audit trail"))?;
    // If no gap matched, an earlier attempt filled it and its acknowledgement was lost.
    if moved.rows_affected() + closed.rows_affected() > 0 {
        let rows: Vec<&AuditRow> = history.rows.iter().collect();
        commit::append_audit(&mut filling, &rows)
            .await
            .map_err(endpoint.failed("append to the audit trail"))?;
    }
    filling.commit().await.map_err(endpoint.failed("commit a transaction"))?;
    lease.release();
    Ok(())
}

pub(super) fn audit_row(row: &sqlx::postgres::PgRow) -> Result<AuditRow, sqlx::Error> {
    Ok(AuditRow {
        log_index: row.try_get(0)?,
        ordinal: row.try_get(1)?,
        at_ms: row.try_get(2)?,
        request_id: row.try_get(3)?,
        actor: row.try_get(4)?,
        action: row.try_get(5)?,
        subject: row.try_get(6)?,
        outcome: row.try_get(7)?,
    })
}

#[cfg(test)]
mod tests;
