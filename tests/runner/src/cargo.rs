//! Builds test programs: all of them, or only those that a selection needs.
//!
//! Every build resolves the same dependency features, so none of them compiles a second variant of a crate.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use serde::Deserialize;

/// The package that enables the workspace's features when it is selected beside another one.
const FEATURES_PACKAGE: &str = "--package=rempart-test-features";

/// Test programs that start the binaries of other packages, which cargo cannot know.
const NEED_ALL_BINARIES: [&str; 3] = ["e2e", "bench", "ceph_setup"];

/// A compiled program: the fields that we need of cargo's `compiler-artifact` message.
#[derive(Deserialize)]
pub(crate) struct Artifact {
    pub(crate) manifest_path: PathBuf,
    pub(crate) executable: PathBuf,
    pub(crate) target: Target,
    profile: Profile,
}

/// A library, binary, integration test or example of a package.
#[derive(Deserialize)]
pub(crate) struct Target {
    pub(crate) name: String,
    kind: Vec<String>,
    /// Whether cargo builds a test program from it.
    test: bool,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

#[derive(Deserialize)]
struct Workspace {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    targets: Vec<Target>,
}

/// Builds the test programs that can have a test with one of `prefixes`, or all if there are no prefixes.
pub(crate) fn build_test_programs(prefixes: &[String]) -> anyhow::Result<Vec<Artifact>> {
    let mut programs = Vec::new();
    for arguments in workspace()?.build_commands(prefixes)? {
        let messages = cargo(&format!("{arguments} --message-format=json-render-diagnostics"))?;
        let artifacts = messages.lines().filter_map(|line| serde_json::from_str::<Artifact>(line).ok());
        programs.extend(artifacts.filter(|artifact| artifact.profile.test));
    }
    Ok(programs)
}

impl Workspace {
    /// Returns the arguments of each call of cargo.
    fn build_commands(&self, prefixes: &[String]) -> anyhow::Result<Vec<String>> {
        if prefixes.is_empty() {
            return Ok(vec!["build --workspace --bins --tests".to_owned()]);
        }
        for prefix in prefixes {
            ensure!(
                self.test_targets().any(|(_, target)| target.can_match(prefix)),
                "{prefix:?} does not start with the name of a test program. Use PROGRAM::MODULE::, with one of: {}",
                self.test_targets().map(|(_, target)| target.name.as_str()).collect::<Vec<_>>().join(", ")
            );
        }
        let (mut libraries, mut binaries, mut tests) = (String::new(), String::new(), String::new());
        let mut needs_all_binaries = false;
        for (package, target) in self.test_targets() {
            if prefixes.iter().any(|prefix| target.can_match(prefix)) {
                needs_all_binaries |= NEED_ALL_BINARIES.contains(&target.name.as_str());
                match target.kind.first().map(String::as_str) {
                    Some("test") => tests += &format!(" --test={}", target.name),
                    Some("bin") => binaries += &format!(" --bin={}", target.name),
                    _ => libraries += &format!(" --package={}", package.name),
                }
            }
        }
        tests.extend(needs_all_binaries.then_some(" --bins"));
        let commands = [
            ("build --workspace", tests),
            ("test --no-run --workspace", binaries),
            // Cargo cannot select a library by name, only by its package.
            (&format!("test --no-run --lib {FEATURES_PACKAGE}"), libraries),
        ];
        let needed = commands.into_iter().filter(|(_, selection)| !selection.is_empty());
        Ok(needed.map(|(command, selection)| format!("{command}{selection}")).collect())
    }

    fn test_targets(&self) -> impl Iterator<Item = (&Package, &Target)> {
        let all = self.packages.iter().flat_map(|package| std::iter::repeat(package).zip(&package.targets));
        all.filter(|(_, target)| target.test)
    }
}

impl Target {
    fn can_match(&self, prefix: &str) -> bool {
        let own = format!("{}::", self.name);
        own.starts_with(prefix) || prefix.starts_with(&own)
    }
}

fn workspace() -> anyhow::Result<Workspace> {
    Ok(serde_json::from_str(&cargo("metadata --no-deps --format-version=1")?)?)
}

fn cargo(arguments: &str) -> anyhow::Result<String> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    stdout(cargo.args(arguments.split(' ')).arg("--locked").current_dir(env!("CARGO_MANIFEST_DIR")))
}

/// Runs a command, and returns its standard output. Its standard error goes to ours.
pub(crate) fn stdout(command: &mut Command) -> anyhow::Result<String> {
    let output =
        command.stderr(Stdio::inherit()).output().with_context(|| format!("starting {command:?}"))?;
    ensure!(output.status.success(), "{command:?} failed: {}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selection_builds_only_its_own_programs() {
        let workspace = workspace().unwrap();
        let commands =
            |only: &str| workspace.build_commands(&only.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert_eq!(commands("tidy").unwrap(), ["build --workspace --test=tidy"]);
        assert_eq!(commands("e2e::routes:: e2e::calls::").unwrap(), ["build --workspace --test=e2e --bins"]);
        assert_eq!(
            commands("rempart_model::apply:: rempart::").unwrap(),
            [
                "test --no-run --workspace --bin=rempart",
                "test --no-run --lib --package=rempart-test-features --package=rempart-model"
            ]
        );
        assert!(commands("tidy:: volumes::").unwrap_err().to_string().contains("e2e, "));
    }
}
