//! Computes monthly rates: the cost of the resources of a tenant or workspace for a whole month, at the present prices.
//!
//! `apply` enforces budgets with these rules, so a change to them needs a new cluster version.

use std::collections::BTreeMap;

use rempart_api::billing::{Amount, Item};
use rempart_api::{Kind, Timestamp, Urn};

use super::tariff::{PRICED_SKUS, Tariff};
use crate::core::object::{Meters, Object};
use crate::core::ownership::{Part, desired_parts};
use crate::core::state::State;
use crate::core::state::commitments::{ItemVariant, quantities};
use crate::core::state::usage::owners;

/// A monthly rate, by currency.
#[derive(Default)]
pub(super) struct MonthlyRate(BTreeMap<String, Amount>);

impl MonthlyRate {
    pub(super) fn in_currency(&self, currency: &str) -> Amount {
        self.0.get(currency).copied().unwrap_or_default()
    }

    /// Returns the currencies in which the rate is not zero.
    pub(super) fn currencies(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|(_, amount)| amount.0 > 0).map(|(currency, _)| currency.as_str())
    }
}

/// The prices of one moment.
pub(super) struct Pricing {
    pub(super) tariff: Tariff,
    moment: Timestamp,
}

impl Pricing {
    /// Takes the prices that apply at `now`, or at the cluster's clock if that is later.
    pub(super) fn new(state: &State, now: Timestamp) -> Pricing {
        Pricing { tariff: Tariff::new(state, []), moment: now.max(state.core.clock) }
    }

    /// Returns the rate of the tenant or workspace `owner`, without the resources in `excluded`.
    pub(super) fn rate<'a>(
        &self,
        state: &State,
        owner: &Urn,
        excluded: impl IntoIterator<Item = &'a Object>,
    ) -> MonthlyRate {
        let belongs = |urn: &Urn| owners(urn).any(|other| other == *owner);
        let tenant = if owner.kind() == Kind::Tenant { owner.name() } else { owner.tenant() };
        let mut sums: BTreeMap<ItemVariant, u128> =
            state.commitments_of(owner).map(|(item, quantity)| (item.clone(), quantity)).collect();
        let composites = state.composites.iter().filter(|urn| urn.tenant() == tenant && belongs(urn));
        for composite in composites.filter_map(|urn| state.get(urn)).filter(|object| !object.is_deleting()) {
            for part in desired_parts(state, composite).unwrap_or_default() {
                for (item, quantity) in
                    quantities(&part.urn, commitment_of_part(state, composite, &part).as_ref())
                {
                    *sums.entry(item).or_default() += quantity;
                }
            }
        }
        for object in excluded.into_iter().filter(|object| belongs(&object.urn)) {
            for (item, quantity) in quantities(&object.urn, state.commitment(object).as_ref()) {
                sums.entry(item).and_modify(|sum| *sum = sum.saturating_sub(quantity));
            }
        }
        let mut rate = MonthlyRate::default();
        for ((item, variant), quantity) in sums {
            let variant = variant.as_deref().map(|variant| stored_name(state, tenant, item, variant));
            let Some(price) = self.tariff.price_at(self.moment, item, variant) else { continue };
            let unit = if Item::named(item).is_some_and(|item| item.is_storage) { 1 << 30 } else { 1 };
            *rate.0.entry(price.currency).or_default() += price.monthly.share(quantity, unit);
        }
        rate
    }
}

/// Returns the name under which usage records have a variant. A reference can spell a SKU in several ways.
fn stored_name<'a>(state: &'a State, tenant: &str, item: &str, variant: &'a str) -> &'a str {
    let kind = PRICED_SKUS.iter().find(|(_, priced)| *priced == item).map(|(kind, _)| *kind);
    let sku = kind.and_then(|kind| state.find_sku(&Urn::in_tenant(kind, tenant, variant)));
    sku.map_or(variant, |sku| sku.urn.name())
}

/// Returns the quantities of a desired part, which need not exist yet.
fn commitment_of_part(state: &State, composite: &Object, part: &Part) -> Option<Meters> {
    // An instance keeps its GPUs when its SKU is changed or withdrawn, so only the existing one knows them.
    let existing = state.get(&part.urn).filter(|actual| part.is_met_by(actual));
    let detail = existing.map_or_else(|| part.spec.rules().new_detail(), |actual| actual.detail.clone());
    state.commitment(&Object { urn: part.urn.clone(), spec: part.spec.clone(), detail, ..composite.clone() })
}
