//! Reports from files as people have them. Every sum is checked against the rows in the test.

#![allow(clippy::unwrap_used)]

use std::path::{Path, PathBuf};

use rempart_dependence_report::facts::Class;
use rempart_dependence_report::verify::verify;
use rempart_dependence_report::{
    Breakdown, Cost, Facts, Language, LockIn, Problem, Rate, ReadOptions, Report, ReportRequest, RowFilter,
    page, report, rows, terminal,
};
use tempfile::TempDir;

const HEADINGS: &str = "BilledCost,EffectiveCost,BillingCurrency,BillingPeriodStart,InvoiceIssuerName,ProviderName,PublisherName,\
                        ServiceName,ServiceCategory,ChargeCategory,SubAccountName,CommitmentDiscountType,Tags\n";

/// A town's bill: American spend invoiced by a European subsidiary, a credit without a service, somebody nobody knows.
const BILL: &str = r#"60.00,50,EUR,2026-09-01T00:00:00Z,Amazon Web Services EMEA SARL,AWS,"Amazon Web Services, Inc.",Amazon Elastic Compute Cloud,Compute,Usage,town-hall,NULL,"{""app"": ""web, mail""}"
20.00,20,EUR,2026-09-01 00:00:00,Amazon Web Services EMEA SARL,AWS,NULL,AWS Lambda,Compute,Usage,town-hall,NULL,NULL
15.50,15.5,EUR,2026-10-01,Amazon Web Services EMEA SARL,AWS,Blue Cap Inc.,OpenShift,Other,Usage,schools,,
-5.50,0,EUR,2026-10-01T00:00:00Z,Microsoft,Microsoft,Microsoft,,Other,Credit,,,
10.00,30,EUR,2026-10-01T00:00:00Z,Scaleway,Scaleway,Scaleway,Instances,Compute,Usage,schools,Savings Plan,
"#;

struct Files(TempDir);

impl Files {
    fn new() -> Files {
        Files(tempfile::tempdir().unwrap())
    }

    fn add(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.0.path().join(name);
        std::fs::write(&path, content).unwrap();
        path
    }

    fn path(&self) -> &Path {
        self.0.path()
    }
}

fn request(files: &[&Path]) -> ReportRequest {
    ReportRequest {
        files: files.iter().map(|path| (*path).to_owned()).collect(),
        read_options: ReadOptions::default(),
        cost: Cost::Billed,
        rates: Vec::new(),
        facts: Facts::built_in().unwrap(),
    }
}

fn one(report: &Report) -> &Breakdown {
    assert_eq!(report.pictures.len(), 1, "{:?}", report.pictures);
    &report.pictures[0]
}

/// Amount, share and rows of the owners' countries.
fn countries(breakdown: &Breakdown) -> Vec<(String, String, u64)> {
    let lines = breakdown.jurisdictions.lines.iter();
    lines.map(|line| (line.key.clone(), line.figure.amount.to_string(), line.figure.rows)).collect()
}

/// What a file made of the bill's rows has to give, however it is written.
fn is_the_towns(report: &Report) {
    let expected = [("US", "74.5", 3), ("", "15.5", 1), ("FR", "10", 1)];
    let expected: Vec<_> =
        expected.into_iter().map(|(key, sum, rows)| (key.to_owned(), sum.to_owned(), rows)).collect();
    assert_eq!(countries(one(report)), expected);
}

#[test]
fn spending_is_grouped_by_provider_ownership() {
    let files = Files::new();
    let bill = files.add("bill.csv", format!("{HEADINGS}{BILL}"));
    let report = report(&request(&[&bill])).unwrap();
    is_the_towns(&report);

    let breakdown = one(&report);
    assert_eq!((breakdown.total.amount.to_string(), breakdown.total.rows), ("100".to_owned(), 5));
    assert_eq!(breakdown.unclassified.share, Some(15.5));
    assert_eq!(breakdown.unclassified_names.lines[0].key, "Blue Cap Inc.");
    assert_eq!(
        breakdown.months.lines.iter().map(|line| &line.key).collect::<Vec<_>>(),
        ["2026-09", "2026-10"]
    );
    let class =
        |name: &str| breakdown.services.lines.iter().find(|line| line.name == name).map(|line| line.class);
    assert_eq!(class("Amazon Elastic Compute Cloud"), Some(Class::RunsHere));
    assert_eq!(class("AWS Lambda"), Some(Class::Proprietary));
    assert_eq!(class("OpenShift"), Some(Class::Unknown));
    // What an American cloud carries for others is no American spend, and yet a lock.
    let beneath = breakdown.locks.lines.iter().find(|line| line.lock == LockIn::Beneath).unwrap();
    assert_eq!(beneath.services, ["OpenShift"]);
    // Lambda, the credit without a service, and what nobody knows.
    assert_eq!(breakdown.leaving.as_ref().unwrap().not_estimated.amount.to_string(), "30");
    // The one account that has machines to move.
    assert_eq!(breakdown.workloads.lines[0].account, "town-hall");
    assert_eq!(breakdown.workloads.lines[0].runs_here.to_string(), "60");

    let text = terminal::render(&report, Language::French);
    assert!(text.contains("non classé") && text.contains("74,50") && text.contains("États-Unis"), "{text}");
}

#[test]
fn workloads_can_be_grouped_by_tag() {
    let files = Files::new();
    let bill = files.add("bill.csv", format!("{HEADINGS}{BILL}"));
    let reading = ReadOptions { tag: Some("app".to_owned()), ..ReadOptions::default() };
    let report = report(&ReportRequest { read_options: reading, ..request(&[&bill]) }).unwrap();
    is_the_towns(&report);
    let lines = &one(&report).workloads.lines;
    assert_eq!(lines.iter().map(|line| line.account.as_str()).collect::<Vec<_>>(), ["web, mail", ""]);
}

#[test]
fn effective_cost_can_be_selected() {
    let files = Files::new();
    let bill = files.add("bill.csv", format!("{HEADINGS}{BILL}"));
    let report = report(&ReportRequest { cost: Cost::Effective, ..request(&[&bill]) }).unwrap();
    assert_eq!(one(&report).total.amount.to_string(), "115.5");
}

fn packed(text: &str) -> Vec<u8> {
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    std::io::Write::write_all(&mut packed, text.as_bytes()).unwrap();
    packed.finish().unwrap()
}

#[test]
fn compressed_copy_of_a_bill_counts_once() {
    let files = Files::new();
    let text = format!("{HEADINGS}{BILL}");
    let (plain, packed) = (files.add("bill.csv", &text), files.add("bill.csv.gz", packed(&text)));
    let alone = report(&request(&[&plain])).unwrap();
    let both = report(&request(&[&packed, &plain])).unwrap();
    assert_eq!(both.copies, ["bill.csv.gz"]);
    assert_eq!(one(&both).total, one(&alone).total);
}

#[test]
fn file_encoding_does_not_change_the_report() {
    let files = Files::new();
    let plain = format!("{HEADINGS}{BILL}");
    let utf_16: Vec<u8> =
        std::iter::once(0xfeff).chain(plain.encode_utf16()).flat_map(u16::to_le_bytes).collect();
    let forms: [(&str, Vec<u8>); 7] = [
        ("marks", format!("\u{feff}\u{feff}{plain}").into_bytes()),
        ("windows", plain.replace('\n', "\r\n").into_bytes()),
        ("wide", utf_16),
        ("packed", packed(&plain)),
        ("titled", format!("Cloud costs of the town,,,\n,,,\n{plain}\n,,,,,\n").into_bytes()),
        ("small", plain.replacen(HEADINGS, &HEADINGS.to_lowercase(), 1).into_bytes()),
        // Two exports put behind each other, the second with its own mark and headings.
        (
            "joined",
            format!(
                "{HEADINGS}{}\u{feff}{HEADINGS}{}",
                &BILL[..BILL.find("15.50").unwrap()],
                &BILL[BILL.find("15.50").unwrap()..]
            )
            .into_bytes(),
        ),
    ];
    for (name, content) in forms {
        let path = files.add(name, content);
        let report = report(&request(&[&path])).unwrap_or_else(|problem| panic!("{name}: {problem}"));
        is_the_towns(&report);
    }
}

#[test]
fn french_spreadsheet_gives_the_same_report() {
    let files = Files::new();
    let text = "BilledCost;BillingCurrency;BillingPeriodStart;ProviderName;ServiceName\r\n\
                1 060,50;EUR;01/09/2026 00:00;AWS;Amazon Elastic Compute Cloud\r\n\
                -0,5;EUR;01/10/2026 00:00;AWS;\r\n";
    let report = report(&request(&[&files.add("facture.csv", text)])).unwrap();
    let breakdown = one(&report);
    assert_eq!(breakdown.total.amount.to_string(), "1060");
    assert_eq!(breakdown.months.lines[1].key, "2026-10");
}

#[test]
fn supplier_list_is_read_with_or_without_amounts() {
    let files = Files::new();
    let with = files.add("fournisseurs.csv", b"Fournisseur;Montant HT (\x80);Ann\xe9e\nMicrosoft Ireland Operations Ltd;1 200,00;2026\nOVH;300;2026\nSoci\xe9t\xe9 Dupont;500;2026\nTotal;2 000,00;\n");
    let all = report(&request(&[&with])).unwrap();
    let breakdown = one(&all);
    assert_eq!((breakdown.currency.as_str(), breakdown.total.amount.to_string()), ("EUR", "2000".to_owned()));
    assert_eq!(countries(breakdown)[0], ("US".to_owned(), "1200".to_owned(), 1));
    assert_eq!(breakdown.unclassified_names.lines[0].key, "Société Dupont");
    assert_eq!(breakdown.leaving.as_ref().unwrap().months, 12);

    let names = files.add("names.txt", "Amazon Web Services, Inc.\nHetzner Online GmbH\nSomebody\n\n");
    let all = report(&request(&[&names])).unwrap();
    let breakdown = one(&all);
    assert_eq!((breakdown.currency.as_str(), breakdown.total.rows), ("suppliers", 3));
    assert!(breakdown.leaving.is_none());
}

#[test]
fn subtotals_and_spelling_do_not_change_the_report() {
    let files = Files::new();
    let sums = format!("{HEADINGS}{BILL}100.00,115.5,,,,,,,,,,,\n").replacen(",EUR,", ",eur.,", 1);
    let report = report(&request(&[&files.add("bill.csv", sums)])).unwrap();
    is_the_towns(&report);
    assert_eq!(report.files[0].passed_over[0].rows, 1);
}

#[test]
fn currencies_are_mixed_only_with_a_rate() {
    let files = Files::new();
    let rows = "100,,USD,2026-09-01,,AWS,,,,,,,\n100,,EUR,2026-09-01,,OVHcloud,,,,,,,\n";
    let bill = files.add("bill.csv", format!("{HEADINGS}{rows}"));
    let apart = report(&request(&[&bill])).unwrap();
    assert_eq!(
        apart.pictures.iter().map(|breakdown| breakdown.total.amount.to_string()).collect::<Vec<_>>(),
        ["100", "100"]
    );
    let rates = vec![Rate { from: "USD".to_owned(), to: "EUR".to_owned(), rate: 0.5 }];
    let together = report(&ReportRequest { rates, ..request(&[&bill]) }).unwrap();
    assert_eq!(one(&together).total.amount.to_string(), "150");
}

#[test]
fn verify_accepts_the_original_and_detects_changes() {
    let files = Files::new();
    let bill = files.add("bill.csv", format!("{HEADINGS}{BILL}"));
    let mut facts = Facts::built_in().unwrap();
    facts.correct("mine", "version = \"2027-01-01\"\n[[provider]]\nid = \"blue-cap\"\nname = \"Blue Cap\"\nbegins = [\"Blue Cap\"]\nowner = { country = \"US\", source = \"my lawyer\", date = \"2027\" }").unwrap();
    let original = report(&ReportRequest { facts, ..request(&[&bill, &bill]) }).unwrap();
    assert_eq!(original.copies, ["bill.csv"]);
    assert_eq!(one(&original).unclassified.rows, 0);

    let page = page::render(&original, Language::French);
    let read = page::read("page.html", &page).unwrap();
    let moved = files.add("another-name.csv", format!("{HEADINGS}{BILL}"));
    let verdict = verify(&read, vec![moved.clone()]).unwrap();
    assert!(verdict.same && !verdict.built_in_facts, "{verdict:?}");

    let mut forged = read;
    forged.pictures[0].foreign = forged.pictures[0].unclassified;
    let verdict = verify(&forged, vec![moved]).unwrap();
    assert!(
        verdict.differences.iter().any(|difference| difference.at == "/pictures/0/foreign/amount"),
        "{verdict:?}"
    );
    let other = files.add("other.csv", format!("{HEADINGS}{}", BILL.replace("60.00", "61.00")));
    assert!(
        verify(&original, vec![other])
            .unwrap()
            .differences
            .iter()
            .any(|difference| difference.at == "/files/0/sha256")
    );
}

#[test]
fn rows_lists_the_source_lines_of_a_figure() {
    let files = Files::new();
    files.add("bill.csv", format!("{HEADINGS}{BILL}"));
    files.add("notes.md", "no bill");
    let filter = |rule: &str, key: &str| RowFilter { rule: rule.to_owned(), key: key.to_owned() };
    let mut text = Vec::new();
    let places = [filter("jurisdiction", "US"), filter("month", "2026-09")];
    assert_eq!(rows(&request(&[files.path()]), &places, &mut text).unwrap(), 2);
    let text = String::from_utf8(text).unwrap();
    let lines: Vec<&str> = text.lines().map(|line| &line[..line.len().min(11)]).collect();
    assert_eq!(lines, ["File,Line,S", "bill.csv,2,", "bill.csv,3,"], "{text}");
}

#[test]
fn bill_text_is_escaped_in_html() {
    let files = Files::new();
    let row = "1,,EUR,2026-09-01,,<script>alert(1)</script>,,</script><b>&,,,\"<img src=x>\",,\n";
    let bill = files.add("<i>.csv", format!("{HEADINGS}{row}"));
    let original = report(&request(&[&bill])).unwrap();
    let page = page::render(&original, Language::English);
    for markup in ["<script>alert", "<b>&", "<img", "<i>."] {
        assert!(!page.contains(markup), "{markup}");
    }
    assert_eq!(page::read("page", &page).unwrap(), original);
    // Nothing is loaded from outside: sources of facts are text, and no links.
    assert!(!page.contains("src=") && !page.contains("href") && !page.contains("url("));
}

#[test]
fn unreadable_file_reports_cause_and_next_step() {
    let files = Files::new();
    let refused =
        |content: &[u8]| -> Problem { report(&request(&[&files.add("file.csv", content)])).unwrap_err() };
    let bill = |row: &str| format!("{HEADINGS}{row}").into_bytes();
    for (content, text, next) in [
        (b"PK\x03\x04...".to_vec(), "Excel", "save the sheet as CSV"),
        (Vec::new(), "empty", "BilledCost"),
        (b"a;b;c\n1;2;3\n".to_vec(), "no recognised headings", "Supplier;Amount"),
        (b"Supplier,Amount\nAWS,\"1,234\"\n".to_vec(), "two ways", "--decimal-mark"),
        (b"BilledCost,ProviderName\n1,AWS\n".to_vec(), "BillingCurrency", "--currency EUR"),
        (
            bill("1.5,,EUR,2026-09-01,,AWS\nmuch,,EUR,2026-09-01,,AWS\n"),
            "\"much\" for the amount on line 3",
            "Correct it",
        ),
        (bill("1.5,,EUR,2026-09-01,,AWS\n#REF!,,EUR,2026-09-01,,AWS\n"), "\"#REF!\"", "Correct it"),
        (HEADINGS.as_bytes().to_vec(), "no rows", "covers a period"),
        (bill("1.5,,EUR,03/04/2026,,AWS\n"), "\"03/04/2026\" on line 2", "year-month-day"),
    ] {
        let problem = refused(&content);
        assert!(problem.text.contains(text) && problem.next.contains(next), "{problem}");
    }
    let missing = report(&request(&[&files.path().join("none.csv")])).unwrap_err();
    assert!(missing.text.contains("file not found"), "{missing}");
}

/// Writes rows as Parquet, as the large providers export them: numbers in floating point, moments in milliseconds.
fn parquet(path: &Path, rows: &[(f64, &str, i64, Option<&str>)]) {
    use parquet::data_type::{ByteArray, ByteArrayType, DoubleType, Int64Type};
    use parquet::file::writer::SerializedFileWriter;

    let schema = "message bill { required double BilledCost; required binary BillingCurrency (UTF8); \
                  required int64 BillingPeriodStart (TIMESTAMP_MILLIS); optional binary ProviderName (UTF8); }";
    let schema = std::sync::Arc::new(parquet::schema::parser::parse_message_type(schema).unwrap());
    let zstd = parquet::basic::Compression::ZSTD(Default::default());
    let properties = parquet::file::properties::WriterProperties::builder().set_compression(zstd).build();
    let mut writer =
        SerializedFileWriter::new(std::fs::File::create(path).unwrap(), schema, properties.into()).unwrap();
    let mut group = writer.next_row_group().unwrap();
    let costs: Vec<f64> = rows.iter().map(|row| row.0).collect();
    let mut column = group.next_column().unwrap().unwrap();
    column.typed::<DoubleType>().write_batch(&costs, None, None).unwrap();
    column.close().unwrap();
    let currencies: Vec<ByteArray> = rows.iter().map(|row| row.1.into()).collect();
    let mut column = group.next_column().unwrap().unwrap();
    column.typed::<ByteArrayType>().write_batch(&currencies, None, None).unwrap();
    column.close().unwrap();
    let moments: Vec<i64> = rows.iter().map(|row| row.2).collect();
    let mut column = group.next_column().unwrap().unwrap();
    column.typed::<Int64Type>().write_batch(&moments, None, None).unwrap();
    column.close().unwrap();
    let levels: Vec<i16> = rows.iter().map(|row| i16::from(row.3.is_some())).collect();
    let names: Vec<ByteArray> = rows.iter().filter_map(|row| row.3).map(ByteArray::from).collect();
    let mut column = group.next_column().unwrap().unwrap();
    column.typed::<ByteArrayType>().write_batch(&names, Some(&levels), None).unwrap();
    column.close().unwrap();
    group.close().unwrap();
    writer.close().unwrap();
}

#[test]
fn parquet_reads_like_csv() {
    let files = Files::new();
    let path = files.path().join("bill.parquet");
    let september = 1_788_220_800_000;
    let mut rows = vec![(0.1, "EUR", september, Some("AWS")), (0.2, "EUR", september, None)];
    // More than are in memory at a time.
    rows.extend(std::iter::repeat_n((1.0, "EUR", september + 30 * 86_400_000, Some("OVHcloud")), 10_000));
    parquet(&path, &rows);
    let report = report(&request(&[&path])).unwrap();
    let breakdown = one(&report);
    assert_eq!((breakdown.total.amount.to_string(), breakdown.total.rows), ("10000.3".to_owned(), 10_002));
    assert_eq!(countries(breakdown)[0], ("FR".to_owned(), "10000".to_owned(), 10_000));
    assert_eq!(breakdown.unclassified.amount.to_string(), "0.2");
    assert_eq!(
        breakdown.months.lines.iter().map(|line| line.key.as_str()).collect::<Vec<_>>(),
        ["2026-09", "2026-10"]
    );
}
