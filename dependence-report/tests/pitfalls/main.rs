//! Files that invite a wrong figure. Each gives the right one, a warning or a refusal. All values are made up.

#![allow(clippy::unwrap_used)]

mod claims;
mod directions;
mod limits;
mod lines;
mod names;
#[path = "../reports/mod.rs"]
mod reports;

use rempart_dependence_report::{
    Facts, Language, ReadOptions, Report, configuration, page, report, terminal,
};
use reports::{countries, data, directory, provider_of, read, read_with, refusal, request, warns};

/// Returns the amounts by country and the kinds of the warnings, other than those about the period.
fn outcome(report: &Report) -> String {
    let kinds = report.warnings.iter().map(|warning| warning.kind.as_str());
    let kinds: Vec<&str> = kinds.filter(|kind| !kind.starts_with("unknown-")).collect();
    format!("{} {kinds:?}", countries(report)).replace('"', "")
}

/// Checks tables that share a header. ` / ` separates rows.
#[track_caller]
fn check(header: &str, cases: &[(&str, &str)]) {
    for (rows, expected) in cases {
        assert_eq!(
            outcome(&read(&format!("{header}\n{}\n", rows.replace(" / ", "\n")))),
            *expected,
            "{rows}"
        );
    }
}

fn read_all(files: &[(&str, &str)]) -> Report {
    report(&request(directory(files).path(), ReadOptions::default())).unwrap()
}

#[test]
fn sums_are_found_by_arithmetic_and_contradictions_cause_a_warning() {
    let right = "EUR: US 90, DE 25 []";
    check(
        "Tiers;Montant (€)",
        &[
            ("Adobe;70 / Adobe;20 / Adobe Résultat;90 / Hetzner;25 / S/T Hetzner;25 / Ensemble;115", right),
            ("Adobe;70 / Adobe;20 / Bloc Adobe;90 / Hetzner;25 / Bloc Hetzner;25 / Total;115", right),
            ("Mairie;95 / Adobe;70 / Hetzner;25 / Musée;20 / Slack;20 / Total général;115", right),
            ("Adobe;70 / Hetzner;25 / Mairie;95 / Slack;20 / Musée;20 / Total général;115", right),
            ("Adobe;90 / Hetzner;25 / Total HT;115 / TVA 20 %;23 / Total TTC;138 / Net à payer;138", right),
            ("Total général;115 / Adobe;90 / Hetzner;25", right),
            ("Adobe;90 / Hetzner;25 / Total;400", "EUR: US 90, DE 25 [total-mismatch]"),
            ("Adobe;90 / Hetzner;25 / Mairie;115", "EUR: ? 115, US 90, DE 25 [doubtful-total]"),
            ("Mairie;115 / Adobe;90 / Hetzner;25", "EUR: ? 115, US 90, DE 25 [doubtful-total]"),
            ("Adobe;90 / Hetzner;25 / Dupont;115 / Total;230", "EUR: ? 115, US 90, DE 25 []"),
            ("Adobe;90 / Ensemble Baroque;90 / Adobe;1", "EUR: US 91, ? 90 []"),
        ],
    );
    check(
        "Tiers;Objet;Montant (€)",
        &[("Adobe;A;70 / Adobe;B;20 / Adobe;;90 / Hetzner;C;25 / TOTAL;;115", right)],
    );
}

#[test]
fn credits_cancellations_and_gaps_are_reported() {
    check(
        "Tiers;Objet;Sens;Montant (€)",
        &[
            ("Adobe;A;D;90 / Adobe;B;C;20", "EUR: US 70 [credit]"),
            ("Adobe;A;;90 / Adobe;Avoir 12;;20 / Adobe;Avoir;;-5", "EUR: US 65 [credit]"),
            ("Adobe;A;;90 / Adobe;B;;20,00 CR", "EUR: US 70 [credit]"),
            ("Adobe;C;;90 / Adobe;Annulée;;20", "EUR: US 90 [cancelled]"),
            ("Adobe;A;; / Hetzner;B;;25", "EUR: DE 25 [no-amount]"),
            ("Adobe;A;;70 / ;B;;20 / Hetzner;C;;25", "EUR: US 90, DE 25 [supplier-from-above]"),
            ("Adobe;A;;70 / Adobe;B;;5 / ;C;;20", "EUR: US 75, ? 20 [no-supplier]"),
            ("Adobe;A;;70 / Hetzner;B;;-25", "EUR: US 70, DE -25 [negative-share]"),
        ],
    );
}

#[test]
fn units_and_rival_amounts_are_not_overlooked() {
    check("Achats 2026 (en k€)\nTiers;Montant", &[("Adobe;7", "EUR: US 7000 [unit]")]);
    check("Budget voté : 40 k€\nTiers;Montant (€)", &[("Adobe;7", "EUR: US 7 []")]);
    check("Tiers;Montant", &[("Adobe;7 € / Montants en milliers;", "EUR: US 7 [unit]")]);
    check("Tiers;Montant engagé (€)", &[("Adobe;7", "EUR: US 7 [committed]")]);
    for headings in ["Montant engagé HT;Montant TTC", "Montant HT;Montant payé TTC", "Net 2025;Gross 2026"]
    {
        assert!(
            refusal(&format!("Tiers;{headings}\nAdobe;1;2\n")).next.contains("--column amount="),
            "{headings}"
        );
    }
}

#[test]
fn ledgers_count_invoices_in_any_order_without_adjustments() {
    let header = "JournalCode|EcritureNum|EcritureDate|CompteNum|CompteLib|CompAuxLib|EcritureLib|Debit|Credit\n\
                  AC|1|20260301|4011|Frs|ADOBE|F1|0|600\nAC|2|20260301|4011|Frs|HETZNER|F2|0|50\n\
                  AC|2|20260301|6135|Loc||F2|50|0\nAC|1|20260301|6512|Lic||F1|600|0";
    let right = "EUR: US 600, DE 50 []";
    check(
        header,
        &[
            ("OD|3|20261231|6512|Lic||Report|0|100 / OD|3|20261231|486|CCA||Report|100|0", right),
            ("OD|3|20261231|6512|Lic||FNP|80|0 / OD|3|20261231|4081|FNP|ADOBE|FNP|0|80", right),
            ("CL|3|20261231|6512|Lic||Solde|0|600 / CL|3|20261231|120|Résultat||Solde|600|0", right),
            ("OD|3|20260401|6531|Élus||Mars|70|0 / OD|4|20260401|6574|Subv||Club|30|0", right),
            (
                "AC|3|20260401|6512|Lic||F3|10|0 / AC|3|20260401|486|CCA||F3|30|0 / AC|3|20260401|401|Frs|ADOBE|F3|0|40",
                "EUR: US 640, DE 50 []",
            ),
            (
                "AC|3|20260401|2051|Log||F3|900|0 / AC|3|20260401|404|Frs|ESRI|F3|0|900",
                "EUR: US 600, DE 50 [capitalised]",
            ),
        ],
    );
}

#[test]
fn amended_contracts_count_once() {
    check(
        "id;titulaire_nom;objet;montant;dateNotification;modification_id",
        &[
            (
                "7;Esri;SIG;50;2026-01-02;0 / 7;Esri;SIG;65;2026-03-02;1 / 7;Esri;SIG;;2026-04-02;2",
                "EUR: US 65 []",
            ),
            ("7;Esri;SIG;65;2026-03-02;1 / 7;Esri;SIG;50;2026-01-02;", "EUR: US 65 []"),
            ("7;Esri;SIG;50;2026-01-02; / 7;Esri;SIG;65;2026-03-02;", "EUR: US 115 [repeated-contract]"),
        ],
    );
    let json = r#"{"marches": [{"id": "7", "montant": 50, "titulaires": [{"denominationSociale": "Esri"}], "modifications": [{"montant": 65}]}]}"#;
    assert_eq!(outcome(&read(json)), "EUR: US 50 [amended]");
}

#[test]
fn merged_cells_hidden_rows_and_currency_formats_are_read() {
    let in_euros = || ReadOptions { currency: Some("EUR".to_owned()), ..ReadOptions::default() };
    let read = |name: &str| report(&request(&data(name), in_euros())).unwrap();
    assert_eq!(outcome(&read("formatted.ods")), "EUR: DE 63; USD: US 70 [hidden-rows]");
    let xlsx = read("formatted.xlsx");
    assert_eq!(outcome(&xlsx), "EUR: DE 63; : US 70 [hidden-rows, no-currency]");
    assert!(!terminal::render(&xlsx, Language::English).contains("--currency EUR"));
}

#[test]
fn the_same_charges_are_found_in_files_with_other_columns() {
    let overlaps = |one: &str, other: &str| warns(&read_all(&[("a.csv", one), ("b.csv", other)]), "overlap");
    let list = "Tiers;Montant;Date\nAdobe;70;2026-03-04\n";
    assert!(overlaps(list, "Tiers;Objet;Montant;Date\nADOBE;A;70;04/03/2026\nADOBE;A;9;20/03/2026\n"));
    assert!(overlaps(list, "Tiers;Montant\nAdobe;70\n"));
    assert!(!overlaps(list, "Tiers;Objet;Montant;Date\nAdobe;A;70;2026-04-04\n"));
    let by_service = "Service,S3($),Total costs($)\n2026-03-01,9,9\n";
    assert!(overlaps(by_service, "Linked account,web($),Total costs($)\n2026-03-01,9,9\n"));
    assert!(!overlaps(by_service, "Linked account,web($),Total costs($)\n2026-04-01,9,9\n"));
}

#[test]
fn an_export_with_larger_amounts_is_never_dropped() {
    let header =
        "BillingPeriodStart,ChargePeriodStart,BillingCurrency,ProviderName,SubAccountId,BilledCost\n";
    let row = |day: u32, amount: u32| format!("2026-05-01,2026-05-0{day},EUR,AWS,a,{amount}\n");
    let (large, long) = (format!("{header}{}", row(1, 80)), format!("{header}{}{}", row(1, 3), row(2, 3)));
    assert_eq!(outcome(&read_all(&[("eu.csv", &large), ("us.csv", &long)])), "EUR: US 86 [overlap]");
}

#[test]
fn a_mentioned_product_is_not_a_resold_one() {
    for (supplier, description, id) in [
        ("Dupont", "Logiciel de paie sous Oracle", ""),
        ("Dupont", "Licences antivirus pour Windows Server", ""),
        ("Dupont", "Abonnement équivalent Dropbox", ""),
        ("Dupont", "Audit des licences Adobe", ""),
        ("Dupont", "Tablettes avec Microsoft Office", ""),
        ("Dupont", "Carrelage azure", ""),
        ("Dupont", "Abonnement AWS-Légalité", ""),
        ("Atelier Web Solutions", "Abonnement AWS", ""),
        ("Hetzner", "Licence Windows Server", "hetzner"),
        ("Orange", "Abonnement hébergement VMware", "orange"),
        ("Dupont", "Renouvellement des licences pour Microsoft 365", "microsoft"),
        ("Dupont", "Licences Adobe et formation", "adobe"),
        ("Dupont", "Consommation Azure mars", "microsoft"),
        ("Dupont", "Acrobat Pro", "adobe"),
    ] {
        assert_eq!(provider_of(supplier, description), id, "{description}");
    }
    check("Tiers;Objet;Montant (€)", &[("UGAP;Licences Adobe;9", "EUR: US 9 [resold]")]);
}

#[test]
fn local_namesakes_stay_unknown_and_common_suppliers_are_known() {
    for name in ["Zoom 3000", "Cie Oracle", "Azure 83", "SARL Orange", "SAP 44", "Meta", "Sage Femme Martin"]
    {
        assert_eq!(provider_of(name, ""), "", "{name}");
    }
    for (name, id) in [
        ("Amazon EU SARL", "amazon"),
        ("PRLV ORANGE 0326", "orange"),
        ("Dell SAS", "dell"),
        ("HP France", "hp-inc"),
        ("Online S.A.S.", "scaleway"),
        ("LinkedIn Ireland", "linkedin"),
    ] {
        assert_eq!(provider_of(name, ""), id, "{name}");
    }
}

#[test]
fn special_hardware_in_terraform_states_is_reported() {
    for (kind, attributes, is_special) in [
        ("aws_instance", r#""instance_type": "p4d.24xlarge""#, true),
        ("aws_instance", r#""instance_type": "m6i.large""#, false),
        ("azurerm_linux_virtual_machine", r#""size": "Standard_D4ps_v5""#, true),
        (
            "google_compute_instance",
            r#""machine_type": "n1-standard-4", "guest_accelerator": [{"count": 1}]"#,
            true,
        ),
    ] {
        let state = format!(
            r#"{{"resources": [{{"mode": "managed", "type": "{kind}", "name": "a", "instances": [{{"attributes": {{"id": "1", {attributes}}}}}]}}]}}"#
        );
        let files = directory(&[("a.tfstate", &state)]);
        let question = request(files.path(), ReadOptions::default());
        assert_eq!(warns(&report(&question).unwrap(), "not-offered"), is_special, "{attributes}");
        let written = configuration(&question.files).unwrap();
        assert_eq!(written.iter().any(|(_, text)| text.contains("\n# Not equivalent")), is_special);
    }
}

#[test]
fn a_page_replaces_only_an_earlier_page() {
    let list = "Tiers;Montant\nAdobe;7\n";
    let earlier = page::render(&read(list), Language::French);
    let files =
        directory(&[("list.csv", list), ("site.html", "<!DOCTYPE html>\n<p>"), ("old.html", &earlier)]);
    let is_free = |name: &str| page::check_destination(&files.path().join(name)).is_ok();
    assert_eq!(["list.csv", "site.html", "old.html", "new.html"].map(is_free), [false, false, true, true]);
}

#[test]
fn reports_avoid_negative_savings_and_untranslated_terms() {
    let year = ReadOptions { months: Some(12), ..ReadOptions::default() };
    let report = read_with("Tiers;Produit;Montant (€)\nAWS;EC2;90000\n", year).unwrap();
    let text = terminal::render(&report, Language::English);
    assert!(
        text.contains("from an extra cost of") && !text.contains('−') && !text.contains("SECA"),
        "{text}"
    );
    let page = page::render(&report, Language::French);
    let french = page.split("<main lang=\"fr\">").nth(1).unwrap().split("</main>").next().unwrap();
    assert!(french.contains("juridiction</caption>") && !french.contains("jurisdiction</caption>"));
    let problem = Facts::built_in().unwrap().correct("faits.toml", "version = \"1\"\noups\n").unwrap_err();
    assert!(problem.in_language(Language::French).0.ends_with("à la ligne 2"), "{problem}");
}
