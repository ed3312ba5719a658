//! Checks that `controller/model` uses nothing that could make replicas diverge. Its tests are exempt.

use crate::Finding;
use crate::manifests;
use crate::rust::{self, CodePath};
use crate::tree::SourceTree;

const MODEL: &str = "controller/model/";

/// Libraries for async execution, I/O or randomness.
const LIBRARIES: &[&str] =
    &["tokio", "sqlx", "tonic", "rand", "getrandom", "reqwest", "axum", "rustix", "libc", "futures"];

/// Forbidden path prefixes, each with advice.
const PATHS: &[(&[&str], &str)] = &[
    (&["std", "fs"], "the caller reads files"),
    (&["std", "net"], "the caller has sockets; import addresses one by one"),
    (&["std", "env"], "settings that matter are in the State"),
    (&["std", "thread"], "the caller has threads"),
    (&["std", "process"], "the caller has processes"),
];

/// Plain data types that are allowed despite their prefix.
const ALLOWED_TYPES: &[&[&str]] = &[
    &["std", "net", "IpAddr"],
    &["std", "net", "SocketAddr"],
    &["std", "net", "Ipv4Addr"],
    &["std", "net", "Ipv6Addr"],
    &["std", "net", "AddrParseError"],
];

/// Identifiers that are forbidden anywhere in a path, each with advice.
const FORBIDDEN_WORDS: &[(&str, &str)] = &[
    ("SystemTime", "time comes with the entry; State's clock is core.clock"),
    ("Instant", "time comes with the entry; deadlines run on the leader"),
    ("HashMap", "its order differs between replicas; use imbl::OrdMap or BTreeMap"),
    ("HashSet", "its order differs between replicas; use imbl::OrdSet or BTreeSet"),
    ("RandomState", "randomness comes with the entry"),
    ("f32", "floats are not the same everywhere; use integers"),
    ("f64", "floats are not the same everywhere; use integers"),
    ("now_v6", "identifiers are minted by the leader and come with the entry"),
    ("now_v7", "identifiers are minted by the leader and come with the entry"),
    ("new_v4", "identifiers are minted by the leader and come with the entry"),
];

const WHY: &str = "every replica applies the same entries and must arrive at the same State; so nothing may enter but \
                   State and entry";

pub(crate) fn rule(tree: &SourceTree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in tree.below(MODEL) {
        if file.path.ends_with("/Cargo.toml") {
            // Dev-dependencies count too, because they would put the library within reach.
            for dependency in manifests::dependencies(file) {
                if LIBRARIES.contains(&dependency.name.as_str()) {
                    let message = format!("the model depends on {}", dependency.name);
                    findings.push(Finding::new(
                        dependency.location,
                        message,
                        WHY,
                        "remove it, and move the side effect to the caller",
                    ));
                }
            }
        }
        if !file.is_rust() || file.is_test() || file.path.starts_with("controller/model/benches/") {
            continue;
        }
        let code = rust::without_tests(file.code());
        let mut add = |at: usize, message: &str, next: &str| {
            findings.push(Finding::new(file.line(at), format!("the model uses {message}"), WHY, next));
        };
        for path in rust::paths(&code) {
            if LIBRARIES.contains(&path.first()) && (path.imported || path.segments.len() > 1) {
                add(path.offset, path.first(), "move the side effect to the caller");
            }
            let impure = PATHS.iter().find(|(prefix, _)| path.starts_with(prefix));
            if let Some((prefix, next)) =
                impure.filter(|_| !ALLOWED_TYPES.iter().any(|plain| path.starts_with(plain)))
            {
                add(path.offset, &prefix.join("::"), next);
            }
            if let Some((word, next)) = FORBIDDEN_WORDS.iter().find(|(word, _)| mentions(&path, word)) {
                add(path.offset, word, next);
            }
        }
        for at in float_literals(&code) {
            add(at, "a floating-point number", "floats are not the same everywhere; use integers");
        }
    }
    findings
}

fn mentions(path: &CodePath, word: &str) -> bool {
    path.segments.iter().any(|segment| segment == word)
}

/// Returns the offsets of float literals such as `1.5` and `1f64`, but not `x.0.1` or `0..1`.
fn float_literals(code: &str) -> Vec<usize> {
    let bytes = code.as_bytes();
    let digit = |at: usize| bytes.get(at).is_some_and(u8::is_ascii_digit);
    let mut found = Vec::new();
    let mut at = 0;
    while at < bytes.len() {
        if !rust::is_word(bytes[at]) {
            at += 1;
            continue;
        }
        let start = at;
        while at < bytes.len() && rust::is_word(bytes[at]) {
            at += 1;
        }
        let hexadecimal = code[start..].starts_with("0x");
        let suffixed = !hexadecimal && (code[..at].ends_with("f32") || code[..at].ends_with("f64"));
        let after_dot = start > 0 && bytes[start - 1] == b'.' && !(start > 1 && bytes[start - 2] == b'.');
        let fraction = bytes.get(at) == Some(&b'.') && digit(at + 1) && !after_dot;
        if digit(start) && (suffixed || fraction) {
            found.push(start);
        }
    }
    found
}

#[test]
fn impurity_is_reported() {
    let check = |text: &str, expected: usize| {
        let findings = rule(&SourceTree::from_files(&[("controller/model/src/apply/put.rs", text)]));
        assert_eq!(findings.len(), expected, "{text}: {findings:?}");
    };
    check("use tokio::sync::Notify;", 1);
    check("use std::net; let a = std::net::TcpStream::connect(b);", 2);
    check("use std::{fs, collections::BTreeMap};", 1);
    check("use std::collections::{HashMap, HashSet};", 2);
    check("let now = std::time::Instant::now();", 1);
    check("use std::time::{Duration, SystemTime};", 1);
    check("let uid = Uuid::now_v7();", 1);
    check("let share: f64 = taken as f64;", 2);
    check("let share = 1.5; let other = 1f32;", 2);
    check("let x = pair.0.1 + tuple.1; for i in 0..1 {} let hex = 0x1f32; rand(1)", 0);
    check(
        "use std::time::Duration; use std::net::{Ipv4Addr, Ipv6Addr}; // HashMap\nlet a = \"f64\"; struct Instance;",
        0,
    );
    check("#[cfg(test)] mod tests { use std::collections::HashMap; }", 0);
}

#[test]
fn impurity_is_reported_in_the_manifest_and_ignored_in_tests() {
    let manifest = "[package]\nname = \"rempart-model\"\n[dev-dependencies]\nrand.workspace = true\n";
    assert_eq!(rule(&SourceTree::from_files(&[("controller/model/Cargo.toml", manifest)])).len(), 1);
    assert_eq!(
        rule(&SourceTree::from_files(&[("controller/model/src/apply/tests.rs", "use std::fs;")])).len(),
        0
    );
    assert_eq!(rule(&SourceTree::from_files(&[("controller/src/run.rs", "use std::fs;")])).len(), 0);
}
