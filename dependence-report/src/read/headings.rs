//! The roles of the columns in a supplier list, from the words of their English or French headings.
//!
//! A supplier or amount column is chosen only if it is the single best candidate. Otherwise the user decides.

use super::columns::{Columns, Field, is_among, letters, words};
use super::{ColumnRole, ReadOptions, suppliers};
use crate::period;

const SUPPLIER: &str = "fournisseur fournisseurs supplier suppliers vendor vendors prestataire prestataires tiers titulaire \
    creancier beneficiaire payee creditor merchant raisonsociale suppliername vendorname nomfournisseur nomtiers";
/// Words that name the supplier if no word of [`SUPPLIER`] does.
const RECIPIENT: &str =
    "beneficiary recipient contractor counterparty seller attributaire contrepartie vendeur denomination";
/// Whole headings that name the supplier only if no other column does.
const WEAK_SUPPLIER: &[&str] = &[
    "provider",
    "providername",
    "serviceprovider",
    "cloudprovider",
    "company",
    "companyname",
    "societe",
    "entreprise",
    "editeur",
    "publisher",
    "name",
    "nom",
];
const NAME: &str = "nom name libelle lib raison denomination intitule";
/// Words that turn a heading into an attribute of the supplier or the amount.
const ATTRIBUTE: &str = "code n no num numero number id ref reference siret siren type categorie category date compte account \
    pays country adresse address ville city postcode contact email centre center nature statut status tel iban";
const AMOUNT: &str = "montant montants mt mnt amount amounts total cout couts cost costs spend spending depense depenses somme \
    debit paid mandate ht ttc net gross montantht montantttc totalht totalttc";
/// Words that name an amount only if there is neither a better column nor a quantity.
const PRICE: &str = "prix price tarif value valeur";
const QUANTITY: &str = "quantite qte quantity qty nombre nb units seats licences licenses utilisateurs users";
const NOT_SPENT: &str = "unitaire unit pu per par taux rate remise discount budget budgete prevu previsionnel forecast \
    cumul cumule cumulative solde balance reste restant description";
const TAX: &str = "tva vat tax taxe taxes";
/// Words of amounts that are ordered, and may never be paid.
const COMMITTED: &str =
    "engage engages engagee engagees engagement engagements committed commitment ordered devis quote";
/// Words that do not distinguish one amount from another.
const NEUTRAL_WORDS: &str = "montant montants mt mnt amount amounts total cout couts cost costs somme prix price ht ttc net gross \
    montantht montantttc totalht totalttc hors ex excl excluding before pre without sans inc incl including with after avec \
    comprise comprises incluse toutes a payer due de du en in eur euro euros usd gbp chf k facture invoice";
const FRENCH: &str = "fournisseur fournisseurs prestataire tiers titulaire creancier beneficiaire societe entreprise nom \
    montant montants cout depense depenses prix devise mois annee exercice objet libelle produit ht ttc";

const DESCRIPTION: &str = "produit product logiciel software application objet prestation designation description libelle item \
    details memo service";
const DATE: &str = "mois month date periode period annee year exercice";

/// The relation of an amount to VAT, the preferred one first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Tax {
    Excluded,
    Unstated,
    Included,
}

/// The words of a column's heading.
pub(super) struct Heading {
    words: Vec<String>,
}

impl Heading {
    pub(super) fn new(text: &str) -> Heading {
        // "costCenter" has two words, "H.T." has one.
        let mut spaced = String::new();
        let mut after_lower = false;
        for letter in text.replace("H.T", "HT").replace("T.T.C", "TTC").replace("T.V.A", "TVA").chars() {
            if after_lower && letter.is_uppercase() {
                spaced.push(' ');
            }
            after_lower = letter.is_lowercase();
            spaced.push(letter);
        }
        Heading { words: words(&spaced) }
    }

    pub(super) fn has(&self, list: &str) -> bool {
        self.words.iter().any(|word| is_among(word, list))
    }

    /// Returns `None` for the tax itself.
    fn tax(&self) -> Option<Tax> {
        let is_about_tax = self.has(TAX);
        if self.has("ht montantht totalht")
            || (is_about_tax && self.has("hors ex excl excluding before pre without sans net"))
        {
            Some(Tax::Excluded)
        } else if self.has("ttc gross montantttc totalttc")
            || (is_about_tax
                && self.has("inc incl including with after avec comprise comprises incluse toutes"))
        {
            Some(Tax::Included)
        } else if is_about_tax {
            None
        } else {
            Some(if self.has("net") && !self.has("payer") { Tax::Excluded } else { Tax::Unstated })
        }
    }

    /// Returns the words that specify an amount, such as "paid" or "2026".
    fn qualifiers(&self) -> Vec<&String> {
        self.words.iter().filter(|word| !is_among(word, NEUTRAL_WORDS) && !is_among(word, TAX)).collect()
    }

    pub(super) fn is_supplier(&self) -> bool {
        (self.has(SUPPLIER) || self.words.concat().starts_with("raisonsociale"))
            && !self.has(ATTRIBUTE)
            && !self.has(AMOUNT)
            && !self.has("facture invoice")
    }
}

/// Assigns roles to the columns, if the row is the header of a supplier list.
pub(super) fn supplier_list(mut columns: Columns, reading: &ReadOptions) -> Option<Columns> {
    let all: Vec<Heading> = columns.headings.iter().map(|heading| Heading::new(heading)).collect();
    let chosen = |role: ColumnRole| chosen(&columns, reading, role).map(Vec::from_iter);
    let suppliers =
        chosen(ColumnRole::Supplier).unwrap_or_else(|| supplier_candidates(&all, &columns, reading));
    let counts_names = chosen(ColumnRole::Amount).is_some_and(|amounts| amounts.is_empty());
    let amounts = chosen(ColumnRole::Amount).unwrap_or_else(|| amount_candidates(&all));
    let supplier = *suppliers.first()?;
    if columns.names.iter().filter(|name| !name.is_empty()).count() == 1 {
        // A title such as "List of suppliers" is not a header.
        let name = &columns.names[supplier];
        let is_heading =
            is_among(name, SUPPLIER) || WEAK_SUPPLIER.contains(&name.as_str()) || name == "nomdufournisseur";
        if !is_heading && chosen(ColumnRole::Supplier).is_none() {
            return None;
        }
    }
    columns.positions[Field::ServiceProvider as usize] = Some(supplier);
    if let Some(&amount) = amounts.first() {
        columns.positions[Field::Billed as usize] = Some(amount);
        columns.currency = currency(&columns.headings[amount]);
        columns.unit = suppliers::unit(&columns.headings[amount]);
        if all[amount].has("debit") {
            columns.positions[Field::Credit as usize] =
                all.iter().position(|own| own.has("credit") && !own.has(ATTRIBUTE));
        }
    }
    assign_optional(&mut columns, &all, reading);
    let mut periods = Vec::new();
    if reading.since_v3() {
        columns.positions[Field::Identifier as usize] = identifier(&all);
        periods = period_columns(&columns);
    }

    let has_rejected_amount = all.iter().any(|own| own.has(AMOUNT) || own.has(PRICE) || own.has(TAX));
    let has_only_unknown_columns =
        columns.known() == 1 && all.iter().filter(|own| !own.words.is_empty()).count() > 1;
    if suppliers.len() > 1 {
        columns.undecided = Some((ColumnRole::Supplier, suppliers));
    } else if amounts.is_empty() && !counts_names && !periods.is_empty() {
        columns.undecided = Some((ColumnRole::Amount, periods));
    } else if amounts.len() > 1
        || (amounts.is_empty() && !counts_names && (has_rejected_amount || has_only_unknown_columns))
    {
        columns.undecided = Some((ColumnRole::Amount, amounts));
    }
    Some(columns)
}

/// Returns the column that the user chose for a role: `Some(None)` if the role is to have no column.
fn chosen(columns: &Columns, reading: &ReadOptions, role: ColumnRole) -> Option<Option<usize>> {
    let mut given = reading.columns.iter().filter(|(own, _)| *own == role).map(|(_, heading)| heading);
    let position = |heading: &String| {
        let exact = columns.headings.iter().position(|own| own == heading);
        exact.or_else(|| columns.position(&[letters(heading).as_str()]))
    };
    match given.clone().filter(|heading| !heading.is_empty()).find_map(position) {
        Some(column) => Some(Some(column)),
        None => given.any(String::is_empty).then_some(None),
    }
}

fn matching(all: &[Heading], test: impl Fn(&Heading) -> bool) -> Vec<usize> {
    (0..all.len()).filter(|column| test(&all[*column])).collect()
}

fn supplier_candidates(all: &[Heading], columns: &Columns, reading: &ReadOptions) -> Vec<usize> {
    let named = matching(all, |own| own.is_supplier() && own.has(NAME));
    let plain = matching(all, Heading::is_supplier);
    let weak = Vec::from_iter(columns.position(WEAK_SUPPLIER));
    let (mut recipients, mut numbered) = (Vec::new(), Vec::new());
    if reading.since_v3() {
        recipients =
            matching(all, |own| own.has(RECIPIENT) && !own.has(ATTRIBUTE) && !own.has("amount montant"));
        numbered.extend(identifier(all).filter(|_| !amount_candidates(all).is_empty()));
    }
    [named, plain, recipients, weak].into_iter().find(|found| !found.is_empty()).unwrap_or(numbered)
}

/// Returns the column of the supplier's SIREN, SIRET or VAT number.
fn identifier(all: &[Heading]) -> Option<usize> {
    let is_number = |own: &Heading| own.has("siren siret intracom intracommunautaire") && !own.has(AMOUNT);
    let found =
        matching(all, |own| is_number(own) && !own.has("acheteur client collectivite commune budget buyer"));
    found.into_iter().min_by_key(|column| !all[*column].has(SUPPLIER))
}

/// Returns the columns that are headed by a year or a month, the last one first.
fn period_columns(columns: &Columns) -> Vec<usize> {
    let is_period = |heading: &str| {
        let words = words(heading);
        words.iter().any(|word| word.len() == 4 && period::month(word).is_some())
            || words
                .first()
                .is_some_and(|word| is_among(word, "jan janv janvier january dec decembre december t1 q1"))
    };
    (0..columns.headings.len()).rev().filter(|column| is_period(&columns.headings[*column])).collect()
}

fn amount_candidates(all: &[Heading]) -> Vec<usize> {
    let is_spent = |own: &Heading| {
        let is_count = own.has(QUANTITY) && !own.has("montant amount cout cost prix price");
        own.tax().is_some() && !own.has(ATTRIBUTE) && !own.has(NOT_SPENT) && !is_count
    };
    let is_price = |own: &Heading| own.has(PRICE) && !own.has("total");
    let mut found = matching(all, |own| own.has(AMOUNT) && is_spent(own) && !is_price(own));
    let has_quantity = all.iter().any(|own| own.has(QUANTITY));
    if found.is_empty() && !has_quantity {
        found = matching(all, |own| is_price(own) && is_spent(own));
    }
    let best = found.iter().map(|column| all[*column].tax()).min();
    // "Total" next to a column before tax is usually the same amount with tax. Any other heading may be a different amount.
    let preferred = found.iter().map(|column| &all[*column]).find(|own| Some(own.tax()) == best);
    let is_rival = |own: &Heading| {
        let differs = |preferred: &Heading| {
            own.qualifiers() != preferred.qualifiers()
                && (!own.qualifiers().is_empty() || preferred.has(COMMITTED))
        };
        preferred.is_some_and(differs)
            || (own.tax() == Some(Tax::Unstated) && own.words.len() > 1 && !own.has("total payer"))
    };
    found.retain(|column| Some(all[*column].tax()) == best || is_rival(&all[*column]));
    found
}

fn assign_optional(columns: &mut Columns, all: &[Heading], reading: &ReadOptions) {
    let roles = [
        (Field::Currency, Some(ColumnRole::Currency), "devise currency monnaie"),
        (Field::Period, Some(ColumnRole::Date), DATE),
        (Field::Publisher, None, "editeur publisher manufacturer fabricant constructeur"),
        (Field::Service, Some(ColumnRole::Description), DESCRIPTION),
        // Next to a description, "Service" is the department.
        (
            Field::AccountName,
            Some(ColumnRole::Department),
            "direction department departement directorate entite entity site service",
        ),
        (Field::Detail, None, DESCRIPTION),
    ];
    let mut open = Vec::new();
    for (field, role, list) in roles {
        match role.and_then(|role| chosen(columns, reading, role)) {
            Some(column) => columns.positions[field as usize] = column,
            // Next to "Amount (EUR)", a currency column is that of the original invoice.
            None if field == Field::Currency && columns.currency.is_some() => {}
            None if field == Field::Detail && chosen(columns, reading, ColumnRole::Description).is_some() => {
            }
            None => open.push((field, list)),
        }
    }
    for (field, list) in open {
        let fits = |column: &usize| {
            let own = &all[*column];
            let is_other = match field {
                Field::Period => {
                    own.has("fin end echeance due renouvellement renewal duree duration nombre nb")
                }
                Field::Currency => own.has("taux rate"),
                _ => own.has(ATTRIBUTE),
            };
            !columns.positions.contains(&Some(*column)) && !is_other && !own.has(AMOUNT) && !own.has(PRICE)
        };
        // A heading that is the word alone is preferred to one that contains it.
        let column = list.split(' ').find_map(|word| {
            let found = matching(all, |own| own.has(word));
            found.into_iter().filter(fits).min_by_key(|column| all[*column].words.len())
        });
        columns.positions[field as usize] = column;
    }
}

/// Returns the currency in a heading. Codes count only as words, because "Valeur" contains EUR.
fn currency(heading: &str) -> Option<&'static str> {
    let is_code = |word: &&String| word.len() == 3 || is_among(word, "euro euros keur keuros meur kusd musd");
    let signs: String = heading.chars().filter(|letter| "€£".contains(*letter)).collect();
    let words = Heading::new(&heading.replace("US$", " USD")).words;
    suppliers::currency(&signs)
        .or_else(|| words.iter().filter(is_code).find_map(|word| suppliers::currency(word)))
}

pub(super) fn names_supplier(heading: &str) -> bool {
    Heading::new(heading).is_supplier() || WEAK_SUPPLIER.contains(&letters(heading).as_str())
}

/// Returns whether a heading announces numbers.
pub(super) fn is_numeric(heading: &str) -> bool {
    let heading = Heading::new(heading);
    [AMOUNT, PRICE, QUANTITY, TAX, DATE, ATTRIBUTE, "credit solde balance"]
        .into_iter()
        .any(|list| heading.has(list))
}

/// Returns whether the headings are French, in which case dates start with the day.
pub(super) fn are_french(columns: &Columns) -> bool {
    columns
        .positions
        .iter()
        .flatten()
        .filter_map(|column| columns.headings.get(*column))
        .any(|own| Heading::new(own).has(FRENCH))
}

/// Returns whether the date column holds the first days of periods.
pub(super) fn has_periods(columns: &Columns) -> bool {
    columns.heading(Field::Period).is_some_and(|own| Heading::new(own).has("mois month periode period"))
}

/// Applies a unit that is stated above the header, unless the amount's own heading has one or names a currency.
pub(super) fn apply_titles(columns: &mut Columns, mut titles: impl Iterator<Item = String>) {
    if columns.unit > 1 || columns.currency.is_some() {
        return;
    }
    if let Some((unit, title)) = titles.find_map(|title| Some((suppliers::stated_unit(&title)?, title))) {
        (columns.unit, columns.currency, columns.unit_title) = (unit, currency(&title), Some(title));
    }
}

/// Returns whether the amount column holds orders rather than payments.
pub(super) fn is_commitment(columns: &Columns) -> bool {
    columns.heading(Field::Billed).is_some_and(|own| Heading::new(own).has(COMMITTED))
}

/// Returns whether the amount column includes VAT.
pub(super) fn includes_tax(columns: &Columns) -> bool {
    columns.heading(Field::Billed).is_some_and(|own| Heading::new(own).tax() == Some(Tax::Included))
}

/// Returns whether a column states the VAT that the amount contains, as "dont TVA" does.
pub(super) fn itemises_tax(columns: &Columns) -> bool {
    let mut all = columns.headings.iter().map(|own| Heading::new(own));
    columns.heading(Field::Billed).is_some_and(|own| Heading::new(own).tax() == Some(Tax::Unstated))
        && all.any(|own| own.has(TAX) && own.has("dont which"))
}
