//! Commits a batch in one transaction, with a handful of statements regardless of its size.
//!
//! Rows are always written together with the mark that records them, and no batch is applied twice or out of order: the first
//! statement is a compare-and-swap of the mark, and the transaction ends if that fails.

use std::borrow::Cow;

use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use super::coalesce::CoalescedWrites;
use super::rows::{AuditRow, Batch, FullState, ResourceRow};
use super::session::DbEndpoint;
use super::{StoreError, history, usage};

/// Rows per statement in bulk writes.
const ROWS_PER_STATEMENT: usize = 2000;

/// Commits `batch`. Idempotent: also returns `Ok` if the database is already at the batch's applied index, which means that an
/// earlier commit succeeded but its acknowledgement was lost.
pub(super) async fn commit(
    connection: &mut PgConnection,
    endpoint: &DbEndpoint,
    batch: &Batch,
) -> Result<(), StoreError> {
    let writes = CoalescedWrites::of(batch.writes());
    check(batch, &writes)?;
    let mut transaction = connection.begin().await.map_err(endpoint.failed("begin a transaction"))?;
    if !advance_mark(&mut transaction, endpoint, batch, writes.drop_answers_up_to).await? {
        let actual = applied_index(&mut transaction, endpoint).await?;
        transaction.rollback().await.map_err(endpoint.failed("roll back a transaction"))?;
        return if actual == Some(batch.applied_index()) {
            Ok(())
        } else {
            Err(StoreError::OutOfStep { endpoint: endpoint.description(), expected: batch.after(), actual })
        };
    }
    let db = endpoint;
    let connection = &mut *transaction;
    if let Some(full_state) = writes.replace {
        replace(connection, full_state).await.map_err(db.failed("replace the state"))?;
    }
    if let Some(log_index) = writes.drop_answers_up_to {
        drop_answers(connection, log_index).await.map_err(db.failed("drop old answers"))?;
    }
    delete_resources(connection, writes.deleted().collect()).await.map_err(db.failed("delete resources"))?;
    put_resources(connection, writes.put().collect()).await.map_err(db.failed("write resources"))?;
    put_answers(connection, &writes.answers).await.map_err(db.failed("write answers"))?;
    append_audit(connection, &writes.audit).await.map_err(db.failed("append to the audit trail"))?;
    usage::insert(connection, &writes.usage).await.map_err(db.failed("add usage records"))?;
    history::record_gaps(connection, &writes.audit_gaps)
        .await
        .map_err(db.failed("record gaps in the audit trail"))?;
    transaction.commit().await.map_err(endpoint.failed("commit a transaction"))
}

/// Reads the applied index from the database.
pub(super) async fn applied_index(
    connection: &mut PgConnection,
    endpoint: &DbEndpoint,
) -> Result<Option<u64>, StoreError> {
    let found: Option<i64> = sqlx::query_scalar("SELECT applied_index FROM replica")
        .fetch_one(connection)
        .await
        .map_err(endpoint.failed("read the applied index"))?;
    Ok(found.map(i64::cast_unsigned))
}

/// Rejects a batch that can never be stored, so that it is not retried.
fn check(batch: &Batch, writes: &CoalescedWrites<'_>) -> Result<(), StoreError> {
    let unstorable = |why: String| Err(StoreError::Unstorable { why });
    let applied_index = batch.applied_index();
    if batch.after() >= Some(applied_index) {
        return unstorable(format!("it goes backwards from {:?} to {applied_index}", batch.after()));
    }
    if i64::try_from(applied_index).is_err() {
        return unstorable(format!("log index {applied_index} does not fit in 63 bits"));
    }
    let has_nul = |row: &&ResourceRow| {
        let urn = &row.urn;
        [urn.tenant(), urn.workspace(), urn.network(), urn.name()].iter().any(|part| part.contains('\0'))
    };
    if let Some(row) = writes.put().find(has_nul) {
        return unstorable(format!("the name {:?} contains a NUL character", row.urn));
    }
    Ok(())
}

/// Advances the mark if it is at the index that the batch follows, and returns whether it was. Answers up to `forgotten` become
/// expired.
async fn advance_mark(
    connection: &mut PgConnection,
    endpoint: &DbEndpoint,
    batch: &Batch,
    forgotten: Option<u64>,
) -> Result<bool, StoreError> {
    let mark = batch.mark();
    let moved = sqlx::query(
        "UPDATE replica SET applied_index = $1, log_position = $2::json, membership = $3::json, core = $4::json, \
         digest = $5, forgotten_index = greatest(forgotten_index, $6), committed_at = now() \
         WHERE applied_index IS NOT DISTINCT FROM $7",
    )
    .bind(mark.applied_index.cast_signed())
    .bind(mark.position.to_string())
    .bind(mark.membership.to_string())
    .bind(mark.core.to_string())
    .bind(mark.digest.as_deref())
    .bind(forgotten.map(|index| i64::try_from(index).unwrap_or(i64::MAX)))
    .bind(batch.after().map(u64::cast_signed))
    .execute(connection)
    .await
    .map_err(endpoint.failed("advance the applied index"))?;
    Ok(moved.rows_affected() == 1)
}

async fn replace(connection: &mut PgConnection, full_state: &FullState) -> Result<(), sqlx::Error> {
    sqlx::query("TRUNCATE resource, answers").execute(&mut *connection).await?;
    let mut resources = full_state.0.resources();
    loop {
        let some: Vec<ResourceRow> = resources.by_ref().take(ROWS_PER_STATEMENT).collect();
        if some.is_empty() {
            break;
        }
        put_resources(&mut *connection, some.iter().collect()).await?;
    }
    let mut answers = full_state.0.answers();
    loop {
        let some: Vec<(Uuid, u64, String)> = answers.by_ref().take(ROWS_PER_STATEMENT).collect();
        if some.is_empty() {
            return Ok(());
        }
        let some: Vec<_> = some.iter().map(|(id, index, answer)| (*id, *index, answer.as_str())).collect();
        put_answers(&mut *connection, &some).await?;
    }
}

/// Deletes expired answers. A row that also holds newer answers stays; `replica.forgotten_index` determines which of them are valid.
async fn drop_answers(connection: &mut PgConnection, log_index: u64) -> Result<(), sqlx::Error> {
    sqlx::query("DELETE FROM answers WHERE last_index <= $1")
        .bind(i64::try_from(log_index).unwrap_or(i64::MAX))
        .execute(connection)
        .await
        .map(drop)
}

async fn delete_resources(connection: &mut PgConnection, uids: Vec<Uuid>) -> Result<(), sqlx::Error> {
    if uids.is_empty() {
        return Ok(());
    }
    sqlx::query("DELETE FROM resource WHERE uid = ANY ($1)").bind(uids).execute(connection).await.map(drop)
}

async fn put_resources(connection: &mut PgConnection, rows: Vec<&ResourceRow>) -> Result<(), sqlx::Error> {
    if rows.is_empty() {
        return Ok(());
    }
    // A uid's names never change, so the upsert does not update them.
    sqlx::query(
        "INSERT INTO resource (kind, tenant, workspace, network, name, uid, resource_version, changed_index, \
                               created_at_ms, modified_at_ms, deleted_at_ms, body) \
         SELECT kind, tenant, workspace, network, name, uid, resource_version, changed_index, \
                created_at_ms, modified_at_ms, deleted_at_ms, body::json \
         FROM unnest($1::text[], $2::text[], $3::text[], $4::text[], $5::text[], $6::uuid[], $7::bigint[], \
                     $8::bigint[], $9::bigint[], $10::bigint[], $11::bigint[], $12::text[]) \
              AS new (kind, tenant, workspace, network, name, uid, resource_version, changed_index, \
                      created_at_ms, modified_at_ms, deleted_at_ms, body) \
         ON CONFLICT (uid) DO UPDATE SET \
             resource_version = excluded.resource_version, changed_index = excluded.changed_index, \
             modified_at_ms = excluded.modified_at_ms, deleted_at_ms = excluded.deleted_at_ms, body = excluded.body",
    )
    .bind(column(&rows, |row| row.urn.kind().info().name))
    .bind(column(&rows, |row| row.urn.tenant()))
    .bind(column(&rows, |row| row.urn.workspace()))
    .bind(column(&rows, |row| row.urn.network()))
    .bind(column(&rows, |row| row.urn.name()))
    .bind(column(&rows, |row| row.uid))
    .bind(column(&rows, |row| row.resource_version))
    .bind(column(&rows, |row| row.changed_index))
    .bind(column(&rows, |row| row.created_at_ms))
    .bind(column(&rows, |row| row.modified_at_ms))
    .bind(column(&rows, |row| row.deleted_at_ms))
    .bind(column(&rows, |row| row.body.as_str()))
    .execute(connection)
    .await
    .map(drop)
}

/// Inserts `answers`, which are sorted by log index, as one row.
async fn put_answers(
    connection: &mut PgConnection,
    answers: &[(Uuid, u64, &str)],
) -> Result<(), sqlx::Error> {
    debug_assert!(answers.is_sorted_by_key(|(_, index, _)| *index));
    let Some((_, last_index, _)) = answers.last() else { return Ok(()) };
    sqlx::query("INSERT INTO answers (last_index, request_ids, log_indexes, answers) VALUES ($1, $2, $3, $4)")
        .bind(last_index.cast_signed())
        .bind(answers.iter().map(|(id, ..)| *id).collect::<Vec<_>>())
        .bind(answers.iter().map(|(_, index, _)| index.cast_signed()).collect::<Vec<_>>())
        .bind(answers.iter().map(|(.., answer)| *answer).collect::<Vec<_>>())
        .execute(connection)
        .await
        .map(drop)
}

pub(super) async fn append_audit(
    connection: &mut PgConnection,
    rows: &[&AuditRow],
) -> Result<(), sqlx::Error> {
    if rows.is_empty() {
        return Ok(());
    }
    sqlx::query(
        "INSERT INTO audit (log_index, ordinal, at_ms, request_id, actor, action, subject, outcome) \
         SELECT log_index, ordinal, at_ms, request_id, actor, action, subject, outcome::json \
         FROM unnest($1::bigint[], $2::int[], $3::bigint[], $4::uuid[], $5::text[], $6::text[], $7::text[], $8::text[]) \
              AS new (log_index, ordinal, at_ms, request_id, actor, action, subject, outcome)",
    )
    .bind(column(rows, |row| row.log_index))
    .bind(column(rows, |row| row.ordinal))
    .bind(column(rows, |row| row.at_ms))
    .bind(column(rows, |row| row.request_id))
    .bind(column(rows, |row| without_nul(&row.actor)))
    .bind(column(rows, |row| without_nul(&row.action)))
    .bind(column(rows, |row| without_nul(&row.subject)))
    .bind(column(rows, |row| row.outcome.as_str()))
    .execute(connection)
    .await
    .map(drop)
}

/// Collects one field of every row, as an array for `unnest`.
pub(super) fn column<'r, R, T>(rows: &[&'r R], field: impl Fn(&'r R) -> T) -> Vec<T> {
    rows.iter().map(|row| field(row)).collect()
}

/// Replaces NUL, which Postgres text cannot hold, with its control picture (U+2400). User input belongs in the audit trail, and must
/// not stall the log.
fn without_nul(text: &str) -> Cow<'_, str> {
    if text.contains('\0') { Cow::Owned(text.replace('\0', "\u{2400}")) } else { Cow::Borrowed(text) }
}

#[cfg(test)]
mod tests;
