//! Finds the tests of the workspace: cargo names the test programs, and each program lists its tests.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use serde::Deserialize;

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

/// The fields that we need of cargo's `compiler-artifact` message.
#[derive(Deserialize)]
struct Artifact {
    manifest_path: PathBuf,
    executable: PathBuf,
    target: Target,
    profile: Profile,
}

#[derive(Deserialize)]
struct Target {
    name: String,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

/// Builds the workspace if necessary, and returns all its tests.
pub(crate) fn all_tests() -> anyhow::Result<Vec<Test>> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(["build", "--workspace", "--all-targets", "--locked"]);
    cargo.arg("--message-format=json-render-diagnostics").current_dir(env!("CARGO_MANIFEST_DIR"));
    let messages = stdout(&mut cargo)?;
    let artifacts = messages.lines().filter_map(|line| serde_json::from_str::<Artifact>(line).ok());
    let mut tests = Vec::new();
    for artifact in artifacts.filter(|artifact| artifact.profile.test) {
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

fn stdout(command: &mut Command) -> anyhow::Result<String> {
    let output =
        command.stderr(Stdio::inherit()).output().with_context(|| format!("starting {command:?}"))?;
    ensure!(output.status.success(), "{command:?} failed: {}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}
