//! Refuses to present a total that is known to be doubtful, unless the user has decided the doubt.
//!
//! The figures are those of the report's method either way, so `verify` does not apply this.

use crate::{Problem, Report, Result};

/// The warnings that the same spending may count twice. `ReadOptions::allow_overlap` prevents them.
const OVERLAPS: [&str; 2] = ["overlap", "counted-twice"];

/// The warnings that the total may include rows that are not spending, or that repeat others.
const DOUBTFUL_ROWS: [&str; 8] = [
    "doubtful-expense",
    "doubtful-total",
    "many-credits",
    "misaligned",
    "repeated-purchase",
    "total-mismatch",
    "unlinked-contract",
    "unnested-credits",
];

impl Report {
    /// Checks that no doubt about the total is left. With `counts_doubtful_rows`, the user has confirmed the rows.
    ///
    /// # Errors
    /// The first doubt, with the option that decides it.
    pub fn check_doubts(&self, counts_doubtful_rows: bool) -> Result<()> {
        for warning in &self.warnings {
            let (english, french) = match warning.kind.as_str() {
                kind if OVERLAPS.contains(&kind) => ("", ""),
                kind if DOUBTFUL_ROWS.contains(&kind) && !counts_doubtful_rows => (
                    ". If the rows are right, confirm with --count-doubtful-rows",
                    ". Si ces lignes sont exactes, confirmez avec --count-doubtful-rows",
                ),
                _ => continue,
            };
            let [text, text_fr, next, next_fr] =
                [&warning.text.en, &warning.text.fr, &warning.next.en, &warning.next.fr]
                    .map(|text| text.trim_end_matches('.'));
            return Err(Problem::new(
                (format!("the total would be doubtful. {text}"), format!("{next}{english}")),
                (format!("le total serait incertain. {text_fr}"), format!("{next_fr}{french}")),
            ));
        }
        Ok(())
    }
}
