//! The committed tables that the runner reads and updates: tab-separated rows below a header of `#` comments.
//!
//! Each access locks the file, because several runners may work in one checkout.

use std::fs::File;
use std::io::{self, Seek as _, Write as _};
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
        let file = File::open(repository().join(path)).with_context(|| format!("opening {path}"))?;
        file.lock_shared()?;
        Ok(Table::parse(&io::read_to_string(&file)?))
    }

    /// Replaces the rows of the table at `path` with those that `new_rows` derives from it, and keeps its header.
    pub(crate) fn update(
        path: &str,
        new_rows: impl FnOnce(&Table) -> anyhow::Result<Vec<Vec<String>>>,
    ) -> anyhow::Result<()> {
        let opened = File::options().read(true).write(true).open(repository().join(path));
        let mut file = opened.with_context(|| format!("opening {path}"))?;
        file.lock()?;
        let table = Table::parse(&io::read_to_string(&file)?);
        let rows = new_rows(&table)?;
        let mut text = table.header;
        text.extend(rows.iter().map(|row| format!("{}\n", row.join("\t").trim_end())));
        file.rewind()?;
        file.write_all(text.as_bytes()).with_context(|| format!("writing {path}"))?;
        Ok(file.set_len(text.len().try_into()?)?)
    }
}

#[test]
fn concurrent_updates_lose_no_row() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    std::fs::write(path, "# header\n").unwrap();
    let append =
        || Table::update(path, |table| Ok([table.rows.clone(), vec![vec!["row".to_owned()]]].concat()));
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| (0..100).try_for_each(|_| append()).unwrap());
        }
    });
    let table = Table::read(path).unwrap();
    assert_eq!((table.header.as_str(), table.rows.len()), ("# header\n", 400));
}
