//! Rewrites a regular expression of a JSON schema into the few constructs that llama.cpp compiles correctly.
//!
//! The engine knows neither classes such as `\d` nor most escapes, needs both anchors, and applies a pattern to the JSON text instead
//! of the string that it encodes. If it cannot compile a pattern, it silently drops the whole schema.
//!
//! Invariant: whatever the result admits is a valid JSON string that matches the original. The converse does not hold for rare control characters.

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind, Look};

/// The engine allows 2,000 rules for a repetition, and needs a few of them besides one for each count.
pub(super) const MAX_REPETITIONS: u32 = 1990;
const MAX_PATTERN_BYTES: usize = 4096;
/// The characters that JSON writes with a backslash, each with the one that follows it.
const ESCAPES: [(char, char); 5] = [('"', '"'), ('\\', '\\'), ('\n', 'n'), ('\r', 'r'), ('\t', 't')];

/// Returns the pattern for the engine; `None` if it has a lookaround, a backreference, a word boundary or too large a count.
pub(super) fn rewrite(pattern: &str) -> Option<String> {
    if pattern.len() > MAX_PATTERN_BYTES {
        return None;
    }
    let parsed = regex_syntax::parse(&from_ecmascript(pattern)).ok()?;
    Some(format!("^{}$", anchored(&parsed, true, true)?))
}

/// Translates what ECMAScript, the dialect of JSON Schema, reads differently from the parser.
fn from_ecmascript(pattern: &str) -> String {
    let (mut result, mut is_in_class) = (String::new(), false);
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => match characters.next() {
                // These classes would include the digits and letters of all scripts.
                Some('d') => result.push_str("[0-9]"),
                Some('w') => result.push_str("[0-9A-Za-z_]"),
                Some('s') => result.push_str(r"[ \t\n\r]"),
                Some('D') => result.push_str("[^0-9]"),
                Some('W') => result.push_str("[^0-9A-Za-z_]"),
                Some(literal @ ('<' | '>')) => result.push(literal),
                other => result.extend(std::iter::once('\\').chain(other)),
            },
            // The parser would take these for operations on sets.
            '[' | '&' | '~' if is_in_class => result.extend(['\\', character]),
            _ => {
                is_in_class = character == '[' || is_in_class && character != ']';
                result.push(character);
            }
        }
    }
    result
}

/// Writes a part that may be the first or last of the pattern. There, a missing anchor admits any text.
fn anchored(part: &Hir, is_first: bool, is_last: bool) -> Option<String> {
    let any = |is_open: bool| {
        let all = ClassUnicode::new([ClassUnicodeRange::new('\0', char::MAX)]);
        if is_open { class(&all).map(|all| all + "*") } else { Some(String::new()) }
    };
    let text = match part.kind() {
        HirKind::Look(Look::Start) if is_first => return any(is_last),
        HirKind::Look(Look::End) if is_last => return any(is_first),
        HirKind::Look(_) | HirKind::Class(Class::Bytes(_)) => return None,
        HirKind::Capture(group) => return anchored(&group.sub, is_first, is_last),
        HirKind::Concat(parts) => {
            let write =
                |(index, part)| anchored(part, is_first && index == 0, is_last && index == parts.len() - 1);
            return parts.iter().enumerate().map(write).collect();
        }
        HirKind::Alternation(parts) => {
            let parts: Option<Vec<_>> = parts.iter().map(|part| anchored(part, is_first, is_last)).collect();
            return Some(format!("({})", parts?.join("|")));
        }
        HirKind::Empty => String::new(),
        HirKind::Literal(literal) => {
            let write = |character: char| match character.is_ascii_alphanumeric() {
                true => Some(character.to_string()),
                false => class(&ClassUnicode::new([ClassUnicodeRange::new(character, character)])),
            };
            str::from_utf8(&literal.0).ok()?.chars().map(write).collect::<Option<_>>()?
        }
        HirKind::Class(Class::Unicode(characters)) => class(characters)?,
        HirKind::Repetition(repeat) if repeat.max.unwrap_or(repeat.min) > MAX_REPETITIONS => return None,
        HirKind::Repetition(repeat) => {
            let most = repeat.max.map(|most| most.to_string()).unwrap_or_default();
            format!("({}){{{},{most}}}", anchored(&repeat.sub, false, false)?, repeat.min)
        }
    };
    Some(any(is_first)? + &text + &any(is_last)?)
}

/// Writes a class as JSON spells its characters; `None` if it has only rare control characters.
fn class(characters: &ClassUnicode) -> Option<String> {
    let mut plain = characters.clone();
    let special = [('\0', '\x1f'), ('"', '"'), ('\\', '\\')];
    plain.difference(&ClassUnicode::new(special.map(|(start, end)| ClassUnicodeRange::new(start, end))));
    let is_negated = plain.ranges().last().is_some_and(|range| range.end() == char::MAX);
    if is_negated {
        plain.negate();
    }
    let write = |range: &ClassUnicodeRange| match range.len() {
        1 => member(range.start()),
        _ => format!("{}-{}", member(range.start()), member(range.end())),
    };
    let plain: String =
        is_negated.then(|| "^".to_owned()).into_iter().chain(plain.iter().map(write)).collect();
    let has =
        |character: char| characters.iter().any(|range| (range.start()..=range.end()).contains(&character));
    let escaped: String =
        ESCAPES.into_iter().filter(|escape| has(escape.0)).map(|escape| member(escape.1)).collect();
    match (plain.is_empty(), escaped.is_empty()) {
        (true, true) => None,
        (false, true) => Some(format!("[{plain}]")),
        (true, false) => Some(format!(r"([\x5C][{escaped}])")),
        (false, false) => Some(format!(r"([{plain}]|[\x5C][{escaped}])")),
    }
}

fn member(character: char) -> String {
    match character.is_ascii_control() || r#"\[]^-""#.contains(character) {
        true => format!(r"\x{:02X}", u32::from(character)),
        false => character.to_string(),
    }
}
