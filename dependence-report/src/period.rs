//! Extracts months from the dates in bills and spreadsheets.
//!
//! A date with slashes is ambiguous. The other dates in its file settle the order; failing that, billing periods are assumed to
//! begin on the first of a month.

use jiff::SignedDuration;
use jiff::civil::{Date, date};
use jiff::tz::Offset;
use serde::{Deserialize, Serialize};

const UNIX_EPOCH: Date = date(1970, 1, 1);
const SPREADSHEET_EPOCH: Date = date(1899, 12, 30);

/// The order of day and month in numeric dates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DateOrder {
    /// `31/12/2026`
    #[serde(rename = "day-first")]
    Day,
    /// `12/31/2026`
    #[serde(rename = "month-first")]
    Month,
}

/// The result of parsing a date such as `05/12/2026`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NumericDate {
    /// The month is written as `2026-12`.
    Valid { month: String, day: u32 },
    /// An ambiguous date, or one that contradicts the order.
    Ambiguous,
    /// A date in another form.
    Other,
}

impl NumericDate {
    pub(crate) fn parse(text: &str, order: Option<DateOrder>) -> NumericDate {
        let Some((one, other, year)) = slashed(text) else { return NumericDate::Other };
        let (day, month) = match order {
            Some(DateOrder::Day) => (one, other),
            Some(DateOrder::Month) => (other, one),
            None if one == other || one.max(other) > 12 => (one.max(other), one.min(other)),
            None => return NumericDate::Ambiguous,
        };
        match valid(year, month) {
            Some(_) if (1..=31).contains(&day) => {
                NumericDate::Valid { month: format!("{year}-{month:02}"), day }
            }
            _ => NumericDate::Ambiguous,
        }
    }
}

impl DateOrder {
    /// Infers the order from a file's dates; returns `None` if they are ambiguous.
    pub(crate) fn infer(dates: impl Iterator<Item = String>) -> Option<DateOrder> {
        let (mut day, mut month) = (false, false);
        for (one, other, _) in dates.filter_map(|date| slashed(&date)) {
            day |= one > 12;
            month |= other > 12;
        }
        match (day, month) {
            (true, false) => Some(DateOrder::Day),
            (false, true) => Some(DateOrder::Month),
            _ => None,
        }
    }

    /// Returns the order in which all dates are the first of a month.
    pub(crate) fn of_period_starts(dates: impl Iterator<Item = String>) -> Option<DateOrder> {
        let dates: Vec<_> = dates.filter_map(|date| slashed(&date)).collect();
        if dates.iter().all(|(one, ..)| *one == 1) {
            return dates.iter().any(|(_, other, _)| *other != 1).then_some(DateOrder::Day);
        }
        dates.iter().all(|(_, other, _)| *other == 1).then_some(DateOrder::Month)
    }

    /// Converts a date with slashes to its month; returns any other date unchanged.
    pub(crate) fn normalise(self, date: String) -> String {
        let month = slashed(&date)
            .and_then(|(one, other, year)| valid(year, if self == DateOrder::Day { other } else { one }));
        month.map_or(date, |(year, month)| format!("{year}-{month:02}"))
    }
}

/// Splits a date such as `05/12/2026 00:00` into its numbers, the year last.
fn slashed(text: &str) -> Option<(u32, u32, u32)> {
    let mut parts = text.split(['T', ' ']).next()?.split(['/', '-']);
    let (one, other, year) = (parts.next()?, parts.next()?, parts.next()?);
    let year = match year.len() {
        2 if one.len() <= 2 => 2000 + year.parse::<u32>().ok()?,
        4 => year.parse().ok()?,
        _ => return None,
    };
    Some((one.parse().ok()?, other.parse().ok()?, year))
}

/// Returns a date's month as `2026-09`, or just the year for a bare year. Returns `None` if the date is ambiguous or invalid.
pub(crate) fn month(text: &str) -> Option<String> {
    let date = text.split(['T', ' ']).next().unwrap_or(text);
    let parts: Vec<&str> = date.split(['-', '/', '.']).collect();
    let numbers: Option<Vec<u32>> = parts.iter().map(|part| part.parse().ok()).collect();
    let (year, month) = match numbers.as_deref() {
        Some([year]) if parts[0].len() == 4 => return valid(*year, 1).map(|(year, _)| year.to_string()),
        // 202609, and 20260901
        Some([digits]) if parts[0].len() == 6 => (digits / 100, digits % 100),
        Some([digits]) if parts[0].len() == 8 => (digits / 10_000, digits / 100 % 100),
        // A spreadsheet serial date: days since the end of 1899.
        Some([days]) if parts[0].len() == 5 => of_days(*days),
        Some([year, month] | [year, month, _]) if parts[0].len() == 4 => (*year, *month),
        Some([month, year]) if parts[1].len() == 4 => (*month, *year).swapped(),
        Some([one, other, year]) => {
            let year = if parts[2].len() == 2 { 2000 + year } else { *year };
            (year, if date.contains('.') { *other } else { of_two(*one, *other)? })
        }
        Some(_) | None => parse_month_name(text)?,
    };
    valid(year, month).map(|(year, month)| format!("{year}-{month:02}"))
}

trait Swapped {
    fn swapped(self) -> Self;
}

impl Swapped for (u32, u32) {
    fn swapped(self) -> (u32, u32) {
        (self.1, self.0)
    }
}

fn valid(year: u32, month: u32) -> Option<(u32, u32)> {
    ((1990..2200).contains(&year) && (1..=12).contains(&month)).then_some((year, month))
}

/// Returns the month, given a day and a month in unknown order.
fn of_two(one: u32, other: u32) -> Option<u32> {
    match (one, other) {
        (day, month) if day > 12 => Some(month),
        (month, day) if day > 12 => Some(month),
        (1, month) | (month, 1) => Some(month),
        (one, other) => (one == other).then_some(one),
    }
}

/// Returns today's date in UTC.
pub(crate) fn today() -> String {
    Offset::UTC.to_datetime(jiff::Timestamp::now()).date().to_string()
}

/// Returns the date of a day, counted from the beginning of 1970.
pub(crate) fn date_of_unix(days: i64) -> String {
    days_after(UNIX_EPOCH, days).to_string()
}

/// Returns the month of a day, counted from the beginning of 1970.
pub(crate) fn of_unix(days: i64) -> String {
    days_after(UNIX_EPOCH, days).strftime("%Y-%m").to_string()
}

/// Returns the year and month of a spreadsheet serial date.
fn of_days(days: u32) -> (u32, u32) {
    let date = days_after(SPREADSHEET_EPOCH, days.into());
    (date.year().unsigned_abs().into(), date.month().unsigned_abs().into())
}

fn days_after(epoch: Date, days: i64) -> Date {
    epoch.saturating_add(SignedDuration::from_secs(days.saturating_mul(86_400)))
}

/// Parses a date with a month name: "September 2026", "sept. 2026", "1 Sep 2026", and "sept-26", which spreadsheets make of 09/2026.
fn parse_month_name(text: &str) -> Option<(u32, u32)> {
    const MONTHS: [&[&str]; 12] = [
        &["jan"],
        &["feb", "fev"],
        &["mar"],
        &["apr", "avr"],
        &["may", "mai"],
        &["jun", "juin"],
        &["jul", "juil"],
        &["aug", "aou"],
        &["sep"],
        &["oct"],
        &["nov"],
        &["dec"],
    ];
    let text = text.to_lowercase().replace(['é', 'è'], "e").replace('û', "u");
    let words: Vec<&str> = text.split(|letter: char| !letter.is_alphanumeric()).collect();
    let short = || {
        let (before, year) = text.rsplit_once('-')?;
        let is_year = year.len() == 2 && before.contains(char::is_alphabetic);
        year.parse::<u32>().ok().filter(|_| is_year).map(|year| 2000 + year)
    };
    let year =
        words.iter().filter(|word| word.len() == 4).find_map(|word| word.parse().ok()).or_else(short)?;
    let month = MONTHS
        .iter()
        .position(|names| words.iter().any(|word| names.iter().any(|name| word.starts_with(name))))?;
    Some((year, u32::try_from(month).ok()? + 1))
}

#[cfg(test)]
mod tests {
    #[test]
    fn bill_and_spreadsheet_dates_are_parsed() {
        for (text, expected) in [
            ("2024-09-01T00:00:00Z", Some("2024-09")),
            ("2024-09-01 00:00:00", Some("2024-09")),
            ("2024-09-01 00:00:00 UTC", Some("2024-09")),
            ("2024-09", Some("2024-09")),
            ("9/1/2024 0:00", Some("2024-09")),
            ("01/09/2024 00:00", Some("2024-09")),
            ("01.09.2024", Some("2024-09")),
            ("05.09.2024", Some("2024-09")),
            ("01/09/24", Some("2024-09")),
            ("31/12/2024", Some("2024-12")),
            ("23/01/2024", Some("2024-01")),
            ("1/23/2024", Some("2024-01")),
            ("sept-24", Some("2024-09")),
            ("Août-24", Some("2024-08")),
            ("1-Oct-24", Some("2024-10")),
            // A day without a year.
            ("24-sept", None),
            ("12/31/2024", Some("2024-12")),
            ("09/2024", Some("2024-09")),
            ("202409", Some("2024-09")),
            ("20240901", Some("2024-09")),
            ("45536", Some("2024-09")),
            ("45535", Some("2024-08")),
            ("45351", Some("2024-02")),
            ("septembre 2024", Some("2024-09")),
            ("1 août 2024", Some("2024-08")),
            ("Feb 2024", Some("2024-02")),
            ("2024", Some("2024")),
            // March or April?
            ("03/04/2024", None),
            ("2024-13-01", None),
            ("soon", None),
        ] {
            assert_eq!(super::month(text).as_deref(), expected, "{text}");
        }
    }
}
