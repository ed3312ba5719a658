//! What a cloud offers, and what comes nearest to what another one had: sizes, classes and zones have other names there.

use std::collections::BTreeMap;

use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Value, json};

use crate::export::manifest::StorageClass;
use crate::failure::{Failure, Result};
use crate::session::{Session, full_name};

/// See the module.
pub(super) struct Offer {
    sizes: Vec<ResourceView>,
    storage: Vec<ResourceView>,
    network: Vec<ResourceView>,
    zones: Vec<String>,
}

impl Offer {
    pub(super) async fn of(session: &Session<'_>) -> Result<Offer> {
        let regions = session.list(Kind::Region, None).await?;
        let zones = regions.first().and_then(|region| region.spec["availableZones"].as_array());
        Ok(Offer {
            sizes: session.list(Kind::InstanceSku, None).await?,
            storage: session.list(Kind::StorageSku, None).await?,
            network: session.list(Kind::NetworkSku, None).await?,
            zones: zones.into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect(),
        })
    }

    /// The smallest size with so many CPUs and GB.
    pub(super) fn size(&self, vcpus: u32, memory_gb: u32) -> Result<&str> {
        let has = |sku: &ResourceView, field: &str| sku.spec[field].as_u64().unwrap_or(0);
        let fits =
            |sku: &&ResourceView| has(sku, "vCPU") >= vcpus.into() && has(sku, "ram") >= memory_gb.into();
        let smallest = self.sizes.iter().filter(fits).min_by_key(|sku| (has(sku, "ram"), has(sku, "vCPU")));
        smallest.map(|sku| sku.metadata.name.as_str()).ok_or_else(|| {
            Failure::usage(format!("no SKU has {vcpus} CPUs and {memory_gb} GB of memory"))
                .next("What there is: rempart list skus; its operator can add one")
        })
    }

    /// The slowest storage SKU that is as fast, or else the fastest. What was encrypted stays so.
    fn class(&self, volume: &Urn, old: StorageClass) -> Result<Option<&str>> {
        let all = self.storage.iter().map(|sku| (sku.metadata.name.as_str(), StorageClass::of(sku)));
        let nearest = all.filter(|(_, new)| new.encrypted || !old.encrypted).min_by_key(|(_, new)| {
            (new.encrypted != old.encrypted, new.iops < old.iops, new.iops.abs_diff(old.iops))
        });
        if nearest.is_none() && old.encrypted {
            return Err(Failure::usage(format!("{} was encrypted, and no storage SKU here encrypts", full_name(volume)))
                .next("Ask the operator for one; or, to store it in clear, give it another skuRef in definitions.yaml"));
        }
        Ok(nearest.map(|(name, _)| name))
    }

    /// Replaces what does not exist here. Returns what it says about that.
    pub(super) fn fit(
        &self,
        urn: &Urn,
        body: &mut Value,
        size: Option<(u32, u32)>,
        classes: &BTreeMap<String, StorageClass>,
    ) -> Result<Vec<String>> {
        let mut notes = Vec::new();
        let spec = &mut body["spec"];
        let mut note = |what: &str, old: &str, new: &str| {
            notes.push(format!("{}: {what} {old:?} does not exist here; it gets {new:?}.", full_name(urn)));
        };
        let offered = match urn.kind() {
            Kind::Instance => &self.sizes,
            Kind::BlockStorage => &self.storage,
            _ => &self.network,
        };
        let sku =
            spec["skuRef"]["resource"].as_str().and_then(|path| path.rsplit('/').next()).map(str::to_owned);
        if let Some(old) = sku
            && !offered.iter().any(|sku| is_same_sku(&sku.metadata.name, &old))
        {
            let class = classes.iter().find(|(name, _)| is_same_sku(name, &old)).map(|(_, class)| *class);
            let nearest = match (urn.kind(), size) {
                (Kind::Instance, Some((vcpus, memory_gb))) => Some(self.size(vcpus, memory_gb)?),
                (Kind::BlockStorage, _) => self.class(urn, class.unwrap_or_default())?,
                _ => offered.first().map(|sku| sku.metadata.name.as_str()),
            };
            let new = nearest.unwrap_or(&old);
            note("SKU", &old, new);
            spec["skuRef"] = json!({ "resource": format!("skus/{new}") });
        }
        let zone = spec["zone"].as_str().filter(|zone| !zone.is_empty()).map(str::to_owned);
        if let (Some(old), Some(first)) = (zone, self.zones.first())
            && !self.zones.contains(&old)
        {
            note("zone", &old, first);
            spec["zone"] = json!(first);
        }
        Ok(notes)
    }
}

/// As the server finds SKUs: neither case nor the prefix `seca.` counts.
pub(crate) fn is_same_sku(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(str::to_lowercase);
    one.trim_start_matches("seca.") == other.trim_start_matches("seca.")
}
