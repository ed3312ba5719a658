//! Google's credits and discounts. Its exports have them in columns beside the cost, and only a subtotal is net of them.

use csv::ByteRecord;

use super::columns::{Columns, FIELDS, Field};
use super::records::cell;
use super::table::Table;
use super::{ExclusionReason, localised};
use crate::amount::Amount;
use crate::ledger::text;
use crate::problem::Result;
use crate::warnings::RowIssue;

/// Returns the columns of credits that the amount does not include.
pub(super) fn credit_columns(columns: &Columns) -> Vec<usize> {
    let contains =
        |column: usize, parts: &str| parts.split(' ').any(|part| columns.names[column].contains(part));
    if columns.of(Field::Billed).is_none_or(|amount| contains(amount, "subtotal")) {
        return Vec::new();
    }
    let is_credit = |column: &usize| {
        contains(*column, "credit discount promotion savings")
            && !contains(*column, "type name id cost percent description")
    };
    let all: Vec<usize> = (0..columns.names.len()).filter(is_credit).collect();
    all.iter().find(|column| contains(**column, "total")).map_or(all.clone(), |total| vec![*total])
}

/// Adds a row, net of its credits, unless it belongs to the footer.
pub(super) fn push(
    record: &ByteRecord,
    cells: &[&[u8]; FIELDS],
    credits: &[usize],
    line: u64,
    table: &mut Table<'_>,
) -> Result<()> {
    if let Some(reason) = footer(record, cells) {
        table.exclude(reason, line);
        return Ok(());
    }
    let mut credited = Amount::default();
    for cell in credits.iter().map(|column| cell(record, Some(*column))) {
        let credit = match cell {
            [b'[' | b'{', ..] => sum_of_list(&text(cell)),
            // Google's credits are negative. A positive number comes from the user's own query, and its meaning is unknown.
            _ => table.amount(cell, line).ok().filter(|amount| !amount.is_positive()),
        };
        match credit {
            Some(credit) => credited += credit,
            None => table.flag(RowIssue::Discount, line),
        }
    }
    if !credited.is_zero() && credits.iter().any(|column| table.columns.names[*column] == "creditsamount") {
        table.flag(RowIssue::UnnestedCredits, line);
    }
    table.add_adjusted(cells, credited, line)
}

/// Recognises a footer row. It names no project, and has its label in any column.
fn footer(record: &ByteRecord, cells: &[&[u8]; FIELDS]) -> Option<ExclusionReason> {
    let is_empty = |field: Field| cells[field as usize].is_empty();
    if ![Field::Account, Field::AccountName, Field::Period].into_iter().all(is_empty) {
        return None;
    }
    let labels: Vec<String> =
        record.iter().map(text).filter(|cell| cell.contains(char::is_alphabetic)).collect();
    if labels.iter().any(|label| localised::is_tax(label)) {
        return Some(ExclusionReason::Tax);
    }
    let is_unnamed = is_empty(Field::Service) && is_empty(Field::Detail);
    (is_unnamed || matches!(labels.as_slice(), [label] if localised::mentions_total(label)))
        .then_some(ExclusionReason::Sum)
}

/// Adds up the amounts in a list of credits, which BigQuery writes as JSON, and pandas with single quotes.
fn sum_of_list(list: &str) -> Option<Amount> {
    let list = list.replace('\'', "\"");
    if list.contains(|letter: char| letter.is_ascii_digit()) && !list.contains("\"amount\"") {
        return None;
    }
    let values = list.split("\"amount\"").skip(1).map(|rest| {
        let value = rest.trim_start_matches([':', ' ', '"']).split([',', '}', '"']).next()?;
        Amount::parse_plain(value.trim().as_bytes())
    });
    values.sum()
}
