//! Splits delimited text into rows and cells, and counts its lines.
//!
//! Accounting software often writes quotes without escaping them. An ordinary CSV parser then reads on to the next quote, and
//! reports neither that nor the rows that it has swallowed. Here a quote opens a cell only if another one closes the cell properly;
//! otherwise it is text.

use std::io::Read;

use csv::{ByteRecord, Position};
use memchr::{memchr, memchr2_iter, memchr3};

use super::encoding;
use crate::ledger::BETWEEN;
use crate::problem::{Problem, Result};

/// The longest row, in bytes. It also bounds the search for a closing quote.
const MAX_ROW: usize = 1 << 20;

/// A row as it is written in the file.
pub(super) struct RawRow<'a> {
    /// The text, without the final line break.
    pub(super) text: &'a [u8],
    /// The number of the first line.
    pub(super) line: u64,
    /// The number of line breaks inside quoted cells.
    pub(super) breaks: u64,
    /// Whether a cell starts with a quote that nothing closes.
    pub(super) has_open_quote: bool,
}

/// A streaming reader of rows. An empty line is a row with one empty cell.
pub(super) struct Splitter<'a, R> {
    source: R,
    name: &'a str,
    separator: u8,
    buffer: Vec<u8>,
    /// The offset of the next row in `buffer`.
    start: usize,
    is_exhausted: bool,
    /// Scratch space for the content of a quoted cell.
    unquoted: Vec<u8>,
    /// The number of lines that have been read.
    pub(super) lines: u64,
}

impl<'a, R: Read> Splitter<'a, R> {
    pub(super) fn new(source: R, name: &'a str, separator: u8) -> Splitter<'a, R> {
        let (buffer, unquoted) = (Vec::new(), Vec::new());
        Splitter { source, name, separator, buffer, start: 0, is_exhausted: false, unquoted, lines: 0 }
    }

    /// Reads the cells of the next row into `record`, as UTF-8.
    pub(super) fn read(&mut self, record: &mut ByteRecord) -> Result<Option<RawRow<'_>>> {
        self.fill().map_err(|error| Problem::damaged(self.name, &error))?;
        let rest = &self.buffer[self.start..];
        if rest.is_empty() {
            return Ok(None);
        }
        // Each of several concatenated files can start with a byte order mark.
        let mut end = rest.len() - encoding::unmarked(rest).len();
        let (window, line) = (&rest[..rest.len().min(end + MAX_ROW)], self.lines + 1);
        let mut has_open_quote = false;
        record.clear();
        loop {
            let text = &window[end..];
            if let Some(length) = unquote(text, self.separator, &mut self.unquoted) {
                record.push_field(&self.unquoted);
                end += length;
            } else {
                let cell = &text[..memchr3(self.separator, b'\n', b'\r', text).unwrap_or(text.len())];
                has_open_quote |=
                    cell.first() == Some(&b'"') && memchr::memchr_iter(b'"', cell).count() % 2 == 1;
                record.push_field(cell);
                end += cell.len();
            }
            if window.get(end) != Some(&self.separator) {
                break;
            }
            end += 1;
        }
        if end >= MAX_ROW {
            return Err(too_long(self.name, line));
        }
        let text = &rest[..end];
        if std::str::from_utf8(text).is_err() {
            *record = record.iter().map(encoding::western).collect();
        }
        record.set_position(Some(Position::new().set_line(line).clone()));
        let breaks =
            memchr2_iter(b'\n', b'\r', text).filter(|at| !text[*at..].starts_with(b"\r\n")).count() as u64;
        self.lines += 1 + breaks;
        self.start += rest.len().min(end + 1 + usize::from(rest[end..].starts_with(b"\r\n")));
        Ok(Some(RawRow { text, line, breaks, has_open_quote }))
    }

    /// Ensures that the buffer holds more than the longest row, or else the rest of the file.
    fn fill(&mut self) -> std::io::Result<()> {
        const CHUNK: usize = 4 * MAX_ROW;
        if self.is_exhausted || self.buffer.len() - self.start > MAX_ROW {
            return Ok(());
        }
        self.buffer.drain(..std::mem::take(&mut self.start));
        let mut at = self.buffer.len();
        self.is_exhausted = self.source.by_ref().take(CHUNK as u64).read_to_end(&mut self.buffer)? < CHUNK;
        // In a cell, this byte would shift the fields of the row's key in the ledger.
        while let Some(offset) = memchr(BETWEEN, &self.buffer[at..]) {
            at += offset;
            self.buffer[at] = b' ';
        }
        Ok(())
    }
}

/// If `text` starts with a properly quoted cell, writes its content to `content` and returns its length in `text`.
fn unquote(text: &[u8], separator: u8, content: &mut Vec<u8>) -> Option<usize> {
    let mut rest = text.strip_prefix(b"\"")?;
    content.clear();
    loop {
        let quote = memchr(b'"', rest)?;
        content.extend_from_slice(&rest[..quote]);
        rest = &rest[quote + 1..];
        let Some(after_pair) = rest.strip_prefix(b"\"") else { break };
        content.push(b'"');
        rest = after_pair;
    }
    let padding = rest.iter().take_while(|byte| **byte == b' ').count();
    let ends_cell = rest.get(padding).is_none_or(|next| [separator, b'\n', b'\r'].contains(next));
    ends_cell.then_some(text.len() - rest.len() + padding)
}

/// Returns the rows of a short text, without its empty lines. Each has its line number as its position.
pub(crate) fn rows(text: &[u8], name: &str, separator: u8) -> Result<Vec<ByteRecord>> {
    let (mut splitter, mut rows) = (Splitter::new(text, name, separator), Vec::new());
    loop {
        let mut record = ByteRecord::new();
        let Some(row) = splitter.read(&mut record)? else { return Ok(rows) };
        rows.extend((!row.text.is_empty()).then_some(record));
    }
}

fn too_long(name: &str, line: u64) -> Problem {
    let limit = MAX_ROW >> 20;
    Problem::new(
        (
            format!("line {line} of {name} exceeds the limit of {limit} MiB"),
            "Check that the file is a table, or shorten the line",
        ),
        (
            format!("la ligne {line} de {name} dépasse la limite de {limit} Mio"),
            "Vérifiez que le fichier est un tableau, ou raccourcissez la ligne",
        ),
    )
}
