//! Helpers that build reports from files.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use rempart_dependence_report::{Cost, Facts, Problem, ReadOptions, Report, ReportRequest, report};

pub(crate) fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(name)
}

pub(crate) fn request(path: &Path, reading: ReadOptions) -> ReportRequest {
    static FACTS: LazyLock<Facts> = LazyLock::new(|| Facts::built_in().unwrap());
    ReportRequest {
        files: vec![path.to_owned()],
        read_options: reading,
        cost: Cost::Billed,
        rates: Vec::new(),
        facts: FACTS.clone(),
    }
}

pub(crate) fn directory(files: &[(&str, &str)]) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let path = directory.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }
    directory
}

pub(crate) fn read_with(content: &str, reading: ReadOptions) -> Result<Report, Problem> {
    report(&request(&directory(&[("file.csv", content)]).path().join("file.csv"), reading))
}

pub(crate) fn read(content: &str) -> Report {
    read_with(content, ReadOptions::default()).unwrap_or_else(|problem| panic!("{problem}\n{content}"))
}

pub(crate) fn refusal(content: &str) -> Problem {
    read_with(content, ReadOptions::default()).unwrap_err()
}

/// Returns the amounts by owner's country, as in "EUR: US 12, FR 3, ? 1".
pub(crate) fn countries(report: &Report) -> String {
    let pictures = report.pictures.iter().map(|breakdown| {
        let lines = breakdown.jurisdictions.lines.iter();
        let lines = lines.map(|line| {
            format!("{} {}", if line.key.is_empty() { "?" } else { &line.key }, line.figure.amount)
        });
        format!("{}: {}", breakdown.currency, lines.collect::<Vec<_>>().join(", "))
    });
    pictures.collect::<Vec<_>>().join("; ")
}

pub(crate) fn warns(report: &Report, kind: &str) -> bool {
    report.warnings.iter().any(|warning| warning.kind == kind)
}

pub(crate) fn provider_of(supplier: &str, description: &str) -> String {
    let report = read(&format!("Fournisseur;Objet;Montant\n{supplier};{description};1\n"));
    report.pictures[0].providers.lines[0].id.clone()
}
