//! Writes the lines of a statement as JSON, CSV or FOCUS.

use std::io;

use rempart_api::Timestamp;
use rempart_api::billing::{Amount, ExportFormat, Item, Month, StatementLine};

/// Writes the lines of one statement, piece by piece.
pub(super) struct LineWriter {
    format: ExportFormat,
    month: Month,
    provider: String,
    region: String,
    has_begun: bool,
    has_lines: bool,
}

/// The cells of a row, each with its heading.
type Row = Vec<(&'static str, String)>;

impl LineWriter {
    pub(super) fn new(format: ExportFormat, month: Month, provider: String, region: String) -> LineWriter {
        LineWriter { format, month, provider, region, has_begun: false, has_lines: false }
    }

    /// Returns the bytes for the next lines.
    pub(super) fn write(&mut self, lines: &[StatementLine]) -> io::Result<Vec<u8>> {
        let is_first = !std::mem::replace(&mut self.has_begun, true);
        if self.format == ExportFormat::Json {
            let mut bytes = Vec::from(if is_first { r#"{"items":["# } else { "" });
            for line in lines {
                bytes.extend(if std::mem::replace(&mut self.has_lines, true) { &b",\n"[..] } else { b"\n" });
                serde_json::to_writer(&mut bytes, line)?;
            }
            return Ok(bytes);
        }
        let mut table = csv::Writer::from_writer(Vec::new());
        if is_first {
            table.write_record(self.row(&StatementLine::default()).iter().map(|(heading, _)| heading))?;
        }
        // FOCUS requires a currency in every row.
        for line in lines.iter().filter(|line| self.format == ExportFormat::Csv || line.currency.is_some()) {
            table.write_record(self.row(line).into_iter().map(|(_, cell)| as_text(cell)))?;
        }
        table.into_inner().map_err(csv::IntoInnerError::into_error)
    }

    /// Returns the bytes for the last lines, and the end of the file.
    pub(super) fn finish(mut self, lines: &[StatementLine]) -> io::Result<Vec<u8>> {
        let mut bytes = self.write(lines)?;
        if self.format == ExportFormat::Json {
            bytes.extend(b"\n]}\n");
        }
        Ok(bytes)
    }

    fn row(&self, line: &StatementLine) -> Row {
        if self.format == ExportFormat::Focus {
            return self.focus_row(line);
        }
        vec![
            ("id", line.id.clone()),
            ("tenant", line.tenant.clone()),
            ("tenantUid", line.tenant_uid.to_string()),
            ("workspace", line.workspace.clone()),
            ("name", line.name.clone()),
            ("uid", line.uid.to_string()),
            ("partOf", line.part_of.clone().unwrap_or_default()),
            ("item", line.item.clone()),
            ("variant", line.variant.clone().unwrap_or_default()),
            ("from", line.from.to_string()),
            ("to", line.to.to_string()),
            ("quantity", line.quantity.clone()),
            ("unit", line.unit.clone()),
            ("unitPrice", money(line.unit_price)),
            ("amount", money(line.amount)),
            ("currency", line.currency.clone().unwrap_or_default()),
            ("labels", labels(line)),
        ]
    }

    /// Returns the columns of FOCUS 1.2 that apply, and the two providers' names of version 1.3.
    fn focus_row(&self, line: &StatementLine) -> Row {
        let sku = line
            .variant
            .as_ref()
            .map_or_else(|| line.item.clone(), |variant| format!("{}/{variant}", line.item));
        let (price, currency) = (money(line.unit_price), line.currency.clone().unwrap_or_default());
        let item = Item::named(&line.item);
        let noun = item.map_or("", |item| item.kind.noun());
        let workspace = Some(&line.workspace).filter(|name| !name.is_empty());
        let mut row = Row::new();
        row.extend(
            ["BilledCost", "EffectiveCost", "ListCost", "ContractedCost"]
                .map(|heading| (heading, money(line.amount))),
        );
        let providers =
            ["ProviderName", "PublisherName", "InvoiceIssuerName", "ServiceProviderName", "HostProviderName"];
        row.extend(providers.map(|heading| (heading, self.provider.clone())));
        row.extend([
            ("BillingAccountId", line.tenant_uid.to_string()),
            ("BillingAccountName", line.tenant.clone()),
            ("SubAccountId", workspace.map(|name| format!("{}/{name}", line.tenant)).unwrap_or_default()),
            ("SubAccountName", line.workspace.clone()),
            ("BillingPeriodStart", whole_seconds(self.month.start().unix_ms())),
            ("BillingPeriodEnd", whole_seconds(self.month.end().unix_ms())),
            ("ChargePeriodStart", whole_seconds(line.from.unix_ms())),
            ("ChargePeriodEnd", whole_seconds(line.to.unix_ms() + 999)),
            ("ChargeCategory", "Usage".to_owned()),
            ("ChargeClass", String::new()),
            ("ChargeDescription", sku.clone()),
            ("ChargeFrequency", "Usage-Based".to_owned()),
            ("PricingCategory", "Standard".to_owned()),
            ("PricingQuantity", line.quantity.clone()),
            ("PricingUnit", line.unit.clone()),
            ("ConsumedQuantity", line.quantity.clone()),
            ("ConsumedUnit", line.unit.clone()),
            ("SkuPriceId", format!("{sku}/{price}-{currency}")),
            ("SkuId", sku),
            ("ListUnitPrice", price.clone()),
            ("ContractedUnitPrice", price),
            ("BillingCurrency", currency),
            ("ServiceCategory", item.map_or("Other", |item| item.category).to_owned()),
            ("ServiceSubcategory", item.map_or("Other (Other)", |item| item.subcategory).to_owned()),
            ("ServiceName", format!("Rempart {noun}")),
            ("RegionId", self.region.clone()),
            ("RegionName", self.region.clone()),
            ("ResourceId", line.uid.to_string()),
            ("ResourceName", line.name.clone()),
            ("ResourceType", noun.to_owned()),
            ("Tags", labels(line)),
            ("x_LineId", line.id.clone()),
        ]);
        row
    }
}

fn money(amount: Option<Amount>) -> String {
    amount.map(|amount| amount.to_string()).unwrap_or_default()
}

/// Formats a time without its milliseconds, as FOCUS requires.
fn whole_seconds(unix_ms: i64) -> String {
    format!("{:.19}Z", Timestamp::from_unix_ms(unix_ms).to_string())
}

/// Returns the labels as a JSON object. It has no semicolon, at which a spreadsheet with European settings would begin a new cell.
fn labels(line: &StatementLine) -> String {
    serde_json::json!(line.labels).to_string().replace(';', "\\u003b")
}

/// Keeps a spreadsheet from taking a cell for a formula. No number in a statement has a sign.
fn as_text(cell: String) -> String {
    if cell.trim_start().starts_with(['=', '+', '-', '@']) { format!("'{cell}") } else { cell }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn export(format: ExportFormat, lines: &[StatementLine]) -> String {
        let mut writer =
            LineWriter::new(format, "2027-02".parse().unwrap(), "=Example".into(), "eu-1".into());
        let pieces =
            [writer.write(&[]).unwrap(), writer.write(lines).unwrap(), writer.finish(lines).unwrap()];
        String::from_utf8(pieces.concat()).unwrap()
    }

    #[test]
    fn pieces_form_one_file_in_which_text_stays_text() {
        let mut line = StatementLine::default();
        line.labels.insert("a".into(), "x;=1+1,\"\n".into());
        for (lines, count) in [(vec![], 0), (vec![line.clone()], 2)] {
            let json: serde_json::Value = serde_json::from_str(&export(ExportFormat::Json, &lines)).unwrap();
            assert_eq!(json["items"].as_array().unwrap().len(), count);
            assert_eq!(export(ExportFormat::Csv, &lines).lines().count(), count + 1);
            assert_eq!(export(ExportFormat::Focus, &lines).lines().count(), 1, "the line has no price");
        }
        line.currency = Some("EUR".into());
        let text = export(ExportFormat::Focus, &[line.clone()]);
        let row = csv::Reader::from_reader(text.as_bytes()).records().next().unwrap().unwrap();
        assert_eq!((&row[4], text.contains(';')), ("'=Example", false));
        assert_eq!(serde_json::from_str::<rempart_api::StringMap>(&row[row.len() - 2]).unwrap(), line.labels);
    }
}
