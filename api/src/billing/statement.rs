//! Monthly statements, and their lines.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Amount, Month};
use crate::{StringMap, Timestamp};

/// Maximum number of groups, and of label keys, in a statement.
pub const MAX_GROUPS: usize = 10_000;

/// The cost of a month.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Statement {
    /// The month.
    pub month: Month,
    /// Whether the statement can still change.
    pub state: StatementState,
    /// The first month with usage records.
    pub first_month: Month,
    /// The time up to which usage is counted.
    pub until: Timestamp,
    /// The total in each currency. Empty if nothing had a price.
    pub totals: Vec<Cost>,
    /// The cost by workspace, or by the `groupBy` of the request. Only the first 10,000 groups that are found are listed.
    pub groups: Vec<CostGroup>,
    /// The keys of the labels on the month's resources.
    pub label_keys: Vec<String>,
    /// The items that were used without a price.
    pub unpriced_items: Vec<String>,
    /// The periods of this month in which the control plane could not see changes.
    pub unobserved: Vec<UnobservedPeriod>,
    /// Whether usage or prices may be missing, because the control plane was restored from a backup that lacked some records.
    pub incomplete: bool,
}

impl Statement {
    /// Creates a statement without usage.
    pub fn new(month: Month, state: StatementState, until: Timestamp) -> Statement {
        Statement {
            month,
            state,
            first_month: month,
            until,
            totals: Vec::new(),
            groups: Vec::new(),
            label_keys: Vec::new(),
            unpriced_items: Vec::new(),
            unobserved: Vec::new(),
            incomplete: false,
        }
    }
}

/// The state of a month's statements.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum StatementState {
    /// The month has not ended, or has only just.
    Open,
    /// The month has ended, but an operator must decide on an unobserved period in it or in an earlier month.
    Held,
    /// The statement never changes again.
    Closed,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// A sum in one currency.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Cost {
    /// The currency.
    pub currency: String,
    /// The cost so far.
    pub amount: Amount,
    /// The cost of the whole month, if the resources stay as they are.
    pub forecast: Amount,
}

/// The cost of a group of resources.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CostGroup {
    /// The workspace, tenant, item or label value; empty for the resources that have none. Across tenants, a workspace is `TENANT/WORKSPACE`.
    pub name: String,
    /// Its cost.
    #[serde(flatten)]
    pub cost: Cost,
}

/// A period from a backup of the control plane to its restore, or a day or more in which the cluster's clock did not tick.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnobservedPeriod {
    /// The start.
    pub from: Timestamp,
    /// The end.
    pub to: Timestamp,
    /// Whether the operator has made it free. Otherwise resources count as they were at its start.
    pub waived: bool,
}

/// The use of one item by one resource, at one price and with the same labels.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StatementLine {
    /// An id that no other line of any statement has. It never changes once the month is closed.
    pub id: String,
    /// The name of the tenant.
    pub tenant: String,
    /// The uid of the tenant, which tells apart tenants that have had the same name.
    #[schemars(with = "String")]
    pub tenant_uid: Uuid,
    /// The workspace; empty for an image.
    pub workspace: String,
    /// The name of the resource.
    pub name: String,
    /// The uid of the resource.
    #[schemars(with = "String")]
    pub uid: Uuid,
    /// The name of the model endpoint that the resource is a part of.
    pub part_of: Option<String>,
    /// The item, as in a price list.
    pub item: String,
    /// The SKU, GPU model, backup target or IP version.
    pub variant: Option<String>,
    /// The start of the first use.
    pub from: Timestamp,
    /// The end of the last use. There may have been pauses in between.
    pub to: Timestamp,
    /// The quantity in `unit`, as a decimal with nine places. The amount is computed from the exact quantity.
    pub quantity: String,
    /// `Months` or `GiB-Months`.
    pub unit: String,
    /// The monthly price; absent, like `amount` and `currency`, if the item had none.
    pub unit_price: Option<Amount>,
    /// The cost, rounded to millionths.
    pub amount: Option<Amount>,
    /// The currency.
    pub currency: Option<String>,
    /// The labels of the resource.
    pub labels: StringMap,
}

/// A format for the lines of a statement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ExportFormat {
    /// An object whose `items` are the lines.
    #[default]
    Json,
    /// A table with the same fields.
    Csv,
    /// A table of the lines that have a price, in the FinOps Open Cost and Usage Specification.
    Focus,
}

/// The request to close a month, and all months before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CloseMonth {
    /// What to do with the unobserved periods in these months.
    pub unobserved: Treatment,
}

/// An operator's decision on unobserved periods.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Treatment {
    /// Resources count as they were at the start of the period.
    Charge,
    /// The period is free for all tenants.
    Waive,
}
