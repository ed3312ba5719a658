//! Programs of earlier releases, for the mixed-release tests.

use std::path::PathBuf;

use crate::skip::skip;
use rempart_lab::target_directory;

/// Returns the directory with the programs of the release at `commit`, or marks the running test as skipped.
///
/// `scripts/released` puts them there.
pub fn released_programs(commit: &str) -> Option<PathBuf> {
    let directory = target_directory().join("released").join(commit);
    if directory.is_dir() {
        return Some(directory);
    }
    skip(&format!("release-{commit} is not installed; see scripts/released"));
    None
}
