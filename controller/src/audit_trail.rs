//! Reads the audit trail: all of it for operators, and the entries about a tenant's resources for its administrators.
//!
//! Entries come from this controller's Postgres, newest first. A page scans a bounded number of rows for any query, so that a search
//! for a rare name cannot tie up the database.

use std::sync::Arc;
use std::time::Duration;

use rempart_api::Timestamp;
use rempart_api::audit::{AuditChange, AuditEntry, AuditPage, AuditQuery};
use serde::Deserialize;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::service::{Fault, ServiceError};
use crate::store::{AuditRow, AuditSearch, Store, StoreError};

/// Default page size.
const DEFAULT_PAGE_SIZE: u32 = 100;
/// Maximum page size.
const MAX_PAGE_SIZE: u32 = 1000;
/// Time to wait for acknowledged writes to reach Postgres; after that, the page omits them.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// A reader of the audit trail. Cheap to clone.
#[derive(Clone)]
pub struct AuditTrail {
    store: Arc<Store>,
    flushed: watch::Receiver<Option<u64>>,
}

#[derive(Deserialize)]
struct StoredOutcome {
    accepted: bool,
    #[serde(default)]
    refusal: Option<StoredRefusal>,
    #[serde(default)]
    changes: Vec<AuditChange>,
}

#[derive(Deserialize)]
struct StoredRefusal {
    detail: String,
}

impl AuditTrail {
    /// Creates a reader. `flushed` is the last log index stored in Postgres.
    pub fn new(store: Arc<Store>, flushed: watch::Receiver<Option<u64>>) -> AuditTrail {
        AuditTrail { store, flushed }
    }

    /// Returns a page of entries for `tenant`, or for all tenants, current up to log entry `index`. The caller must have checked
    /// permissions.
    ///
    /// # Errors
    /// A control plane fault.
    pub async fn read(
        &self,
        index: u64,
        tenant: Option<&str>,
        query: &AuditQuery,
    ) -> Result<AuditPage, ServiceError> {
        let mut flushed = self.flushed.clone();
        let _ = timeout(FLUSH_TIMEOUT, flushed.wait_for(|flushed| *flushed >= Some(index))).await;
        let limit = query.limit.unwrap_or(DEFAULT_PAGE_SIZE).clamp(1, MAX_PAGE_SIZE);
        let search = AuditSearch {
            before: query.before,
            since_ms: query.since.map_or(0, Timestamp::unix_ms),
            tenant: tenant.map(str::to_owned),
            actor: query.actor.clone(),
            subject: query.subject.clone(),
            limit,
        };
        let found = self.store.search_audit(&search).await.map_err(|error| {
            ServiceError::Fault(match error {
                StoreError::NotOpen => Fault::Behind,
                other => Fault::Internal(other.to_string()),
            })
        })?;
        Ok(AuditPage {
            items: found.rows.into_iter().map(entry).collect(),
            before: found.next,
            incomplete: found.incomplete,
        })
    }
}

fn entry(row: AuditRow) -> AuditEntry {
    // An unreadable outcome was written by an unknown version; assume it was accepted.
    let outcome: StoredOutcome = serde_json::from_str(&row.outcome).unwrap_or(StoredOutcome {
        accepted: true,
        refusal: None,
        changes: Vec::new(),
    });
    AuditEntry {
        index: row.log_index.cast_unsigned(),
        at: Timestamp::from_unix_ms(row.at_ms),
        request_id: row.request_id,
        actor: row.actor,
        action: row.action,
        subject: row.subject,
        accepted: outcome.accepted,
        reason: outcome.refusal.map(|refusal| refusal.detail),
        changes: outcome.changes,
    }
}
