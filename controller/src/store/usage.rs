//! Stores and reads usage records.
//!
//! They share the gaps of the audit trail (`history.rs`): a range leaves the list of gaps only after its records have been added. Unlike
//! audit rows, they are never trimmed.

use std::ops::{Range, RangeInclusive};

use futures::{Stream, TryStreamExt as _};
use sqlx::PgConnection;
use tokio::time::timeout;
use uuid::Uuid;

use super::commit::column;
use super::rows::{UsageKey, UsageRow};
use super::{COMMIT_TIMEOUT, OpenDatabase, Store, StoreError};

/// The size at which a page of records ends. Records of 0.5.0 can have 200 KiB of labels each.
const PAGE_BYTES: usize = 1 << 20;

/// A search for the records that overlap a period.
#[derive(Debug, Clone)]
pub struct UsageSearch {
    /// The tenant, resource and end of the last record that has been read.
    after: (Uuid, Uuid, i64),
    last_tenant: Uuid,
    period_ms: Range<i64>,
    last_index: u64,
}

impl UsageSearch {
    /// Creates a search among the records of `tenants` that the entries up to `last_index` have closed.
    #[must_use]
    pub fn new(tenants: RangeInclusive<Uuid>, period_ms: Range<i64>, last_index: u64) -> UsageSearch {
        let (first_tenant, last_tenant) = tenants.into_inner();
        UsageSearch { after: (first_tenant, Uuid::nil(), i64::MIN), last_tenant, period_ms, last_index }
    }

    /// Makes the next page begin after `row`.
    pub fn continue_after(&mut self, row: &UsageRow) {
        self.after = (row.tenant_uid, row.uid, row.to_ms);
    }
}

/// The columns of the table, in their order.
type Columns = (i64, i32, Uuid, Uuid, i64, i64, String);

fn row_of((log_index, ordinal, tenant_uid, uid, from_ms, to_ms, body): Columns) -> UsageRow {
    UsageRow { key: UsageKey { log_index, ordinal }, tenant_uid, uid, from_ms, to_ms, body }
}

/// Collects rows until they fill a page.
async fn read_page(
    rows: impl Stream<Item = Result<Columns, sqlx::Error>>,
) -> Result<Vec<UsageRow>, sqlx::Error> {
    let mut rows = std::pin::pin!(rows);
    let mut page = Vec::new();
    let mut bytes = 0;
    while bytes < PAGE_BYTES
        && let Some(columns) = rows.try_next().await?
    {
        let row = row_of(columns);
        bytes += row.body.len();
        page.push(row);
    }
    Ok(page)
}

/// Inserts records, except those that an interrupted backfill has already stored.
pub(super) async fn insert(connection: &mut PgConnection, rows: &[&UsageRow]) -> Result<(), sqlx::Error> {
    if rows.is_empty() {
        return Ok(());
    }
    sqlx::query(
        "INSERT INTO usage_record (log_index, ordinal, tenant_uid, uid, from_ms, to_ms, body) \
         SELECT log_index, ordinal, tenant_uid, uid, from_ms, to_ms, body::json \
         FROM unnest($1::bigint[], $2::int[], $3::uuid[], $4::uuid[], $5::bigint[], $6::bigint[], $7::text[]) \
              AS new (log_index, ordinal, tenant_uid, uid, from_ms, to_ms, body) \
         ON CONFLICT DO NOTHING",
    )
    .bind(column(rows, |row| row.key.log_index))
    .bind(column(rows, |row| row.key.ordinal))
    .bind(column(rows, |row| row.tenant_uid))
    .bind(column(rows, |row| row.uid))
    .bind(column(rows, |row| row.from_ms))
    .bind(column(rows, |row| row.to_ms))
    .bind(column(rows, |row| row.body.as_str()))
    .execute(connection)
    .await
    .map(drop)
}

impl Store {
    /// Returns at most `limit` usage records in log order, from the key `first` up to those of the entry `last`. Large records make the
    /// page shorter, so only an empty one is the last. The caller must know that the range has no gap.
    ///
    /// # Errors
    /// If Postgres cannot be read.
    pub async fn usage(&self, first: UsageKey, last: u64, limit: u32) -> Result<Vec<UsageRow>, StoreError> {
        let OpenDatabase { session, readers, .. } = self.opened()?;
        let rows = sqlx::query_as(
            "SELECT log_index, ordinal, tenant_uid, uid, from_ms, to_ms, body::text FROM usage_record \
             WHERE (log_index, ordinal) >= ($1, $2) AND log_index <= $3 ORDER BY log_index, ordinal LIMIT $4",
        )
        .bind(first.log_index)
        .bind(first.ordinal)
        .bind(i64::try_from(last).unwrap_or(i64::MAX))
        .bind(i64::from(limit))
        .fetch(readers);
        read_page(rows).await.map_err(session.endpoint().failed("read usage records"))
    }

    /// Returns the next page of a search, ordered by tenant, resource and time. Only an empty page is the last.
    ///
    /// # Errors
    /// If Postgres cannot be read.
    pub async fn search_usage(&self, search: &UsageSearch, limit: u32) -> Result<Vec<UsageRow>, StoreError> {
        let OpenDatabase { session, readers, .. } = self.opened()?;
        let (tenant_uid, uid, to_ms) = search.after;
        let rows = sqlx::query_as(
            "SELECT log_index, ordinal, tenant_uid, uid, from_ms, to_ms, body::text FROM usage_record \
             WHERE (tenant_uid, uid, to_ms) > ($1, $2, $3) AND tenant_uid <= $4 AND to_ms > $5 AND from_ms < $6 AND log_index <= $7 \
             ORDER BY tenant_uid, uid, to_ms LIMIT $8",
        )
        .bind(tenant_uid)
        .bind(uid)
        .bind(to_ms)
        .bind(search.last_tenant)
        .bind(search.period_ms.start)
        .bind(search.period_ms.end)
        .bind(i64::try_from(search.last_index).unwrap_or(i64::MAX))
        .bind(i64::from(limit))
        .fetch(readers);
        read_page(rows).await.map_err(session.endpoint().failed("search the usage records"))
    }

    /// Stores usage records from another replica or from a backup. Repeating the call has no effect.
    ///
    /// # Errors
    /// If the statement fails. Nothing is changed then.
    pub async fn add_usage(&self, rows: &[UsageRow]) -> Result<(), StoreError> {
        let session = &self.opened()?.session;
        let (endpoint, action) = (session.endpoint(), "add usage records");
        let adding = async {
            let mut lease = session.lease().await?;
            insert(lease.connection(), &Vec::from_iter(rows)).await.map_err(endpoint.failed(action))?;
            lease.release();
            Ok(())
        };
        // This holds the only write connection, so an unresponsive database must not block it indefinitely.
        timeout(COMMIT_TIMEOUT, adding)
            .await
            .unwrap_or_else(|_| Err(endpoint.too_slow(action, COMMIT_TIMEOUT)))
    }
}

#[cfg(test)]
mod tests;
