//! AWS Cost Explorer's download: a matrix with services on one axis, dates on the other, and totals on both.

use csv::ByteRecord;

use super::ExclusionReason;
use super::columns::{Columns, FIELDS, Field, is_among, letters, words};
use super::localised::{mentions, mentions_total};
use super::records::cell;
use super::table::{Table, is_blank_amount};
use crate::hardware;
use crate::ledger::text;
use crate::problem::Result;

/// The words for "service", and parts of the words for "instance", "account" and "cost", in the languages of the console.
const SERVICE: &str = "service servicio servizio servico dienst layanan サービス 服务 服務 서비스";
const INSTANCE: &str = "instan istanz インスタンス 实例 執行個體 인스턴스";
const ACCOUNT: &str = "account compte konto cuenta conta アカウント 账户 帳戶 계정";
const COST: &str = "cost cout kosten custo biaya maliyet コスト 費用 费用 成本 비용";

pub(super) fn is_header(columns: &Columns) -> bool {
    let [first, second, ..] = columns.names.as_slice() else { return false };
    let amounts = || columns.headings[1..].iter().filter(|heading| !heading.is_empty());
    let has_total = amounts().any(|heading| letters(heading) == "totalcosts");
    let has_dates = columns.headings.get(2).is_some_and(|third| crate::period::month(third).is_some());
    let is_list = super::headings::names_supplier(&columns.headings[0]);
    (has_total && !is_list && amounts().all(|heading| heading.ends_with("($)")))
        || (first == "service" && second == "servicetotal" && has_dates)
}

pub(super) fn is_localised_header(columns: &Columns) -> bool {
    let [dimension, others @ ..] = columns.headings.as_slice() else { return false };
    let is_total = |heading: &String| is_localised_total(heading, dimension);
    let is_bare = |heading: &String| letters(heading) == "total";
    let mut amounts = others.iter().filter(|heading| !heading.is_empty());
    let has_groups = amounts.clone().all(|heading| heading.ends_with("($)"))
        && amounts.next_back().is_some_and(|last| is_total(last) && !is_bare(last));
    let has_dates = matches!(others, [total, date, ..] if is_total(total) && letters(total).contains(&columns.names[0]) && !is_bare(total) && crate::period::month(date).is_some());
    (has_groups || has_dates) && !super::headings::names_supplier(dimension)
}

/// Returns whether a label means "Total costs", or the total of the dimension, such as "Service total".
pub(super) fn is_localised_total(label: &str, dimension: &str) -> bool {
    // The name of a product or an account can contain "total" too.
    let is_total_costs = mentions(label, COST) && words(label).len() <= 3;
    mentions_total(label)
        && (is_total_costs || (!label.ends_with("($)") && letters(label).contains(&letters(dimension))))
}

fn english_dimension(name: &str) -> &str {
    match name {
        _ if is_among(name, SERVICE) => "service",
        _ if mentions(name, INSTANCE) => "instancetype",
        _ if mentions(name, ACCOUNT) => "linkedaccount",
        _ => name,
    }
}

/// Adds one charge for each cell of a row.
pub(super) fn push(record: &ByteRecord, line: u64, table: &mut Table<'_>) -> Result<()> {
    let (since_v3, rows_before) = (table.read_options.since_v3(), table.counted.rows);
    let dimension = table.columns.names[0].clone();
    let is_total = |written: &str| {
        let label = letters(written);
        label.starts_with("totalcost")
            || label == "total"
            || label.strip_suffix("total") == Some(&dimension)
            || (since_v3 && is_localised_total(written, &dimension))
    };
    let label = text(cell(record, Some(0)));
    // Where the other rows are dates, any wording of a total is one.
    let has_dated_rows = since_v3 && table.columns.headings[1].ends_with("($)");
    if label.is_empty() || is_total(&label) || (has_dated_rows && mentions_total(&label)) {
        table.exclude(ExclusionReason::Sum, line);
        return Ok(());
    }
    let headings = table.columns.headings.clone();
    let dates_are_columns = headings.len() > 2 && !headings[2].is_empty() && !headings[2].ends_with("($)");
    // An ungrouped download has only the total.
    let is_grouped = headings[1..].iter().any(|own| !own.is_empty() && !is_total(own));
    for (column, heading) in
        headings.iter().enumerate().skip(1).filter(|(_, own)| !is_grouped || !is_total(own))
    {
        let (group, date) = if dates_are_columns { (&label, heading) } else { (heading, &label) };
        let mut cells = [b"".as_slice(); FIELDS];
        let group = group.trim_end_matches("($)").trim_end().as_bytes();
        match if since_v3 { english_dimension(&dimension) } else { &dimension } {
            "service" => cells[Field::Service as usize] = group,
            "instancetype" if since_v3 => {
                // Other services have instance types too, and "No instance type" holds all remaining costs.
                let service = hardware::aws_service(&text(group)).map_or(group, str::as_bytes);
                (cells[Field::Service as usize], cells[Field::Detail as usize]) = (service, group)
            }
            "instancetype" => {
                (cells[Field::Service as usize], cells[Field::Detail as usize]) = (b"EC2", group)
            }
            name if name.starts_with("linkedaccount") => cells[Field::AccountName as usize] = group,
            _ => {}
        }
        cells[Field::Period as usize] = date.as_bytes();
        cells[Field::Billed as usize] = cell(record, Some(column));
        let amount = cells[Field::Billed as usize];
        if !(amount.is_empty() || (since_v3 && is_blank_amount(amount))) {
            table.add(&cells, line)?;
        }
    }
    if since_v3 && table.counted.rows == rows_before {
        table.exclude(ExclusionReason::NoAmount, line);
    }
    Ok(())
}
