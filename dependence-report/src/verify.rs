//! Verifies a report by recomputing it from its files, with the facts and terms that it contains.

use std::path::PathBuf;

use serde_json::Value;

use crate::{Facts, Method, Report, ReportRequest, Result, report};

/// The result of a verification.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Verdict {
    /// Whether the files yield the same report.
    pub same: bool,
    /// The report's facts and terms are those that this program was built with.
    pub built_in_facts: bool,
    /// The report was computed with an earlier version of the rules, so a new report may have other figures.
    pub earlier_method: bool,
    /// The differences between the given and the recomputed report.
    pub differences: Vec<Difference>,
}

/// A value on which the report and the files disagree.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Difference {
    /// Path within the report's JSON.
    pub at: String,
    /// The value in the report; null if absent.
    pub report: Value,
    /// The value recomputed from the files.
    pub files: Value,
}

/// Recomputes a report from `files`, and compares it with `given`.
pub fn verify(original: &Report, files: Vec<PathBuf>) -> Result<Verdict> {
    let facts = original.facts.all.clone();
    let recomputed = report(&ReportRequest {
        files,
        read_options: original.reading.clone(),
        cost: original.cost,
        rates: original.rates.clone(),
        facts,
    })?;
    let mut differences = Vec::new();
    compare("", &comparable(original), &comparable(&recomputed), &mut differences);
    let built_in_facts = Facts::built_in()?.digest() == recomputed.facts.sha256;
    Ok(Verdict {
        same: differences.is_empty(),
        built_in_facts,
        earlier_method: original.reading.method != Method::default(),
        differences,
    })
}

/// Returns the report as JSON without the parts that may differ, such as its date, program version and file names.
fn comparable(report: &Report) -> Value {
    let mut report = report.clone();
    report.made.clear();
    report.program.clear();
    report.copies.clear();
    report.rules.clear();
    report.skipped.clear();
    // These name files, or depend on the names.
    report.warnings.retain(|warning| !["skipped", "superseded", "overlap"].contains(&warning.kind.as_str()));
    let mut kinds: Vec<String> = report.warnings.drain(..).map(|warning| warning.kind).collect();
    kinds.sort();
    if report.reading.is_v1() {
        kinds.clear();
        remove_later_fields(&mut report);
    }
    report.files.iter_mut().for_each(|file| file.name.clear());
    report.files.sort_by(|one, other| one.sha256.cmp(&other.sha256));
    let mut value = serde_json::to_value(report).unwrap_or_default();
    value["warnings"] = kinds.into();
    value
}

/// Empties the fields that reports of the first method do not have.
fn remove_later_fields(report: &mut Report) {
    report.organisation = None;
    for file in &mut report.files {
        file.tables.clear();
        file.passed_over.iter_mut().for_each(|passed| passed.lines.clear());
    }
    report.pictures.iter_mut().for_each(|breakdown| breakdown.hosts.clear());
}

fn compare(at: &str, report: &Value, files: &Value, into: &mut Vec<Difference>) {
    match (report, files) {
        (Value::Object(one), Value::Object(other)) => {
            let mut keys: Vec<&String> = one.keys().chain(other.keys()).collect();
            keys.sort();
            keys.dedup();
            for key in keys {
                compare(
                    &format!("{at}/{key}"),
                    one.get(key).unwrap_or(&Value::Null),
                    other.get(key).unwrap_or(&Value::Null),
                    into,
                );
            }
        }
        (Value::Array(one), Value::Array(other)) => {
            for number in 0..one.len().max(other.len()) {
                compare(
                    &format!("{at}/{number}"),
                    one.get(number).unwrap_or(&Value::Null),
                    other.get(number).unwrap_or(&Value::Null),
                    into,
                );
            }
        }
        (one, other) if one != other => {
            into.push(Difference { at: at.to_owned(), report: one.clone(), files: other.clone() });
        }
        _ => {}
    }
}
