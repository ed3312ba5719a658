//! Groups the lines of a ledger into entries.
//!
//! `EcritureNum` should identify an entry, but programs write 0 everywhere, number each line, or number a whole batch. The one
//! reliable property of an entry is that its debits equal its credits.

use std::collections::HashMap;

use super::{Account, Entry, LedgerLine};
use crate::amount::Amount;

/// References that the lines of an entry may have in common. `None` means that a line lacks them.
type Key = fn(&LedgerLine) -> Option<[u64; 4]>;

const NUMBER_AND_VOUCHER: Key =
    |line| (line.voucher != 0).then_some([line.journal, line.date, line.number, line.voucher]);
const NUMBER: Key = |line| (line.number != 0).then_some([line.journal, line.date, line.number, 0]);
const VOUCHER: Key = |line| (line.voucher != 0).then_some([line.journal, line.date, line.voucher, 0]);
const LABEL: Key = |line| Some([line.journal, line.date, line.label, 0]);
const DAY: Key = |line| Some([line.journal, line.date, 0, 0]);

/// Groups lines by journal, number and date.
pub(super) fn by_number(lines: Vec<&LedgerLine>) -> Vec<Entry<'_>> {
    groups(lines, NUMBER)
}

/// Finds the balanced runs of lines, by the most specific references first.
pub(super) fn by_balance(mut open: Vec<&LedgerLine>) -> Vec<Entry<'_>> {
    let mut entries = Vec::new();
    for key in [NUMBER_AND_VOUCHER, NUMBER, VOUCHER] {
        take_balanced(&mut open, key, &mut entries);
    }
    // The user may have deleted some lines of an invoice, such as its VAT.
    for key in [NUMBER_AND_VOUCHER, NUMBER, VOUCHER] {
        for group in groups(std::mem::take(&mut open), key) {
            if group.has(Account::Purchase) && group.has(Account::Supplier) {
                entries.push(group)
            } else {
                open.extend(group.0)
            }
        }
    }
    for key in [LABEL, DAY] {
        take_balanced(&mut open, key, &mut entries);
    }
    entries.extend(by_number(open));
    entries
}

/// Moves the balanced runs among the lines with the same key from `open` to `entries`.
fn take_balanced<'a>(open: &mut Vec<&'a LedgerLine>, key: Key, entries: &mut Vec<Entry<'a>>) {
    for group in groups(std::mem::take(open), key) {
        // A closing entry stays whole: an expense in it can equal an income by coincidence.
        let is_closing = group.has(Account::Closing) && !group.is_trade();
        // So does a single invoice, whose reverse-charge VAT balances by itself.
        let is_invoice = group.of(Account::Supplier).count() == 1 && !group.has(Account::Bank);
        let stays_whole = is_closing || is_invoice;
        let (mut start, mut balance) = (0, Amount::default());
        for (at, line) in group.0.iter().enumerate() {
            balance += line.balance;
            if balance.is_zero() && at > start && (!stays_whole || at + 1 == group.0.len()) {
                entries.push(Entry(group.0[start..=at].to_vec()));
                start = at + 1;
            }
        }
        open.extend(&group.0[start..]);
    }
}

/// Groups lines by a key. A line without one is a group of its own.
fn groups(mut lines: Vec<&LedgerLine>, key: Key) -> Vec<Entry<'_>> {
    lines.sort_by_key(|line| line.line);
    let (mut positions, mut groups) = (HashMap::new(), Vec::new());
    for line in lines {
        let at = key(line).map_or(groups.len(), |key| *positions.entry(key).or_insert(groups.len()));
        if at == groups.len() {
            groups.push(Entry(Vec::new()));
        }
        groups[at].0.push(line);
    }
    groups
}
