//! Rules for price lists.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::billing::{GPU, ITEMS, Item, ListedPrice, PriceListSpec};
use rempart_api::{Kind, Urn};

use super::tariff::canonical_variant;
use crate::core::explanation::Explanation;
use crate::core::object::{Meters, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{Admission, Admitted, Spec, SpecRules, check_count, check_text, without};
use crate::core::state::{SHARED_TENANT, State};
use crate::core::tx::Tx;

const MAX_PRICES: usize = 500;
/// The codes of ISO 4217. A mistyped currency would stay on statements for ever, and FOCUS allows no others.
const CURRENCIES: &str = "\
    AED AFN ALL AMD ANG AOA ARS AUD AWG AZN BAM BBD BDT BGN BHD BIF BMD BND BOB BOV BRL BSD BTN BWP BYN BZD CAD CDF CHE CHF \
    CHW CLF CLP CNY COP COU CRC CUC CUP CVE CZK DJF DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL GHS GIP GMD GNF GTQ GYD HKD \
    HNL HRK HTG HUF IDR ILS INR IQD IRR ISK JMD JOD JPY KES KGS KHR KMF KPW KRW KWD KYD KZT LAK LBP LKR LRD LSL LYD MAD MDL \
    MGA MKD MMK MNT MOP MRU MUR MVR MWK MXN MXV MYR MZN NAD NGN NIO NOK NPR NZD OMR PAB PEN PGK PHP PKR PLN PYG QAR RON RSD \
    RUB RWF SAR SBD SCR SDG SEK SGD SHP SLE SLL SOS SRD SSP STN SVC SYP SZL THB TJS TMT TND TOP TRY TTD TWD TZS UAH UGX USD \
    USN UYI UYU UYW UZS VED VES VND VUV WST XAF XAG XAU XBA XBB XBC XBD XCD XCG XDR XOF XPD XPF XPT XSU XTS XUA XXX YER ZAR \
    ZMW ZWG ZWL";

pub(super) fn is_known_currency(currency: &str) -> bool {
    CURRENCIES.split(' ').any(|code| code == currency)
}

impl SpecRules for PriceListSpec {
    without!(zone, usage, status, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        if self.start().is_none() {
            faults.add("/spec/validFrom", message!("price.date", "must be a date such as 2027-02-01"));
        }
        if !is_known_currency(&self.currency) {
            faults.add(
                "/spec/currency",
                message!(
                    "price.unknown-currency",
                    "must be a code of ISO 4217 in capital letters, such as EUR"
                ),
            );
        }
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

    fn explain(&self, state: &State, _object: &Object) -> Option<Explanation> {
        let (item, variant) = self.prices.iter().find_map(|price| {
            let variant =
                price.variant.as_deref().filter(|variant| !variant_exists(state, &price.item, variant))?;
            Some((&price.item, variant))
        })?;
        let why = message!(
            "price.unknown-variant",
            "The item {item} has no variant {variant} at present, so that price may apply to nothing. Check its spelling."
        );
        Some(Explanation::shared("UnknownVariant", why))
    }

    fn meters(&self, _state: &State, _object: &Object) -> Option<Meters> {
        Some(Meters { prices: Some(Arc::new(self.clone())), ..Meters::default() })
    }
}

/// Returns whether anything has this variant. A list may still name others, such as a SKU that is planned or withdrawn.
fn variant_exists(state: &State, item: &str, variant: &str) -> bool {
    let wanted = canonical_variant(variant);
    let has_sku = |kind: Kind| {
        state.of_tenant(kind, SHARED_TENANT).any(|sku| canonical_variant(sku.urn.name()) == wanted)
    };
    match Item::named(item).map(|item| item.kind) {
        Some(Kind::Instance) if item != GPU => has_sku(Kind::InstanceSku),
        Some(Kind::BlockStorage) => has_sku(Kind::StorageSku),
        Some(Kind::Backup) => state.get(&Urn::global(Kind::BackupTarget, &wanted)).is_some(),
        Some(Kind::PublicIp) => matches!(wanted.as_str(), "ipv4" | "ipv6"),
        _ => true,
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
