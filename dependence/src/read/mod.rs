//! Files, as they were downloaded or saved: what each is, and its rows into the ledger.
//!
//! Files are read in parallel, each by one thread. Nothing is kept of a row but what it adds.

mod columnar;
pub(crate) mod columns;
mod delimited;
pub(crate) mod encoding;
pub(crate) mod suppliers;
mod table;
mod tags;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, Read as _, Seek as _};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::amount::Mark;
use crate::ledger::{Ledger, Sink};
use crate::problem::{Problem, Result};
use crate::terraform::{self, Resource};

/// What a person says about files that do not say it themselves.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Reading {
    /// The currency of amounts that have none.
    pub currency: Option<String>,
    /// How numbers are written, where a file leaves it open.
    pub mark: Option<Mark>,
    /// The tag that says what belongs together, in place of accounts.
    pub tag: Option<String>,
}

/// What kind of file was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A bill in FOCUS.
    Bill,
    /// A list of suppliers.
    Suppliers,
    /// A Terraform state.
    State,
}

/// A file that was read, so that an auditor can tell whether theirs is the same.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Input {
    /// Its name, without directories.
    pub name: String,
    /// As `sha256sum` prints it.
    pub sha256: String,
    /// Its size in bytes.
    pub bytes: u64,
    /// What it is.
    pub kind: Kind,
    /// Rows that count.
    pub rows: u64,
    /// Rows that do not, with the reason.
    pub passed_over: Vec<PassedOver>,
}

/// Rows that were not counted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassedOver {
    /// How many.
    pub rows: u64,
    /// Why.
    pub why: Why,
}

/// Why a row is not counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Why {
    /// It has no amount.
    NoAmount,
    /// It is the sum of others.
    Sum,
    /// It repeats the headings, as in files that were joined.
    Headings,
}

/// What was read of all files.
#[derive(Debug, Default)]
pub(crate) struct Content {
    pub(crate) ledger: Ledger,
    pub(crate) inputs: Vec<Input>,
    /// What is in Terraform states.
    pub(crate) resources: Vec<Resource>,
    /// Names of files that are copies of others, packed or not, and were not counted again.
    pub(crate) copies: Vec<String>,
    /// Of the unpacked content of each input, and the place of that input.
    seen: BTreeMap<String, usize>,
}

/// Reads all files; of directories, those inside whose names look like bills.
pub(crate) fn files(paths: &[PathBuf], reading: &Reading) -> Result<Content> {
    let all = named(paths)?;
    let next = AtomicUsize::new(0);
    let content = Mutex::new(Content::default());
    let work = || -> Result<()> {
        while let Some(path) = all.get(next.fetch_add(1, Ordering::Relaxed)) {
            let mut ledger = Ledger::default();
            let (input, content_sha256, resources) = one(path, reading, &mut ledger)?;
            if let Some((date, line)) = ledger.unclear_date() {
                return Err(Problem::new(
                    format!(
                        "{} has the date {date:?} on line {line}, which can be read in more than one way, or in none",
                        input.name
                    ),
                    "Write the dates of this column as year-month-day, such as 2026-09-01; spreadsheets have a format for it",
                ));
            }
            let mut content = content.lock().unwrap_or_else(PoisonError::into_inner);
            content.add(input, content_sha256, &ledger, resources)?;
        }
        Ok(())
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(all.len());
    std::thread::scope(|scope| {
        let running: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        running.into_iter().try_for_each(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
    })?;
    let mut content = content.into_inner().unwrap_or_else(PoisonError::into_inner);
    content.inputs.sort_by(|one, other| (&one.name, &one.sha256).cmp(&(&other.name, &other.sha256)));
    content.copies.sort();
    Ok(content)
}

/// Reads all files once more, one after the other, into something else than a ledger.
pub(crate) fn again(paths: &[PathBuf], reading: &Reading, sink: &mut dyn Sink) -> Result<()> {
    let mut seen = Vec::new();
    for path in named(paths)?.into_iter().filter(|path| !is_state(path)) {
        let digest = digest(&path).map_err(|error| Problem::file(&path, &error))?;
        if !seen.contains(&digest.content_sha256) {
            rows(&path, reading, sink)?;
            seen.push(digest.content_sha256);
        }
    }
    Ok(())
}

/// What is in the Terraform states among the files.
pub(crate) fn states(paths: &[PathBuf]) -> Result<Vec<Resource>> {
    let states = named(paths)?.into_iter().filter(|path| is_state(path));
    Ok(states.map(|path| terraform::read(&path)).collect::<Result<Vec<_>>>()?.concat())
}

impl Content {
    /// A file that is here already, under whichever name, is not counted again.
    fn add(
        &mut self,
        mut input: Input,
        content_sha256: String,
        ledger: &Ledger,
        resources: Vec<Resource>,
    ) -> Result<()> {
        if let Some(own) = self.seen.get(&content_sha256).map(|at| &mut self.inputs[*at]) {
            if input.name < own.name {
                std::mem::swap(own, &mut input);
            }
            self.copies.push(input.name);
            return Ok(());
        }
        self.seen.insert(content_sha256, self.inputs.len());
        self.inputs.push(input);
        self.resources.extend(resources);
        self.ledger.merge(ledger)
    }
}

/// The files that are meant, and those in directories that are.
fn named(paths: &[PathBuf]) -> Result<Vec<PathBuf>> {
    let mut all = Vec::new();
    for path in paths {
        collect(path, true, &mut all)?;
    }
    if all.is_empty() {
        return Err(Problem::new(
            "there is no bill in what was named",
            "Name files, or a directory with files that end in .csv, .csv.gz or .parquet",
        ));
    }
    Ok(all)
}

const BILLS: &[&str] = &[".csv", ".csv.gz", ".parquet", ".tsv", ".tfstate"];

fn collect(path: &Path, named: bool, into: &mut Vec<PathBuf>) -> Result<()> {
    let failed = |error: std::io::Error| Problem::file(path, &error);
    if !std::fs::metadata(path).map_err(failed)?.is_dir() {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        if named || (!name.starts_with('.') && BILLS.iter().any(|end| name.ends_with(end))) {
            into.push(path.to_owned());
        }
        return Ok(());
    }
    let entries: std::io::Result<Vec<_>> =
        std::fs::read_dir(path).map_err(failed)?.map(|entry| entry.map(|entry| entry.path())).collect();
    let mut entries = entries.map_err(failed)?;
    entries.sort();
    entries.iter().try_for_each(|entry| collect(entry, false, into))
}

/// Reads a file, while another thread computes its digest.
fn one(path: &Path, reading: &Reading, ledger: &mut Ledger) -> Result<(Input, String, Vec<Resource>)> {
    std::thread::scope(|scope| {
        let digest = scope.spawn(|| digest(path));
        let resources = if is_state(path) { terraform::read(path)? } else { Vec::new() };
        let (kind, rows, passed_over) = match is_state(path) {
            true => (Kind::State, resources.len() as u64, Vec::new()),
            false => rows(path, reading, ledger)?,
        };
        let digest = digest.join().unwrap_or_else(|panic| resume_unwind(panic));
        let Digest { sha256, bytes, content_sha256 } = digest.map_err(|error| Problem::file(path, &error))?;
        Ok((Input { name: name(path), sha256, bytes, kind, rows, passed_over }, content_sha256, resources))
    })
}

/// Whether it is JSON, which of all files only Terraform's are.
fn is_state(path: &Path) -> bool {
    let mut start = Vec::new();
    let read = File::open(path).and_then(|file| file.take(64).read_to_end(&mut start));
    read.and_then(|_| encoding::decoded(&start)).is_ok_and(|text| text.trim_ascii_start().starts_with(b"{"))
}

fn name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Adds a file's rows, whatever it is.
fn rows(path: &Path, reading: &Reading, sink: &mut dyn Sink) -> Result<Counted> {
    let failed = |error: std::io::Error| Problem::file(path, &error);
    let mut file = File::open(path).map_err(failed)?;
    let mut start = Vec::new();
    file.by_ref().take(4).read_to_end(&mut start).map_err(failed)?;
    file.rewind().map_err(failed)?;
    let name = name(path);
    sink.file(&name);
    match start.as_slice() {
        b"%PDF" => Err(Problem::new(
            format!("{name} is a PDF, whose amounts cannot be read"),
            "Download the bill as CSV, or write a list with the headings Supplier;Amount;Currency",
        )),
        b"PK\x03\x04" | b"\xd0\xcf\x11\xe0" => Err(Problem::new(
            format!("{name} is a ZIP archive or an Excel workbook"),
            "Unpack it, or save the sheet as CSV",
        )),
        b"PAR1" => columnar::read(file, &name, reading, sink),
        [0x1f, 0x8b, ..] => {
            let packed = BufReader::with_capacity(1 << 18, file);
            delimited::read(flate2::bufread::MultiGzDecoder::new(packed), &name, reading, sink)
        }
        _ => delimited::read(file, &name, reading, sink),
    }
}

/// What a file is, how many rows of it count, and how many do not.
type Counted = (Kind, u64, Vec<PassedOver>);

/// What tells a file from others.
struct Digest {
    sha256: String,
    bytes: u64,
    /// Of what is in it, if it is packed.
    content_sha256: String,
}

fn digest(path: &Path) -> std::io::Result<Digest> {
    let mut file = File::open(path)?;
    let (sha256, bytes) = hash(&mut file)?;
    file.rewind()?;
    let mut start = Vec::new();
    file.by_ref().take(2).read_to_end(&mut start)?;
    file.rewind()?;
    let content_sha256 = match start[..] {
        // What cannot be unpacked is told of by who reads its rows.
        [0x1f, 0x8b] => hash(&mut flate2::read::MultiGzDecoder::new(BufReader::with_capacity(1 << 18, file)))
            .map_or_else(|_| sha256.clone(), |(unpacked, _)| unpacked),
        _ => sha256.clone(),
    };
    Ok(Digest { sha256, bytes, content_sha256 })
}

/// SHA-256 and size of what comes.
fn hash(from: &mut impl std::io::Read) -> std::io::Result<(String, u64)> {
    let mut hasher = Sha256::new();
    let bytes = std::io::copy(from, &mut hasher)?;
    Ok((hex(&hasher.finalize()), bytes))
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
