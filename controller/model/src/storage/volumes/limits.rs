//! I/O limits of volumes. They are defined only by extensions of the storage SKU, so changing the SKU affects all its volumes.
//! Without the extensions there is no limit.

use std::sync::Arc;

use rempart_api::Kind;
use rempart_api::storage::{BANDWIDTH, LIMITS, VolumeLimits};

use crate::core::command::PutCommand;
use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::refusal::FieldError;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::tx::ObjectChange;

/// Highest configurable bandwidth, in MiB per second.
const MAX_BANDWIDTH: u32 = 100_000;

impl State {
    /// Returns a volume's effective limits; `None` if it has none or its SKU was deleted.
    pub(crate) fn volume_limits(&self, volume: &Object) -> Option<VolumeLimits> {
        let Spec::BlockStorage(spec) = &volume.spec else { return None };
        let sku = self.resolve(&spec.sku_ref, Kind::StorageSku, &volume.urn).ok()?;
        limits_of(self.get(&sku)?)
    }

    /// Returns the volumes whose limits this SKU change may affect. `self` is the state after the change.
    pub fn volumes_affected_by_sku(&self, change: &ObjectChange) -> impl Iterator<Item = &Arc<Object>> {
        let [before, after] = [&change.before, &change.after].map(|sku| sku.as_deref().and_then(limits_of));
        let is_other = change.urn.kind() == Kind::StorageSku && before != after;
        // A created or deleted SKU may shadow, or have shadowed, another of the same name.
        let is_update = change.before.is_some() && change.after.is_some();
        let has_it = move |volume: &&Arc<Object>| {
            let Spec::BlockStorage(spec) = &volume.spec else { return false };
            let sku = || self.resolve(&spec.sku_ref, Kind::StorageSku, &volume.urn);
            !is_update || sku().is_ok_and(|sku| sku == change.urn)
        };
        is_other.then(|| self.of_kind(Kind::BlockStorage).filter(has_it)).into_iter().flatten()
    }
}

fn limits_of(sku: &Object) -> Option<VolumeLimits> {
    let Spec::StorageSku(spec) = &sku.spec else { return None };
    let is_on = sku.extensions.get(LIMITS).is_some_and(|text| text == "on");
    is_on.then(|| VolumeLimits {
        iops: spec.iops,
        bandwidth_mb: sku.extensions.get(BANDWIDTH).and_then(|text| bandwidth(text)),
    })
}

fn bandwidth(text: &str) -> Option<u32> {
    text.parse().ok().filter(|mib| (1..=MAX_BANDWIDTH).contains(mib))
}

/// Validates the limit extensions of a SKU. Other extensions are free-form operator notes.
pub(crate) fn check(put: &PutCommand, faults: &mut Vec<FieldError>) {
    let mut fault = |name: &str, why: Message| {
        faults.push(FieldError::extension(name, why));
    };
    if let Some(text) = put.extensions.get(LIMITS).filter(|text| !["on", "off"].contains(&text.as_str())) {
        fault(LIMITS, message!("sku.invalid-limits", "must be \"on\" or \"off\"; got {text:?}"));
    }
    if let Some(text) = put.extensions.get(BANDWIDTH).filter(|text| bandwidth(text).is_none()) {
        fault(
            BANDWIDTH,
            message!(
                "sku.invalid-throughput",
                "must be an integer between 1 and {MAX_BANDWIDTH} (MB per second); got {text:?}"
            ),
        );
    }
}

#[cfg(test)]
mod tests;
