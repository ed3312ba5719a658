//! The period that charges cover, which turns them into yearly costs.
//!
//! The months of a cloud bill are months of usage. The date of a payment is not: one invoice may cover a year. A list therefore
//! has a known period only if it has whole years, spans at least twelve months, or the user states it.

use std::collections::{BTreeMap, BTreeSet};

use crate::amount::Amount;
use crate::breakdown::seller;
use crate::charge::Charge;
use crate::read::columns::Field;
use crate::{Cost, ReportRequest};

/// The number of months that each source of charges covers.
pub(crate) struct Periods {
    /// By provider, because the bills of two clouds can cover different months.
    bills: BTreeMap<String, u32>,
    lists: Option<u32>,
    undated: Option<u32>,
    cost: Cost,
}

impl Periods {
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    pub(crate) fn new(charges: &[&Charge<'_>], question: &ReportRequest) -> Periods {
        let mut bills: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        let mut payments = BTreeSet::new();
        for charge in charges.iter().filter(|charge| !charge.month.is_empty()) {
            let months = if charge.is_billed_usage() {
                bills.entry(cloud(charge)).or_default()
            } else {
                &mut payments
            };
            months.insert(charge.month.as_str());
        }
        let stated = question.read_options.months;
        let only_bills = charges.iter().all(|charge| charge.is_billed_usage() && !charge.month.is_empty());
        let count =
            |months: &BTreeSet<&str>| months.iter().map(|month| if month.len() == 4 { 12 } else { 1 }).sum();
        let bills = bills.iter().map(|(name, months)| {
            ((*name).to_owned(), stated.filter(|_| only_bills).unwrap_or_else(|| count(months)))
        });
        let term = question.facts.terms.get("undated-months").filter(|term| term.source != "assumption");
        Periods {
            bills: bills.collect(),
            lists: stated.or_else(|| span(&payments).filter(|months| *months >= 12)),
            undated: stated.or(term.map(|term| term.low.clamp(1.0, 1200.0) as u32)),
            cost: question.cost,
        }
    }

    fn months(&self, charge: &Charge<'_>) -> Option<u32> {
        let dated =
            if charge.is_billed_usage() { self.bills.get(cloud(charge)).copied() } else { self.lists };
        if charge.month.is_empty() { dated.or(self.undated) } else { dated }
    }

    pub(crate) fn is_known(&self, charge: &Charge<'_>) -> bool {
        self.months(charge).is_some()
    }

    /// Returns the longest known period, or else a year.
    pub(crate) fn longest(&self) -> u32 {
        self.bills.values().copied().chain(self.lists).max().or(self.undated).unwrap_or(12)
    }

    /// Returns the cost of a year. Charges of an unknown period and prepayments are not extrapolated.
    pub(crate) fn yearly(&self, charges: &[&Charge<'_>]) -> Amount {
        let mut by_months: BTreeMap<u32, Amount> = BTreeMap::new();
        for charge in charges {
            let category = charge.group.get(Field::Charge);
            let is_prepayment = self.cost == Cost::Billed
                && ["Purchase", "Fee", "SavingsPlanUpfrontFee"]
                    .iter()
                    .any(|own| category.eq_ignore_ascii_case(own));
            let months = self.months(charge).unwrap_or(12).max(if is_prepayment { 12 } else { 1 });
            *by_months.entry(months).or_default() += charge.amount;
        }
        by_months.into_iter().map(|(months, amount)| amount.scaled(12, months)).sum()
    }
}

/// Returns the cloud that sent the bill, which for a marketplace product is not its publisher.
fn cloud<'a>(charge: &Charge<'a>) -> &'a str {
    charge.foreign_host.map_or(seller(charge), |host| &host.name)
}

/// Returns the number of months from the first to the last, both included.
fn span(months: &BTreeSet<&str>) -> Option<u32> {
    let number = |key: &str, default: u32| {
        let (year, month) = key.split_once('-').unwrap_or((key, ""));
        Some(year.parse::<u32>().ok()? * 12 + month.parse().unwrap_or(default))
    };
    let first = months.iter().filter_map(|key| number(key, 1)).min()?;
    Some(months.iter().filter_map(|key| number(key, 12)).max()? - first + 1)
}
