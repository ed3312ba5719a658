//! Unpacks the on-disk data of earlier releases (`tests/released`).

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::bail;

use rempart_lab::{Layout, run};

use crate::released::LAST_RELEASE;

/// A controller's directories, an agent's, a backup, and a listing of it all, as `tests/released/make` packed them.
pub struct ReleaseData {
    /// `RELEASE/NAME`.
    pub name: String,
    dir: tempfile::TempDir,
}

impl ReleaseData {
    /// Returns the names of the archives to test: those that are tested in depth, and the one at the newest cluster version of every
    /// other release.
    ///
    /// # Errors
    /// If there are none.
    pub fn names() -> anyhow::Result<Vec<String>> {
        let mut names = Vec::new();
        for release in fs::read_dir(released_dir())? {
            let release = release?;
            if !release.file_type()?.is_dir() {
                continue;
            }
            for pack in fs::read_dir(release.path())? {
                let file = pack?.file_name();
                if let Some(name) = file.to_string_lossy().strip_suffix(".tar.xz") {
                    names.push(format!("{}/{name}", release.file_name().display()));
                }
            }
        }
        names.retain(|name| Self::is_tested_in_depth(name) || name.ends_with("/newest-version"));
        if names.is_empty() {
            bail!("{} has nothing that a release stored", released_dir().display());
        }
        names.sort();
        Ok(names)
    }

    /// Returns whether an archive belongs to the last release. With `ALL_RELEASE_DATA` set, as in a soak part, every archive counts.
    fn is_tested_in_depth(name: &str) -> bool {
        name.starts_with(LAST_RELEASE) || std::env::var_os("ALL_RELEASE_DATA").is_some()
    }

    /// Unpacks an archive. Requires root, because the Postgres files belong to another user.
    ///
    /// # Errors
    /// If there is no such archive.
    pub fn unpack(name: &str) -> anyhow::Result<ReleaseData> {
        // The path must be short, because it contains the guests' unix sockets. Postgres must be able to traverse it.
        let dir = tempfile::Builder::new().prefix("rs").tempdir_in("/tmp")?;
        run(Command::new("chmod").arg("o+x").arg(dir.path()))?;
        let pack = released_dir().join(format!("{name}.tar.xz"));
        run(Command::new("tar").arg("-xJf").arg(pack).arg("-C").arg(dir.path()))?;
        Ok(ReleaseData { name: name.to_owned(), dir })
    }

    /// Unpacks the release's `NAME.tar.gz` beside the rest, and returns whether the release has one.
    ///
    /// # Errors
    /// When it cannot be unpacked.
    pub fn add(&self, name: &str) -> anyhow::Result<bool> {
        let archive = released_dir().join(&self.name).with_file_name(format!("{name}.tar.gz"));
        if archive.exists() {
            run(Command::new("tar").arg("-xzf").arg(&archive).arg("-C").arg(self.dir.path()))?;
        }
        Ok(archive.exists())
    }

    /// Returns the path of `name` in the unpacked archive.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns a layout with the stored controller and one spare, on free ports.
    ///
    /// # Errors
    /// If no port is free.
    pub fn layout(&self) -> anyhow::Result<Layout> {
        Layout::with_spares(self.dir.path(), 1, 1)
    }
}

fn released_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("released")
}
