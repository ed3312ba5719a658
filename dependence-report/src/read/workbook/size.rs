//! The limit on the unpacked size of a workbook, which is read into memory as a whole.
//!
//! A small file can grow in two ways: by compression, and by cells that share, repeat or merge one value.

use std::io::{self, Cursor, Read as _};

use zip::ZipArchive;

use super::archive::{member, tags};
use crate::problem::{Problem, Result};
use crate::read::ReadOptions;

/// The limit on a workbook's unpacked files, and separately on its cells.
const MAX_BYTES: u64 = 100 << 20;
/// The memory that a cell takes besides its text.
pub(super) const CELL_BYTES: u64 = 40;

/// The number of bytes that a workbook may still take.
#[derive(Clone)]
pub(super) struct Allowance<'a> {
    name: &'a str,
    left: u64,
}

impl<'a> Allowance<'a> {
    /// Creates the allowance of a file. Earlier methods had no limit, and their reports must still verify.
    pub(super) fn new(name: &'a str, reading: &ReadOptions) -> Allowance<'a> {
        Allowance { name, left: if reading.since_v3() { MAX_BYTES } else { u64::MAX } }
    }

    pub(super) fn spend(&mut self, bytes: u64) -> Result<()> {
        let (name, limit) = (self.name, MAX_BYTES >> 20);
        self.left = self.left.checked_sub(bytes).ok_or_else(|| {
            Problem::new(
                (
                    format!("the workbook {name} unpacks to more than the limit of {limit} MiB"),
                    "Save the sheet as CSV, or split the workbook",
                ),
                (
                    format!("une fois décompressé, le classeur {name} dépasse la limite de {limit} Mio"),
                    "Enregistrez la feuille en CSV, ou scindez le classeur",
                ),
            )
        })?;
        Ok(())
    }

    /// Refuses an archive that would exceed the limit when it is opened. Damage is left for the workbook's reader to report.
    pub(super) fn check_archive(&self, file: &[u8]) -> Result<()> {
        let Ok(mut zip) = ZipArchive::new(Cursor::new(file)) else { return Ok(()) };
        let (mut declared, mut actual) = (self.clone(), self.clone());
        for index in 0..zip.len() {
            declared.spend(zip.by_index_raw(index).map_or(0, |entry| entry.size()))?;
        }
        // The declared sizes give a quick answer, but may be wrong.
        for index in 0..zip.len() {
            let Ok(entry) = zip.by_index(index) else { continue };
            let mut bounded = entry.take(actual.left.saturating_add(1));
            actual.spend(io::copy(&mut bounded, &mut io::sink()).unwrap_or(0))?;
        }
        self.clone().spend(member(file, "content.xml").map_or(0, |content| ods_cells(&content)))
    }
}

/// Returns the size of the cells of an ods file. Its reader repeats cells, and fills the rectangle up to the last one with a value.
fn ods_cells(content: &str) -> u64 {
    let (mut bytes, mut rectangle) = (0_u64, 0_u64);
    // These are the ends of the current row and cell, and the numbers of their repetitions.
    let (mut row, mut column, mut rows, mut columns, mut width) = (0_u64, 0_u64, 1, 1, 0);
    for tag in tags(content) {
        match tag.name {
            "table" => (bytes, rectangle, row, width) = (bytes.saturating_add(rectangle), 0, 0, 0),
            "table-row" => {
                rows = tag.number("number-rows-repeated").unwrap_or(1);
                (row, column) = (row.saturating_add(rows), 0);
            }
            "table-cell" | "covered-table-cell" => {
                columns = tag.number("number-columns-repeated").unwrap_or(1);
                column = column.saturating_add(columns);
                if tag.get("value-type").is_some() {
                    width = column.max(width);
                    rectangle = row.saturating_mul(width).saturating_mul(CELL_BYTES);
                }
            }
            _ => {}
        }
        let text = tag.text_length + tag.get("string-value").map_or(0, str::len);
        bytes = bytes.saturating_add((text as u64).saturating_mul(rows).saturating_mul(columns));
    }
    bytes.saturating_add(rectangle)
}
