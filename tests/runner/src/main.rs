//! Runs a suite of `tests/suites.toml`: each test in its own process, several at a time.
//!
//! `cargo test` runs one program after the other, does not time single tests, and cannot skip a test at run time. cargo-nextest
//! cannot skip at run time either, and would have to be compiled on every fresh CI machine.

#![allow(clippy::print_stdout)] // The report is this program's output.

mod cargo;
mod discovery;
mod execution;
mod report;
mod suite;

use std::fs::{self, Permissions};
use std::hash::{BuildHasher as _, RandomState};
use std::num::NonZero;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::ExitCode;
use std::thread;
use std::time::Instant;

use anyhow::Context as _;
use clap::Parser;

use crate::suite::Suites;

/// Runs a test suite, and ends with `N passed, N failed, N skipped`.
#[derive(Parser)]
struct Arguments {
    /// Name of a suite in tests/suites.toml; lists the soak parts if omitted
    suite: Option<String>,
    /// Build and run only the suite's tests whose names start with one of these, such as e2e::volumes::. A prefix that
    /// matches none of them selects tests of other suites
    prefixes: Vec<String>,
    /// Number of tests that run at once [default: two per core, since tests spend half their time waiting]
    #[arg(long, env = "TEST_JOBS")]
    jobs: Option<NonZero<usize>>,
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("rempart-test-runner: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Returns whether the suite succeeded.
fn run(arguments: &Arguments) -> anyhow::Result<bool> {
    let suites = Suites::built_in()?;
    let Some(name) = &arguments.suite else {
        print!("{}", suites.soak_parts());
        return Ok(true);
    };
    let mut suite = suites.get(name)?.clone();
    let tests = suites.select(&suite, discovery::tests(&arguments.prefixes)?, &arguments.prefixes)?;
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    let jobs = arguments.jobs.map_or(2 * cores, NonZero::get);
    println!("{name}: {} tests, {jobs} at a time", tests.len());

    for (name, value) in suite.env.iter_mut().filter(|(_, value)| *value == "random") {
        *value = std::env::var(name).unwrap_or_else(|_| (RandomState::new().hash_one(()) >> 32).to_string());
        println!("{name}={value}");
    }
    // For lib/lab/src/shared_fixture.rs. The account of Postgres has to pass through it.
    let fixtures = tempfile::Builder::new().permissions(Permissions::from_mode(0o711)).tempdir()?;
    suite.env.insert("REMPART_TEST_FIXTURES".to_owned(), fixtures.path().display().to_string());

    let start = Instant::now();
    let results = execution::run_all(&tests, &suite, jobs);
    let run = if arguments.prefixes.is_empty() { name.replace('.', "-") } else { "selection".to_owned() };
    let times = std::env::current_exe()?.with_file_name(format!("times-{run}.tsv"));
    write(&times, &report::times(&results))?;
    println!(
        "\nFinished in {} s. The time of each test is in {}",
        start.elapsed().as_secs(),
        times.display()
    );
    print!("{}", report::summary(&results));
    Ok(report::succeeded(&results))
}

fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    fs::write(path, text).with_context(|| format!("writing {}", path.display()))
}
