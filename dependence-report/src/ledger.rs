//! Aggregates rows that differ only in their amounts. However many rows there are, one entry is kept for each service, account and
//! month.

use std::collections::HashMap;

use xxhash_rust::xxh3::Xxh3DefaultBuilder;

use crate::amount::Amount;
use crate::period;
use crate::problem::{Problem, Result};
use crate::read::columns::{Field, KEYS};

/// Separator of the fields in a key (the ASCII unit separator). Field text never contains it.
pub(crate) const BETWEEN: u8 = 0x1f;
/// Group limit, above which accounts are merged. A group takes about 400 bytes.
const MAX_GROUPS: usize = if cfg!(test) { 1_000 } else { 1_000_000 };

const ACCOUNT: [usize; 2] = [Field::Account as usize, Field::AccountName as usize];

/// The totals of a group of rows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Sums {
    pub(crate) billed: Amount,
    pub(crate) effective: Amount,
    pub(crate) rows: u64,
    /// Line number of the first row, for messages.
    pub(crate) line: u64,
    /// One bit for each day of the month that has usage. Zero if the rows have no days.
    pub(crate) days: u32,
}

/// A consumer of rows.
pub(crate) trait Sink {
    /// Announces the file that the following rows come from.
    fn file(&mut self, _name: &str) {}

    /// Adds a row. `cells` are its key fields, as they appear in the file.
    fn add(&mut self, cells: &[&[u8]; KEYS], row: &Sums) -> Result<()>;
}

/// Joins the key fields of a row into `into`.
pub(crate) fn key(cells: &[&[u8]; KEYS], without_accounts: bool, into: &mut Vec<u8>) {
    into.clear();
    for (field, cell) in cells.iter().enumerate() {
        if !(without_accounts && ACCOUNT.contains(&field)) {
            into.extend_from_slice(cell);
        }
        into.push(BETWEEN);
    }
}

/// Splits a key into its fields.
pub(crate) fn fields(key: &[u8]) -> [&[u8]; KEYS] {
    let mut cells = key.split(|byte| *byte == BETWEEN);
    std::array::from_fn(|_| cells.next().unwrap_or_default())
}

/// The aggregate of all rows so far.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    indices: HashMap<Box<[u8]>, usize, Xxh3DefaultBuilder>,
    sums: Vec<Sums>,
    key: Vec<u8>,
    /// Whether accounts were merged because there were too many. This depends only on the rows, not on the order or the batches in
    /// which they were read.
    pub(crate) without_accounts: bool,
}

/// Rows with the same key, and their totals.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) key: Box<[u8]>,
    fields: [String; KEYS],
    pub(crate) sums: Sums,
}

impl Group {
    /// Returns a key field; empty if the rows lack it.
    pub(crate) fn get(&self, field: Field) -> &str {
        self.fields.get(field as usize).map_or("", String::as_str)
    }
}

impl Sink for Ledger {
    fn add(&mut self, cells: &[&[u8]; KEYS], row: &Sums) -> Result<()> {
        key(cells, self.without_accounts, &mut self.key);
        if let Some(index) = self.indices.get(self.key.as_slice()) {
            self.sums[*index].add(row);
            return Ok(());
        }
        if self.sums.len() >= MAX_GROUPS {
            if self.without_accounts {
                let line = row.line;
                return Err(Problem::new(
                    (
                        format!(
                            "there are more than {MAX_GROUPS} different services or descriptions by line {line}"
                        ),
                        "Check that the column names services, not instances. In a list, omit it: --column description=",
                    ),
                    (
                        format!(
                            "il y a plus de {MAX_GROUPS} services ou objets différents à la ligne {line}"
                        ),
                        "Vérifiez que la colonne nomme des services, et non des instances. Dans une liste, ignorez-la : --column description=",
                    ),
                ));
            }
            self.forget_accounts()?;
            return self.add(cells, row);
        }
        self.indices.insert(self.key.as_slice().into(), self.sums.len());
        self.sums.push(*row);
        Ok(())
    }
}

impl Ledger {
    fn forget_accounts(&mut self) -> Result<()> {
        let all = std::mem::take(self);
        self.without_accounts = true;
        self.merge(&all)
    }

    /// Adds the groups of another ledger.
    pub(crate) fn merge(&mut self, other: &Ledger) -> Result<()> {
        if other.without_accounts && !self.without_accounts {
            self.forget_accounts()?;
        }
        other.entries().try_for_each(|(key, sums)| self.add(&fields(key), sums))
    }

    /// Returns the key and the sums of each group.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&[u8], &Sums)> {
        self.indices.iter().map(|(key, index)| (&**key, &self.sums[*index]))
    }

    /// Returns the first date whose month cannot be determined, and its line.
    pub(crate) fn unclear_date(&self) -> Option<(String, u64)> {
        let date = |key: &[u8]| key.split(|byte| *byte == BETWEEN).nth(Field::Period as usize).map(text);
        let dates = self.indices.iter().filter_map(|(key, index)| Some((date(key)?, self.sums[*index].line)));
        let unclear = dates.filter(|(date, _)| !date.is_empty() && period::month(date).is_none());
        unclear.min_by_key(|(_, line)| *line)
    }

    /// Returns the groups, sorted by key so that the order is deterministic.
    pub(crate) fn groups(self) -> Vec<Group> {
        let mut all: Vec<(Box<[u8]>, usize)> = self.indices.into_iter().collect();
        all.sort_unstable();
        let group = |(key, index): (Box<[u8]>, usize)| {
            let mut cells = key.split(|byte| *byte == BETWEEN).map(text);
            let fields = std::array::from_fn(|_| cells.next().unwrap_or_default());
            Group { key, fields, sums: self.sums[index] }
        };
        all.into_iter().map(group).collect()
    }
}

impl Sums {
    pub(crate) fn add(&mut self, other: &Sums) {
        self.days |= other.days;
        self.billed += other.billed;
        self.effective += other.effective;
        self.rows += other.rows;
        self.line = self.line.min(other.line);
    }
}

/// Decodes text as UTF-8 or, failing that, in the Western code page that Windows spreadsheets use.
pub(crate) fn text(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) => text.trim().to_owned(),
        Err(_) => bytes.iter().map(|byte| windows_1252(*byte)).collect::<String>().trim().to_owned(),
    }
}

pub(crate) fn windows_1252(byte: u8) -> char {
    match byte {
        0x80 => '€',
        0x8c => 'Œ',
        0x92 => '’',
        0x96 => '–',
        0x9c => 'œ',
        _ => char::from(byte),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row<'a>(service: &'a str, account: &'a str) -> [&'a [u8]; KEYS] {
        let mut cells = [b"".as_slice(); KEYS];
        cells[Field::Service as usize] = service.as_bytes();
        cells[Field::Account as usize] = account.as_bytes();
        cells
    }

    fn sums(billed: u64, line: u64) -> Sums {
        Sums { billed: Amount::from_integer(billed), effective: Amount::default(), rows: 1, line, days: 0 }
    }

    #[test]
    fn excess_accounts_are_merged_in_any_order() {
        let part = |accounts: std::ops::Range<usize>| {
            let mut ledger = Ledger::default();
            for number in accounts {
                ledger.add(&row("vm", &number.to_string()), &sums(1, 1)).unwrap();
            }
            ledger
        };
        let (small, large) = (part(0..5), part(0..MAX_GROUPS + 10));
        assert!(!small.without_accounts && large.without_accounts);
        for (first, second) in [(&small, &large), (&large, &small)] {
            let mut all = Ledger::default();
            all.merge(first).unwrap();
            all.merge(second).unwrap();
            let groups = all.groups();
            assert_eq!(groups.len(), 1);
            assert_eq!(groups[0].sums.billed, Amount::from_integer(MAX_GROUPS as u64 + 15));
        }
    }

    #[test]
    fn merged_ledgers_equal_a_single_pass() {
        let (mut one, mut other) = (Ledger::default(), Ledger::default());
        one.add(&row("vm", "a"), &sums(1, 7)).unwrap();
        other.add(&row("vm", "a"), &sums(2, 3)).unwrap();
        other.add(&row("caf\u{e9}", ""), &sums(4, 4)).unwrap();
        one.merge(&other).unwrap();
        let groups = one.groups();
        assert_eq!(groups[0].get(Field::Service), "café");
        assert_eq!(groups[1].sums, Sums { rows: 2, ..sums(3, 3) });
    }
}
