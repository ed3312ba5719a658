//! The rotation of the soak parts, and their latest results: `tests/soak-results.tsv`, whose header documents the format.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, bail};

use crate::cargo::stdout;
use crate::execution::{Outcome, TestResult};
use crate::table::{Table, repository};

/// The path of the table in the repository.
pub(crate) const PATH: &str = "tests/soak-results.tsv";

/// The minutes that a part is expected to take if it has no complete run.
const USUAL_MINUTES: u64 = 10;

/// The result of a whole part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Passed,
    /// No test failed, but some were skipped.
    Incomplete,
    Failed,
    /// Failed twice in a row. The part no longer goes first, so that it cannot hold the others up.
    FailedAgain,
}

impl Verdict {
    const ALL: [Verdict; 4] = [Verdict::Passed, Verdict::Incomplete, Verdict::Failed, Verdict::FailedAgain];

    fn name(self) -> &'static str {
        match self {
            Verdict::Passed => "passed",
            Verdict::Incomplete => "incomplete",
            Verdict::Failed => "failed",
            Verdict::FailedAgain => "failed again",
        }
    }
}

/// The latest run of a part.
#[derive(Debug, Clone)]
pub(crate) struct SoakRun {
    /// The start in UTC, as `2026-12-31T17:00Z`, so that texts sort by time.
    started: String,
    commit: String,
    /// The duration, rounded up; 0 if the run was interrupted.
    minutes: u64,
    verdict: Verdict,
    /// The variables with the run's fresh seeds, as `NAME=VALUE` separated by spaces.
    seeds: String,
    note: String,
}

impl SoakRun {
    /// Returns a run with these seeds that starts now, and counts as interrupted until it is finished.
    pub(crate) fn start(seeds: String) -> anyhow::Result<SoakRun> {
        Ok(SoakRun {
            started: stdout(Command::new("date").args(["--utc", "+%FT%RZ"]))?.trim().to_owned(),
            commit: checked_out_commit().unwrap_or_else(|_| "none".to_owned()),
            minutes: 0,
            verdict: Verdict::Failed,
            seeds,
            note: "interrupted".to_owned(),
        })
    }

    /// Completes the run with the results of its tests, or with the error that kept them from starting.
    pub(crate) fn finish(
        self,
        took: Duration,
        results: Result<&[TestResult<'_>], &anyhow::Error>,
    ) -> SoakRun {
        let (verdict, note) = results.map_or_else(|error| (Verdict::Failed, error.to_string()), judge);
        let note = note.split_whitespace().collect::<Vec<_>>().join(" ");
        SoakRun { minutes: took.as_secs().div_ceil(60), verdict, note, ..self }
    }
}

/// Returns the abbreviated commit, followed by a + if any file other than the table of results has changes.
fn checked_out_commit() -> anyhow::Result<String> {
    let git = |arguments: &[&str]| {
        stdout(Command::new("git").args(["-c", "safe.directory=*"]).args(arguments).current_dir(repository()))
    };
    let commit = git(&["rev-parse", "--short=8", "HEAD"])?;
    let changes = git(&["diff", "--name-only", "HEAD"])?;
    let mark = if changes.lines().all(|path| path == PATH) { "" } else { "+" };
    Ok(format!("{}{mark}", commit.trim()))
}

/// Returns the verdict, and the names of the tests that did not pass.
fn judge(results: &[TestResult<'_>]) -> (Verdict, String) {
    let names = |is_wanted: fn(&Outcome) -> bool| {
        let wanted = results.iter().filter(|result| is_wanted(&result.outcome));
        wanted.map(|result| result.test.id.as_str()).collect::<Vec<_>>().join(" ")
    };
    let (failed, skipped) = (names(Outcome::is_failure), names(Outcome::is_skip));
    match (failed.is_empty(), skipped.is_empty()) {
        (false, _) => (Verdict::Failed, failed),
        (true, false) => (Verdict::Incomplete, format!("skipped: {skipped}")),
        (true, true) => (Verdict::Passed, String::new()),
    }
}

/// The latest run of each part that has had one.
#[derive(Clone)]
pub(crate) struct Rotation(BTreeMap<String, SoakRun>);

impl Rotation {
    /// Reads the committed table, whose rows must belong to `parts`.
    pub(crate) fn read(parts: &[&str]) -> anyhow::Result<Rotation> {
        Rotation::from_table(&Table::read(PATH)?, parts)
    }

    fn from_table(table: &Table, parts: &[&str]) -> anyhow::Result<Rotation> {
        let mut runs = BTreeMap::new();
        for row in &table.rows {
            let [part, started, commit, minutes, verdict, rest @ ..] = row.as_slice() else {
                bail!("{PATH}: {row:?} has too few columns; separate them with tabs");
            };
            let Some(verdict) = Verdict::ALL.into_iter().find(|known| known.name() == verdict) else {
                bail!("{PATH}: the result {verdict:?} is not one of {:?}", Verdict::ALL.map(Verdict::name));
            };
            if !parts.contains(&part.as_str()) {
                bail!(
                    "{PATH} has a row for {part}, which is not a part in tests/suites.toml: remove the row"
                );
            }
            let [started, commit] = [started, commit].map(String::clone);
            let minutes = minutes.parse().with_context(|| format!("{PATH}: the minutes of {part}"))?;
            let (seeds, note) = rest
                .split_first()
                .map_or_else(Default::default, |(seeds, note)| (seeds.clone(), note.join(" ")));
            runs.insert(part.clone(), SoakRun { started, commit, minutes, verdict, seeds, note });
        }
        Ok(Rotation(runs))
    }

    /// Returns the rows of `table`, with that of `part` from this rotation. Another part may have changed its own row meanwhile.
    pub(crate) fn merge(
        &self,
        part: &str,
        table: &Table,
        parts: &[&str],
    ) -> anyhow::Result<Vec<Vec<String>>> {
        let mut merged = Rotation::from_table(table, parts)?;
        merged.0.extend(self.0.get(part).map(|run| (part.to_owned(), run.clone())));
        Ok(merged.rows())
    }

    fn rows(&self) -> Vec<Vec<String>> {
        let row = |(part, run): (&String, &SoakRun)| {
            let minutes = run.minutes.to_string();
            [part, &run.started, &run.commit, &minutes, run.verdict.name(), &run.seeds, &run.note]
                .map(str::to_owned)
                .to_vec()
        };
        self.0.iter().map(row).collect()
    }

    /// Returns the part to run after those that are `done`: one that has just failed, or else one that has never run, or else the
    /// stalest.
    ///
    /// The first part may take any time, and each later one must fit into `minutes_left`. A long part that is passed over stays the
    /// stalest, so it comes first in a later run.
    pub(crate) fn next<'a>(&self, parts: &[&'a str], done: &[String], minutes_left: u64) -> Option<&'a str> {
        let waiting = parts.iter().copied().filter(|part| !done.iter().any(|other| other == part));
        let fitting = waiting.filter(|part| done.is_empty() || self.expected_minutes(part) <= minutes_left);
        fitting.min_by_key(|part| {
            let run = self.0.get(*part);
            (run.is_none_or(|run| run.verdict != Verdict::Failed), run.map(|run| &run.started))
        })
    }

    fn expected_minutes(&self, part: &str) -> u64 {
        match self.0.get(part) {
            Some(run) if run.minutes > 0 => run.minutes,
            _ => USUAL_MINUTES,
        }
    }

    /// Returns the value of the seed `variable` in a part's latest run, if that failed. Another seed could pass and hide the failure.
    pub(crate) fn failing_seed(&self, part: &str, variable: &str) -> Option<&str> {
        let run =
            self.0.get(part).filter(|run| matches!(run.verdict, Verdict::Failed | Verdict::FailedAgain))?;
        run.seeds.split(' ').find_map(|seed| seed.strip_prefix(variable)?.strip_prefix('='))
    }

    /// Returns the result and date of a part's latest run.
    pub(crate) fn latest(&self, part: &str) -> String {
        let describe =
            |run: &SoakRun| format!("{} {}", run.started.get(..10).unwrap_or_default(), run.verdict.name());
        self.0.get(part).map_or_else(|| "not run yet".to_owned(), describe)
    }

    /// Replaces the latest run of `part`, and returns the next step for the developer.
    pub(crate) fn record(&mut self, part: &str, mut run: SoakRun) -> String {
        let had_failed = self.0.get(part).is_some_and(|earlier| earlier.verdict == Verdict::Failed);
        if had_failed && run.verdict == Verdict::Failed {
            run.verdict = Verdict::FailedAgain;
        }
        let advice = match run.verdict {
            Verdict::Passed => "Commit that file.",
            Verdict::Incomplete => "Install what the skipped tests need, and run the part again.",
            Verdict::Failed => "Fix the cause; `make soak-next` repeats this part once.",
            Verdict::FailedAgain => {
                "Fix the cause. If only this server is at fault, write why into the row's note."
            }
        };
        let message = format!("Recorded in {PATH}: {part} {}. {advice}", run.verdict.name());
        self.0.insert(part.to_owned(), run);
        message
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::discovery::Test;

    const PARTS: [&str; 3] = ["a", "b", "c"];
    const TABLE: &str =
        "a\t2020-01-02T10:00Z\tabc\t5\tpassed\nb\t2020-01-01T10:00Z\tabc\t7\tincomplete\tSEED=3\tno Go\n";

    fn run_with(outcome: Outcome) -> SoakRun {
        let test = Test { id: "e2e::x".to_owned(), ..Test::default() };
        let results = [TestResult { test: &test, outcome, duration: Duration::ZERO }];
        SoakRun::start("OTHER=1 SEED=7".to_owned()).unwrap().finish(Duration::from_secs(61), Ok(&results))
    }

    #[test]
    fn a_failed_part_goes_first_once_and_then_the_stalest() {
        let mut rotation = Rotation::from_table(&Table::parse(TABLE), &PARTS).unwrap();
        let mut order = Vec::new();
        for has_failed in [true, true, false, false] {
            let part = rotation.next(&PARTS, &[], 0).unwrap();
            let outcome = if has_failed { Outcome::Failed { has_timed_out: false } } else { Outcome::Passed };
            rotation.record(part, run_with(outcome));
            order.push(part);
        }
        assert_eq!(order, ["c", "c", "b", "a"]);
        assert_eq!(rotation.rows()[2][3..], ["2", "failed again", "OTHER=1 SEED=7", "e2e::x"]);
        assert_eq!(PARTS.map(|part| rotation.failing_seed(part, "SEED")), [None, None, Some("7")]);
    }

    #[test]
    fn a_run_takes_each_part_once_while_one_fits_and_always_takes_the_first() {
        let order = |mut minutes_left: u64| {
            let mut rotation = Rotation::from_table(&Table::parse(TABLE), &PARTS).unwrap();
            let mut done = Vec::new();
            while let Some(part) = rotation.next(&PARTS, &done, minutes_left) {
                minutes_left = minutes_left.saturating_sub(rotation.expected_minutes(part));
                rotation.record(part, run_with(Outcome::Failed { has_timed_out: false }));
                done.push(part.to_owned());
            }
            done.concat()
        };
        assert_eq!([30, 17, 16, 0].map(order), ["cba", "cb", "ca", "c"]);
    }

    #[test]
    fn a_part_with_a_skip_or_without_its_prerequisites_has_not_passed() {
        assert_eq!(run_with(Outcome::Skipped { reason: "no helm".to_owned() }).verdict, Verdict::Incomplete);
        let run = SoakRun::start("OTHER=1 SEED=7".to_owned())
            .unwrap()
            .finish(Duration::ZERO, Err(&anyhow::anyhow!("no\tGo\n")));
        assert_eq!((run.verdict, run.note.as_str()), (Verdict::Failed, "no Go"));
    }

    #[test]
    fn a_part_keeps_the_result_of_another_that_ended_meanwhile() {
        let mut rotation = Rotation::from_table(&Table::parse(TABLE), &PARTS).unwrap();
        rotation.record("c", run_with(Outcome::Passed));
        let rows =
            rotation.merge("c", &Table::parse(&TABLE.replace("incomplete", "passed")), &PARTS).unwrap();
        assert_eq!(rows.iter().map(|row| row[4].as_str()).collect::<Vec<_>>(), ["passed"; 3]);
    }

    #[test]
    fn a_damaged_or_stale_row_is_an_error() {
        let error = |text: &str| Rotation::from_table(&Table::parse(text), &PARTS).err().unwrap().to_string();
        assert!(error(&TABLE.replace('\t', " ")).contains("separate them with tabs"));
        assert!(error(&TABLE.replace("passed", "fine")).contains("\"fine\" is not one of"));
        assert!(error(&TABLE.replace("b\t", "gone\t")).contains("a row for gone"));
    }
}
