//! Audit records of refused calls, bounded regardless of the request rate.
//!
//! Each refusal is a line in this replica's journal ([`journal`]), and a log line with the target `audit`, which can be shipped
//! elsewhere. [`trail`] selects those that also enter the replicated audit trail. At most [`MAX_LINES_PER_SECOND`] per second are written for each class, so a flood of one class cannot hide another;
//! the excess is counted, and the count is written with the next refusal.
//!
//! Deliberately absent: bodies and queries (they may hold secrets), and reads of missing resources. The error message goes only to
//! the log; the journal records the caller and the request.

mod journal;
mod trail;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use rempart_model::RefusalClass;
use serde::Serialize;
use uuid::Uuid;

use super::problem::ApiError;
use crate::blob::BlobError;
use crate::service::ServiceError;
use journal::AuditJournal;

/// Maximum refusals written per class and second.
const MAX_LINES_PER_SECOND: u32 = 20;
/// Maximum length of a path or subject, in characters.
const MAX_FIELD_CHARS: usize = 256;

/// A refused request.
pub(super) struct RefusedRequest<'a> {
    /// The refusal class.
    pub(super) class: &'static str,
    /// The response status.
    pub(super) status: u16,
    pub(super) request_id: Uuid,
    /// Empty if unauthenticated.
    pub(super) subject: &'a str,
    pub(super) method: &'a str,
    /// The path, without the query.
    pub(super) path: &'a str,
    /// The error message sent to the caller.
    pub(super) why: &'a str,
}

/// A replica's journal of refusals.
pub struct RefusalJournal(Mutex<(LineBudget, AuditJournal)>);

/// A replica's journal of assistant calls, including reads. One line per call, rate-limited like refusals.
pub struct AssistantJournal(Mutex<(LineBudget, AuditJournal)>);

/// A call for an assistant.
pub(super) struct AssistantCall<'a> {
    pub(super) request_id: Uuid,
    pub(super) subject: &'a str,
    pub(super) method: &'a str,
    /// The path, without the query.
    pub(super) path: &'a str,
    /// The response status.
    pub(super) status: u16,
}

impl AssistantJournal {
    /// Opens the journal in `dir`, creating the directory if necessary.
    ///
    /// # Errors
    /// When the journal is not writable.
    pub fn open(dir: &Path) -> io::Result<AssistantJournal> {
        Ok(AssistantJournal(Mutex::new((
            LineBudget::new(Instant::now()),
            AuditJournal::open(dir, "assistants")?,
        ))))
    }

    /// Records a call. Call within the request's span.
    pub(super) fn record(&self, call: &AssistantCall<'_>) {
        const CLASS: &str = "assistant";
        let mut guard = self.0.lock();
        let (budget, journal) = &mut *guard;
        let (allowed, left_out) = budget.take(CLASS, Instant::now());
        let mut written = Ok(());
        for (class, count) in left_out {
            written = written.and(journal.write(DroppedCount { at_ms: now_ms(), class, count }));
        }
        if allowed {
            tracing::info!(target: "audit", status = call.status, "assistant request");
            written = written.and(journal.write(JournalLine {
                at_ms: now_ms(),
                class: CLASS,
                status: call.status,
                request_id: call.request_id,
                subject: truncate(call.subject),
                method: truncate(call.method),
                path: truncate(call.path),
            }));
        }
        if let Err(error) = written {
            tracing::warn!(%error, "failed to write an assistant request to its journal");
        }
    }
}

impl RefusalJournal {
    /// Opens the journal in `dir`, creating the directory if necessary.
    ///
    /// # Errors
    /// When the journal is not writable.
    pub fn open(dir: &Path) -> io::Result<RefusalJournal> {
        Ok(RefusalJournal(Mutex::new((LineBudget::new(Instant::now()), AuditJournal::open(dir, "refused")?))))
    }

    /// Records a refusal. Call within the request's span.
    pub(super) fn record(&self, refused: &RefusedRequest<'_>) {
        let class = refused.class;
        metrics::counter!("rempart_refusals_total", "class" => class).increment(1);
        let mut guard = self.0.lock();
        let (budget, journal) = &mut *guard;
        let (allowed, left_out) = budget.take(class, Instant::now());
        let mut written = Ok(());
        for (class, count) in left_out {
            // No parent span: the count covers many requests.
            tracing::info!(target: "audit", parent: None, class, count, "refused requests not logged individually");
            written = written.and(journal.write(DroppedCount { at_ms: now_ms(), class, count }));
        }
        if allowed {
            tracing::info!(target: "audit", class, status = refused.status, why = refused.why, "refused");
            written = written.and(journal.write(JournalLine {
                at_ms: now_ms(),
                class,
                status: refused.status,
                request_id: refused.request_id,
                subject: truncate(refused.subject),
                method: truncate(refused.method),
                path: truncate(refused.path),
            }));
        }
        if let Err(error) = written {
            tracing::warn!(%error, "failed to write a refused request to its journal");
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JournalLine<'a> {
    at_ms: u64,
    class: &'static str,
    status: u16,
    request_id: Uuid,
    subject: &'a str,
    method: &'a str,
    path: &'a str,
}

/// The number of records of a class that were dropped in an earlier second.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct DroppedCount {
    at_ms: u64,
    class: &'static str,
    count: u64,
}

fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

fn truncate(text: &str) -> &str {
    text.char_indices().nth(MAX_FIELD_CHARS).map_or(text, |(end, _)| &text[..end])
}

impl ApiError {
    /// Returns the audit class if this failure is a refusal of the caller or the request, not a fault.
    pub(super) fn refusal_class(&self) -> Option<&'static str> {
        match self {
            ApiError::Unauthenticated(_) | ApiError::Service(ServiceError::Revoked) => {
                Some("unauthenticated")
            }
            ApiError::Coded(_, error) => error.refusal_class(),
            ApiError::Service(ServiceError::Forbidden) => Some("forbidden"),
            ApiError::Custom(status, ..) => match status.as_u16() {
                401 => Some("unauthenticated"),
                403 => Some("forbidden"),
                409 => Some("conflict"),
                _ => None,
            },
            ApiError::Service(ServiceError::Refused(refusal)) => match refusal.class {
                RefusalClass::PreconditionFailed => Some("precondition_failed"),
                RefusalClass::Conflict => Some("conflict"),
                RefusalClass::Forbidden => Some("forbidden"),
                RefusalClass::Invalid | RefusalClass::ParentNotFound => Some("invalid"),
                RefusalClass::NotFound => None,
            },
            ApiError::BadRequest(_)
            | ApiError::Malformed(..)
            | ApiError::InvalidParameter(..)
            | ApiError::MediaType(_)
            | ApiError::TooLarge
            | ApiError::Invalid(..)
            | ApiError::Service(ServiceError::Parameter { .. })
            | ApiError::Blob(BlobError::Refused { .. } | BlobError::TooLarge { .. }) => Some("invalid"),
            ApiError::NoRoute(_)
            | ApiError::MethodNotAllowed(_)
            | ApiError::NotAcceptable
            | ApiError::RangeBeyondEnd(..)
            | ApiError::TooSlow
            | ApiError::TooOften(_)
            | ApiError::Blob(_)
            | ApiError::Service(ServiceError::Fault(_)) => None,
        }
    }
}

/// The per-second line budget, and the counts of dropped lines.
struct LineBudget {
    since: Instant,
    lines: BTreeMap<&'static str, u32>,
    left_out: BTreeMap<&'static str, u64>,
}

impl LineBudget {
    fn new(now: Instant) -> LineBudget {
        LineBudget { since: now, lines: BTreeMap::new(), left_out: BTreeMap::new() }
    }

    /// Returns whether a line may be written, and the drop counts of the previous second if it has just ended.
    fn take(&mut self, class: &'static str, now: Instant) -> (bool, BTreeMap<&'static str, u64>) {
        let mut left_out = BTreeMap::new();
        if now.duration_since(self.since) >= Duration::from_secs(1) {
            left_out = std::mem::take(&mut self.left_out);
            self.since = now;
            self.lines.clear();
        }
        let lines = self.lines.entry(class).or_default();
        if *lines < MAX_LINES_PER_SECOND {
            *lines += 1;
            return (true, left_out);
        }
        *self.left_out.entry(class).or_default() += 1;
        (false, left_out)
    }
}

#[cfg(test)]
mod tests;
