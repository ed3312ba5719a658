//! Provider `rempart.billing`: what tenants owe for their usage, by the operator's prices. Rempart issues no invoices.

mod budget;
mod grouping;
mod money;
mod month;
mod prices;
mod statement;

pub use budget::{BudgetSpec, BudgetStatus, CostChange, DEFAULT_WARNING_PERCENT};
pub use grouping::Grouping;
pub use money::Amount;
pub use month::Month;
pub use prices::{
    CurrentPrice, CurrentPrices, GPU, INSTANCE, ITEMS, Item, ListedPrice, MONTHLY_PRICE,
    MONTHLY_PRICE_PER_GB, PriceListSpec, STOPPED_INSTANCE, VOLUME, is_currency,
};
pub use statement::{
    CloseMonth, Cost, CostGroup, ExportFormat, MAX_GROUPS, Statement, StatementLine, StatementState,
    Treatment, UnobservedPeriod,
};

/// Name of the provider.
pub const PROVIDER: &str = "rempart.billing";

/// Path of the prices that are in effect.
pub const PRICES: &str = "/providers/rempart.billing/v1/prices";
/// Path of a tenant's statement. The month may also be `current`.
pub const TENANT_STATEMENT: &str = "/providers/rempart.billing/v1/tenants/{tenant}/statements/{month}";
/// Path of the lines of a tenant's statement.
pub const TENANT_LINES: &str = "/providers/rempart.billing/v1/tenants/{tenant}/statements/{month}/lines";
/// Path of the statement for all tenants, deleted ones included.
pub const STATEMENT: &str = "/providers/rempart.billing/v1/statements/{month}";
/// Path of the lines of that statement.
pub const LINES: &str = "/providers/rempart.billing/v1/statements/{month}/lines";
/// Path at which an operator closes a month that is held.
pub const CLOSE: &str = "/providers/rempart.billing/v1/statements/{month}/close";
