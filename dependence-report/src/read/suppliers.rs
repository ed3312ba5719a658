//! Features specific to supplier lists: currencies inside amounts, and total rows.

use super::columns::letters;

/// Currency symbols and codes that accompany amounts. A bare `$` is omitted, because several countries use it.
const CURRENCIES: &[(&str, &str)] = &[
    ("€", "EUR"),
    ("£", "GBP"),
    ("EUR", "EUR"),
    ("USD", "USD"),
    ("US$", "USD"),
    ("GBP", "GBP"),
    ("CHF", "CHF"),
    ("CAD", "CAD"),
    ("PLN", "PLN"),
    ("SEK", "SEK"),
    ("DKK", "DKK"),
    ("NOK", "NOK"),
    ("CZK", "CZK"),
    ("RON", "RON"),
    ("HUF", "HUF"),
];

/// Normalises a currency to its code: `eur`, `EUR.`, `€`, `Euros`.
pub(crate) fn code(text: &str) -> String {
    let letters = letters(text).to_uppercase();
    match letters.as_str() {
        "" => currency(text).unwrap_or_default().to_owned(),
        "EURO" | "EUROS" => "EUR".to_owned(),
        _ => letters,
    }
}

/// Returns the currency named in a text that contains an amount.
pub(crate) fn currency(text: &str) -> Option<&'static str> {
    let text = text.to_uppercase();
    CURRENCIES.iter().find(|(sign, _)| text.contains(sign)).map(|(_, code)| *code)
}

/// Returns the multiplier in a text: 1000 for `12 k€` and for the heading "Montant (k€)".
pub(crate) fn unit(text: &str) -> u64 {
    let text = text.to_lowercase();
    let mut words = text.split(|letter: char| !letter.is_alphabetic() && !"€$£".contains(letter));
    let worth = |word| match word {
        "k" | "k€" | "k$" | "k£" | "keur" | "keuros" | "kusd" | "milliers" | "thousand" | "thousands" => {
            Some(1_000)
        }
        "m€" | "m$" | "m£" | "meur" | "musd" | "mio" | "million" | "millions" => Some(1_000_000),
        _ => None,
    };
    words.find_map(worth).unwrap_or(1)
}

/// Returns the unit that a title or note states for all amounts: "Dépenses en k€", but not "Budget : 40 k€".
pub(super) fn stated_unit(text: &str) -> Option<u64> {
    let tokens: Vec<&str> = text.split_whitespace().collect();
    let at = tokens.iter().position(|token| unit(token) > 1 && !token.eq_ignore_ascii_case("k"))?;
    let is_number = |token: &str| token.starts_with(|letter: char| letter.is_ascii_digit());
    let is_year = |token: &str| token.len() == 4 && token.starts_with("20");
    let follows_number = tokens[..at].last().is_some_and(|token| is_number(token) && !is_year(token));
    (!follows_number && !is_number(tokens[at])).then(|| unit(tokens[at]))
}

/// Returns whether a row is the subtotal that spreadsheets put below a supplier's rows: "Total Microsoft", "Microsoft Total".
pub(crate) fn is_subtotal(name: &str, before: &str) -> bool {
    let (name, before) = (letters(name), letters(before));
    let rest = name.strip_prefix("soustotal").or(name.strip_prefix("total")).or(name.strip_suffix("total"));
    !before.is_empty() && rest == Some(&before)
}

/// Returns whether a row is a total, which would count other rows twice.
pub(crate) fn is_sum(name: &str) -> bool {
    let words = [
        "total",
        "totaux",
        "soustotal",
        "subtotal",
        "grandtotal",
        "totalgeneral",
        "somme",
        "sum",
        "totalht",
        "totalttc",
    ];
    words.contains(&letters(name).as_str())
}
