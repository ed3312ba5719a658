//! Measures an organisation's dependence on foreign clouds from its own bills.
//!
//! [`report`] reads bills and supplier lists, classifies their rows by the [`facts::Facts`], and adds them up. The [`Report`] has
//! every figure with its rows and its rule; [`terminal`] renders it. Nothing is fetched, and nothing is sent.

mod amount;
mod breakdown;
mod charge;
pub mod classification;
mod country;
mod doubts;
pub mod facts;
mod hardware;
mod labels;
mod language;
mod ledger;
mod lock_in;
mod matching;
mod migration;
pub mod page;
mod period;
mod periods;
mod portability;
mod problem;
mod read;
mod rows;
mod rules;
mod summary;
pub mod terminal;
mod terraform;
pub mod verify;
mod warnings;
mod workloads;

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

pub use amount::{Amount, DecimalMark};
pub use breakdown::{
    Breakdown, Figure, Line, MonthLine, NamedFigure, ProviderLine, ResoldLine, Section, ServiceLine,
};
pub use charge::{Cost, Rate};
pub use facts::Facts;
pub use language::Language;
pub use lock_in::{LockIn, LockInLine};
pub use migration::{CostRange, MigrationEstimate, MigrationStep, WithheldReason};
pub use period::DateOrder;
pub use problem::{Problem, Result};
pub use read::{
    ColumnRole, ExcludedRows, ExclusionReason, FileKind, Format, InputFile, Layout, LineCounts, Method,
    ReadOptions, SkipReason, Skipped,
};
pub use rows::{RowFilter, rows};
pub use terraform::TypeLine;
pub use warnings::Warning;
pub use workloads::Workload;

/// The pseudo-currency of a list without amounts, in which suppliers are counted.
pub(crate) const SUPPLIERS: &str = "suppliers";

/// The inputs and options of a report.
#[derive(Debug, Clone)]
pub struct ReportRequest {
    /// Bills, lists of suppliers, and directories of them.
    pub files: Vec<PathBuf>,
    /// Options for reading the files.
    pub read_options: ReadOptions,
    /// The cost column to use.
    pub cost: Cost,
    /// Exchange rates.
    pub rates: Vec<Rate>,
    /// The facts about providers and services.
    pub facts: Facts,
}

/// An organisation's dependence on clouds, with the inputs that it was computed from.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// Version of the report format, incremented when readers of reports have to change.
    pub format: u32,
    /// The version of the program that computed it.
    pub program: String,
    /// The day on which it was computed.
    pub made: String,
    /// The cost column that the amounts come from.
    pub cost: Cost,
    /// The exchange rates that were applied.
    pub rates: Vec<Rate>,
    /// The user's options for reading the files.
    pub reading: ReadOptions,
    /// The files that were read.
    pub files: Vec<InputFile>,
    /// Files that are copies of others, and were not counted twice.
    pub copies: Vec<String>,
    /// Files and sheets that were not counted.
    #[serde(default)]
    pub skipped: Vec<Skipped>,
    /// The organisation, as the user or the files name it.
    #[serde(default)]
    pub organisation: Option<String>,
    /// Reasons why figures may mislead.
    #[serde(default)]
    pub warnings: Vec<Warning>,
    /// Whether accounts were merged because there were too many.
    pub without_accounts: bool,
    /// The breakdown for each currency.
    pub pictures: Vec<Breakdown>,
    /// Resources in Terraform states by type, those without an equivalent first.
    pub resources: Section<TypeLine>,
    /// Descriptions of the rules that figures refer to.
    pub rules: BTreeMap<String, facts::Text>,
    /// The facts that were used, so that the report can be computed again when there are newer ones.
    pub facts: UsedFacts,
}

/// The facts that a report was computed with.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct UsedFacts {
    /// SHA-256 of the serialised facts.
    pub sha256: String,
    /// The complete facts.
    #[serde(flatten)]
    pub all: Facts,
}

/// Reads the files, and computes their report.
pub fn report(question: &ReportRequest) -> Result<Report> {
    let mut content = read::files(&question.files, &question.read_options)?;
    let mut warnings = warnings::of_files(&mut content, question.cost);
    let without_accounts = content.ledger.without_accounts;
    let groups = content.ledger.groups();
    if groups.is_empty() && content.resources.is_empty() {
        let files = |language| {
            let lines = content.inputs.iter().take(3).flat_map(|file| labels::file(file, language));
            lines.collect::<Vec<_>>().join(". ")
        };
        return Err(Problem::new(
            (
                format!("the files have headings, but no rows to count. {}", files(Language::English)),
                "Check that the bill covers a period with usage",
            ),
            (
                format!(
                    "les fichiers ont des en-têtes, mais aucune ligne à compter. {}",
                    files(Language::French)
                ),
                "Vérifiez que l'export couvre une période avec des dépenses",
            ),
        ));
    }
    let charges = charge::charges(&groups, question);
    let pictures = breakdown::breakdowns(&charges, question);
    for breakdown in &pictures {
        warnings.extend(warnings::of_breakdown(breakdown, &charges, question.cost, &question.read_options));
    }
    let customer = content.organisations.pop_first().filter(|_| content.organisations.is_empty());
    Ok(Report {
        format: 1,
        program: env!("CARGO_PKG_VERSION").to_owned(),
        made: period::today(),
        cost: question.cost,
        rates: question.rates.clone(),
        reading: question.read_options.clone(),
        files: content.inputs,
        copies: content.copies,
        skipped: content.skipped,
        organisation: question.read_options.organisation.clone().or(customer),
        warnings,
        without_accounts,
        pictures,
        resources: Section {
            rule: "resource".to_owned(),
            lines: terraform::types(&content.resources, question.read_options.method.since_v4()),
        },
        rules: rules::all(),
        facts: UsedFacts { sha256: question.facts.digest(), all: question.facts.clone() },
    })
}

/// Translates the instances, volumes, networks and security groups of the Terraform states among `files` into a configuration for
/// Rempart's provider. Returns file names and contents; empty if there is nothing to translate.
pub fn configuration(files: &[PathBuf]) -> Result<Vec<(&'static str, String)>> {
    Ok(terraform::translate(&read::states(files)?))
}
