//! Fixtures that are prepared once per test run, and shared by all its test processes.

use std::fs::File;
use std::path::{Path, PathBuf};

/// Returns the path of the fixture `name`, which the first caller of a run creates with `prepare`.
///
/// Returns `None` outside the test runner, which owns the directory and removes it after the run.
pub(crate) fn shared_fixture(
    name: &str,
    prepare: impl FnOnce(&Path) -> anyhow::Result<()>,
) -> anyhow::Result<Option<PathBuf>> {
    let Some(directory) = std::env::var_os("REMPART_TEST_FIXTURES") else { return Ok(None) };
    let path = Path::new(&directory).join(name);
    let lock = File::create(path.with_extension("lock"))?;
    lock.lock()?;
    if !path.exists() {
        let unfinished = path.with_extension(std::process::id().to_string());
        prepare(&unfinished)?;
        std::fs::rename(unfinished, &path)?;
    }
    Ok(Some(path))
}
