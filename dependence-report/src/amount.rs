//! Exact fixed-point money, so that a sum does not depend on the order of its rows.
//!
//! An amount has twelve decimal places, since bills have prices as small as a billionth. Further digits are rounded off.

use std::iter::Sum;
use std::ops::{Add, AddAssign, Sub};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

const DECIMALS: usize = 12;
const ONE: i128 = 1_000_000_000_000;

/// An amount of money, in some currency. As text it is a plain decimal number: `-12.5`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Amount(i128);

/// The decimal separator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DecimalMark {
    /// `1,234.56`
    Point,
    /// `1.234,56`
    Comma,
}

impl Amount {
    /// Creates an amount from an integer.
    pub(crate) fn from_integer(number: u64) -> Amount {
        Amount(i128::from(number) * ONE)
    }

    /// Parses a number in FOCUS syntax, with a decimal point and an optional exponent.
    pub(crate) fn parse_plain(text: &[u8]) -> Option<Amount> {
        let (negative, digits) = match text {
            [b'-', rest @ ..] => (true, rest),
            [b'+', rest @ ..] => (false, rest),
            rest => (false, rest),
        };
        let (mut value, mut decimals, mut behind, mut any) = (0_i128, 0_usize, false, false);
        for (at, byte) in digits.iter().enumerate() {
            match byte {
                b'0'..=b'9' if behind && decimals == DECIMALS => {
                    // Only the first excess digit affects rounding.
                    value += i128::from(*byte >= b'5' && is_full(&digits[..at]));
                }
                b'0'..=b'9' => {
                    value = value.checked_mul(10)?.checked_add(i128::from(byte - b'0'))?;
                    decimals += usize::from(behind);
                    any = true;
                }
                b'.' if !behind => behind = true,
                b'e' | b'E' if any => return Amount::with_exponent(text),
                _ => return None,
            }
        }
        let value = value.checked_mul(10_i128.pow(u32::try_from(DECIMALS - decimals).ok()?))?;
        any.then_some(Amount(if negative { -value } else { value }))
    }

    fn with_exponent(text: &[u8]) -> Option<Amount> {
        Amount::of_float(std::str::from_utf8(text).ok()?.parse().ok()?)
    }

    /// Converts a floating-point number, as found in Parquet files.
    #[allow(clippy::cast_possible_truncation, clippy::cast_precision_loss)]
    pub(crate) fn of_float(number: f64) -> Option<Amount> {
        let scaled = number * ONE as f64;
        (scaled.abs() < 1e36).then(|| Amount(scaled.round() as i128))
    }

    /// Parses an amount as people and spreadsheets write it: `1 234,56 €`, `(12.50)`, `USD 1,234`.
    pub(crate) fn written(text: &str, mark: DecimalMark) -> Option<Amount> {
        let text = strip_symbols(text);
        let (negative, text) = match text.strip_prefix('(').and_then(|inside| inside.strip_suffix(')')) {
            Some(inside) => (true, inside.to_owned()),
            None => (false, text),
        };
        let (group, decimal) = if mark == DecimalMark::Point { (',', '.') } else { ('.', ',') };
        let (integer, _) = text.split_once(decimal).unwrap_or((&text, ""));
        let mut groups = integer.trim_start_matches(['-', '+']).split(group);
        let first = groups.next().unwrap_or("").len();
        let grouped = integer.contains(group);
        if grouped && (first == 0 || first > 3 || !groups.all(|group| group.len() == 3)) {
            return None;
        }
        let plain = text.replace(group, "").replace(decimal, ".");
        // Some accounting programs write a trailing minus: "12-".
        let plain = match plain.strip_suffix('-') {
            Some(number) => format!("-{number}"),
            None => plain,
        };
        let amount = Amount::parse_plain(plain.as_bytes())?;
        Some(if negative { Amount(-amount.0) } else { amount })
    }

    /// Returns the percentage of `whole`, with two decimals, or `None` if `whole` is not positive.
    #[allow(clippy::cast_precision_loss)]
    pub fn percent_of(self, total: Amount) -> Option<f64> {
        (total.0 > 0).then(|| (self.0 as f64 / total.0 as f64 * 10_000.0).round() / 100.0 + 0.0)
    }

    /// Multiplies by an integer; returns `None` on overflow.
    pub(crate) fn repeated(self, times: u64) -> Option<Amount> {
        self.0.checked_mul(i128::from(times)).map(Amount)
    }

    /// Multiplies by a fraction, exactly.
    pub(crate) fn scaled(self, numerator: u32, denominator: u32) -> Amount {
        Amount(self.0.saturating_mul(numerator.into()) / i128::from(denominator.max(1)))
    }

    /// Multiplies by a floating-point factor.
    #[allow(clippy::cast_precision_loss)]
    pub(crate) fn times(self, factor: f64) -> Amount {
        Amount::of_float(self.0 as f64 / ONE as f64 * factor).unwrap_or_default()
    }

    /// Returns the share `part / total` of the amount, rounded to four decimal places.
    #[allow(clippy::cast_precision_loss)]
    pub(crate) fn prorated(self, part: Amount, total: Amount) -> Amount {
        self.times(part.0 as f64 / total.0 as f64 * 10_000.0).round_to(1).scaled(1, 10_000)
    }

    /// Rounds to a multiple of `unit`.
    pub(crate) fn round_to(self, unit: u64) -> Amount {
        let unit = i128::from(unit) * ONE;
        Amount((self.0 + self.0.signum() * unit / 2) / unit * unit)
    }

    /// Returns the amount without its sign.
    pub(crate) fn abs(self) -> Amount {
        Amount(self.0.saturating_abs())
    }

    /// Returns whether the amount is greater than zero.
    pub fn is_positive(self) -> bool {
        self.0 > 0
    }

    /// Returns whether the amount is zero.
    pub fn is_zero(self) -> bool {
        self.0 == 0
    }

    /// Rounds to `decimals` places, and returns whether the result is negative, its integer part and its fractional digits.
    pub(crate) fn rounded(self, decimals: usize) -> (bool, u128, String) {
        let unit = 10_u128.pow(u32::try_from(DECIMALS - decimals.min(DECIMALS)).unwrap_or(0));
        let value = (self.0.unsigned_abs() + unit / 2) / unit;
        let scale = 10_u128.pow(u32::try_from(decimals).unwrap_or(0));
        let behind = if decimals == 0 { String::new() } else { format!("{:0decimals$}", value % scale) };
        (self.0 < 0 && value > 0, value / scale, behind)
    }
}

/// Returns whether `digits` has exactly the supported number of decimal places.
fn is_full(digits: &[u8]) -> bool {
    digits.iter().position(|byte| *byte == b'.').is_some_and(|point| digits.len() - point - 1 == DECIMALS)
}

/// Strips spaces and currencies, and normalises typographic signs. Any other character stays, so that parsing fails.
fn strip_symbols(text: &str) -> String {
    let joined: String =
        text.chars().filter(|letter| !letter.is_whitespace() && !"'’\u{feff}\"".contains(*letter)).collect();
    let number = joined.trim_matches(|letter: char| letter.is_alphabetic() || "€$£¥".contains(letter));
    // The sign can precede the currency: "-£20", "(£20)".
    let number = match number.split_at_checked(1) {
        Some((sign @ ("-" | "("), rest)) => {
            format!("{sign}{}", rest.trim_start_matches(['€', '$', '£', '¥']))
        }
        _ => number.to_owned(),
    };
    let plain = |letter| match letter {
        '\u{2212}' => '-',
        // Full-width digits and signs.
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(letter) - 0xfee0).unwrap_or(letter),
        letter => letter,
    };
    number.chars().map(plain).collect()
}

/// Evidence about a file's decimal mark, gathered from its numbers.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct MarkEvidence {
    point: bool,
    comma: bool,
    /// Whether an ambiguous number such as `1,234` or `1.234` was seen.
    ambiguous: bool,
}

impl MarkEvidence {
    pub(crate) fn add(&mut self, text: &str) {
        let text = strip_symbols(text);
        let count = |mark: char| text.matches(mark).count();
        let (points, commas) = (count('.'), count(','));
        let last = text.rfind(['.', ',']);
        let Some((before, after)) = last.map(|at| (&text[..at], &text[at + 1..])) else { return };
        let is_point = text.as_bytes()[before.len()] == b'.';
        let decimal = if points > 0 && commas > 0 {
            is_point
        } else if points + commas > 1 {
            !is_point
        } else {
            let before = before.trim_start_matches(['-', '+', '(']);
            if after.trim_end_matches([')', '-']).len() == 3
                && (1..=3).contains(&before.len())
                && !before.starts_with('0')
            {
                self.ambiguous = true;
                return;
            }
            is_point
        };
        if decimal { self.point = true } else { self.comma = true }
    }

    /// Returns the decimal mark, or `None` if the evidence is ambiguous.
    pub(crate) fn mark(self) -> Option<DecimalMark> {
        match (self.point, self.comma) {
            (true, false) => Some(DecimalMark::Point),
            (false, true) => Some(DecimalMark::Comma),
            (false, false) if !self.ambiguous => Some(DecimalMark::Point),
            _ => None,
        }
    }
}

impl std::fmt::Display for Amount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (negative, integer, behind) = self.rounded(DECIMALS);
        let behind = behind.trim_end_matches('0');
        let (sign, point) = (if negative { "-" } else { "" }, if behind.is_empty() { "" } else { "." });
        write!(f, "{sign}{integer}{point}{behind}")
    }
}

impl Serialize for Amount {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Amount {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Amount, D::Error> {
        let text = String::deserialize(deserializer)?;
        Amount::parse_plain(text.as_bytes())
            .ok_or_else(|| serde::de::Error::custom(format!("{text:?} is not a valid amount")))
    }
}

impl Add for Amount {
    type Output = Amount;
    fn add(self, other: Amount) -> Amount {
        Amount(self.0 + other.0)
    }
}

impl Sub for Amount {
    type Output = Amount;
    fn sub(self, other: Amount) -> Amount {
        Amount(self.0 - other.0)
    }
}

impl AddAssign for Amount {
    fn add_assign(&mut self, other: Amount) {
        self.0 += other.0;
    }
}

impl Sum for Amount {
    fn sum<I: Iterator<Item = Amount>>(amounts: I) -> Amount {
        amounts.fold(Amount::default(), Add::add)
    }
}

#[cfg(test)]
mod tests;
