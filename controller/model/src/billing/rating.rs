//! Turns usage records into the lines of a statement.
//!
//! An item costs its monthly price times its share of the calendar month. Quantities are added up exactly, and each line is rounded once.
//! Closed statements are computed again whenever they are read, so these rules must never change for existing data.

use rempart_api::Timestamp;
use rempart_api::billing::{Item, Month, StatementLine};

use super::tariff::{Price, Tariff};
use crate::core::tx::metering::UsageRecord;

const BILLION: u128 = 1_000_000_000;

/// Rates the records of one month. They must arrive resource by resource, and in the order of time for each.
pub struct Rater {
    month: Month,
    until: Timestamp,
    tariff: Tariff,
    /// The first of the latest records that have the same resource and labels.
    run: Option<UsageRecord>,
    /// The lines of these records.
    tallies: Vec<Tally>,
    /// The number of the resource's lines that have been completed.
    line_count: usize,
}

/// A line that is being added up.
struct Tally {
    item: &'static Item,
    variant: Option<String>,
    price: Option<Price>,
    from: Timestamp,
    to: Timestamp,
    /// Pieces or bytes, multiplied by milliseconds.
    quantity: u128,
}

fn milliseconds(from: Timestamp, to: Timestamp) -> u128 {
    u128::try_from(to.unix_ms() - from.unix_ms()).unwrap_or(0)
}

impl Rater {
    /// Creates a rater for the usage of `month` before `until`.
    pub fn new(month: Month, until: Timestamp, tariff: Tariff) -> Rater {
        Rater { month, until: until.min(month.end()), tariff, run: None, tallies: Vec::new(), line_count: 0 }
    }

    /// Adds a record, and returns the earlier lines that are now complete.
    pub fn add(&mut self, record: &UsageRecord) -> Vec<StatementLine> {
        let (from, to) = (record.from.max(self.month.start()), record.to.min(self.until));
        if from >= to {
            return Vec::new();
        }
        let mut complete = Vec::new();
        let is_same_resource = self.run.as_ref().is_some_and(|run| run.uid == record.uid);
        if !is_same_resource || self.run.as_ref().is_some_and(|run| run.labels != record.labels) {
            complete = self.finish();
            self.run = Some(record.clone());
        }
        if !is_same_resource {
            self.line_count = 0;
        }
        for (item, variant, count) in record.meters.items(record.urn.kind()) {
            for period in self.tariff.periods(item.name, variant) {
                let (from, to) = (from.max(period.from), to.min(period.to));
                if from >= to {
                    continue;
                }
                let quantity = u128::from(count) * milliseconds(from, to);
                let is_same = |tally: &&mut Tally| {
                    tally.item == item && tally.variant.as_deref() == variant && tally.price == period.price
                };
                match self.tallies.iter_mut().find(is_same) {
                    Some(tally) => (tally.to, tally.quantity) = (to, tally.quantity + quantity),
                    None => {
                        let (variant, price) = (variant.map(str::to_owned), period.price.clone());
                        self.tallies.push(Tally { item, variant, price, from, to, quantity });
                    }
                }
            }
        }
        complete
    }

    /// Returns the remaining lines.
    pub fn finish(&mut self) -> Vec<StatementLine> {
        let Some(run) = self.run.take() else { return Vec::new() };
        let numbered = std::mem::take(&mut self.tallies).into_iter().zip(self.line_count + 1..);
        let lines: Vec<StatementLine> =
            numbered.map(|(tally, number)| self.line(&run, tally, number)).collect();
        self.line_count += lines.len();
        lines
    }

    fn line(&self, record: &UsageRecord, tally: Tally, number: usize) -> StatementLine {
        let month = milliseconds(self.month.start(), self.month.end()).max(1);
        let unit = if tally.item.is_storage { month << 30 } else { month };
        let billionths = (tally.quantity * BILLION + unit / 2) / unit;
        let urn = &record.urn;
        let mut line = StatementLine {
            id: format!("{}-{}-{number}", self.month, record.uid),
            tenant: urn.tenant().to_owned(),
            tenant_uid: record.tenant_uid,
            workspace: urn.workspace().to_owned(),
            name: urn.name().to_owned(),
            uid: record.uid,
            part_of: record.part_of.as_ref().map(|owner| owner.name().to_owned()),
            item: tally.item.name.to_owned(),
            variant: tally.variant,
            from: tally.from,
            to: tally.to,
            quantity: format!("{}.{:09}", billionths / BILLION, billionths % BILLION),
            ..StatementLine::default()
        };
        tally.item.unit().clone_into(&mut line.unit);
        if let Some(Price { monthly, currency }) = tally.price {
            (line.unit_price, line.currency) = (Some(monthly), Some(currency));
            line.amount = Some(monthly.share(tally.quantity, unit));
        }
        line.labels = (*record.labels).clone();
        line
    }
}
