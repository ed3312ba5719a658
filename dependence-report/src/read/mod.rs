//! Reads files as they were downloaded or saved, and adds their rows to the ledger.
//!
//! Files are read in parallel, each by one thread. Only the sums of rows are kept.

mod alignment;
mod columnar;
pub(crate) mod columns;
mod dates;
mod decp;
pub(crate) mod delimited;
mod digest;
pub(crate) mod encoding;
mod explorer;
mod fec;
mod formats;
mod google;
mod headings;
mod input;
mod legacy;
mod list;
pub(crate) mod localised;
mod marks;
mod options;
mod outline;
mod overlap;
mod records;
mod sources;
pub(crate) mod splitter;
mod subtotals;
mod supplier_accounts;
pub(crate) mod suppliers;
mod table;
mod tags;
mod workbook;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufReader, Read as _, Seek as _};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

pub use formats::Format;
use input::FileOutcome;
pub use input::{ExcludedRows, ExclusionReason, FileKind, InputFile, Layout, LineCounts};
pub use options::{ColumnRole, Method, ReadOptions};
use overlap::Coverage;
pub use sources::{SkipReason, Skipped};
use sources::{SourceFile, file_name};

use crate::ledger::{Ledger, Sink};
use crate::problem::{Problem, Result};
use crate::terraform::{self, Resource};
use crate::warnings::Warning;

/// The content of all files.
#[derive(Default)]
pub(crate) struct Content {
    pub(crate) ledger: Ledger,
    pub(crate) inputs: Vec<InputFile>,
    /// The resources of Terraform states.
    pub(crate) resources: Vec<Resource>,
    /// Names of files that are copies of others, compressed or not, and were not counted again.
    pub(crate) copies: Vec<String>,
    pub(crate) skipped: Vec<Skipped>,
    pub(crate) warnings: Vec<Warning>,
    /// The customers that the files name.
    pub(crate) organisations: BTreeSet<String>,
    /// Names of files without a column of effective costs.
    pub(crate) without_effective: Vec<String>,
    /// The files that were counted, in the order in which they were named.
    pub(crate) counted: Vec<SourceFile>,
}

/// A file that has been read.
struct ParsedFile {
    /// The position among the files.
    index: usize,
    sha256: String,
    bytes: u64,
    counted: FileOutcome,
    resources: Vec<Resource>,
    coverage: Coverage,
}

/// The state that the reading threads share.
#[derive(Default)]
struct Progress {
    content: Content,
    /// By the digest of the uncompressed content.
    files: BTreeMap<String, ParsedFile>,
}

/// Reads the named files, and the tables in the named directories.
pub(crate) fn files(paths: &[PathBuf], reading: &ReadOptions) -> Result<Content> {
    let (mut all, mut skipped) = sources::collect(paths, reading)?;
    let (mut content, mut parsed) = read_all(&all, reading)?;
    let coverage: Vec<_> = parsed.iter().map(|file| (&all[file.index], &file.coverage)).collect();
    let overlaps = overlap::find(&coverage);
    let label = |file: usize| all[parsed[file].index].label.clone();
    let suspected: Vec<Warning> = overlaps
        .suspected
        .iter()
        .map(|(one, other)| Warning::overlap(&label(*one), &label(*other)))
        .collect();
    if !overlaps.superseded.is_empty() {
        skipped.extend(
            overlaps
                .superseded
                .iter()
                .map(|file| Skipped { name: label(*file), why: SkipReason::Superseded }),
        );
        let kept = parsed.iter().enumerate().filter(|(file, _)| !overlaps.superseded.contains(file));
        all = kept.map(|(_, file)| all[file.index].clone()).collect();
        // Sums cannot be taken out of the ledger again.
        let (reread, files) = read_all(&all, reading)?;
        (content.ledger, parsed) = (reread.ledger, files);
    }
    content.skipped.append(&mut skipped);
    content.warnings = suspected;
    for file in parsed {
        content.add(&all[file.index], file, reading);
    }
    if content.inputs.is_empty() {
        return Err(sources::nothing_to_read(&content.skipped));
    }
    content.inputs.sort_by(|one, other| (&one.name, &one.sha256).cmp(&(&other.name, &other.sha256)));
    content.copies.sort();
    content.skipped.sort();
    check_options(&content.inputs, reading)?;
    Ok(content)
}

fn read_all(all: &[SourceFile], reading: &ReadOptions) -> Result<(Content, Vec<ParsedFile>)> {
    let compares = all.len() > 1 && !reading.allow_overlap && !reading.is_v1();
    let next = AtomicUsize::new(0);
    let progress = Mutex::new(Progress::default());
    let lock = || progress.lock().unwrap_or_else(PoisonError::into_inner);
    let work = || -> Result<()> {
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(source) = all.get(index) else { return Ok(()) };
            let mut ledger = Ledger::default();
            let (content_sha256, mut file) = match read_one(source, index, reading, &mut ledger) {
                Err(problem) if problem.unrecognised && source.optional => {
                    lock()
                        .content
                        .skipped
                        .push(Skipped { name: source.label.clone(), why: SkipReason::NoTable });
                    continue;
                }
                other => other?,
            };
            if compares {
                file.coverage = Coverage::of(&ledger, &file.counted.payments);
            }
            file.counted.payments = Vec::new();
            let progress = &mut *lock();
            if let Some(own) = progress.files.get_mut(&content_sha256) {
                let order = |file: &ParsedFile| (file_name(&all[file.index].path), file.index);
                if order(&file) < order(own) {
                    std::mem::swap(own, &mut file);
                }
                progress.content.copies.push(file_name(&all[file.index].path));
            } else {
                progress.files.insert(content_sha256, file);
                progress.content.ledger.merge(&ledger)?;
            }
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(all.len());
    std::thread::scope(|scope| {
        let running: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        running.into_iter().try_for_each(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
    })?;
    let progress = progress.into_inner().unwrap_or_else(PoisonError::into_inner);
    let mut files: Vec<ParsedFile> = progress.files.into_values().collect();
    files.sort_by_key(|file| file.index);
    Ok((progress.content, files))
}

impl Content {
    fn add(&mut self, source: &SourceFile, file: ParsedFile, reading: &ReadOptions) {
        let ParsedFile { sha256, bytes, counted, resources, .. } = file;
        let FileOutcome { kind, rows, passed_over, tables, .. } = counted;
        let name = file_name(&source.path);
        let sheet =
            |sheet: &String| Skipped { name: format!("{} [{sheet}]", source.label), why: SkipReason::Sheet };
        self.skipped.extend(counted.skipped_sheets.iter().map(sheet));
        self.warnings.extend(counted.warnings);
        self.organisations.extend(counted.organisation);
        self.resources.extend(resources);
        if kind != FileKind::State {
            self.counted.push(source.clone());
            self.without_effective.extend((!counted.has_effective).then(|| name.clone()));
        }
        let lines = (reading.since_v3() && kind != FileKind::State).then_some(counted.lines);
        debug_assert!(lines.as_ref().is_none_or(LineCounts::add_up), "{name}: {lines:?}");
        self.inputs.push(InputFile { name, sha256, bytes, kind, rows, passed_over, tables, lines });
    }
}

/// Refuses a `--column` or `--sheet` that applied to no file, which is most likely misspelt.
fn check_options(inputs: &[InputFile], reading: &ReadOptions) -> Result<()> {
    let tables = || inputs.iter().flat_map(|input| &input.tables);
    let same = |one: &str, other: &str| columns::letters(one) == columns::letters(other);
    for (role, heading) in reading.columns.iter().filter(|(_, heading)| !heading.is_empty()) {
        if !tables().flat_map(|table| &table.columns).any(|(own, used)| own == role && same(used, heading)) {
            return Err(Problem::new(
                (
                    format!("no supplier list has the column {heading:?}"),
                    "Check the heading in --column; the option does not apply to other formats",
                ),
                (
                    format!("aucune liste de fournisseurs n'a de colonne {heading:?}"),
                    "Vérifiez l'en-tête dans --column ; l'option ne s'applique pas aux autres formats",
                ),
            ));
        }
    }
    let is_read =
        |sheet: &&String| tables().filter_map(|table| table.sheet.as_deref()).any(|own| same(own, sheet));
    match reading.sheets.iter().find(|sheet| !is_read(sheet)) {
        Some(sheet) => Err(Problem::new(
            (format!("no workbook has the sheet {sheet:?}"), "Check the name in --sheet"),
            (format!("aucun classeur n'a de feuille {sheet:?}"), "Vérifiez le nom dans --sheet"),
        )),
        None => Ok(()),
    }
}

/// Reads the counted files once more, one after the other, into another sink.
pub(crate) fn read_again(counted: &[SourceFile], reading: &ReadOptions, sink: &mut dyn Sink) -> Result<()> {
    counted.iter().try_for_each(|source| rows(source, reading, sink).map(drop))
}

/// Returns the resources of the Terraform states among the files.
pub(crate) fn states(paths: &[PathBuf]) -> Result<Vec<Resource>> {
    let (all, _) = sources::collect(paths, &ReadOptions::default())?;
    let states = all.iter().filter(|source| is_state(source));
    Ok(states.map(|source| terraform::read(&source.path)).collect::<Result<Vec<_>>>()?.concat())
}

/// Reads a file, while another thread computes its digest. Also returns the digest of the uncompressed content.
fn read_one(
    source: &SourceFile,
    index: usize,
    reading: &ReadOptions,
    ledger: &mut Ledger,
) -> Result<(String, ParsedFile)> {
    let path = &source.path;
    std::thread::scope(|scope| {
        let digest = scope.spawn(|| digest::digest(path));
        let (counted, resources) = if is_state(source) {
            let resources = terraform::read(path)?;
            (FileOutcome { rows: resources.len() as u64, ..FileOutcome::new(FileKind::State) }, resources)
        } else {
            (rows(source, reading, ledger)?, Vec::new())
        };
        if let (Some((date, line)), Some(table)) = (ledger.unclear_date(), counted.tables.first()) {
            return Err(table::unclear_date(&file_name(path), &date, line).of_format(table.format));
        }
        let digest = digest.join().unwrap_or_else(|panic| resume_unwind(panic));
        let digest::Digest { sha256, bytes, content_sha256 } =
            digest.map_err(|error| Problem::file(path, &error))?;
        Ok((
            content_sha256,
            ParsedFile { index, sha256, bytes, counted, resources, coverage: Coverage::default() },
        ))
    })
}

/// Returns the start of a file, if it is a JSON object.
fn json_start(path: &Path) -> Option<Vec<u8>> {
    let mut start = Vec::new();
    File::open(path).and_then(|file| file.take(1024).read_to_end(&mut start)).ok()?;
    encoding::decoded(&start).ok().filter(|text| text.trim_ascii_start().starts_with(b"{"))
}

fn is_decp_json(path: &Path) -> bool {
    json_start(path).is_some_and(|start| decp::is_json(&start))
}

fn is_state(source: &SourceFile) -> bool {
    !source.optional && json_start(&source.path).is_some_and(|start| !decp::is_json(&start))
}

/// Adds the rows of a file of any type.
fn rows(source: &SourceFile, reading: &ReadOptions, sink: &mut dyn Sink) -> Result<FileOutcome> {
    let path = &source.path;
    let failed = |error: std::io::Error| Problem::file(path, &error);
    let mut file = File::open(path).map_err(failed)?;
    let mut start = Vec::new();
    file.by_ref().take(4).read_to_end(&mut start).map_err(failed)?;
    file.rewind().map_err(failed)?;
    let name = file_name(path);
    sink.file(&name);
    let compressed = |codec: &str| {
        Problem::new(
            (format!("{name} is compressed with {codec}"), "Unpack it, or compress it with gzip"),
            (format!("{name} est compressé avec {codec}"), "Décompressez-le, ou compressez-le avec gzip"),
        )
    };
    match start.as_slice() {
        b"%PDF" => Err(Problem::new(
            (
                format!("{name} is a PDF, whose amounts cannot be read"),
                "Download the bill as CSV, or write a list with the headings Supplier;Amount;Currency",
            ),
            (
                format!("{name} est un PDF, dont les montants ne peuvent pas être lus"),
                "Téléchargez la facture en CSV, ou dressez une liste avec les en-têtes Fournisseur;Montant;Devise",
            ),
        )),
        b"\x28\xb5\x2f\xfd" => Err(compressed("zstd")),
        b"\xfd7zX" => Err(compressed("xz")),
        b"7z\xbc\xaf" => Err(compressed("7-Zip")),
        b"PK\x03\x04" | b"\xd0\xcf\x11\xe0" => workbook::read(path, &name, reading, sink),
        b"PAR1" => columnar::read(file, &name, reading, sink),
        [0x1f, 0x8b, ..] => {
            let packed = BufReader::with_capacity(1 << 18, file);
            delimited::read(
                flate2::bufread::MultiGzDecoder::new(packed),
                &name,
                source.optional,
                reading,
                sink,
            )
        }
        _ if is_decp_json(path) => {
            decp::read_json(path, &name, reading, sink).map_err(|problem| problem.of_format(Format::Decp))
        }
        _ => delimited::read(file, &name, source.optional, reading, sink),
    }
}
