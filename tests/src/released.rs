//! The programs of the last release, for the tests of rolling upgrades.

use std::path::PathBuf;

use crate::skip::skip;
use rempart_lab::target_directory;

/// The commit of the last release.
pub const LAST_RELEASE: &str = "de0ae4b2";

/// Returns the directory with the programs of the last release, or marks the running test as skipped.
///
/// `scripts/released` puts them there.
pub fn released_programs() -> Option<PathBuf> {
    let directory = target_directory().join("released").join(LAST_RELEASE);
    if directory.is_dir() {
        return Some(directory);
    }
    skip(&format!("release-{LAST_RELEASE} is not installed; see scripts/released"));
    None
}
