//! Reads the audit trail: all of it for operators, and the entries about a tenant's resources for its administrators.
//!
//! Entries come from this controller's Postgres, newest first. A page scans a bounded number of rows for any query, so that a search
//! for a rare name cannot tie up the database. The submodules add refused requests, sign the trail, and fill its gaps.

mod activity;
pub mod history;
mod reader;
mod refusals;
mod tree;

use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::hmac;
use rempart_api::Timestamp;
use rempart_api::audit::tree::AuditCheckpoint;
use rempart_api::audit::{AuditChange, AuditPage, AuditQuery, FieldChange};
use serde::Deserialize;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::pki::Sealer;
use crate::service::ServiceError;
use crate::store::{AuditRow, AuditSearch, AuditSearchPage, Store};
pub use activity::ActivityCursor;
pub use reader::AuditReader;
pub use refusals::RefusalRecorder;
pub use tree::AuditTree;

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
    pub(crate) flushed: watch::Receiver<Option<u64>>,
    /// The key for [`leaf`].
    pub(crate) values_key: Arc<hmac::Key>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredOutcome {
    accepted: bool,
    #[serde(default)]
    refusal: Option<StoredRefusal>,
    #[serde(default)]
    changes: Vec<AuditChange>,
    /// The HTTP status of a request that was refused before it reached the log.
    status: Option<u16>,
    checkpoint: Option<AuditCheckpoint>,
    address: Option<std::net::IpAddr>,
    #[serde(default)]
    fields: Vec<FieldChange>,
    #[serde(default)]
    tenant_fields: Vec<FieldChange>,
    tenant_reason: Option<String>,
}

impl StoredOutcome {
    fn of(row: &AuditRow) -> StoredOutcome {
        // An unreadable outcome was written by an unknown version; assume it was accepted.
        serde_json::from_str(&row.outcome)
            .unwrap_or(StoredOutcome { accepted: true, ..StoredOutcome::default() })
    }
}

#[derive(Deserialize)]
struct StoredRefusal {
    detail: String,
}

impl AuditTrail {
    /// Creates a reader. `flushed` is the last log index stored in Postgres.
    pub fn new(store: Arc<Store>, flushed: watch::Receiver<Option<u64>>, sealer: &Sealer) -> AuditTrail {
        AuditTrail { store, flushed, values_key: Arc::new(sealer.audited_values_key()) }
    }

    /// Returns a page of entries that is current as of the reader's state. The caller must have checked permissions.
    ///
    /// # Errors
    /// A control plane fault.
    pub async fn read(
        &self,
        reader: &AuditReader<'_>,
        query: &AuditQuery,
    ) -> Result<AuditPage, ServiceError> {
        self.catch_up(reader.state.applied_index()).await;
        let who = query.who.as_deref().map(|text| text.trim().to_lowercase());
        let limit = query.limit.unwrap_or(DEFAULT_PAGE_SIZE).clamp(1, MAX_PAGE_SIZE);
        let search = AuditSearch {
            before: query.before,
            since_ms: query.since.map_or(0, Timestamp::unix_ms),
            tenant: reader.tenant.or(query.tenant.as_deref()).map(str::to_owned),
            actor: query.actor.clone(),
            who: who.as_deref().map(|text| reader.actor_search(text)),
            subject: query.subject.clone(),
            limit,
        };
        let found = self.search(&search).await?;
        let mut items = reader.entries(found.rows);
        if let Some(text) = &who {
            items.retain(|entry| reader::is_by(entry, text));
        }
        Ok(AuditPage { items, before: found.next, incomplete: found.incomplete })
    }

    /// Waits briefly until Postgres has the entries up to `index`, and returns whether it does.
    async fn catch_up(&self, index: u64) -> bool {
        let mut flushed = self.flushed.clone();
        matches!(timeout(FLUSH_TIMEOUT, flushed.wait_for(|flushed| *flushed >= Some(index))).await, Ok(Ok(_)))
    }

    async fn search(&self, search: &AuditSearch) -> Result<AuditSearchPage, ServiceError> {
        self.store.search_audit(search).await.map_err(ServiceError::from)
    }
}

/// Returns a row as its leaf of the Merkle tree, which is also its message to a log server. These bytes are frozen.
pub(crate) fn leaf(row: &AuditRow, values_key: &hmac::Key) -> String {
    let AuditRow { log_index, ordinal, at_ms, request_id, outcome, .. } = row;
    let [actor, action, subject] =
        [&row.actor, &row.action, &row.subject].map(|text| serde_json::Value::from(text.as_str()));
    let at = Timestamp::from_unix_ms(*at_ms);
    // Operators and the log server read leaves, so these have only a digest of the values of tenants' resources. The key and
    // the request id keep anyone from confirming a guess, also by making the same change in a tenant of their own.
    let reserved =
        [r#","tenantFields":"#, r#","tenantReason":"#].into_iter().find_map(|member| outcome.find(member));
    let outcome = match reserved.map(|position| outcome.split_at(position)) {
        Some((start, end)) => {
            let digest = hex::encode(hmac::sign(values_key, format!("{request_id}{end}").as_bytes()));
            format!(r#"{start},"tenantDigest":"{digest}"}}"#)
        }
        None => outcome.clone(),
    };
    format!(
        r#"{{"index":{log_index},"ordinal":{ordinal},"at":"{at}","requestId":"{request_id}","actor":{actor},"action":{action},"subject":{subject},"outcome":{outcome}}}"#
    )
}

#[test]
fn bytes_of_a_leaf_are_frozen() {
    let key = hmac::Key::new(hmac::HMAC_SHA256, b"key");
    let row = AuditRow::marker(7, 1_800_000_000_001, uuid::Uuid::nil(), "put", "é\"\\/\n\u{1}".to_owned());
    let expected = concat!(
        r#"{"index":7,"ordinal":0,"at":"2027-01-15T08:00:00.001Z","requestId":"00000000-0000-0000-0000-000000000000","#,
        r#""actor":"system","action":"put","subject":"é\"\\/\n\u0001","outcome":{"accepted":true}}"#
    );
    assert_eq!(leaf(&row, &key), expected);
    let row = AuditRow { outcome: r#"{"accepted":true,"tenantFields":[]}"#.to_owned(), ..row };
    let end = r#"{"accepted":true,"tenantDigest":"11ef580152240ce929118907f0f76af18a5440b56744401cdcff1d789cc8b965"}}"#;
    assert!(leaf(&row, &key).ends_with(end), "{}", leaf(&row, &key));
}
