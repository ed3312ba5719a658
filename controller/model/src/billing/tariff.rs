//! Finds the price of an item at each moment.
//!
//! Closed statements are computed again whenever they are read, so these rules must never change for existing data.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rempart_api::billing::{
    Amount, CurrentPrice, CurrentPrices, INSTANCE, ListedPrice, PriceListSpec, STOPPED_INSTANCE, VOLUME,
};
use rempart_api::{Kind, Timestamp};

use crate::core::state::{SHARED_TENANT, State};
use crate::core::tx::metering::UsageRecord;

/// The kinds of the SKUs that can have a price, with their items.
pub(super) const PRICED_SKUS: [(Kind, &str); 2] = [(Kind::InstanceSku, INSTANCE), (Kind::StorageSku, VOLUME)];

/// A monthly price.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Price {
    pub(super) monthly: Amount,
    pub(super) currency: String,
}

/// A period in which an item's price, or its lack of one, stays the same.
#[derive(Debug, Clone)]
pub(super) struct PricePeriod {
    pub(super) from: Timestamp,
    pub(super) to: Timestamp,
    pub(super) price: Option<Price>,
}

/// A version of a price list or of a SKU's annotation, with the period in which it can apply.
#[derive(Debug, Clone)]
struct PriceSource {
    from: Timestamp,
    to: Timestamp,
    /// The name of the price list; `None` for an annotation.
    name: Option<String>,
    list: Arc<PriceListSpec>,
}

/// The history of prices over a period.
#[derive(Debug, Clone)]
pub struct Tariff {
    sources: Vec<PriceSource>,
    /// The periods that cost nothing.
    waived: Vec<(Timestamp, Timestamp)>,
    /// The periods of each item and variant that has been looked up.
    periods: BTreeMap<(&'static str, Option<String>), Vec<PricePeriod>>,
}

/// Returns the form in which variants are compared. Like references to SKUs, it ignores case and the prefix `seca.`.
pub(super) fn canonical_variant(variant: &str) -> String {
    let lower = variant.to_lowercase();
    lower.strip_prefix("seca.").unwrap_or(&lower).to_owned()
}

impl Tariff {
    /// Creates the tariff from the open intervals of prices in `state`, and the closed ones that overlap the period of interest.
    pub fn new(state: &State, closed: impl IntoIterator<Item = UsageRecord>) -> Tariff {
        let skus = PRICED_SKUS.iter().flat_map(|(kind, _)| state.of_tenant(*kind, SHARED_TENANT));
        let open = state.of_kind(Kind::PriceList).chain(skus).filter_map(|object| state.open_record(object));
        let source = |record: UsageRecord| {
            let list = record.meters.prices?;
            let name = (record.urn.kind() == Kind::PriceList).then(|| record.urn.name().to_owned());
            Some(PriceSource { from: record.from.max(list.start()?), to: record.to, name, list })
        };
        let sources = closed.into_iter().chain(open).filter_map(source).collect();
        let waived = state.core.metered.as_ref().map(|metered| metered.waived.clone()).unwrap_or_default();
        Tariff { sources, waived, periods: BTreeMap::new() }
    }

    /// Returns the provider's name in the price list that applies at `moment`.
    pub fn provider(&self, moment: Timestamp) -> Option<&str> {
        self.list_at(moment)?.list.provider_name.as_deref()
    }

    fn sources_at(&self, moment: Timestamp) -> impl Iterator<Item = &PriceSource> {
        self.sources.iter().filter(move |source| (source.from..source.to).contains(&moment))
    }

    fn list_at(&self, moment: Timestamp) -> Option<&PriceSource> {
        self.sources_at(moment)
            .filter(|source| source.name.is_some())
            .max_by_key(|source| &source.list.valid_from)
    }

    /// Returns the entry that sets a price at `moment`: the list's for the variant, else the SKU's annotation, else the list's for all
    /// variants.
    fn entry_at(
        &self,
        moment: Timestamp,
        item: &str,
        variant: Option<&str>,
    ) -> Option<(&PriceSource, &ListedPrice)> {
        let listed = |variant: Option<&str>| {
            let (source, variant) = (self.list_at(moment)?, variant.map(canonical_variant));
            let is_wanted = |price: &&ListedPrice| {
                price.item == item && price.variant.as_deref().map(canonical_variant) == variant
            };
            Some((source, source.list.prices.iter().find(is_wanted)?))
        };
        // Two SKUs can have the same canonical name, so an annotation needs the exact one.
        let annotated = || {
            let annotations = self.sources_at(moment).filter(|source| source.name.is_none());
            let mut entries = annotations.filter_map(|source| Some((source, source.list.prices.first()?)));
            entries.find(|(_, price)| price.item == item && price.variant.as_deref() == variant)
        };
        let entry = listed(variant).or_else(annotated).or_else(|| listed(None));
        entry.or_else(|| (item == STOPPED_INSTANCE).then(|| self.entry_at(moment, INSTANCE, variant))?)
    }

    pub(super) fn price_at(&self, moment: Timestamp, item: &str, variant: Option<&str>) -> Option<Price> {
        let (source, price) = self.entry_at(moment, item, variant)?;
        Some(Price { monthly: price.amount()?, currency: source.list.currency.clone() })
    }

    /// Returns the currencies of all present and announced prices.
    pub(super) fn currencies(&self) -> BTreeSet<&str> {
        self.sources.iter().map(|source| source.list.currency.as_str()).collect()
    }

    /// Returns the periods of an item in order. They leave out the waived ones.
    pub(super) fn periods(&mut self, item: &'static str, variant: Option<&str>) -> &[PricePeriod] {
        let key = (item, variant.map(str::to_owned));
        if !self.periods.contains_key(&key) {
            self.periods.insert(key.clone(), self.find_periods(item, variant));
        }
        &self.periods[&key]
    }

    fn find_periods(&self, item: &str, variant: Option<&str>) -> Vec<PricePeriod> {
        let spans =
            self.sources.iter().map(|source| (source.from, source.to)).chain(self.waived.iter().copied());
        let ends = [Timestamp::default(), Timestamp::MAX];
        let bounds: BTreeSet<Timestamp> = spans.flat_map(<[Timestamp; 2]>::from).chain(ends).collect();
        let mut periods: Vec<PricePeriod> = Vec::new();
        for (&from, &to) in bounds.iter().zip(bounds.iter().skip(1)) {
            if self.waived.iter().any(|(start, end)| (*start..*end).contains(&from)) {
                continue;
            }
            let price = self.price_at(from, item, variant);
            match periods.last_mut() {
                Some(last) if last.to == from && last.price == price => last.to = to,
                _ => periods.push(PricePeriod { from, to, price }),
            }
        }
        periods
    }
}

impl State {
    /// Returns the prices that apply at `now`, which is on the caller's clock.
    pub fn current_prices(&self, now: Timestamp) -> CurrentPrices {
        let (tariff, now) = (Tariff::new(self, []), now.max(self.core.clock));
        let listed = tariff.list_at(now).into_iter().flat_map(|source| &source.list.prices);
        let mut wanted: BTreeSet<(&str, Option<&str>)> =
            listed.map(|price| (price.item.as_str(), price.variant.as_deref())).collect();
        for (kind, item) in PRICED_SKUS {
            for name in self.of_tenant(kind, SHARED_TENANT).map(|sku| sku.urn.name()) {
                // The list may spell the SKU's name in another way.
                wanted.retain(|other| {
                    other.0 != item || other.1.map(canonical_variant) != Some(canonical_variant(name))
                });
                wanted.insert((item, Some(name)));
            }
        }
        let mut prices = CurrentPrices::default();
        for (item, variant) in wanted {
            let Some((source, entry)) = tariff.entry_at(now, item, variant) else { continue };
            let price = CurrentPrice {
                item: item.to_owned(),
                variant: variant.map(str::to_owned),
                monthly: entry.amount().unwrap_or_default(),
                currency: source.list.currency.clone(),
                price_list: source.name.clone(),
                names_variant: source.name.is_some() && entry.variant.is_some(),
            };
            prices.items.push(price);
        }
        prices
    }
}
