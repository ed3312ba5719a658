//! Rules for instances and their SKUs.

use rempart_api::billing::{INSTANCE, MONTHLY_PRICE};
use rempart_api::compute::MAX_NICS;
use rempart_api::compute::{InstanceSkuSpec, InstanceSpec, PowerState};
use rempart_api::rescue::RescueStatus;
use rempart_api::tenancy::Countable;
use rempart_api::{Kind, cd, check_short_name, gpu};
use thin_vec::ThinVec;

use super::Mobility as _;
use super::explain::explain_instance;
use crate::billing::sku_prices::{annotated_price, check_price_unused};
use crate::core::explanation::{Explanation, FleetCauses};
use crate::core::object::{DesiredPower, Detail, HostAssignment, InstanceDetail, Meters, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::secret::check_stored;
use crate::core::spec::{
    Admission, Admitted, Spec, SpecRules, StatusFields, check_range, check_text, check_zone, without,
};
use crate::core::state::usage::UsageSums;
use crate::core::state::{SHARED_TENANT, State};
use crate::core::tx::Tx;
use crate::network;

pub(super) const MAX_SSH_KEY_CHARACTERS: usize = 4096;

impl SpecRules for InstanceSpec {
    without!(status, dependents);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        check_zone(state, faults, "/spec/zone", &self.zone);
        let keys = self.ssh_keys.as_deref().unwrap_or_default();
        if keys.len() > 32 {
            faults.add(
                "/spec/sshKeys",
                message!("instance.too-many-keys", "must have at most 32 keys; got {}", keys.len()),
            );
        }
        for (position, key) in keys.iter().enumerate() {
            check_text(faults, format!("/spec/sshKeys/{position}"), key, MAX_SSH_KEY_CHARACTERS);
        }
        if let Some(text) = &self.user_data {
            check_stored(faults, "/spec/userData", text);
        }
        if let Some(group) = &self.anti_affinity_group {
            check_text(faults, "/spec/antiAffinityGroup", group, 64);
        }
        let volumes = self.data_volumes.as_deref().unwrap_or_default();
        if volumes.len() > 64 {
            faults.add(
                "/spec/dataVolumes",
                message!("instance.too-many-volumes", "must have at most 64 volumes; got {}", volumes.len()),
            );
        }
        let nics = self.additional_nic_refs.as_deref().unwrap_or_default();
        if nics.len() > MAX_NICS {
            let why = message!("instance.too-many-nics", "must have at most 16 NICs; got {}", nics.len());
            faults.add("/spec/additionalNicRefs", why);
        }
    }

    fn new_detail(&self) -> Detail {
        Detail::Instance(Box::new(InstanceDetail {
            awaited: None,
            work: HostAssignment::default(),
            epoch: 0,
            power: DesiredPower::default(),
            executed_power_generation: 0,
            power_state: PowerState::Off,
            power_state_since: None,
            off_cause: None,
            hardware: None,
            changed_while_on: false,
            leaving: ThinVec::new(),
            adopted: false,
            reinitialized: None,
            seed_unread: false,
            silent: false,
            service: None,
            cd: None,
            driver_cd: None,
            rescue: None,
            imported: None,
            pending: None,
            replaced: ThinVec::new(),
        }))
    }

    fn zone(&self) -> Option<&str> {
        Some(&self.zone)
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        tx.check_nics(&object)?;
        tx.check_provider_hosts(&object)?;
        tx.check_routed_addresses(&object)?;
        tx.check_serials(&object)?;
        tx.admit_smbios_uuid(&mut object)?;
        let changes_cd = tx.admit_cd(&mut object, cd::CD)? | tx.admit_cd(&mut object, cd::DRIVER_CD)?;
        let changes_hardware = tx.admit_profile(&mut object)? | tx.admit_watchdog(&object)?;
        match put.old {
            None => tx.place_new(object, put.host),
            Some(old) => tx.admit_changed_instance(object, self, old, changes_cd || changes_hardware),
        }
    }

    fn usage(&self, state: &State, object: &Object, sums: &mut UsageSums) {
        let Detail::Instance(instance) = &object.detail else { return };
        // Without hardware, the instance counts with the current size of its SKU; see `State::recount_waiting`.
        let requested =
            || match &state.get(&state.resolve(&self.sku_ref, Kind::InstanceSku, &object.urn).ok()?)?.spec {
                Spec::InstanceSku(sku) if !object.is_deleting() => Some((sku.vcpu, u64::from(sku.ram) << 10)),
                _ => None,
            };
        let (vcpus, memory_mib) = instance.largest_size().or_else(requested).unwrap_or_default();
        sums.add(Countable::Vcpu, vcpus.into());
        sums.add(Countable::RamGb, memory_mib.div_ceil(1 << 10));
        let is_counted = instance.hardware.is_some() || !object.is_deleting();
        let gpus = state.required_gpus(object).filter(|_| is_counted);
        sums.add(Countable::Gpus, gpus.map_or(0, |gpus| gpus.count.into()));
        // A CD takes space on its host, and outlives the deletion of its image. A shared rescue image is free, so that a full quota
        // cannot prevent a repair.
        let is_own = |image: &str| {
            cd::image(object.urn.tenant(), image).is_some_and(|urn| urn.tenant() != SHARED_TENANT)
        };
        let rescue = object.rescue().filter(|rescue| is_own(&rescue.system.image));
        let cds = instance.cd.iter().chain(&instance.driver_cd).chain(rescue.map(|rescue| &rescue.content));
        sums.add(Countable::StorageGb, cds.map(|cd| cd.blob.size_bytes.div_ceil(1 << 30)).sum());
        sums.powered_on = u64::from(instance.power.on && !object.is_deleting());
    }

    fn meters(&self, state: &State, object: &Object) -> Option<Meters> {
        let Detail::Instance(instance) = &object.detail else { return None };
        let hardware = object.placement().and(instance.hardware.as_ref())?;
        let running = Some(instance.power_state == PowerState::On);
        // The spec names the new SKU as soon as a resize is accepted, but the guest may wait long for its new size.
        let is_resizing = object.is_being_resized()
            || instance.awaited.as_ref().is_some_and(|awaited| awaited.size.is_some());
        if let Some(earlier) = object.meters().filter(|_| is_resizing) {
            return Some(Meters { running, gpus: hardware.gpus.clone(), ..earlier.clone() });
        }
        Some(Meters {
            sku: state.resolve(&self.sku_ref, Kind::InstanceSku, &object.urn).ok(),
            vcpus: Some(hardware.vcpus),
            memory_mib: u32::try_from(hardware.memory_mib).ok(),
            gpus: hardware.gpus.clone(),
            running,
            ..Meters::default()
        })
    }

    fn commitment(&self, state: &State, object: &Object) -> Option<Meters> {
        Some(Meters {
            sku: self.sku_ref.resolve(Kind::InstanceSku, &object.urn, &state.core.region).ok(),
            gpus: state.required_gpus(object).map(Box::new),
            ..Meters::default()
        })
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        let Detail::Instance(instance) = &object.detail else { return };
        fields.set("powerState", instance.power_state);
        fields.set_some("powerStateSince", instance.power_state_since);
        fields.set_some("gpu", object.gpus());
        let system = object.rescue().map(|rescue| &rescue.system);
        fields.set_some(
            "rescue",
            system.map(|system| RescueStatus {
                image: system.image.clone(),
                login_name: system.login_name.clone(),
                pending: instance.awaits_start(),
            }),
        );
    }

    fn explain_work(&self, state: &State, object: &Object, fleet: &dyn FleetCauses) -> Option<Explanation> {
        match &object.detail {
            Detail::Instance(instance) if object.placement().is_some() => {
                explain_instance(state, object, instance, || fleet.explain_move(state, object))
            }
            _ => (!object.is_deleting()).then(|| fleet.explain_placement(state, object)),
        }
    }

    fn explain(&self, state: &State, object: &Object) -> Option<Explanation> {
        network::explain::explain(state, object).or_else(|| network::overlap::explain_overlap(state, object))
    }
}

impl SpecRules for InstanceSkuSpec {
    without!(zone, admit, usage, status, explain, dependents);

    fn meters(&self, _state: &State, object: &Object) -> Option<Meters> {
        annotated_price(object, MONTHLY_PRICE, INSTANCE)
    }

    fn check_deletion(&self, tx: &Tx, object: &Object) -> Result<(), Refusal> {
        check_price_unused(tx, object)
    }

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_range(faults, "/spec/vCPU", self.vcpu.into(), 1, 60);
        check_range(faults, "/spec/ram", self.ram.into(), 1, 65_536);
        let Some(gpus) = &self.gpu else { return };
        check_range(faults, "/spec/gpu/count", gpus.count.into(), 1, gpu::MAX_PER_INSTANCE.into());
        if let Err(error) = check_short_name(&gpus.model) {
            faults.add("/spec/gpu/model", error.to_string());
        }
        if let Some(vendor) = &gpus.vendor {
            check_text(faults, "/spec/gpu/vendor", vendor, 64);
        }
        if let Some(ram) = gpus.ram {
            check_range(faults, "/spec/gpu/ram", ram.into(), 1, 65_536);
        }
    }
}
