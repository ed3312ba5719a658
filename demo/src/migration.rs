//! Shows a live migration while an SSH session from the external network keeps exchanging lines with the guest.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};

use crate::screen::{Screen, print_line};

/// A command whose output shows that the shell is the same, and that the guest has not rebooted.
const IDENTIFY: &str = r#"echo "shell $$ on $(hostname), up for $(cut -d . -f 1 /proc/uptime) s""#;

/// Pause between the round trips that measure the interruption.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);

/// A shell in a guest, over a single TCP connection.
struct SshSession {
    ssh: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl SshSession {
    /// Connects from the external network to `destination`, which is `USER@ADDRESS`.
    fn open(dir: &Path, destination: &str) -> anyhow::Result<SshSession> {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", dir.join("outside").display()));
        command.args(["ssh", "-F", "none", "-i"]).arg(dir.join("alice"));
        for option in [
            "BatchMode=yes",
            "IdentitiesOnly=yes",
            "LogLevel=ERROR",
            // The external network is private to the demo.
            "StrictHostKeyChecking=no",
            "UserKnownHostsFile=/dev/null",
            // A broken connection must end the demo instead of blocking it.
            "ConnectTimeout=60",
            "ServerAliveInterval=20",
        ] {
            command.args(["-o", option]);
        }
        command.args([destination, "sh"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut ssh = command.spawn().context("running ssh (package openssh-client)")?;
        let (input, output) = ssh.stdin.take().zip(ssh.stdout.take()).context("ssh has no pipes")?;
        Ok(SshSession { ssh, input, output: BufReader::new(output) })
    }

    /// Runs a command that prints one line, and returns the line.
    fn ask(&mut self, command: &str) -> anyhow::Result<String> {
        let mut line = String::new();
        if writeln!(self.input, "{command}").is_err() || self.output.read_line(&mut line)? == 0 {
            bail!("the SSH connection to the guest was lost");
        }
        Ok(line.trim_end().to_owned())
    }

    /// Exchanges lines with the guest until `is_done`, and returns the time of each round trip.
    fn probe(&mut self, is_done: impl Fn() -> bool) -> anyhow::Result<Vec<Duration>> {
        let mut round_trips = Vec::new();
        while !is_done() {
            let sent_at = Instant::now();
            self.ask("echo")?;
            round_trips.push(sent_at.elapsed());
            std::thread::sleep(PROBE_INTERVAL);
        }
        Ok(round_trips)
    }
}

impl Drop for SshSession {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.ssh.kill();
        let _ = self.ssh.wait();
    }
}

/// Migrates `guest` to the other host while a session to `destination` (`USER@ADDRESS`) stays open.
///
/// # Errors
/// If the migration fails or the connection is lost.
pub(crate) fn show(dir: &Path, screen: &Screen, guest: &str, destination: &str) -> anyhow::Result<()> {
    print_line(&format!(
        "\nAlice opens an SSH session to {guest}'s public address, and the operator moves {guest} to the other host."
    ));
    let mut session = SshSession::open(dir, destination)?;
    print_line(&format!("\n  {destination}: {}", session.ask(IDENTIFY)?));
    let resource = format!("acme/demo/{guest}");
    let round_trips = std::thread::scope(|scope| {
        let migration = scope.spawn(|| screen.run(&["--context", "operator", "migrate", &resource]));
        let round_trips = session.probe(|| migration.is_finished());
        migration.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        round_trips
    })?;
    print_line(&format!("\n  {destination}: {}", session.ask(IDENTIFY)?));
    let slowest = round_trips.iter().max().map_or(0.0, Duration::as_secs_f64);
    screen.done(&format!(
        "the SSH session stayed open: {} round trips during the migration, the slowest in {slowest:.2} s",
        round_trips.len()
    ));
    screen.run(&["--context", "operator", "migration", "list"])
}
