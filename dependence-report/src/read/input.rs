//! The record of each file that was read: its identity, its tables, and the rows that were not counted.

use serde::{Deserialize, Serialize};

use super::overlap::Fingerprint;
use super::{ColumnRole, Format};
use crate::period::DateOrder;
use crate::warnings::Warning;

/// The kind of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileKind {
    /// A cloud bill.
    Bill,
    /// A list of suppliers, a ledger or procurement data.
    Suppliers,
    /// A Terraform state.
    State,
}

/// A file that was read, with the digest that lets an auditor compare their copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InputFile {
    /// The file name, without directories.
    pub name: String,
    /// As `sha256sum` prints it.
    pub sha256: String,
    /// The size in bytes.
    pub bytes: u64,
    /// The kind of file.
    pub kind: FileKind,
    /// Rows that count.
    pub rows: u64,
    /// Rows that were not counted, with the reason.
    pub passed_over: Vec<ExcludedRows>,
    /// The tables that were read: one, or one for each sheet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<Layout>,
    /// The reconciliation of the file's lines. Terraform states and reports of the first two methods have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lines: Option<LineCounts>,
}

/// The use of each line of a file: `total` is the sum of the other fields.
///
/// The lines of a workbook are the rows of the sheets that were read, and those of Parquet and JSON are their records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LineCounts {
    /// The lines in the file.
    pub total: u64,
    /// The rows that were counted. A row of Cost Explorer counts once here, although it has several amounts.
    pub counted: u64,
    /// The rows that were not counted. [`InputFile::passed_over`] has the reasons.
    pub skipped: u64,
    /// The header, and the titles above it.
    pub header: u64,
    /// The lines without any text.
    pub empty: u64,
    /// The lines that continue a quoted cell.
    pub continued: u64,
}

impl LineCounts {
    pub(super) fn add_up(&self) -> bool {
        self.total == self.counted + self.skipped + self.header + self.empty + self.continued
    }

    fn append(&mut self, other: LineCounts) {
        self.total += other.total;
        self.counted += other.counted;
        self.skipped += other.skipped;
        self.header += other.header;
        self.empty += other.empty;
        self.continued += other.continued;
    }
}

/// The format of a table, and the columns that were read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Layout {
    /// The sheet, in a workbook.
    pub sheet: Option<String>,
    /// The detected format.
    pub format: Format,
    /// The headings that were read, by role.
    pub columns: Vec<(ColumnRole, String)>,
    /// The order of day and month, if a date depended on it.
    pub date_order: Option<DateOrder>,
}

/// Rows that were not counted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExcludedRows {
    /// The number of rows.
    pub rows: u64,
    /// The reason.
    pub why: ExclusionReason,
    /// The line numbers of the first few.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<u64>,
}

/// The reason why a row is not counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExclusionReason {
    /// A row without an amount.
    NoAmount,
    /// A total or subtotal.
    Sum,
    /// A repeated header, as in concatenated files.
    Headings,
    /// A ledger line is not a purchase.
    OtherAccount,
    /// A repeated contract, for a co-contractor or an earlier version.
    SameContract,
    /// A ledger line of an accrual, a deferral or a closing entry.
    YearEnd,
    /// A row that is marked as cancelled or rejected.
    Cancelled,
    /// A row without a supplier, in a list that has no amounts.
    NoSupplier,
    /// A row of income.
    Receipt,
    /// A tax line of a list, or of a footer.
    Tax,
    /// A payment or an opening balance in a supplier's account, whose invoices count instead.
    Settlement,
    /// A framework agreement whose subsequent contracts count instead.
    Framework,
    /// A concession, whose value is its holder's turnover.
    Concession,
}

/// The outcome of reading one file.
pub(super) struct FileOutcome {
    pub(super) kind: FileKind,
    pub(super) rows: u64,
    pub(super) lines: LineCounts,
    pub(super) passed_over: Vec<ExcludedRows>,
    pub(super) tables: Vec<Layout>,
    pub(super) skipped_sheets: Vec<String>,
    pub(super) warnings: Vec<Warning>,
    /// The customer that the file names.
    pub(super) organisation: Option<String>,
    /// The file has a column of effective costs.
    pub(super) has_effective: bool,
    /// The rows of lists and ledgers, to find them again in other files.
    pub(super) payments: Vec<Fingerprint>,
    /// The line of the last amount that was counted.
    pub(super) last_line: u64,
}

impl FileOutcome {
    pub(super) fn new(kind: FileKind) -> FileOutcome {
        FileOutcome {
            kind,
            rows: 0,
            last_line: 0,
            lines: LineCounts::default(),
            passed_over: Vec::new(),
            tables: Vec::new(),
            skipped_sheets: Vec::new(),
            warnings: Vec::new(),
            organisation: None,
            has_effective: false,
            payments: Vec::new(),
        }
    }

    /// Counts an amount, and its line unless the previous amount is on the same one.
    pub(super) fn count(&mut self, line: u64) {
        self.rows += 1;
        self.lines.counted += u64::from(std::mem::replace(&mut self.last_line, line) != line);
    }

    /// Adds the outcome of another sheet.
    pub(super) fn append(&mut self, sheet: FileOutcome) {
        self.kind = sheet.kind;
        self.rows += sheet.rows;
        self.lines.append(sheet.lines);
        self.passed_over.extend(sheet.passed_over);
        self.tables.extend(sheet.tables);
        self.payments.extend(sheet.payments);
        self.warnings.extend(sheet.warnings);
        self.organisation = self.organisation.take().or(sheet.organisation);
        self.has_effective |= sheet.has_effective;
    }
}
