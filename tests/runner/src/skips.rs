//! Decides what a skipped test means: a tool that could not be downloaded, a skip that is listed, or a test that has stopped running
//! unnoticed.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use crate::execution::{Outcome, TestResult};

/// The text that follows the name of a missing tool in the reason of a skip.
const NOT_INSTALLED: &str = " is not installed";

/// The skips that a run may have.
pub(crate) struct SkipPolicy<'a> {
    /// The accepted reason of each test that may be skipped.
    pub(crate) expected: &'a BTreeMap<String, String>,
    /// The directory in which `scripts/test-tools` leaves a file for each tool that it could not install.
    pub(crate) unavailable_tools: PathBuf,
    /// Whether any other skip is a failure.
    pub(crate) is_strict: bool,
}

impl SkipPolicy<'_> {
    /// Turns skips that are not expected into warnings or, under a strict policy, into failures.
    pub(crate) fn apply(&self, results: &mut [TestResult<'_>]) {
        for result in results {
            let Outcome::Skipped { reason } = &result.outcome else { continue };
            if let Some(cause) = self.unavailable_tool(reason) {
                result.outcome = Outcome::Unavailable { cause };
            } else if self.is_strict && self.expected.get(&result.test.id) != Some(reason) {
                result.outcome = Outcome::UnexpectedSkip { reason: reason.clone() };
            }
        }
    }

    /// Returns the tool that `reason` names and the cause, if its installation has failed.
    fn unavailable_tool(&self, reason: &str) -> Option<String> {
        let (tool, _) = reason.split_once(NOT_INSTALLED)?;
        let cause = fs::read_to_string(self.unavailable_tools.join(tool)).ok()?;
        Some(format!("{tool} could not be installed: {}", cause.trim()))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::discovery::Test;

    #[test]
    fn only_listed_skips_and_failed_downloads_are_accepted_in_ci() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("helm"), "the download failed\n").unwrap();
        let expected = BTreeMap::from([("unit::listed".to_owned(), "needs a GPU".to_owned())]);
        let outcome = |id: &str, reason: &str, is_strict| {
            let test = Test { id: id.to_owned(), ..Test::default() };
            let outcome = Outcome::Skipped { reason: reason.to_owned() };
            let mut results = [TestResult { test: &test, outcome, duration: Duration::ZERO }];
            SkipPolicy { expected: &expected, unavailable_tools: dir.path().to_owned(), is_strict }
                .apply(&mut results);
            let [result] = results;
            result.outcome
        };
        assert!(outcome("unit::listed", "needs a GPU", true).is_skip());
        assert!(outcome("unit::listed", "needs root", true).is_failure());
        assert!(outcome("unit::other", "needs a GPU", true).is_failure());
        assert!(outcome("unit::other", "needs a GPU", false).is_skip());
        assert!(outcome("unit::other", "terraform is not installed", true).is_failure());
        let cause = "helm could not be installed: the download failed".to_owned();
        assert_eq!(
            outcome("unit::other", "helm is not installed; see x", true),
            Outcome::Unavailable { cause }
        );
    }
}
