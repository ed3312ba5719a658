//! The arithmetic of a whole supplier list: rows that are sums of others without a label, and totals that contradict the rows.
//!
//! Round amounts add up by coincidence, so an unlabelled row is dropped only if the list's own totals prove it to be a sum.

use std::collections::BTreeMap;

use super::subtotals::RowKind;
use crate::amount::Amount;

/// A row of a list, as far as its arithmetic is concerned.
#[derive(Debug, Clone, Copy)]
pub(super) struct OutlineRow {
    pub(super) amount: Amount,
    pub(super) kind: RowKind,
    pub(super) line: u64,
    /// The supplier differs from that of the previous payment.
    pub(super) starts_supplier: bool,
    /// The supplier cell contains the name of the previous payment's supplier.
    pub(super) names_previous: bool,
    /// The row has no date, or fewer details than the previous payment.
    pub(super) is_sparse: bool,
}

/// Corrects the kinds of the rows. Returns the lines of the totals that match no sum of counted rows.
pub(super) fn resolve(rows: &mut [OutlineRow]) -> Vec<u64> {
    let contradicted = contradictions(rows);
    let payments: Vec<usize> = (0..rows.len()).filter(|at| rows[*at].kind.counts()).collect();
    let reversed: Vec<usize> = payments.iter().rev().copied().collect();
    let readings = [trailing_sums(rows), group_heads(rows, &payments), group_heads(rows, &reversed)];
    if contradicted.is_empty() {
        let last = payments.last().copied().unwrap_or_default();
        let is_confirmed = rows.iter().skip(last).any(|row| row.kind == RowKind::Sum);
        if !is_confirmed {
            mark_doubtful(rows, &readings);
        }
        return contradicted;
    }
    for sums in readings.iter().filter(|sums| !sums.is_empty()) {
        let mut tried = rows.to_vec();
        sums.iter().for_each(|(at, _)| tried[*at].kind = RowKind::Sum);
        if contradictions(&tried).is_empty() {
            rows.copy_from_slice(&tried);
            return Vec::new();
        }
    }
    mark_doubtful(rows, &readings);
    contradicted
}

/// Rows that may be sums: the index of each, and the number of rows that add up to it.
type Candidates = Vec<(usize, usize)>;

fn mark_doubtful(rows: &mut [OutlineRow], readings: &[Candidates]) {
    for (at, _) in readings.iter().flatten().filter(|(_, members)| *members > 1) {
        rows[*at].kind = RowKind::Doubtful;
    }
}

/// Finds the rows that equal the sum since the start, since an earlier sum, or since their supplier's first row.
fn trailing_sums(rows: &[OutlineRow]) -> Candidates {
    let (mut total, mut count, mut found) = (Amount::default(), 0, Vec::new());
    let (mut boundaries, mut supplier) = (BTreeMap::from([(total, count)]), (total, count));
    for (at, row) in rows.iter().enumerate() {
        let start = total - row.amount;
        let own = (row.names_previous && supplier.0 == start).then_some(supplier.1);
        let members = own.or_else(|| boundaries.get(&start).copied()).map_or(0, |first| count - first);
        let is_renamed = row.names_previous && row.starts_supplier;
        let is_sum = row.is_sparse && !row.amount.is_zero() && (members > 1 || (members == 1 && is_renamed));
        if is_sum || !row.kind.counts() {
            found.extend(row.kind.counts().then_some((at, members)));
            boundaries.insert(total, count);
            continue;
        }
        if row.starts_supplier {
            supplier = (total, count);
        }
        total += row.amount;
        count += 1;
    }
    found
}

/// Splits all rows into groups whose first row is the sum of the others, as in a pivot table. Returns nothing if that fails.
fn group_heads(rows: &[OutlineRow], order: &[usize]) -> Candidates {
    let (mut found, mut rest) = (Vec::new(), order);
    while let Some((head, others)) = rest.split_first() {
        let mut sum = Amount::default();
        let last = others.iter().position(|at| {
            sum += rows[*at].amount;
            sum == rows[*head].amount
        });
        let Some(last) = last.filter(|_| rows[*head].is_sparse) else { return Vec::new() };
        found.push((*head, last + 1));
        rest = &others[last + 1..];
    }
    found
}

/// Returns the lines of the totals that equal neither a block of rows above them nor one below.
fn contradictions(rows: &[OutlineRow]) -> Vec<u64> {
    let (mut total, mut supplier, mut tax) = (Amount::default(), Amount::default(), Amount::default());
    let (mut boundaries, mut totals) = (vec![total], Vec::new());
    for row in rows {
        match row.kind {
            RowKind::Tax => tax += row.amount,
            RowKind::Sum | RowKind::PresumedSum => {
                boundaries.push(total);
                totals.push((row, total, supplier, tax));
            }
            RowKind::Payment | RowKind::Doubtful => {
                if row.starts_supplier {
                    supplier = total;
                }
                total += row.amount;
                tax = Amount::default();
            }
        }
    }
    boundaries.push(total);
    boundaries.sort_unstable();
    totals.retain(|(row, at, supplier, tax)| {
        // Totals are often computed before the rows are rounded.
        let margin = row.amount.abs().scaled(1, 1000);
        let is_boundary = |sum: Amount| {
            let nearest = boundaries.partition_point(|own| *own < sum - margin);
            boundaries.get(nearest).is_some_and(|own| *own <= sum + margin)
        };
        let is_own = row.names_previous && (*at - *supplier - row.amount).abs() <= margin;
        !is_own && ![*at - row.amount, *at - row.amount + *tax, *at + row.amount].into_iter().any(is_boundary)
    });
    totals.iter().map(|(row, ..)| row.line).collect()
}
