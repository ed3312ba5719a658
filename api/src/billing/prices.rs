//! Price lists, and the items that they can price.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::month::digits;
use super::{Amount, Month};
use crate::{Kind, Timestamp};

/// Annotation of an instance SKU: its monthly price, as `4.50 EUR`. It applies unless the price list names the SKU.
pub const MONTHLY_PRICE: &str = "rempart.monthly-price";
/// The same for one GB of a storage SKU.
pub const MONTHLY_PRICE_PER_GB: &str = "rempart.monthly-price-per-gb";

/// The item for a running instance.
pub const INSTANCE: &str = "instance";
/// The item for a stopped instance. Without a price of its own, it costs as much as a running one.
pub const STOPPED_INSTANCE: &str = "stopped-instance";
/// The item for each GPU of an instance, in addition to the instance.
pub const GPU: &str = "gpu";
/// The item for a volume.
pub const VOLUME: &str = "volume";

/// Something that can have a price.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Item {
    /// The name in price lists and statements.
    pub name: &'static str,
    /// The kind of the resources that use it.
    pub kind: Kind,
    /// Whether its price is for one GB (GiB), and not for one piece.
    pub is_storage: bool,
    /// Whether its price can depend on a variant, such as a SKU.
    pub has_variants: bool,
    /// Its `ServiceCategory` in FOCUS.
    pub category: &'static str,
    /// The `ServiceSubcategory` in FOCUS.
    pub subcategory: &'static str,
}

const fn item(
    name: &'static str,
    kind: Kind,
    [category, subcategory]: [&'static str; 2],
    has_variants: bool,
) -> Item {
    Item {
        name,
        kind,
        is_storage: matches!(category.as_bytes(), b"Storage"),
        has_variants,
        category,
        subcategory,
    }
}

/// All items. The first one of a kind is that for the resource itself.
pub const ITEMS: &[Item] = &[
    item(INSTANCE, Kind::Instance, ["Compute", "Virtual Machines"], true),
    item(STOPPED_INSTANCE, Kind::Instance, ["Compute", "Virtual Machines"], true),
    item(GPU, Kind::Instance, ["Compute", "Virtual Machines"], true),
    item(VOLUME, Kind::BlockStorage, ["Storage", "Block Storage"], true),
    item("snapshot", Kind::Snapshot, ["Storage", "Backup Storage"], false),
    item("backup", Kind::Backup, ["Storage", "Backup Storage"], true),
    item("image", Kind::Image, ["Storage", "Other (Storage)"], false),
    item("public-ip", Kind::PublicIp, ["Networking", "Network Infrastructure"], true),
    item("load-balancer", Kind::LoadBalancer, ["Networking", "Application Networking"], false),
    item("nat-gateway", Kind::NatGateway, ["Networking", "Network Routing"], false),
    item("model-endpoint", Kind::ModelEndpoint, ["AI and Machine Learning", "Generative AI"], false),
    item("object-storage", Kind::ObjectStorageAccount, ["Storage", "Object Storage"], false),
];

impl Item {
    /// Looks up an item by its name.
    pub fn named(name: &str) -> Option<&'static Item> {
        ITEMS.iter().find(|item| item.name == name)
    }

    /// Returns the item for a resource of `kind`; `None` if the kind is free.
    pub fn of(kind: Kind) -> Option<&'static Item> {
        ITEMS.iter().find(|item| item.kind == kind)
    }

    /// Returns the unit that its price is for.
    pub fn unit(&self) -> &'static str {
        if self.is_storage { "GiB-Months" } else { "Months" }
    }
}

/// The operator's prices from a date on. Of the lists whose date has come, the latest applies.
///
/// Saving, changing or deleting a list takes effect at once, and never alters the cost of earlier usage.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PriceListSpec {
    /// The first day, as `2027-02-01`, in UTC. No two lists can have the same.
    #[schemars(length(min = 10, max = 10))]
    pub valid_from: String,
    /// The ISO 4217 code of the currency, such as `EUR`.
    #[schemars(length(min = 3, max = 3))]
    pub currency: String,
    /// The name of the provider in FOCUS exports, up to 128 characters; defaults to the name of the region.
    #[schemars(length(min = 1, max = 128))]
    pub provider_name: Option<String>,
    /// The prices, 1..500. Usage without a price is free.
    #[schemars(length(min = 1, max = 500))]
    pub prices: Vec<ListedPrice>,
}

/// The price of an item.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ListedPrice {
    /// `instance`, `stopped-instance`, `gpu`, `volume`, `snapshot`, `backup`, `image`, `public-ip`, `load-balancer`, `nat-gateway`,
    /// `model-endpoint` or `object-storage`.
    #[schemars(length(min = 1, max = 32))]
    pub item: String,
    /// The name of the SKU, GPU model or backup target, or `ipv4` or `ipv6`. Without it, the price is for all other variants.
    #[schemars(length(min = 1, max = 128))]
    pub variant: Option<String>,
    /// The price of a whole month, for storage by GB (GiB), as `4.50`: at most nine digits before the point, and six after it.
    #[schemars(length(min = 1, max = 16))]
    pub monthly: String,
}

impl PriceListSpec {
    /// Returns the list with the one price of a SKU's annotation; `None` if the annotation is invalid.
    pub fn of_annotation(annotation: &str, item: &str, sku: &str) -> Option<PriceListSpec> {
        let (monthly, currency) = annotation.split_once(' ')?;
        let price =
            ListedPrice { item: item.to_owned(), variant: Some(sku.to_owned()), monthly: monthly.to_owned() };
        (price.amount().is_some() && is_currency(currency)).then(|| PriceListSpec {
            valid_from: "1970-01-01".to_owned(),
            currency: currency.to_owned(),
            provider_name: None,
            prices: vec![price],
        })
    }

    /// Returns the start of its first day; `None` if that is not a date.
    pub fn start(&self) -> Option<Timestamp> {
        let (month, day) = self.valid_from.rsplit_once('-')?;
        month.parse::<Month>().ok()?.start_of_day(digits(day, 2)?)
    }
}

impl ListedPrice {
    /// Returns the monthly amount; `None` if it is invalid or too large.
    pub fn amount(&self) -> Option<Amount> {
        self.monthly.parse().ok().filter(|amount: &Amount| amount.0 < 10_u128.pow(15))
    }
}

/// Returns whether `text` has the form of an ISO 4217 code.
pub fn is_currency(text: &str) -> bool {
    text.len() == 3 && text.bytes().all(|byte| byte.is_ascii_uppercase())
}

/// The prices that are in effect, from the price list and from the annotations of SKUs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CurrentPrices {
    /// The prices. Each SKU that has a price is listed by its name.
    pub items: Vec<CurrentPrice>,
}

/// A price that is in effect.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CurrentPrice {
    /// The item, as in a price list.
    pub item: String,
    /// The variant; absent for all other variants.
    pub variant: Option<String>,
    /// The price of a whole month, for storage by GB (GiB).
    pub monthly: Amount,
    /// The currency.
    pub currency: String,
    /// The name of the price list that sets it; absent if a SKU's annotation does.
    pub price_list: Option<String>,
    /// Whether that list names the variant, and thus overrides any annotation.
    pub names_variant: bool,
}
