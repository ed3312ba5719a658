//! Numeric dates such as 05/01/2026, whose order of day and month is decided once for each table.

use std::collections::HashMap;

use csv::ByteRecord;
use xxhash_rust::xxh3::Xxh3DefaultBuilder;

use super::columns::{Columns, Field};
use super::{Format, ReadOptions, headings};
use crate::ledger::text;
use crate::period::{DateOrder, NumericDate};

/// A cache of parsed dates, so that rows cost no allocation.
#[derive(Default)]
pub(super) struct Dates {
    pub(super) order: Option<DateOrder>,
    cache: HashMap<Box<[u8]>, NumericDate, Xxh3DefaultBuilder>,
}

impl Dates {
    /// Takes the order from the table's own dates, else from the option, else from the format's convention.
    pub(super) fn new(columns: &Columns, rows: &[ByteRecord], reading: &ReadOptions) -> Dates {
        let cells = |field: Field| rows.iter().filter_map(move |row| row.get(columns.of(field)?).map(text));
        if reading.is_v1() {
            return Dates { order: DateOrder::infer(cells(Field::Period)), ..Dates::default() };
        }
        let convention = || match columns.format {
            Format::AzureCostDetails if !columns.is_localised => Some(DateOrder::Month),
            Format::Fec | Format::Decp => Some(DateOrder::Day),
            Format::SupplierList if headings::are_french(columns) => Some(DateOrder::Day),
            Format::SupplierList if !headings::has_periods(columns) => None,
            _ => DateOrder::of_period_starts(cells(Field::Period)),
        };
        let evident = DateOrder::infer(cells(Field::Period).chain(cells(Field::Day)));
        Dates { order: evident.or(reading.date_order).or_else(convention), ..Dates::default() }
    }

    pub(super) fn parse(&mut self, cell: &[u8]) -> &NumericDate {
        if cell.is_empty() || is_iso(cell) {
            return &NumericDate::Other;
        }
        let date = cell.split(|byte| *byte == b' ').next().unwrap_or(cell);
        if !self.cache.contains_key(date) {
            self.cache.insert(date.into(), NumericDate::parse(&text(date), self.order));
        }
        &self.cache[date]
    }

    /// Returns one bit for the day of the month, or none if the cell has no day.
    pub(super) fn day_bit(&mut self, cell: &[u8]) -> u32 {
        let day = match cell {
            [_, _, _, _, b'-', _, _, _, tens @ b'0'..=b'3', ones @ b'0'..=b'9', ..] => {
                u32::from((tens - b'0') * 10 + (ones - b'0'))
            }
            _ => match self.parse(cell) {
                NumericDate::Valid { day, .. } => *day,
                _ => return 0,
            },
        };
        1_u32.checked_shl(day).unwrap_or(0)
    }

    /// Returns the order, if a date depended on it.
    pub(super) fn applied(&self) -> Option<DateOrder> {
        self.order.filter(|_| self.cache.values().any(|date| *date != NumericDate::Other))
    }
}

fn is_iso(cell: &[u8]) -> bool {
    matches!(cell, [_, b'0'..=b'9', b'0'..=b'9', _, b'-', ..])
}
