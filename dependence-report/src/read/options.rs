//! The user's answers to questions that files leave open. A report stores them, so that `verify` reads the files alike.

use serde::{Deserialize, Serialize};

use crate::amount::DecimalMark;
use crate::period::DateOrder;

/// Options for reading files.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReadOptions {
    /// The currency of amounts that have none.
    pub currency: Option<String>,
    /// The decimal mark, where a file leaves it open.
    pub mark: Option<DecimalMark>,
    /// The tag that groups workloads, in place of accounts.
    pub tag: Option<String>,
    /// Columns of supplier lists, by heading. An empty heading leaves the role without a column.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub columns: Vec<(ColumnRole, String)>,
    /// The order of day and month, where a file leaves it open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub date_order: Option<DateOrder>,
    /// The number of months that supplier lists and undated bills cover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub months: Option<u32>,
    /// The sheets to read from workbooks that have several tables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sheets: Vec<String>,
    /// Add up all files, even those that appear to overlap.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_overlap: bool,
    /// The name of the organisation that the files belong to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub organisation: Option<String>,
    /// The version of the rules. Reports of the first version do not have this field.
    #[serde(default = "Method::first")]
    pub method: Method,
}

/// A version of the rules that turn files into figures. A released version is frozen, because `verify` recomputes its reports.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Method {
    /// Release 0.2.0: FOCUS bills and simple supplier lists.
    V1,
    /// Release 0.3.0: adds native bills, ledgers, workbooks, resellers and instance types.
    V2,
    /// Release 0.4.0: accounts for every line, and adds receipts, discounts, savings plans, SIREN numbers and localised exports.
    V3,
    /// Counts NAT gateways and load balancers as offered, apart from VPNs and private links.
    #[default]
    V4,
}

impl Method {
    fn first() -> Method {
        Method::V1
    }

    /// Returns whether the rules that [`Method::V3`] introduced apply.
    pub(crate) fn since_v3(self) -> bool {
        !matches!(self, Method::V1 | Method::V2)
    }

    /// Returns whether the rules that [`Method::V4`] introduced apply.
    pub(crate) fn since_v4(self) -> bool {
        self.since_v3() && self != Method::V3
    }
}

impl ReadOptions {
    pub(crate) fn is_v1(&self) -> bool {
        self.method == Method::V1
    }

    pub(crate) fn since_v3(&self) -> bool {
        self.method.since_v3()
    }
}

/// The meaning of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ColumnRole {
    /// The supplier's name.
    Supplier,
    /// The amount.
    Amount,
    /// The product or service.
    Description,
    /// The date, month or year.
    Date,
    /// The currency.
    Currency,
    /// The department or cloud account.
    Department,
}

impl ColumnRole {
    /// All roles, with their names in `--column`.
    pub const ALL: [(ColumnRole, &str); 6] = [
        (ColumnRole::Supplier, "supplier"),
        (ColumnRole::Amount, "amount"),
        (ColumnRole::Description, "description"),
        (ColumnRole::Date, "date"),
        (ColumnRole::Currency, "currency"),
        (ColumnRole::Department, "department"),
    ];

    pub(crate) fn option(self) -> &'static str {
        ColumnRole::ALL[self as usize].1
    }

    pub(crate) fn french(self) -> &'static str {
        ["fournisseur", "montant", "objet", "date", "devise", "service ou compte"][self as usize]
    }
}
