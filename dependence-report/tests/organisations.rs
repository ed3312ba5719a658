//! Bills, ledgers and workbooks in the forms that organisations have. All values are made up.

#![allow(clippy::unwrap_used)]

mod reports;

use rempart_dependence_report::facts::Class;
use rempart_dependence_report::verify::verify;
use rempart_dependence_report::{
    ColumnRole, DateOrder, Format, Language, ReadOptions, Report, SkipReason, WithheldReason, classification,
    page, report, terminal,
};
use reports::{countries, data, directory, provider_of, read, read_with, refusal, request, warns};

#[test]
fn the_amount_is_the_total_before_tax() {
    for (headings, cells) in [
        ("Montant TVA;Total HT;Total TTC", "2;10;12"),
        ("Prix unitaire HT;Quantité;Montant", "5;2;10"),
        ("costCenter;Amount excl. VAT;VAT amount;Amount incl. VAT", "4210;10;2;12"),
        ("Code fournisseur;N° mandat;Montant H.T.;Total", "77;3;10;12"),
        ("Débit;Crédit", "13;3"),
    ] {
        let report = read(&format!("Fournisseur;Devise;{headings}\nOVH;EUR;{cells}\n"));
        assert_eq!(countries(&report), "EUR: FR 10", "{headings}");
    }
    let report = read("Tiers;Service;Objet;Montant TTC\nOVH;DSI;Site;12\n");
    assert!(warns(&report, "includes-tax"));
    let text = terminal::render(&report, Language::English);
    assert!(text.contains("amount = Montant TTC; description = Objet; department = Service"), "{text}");
}

#[test]
fn ambiguous_columns_are_refused_until_one_is_chosen() {
    let list = "Supplier;Amount 2025;Amount 2026\nOVH;1;2\n";
    assert!(refusal(list).next.contains("--column amount=\"Amount 2025\""));
    let choose = |heading: &str| ReadOptions {
        columns: vec![(ColumnRole::Amount, heading.to_owned())],
        ..ReadOptions::default()
    };
    assert_eq!(countries(&read_with(list, choose("amount 2026")).unwrap()), ": FR 2");
    assert_eq!(countries(&read_with(list, choose("")).unwrap()), "suppliers: FR 1");
    assert!(read_with("Supplier;Amount\nOVH;1\n", choose("Sum")).unwrap_err().text.contains("\"Sum\""));
    for list in [
        "Supplier;Unit price;Quantity\nOVH;5;2\n",
        "Supplier;Cost centre\nOVH;4210\n",
        "Lieferant,Kosten\nOVH,300\n",
    ] {
        assert!(refusal(list).next.contains("--column amount="), "{list}");
    }
    assert!(refusal("Supplier,Amount\nOVH,300,50\n").text.contains("more cells on line 2"));
    assert!(refusal("Supplier;Amount\nOVH;see invoice 12\n").text.contains("line 2"));
}

#[test]
fn subtotals_are_skipped_and_suppliers_called_total_are_kept() {
    let list = "Tiers;Objet;Montant\nOVH;Site;10\nTotal informatique;;10\nTOTAL MARKETING FRANCE;Gazole;10\nTotal;Gazole;7\n\
                Microsoft;Azure;5\n;;22\n;Sous-total;22\nTOTAL EXERCICE 2026;;32\n";
    let report = read(list);
    assert_eq!(countries(&report), ": ? 17, FR 10, US 5");
    assert_eq!(report.files[0].passed_over[0].lines, [3, 7, 8, 9]);
    assert!(warns(&report, "doubtful-total"));
}

#[test]
fn line_numbers_survive_crlf_empty_lines_and_multiline_cells() {
    let list = "Tiers;Objet;Montant\nOVH;\"a\nb\";1\n\n;Total DSI;1\nTVA 20 %;;0,2\n";
    for list in [list.to_owned(), list.replace('\n', "\r\n")] {
        let lines: Vec<u64> =
            read(&list).files[0].passed_over.iter().flat_map(|own| own.lines.clone()).collect();
        assert_eq!(lines, [5, 6], "{list:?}");
    }
}

#[test]
fn the_currency_is_that_of_the_amount_column() {
    assert_eq!(countries(&read("Tiers;Devise;Montant (EUR)\nZoom;USD;9\n")), "EUR: US 9");
    assert_eq!(countries(&read("Supplier,Amount\nZoom,£9.50\nZoom,-£2.00\n")), "GBP: US 7.5");
    assert_eq!(countries(&read("Tiers;Valeur\nZoom;9\n")), ": US 9");
    assert_eq!(countries(&read("Tiers;Montant (€)\nZoom;$9\nOVH;1\nOVH;2\n")), "EUR: FR 3; : US 9");
}

#[test]
fn the_date_order_comes_from_the_file_or_an_option() {
    let month = |report: &Report| report.pictures[0].months.lines[0].key.clone();
    assert_eq!(month(&read("Fournisseur;Montant;Date\nOVH;1;05/01/2026\n")), "2026-01");
    let english = "Supplier,Amount,Date\nOVH,1,05/01/2026\n";
    assert!(refusal(english).next.contains("--date-order"));
    let reading = ReadOptions { date_order: Some(DateOrder::Month), ..ReadOptions::default() };
    assert_eq!(month(&read_with(english, reading).unwrap()), "2026-05");
    assert!(
        refusal("Fournisseur;Montant;Date\nOVH;1;25/01/2026\nOVH;1;01/25/2026\n").text.contains("line 3")
    );
}

#[test]
fn native_formats_are_detected_and_summed() {
    for (format, expected, content) in [
        (
            Format::AzureCostDetails,
            "EUR: US 7.5",
            "costCenter,date,meterCategory,billingCurrency,costInBillingCurrency,unitPrice\n99,09/02/2026,Storage,EUR,7.5,3\n",
        ),
        (
            Format::AwsCur,
            "USD: US 4, ? 2",
            "bill_billing_entity,line_item_legal_entity,line_item_product_code,line_item_currency_code,line_item_unblended_cost\n\
             AWS,AMCS LLC,AmazonS3,USD,4\nAWS Marketplace,Acme Ltd,x1,USD,2\n",
        ),
        (
            Format::AwsCostExplorer,
            "USD: US 10",
            "Service,Lambda($),VPC($),Total costs($)\nService total,4,6,10\n2026-01-01,1,,1\n2026-02-01,3,6,9\n",
        ),
        (
            Format::AwsCostExplorer,
            "USD: US 10",
            "Service,Service total,2026-01-01,2026-02-01\nLambda($),4,1,3\nVPC($),6,0,6\nTotal costs($),10,1,9\n",
        ),
        (
            Format::GoogleBilling,
            "CHF: US 8",
            "Service description,Service ID,Cost (CHF),Discounts (CHF),Subtotal (CHF)\nBigQuery,1,9,-1,8\n,,,Subtotal,8\n,,,Tax,1\n",
        ),
        (
            Format::Fec,
            "EUR: US 90, FR 5",
            "JournalCode|EcritureNum|EcritureDate|CompteNum|CompteLib|CompAuxLib|EcritureLib|Debit|Credit\n\
             AC|1|20260105|6512|Logiciels||Facture 12|100,00|0,00\nAC|1|20260105|401|Fournisseurs|MICROSOFT|Facture 12|0,00|100,00\n\
             AC|2|20260106|401|Fournisseurs|MICROSOFT|Avoir|10,00|0,00\nAC|2|20260106|6512|Logiciels||Avoir|0,00|10,00\n\
             BQ|3|20260107|626|Internet||CB OVH|5,00|\nPA|4|20260131|641|Salaires||Paie|900,00|0,00\n",
        ),
        (
            Format::Decp,
            "EUR: US 500",
            "id,acheteur_id,titulaire_nom,objet,montant,dateNotification\n\
             7,1,Revendeur,Licences Oracle,500.0,2026-03-04+01:00\n7,1,Cotraitant,Licences Oracle,500.0,2026-03-04\n",
        ),
        (
            Format::Decp,
            "EUR: FR 40",
            r#"{"marches": {"marche": [{"id": "1", "montant": 40, "titulaires": [{"titulaire": {"denominationSociale": "OVH"}}]}]}}"#,
        ),
    ] {
        let report = read(content);
        assert_eq!((report.files[0].tables[0].format, countries(&report).as_str()), (format, expected));
    }
    let problem = refusal("meterCategory,quantity\nStorage,1\n");
    assert!(problem.text.contains("Azure cost details"), "{problem}");
    assert!(problem.in_language(Language::French).0.contains("n'a pas de colonne"));
}

#[test]
fn awarded_amounts_are_not_added_to_spending() {
    let files = directory(&[
        ("contracts.csv", "titulaire,objet,montant,dateNotification\nOVH,Hébergement,900,2026-01-01\n"),
        ("payments.csv", "Tiers;Montant (€)\nOVH;100\n"),
    ]);
    let report = report(&request(files.path(), ReadOptions::default())).unwrap();
    assert_eq!(countries(&report), "EUR: FR 100; EUR: FR 900");
    assert!(report.pictures[1].awarded && report.pictures[1].leaving.is_none());
}

#[test]
fn workbooks_are_read_and_several_tables_need_a_choice() {
    for name in ["payments.xlsx", "payments.ods"] {
        let report = report(&request(&data(name), ReadOptions::default())).unwrap();
        assert_eq!(countries(&report), "EUR: US 1200.125, FR 1000.5", "{name}");
        assert_eq!(report.pictures[0].months.lines[0].key, "2026-02");
    }
    let sheets = |names: &[&str]| {
        let sheets = names.iter().map(|name| (*name).to_owned()).collect();
        report(&request(&data("months.xlsx"), ReadOptions { sheets, ..ReadOptions::default() }))
    };
    assert!(sheets(&[]).unwrap_err().next.contains("--sheet \"February\""));
    assert_eq!(countries(&sheets(&["January", "February"]).unwrap()), "EUR: FR 300");
    assert_eq!(sheets(&["January"]).unwrap().skipped[0].name, "months.xlsx [February]");
}

#[test]
fn every_file_of_a_directory_is_read_or_listed() {
    let files = directory(&[
        ("a.csv", "Tiers;Montant (€)\nHetzner;3\n"),
        ("invoice.pdf", "%PDF"),
        ("notes.txt", "Call Anna\n"),
    ]);
    std::fs::copy(data("payments.ods"), files.path().join("payments.ods")).unwrap();
    let report = report(&request(files.path(), ReadOptions::default())).unwrap();
    assert_eq!(countries(&report), "EUR: US 1200.125, FR 1000.5, DE 3");
    let skipped: Vec<_> = report.skipped.iter().map(|file| (file.name.as_str(), file.why)).collect();
    assert_eq!(skipped, [("invoice.pdf", SkipReason::FileType), ("notes.txt", SkipReason::NoTable)]);
}

#[test]
fn overlapping_exports_count_once_or_cause_a_warning() {
    let export = |account: &str, days: &[u32]| {
        let rows = days.iter().map(|day| format!("2026-05-01,2026-05-{day:02},EUR,AWS,{account},10\n"));
        format!(
            "BillingPeriodStart,ChargePeriodStart,BillingCurrency,ProviderName,SubAccountId,BilledCost\n{}",
            rows.collect::<String>()
        )
    };
    let check = |names: [&str; 2], second: &str, total: &str, warning: Option<&str>| {
        let files = directory(&[(names[0], &export("a", &[1, 2])), (names[1], second)]);
        let report = report(&request(files.path(), ReadOptions::default())).unwrap();
        let kind = report.warnings.first().map(|warning| warning.kind.as_str());
        assert_eq!(
            (report.pictures[0].total.amount.to_string().as_str(), kind),
            (total, warning),
            "{second}"
        );
        assert!(verify(&report, vec![files.path().to_owned()]).unwrap().same);
    };
    let runs = ["1/part_0_0001.csv", "2/part_0_0001.csv"];
    check(runs, &export("a", &[1, 2, 3]), "30", Some("superseded"));
    check(runs, &export("a", &[2, 3]), "40", Some("overlap"));
    check(runs, &export("a", &[3, 4]), "40", None);
    check(runs, &export("b", &[1, 2, 3]), "50", None);
    check(["bill-00001.csv", "bill-00002.csv"], &export("a", &[1, 2, 3]), "50", Some("overlap"));
    check(["bill-00001.csv", "bill-00002.csv"], &export("a", &[2, 3]), "40", None);
    check(["bill.csv", "ledger.csv"], "Tiers;Montant (€)\nAWS EMEA;20\n", "40", Some("counted-twice"));
}

#[test]
fn supplier_names_match_in_their_variants_and_no_others() {
    for (name, id) in [
        ("S.A.S. OVH", "ovhcloud"),
        ("www.ovh.com", "ovhcloud"),
        ("Société Microsoft France", "microsoft"),
        ("MSFT * X12", "microsoft"),
        ("Cie IBM France SAS", "ibm"),
        ("PRLV SEPA ORANGE SA", "orange"),
        ("PAYPAL *ADOBE", "adobe"),
        ("Adobe Creative Cloud", "adobe"),
        ("ZOOM.US 888-799", "zoom"),
        ("Amazon Web Services, Inc.", "aws"),
        ("AWS Atelier Web Solutions", ""),
        ("Oracle Conseil", ""),
        ("Orange Bleue Fitness", ""),
        ("Zoom Photo", ""),
        ("France Bleu", ""),
        ("Aruba Networks", ""),
    ] {
        assert_eq!(provider_of(name, ""), id, "{name}");
    }
}

#[test]
fn resold_products_count_for_their_publisher() {
    for (supplier, description, id) in [
        ("UGAP", "Renouvellement vSphere", "broadcom"),
        ("Orange Business", "Licences Office 365", "microsoft"),
        ("OVH", "Serveur pour VMware", "ovhcloud"),
        ("S3NS", "Abonnement Google Cloud", "s3ns"),
        ("Atelier", "Formation Microsoft Excel", ""),
        ("UGAP", "Licences Adobe et Microsoft", ""),
        ("Optique", "Objectif zoom", ""),
    ] {
        assert_eq!(provider_of(supplier, description), id, "{description}");
    }
    let report = read("Tiers;Objet;Montant\nUGAP;Licences Microsoft 365 E5;9\n");
    assert_eq!(report.pictures[0].resold[0].reseller, "UGAP");
    assert_eq!(report.pictures[0].services.lines[0].class, Class::Proprietary);
}

#[test]
fn the_users_classification_is_applied_and_cited() {
    let files = directory(&[("list.csv", "Tiers;Montant\nSARL Dupont;5\n=Martin;2\n")]);
    let mut question = request(files.path(), ReadOptions::default());
    let template = classification::template(&report(&question).unwrap(), Language::French);
    assert!(template.ends_with("\"SARL Dupont\";;;\n\"Martin\";;;\n"), "{template}");
    question
        .facts
        .classify("mine.csv", template.replacen(";;;", ";Allemagne;Dupont AG;Kbis", 1).as_bytes())
        .unwrap();
    let report = report(&question).unwrap();
    assert_eq!(countries(&report), ": DE 5, ? 2");
    assert!(page::render(&report, Language::English).contains("Kbis (mine.csv:2)"));
    assert_eq!(report.facts.all.corrections[0].name, "mine.csv");
    assert!(verify(&report, question.files).unwrap().same);
    assert!(question.facts.classify("mine.csv", b"Supplier,Country\nDupont,EU\n").is_err());
}

const BILL: &str = "BillingPeriodStart,BillingCurrency,ProviderName,ServiceName,ChargeCategory,ChargeDescription,BilledCost,EffectiveCost\n";

#[test]
fn gpu_instances_do_not_run_here_and_prepayments_are_not_monthly() {
    let rows = "2026-05-01,EUR,AWS,EC2,Usage,p5.48xlarge hour,9000,9000\n2026-05-01,EUR,AWS,EC2,Usage,m6i.large hour,1000,1100\n\
                2026-05-01,EUR,AWS,EC2,Purchase,m6i.large upfront,6000,0\n";
    let report = read(&format!("{BILL}{rows}"));
    let steps = &report.pictures[0].leaving.as_ref().unwrap().steps;
    let steps: Vec<_> =
        steps.iter().map(|step| (step.class, step.yearly.to_string(), step.once.is_some())).collect();
    assert_eq!(
        steps,
        [(Class::RunsHere, "18000".to_owned(), true), (Class::NotOffered, "108000".to_owned(), false)]
    );
    assert!(warns(&report, "other-cost"));
}

#[test]
fn meaningless_estimates_are_withheld() {
    let leaving = |report: &Report| report.pictures[0].leaving.clone().unwrap();
    let invoice = "Fournisseur;Produit;Montant (€);Date\nAWS;EC2;48000;20/01/2026\n";
    let unknown = read(invoice);
    assert_eq!(leaving(&unknown).steps[0].withheld, Some(WithheldReason::UnknownPeriod));
    assert!(terminal::render(&unknown, Language::English).contains("--months 12"));
    let year = read_with(invoice, ReadOptions { months: Some(12), ..ReadOptions::default() }).unwrap();
    assert_eq!(leaving(&year).saved.high.to_string(), "24000");

    let small = read(&format!("{BILL}2026-05-01,EUR,AWS,EC2,Usage,t3.nano hour,4,4\n"));
    assert_eq!(leaving(&small).steps[0].withheld, Some(WithheldReason::TooSmall));
    assert!(!terminal::render(&small, Language::English).contains("Migrating costs"));
}

#[test]
fn the_first_page_names_the_organisation_the_host_and_three_steps() {
    let report = read(
        "BillingAccountName,BillingCurrency,ServiceProviderName,HostProviderName,BilledCost\nLorme <b>,EUR,Logiciels Dupont,AWS,10\n",
    );
    let page = page::render(&report, Language::English);
    let first = page.split("<main lang=\"en\">").nth(1).unwrap().split("</section>").next().unwrap();
    assert!(first.contains("Lorme &lt;b&gt;") && first.contains("run on Amazon Web Services"), "{first}");
    assert_eq!(first.split("<ol>").nth(1).unwrap().split("</ol>").next().unwrap().matches("<li>").count(), 3);
    assert!(!["SECA", "FOCUS", "BilledCost", "--"].iter().any(|term| first.contains(term)), "{first}");
}

/// The reports were written by those releases. Never regenerate them.
#[test]
fn a_released_report_verifies_with_its_own_rules() {
    for release in ["released-0.2.0", "released-0.3.0", "released-0.4.0", "released-0.5.0"] {
        let text = std::fs::read_to_string(data(release).join("report.json")).unwrap();
        let mut original = page::read("report.json", &text).unwrap();
        let verdict = verify(&original, vec![data(release)]).unwrap();
        assert!(verdict.same, "{verdict:?}");
        assert_eq!(verdict.earlier_method, release != "released-0.5.0");
        original.pictures[0].foreign = original.pictures[0].total;
        assert!(!verify(&original, vec![data(release)]).unwrap().same);
    }
}
