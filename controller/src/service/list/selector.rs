//! Label selectors (`labels=` of SECA): comma-separated terms, all of which must match.
//!
//! ```text
//!   key=value  key==value  key!=value    equal; not equal, also where there is no such label
//!   key>5  key>=5  key<5.5  key<=-1      as numbers; a label that is none does not match
//!   key  !key                            there is such a label; there is none
//!   *k*=*v*                              `*` is any run of characters, in keys and in values (not in numbers)
//! ```
//!
//! Invariants: a selector is parsed once and is bounded in length and terms; matching time depends only on the object's labels and
//! the selector's length. Whitespace around keys and values is ignored; matching is case-sensitive.
//!
//! Deliberately absent: `in (...)` and `notin (...)`, whose commas would be ambiguous; an escape for `*`; OR.

use std::cmp::Ordering;

use rempart_api::StringMap;
use rempart_model::{Message, message};
use serde::{Deserialize, Serialize};

mod number;
mod pattern;

use number::Number;
use pattern::Pattern;

/// Longest selector, in characters.
pub(crate) const MAX_CHARACTERS: usize = 2048;
/// Maximum number of terms.
pub(crate) const MAX_TERMS: usize = 32;

/// A parsed selector.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selector {
    /// The original text, to which page tokens are bound.
    text: String,
    terms: Vec<Term>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Term {
    Present(Pattern),
    Absent(Pattern),
    Equal(Pattern, Pattern),
    NotEqual(Pattern, Pattern),
    Compared(Pattern, Comparison, Number),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Comparison {
    Greater,
    GreaterOrEqual,
    Less,
    LessOrEqual,
}

impl Comparison {
    fn holds(self, ordering: Ordering) -> bool {
        match self {
            Comparison::Greater => ordering.is_gt(),
            Comparison::GreaterOrEqual => ordering.is_ge(),
            Comparison::Less => ordering.is_lt(),
            Comparison::LessOrEqual => ordering.is_le(),
        }
    }
}

/// A selector syntax error, with position and reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SelectorError {
    /// Position, from 1.
    pub at: usize,
    /// The problem at that position, and the allowed syntax.
    pub why: Message,
}

impl From<SelectorError> for Message {
    fn from(SelectorError { at, why }: SelectorError) -> Message {
        message!("selector.error-at", "at character {at}: {why}")
    }
}

impl Selector {
    /// Parses a selector.
    ///
    /// # Errors
    /// [`SelectorError`].
    pub fn parse(text: &str) -> Result<Selector, SelectorError> {
        let length = text.chars().count();
        if length > MAX_CHARACTERS {
            let why = message!(
                "selector.too-long",
                "a selector may have at most {MAX_CHARACTERS} characters, but this one has {length}"
            );
            return Err(SelectorError { at: MAX_CHARACTERS + 1, why });
        }
        let mut terms = Vec::new();
        let mut at = 1;
        for part in text.split(',') {
            if terms.len() == MAX_TERMS {
                return Err(SelectorError {
                    at,
                    why: message!("selector.too-many-terms", "a selector may have at most {MAX_TERMS} terms"),
                });
            }
            terms.push(Term::parse(part, at)?);
            at += part.chars().count() + 1;
        }
        Ok(Selector { text: text.to_owned(), terms })
    }

    /// Returns the text as the client wrote it.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the worst-case number of label comparisons in [`matches`](Self::matches); a wildcard key is compared with every
    /// label.
    pub(super) fn comparisons(&self, labels: &StringMap) -> usize {
        self.terms.iter().map(|term| if term.key().literal().is_some() { 1 } else { labels.len() }).sum()
    }

    /// Whether an object with these labels is selected.
    pub fn matches(&self, labels: &StringMap) -> bool {
        self.terms.iter().all(|term| term.matches(labels))
    }
}

impl Term {
    /// `part` begins at character `at` of the selector.
    fn parse(part: &str, at: usize) -> Result<Term, SelectorError> {
        let trimmed = part.trim_start();
        let at = at + part.chars().count() - trimmed.chars().count();
        let part = trimmed.trim_end();
        let error = |offset: usize, why: Message| {
            let at = at + part[..offset].chars().count();
            SelectorError { at, why }
        };
        if part.is_empty() {
            return Err(error(
                0,
                message!("selector.term-missing", "a term is missing; terms are separated by single commas"),
            ));
        }
        if let Some(key) = part.strip_prefix('!') {
            if let Some(operator) = key.find(['=', '!', '<', '>']) {
                return Err(error(
                    operator + 1,
                    message!("selector.negation-with-value", "!key takes no value; use key!=value instead"),
                ));
            }
            return Ok(Term::Absent(key_of(key, &|why| error(1, why))?));
        }
        let Some(operator) = part.find(['=', '!', '<', '>']) else {
            return Ok(Term::Present(key_of(part, &|why| error(0, why))?));
        };
        let (key, rest) = part.split_at(operator);
        let key = key_of(key, &|why| error(0, why))?;
        let after = |sign: &str| rest.strip_prefix(sign).map(str::trim);
        let compared = |comparison, value: &str| match Number::parse(value) {
            Some(number) => Ok(Term::Compared(key.clone(), comparison, number)),
            None => Err(error(
                part.len() - value.len(),
                message!(
                    "selector.number-required",
                    "> >= < <= must be followed by a number, such as 5, -3 or 2.5"
                ),
            )),
        };
        if let Some(value) = after("!=") {
            Ok(Term::NotEqual(key, Pattern::new(value)))
        } else if let Some(value) = after("==").or_else(|| after("=")) {
            Ok(Term::Equal(key, Pattern::new(value)))
        } else if let Some(value) = after(">=") {
            compared(Comparison::GreaterOrEqual, value)
        } else if let Some(value) = after("<=") {
            compared(Comparison::LessOrEqual, value)
        } else if let Some(value) = after(">") {
            compared(Comparison::Greater, value)
        } else if let Some(value) = after("<") {
            compared(Comparison::Less, value)
        } else {
            Err(error(
                operator,
                message!("selector.misplaced-negation", "! must precede a key, or = as in key!=value"),
            ))
        }
    }

    fn key(&self) -> &Pattern {
        match self {
            Term::Present(key)
            | Term::Absent(key)
            | Term::Equal(key, _)
            | Term::NotEqual(key, _)
            | Term::Compared(key, ..) => key,
        }
    }

    fn matches(&self, labels: &StringMap) -> bool {
        match self {
            Term::Present(key) => any(labels, key, |_| true),
            Term::Absent(key) => !any(labels, key, |_| true),
            Term::Equal(key, value) => any(labels, key, |label| value.matches(label)),
            Term::NotEqual(key, value) => !any(labels, key, |label| value.matches(label)),
            Term::Compared(key, comparison, number) => any(labels, key, |label| {
                Number::parse(label).is_some_and(|label| comparison.holds(label.cmp(number)))
            }),
        }
    }
}

/// Returns whether any label whose key matches has a value that satisfies `wanted`.
fn any(labels: &StringMap, key: &Pattern, wanted: impl Fn(&str) -> bool) -> bool {
    match key.literal() {
        Some(key) => labels.get(key).is_some_and(|label| wanted(label)),
        None => labels.iter().any(|(name, label)| key.matches(name) && wanted(label)),
    }
}

fn key_of(text: &str, error: &dyn Fn(Message) -> SelectorError) -> Result<Pattern, SelectorError> {
    let key = text.trim();
    if key.is_empty() {
        return Err(error(message!("selector.key-missing", "the label key is missing")));
    }
    if key.contains(char::is_whitespace) {
        return Err(error(message!(
            "selector.whitespace-in-key",
            "a key must not contain whitespace; `in (...)` and `notin (...)` are not supported: write one term per value, such \
             as key!=value"
        )));
    }
    Ok(Pattern::new(key))
}

#[cfg(test)]
mod tests;
