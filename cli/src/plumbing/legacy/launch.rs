//! Legacy `launch` and `restore`. Repeating either command resumes it.

use rempart_api::action::InstanceAction;
use rempart_api::workflow::{ChangeAction, Launch, Restore};
use rempart_api::{Kind, Urn, login};
use serde_json::{Value, json};

use super::network::{is_explicit, owned_by, public_ip};
use super::{LegacyRunner, image_source, local_reference, refuse_options, without_empty_fields};
use crate::commands::backup::{ready_status, restore_volume};
use crate::commands::launch::{check_workspace, find_sku, missing_ssh_key, storage_sku};
use crate::commands::power::request_action;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::preflight::check_writes;
use crate::plumbing::session::full_name;

impl LegacyRunner<'_> {
    pub(super) async fn launch(&mut self, instance: &Urn, launch: &Launch) -> Result<()> {
        let session = self.session;
        refuse_options(&[
            ("--boot-volume", launch.boot_volume.is_some()),
            ("--snapshot", launch.snapshot.is_some()),
            ("--backup", launch.backup.is_some()),
            ("--label", !launch.labels.is_empty()),
            ("--protect", launch.deletion_protection),
            ("--allow-web", launch.allow_web),
            ("--hardware-profile", launch.hardware_profile.is_some()),
            ("--watchdog", launch.watchdog),
        ])?;
        if let Some(name) = launch.ssh_key_names.first() {
            return Err(missing_ssh_key(name));
        }
        if !launch.create_workspace {
            check_workspace(session, instance).await?;
        }
        let (image, login_name, least_gb) =
            image_source(session, launch.image.as_deref().unwrap_or_default()).await?;
        let sku = find_sku(session, Kind::InstanceSku, launch.sku.as_deref()).await?;
        let volume_sku =
            local_reference(Kind::StorageSku, &storage_sku(session, launch.volume_sku.as_deref()).await?);
        let size_gb = launch.size_gb.map_or(least_gb, u64::from);
        if size_gb < least_gb {
            return Err(Failure::usage(format!("--size-gb {size_gb} is smaller than the image's disk"))
                .next(format!("Use --size-gb {least_gb} or more")));
        }
        let zone = match &launch.zone {
            Some(zone) => zone.clone(),
            None => self.first_zone().await?,
        };

        let mut writes = Vec::new();
        if launch.create_workspace {
            writes.push((instance.sibling(Kind::Workspace, instance.workspace()), json!({ "spec": {} })));
        }
        let boot = instance.sibling(Kind::BlockStorage, &format!("{}-boot", instance.name()));
        let spec = json!({ "sizeGB": size_gb, "skuRef": volume_sku, "sourceImageRef": image });
        writes.push((boot.clone(), json!({ "spec": spec })));
        for data in &launch.data_volumes {
            let urn = boot.with_name(&data.name);
            match data.size_gb {
                Some(size) => writes.push((urn, json!({ "spec": { "sizeGB": size, "skuRef": volume_sku } }))),
                None => drop(session.get(&urn).await?),
            }
        }
        let data: Vec<_> = launch.data_volumes.iter().map(|data| device(&data.name)).collect();
        let spec = json!({
            "skuRef": local_reference(Kind::InstanceSku, &sku),
            "zone": zone,
            "bootVolume": device(boot.name()),
            "dataVolumes": (!data.is_empty()).then_some(data),
            "sshKeys": (!launch.ssh_keys.is_empty()).then_some(&launch.ssh_keys),
            "userData": launch.user_data,
            "antiAffinityGroup": launch.anti_affinity_group,
        });
        let mut body = json!({ "annotations": { login::ANNOTATION: login_name }, "spec": spec });
        let address = launch.network.public_ip.then(|| public_ip(instance));
        let checked = writes.iter().cloned().chain(address).chain([(instance.clone(), body.clone())]);
        self.check_creations(checked.collect()).await?;

        for (urn, body) in &writes {
            self.ensure(urn, body).await?;
        }
        // An existing instance keeps its network unless the command names one.
        let keeps_network = !is_explicit(&launch.network) && session.find(instance).await?.is_some();
        let nic = if keeps_network { None } else { self.connect(instance, &zone, &launch.network).await? };
        body["spec"]["primaryNicRef"] = json!(nic.map(|nic| json!({ "resource": nic.to_string() })));
        self.ensure(instance, &body).await?;
        if !launch.stopped {
            request_action(session, instance, &InstanceAction::Start).await?;
            self.record(ChangeAction::Start, instance);
        }
        Ok(())
    }

    /// Restores an instance. Volumes are renamed after it: `db-1-data` of `db-1` becomes `db-2-data` of `db-2`.
    pub(super) async fn restore(&mut self, instance: &Urn, restore: &Restore) -> Result<()> {
        let session = self.session;
        refuse_options(&[
            ("--to-workspace", restore.backup_workspace.is_some()),
            ("--zone", restore.zone.is_some()),
            ("--start", restore.start),
        ])?;
        let backup = instance.sibling(Kind::Backup, &restore.backup);
        let status = ready_status(session, &backup).await?;
        let original = status
            .instance
            .ok_or_else(|| Failure::usage(format!("{} has no instance", full_name(&backup))))?;
        if session.find(instance).await?.is_some() {
            let why = format!("{} already exists and was not changed", full_name(instance));
            return Err(Failure::new(Exit::Refused, why).next("Choose another name"));
        }
        let mut devices = Vec::new();
        for volume in &status.volumes {
            let short = volume.name.strip_prefix(&format!("{}-", original.name));
            let short = short.filter(|short| status.volumes.iter().all(|other| other.name != *short));
            let part = if devices.is_empty() { "boot" } else { short.unwrap_or(&volume.name) };
            let urn = instance.sibling(Kind::BlockStorage, &format!("{}-{part}", instance.name()));
            restore_volume(session, &backup, volume, &urn, (None, restore.volume_sku.as_deref())).await?;
            self.record_created(&urn);
            devices.push(device(urn.name()));
        }
        let zone = self.first_zone().await?;
        let mut network = restore.network.clone();
        network.none |= !original.connected && !is_explicit(&network);
        // These backups do not record security groups, and the group `default` may be more open than the original ones.
        if !network.none && network.security_groups.is_empty() {
            let group = instance.sibling(Kind::SecurityGroup, &format!("{}-restored", instance.name()));
            self.ensure(&group, &owned_by(instance.workspace(), json!({ "rules": [], "ruleRefs": [] })))
                .await?;
            self.plan.warnings.push(format!(
                "the backup has no security groups, so the instance is in {}, which allows no traffic. To add rules: rempart edit \
                 security-group {}",
                full_name(&group),
                group.name()
            ));
            network.security_groups.push(group.name().to_owned());
        }
        let nic = self.connect(instance, &zone, &network).await?;
        let spec = json!({
            "skuRef": restore.sku.as_ref().map_or(json!(original.sku_ref), |sku| local_reference(Kind::InstanceSku, sku)),
            "zone": zone,
            "bootVolume": devices.first(),
            "dataVolumes": devices.get(1..),
            "primaryNicRef": nic.map(|nic| json!({ "resource": nic.to_string() })),
            "sshKeys": original.ssh_keys,
        });
        let annotations =
            login::annotated(&original.annotations).map(|name| json!({ login::ANNOTATION: name }));
        self.ensure(instance, &json!({ "annotations": annotations.unwrap_or(json!({})), "spec": spec })).await
    }

    /// Fails if the server would refuse to create one of the resources that do not exist yet.
    async fn check_creations(&self, writes: Vec<(Urn, Value)>) -> Result<()> {
        let mut missing = Vec::new();
        for (urn, body) in writes {
            if self.session.find(&urn).await?.is_none() {
                missing.push((urn, without_empty_fields(&body)));
            }
        }
        check_writes(self.session, "create", &missing).await
    }

    async fn first_zone(&self) -> Result<String> {
        let regions = self.session.list(Kind::Region, None).await?;
        let zone = regions.first().and_then(|region| region.spec["availableZones"][0].as_str());
        zone.map(str::to_owned).ok_or_else(|| Failure::failed("this region has no zone"))
    }
}

fn device(volume: &str) -> Value {
    json!({ "deviceRef": local_reference(Kind::BlockStorage, volume) })
}
