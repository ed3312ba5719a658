//! Subtotal rows in supplier lists. A label alone is not proof, because some suppliers are called Total.

use std::collections::BTreeSet;

use super::columns::{is_among, words};
use super::suppliers;
use crate::amount::Amount;
use crate::period;

const TOTAL: &str = "total totaux totals subtotal soustotal somme sum cumul reporter";
/// Words that accounting software puts next to "Total".
const SCOPE: &str = "general generale grand sous sub ss compte comptes exercice chapitre article nature fonction section \
    service direction budget annee annuel mois mensuel trimestre periode page fournisseur fournisseurs tiers depenses \
    fonctionnement investissement net montant des du de pour par a ht ttc for of account year month quarter period supplier suppliers \
    vendor department spend amount";
/// Words that mean a total only in a row that adds up.
const WEAK_TOTAL: &str =
    "resultat result ensemble st payer due solde balance global recapitulatif gesamt summe totale";
/// Legal forms, which show that a name with the word "total" is that of a company.
const COMPANY: &str = "sa sas sasu sarl eurl snc ltd limited plc llp llc inc gmbh bv";
const ENERGY: &str =
    "energie energies marketing direct gaz gas raffinage carburant carburants access station";

/// The kind of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RowKind {
    Payment,
    Sum,
    /// A row that adds up, but whose label could be a supplier. It is skipped, with a warning.
    PresumedSum,
    /// The tax line of a footer.
    Tax,
    /// Labelled like a total without adding up, or the reverse. It counts, with a warning.
    Doubtful,
}

impl RowKind {
    pub(super) fn counts(self) -> bool {
        matches!(self, RowKind::Payment | RowKind::Doubtful)
    }
}

/// The running totals of a list.
#[derive(Default)]
pub(super) struct Subtotals {
    total: Amount,
    /// The running total at each earlier subtotal.
    boundaries: BTreeSet<Amount>,
    supplier: String,
    /// The running total before the current supplier's rows.
    supplier_start: Amount,
    rows: u64,
    /// The amount of the previous row, if it is a total.
    last_total: Option<Amount>,
    /// The tax lines since the last payment.
    tax: Amount,
    /// The amount of the previous payment.
    last_amount: Amount,
    /// Whether a cell of the previous payment was a total's label.
    was_labelled: bool,
    pub(super) since_v3: bool,
}

/// Returns whether a cell, outside the supplier column, labels its row as a total.
pub(super) fn is_label(cell: &str) -> bool {
    let words = words(cell);
    let is_scope =
        |word: &String| is_among(word, SCOPE) || word.contains(|letter: char| letter.is_ascii_digit());
    words.iter().any(|word| is_among(word, TOTAL))
        && words.iter().all(|word| is_among(word, TOTAL) || is_scope(word))
}

/// Returns whether a cell starts or ends with a word for a total, which is enough in a row without a supplier.
pub(super) fn mentions_total(cell: &str) -> bool {
    let words = words(cell);
    words.iter().take(2).chain(words.last()).any(|word| is_among(word, TOTAL))
}

/// Returns whether a cell labels a tax line, such as "TVA 20 %".
fn is_tax(supplier: &str) -> bool {
    let start = supplier.get(..3).unwrap_or_default();
    (start.eq_ignore_ascii_case("tva") || start.eq_ignore_ascii_case("vat"))
        && !supplier[3..].contains(char::is_alphabetic)
}

/// Returns whether a cell could contain a word of [`TOTAL`], without allocating.
pub(super) fn may_be_label(cell: &[u8]) -> bool {
    let has = |start: &[u8]| cell.windows(3).any(|part| part.eq_ignore_ascii_case(start));
    !cell.is_ascii() || [b"tot", b"som", b"sum", b"cum", b"rep"].into_iter().any(|start| has(start))
}

impl Subtotals {
    pub(super) fn new(since_v3: bool) -> Subtotals {
        Subtotals { since_v3, ..Subtotals::default() }
    }

    /// Classifies the next row. `labelled`: another cell is a total's label. `described`: it has a date or a description.
    pub(super) fn classify(
        &mut self,
        supplier: &str,
        amount: Amount,
        labelled: bool,
        described: bool,
    ) -> RowKind {
        let mut kind = self.kind(supplier, amount, labelled, described);
        if self.since_v3 && kind != RowKind::Payment {
            kind = self.reconsider(kind, supplier, amount, labelled, described);
        }
        self.last_total = matches!(kind, RowKind::Sum | RowKind::PresumedSum).then_some(amount);
        if kind == RowKind::Tax {
            self.tax += amount;
        }
        if !kind.counts() {
            self.boundaries.insert(self.total);
            return kind;
        }
        if supplier != self.supplier {
            supplier.clone_into(&mut self.supplier);
            self.supplier_start = self.total;
        }
        self.total += amount;
        self.tax = Amount::default();
        self.rows += 1;
        (self.last_amount, self.was_labelled) = (amount, labelled);
        kind
    }

    /// Corrects the kind of a row that may resemble a total by coincidence, as the second of two equal payments does.
    fn reconsider(
        &self,
        kind: RowKind,
        supplier: &str,
        amount: Amount,
        labelled: bool,
        described: bool,
    ) -> RowKind {
        let (name, previous) = (words(supplier), words(&self.supplier));
        let is_same = !name.is_empty() && name == previous;
        // "Total Microsoft" below Microsoft's rows is proof, and so is a label that the payments above do not have.
        let names_previous =
            !is_same && previous.first().is_some_and(|word| !is_among(word, TOTAL) && name.contains(word));
        if names_previous || (labelled && !self.was_labelled) {
            return kind;
        }
        let is_company = name.iter().any(|word| is_among(word, COMPANY));
        let is_vague = kind == RowKind::Sum && !is_label(supplier);
        let is_repetition = is_vague && amount == self.last_amount;
        // The sum of several rows is rarely a coincidence, whereas equal amounts are common.
        if is_vague && !is_repetition && !is_same && self.adds_up(amount) {
            if mentions_total(supplier) { RowKind::PresumedSum } else { kind }
        } else if is_company && described && !labelled {
            RowKind::Payment
        } else if is_company || is_same || (is_repetition && described) {
            RowKind::Doubtful
        } else if is_repetition {
            RowKind::PresumedSum
        } else {
            kind
        }
    }

    /// Returns whether an amount is the sum since the start, since an earlier subtotal, or since the supplier's first row.
    fn adds_up(&self, amount: Amount) -> bool {
        let start = self.total - amount;
        self.rows > 0 && (start.is_zero() || self.boundaries.contains(&start) || start == self.supplier_start)
    }

    fn kind(&self, supplier: &str, amount: Amount, labelled: bool, described: bool) -> RowKind {
        let start = self.total - amount;
        let adds_up = self.rows > 0 && (start.is_zero() || self.boundaries.contains(&start));
        if supplier.is_empty() {
            return if labelled || (adds_up && !described) { RowKind::Sum } else { RowKind::Payment };
        }
        let adds_up = self.adds_up(amount);
        if is_tax(supplier) {
            return RowKind::Tax;
        }
        let is_weak_label = || {
            let (label, previous) = (words(&supplier.replace(['/', '.'], "")), words(&self.supplier));
            let is_weak = |word: &String| is_among(word, WEAK_TOTAL);
            label.iter().any(is_weak)
                && label.iter().all(|word| is_weak(word) || is_among(word, SCOPE) || previous.contains(word))
        };
        let is_with_tax = !self.tax.is_zero() && amount == self.total + self.tax;
        let repeats_total = is_with_tax || self.last_total == Some(amount);
        if (labelled && adds_up)
            || (!described && (is_with_tax || ((adds_up || repeats_total) && is_weak_label())))
        {
            return RowKind::Sum;
        }
        if !may_be_label(supplier.as_bytes()) {
            return if labelled { RowKind::Doubtful } else { RowKind::Payment };
        }
        let words = words(supplier);
        if !words.iter().any(|word| is_among(word, TOTAL)) || words.iter().any(|word| is_among(word, ENERGY))
        {
            return RowKind::Payment;
        }
        // "Somme" is also a French department.
        let starts = words.iter().take(2).any(|word| is_among(word, TOTAL));
        if !starts && words.last().is_none_or(|word| word != "total") {
            return RowKind::Payment;
        }
        let is_bare = words == ["total"];
        let has_scope = words.iter().take(3).any(|word| is_among(word, SCOPE) && word.len() > 3);
        let is_explicit = is_label(supplier)
            || (has_scope && words.iter().any(|word| word.contains("tota")))
            || words.concat().starts_with("soustotal")
            || words.concat().starts_with("subtotal")
            || period::month(&words[1..].join(" ")).is_some();
        if adds_up
            || suppliers::is_subtotal(supplier, &self.supplier)
            || (is_explicit && !(is_bare && described))
        {
            RowKind::Sum
        } else {
            RowKind::Doubtful
        }
    }
}
