//! Runs a suite of `tests/suites.toml`: each test in its own process, several at a time.
//!
//! `cargo test` runs one program after the other, does not time single tests, and cannot skip a test at run time. cargo-nextest
//! cannot skip at run time either, and would have to be compiled on every fresh CI machine.

#![allow(clippy::print_stdout)] // The report is this program's output.

mod budget;
mod cargo;
mod discovery;
mod execution;
mod report;
mod rotation;
mod skips;
mod suite;
mod supervisor;
mod table;

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::hash::{BuildHasher as _, RandomState};
use std::num::NonZero;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use clap::Parser;

use crate::discovery::Test;
use crate::execution::TestResult;
use crate::rotation::{Rotation, SoakRun};
use crate::skips::SkipPolicy;
use crate::suite::{Suite, Suites};
use crate::table::Table;

/// Runs a test suite, and ends with `N passed, N failed, N skipped`.
#[derive(Parser)]
struct Arguments {
    /// Name of a suite in tests/suites.toml, or soak-next; lists the soak parts if omitted
    suite: Option<String>,
    /// Build and run only the suite's tests whose names start with one of these, such as e2e::volumes::. A prefix that
    /// matches none of them selects tests of other suites
    prefixes: Vec<String>,
    /// Number of tests that run at once [default: two per core, since tests spend half their time waiting]
    #[arg(long, env = "TEST_JOBS")]
    jobs: Option<NonZero<usize>>,
    /// Write the times of the tests to tests/budget.tsv
    #[arg(long)]
    record_times: bool,
    /// Minutes that soak-next fills with parts
    #[arg(long, env = "SOAK_MINUTES", default_value_t = 30)]
    minutes: u64,
    /// Run the program after `--` as one test, and kill it after this many seconds
    #[arg(long, hide = true)]
    supervise: Option<u64>,
    #[arg(last = true, hide = true)]
    supervised: Vec<OsString>,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let result = match arguments.supervise {
        Some(seconds) => supervisor::supervise(Duration::from_secs(seconds), &arguments.supervised),
        None => run(&arguments),
    };
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("rempart-test-runner: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Returns whether the suite succeeded, or with soak-next all of them.
fn run(arguments: &Arguments) -> anyhow::Result<bool> {
    let mut suites = Suites::built_in()?;
    let Some(name) = arguments.suite.as_deref() else {
        let rotation = Rotation::read(&suites.part_names())?;
        print!("{}", suites.describe_parts(|part| rotation.latest(part)));
        return Ok(true);
    };
    let is_rotation = name == "soak-next";
    if !is_rotation {
        // A misspelt name is refused before the build.
        suites.get(name)?;
    }
    let building = Instant::now();
    let tests = discovery::tests(&arguments.prefixes)?;
    println!("{}", report::stage("discovery of the tests", building.elapsed()));
    if is_rotation {
        run_next_parts(arguments, &mut suites, &tests)
    } else {
        run_suite(arguments, &mut suites, name, tests)
    }
}

/// Runs the soak parts that are due until the time is filled, also after a failure. Returns whether all of them succeeded.
fn run_next_parts(arguments: &Arguments, suites: &mut Suites, tests: &[Test]) -> anyhow::Result<bool> {
    let start = Instant::now();
    let mut done: Vec<String> = Vec::new();
    let mut has_succeeded = true;
    loop {
        let parts = suites.part_names();
        let rotation = Rotation::read(&parts)?;
        let minutes_left = arguments.minutes.saturating_sub(start.elapsed().as_secs() / 60);
        let Some(part) = rotation.next(&parts, &done, minutes_left).map(str::to_owned) else {
            println!("\nSoak parts of this run, in {} minutes:", start.elapsed().as_secs().div_ceil(60));
            for part in &done {
                println!("  {part:<21}{}", rotation.latest(part));
            }
            return Ok(has_succeeded);
        };
        has_succeeded &= run_suite(arguments, suites, &format!("soak.{part}"), tests.to_vec())?;
        done.push(part);
    }
}

/// Runs the suite `name`, which selects from `tests`, and returns whether it succeeded.
fn run_suite(
    arguments: &Arguments,
    suites: &mut Suites,
    name: &str,
    tests: Vec<Test>,
) -> anyhow::Result<bool> {
    let is_whole = arguments.prefixes.is_empty();
    let mut suite = suites.get(name)?.clone();
    let tests = suites.select(&suite, tests, &arguments.prefixes)?;

    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    let jobs = arguments.jobs.or(suite.jobs).map_or(2 * cores, NonZero::get);
    // A small selection leaves cores idle, so it would take less time than in the whole suite.
    suite.cpu_load |= arguments.record_times && tests.len() < jobs;
    println!("{name}: {} tests, {jobs} at a time", tests.len());

    let mut rotation = Rotation::read(&suites.part_names())?;
    let part = name.strip_prefix("soak.");
    let seeds = draw_seeds(&mut suite, |variable| rotation.failing_seed(part?, variable));
    let soak =
        part.filter(|_| is_whole).map(|part| SoakRun::start(seeds).map(|run| (part, run))).transpose()?;
    let save = |rotation: &Rotation, part: &str| -> anyhow::Result<()> {
        Table::update(rotation::PATH, |table| rotation.merge(part, table, &suites.part_names()))
    };
    if let Some((part, run)) = &soak {
        // A part that is killed, for example for lack of memory, must not stay next for ever.
        let mut interrupted = rotation.clone();
        interrupted.record(part, run.clone());
        save(&interrupted, part)?;
    }
    let start = Instant::now();
    let results = execute(suites, suite, &tests, jobs);
    println!("\n{}", report::stage("tests", start.elapsed()));
    if let Some((part, run)) = soak {
        println!("{}", rotation.record(part, run.finish(start.elapsed(), results.as_deref())));
        save(&rotation, part)?;
    }
    let results = match results {
        Ok(results) => results,
        Err(error) => {
            eprintln!("rempart-test-runner: {error:#}");
            return Ok(false);
        }
    };

    let run = if is_whole { name.replace('.', "-") } else { "selection".to_owned() };
    let times = build_directory()?.join(format!("times-{run}.tsv"));
    fs::write(&times, report::times(&results).join("\n") + "\n")
        .with_context(|| format!("writing {}", times.display()))?;
    println!("The time of each test is in {}", times.display());
    if arguments.record_times {
        let count = suites.budget.record(&results, &arguments.prefixes);
        Table::update(budget::PATH, |_| Ok(suites.budget.rows()))?;
        println!(
            "Updated {count} rows of {}; a row needs all of its tests to run and pass. Check the sum with: make check ONLY=tidy::",
            budget::PATH
        );
    } else if name == "test" && is_whole {
        print!("{}", suites.budget.compare(&results));
    }
    print!("{}", report::summary(&results));
    Ok(report::succeeded(&results))
}

/// Replaces each value "random" among the suite's variables with the caller's own, an `earlier` one or a fresh one. Returns these
/// variables as `NAME=VALUE`, separated by spaces.
fn draw_seeds<'a>(suite: &mut Suite, earlier: impl Fn(&str) -> Option<&'a str>) -> String {
    let mut seeds = Vec::new();
    for (name, value) in suite.env.iter_mut().filter(|(_, value)| *value == "random") {
        let given = std::env::var(name).ok().or_else(|| earlier(name).map(str::to_owned));
        *value = given.unwrap_or_else(|| (RandomState::new().hash_one(()) >> 32).to_string());
        println!("{name}={value}");
        seeds.push(format!("{name}={value}"));
    }
    seeds.join(" ")
}

/// Prepares what the suite needs, and runs `tests`.
fn execute<'a>(
    suites: &Suites,
    mut suite: Suite,
    tests: &'a [Test],
    jobs: usize,
) -> anyhow::Result<Vec<TestResult<'a>>> {
    for line in &suite.prepare {
        let status = Command::new("sh").args(["-c", line]).current_dir(table::repository()).status()?;
        ensure!(status.success(), "the preparation `{line}` failed: {status}");
    }
    // Without a seed, proptest draws a new one in every run.
    suite.env.entry("PROPTEST_RNG_SEED".to_owned()).or_insert_with(|| "1".to_owned());
    // For tests/lab/src/shared_fixture.rs. The account of Postgres has to pass through it.
    let fixtures = tempfile::Builder::new().permissions(Permissions::from_mode(0o711)).tempdir()?;
    suite.env.insert("REMPART_TEST_FIXTURES".to_owned(), fixtures.path().display().to_string());

    let mut results = execution::run_all(tests, &suite, jobs, supervisor::command);
    let policy = SkipPolicy {
        expected: &suites.expected_skips,
        unavailable_tools: build_directory()?.with_file_name("test-tools/unavailable"),
        is_strict: std::env::var_os("CI").is_some_and(|value| value == "true"),
    };
    policy.apply(&mut results);
    Ok(results)
}

/// Returns the directory of this program, such as `target/debug`.
fn build_directory() -> anyhow::Result<PathBuf> {
    Ok(std::env::current_exe()?.parent().context("the runner's path has no directory")?.to_owned())
}
