//! Rules for price lists, and the price annotations of SKUs.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::Kind;
use rempart_api::billing::{ITEMS, Item, ListedPrice, PriceListSpec, is_currency};

use super::tariff::canonical_variant;
use crate::core::object::{Meters, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{Admission, Admitted, Spec, SpecRules, check_count, check_text, without};
use crate::core::state::State;
use crate::core::tx::Tx;

const MAX_PRICES: usize = 500;

impl SpecRules for PriceListSpec {
    without!(secrets, zone, usage, status, explain, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        if self.start().is_none() {
            faults.add("/spec/validFrom", message!("price.date", "must be a date such as 2027-02-01"));
        }
        check_currency(faults, &self.currency);
        self.provider_name.iter().for_each(|name| check_text(faults, "/spec/providerName", name, 128));
        check_count(faults, "/spec/prices", self.prices.len(), 1, MAX_PRICES);
        let mut priced = BTreeSet::new();
        for (position, price) in self.prices.iter().enumerate().take(MAX_PRICES) {
            let pointer = format!("/spec/prices/{position}");
            check_price(faults, &pointer, price);
            if !priced.insert((&price.item, price.variant.as_deref().map(canonical_variant))) {
                faults.add(
                    pointer,
                    message!("price.duplicate", "repeats the item and variant of an earlier price"),
                );
            }
        }
    }

    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted {
        let has_same_date = |other: &&Arc<Object>| {
            other.uid != object.uid
                && matches!(&other.spec, Spec::PriceList(spec) if spec.valid_from == self.valid_from)
        };
        if let Some(other) = tx.state.of_kind(Kind::PriceList).find(has_same_date) {
            let why = message!(
                "price.date-taken",
                "price list {} already starts on that day; change that list, or choose another day",
                other.urn.name()
            );
            return Err(Refusal::conflict_at("/spec/validFrom", why));
        }
        Ok(put.activate(tx, object))
    }

    fn meters(&self, _state: &State, _object: &Object) -> Option<Meters> {
        Some(Meters { prices: Some(Arc::new(self.clone())), ..Meters::default() })
    }
}

pub(super) fn check_currency(faults: &mut Vec<FieldError>, currency: &str) {
    if !is_currency(currency) {
        faults.add(
            "/spec/currency",
            message!("price.currency", "must be a code of three capital letters, such as EUR"),
        );
    }
}

fn check_price(faults: &mut Vec<FieldError>, pointer: &str, price: &ListedPrice) {
    match (Item::named(&price.item), &price.variant) {
        (None, _) => {
            let names = Vec::from_iter(ITEMS.iter().map(|item| item.name)).join(", ");
            faults.add(format!("{pointer}/item"), message!("price.unknown-item", "must be one of {names}"));
        }
        (Some(item), Some(_)) if !item.has_variants => {
            let why = message!(
                "price.no-variants",
                "must be omitted, because the item {} has only one price",
                item.name
            );
            faults.add(format!("{pointer}/variant"), why);
        }
        (Some(_), Some(variant)) => check_text(faults, format!("{pointer}/variant"), variant, 128),
        (Some(_), None) => {}
    }
    if price.amount().is_none() {
        let why = message!(
            "price.amount",
            "must be an amount such as 4.50, with a decimal point, at most nine digits before it and at most six after it"
        );
        faults.add(format!("{pointer}/monthly"), why);
    }
}

/// Returns the meters of a SKU whose annotation `key` may give the price of `item`.
pub(crate) fn annotated_price(sku: &Object, key: &str, item: &str) -> Option<Meters> {
    let prices = PriceListSpec::of_annotation(sku.annotations.get(key)?, item, sku.urn.name())?;
    Some(Meters { prices: Some(Arc::new(prices)), ..Meters::default() })
}
