//! Turns the cells of a row into a ledger entry, whatever file type they come from.
//!
//! This is the hot path: a row of a bill must not allocate.

use std::collections::BTreeMap;

use super::columns::{Columns, FIELDS, Field, KEYS, is_among, words};
use super::dates::Dates;
use super::list::{Payment, PendingList};
use super::marks::{RowMarks, has_nonzero_digit};
use super::overlap::Fingerprint;
use super::{
    ExcludedRows, ExclusionReason, FileKind, FileOutcome, Format, Layout, ReadOptions, headings, suppliers,
    tags,
};
use super::{subtotals, supplier_accounts};
use crate::amount::{Amount, DecimalMark};
use crate::hardware::Classifier;
use crate::ledger::{Sink, Sums, text};
use crate::period::NumericDate;
use crate::problem::{Problem, Result};
use crate::warnings::{RowIssue, Warning};

/// The number of line numbers that a report keeps for each reason to skip rows.
const LINES: usize = 10;

/// A table whose rows are being added.
pub(super) struct Table<'a> {
    pub(super) name: &'a str,
    pub(super) read_options: &'a ReadOptions,
    mark: DecimalMark,
    pub(super) dates: Dates,
    pub(super) columns: Columns,
    /// The marks of the current row of a list.
    pub(super) marks: RowMarks,
    pub(super) counted: FileOutcome,
    sink: &'a mut dyn Sink,
    hardware: Classifier,
    list: PendingList,
    /// Whether an AWS report has its discounts as rows, so that its columns of discounts only repeat them.
    has_discount_rows: bool,
    /// The first lines of each issue.
    issues: BTreeMap<RowIssue, Vec<u64>>,
    /// The supplier of the previous row, for the first method.
    previous_supplier: String,
}

impl<'a> Table<'a> {
    pub(super) fn new(
        name: &'a str,
        reading: &'a ReadOptions,
        mark: DecimalMark,
        columns: Columns,
        sink: &'a mut dyn Sink,
    ) -> Table<'a> {
        let kind = if columns.format.is_bill() { FileKind::Bill } else { FileKind::Suppliers };
        Table {
            name,
            read_options: reading,
            mark,
            dates: Dates::default(),
            columns,
            marks: RowMarks::default(),
            counted: FileOutcome::new(kind),
            sink,
            hardware: Classifier::new(reading.method),
            list: PendingList::new(reading.since_v3()),
            has_discount_rows: false,
            issues: BTreeMap::new(),
            previous_supplier: String::new(),
        }
    }

    /// Adds a row. Missing cells are empty.
    pub(super) fn add(&mut self, cells: &[&[u8]; FIELDS], line: u64) -> Result<()> {
        self.add_adjusted(cells, Amount::default(), line)
    }

    /// Adds a row whose amount changes by `adjustment`.
    pub(super) fn add_adjusted(
        &mut self,
        cells: &[&[u8]; FIELDS],
        adjustment: Amount,
        line: u64,
    ) -> Result<()> {
        let (billed, credit) = (cells[Field::Billed as usize], cells[Field::Credit as usize]);
        let named_only = !self.columns.has(Field::Billed);
        if named_only && cells[Field::ServiceProvider as usize].is_empty() {
            if self.read_options.since_v3() {
                self.exclude(ExclusionReason::NoSupplier, line);
            }
            return Ok(());
        }
        if !named_only && is_blank_amount(billed) && is_blank_amount(credit) && adjustment.is_zero() {
            self.skip_without_amount(cells, line);
            return Ok(());
        }
        let mut billed =
            if named_only { Amount::from_integer(1) } else { self.amount(billed, line)? + adjustment };
        if !credit.is_empty() {
            billed = billed - self.amount(credit, line)?;
        }
        if self.columns.format == Format::SupplierList && !named_only && !self.read_options.is_v1() {
            return self.hold(cells, billed, line);
        }
        let effective = match self.columns.has(Field::Effective) || self.read_options.is_v1() {
            true => self.amount(cells[Field::Effective as usize], line)?,
            false => billed,
        };
        if self.is_sum(cells) {
            self.exclude(ExclusionReason::Sum, line);
            return Ok(());
        }
        if self.columns.format == Format::AwsCur {
            self.note_discount(cells, billed, line);
        }
        self.record(cells, Sums { billed, effective, rows: 1, line, days: 0 })
    }

    fn note_discount(&mut self, cells: &[&[u8]; FIELDS], billed: Amount, line: u64) {
        self.has_discount_rows |= cells[Field::Charge as usize].ends_with(b"Discount");
        let net = cells[Field::NetCost as usize];
        if has_nonzero_digit(cells[Field::Discount as usize])
            || (!net.is_empty() && self.parse(net).is_some_and(|net| net < billed))
        {
            self.flag(RowIssue::Discount, line);
        }
    }

    #[cold]
    fn skip_without_amount(&mut self, cells: &[&[u8]; FIELDS], line: u64) {
        self.exclude(ExclusionReason::NoAmount, line);
        let names = [Field::ServiceProvider, Field::Publisher, Field::Provider]
            .map(|field| text(cells[field as usize]));
        if self.marks.states_unit && self.columns.unit == 1 {
            self.flag(RowIssue::UnitNote, line);
        } else if !self.marks.states_unit
            && names.iter().any(|name| !name.is_empty() && !subtotals::is_label(name))
        {
            self.flag(RowIssue::NoAmount, line);
        }
    }

    /// Holds back a row of a supplier list until [`Table::finish`].
    fn hold(&mut self, cells: &[&[u8]; FIELDS], mut amount: Amount, line: u64) -> Result<()> {
        let marks = self.marks;
        let reasons =
            [(marks.is_cancelled, ExclusionReason::Cancelled), (marks.is_receipt, ExclusionReason::Receipt)];
        if let Some((_, reason)) = reasons.into_iter().find(|(applies, _)| *applies) {
            self.exclude(reason, line);
            return Ok(());
        }
        if self.marks.is_credit && amount.is_positive() && !self.columns.has(Field::Credit) {
            self.flag(RowIssue::Credit, line);
            amount = Amount::default() - amount;
        }
        if !self.list.push(cells, amount, line, marks) {
            return Ok(());
        }
        if marks.is_doubtful && amount.is_positive() {
            self.flag(RowIssue::DoubtfulExpense, line);
        }
        if marks.has_discount {
            self.flag(RowIssue::Discount, line);
        }
        self.record(cells, Sums { billed: amount, effective: amount, rows: 1, line, days: 0 })
    }

    fn record(&mut self, cells: &[&[u8]; FIELDS], mut sums: Sums) -> Result<()> {
        let format = self.columns.format;
        let mut keys = [b"".as_slice(); KEYS];
        keys.copy_from_slice(&cells[..KEYS]);
        let date = cells[Field::Period as usize];
        let month;
        let mut day = 0;
        if self.read_options.is_v1() {
            keys[Field::Detail as usize] = b"";
            if let Some(order) = self.dates.order {
                month = order.normalise(text(date));
                keys[Field::Period as usize] = month.as_bytes();
            }
        } else {
            keys[Field::Origin as usize] = format.code();
            if format.is_bill() {
                let [service, detail, sku] = [
                    cells[Field::Service as usize],
                    cells[Field::Detail as usize],
                    cells[Field::Sku as usize],
                ];
                keys[Field::Detail as usize] = self.hardware.code(service, detail, sku);
                sums.days = self.dates.day_bit(cells[Field::Day as usize]);
                complete_native(format, &mut keys);
            } else {
                day = self.dates.day_bit(date);
            }
            match self.dates.parse(date) {
                NumericDate::Valid { month, .. } => keys[Field::Period as usize] = month.as_bytes(),
                NumericDate::Ambiguous => return Err(unclear_date(self.name, &text(date), sums.line)),
                NumericDate::Other => {}
            }
        }
        let of_tag;
        if let Some(tag) = &self.read_options.tag {
            of_tag = tags::value(cells[Field::Tags as usize], tag).unwrap_or_default();
            if self.read_options.is_v1() {
                keys[Field::Account as usize] = b"";
            }
            keys[Field::AccountName as usize] = of_tag.as_bytes();
        }
        let currency = &mut keys[Field::Currency as usize];
        if !self.columns.has(Field::Billed) {
            *currency = crate::SUPPLIERS.as_bytes();
        } else if currency.is_empty() {
            let cell = cells[Field::Billed as usize];
            let is_plain = cell.iter().all(|byte| matches!(byte, b' '..=b'9'));
            let cell_currency = if is_plain { None } else { suppliers::currency(&text(cell)) };
            let default = self.columns.currency.or(self.read_options.currency.as_deref());
            // "$" alone names no currency, but it rules out those that are not dollars.
            let default = default
                .filter(|code| code.ends_with('D') || !cell.contains(&b'$') || self.read_options.is_v1());
            *currency = cell_currency.or(default).unwrap_or_default().as_bytes();
        }
        if !format.is_bill() && !self.read_options.is_v1() && self.columns.has(Field::Billed) {
            if format == Format::SupplierList {
                self.list.set_keys(&keys, day);
                return Ok(());
            }
            self.counted.payments.push(Fingerprint::of(&keys, day, sums.billed));
        }
        self.counted.count(sums.line);
        self.sink.add(&keys, &sums)
    }

    /// Parses an amount. An empty cell is zero.
    pub(super) fn amount(&self, cell: &[u8], line: u64) -> Result<Amount> {
        if is_blank_amount(cell) {
            return Ok(Amount::default());
        }
        self.parse(cell).ok_or_else(|| {
            let (name, cell) = (self.name, text(cell));
            Problem::new(
                (
                    format!("{name} has {cell:?} for the amount on line {line}, which is not a number like the others"),
                    "Correct it, or specify the decimal mark: --decimal-mark comma, or point",
                ),
                (
                    format!("{name} contient le montant {cell:?} à la ligne {line}, qui n'est pas un nombre comme les autres"),
                    "Corrigez-le, ou indiquez le séparateur décimal : --decimal-mark comma (virgule) ou point",
                ),
            )
        })
    }

    fn parse(&self, cell: &[u8]) -> Option<Amount> {
        let plain = if self.mark == DecimalMark::Point { Amount::parse_plain(cell) } else { None };
        let amount = plain.or_else(|| Amount::written(&text(cell), self.mark))?;
        if self.columns.format.is_bill() {
            return Some(amount);
        }
        if !cell.iter().any(u8::is_ascii_alphabetic) {
            return amount.repeated(self.columns.unit);
        }
        // "12 months" and "see invoice 12" are not amounts.
        let cell = text(cell);
        let is_prose = |word: &str| {
            word.len() > 3 && suppliers::unit(word) == 1 && !is_among(word, "euro euros dollar dollars")
        };
        let is_prose = words(&cell).iter().any(|word| word.split(char::is_numeric).any(is_prose));
        if is_prose && !self.read_options.is_v1() {
            return None;
        }
        amount.repeated(self.columns.unit.max(suppliers::unit(&cell)))
    }

    /// Returns whether a row is the sum of others.
    fn is_sum(&mut self, cells: &[&[u8]; FIELDS]) -> bool {
        match self.columns.format {
            Format::Fec | Format::Decp | Format::AwsCostExplorer => false,
            Format::GoogleBilling if self.read_options.since_v3() => false,
            Format::SupplierList if self.read_options.is_v1() => {
                let provider = text(cells[Field::ServiceProvider as usize]);
                let is_sum = suppliers::is_sum(&provider)
                    || suppliers::is_subtotal(&provider, &self.previous_supplier);
                self.previous_supplier = provider;
                is_sum
            }
            Format::SupplierList => subtotals::is_label(&text(cells[Field::ServiceProvider as usize])),
            // Nothing but numbers, or "Total" in the first cell that has text.
            _ => cells[..Field::Origin as usize].iter().find(|cell| !cell.is_empty()).is_none_or(|cell| {
                if self.read_options.is_v1() {
                    return cell.len() < 20 && suppliers::is_sum(&text(cell));
                }
                matches!(cell[0], b'T' | b't' | b'S' | b's' | b'G' | b'g')
                    && subtotals::may_be_label(cell)
                    && subtotals::is_label(&text(cell))
            }),
        }
    }

    /// Skips a row, with a warning if the user may have expected it to count.
    pub(super) fn exclude(&mut self, why: ExclusionReason, line: u64) {
        match why {
            ExclusionReason::Cancelled => self.flag(RowIssue::Cancelled, line),
            ExclusionReason::Receipt => self.flag(RowIssue::Receipt, line),
            ExclusionReason::Settlement => self.flag(RowIssue::SupplierAccounts, line),
            ExclusionReason::Framework => self.flag(RowIssue::Framework, line),
            ExclusionReason::Concession => self.flag(RowIssue::Concession, line),
            _ => {}
        }
        self.counted.lines.skipped += 1;
        let all = &mut self.counted.passed_over;
        let at = all.binary_search_by_key(&why, |passed| passed.why).unwrap_or_else(|at| {
            all.insert(at, ExcludedRows { rows: 0, why, lines: Vec::new() });
            at
        });
        all[at].rows += 1;
        if all[at].lines.len() < LINES {
            all[at].lines.push(line);
        }
    }

    /// Notes a row for a warning.
    pub(super) fn flag(&mut self, issue: RowIssue, line: u64) {
        let lines = self.issues.entry(issue).or_default();
        if lines.len() <= LINES {
            lines.push(line);
        }
    }

    /// Adds the rows that were held back.
    fn release(&mut self) -> Result<()> {
        let (mut list, mut issues) = (std::mem::take(&mut self.list), Vec::new());
        let (mut payments, skipped) = list.resolve(&mut issues);
        if self.read_options.since_v3() {
            let settled = supplier_accounts::keep_invoices(&mut payments);
            for &line in &settled {
                // In these accounts, the credits were the invoices.
                self.issues.remove(&RowIssue::Credit);
                self.exclude(ExclusionReason::Settlement, line);
            }
            issues.extend(supplier_accounts::doubts(&payments, !settled.is_empty()));
        }
        issues.into_iter().for_each(|(issue, line)| self.flag(issue, line));
        skipped.into_iter().for_each(|(why, line)| self.exclude(why, line));
        for Payment { keys, amount, line, day, .. } in payments {
            self.counted.payments.push(Fingerprint::of(&keys, day, amount));
            self.counted.count(line);
            self.sink.add(&keys, &Sums { billed: amount, effective: amount, rows: 1, line, days: 0 })?;
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<FileOutcome> {
        self.release()?;
        if self.has_discount_rows {
            self.issues.remove(&RowIssue::Discount);
        }
        let (format, columns) = (self.columns.format, self.columns.used());
        for (issue, lines) in &self.issues {
            self.counted.warnings.push(issue.warning(
                self.name,
                &lines[..lines.len().min(LINES)],
                lines.len() > LINES,
            ));
        }
        if let Some(title) = &self.columns.unit_title {
            self.counted.warnings.push(Warning::unit_in_title(self.name, title, self.columns.unit));
        }
        if format == Format::SupplierList && headings::is_commitment(&self.columns) {
            self.counted.warnings.push(Warning::committed(self.name));
        }
        if format == Format::SupplierList
            && (headings::includes_tax(&self.columns)
                || (self.read_options.since_v3() && headings::itemises_tax(&self.columns)))
        {
            self.counted.warnings.push(Warning::includes_tax(self.name));
        }
        self.counted.has_effective = self.columns.has(Field::Effective);
        self.counted.tables.push(Layout { sheet: None, format, columns, date_order: self.dates.applied() });
        Ok(self.counted)
    }
}

/// Fills in the FOCUS fields that a provider's native format expresses differently.
fn complete_native(format: Format, keys: &mut [&[u8]; KEYS]) {
    let Some(provider) = format.provider() else { return };
    keys[Field::Provider as usize] = provider.as_bytes();
    let commitment = keys[Field::Commitment as usize];
    if !(commitment.starts_with(b"Savings")
        || matches!(commitment, b"Reservation" | b"DiscountedUsage" | b"RIFee"))
    {
        keys[Field::Commitment as usize] = b"";
    }
    // Outside the marketplace, the legal entity is a subsidiary of Amazon.
    if format == Format::AwsCur && keys[Field::Issuer as usize].eq_ignore_ascii_case(b"AWS") {
        keys[Field::Publisher as usize] = b"";
    }
}

pub(super) fn unclear_date(name: &str, date: &str, line: u64) -> Problem {
    Problem::new(
        (
            format!("{name} has the date {date:?} on line {line}, which is ambiguous or invalid"),
            "Specify the order with --date-order day-first or month-first, write the dates as year-month-day, or ignore the \
             dates of a list with --column date=",
        ),
        (
            format!("{name} contient la date {date:?} à la ligne {line}, qui est ambiguë ou invalide"),
            "Indiquez l'ordre avec --date-order day-first (jour d'abord) ou month-first, écrivez les dates sous la forme \
             année-mois-jour, ou ignorez les dates d'une liste avec --column date=",
        ),
    )
}

/// Returns whether a cell is one of the usual ways to write "no number".
pub(super) fn is_blank_amount(cell: &[u8]) -> bool {
    match cell {
        b"" | b"-" => true,
        cell if cell.len() > 4 || cell[0].is_ascii_digit() => false,
        cell => {
            [b"n/a".as_slice(), b"na", b"nan", b"none"].iter().any(|word| cell.eq_ignore_ascii_case(word))
        }
    }
}
