//! Parquet files. Only the needed columns are read, a few thousand rows at a time. Values are converted to the text that a CSV file
//! would have, so that both formats are interpreted alike.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;

use parquet::basic::{ConvertedType, LogicalType, TimeUnit};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::data_type::DataType;
use parquet::errors::ParquetError;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::schema::types::ColumnDescriptor;

use super::columns::{Columns, FIELDS, Field};
use super::dates::Dates;
use super::records::{self, Records};
use super::table::Table;
use super::{FileOutcome, Format, ReadOptions, google};
use crate::amount::DecimalMark;
use crate::ledger::Sink;
use crate::period;
use crate::problem::{Problem, Result};
use crate::warnings::Warning;

/// Batch size, in rows.
const ROWS: usize = 4096;

pub(super) fn read(
    file: File,
    name: &str,
    reading: &ReadOptions,
    sink: &mut dyn Sink,
) -> Result<FileOutcome> {
    let file = SerializedFileReader::new(file).map_err(|error| unreadable(name, &error))?;
    let descriptions = file.metadata().file_metadata().schema_descr().columns();
    let names: Vec<String> = descriptions.iter().map(|column| column.path().string()).collect();
    let columns = Columns::find(names.iter().map(String::as_bytes), reading);
    let columns = columns.ok_or_else(|| records::no_header(&format!("{name} (Parquet)"), false))?;
    let format = columns.format;
    let mut outcome =
        read_rows(&file, columns, name, reading, sink).map_err(|problem| problem.of_format(format))?;
    outcome.lines.total = file.metadata().file_metadata().num_rows().unsigned_abs();
    Ok(outcome)
}

fn unreadable(name: &str, error: &ParquetError) -> Problem {
    match error.to_string() {
        // Brotli and LZ4 are not compiled in.
        text if text.contains("feature") => Problem::new(
            (
                format!("{name} is Parquet with an unsupported compression: {text}"),
                "Export it again with Snappy, zstd or gzip, or as CSV",
            ),
            (
                format!(
                    "{name} est un fichier Parquet dont la compression n'est pas prise en charge ({text})"
                ),
                "Refaites l'export avec Snappy, zstd ou gzip, ou en CSV",
            ),
        ),
        text => Problem::damaged(name, &text),
    }
}

fn read_rows(
    file: &SerializedFileReader<File>,
    columns: Columns,
    name: &str,
    reading: &ReadOptions,
    sink: &mut dyn Sink,
) -> Result<FileOutcome> {
    let failed = |error: ParquetError| unreadable(name, &error);
    let descriptions = file.metadata().file_metadata().schema_descr().columns();
    columns.check(name, reading)?;
    let is_google = columns.format == Format::GoogleBilling && reading.since_v3();
    if !columns.format.is_bill() || columns.format == Format::AwsCostExplorer || is_google {
        let is_nested = |column: &usize| descriptions[*column].max_rep_level() > 0;
        let has_nested_credits = is_google && google::credit_columns(&columns).iter().any(is_nested);
        let mut outcome = read_records(file, columns, name, reading, sink)?;
        outcome.warnings.extend(has_nested_credits.then(|| Warning::nested_credits(name)));
        return Ok(outcome);
    }
    let fields = columns.fields(reading);
    let dates = Dates::new(&columns, &[], reading);
    let mut table = Table::new(name, reading, DecimalMark::Point, columns, sink);
    table.dates = dates;
    let mut row = 0;
    for group in 0..file.num_row_groups() {
        let group = file.get_row_group(group).map_err(failed)?;
        let mut readers = Vec::new();
        for &(field, column) in fields.iter().filter(|(_, column)| descriptions[*column].max_rep_level() == 0)
        {
            readers.push((field, &descriptions[column], group.get_column_reader(column).map_err(failed)?));
        }
        let mut cells: [Cells; FIELDS] = std::array::from_fn(|_| Cells::default());
        loop {
            for (field, description, reader) in &mut readers {
                cells[*field].fill(reader, description, *field == Field::Day as usize).map_err(failed)?;
            }
            let rows = cells[Field::Billed as usize].ends.len();
            if rows == 0 {
                break;
            }
            for number in 0..rows {
                row += 1;
                table.add(&std::array::from_fn(|field| cells[field].get(number)), row)?;
            }
        }
    }
    table.finish()
}

/// Reads all columns, for the formats whose readers need more than the fields.
fn read_records(
    file: &SerializedFileReader<File>,
    columns: Columns,
    name: &str,
    reading: &ReadOptions,
    sink: &mut dyn Sink,
) -> Result<FileOutcome> {
    let failed = |error: ParquetError| unreadable(name, &error);
    let descriptions = file.metadata().file_metadata().schema_descr().columns();
    let mut table =
        Records::new(name, reading, reading.mark.unwrap_or(DecimalMark::Point), columns, &[], sink);
    let mut line = 0;
    for group in 0..file.num_row_groups() {
        let group = file.get_row_group(group).map_err(failed)?;
        let readers = (0..descriptions.len()).map(|column| group.get_column_reader(column));
        let mut readers = readers.collect::<parquet::errors::Result<Vec<_>>>().map_err(failed)?;
        let mut cells: Vec<Cells> = descriptions.iter().map(|_| Cells::default()).collect();
        loop {
            for ((cells, reader), description) in cells.iter_mut().zip(&mut readers).zip(descriptions) {
                if description.max_rep_level() == 0 {
                    cells.fill(reader, description, reading.since_v3()).map_err(failed)?;
                }
            }
            let Some(rows @ 1..) = cells.iter().map(|cells| cells.ends.len()).max() else { break };
            for number in 0..rows {
                line += 1;
                table.push(&cells.iter().map(|cells| cells.get(number)).collect(), line)?;
            }
        }
    }
    table.finish()
}

/// A batch of one column's cells, stored contiguously.
#[derive(Default)]
struct Cells {
    text: Vec<u8>,
    ends: Vec<usize>,
}

impl Cells {
    fn get(&self, row: usize) -> &[u8] {
        // A column that the file lacks reads as empty.
        let Some(end) = self.ends.get(row) else { return b"" };
        let start = row.checked_sub(1).map_or(0, |before| self.ends[before]);
        self.text[start..*end].trim_ascii()
    }

    /// Replaces the cells with the column's next batch. Timestamps become months or, `with_day`, dates.
    fn fill(
        &mut self,
        reader: &mut ColumnReader,
        column: &ColumnDescriptor,
        with_day: bool,
    ) -> parquet::errors::Result<()> {
        let meaning = NumberType::of(column);
        let mut dates = DateCache { with_day, texts: BTreeMap::new() };
        match reader {
            ColumnReader::BoolColumnReader(reader) => {
                self.write(reader, column, |value, into| write!(into, "{value}"))
            }
            ColumnReader::Int32ColumnReader(reader) => {
                self.write(reader, column, |value, into| meaning.write(i128::from(*value), &mut dates, into))
            }
            ColumnReader::Int64ColumnReader(reader) => {
                self.write(reader, column, |value, into| meaning.write(i128::from(*value), &mut dates, into))
            }
            ColumnReader::Int96ColumnReader(reader) => self.write(reader, column, |value, into| {
                NumberType::Ticks(1000 * DAY).write(i128::from(value.to_millis()), &mut dates, into)
            }),
            ColumnReader::FloatColumnReader(reader) => {
                self.write(reader, column, |value, into| write!(into, "{value}"))
            }
            ColumnReader::DoubleColumnReader(reader) => {
                self.write(reader, column, |value, into| write!(into, "{value}"))
            }
            ColumnReader::ByteArrayColumnReader(reader) => {
                self.write(reader, column, |value, into| meaning.write_bytes(value.data(), &mut dates, into))
            }
            ColumnReader::FixedLenByteArrayColumnReader(reader) => {
                self.write(reader, column, |value, into| meaning.write_bytes(value.data(), &mut dates, into))
            }
        }
    }

    fn write<T: DataType>(
        &mut self,
        reader: &mut ColumnReaderImpl<T>,
        column: &ColumnDescriptor,
        mut write: impl FnMut(&T::T, &mut Vec<u8>) -> std::io::Result<()>,
    ) -> parquet::errors::Result<()> {
        self.text.clear();
        self.ends.clear();
        let (mut levels, mut values) = (Vec::new(), Vec::new());
        let (rows, ..) = reader.read_records(ROWS, Some(&mut levels), None, &mut values)?;
        let full = column.max_def_level();
        let mut values = values.iter();
        for row in 0..rows {
            // A required column has no definition levels.
            let is_present = levels.get(row).is_none_or(|level| *level == full);
            if let Some(value) = is_present.then(|| values.next()).flatten() {
                write(value, &mut self.text)?;
            }
            self.ends.push(self.text.len());
        }
        Ok(())
    }
}

/// Formatted dates by day number, so that rows cost no allocation.
struct DateCache {
    with_day: bool,
    texts: BTreeMap<i64, String>,
}

/// Seconds per day.
const DAY: i128 = 86_400;

/// The logical type of a stored number.
#[derive(Clone, Copy)]
enum NumberType {
    Plain,
    /// A decimal with this scale.
    Decimal(usize),
    /// A time since 1970, with this many ticks per day.
    Ticks(i128),
}

impl NumberType {
    fn of(column: &ColumnDescriptor) -> NumberType {
        match (column.logical_type_ref(), column.converted_type()) {
            (Some(LogicalType::Timestamp(time)), _) => NumberType::Ticks(match time.unit {
                TimeUnit::MILLIS => DAY * 1_000,
                TimeUnit::MICROS => DAY * 1_000_000,
                TimeUnit::NANOS => DAY * 1_000_000_000,
            }),
            (Some(LogicalType::Date), _) | (_, ConvertedType::DATE) => NumberType::Ticks(1),
            (_, ConvertedType::TIMESTAMP_MILLIS) => NumberType::Ticks(DAY * 1_000),
            (_, ConvertedType::TIMESTAMP_MICROS) => NumberType::Ticks(DAY * 1_000_000),
            (Some(LogicalType::Decimal(_)), _) | (_, ConvertedType::DECIMAL) => {
                NumberType::Decimal(usize::try_from(column.type_scale()).unwrap_or(0))
            }
            _ => NumberType::Plain,
        }
    }

    fn write(self, value: i128, dates: &mut DateCache, into: &mut Vec<u8>) -> std::io::Result<()> {
        match self {
            NumberType::Plain => write!(into, "{value}"),
            NumberType::Decimal(scale) => {
                let one = 10_u128.pow(u32::try_from(scale).unwrap_or(0).min(38));
                let (sign, value) = (if value < 0 { "-" } else { "" }, value.unsigned_abs());
                write!(into, "{sign}{}.{:0scale$}", value / one, value % one)
            }
            NumberType::Ticks(day) => {
                let days = i64::try_from(value.div_euclid(day)).unwrap_or(0);
                let format = if dates.with_day { period::date_of_unix } else { period::of_unix };
                into.write_all(dates.texts.entry(days).or_insert_with(|| format(days)).as_bytes())
            }
        }
    }

    fn write_bytes(self, bytes: &[u8], dates: &mut DateCache, into: &mut Vec<u8>) -> std::io::Result<()> {
        match self {
            // Big-endian two's complement.
            NumberType::Decimal(_) if bytes.len() <= 16 => {
                let negative = bytes.first().is_some_and(|byte| *byte >= 0x80);
                let start = if negative { -1 } else { 0 };
                self.write(
                    bytes.iter().fold(start, |value, byte| (value << 8) | i128::from(*byte)),
                    dates,
                    into,
                )
            }
            _ => into.write_all(bytes),
        }
    }
}
