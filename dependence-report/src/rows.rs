//! The rows behind a figure, with the file and line of each.

use std::collections::HashSet;
use std::io::Write;

use crate::amount::Amount;
use crate::breakdown::{class, seller};
use crate::charge::{Charge, charges};
use crate::ledger::{Sink, Sums, key, text};
use crate::problem::{Problem, Result};
use crate::read::columns::{Field, KEYS};
use crate::{ReportRequest, read};

/// A selector for the rows behind a figure: the grouping rule, and the key of its line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowFilter {
    /// One of [`RowFilter::RULES`].
    pub rule: String,
    /// The key as it appears in the report; empty selects unknown values.
    pub key: String,
}

impl RowFilter {
    /// The valid rules.
    pub const RULES: [&str; 7] =
        ["jurisdiction", "provider", "service", "class", "month", "account", "currency"];

    fn matches(&self, charge: &Charge<'_>) -> bool {
        let is_key = |text: &str| text.eq_ignore_ascii_case(&self.key);
        match self.rule.as_str() {
            "jurisdiction" => is_key(charge.jurisdiction()),
            "provider" => {
                is_key(seller(charge))
                    || is_key(charge.billed_name)
                    || charge.provider.is_some_and(|provider| is_key(&provider.id))
            }
            "service" => is_key(charge.group.get(Field::Service)),
            "class" => charge.is_foreign() && is_key(class(charge.class())),
            "month" => is_key(&charge.month),
            "account" => is_key(charge.account()),
            _ => is_key(&charge.currency),
        }
    }
}

/// Writes the rows that match all `places` as CSV, and returns their number.
pub fn rows(question: &ReportRequest, places: &[RowFilter], into: &mut impl Write) -> Result<u64> {
    let content = read::files(&question.files, &question.read_options)?;
    let without_accounts = content.ledger.without_accounts;
    let groups = content.ledger.groups();
    let charges = charges(&groups, question);
    let wanted = charges.iter().filter(|charge| places.iter().all(|filter| filter.matches(charge)));
    let wanted = wanted.map(|charge| charge.group.key.clone()).collect();
    let mut finder = RowFinder {
        wanted,
        without_accounts,
        key: Vec::new(),
        file: String::new(),
        writer: csv::Writer::from_writer(into),
        found: 0,
    };
    let headings = ["File", "Line"].into_iter().chain(HEADINGS).chain(["BilledCost", "EffectiveCost"]);
    finder.writer.write_record(headings).map_err(unwritten)?;
    read::read_again(&content.counted, &question.read_options, &mut finder)?;
    finder.writer.flush().map_err(unwritten)?;
    Ok(finder.found)
}

const HEADINGS: [&str; 13] = [
    "ServiceProviderName",
    "HostProviderName",
    "PublisherName",
    "ProviderName",
    "InvoiceIssuerName",
    "ServiceName",
    "ServiceCategory",
    "ChargeCategory",
    "BillingCurrency",
    "BillingPeriodStart",
    "SubAccountId",
    "SubAccountName",
    "CommitmentDiscountType",
];

/// Converts a write error. A broken pipe only means that the reader has stopped, so it gets no message.
fn unwritten(error: impl Into<csv::Error>) -> Problem {
    let error = error.into();
    match error.kind() {
        csv::ErrorKind::Io(io) if io.kind() == std::io::ErrorKind::BrokenPipe => {
            Problem::new(("", ""), ("", ""))
        }
        _ => Problem::new(
            (format!("cannot write the rows: {error}"), "Check the free space at the destination"),
            (format!("impossible d'écrire les lignes ({error})"), "Vérifiez l'espace libre à la destination"),
        ),
    }
}

/// Returns a text that neither controls a terminal nor starts a formula in a spreadsheet.
///
/// French spreadsheets split lines at semicolons, so a formula could also start after one.
fn inert(text: &str) -> String {
    let text = crate::terminal::harmless(text);
    let parts = text.split(';').map(|part| {
        let start = part.trim_start_matches(|letter: char| letter.is_whitespace() || letter == '"');
        let is_formula = start.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
        format!("{}{part}", if is_formula { "'" } else { "" })
    });
    parts.collect::<Vec<_>>().join(";")
}

struct RowFinder<W: Write> {
    wanted: HashSet<Box<[u8]>>,
    without_accounts: bool,
    key: Vec<u8>,
    file: String,
    writer: csv::Writer<W>,
    found: u64,
}

impl<W: Write> Sink for RowFinder<W> {
    fn file(&mut self, name: &str) {
        self.file = inert(name);
    }

    fn add(&mut self, cells: &[&[u8]; KEYS], row: &Sums) -> Result<()> {
        key(cells, self.without_accounts, &mut self.key);
        if !self.wanted.contains(self.key.as_slice()) {
            return Ok(());
        }
        self.found += 1;
        let amounts = [row.billed, row.effective].map(|amount: Amount| amount.to_string());
        let cells = cells[..HEADINGS.len()].iter().map(|cell| inert(&text(cell)));
        let record = [self.file.clone(), row.line.to_string()].into_iter().chain(cells).chain(amounts);
        self.writer.write_record(record.map(String::into_bytes)).map_err(unwritten)
    }
}
