//! Checks for strings that are forbidden in all or part of the tree. They are built with `concat!` here, so that this file does not
//! break its own rules.

use crate::rust;
use crate::tree::{SourceFile, SourceTree};
use crate::{Exceptions, Finding, stale};

/// Default package and image registries. The tree must not name any, because a site builds from its own mirror.
const REGISTRIES: &[&str] = &[
    concat!("crates", ".io"),
    concat!("npmjs", ".org"),
    concat!("npmjs", ".com"),
    concat!("yarnpkg", ".com"),
    concat!("pypi", ".org"),
    concat!("pythonhosted", ".org"),
    concat!("docker", ".io"),
    concat!("docker", ".com"),
    concat!("quay", ".io"),
    concat!("ghcr", ".io"),
    concat!("gcr", ".io"),
    concat!("registry.terraform", ".io"),
    concat!("hashicorp", ".com"),
    concat!("proxy.golang", ".org"),
    concat!("static.rust-lang", ".org"),
    concat!("debian", ".org/debian"),
    concat!("deb.debian", ".org"),
    concat!("security.debian", ".org"),
];

/// The only source a crate in Cargo.lock may have, as cargo writes it; cargo replaces it by a mirror where one is set.
const CARGO_SOURCE: &str = concat!("\"registry+https://github.com/rust-lang/crates", ".io-index\"");

/// Files in which tools record the URLs that they fetched from.
const FILES_WITH_URLS: &[&str] =
    &["package-lock.json", ".npmrc", "pip.conf", "yarn.lock", "config.toml", "go.sum"];

const WHY_REGISTRIES: &str = "each site builds from its own mirror, whose host name is private";

pub(crate) fn registries(tree: &SourceTree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in &tree.files {
        let name = file.path.rsplit('/').next().unwrap_or("");
        if name == "Cargo.lock" {
            for (number, line) in file.text.lines().enumerate() {
                if line.strip_prefix("source = ").is_some_and(|source| source != CARGO_SOURCE) {
                    let at = format!("{}:{}", file.path, number + 1);
                    let next =
                        "take the crate from the default registry, through cargo's own source replacement";
                    findings.push(Finding::new(
                        at,
                        format!("another registry: {line}"),
                        WHY_REGISTRIES,
                        next,
                    ));
                }
            }
            continue;
        }
        let text = file.text.to_lowercase();
        for host in REGISTRIES {
            if let Some(at) = host_in(&text, host) {
                let next = "remove the URL; it belongs in the tool's local configuration";
                findings.push(Finding::new(
                    line_in(file, &text, at),
                    format!("names {host}"),
                    WHY_REGISTRIES,
                    next,
                ));
            }
        }
        if FILES_WITH_URLS.contains(&name)
            && let Some(at) = text.find("://")
        {
            let next = "configure the tool to omit URLs (npm: omit-lockfile-registry-resolved=true)";
            findings.push(Finding::new(
                line_in(file, &text, at),
                "contains a registry URL",
                WHY_REGISTRIES,
                next,
            ));
        }
    }
    findings
}

fn host_in(text: &str, host: &str) -> Option<usize> {
    let part_of_name = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'-';
    text.match_indices(host).map(|(at, _)| at).find(|at| {
        let before = at.checked_sub(1).and_then(|before| text.as_bytes().get(before));
        let after = text.as_bytes().get(at + host.len());
        !before.is_some_and(part_of_name) && !after.is_some_and(u8::is_ascii_alphanumeric)
    })
}

/// Returns `path:line` for an offset in the lowercased text, whose byte lengths may differ from the original's.
fn line_in(file: &SourceFile, lower: &str, at: usize) -> String {
    format!("{}:{}", file.path, 1 + lower[..at].matches('\n').count())
}

/// Directories in which developers keep their checkouts.
const DEVELOPER_PATHS: &[&str] = &[concat!("/wo", "rk/"), concat!("/ho", "me/"), concat!("/Us", "ers/")];

/// Files that may contain such a path because it refers to another machine, each with that machine.
const PATHS_ELSEWHERE: Exceptions = &[];

pub(crate) fn developer_paths(tree: &SourceTree) -> Vec<Finding> {
    check_paths(tree, PATHS_ELSEWHERE)
}

fn check_paths(tree: &SourceTree, exceptions: Exceptions) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut needed = Vec::new();
    for file in &tree.files {
        let found =
            DEVELOPER_PATHS.iter().find_map(|prefix| absolute(&file.text, prefix).map(|at| (prefix, at)));
        let Some((prefix, at)) = found else { continue };
        needed.push(file.path.as_str());
        if !exceptions.iter().any(|(path, _)| *path == file.path) {
            findings.push(Finding::new(
                file.line(at),
                format!("contains an absolute path below {prefix}"),
                "the path is specific to one computer",
                "make it relative to the file or the repository; a path inside guests goes to PATHS_ELSEWHERE in \
                 tests/tests/tidy/forbidden.rs",
            ));
        }
    }
    findings.extend(stale("PATHS_ELSEWHERE", exceptions, &needed));
    findings
}

/// Returns the offset of an absolute path with this prefix, ignoring `x/prefix` and `$x/prefix`.
fn absolute(text: &str, prefix: &str) -> Option<usize> {
    let part_of_path = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.}/)*".contains(&byte);
    let bytes = text.as_bytes();
    text.match_indices(prefix).map(|(at, _)| at).find(|at| {
        let inside = at.checked_sub(1).is_some_and(|before| part_of_path(bytes[before]));
        // file:///... is absolute.
        let url = text[..*at].ends_with("://");
        let has_name = bytes.get(at + prefix.len()).is_some_and(u8::is_ascii_alphanumeric);
        (!inside || url) && has_name
    })
}

/// Test files that may sleep, because too short a sleep cannot fail a correct program: they poll until a deadline, pace a load, or
/// give a forbidden event time to occur.
const MAY_SLEEP: Exceptions = &[
    (
        "agent/net/tests/packets/trace/guests.rs",
        "polls sockets until every expected answer has arrived; a short nap cannot make a blocked packet arrive",
    ),
    ("agent/ceph/tests/ceph_setup/servers.rs", "`wait_for`: polls until a command succeeds"),
    ("agent/net/tests/packets/lab.rs", "`wait`: polls the kernel"),
    ("agent/src/reconcile/tests.rs", "allows time for a second guest start, which must not happen"),
    ("agent/src/vm/libvirt/tests.rs", "waits until libvirt counts as unresponsive"),
    ("agent/tests/libvirt.rs", "`await_that`: polls for a condition"),
    ("demo/src/migration.rs", "paces the probes of an SSH session"),
    ("tests/tests/object_storage/guard.py", "polls until a deadline, and varies the order of two writes"),
    ("tests/tests/migration/faults.rs", "`wait_for`: polls for a phase that lasts milliseconds"),
    ("tests/tests/migration/figures.rs", "polls libvirtd's state to time the guest's pause"),
    ("controller/src/raft/tests/cluster.rs", "`eventually`: polls a replica's status"),
    (
        "controller/src/store/embedded/tests/crashes.rs",
        "`eventually`; and kills a controller at various moments",
    ),
    ("controller/src/store/projection/tests.rs", "paces entries, so that connections break among them"),
    (
        "controller/src/store/projection/tests/queue.rs",
        "paces a consumer; lets a pusher come to wait before the end",
    ),
    ("model-gateway/tests/gateway.py", "`until`: polls for a condition"),
    ("tests/released/make", "`wait_for`: polls until a command succeeds"),
    ("tests/runner/src/supervisor.rs", "the time limit of a test"),
    ("demo/src/directory.rs", "polls until the children of a killed command release the lock"),
    ("demo/src/processes.rs", "polls until the signalled processes have exited"),
    ("lib/daemon/src/http/tests.rs", "polls for the reset of a connection that the kernel closes silently"),
    ("tests/lab/src/wait.rs", "`until`: the one loop of the cross-crate tests"),
    (
        "tests/tests/bench/fleet/burst.rs",
        "polls until the hosts have all domains; clients that are asked to retry back off",
    ),
    ("tests/tests/bench/fleet/idle.rs", "measures an idle period"),
    (
        "tests/tests/bench/fleet/one.rs",
        "paces polling, so that it does not take CPU time from the measured processes",
    ),
    ("tests/tests/bench/fleet/plane.rs", "until all hosts are in touch; a while at rest is measured"),
    ("tests/tests/bench/fleet/region.rs", "measures an idle period, and paces polling"),
    ("tests/src/fleet/services.rs", "paces samples and retries as an agent does"),
    ("tests/tests/bench/fleet/restart.rs", "paces a client that retries until a server responds"),
    ("tests/tests/bench/fleet/work.rs", "paces polling where no further event may arrive"),
    ("tests/tests/volumes/figures.rs", "paces polling during a measurement"),
    ("tests/tests/capture.rs", "kills an agent at various moments of a copy"),
    (
        "tests/tests/fleet.rs",
        "`on_hosts`: polls the hosts, which have no HTTP API, until they reach the desired state",
    ),
    ("tests/tests/flow.rs", "kills a controller at various moments"),
    ("tests/tests/guest.rs", "kills an agent at various moments"),
    ("tests/tests/host.rs", "stops and continues an agent at various moments"),
    (
        "tests/tests/installed/on-the-server",
        "`until_true`; allows time for a guest start, which must not happen",
    ),
    (
        "tests/tests/power.rs",
        "`one_life`: until the moment at which an agent is killed, which `until` would miss",
    ),
];

pub(crate) fn sleeps(tree: &SourceTree) -> Vec<Finding> {
    check_naps(tree, MAY_SLEEP)
}

fn check_naps(tree: &SourceTree, exceptions: Exceptions) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut needed = Vec::new();
    for file in &tree.files {
        let is_fixture = file.path.starts_with("demo/");
        let code = match (file.is_rust(), file.is_test() || is_fixture) {
            (true, true) => file.code().to_owned(),
            (true, false) => rust::only_tests(file.code()),
            (false, true) if !file.path.ends_with(".md") => file.text.clone(),
            (false, _) => continue,
        };
        let Some(at) =
            ["sleep", "sleep_until"].into_iter().find_map(|word| rust::word_offsets(&code, word).next())
        else {
            continue;
        };
        needed.push(file.path.as_str());
        if !exceptions.iter().any(|(path, _)| *path == file.path) {
            findings.push(Finding::new(
                file.line(at),
                "sleeps in a test",
                "a fixed delay is too short on slow hardware and too long on fast hardware",
                "wait for the event itself (a channel, a watch, paused time), or poll it until a deadline. Where a nap \
                 that is too short cannot fail a right program, list the file in WAITING in tests/tests/tidy/forbidden.rs",
            ));
        }
    }
    findings.extend(stale("WAITING", exceptions, &needed));
    findings
}

/// Programs that kill processes by name.
const KILLERS: &[&str] = &[concat!("pk", "ill"), concat!("kill", "all")];

pub(crate) fn killing_by_name(tree: &SourceTree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in tree.files.iter().filter(|file| !file.path.ends_with(".md")) {
        for killer in KILLERS {
            for at in rust::word_offsets(&file.text, killer) {
                let line_start = file.text[..at].rfind('\n').map_or(0, |newline| newline + 1);
                let remark = file.text[line_start..at].trim_start();
                if remark.starts_with('#') || remark.starts_with("//") {
                    continue;
                }
                findings.push(Finding::new(
                    file.line(at),
                    format!("calls {killer}"),
                    "it also kills unrelated processes with the same name",
                    "end the process you started, by its id, or the group you put it in",
                ));
            }
        }
    }
    findings
}

#[test]
fn registry_host_is_reported() {
    let check = |path: &str, text: &str, expected: usize| {
        assert_eq!(registries(&SourceTree::from_files(&[(path, text)])).len(), expected, "{path}: {text}");
    };
    check("docs/a.md", concat!("from https://Crates", ".IO/x"), 1);
    check("helm/values.yaml", concat!("image: docker", ".io/library/x"), 1);
    check("a.md", "our-registry, mycrates.iota, a crate's io", 0);
    check(
        "Cargo.lock",
        concat!("source = \"registry+https://github.com/rust-lang/crates", ".io-index\"\n"),
        0,
    );
    check("Cargo.lock", "source = \"sparse+https://mirror.example/index/\"\n", 1);
    check("Cargo.lock", "source = \"git+https://forge.example/x\"\n", 1);
    check("console/package-lock.json", "\"resolved\": \"https://mirror.example/x.tgz\"", 1);
    check("console/package-lock.json", "\"version\": \"1.0.0\"", 0);
}

#[test]
fn developer_path_is_reported() {
    let check = |text: &str, exceptions, expected: usize| {
        assert_eq!(
            check_paths(&SourceTree::from_files(&[("scripts/a", text)]), exceptions).len(),
            expected,
            "{text}"
        );
    };
    check(concat!("cd /wo", "rk/main"), &[], 1);
    check(concat!("\"/ho", "me/me/x\""), &[], 1);
    check(concat!("file:///Us", "ers/me"), &[], 1);
    check(concat!("$dir/wo", "rk/x ${dir}/wo", "rk/x a/wo", "rk/x ./ho", "me/x"), &[], 0);
    check(concat!("/ho", "me/debian/.ssh"), &[("scripts/a", "in the guest")], 0);
    check("", &[("scripts/a", "in the guest")], 1);
}

#[test]
fn sleep_in_a_test_is_reported() {
    let check = |path: &str, text: &str, exceptions, expected: usize| {
        assert_eq!(
            check_naps(&SourceTree::from_files(&[(path, text)]), exceptions).len(),
            expected,
            "{path}: {text}"
        );
    };
    check("agent/src/a/tests.rs", "std::thread::sleep(x);", &[], 1);
    check("agent/src/a.rs", "std::thread::sleep(x);", &[], 0);
    check("agent/src/a.rs", "#[cfg(test)] mod tests { fn f() { tokio::time::sleep(x).await } }", &[], 1);
    check("tests/run-demo", "sleep 5", &[], 1);
    check("tests/src/cluster.rs", "Command::new(\"sleep\"); // sleep(5)", &[], 0);
    check("tests/src/cluster.rs", "sleep(x)", &[("tests/src/cluster.rs", "until a port answers")], 0);
    check("tests/src/cluster.rs", "", &[("tests/src/cluster.rs", "until a port answers")], 1);
}

#[test]
fn killing_by_name_is_reported() {
    let check = |path: &str, text: &str, expected: usize| {
        assert_eq!(
            killing_by_name(&SourceTree::from_files(&[(path, text)])).len(),
            expected,
            "{path}: {text}"
        );
    };
    check("scripts/a", concat!("pk", "ill -f libvirtd"), 1);
    check("Makefile", concat!("\t-kill", "all qemu"), 1);
    check("tests/src/a.rs", concat!("Command::new(\"pk", "ill\")"), 1);
    check("scripts/a", concat!("# never pk", "ill\nkill \"$pid\""), 0);
    check("CONTRIBUTING.md", concat!("no pk", "ill"), 0);
}
