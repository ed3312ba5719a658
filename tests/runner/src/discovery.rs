//! Finds the tests of the workspace: cargo names the test programs, and each program lists its tests.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cargo::{self, stdout};

/// One test function.
#[derive(Debug, Clone, Default)]
pub(crate) struct Test {
    /// `PROGRAM::NAME`, unique in the workspace.
    pub(crate) id: String,
    /// Name within the program.
    pub(crate) name: String,
    /// Whether it is marked `#[ignore]`.
    pub(crate) is_ignored: bool,
    pub(crate) program: PathBuf,
    /// Directory of the package, where cargo would run the test.
    pub(crate) directory: PathBuf,
}

/// Builds the test programs that `prefixes` name, or all if there are none, and returns all their tests.
pub(crate) fn tests(prefixes: &[String]) -> anyhow::Result<Vec<Test>> {
    let mut tests = Vec::new();
    for artifact in cargo::build_test_programs(prefixes)? {
        let ignored = list(&artifact.executable, &["--ignored"])?;
        tests.extend(list(&artifact.executable, &[])?.into_iter().map(|name| Test {
            id: format!("{}::{name}", artifact.target.name),
            is_ignored: ignored.contains(&name),
            name,
            program: artifact.executable.clone(),
            directory: artifact.manifest_path.parent().unwrap_or(Path::new(".")).to_owned(),
        }));
    }
    tests.sort_by(|one, other| one.id.cmp(&other.id));
    Ok(tests)
}

fn list(program: &Path, filter: &[&str]) -> anyhow::Result<Vec<String>> {
    let output = stdout(Command::new(program).args(["--list", "--format=terse"]).args(filter))?;
    Ok(output.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
}
