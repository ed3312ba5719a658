//! The report at the end of a run.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::execution::{Outcome, TestResult};

/// The number of tests, and of modules, that are listed as the slowest.
const SLOWEST: usize = 10;

/// Returns a line for each entry, slowest first: seconds, a tab, and the name.
fn ranking<'a>(entries: impl IntoIterator<Item = (&'a str, Duration)>) -> Vec<String> {
    let mut sorted: Vec<_> = entries.into_iter().collect();
    sorted.sort_by_key(|(_, duration)| Reverse(*duration));
    sorted.iter().map(|(name, duration)| format!("{:.2}\t{name}", duration.as_secs_f64())).collect()
}

/// Returns the ranking of all tests.
pub(crate) fn times(results: &[TestResult<'_>]) -> Vec<String> {
    ranking(results.iter().map(|result| (result.test.id.as_str(), result.duration)))
}

/// Returns the ranking of the programs' top-level modules.
fn module_times(results: &[TestResult<'_>]) -> Vec<String> {
    let mut modules: BTreeMap<&str, Duration> = BTreeMap::new();
    for TestResult { test, duration, .. } in results {
        let end = test.id.match_indices("::").take(2).last().map_or(test.id.len(), |(at, _)| at + 2);
        *modules.entry(&test.id[..end]).or_default() += *duration;
    }
    ranking(modules)
}

/// Returns the slowest tests and modules, the tests that did not simply pass, and the counts as the last line.
pub(crate) fn summary(results: &[TestResult<'_>]) -> String {
    let mut sections: BTreeMap<(u8, String), Vec<&str>> = BTreeMap::new();
    for result in results {
        let heading = match &result.outcome {
            Outcome::Passed => continue,
            Outcome::Skipped { reason } => (0, format!("Skipped ({reason})")),
            Outcome::Unavailable { cause } => (1, format!("WARNING: tests DID NOT RUN, because {cause}")),
            Outcome::Flaky => (2, "WARNING: tests timed out beside others, and passed alone".to_owned()),
            Outcome::UnexpectedSkip { reason } => {
                (3, format!("Failed, because expected-skips in tests/suites.toml lacks this skip ({reason})"))
            }
            Outcome::Failed { .. } => (4, "Failed".to_owned()),
        };
        sections.entry(heading).or_default().push(&result.test.id);
    }
    let mut lines = Vec::new();
    for (title, ranking) in [("tests", times(results)), ("modules", module_times(results))] {
        lines.push(format!("\nSlowest {title} (seconds):"));
        lines.extend(ranking.iter().take(SLOWEST).map(|line| format!("  {line}")));
    }
    for ((_, heading), tests) in sections {
        lines.push(format!("\n{heading}:\n  {}", tests.join("\n  ")));
    }
    let count = |is_counted: fn(&Outcome) -> bool| {
        results.iter().filter(|result| is_counted(&result.outcome)).count()
    };
    let (failed, skipped) = (count(Outcome::is_failure), count(Outcome::is_skip));
    let passed = results.len() - failed - skipped;
    if passed + failed == 0 {
        lines.push("\nNo test ran, which counts as a failure.".to_owned());
    }
    lines.push(format!("\n{passed} passed, {failed} failed, {skipped} skipped\n"));
    lines.join("\n")
}

/// Returns whether at least one test ran and none failed.
pub(crate) fn succeeded(results: &[TestResult<'_>]) -> bool {
    !results.iter().any(|result| result.outcome.is_failure())
        && !results.iter().all(|result| result.outcome.is_skip())
}

/// Returns the line with the time of a stage, in the form of `scripts/stage`.
pub(crate) fn stage(name: &str, took: Duration) -> String {
    format!("stage    {name:<24} {:>5} s", took.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::discovery::Test;

    #[test]
    fn skips_are_explained_and_never_count_as_passed() {
        let test = Test { id: "e2e::chart".to_owned(), ..Test::default() };
        let result = |outcome| TestResult { test: &test, outcome, duration: Duration::ZERO };
        let mut results = vec![result(Outcome::Skipped { reason: "no helm".to_owned() })];
        assert!(!succeeded(&results));
        results.push(result(Outcome::Passed));
        assert!(succeeded(&results));
        let expected = "Skipped (no helm):\n  e2e::chart\n\n1 passed, 0 failed, 1 skipped\n";
        assert!(summary(&results).ends_with(expected), "{}", summary(&results));
        results.push(result(Outcome::Failed { has_timed_out: false }));
        assert!(!succeeded(&results));
        assert!(summary(&results).ends_with("\n1 passed, 1 failed, 1 skipped\n"));
    }

    #[test]
    fn a_missing_tool_is_a_warning_and_an_unexpected_skip_a_failure() {
        let test = Test { id: "e2e::chart::renders".to_owned(), ..Test::default() };
        let result = |outcome| TestResult { test: &test, outcome, duration: Duration::from_secs(2) };
        let mut results =
            vec![result(Outcome::Passed), result(Outcome::Unavailable { cause: "no helm".to_owned() })];
        assert!(succeeded(&results));
        for expected in
            ["\nWARNING: tests DID NOT RUN, because no helm:", "modules (seconds):\n  4.00\te2e::chart::\n"]
        {
            assert!(summary(&results).contains(expected), "{}", summary(&results));
        }
        results.push(result(Outcome::UnexpectedSkip { reason: "needs root".to_owned() }));
        assert!(!succeeded(&results));
        assert!(summary(&results).ends_with("\n1 passed, 1 failed, 1 skipped\n"));
    }
}
