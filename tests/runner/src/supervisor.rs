//! Runs one test, and then kills every process that the test has left behind.
//!
//! A test that is killed cannot stop its daemons, and those leave its process group and clear their environment. The runner therefore
//! starts itself once for each test, as a subreaper: the kernel makes that process the parent of all the test's orphans, and of
//! nothing else.

use std::ffi::OsString;
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{fs, io, thread};

use anyhow::Context as _;
use rustix::io::Errno;
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitOptions, getpid, kill_process, pidfd_open, pidfd_send_signal,
    set_child_subreaper, wait,
};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

/// Returns the command that supervises the program and arguments which the caller appends.
///
/// The caller must keep the child's standard input open, because the test is killed when that closes. The supervisor has a process
/// group of its own, so it outlives a Ctrl-C that ends the runner.
pub(crate) fn command(time_limit: Duration) -> Command {
    // Unlike its path, this link still leads to the runner after a rebuild.
    let mut command = Command::new("/proc/self/exe");
    command.args(["--supervise", &time_limit.as_secs().to_string(), "--"]);
    command.stdin(Stdio::piped()).process_group(0);
    command
}

/// Runs `test`, which is a program with its arguments. Returns whether it succeeded, once none of its processes is left.
pub(crate) fn supervise(time_limit: Duration, test: &[OsString]) -> anyhow::Result<bool> {
    let (program, arguments) = test.split_first().context("there is no program to supervise")?;
    set_child_subreaper(Some(getpid()))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let reason_to_kill = {
        let _context = runtime.enter();
        watch_for_reason_to_kill(time_limit)?
    };
    // In a process group of its own, the test cannot signal the supervisor by accident.
    let child = Command::new(program).args(arguments).stdin(Stdio::null()).process_group(0).spawn();
    let test_pid = Pid::from_child(&child.with_context(|| format!("starting {}", program.display()))?);
    // Unlike the id, this handle cannot pass to another process once the test has been reaped.
    let test_handle = pidfd_open(test_pid, PidfdFlags::empty())?;
    thread::spawn(move || {
        let reason = runtime.block_on(reason_to_kill);
        // The test must end even if it has filled the disk that holds its output.
        let _ = writeln!(io::stderr(), "Killing the test, because {reason}.");
        pidfd_send_signal(test_handle, Signal::KILL)
    });

    // Orphans are reaped as they end, because a test may be waiting for one to disappear.
    let status = loop {
        match wait(WaitOptions::empty())? {
            Some((pid, status)) if pid == test_pid => break status,
            _ => {}
        }
    };
    kill_descendants()?;
    if let Some(signal) = status.terminating_signal() {
        eprintln!("The test ended with signal {signal}.");
    }
    Ok(status.exit_status() == Some(0))
}

/// Returns a future that yields the reason to kill the test. The signals that would end this process are caught from now on.
fn watch_for_reason_to_kill(time_limit: Duration) -> io::Result<impl Future<Output = String>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut hang_up = signal(SignalKind::hangup())?;
    let (sender, input_closed) = oneshot::channel();
    thread::spawn(move || sender.send(io::copy(&mut io::stdin(), &mut io::sink())));
    Ok(async move {
        tokio::select! {
            () = tokio::time::sleep(time_limit) => format!("it has reached its time limit of {} s", time_limit.as_secs()),
            _ = input_closed => "the runner has ended".to_owned(),
            _ = terminate.recv() => "of SIGTERM".to_owned(),
            _ = interrupt.recv() => "of SIGINT".to_owned(),
            _ = hang_up.recv() => "of SIGHUP".to_owned(),
        }
    })
}

/// Kills this process's children until none is left. Their own children take their place as they die.
fn kill_descendants() -> anyhow::Result<()> {
    loop {
        // A child's id cannot be reused before it is reaped, which only this thread does.
        for child in fs::read_to_string("/proc/thread-self/children")?.split_whitespace() {
            kill_process(Pid::from_raw(child.parse()?).context("a child has the id 0")?, Signal::KILL)?;
        }
        match wait(WaitOptions::empty()) {
            Ok(_) => {}
            Err(Errno::CHILD) => return Ok(()),
            Err(error) => return Err(error.into()),
        }
    }
}
