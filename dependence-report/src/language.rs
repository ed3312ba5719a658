//! English and French output: texts kept side by side in the code, and localised number formats.

use crate::amount::Amount;
use crate::facts::Text;

/// The language of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Language {
    /// English
    English,
    /// French
    French,
}

impl Language {
    /// Returns the language of a locale, as in `LANG`: French for `fr_FR.UTF-8`, English for all other languages.
    pub fn of_locale(locale: &str) -> Language {
        if locale.to_lowercase().starts_with("fr") { Language::French } else { Language::English }
    }

    /// Chooses between an English and a French text.
    pub fn choose<'a>(self, english: &'a str, french: &'a str) -> &'a str {
        if self == Language::French { french } else { english }
    }

    /// Chooses between two formatted texts.
    pub fn pick(self, english: String, french: String) -> String {
        if self == Language::French { french } else { english }
    }

    /// Returns this language's version of a [`Text`].
    pub fn of(self, text: &Text) -> &str {
        self.choose(&text.en, &text.fr)
    }

    /// Formats an integer with thousands separators.
    pub(crate) fn number(self, number: impl TryInto<u128>) -> String {
        self.grouped(number.try_into().unwrap_or(u128::MAX))
    }

    fn grouped(self, number: u128) -> String {
        let digits = number.to_string();
        let mut text = String::new();
        for (at, digit) in digits.chars().enumerate() {
            if at > 0 && (digits.len() - at).is_multiple_of(3) {
                // French uses a narrow no-break space.
                text.push_str(self.choose(",", "\u{202f}"));
            }
            text.push(digit);
        }
        text
    }

    /// Formats an amount without its currency. Amounts from a thousand up have no decimals, and a non-zero amount never shows as
    /// zero.
    pub(crate) fn amount(self, amount: Amount) -> String {
        let (_, integer, _) = amount.rounded(0);
        let decimals = if integer >= 1000 || amount.round_to(1) == amount { 0 } else { 2 };
        let (negative, integer, behind) = amount.rounded(decimals);
        if !amount.is_zero() && integer == 0 && behind.bytes().all(|digit| digit == b'0') {
            return self.choose("< 0.01", "< 0,01").to_owned();
        }
        let sign = if negative { "\u{2212}" } else { "" };
        let point = if decimals == 0 { "" } else { self.choose(".", ",") };
        format!("{sign}{}{point}{behind}", self.grouped(integer))
    }

    /// Formats an estimate, rounded to two significant digits.
    pub(crate) fn approximate(self, amount: Amount) -> String {
        let (_, integer, _) = amount.rounded(0);
        let digits = integer.to_string().len();
        if digits <= 2 {
            return self.amount(amount.round_to(1));
        }
        self.amount(amount.round_to(10_u64.pow(u32::try_from(digits - 2).unwrap_or(0))))
    }

    /// Formats a percentage.
    pub(crate) fn percent(self, share: Option<f64>) -> String {
        let Some(share) = share else { return "\u{2013}".to_owned() };
        if share != 0.0 && share.abs() < 0.1 {
            return self.choose("< 0.1\u{a0}%", "< 0,1\u{a0}%").to_owned();
        }
        let text = format!("{share:.1}\u{a0}%").replace('-', "\u{2212}");
        if self == Language::French { text.replace('.', ",") } else { text }
    }

    /// Returns a currency's label: its code, or "suppliers" if suppliers are counted instead of money.
    pub(crate) fn currency(self, code: &str) -> &str {
        match code {
            crate::SUPPLIERS => self.choose("suppliers", "fournisseurs"),
            "" => self.choose("(no currency)", "(sans devise)"),
            code => code,
        }
    }
}
