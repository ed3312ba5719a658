//! CSV and its relatives. The first rows decide the separator, the header and the decimal mark.

use std::io::Read;

use csv::ByteRecord;

use super::alignment::Alignment;
use super::columns::Columns;
use super::records::{self, Records};
use super::splitter::{self, Splitter};
use super::{FileOutcome, ReadOptions, encoding, legacy};
use crate::ledger::{Sink, text};
use crate::problem::{Problem, Result};
use crate::warnings::RowIssue;

/// The number of bytes that are sampled.
const HEAD: u64 = 1 << 18;
pub(crate) const SEPARATORS: &[u8] = b",;\t|";

/// The dialect and header of a file.
struct Dialect {
    separator: u8,
    /// The number of rows up to and including the header.
    skipped: usize,
    columns: Columns,
    /// The first rows below the header.
    sample: Vec<ByteRecord>,
}

/// Adds the rows of a file to the ledger. With `needs_header`, a bare list of names is not recognised.
pub(super) fn read(
    source: impl Read,
    name: &str,
    needs_header: bool,
    reading: &ReadOptions,
    sink: &mut dyn Sink,
) -> Result<FileOutcome> {
    let mut source = encoding::utf8_reader(source);
    let mut head = Vec::new();
    source.by_ref().take(HEAD).read_to_end(&mut head).map_err(|error| Problem::damaged(name, &error))?;
    let complete = (head.len() as u64) < HEAD;
    let head = encoding::unmarked(&head);
    let dialect = match Dialect::find(head, complete, reading) {
        Some(dialect) => dialect,
        None if needs_header => return Err(records::no_header(name, false)),
        None => Dialect::of_names(head, name, reading)?,
    };
    let format = dialect.columns.format;
    dialect.read(head, source, name, reading, sink).map_err(|problem| problem.of_format(format))
}

impl Dialect {
    fn find(head: &[u8], complete: bool, reading: &ReadOptions) -> Option<Dialect> {
        let candidates = SEPARATORS.iter().filter_map(|&separator| {
            let mut rows = match reading.since_v3() {
                true => splitter::rows(head, "", separator).ok()?,
                false => legacy::rows(head, separator),
            };
            if !complete {
                // The last row may be cut off.
                rows.pop();
            }
            let (at, columns) = records::find_header(&rows, reading)?;
            Some(Dialect { separator, skipped: at + 1, columns, sample: rows.split_off(at + 1) })
        });
        candidates.max_by_key(|own| {
            (!reading.is_v1() && records::has_amounts(&own.columns, &own.sample), own.columns.known())
        })
    }

    /// Accepts a file without a header if it has one name on each line.
    fn of_names(head: &[u8], name: &str, reading: &ReadOptions) -> Result<Dialect> {
        let lines = || head.split(|byte| *byte == b'\n').map(text).filter(|line| !line.is_empty());
        let has_number = |line: &str| {
            line.contains(',')
                && line.split(',').any(|cell| cell.trim_matches([' ', '"']).parse::<f64>().is_ok())
        };
        let is_name = |line: String| {
            line.len() < 200
                && !line.contains([';', '\t', '|', '{', '<', '\0'])
                && line.matches(',').count() <= 2
                && (reading.is_v1() || !has_number(&line))
        };
        let is_empty = lines().next().is_none();
        if is_empty || !lines().all(is_name) {
            return Err(records::no_header(name, is_empty));
        }
        // No name contains this separator, whereas "Amazon.com, Inc." contains a comma.
        Ok(Dialect { separator: 0, skipped: 0, columns: Columns::names_only(), sample: Vec::new() })
    }

    fn read(
        self,
        head: &[u8],
        rest: impl Read,
        name: &str,
        reading: &ReadOptions,
        sink: &mut dyn Sink,
    ) -> Result<FileOutcome> {
        self.columns.check(name, reading)?;
        let columns = self.columns.amounts();
        let amounts =
            self.sample.iter().flat_map(|row| columns.iter().filter_map(|column| row.get(*column).map(text)));
        let mark = records::decimal_mark(amounts, &self.columns, name, reading)?;
        let alignment = Alignment::new(name, self.separator, &self.columns, &self.sample);
        let mut table = Records::new(name, reading, mark, self.columns, &self.sample, sink);
        match reading.since_v3() {
            true => push_rows(
                Splitter::new(head.chain(rest), name, self.separator),
                self.skipped,
                alignment,
                &mut table,
            )?,
            false => legacy::push_rows(head, rest, name, self.separator, self.skipped, &mut table)?,
        }
        table.finish()
    }
}

/// Adds all rows except the first `skipped`, and counts the lines that hold no row.
fn push_rows(
    mut rows: Splitter<'_, impl Read>,
    mut skipped: usize,
    mut alignment: Alignment<'_>,
    table: &mut Records<'_>,
) -> Result<()> {
    let mut record = ByteRecord::new();
    while let Some(raw) = rows.read(&mut record)? {
        table.lines().continued += raw.breaks;
        if raw.text.is_empty() {
            table.lines().empty += 1;
        } else if skipped > 0 {
            skipped -= 1;
            table.lines().header += 1;
        } else if !table.take_header(&record, raw.line)? {
            if alignment.check(&record, &raw, table.columns())? {
                table.flag(RowIssue::Misaligned, raw.line);
            }
            table.push_data(&record, raw.line)?;
        }
    }
    table.lines().total = rows.lines;
    Ok(())
}
