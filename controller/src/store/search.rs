//! Searches the audit trail, newest first.
//!
//! A search scans a bounded number of rows by primary key, and returns a cursor for the next search.

use tokio::time::timeout;

use super::history::audit_row;
use super::rows::AuditRow;
use super::{OpenDatabase, Store, StoreError};
use std::time::Duration;

/// Maximum rows scanned per search.
const MAX_SCANNED_ROWS: i64 = 20_000;
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Search filters, all of which must match.
#[derive(Debug, Clone, Default)]
pub struct AuditSearch {
    /// Exclusive upper bound of the log index.
    pub before: Option<u64>,
    /// Earliest timestamp.
    pub since_ms: i64,
    /// Exact name of the tenant that is, or contains, the subject.
    pub tenant: Option<String>,
    /// Exact name of the actor.
    pub actor: Option<String>,
    /// A wider match of the actor.
    pub who: Option<ActorSearch>,
    /// Substring of the subject.
    pub subject: Option<String>,
    /// Maximum number of rows returned.
    pub limit: u32,
}

/// Matches an actor by a part of its name, or by a list.
#[derive(Debug, Clone)]
pub struct ActorSearch {
    /// Substring of the actor, in lower case.
    pub part: String,
    /// Further actors that match.
    pub subjects: Vec<String>,
}

/// One page of search results.
#[derive(Debug, Clone, PartialEq)]
pub struct AuditSearchPage {
    /// Newest first.
    pub rows: Vec<AuditRow>,
    /// Cursor for the next page, if there are more rows to scan.
    pub next: Option<u64>,
    /// Whether the scanned range overlaps a gap that is not backfilled yet.
    pub incomplete: bool,
}

impl Store {
    /// Searches the newest rows.
    ///
    /// # Errors
    /// If Postgres cannot be read.
    pub async fn search_audit(&self, search: &AuditSearch) -> Result<AuditSearchPage, StoreError> {
        let endpoint = self.opened()?.session.endpoint();
        let searching = self.search(search);
        timeout(SEARCH_TIMEOUT, searching)
            .await
            .unwrap_or_else(|_| Err(endpoint.too_slow("search the audit trail", SEARCH_TIMEOUT)))
    }

    /// Returns the first few rows that hold a checkpoint, from log index `from` on.
    ///
    /// # Errors
    /// If Postgres cannot be read.
    pub async fn checkpoint_rows(&self, from: u64) -> Result<Vec<AuditRow>, StoreError> {
        let OpenDatabase { session, readers, .. } = self.opened()?;
        let failed = || session.endpoint().failed("read the checkpoints of the audit trail");
        let rows = sqlx::query(
            "SELECT log_index, ordinal, at_ms, request_id, actor, action, subject, outcome::text FROM audit \
             WHERE log_index >= $1 AND action = $2 ORDER BY log_index, ordinal LIMIT 3",
        )
        .bind(i64::try_from(from).unwrap_or(i64::MAX))
        .bind(AuditRow::CHECKPOINT)
        .fetch_all(readers)
        .await
        .map_err(failed())?;
        rows.iter().map(audit_row).collect::<Result<_, _>>().map_err(failed())
    }

    async fn search(&self, search: &AuditSearch) -> Result<AuditSearchPage, StoreError> {
        let OpenDatabase { session, readers, .. } = self.opened()?;
        let failed = || session.endpoint().failed("search the audit trail");
        let before = search.before.and_then(|before| i64::try_from(before).ok()).unwrap_or(i64::MAX);
        // Find the last row of the scan window; `None` if the trail ends before it.
        let last: Option<(i64, i64)> = sqlx::query_as(
            "SELECT log_index, at_ms FROM audit WHERE log_index < $1 ORDER BY log_index DESC, ordinal DESC OFFSET $2 LIMIT 1",
        )
        .bind(before)
        .bind(MAX_SCANNED_ROWS - 1)
        .fetch_optional(readers)
        .await
        .map_err(failed())?;
        let from = last.map_or(0, |(index, _)| index);
        // The next page starts at another entry, so this one ends with all rows of its last entry.
        let rows = sqlx::query(
            "SELECT * FROM (SELECT log_index, ordinal, at_ms, request_id, actor, action, subject, outcome::text FROM audit \
             WHERE log_index >= $1 AND log_index < $2 AND at_ms >= $3 AND ($4 IS NULL OR actor = $4) \
             AND ($8 IS NULL OR strpos(lower(actor), $8) > 0 OR actor = ANY($9)) \
             AND ($5 IS NULL OR strpos(subject, $5) > 0) \
             AND ($6 IS NULL OR (split_part(subject, '/', 3) = 'tenants' AND split_part(subject, '/', 4) = $6)) \
             ORDER BY log_index DESC FETCH FIRST ($7) ROWS WITH TIES) AS page ORDER BY log_index DESC, ordinal DESC",
        )
        .bind(from)
        .bind(before)
        .bind(search.since_ms)
        .bind(&search.actor)
        .bind(&search.subject)
        .bind(&search.tenant)
        .bind(i64::from(search.limit))
        .bind(search.who.as_ref().map(|who| &who.part))
        .bind(search.who.as_ref().map_or(&[][..], |who| &who.subjects))
        .fetch_all(readers)
        .await
        .map_err(failed())?;
        let rows = rows.iter().map(audit_row).collect::<Result<Vec<_>, _>>().map_err(failed())?;
        let is_full = rows.len() >= search.limit as usize;
        let next = match rows.last() {
            Some(row) if is_full => Some(row.log_index.cast_unsigned()),
            _ => last.filter(|(_, at_ms)| *at_ms >= search.since_ms).map(|(index, _)| index.cast_unsigned()),
        };
        let scanned = next.unwrap_or(0)..before.cast_unsigned();
        let gaps = self.audit_gaps().await?;
        let incomplete = gaps.iter().any(|gap| *gap.end() >= scanned.start && *gap.start() < scanned.end);
        Ok(AuditSearchPage { rows, next, incomplete })
    }
}
