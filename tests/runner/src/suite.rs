//! Suites: named selections of tests, with their settings. `tests/suites.toml` documents the format.

use std::collections::BTreeMap;
use std::num::NonZero;

use anyhow::{Context as _, bail};
use serde::Deserialize;

use crate::budget::{self, Budget};
use crate::discovery::Test;
use crate::table::Table;

/// Contents of `tests/suites.toml`, with the table that completes the suite `test`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Suites {
    not_tests: Vec<String>,
    #[serde(default)]
    pub(crate) expected_skips: BTreeMap<String, String>,
    check: Suite,
    test: Suite,
    soak: BTreeMap<String, Suite>,
    #[serde(skip)]
    pub(crate) budget: Budget,
}

/// One table of `tests/suites.toml`.
#[derive(Deserialize, Default, Clone)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub(crate) struct Suite {
    about: String,
    run: Vec<String>,
    except: Vec<String>,
    budgeted: bool,
    pub(crate) include_ignored: bool,
    pub(crate) retry_timeouts: bool,
    pub(crate) cpu_load: bool,
    pub(crate) jobs: Option<NonZero<usize>>,
    pub(crate) prepare: Vec<String>,
    pub(crate) env: BTreeMap<String, String>,
}

impl Suites {
    pub(crate) fn built_in() -> anyhow::Result<Suites> {
        let suites: Suites =
            toml::from_str(include_str!("../../suites.toml")).context("tests/suites.toml")?;
        Ok(Suites { budget: Budget::from_table(&Table::read(budget::PATH)?)?, ..suites })
    }

    /// Returns the suite `check`, `test` or `soak.PART`.
    pub(crate) fn get(&self, name: &str) -> anyhow::Result<&Suite> {
        match name {
            "check" => Some(&self.check),
            "test" => Some(&self.test),
            _ => name.strip_prefix("soak.").and_then(|part| self.soak.get(part)),
        }
        .with_context(|| {
            format!("there is no suite {name}. The soak parts are: {}", self.part_names().join(", "))
        })
    }

    pub(crate) fn part_names(&self) -> Vec<&str> {
        self.soak.keys().map(String::as_str).collect()
    }

    /// Returns one line for each soak part: its name, its `latest` result and its description.
    pub(crate) fn describe_parts(&self, latest: impl Fn(&str) -> String) -> String {
        self.soak
            .iter()
            .map(|(name, part)| format!("  {name:<21}{:<25}{}\n", latest(name), part.about))
            .collect()
    }

    /// Returns the tests of `suite` that start with one of `prefixes`, in the order of its `run` list, and within that the slowest
    /// first. A prefix that matches only tests of other suites selects those.
    ///
    /// Without prefixes, returns the whole suite, and `tests` must be those of the whole workspace.
    pub(crate) fn select(
        &self,
        suite: &Suite,
        mut tests: Vec<Test>,
        prefixes: &[String],
    ) -> anyhow::Result<Vec<Test>> {
        if prefixes.is_empty() {
            self.check_coverage(&tests)?;
        }
        tests.retain(|test| self.is_test(test));
        let mut outside_suite = Vec::new();
        for prefix in prefixes {
            let matching = tests.iter().filter(|test| test.id.starts_with(prefix));
            match matching.partition::<Vec<_>, _>(|test| self.contains(suite, test)) {
                (inside, outside) if inside.is_empty() && outside.is_empty() => {
                    bail!(
                        "no test's name starts with {prefix:?}: names have the form PROGRAM::MODULE::FUNCTION"
                    );
                }
                (inside, _) if inside.is_empty() => outside_suite.push(prefix.clone()),
                (_, outside) if outside.is_empty() => {}
                (_, outside) => {
                    println!("Leaving out {} tests of {prefix} that belong to other suites", outside.len())
                }
            }
        }
        tests.retain(|test| prefixes.is_empty() || longest_match(prefixes, &test.id).is_some());
        tests.retain(|test| self.contains(suite, test) || longest_match(&outside_suite, &test.id).is_some());
        let seconds = |test: &Test| self.budget.seconds_of(&test.id).unwrap_or_default();
        tests.sort_by(|a, b| {
            suite.position(&a.id).cmp(&suite.position(&b.id)).then(seconds(b).total_cmp(&seconds(a)))
        });
        Ok(tests)
    }

    /// Returns whether `test` is neither a benchmark nor the entry point of a child process.
    fn is_test(&self, test: &Test) -> bool {
        !test.is_ignored || longest_match(&self.not_tests, &test.id).is_none()
    }

    fn contains(&self, suite: &Suite, test: &Test) -> bool {
        let lacks_row =
            suite.budgeted && budget::is_itemised(&test.id) && self.budget.seconds_of(&test.id).is_none();
        suite.position(&test.id).is_some()
            && !lacks_row
            && self.is_test(test)
            && (suite.include_ignored || !test.is_ignored)
    }

    /// Checks that every name matches a test, and that every test is in `make test` or in a soak part. Otherwise a test that is
    /// renamed, moved or marked `#[ignore]` could stop running unnoticed.
    fn check_coverage(&self, tests: &[Test]) -> anyhow::Result<()> {
        let suites = || std::iter::once(&self.test).chain(self.soak.values());
        let prefixes = suites().chain([&self.check]).flat_map(|suite| suite.run.iter().chain(&suite.except));
        for prefix in prefixes.chain(&self.not_tests).chain(self.expected_skips.keys()) {
            if !tests.iter().any(|test| test.id.starts_with(prefix)) {
                bail!(
                    "tests/suites.toml names {prefix:?}, but no test's name starts with that: correct or remove it"
                );
            }
        }
        let is_left_out =
            |test: &&Test| self.is_test(test) && !suites().any(|suite| self.contains(suite, test));
        let left_out: Vec<&str> = tests.iter().filter(is_left_out).map(|test| test.id.as_str()).collect();
        if !left_out.is_empty() {
            bail!(
                "no suite runs these tests:\n  {}\nAdd each to a soak part in tests/suites.toml (with include-ignored, if it is marked \
                 #[ignore]), or to CI with: make budget ONLY=NAME",
                left_out.join("\n  ")
            );
        }
        self.budget.check_accounts_for(
            &tests.iter().filter(|test| self.contains(&self.test, test)).collect::<Vec<_>>(),
        )
    }
}

impl Suite {
    /// Returns the index in `run` of the prefix that selects the test, unless a longer one in `except` excludes it.
    fn position(&self, id: &str) -> Option<usize> {
        let (position, selected_by) = longest_match(&self.run, id)?;
        let excluded = longest_match(&self.except, id)
            .is_some_and(|(_, excluded_by)| excluded_by.len() > selected_by.len());
        (!excluded).then_some(position)
    }
}

fn longest_match<'a>(prefixes: &'a [String], id: &str) -> Option<(usize, &'a String)> {
    prefixes
        .iter()
        .enumerate()
        .filter(|(_, prefix)| id.starts_with(*prefix))
        .max_by_key(|(_, prefix)| prefix.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_prefix_of_a_selection_must_match() {
        assert_eq!(select(SOAK, &["unit::a"]).unwrap(), ["unit::a"]);
        assert!(select(SOAK, &["unit::a", "unit::b"]).unwrap_err().to_string().contains("unit::b"));
    }

    #[test]
    fn a_prefix_leaves_the_suite_only_if_it_matches_nothing_there() {
        assert_eq!(select(SOAK, &["e2e::"]).unwrap(), ["e2e::api::a"]);
        assert_eq!(select(SOAK, &["e2e::guest::a", "unit::z"]).unwrap(), ["e2e::guest::a", "unit::z"]);
    }

    #[test]
    fn a_test_that_no_suite_runs_is_an_error() {
        let error = |soak| select(soak, &[]).unwrap_err().to_string();
        assert!(error("").contains("these tests:\n  e2e::guest::a\n  e2e::guest::ignored\n"));
        assert!(error("run = ['e2e::guest::']").contains("these tests:\n  e2e::guest::ignored\n"));
    }

    #[test]
    fn ci_runs_only_the_slow_tests_that_have_a_row() {
        let selected = select_from("test", SOAK, &[]).unwrap();
        assert_eq!(selected, ["e2e::api::a", "bench::ab", "unit::a", "unit::slow", "unit::z"]);
    }

    const SOAK: &str = "run = ['e2e::guest::']\ninclude-ignored = true";

    fn select(soak: &str, only: &[&str]) -> anyhow::Result<Vec<String>> {
        select_from("check", soak, only)
    }

    fn select_from(suite: &str, soak: &str, only: &[&str]) -> anyhow::Result<Vec<String>> {
        let text = format!(
            "not-tests = ['bench::']\n[check]\nrun = ['e2e::api::', '', 'unit::slow']\nexcept = ['e2e::']\n\
             [test]\nrun = ['']\nbudgeted = true\n[soak.x]\n{soak}"
        );
        let only: Vec<_> = only.iter().map(ToString::to_string).collect();
        let budget = Budget::from_table(&Table::parse("1\tbench::\n5\te2e::api::a\n9\tunit::\n"))?;
        let suites = Suites { budget, ..toml::from_str(&text)? };
        let ids =
            "bench::a bench::ab e2e::api::a e2e::guest::a e2e::guest::ignored unit::a unit::slow unit::z";
        let is_ignored = |id: &str| id == "bench::a" || id.ends_with("ignored");
        let tests = ids.split(' ').map(|id| Test {
            id: id.to_owned(),
            is_ignored: is_ignored(id),
            ..Test::default()
        });
        Ok(suites
            .select(suites.get(suite)?, tests.collect(), &only)?
            .into_iter()
            .map(|test| test.id)
            .collect())
    }

    #[test]
    fn the_longest_prefix_decides_selection_and_order() {
        assert_eq!(
            select(SOAK, &[]).unwrap(),
            ["e2e::api::a", "bench::ab", "unit::a", "unit::z", "unit::slow"]
        );
    }

    #[test]
    fn not_tests_never_hides_a_test_that_is_not_ignored() {
        let selected = select(SOAK, &[]).unwrap();
        assert!(selected.contains(&"bench::ab".to_owned()) && !selected.contains(&"bench::a".to_owned()));
    }

    #[test]
    fn a_stale_prefix_in_another_suite_is_an_error() {
        assert!(select("run = ['e2e::renamed']", &[]).unwrap_err().to_string().contains("e2e::renamed"));
    }
}
