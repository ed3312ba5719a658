//! Child processes of the test lab.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};

use anyhow::{Context as _, bail};
use rustix::process::{Pid, Signal, kill_process};

/// Scrapes a daemon's metrics from the last address in its log; the daemon may have been restarted.
///
/// # Panics
/// If the log has no address, or the daemon does not respond.
pub async fn metrics(log: &str) -> String {
    let line = log
        .lines()
        .rfind(|line| line.contains("metrics are at"))
        .expect("the log contains the metrics address");
    let address = line.split("address=").nth(1).and_then(|rest| rest.split_whitespace().next());
    let url = format!("http://{}/metrics", address.expect("an address"));
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    http.get(url).send().await.expect("a response").text().await.expect("text")
}

/// Returns the path of a workspace binary, which `make build` puts beside this executable. `REMPART_PROGRAMS` overrides
/// the directory, so that release artifacts can be tested and measured unchanged.
///
/// # Errors
/// If the binary is missing or older than its sources, since the test would then run stale code.
pub fn binary(name: &str) -> anyhow::Result<PathBuf> {
    let path = match std::env::var_os("REMPART_PROGRAMS") {
        Some(dir) => PathBuf::from(dir),
        None => own_directory()?,
    }
    .join(name);
    if !path.exists() {
        bail!("{} is not built; run `make build` first", path.display());
    }
    if let Some(changed) = newer_source(&path)? {
        bail!("{} is older than {changed}; run `make build` first", path.display());
    }
    Ok(path)
}

/// Returns the directory in which cargo put the binaries of this build.
fn own_directory() -> anyhow::Result<PathBuf> {
    let own = std::env::current_exe()?;
    let dir = own.parent().context("the path of this executable has no directory")?;
    // A test program is in build/PACKAGE/HASH/out.
    Ok(dir.ancestors().nth(4).filter(|_| dir.ends_with("out")).unwrap_or(dir).to_owned())
}

/// Returns a source file that changed after `binary` was built, according to cargo's dep-info file.
fn newer_source(binary: &Path) -> anyhow::Result<Option<String>> {
    let list = binary.with_extension("d");
    let Ok(list) = fs::read_to_string(&list) else { return Ok(None) };
    let built = fs::metadata(binary)?.modified()?;
    // The format is "binary: source source", with spaces in paths escaped.
    let sources = list.split_once(':').map_or("", |(_, sources)| sources).replace("\\ ", "\0");
    let newer = sources.split_whitespace().map(|source| source.replace('\0', " ")).find(|source| {
        let changed = fs::metadata(source).and_then(|file| file.modified());
        changed.is_ok_and(|changed| changed > built)
    });
    Ok(newer)
}

/// Returns the pids of a process and all its descendants.
pub fn process_tree(root: u32) -> Vec<u32> {
    let mut family = vec![root];
    let mut position = 0;
    while position < family.len() {
        // Children belong to the thread that started them.
        let tasks = fs::read_dir(format!("/proc/{}/task", family[position])).into_iter().flatten().flatten();
        for task in tasks {
            let children = fs::read_to_string(task.path().join("children")).unwrap_or_default();
            family.extend(children.split_whitespace().filter_map(|pid| pid.parse::<u32>().ok()));
        }
        position += 1;
    }
    family
}

/// Returns the total proportional set size (PSS) in KiB, which divides shared pages among the processes that map them.
pub fn pss_kib(pids: &[u32]) -> u64 {
    let pss_of = |pid: &u32| {
        let rollup = fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).unwrap_or_default();
        let line = rollup.lines().find(|line| line.starts_with("Pss:")).unwrap_or_default().to_owned();
        line.split_whitespace().nth(1).and_then(|number| number.parse::<u64>().ok()).unwrap_or(0)
    };
    pids.iter().map(pss_of).sum()
}

/// A running process with its log in a file. Killed when dropped.
pub struct Daemon {
    name: String,
    child: Child,
    log: PathBuf,
    ended: bool,
}

impl Daemon {
    /// Starts `command` and appends its output to `log`.
    ///
    /// # Errors
    /// If the process cannot be started.
    pub fn spawn(name: &str, mut command: Command, log: &Path) -> anyhow::Result<Daemon> {
        let file = OpenOptions::new().create(true).append(true).open(log)?;
        command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
        let child = command.spawn().with_context(|| format!("starting {name}"))?;
        Ok(Daemon { name: name.to_owned(), child, log: log.to_owned(), ended: false })
    }

    /// As [`Daemon::spawn`], with pipes to its standard input and from its standard output.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn spawn_with_pipes(
        name: &str,
        mut command: Command,
        log: &Path,
    ) -> anyhow::Result<(Daemon, ChildStdin, ChildStdout)> {
        let file = OpenOptions::new().create(true).append(true).open(log)?;
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(file);
        let mut child = command.spawn().with_context(|| format!("starting {name}"))?;
        let pipes = child.stdin.take().zip(child.stdout.take());
        let daemon = Daemon { name: name.to_owned(), child, log: log.to_owned(), ended: false };
        let (input, output) = pipes.context("stdin and stdout are not piped")?;
        Ok((daemon, input, output))
    }

    /// Returns the process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the output logged so far.
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Returns the exit status if the process has exited on its own.
    pub fn exited(&mut self) -> Option<ExitStatus> {
        let status = self.child.try_wait().ok().flatten();
        self.ended |= status.is_some();
        status
    }

    /// Describes the process state and each thread's wait channel: a silent process may be dead, stopped or stuck.
    fn state(&mut self) -> String {
        if let Some(status) = self.exited() {
            return format!("which had exited ({status})");
        }
        let process = PathBuf::from(format!("/proc/{}", self.pid()));
        let status = fs::read_to_string(process.join("status")).unwrap_or_default();
        let state = status.lines().find_map(|line| line.strip_prefix("State:")).unwrap_or_default().trim();
        let threads = fs::read_dir(process.join("task")).into_iter().flatten().flatten();
        let waits = threads.map(|thread| {
            let read = |name: &str| fs::read_to_string(thread.path().join(name)).unwrap_or_default();
            format!("{}: {}", read("comm").trim(), read("wchan").trim())
        });
        format!("which was {state} ({})", waits.collect::<Vec<_>>().join(", "))
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) {
        if let Some(pid) = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw) {
            // The child is not reaped while this Daemon exists, so the pid cannot have been reused.
            let _ = kill_process(pid, signal);
        }
    }

    /// Sends SIGKILL and reaps the process.
    pub fn kill(mut self) {
        self.end(Signal::KILL);
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub fn terminate(mut self) -> Option<ExitStatus> {
        self.signal(Signal::TERM);
        self.ended = true;
        self.child.wait().ok()
    }

    fn end(&mut self, signal: Signal) {
        if !self.ended {
            self.signal(signal);
            let _ = self.child.wait();
            self.ended = true;
        }
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let state = if std::thread::panicking() { self.state() } else { String::new() };
        self.end(Signal::KILL);
        if std::thread::panicking() {
            let log = self.log();
            let tail: Vec<&str> = log.lines().rev().take(60).collect();
            let tail: Vec<&str> = tail.into_iter().rev().collect();
            eprintln!("---- end of the log of {}, {state} ----\n{}", self.name, tail.join("\n"));
        }
    }
}

/// Runs a command to completion.
///
/// # Errors
/// If the command fails; the error includes its standard error.
pub fn run(command: &mut Command) -> anyhow::Result<std::process::Output> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    if !output.status.success() {
        bail!("{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    }
    Ok(output)
}
