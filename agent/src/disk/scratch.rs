//! Runs the short-lived programs that build a guest's secret files in a temporary directory.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// Creates a directory that only this user can read. It is deleted on drop.
pub(super) fn directory() -> io::Result<TempDir> {
    directory_in(&std::env::temp_dir())
}

/// Like [`directory`], for small files that must never reach a disk.
pub(super) fn directory_in_memory() -> io::Result<TempDir> {
    directory_in(Path::new("/dev/shm"))
}

fn directory_in(parent: &Path) -> io::Result<TempDir> {
    tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir_in(parent)
}

/// Runs a program, and returns its standard output.
pub(super) fn run(command: &mut Command) -> io::Result<Vec<u8>> {
    let output = command.output();
    let program = command.get_program().display();
    match output {
        Ok(output) if output.status.success() => Ok(output.stdout),
        Ok(output) => Err(io::Error::other(format!(
            "{program} failed: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        ))),
        Err(error) => {
            Err(io::Error::other(format!("cannot run {program}; check that it is installed: {error}")))
        }
    }
}
