//! Lists that show each purchase twice, as an invoice and as its payment.
//!
//! In a supplier's account, the two have opposite signs, so the sum of the rows is the unpaid balance rather than the spending.

use std::collections::{HashMap, HashSet};

use super::columns::Field;
use super::list::Payment;
use super::marks::Document;
use crate::amount::Amount;
use crate::warnings::RowIssue;

/// The ratio of credits to debits, in percent, from which credits are unlikely to be only refunds.
const MANY_CREDITS: u32 = 40;

/// If the rows are suppliers' accounts, keeps their invoices as positive amounts. Returns the lines that it removed.
pub(super) fn keep_invoices(rows: &mut Vec<Payment<'_>>) -> Vec<u64> {
    let of = |document: Document| rows.iter().filter(move |row| row.document == Some(document));
    let invoiced: Amount = of(Document::Invoice).map(|row| row.amount).sum();
    let paid: Amount = of(Document::Payment).map(|row| row.amount).sum();
    let suppliers: HashSet<&[u8]> = of(Document::Invoice).map(supplier).collect();
    let are_opposed = !invoiced.is_zero() && !paid.is_zero() && invoiced.is_positive() != paid.is_positive();
    // A few refunds among payments, or the reverse, do not make an account.
    let are_comparable = invoiced.abs().min(paid.abs()) >= invoiced.abs().max(paid.abs()).scaled(1, 5);
    if !are_opposed || !are_comparable || !of(Document::Payment).any(|row| suppliers.contains(supplier(row)))
    {
        return Vec::new();
    }
    let is_settlement =
        |row: &mut Payment<'_>| matches!(row.document, Some(Document::Payment | Document::OpeningBalance));
    let removed = rows.extract_if(.., is_settlement).map(|row| row.line).collect();
    if !invoiced.is_positive() {
        rows.iter_mut().for_each(|row| row.amount = Amount::default() - row.amount);
    }
    removed
}

/// Returns the rows that may still cancel or repeat a purchase.
pub(super) fn doubts(rows: &[Payment<'_>], are_accounts: bool) -> Vec<(RowIssue, u64)> {
    let mut issues = Vec::new();
    let credits = rows.iter().filter(|row| row.amount < Amount::default());
    let debited: Amount = rows.iter().map(|row| row.amount).filter(|amount| amount.is_positive()).sum();
    // In suppliers' accounts, any credit may be a payment through a journal that was not recognised.
    if are_accounts
        || credits.clone().map(|row| row.amount.abs()).sum::<Amount>() >= debited.scaled(MANY_CREDITS, 100)
    {
        issues.extend(credits.map(|row| (RowIssue::ManyCredits, row.line)));
    }
    let mut seen = HashMap::new();
    for row in rows.iter().filter(|row| row.document.is_some()) {
        if *seen.entry(supplier(row)).or_insert(row.document) != row.document {
            issues.push((RowIssue::RepeatedPurchase, row.line));
        }
    }
    issues
}

fn supplier<'a>(row: &Payment<'a>) -> &'a [u8] {
    row.keys[Field::ServiceProvider as usize]
}
