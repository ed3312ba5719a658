//! Tests that no daemon outlives the test that started it, however that test ends.

#![allow(clippy::unwrap_used)] // a test: what cannot be unwrapped fails it

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// A daemon as libvirt starts it: in a session of its own, without an environment, and with a child. It prints both ids.
const DAEMON: &str =
    "env -i setsid --fork sh -c 'tail -f /dev/null >/dev/null & echo $$ $!; exec >&-; wait' | head -n 1";

/// A command that never ends.
const HANG: &str = "tail -f /dev/null >/dev/null";

/// Supervises a script that starts a daemon and continues with `then`. Returns the supervisor and the daemon's processes.
fn supervise(seconds: &str, then: &str) -> (Child, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rempart-test-runner"));
    command.args(["--supervise", seconds, "--", "sh", "-c", &format!("{DAEMON}; {then}")]);
    // Its messages meet a full disk.
    command.stderr(File::options().write(true).open("/dev/full").unwrap());
    let mut supervisor = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut processes = String::new();
    BufReader::new(supervisor.stdout.take().unwrap()).read_line(&mut processes).unwrap();
    assert_eq!(processes.split_whitespace().count(), 2, "{processes:?}");
    (supervisor, processes)
}

fn count_running(processes: &str) -> usize {
    processes.split_whitespace().filter(|id| Path::new("/proc").join(id).exists()).count()
}

#[test]
fn daemons_end_with_a_test_that_exits_is_signalled_or_reaches_its_time_limit() {
    for (seconds, then, succeeds) in [
        ("600", "true", true),
        ("600", "false", false),
        ("600", "kill 0", false),
        ("600", &format!("kill $PPID; {HANG}"), false),
        ("3", HANG, false),
    ] {
        let (mut supervisor, processes) = supervise(seconds, then);
        let _kept_open = supervisor.stdin.take();
        assert_eq!(supervisor.wait().unwrap().success(), succeeds, "{then}");
        assert_eq!(count_running(&processes), 0, "{then}");
    }
}

#[test]
fn daemons_end_with_the_runner_and_those_of_other_tests_continue() {
    let (mut first, of_first) = supervise("600", HANG);
    let (mut second, of_second) = supervise("600", HANG);
    // Waiting closes the supervisor's standard input, as the end of the runner does.
    assert!(!first.wait().unwrap().success());
    assert_eq!([count_running(&of_first), count_running(&of_second)], [0, 2]);
    second.wait().unwrap();
    assert_eq!(count_running(&of_second), 0);
}
