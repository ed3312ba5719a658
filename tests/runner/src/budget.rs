//! The table of the seconds that the tests of `make test` take: `tests/budget.tsv`, whose header documents the format.
//!
//! The table decides which slow tests CI runs. `tests/tests/tidy/budget.rs` limits its sum; measured times never fail a run.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail};

use crate::discovery::Test;
use crate::execution::TestResult;
use crate::table::Table;

/// The path of the table in the repository.
pub(crate) const PATH: &str = "tests/budget.tsv";

/// Programs in which each test has a row, and `make test` runs only those that have one. Any other program has one row for all.
const ITEMISED_PROGRAMS: [&str; 4] = ["e2e::", "libvirt::", "model_gateway::", "packets::"];

/// The excess in seconds from which a row is reported as outdated, provided that its time has also doubled.
const NOTICEABLE_EXCESS: f64 = 30.0;

/// The committed seconds of each row, by name.
#[derive(Default)]
pub(crate) struct Budget(BTreeMap<String, f64>);

/// Returns whether the test with this id needs a row of its own to run in `make test`.
pub(crate) fn is_itemised(id: &str) -> bool {
    ITEMISED_PROGRAMS.iter().any(|program| id.starts_with(program))
}

/// Returns the name of the row that accounts for a test: its id, or `PROGRAM::`.
fn row_name(id: &str) -> &str {
    if is_itemised(id) { id } else { id.split_inclusive("::").next().unwrap_or(id) }
}

/// Returns the measured seconds of each row.
fn measured<'a>(results: &[TestResult<'a>]) -> BTreeMap<&'a str, f64> {
    let mut seconds = BTreeMap::new();
    for result in results {
        *seconds.entry(row_name(&result.test.id)).or_default() += result.duration.as_secs_f64();
    }
    seconds
}

impl Budget {
    pub(crate) fn from_table(table: &Table) -> anyhow::Result<Budget> {
        let parse = |row: &Vec<String>| match row.as_slice() {
            [seconds, name] => {
                Ok((name.clone(), seconds.parse().with_context(|| format!("{PATH}: {row:?}"))?))
            }
            _ => bail!("{PATH}: {row:?} is not a number of seconds, a tab and a name"),
        };
        Ok(Budget(table.rows.iter().map(parse).collect::<anyhow::Result<_>>()?))
    }

    pub(crate) fn rows(&self) -> Vec<Vec<String>> {
        self.0.iter().map(|(name, seconds)| vec![format!("{seconds:.1}"), name.clone()]).collect()
    }

    /// Returns the committed seconds of a test that has a row of its own.
    pub(crate) fn seconds_of(&self, id: &str) -> Option<f64> {
        self.0.get(id).copied()
    }

    /// Checks that the rows account for exactly `tests`, which are those of `make test`.
    pub(crate) fn check_accounts_for(&self, tests: &[&Test]) -> anyhow::Result<()> {
        if let Some(name) = self.0.keys().find(|name| !tests.iter().any(|test| row_name(&test.id) == *name)) {
            bail!(
                "{PATH} has a row for {name}, but `make test` has no such test or program: correct or remove the row"
            );
        }
        match tests.iter().map(|test| row_name(&test.id)).find(|name| !self.0.contains_key(*name)) {
            Some(name) => {
                bail!("{PATH} has no row for the program `{name}`. Add it with: make budget ONLY={name}")
            }
            None => Ok(()),
        }
    }

    /// Replaces the figure of each row whose tests have all run and passed, and returns the number of those rows.
    pub(crate) fn record(&mut self, results: &[TestResult<'_>], prefixes: &[String]) -> usize {
        let mut measured = measured(results);
        measured
            .retain(|name, _| prefixes.is_empty() || prefixes.iter().any(|prefix| name.starts_with(prefix)));
        // A failure cuts a row's time short. So does a skip, unless the row has many other tests.
        for TestResult { test, outcome, .. } in results {
            if outcome.is_failure() || outcome.is_skip() && is_itemised(&test.id) {
                measured.remove(row_name(&test.id));
            }
        }
        self.0.extend(measured.iter().map(|(name, seconds)| ((*name).to_owned(), *seconds)));
        measured.len()
    }

    /// Compares a whole run with the table, and names the rows that took far longer than the server's speed explains.
    pub(crate) fn compare(&self, results: &[TestResult<'_>]) -> String {
        let measured = measured(results);
        let ratio = measured.values().sum::<f64>() / self.0.values().sum::<f64>();
        let mut report = format!("\nThe tests took {ratio:.2} times the seconds in {PATH}.\n");
        for (name, seconds) in measured {
            let expected = ratio * self.0.get(name).copied().unwrap_or_default();
            if seconds > 2.0 * expected && seconds > expected + NOTICEABLE_EXCESS {
                report += &format!(
                    "WARNING: {name} took {seconds:.0} s instead of {expected:.0} s. Update its row: make budget ONLY={name}\n"
                );
            }
        }
        report
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::execution::Outcome;

    fn budget() -> Budget {
        Budget::from_table(&Table::parse("# s\tname\n100\te2e::a\n10\te2e::b\n50\tunit::\n")).unwrap()
    }

    fn tests(ids: &[&str]) -> Vec<Test> {
        ids.iter().map(|id| Test { id: (*id).to_owned(), ..Test::default() }).collect()
    }

    fn passed<'a>(tests: &'a [Test], seconds: &[u64]) -> Vec<TestResult<'a>> {
        let result = |(test, seconds): (&'a Test, &u64)| TestResult {
            test,
            outcome: Outcome::Passed,
            duration: Duration::from_secs(*seconds),
        };
        tests.iter().zip(seconds).map(result).collect()
    }

    #[test]
    fn stale_and_missing_rows_are_errors() {
        let check = |ids: &[&str]| budget().check_accounts_for(&tests(ids).iter().collect::<Vec<_>>());
        check(&["e2e::a", "e2e::b", "unit::x", "unit::y"]).unwrap();
        assert!(check(&["e2e::a", "unit::x"]).unwrap_err().to_string().contains("a row for e2e::b"));
        let error = check(&["e2e::a", "e2e::b", "unit::x", "other::x"]).unwrap_err();
        assert!(error.to_string().ends_with("make budget ONLY=other::"), "{error}");
    }

    #[test]
    fn only_complete_measurements_are_recorded() {
        let tests = tests(&["e2e::a", "e2e::new", "unit::x"]);
        let mut results = passed(&tests, &[1, 7, 3]);
        results[0].outcome = Outcome::Failed { has_timed_out: false };
        let mut budget = budget();
        budget.record(&results, &["e2e::".to_owned(), "unit::x".to_owned()]);
        assert_eq!(["e2e::a", "e2e::new", "unit::"].map(|name| budget.0[name]), [100.0, 7.0, 50.0]);
        budget.record(&results, &["unit::".to_owned()]);
        assert_eq!(budget.seconds_of("unit::"), Some(3.0));
    }

    #[test]
    fn a_slower_test_is_reported_but_a_slower_server_is_not() {
        let tests = tests(&["e2e::a", "e2e::b", "unit::x"]);
        assert!(!budget().compare(&passed(&tests, &[500, 50, 250])).contains("WARNING"));
        assert!(budget().compare(&passed(&tests, &[100, 80, 50])).contains("WARNING: e2e::b took 80 s"));
    }
}
