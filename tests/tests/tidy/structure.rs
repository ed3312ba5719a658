//! Checks file sizes, file names, module docs and the use of `unsafe`.

use crate::rust;
use crate::tree::{SourceFile, SourceTree};
use crate::{Exceptions, Finding, stale};

const MAX_LINES: usize = 500;

/// Longer files that are better in one piece, and why.
const LONG: Exceptions = &[];

pub(crate) fn short_files(tree: &SourceTree) -> Vec<Finding> {
    check_lengths(tree, LONG)
}

fn check_lengths(tree: &SourceTree, exceptions: Exceptions) -> Vec<Finding> {
    let long: Vec<(&SourceFile, usize)> = tree
        .rust()
        .filter(|file| !file.is_test())
        .map(|file| (file, file.text.lines().count()))
        .filter(|(_, lines)| *lines > MAX_LINES)
        .collect();
    let needed: Vec<&str> = long.iter().map(|(file, _)| file.path.as_str()).collect();
    let unlisted = long.iter().filter(|(file, _)| !is_listed(exceptions, file));
    unlisted
        .map(|(file, lines)| {
            Finding::new(
                &file.path,
                format!("has {lines} lines, more than {MAX_LINES}"),
                "a file this long mixes several concerns and is hard to review",
                "split it by concern (tests go to a sibling file), or list it with a reason in LONG in \
                 tests/tests/tidy/structure.rs",
            )
        })
        .chain(stale("LONG", exceptions, &needed))
        .collect()
}

fn is_listed(exceptions: Exceptions, file: &SourceFile) -> bool {
    exceptions.iter().any(|(path, _)| *path == file.path)
}

/// Names that do not describe their contents.
const GENERIC_NAMES: &[&str] = &["helper", "helpers", "util", "utils", "common", "misc"];

pub(crate) fn descriptive_names(tree: &SourceTree) -> Vec<Finding> {
    let why = "a module with a generic name accumulates unrelated code";
    let next = "name it after its subject, or move its items to where they are used";
    let mut findings = Vec::new();
    for file in &tree.files {
        let stem = |part: &str| part.split('.').next().unwrap_or(part).to_lowercase();
        if let Some(part) = file.path.split('/').find(|part| GENERIC_NAMES.contains(&stem(part).as_str())) {
            findings.push(Finding::new(&file.path, format!("is called {part}"), why, next));
        }
        if file.is_rust() {
            for at in rust::word_offsets(file.code(), "mod") {
                let name = file.code()[at + 3..].trim_start();
                let name = name.split(|one: char| !one.is_alphanumeric() && one != '_').next().unwrap_or("");
                if GENERIC_NAMES.contains(&name) {
                    findings.push(Finding::new(file.line(at), format!("has a module {name}"), why, next));
                }
            }
        }
    }
    findings
}

pub(crate) fn module_docs(tree: &SourceTree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in tree.rust() {
        // A file of unit tests needs no docs, since it has the same subject as its module.
        let unit_tests =
            file.path.split_once("src/").is_some_and(|(_, inside)| SourceFile::new(inside, "").is_test());
        let opening = file.text.lines().find(|line| !line.trim().is_empty() && !line.starts_with("#!"));
        if !unit_tests && !opening.is_some_and(|line| line.starts_with("//!")) {
            findings.push(Finding::new(
                format!("{}:1", file.path),
                "does not open with //!",
                "the first line states the module's purpose and scope",
                "open it with //! and one sentence; a module with states draws them there",
            ));
        }
    }
    findings
}

/// Files that may use `unsafe`, each with its safety argument. Each also needs `#[allow(unsafe_code)]`, since the workspace denies
/// it.
const UNSAFE: Exceptions = &[
    (
        "agent/src/vm/libvirt/commit.rs",
        "libvirt calls that the binding does not wrap; every argument outlives its call",
    ),
    (
        "agent/src/vm/libvirt/migration.rs",
        "libvirt calls that the binding lacks, or whose result it frees with the wrong allocator",
    ),
    (
        "agent/src/vm/libvirt/disk_errors.rs",
        "a libvirt call that the binding does not wrap; the buffer is large enough for the whole result, which is freed",
    ),
    (
        "agent/src/vm/libvirt/limits.rs",
        "a libvirt call that the binding does not wrap; both parameters outlive the call",
    ),
    ("cli/src/commands/image/in_use.rs", "a query for a file lock; its argument outlives the call"),
    (
        "agent/net/src/kernel/packet.rs",
        "a link-layer socket address, which no library provides; it points to its own array",
    ),
    (
        "agent/src/vm/libvirt/events.rs",
        "libvirt callbacks, which the binding does not wrap; each call documents ownership and lifetimes",
    ),
    (
        "agent/src/vm/libvirt/graphics.rs",
        "libvirt transfers ownership of a file descriptor, which the binding returns as an integer",
    ),
    (
        "controller/src/store/embedded/server.rs",
        "pre_exec makes two async-signal-safe system calls, so that Postgres does not outlive a controller that was killed",
    ),
];

pub(crate) fn unsafe_code(tree: &SourceTree) -> Vec<Finding> {
    check_unsafe(tree, UNSAFE)
}

fn check_unsafe(tree: &SourceTree, exceptions: Exceptions) -> Vec<Finding> {
    let naming: Vec<(&SourceFile, usize)> = tree
        .rust()
        .filter_map(|file| rust::word_offsets(file.code(), "unsafe").next().map(|at| (file, at)))
        .collect();
    let needed: Vec<&str> = naming.iter().map(|(file, _)| file.path.as_str()).collect();
    let unlisted = naming.iter().filter(|(file, _)| !is_listed(exceptions, file));
    unlisted
        .map(|(file, at)| {
            Finding::new(
                file.line(*at),
                "uses unsafe",
                "everyone who edits the file has to verify the invariants that the compiler cannot check",
                "avoid it, or isolate it in a small file and add that file, with its safety argument, to UNSAFE in \
                 tests/tests/tidy/structure.rs",
            )
        })
        .chain(stale("UNSAFE", exceptions, &needed))
        .collect()
}

#[test]
fn long_file_is_reported() {
    let text = "\n".repeat(MAX_LINES + 1);
    let check = |path: &str, text: &str, exceptions, expected: usize| {
        assert_eq!(
            check_lengths(&SourceTree::from_files(&[(path, text)]), exceptions).len(),
            expected,
            "{path}"
        );
    };
    check("api/src/a.rs", &text, &[], 1);
    check("api/src/a.rs", &text[1..], &[], 0);
    check("api/src/a/tests.rs", &text, &[], 0);
    check("api/src/a.rs", &text, &[("api/src/a.rs", "a table")], 0);
    check("api/src/a.rs", "", &[("api/src/a.rs", "a table")], 1);
}

#[test]
fn generic_name_is_reported() {
    let check = |path: &str, text: &str, expected: usize| {
        assert_eq!(
            descriptive_names(&SourceTree::from_files(&[(path, text)])).len(),
            expected,
            "{path}: {text}"
        );
    };
    check("api/src/utils.rs", "", 1);
    check("tests/src/common/mod.rs", "", 1);
    check("scripts/Helper.sh", "", 1);
    check("api/src/a.rs", "mod misc { }", 1);
    check("api/src/commonwealth.rs", "mod utilities; // mod misc", 0);
}

#[test]
fn module_without_docs_is_reported() {
    let check = |path: &str, text: &str, expected: usize| {
        assert_eq!(module_docs(&SourceTree::from_files(&[(path, text)])).len(), expected, "{path}: {text}");
    };
    check("api/src/a.rs", "//! What it is.\nuse b;", 0);
    check("api/src/a.rs", "#![no_std]\n\n//! What it is.", 0);
    check("api/src/a.rs", "use b;\n//! What it is.", 1);
    check("api/src/a.rs", "/// What comes next.", 1);
    check("api/src/a.rs", "", 1);
    check("api/src/a/tests.rs", "use super::*;", 0);
    check("tests/tests/demo.rs", "use std::fs;", 1);
    check("tests/src/lib.rs", "use std::fs;", 1);
}

#[test]
fn unlisted_unsafe_is_reported() {
    let check = |text: &str, exceptions, expected: usize| {
        assert_eq!(
            check_unsafe(&SourceTree::from_files(&[("agent/src/a.rs", text)]), exceptions).len(),
            expected,
            "{text}"
        );
    };
    check("fn f() { unsafe { g() } }", &[], 1);
    check("fn f() { unsafe { g() } }", &[("agent/src/a.rs", "g checks its argument")], 0);
    check("#![allow(unsafe_code)] // unsafe\nlet a = \"unsafe\";", &[], 0);
    check("", &[("agent/src/a.rs", "g checks its argument")], 1);
}
