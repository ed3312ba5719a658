//! The words in a row of a supplier list that change the meaning of its amount.
//!
//! A word decides only in a column that is meant for it: "Recette" is income below "Sens", but acceptance testing in a description.

use csv::ByteRecord;

use super::columns::{Columns, Field, is_among, words};
use super::headings::Heading;
use super::records::cell;
use super::{subtotals, suppliers};
use crate::ledger::text;

/// Words that mean a cancellation in any phrase. Councils also pay for "refuse collection" and "void repairs".
const CLEARLY_CANCELLED: &str = "annule annulee annules annulees cancelled canceled voided rejete rejetee rejected abandonne abandonnee declined";
const RECEIPT: &str = "recette recettes titre titres encaissement encaissements income inflow incoming";
/// Words that mean income only as a direction. A "receipt" also proves a purchase, and British councils have "revenue" expenditure.
const WEAK_RECEIPT: &str = "r rec in entree receipt receipts revenue sale vente ventes ve vt";
const EXPENSE: &str = "d dr db dep debit depense depenses mandat charge charges sortie decaissement out outflow outgoing expense expenditure payment";
const NOT_YET_SPENT: &str =
    "devis brouillon draft quote prevu previsionnel planned forecast attente pending suspendu";
const REDUCTION: &str = "annulation annulatif cancellation reduction remise rabais ristourne escompte discount discounts rebate \
    remboursement rembourse remboursee refund refunds refunded reversal reversed extourne";
const CREDIT: &str =
    "avoir avoirs credit cr creditnote creditmemo notedecredit facturedavoir refund remboursement";
const CANCELLED: &str =
    "annule annulee annules cancelled canceled void voided rejete rejetee rejected refuse refusee";

/// The marks in a row's cells, including those of columns that are not read.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RowMarks {
    pub(super) is_total: bool,
    pub(super) is_credit: bool,
    pub(super) is_cancelled: bool,
    /// A note such as "amounts in k€".
    pub(super) states_unit: bool,
    /// The row is income.
    pub(super) is_receipt: bool,

    /// A word suggests that the amount was not spent, but does not prove it.
    pub(super) is_doubtful: bool,
    /// A column that is not read holds a discount or a credit.
    pub(super) has_discount: bool,
    pub(super) document: Option<Document>,
}

impl RowMarks {
    pub(super) fn of(record: &ByteRecord, columns: &Columns, supplier: &[u8]) -> RowMarks {
        let is_label = if supplier.is_empty() { subtotals::mentions_total } else { subtotals::is_label };
        let mut marks = RowMarks::default();
        for (column, cell) in
            record.iter().enumerate().filter(|(_, cell)| cell.iter().any(u8::is_ascii_alphabetic))
        {
            let cell = text(cell);
            let words = words(&cell);
            if columns.of(Field::Billed) == Some(column) {
                marks.is_credit |= cell.to_lowercase().ends_with("cr");
                continue;
            }
            marks.states_unit |= suppliers::stated_unit(&cell).is_some();
            if columns.of(Field::ServiceProvider) == Some(column) {
                continue;
            }
            let is_direction =
                |name: &String| name.starts_with("sens") || is_among(name, "dc cd drcr debitcredit");
            let joined = words.concat();
            marks.is_total |= is_label(&cell);
            marks.is_cancelled |= is_among(&joined, CANCELLED);
            marks.is_credit |= is_among(&joined, CREDIT)
                || words.first().is_some_and(|word| word == "avoir")
                || (joined == "c" && columns.names.get(column).is_some_and(is_direction));
        }
        marks
    }

    /// Adds the marks that depend on the purpose of a cell's column.
    pub(super) fn add_from(&mut self, record: &ByteRecord, purposes: &[(Purpose, usize)]) {
        for &(purpose, column) in purposes {
            let cell = text(cell(record, Some(column)));
            let words = words(&cell);
            let Some(first) = words.first() else { continue };
            let has = |list: &str| words.iter().any(|word| is_among(word, list));
            let starts = |list: &str| is_among(first, list);
            let is_cancelled = || {
                (has(CLEARLY_CANCELLED) || (purpose == Purpose::Status && has(CANCELLED))) && !has("non not")
            };
            match purpose {
                Purpose::Direction if starts(RECEIPT) || starts(WEAK_RECEIPT) => self.is_receipt = true,
                Purpose::Direction if starts("c") || starts(CREDIT) => self.is_credit = true,
                Purpose::Direction => self.is_doubtful |= !starts(EXPENSE),
                Purpose::Kind | Purpose::Status => {
                    let is_partial = has("partiellement partiel partielle partially partly");
                    self.is_cancelled |= is_cancelled() && !is_partial;
                    self.is_receipt |= starts(RECEIPT)
                        && (words.len() == 1 || has("recettes") || words.concat() == "titrederecette");
                    self.is_doubtful |= is_cancelled()
                        || has(NOT_YET_SPENT)
                        || has(REDUCTION)
                        || has("recette recettes")
                        || (words.len() == 1 && starts(WEAK_RECEIPT) && first != "revenue");
                }
                Purpose::Cancellation => {
                    self.is_cancelled |= starts("oui o yes y true vrai x") || has_nonzero_digit(&cell)
                }
                Purpose::Discount => self.has_discount |= has_nonzero_digit(&cell),
                // In the French chart of accounts, class 7 is income and 445 is VAT.
                Purpose::Account => {
                    self.is_doubtful |=
                        (first.starts_with('7') && first.len() > 2) || first.starts_with("445")
                }
                // "Remise en état" is a repair.
                Purpose::Description => {
                    self.is_doubtful |= is_cancelled()
                        || (starts(REDUCTION) && !has("en a"))
                        || starts("recettes encaissement")
                }
                Purpose::Other => self.is_doubtful |= words.len() == 1 && starts("recette recettes"),
                Purpose::Division => {
                    self.is_doubtful |= starts(RECEIPT) || (words.len() == 1 && starts("r rf ri in"))
                }
            }
            if matches!(purpose, Purpose::Kind | Purpose::Description) {
                // In a column of types, "TVA 20 %" is the rate of a purchase.
                let is_tax = has("tva vat") && words.len() <= if purpose == Purpose::Kind { 1 } else { 3 };
                self.is_doubtful |= is_tax;
                self.is_credit |= starts("credit") && has("note memo");
                self.document = self.document.or_else(|| Document::of(&words, purpose));
            }
        }
    }
}

pub(super) fn has_nonzero_digit(cell: impl AsRef<[u8]>) -> bool {
    // An exponent does not count: some exports write zero as 0E-10.
    let mut digits = cell
        .as_ref()
        .iter()
        .skip_while(|byte| !byte.is_ascii_digit())
        .take_while(|byte| !byte.is_ascii_alphabetic());
    digits.any(|byte| matches!(byte, b'1'..=b'9'))
}

/// The kind of document that a row records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Document {
    Order,
    Invoice,
    Payment,
    OpeningBalance,
}

impl Document {
    fn of(words: &[String], purpose: Purpose) -> Option<Document> {
        if purpose == Purpose::Description && words.iter().any(|word| word == "avoir") {
            return None;
        }
        // Banks are often numbered: BQ1, BQ2.
        let first = words.first()?.trim_end_matches(|letter: char| letter.is_ascii_digit());
        let phrase = words[..words.len().min(2)].concat();
        let documents = [
            (Document::Order, "commande engagement order purchaseorder", "bc po bonde"),
            (Document::Invoice, "facture fact fac invoice inv bill", "ac ach ha achat achats pi"),
            (
                Document::Payment,
                "reglement regl rglt paiement payment virement vir virt prelevement prlv cheque chq billpayment",
                "bq bnq banque bank ca caisse mandat pp",
            ),
            (
                Document::OpeningBalance,
                "anouveau anouveaux reporta soldeinitial soldeanterieur openingbalance",
                "an ran",
            ),
        ];
        let find = |name: &str| {
            documents.iter().find(|(_, names, codes)| {
                is_among(name, names) || (purpose == Purpose::Kind && is_among(name, codes))
            })
        };
        find(&phrase).or_else(|| find(first)).map(|(document, ..)| *document)
    }
}

/// The purpose of a column that may hold marks, in the order of precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    Direction,
    /// The type of the row, or its journal.
    Kind,
    Status,
    /// A flag or a date that is set for cancelled rows.
    Cancellation,
    Discount,
    Account,
    Description,
    /// A column that usually holds a department or a section of the budget, and sometimes a direction.
    Division,
    Other,
}

impl Purpose {
    /// Returns the purposes of a table's columns, each with its column.
    pub(super) fn of_columns(columns: &Columns) -> Vec<(Purpose, usize)> {
        let mut all: Vec<_> = (0..columns.headings.len())
            .filter_map(|column| Some((Purpose::of(columns, column)?, column)))
            .collect();
        all.sort_unstable();
        all
    }

    fn of(columns: &Columns, column: usize) -> Option<Purpose> {
        let is = |fields: &[Field]| fields.iter().any(|field| columns.of(*field) == Some(column));
        let (heading, name) = (Heading::new(&columns.headings[column]), &columns.names[column]);
        let is_net =
            columns.heading(Field::Billed).is_some_and(|own| Heading::new(own).has("net apres after"));
        let is_reference = heading.has("date n no num numero number ref reference card carte ligne line");
        Some(if is(&[Field::ServiceProvider, Field::Billed, Field::Credit]) {
            return None;
        } else if heading.has("sens")
            || is_among(name, "dc cd dr rd codrd drcr debitcredit depenserecette recettedepense inout")
        {
            Purpose::Direction
        } else if is_among(name, CANCELLED)
            || (heading.has("date le on") && (heading.has(CANCELLED) || heading.has("annulation")))
        {
            Purpose::Cancellation
        } else if !is_reference
            && (heading.has("avoir avoirs credit credits")
                || heading.has(CANCELLED)
                || (heading.has(REDUCTION) && !is_net))
        {
            Purpose::Discount
        } else if heading.has("statut status etat state situation") {
            Purpose::Status
        } else if heading.has("mode moyen method capital expenditure paiement payment reglement tax tva vat")
            && !is(&[Field::Service])
        {
            Purpose::Other
        } else if is(&[Field::Service, Field::Detail]) {
            Purpose::Description
        } else if heading.has("type kind nature journal jnl mouvement flux operation") {
            Purpose::Kind
        } else if heading.has("direction section") {
            Purpose::Division
        } else if heading.has("compte imputation article") && !heading.has("tiers fournisseur bancaire") {
            Purpose::Account
        } else {
            Purpose::Other
        })
    }
}
