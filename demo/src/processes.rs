//! Starts and stops processes that outlive the command that started them.
//!
//! A demo process is identified by a marker variable in its initial environment, which the kernel keeps. So there is no process list
//! that a killed command could leave incomplete, and no risk from pid reuse. `up` itself carries the marker, so all its children
//! inherit it, including one that it was about to wait for when it was killed.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use rustix::process::{Pid, Signal, kill_process};

use rempart_lab::{ExternalNetwork, StorageNetwork};

use crate::directory;
use crate::infrastructure::HOSTS;
use crate::storage;

/// The marker variable. Its value is `DIRECTORY:NAME`.
const MARKER_VARIABLE: &str = "REMPART_DEMO_PROCESS";

/// The time that processes get to exit after SIGTERM, and again after SIGKILL.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

/// The name in the marker of the demo command itself.
const OWN_NAME: &str = "demo";

/// Prefixes of the user's environment variables that are kept. `settings` gives the daemons those of the others that suit them.
const INHERITED_PREFIXES: [&str; 3] = ["REMPART_DEMO_", "REMPART_IMAGE_CACHE", "REMPART_CAPABILITIES_CACHE"];

/// Returns whether this process carries the marker, which its children inherit.
pub(crate) fn is_marked(dir: &Path) -> bool {
    std::env::var(MARKER_VARIABLE).is_ok_and(|mark| mark == marker_value(dir, OWN_NAME))
}

/// Re-executes this command with the marker, and without user settings such as `REMPART_TOKEN` that its children would inherit.
/// Returns only if `exec` fails.
pub(crate) fn reexec_marked(dir: &Path) -> io::Error {
    let own = match std::env::current_exe() {
        Ok(own) => own,
        Err(error) => return error,
    };
    let mut command = Command::new(own);
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("REMPART_") && !INHERITED_PREFIXES.iter().any(|prefix| text.starts_with(prefix)) {
            command.env_remove(&name);
        }
    }
    command.args(std::env::args_os().skip(1)).env(MARKER_VARIABLE, marker_value(dir, OWN_NAME)).exec()
}

/// The time for which a live process may lack its marker: its environment is empty during an `exec`, such as that of `nsenter`.
const EXEC_GRACE: Duration = Duration::from_secs(2);

fn marker_value(dir: &Path, name: &str) -> String {
    format!("{}:{name}", dir.display())
}

/// Starts `command` so that it outlives us.
///
/// # Errors
/// When it does not start.
pub(crate) fn start(dir: &Path, name: &str, mut command: Command) -> anyhow::Result<u32> {
    let log = OpenOptions::new().create(true).append(true).open(log(dir, name))?;
    command.env(MARKER_VARIABLE, marker_value(dir, name));
    // A separate process group shields the child from Ctrl-C in the demo's terminal.
    command.process_group(0).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    let child = command.spawn().with_context(|| format!("starting {name}"))?;
    fs::write(dir.join(format!("{name}.pid")), format!("{}\n", child.id()))?;
    Ok(child.id())
}

/// Returns the path of a process's log file.
pub(crate) fn log(dir: &Path, name: &str) -> PathBuf {
    dir.join(format!("{name}.log"))
}

/// Returns the pid of the process started as `name`, if it is still running.
pub(crate) fn pid(dir: &Path, name: &str) -> Option<u32> {
    let pid = fs::read_to_string(dir.join(format!("{name}.pid"))).ok()?.trim().parse().ok()?;
    let (process, began) = (PathBuf::from(format!("/proc/{pid}")), std::time::Instant::now());
    // The pid may have been reused, so check the marker.
    while !has_word(&process, &marker_value(dir, name)) {
        if !is_alive(&process) || began.elapsed() > EXEC_GRACE {
            return None;
        }
        std::thread::yield_now();
    }
    Some(pid)
}

fn is_alive(process: &Path) -> bool {
    fs::read_to_string(process.join("status")).is_ok_and(|status| !status.contains("State:\tZ"))
}

/// Waits until one of the named processes exits, and returns a message with its last log line. Callers use this to abandon a wait
/// that can no longer succeed.
pub(crate) async fn wait_for_exit(dir: &Path, names: &[&str]) -> String {
    let mut ticker = tokio::time::interval(Duration::from_millis(200));
    loop {
        ticker.tick().await;
        if let Some(name) = names.iter().find(|name| pid(dir, name).is_none()) {
            let log = log(dir, name);
            let output = fs::read_to_string(&log).unwrap_or_default();
            let last = output.lines().last().unwrap_or_default();
            return format!("{name} exited; last line of {}: {last}", log.display());
        }
    }
}

/// Returns whether the process has a marker that starts with `value`. A zombie's environment is empty.
fn has_word(process: &Path, value: &str) -> bool {
    let environment = fs::read(process.join("environ")).unwrap_or_default();
    let start = format!("{MARKER_VARIABLE}={value}");
    environment.split(|byte| *byte == 0).any(|word| word.starts_with(start.as_bytes()))
}

/// Returns the pids of the demo in `dir` whose names start with `prefix`, excluding this process.
fn running(dir: &Path, prefix: &str) -> Vec<i32> {
    let value = marker_value(dir, prefix);
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let matching = processes.filter(|entry| has_word(&entry.path(), &value));
    let pids = matching.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid| u32::try_from(*pid) != Ok(std::process::id())).collect()
}

/// Stops all demo processes, including guests, and removes everything that the demo created.
///
/// # Errors
/// If a process does not exit or a removal fails.
pub(crate) fn down(dir: &Path) -> anyhow::Result<()> {
    storage::stop(dir)?;
    terminate_all(dir)?;
    let hypervisors: Vec<PathBuf> = fs::read_dir(dir)?
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.join("host-uuid").exists() || path.join(".lock").exists())
        .collect();
    let stops: Vec<_> = hypervisors
        .iter()
        .map(|path| {
            let mut command = Command::new(rempart_lab::repository().join("scripts/hypervisor"));
            command.arg("stop").arg(path).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()
        })
        .collect();
    for stop in stops {
        let output = stop.context("running scripts/hypervisor")?.wait_with_output()?;
        if !output.status.success() {
            bail!("stopping a hypervisor: {}", String::from_utf8_lossy(&output.stderr));
        }
    }
    for host in HOSTS {
        rempart_lab::remove_networks(&dir.join(host))?;
    }
    ExternalNetwork::remove(dir)?;
    StorageNetwork::remove(dir)?;
    directory::clear(dir).with_context(|| format!("emptying {}", dir.display()))
}

/// Kills the process started as `name`, and its children.
///
/// # Errors
/// If one of them does not exit.
pub(crate) fn kill(dir: &Path, name: &str) -> anyhow::Result<()> {
    end(dir, name, Signal::KILL)
}

fn terminate_all(dir: &Path) -> anyhow::Result<()> {
    end(dir, "", Signal::TERM)
}

/// Sends `first` to the processes whose names start with `prefix`, then SIGKILL to those that ignore it. Rescans in each round to
/// catch newly spawned children.
fn end(dir: &Path, prefix: &str, first: Signal) -> anyhow::Result<()> {
    let begin = Instant::now();
    let mut signalled = Vec::new();
    loop {
        let running = running(dir, prefix);
        if running.is_empty() {
            return Ok(());
        }
        let overdue = begin.elapsed() > EXIT_TIMEOUT;
        if begin.elapsed() > 2 * EXIT_TIMEOUT {
            bail!(
                "these processes survived SIGKILL: {running:?}. They are blocked in the kernel: see /proc/PID/stack"
            );
        }
        for pid in running {
            if overdue || !signalled.contains(&pid) {
                let signal = if overdue { Signal::KILL } else { first };
                let _ = Pid::from_raw(pid).map(|pid| kill_process(pid, signal));
                signalled.push(pid);
            }
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn started_process_is_listed_as_running() {
        let dir = tempfile::tempdir().expect("a directory");
        let dir = dir.path();
        // Start more processes at once than there are cores, so that some are checked in the middle of `exec`.
        std::thread::scope(|scope| {
            for name in ["a", "b", "c", "d", "e", "f", "g", "h"] {
                scope.spawn(move || {
                    for _ in 0..50 {
                        let mut command = Command::new("sleep");
                        command.arg("60");
                        let started = start(dir, name, command).expect("it starts");
                        assert_eq!(pid(dir, name), Some(started));
                    }
                });
            }
        });
        terminate_all(dir).expect("they end");
    }
}
