//! Runs the CLI as the tenant of the fixtures with real guests.

use std::path::Path;
use std::process::Command;

use rempart_lab::{Cluster, binary};

/// Returns the command `rempart LINE`, which runs in `home` as alice of the tenant `acme`.
///
/// # Panics
/// If the CLI is not built.
pub fn tenant_command(cluster: &Cluster, home: &Path, line: &str) -> Command {
    let mut command = Command::new(binary("rempart").expect("it is built"));
    command.args(line.split_whitespace()).current_dir(home);
    command.env_clear().env("HOME", home).env("PATH", "/usr/bin:/bin");
    command.env("REMPART_SERVER", cluster.layout.url(1)).env("REMPART_TENANT", "acme");
    command.env("REMPART_TOKEN", cluster.layout.token("alice").expect("a token"));
    command
}

/// Runs a command, and returns its standard output.
///
/// # Panics
/// If the command fails.
#[track_caller]
pub fn stdout_of(command: &mut Command) -> String {
    let output = command.output().expect("it runs");
    let arguments: Vec<_> = command.get_args().collect();
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}
