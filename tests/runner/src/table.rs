//! The committed tables that the runner reads and updates: tab-separated rows below a header of `#` comments.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;

/// Returns the root of the checkout.
pub(crate) fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

pub(crate) struct Table {
    header: String,
    pub(crate) rows: Vec<Vec<String>>,
}

impl Table {
    pub(crate) fn parse(text: &str) -> Table {
        let lines = text.lines().filter(|line| !line.trim().is_empty());
        let (header, rows): (Vec<&str>, Vec<&str>) = lines.partition(|line| line.starts_with('#'));
        Table {
            header: header.iter().flat_map(|line| [line, "\n"]).collect(),
            rows: rows.iter().map(|row| row.split('\t').map(str::to_owned).collect()).collect(),
        }
    }

    /// Reads the table at `path`, which is relative to the root of the checkout.
    pub(crate) fn read(path: &str) -> anyhow::Result<Table> {
        Ok(Table::parse(
            &fs::read_to_string(repository().join(path)).with_context(|| format!("reading {path}"))?,
        ))
    }

    /// Replaces the rows of the table at `path`, and keeps its header.
    pub(crate) fn write_rows(path: &str, rows: &[Vec<String>]) -> anyhow::Result<()> {
        let mut text = Table::read(path)?.header;
        text.extend(rows.iter().map(|row| format!("{}\n", row.join("\t").trim_end())));
        fs::write(repository().join(path), text).with_context(|| format!("writing {path}"))
    }
}
