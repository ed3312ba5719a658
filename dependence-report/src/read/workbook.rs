//! Spreadsheets: xlsx, xls, xlsb and ods. Formulas count with the value that was saved.
//!
//! Several sheets with tables may be months to add up, or a summary that repeats the details, so the user chooses.

mod appearance;
mod archive;
mod size;

use std::io::Cursor;
use std::path::Path;

use calamine::{Cell, Data, DataRef, DataType as _, Reader as _, SheetVisible, Sheets};
use csv::ByteRecord;

use self::appearance::Appearance;
use self::size::{Allowance, CELL_BYTES};
use super::columns::{Columns, Field};
use super::records::{self, Records};
use super::{FileKind, FileOutcome, LineCounts, ReadOptions};
use crate::amount::DecimalMark;
use crate::ledger::Sink;
use crate::problem::{Problem, Result};
use crate::warnings::RowIssue;

/// The number of rows that decide the header and the order of dates.
const SAMPLE: usize = 2000;

/// The non-empty cells of a row, by column, and its row number.
struct Row {
    line: u64,
    cells: Vec<(usize, Data)>,
}

struct Sheet {
    name: String,
    /// The rows below the header.
    rows: Vec<Row>,
    columns: Columns,
    appearance: Appearance,
    /// The counts of all rows of the sheet, of its header rows and of its empty rows.
    lines: LineCounts,
}

pub(super) fn read(
    path: &Path,
    name: &str,
    reading: &ReadOptions,
    sink: &mut dyn Sink,
) -> Result<FileOutcome> {
    let mut allowance = Allowance::new(name, reading);
    allowance.clone().spend(std::fs::metadata(path).map_or(0, |file| file.len()))?;
    let bytes = std::fs::read(path).map_err(|error| Problem::file(path, &error))?;
    allowance.check_archive(&bytes)?;
    let mut workbook =
        calamine::open_workbook_auto_from_rs(Cursor::new(bytes.as_slice())).map_err(|_| unreadable(name))?;
    let all = workbook.sheets_metadata().to_vec();
    let is_chosen =
        |sheet: &str| reading.sheets.iter().any(|own| own.trim().eq_ignore_ascii_case(sheet.trim()));
    let has_choice = all.iter().any(|sheet| is_chosen(&sheet.name));
    let (mut tables, mut skipped) = (Vec::new(), Vec::new());
    for (position, sheet) in
        all.iter().enumerate().filter(|(_, sheet)| sheet.typ == calamine::SheetType::WorkSheet)
    {
        let wanted = if has_choice { is_chosen(&sheet.name) } else { sheet.visible == SheetVisible::Visible };
        if !wanted {
            skipped.push(sheet.name.clone());
            continue;
        }
        let mut rows = rows(&mut workbook, &sheet.name, name, &mut allowance)?;
        match records::find_header(&sample(&rows), reading) {
            Some((at, columns)) => {
                let mut appearance = Appearance::read(&bytes, position);
                if let Sheets::Xls(xls) = &workbook {
                    let ranges = xls.merge_cells_by_sheet_name(&sheet.name).unwrap_or_default();
                    let merged = ranges.iter().map(|range| {
                        ((u64::from(range.start.0) + 1, range.start.1 as usize), u64::from(range.end.0) + 1)
                    });
                    appearance.merged.extend(merged);
                }
                let total = rows.last().map_or(0, |row| row.line).max(rows.len() as u64);
                let empty = total - rows.len() as u64;
                tables.push(Sheet {
                    lines: LineCounts { total, header: at as u64 + 1, empty, ..LineCounts::default() },
                    name: sheet.name.clone(),
                    rows: rows.split_off(at + 1),
                    columns,
                    appearance,
                });
            }
            None if has_choice => {
                return Err(records::no_header(&format!("{name} [{}]", sheet.name), rows.is_empty()));
            }
            None if rows.is_empty() => {}
            None => skipped.push(sheet.name.clone()),
        }
    }
    if tables.is_empty() {
        return Err(records::no_header(name, skipped.is_empty()));
    }
    if tables.len() > 1 && !has_choice {
        return Err(several_tables(name, &tables));
    }
    let mut counted = FileOutcome { skipped_sheets: skipped, ..FileOutcome::new(FileKind::Suppliers) };
    for sheet in tables {
        let (label, format) = (format!("{name} [{}]", sheet.name), sheet.columns.format);
        allowance.spend(sheet.merged_bytes())?;
        sink.file(&label);
        counted.append(sheet.read(&label, reading, sink).map_err(|problem| problem.of_format(format))?);
    }
    Ok(counted)
}

fn rows(
    workbook: &mut Sheets<Cursor<&[u8]>>,
    sheet: &str,
    name: &str,
    allowance: &mut Allowance<'_>,
) -> Result<Vec<Row>> {
    let mut rows: Vec<Row> = Vec::new();
    let mut add = |row: u64, column: usize, value: Data| {
        if value == Data::Empty {
            return;
        }
        match rows.last_mut() {
            Some(last) if last.line == row + 1 => last.cells.push((column, value)),
            _ => rows.push(Row { line: row + 1, cells: vec![(column, value)] }),
        }
    };
    // A range is dense, so one stray cell far from the table would take gigabytes.
    let cells = match workbook {
        Sheets::Xlsx(xlsx) => {
            let mut cells =
                xlsx.worksheet_cells_reader(sheet).map_err(|error| Problem::damaged(name, &error))?;
            measured(|| cells.next_cell(), name, allowance)?
        }
        Sheets::Xlsb(xlsb) => {
            let mut cells =
                xlsb.worksheet_cells_reader(sheet).map_err(|error| Problem::damaged(name, &error))?;
            measured(|| cells.next_cell(), name, allowance)?
        }
        _ => {
            let range = workbook.worksheet_range(sheet).map_err(|error| Problem::damaged(name, &error))?;
            let (top, left) = range.start().unwrap_or_default();
            for (row, column, value) in range.used_cells() {
                allowance.spend(CELL_BYTES + value.get_string().map_or(0, str::len) as u64)?;
                add(u64::from(top) + row as u64, left as usize + column, value.clone());
            }
            return Ok(rows);
        }
    };
    for cell in cells {
        let (row, column) = cell.get_position();
        add(row.into(), column as usize, cell.get_value().clone().into());
    }
    Ok(rows)
}

/// Collects the cells of a sheet within the allowance. Shared strings count for each use, but are not copied yet.
fn measured<'a, E: std::fmt::Display>(
    mut next: impl FnMut() -> std::result::Result<Option<Cell<DataRef<'a>>>, E>,
    name: &str,
    allowance: &mut Allowance<'_>,
) -> Result<Vec<Cell<DataRef<'a>>>> {
    let mut cells = Vec::new();
    while let Some(cell) = next().map_err(|error| Problem::damaged(name, &error))? {
        if !cell.get_value().is_empty() {
            allowance.spend(CELL_BYTES + cell.get_value().get_string().map_or(0, str::len) as u64)?;
            cells.push(cell);
        }
    }
    Ok(cells)
}

fn sample(rows: &[Row]) -> Vec<ByteRecord> {
    rows.iter().take(SAMPLE).map(|row| row.record(None, DecimalMark::Point, &[])).collect()
}

impl Row {
    /// Returns the cells as text, up to `width`. Numbers in the columns `amounts` are written with `mark`.
    fn record(&self, width: Option<usize>, mark: DecimalMark, amounts: &[usize]) -> ByteRecord {
        /// The last column of a sheet, XFD.
        const COLUMNS: usize = 16_384;
        let mut record = ByteRecord::new();
        for (column, value) in self.cells.iter().filter(|(column, _)| *column < width.unwrap_or(COLUMNS)) {
            while record.len() < *column {
                record.push_field(b"");
            }
            let text = match value {
                Data::DateTime(date) => {
                    let (year, month, day, ..) = date.to_ymd_hms_milli();
                    format!("{year}-{month:02}-{day:02}")
                }
                Data::Float(number) => {
                    // Spreadsheets keep 15 significant digits; further ones are noise of binary arithmetic.
                    let text = format!("{number:.14e}").parse().unwrap_or(*number).to_string();
                    if mark == DecimalMark::Comma && amounts.contains(column) {
                        text.replace('.', ",")
                    } else {
                        text
                    }
                }
                other => other.to_string(),
            };
            record.push_field(text.as_bytes());
        }
        record
    }
}

impl Sheet {
    /// Returns the size of the copies that [`Sheet::fill_merged`] makes.
    fn merged_bytes(&self) -> u64 {
        let cells = self.rows.iter().flat_map(|row| row.cells.iter().map(move |cell| (row.line, cell)));
        let copies = cells.filter_map(|(line, (column, value))| {
            let rows = self
                .appearance
                .merged
                .get(&(line, *column))?
                .saturating_sub(line)
                .min(self.rows.len() as u64);
            Some(rows * (CELL_BYTES + value.get_string().map_or(0, str::len) as u64))
        });
        copies.sum()
    }

    /// Repeats the value of a merged cell in each of its rows, unless it is an amount.
    fn fill_merged(&mut self) {
        let amounts = self.columns.amounts();
        let mut open: Vec<(usize, Data, u64)> = Vec::new();
        for row in &mut self.rows {
            open.retain(|(column, _, last)| {
                row.line <= *last && row.cells.iter().all(|(own, _)| own != column)
            });
            let starting = row.cells.iter().filter(|(column, _)| !amounts.contains(column)).filter_map(
                |(column, value)| {
                    Some((*column, value.clone(), *self.appearance.merged.get(&(row.line, *column))?))
                },
            );
            let starting: Vec<_> = starting.collect();
            row.cells.extend(open.iter().map(|(column, value, _)| (*column, value.clone())));
            row.cells.sort_by_key(|(column, _)| *column);
            open.extend(starting);
        }
    }

    fn read(mut self, label: &str, reading: &ReadOptions, sink: &mut dyn Sink) -> Result<FileOutcome> {
        self.columns.check(label, reading)?;
        self.fill_merged();
        let billed = self.columns.of(Field::Billed);
        let (amounts, width) = (self.columns.amounts(), self.columns.headings.len());
        // Only amounts that are stored as text have a decimal mark.
        let typed = self.rows.iter().flat_map(|row| &row.cells).filter_map(|(column, value)| match value {
            Data::String(text) if amounts.contains(column) => Some(text.clone()),
            _ => None,
        });
        let mark = records::decimal_mark(typed, &self.columns, label, reading)?;
        let mut table = Records::new(label, reading, mark, self.columns, &sample(&self.rows), sink);
        *table.lines() = self.lines;
        for row in &self.rows {
            let mut record = row.record(Some(width), mark, &amounts);
            let shown = billed
                .and_then(|column| Some((column, self.appearance.currencies.get(&(row.line, column))?)));
            if let Some((column, currency)) = shown {
                let is_number = |cell: &[u8]| cell.last().is_some_and(u8::is_ascii_digit);
                let suffix = |at: usize, cell: &[u8]| {
                    if at == column && is_number(cell) { currency.as_bytes() } else { b"" }
                };
                record =
                    record.iter().enumerate().map(|(at, cell)| [cell, suffix(at, cell)].concat()).collect();
            }
            if self.appearance.hidden.contains(&row.line) {
                table.flag(RowIssue::Hidden, row.line);
            }
            table.push(&record, row.line)?;
        }
        let mut counted = table.finish()?;
        counted.tables.iter_mut().for_each(|table| table.sheet = Some(self.name.clone()));
        Ok(counted)
    }
}

fn unreadable(name: &str) -> Problem {
    Problem::new(
        (
            format!(
                "{name} is a ZIP archive, or an Excel or OpenDocument file that is damaged, encrypted or not a workbook"
            ),
            "Unpack it, remove its password, or save the sheet as CSV",
        ),
        (
            format!(
                "{name} est une archive ZIP, ou un fichier Excel ou OpenDocument endommagé, chiffré ou autre qu'un classeur"
            ),
            "Décompressez-le, retirez son mot de passe, ou enregistrez la feuille en CSV",
        ),
    )
}

fn several_tables(name: &str, tables: &[Sheet]) -> Problem {
    let options: Vec<String> = tables.iter().map(|sheet| format!("--sheet {:?}", sheet.name)).collect();
    let options = options.join(" ");
    Problem::new(
        (
            format!("the workbook {name} has tables on several sheets, and one may repeat another"),
            format!("Specify each sheet to count, among {options}"),
        ),
        (
            format!(
                "le classeur {name} a des tableaux sur plusieurs feuilles, et l'une peut en reprendre une autre"
            ),
            format!("Indiquez chaque feuille à compter, parmi {options}"),
        ),
    )
}
