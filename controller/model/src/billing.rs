//! Prices and statements.
//!
//! A statement is a pure function of usage intervals. Price lists and the price annotations of SKUs have intervals too, so their history
//! is as exact as that of resources, and no price can be backdated.

mod closing;
pub(crate) mod price_lists;
pub(crate) mod rating;
pub(crate) mod summary;
pub(crate) mod tariff;

#[cfg(test)]
mod tests;
