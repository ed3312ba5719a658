//! The stored types of metering: what a resource holds, and since when.

use std::sync::Arc;

use rempart_api::billing::{GPU, Item, Month, PriceListSpec, STOPPED_INSTANCE};
use rempart_api::gpu::InstanceGpus;
use rempart_api::{Kind, Timestamp, Urn};
use serde::{Deserialize, Serialize};

use super::Object;

/// The billable quantities of a resource. They are copies, because a SKU can change. All are absent if only its existence counts.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Meters {
    /// The SKU of an instance or volume.
    pub sku: Option<Urn>,
    /// The virtual CPUs of an instance.
    #[serde(rename = "vCPU")]
    pub vcpus: Option<u32>,
    /// The memory of an instance, in MiB.
    #[serde(rename = "memoryMiB")]
    pub memory_mib: Option<u32>,
    /// The GPUs of an instance.
    pub gpus: Option<Box<InstanceGpus>>,
    /// Whether the host of an instance last reported its guest as running.
    pub running: Option<bool>,
    /// The size of a volume, snapshot, backup or image, or of the objects in an S3 account.
    pub storage_bytes: Option<u64>,
    /// The name of the backup target that stores a backup.
    pub backup_target: Option<Arc<str>>,
    /// Whether a public IP is an IPv6 address.
    pub ipv6: Option<bool>,
    /// The prices that a price list or a SKU sets. Such a resource costs nothing itself.
    pub prices: Option<Arc<PriceListSpec>>,
}

impl Meters {
    pub(crate) fn of_storage(bytes: u64) -> Meters {
        Meters { storage_bytes: Some(bytes), ..Meters::default() }
    }

    /// Returns the items that a resource of `kind` uses, each with its variant and its number of pieces or bytes. Closed statements
    /// depend on this, so it must never change for existing data.
    pub(crate) fn items(&self, kind: Kind) -> impl Iterator<Item = (&'static Item, Option<&str>, u64)> {
        let Meters { sku, gpus, running, storage_bytes, backup_target, ipv6, .. } = self;
        let item = if *running == Some(false) { Item::named(STOPPED_INSTANCE) } else { Item::of(kind) };
        let ip_version = ipv6.map(|is_ipv6| if is_ipv6 { "ipv6" } else { "ipv4" });
        let variant = sku.as_ref().map(|sku| sku.name()).or(backup_target.as_deref()).or(ip_version);
        let own = item.map(|item| (item, variant, storage_bytes.unwrap_or(1)));
        let gpus = Item::named(GPU).zip(gpus.as_deref());
        own.into_iter().chain(gpus.map(|(item, gpus)| (item, Some(gpus.model.as_str()), gpus.count.into())))
    }
}

/// The period that has passed since a resource's meters or labels last changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenInterval {
    /// The start of the period.
    pub since: Timestamp,
    /// The quantities during the period.
    pub meters: Meters,
}

/// The periods that a cluster's usage records cover.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeteredPeriod {
    /// The time at which metering began.
    pub since: Timestamp,
    /// The periods from a backup to its restore, and the jumps of the clock. Resources count as they were at the start of each.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub unobserved: Vec<(Timestamp, Timestamp)>,
    /// The parts of those periods that an operator has made free.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub waived: Vec<(Timestamp, Timestamp)>,
    /// The latest month that is closed.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub closed: Option<Month>,
    /// The time before which records may be lost, because the cluster was restored from a backup that lacked some.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub incomplete_before: Option<Timestamp>,
}

impl Object {
    /// Returns the resource's present quantities; `None` while it is not billable.
    pub fn meters(&self) -> Option<&Meters> {
        self.interval.as_ref().map(|interval| &interval.meters)
    }
}
