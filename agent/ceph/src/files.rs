//! Atomic, durable file updates. Temporary names start with a dot.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use crate::CephError;

pub(crate) fn read(path: &Path) -> Result<String, CephError> {
    fs::read_to_string(path).map_err(CephError::at(path))
}

/// Returns the entries of a directory, without temporary ones. A missing directory has none.
pub(crate) fn list(directory: &Path) -> Result<Vec<PathBuf>, CephError> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => {
            entries.and_then(Iterator::collect::<io::Result<Vec<_>>>).map_err(CephError::at(directory))?
        }
    };
    let permanent = entries.iter().filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    Ok(permanent.map(fs::DirEntry::path).collect())
}

/// Creates or replaces a file. Readers see the old or the new contents.
pub(crate) fn replace(path: &Path, contents: &str, mode: u32) -> Result<(), CephError> {
    let write = || {
        let mut file = tempfile::NamedTempFile::new_in(parent(path))?;
        file.write_all(contents.as_bytes())?;
        file.as_file().set_permissions(Permissions::from_mode(mode))?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        sync_parent(path)
    };
    write().map_err(CephError::at(path))
}

pub(crate) fn rename(from: &Path, to: &Path) -> Result<(), CephError> {
    fs::rename(from, to).and_then(|()| sync_parent(to)).map_err(CephError::at(to))
}

/// Creates a directory and its missing parents with `mode`. Existing directories keep theirs.
pub(crate) fn create_directory(path: &Path, mode: u32) -> Result<(), CephError> {
    let created = DirBuilder::new().recursive(true).mode(mode).create(path);
    created.and_then(|()| sync_parent(path)).map_err(CephError::at(path))
}

/// Removes a directory with its contents, if it exists.
pub(crate) fn remove_directory(path: &Path) -> Result<(), CephError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(CephError::at(path)(error)),
        _ => Ok(()),
    }
}

/// Takes an exclusive lock on a directory, waiting for another holder. Dropping the file releases it.
pub(crate) fn lock(directory: &Path) -> Result<File, CephError> {
    File::open(directory).and_then(|file| file.lock().map(|()| file)).map_err(CephError::at(directory))
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(parent(path))?.sync_all()
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}
