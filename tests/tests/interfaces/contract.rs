//! Represents a released interface as lines of text, and checks that the current one is compatible.
//!
//! | line | allowed changes |
//! |---|---|
//! | `SUBJECT needs WHAT` | may be removed; adding one to an existing subject fails, because accepted input would be refused |
//! | `SUBJECT at most NUMBER UNIT` | the number may grow, or the line be removed |
//! | `SUBJECT at least NUMBER UNIT` | the number may fall, or the line be removed |
//! | `SUBJECT has only MEMBERS` | none, because released programs build, match or parse the subject exhaustively |
//! | any other | none |

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Lines of one interface.
pub(crate) type Lines = BTreeSet<String>;

const NEEDS: &str = " needs ";
const AT_MOST: &str = " at most ";
const AT_LEAST: &str = " at least ";

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("released/interfaces").join(name)
}

/// Returns the lines of the file `name`.
pub(crate) fn released(name: &str) -> Lines {
    std::fs::read_to_string(path(name)).unwrap_or_default().lines().map(str::to_owned).collect()
}

/// Compares `today` with the file `name`. If `INTERFACES_WRITE` is set, updates the file, but only if nothing is broken.
pub(crate) fn check_compatible(name: &str, today: &Lines) {
    let (file, broken) = (path(name), breaking_changes(&released(name), today));
    assert!(
        broken.is_empty(),
        "{name}: programs and scripts written for a released Rempart would stop working:\n  {}\nKeep what they use, and add beside it. \
         Where a line is no promise after all, remove it from tests/released/interfaces/{name} by hand, and say why in the commit",
        broken.join("\n  ")
    );
    if std::env::var_os("INTERFACES_WRITE").is_some() {
        let text: String = today.iter().flat_map(|line| [line, "\n"]).collect();
        std::fs::write(&file, text).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    }
    assert!(file.exists(), "{} is not there: write it with INTERFACES_WRITE=1", file.display());
}

/// Numeric bounds, keyed by subject and unit.
type Bounds<'a> = BTreeMap<(&'a str, &'a str), i128>;

fn bounds<'a>(lines: &'a Lines, kind: &str) -> Bounds<'a> {
    let bounds = lines.iter().filter_map(|line| line.split_once(kind));
    let bounds = bounds.map(|(subject, bound)| (subject, bound.split_once(' ').unwrap_or((bound, ""))));
    bounds.filter_map(|(subject, (number, unit))| Some(((subject, unit), number.parse().ok()?))).collect()
}

/// Returns the incompatibilities: removed lines and tightened requirements.
fn breaking_changes(released: &Lines, today: &Lines) -> Vec<String> {
    let mut broken = Vec::new();
    let is_old = |subject: &str| {
        let mut rests = released.iter().filter_map(|line| line.strip_prefix(subject));
        rests.any(|rest| !rest.starts_with(|next: char| next.is_alphanumeric() || "-_".contains(next)))
    };
    for line in released.difference(today) {
        if ![NEEDS, AT_MOST, AT_LEAST].iter().any(|kind| line.contains(kind)) {
            broken.push(format!("gone: {line}"));
        }
    }
    for line in today.difference(released) {
        if line.split_once(NEEDS).is_some_and(|(subject, _)| is_old(subject)) {
            broken.push(format!("needed now: {line}"));
        }
    }
    for (kind, narrower) in [(AT_MOST, i128::lt as fn(&i128, &i128) -> bool), (AT_LEAST, i128::gt)] {
        let before = bounds(released, kind);
        for ((subject, unit), now) in bounds(today, kind) {
            let is_narrower =
                before.get(&(subject, unit)).map_or_else(|| is_old(subject), |before| narrower(&now, before));
            if is_narrower {
                broken.push(format!("narrower now: {subject}{kind}{now} {unit}").trim_end().to_owned());
            }
        }
    }
    broken
}

#[test]
fn only_removals_and_tighter_bounds_break() {
    let lines = |text: &str| text.split(", ").map(str::to_owned).collect::<Lines>();
    let check = |today: &str, expected: &[&str]| {
        let released = "run --a, run --n, run --n at least 2, run --n at most 9, run needs --a";
        assert_eq!(breaking_changes(&lines(released), &lines(today)), expected, "{today}");
    };
    check("run --a, run --n, run --n at least 2, run --n at most 9, run needs --a", &[]);
    check("run --a, run --b, run --n, run --n at most 10, stop --c, stop needs --c", &[]);
    check("run --a, run --n, run --n at least 3", &["narrower now: run --n at least 3"]);
    check("run --a, run --n, run --n at most 8", &["narrower now: run --n at most 8"]);
    check("run --a, run --a at most 5, run --n", &["narrower now: run --a at most 5"]);
    check("run --b, run --n, run needs --b", &["gone: run --a", "needed now: run needs --b"]);
}
