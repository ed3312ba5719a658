//! The files to read: those that the user names, and the tables in the directories that the user names.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{ReadOptions, is_decp_json};
use crate::problem::{Problem, Result};

const TABLES: &[&str] = &[".csv", ".csv.gz", ".parquet", ".tsv", ".tfstate"];
/// Files that may hold something else, and are skipped unless they have a known header.
const POSSIBLE_TABLES: &[&str] =
    &[".xlsx", ".xlsm", ".xlsb", ".xls", ".ods", ".txt", ".txt.gz", ".tsv.gz", ".fec"];

/// A file to read.
#[derive(Debug, Clone)]
pub(crate) struct SourceFile {
    pub(crate) path: PathBuf,
    /// The path below the directory that was named, or its file name.
    pub(crate) label: String,
    pub(super) optional: bool,
}

/// A file or sheet that was not counted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Skipped {
    /// The path below the directory that was named. A sheet follows in brackets.
    pub name: String,
    /// The reason.
    pub why: SkipReason,
}

/// The reason why a file or sheet was not counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SkipReason {
    /// A file in a directory is hidden, or of a type that is not read.
    FileType,
    /// A file in a directory has no known header.
    NoTable,
    /// A sheet has no known header, is hidden, or was not chosen.
    Sheet,
    /// A more complete export of the same accounts and days is among the files.
    Superseded,
}

/// Returns the files to read, and the other files in the directories.
pub(super) fn collect(paths: &[PathBuf], reading: &ReadOptions) -> Result<(Vec<SourceFile>, Vec<Skipped>)> {
    let (mut sources, mut skipped) = (Vec::new(), Vec::new());
    for root in paths {
        if !is_directory(root)? {
            sources.push(SourceFile { path: root.clone(), label: file_name(root), optional: false });
            continue;
        }
        let mut files = Vec::new();
        walk(root, &mut files)?;
        for path in files {
            let label = path.strip_prefix(root).unwrap_or(&path).display().to_string();
            let name = file_name(&path).to_lowercase();
            let ends = |endings: &[&str]| endings.iter().any(|ending| name.ends_with(ending));
            // Office keeps a lock file "~$NAME" next to an open workbook.
            let optional = !reading.is_v1()
                && !name.starts_with("~$")
                && (ends(POSSIBLE_TABLES) || (name.ends_with(".json") && is_decp_json(&path)));
            if !name.starts_with('.') && (optional || ends(TABLES)) {
                sources.push(SourceFile { path, label, optional });
            } else {
                skipped.push(Skipped { name: label, why: SkipReason::FileType });
            }
        }
    }
    Ok((sources, skipped))
}

pub(super) fn nothing_to_read(skipped: &[Skipped]) -> Problem {
    let names: Vec<&str> = skipped.iter().take(5).map(|file| file.name.as_str()).collect();
    let list =
        |word: &str| if names.is_empty() { String::new() } else { format!(" ({word} {})", names.join(", ")) };
    Problem::new(
        (
            format!("no bill or supplier list found among the files{}", list("skipped:")),
            "Specify files, or a directory with CSV, Parquet, xlsx or ods files",
        ),
        (
            format!("aucune facture ni liste de fournisseurs parmi les fichiers{}", list("ignorés :")),
            "Indiquez des fichiers, ou un dossier contenant des fichiers CSV, Parquet, xlsx ou ods",
        ),
    )
}

pub(super) fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn is_directory(path: &Path) -> Result<bool> {
    Ok(std::fs::metadata(path).map_err(|error| Problem::file(path, &error))?.is_dir())
}

fn walk(directory: &Path, into: &mut Vec<PathBuf>) -> Result<()> {
    let entries =
        std::fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut entries: Vec<PathBuf> = entries.map_err(|error| Problem::file(directory, &error))?;
    entries.sort();
    for entry in entries {
        if is_directory(&entry)? { walk(&entry, into)? } else { into.push(entry) }
    }
    Ok(())
}
