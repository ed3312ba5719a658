//! Amounts that are not spending, or that repeat or reduce other amounts.

use super::*;

#[test]
fn income_cancelled_orders_tax_and_discounts_are_handled_or_named() {
    for (heading, kept, other, expected) in [
        ("Sens", "Dépense", "Recette", "US 90 [receipt]"),
        ("D/R", "D", "R", "US 90 [receipt]"),
        ("Type de pièce", "Mandat", "Titre de recette", "US 90 [receipt]"),
        ("Sens", "D", "Z", "US 110 [doubtful-expense]"),
        ("Compte", "6512", "7032", "US 110 [doubtful-expense]"),
        ("Objet", "Remise en service", "Recette", "US 110 []"),
        ("Capital or revenue", "Capital", "Revenue", "US 110 []"),
        ("État", "Non annulée", "Commande annulée", "US 90 [cancelled]"),
        ("Annulé", "Non", "Oui", "US 90 [cancelled]"),
        ("Status", "Paid", "Partly cancelled", "US 110 [doubtful-expense]"),
        ("Description", "Pack", "Credit note 7", "US 70 [credit]"),
        ("Objet", "Pack", "TVA 20 %", "US 110 [doubtful-expense]"),
        ("Type de taxe", "Exonéré", "TVA 20 %", "US 110 []"),
        ("Expense type", "Revenue", "Refuse sacks", "US 110 []"),
        ("Direction", "DSI", "Recettes", "US 110 [doubtful-expense]"),
        ("Type", "Engagement", "Mandat", "US 110 [repeated-purchase]"),
        ("dont TVA", "15", "3", "US 110 [includes-tax]"),
        ("Remise", "0,00", "5 %", "US 110 [discount]"),
        ("Remise", "0,00", "", "US 110 []"),
    ] {
        check(
            &format!("Tiers;Montant (€);{heading}"),
            &[(&format!("Adobe;90;{kept} / Adobe;20;{other}"), &format!("EUR: {expected}"))],
        );
    }
}

#[test]
fn payments_neither_cancel_nor_repeat_their_invoices() {
    let invoiced = "EUR: US 85 [supplier-accounts]";
    check(
        "Journal;Tiers;Libellé;Débit (€);Crédit (€)",
        &[
            ("AN;Adobe;A;;7 / HA;Adobe;B;;85 / BQ1;Adobe;Facture B;60;", invoiced),
            (";Adobe;Invoice 1;85; / ;Adobe;Payment;;60", invoiced),
            (";Adobe;Prélèvement;85; / ;Adobe;Facture d'avoir;;5", "EUR: US 80 []"),
            (
                "HA;Adobe;A;;85 / BQ;Adobe;B;60; / LCL;Adobe;C;5;",
                "EUR: US 80 [supplier-accounts, many-credits]",
            ),
            (";Adobe;A;85; / ;Adobe;B;;60", "EUR: US 25 [many-credits]"),
            (";Adobe;Facture;85; / ;Adobe;Règlement;85;", "EUR: US 170 [repeated-purchase]"),
        ],
    );
}

#[test]
fn two_equal_payments_are_not_a_subtotal() {
    check(
        "Tiers;Objet;Montant (€)",
        &[
            ("Total Service SARL;A;40 / Total Service SARL;A;40", "EUR: ? 80 []"),
            ("Total Net Pro;A;40 / Total Net Pro;A;40", "EUR: ? 80 [doubtful-total]"),
            ("Global Print;;40 / Global Print;;40", "EUR: ? 80 [doubtful-total]"),
            ("Dupont;A;40 / Total Print;B;40", "EUR: ? 80 [doubtful-total]"),
            ("Dupont;;40 / Total Print;;40", "EUR: ? 40 [presumed-total]"),
            ("Dupont;A;30 / Martin;B;10 / Total Lorme SAS;C;40", "EUR: ? 40 [presumed-total]"),
            ("Dupont SA;A;40 / Total Dupont SA;;40", "EUR: ? 40 []"),
        ],
    );
}

#[test]
fn the_credits_of_cloud_bills_are_deducted_or_named() {
    check(
        "service.description;sku.description;cost;currency;credits",
        &[
            (
                r#"BigQuery;A;90;EUR;[{"amount": -20}, {"amount": "-5.5"}] / BigQuery;B;1;EUR;[]"#,
                "EUR: US 65.5 []",
            ),
            ("BigQuery;A;90;EUR;[{'name': 'Free tier', 'amount': -2e1}]", "EUR: US 70 []"),
            ("BigQuery;A;90;EUR;20", "EUR: US 90 [discount]"),
        ],
    );
    check(
        "Service description;Service ID;Cost (€);Discounts (€);Promotions and others (€)",
        &[("BigQuery;1;90;-20;-5", "EUR: US 65 []")],
    );
    check(
        "line_item_line_item_type,line_item_currency_code,line_item_unblended_cost,discount_total_discount",
        &[
            ("Usage,USD,90,-9", "USD: US 90 [discount]"),
            ("Usage,USD,90,0E-10", "USD: US 90 []"),
            ("Usage,USD,90,-9 / EdpDiscount,USD,-9,", "USD: US 81 []"),
        ],
    );
}

#[test]
fn framework_agreements_and_concessions_are_not_added_to_contracts() {
    check(
        "id;nature;idAccordCadre;titulaire_nom;montant;codeCPV\nA1;Accord-cadre;;Esri;500;48",
        &[
            ("M1;Marché subséquent;A1;Esri;80;48", "EUR: US 80 [framework]"),
            ("M1;Marché subséquent;;Esri;80;48", "EUR: US 580 [unlinked-contract]"),
            ("M1;Marché;CDL;Esri;80;48", "EUR: US 580 []"),
            ("C1;Concession de service;;Orange;80;48", "EUR: US 500 [concession]"),
        ],
    );
    let json = r#"{"marches": {"marche": [{"montant": 5, "titulaires": [{"denominationSociale": "Esri"}]}], "contrat-concession": [{}]}}"#;
    assert_eq!(outcome(&read(json)), "EUR: US 5 [concession]");
}
