//! Adopts orphans: recreates resources for objects that exist only on a host, such as those created after a restored backup.
//!
//! ```text
//!   the host's last desired state ──> rows of the instance, of its volumes, and of its workspace if that has gone, too
//! ```
//!
//! Invariants: adoption never stops or starts a guest, and never takes a name, a volume or a host's report away from an existing
//! resource. Quotas are not checked, because the adopted objects already run.

use std::sync::Arc;

use rempart_api::compute::{InstanceSpec, PowerState, VolumeReference};
use rempart_api::fleet::{LastDesired, LastInstance, LastObject, LastVolume, Leftover, LeftoverPart as Part};
use rempart_api::hardware::{HardwareProfile, LeftoverHardware, PROFILE, SMBIOS_UUID, WATCHDOG};
use rempart_api::storage::BlockStorageSpec;
use rempart_api::workspace::WorkspaceSpec;
use rempart_api::{Kind, Phase, Reference, Urn, check_name};
use serde::de::DeserializeOwned;
use thin_vec::ThinVec;
use uuid::Uuid;

use super::{guest_on, is_unchecked_link};
use crate::core::answer::{Answer, Outcome};
use crate::core::command::AdoptCommand;
use crate::core::object::{
    CpuFeatures, CustomerKey, DesiredPower, Detail, Hardware, HardwareDisk, HostDetail, Object, Placement,
};
use crate::core::refusal::{Refusal, RefusalClass};
use crate::core::spec::Spec;
use crate::core::state::{SHARED_TENANT, canonical_tenant};
use crate::core::tx::{CREATED_PHASES, Tx};
use crate::core::version::ClusterVersion;

/// The host that has the orphan.
struct OrphanHost<'a> {
    host: &'a str,
    zone: &'a str,
    detail: &'a HostDetail,
}

impl Tx {
    pub(crate) fn adopt_orphan(&mut self, command: &AdoptCommand) -> Outcome {
        let AdoptCommand { host, uid, urn, workspace_uid } = command;
        if let Some(object) = self.state.by_uid(*uid).cloned() {
            if self.state.file_left_behind(&object, host).is_some() {
                return self.undo_recovery(&object, host, urn.as_ref());
            }
            return Err(Refusal::conflict(format!(
                "{uid} already belongs to {} and does not need to be adopted",
                object.urn
            )));
        }
        let row = self.expect(&Urn::global(Kind::Host, host))?;
        let (Spec::Host(spec), Detail::Host(detail)) = (&row.spec, &row.detail) else {
            return Err(Refusal::conflict(format!("{host} is not a host")));
        };
        if detail.is_revoked() || !detail.reachable {
            return Err(Refusal::conflict(format!(
                "host {host} is unreachable, so the state of the guest is unknown; try again when the host is back"
            )));
        }
        let orphan_host = OrphanHost { host, zone: &spec.zone, detail };
        let is_withheld =
            |left: &&Leftover| left.uid == *uid && left.last_desired.is_none() && !left.trouble.is_empty();
        if self.state.core().version >= ClusterVersion::WITH_WITHHELD_ORPHANS
            && let Some(left) = detail.report.leftovers.iter().find(is_withheld).filter(|left| !left.running)
        {
            return Err(Refusal::conflict(format!(
                "host {host} does not offer {uid} for adoption: {}",
                left.trouble
            )));
        }
        let (left, last) = orphan_host.find_orphan(*uid)?;
        // Adopted alone, the volume would look unused, and its tenant might delete it.
        if let Some(guest) = guest_on(detail, *uid).filter(|guest| guest.running) {
            return Err(Refusal::conflict(format!(
                "{uid} is a disk of the running guest {host}:{}; adopt that guest, which also adopts its disks",
                guest.uid
            )));
        }
        let urn = self.adopted_urn(&orphan_host, *uid, last, urn.as_ref(), *workspace_uid)?;
        match &last.object {
            LastObject::Volume(volume) => self.adopt_volume(&orphan_host, left, last, volume, urn)?,
            LastObject::Instance(instance) => self.adopt_instance(&orphan_host, left, last, instance, urn)?,
        }
        // Cancel the host's pending orders for objects that now have a resource.
        let mut changed = (*row).clone();
        if let Detail::Host(detail) = &mut changed.detail {
            detail.orders.retain(|ordered, _| self.state.by_uid(*ordered).is_none());
        }
        if changed != *row {
            self.write(changed);
        }
        Ok(Answer::Accepted)
    }

    /// Chooses and validates the orphan's URN, and recreates its workspace if necessary.
    fn adopted_urn(
        &mut self,
        orphan_host: &OrphanHost<'_>,
        uid: Uuid,
        last: &LastDesired,
        wanted: Option<&Urn>,
        workspace_uid: Uuid,
    ) -> Result<Urn, Refusal> {
        let kind = match &last.object {
            LastObject::Volume(_) => Kind::BlockStorage,
            LastObject::Instance(_) => Kind::Instance,
        };
        let Some(urn) = wanted.cloned().or_else(|| former_urn(last)) else {
            return Err(Refusal::conflict(format!(
                "host {} has no record of the owner of {uid}; specify the {kind} to adopt it as",
                orphan_host.host
            )));
        };
        let urn = urn.with_tenant(canonical_tenant(urn.tenant()));
        if urn.kind() != kind {
            return Err(Refusal::conflict(format!("{uid} is of kind {kind}, but {urn} is not")));
        }
        check_name(urn.name()).map_err(|error| Refusal::conflict(format!("{urn}: {error}")))?;
        if self.state.get(&urn).is_some() {
            return Err(Refusal::conflict(format!(
                "{urn} already exists; adopt this one under a different name"
            )));
        }
        let workspace = Urn::in_tenant(Kind::Workspace, urn.tenant(), urn.workspace());
        if self.state.get(&workspace).is_none() {
            self.check_parent(&workspace)?;
            self.check_fresh(workspace_uid)?;
            let created =
                self.new_object(workspace, workspace_uid, WorkspaceSpec::default().into(), &CREATED_PHASES);
            self.write(created);
        }
        self.check_parent(&urn)?;
        Ok(urn)
    }

    fn adopt_volume(
        &mut self,
        orphan_host: &OrphanHost<'_>,
        left: &Leftover,
        last: &LastDesired,
        volume: &LastVolume,
        urn: Urn,
    ) -> Result<(), Refusal> {
        orphan_host.check_has_part(left, Part::Volume)?;
        if self.state.core().version >= ClusterVersion::WITH_WITHHELD_ORPHANS
            && is_unchecked_link(orphan_host.detail, left)
        {
            return Err(Refusal::conflict(format!(
                "host {} is fenced, and cannot check the data of {}; try again when its fence is lifted",
                orphan_host.host, left.uid
            )));
        }
        let is_same_tenant = former_urn(last).is_some_and(|former| former.tenant() == urn.tenant());
        let sku_ref = match last.sku_ref.clone().filter(|_| is_same_tenant) {
            Some(known) => known,
            None => self.fallback_sku(Kind::StorageSku, &urn, |_| true).ok_or_else(|| {
                Refusal::conflict(format!("{urn} requires a storage SKU, but none exists; create one first"))
            })?,
        };
        let spec = BlockStorageSpec {
            size_gb: volume.size_gb,
            sku_ref,
            source_image_ref: volume.source_image_ref.clone().filter(|_| is_same_tenant).map(Box::new),
        };
        if let Some(key) = volume.workspace_key
            && self.state.by_uid(key).is_none_or(|key| key.urn.tenant() != urn.tenant())
        {
            return Err(Refusal::conflict(message!(
                "key.orphan-without-key",
                "tenant {} does not have the workspace key of {}; unless that was destroyed, restore a newer backup of the control plane",
                urn.tenant(),
                left.uid
            )));
        }
        let placement = self.adopted_placement(orphan_host, last);
        let mut object = self.new_object(urn, left.uid, spec.into(), &CREATED_PHASES);
        if let Detail::Volume(detail) = &mut object.detail {
            detail.content = volume.content.clone().map(Arc::new);
            detail.boot = volume.boot;
            detail.encrypted = volume.encrypted;
            detail.workspace_key = volume.workspace_key;
            detail.pool = volume.pool.clone().map(Box::new);
            detail.customer_key = volume
                .customer_key
                .clone()
                .map(|recipient| Box::new(CustomerKey { recipient, secret: String::new() }));
            detail.work.bind(placement.host, placement.epoch);
        }
        self.write(object);
        Ok(())
    }

    fn adopt_instance(
        &mut self,
        orphan_host: &OrphanHost<'_>,
        left: &Leftover,
        last: &LastDesired,
        instance: &LastInstance,
        urn: Urn,
    ) -> Result<(), Refusal> {
        orphan_host.check_has_part(left, Part::Domain)?;
        if left.running && self.state.is_suspended(urn.tenant()) {
            return Err(Refusal::conflict(format!(
                "tenant {} is suspended, so its guests would be powered off; lift the suspension first",
                urn.tenant()
            )));
        }
        let hardware = hardware(orphan_host.host, left.uid, instance)?;
        let mut volumes = Vec::with_capacity(instance.disks.len());
        for disk in &instance.disks {
            let volume = self.adopt_disk(orphan_host, disk.volume, instance, &urn)?;
            let same_workspace = (volume.tenant(), volume.workspace()) == (urn.tenant(), urn.workspace());
            let name = if same_workspace { volume.resource() } else { volume.to_string() };
            volumes.push(VolumeReference { device_ref: Reference::new(name), bus: None });
        }
        let mut volumes = volumes.into_iter();
        let Some(boot_volume) = volumes.next() else {
            return Err(Refusal::conflict(format!(
                "host {} reports no disks for {}, so there is nothing to adopt",
                orphan_host.host, left.uid
            )));
        };
        let has_size = |sku: &Spec| matches!(sku, Spec::InstanceSku(sku) if sku.vcpu == instance.vcpus && u64::from(sku.ram) << 10 == instance.memory_mib && sku.gpu.as_ref().map(Into::into) == instance.gpus);
        let is_same_tenant = former_urn(last).is_some_and(|former| former.tenant() == urn.tenant());
        let sku_ref = match last.sku_ref.clone().filter(|_| is_same_tenant) {
            Some(known) => known,
            None => self.fallback_sku(Kind::InstanceSku, &urn, has_size).ok_or_else(|| {
                Refusal::conflict(format!(
                    "no instance SKU matches the {} vCPUs and {} MiB of memory of {urn}; create one first",
                    instance.vcpus, instance.memory_mib
                ))
            })?,
        };
        let spec = InstanceSpec {
            sku_ref,
            zone: orphan_host.zone.into(),
            boot_volume,
            data_volumes: (volumes.len() > 0).then(|| volumes.collect()),
            primary_nic_ref: None,
            additional_nic_refs: None,
            security_group_ref: None,
            ssh_keys: None,
            user_data: None,
            anti_affinity_group: None,
        };
        let placement = self.adopted_placement(orphan_host, last);
        let mut object = self.new_object(urn, left.uid, spec.into(), &[Phase::Pending, Phase::Creating]);
        let devices = orphan_host.detail.report.leftover_hardware.get(&left.uid.to_string());
        let LeftoverHardware { profile, revision, watchdog, smbios_uuid } =
            devices.copied().unwrap_or_default();
        if profile != HardwareProfile::default() {
            object.set_extension(PROFILE, profile.name());
        }
        if let Some(uuid) = smbios_uuid {
            object.set_extension(SMBIOS_UUID, &uuid.to_string());
        }
        if watchdog {
            object.set_extension(WATCHDOG, "on");
        }
        if let Detail::Instance(detail) = &mut object.detail {
            detail.epoch = placement.epoch;
            detail.work.bind(placement.host, placement.epoch);
            detail.hardware = Some(Hardware { revision, ..hardware });
            // Keep the current generation: a host executes each generation once.
            let generation = instance.power_generation;
            detail.power = DesiredPower { on: left.running, generation, restart: false };
            detail.executed_power_generation = generation;
            detail.power_state = if left.running { PowerState::On } else { PowerState::Off };
            detail.power_state_since = left.running.then_some(self.now);
            detail.adopted = true;
        }
        self.write(object);
        Ok(())
    }

    /// Returns the URN of one of the guest's volumes, recreating its resource if necessary.
    fn adopt_disk(
        &mut self,
        orphan_host: &OrphanHost<'_>,
        uid: Uuid,
        instance: &LastInstance,
        user: &Urn,
    ) -> Result<Urn, Refusal> {
        if let Some(volume) = self.state.by_uid(uid).cloned() {
            self.check_free(orphan_host, &volume, user)?;
            return Ok(volume.urn.clone());
        }
        let (left, last) = orphan_host.find_orphan(uid)?;
        let LastObject::Volume(volume) = &last.object else {
            return Err(Refusal::conflict(format!("{uid} on {} is not a volume", orphan_host.host)));
        };
        // Use its former name if that is free, otherwise one derived from the serial that the guest sees.
        let serial = HardwareDisk { volume: uid, slot: 0 }.serial();
        let is_free = |urn: &Urn| {
            urn.tenant() == user.tenant()
                && self.state.get(urn).is_none()
                && urn.parent().is_some_and(|parent| self.state.get(&parent).is_some())
        };
        let urn = former_urn(last).filter(|urn| urn.kind() == Kind::BlockStorage).filter(is_free);
        let urn = urn.unwrap_or_else(|| user.sibling(Kind::BlockStorage, &format!("disk-{serial}")));
        let boots = instance.disks.first().is_some_and(|first| first.volume == uid);
        let volume = LastVolume { boot: volume.boot.or(boots.then_some(instance.boot)), ..volume.clone() };
        self.check_parent(&urn)?;
        self.adopt_volume(orphan_host, left, last, &volume, urn.clone())?;
        Ok(urn)
    }

    /// Checks that an existing volume may be attached to the adopted guest.
    fn check_free(&self, orphan_host: &OrphanHost<'_>, volume: &Object, user: &Urn) -> Result<(), Refusal> {
        let urn = &volume.urn;
        let is_on_host = volume.placement().is_some_and(|placement| *placement.host == *orphan_host.host);
        let why = if volume.is_deleting() {
            "is being deleted".to_owned()
        } else if urn.kind() != Kind::BlockStorage || !is_on_host {
            format!("is not on host {}", orphan_host.host)
        } else if urn.tenant() != user.tenant() {
            "belongs to another tenant".to_owned()
        } else if let Some(other) = self.state.referrers(urn).next() {
            format!("is attached to {}", other.urn)
        } else {
            return Ok(());
        };
        Err(Refusal::conflict(format!("the guest uses {urn} as a disk, but that volume {why}")))
    }

    /// Returns a placement whose epoch is above any that the host has seen for the object.
    fn adopted_placement(&self, orphan_host: &OrphanHost<'_>, last: &LastDesired) -> Placement {
        let epoch = self.state.first_epoch().max(last.epoch.saturating_add(1));
        Placement { host: self.state.shared_name(orphan_host.host), epoch }
    }

    /// Chooses a SKU for `urn` when its original one is unknown, from its tenant's catalogue or the shared one.
    fn fallback_sku(&self, kind: Kind, urn: &Urn, fits: impl Fn(&Spec) -> bool) -> Option<Reference> {
        let catalogues = [urn.tenant(), SHARED_TENANT];
        let listed = catalogues.into_iter().flat_map(|tenant| self.state.of_tenant(kind, tenant));
        let mut skus = self.state.default_sku(kind, urn.tenant()).into_iter().chain(listed);
        let sku = skus.find(|sku| !sku.is_deleting() && fits(&sku.spec))?;
        Some(Reference::new(sku.urn.to_string()))
    }
}

impl OrphanHost<'_> {
    /// Returns the host's report of an orphan, and the orphan's last desired state.
    fn find_orphan(&self, uid: Uuid) -> Result<(&Leftover, &LastDesired), Refusal> {
        let host = self.host;
        let left = self.detail.report.leftovers.iter().find(|left| left.uid == uid);
        let left = left.ok_or_else(|| {
            let message = format!("host {host} has not reported an orphan with uid {uid}");
            Refusal::new(RefusalClass::NotFound, message)
        })?;
        if self.detail.orders.contains_key(&uid) && !left.running {
            return Err(Refusal::conflict(format!(
                "host {host} was ordered to quarantine {uid}; move its files back manually on the host"
            )));
        }
        let last = left.last_desired.as_deref().ok_or_else(|| {
            Refusal::conflict(format!(
                "host {host} has no record of the spec of {uid}: its agent is older than this controller or has lost its \
                 ledger; upgrade the agent, or recover the data manually"
            ))
        })?;
        Ok((left, last))
    }

    fn check_has_part(&self, left: &Leftover, part: Part) -> Result<(), Refusal> {
        if left.parts.contains(&part) {
            return Ok(());
        }
        let missing = if part == Part::Domain { "no domain" } else { "no volume file at the expected path" };
        Err(Refusal::conflict(format!(
            "host {} has {missing} for {}; if it was quarantined, move it back manually on the host",
            self.host, left.uid
        )))
    }
}

/// Returns the orphan's former URN.
fn former_urn(last: &LastDesired) -> Option<Urn> {
    last.reference.as_deref()?.parse().ok()
}

fn hardware(host: &str, uid: Uuid, instance: &LastInstance) -> Result<Hardware, Refusal> {
    fn parse_name<T: DeserializeOwned>(name: &str) -> Option<T> {
        serde_json::from_value(name.into()).ok()
    }
    let LastInstance { machine, cpu_model, cpu_features, boot, vcpus, memory_mib, disks, .. } = instance;
    let (Some(machine), Some(cpu_model)) = (parse_name(machine), parse_name(cpu_model)) else {
        return Err(Refusal::conflict(format!(
            "{uid} on {host} has machine type {machine:?} and CPU model {cpu_model:?}, which these controllers do not support"
        )));
    };
    let disks = disks.iter().map(|disk| HardwareDisk { volume: disk.volume, slot: disk.slot }).collect();
    Ok(Hardware {
        machine,
        cpu_model,
        cpu_features: CpuFeatures::among(cpu_features),
        firmware: *boot,
        vcpus: *vcpus,
        memory_mib: *memory_mib,
        disks,
        nics: ThinVec::new(),
        gpus: instance.gpus.clone().map(Box::new),
        revision: 0,
    })
}
