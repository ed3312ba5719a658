//! Checks that other programs make. They are tests, so that a missing program counts as a skip instead of going unnoticed.

use std::io::Write as _;
use std::process::Command;

/// Runs a command line in the root of the checkout, and asserts that it succeeds.
fn check(line: &str) {
    let mut words = line.split(' ');
    let program = words.next().expect("a program");
    let output =
        Command::new(program).args(words).current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/..")).output();
    let Ok(output) = output else {
        // The test runner reads this line. `eprintln!` would be captured.
        let _ = writeln!(std::io::stderr(), "\nSKIPPED: {program} is not installed; see scripts/test-tools");
        return;
    };
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{line} failed:\n{stdout}{stderr}");
}

/// Duplicate versions only warn, and are left to `make deny`.
#[test]
fn dependencies_have_allowed_licences_and_sources() {
    check("cargo-deny --locked --log-level error check --hide-inclusion-graph licenses bans sources");
}

#[test]
fn python_is_linted_and_formatted() {
    check(
        "ruff check --no-cache --config model-gateway/tests/ruff.toml model-gateway images demo tests/tests/object_storage",
    );
    check(
        "ruff format --no-cache --check --config model-gateway/tests/ruff.toml model-gateway images demo tests/tests/object_storage",
    );
}
