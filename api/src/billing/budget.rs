//! Budgets, and the effect of a request on the monthly rate that they limit.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Amount;
use crate::Status;

/// The default of [`BudgetSpec::warn_at_percent`].
pub const DEFAULT_WARNING_PERCENT: u32 = 80;

/// A limit on the monthly rate of a tenant or workspace: the cost of its resources for a whole month, with all instances running.
///
/// A budget never stops or deletes anything, and never refuses a start, restore, failover or migration.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BudgetSpec {
    /// The limit, in whole units of the currency; 0..1000000000.
    #[schemars(range(min = 0, max = 1_000_000_000))]
    pub amount: u32,
    /// The ISO 4217 code of the currency, such as `EUR`. Prices in other currencies do not count.
    #[schemars(length(min = 3, max = 3))]
    pub currency: String,
    /// The name of the workspace whose resources count. Without it, those of the whole tenant do.
    #[schemars(length(min = 1, max = 64))]
    pub for_workspace: Option<String>,
    /// Whether to refuse a request that would raise the rate above the amount. By default, the budget only warns.
    pub enforced: Option<bool>,
    /// The share of the amount above which the budget warns; 1..100, by default 80.
    #[schemars(range(min = 1, max = 100))]
    pub warn_at_percent: Option<u32>,
}

/// Status of a budget.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BudgetStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The present monthly rate, in the budget's currency.
    pub monthly_rate: Amount,
}

/// The effect of a request on the monthly rate in one currency. One of the two amounts is zero.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CostChange {
    /// The currency.
    pub currency: String,
    /// The additional cost of a whole month, with all instances running.
    pub increase: Amount,
    /// The saving in a whole month.
    pub decrease: Amount,
}

impl CostChange {
    /// Returns the change from one rate to another; `None` if they are equal.
    pub fn between(currency: &str, before: Amount, after: Amount) -> Option<CostChange> {
        let (increase, decrease) = (after.saturating_sub(before), before.saturating_sub(after));
        (before != after).then(|| CostChange { currency: currency.to_owned(), increase, decrease })
    }

    /// Returns the combined effect of several changes, in the order of the currencies.
    pub fn total<'a>(changes: impl IntoIterator<Item = &'a CostChange>) -> Vec<CostChange> {
        let mut sums = std::collections::BTreeMap::<&str, (Amount, Amount)>::new();
        for change in changes {
            let (less, more) = sums.entry(&change.currency).or_default();
            *less += change.decrease;
            *more += change.increase;
        }
        sums.into_iter()
            .filter_map(|(currency, (less, more))| CostChange::between(currency, less, more))
            .collect()
    }
}

impl fmt::Display for CostChange {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.increase > self.decrease {
            true => write!(to, "The monthly cost rises by {} {}.", self.increase, self.currency),
            false => write!(to, "The monthly cost falls by {} {}.", self.decrease, self.currency),
        }
    }
}
