//! The instance for a foreign guest: plans it, prints what the guest gets and loses, and creates it.

use rempart_api::compute::MAX_NICS;
use rempart_api::hardware::{HardwareProfile, PROFILE, SMBIOS_UUID};
use rempart_api::{Kind, Reference, ResourceView, Urn};
use rempart_foreign_vm::Guest;
use serde_json::{Value, json};

use super::backup::Backup;
use super::disk::MAX_STATE_BYTES;
use super::network::{self, PlannedNic};
use super::volumes::{self, PlannedVolume};
use super::{Context, firmware, hardware, volumes_of};
use crate::commands::export::BOOT;
use crate::commands::import::{check_owned, identity, set_entry};
use crate::plumbing::catalogue::find_sku;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::referred;
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::wait::{self, Goal, WaitOptions};

/// Seconds to wait until an instance has a host, and that has created its volumes.
const HOST_TIMEOUT_S: u64 = 600;

/// An instance that an import creates.
pub(super) struct PlannedInstance {
    pub(super) urn: Urn,
    pub(super) body: Value,
    pub(super) guest: Guest,
    pub(super) profile: HardwareProfile,
    /// The boot volume comes first, unless a disk has an obstacle.
    pub(super) volumes: Vec<PlannedVolume>,
    pub(super) nics: Vec<PlannedNic>,
}

impl PlannedInstance {
    /// Plans the instance, and prints the plan. Adds each reason against its import to `obstacles`, so that the user sees them all.
    pub(super) async fn new(
        context: &Context<'_>,
        urn: Urn,
        guest: Guest,
        obstacles: &mut Vec<String>,
    ) -> Result<PlannedInstance> {
        let profile = context.options.hardware_profile.unwrap_or_else(|| hardware::closest_profile(&guest));
        let nics = guest
            .nics
            .iter()
            .enumerate()
            .map(|(position, nic)| PlannedNic::new(context, &urn, &guest, position, nic))
            .collect();
        let body = json!({ "spec": { "zone": context.zone()? } });
        let mut instance = PlannedInstance { urn, body, guest, profile, volumes: Vec::new(), nics };
        instance.add_hardware(context, obstacles).await?;
        let mut losses = instance.add_volumes(context, obstacles).await?;
        for nic in &instance.nics {
            context.print(&nic.describe(hardware::nic_model(profile)))?;
        }
        if instance.nics.len() > MAX_NICS {
            let (name, count) = (instance.urn.name(), instance.nics.len());
            obstacles.push(format!(
                "{name} has {count} NICs, but an instance has at most {MAX_NICS}. Leave some out with --omit"
            ));
        }
        losses.extend(hardware::losses(&instance.guest, profile));
        losses.extend(firmware::losses(&instance));
        losses.extend(instance.identity_losses(context));
        losses.iter().try_for_each(|loss| context.print(&format!("- without {loss}")))?;
        Ok(instance)
    }

    async fn add_hardware(&mut self, context: &Context<'_>, obstacles: &mut Vec<String>) -> Result<()> {
        let (guest, vcpus, memory_gb) = (&self.guest, self.guest.vcpus, hardware::memory_gb(&self.guest));
        let sku = match &context.options.sku {
            Some(name) => find_sku(context.session, Kind::InstanceSku, Some(name)).await?,
            None => context.catalog.size(vcpus, memory_gb).map(str::to_owned).unwrap_or_else(|failure| {
                obstacles.push(failure.next("To use a smaller one, add --sku").text);
                "none".to_owned()
            }),
        };
        self.body["spec"]["skuRef"] = json!({ "resource": format!("skus/{sku}") });
        let (name, firmware) = (full_name(&self.urn), if guest.uefi { "UEFI" } else { "BIOS" });
        context.print(&format!(
            "{name} will be created with {vcpus} CPUs, {memory_gb} GB of memory (SKU {sku}), {firmware}, and:"
        ))?;
        let offered = context
            .catalog
            .dimensions(&self.body)
            .filter(|offered| *offered != (vcpus.into(), memory_gb.into()));
        if let Some((vcpus, memory_gb)) = offered {
            context.print(&format!("- the {vcpus} CPUs and {memory_gb} GB of that SKU instead"))?;
        }
        if self.profile != HardwareProfile::default() {
            set_entry(&mut self.body, "extensions", PROFILE, self.profile.name());
        }
        let extras = match (
            self.profile.is_windows(),
            guest.uefi,
            guest.secure_boot || guest.uefi_variables.is_some(),
        ) {
            (false, ..) => "",
            (true, false, _) => ", with a TPM",
            (true, true, true) => ", with Secure Boot and a TPM",
            (true, true, false) => ", with a TPM and Secure Boot, which the guest has not used so far",
        };
        context.print(&format!("- the hardware profile {}{extras}", self.profile.name()))?;
        if let Some(uuid) = guest.smbios_uuid {
            set_entry(&mut self.body, "extensions", SMBIOS_UUID, &uuid.to_string());
            context.print(&format!("- the SMBIOS UUID {uuid}"))?;
        }
        Ok(())
    }

    /// Plans the volumes, and returns the disk serials that are lost.
    async fn add_volumes(
        &mut self,
        context: &Context<'_>,
        obstacles: &mut Vec<String>,
    ) -> Result<Vec<String>> {
        let (disks, mut losses) = (&self.guest.disks, Vec::new());
        for (position, disk) in disks.iter().enumerate() {
            let (label, bus) = (&disk.label, hardware::bus(self.profile, position).name());
            match PlannedVolume::new(context, &self.urn, &self.guest, position, &self.volumes).await {
                Ok(mut volume) => {
                    losses.extend(identity::keep_serial(&mut volume.body, &disk.serial));
                    context.print(&volume.describe(bus))?;
                    self.volumes.push(volume);
                }
                Err(failure) => {
                    context.print(&format!("- disk {label}, which cannot be imported yet"))?;
                    let next = format!(
                        "Name its file with --disk {label}=FILE, or leave it out with --omit {label}"
                    );
                    obstacles.push(sanitise(&format!(
                        "disk {label} of {}: {}",
                        self.urn.name(),
                        failure.next(next).text
                    )));
                }
            }
        }
        if !self.guest.has_boot_order && disks.iter().any(|disk| disk.bus != disks[0].bus) {
            context.print(&format!(
                "- {} as the boot disk, although the source names none; --boot-disk chooses another",
                disks[0].label
            ))?;
        }
        let devices: Vec<Value> = self
            .volumes
            .iter()
            .map(|volume| json!({ "deviceRef": Reference::to_urn(&volume.urn) }))
            .collect();
        (self.body["spec"]["bootVolume"], self.body["spec"]["dataVolumes"]) =
            (json!(devices.first()), json!(devices.get(1..)));
        Ok(losses)
    }

    fn identity_losses(&self, context: &Context<'_>) -> Vec<String> {
        let (nics, mut losses) = (&self.guest.nics, Vec::new());
        let disconnected = nics.iter().filter(|nic| nic.is_disconnected);
        losses.extend(disconnected.map(|nic| {
            format!("the disconnected state of {0}: to keep it off the network, add --omit {0}", nic.label)
        }));
        if self.nics.iter().any(|nic| !nic.keeps_addresses(context)) {
            losses.push("its IP addresses and the names of its interfaces: enable DHCP on all of them, or add --address".to_owned());
        } else if !nics.is_empty() {
            losses.push(
                "the names of its interfaces: match them by MAC address, or a static address is not applied"
                    .to_owned(),
            );
        }
        let identity =
            if self.guest.smbios_uuid.is_some() { "its instance-id" } else { "its UUID and instance-id" };
        losses.push(format!(
            "{identity}: cloud-init, if installed, creates new SSH host keys and may set the hostname"
        ));
        losses
    }

    /// Returns the volumes and the instance, in the order of their creation.
    pub(super) fn writes(&self) -> impl Iterator<Item = (&Urn, &Value)> {
        self.volumes.iter().map(|volume| (&volume.urn, &volume.body)).chain([(&self.urn, &self.body)])
    }

    /// Returns the devices that must be unpacked from the backup: those with the state of the firmware.
    pub(super) fn backup_devices(&self, backup: &Backup) -> Vec<u8> {
        let files = self.guest.uefi_variables.iter().chain(&self.guest.tpm_state);
        let states = files.filter_map(|file| backup.device(file));
        states.filter(|(_, size_bytes)| *size_bytes <= MAX_STATE_BYTES).map(|(id, _)| id).collect()
    }

    /// Refuses to resume an import with options that contradict what it has created.
    pub(super) async fn check_same_plan(&self, context: &Context<'_>) -> Result<()> {
        let Some(existing) = context.session.find(&self.urn).await? else { return Ok(()) };
        let Some(difference) = self.difference_from(context, &existing).await? else { return Ok(()) };
        let next = format!(
            "Repeat it with the same options, or start again after rempart remove {}",
            self.urn.name()
        );
        Err(Failure::new(
            Exit::Refused,
            format!("the import of {} began with {difference}", full_name(&self.urn)),
        )
        .next(next))
    }

    async fn difference_from(
        &self,
        context: &Context<'_>,
        existing: &ResourceView,
    ) -> Result<Option<&'static str>> {
        let name =
            |reference: &Value, kind| referred(reference, kind, &self.urn).map(|urn| urn.name().to_owned());
        let has_same_sku = |view: &ResourceView, body: &Value, kind| {
            name(&view.spec["skuRef"], kind) == name(&body["spec"]["skuRef"], kind)
        };
        let has_same = |key: &str| json!(existing.extensions)[key] == self.body["extensions"][key];
        let nics = existing.spec["additionalNicRefs"].as_array().map_or(0, Vec::len)
            + usize::from(!existing.spec["primaryNicRef"].is_null());
        let mut comparisons = vec![
            (has_same_sku(existing, &self.body, Kind::InstanceSku), "another SKU"),
            (existing.spec["zone"] == self.body["spec"]["zone"], "another zone"),
            (has_same(PROFILE), "another hardware profile"),
            (has_same(SMBIOS_UUID), "another SMBIOS UUID"),
            (nics == self.nics.len(), "other NICs"),
            (
                volumes_of(&self.urn, existing).eq(self.volumes.iter().map(|volume| volume.urn.clone())),
                "other disks",
            ),
        ];
        for volume in &self.volumes {
            let Some(view) = context.session.find(&volume.urn).await? else { continue };
            comparisons.extend([
                (view.spec["sizeGB"] == volume.body["spec"]["sizeGB"], "other disks"),
                (has_same_sku(&view, &volume.body, Kind::StorageSku), "another storage SKU"),
                (json!(view.annotations)[BOOT] == volume.body["annotations"][BOOT], "another firmware"),
            ]);
        }
        Ok(comparisons.into_iter().find_map(|(is_same, difference)| (!is_same).then_some(difference)))
    }

    pub(super) async fn create(mut self, context: &Context<'_>) -> Result<()> {
        let mark = context.source.mark_of(&self.guest);
        // The NICs come before the slow uploads, because they may be refused.
        network::create(context, &mut self).await?;
        for volume in &mut self.volumes {
            volume.create(context, &self.guest).await?;
        }
        let streamed: Vec<_> = self.volumes.iter().filter(|volume| volume.is_streamed).collect();
        if streamed.is_empty() {
            context.session.create(&self.urn, &self.body).await?;
        } else {
            // The instance comes before the data, because its placement chooses the host of its volumes.
            if let Some(existing) = context.session.create_or_find(&self.urn, &self.body).await? {
                check_owned(&self.urn, &existing, &mark)?;
            }
            let fill = async {
                let options = WaitOptions { no_wait: false, timeout: Some(HOST_TIMEOUT_S) };
                wait::until(context.session, &self.urn, Goal::Active, options)
                    .await
                    .map_err(wait::cancelled)?;
                volumes::fill(context, &streamed).await
            };
            let name = full_name(&self.urn);
            fill.await.map_err(|failure| {
                failure.next(format!("Until you repeat the command to resume, {name} cannot start"))
            })?;
        }
        context.session.screen.note(&format!(
            "Created {}. To start it: rempart start {}",
            full_name(&self.urn),
            self.urn.name()
        ));
        Ok(())
    }
}
