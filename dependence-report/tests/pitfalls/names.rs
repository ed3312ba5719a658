//! Suppliers and headings, however the files name them.

use super::*;

#[test]
fn a_ledger_names_its_suppliers_whatever_its_numbers_accounts_and_order() {
    let header = "EcritureNum|PieceRef|CompteNum|CompteLib|CompAuxNum|CompAuxLib|EcritureLib|Debit|Credit";
    for account in [
        "401|Fournisseurs|1|@",
        "401|Frs - @||",
        "401|@ (fournisseur)||Fournisseurs",
        "401|Fournisseurs de biens|F@|",
        "F1|@||",
    ] {
        for (numbers, vouchers) in [
            ("0000", "aabb"),
            ("1234", "aabb"),
            ("1234", "    "),
            ("7777", "xxxx"),
            ("    ", "    "),
            ("1122", "abcd"),
        ] {
            let lines = [
                "6512|Licences||Licences|A|90|0".to_owned(),
                account.replace('@', "ADOBE") + "|A|0|90",
                "6135|Locations|||B|25|0".to_owned(),
                account.replace('@', "HETZNER") + "|B|0|25",
            ];
            for order in [[0, 1, 2, 3], [3, 1, 2, 0]] {
                let rows =
                    order.map(|at| format!("{}|{}|{}", &numbers[at..=at], &vouchers[at..=at], lines[at]));
                check(header, &[(&rows.join(" / "), "EUR: US 90, DE 25 []")]);
            }
        }
    }
    check(
        header,
        &[
            (
                "1|a|401|Frs|1|S.A.P.|A|0|5 / 1|a|6512||||A|5|0 / 1|a|6512||||A|1|0 / 1|a|4452||||A|0|1",
                "EUR: DE 6 []",
            ),
            ("1|a|401000|Fournisseurs du Nord|||Dell|0|5 / 1|a|6063||||Dell|5|0", "EUR: US 5 []"),
            ("1||6512||||A|9|0 / 1||401|ADOBE|||B|0|4 / 1||401|OVH|||C|0|5", "EUR: ? 9 [several-suppliers]"),
        ],
    );
}

#[test]
fn siren_numbers_identify_suppliers() {
    check(
        "Tiers;SIRET;Montant (€)",
        &[
            ("MS FR;327 733 184 00011;90 / ;FR22424761419;25", "EUR: US 90, FR 25 []"),
            ("Microsoft;424761419;9", "EUR: US 9 []"),
            ("AWS;443928874;9", "EUR: ? 9 []"),
            (";12345678200010;9", "EUR: ? 9 [identifiers-only]"),
        ],
    );
    let json = r#"{"marches": [{"montant": 5, "titulaires": [{"id": 42476141900011, "denominationSociale": null}]}]}"#;
    assert_eq!(outcome(&read(json)), "EUR: FR 5 []");
    let files = directory(&[("a.csv", "SIRET;Montant (€)\n12345678200010;9\n")]);
    let mut question = request(files.path(), ReadOptions::default());
    question.facts.classify("own.csv", b"Supplier;Country\n123 456 782;BE").unwrap();
    assert_eq!(outcome(&report(&question).unwrap()), "EUR: BE 9 []");
}

#[test]
fn built_in_siren_numbers_are_valid_unique_and_sourced() {
    let mut seen = std::collections::HashSet::new();
    for siren in Facts::built_in().unwrap().providers.into_iter().flat_map(|provider| provider.sirens) {
        let doubled = siren.number.bytes().enumerate().map(|(at, digit)| u32::from(digit - b'0') << (at % 2));
        let luhn: u32 = doubled.map(|number| number / 10 + number % 10).sum();
        assert!(
            siren.number.len() == 9 && luhn.is_multiple_of(10) && siren.source.starts_with("http"),
            "{siren:?}"
        );
        assert!(seen.insert(siren.number));
    }
    assert_eq!(
        ["ARPEGE SAS", "J.V.S. Mairistem", "Cie Arpège"].map(|name| provider_of(name, "")),
        ["arpege", "jvs-mairistem", ""]
    );
}

#[test]
fn localised_exports_and_other_headings_are_read() {
    for (header, rows, expected) in [
        (
            "Dienstbeschreibung;Dienst-ID;Listenkosten (€);Zwischensumme (€)",
            "BigQuery;1;9;7,50 / ;Steuer;1 / ;;Summe;8,50",
            "EUR",
        ),
        (
            "Descrição do serviço;Tipo de custo;Custo não arredondado (R$)",
            "BigQuery;Uso;7,50 / ;Total;7,50",
            "BRL",
        ),
        (
            "Description du service;ID du service;Coût (€);Remises (€)",
            "BigQuery;1;9;-1,50 / Total filtré;;9;",
            "EUR",
        ),
        ("Service,S3($),Coûts totaux($)", "Total du service,7.5,7.5 / 2026-01-01,7.5,7.5", "USD"),
        ("服务,服务 总计,2026-01-01", "S3($),7.5,7.5 / 总成本($),7.5,7.5", "USD"),
        ("Catégorie du compteur (MeterCategory),Coût (Cost),Devise (Currency)", "Storage,7.5,EUR", "EUR"),
        ("ResourceLocation,Cost,CostUSD,Currency", "fr central,7.5,9,EUR", "EUR"),
        ("Recipient,Amount (GBP)", "Adobe,7.5", "GBP"),
    ] {
        check(header, &[(rows, &format!("{expected}: US 7.5 []"))]);
    }
    assert!(
        refusal("Opérateur;ID du service;Description du service;Coût\nOVH;1;A;2\n").next.contains("--column")
    );
    assert!(refusal("Tiers;Produit;2025;2026\nAdobe;A;1;2\n").next.ends_with("--column amount=2026"));
}
