//! Checks that the cells of each row of delimited text are below their headings.
//!
//! An unescaped separator, quote or line break shifts cells, and another number can then pass for the amount. Harmless
//! irregularities are common too: some programs end each row with a separator, and others omit empty cells at its end.

use csv::ByteRecord;

use super::columns::{Columns, Field};
use super::records::cell;
use super::splitter::{self, RawRow};
use super::{Format, headings, localised, subtotals};
use crate::amount::{Amount, DecimalMark};
use crate::ledger::text;
use crate::problem::{Problem, Result};

/// The expected shape of a table's rows.
pub(super) struct Alignment<'a> {
    name: &'a str,
    separator: u8,
    /// The number of cells that all complete rows of the sample have after the last heading.
    padding: usize,
    /// Whether at least a third of the sampled rows have a cell for every heading.
    is_regular: bool,
    /// The previous row, if it was short and may be the first half of a row.
    fragment: Option<Fragment>,
}

#[derive(Clone, Copy)]
struct Fragment {
    line: u64,
    cells: usize,
    has_amount: bool,
}

impl<'a> Alignment<'a> {
    pub(super) fn new(
        name: &'a str,
        separator: u8,
        columns: &Columns,
        sample: &[ByteRecord],
    ) -> Alignment<'a> {
        let rows = sample.iter().filter(|row| has_amount(row, columns) && !is_total(row));
        let surplus: Vec<Option<usize>> = rows.map(|row| row.len().checked_sub(width(columns))).collect();
        let complete = surplus.iter().flatten().copied();
        let is_regular = 3 * complete.clone().count() >= surplus.len();
        Alignment { name, separator, padding: complete.min().unwrap_or(0), is_regular, fragment: None }
    }

    /// Refuses a row whose cells have shifted. Returns whether the row is irregular enough for a warning.
    pub(super) fn check(&mut self, record: &ByteRecord, raw: &RawRow<'_>, columns: &Columns) -> Result<bool> {
        let (cells, width) = (record.len(), width(columns));
        let is_complete = (width..=width + self.padding).contains(&cells);
        if (raw.has_open_quote && !is_complete)
            || (raw.breaks > 0 && self.swallows_rows(raw, cells.min(width), columns))
        {
            return Err(self.stray_quote(raw.line));
        }
        // The quotes are valid here, so a cell that has the separators and a number of a whole row may be meant as it is.
        let holds_row = |cell: &[u8]| {
            let pieces = self.split_literally(cell);
            let mut values =
                pieces.iter().flat_map(|piece| piece.split(|byte| matches!(byte, b'\n' | b'\r')));
            pieces.len() >= width && values.any(|value| number(value).is_some())
        };
        let may_swallow_rows = raw.breaks > 0
            && (record.iter().any(holds_row)
                || (columns.has(Field::Billed) && self.swallows_rows(raw, 1, columns)));
        Ok(self.check_width(record, raw, columns)? || may_swallow_rows)
    }

    fn check_width(&mut self, record: &ByteRecord, raw: &RawRow<'_>, columns: &Columns) -> Result<bool> {
        let (cells, width) = (record.len(), width(columns));
        if cells == width || width == 1 {
            self.fragment = None;
            return Ok(self.splits_thousands(record, columns));
        }
        // DOS programs end a file with the byte 0x1a.
        if matches!(record.as_slice().trim_ascii(), b"" | b"\x1a") {
            return Ok(false);
        }
        // People put titles and notes into lists. In an export, a lone cell has broken off another row.
        if cells == 1 && !raw.text.contains(&self.separator) {
            return Ok(columns.format != Format::SupplierList && !is_total(record));
        }
        // A ledger line is either a debit or a credit.
        let is_nonzero =
            |field: Field| number(cell(record, columns.of(field))).is_some_and(|own| !own.is_zero());
        if columns.format == Format::Fec && is_nonzero(Field::Billed) && is_nonzero(Field::Credit) {
            return Err(self.wrong_width(raw.line, cells, width));
        }
        let fragment = self.fragment.take();
        match cells > width {
            true => self.check_long(record, raw.line, columns),
            false => self.check_short(record, raw, columns, fragment),
        }
    }

    /// Returns whether a list's amount seems to continue in the next cell, as an unquoted 9,000.00 does.
    fn splits_thousands(&self, record: &ByteRecord, columns: &Columns) -> bool {
        let Some(at) = columns
            .of(Field::Billed)
            .filter(|_| self.separator == b',' && columns.format == Format::SupplierList)
        else {
            return false;
        };
        let (amount, next) = (cell(record, Some(at)), cell(record, Some(at + 1)));
        matches!(next, [b'0'..=b'9', _, _, b'.', _, _] | b"000")
            && !amount.contains(&b'.')
            && columns.headings.get(at + 1).is_some_and(|own| !headings::is_numeric(own))
    }

    /// Checks a row with surplus cells. They can be empty although cells have shifted, because the last columns often are.
    fn check_long(&self, record: &ByteRecord, line: u64, columns: &Columns) -> Result<bool> {
        let (surplus, is_list) = (record.len() - width(columns), columns.format == Format::SupplierList);
        let is_blank_from = |first: usize| (first..record.len()).all(|at| cell(record, Some(at)).is_empty());
        // After a shift, the true amount is in one of these columns.
        let mut rivals = columns
            .of(Field::Billed)
            .into_iter()
            .flat_map(|amount| amount + 1..=amount + surplus)
            .filter(|at| number(cell(record, Some(*at))).is_some());
        if surplus <= self.padding && is_blank_from(columns.headings.len()) {
            let is_unexpected =
                |at: usize| columns.headings.get(at).is_some_and(|own| !headings::is_numeric(own));
            return Ok(is_list && record.len() > columns.headings.len() && rivals.any(is_unexpected));
        }
        let last_read = columns.positions.iter().flatten().max().copied().unwrap_or_default();
        if is_list && is_blank_from(last_read + 1) && rivals.next().is_none() {
            return Ok(false);
        }
        Err(self.wrong_width(line, record.len(), width(columns)))
    }

    fn check_short(
        &mut self,
        record: &ByteRecord,
        raw: &RawRow<'_>,
        columns: &Columns,
        fragment: Option<Fragment>,
    ) -> Result<bool> {
        let (cells, width, amount) = (record.len(), width(columns), columns.of(Field::Billed));
        let (is_list, is_counted) = (columns.format == Format::SupplierList, has_amount(record, columns));
        // Two stray quotes on one line join the cells between them.
        let literal = self.split_literally(raw.text);
        if literal.len() >= width
            && amount.is_some()
            && has_amount(&literal, columns)
            && (!is_list || cell(&literal, amount) != cell(record, amount))
        {
            return Err(self.stray_quote(raw.line));
        }
        // Google's footers start with empty cells, and lack the last ones.
        let is_footer = columns.format == Format::GoogleBilling
            && fragment.is_none()
            && record[0].is_empty()
            && record
                .iter()
                .map(text)
                .any(|cell| localised::is_tax(&cell) || localised::mentions_total(&cell));
        if is_footer || is_total(record) {
            return Ok(false);
        }
        // A line break divides one cell between two short rows.
        if let Some(first) = fragment.filter(|first| first.cells + cells - 1 == width + self.padding)
            && !(is_list && first.has_amount && is_counted)
        {
            return Err(self.wrong_width(first.line, first.cells, width));
        }
        let ends_before_amount = amount.is_some_and(|amount| cells <= amount);
        if ends_before_amount && !is_list {
            return Err(self.wrong_width(raw.line, cells, width));
        }
        self.fragment = Some(Fragment { line: raw.line, cells, has_amount: is_counted });
        Ok(self.is_regular
            && amount.is_some()
            && (!is_list || record.iter().any(|cell| number(cell).is_some())))
    }

    /// Returns whether several lines of a row have an amount and `least` cells, as they do between two stray quotes.
    fn swallows_rows(&self, raw: &RawRow<'_>, least: usize, columns: &Columns) -> bool {
        let is_row = |cells: &ByteRecord| cells.len() >= least && has_amount(cells, columns);
        let lines = raw.text.split(|byte| matches!(byte, b'\n' | b'\r')).filter(|line| !line.is_empty());
        let mut rows = lines.filter(|line| {
            is_row(&self.split_literally(line))
                || splitter::rows(line, self.name, self.separator).is_ok_and(|rows| rows.iter().any(is_row))
        });
        rows.nth(1).is_some()
    }

    fn split_literally(&self, line: &[u8]) -> ByteRecord {
        line.split(|byte| *byte == self.separator).collect()
    }

    fn stray_quote(&self, line: u64) -> Problem {
        let name = self.name;
        Problem::new(
            (
                format!("{name} has a quote on line {line} that is not closed in its cell"),
                "Remove the quote, or double it and put quotes around the cell. If the cell really spans several lines, join them",
            ),
            (
                format!(
                    "la ligne {line} de {name} contient un guillemet qui n'est pas refermé dans sa cellule"
                ),
                "Retirez ce guillemet, ou doublez-le et mettez la cellule entre guillemets. Si elle tient vraiment sur plusieurs lignes, réunissez-les",
            ),
        )
    }

    fn wrong_width(&self, line: u64, cells: usize, width: usize) -> Problem {
        let (english, french) = if cells > width { ("more", "plus") } else { ("fewer", "moins") };
        let name = self.name;
        Problem::new(
            (
                format!(
                    "{name} has {english} cells on line {line} than its {width} headings, namely {cells}"
                ),
                "Put quotes around cells that contain the separator or a line break, and check that the line and the headings are complete",
            ),
            (
                format!(
                    "la ligne {line} de {name} a {french} de cellules que ses {width} en-têtes, à savoir {cells}"
                ),
                "Mettez entre guillemets les cellules qui contiennent le séparateur ou un saut de ligne, et vérifiez que la ligne et les en-têtes sont complets",
            ),
        )
    }
}

/// Returns the number of columns up to the last one that has a heading.
fn width(columns: &Columns) -> usize {
    columns.headings.iter().rposition(|heading| !heading.is_empty()).map_or(1, |last| last + 1)
}

/// Returns whether a row has a number in a column of amounts. In a list of names, every row counts.
fn has_amount(row: &ByteRecord, columns: &Columns) -> bool {
    !columns.has(Field::Billed)
        || columns.amounts().into_iter().any(|at| number(cell(row, Some(at))).is_some())
}

fn is_total(row: &ByteRecord) -> bool {
    let first = row.iter().find(|cell| !cell.is_empty());
    first.is_some_and(|cell| subtotals::may_be_label(cell) && subtotals::mentions_total(&text(cell)))
}

/// Parses a cell that is a number with either decimal mark, and has no more letters than a currency code.
fn number(cell: &[u8]) -> Option<Amount> {
    if cell.contains(&b'"') || cell.iter().filter(|byte| byte.is_ascii_alphabetic()).count() > 3 {
        return None;
    }
    let written = |mark: DecimalMark| Amount::written(&text(cell), mark);
    Amount::parse_plain(cell).or_else(|| written(DecimalMark::Comma)).or_else(|| written(DecimalMark::Point))
}
