//! Keeps the tests in `tests/guards.tsv` in CI: those that guard against lost data, two writers, and one tenant reaching another.

use crate::Finding;
use crate::tree::SourceTree;

const GUARDS: &str = "tests/guards.tsv";
const BUDGET: &str = "tests/budget.tsv";
const SUITES: &str = "tests/suites.toml";

const HARMS: [&str; 3] = ["lost data", "two writers", "another tenant"];
const WHY: &str = "a commit that loses data, allows two writers or opens one tenant to another must not land";

pub(crate) fn rule(tree: &SourceTree) -> Vec<Finding> {
    let mut findings = Vec::new();
    let rows: Vec<&str> =
        tree.text(GUARDS).lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    if rows.is_empty() {
        findings.push(Finding::new(GUARDS, "is missing or empty", WHY, "restore it"));
    }
    for row in rows {
        let problem = match row.split_once('\t') {
            Some((harm, test)) if HARMS.contains(&harm) => why_not_in_ci(tree, test),
            _ => Some(format!("does not begin with one of {HARMS:?} and a tab")),
        };
        if let Some(problem) = problem {
            let next = "keep the test in CI, and correct the row if it was renamed. To make room, speed up the build or a test";
            findings.push(Finding::new(GUARDS, format!("the row {row:?} {problem}"), WHY, next));
        }
    }
    findings
}

/// Returns the reason why CI does not run a test, which is named `PROGRAM::MODULE::FUNCTION`.
fn why_not_in_ci(tree: &SourceTree, test: &str) -> Option<String> {
    let program = test.split_inclusive("::").next().unwrap_or(test);
    let mut timed = tree.text(BUDGET).lines().filter_map(|row| row.split('\t').nth(1));
    if !timed.any(|name| name == test || name == program) {
        return Some(format!("names a test without a row in {BUDGET}"));
    }
    if let Some(prefix) = left_out_of_ci(tree).find(|prefix| test.starts_with(prefix)) {
        return Some(format!("names a test that {prefix:?} in {SUITES} leaves out"));
    }
    let signature = format!("fn {}(", test.rsplit("::").next().unwrap_or(test));
    let is_enabled = |code: &str| {
        let Some((before, _)) = code.split_once(&signature) else { return false };
        let attributes = before.rsplit(['{', '}', ';']).next().unwrap_or_default();
        attributes.contains("test") && !attributes.contains("ignore")
    };
    // Most tests are in a file that is named after their module.
    let module = test.rsplit("::").nth(1).unwrap_or_default();
    let likely = tree.rust().filter(|file| file.path.contains(module));
    if !likely.chain(tree.rust()).any(|file| file.text.contains(&signature) && is_enabled(file.code())) {
        return Some("names a test that does not exist, or is marked #[ignore]".to_owned());
    }
    None
}

/// Returns the prefixes in the list `except` of the suite `test`.
fn left_out_of_ci(tree: &SourceTree) -> impl Iterator<Item = &str> {
    let after_heading = tree.text(SUITES).split("\n[test]").nth(1).unwrap_or_default();
    let suite = after_heading.split("\n[").next().unwrap_or_default();
    let after_key = suite.split("\nexcept").nth(1).unwrap_or_default();
    let list = after_key.split(']').next().unwrap_or_default();
    list.split('"').skip(1).step_by(2)
}

#[test]
fn every_way_out_of_ci_is_found() {
    let files = [
        (GUARDS, "# harm\ttest\nlost data\te2e::crash::kept\ntwo writers\tmodel::fence::alone\n"),
        (BUDGET, "9\te2e::crash::kept\n5\tmodel::\n"),
        (
            SUITES,
            "[check]\nexcept = [\"e2e::\"]\n[test]\nexcept = [\n  \"model::slow\",\n]\n[soak.a]\nrun = [\"model::\"]\n",
        ),
        ("a.rs", "#[test]\nfn kept() {}\n#[test]\nfn alone() {}\n"),
    ];
    assert!(rule(&SourceTree::from_files(&files)).is_empty());
    for (from, to) in [
        ("9\te2e::crash::kept\n", ""),
        ("model::slow", "model::fence::"),
        ("fn alone", "#[ignore = \"slow\"]\nfn alone"),
        ("fn alone", "fn renamed"),
        ("lost data", "slowness"),
    ] {
        let changed = files.map(|(path, text)| (path, text.replace(from, to)));
        let changed: Vec<_> = changed.iter().map(|(path, text)| (*path, text.as_str())).collect();
        assert_eq!(rule(&SourceTree::from_files(&changed)).len(), 1, "{from} as {to}");
    }
}
