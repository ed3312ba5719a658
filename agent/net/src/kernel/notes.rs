//! Notes: JSON files that record what the kernel was given. Their directory is cleared at boot, like the kernel's state.

use std::path::Path;
use std::{fs, io};

use crate::error::{Error, ErrorContext as _};

pub(crate) fn write(path: &Path, note: &impl serde::Serialize) -> Result<(), Error> {
    let directory = path.parent().map_or(Ok(()), fs::create_dir_all);
    let written = directory.and_then(|()| fs::write(path, serde_json::to_vec(note)?));
    written.with_action(|| format!("write {}", path.display()))
}

/// Deletes a note, if it exists.
pub(crate) fn remove(path: &Path) -> Result<(), Error> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.with_action(|| format!("remove {}", path.display())),
    }
}
