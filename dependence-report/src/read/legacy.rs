//! The readers that only earlier [methods](super::Method) use. They are frozen, because `verify` recomputes released reports with them.

use std::io::Read;

use csv::{ByteRecord, ReaderBuilder};

use super::columns::{Columns, Field};
use super::records::Records;
use super::{Format, suppliers};
use crate::problem::{Problem, Result};

/// The headings of supplier lists under the first method.
const SUPPLIERS: [(Field, &[&str]); 6] = [
    (
        Field::ServiceProvider,
        &[
            "fournisseur",
            "fournisseurs",
            "supplier",
            "suppliers",
            "suppliername",
            "vendor",
            "vendorname",
            "prestataire",
            "nomdufournisseur",
            "nomfournisseur",
            "raisonsociale",
            "provider",
            "tiers",
            "titulaire",
            "company",
            "societe",
            "entreprise",
            "name",
            "nom",
        ],
    ),
    (
        Field::Billed,
        &[
            "montantht",
            "montant",
            "montantttc",
            "amount",
            "cost",
            "cout",
            "spend",
            "depense",
            "depenses",
            "price",
            "prix",
            "total",
        ],
    ),
    (Field::Currency, &["devise", "currency", "monnaie"]),
    (
        Field::Service,
        &["service", "produit", "product", "prestation", "objet", "item", "libelle", "description"],
    ),
    (
        Field::Period,
        &[
            "mois",
            "month",
            "date",
            "datefacture",
            "invoicedate",
            "periode",
            "period",
            "annee",
            "year",
            "exercice",
        ],
    ),
    (Field::AccountName, &["direction", "department", "departement", "entite", "entity", "site"]),
];

/// Returns the columns of a supplier list, if the row holds its headings.
pub(super) fn supplier_list(headings: Vec<String>) -> Option<Columns> {
    let mut columns = Columns::new(Format::SupplierList, headings);
    for (field, known) in SUPPLIERS {
        columns.positions[field as usize] = columns.position(known);
    }
    let is_amount =
        |name: &String| ["montant", "amount", "cout", "cost"].iter().any(|word| name.starts_with(word));
    if let Some(column) = columns.of(Field::Billed).or_else(|| columns.names.iter().position(is_amount)) {
        columns.positions[Field::Billed as usize] = Some(column);
        columns.currency = suppliers::currency(&columns.headings[column]);
        columns.unit = suppliers::unit(&columns.headings[column]);
    }
    let enough = columns.known() >= 2 || columns.names.iter().filter(|name| !name.is_empty()).count() == 1;
    (columns.has(Field::ServiceProvider) && enough).then_some(columns)
}

/// Returns the rows of a short text, as the first two methods split it.
pub(super) fn rows(text: &[u8], separator: u8) -> Vec<ByteRecord> {
    reader(separator).from_reader(text).byte_records().map_while(std::result::Result::ok).collect()
}

/// Adds the rows of delimited text, except the first `skipped`, as the first two methods split it.
pub(super) fn push_rows(
    head: &[u8],
    rest: impl Read,
    name: &str,
    separator: u8,
    mut skipped: usize,
    table: &mut Records<'_>,
) -> Result<()> {
    let is_crlf = head.split(|byte| *byte == b'\n').next().is_some_and(|line| line.ends_with(b"\r"));
    let mut rows = reader(separator).buffer_capacity(1 << 18).from_reader(head.chain(rest));
    let mut record = ByteRecord::new();
    while rows.read_byte_record(&mut record).map_err(|error| Problem::damaged(name, &error))? {
        match skipped {
            0 => table.push(&record, first_line(&record, rows.position(), is_crlf))?,
            _ => skipped -= 1,
        }
    }
    Ok(())
}

/// Returns the line on which a record starts. Its own position is before any empty lines, and before the LF of a CRLF.
fn first_line(record: &ByteRecord, after: &csv::Position, is_crlf: bool) -> u64 {
    let (start, last) =
        (record.position().map_or(0, csv::Position::line), after.line() - u64::from(!is_crlf));
    if last <= start + u64::from(is_crlf) {
        return last.max(start);
    }
    last - record.as_slice().iter().filter(|byte| **byte == b'\n').count() as u64
}

fn reader(separator: u8) -> ReaderBuilder {
    let mut builder = ReaderBuilder::new();
    builder.delimiter(separator).has_headers(false).flexible(true);
    builder
}
