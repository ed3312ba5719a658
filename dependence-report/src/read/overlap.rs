//! Files that cover the same charges, such as two month-to-date exports.
//!
//! An export is one file, or the numbered parts of one. It is superseded if another export has all its accounts, services and
//! days, and either more days with no smaller amounts, or the same amounts. Any other overlap only causes a warning.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::xxh3_64;

use super::Format;
use super::columns::{Field, KEYS, letters};
use super::sources::{SourceFile, file_name};
use crate::amount::Amount;
use crate::ledger::{Ledger, Sums, fields, text};
use crate::period;

/// A payment, whatever other columns its file has.
#[derive(Debug, Clone, Copy)]
pub(super) struct Fingerprint {
    /// A hash of the supplier and the amount.
    undated: u64,
    /// A hash of these and the date, if the row has one.
    dated: Option<u64>,
}

impl Fingerprint {
    pub(super) fn of(keys: &[&[u8]; KEYS], day: u32, amount: Amount) -> Fingerprint {
        let supplier = letters(&text(keys[Field::ServiceProvider as usize]));
        let is_awarded = keys[Field::Origin as usize] == Format::Decp.code();
        let payment = format!("{supplier} {amount} {is_awarded}");
        let month = period::month(&text(keys[Field::Period as usize]));
        let dated = month.map(|month| xxh3_64(format!("{payment} {month} {day}").as_bytes()));
        Fingerprint { undated: xxh3_64(payment.as_bytes()), dated }
    }
}

/// The way in which a file covers a payment or a month of usage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum View {
    /// The payment, as precisely as the file states it.
    Payment,
    /// A dated payment without its date, which only an undated row can repeat.
    WithoutDate,
    /// Usage, broken down by these fields, one bit each.
    Breakdown(u32),
}

impl View {
    fn overlaps(self, other: View) -> bool {
        self != other || self == View::Payment
    }
}

/// A summary of a file's charges, by a hash of their provider, service, account and month.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    charges: HashMap<u64, Sums>,
    /// Coarser hashes, which reveal the same charges in a file with other columns.
    views: HashMap<u64, View>,
    /// The rows are payments or contracts, which overlap only if their amounts are equal too.
    is_list: bool,
    names_accounts: bool,
}

impl Coverage {
    pub(super) fn of(ledger: &Ledger, payments: &[Fingerprint]) -> Coverage {
        let mut coverage = Coverage::default();
        for payment in payments {
            coverage.views.entry(payment.undated).or_insert(View::WithoutDate);
            coverage.views.insert(payment.dated.unwrap_or(payment.undated), View::Payment);
        }
        let mut filled = 0;
        for (key, _) in ledger.entries() {
            fields(key)
                .iter()
                .enumerate()
                .for_each(|(field, cell)| filled |= u32::from(!cell.is_empty()) << field);
        }
        let breakdown = |fields_used: &[Field]| {
            View::Breakdown(fields_used.iter().map(|field| filled & (1 << *field as u32)).sum())
        };
        for (key, sums) in ledger.entries() {
            let mut cells = fields(key);
            coverage.is_list |=
                Format::of_code(&text(cells[Field::Origin as usize])).is_none_or(|own| !own.is_bill());
            coverage.names_accounts |=
                !cells[Field::Account as usize].is_empty() || !cells[Field::AccountName as usize].is_empty();
            let month = period::month(&text(cells[Field::Period as usize])).unwrap_or_default();
            if !coverage.is_list {
                cells[Field::Period as usize] = month.as_bytes();
                let hash = |fields_used: &[Field]| {
                    xxh3_64(
                        &fields_used.iter().map(|field| cells[*field as usize]).collect::<Vec<_>>().join(&0),
                    )
                };
                let usage = [Field::Origin, Field::ServiceProvider, Field::Provider, Field::Period];
                let dimensions = [Field::Service, Field::Account, Field::AccountName];
                coverage.views.insert(hash(&usage), breakdown(&dimensions));
                let others = [Field::Host, Field::Publisher, Field::Issuer, Field::Category, Field::Charge];
                coverage.views.insert(hash(&[usage.as_slice(), &dimensions].concat()), breakdown(&others));
            }
            coverage.charges.entry(xxh3_64(&cells.join(&0))).or_default().add(sums);
        }
        coverage
    }

    fn merge(&mut self, other: &Coverage) {
        other.charges.iter().for_each(|(key, sums)| self.charges.entry(*key).or_default().add(sums));
        self.views.extend(&other.views);
        self.is_list |= other.is_list;
        self.names_accounts |= other.names_accounts;
    }

    fn is_superseded_by(&self, other: &Coverage) -> bool {
        self.names_accounts && self.is_contained_in(other)
    }

    fn is_contained_in(&self, other: &Coverage) -> bool {
        let all = |test: fn(&Sums, &Sums) -> bool| {
            self.charges
                .iter()
                .all(|(key, own)| other.charges.get(key).is_some_and(|other_sums| test(own, other_sums)))
        };
        let last_days = |coverage: &Coverage| {
            let own = self.charges.keys().filter_map(|key| coverage.charges.get(key));
            own.map(|sums| u64::from(sums.days)).sum::<u64>()
        };
        !self.is_list
            && all(|own, other_sums| {
                own.days != 0 && own.days & !other_sums.days == 0 && own.rows <= other_sums.rows
            })
            && all(|own, other_sums| own.billed.abs() <= other_sums.billed.abs())
            && (last_days(self) < last_days(other) || all(|own, other_sums| own.billed == other_sums.billed))
    }
}

/// The result of comparing all files. Files are identified by their index.
#[derive(Default)]
pub(super) struct Overlaps {
    pub(super) superseded: BTreeSet<usize>,
    /// Pairs of files that were both counted.
    pub(super) suspected: Vec<(usize, usize)>,
}

pub(super) fn find(files: &[(&SourceFile, &Coverage)]) -> Overlaps {
    let mut exports: BTreeMap<PathBuf, (Vec<usize>, Coverage)> = BTreeMap::new();
    for (index, (source, coverage)) in files.iter().enumerate() {
        let export = exports.entry(export_of(&source.path)).or_default();
        export.0.push(index);
        export.1.merge(coverage);
    }
    let exports: Vec<(Vec<usize>, Coverage)> = exports.into_values().collect();
    let mut holders: HashMap<u64, Vec<(usize, &Sums)>> = HashMap::new();
    let mut pairs = BTreeSet::new();
    for (index, (_, coverage)) in exports.iter().enumerate() {
        for (key, own) in &coverage.charges {
            let earlier = holders.entry(*key).or_default();
            let overlaps = |other_sums: &Sums| match coverage.is_list {
                true => own.billed == other_sums.billed,
                false => own.days == 0 || other_sums.days == 0 || own.days & other_sums.days != 0,
            };
            pairs.extend(
                earlier
                    .iter()
                    .filter(|(_, other_sums)| overlaps(other_sums))
                    .map(|(other, _)| (*other, index)),
            );
            earlier.push((index, own));
        }
    }
    let mut viewers: HashMap<u64, Vec<(usize, View)>> = HashMap::new();
    for (index, (_, coverage)) in exports.iter().enumerate() {
        for (key, own) in &coverage.views {
            let earlier = viewers.entry(*key).or_default();
            pairs.extend(
                earlier
                    .iter()
                    .filter(|(_, other_sums)| own.overlaps(*other_sums))
                    .map(|(other, _)| (*other, index)),
            );
            earlier.push((index, *own));
        }
    }
    let mut dropped = BTreeSet::new();
    for &(one, other) in &pairs {
        for (old, new) in [(one, other), (other, one)] {
            if !dropped.contains(&old)
                && !dropped.contains(&new)
                && exports[old].1.is_superseded_by(&exports[new].1)
            {
                dropped.insert(old);
            }
        }
    }
    // One warning for each file is enough.
    let mut warned = BTreeSet::new();
    pairs.retain(|(one, other)| !dropped.contains(one) && !dropped.contains(other) && warned.insert(*other));
    let mut suspected: Vec<_> =
        pairs.iter().map(|(one, other)| (exports[*one].0[0], exports[*other].0[0])).collect();
    // Successive downloads can be numbered like parts. A real part is hardly ever contained in the next one.
    for (_, (parts, _)) in exports.iter().enumerate().filter(|(export, _)| !dropped.contains(export)) {
        let mut parts = parts.clone();
        parts.sort_by_key(|part| &files[*part].0.path);
        let mut successive = parts.windows(2).map(|pair| (pair[0], pair[1]));
        suspected.extend(successive.find(|(one, next)| {
            !files[*one].1.charges.is_empty() && files[*one].1.is_contained_in(files[*next].1)
        }));
    }
    Overlaps {
        superseded: dropped.iter().flat_map(|export| exports[*export].0.iter().copied()).collect(),
        suspected,
    }
}

/// Returns a path that the parts of one export have in common: `part_0_0001.csv`, `bill-00002.csv.gz`.
fn export_of(path: &Path) -> PathBuf {
    let name = file_name(path);
    let (stem, extension) = name.split_once('.').unwrap_or((&name, ""));
    let prefix = stem.trim_end_matches(|letter: char| letter.is_ascii_digit());
    let number = &stem[prefix.len()..];
    let before_numbers =
        stem.trim_end_matches(|letter: char| letter.is_ascii_digit() || "-_ ".contains(letter));
    if stem.starts_with("part-") {
        path.with_file_name(format!("part*.{extension}"))
    } else if before_numbers.to_lowercase().ends_with("part") {
        path.with_file_name(format!("{before_numbers}*.{extension}"))
    } else if number.len() >= 4 && number.starts_with("00") {
        path.with_file_name(format!("{prefix}*.{extension}"))
    } else {
        path.to_owned()
    }
}
