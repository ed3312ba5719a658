//! Coalesces a batch's writes, dropping those that later writes supersede. Pure.
//!
//! A row that is written a hundred times in one transaction only needs its final value. Postgres also requires this:
//! one `INSERT .. ON CONFLICT` may not touch a row twice.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::rows::{AuditRow, FullState, ResourceRow, UsageRow, Write};

/// The net work of one transaction: first replace, then drop and delete, then put and append. Ordered by uid, so that adjacent index
/// entries are written consecutively.
#[derive(Debug, Default, PartialEq)]
pub(super) struct CoalescedWrites<'w> {
    /// A whole state that first replaces all resources and answers.
    pub(super) replace: Option<&'w FullState>,
    /// Log index up to which answers are dropped, before any is inserted.
    pub(super) drop_answers_up_to: Option<u64>,
    /// The final value of each resource; `None` if it is deleted.
    pub(super) resources: BTreeMap<Uuid, Option<&'w ResourceRow>>,
    /// Answers to requests, each with its log index, in that order.
    pub(super) answers: Vec<(Uuid, u64, &'w str)>,
    /// Audit rows in order; never coalesced.
    pub(super) audit: Vec<&'w AuditRow>,
    /// Usage records in order.
    pub(super) usage: Vec<&'w UsageRow>,
    /// Ranges of entries (first, last) whose audit rows are missing.
    pub(super) audit_gaps: Vec<(u64, u64)>,
}

impl<'w> CoalescedWrites<'w> {
    pub(super) fn of(writes: &'w [Write]) -> CoalescedWrites<'w> {
        let mut end = CoalescedWrites::default();
        for write in writes {
            match write {
                Write::PutResource(row) => {
                    end.resources.insert(row.uid, Some(row));
                }
                Write::DeleteResource(uid) => {
                    end.resources.insert(*uid, None);
                }
                Write::PutAnswer { request_id, log_index, answer } => {
                    end.answers.push((*request_id, *log_index, answer));
                }
                Write::DropAnswersUpTo { log_index } => {
                    end.drop_answers_up_to = end.drop_answers_up_to.max(Some(*log_index));
                }
                Write::Audit(row) => end.audit.push(row),
                Write::Usage(row) => end.usage.push(row),
                Write::AuditGap { first, last } => end.audit_gaps.push((*first, *last)),
                Write::Replace(full_state) => {
                    end.replace = Some(full_state);
                    end.drop_answers_up_to = None;
                    end.resources.clear();
                    end.answers.clear();
                }
            }
        }
        // One pass suffices because answers' log indexes only grow: a drop never covers an answer written after it.
        end.answers.retain(|(_, index, _)| Some(*index) > end.drop_answers_up_to);
        end
    }

    /// Returns the uids of the rows to delete.
    pub(super) fn deleted(&self) -> impl Iterator<Item = Uuid> {
        self.resources.iter().filter_map(|(uid, row)| row.is_none().then_some(*uid))
    }

    /// Returns the rows to upsert.
    pub(super) fn put(&self) -> impl Iterator<Item = &'w ResourceRow> {
        self.resources.values().filter_map(|row| *row)
    }
}

#[cfg(test)]
mod tests;
