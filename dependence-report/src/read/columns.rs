//! The mapping from a table's columns to the fields that the report uses.

use super::{ColumnRole, Format, ReadOptions, explorer, google, headings, legacy, localised, suppliers};
use crate::problem::{Problem, Result};

/// A field read from a row. Those before `Billed` together form the key of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Field {
    /// The service provider: FOCUS 1.3 and later, and supplier lists.
    ServiceProvider,
    /// The provider of the underlying infrastructure: FOCUS 1.3 and later.
    Host,
    /// The publisher of the service, until FOCUS 1.3.
    Publisher,
    /// The seller of the service, until FOCUS 1.3.
    Provider,
    Issuer,
    Service,
    Category,
    Charge,
    Currency,
    /// The month of the bill.
    Period,
    Account,
    AccountName,
    /// The commitment type; rows without one are pay-as-you-go.
    Commitment,
    /// The format of the row's table. No column holds it.
    Origin,
    /// In a bill, the charge description, which is reduced to a hardware requirement. In a list, a second description.
    Detail,
    /// The supplier's SIREN, SIRET or VAT number, or the code of its account in a ledger.
    Identifier,
    Billed,
    Effective,
    /// Read only for `--by-tag`.
    Tags,
    /// A second column that may name the instance type.
    Sku,
    /// The day of usage, which reveals overlapping exports.
    Day,
    /// Deducted from `Billed`, in ledgers with debit and credit columns.
    Credit,
    /// The cost after discounts in an AWS report, which is read only for a warning.
    NetCost,
    /// The discount in an AWS report, which is read only for a warning.
    Discount,
}

pub(crate) const FIELDS: usize = 24;
/// The number of fields that form the key of a group.
pub(crate) const KEYS: usize = 16;

/// The positions of the fields in a table's rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Columns {
    /// The column number of each field.
    pub(crate) positions: [Option<usize>; FIELDS],
    pub(crate) format: Format,
    pub(crate) headings: Vec<String>,
    /// The headings, reduced to letters. Those of a localised export are translated into English.
    pub(crate) names: Vec<String>,
    /// Whether headings were translated, in which case numbers and dates may be localised too.
    pub(crate) is_localised: bool,
    /// The currency that the format or the amount's heading implies.
    pub(crate) currency: Option<&'static str>,
    /// The multiplier in the amount's heading: 1000 for "k€".
    pub(crate) unit: u64,
    /// The title above the header, if the multiplier comes from it.
    pub(crate) unit_title: Option<String>,
    /// A role for which no single column fits, with the candidates.
    pub(crate) undecided: Option<(ColumnRole, Vec<usize>)>,
}

impl Columns {
    pub(super) fn new(format: Format, headings: Vec<String>) -> Columns {
        let names = headings.iter().map(|heading| letters(heading)).collect();
        Columns {
            positions: [None; FIELDS],
            format,
            headings,
            names,
            is_localised: false,
            currency: None,
            unit: 1,
            unit_title: None,
            undecided: None,
        }
    }

    /// Returns the columns that a row names, if it is a header row.
    pub(crate) fn find<'a>(row: impl Iterator<Item = &'a [u8]>, reading: &ReadOptions) -> Option<Columns> {
        let mut columns = Columns::new(Format::SupplierList, row.map(crate::ledger::text).collect());
        let names_supplier = reading
            .columns
            .iter()
            .any(|(role, own)| *role == ColumnRole::Supplier && columns.headings.contains(own));
        let translated =
            if reading.since_v3() && !names_supplier { localised::detect(&mut columns) } else { None };
        match translated.or_else(|| Format::detect(&columns.names)) {
            Some(format) if format == Format::Focus || !reading.is_v1() => columns.format = format,
            _ if reading.is_v1() => return legacy::supplier_list(columns.headings),
            _ if explorer::is_header(&columns)
                || (reading.since_v3() && explorer::is_localised_header(&columns)) =>
            {
                columns.format = Format::AwsCostExplorer;
                columns.currency = Some("USD");
                columns.positions[Field::Period as usize] = Some(0);
                columns.positions[Field::Billed as usize] = Some(1);
                return Some(columns);
            }
            _ => return headings::supplier_list(columns, reading),
        }
        let later = if reading.since_v3() { columns.format.headings_since_v3() } else { &[] };
        for (field, known) in columns.format.headings().iter().chain(later) {
            columns.positions[*field as usize] = columns.of(*field).or(columns.position(known));
        }
        match columns.format {
            Format::Fec | Format::Decp => columns.currency = Some("EUR"),
            Format::GoogleBilling if translated.is_some() => {
                columns.currency = columns.heading(Field::Billed).and_then(localised::currency)
            }
            Format::GoogleBilling => columns.find_google_amount(),
            _ => {}
        }
        Some(columns)
    }

    /// Google appends the currency to the heading: "Subtotal (€)", "Subtotal (CHF)".
    fn find_google_amount(&mut self) {
        let bare =
            self.headings.iter().map(|heading| heading.split('(').next().unwrap_or_default().to_owned());
        let bare = Columns::new(self.format, bare.collect());
        let known = self.format.headings().iter().find(|(field, _)| *field == Field::Billed);
        let column = known.and_then(|(_, known)| bare.position(known));
        self.positions[Field::Billed as usize] = column;
        self.currency = column.and_then(|column| suppliers::currency(&self.headings[column]));
    }

    /// Returns the columns of a list that has one name on each line.
    pub(crate) fn names_only() -> Columns {
        let mut columns = Columns::new(Format::SupplierList, Vec::new());
        columns.positions[Field::ServiceProvider as usize] = Some(0);
        columns
    }

    /// Refuses a table that lacks a required column, or has several candidates for one.
    pub(crate) fn check(&self, name: &str, reading: &ReadOptions) -> Result<()> {
        if let Some((role, candidates)) = &self.undecided {
            return Err(self.ask_for(*role, candidates, name));
        }
        let missing = |column: &str, english: &str, french: &str| {
            Err(Problem::new(
                (format!("{name} has no column {column}"), english),
                (format!("{name} n'a pas de colonne {column}"), french),
            ))
        };
        if self.format != Format::SupplierList && !self.has(Field::Billed) {
            let column = match self.format {
                Format::AwsCur => "lineItem/UnblendedCost",
                Format::AzureCostDetails => "CostInBillingCurrency",
                Format::GoogleBilling => "Subtotal",
                _ => "Debit",
            };
            return missing(
                column,
                "Export it again with all columns",
                "Refaites l'export avec toutes les colonnes",
            );
        }
        if self.format.is_bill() && reading.tag.is_some() && !self.has(Field::Tags) {
            return missing(
                "Tags",
                "Omit --by-tag, or export the bill as FOCUS CSV: tags stored as a Parquet map are not read",
                "Retirez --by-tag, ou exportez la facture en CSV FOCUS : les étiquettes de type map de Parquet ne sont pas lues",
            );
        }
        if self.format == Format::Focus && !self.has(Field::Currency) && reading.currency.is_none() {
            return missing(
                "BillingCurrency",
                "Specify its currency: --currency EUR",
                "Indiquez sa devise : --currency EUR",
            );
        }
        Ok(())
    }

    fn ask_for(&self, role: ColumnRole, candidates: &[usize], name: &str) -> Problem {
        let quoted = |column: usize| format!("{:?}", self.headings[column]);
        let (option, french) = (role.option(), role.french());
        if let [first, _, ..] = candidates {
            let all = candidates.iter().copied().map(quoted).collect::<Vec<_>>().join(", ");
            let example = match &self.headings[*first] {
                year if year.bytes().all(|byte| byte.is_ascii_digit()) => format!("--column {option}={year}"),
                _ => format!("--column {option}={}", quoted(*first)),
            };
            return Problem::new(
                (
                    format!("{name} has several columns that could be the {option}: {all}"),
                    format!("Choose one, such as {example}"),
                ),
                (
                    format!("plusieurs colonnes de {name} peuvent désigner le {french} : {all}"),
                    format!("Choisissez-en une, par exemple {example}"),
                ),
            );
        }
        let all = (0..self.headings.len().min(30)).map(quoted).collect::<Vec<_>>().join(", ");
        Problem::new(
            (
                format!("{name} has no column that is clearly the {option}, among {all}"),
                format!(
                    "Specify it with --column {option}=HEADING, or only count suppliers with --column amount="
                ),
            ),
            (
                format!("aucune colonne de {name} ne désigne clairement le {french}, parmi {all}"),
                format!(
                    "Indiquez-la avec --column {option}=EN-TÊTE, ou comptez seulement les fournisseurs avec --column amount="
                ),
            ),
        )
    }

    /// Returns the column of the first of `known` that the table has.
    pub(super) fn position(&self, known: &[&str]) -> Option<usize> {
        known.iter().find_map(|name| self.names.iter().position(|own| own == name))
    }

    pub(crate) fn of(&self, field: Field) -> Option<usize> {
        self.positions[field as usize]
    }

    pub(crate) fn has(&self, field: Field) -> bool {
        self.of(field).is_some()
    }

    pub(super) fn heading(&self, field: Field) -> Option<&str> {
        self.headings.get(self.of(field)?).map(String::as_str)
    }

    /// Returns the fields to read from each row, with their columns.
    pub(super) fn fields(&self, reading: &ReadOptions) -> Vec<(usize, usize)> {
        let all = self.positions.iter().enumerate().filter_map(|(field, column)| Some((field, (*column)?)));
        all.filter(|(field, _)| *field != Field::Tags as usize || reading.tag.is_some()).collect()
    }

    /// Returns the number of fields that have a column.
    pub(super) fn known(&self) -> usize {
        self.positions.iter().flatten().count()
    }

    /// Returns the columns that hold amounts.
    pub(super) fn amounts(&self) -> Vec<usize> {
        if self.format == Format::AwsCostExplorer {
            return (1..self.headings.len()).collect();
        }
        let has_local_credits = self.format == Format::GoogleBilling && self.is_localised;
        [Field::Billed, Field::Effective, Field::Credit]
            .into_iter()
            .filter_map(|field| self.of(field))
            .chain(if has_local_credits { google::credit_columns(self) } else { Vec::new() })
            .collect()
    }

    /// Returns the headings that are read, by role.
    pub(super) fn used(&self) -> Vec<(ColumnRole, String)> {
        if self.format == Format::AwsCostExplorer {
            let cells = self.headings[1..].iter().filter(|own| {
                !own.is_empty()
                    && !letters(own).contains("total")
                    && !explorer::is_localised_total(own, &self.headings[0])
            });
            return cells.map(|heading| (ColumnRole::Amount, heading.clone())).collect();
        }
        let roles: [(ColumnRole, &[Field]); 6] = [
            (
                ColumnRole::Supplier,
                &[Field::ServiceProvider, Field::Publisher, Field::Provider, Field::Identifier],
            ),
            (ColumnRole::Amount, &[Field::Billed, Field::Effective, Field::Credit]),
            (ColumnRole::Description, &[Field::Service, Field::Detail]),
            (ColumnRole::Date, &[Field::Period]),
            (ColumnRole::Currency, &[Field::Currency]),
            (ColumnRole::Department, &[Field::AccountName, Field::Account]),
        ];
        let mut used = Vec::new();
        for (role, fields) in roles {
            used.extend(fields.iter().filter_map(|field| Some((role, self.heading(*field)?.to_owned()))));
        }
        used.dedup_by(|one, other| one == other && one.0 == ColumnRole::Supplier);
        used
    }
}

/// Splits a text into words, each reduced to letters.
pub(crate) fn words(text: &str) -> Vec<String> {
    // Combining accents belong to their letter.
    let is_break = |letter: char| !letter.is_alphanumeric() && !('\u{300}'..='\u{36f}').contains(&letter);
    text.split(is_break).map(letters).filter(|word| !word.is_empty()).collect()
}

/// Returns whether `word` is in a list separated by spaces.
pub(crate) fn is_among(word: &str, list: &str) -> bool {
    list.split(' ').any(|own| own == word)
}

/// Reduces text to its letters and digits, in lower case and without accents.
pub(crate) fn letters(text: &str) -> String {
    let plain = |letter: char| match letter {
        'à' | 'â' | 'ä' => 'a',
        'é' | 'è' | 'ê' | 'ë' => 'e',
        'î' | 'ï' => 'i',
        'ô' | 'ö' => 'o',
        'ù' | 'û' | 'ü' => 'u',
        'ç' => 'c',
        // Full-width letters.
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(letter) - 0xfee0).unwrap_or(letter),
        letter => letter,
    };
    text.chars().flat_map(char::to_lowercase).map(plain).filter(|letter| letter.is_alphanumeric()).collect()
}
