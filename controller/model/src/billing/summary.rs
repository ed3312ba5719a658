//! Adds up the lines of a month into its statement.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::billing::{Amount, Cost, CostGroup, Grouping, MAX_GROUPS, Statement, StatementLine};

use super::rating::Rater;
use super::tariff::Tariff;
use crate::core::tx::metering::UsageRecord;

/// A statement that is being added up. Its memory does not grow with the number of records.
pub struct Summary {
    statement: Statement,
    grouping: Grouping,
    so_far: Rater,
    /// Rates the same records up to the end of the month.
    forecast: Rater,
    /// By currency.
    totals: BTreeMap<String, Cost>,
    /// By name and currency.
    groups: BTreeMap<(String, String), Cost>,
    label_keys: BTreeSet<String>,
    unpriced_items: BTreeSet<String>,
}

impl Summary {
    /// Begins with a statement that has no usage yet.
    pub fn new(statement: Statement, grouping: Grouping, tariff: Tariff) -> Summary {
        Summary {
            so_far: Rater::new(statement.month, statement.until, tariff.clone()),
            forecast: Rater::new(statement.month, statement.month.end(), tariff),
            statement,
            grouping,
            totals: BTreeMap::new(),
            groups: BTreeMap::new(),
            label_keys: BTreeSet::new(),
            unpriced_items: BTreeSet::new(),
        }
    }

    /// Adds a record, in the order that [`Rater`] requires.
    pub fn add(&mut self, record: &UsageRecord) {
        let lines = (self.so_far.add(record), self.forecast.add(record));
        self.count(lines);
    }

    /// Returns the statement.
    pub fn finish(mut self) -> Statement {
        let lines = (self.so_far.finish(), self.forecast.finish());
        self.count(lines);
        let mut statement = self.statement;
        statement.totals = self.totals.into_values().collect();
        statement.groups =
            self.groups.into_iter().map(|((name, _), cost)| CostGroup { name, cost }).collect();
        statement.label_keys = self.label_keys.into_iter().collect();
        statement.unpriced_items = self.unpriced_items.into_iter().collect();
        statement
    }

    fn count(&mut self, (so_far, forecast): (Vec<StatementLine>, Vec<StatementLine>)) {
        for line in so_far {
            self.add_amount(&line, |cost| &mut cost.amount);
            self.unpriced_items.extend(line.amount.is_none().then_some(line.item));
            let room = MAX_GROUPS.saturating_sub(self.label_keys.len());
            self.label_keys.extend(line.labels.into_keys().take(room));
        }
        forecast.iter().for_each(|line| self.add_amount(line, |cost| &mut cost.forecast));
    }

    fn add_amount(&mut self, line: &StatementLine, field: fn(&mut Cost) -> &mut Amount) {
        let (Some(amount), Some(currency)) = (line.amount, &line.currency) else { return };
        let zero = || Cost { currency: currency.clone(), ..Cost::default() };
        *field(self.totals.entry(currency.clone()).or_insert_with(zero)) += amount;
        let group = (self.grouping.name_of(line), currency.clone());
        if self.groups.len() < MAX_GROUPS || self.groups.contains_key(&group) {
            *field(self.groups.entry(group).or_insert_with(zero)) += amount;
        }
    }
}
