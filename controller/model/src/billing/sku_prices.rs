//! The prices that SKUs carry in an annotation. No price can be backdated, so none may be dropped unnoticed.

use std::sync::Arc;

use rempart_api::Kind;
use rempart_api::billing::{MONTHLY_PRICE, MONTHLY_PRICE_PER_GB, PriceListSpec};

use super::price_lists::is_known_currency;
use super::tariff::PRICED_SKUS;
use crate::core::command::PutCommand;
use crate::core::object::{Meters, Object};
use crate::core::refusal::{Faults as _, Refusal};
use crate::core::state::{SHARED_TENANT, State};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// Returns the meters of a SKU whose annotation `key` may give the price of `item`.
pub(crate) fn annotated_price(sku: &Object, key: &str, item: &str) -> Option<Meters> {
    // Prices are found by the name of a SKU, so only one catalogue may have any.
    let annotation = sku.annotations.get(key).filter(|_| sku.urn.tenant() == SHARED_TENANT)?;
    let prices = PriceListSpec::of_annotation(annotation, item, sku.urn.name())?;
    Some(Meters { prices: Some(Arc::new(prices)), ..Meters::default() })
}

/// Validates the price annotations of a SKU.
///
/// # Errors
/// For a price that would be ignored, which would make the SKU free.
pub fn check_sku_price(put: &PutCommand) -> Result<(), Refusal> {
    let Some((kind, item)) = PRICED_SKUS.iter().find(|(kind, _)| *kind == put.urn.kind()) else {
        return Ok(());
    };
    let (key, other_key) = match kind {
        Kind::InstanceSku => (MONTHLY_PRICE, MONTHLY_PRICE_PER_GB),
        _ => (MONTHLY_PRICE_PER_GB, MONTHLY_PRICE),
    };
    let mut faults = Vec::new();
    if put.annotations.contains_key(other_key) {
        let why = message!("sku.other-price-key", "does not apply to this kind of SKU; use {key}");
        faults.add(format!("/annotations/{other_key}"), why);
    }
    if let Some(text) = put.annotations.get(key)
        && !PriceListSpec::of_annotation(text, item, put.urn.name())
            .is_some_and(|list| is_known_currency(&list.currency))
    {
        let why = message!(
            "sku.invalid-price",
            "must be an amount with a decimal point, a space, and a currency code in capitals, such as 4.50 EUR"
        );
        faults.add(format!("/annotations/{key}"), why);
    }
    faults.into_result()
}

/// Refuses to delete a SKU whose annotation is the price of a resource that still exists.
pub(crate) fn check_price_unused(tx: &Tx, sku: &Object) -> Result<(), Refusal> {
    let state: &State = &tx.state;
    if state.core.version < ClusterVersion::WITH_STRICT_BILLING {
        return Ok(());
    }
    let Some((kind, item)) = PRICED_SKUS.iter().find(|(kind, _)| *kind == sku.urn.kind()) else {
        return Ok(());
    };
    let prices = state.current_prices(tx.now).items;
    let sets_price = prices.iter().any(|price| {
        price.item == *item && price.variant.as_deref() == Some(sku.urn.name()) && price.price_list.is_none()
    });
    if sku.urn.tenant() != SHARED_TENANT || !sets_price {
        return Ok(());
    }
    let users = state.of_kind(if *kind == Kind::InstanceSku { Kind::Instance } else { Kind::BlockStorage });
    let count = users.filter(|user| state.targets(user, *kind).any(|target| target == sku.urn)).count();
    if count == 0 {
        return Ok(());
    }
    Err(Refusal::conflict(message!(
        "sku.price-in-use",
        "{} sets the price of existing resources ({count}), which would become free; name the SKU in the current price list first",
        sku.urn
    )))
}
