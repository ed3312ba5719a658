//! Runs a test in a namespace of its own, so that its mounts or network devices end with it.

use std::process::{Command, Stdio};

/// The environment variable that marks a test as running in a private mount namespace.
const IN_NAMESPACE_VARIABLE: &str = "REMPART_TEST_HAS_OWN_MOUNTS";

/// Returns whether the running test has a private mount namespace. If not, runs it again in one, and the caller then returns.
///
/// # Panics
/// When the test fails there.
pub fn has_own_mounts() -> bool {
    is_unshared(&["--mount", "--propagation", "private"])
}

/// Like [`has_own_mounts`], for a network namespace. Its loopback device is down, and it reaches no package mirror, so `prepare`
/// runs beforehand, outside it.
///
/// # Panics
/// When the test fails there.
pub fn has_own_network(prepare: impl FnOnce()) -> bool {
    if std::env::var_os(IN_NAMESPACE_VARIABLE).is_none() {
        prepare();
    }
    is_unshared(&["--net"])
}

/// Does the same with both a network and a mount namespace.
pub fn has_own_network_and_mounts() -> bool {
    has_own_network_and_mounts_after(|| {})
}

/// Like [`has_own_network_and_mounts`], and runs `prepare` beforehand, outside the namespaces.
pub fn has_own_network_and_mounts_after(prepare: impl FnOnce()) -> bool {
    if std::env::var_os(IN_NAMESPACE_VARIABLE).is_none() {
        prepare();
    }
    is_unshared(&["--net", "--mount"])
}

fn is_unshared(flags: &[&str]) -> bool {
    if std::env::var_os(IN_NAMESPACE_VARIABLE).is_some() {
        return true;
    }
    let thread = std::thread::current();
    let name = thread.name().expect("libtest names the thread after the test");
    // The inner run must end with this one, also if the test runner kills it.
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare"]);
    command.args(flags);
    command.arg(std::env::current_exe().expect("the path of this program"));
    command.args(["--exact", name, "--nocapture", "--include-ignored"]).stderr(Stdio::inherit());
    let output = command.env(IN_NAMESPACE_VARIABLE, "1").output().expect("unshare starts");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && report.contains(" 1 passed"), "{name} in its namespace: {report}");
    false
}
