//! Rows of text cells, from a CSV file or a sheet: finds the header, and hands each row to the reader of its format.

use csv::ByteRecord;

use super::columns::{Columns, FIELDS, Field};
use super::dates::Dates;
use super::marks::{Purpose, RowMarks};
use super::table::Table;
use super::{
    ExclusionReason, FileOutcome, Format, LineCounts, ReadOptions, decp, explorer, fec, google, headings,
};
use crate::amount::{DecimalMark, MarkEvidence};
use crate::ledger::{Sink, text};
use crate::problem::{Problem, Result};
use crate::warnings::RowIssue;

/// The number of rows that may precede the header: titles, filters and "sep=;".
const ABOVE: usize = 50;
const ABOVE_V1: usize = 20;

/// Returns the index of the header row and its columns.
pub(super) fn find_header(rows: &[ByteRecord], reading: &ReadOptions) -> Option<(usize, Columns)> {
    let above = if reading.is_v1() { ABOVE_V1 } else { ABOVE };
    let mut found = rows
        .iter()
        .take(above)
        .enumerate()
        .filter_map(|(at, row)| Some((at, Columns::find(row.iter(), reading)?)));
    let mut best = found.next()?;
    if reading.is_v1() {
        return Some(best);
    }
    // A title can resemble a header. It gives way to a later header unless amounts come between them.
    for later in found.filter(|(_, columns)| columns.has(Field::Billed)) {
        if has_amounts(&best.1, &rows[best.0 + 1..later.0]) {
            break;
        }
        best = later;
    }
    if best.1.format == Format::SupplierList {
        headings::apply_titles(&mut best.1, rows[..best.0].iter().flatten().map(text));
    }
    Some(best)
}

pub(super) fn has_amounts(columns: &Columns, rows: &[ByteRecord]) -> bool {
    let has_digit = |row: &ByteRecord| cell(row, columns.of(Field::Billed)).iter().any(u8::is_ascii_digit);
    rows.iter().any(has_digit)
}

/// Decides the decimal mark from a sample of amounts.
pub(super) fn decimal_mark(
    amounts: impl Iterator<Item = String>,
    columns: &Columns,
    name: &str,
    reading: &ReadOptions,
) -> Result<DecimalMark> {
    let mut evidence = MarkEvidence::default();
    amounts.for_each(|amount| evidence.add(&amount));
    let convention = match columns.format {
        Format::SupplierList => None,
        _ if columns.is_localised => None,
        Format::Fec => Some(DecimalMark::Comma),
        _ => Some(DecimalMark::Point),
    };
    reading.mark.or(evidence.mark()).or(convention).ok_or_else(|| {
        Problem::new(
            (
                format!("the amounts in {name} can be read in two ways, such as 1.234 and 1,234"),
                "Specify the decimal mark: --decimal-mark comma, or point",
            ),
            (
                format!("les montants de {name} peuvent se lire de deux façons, comme 1.234 et 1,234"),
                "Indiquez le séparateur décimal : --decimal-mark comma (virgule) ou point",
            ),
        )
    })
}

/// Returns the error for a file without a known header.
pub(super) fn no_header(name: &str, is_empty: bool) -> Problem {
    let (english, french) = match is_empty {
        true => ("is empty", "est vide"),
        false => ("has no recognised headings", "n'a pas d'en-têtes reconnus"),
    };
    Problem::new(
        (
            format!("{name} {english}"),
            "Use a bill in FOCUS (column BilledCost) or from AWS, Azure or Google, an FEC or DECP file, or a list with \
             headings such as Supplier;Amount;Currency. For other headings: --column supplier=HEADING --column amount=HEADING",
        ),
        (
            format!("{name} {french}"),
            "Utilisez une facture FOCUS (colonne BilledCost), AWS, Azure ou Google, un fichier FEC ou DECP, ou une liste avec des \
             en-têtes comme Fournisseur;Montant;Devise. Pour d'autres en-têtes : --column supplier=EN-TÊTE --column amount=EN-TÊTE",
        ),
    )
    .unrecognised()
}

/// The state that a format keeps between rows.
enum FormatState {
    None,
    Fec(fec::Entries),
    Decp(decp::Contracts),
    /// The columns of Google's credits.
    Google(Vec<usize>),
    /// The purposes of a supplier list's columns.
    List(Vec<(Purpose, usize)>),
}

impl FormatState {
    fn new(columns: &Columns, reading: &ReadOptions) -> FormatState {
        match columns.format {
            Format::Fec => FormatState::Fec(fec::Entries::new(columns)),
            Format::Decp => FormatState::Decp(decp::Contracts::new(columns)),
            Format::GoogleBilling if reading.since_v3() => {
                FormatState::Google(google::credit_columns(columns))
            }
            Format::SupplierList if reading.since_v3() => FormatState::List(Purpose::of_columns(columns)),
            _ => FormatState::None,
        }
    }

    /// Adds the rows that were held back.
    fn finish(&mut self, table: &mut Table<'_>) -> Result<()> {
        match self {
            FormatState::Fec(entries) => entries.finish(table),
            FormatState::Decp(contracts) => contracts.finish(table),
            _ => Ok(()),
        }
    }
}

/// The reader of one table.
pub(super) struct Records<'a> {
    table: Table<'a>,
    state: FormatState,
    /// The fields to read, with their columns.
    fields: Vec<(usize, usize)>,
}

impl<'a> Records<'a> {
    /// Starts a table. `sample` holds its first rows below the header.
    pub(super) fn new(
        name: &'a str,
        reading: &'a ReadOptions,
        mark: DecimalMark,
        columns: Columns,
        sample: &[ByteRecord],
        sink: &'a mut dyn Sink,
    ) -> Records<'a> {
        let state = FormatState::new(&columns, reading);
        let dates = Dates::new(&columns, sample, reading);
        let customer = columns.position(&["billingaccountname", "billpayeraccountname"]);
        let mut table = Table::new(name, reading, mark, columns, sink);
        table.dates = dates;
        let mut customers = sample.iter().map(|row| cell(row, customer)).filter(|name| !name.is_empty());
        table.counted.organisation =
            customers.next().filter(|first| customers.all(|other| other == *first)).map(text);
        Records { fields: table.columns.fields(reading), table, state }
    }

    pub(super) fn columns(&self) -> &Columns {
        &self.table.columns
    }

    pub(super) fn lines(&mut self) -> &mut LineCounts {
        &mut self.table.counted.lines
    }

    pub(super) fn push(&mut self, record: &ByteRecord, line: u64) -> Result<()> {
        if self.take_header(record, line)? { Ok(()) } else { self.push_data(record, line) }
    }

    /// Switches to the columns of a row that is another header, as in concatenated files. Returns whether it is one.
    pub(super) fn take_header(&mut self, record: &ByteRecord, line: u64) -> Result<bool> {
        let table = &mut self.table;
        let (reading, amount) = (table.read_options, table.columns.of(Field::Billed));
        // After the same header, the unit in the table's title still applies.
        if reading.since_v3()
            && record.iter().map(<[u8]>::trim_ascii).eq(table.columns.headings.iter().map(String::as_bytes))
        {
            table.exclude(ExclusionReason::Headings, line);
            return Ok(true);
        }
        if amount.is_none() || cell(record, amount).iter().any(u8::is_ascii_digit) || is_empty(record) {
            return Ok(false);
        }
        let is_header = |columns: &Columns| {
            columns.format == table.columns.format && (columns.has(Field::Billed) || reading.is_v1())
        };
        let Some(columns) = Columns::find(record.iter(), reading).filter(is_header) else { return Ok(false) };
        if !reading.is_v1() {
            columns.check(table.name, reading)?;
        }
        if reading.since_v3() {
            // The state refers to the positions of the previous columns.
            std::mem::replace(&mut self.state, FormatState::new(&columns, reading)).finish(table)?;
        }
        self.fields = columns.fields(reading);
        table.columns = columns;
        table.exclude(ExclusionReason::Headings, line);
        Ok(true)
    }

    /// Adds a row that is not a header.
    pub(super) fn push_data(&mut self, record: &ByteRecord, line: u64) -> Result<()> {
        let table = &mut self.table;
        if is_empty(record) {
            table.counted.lines.empty += 1;
            return Ok(());
        }
        let mut cells = [b"".as_slice(); FIELDS];
        for &(field, column) in &self.fields {
            if let Some(cell) = record.get(column) {
                cells[field] = present(cell);
            }
        }
        if cells[Field::ServiceProvider as usize].is_empty() {
            cells[Field::ServiceProvider as usize] = cells[Field::Identifier as usize];
        }
        match (&mut self.state, table.columns.format) {
            (FormatState::Fec(entries), _) => {
                entries.push(record, line, table);
                Ok(())
            }
            (FormatState::Decp(contracts), _) => {
                contracts.push(record, &cells, line);
                Ok(())
            }
            (_, Format::AwsCostExplorer) => explorer::push(record, line, table),
            (FormatState::Google(credits), _) => google::push(record, &cells, credits, line, table),
            (state, Format::SupplierList) if !table.read_options.is_v1() => {
                table.marks = RowMarks::of(record, &table.columns, cells[Field::ServiceProvider as usize]);
                if let FormatState::List(purposes) = state {
                    table.marks.add_from(record, purposes);
                }
                table.add(&cells, line)
            }
            _ => table.add(&cells, line),
        }
    }

    pub(super) fn exclude(&mut self, why: ExclusionReason, line: u64) {
        self.table.exclude(why, line);
    }

    pub(super) fn flag(&mut self, issue: RowIssue, line: u64) {
        self.table.flag(issue, line);
    }

    pub(super) fn finish(mut self) -> Result<FileOutcome> {
        self.state.finish(&mut self.table)?;
        self.table.finish()
    }
}

fn is_empty(record: &ByteRecord) -> bool {
    record.iter().all(|cell| present(cell).is_empty())
}

/// Returns a cell's text, or nothing for a missing column.
pub(super) fn cell(record: &ByteRecord, column: Option<usize>) -> &[u8] {
    match column {
        Some(column) => record.get(column).map_or(b"", present),
        None => b"",
    }
}

/// Trims a cell, and empties the null markers of databases.
fn present(cell: &[u8]) -> &[u8] {
    let cell = cell.trim_ascii();
    match cell {
        b"NULL" | b"null" | b"\\N" | b"Null" => b"",
        _ => cell,
    }
}
