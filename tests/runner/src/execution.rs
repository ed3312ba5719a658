//! Runs tests as processes, and classifies their outcomes.

use std::io::{Read as _, Seek as _};
use std::num::NonZero;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::discovery::Test;
use crate::suite::Suite;

/// Start of the line that a test prints when a prerequisite is missing. The reason follows.
const SKIP_MARKER: &str = "SKIPPED: ";

/// Time after which a test is killed.
const TIME_LIMIT: Duration = Duration::from_mins(25);

/// The same for soak parts with ignored tests, which build images and emulate whole servers.
const LONG_TIME_LIMIT: Duration = Duration::from_mins(75);

/// Texts in a panic's message which show that the test gave up waiting for a process: that of the tests' polling functions, tokio's,
/// that of a client or a connection attempt, and that of a socket's read timeout.
const TIMEOUT_MARKERS: [&str; 4] = ["timed out waiting", "Elapsed(())", "TimedOut", "kind: WouldBlock"];

/// Texts in the message of a panic that only passes on that of another process, thread or task.
const RELAY_MARKERS: [&str; 4] =
    [" in its namespace: ", "a scoped thread panicked", "JoinError::Panic", "Any { .. }"];

/// Largest number of failures among which timeouts are retried. More than these are not caused by a busy server.
const MAX_RETRIES: usize = 5;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Passed,
    /// Timed out beside other tests, and passed when retried alone.
    Flaky,
    Failed {
        /// Whether the test gave up waiting, rather than observing something wrong.
        has_timed_out: bool,
    },
    Skipped {
        reason: String,
    },
    /// Skipped because a tool could not be installed.
    Unavailable {
        cause: String,
    },
    /// Skipped in CI without being listed, which counts as a failure.
    UnexpectedSkip {
        reason: String,
    },
}

impl Outcome {
    pub(crate) fn is_failure(&self) -> bool {
        matches!(self, Outcome::Failed { .. } | Outcome::UnexpectedSkip { .. })
    }

    pub(crate) fn is_skip(&self) -> bool {
        matches!(self, Outcome::Skipped { .. } | Outcome::Unavailable { .. })
    }
}

pub(crate) struct TestResult<'a> {
    pub(crate) test: &'a Test,
    pub(crate) outcome: Outcome,
    pub(crate) duration: Duration,
}

/// A function that returns the command which runs a test within a time limit. The test's program and arguments are appended to it.
pub(crate) type Launcher = fn(Duration) -> Command;

/// Runs `tests` in order, `jobs` at a time, and prints a line for each.
pub(crate) fn run_all<'a>(
    tests: &'a [Test],
    suite: &Suite,
    jobs: usize,
    launcher: Launcher,
) -> Vec<TestResult<'a>> {
    let queue = Mutex::new(tests.iter());
    let next = || queue.lock().ok()?.next();
    let finished = AtomicBool::new(false);
    let mut results: Vec<TestResult<'a>> = thread::scope(|scope| {
        let busy_threads =
            if suite.cpu_load { thread::available_parallelism().map_or(1, NonZero::get) } else { 0 };
        for _ in 0..busy_threads {
            scope.spawn(|| {
                while !finished.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        let work = || std::iter::from_fn(next).map(|test| run_one(test, suite, launcher)).collect::<Vec<_>>();
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        let results: Vec<_> = workers.into_iter().map(thread::ScopedJoinHandle::join).collect();
        finished.store(true, Ordering::Relaxed);
        results.into_iter().flat_map(|results| results.expect("a worker does not panic")).collect()
    });

    // A violated property is never retried: it may depend on timing, and would then pass. The retry has the same seeds.
    let failed: Vec<_> = results.iter_mut().filter(|result| result.outcome.is_failure()).collect();
    if suite.retry_timeouts && failed.len() <= MAX_RETRIES {
        for result in
            failed.into_iter().filter(|result| result.outcome == Outcome::Failed { has_timed_out: true })
        {
            println!("Retrying {} alone", result.test.id);
            if run_one(result.test, suite, launcher).outcome == Outcome::Passed {
                result.outcome = Outcome::Flaky;
            }
        }
    }
    results
}

fn run_one<'a>(test: &'a Test, suite: &Suite, launcher: Launcher) -> TestResult<'a> {
    let start = Instant::now();
    let (outcome, output) = execute(test, suite, launcher).unwrap_or_else(|error| {
        (Outcome::Failed { has_timed_out: false }, format!("cannot run it: {error}\n"))
    });
    let duration = start.elapsed();
    let (label, details) = match &outcome {
        outcome if outcome.is_failure() => ("FAIL", output.as_str()),
        outcome if outcome.is_skip() => ("skip", ""),
        _ => ("pass", ""),
    };
    print!("{label} {:>7.2} s  {}\n{details}", duration.as_secs_f64(), test.id);
    TestResult { test, outcome, duration }
}

/// Returns the outcome of one run, and the test's output.
fn execute(test: &Test, suite: &Suite, launcher: Launcher) -> std::io::Result<(Outcome, String)> {
    let mut log = tempfile::tempfile()?;
    let mut command = launcher(if suite.include_ignored { LONG_TIME_LIMIT } else { TIME_LIMIT });
    command.arg(&test.program).args(["--exact", &test.name, "--nocapture"]);
    command.args(suite.include_ignored.then_some("--include-ignored"));
    command.envs(suite.env.iter().filter(|(name, _)| std::env::var_os(name).is_none()));
    command.current_dir(&test.directory).stdout(log.try_clone()?).stderr(log.try_clone()?);
    let mut child = command.spawn()?;
    // Otherwise `wait` would close it, which tells the supervisor that the runner has ended.
    let _input = child.stdin.take();
    let status = child.wait()?;
    let mut output = Vec::new();
    log.rewind()?;
    log.read_to_end(&mut output)?;
    let output = String::from_utf8_lossy(&output).into_owned();
    let outcome = if status.success() {
        classify(&output)
    } else {
        Outcome::Failed { has_timed_out: has_timed_out(&output) }
    };
    Ok((outcome, output))
}

/// Returns whether a test panicked only because of timeouts. A daemon's panic, which the test prints with its log, is a real failure
/// even though the test merely waited in vain. Only the first line of a message counts, because the history that follows a violation
/// may mention timeouts too.
fn has_timed_out(output: &str) -> bool {
    let has_any = |message: &str, markers: &[&str]| markers.iter().any(|marker| message.contains(marker));
    let lines = output.lines().zip(output.lines().skip(1).chain([""]));
    let messages = lines.filter(|(line, _)| line.contains("panicked at ")).map(|(_, message)| message);
    let mut causes = messages.filter(|message| !has_any(message, &RELAY_MARKERS)).peekable();
    causes.peek().is_some() && causes.all(|message| has_any(message, &TIMEOUT_MARKERS))
}

/// Classifies a run whose exit status was zero.
fn classify(output: &str) -> Outcome {
    let after = |marker: &str| output.lines().find_map(|line| Some(line.split_once(marker)?.1));
    // A test that runs itself again prints two result lines; the last is its own.
    let result = output.lines().rfind(|line| line.starts_with("test result: ok.")).unwrap_or_default();
    if result.contains(" 1 ignored") {
        Outcome::Skipped { reason: after(" ... ignored, ").unwrap_or("marked #[ignore]").to_owned() }
    } else if !result.contains(" 1 passed") {
        Outcome::Failed { has_timed_out: false }
    } else if let Some(reason) = after(SKIP_MARKER) {
        Outcome::Skipped { reason: reason.to_owned() }
    } else {
        Outcome::Passed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSED: &str = "test a ... ok\n\ntest result: ok. 1 passed; 0 failed; 0 ignored; 0 measured";

    #[test]
    fn only_a_completed_test_passes() {
        let skipped = |reason: &str| Outcome::Skipped { reason: reason.to_owned() };
        assert_eq!(classify(PASSED), Outcome::Passed);
        assert_eq!(classify(&format!("test a ... {SKIP_MARKER}no helm\n{PASSED}")), skipped("no helm"));
        let ignored = "test a ... ignored, needs Go\n\ntest result: ok. 0 passed; 0 failed; 1 ignored;";
        assert_eq!(classify(ignored), skipped("needs Go"));
        assert!(classify("test result: ok. 0 passed; 0 failed; 0 ignored;").is_failure());
        assert!(classify("running 1 test\n").is_failure(), "it called exit(0)");
    }

    /// Runs a script that panics with `message` the first time, and passes from then on.
    fn outcome_after_one_panic(message: &str) -> Outcome {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("test");
        let script = format!(
            "#!/bin/sh\n[ -e ran ] && echo '{PASSED}' && exit\ntouch ran\necho 'thread a panicked at a.rs:1:1:\n{message}'\nexit 101"
        );
        std::fs::write(&program, script).unwrap();
        std::fs::set_permissions(&program, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
        let tests = [Test { program, directory: dir.path().to_owned(), ..Test::default() }];
        let mut suite = Suite::default();
        suite.retry_timeouts = true;
        run_all(&tests, &suite, 1, |_| Command::new("env")).remove(0).outcome
    }

    #[test]
    fn a_timeout_is_retried_but_a_violation_is_not() {
        assert_eq!(outcome_after_one_panic("timed out waiting 120s for a leader"), Outcome::Flaky);
        assert!(outcome_after_one_panic("the history is not linearizable").is_failure());
        let followed_by =
            |message| format!("timed out waiting for a host\nthread b panicked at b.rs:1:1:\n{message}");
        assert!(outcome_after_one_panic(&followed_by("index out of bounds")).is_failure());
        assert_eq!(outcome_after_one_panic(&followed_by("a in its namespace: failed")), Outcome::Flaky);
        assert!(outcome_after_one_panic("a write was lost:\n  timed out waiting for a quorum").is_failure());
    }
}
