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

    /// Returns the tests of `suite`, in the order of its `run` list.
    ///
    /// Fails if any suite has a prefix that matches no test, so that a renamed test cannot drop out of a soak part unnoticed.
    pub(crate) fn select(&self, suite: &Suite, tests: Vec<Test>) -> anyhow::Result<Vec<Test>> {
        let suites = [&self.check, &self.test].into_iter().chain(self.soak.values());
        let prefixes = suites.flat_map(|suite| suite.run.iter().chain(&suite.except));
        for prefix in prefixes.chain(&self.not_tests) {
            if !tests.iter().any(|test| test.id.starts_with(prefix)) {
                bail!(
                    "tests/suites.toml names {prefix:?}, but no test's name starts with that: correct or remove it"
                );
            }
        }
        let mut selected: Vec<(usize, Test)> = tests
            .into_iter()
            .filter(|test| !test.is_ignored || longest_match(&self.not_tests, &test.id).is_none())
            .filter_map(|test| Some((suite.position(&test.id)?, test)))
            .collect();
        selected.sort_by_key(|(position, _)| *position);
        Ok(selected.into_iter().map(|(_, test)| test).collect())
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

/// Returns the tests that start with one of `prefixes`, or all if there are none. Fails if a prefix matches no test.
pub(crate) fn narrow(mut tests: Vec<Test>, prefixes: &[String]) -> anyhow::Result<Vec<Test>> {
    if let Some(prefix) =
        prefixes.iter().find(|prefix| !tests.iter().any(|test| test.id.starts_with(*prefix)))
    {
        bail!(
            "no test of this suite starts with {prefix:?}: check the name, or find its soak part in tests/suites.toml"
        );
    }
    tests.retain(|test| prefixes.is_empty() || longest_match(prefixes, &test.id).is_some());
    Ok(tests)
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
        let tests = ["a::x", "b::x"].map(|id| Test { id: id.to_owned(), ..Test::default() });
        let count = |prefixes: &[String]| narrow(tests.to_vec(), prefixes).map(|tests| tests.len()).ok();
        assert_eq!(
            [count(&[]), count(&["a::".into()]), count(&["a::".into(), "c::".into()])],
            [Some(2), Some(1), None]
        );
    }

    fn select(soak: &str) -> anyhow::Result<Vec<String>> {
        let text = format!(
            "not-tests = ['bench::']\n[check]\nrun = ['e2e::api::', '', 'unit::slow']\nexcept = ['e2e::']\n[test]\n[soak.x]\n{soak}"
        );
        let suites: Suites = toml::from_str(&text).unwrap();
        let ids =
            ["bench::a", "bench::ab", "e2e::api::a", "e2e::guest::a", "unit::a", "unit::slow", "unit::z"];
        let tests = ids
            .map(|id| Test { id: id.to_owned(), is_ignored: id == "bench::a", ..Test::default() })
            .to_vec();
        Ok(suites.select(suites.get("check")?, tests)?.into_iter().map(|test| test.id).collect())
    }

    #[test]
    fn the_longest_prefix_decides_selection_and_order() {
        assert_eq!(select("").unwrap(), ["e2e::api::a", "bench::ab", "unit::a", "unit::z", "unit::slow"]);
    }

    #[test]
    fn not_tests_never_hides_a_test_that_is_not_ignored() {
        let selected = select("").unwrap();
        assert!(selected.contains(&"bench::ab".to_owned()) && !selected.contains(&"bench::a".to_owned()));
    }

    #[test]
    fn a_stale_prefix_in_another_suite_is_an_error() {
        assert!(select("run = ['e2e::renamed']").unwrap_err().to_string().contains("e2e::renamed"));
    }
}
