//! Keeps CI within its time on two cores, without a cache.
//!
//! The rule adds up committed figures and times nothing, so a slow server cannot fail it. The tests' figures are in
//! `tests/budget.tsv`. Those of the other stages are here, and grow with the code that they compile. All were taken on two cores
//! of a 2 GHz Xeon; correct them from the stages that CI prints.

use crate::Finding;
use crate::tree::SourceTree;

const TABLE: &str = "tests/budget.tsv";

/// The limits for a whole run and for its tests. Never raise them.
const MAX_TOTAL_SECONDS: f64 = 60.0 * 60.0;
const MAX_TEST_SECONDS: f64 = 37.0 * 60.0;

/// The number of tests that run at once on two cores.
const JOBS: f64 = 4.0;

/// The seconds of the stages that do not compile: Debian's packages, the test tools, the web console and the format checks. They include
/// the 100 s by which a whole run of CI has exceeded the sum of its parts.
const SETUP_SECONDS: f64 = 360.0;

/// The time to lint and build some code, and the size of that code when it was timed.
struct CompileTime {
    seconds: f64,
    size: f64,
}

/// The size is the number of packages in `Cargo.lock`.
const DEPENDENCIES: CompileTime = CompileTime { seconds: 600.0, size: 632.0 };
/// The size is the number of lines of Rust, with the tests.
const OWN_CRATES: CompileTime = CompileTime { seconds: 690.0, size: 305_000.0 };

impl CompileTime {
    fn seconds_at(&self, size: usize) -> f64 {
        self.seconds * size as f64 / self.size
    }
}

pub(crate) fn rule(tree: &SourceTree) -> Vec<Finding> {
    let rows = tree.text(TABLE).lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let seconds =
        rows.map(|row| row.split('\t').next()?.parse::<f64>().ok().filter(|seconds| *seconds >= 0.0));
    let why = "a commit lands only if CI ends in time";
    let Some(sum) = seconds.sum::<Option<f64>>().filter(|sum| *sum > 0.0) else {
        return vec![Finding::new(
            TABLE,
            "is missing, or has a row without seconds",
            why,
            "begin each row with a number and a tab",
        )];
    };
    let other_stages = SETUP_SECONDS
        + DEPENDENCIES.seconds_at(tree.text("Cargo.lock").matches("[[package]]").count())
        + OWN_CRATES.seconds_at(tree.rust().map(|file| file.text.lines().count()).sum());
    let allowed = JOBS * MAX_TEST_SECONDS.min(MAX_TOTAL_SECONDS - other_stages);
    eprintln!(
        "The rows of {TABLE} add up to {sum:.0} s of the {allowed:.0} s allowed; the other stages take {other_stages:.0} s."
    );
    if sum <= allowed {
        return Vec::new();
    }
    vec![Finding::new(
        TABLE,
        format!(
            "adds up to {sum:.0} s, but CI has time for only {allowed:.0} s beside {other_stages:.0} s of other stages"
        ),
        why,
        format!(
            "save {:.0} s. First make the build or a test faster; only then move tests that tests/guards.tsv does not list to a soak part",
            (sum - allowed).ceil()
        ),
    )]
}

#[test]
fn more_tests_or_more_code_exceed_the_budget() {
    let check = |table: &str, lines: usize, expected: usize| {
        let tree = SourceTree::from_files(&[(TABLE, table), ("a.rs", &"\n".repeat(lines))]);
        assert_eq!(rule(&tree).len(), expected, "{table} with {lines} lines");
    };
    check("# seconds\tname\n8600\te2e::a\n280\tunit::\n", 0, 0);
    check("8600\te2e::a\n281\tunit::\n", 0, 1);
    check("8600\te2e::a\n", 1_000_000, 1);
    check("8600\te2e::a\nsoon\te2e::b\n", 0, 1);
    check("", 0, 1);
}
