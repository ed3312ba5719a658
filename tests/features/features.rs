//! Keeps this package's dependencies complete.
//!
//! Cargo derives the features of each dependency from the packages that a command selects, so `cargo test -p PACKAGE` compiles its
//! own variant of most crates. This package enables every feature that the workspace uses, and has no library. Selecting it too
//! therefore lets the test runner build one library's tests from the crates that `make test` has compiled.

use std::collections::BTreeSet;
use std::process::Command;

/// Returns a line for each crate that the selected packages use, with its features.
fn resolve(selection: &str) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--frozen", "--prefix=none", "--format={p} [{f}]", selection]);
    // Build dependencies have features of their own, which `cargo tree` does not tell apart.
    cargo.arg("--edges=normal,dev,no-proc-macro");
    let output = cargo.output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).lines().map(|line| line.replace(" (*)", "")).collect()
}

#[test]
fn this_package_enables_all_features_of_the_workspace() {
    let (own, workspace) = (resolve("--package=rempart-test-features"), resolve("--workspace"));
    let incomplete: Vec<_> = own.difference(&workspace).collect();
    assert!(
        incomplete.is_empty(),
        "the workspace enables more features of these crates, so `make test ONLY=` would compile them again: {incomplete:#?}\n\
         Find the cause with `cargo tree --workspace -e features -i CRATE`, and add that dependency to tests/features/Cargo.toml"
    );
}
