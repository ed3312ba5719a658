//! Suites: named selections of tests, with their settings. `tests/suites.toml` documents the format.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail};
use serde::Deserialize;

use crate::discovery::Test;

/// Contents of `tests/suites.toml`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Suites {
    not_tests: Vec<String>,
    check: Suite,
    test: Suite,
    soak: BTreeMap<String, Suite>,
}

/// One table of `tests/suites.toml`.
#[derive(Deserialize, Default, Clone)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub(crate) struct Suite {
    about: String,
    run: Vec<String>,
    except: Vec<String>,
    pub(crate) include_ignored: bool,
    pub(crate) retry: bool,
    pub(crate) cpu_load: bool,
    pub(crate) env: BTreeMap<String, String>,
}

impl Suites {
    pub(crate) fn built_in() -> anyhow::Result<Suites> {
        toml::from_str(include_str!("../../suites.toml")).context("tests/suites.toml")
    }

    /// Returns the suite `check`, `test` or `soak.PART`.
    pub(crate) fn get(&self, name: &str) -> anyhow::Result<&Suite> {
        match name {
            "check" => Some(&self.check),
            "test" => Some(&self.test),
            _ => name.strip_prefix("soak.").and_then(|part| self.soak.get(part)),
        }
        .with_context(|| format!("there is no suite {name}. The soak parts are:\n{}", self.soak_parts()))
    }

    /// Returns one line for each soak part: its name and description.
    pub(crate) fn soak_parts(&self) -> String {
        self.soak.iter().map(|(name, part)| format!("  {name:<18}{}\n", part.about)).collect()
    }

    /// Returns the tests of `suite` that start with one of `prefixes`, in the order of its `run` list. A prefix that matches only
    /// tests of other suites selects those.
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
        tests.retain(|test| !test.is_ignored || longest_match(&self.not_tests, &test.id).is_none());
        let mut outside_suite = Vec::new();
        for prefix in prefixes {
            let mut matching = tests.iter().filter(|test| test.id.starts_with(prefix)).peekable();
            if matching.peek().is_none() {
                bail!("no test's name starts with {prefix:?}: names have the form PROGRAM::MODULE::FUNCTION");
            }
            if !matching.any(|test| suite.contains(test)) {
                outside_suite.push(prefix.clone());
            }
        }
        tests.retain(|test| prefixes.is_empty() || longest_match(prefixes, &test.id).is_some());
        tests.retain(|test| suite.contains(test) || longest_match(&outside_suite, &test.id).is_some());
        tests.sort_by_key(|test| suite.position(&test.id));
        Ok(tests)
    }

    /// Checks that every prefix matches a test, and that every test is in `make test` or in a soak part. Otherwise a test that is
    /// renamed or moved could stop running unnoticed.
    fn check_coverage(&self, tests: &[Test]) -> anyhow::Result<()> {
        let suites = || std::iter::once(&self.test).chain(self.soak.values());
        let prefixes = suites().chain([&self.check]).flat_map(|suite| suite.run.iter().chain(&suite.except));
        for prefix in prefixes.chain(&self.not_tests) {
            if !tests.iter().any(|test| test.id.starts_with(prefix)) {
                bail!(
                    "tests/suites.toml names {prefix:?}, but no test's name starts with that: correct or remove it"
                );
            }
        }
        match tests.iter().find(|test| !test.is_ignored && !suites().any(|suite| suite.contains(test))) {
            Some(test) => {
                bail!("`make test` leaves out {}: add it to a soak part in tests/suites.toml", test.id)
            }
            None => Ok(()),
        }
    }
}

impl Suite {
    fn contains(&self, test: &Test) -> bool {
        self.position(&test.id).is_some()
    }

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
        assert_eq!(select(SOAK, &["e2e::guest::", "unit::z"]).unwrap(), ["e2e::guest::a", "unit::z"]);
    }

    #[test]
    fn a_test_that_no_suite_runs_is_an_error() {
        assert!(select("", &[]).unwrap_err().to_string().contains("leaves out e2e::guest::a"));
    }

    const SOAK: &str = "run = ['e2e::guest::']";

    fn select(soak: &str, only: &[&str]) -> anyhow::Result<Vec<String>> {
        let text = format!(
            "not-tests = ['bench::']\n[check]\nrun = ['e2e::api::', '', 'unit::slow']\nexcept = ['e2e::']\n\
             [test]\nrun = ['']\nexcept = ['e2e::guest::']\n[soak.x]\n{soak}"
        );
        let only: Vec<_> = only.iter().map(ToString::to_string).collect();
        let suites: Suites = toml::from_str(&text).unwrap();
        let ids =
            ["bench::a", "bench::ab", "e2e::api::a", "e2e::guest::a", "unit::a", "unit::slow", "unit::z"];
        let tests = ids
            .map(|id| Test { id: id.to_owned(), is_ignored: id == "bench::a", ..Test::default() })
            .to_vec();
        Ok(suites.select(suites.get("check")?, tests, &only)?.into_iter().map(|test| test.id).collect())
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
