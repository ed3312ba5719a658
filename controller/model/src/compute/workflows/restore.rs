//! The `restore` workflow: recreates an instance from its backup, as the same instance.
//!
//! It gets its labels, anti-affinity group, security groups and disk serials back, and its addresses where they are free. Its host
//! restores the UEFI variables with the boot volume. User data is secret, and is not in the backup.

mod groups;
mod in_place;
mod nics;

use rempart_api::compute::InstanceSpec;
use rempart_api::portability::INSTANCE_ID;
use rempart_api::ssh_key::without_damaged_keys;
use rempart_api::workflow::Restore;
use rempart_api::{Kind, Urn};
use serde_json::json;

use super::launch::{CopySource, asks_for_nic, protect, spec_with_volumes};
use crate::core::command::PutCommand;
use crate::core::object::{Detail, SavedMetadata};
use crate::core::planner::lookup::{absolute, named, relative, workspace_of};
use crate::core::planner::{Plan, Planner, Rehearsal as _};
use crate::core::refusal::Refusal;
use crate::core::state::permissions::VerbSet;
use groups::RestoredGroups;

fn apply_metadata(put: &mut PutCommand, saved: &SavedMetadata) {
    put.labels.clone_from(&saved.labels);
    put.annotations.extend(saved.annotations.clone());
    put.extensions.extend(saved.extensions.clone());
    if saved.protected {
        protect(put);
    }
}

impl Plan<Box<Restore>, InstanceSpec> for Planner<'_> {
    fn plan(&mut self, instance: &Urn, request: &Box<Restore>) -> Result<(), Refusal> {
        let asks_for_nic = asks_for_nic(&request.network)?;
        self.existing(&workspace_of(instance))?;
        let backup = self.backup_to_restore(&self.backup_urn(instance, request)?)?;
        let Detail::Backup(detail) = &backup.detail else { return Err(Refusal::not_found(&backup.urn)) };
        let Some(original) = &detail.instance else {
            let why = message!(
                "restore.single-volume",
                "{} holds a single volume; restore that volume, or launch an instance from the backup",
                backup.urn
            );
            return Err(Refusal::invalid_at("/backup", why));
        };
        if request.in_place {
            return self.restore_in_place(instance, &backup, detail, request);
        }
        if request.keep_volumes {
            return Err(Refusal::invalid_at(
                "/keepVolumes",
                message!("restore.only-in-place", "applies only to a restore in place"),
            ));
        }
        self.check_free(instance)?;
        let settings = detail.settings.as_deref();

        let sku = request.volume_sku.as_deref();
        let sku =
            sku.map(|name| self.sku(instance, Kind::StorageSku, "/volumeSku", Some(name))).transpose()?;
        let mut volumes = Vec::new();
        let copies =
            CopySource::of_backup(&backup.urn, detail, instance).copies(self, instance, sku.as_ref())?;
        for (position, (mut put, disk)) in copies.into_iter().zip(detail.disks()).enumerate() {
            // Configurations and schedules know the volumes of the same instance by their original names.
            let original_urn = put.urn.with_name(disk.volume.name());
            if instance.name() == original.name && self.state().get(&original_urn).is_none() {
                put.urn = original_urn;
            }
            // The volumes of the original may still exist.
            put.urn = self.free_name(&put.urn);
            settings
                .and_then(|settings| settings.volumes.get(position))
                .inspect(|saved| apply_metadata(&mut put, saved));
            volumes.push(put.urn.clone());
            self.create(put, Some(instance))?;
        }

        let original_zone =
            settings.map(|settings| settings.zone.clone()).filter(|zone| self.state().zones().contains(zone));
        let zone = request.zone.clone().or(original_zone).unwrap_or_else(|| self.default_zone(&[]));
        let mut spec = spec_with_volumes(&volumes);
        for (position, bus) in
            settings.iter().flat_map(|settings| &settings.buses).take(volumes.len()).enumerate()
        {
            let disk =
                if position == 0 { &mut spec["bootVolume"] } else { &mut spec["dataVolumes"][position - 1] };
            disk["type"] = json!(bus);
        }
        spec["skuRef"] = match &request.sku {
            Some(name) => relative(&self.sku(instance, Kind::InstanceSku, "/sku", Some(name))?),
            None => json!(original.sku_ref),
        };
        spec["zone"] = json!(zone);
        let keys: Vec<_> = original.ssh_keys.iter().filter_map(|key| without_damaged_keys(key)).collect();
        spec["sshKeys"] = json!(Some(keys).filter(|keys| !keys.is_empty()));
        spec["antiAffinityGroup"] =
            json!(settings.and_then(|settings| settings.anti_affinity_group.as_ref()));

        let mut groups =
            RestoredGroups::new(instance, &backup.urn, settings.map_or(&[], |settings| &settings.groups));
        let saved_nics = settings.map_or(&[][..], |settings| &settings.nics);
        let target =
            nics::Target { instance, original: &original.name, zone: &zone, options: &request.network };
        let nics = match saved_nics {
            _ if request.network.none => Vec::new(),
            [] if original.connected || asks_for_nic => {
                vec![self.create_unrecorded_nic(&target, &mut groups)?]
            }
            saved => self.restore_nics(&target, saved, &mut groups)?,
        };
        if let Some(group) = settings.and_then(|settings| settings.security_group.as_ref()) {
            spec["securityGroupRef"] = absolute(&groups.restore(self, group)?);
        }
        spec["primaryNicRef"] = json!(nics.first().map(absolute));
        spec["additionalNicRefs"] =
            json!(Some(Vec::from_iter(nics.iter().skip(1).map(absolute))).filter(|more| !more.is_empty()));

        let mut put = self.put(instance, &spec)?;
        put.annotations.clone_from(&original.annotations);
        if let Some(settings) = settings {
            apply_metadata(&mut put, &settings.metadata);
            self.eject_unavailable_cd(&mut put);
            let has_original = self.live(&backup.urn.sibling(Kind::Instance, &original.name)).is_some();
            self.withhold_member_labels(&mut put, has_original);
            // cloud-init binds its network configuration to MAC addresses, and renews it only for a new instance-id.
            let macs = nics.iter().filter_map(|nic| match &self.state().get(nic)?.detail {
                Detail::Nic(nic) => Some(nic.mac),
                _ => None,
            });
            if macs.eq(saved_nics.iter().map(|nic| nic.mac)) {
                put.extensions.insert(INSTANCE_ID.to_owned(), settings.instance_id.clone());
            }
        }
        self.create(put, None)?;
        self.warn_if_unplaceable(instance);
        if request.start { self.start(instance) } else { Ok(()) }
    }
}

impl Planner<'_> {
    fn backup_urn(&self, instance: &Urn, request: &Restore) -> Result<Urn, Refusal> {
        let own = named(instance, Kind::Backup, "/backup", &request.backup)?;
        let Some(workspace) =
            request.backup_workspace.as_deref().filter(|name| *name != instance.workspace())
        else {
            return Ok(own);
        };
        rempart_api::check_short_name(workspace)
            .map_err(|error| Refusal::invalid_at("/backupWorkspace", error.to_string()))?;
        let backup = Urn::in_workspace(Kind::Backup, instance.tenant(), workspace, own.name());
        self.authorise(&backup, VerbSet::PUT, "copy")?;
        Ok(backup)
    }
}
