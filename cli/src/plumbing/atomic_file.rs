//! Writes files so that a reader, or a crash, sees either the old or the new content.

use std::io::{self, Write as _};
use std::path::Path;

use crate::plumbing::failure::{Failure, Result};

/// Creates or replaces a file that only its owner can read.
pub(crate) fn replace(path: &Path, content: &[u8]) -> Result<()> {
    let write = || -> io::Result<()> {
        let directory = path.parent().unwrap_or(path);
        let mut file = tempfile::NamedTempFile::new_in(directory)?;
        file.write_all(content)?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        Ok(())
    };
    write().map_err(|error| Failure::file("write", path, &error))
}
