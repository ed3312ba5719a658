//! Bills and lists of suppliers as offices type them and spreadsheets save them.

#![allow(clippy::unwrap_used)]

use rempart_dependence_report::{
    Cost, Facts, Language, Problem, ReadOptions, Report, ReportRequest, report, terminal,
};

fn read(content: &str) -> Result<Report, Problem> {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("list.csv");
    std::fs::write(&file, content).unwrap();
    report(&ReportRequest {
        files: vec![file],
        read_options: ReadOptions::default(),
        cost: Cost::Billed,
        rates: Vec::new(),
        facts: Facts::built_in().unwrap(),
    })
}

/// Months and their amounts.
fn months(content: &str) -> Vec<(String, String)> {
    let report = read(content).unwrap();
    let lines = report.pictures[0].months.lines.iter();
    lines.map(|line| (line.key.clone(), line.figure.amount.to_string())).collect()
}

/// Countries of owners and their amounts.
fn countries(content: &str) -> Vec<(String, String)> {
    let report = read(content).unwrap();
    assert_eq!(report.pictures.len(), 1);
    let lines = report.pictures[0].jurisdictions.lines.iter();
    lines.map(|line| (line.key.clone(), line.figure.amount.to_string())).collect()
}

fn pairs(expected: &[(&str, &str)]) -> Vec<(String, String)> {
    expected.iter().map(|(key, amount)| ((*key).to_owned(), (*amount).to_owned())).collect()
}

#[test]
fn one_unambiguous_date_sets_the_date_order() {
    let french = "Fournisseur;Montant;Date\nOVH;1,50;05/01/2026\nOVH;2;23/01/2026\nOVH;4;03/12/2026\n";
    assert_eq!(months(french), pairs(&[("2026-01", "3.5"), ("2026-12", "4")]));
    let american = "Supplier,Amount,Date\nOVH,1,5/1/2026\nOVH,2,1/23/2026\nOVH,4,3/12/2026\n";
    assert_eq!(months(american), pairs(&[("2026-01", "2"), ("2026-03", "4"), ("2026-05", "1")]));

    let problem = read("Supplier;Amount;Date\nOVH;1;02/02/2026\nOVH;2;03/04/2026\n").unwrap_err().to_string();
    assert!(problem.contains("list.csv") && problem.contains("line 3"), "{problem}");
}

#[test]
fn thousands_unit_applies_in_cells_and_headings() {
    let expected = pairs(&[("US", "12500"), ("FR", "3000")]);
    assert_eq!(countries("Fournisseur;Montant\nAWS EMEA SARL;12,5 k€\nOVH;3 000 €\n"), expected);
    assert_eq!(countries("Fournisseur;Montant (k€)\nAzure;12,5\nOVH;3\n"), expected);
}

#[test]
fn spreadsheet_totals_do_not_count_twice() {
    let list = "Fournisseur;Montant\nMicrosoft;7\nMicrosoft;5\nTotal Microsoft;12\nOVH;3\nOVH Total;3\nTotal général;15\n";
    assert_eq!(countries(list), pairs(&[("US", "12"), ("FR", "3")]));
    let bill =
        "ProviderName;ServiceName;BilledCost;BillingCurrency\nAWS;AWS Lambda;12,50;EUR\nTotal;;12,50;EUR\n";
    assert_eq!(countries(bill), pairs(&[("US", "12.5")]));
}

#[test]
fn missing_currency_suggests_the_option() {
    let report = read("Fournisseur;Montant\nMicrosoft;7 €\nOVH;3\n").unwrap();
    assert!(terminal::render(&report, Language::French).contains("--currency EUR"));
    assert!(read("%PDF-1.7\n").unwrap_err().to_string().contains("PDF"));
}
