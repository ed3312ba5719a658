//! Calendar months, the periods of statements.

use std::fmt;
use std::str::FromStr;

use serde_with::{DeserializeFromStr, SerializeDisplay};
use time::{Date, OffsetDateTime};

use crate::Timestamp;

/// A calendar month in UTC, written as `2027-01`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, SerializeDisplay, DeserializeFromStr)]
pub struct Month {
    year: i32,
    month: time::Month,
}

impl Month {
    /// Returns the month that contains `moment`.
    pub fn of(moment: Timestamp) -> Month {
        let date = OffsetDateTime::from_unix_timestamp(moment.unix_ms() / 1000)
            .map_or(Date::MAX, OffsetDateTime::date);
        Month { year: date.year(), month: date.month() }
    }

    /// Returns the following month.
    #[must_use]
    pub fn next(self) -> Month {
        Month { year: self.year + i32::from(self.month == time::Month::December), month: self.month.next() }
    }

    /// Returns the first moment of the month.
    pub fn start(self) -> Timestamp {
        self.start_of_day(1).unwrap_or(Timestamp::MAX)
    }

    /// Returns the first moment after the month.
    pub fn end(self) -> Timestamp {
        self.next().start()
    }

    /// Returns the first moment of one of its days; `None` if it has no such day.
    pub(super) fn start_of_day(self, day: u8) -> Option<Timestamp> {
        let date = Date::from_calendar_date(self.year, self.month, day).ok()?;
        Some(Timestamp::from_unix_ms(date.midnight().assume_utc().unix_timestamp() * 1000))
    }
}

/// Parses a number of exactly `length` digits.
pub(super) fn digits<T: FromStr>(text: &str, length: usize) -> Option<T> {
    text.parse().ok().filter(|_| text.len() == length && text.bytes().all(|byte| byte.is_ascii_digit()))
}

impl fmt::Display for Month {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{}-{:02}", self.year, u8::from(self.month))
    }
}

impl FromStr for Month {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Month, Self::Err> {
        let month = text.split_once('-').and_then(|(year, month)| {
            let year = digits(year, 4).filter(|year| *year >= 1970)?;
            Some(Month { year, month: digits::<u8>(month, 2)?.try_into().ok()? })
        });
        month.ok_or("must be a month such as 2027-01")
    }
}

impl schemars::JsonSchema for Month {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Month".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "type": "string", "pattern": "^[0-9]{4}-[0-9]{2}$", "description": "A calendar month in UTC, such as `2027-01`."
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_follow_the_calendar() {
        let days = |month: Month| (month.end().unix_ms() - month.start().unix_ms()) / 86_400_000;
        let [december, leap] = ["2027-12", "2028-02"].map(|text| text.parse::<Month>().unwrap());
        assert_eq!((days(december), days(leap), december.next().next()), (31, 29, leap));
        assert_eq!(Month::of(december.end()).to_string(), "2028-01");
        assert_eq!(Month::of(Timestamp::from_unix_ms(december.end().unix_ms() - 1)), december);
        assert_eq!(Month::of(Timestamp::MAX).end(), Timestamp::MAX);
        for invalid in ["", "2027", "2027-1", "2027-13", "2027-01-01", "1969-12", "+027-01"] {
            assert!(invalid.parse::<Month>().is_err(), "{invalid}");
        }
    }
}
