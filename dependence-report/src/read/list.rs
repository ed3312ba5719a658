//! The rows of a supplier list. They are held back until the list ends, because later rows can show that one is a sum.

use std::collections::{HashMap, HashSet};

use super::ExclusionReason;
use super::columns::{Field, KEYS, letters};
use super::marks::{Document, RowMarks};
use super::outline::{self, OutlineRow};
use super::subtotals::{RowKind, Subtotals};
use crate::amount::Amount;
use crate::ledger::{self, text};
use crate::warnings::RowIssue;

/// The rows of a list so far.
#[derive(Default)]
pub(super) struct PendingList {
    subtotals: Subtotals,
    rows: Vec<OutlineRow>,
    /// The index of each row's ledger key in `keys`, and its day. Labelled totals have neither.
    entries: Vec<Option<(usize, u32)>>,
    keys: HashMap<Vec<u8>, usize>,
    /// The supplier of the previous payment, reduced to letters, and its number of details.
    previous: (String, usize),
    /// The document that each row records.
    documents: Vec<Option<Document>>,
}

/// A row that counts.
pub(super) struct Payment<'a> {
    pub(super) keys: [&'a [u8]; KEYS],
    pub(super) amount: Amount,
    pub(super) line: u64,
    pub(super) day: u32,
    pub(super) document: Option<Document>,
}

impl PendingList {
    pub(super) fn new(since_v3: bool) -> PendingList {
        PendingList { subtotals: Subtotals::new(since_v3), ..PendingList::default() }
    }

    /// Appends a row, and returns whether it may count. If so, [`PendingList::set_keys`] must follow.
    pub(super) fn push(&mut self, cells: &[&[u8]], amount: Amount, line: u64, marks: RowMarks) -> bool {
        let has = |field: Field| !cells[field as usize].is_empty();
        let details =
            [Field::Period, Field::Service, Field::Detail].into_iter().filter(|field| has(*field)).count();
        let supplier = text(cells[Field::ServiceProvider as usize]);
        let kind = self.subtotals.classify(
            &supplier,
            amount,
            marks.is_total,
            has(Field::Period) || has(Field::Service),
        );
        let name = letters(&supplier);
        self.rows.push(OutlineRow {
            amount,
            kind,
            line,
            starts_supplier: !name.is_empty() && name != self.previous.0,
            names_previous: name.is_empty() || name.contains(&self.previous.0),
            is_sparse: !has(Field::Period) || details < self.previous.1,
        });
        self.entries.push(None);
        self.documents.push(marks.document);
        if kind.counts() && !name.is_empty() {
            self.previous = (name, details);
        }
        kind.counts()
    }

    pub(super) fn set_keys(&mut self, keys: &[&[u8]; KEYS], day: u32) {
        let (mut key, next) = (Vec::new(), self.keys.len());
        ledger::key(keys, false, &mut key);
        if let Some(entry) = self.entries.last_mut() {
            *entry = Some((*self.keys.entry(key).or_insert(next), day));
        }
    }

    /// Returns the payments, and the lines of the sums and of the tax. Doubts are added to `issues`.
    pub(super) fn resolve(
        &mut self,
        issues: &mut Vec<(RowIssue, u64)>,
    ) -> (Vec<Payment<'_>>, Vec<(ExclusionReason, u64)>) {
        const SUPPLIER: usize = Field::ServiceProvider as usize;
        issues
            .extend(outline::resolve(&mut self.rows).into_iter().map(|line| (RowIssue::TotalMismatch, line)));
        let mut keys = vec![b"".as_slice(); self.keys.len()];
        self.keys.iter().for_each(|(key, at)| keys[*at] = key);
        // A grand total would not match if a payment had been taken for a subtotal.
        let has_grand_total = self.rows.last().is_some_and(|row| row.kind == RowKind::Sum);
        let (mut payments, mut sums) = (Vec::new(), Vec::new());
        for ((row, entry), &document) in self.rows.iter().zip(&self.entries).zip(&self.documents) {
            match entry.filter(|_| row.kind.counts()) {
                Some((at, day)) => {
                    payments.push(Payment {
                        keys: ledger::fields(keys[at]),
                        amount: row.amount,
                        line: row.line,
                        day,
                        document,
                    });
                }
                None if row.kind == RowKind::Tax && self.subtotals.since_v3 => {
                    sums.push((ExclusionReason::Tax, row.line))
                }
                None => sums.push((ExclusionReason::Sum, row.line)),
            }
            issues.extend((row.kind == RowKind::Doubtful).then_some((RowIssue::DoubtfulTotal, row.line)));
            issues.extend(
                (row.kind == RowKind::PresumedSum && !has_grand_total)
                    .then_some((RowIssue::PresumedTotal, row.line)),
            );
        }
        // A list that names each supplier once may name it on the first row of its group only.
        let mut names = HashSet::new();
        let is_grouped =
            payments.iter().map(|own| own.keys[SUPPLIER]).all(|name| name.is_empty() || names.insert(name));
        let mut above = b"".as_slice();
        for payment in &mut payments {
            if !payment.keys[SUPPLIER].is_empty() {
                above = payment.keys[SUPPLIER];
            } else if is_grouped && !above.is_empty() {
                payment.keys[SUPPLIER] = above;
                issues.push((RowIssue::SupplierFromAbove, payment.line));
            } else {
                issues.push((RowIssue::NoSupplier, payment.line));
            }
        }
        (payments, sums)
    }
}
