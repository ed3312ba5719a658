//! Block storages. A volume is active once admitted; its data is created on the host that placement binds it to.

pub(crate) mod apply;
pub(crate) mod desired;
pub(crate) mod encryption;
pub(crate) mod explain;
mod late_encryption;
pub(crate) mod limits;
pub(crate) mod locked;
pub(crate) mod pools;
pub(crate) mod space;
pub(crate) mod tpm;
mod unlock;
pub(crate) mod upload;

use rempart_api::billing::{MONTHLY_PRICE_PER_GB, VOLUME};
use rempart_api::storage::{BlockStorageSpec, StorageSkuSpec};
use rempart_api::tenancy::Countable;
use rempart_api::{Kind, Reference, Urn};

use crate::billing::sku_prices::{annotated_price, check_price_unused};
use crate::core::explanation::{Explanation, FleetCauses};
use crate::core::object::{Detail, HardwareDisk, Meters, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{Admission, Admitted, SpecRules, StatusFields, check_range, without};
use crate::core::state::State;
use crate::core::state::usage::UsageSums;
use crate::core::tx::{ObjectChange, Tx};

impl SpecRules for BlockStorageSpec {
    without!(zone, explain);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_range(faults, "/spec/sizeGB", self.size_gb.into(), 1, 1_000_000);
    }

    fn check_change(&self, old: &Self, _detail: &Detail, faults: &mut Vec<FieldError>) {
        if self.size_gb < old.size_gb {
            faults.add(
                "/spec/sizeGB",
                message!(
                    "volume.cannot-shrink",
                    "a volume cannot shrink: its current size is {} GB; got {} GB",
                    old.size_gb,
                    self.size_gb
                ),
            );
        }
    }

    fn new_detail(&self) -> Detail {
        Detail::Volume(Box::default())
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        if put.old.is_none() {
            tx.state.admit_encryption(&mut object);
            tx.state.admit_pool(&mut object);
            tx.admit_clone(&mut object, self)?;
            tx.admit_restored_volume(&mut object, self)?;
            if let Some(owner) = object.manager().and_then(|manager| tx.state.get(manager)) {
                owner.spec.rules().fill_volume(&tx.state, owner, &mut object);
            }
        }
        tx.admit_volume(&mut object, self, put.old_spec)?;
        tx.admit_late_encryption(&mut object, self)?;
        object.prefer_customer_key();
        if put.old.is_none() {
            tx.state.check_key_not_lost(&object)?;
        }
        let is_on_host =
            matches!(&object.detail, Detail::Volume(volume) if volume.realised_size_gb.is_some());
        Ok(if is_on_host { tx.write(object) } else { put.activate(tx, object) })
    }

    fn usage(&self, _state: &State, object: &Object, sums: &mut UsageSums) {
        let Detail::Volume(volume) = &object.detail else { return };
        sums.add(Countable::StorageGb, u64::from(self.size_gb) + u64::from(volume.snapshots_gb));
    }

    fn meters(&self, state: &State, object: &Object) -> Option<Meters> {
        let Detail::Volume(volume) = &object.detail else { return None };
        let size_gb = volume.realised_size_gb.unwrap_or(self.size_gb);
        (object.placement().is_some() && !volume.gone).then(|| Meters {
            sku: state.resolve(&self.sku_ref, Kind::StorageSku, &object.urn).ok(),
            ..Meters::of_storage(u64::from(size_gb) << 30)
        })
    }

    fn commitment(&self, state: &State, object: &Object) -> Option<Meters> {
        let is_lost = matches!(&object.detail, Detail::Volume(volume) if volume.gone);
        (!is_lost).then(|| Meters {
            sku: self.sku_ref.resolve(Kind::StorageSku, &object.urn, &state.core.region).ok(),
            ..Meters::of_storage(u64::from(self.size_gb) << 30)
        })
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        let instance = state.referrers(&object.urn).find(|user| user.urn.kind() == Kind::Instance);
        fields.set_some("attachedTo", instance.map(|instance| Reference::to_urn(&instance.urn)));
        fields.set_some("limits", state.volume_limits(object));
        let key = object.workspace_keys().first().and_then(|uid| state.by_uid(*uid));
        fields.set_some("keyRef", key.map(|key| Reference::to_urn(&key.urn)));
        fields.set_some("keyDestroyed", state.is_erased(object).then_some(true));
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        let Detail::Volume(volume) = &object.detail else { return };
        fields.set("sizeGB", volume.realised_size_gb.unwrap_or(self.size_gb));
        fields.set("serial", HardwareDisk { volume: object.uid, slot: 0 }.serial());
        fields.set_some("backedUpAt", volume.backed_up_at());
        fields.set_some("customerKey", volume.customer_key.is_some().then_some(true));
        fields.set_some("locked", volume.locked.then_some(true));
        fields.set_some("encrypted", (volume.encrypted && !volume.encrypting).then_some(true));
        fields.set_some("encrypting", volume.encrypting.then_some(true));
        fields.set_some("blank", volume.is_blank().then_some(true));
        fields.set_some("tpm", volume.has_tpm.then_some(true));
        fields.set_some("upload", volume.upload.as_deref());
    }

    fn explain_work(&self, state: &State, object: &Object, fleet: &dyn FleetCauses) -> Option<Explanation> {
        let Detail::Volume(volume) = &object.detail else { return None };
        explain::explain_volume(state, object, volume, || fleet.explain_move(state, object))
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        let instances = change.versions_of_spec().filter(|object| object.urn.kind() == Kind::Instance);
        let attached = instances.flat_map(|instance| state.targets(instance, Kind::BlockStorage));
        attached.chain(state.volumes_affected_by_sku(change).map(|volume| volume.urn.clone())).collect()
    }
}

impl SpecRules for StorageSkuSpec {
    without!(zone, admit, usage, status, explain, dependents);

    fn meters(&self, _state: &State, object: &Object) -> Option<Meters> {
        annotated_price(object, MONTHLY_PRICE_PER_GB, VOLUME)
    }

    fn check_deletion(&self, tx: &Tx, object: &Object) -> Result<(), Refusal> {
        check_price_unused(tx, object)
    }

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_range(faults, "/spec/iops", self.iops.into(), 1, 45_000);
        check_range(faults, "/spec/minVolumeSize", self.min_volume_size.into(), 1, u32::MAX.into());
    }
}
