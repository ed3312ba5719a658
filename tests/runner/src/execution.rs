//! Runs tests as processes, and classifies their outcomes.

use std::io::{Read as _, Seek as _};
use std::num::NonZero;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::discovery::Test;
use crate::suite::Suite;

/// Start of the line that a test prints when a prerequisite is missing. The reason follows.
const SKIP_MARKER: &str = "SKIPPED: ";

/// Time after which a test is killed, in the notation of `timeout`.
const TIME_LIMIT: &str = "25m";

/// The same for soak parts with ignored tests, which build images and emulate whole servers.
const LONG_TIME_LIMIT: &str = "50m";

/// Largest number of failures that are retried. More than these are not caused by a busy machine.
const MAX_RETRIES: usize = 5;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Passed,
    /// Failed beside other tests, and passed when retried alone.
    Flaky,
    Failed,
    Skipped {
        reason: String,
    },
}

pub(crate) struct TestResult<'a> {
    pub(crate) test: &'a Test,
    pub(crate) outcome: Outcome,
    pub(crate) duration: Duration,
}

/// Runs `tests` in order, `jobs` at a time, and prints a line for each.
pub(crate) fn run_all<'a>(tests: &'a [Test], suite: &Suite, jobs: usize) -> Vec<TestResult<'a>> {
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
        let work = || std::iter::from_fn(next).map(|test| run_one(test, suite)).collect::<Vec<_>>();
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        let results: Vec<_> = workers.into_iter().map(thread::ScopedJoinHandle::join).collect();
        finished.store(true, Ordering::Relaxed);
        results.into_iter().flat_map(|results| results.expect("a worker does not panic")).collect()
    });

    let failed: Vec<_> = results.iter_mut().filter(|result| result.outcome == Outcome::Failed).collect();
    if suite.retry && failed.len() <= MAX_RETRIES {
        for result in failed {
            println!("Retrying {} alone", result.test.id);
            if run_one(result.test, suite).outcome == Outcome::Passed {
                result.outcome = Outcome::Flaky;
            }
        }
    }
    results
}

fn run_one<'a>(test: &'a Test, suite: &Suite) -> TestResult<'a> {
    let start = Instant::now();
    let (outcome, output) =
        execute(test, suite).unwrap_or_else(|error| (Outcome::Failed, format!("cannot run it: {error}\n")));
    let duration = start.elapsed();
    let (label, details) = match outcome {
        Outcome::Passed | Outcome::Flaky => ("pass", ""),
        Outcome::Skipped { .. } => ("skip", ""),
        Outcome::Failed => ("FAIL", output.as_str()),
    };
    print!("{label} {:>7.2} s  {}\n{details}", duration.as_secs_f64(), test.id);
    TestResult { test, outcome, duration }
}

/// Returns the outcome of one run, and the test's output.
fn execute(test: &Test, suite: &Suite) -> std::io::Result<(Outcome, String)> {
    // Not a pipe: a daemon that outlives a crashed test would keep it open.
    let mut log = tempfile::tempfile()?;
    let mut command = Command::new("timeout");
    let limit = if suite.include_ignored { LONG_TIME_LIMIT } else { TIME_LIMIT };
    command.args(["--foreground", "--verbose", "--signal=KILL", limit]).arg(&test.program);
    command.args(["--exact", &test.name, "--nocapture"]);
    command.args(suite.include_ignored.then_some("--include-ignored"));
    command.envs(suite.env.iter().filter(|(name, _)| std::env::var_os(name).is_none()));
    command.current_dir(&test.directory).stdin(Stdio::null());
    let status = command.stdout(log.try_clone()?).stderr(log.try_clone()?).status()?;
    let mut output = Vec::new();
    log.rewind()?;
    log.read_to_end(&mut output)?;
    let output = String::from_utf8_lossy(&output).into_owned();
    Ok((if status.success() { classify(&output) } else { Outcome::Failed }, output))
}

/// Classifies a run whose exit status was zero.
fn classify(output: &str) -> Outcome {
    let after = |marker: &str| output.lines().find_map(|line| Some(line.split_once(marker)?.1));
    // A test that runs itself again prints two result lines; the last is its own.
    let result = output.lines().rfind(|line| line.starts_with("test result: ok.")).unwrap_or_default();
    if result.contains(" 1 ignored") {
        Outcome::Skipped { reason: after(" ... ignored, ").unwrap_or("marked #[ignore]").to_owned() }
    } else if !result.contains(" 1 passed") {
        Outcome::Failed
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
        assert_eq!(classify("test result: ok. 0 passed; 0 failed; 0 ignored;"), Outcome::Failed);
        assert_eq!(classify("running 1 test\n"), Outcome::Failed, "it called exit(0)");
    }
}
