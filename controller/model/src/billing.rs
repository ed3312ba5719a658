//! Prices, statements and budgets.
//!
//! A statement is a pure function of usage intervals. Price lists and the price annotations of SKUs have intervals too, so their history
//! is as exact as that of resources, and no price can be backdated.

mod budgets;
mod closing;
mod exemptions;
mod monthly_rate;
pub(crate) mod price_lists;
pub(crate) mod rating;
pub(crate) mod sku_prices;
pub(crate) mod spending;
pub(crate) mod summary;
pub(crate) mod tariff;

#[cfg(test)]
mod tests;
