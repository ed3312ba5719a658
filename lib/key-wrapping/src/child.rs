//! Runs a program that talks to a device, which may hang.

use std::process::Stdio;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::Fault;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the program's output for `input`, which must fit into a pipe. Kills the program at the deadline.
pub(crate) async fn run(command: &mut Command, input: &[u8]) -> Result<Vec<u8>, Fault> {
    let program = command.as_std().get_program().display().to_string();
    let unavailable = |why: &dyn std::fmt::Display| Fault::Unavailable(format!("{program}: {why}"));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().map_err(|error| unavailable(&error))?;
    if let Some(mut stdin) = child.stdin.take() {
        // A program that exits early prints its own error.
        _ = stdin.write_all(input).await;
    }
    let output = tokio::time::timeout(TIMEOUT, child.wait_with_output()).await;
    let output = output.map_err(|_| unavailable(&"timed out"))?.map_err(|error| unavailable(&error))?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    // The libraries of the TPM log first, and its tools then name the cause in a line of this form.
    let stderr = String::from_utf8_lossy(&output.stderr);
    let cause = stderr.lines().find_map(|line| line.strip_prefix("ERROR: "));
    Err(unavailable(&cause.map_or_else(|| output.status.to_string(), str::to_owned)))
}
