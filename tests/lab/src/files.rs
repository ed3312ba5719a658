//! Locates the lab's support files, in a checkout or as installed by the package `rempart-demo`.

use std::path::{Path, PathBuf};

/// The package's data directory, laid out like a checkout.
const PACKAGE_DIR: &str = "/usr/share/rempart-demo";

/// Returns whether this binary was installed from the package.
pub fn is_packaged() -> bool {
    std::env::current_exe().is_ok_and(|program| program.starts_with("/usr/bin"))
}

/// Returns the directory that contains `images/`, `packaging/` and `scripts/`.
pub fn repository() -> &'static Path {
    Path::new(if is_packaged() { PACKAGE_DIR } else { concat!(env!("CARGO_MANIFEST_DIR"), "/../..") })
}

/// Returns cargo's build directory.
pub fn target_directory() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| repository().join("target"), PathBuf::from)
}
