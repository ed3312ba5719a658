//! Exact amounts of money.

use std::fmt;
use std::str::FromStr;

use serde_with::{DeserializeFromStr, SerializeDisplay};

const MILLION: u128 = 1_000_000;

/// An amount in millionths of a currency's unit. In JSON it is a decimal string, so that no client rounds it.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, SerializeDisplay, DeserializeFromStr,
)]
pub struct Amount(pub u128);

impl Amount {
    /// Returns an amount without decimals.
    pub fn whole(units: u32) -> Amount {
        Amount(u128::from(units) * MILLION)
    }

    /// Returns the difference, or zero if `other` is larger.
    #[must_use]
    pub fn saturating_sub(self, other: Amount) -> Amount {
        Amount(self.0.saturating_sub(other.0))
    }

    /// Returns this amount times `numerator / denominator`, rounded half up. The product of the amount and the denominator must fit
    /// in 127 bits, but the numerator may be larger.
    #[must_use]
    pub fn share(self, numerator: u128, denominator: u128) -> Amount {
        let (whole, rest) = (numerator / denominator, numerator % denominator);
        Amount(self.0 * whole + (self.0 * rest + denominator / 2) / denominator)
    }
}

impl std::ops::AddAssign for Amount {
    fn add_assign(&mut self, other: Amount) {
        self.0 += other.0;
    }
}

impl fmt::Display for Amount {
    /// Writes two to six decimals.
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let decimals = format!("{:06}", self.0 % MILLION);
        write!(to, "{}.{:0<2}", self.0 / MILLION, decimals.trim_end_matches('0'))
    }
}

impl FromStr for Amount {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Amount, Self::Err> {
        let (whole, decimals) = text.split_once('.').unwrap_or((text, "0"));
        let has_digits = |part: &str, most: usize| {
            (1..=most).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit())
        };
        let millionths = format!("{whole}{decimals:0<6}").parse().ok();
        let millionths = millionths.filter(|_| has_digits(whole, 30) && has_digits(decimals, 6));
        millionths.map(Amount).ok_or("must be a number with at most six decimals, such as 4.50")
    }
}

impl schemars::JsonSchema for Amount {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Amount".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "type": "string", "pattern": "^[0-9]+[.][0-9]{2,6}$", "description": "An exact amount of money, such as `4.50`."
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_read_and_written_exactly() {
        for (text, written) in
            [("4.5", "4.50"), ("0.000001", "0.000001"), ("12", "12.00"), ("0.045", "0.045")]
        {
            assert_eq!(text.parse::<Amount>().unwrap().to_string(), written);
        }
        for invalid in ["", "4,50", "-1", "+1", ".5", "1.", "1e3", "0.0000001", "4.50 EUR", "1.2.3"] {
            assert!(invalid.parse::<Amount>().is_err(), "{invalid}");
        }
    }

    #[test]
    fn share_rounds_half_up_and_does_not_overflow_at_the_limits() {
        assert_eq!([Amount(1).share(1, 2), Amount(1).share(49, 100)], [Amount(1), Amount(0)]);
        let (price, month) = (Amount(10_u128.pow(15) - 1), (31 * 86_400_000_u128) << 30);
        assert_eq!(price.share(65_000_000 * month, month), Amount(price.0 * 65_000_000));
    }
}
