//! Every line is counted, skipped for a stated reason, or refused with its number.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

/// A header and a row for each format. `@` is a text cell, and `#` is the amount.
const FORMATS: [(&str, &str); 9] = [
    ("ProviderName~ChargeDescription~BilledCost~ListCost~BillingCurrency~Tags", "AWS~@~#~7~EUR~@"),
    (
        "lineItem/LineItemDescription~product/ProductName~lineItem/UnblendedCost~lineItem/CurrencyCode~x",
        "@~S3@~#~EUR~",
    ),
    ("MeterCategory~MeterName~Quantity~Cost~Currency~Tags", "Storage~@~7~#~EUR~@"),
    ("Service description~SKU description~Project name~Cost (€)~Subtotal (€)", "BigQuery~@~@~7~#"),
    ("Service~Service total~2026-01-01", "S3@~#~#"),
    (
        "EcritureNum~CompteNum~CompteLib~CompAuxLib~EcritureLib~Debit~Credit~DateLet~Idevise",
        "#~6512~@~ADOBE~@~#~0~~",
    ),
    ("id~objet~titulaire_nom~nature~montant~dureeMois~dateNotification", "#~@~Adobe~@~#~7~"),
    ("Tiers~Objet~Note~Montant HT (€)~TVA~Remarque", "Adobe~@~@~#~7~"),
    ("Supplier~Amount (EUR)~Description~Code", "Adobe~#~@~7"),
];

proptest! {
    #![proptest_config(ProptestConfig { cases: 600, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn text_cells_never_change_a_figure_silently(
        (header, row) in prop::sample::select(&FORMATS[..]),
        separator in prop::sample::select(&[",", ";", "\t", "|"][..]),
        newline in prop::sample::select(&["\n", "\r\n", "\r"][..]),
        is_escaped: bool,
        texts in prop::collection::vec(prop_oneof![2 => "pack", 1 => "(\"|\"|~|\n|pack|2026| ){1,3}"], 6),
    ) {
        let mut texts = texts.iter().map(String::as_str);
        let mut content = format!("{header}\n");
        // The last two rows are clean.
        for amount in ["10000", "300000", "5000000", "70000000", "900000000"] {
            let cells = row.split('~').map(|cell| {
                if !cell.contains('@') {
                    return cell.replace('#', amount);
                }
                let cell = cell.replace('@', texts.next().filter(|_| amount.len() < 8).unwrap_or("pack"));
                if is_escaped { format!("\"{}\"", cell.replace('"', "\"\"")) } else { cell }
            });
            content += &(cells.collect::<Vec<_>>().join("~") + "\n");
        }
        let lines = content.lines().count() as u64;
        let content = content.replace('~', separator).replace('\n', newline);
        match read_with(&content, ReadOptions::default()) {
            Ok(report) => {
                let own = report.files[0].lines.unwrap();
                prop_assert_eq!([own.total, own.counted + own.skipped + own.header + own.empty + own.continued], [lines; 2]);
                let is_right = own.counted == 5 && countries(&report).get(3..) == Some(": US 975310000");
                prop_assert!(is_right || (!is_escaped && ["misaligned", "no-amount"].iter().any(|kind| warns(&report, kind))), "{}\n{content}", outcome(&report));
            }
            Err(problem) => prop_assert!(!is_escaped && problem.text.contains("line "), "{problem}\n{content}"),
        }
    }
}

#[test]
fn stray_quotes_and_harmless_irregularities_are_read() {
    let right = "EUR: US 90, DE 25 []";
    check(
        "Tiers;Objet;Montant (€);Note",
        &[
            ("Adobe;\"Pack;90; / Hetzner;B;25;", right),
            ("Adobe;\"Pack;90; / Hetzner;\"B;25;", right),
            ("\"Adobe\";\"Écran 24\"\";\"90\"; / Hetzner;\"B\" bis;25;", right),
            ("Adobe;A;90;; / Hetzner;B;25;;", right),
            ("Adobe;A;90;;; / Hetzner;B\u{1f}C;25;", right),
            ("Adobe;A;90 / Hetzner;B;25", right),
            ("Adobe;90;18 / Hetzner;B;25;", "EUR: DE 25, US 18 [misaligned]"),
        ],
    );
}

#[test]
fn shifted_cells_are_refused_with_their_line() {
    for (rows, cause) in [
        ("Adobe;Pack; 2026;90;", "more cells on line 3"),
        ("Adobe;Pack\n2026;90;18", "fewer cells on line 3"),
        ("Adobe;\"Pack;90;\nDell;Écran 24\";5;", "quote on line 3"),
        ("\"Adobe;Écran 24\";90;18", "quote on line 3"),
        (&"x".repeat(2 << 20), "line 3 of file.csv exceeds"),
    ] {
        let problem = refusal(&format!("Tiers;Objet;Montant HT;TVA\nOVH;Site;1;\n{rows}\n"));
        assert!(problem.text.contains(cause), "{problem}");
    }
}

#[test]
fn the_report_reconciles_the_lines_of_a_file() {
    let text = terminal::render(
        &read("Achats\n\nTiers;Objet;Montant\nOVH;\"a\nb\";1\n;;\nAdobe;c;2\nTotal;;3"),
        Language::English,
    );
    assert!(
        text.contains(
            "8 lines = 2 counted + 1 not counted + 2 of titles and header + 2 empty + 1 continuing a cell"
        ),
        "{text}"
    );
}

#[test]
fn both_western_encodings_are_read() {
    let files = directory(&[]);
    for content in [
        b"Tiers;Montant (\xa4)\nC\xbdur d'\xe9t\xe9 \xbd;1",
        b"Tiers;Montant (\x80)\nC\x9cur d'\xe9t\xe9 \xbd;1",
    ] {
        std::fs::write(files.path().join("a.csv"), content).unwrap();
        let picture = &report(&request(files.path(), ReadOptions::default())).unwrap().pictures[0];
        assert_eq!([&picture.currency, &picture.providers.lines[0].name], ["EUR", "Cœur d'été ½"]);
    }
}
