//! The French FEC ledger. It is double-entry: the expense is on a line of class 6, the supplier on a line of account 40.
//!
//! The lines of an entry need not be adjacent, so all lines are held back until the file ends.

mod grouping;
mod names;

use csv::ByteRecord;
use xxhash_rust::xxh3::xxh3_64;

use super::ExclusionReason;
use super::columns::{Columns, FIELDS, Field};
use super::records::cell;
use super::table::Table;
use crate::amount::Amount;
use crate::problem::Result;
use crate::warnings::RowIssue;

/// The role of an account in the French chart of accounts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Account {
    /// Purchases, external services, royalties and sundry charges; not stock, wages, allowances, grants, tax or interest.
    Purchase,
    /// Software and computers that are capitalised.
    Asset,
    Supplier,
    Bank,
    /// Expenses that are paid, and belong to a later year.
    Prepaid,
    /// Invoices and credit notes not yet received, and charges spread over several years.
    Accrual,
    /// Equity and the year's result, which occur in closing and opening entries.
    Closing,
    Other,
}

impl Account {
    fn may_count(self) -> bool {
        matches!(self, Account::Purchase | Account::Prepaid | Account::Asset)
    }

    fn of(number: &[u8]) -> Account {
        let starts = |list: &str| list.split(' ').any(|start| number.starts_with(start.as_bytes()));
        let roles = [
            ("603", Account::Other),
            ("60 61 62 651 658", Account::Purchase),
            ("205 2183", Account::Asset),
            ("486", Account::Prepaid),
            ("408 4098 4686 481 488", Account::Accrual),
            ("40", Account::Supplier),
            ("5", Account::Bank),
            ("11 12 89", Account::Closing),
        ];
        roles.into_iter().find(|(list, _)| starts(list)).map_or(Account::Other, |(_, role)| role)
    }
}

/// A line of the ledger. Texts that are only compared are kept as hashes, with 0 for an empty one.
struct LedgerLine {
    journal: u64,
    number: u64,
    date: u64,
    /// The reference of the invoice or other voucher.
    voucher: u64,
    label: u64,
    account: Account,
    /// The debit minus the credit.
    balance: Amount,
    /// The fields of a purchase or of a supplier's line. `Detail` is the name of the account.
    cells: Option<ByteRecord>,
    line: u64,
}

impl LedgerLine {
    fn get(&self, field: Field) -> &[u8] {
        self.cells.as_ref().map_or(b"", |cells| &cells[field as usize])
    }
}

/// The lines of one journal entry, in the order of the file.
struct Entry<'a>(Vec<&'a LedgerLine>);

impl<'a> Entry<'a> {
    fn of(&self, account: Account) -> impl Iterator<Item = &'a LedgerLine> {
        self.0.iter().copied().filter(move |line| line.account == account)
    }

    fn has(&self, account: Account) -> bool {
        self.of(account).next().is_some()
    }

    fn is_trade(&self) -> bool {
        self.has(Account::Supplier) || self.has(Account::Bank)
    }

    /// Returns whether the entry moves expenses between years or accounts, and records no invoice or payment.
    fn is_adjustment(&self) -> bool {
        self.has(Account::Closing)
            || (!self.is_trade() && (self.has(Account::Prepaid) || self.has(Account::Accrual)))
    }
}

/// The treatment of a line.
enum Outcome<'a> {
    Counted(names::Supplier<'a>),
    Skipped(ExclusionReason),
    /// A purchase that is booked as an asset or a prepayment.
    Capitalised,
}

/// The journal entries of a file.
pub(super) struct Entries {
    /// The columns of the journal, the entry's number, its date and its voucher.
    references: [Option<usize>; 4],
    account: Option<usize>,
    account_name: Option<usize>,
    subsidiary_account: Option<usize>,
    /// The column "Sens", in the variant that has one amount column.
    direction: Option<usize>,
    lines: Vec<LedgerLine>,
}

impl Entries {
    pub(super) fn new(columns: &Columns) -> Entries {
        Entries {
            references: ["journalcode", "ecriturenum", "ecrituredate", "pieceref"]
                .map(|name| columns.position(&[name])),
            account: columns.position(&["comptenum"]),
            account_name: columns.position(&["comptelib"]),
            subsidiary_account: columns.position(&["compauxnum"]),
            direction: columns.position(&["sens"]),
            lines: Vec::new(),
        }
    }

    pub(super) fn push(&mut self, record: &ByteRecord, line: u64, table: &mut Table<'_>) {
        let since_v3 = table.read_options.since_v3();
        // Some programs number every entry 0.
        let hash =
            |text: &[u8]| if text.iter().all(|byte| since_v3 && *byte == b'0') { 0 } else { xxh3_64(text) };
        let account = match cell(record, self.account) {
            [b'F', ..] if since_v3 => Account::Supplier,
            number => Account::of(number),
        };
        let mut cells: [&[u8]; FIELDS] = table.columns.positions.map(|column| cell(record, column));
        if matches!(cell(record, self.direction), b"C" | b"c" | b"-1") {
            cells.swap(Field::Billed as usize, Field::Credit as usize);
        }
        cells[Field::Detail as usize] = cell(record, self.account_name);
        cells[Field::Identifier as usize] =
            first_filled([cell(record, self.subsidiary_account), cell(record, self.account)]);
        // An unreadable amount is refused later, if its line counts.
        let amount = |field: Field| table.amount(cells[field as usize], line).unwrap_or_default();
        let [journal, number, date, voucher] = self.references.map(|column| hash(cell(record, column)));
        self.lines.push(LedgerLine {
            journal,
            number,
            date,
            voucher,
            label: hash(cells[Field::Service as usize]),
            account,
            balance: amount(Field::Billed) - amount(Field::Credit),
            cells: (account.may_count() || account == Account::Supplier).then(|| cells.iter().collect()),
            line,
        });
        if !account.may_count() {
            table.exclude(ExclusionReason::OtherAccount, line);
        }
    }

    /// Adds the purchases, in the order of the file.
    pub(super) fn finish(&self, table: &mut Table<'_>) -> Result<()> {
        let since_v3 = table.read_options.since_v3();
        let lines = self.lines.iter().collect();
        let entries = if since_v3 { grouping::by_balance(lines) } else { grouping::by_number(lines) };
        let mut all: Vec<_> = entries.iter().flat_map(|entry| outcomes(entry, since_v3)).collect();
        all.sort_by_key(|(line, _)| line.line);
        for (own, outcome) in all {
            match outcome {
                Outcome::Skipped(reason) => table.exclude(reason, own.line),
                Outcome::Capitalised => {
                    table.flag(RowIssue::Capitalised, own.line);
                    table.exclude(ExclusionReason::OtherAccount, own.line);
                }
                Outcome::Counted(supplier) => {
                    if supplier.is_ambiguous {
                        table.flag(RowIssue::SeveralSuppliers, own.line);
                    }
                    let mut cells = [b"".as_slice(); FIELDS];
                    for field in [Field::Service, Field::Period, Field::Billed, Field::Credit] {
                        cells[field as usize] = own.get(field);
                    }
                    cells[Field::ServiceProvider as usize] =
                        first_filled([supplier.name, own.get(Field::Service)]);
                    cells[Field::Identifier as usize] = supplier.code;
                    table.add(&cells, own.line)?;
                }
            }
        }
        Ok(())
    }
}

/// Decides on the lines of an entry that may count.
fn outcomes<'a>(entry: &Entry<'a>, since_v3: bool) -> Vec<(&'a LedgerLine, Outcome<'a>)> {
    let (is_adjustment, suppliers) = (entry.is_adjustment(), names::Suppliers::of(entry, since_v3));
    let (has_purchase, has_supplier) = (entry.has(Account::Purchase), entry.has(Account::Supplier));
    let outcome = |line: &'a LedgerLine| {
        if is_adjustment {
            Outcome::Skipped(ExclusionReason::YearEnd)
        } else if has_purchase && line.account != Account::Asset {
            // The prepaid part of an invoice is spent too.
            Outcome::Counted(suppliers.of_purchase(line))
        } else if has_supplier {
            Outcome::Capitalised
        } else {
            Outcome::Skipped(ExclusionReason::OtherAccount)
        }
    };
    entry.0.iter().filter(|line| line.account.may_count()).map(|line| (*line, outcome(line))).collect()
}

fn first_filled<const N: usize>(texts: [&[u8]; N]) -> &[u8] {
    texts.into_iter().find(|text| !text.is_empty()).unwrap_or_default()
}
