//! Closes months, in their order.
//!
//! Invariants: a month is closed only after the cluster's clock has passed its end, so no later entry can change its usage or prices; a
//! month with an unobserved period is closed only by an operator.

use std::sync::Arc;

use rempart_api::Timestamp;
use rempart_api::billing::{Month, Statement, StatementState, Treatment, UnobservedPeriod};

use crate::core::answer::{Answer, Outcome};
use crate::core::command::BillingCommand;
use crate::core::object::MeteredPeriod;
use crate::core::refusal::Refusal;
use crate::core::state::State;
use crate::core::tx::Tx;

/// The age of the cluster's clock at which the leader advances it.
const TICK_MS: i64 = 3_600_000;

impl MeteredPeriod {
    fn first_open_month(&self) -> Month {
        self.closed.map_or_else(|| Month::of(self.since), Month::next)
    }

    /// Returns the parts of the unobserved periods from the start of `first` to the end of `last`.
    fn unobserved_in(&self, first: Month, last: Month) -> impl Iterator<Item = (Timestamp, Timestamp)> {
        let parts =
            self.unobserved.iter().map(move |(from, to)| (first.start().max(*from), last.end().min(*to)));
        parts.filter(|(from, to)| from < to)
    }

    /// Returns whether the open months up to `month` need an operator's decision.
    fn needs_decision(&self, month: Month) -> bool {
        self.unobserved_in(self.first_open_month(), month).next().is_some()
    }
}

impl State {
    /// Returns the statement of `month` without any usage. `now` is on the caller's clock.
    pub fn blank_statement(&self, month: Month, now: Timestamp) -> Statement {
        let metered = self.core.metered.as_deref();
        let state = match metered {
            Some(metered) if month < metered.first_open_month() => StatementState::Closed,
            Some(metered) if month.end() <= self.core.clock && metered.needs_decision(month) => {
                StatementState::Held
            }
            _ => StatementState::Open,
        };
        let mut statement =
            Statement::new(month, state, now.max(self.core.clock).clamp(month.start(), month.end()));
        if let Some(metered) = metered {
            statement.first_month = Month::of(metered.since);
            statement.incomplete = metered.incomplete_before.is_some_and(|end| month.start() < end);
            let period = |(from, to)| UnobservedPeriod {
                from,
                to,
                waived: metered.waived.iter().any(|(start, end)| (*start..*end).contains(&from)),
            };
            statement.unobserved = metered.unobserved_in(month, month).map(period).collect();
        }
        statement
    }

    /// Returns the earliest month that has ended and awaits an operator's decision.
    pub fn held_month(&self) -> Option<Month> {
        let metered = self.core.metered.as_ref()?;
        let month = metered.first_open_month();
        (month.end() <= self.core.clock && metered.needs_decision(month)).then_some(month)
    }

    /// Returns the entry that the leader should write at `now`, by its own clock.
    pub fn due_billing_command(&self, now: Timestamp) -> Option<BillingCommand> {
        let (month, clock) = (self.core.metered.as_ref()?.first_open_month(), self.core.clock);
        if month.end() <= clock && self.held_month().is_none() {
            return Some(BillingCommand::Close { month, unobserved: None });
        }
        let is_stale = now.unix_ms() - clock.unix_ms() >= TICK_MS || Month::of(now) > Month::of(clock);
        is_stale.then_some(BillingCommand::Tick)
    }
}

impl Tx {
    pub(crate) fn billing(&mut self, command: &BillingCommand) -> Outcome {
        // This is still the time of the previous entry, so any jump of the clock within the month has been recorded.
        let clock = self.state.core.clock;
        let (BillingCommand::Close { month, unobserved }, Some(metered)) =
            (*command, &mut self.state.core.metered)
        else {
            return Ok(Answer::Done);
        };
        let first = metered.first_open_month();
        if clock < month.end() {
            return Err(Refusal::conflict(message!(
                "statement.not-ended",
                "the month {month} has not ended yet"
            )));
        }
        if month < first || unobserved.is_none() && metered.needs_decision(month) {
            return Err(Refusal::conflict(match month < first {
                true => message!(
                    "statement.closed",
                    "the month {month} is already closed, and its statements cannot change"
                ),
                false => message!(
                    "statement.held",
                    "the month {month} has an unobserved period, so an operator must close it"
                ),
            }));
        }
        let metered = Arc::make_mut(metered);
        if unobserved == Some(Treatment::Waive) {
            let periods: Vec<(Timestamp, Timestamp)> = metered.unobserved_in(first, month).collect();
            metered.waived.extend(periods);
        }
        metered.closed = Some(month);
        Ok(Answer::Done)
    }
}
