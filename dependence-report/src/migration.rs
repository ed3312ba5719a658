//! Estimates the cost and savings of migrating away, as ranges with all their terms.
//!
//! Only spending with owners outside the European Union is migrated. A class without terms is not estimated, but stays visible.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::ReportRequest;
use crate::amount::Amount;
use crate::breakdown::{Figure, Sum, class, is_committed};
use crate::charge::Charge;
use crate::facts::{Class, Term};
use crate::periods::Periods;
use crate::read::columns::Field;

/// The lowest and highest results that the terms allow.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CostRange {
    /// The result with each term at the bound that minimises it.
    pub low: Amount,
    /// The result with each term at its other bound.
    pub high: Amount,
}

/// The estimated cost and savings of a migration.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MigrationEstimate {
    /// Name of the rule that was applied.
    pub rule: String,
    /// Number of months that the files cover.
    pub months: u32,
    /// The estimate for each class.
    pub steps: Vec<MigrationStep>,
    /// One-off cost of all estimated steps.
    pub once: CostRange,
    /// Yearly savings after the migration; negative if costs rise.
    pub saved: CostRange,
    /// Spending excluded from the estimate, because it has no terms or the provider's owner is unknown.
    pub not_estimated: Figure,
    /// The terms behind the ranges.
    pub terms: BTreeMap<String, Term>,
}

/// The migration of the services of one class.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MigrationStep {
    /// Portability class.
    pub class: Class,
    /// Annualised cost at the current rate.
    pub yearly: Amount,
    /// Number of pairs of service and account, each migrated separately.
    pub uses: u64,
    /// One-off cost; `None` without terms.
    pub once: Option<CostRange>,
    /// Yearly savings.
    pub saved: Option<CostRange>,
    /// The reason why there is no estimate although there are terms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub withheld: Option<WithheldReason>,
    /// The actual spending in the files.
    #[serde(flatten)]
    pub figure: Figure,
}

/// The reason why an estimate would be meaningless.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WithheldReason {
    /// The files do not show which period the amounts cover.
    UnknownPeriod,
    /// The spending is too small for estimates in person-days.
    TooSmall,
}

/// An estimate is withheld if even its lower bound exceeds the spending of this many years.
const MAX_YEARS: f64 = 3.0;

/// Currencies close enough in value to the euro for the built-in day rate to apply.
const LIKE_THE_EURO: [&str; 4] = ["EUR", "USD", "GBP", "CHF"];

pub(crate) fn estimate(
    currency: &str,
    charges: &[&Charge<'_>],
    all: Sum,
    question: &ReportRequest,
) -> MigrationEstimate {
    let is_v1 = question.read_options.is_v1();
    let mut terms = question.facts.terms.clone();
    if !LIKE_THE_EURO.contains(&currency) {
        terms.retain(|name, term| name != "day-rate" || term.source != "assumption");
    }
    let bounds = |name: &str| terms.get(name).map(|term| (term.low, term.high));
    let periods = Periods::new(charges, question);
    let months = match is_v1 {
        true => months(charges, bounds("undated-months").map_or(12.0, |(low, _)| low)),
        false => periods.longest(),
    };
    // Scales charges to a period of `twelfths` months.
    let scaled = |charges: &[&Charge<'_>], twelfths: f64| match is_v1 {
        true => Sum::of(charges.iter().copied()).amount.times(12.0 / f64::from(months) / (12.0 / twelfths)),
        false => periods.yearly(charges).times(twelfths / 12.0),
    };
    let foreign: Vec<&Charge<'_>> = charges.iter().filter(|charge| charge.is_foreign()).copied().collect();
    let smallest = Sum::of(foreign.iter().copied())
        .amount
        .times(bounds("smallest-use").map_or(0.0, |(low, _)| low / 100.0));

    let mut steps = Vec::new();
    // Spending with unknown owners may have to migrate too.
    let mut not_estimated =
        Sum::of(charges.iter().filter(|charge| charge.jurisdiction().is_empty()).copied());
    for kind in [
        Class::RunsHere,
        Class::Convertible,
        Class::OpenSource,
        Class::Proprietary,
        Class::NotOffered,
        Class::Unknown,
        Class::Tax,
    ] {
        let own: Vec<&Charge<'_>> = foreign.iter().filter(|charge| charge.class() == kind).copied().collect();
        if own.is_empty() {
            continue;
        }
        let sum = Sum::of(own.iter().copied());
        let (yearly, uses) =
            (if is_v1 { scaled(&own, 12.0) } else { periods.yearly(&own) }, uses(&own, smallest));
        let term = |name: &str| bounds(&format!("{name}.{}", class(kind)));
        let effort = term("days").zip(bounds("day-rate")).zip(bounds("double-running"));
        let committed: Vec<&Charge<'_>> = own.iter().filter(|charge| is_committed(charge)).copied().collect();
        let committed = scaled(&committed, 1.0);
        let mut once = effort.map(|((days, rate), double)| {
            let left = bounds("commitments-left").unwrap_or_default();
            let cost = |days: f64, rate: f64, double: f64, left: f64| {
                #[allow(clippy::cast_precision_loss)]
                let work = Amount::from_integer(1).times(uses as f64 * days * rate);
                work + yearly.times(double / 12.0) + committed.times(left)
            };
            CostRange {
                low: cost(days.0, rate.0, double.0, left.0),
                high: cost(days.1, rate.1, double.1, left.1),
            }
        });
        let mut saved = term("price").map(|(low, high)| CostRange {
            low: yearly.times(1.0 - high / 100.0),
            high: yearly.times(1.0 - low / 100.0),
        });
        let withheld = if is_v1 || saved.is_none() {
            None
        } else if !own.iter().all(|charge| periods.is_known(charge)) {
            Some(WithheldReason::UnknownPeriod)
        } else {
            once.is_some_and(|once| once.low > yearly.times(MAX_YEARS)).then_some(WithheldReason::TooSmall)
        };
        if withheld.is_some() {
            (once, saved) = (None, None);
        }
        if once.is_none() || saved.is_none() {
            not_estimated = not_estimated.and(sum);
        }
        steps.push(MigrationStep {
            class: kind,
            yearly,
            uses,
            once,
            saved,
            withheld,
            figure: sum.figure(all),
        });
    }
    let total = |range: &dyn Fn(&MigrationStep) -> Option<CostRange>| {
        let estimated = steps.iter().filter(|step| step.once.is_some() && step.saved.is_some());
        estimated.filter_map(range).fold(CostRange::default(), |sum, range| CostRange {
            low: sum.low + range.low,
            high: sum.high + range.high,
        })
    };
    MigrationEstimate {
        rule: "leaving".to_owned(),
        months,
        once: total(&|step| step.once),
        saved: total(&|step| step.saved),
        steps,
        not_estimated: not_estimated.figure(all),
        terms,
    }
}

/// Counts months under the first method: each that is named, twelve for a year, and those that have no date.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
fn months(charges: &[&Charge<'_>], undated: f64) -> u32 {
    let mut distinct_months: Vec<&str> = charges.iter().map(|charge| charge.month.as_str()).collect();
    distinct_months.sort_unstable();
    distinct_months.dedup();
    let months = distinct_months.iter().map(|month| match month.len() {
        0 if distinct_months.len() > 1 => 0,
        0 => undated.clamp(1.0, 1200.0) as u32,
        4 => 12,
        _ => 1,
    });
    months.sum::<u32>().max(1)
}

/// Counts the pairs of service and account that cost at least `smallest`, plus one for all the others together.
fn uses(charges: &[&Charge<'_>], smallest: Amount) -> u64 {
    let mut parts: BTreeMap<(&str, &str, &str), Amount> = BTreeMap::new();
    for charge in charges {
        let service = charge.group.get(Field::Service);
        *parts.entry((charge.billed_name, service, charge.account())).or_default() += charge.amount;
    }
    let large = parts.values().filter(|amount| **amount >= smallest && amount.is_positive()).count();
    (large + usize::from(large < parts.len())) as u64
}
