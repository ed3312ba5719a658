//! Maps the SKUs and zones of an export to the closest ones in the target cloud, where names may differ.

use std::collections::BTreeMap;

use rempart_api::tenancy::Countable;
use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Value, json};

use crate::commands::export::manifest::StorageClass;
use crate::plumbing::catalogue::is_same_sku;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::{Session, referred};

/// Returns the class that the SKU of a volume had in the cloud of its export.
pub(super) fn exported_class(
    kind: Kind,
    body: &Value,
    classes: &BTreeMap<String, StorageClass>,
) -> StorageClass {
    let sku = sku_name(body).filter(|_| kind == Kind::BlockStorage);
    let class = classes.iter().find(|(name, _)| sku.is_some_and(|sku| is_same_sku(name, sku)));
    class.map(|(_, class)| *class).unwrap_or_default()
}

/// The SKUs and zones of the target cloud.
pub(super) struct TargetCatalog {
    sizes: Vec<ResourceView>,
    storage: Vec<ResourceView>,
    network: Vec<ResourceView>,
    zones: Vec<String>,
    workspace_keys: Vec<ResourceView>,
}

impl TargetCatalog {
    pub(super) async fn fetch(session: &Session<'_>) -> Result<TargetCatalog> {
        let regions = session.list(Kind::Region, None).await?;
        let zones = regions.first().and_then(|region| region.spec["availableZones"].as_array());
        Ok(TargetCatalog {
            sizes: session.list(Kind::InstanceSku, None).await?,
            storage: session.list(Kind::StorageSku, None).await?,
            network: session.list(Kind::NetworkSku, None).await?,
            zones: zones.into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect(),
            // Other clouds have none, and a member of a single workspace may not list them.
            workspace_keys: session.list(Kind::WorkspaceKey, None).await.unwrap_or_default(),
        })
    }

    /// Returns whether a new volume is known to get a customer key from its SKU, or the key of its workspace.
    pub(super) fn gets_own_key(&self, volume: &Urn, body: &Value) -> bool {
        let keys = self.workspace_keys.iter().filter(|key| key.metadata.deleted_at.is_none());
        let mut workspaces =
            keys.filter_map(|key| referred(&key.spec["workspaceRef"], Kind::Workspace, volume));
        workspaces.any(|workspace| workspace.name() == volume.workspace())
            || self.sku(Kind::BlockStorage, body).is_some_and(|sku| StorageClass::of(sku).customer_key)
    }

    pub(super) fn first_zone(&self) -> Result<&str> {
        self.zones.first().map(String::as_str).ok_or_else(|| Failure::failed("this region has no zone"))
    }

    /// Returns the smallest instance SKU without a GPU that has at least `vcpus` and `memory_gb`.
    pub(super) fn size(&self, vcpus: u32, memory_gb: u32) -> Result<&str> {
        let number = |sku: &ResourceView, field: &str| sku.spec[field].as_u64().unwrap_or(0);
        let fits = |sku: &&ResourceView| {
            number(sku, "vCPU") >= vcpus.into()
                && number(sku, "ram") >= memory_gb.into()
                && sku.spec["gpu"].is_null()
        };
        let smallest =
            self.sizes.iter().filter(fits).min_by_key(|sku| (number(sku, "ram"), number(sku, "vCPU")));
        smallest.map(|sku| sku.metadata.name.as_str()).ok_or_else(|| {
            Failure::usage(format!("no SKU has {vcpus} CPUs and {memory_gb} GB of memory"))
                .next("See rempart list skus; the operator can add one")
        })
    }

    /// Returns the CPUs and the GB of memory of the SKU that the body of an instance names.
    pub(super) fn dimensions(&self, body: &Value) -> Option<(u64, u64)> {
        let sku = self.sku(Kind::Instance, body)?;
        sku.spec["vCPU"].as_u64().zip(sku.spec["ram"].as_u64())
    }

    /// Returns the slowest storage SKU that is at least as fast as `old`, or else the fastest. Encrypted volumes stay encrypted.
    fn class(&self, volume: &Urn, old: StorageClass) -> Result<Option<&str>> {
        let all = self.storage.iter().map(|sku| (sku.metadata.name.as_str(), StorageClass::of(sku)));
        let nearest = all.filter(|(_, new)| new.encrypted || !old.encrypted).min_by_key(|(_, new)| {
            (
                new.encrypted != old.encrypted,
                new.customer_key != old.customer_key,
                new.iops < old.iops,
                new.iops.abs_diff(old.iops),
            )
        });
        if nearest.is_none() && old.encrypted {
            return Err(Failure::usage(format!(
                "{} was encrypted, but no storage SKU here supports encryption",
                full_name(volume)
            ))
            .next(
                "Ask the operator for one, or change its skuRef in definitions.yaml to store it unencrypted",
            ));
        }
        Ok(nearest.map(|(name, _)| name))
    }

    /// Returns the SKU that a body names.
    fn sku(&self, kind: Kind, body: &Value) -> Option<&ResourceView> {
        let name = sku_name(body)?;
        self.offered(kind).iter().find(|sku| is_same_sku(&sku.metadata.name, name))
    }

    fn offered(&self, kind: Kind) -> &[ResourceView] {
        match kind {
            Kind::Instance => &self.sizes,
            Kind::BlockStorage => &self.storage,
            _ => &self.network,
        }
    }

    /// Returns the amounts that a new resource counts for in quotas.
    pub(super) fn needs(&self, kind: Kind, body: &Value) -> Vec<(Countable, u64)> {
        let of_sku = |field: &str| self.sku(kind, body).and_then(|sku| sku.spec[field].as_u64()).unwrap_or(0);
        let spec = &body["spec"];
        let mut needs = match kind {
            Kind::Instance => vec![
                (Countable::Vcpu, of_sku("vCPU")),
                (Countable::RamGb, of_sku("ram")),
                (
                    Countable::Gpus,
                    self.sku(kind, body).and_then(|sku| sku.spec["gpu"]["count"].as_u64()).unwrap_or(0),
                ),
            ],
            Kind::BlockStorage => {
                vec![(Countable::StorageGb, spec["sizeGB"].as_u64().unwrap_or(0))]
            }
            Kind::Nic => {
                vec![(Countable::Addresses, spec["addresses"].as_array().map_or(1, Vec::len).max(1) as u64)]
            }
            _ => Vec::new(),
        };
        needs.extend(kind.quota_item().map(|item| (item, 1)));
        needs.push((Countable::Resources, 1));
        needs
    }

    /// Replaces SKUs and zones that do not exist in this cloud, and returns notes about the substitutions.
    pub(super) fn fit(
        &self,
        urn: &Urn,
        body: &mut Value,
        size: Option<(u32, u32)>,
        classes: &BTreeMap<String, StorageClass>,
    ) -> Result<Vec<String>> {
        let mut notes = Vec::new();
        let (kind, name) = (urn.kind(), full_name(urn));
        if let Some(old) = sku_name(body).map(str::to_owned) {
            let class = exported_class(kind, body, classes);
            let why = match self.sku(kind, body).map(StorageClass::of) {
                None => Some("does not exist"),
                Some(target) if class.encrypted && !target.encrypted => Some("does not encrypt"),
                Some(_) => None,
            };
            if let Some(why) = why {
                let nearest = match (kind, size) {
                    (Kind::Instance, Some((vcpus, memory_gb))) => Some(self.size(vcpus, memory_gb)?),
                    (Kind::BlockStorage, _) => self.class(urn, class)?,
                    (Kind::Instance, None) => default_name(Kind::InstanceSku, &self.sizes),
                    _ => default_name(Kind::NetworkSku, &self.network),
                };
                let new = nearest.unwrap_or(&old);
                notes.push(format!("{name}: SKU {old:?} {why} here; using {new:?}."));
                body["spec"]["skuRef"] = json!({ "resource": format!("skus/{new}") });
            }
            if self.sku(kind, body).is_some_and(|sku| StorageClass::of(sku).customer_key) {
                notes.push(format!("{name} needs your key; until then the operator's key protects its data: rempart volume unlock"));
            }
        }
        let spec = &mut body["spec"];
        if kind == Kind::Certificate
            && spec["privateKey"].is_null()
            && spec.as_object_mut().and_then(|spec| spec.remove("certificate")).is_some()
        {
            notes.push(format!("{name} is empty, because an export has no private keys. Upload it again: rempart certificate upload"));
        }
        let zone = spec["zone"].as_str().filter(|zone| !zone.is_empty()).map(str::to_owned);
        if let (Some(old), Some(first)) = (zone, self.zones.first())
            && !self.zones.contains(&old)
        {
            notes.push(format!("{name}: zone {old:?} does not exist here; using {first:?}."));
            spec["zone"] = json!(first);
        }
        Ok(notes)
    }
}

fn sku_name(body: &Value) -> Option<&str> {
    body["spec"]["skuRef"]["resource"].as_str()?.rsplit('/').next()
}

fn default_name(kind: Kind, skus: &[ResourceView]) -> Option<&str> {
    rempart_api::sku::default_of(kind, skus).map(|sku| sku.metadata.name.as_str())
}
