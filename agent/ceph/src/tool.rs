//! Runs Ceph's programs with a deadline. Secrets travel in files or on standard input, never in arguments.
//!
//! A deadline limits the wait for Ceph, so the time that a program runs, or waits for a CPU, is added to it. Starting `ceph` alone
//! can take longer than a deadline on an overloaded host, where killing and repeating it would only add to the load.

use std::ffi::{OsStr, OsString};
use std::io::{Read, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;

use crate::CephError;

/// Deadline of a call that sets none.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// The most that a busy CPU adds to a deadline, so that a program in an endless loop is still killed.
const MAX_EXTENSION: Duration = Duration::from_secs(300);
/// Number of lines of error output that an error keeps.
const MESSAGE_LINES: usize = 4;
/// Messages of failures that precede the operation. Their ENOENT refers to a file or the pool, not to the image.
const CONNECTION_FAILURES: &[&str] = &[
    "error opening pool",
    "error opening default pool",
    "couldn't connect to the cluster",
    "couldn't initialize rados",
    "error connecting to the cluster",
    "Error initializing cluster client",
    "unable to open config file",
];

/// One invocation of a program.
pub(crate) struct ToolCall {
    command: Command,
    /// The command line for messages, without the connection's options.
    description: String,
    input: Vec<u8>,
    timeout: Duration,
}

/// The output of a program that succeeded.
pub(crate) struct ToolOutput {
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

/// The configuration and credentials with which `ceph` and `rbd` reach a cluster.
#[derive(Debug, Clone)]
pub(crate) struct ClusterAccess {
    pub(crate) config: PathBuf,
    /// The user's name without `client.`.
    pub(crate) user: String,
    /// `None` leaves the choice to the configuration.
    pub(crate) keyring: Option<PathBuf>,
}

impl ClusterAccess {
    /// Prepares a call of `ceph`, `rbd` or `rados`.
    pub(crate) fn call(&self, program: &str, arguments: &[&str]) -> ToolCall {
        let mut call = ToolCall::new(program, &[]);
        call.command.arg("--conf").arg(&self.config).args(["--id", &self.user]);
        if let Some(keyring) = &self.keyring {
            call.command.arg("--keyring").arg(keyring);
        }
        call.arguments(arguments)
    }

    /// Runs a `ceph` command and returns its output.
    pub(crate) fn ceph(&self, arguments: &[&str]) -> Result<String, CephError> {
        self.call("ceph", arguments).run()
    }

    /// Runs a `ceph` command and parses its JSON output.
    pub(crate) fn query<T: DeserializeOwned>(&self, arguments: &[&str]) -> Result<T, CephError> {
        self.call("ceph", arguments).json()
    }
}

impl ToolCall {
    pub(crate) fn new(program: &str, arguments: &[&str]) -> Self {
        let mut command = Command::new(program);
        // The caller's environment must not select another cluster or user.
        command.env_remove("CEPH_ARGS").env_remove("CEPH_CONF").env_remove("CEPH_KEYRING").env("LC_ALL", "C");
        command.env("TZ", "UTC");
        Self { command, description: program.to_owned(), input: Vec::new(), timeout: DEFAULT_TIMEOUT }
            .arguments(arguments)
    }

    pub(crate) fn arguments(self, arguments: &[&str]) -> Self {
        arguments.iter().fold(self, Self::argument)
    }

    pub(crate) fn argument(mut self, argument: impl AsRef<OsStr>) -> Self {
        self.description = format!("{} {}", self.description, argument.as_ref().display());
        self.command.arg(argument);
        self
    }

    /// Adds the argument `NAME=PATH`.
    pub(crate) fn path_option(self, name: &str, path: &Path) -> Self {
        let mut option = OsString::from(format!("{name}="));
        option.push(path);
        self.argument(option)
    }

    /// Sets the standard input. The deadline does not cover writing more than a pipe holds.
    pub(crate) fn input(mut self, input: impl Into<Vec<u8>>) -> Self {
        self.input = input.into();
        self
    }

    pub(crate) fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Runs the program and returns its standard output.
    pub(crate) fn run(self) -> Result<String, CephError> {
        self.output().map(|output| output.stdout)
    }

    /// Runs the program and parses its JSON output.
    pub(crate) fn json<T: DeserializeOwned>(self) -> Result<T, CephError> {
        let command = self.description.clone();
        let output = self.argument("--format=json").run()?;
        // `rbd` prints nothing for some empty lists.
        serde_json::from_str(if output.trim().is_empty() { "null" } else { &output })
            .map_err(|error| CephError::Unreadable { command, cause: error.to_string() })
    }

    /// Starts a program that runs until its standard input is closed, and discards its output.
    pub(crate) fn start(mut self) -> Result<Child, CephError> {
        self.spawn(Stdio::null)
    }

    fn spawn(&mut self, output: fn() -> Stdio) -> Result<Child, CephError> {
        let program = self.command.get_program().display().to_string();
        let spawned = self.command.stdin(Stdio::piped()).stdout(output()).stderr(output()).spawn();
        spawned.map_err(|cause| CephError::NotStarted { package: package_of(&program), program, cause })
    }

    /// Runs the program, and kills it at the deadline.
    pub(crate) fn output(mut self) -> Result<ToolOutput, CephError> {
        let started = Instant::now();
        let mut child = self.spawn(Stdio::piped)?;
        let pipes = [read_in_background(child.stdout.take()), read_in_background(child.stderr.take())];
        if let Some(mut stdin) = child.stdin.take() {
            // A program that exits without reading reports its own error.
            let _ = stdin.write_all(&self.input);
        }
        // These programs close their output only by exiting.
        let deadline = || started + self.timeout + runnable_time(&child).min(MAX_EXTENSION);
        let [Some(stdout), Some(stderr)] = pipes.map(|pipe| receive_before(&pipe, deadline)) else {
            let _ = child.kill();
            // A process that is blocked on a failing disk survives SIGKILL, so do not wait here.
            thread::spawn(move || child.wait());
            return Err(CephError::TimedOut { command: self.description, timeout: self.timeout });
        };
        let status = child.wait().map_err(CephError::at(self.command.get_program()))?;
        if status.success() {
            return Ok(ToolOutput { stdout, stderr });
        }
        let connected = !CONNECTION_FAILURES.iter().any(|message| stderr.contains(message));
        Err(CephError::Failed {
            command: self.description,
            errno: status.code().filter(|_| connected),
            message: last_lines(&stderr).unwrap_or_else(|| status.to_string()),
        })
    }
}

/// Waits for the contents of a pipe, until a deadline that may be extended meanwhile.
fn receive_before(pipe: &Receiver<String>, deadline: impl Fn() -> Instant) -> Option<String> {
    loop {
        match pipe.recv_timeout(deadline().saturating_duration_since(Instant::now())) {
            Err(RecvTimeoutError::Timeout) if deadline() > Instant::now() => {}
            outcome => return outcome.ok(),
        }
    }
}

/// Returns how long a program's main thread has run or waited for a CPU, or zero if the kernel keeps no such statistics.
fn runnable_time(child: &Child) -> Duration {
    let statistics = std::fs::read_to_string(format!("/proc/{}/schedstat", child.id())).unwrap_or_default();
    let nanoseconds = statistics.split_whitespace().take(2).filter_map(|field| field.parse::<u64>().ok());
    nanoseconds.map(Duration::from_nanos).sum()
}

fn read_in_background(pipe: Option<impl Read + Send + 'static>) -> Receiver<String> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let mut bytes = Vec::new();
        if pipe.is_some_and(|mut pipe| pipe.read_to_end(&mut bytes).is_ok()) {
            let _ = sender.send(String::from_utf8_lossy(&bytes).into_owned());
        }
    });
    receiver
}

/// Returns the end of a program's error output as one line, without progress reports.
pub(crate) fn last_lines(stderr: &str) -> Option<String> {
    let lines = stderr.split(['\n', '\r']).map(str::trim);
    let lines: Vec<&str> = lines.filter(|line| !line.is_empty() && !line.contains("% complete")).collect();
    (!lines.is_empty()).then(|| lines[lines.len().saturating_sub(MESSAGE_LINES)..].join("; "))
}

fn package_of(program: &str) -> &'static str {
    match program {
        "ceph-mon" => "ceph-mon",
        "monmaptool" => "ceph-base",
        "ceph-osd" => "ceph-osd",
        "cryptsetup" => "cryptsetup-bin",
        "wipefs" => "util-linux",
        "systemctl" => "systemd",
        "chown" => "coreutils",
        _ => "ceph-common",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(script: &str, timeout: Duration) -> Result<String, CephError> {
        ToolCall::new("bash", &["-c", script]).timeout(timeout).run()
    }

    #[test]
    fn a_program_that_needs_the_cpu_outlasts_its_deadline() {
        let outcome = run("while ((SECONDS < 5)); do :; done; echo done", Duration::from_secs(3));
        assert_eq!(outcome.unwrap(), "done\n");
    }

    #[test]
    fn a_program_that_waits_is_killed_at_its_deadline() {
        let outcome = run("exec sleep 600", Duration::from_millis(100));
        assert!(matches!(outcome, Err(CephError::TimedOut { .. })), "{outcome:?}");
    }
}
