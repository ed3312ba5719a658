//! Exports the files needed to run an instance without Rempart: a libvirt domain and a cloud-init seed.

use std::collections::BTreeSet;

use rempart_api::hardware::{HardwareProfile, has_watchdog, smbios_uuid};
use rempart_api::portability::FIRMWARE;
use rempart_api::{Kind, ResourceView, Timestamp, Urn};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::libvirt::{VirtualHardware, domain};
use super::manifest::ExportedInstance;
use super::{Exporter, Resources, referred};
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::quantity::now_ms;

/// Volume annotation that records the firmware when no source image provides it.
pub(crate) const BOOT: &str = "rempart.boot";

type ResourceList = Vec<(Urn, ResourceView)>;

/// Returns the volumes of an instance, the boot volume first.
pub(crate) fn volumes(instance: &Urn, view: &ResourceView) -> Vec<Urn> {
    let data = view.spec["dataVolumes"].as_array();
    let all = std::iter::once(&view.spec["bootVolume"]).chain(data.into_iter().flatten());
    all.filter_map(|one| referred(&one["deviceRef"], Kind::BlockStorage, instance)).collect()
}

/// Returns the NICs of an instance, the primary one first.
fn nics(instance: &Urn, view: &ResourceView) -> Vec<Urn> {
    let more = view.spec["additionalNicRefs"].as_array();
    let all = std::iter::once(&view.spec["primaryNicRef"]).chain(more.into_iter().flatten());
    all.filter_map(|one| referred(one, Kind::Nic, instance)).collect()
}

/// Keeps the `chosen` instances, the resources that they use, and shared resources such as networks.
pub(super) fn only(found: ResourceList, chosen: &[String]) -> Result<ResourceList> {
    let is_chosen = |urn: &Urn| chosen.iter().any(|name| name == urn.name());
    let by_urn: Resources<'_> = found.iter().map(|(urn, view)| (urn, view)).collect();
    let mut used = BTreeSet::new();
    for (urn, view) in found.iter().filter(|(urn, _)| urn.kind() == Kind::Instance && is_chosen(urn)) {
        used.insert(urn.clone());
        used.extend(volumes(urn, view));
        for nic in nics(urn, view) {
            let view = by_urn.get(&nic).copied();
            let addresses = view.and_then(|view| view.spec["publicIpRefs"].as_array());
            used.extend(
                addresses.into_iter().flatten().filter_map(|one| referred(one, Kind::PublicIp, &nic)),
            );
            used.insert(nic);
        }
    }
    if let Some(name) =
        chosen.iter().find(|name| !used.iter().any(|urn| urn.kind() == Kind::Instance && urn.name() == *name))
    {
        return Err(Failure::new(Exit::NotFound, format!("instance {name:?} not found"))
            .next("To list them: rempart list instances"));
    }
    // A NAT gateway belongs to its network, whose routes need it. A load balancer serves other instances too, and is left out.
    for (urn, view) in found.iter().filter(|(urn, _)| urn.kind() == Kind::NatGateway) {
        used.extend(referred(&view.spec["nicRef"], Kind::Nic, urn));
        used.extend(referred(&view.spec["publicIpRef"], Kind::PublicIp, urn));
    }
    let shared = [
        Kind::Network,
        Kind::InternetGateway,
        Kind::SecurityGroup,
        Kind::SecurityGroupRule,
        Kind::NatGateway,
    ];
    let is_shared = |kind: Kind| {
        kind.info().scope != rempart_api::Scope::Workspace
            || shared.contains(&kind)
            || kind.export().order().is_none()
    };
    Ok(found.into_iter().filter(|(urn, _)| is_shared(urn.kind()) || used.contains(urn)).collect())
}

impl Exporter<'_> {
    /// Writes the domain and the seed of an instance.
    pub(super) async fn export_instance(
        &mut self,
        urn: &Urn,
        view: &ResourceView,
        volumes: &[Urn],
        resources: &Resources<'_>,
        (instance_id, uefi_variables): (Option<String>, Option<String>),
    ) -> Result<()> {
        let session = self.session;
        let sku = referred(&view.spec["skuRef"], Kind::InstanceSku, urn);
        let sku = match &sku {
            Some(sku) => match session.find(sku).await {
                Err(failure) if failure.forbidden => None,
                found => found?,
            },
            None => None,
        };
        let size = |field: &str| {
            let size = sku.as_ref().and_then(|sku| sku.spec[field].as_u64());
            size.and_then(|size| u32::try_from(size).ok())
        };
        let (vcpus, memory_gb) = (size("vCPU").unwrap_or(1), size("ram").unwrap_or(1));
        if sku.is_none() {
            self.manifest.record_missing(
                format!("size of {}", full_name(urn)),
                "its SKU no longer exists, or you lack permission to read it; the domain defaults to 1 vCPU and 1 GB",
            );
        }
        let boot = match volumes.first() {
            Some(volume) => self.boot(volume, resources).await?,
            None => "UEFI".to_owned(),
        };
        let disks = volumes.iter().map(|volume| {
            let file = format!("{}/disks/{}.qcow2", volume.workspace(), volume.name());
            let disk = self.manifest.disk(volume.workspace(), volume.name());
            (
                self.directory.join(file),
                disk.map(|disk| disk.serial.clone()).filter(|serial| !serial.is_empty()),
            )
        });
        let addresses = nics(urn, view).into_iter().filter_map(|nic| {
            let view = resources.get(&nic)?;
            Some(view.status.as_ref()?["macAddress"].as_str()?.to_owned())
        });
        let whole = Sha256::digest(format!("{} {urn}", self.manifest.server));
        let guest = VirtualHardware {
            name: urn.name(),
            uuid: view.extensions.as_ref().and_then(smbios_uuid).unwrap_or_else(|| {
                uuid::Builder::from_random_bytes(*whole.first_chunk().unwrap_or(&[1; 16])).into_uuid()
            }),
            vcpus,
            memory_gb,
            uefi: boot != "BIOS",
            profile: view.extensions.as_ref().map(HardwareProfile::of).unwrap_or_default(),
            watchdog: view.extensions.as_ref().is_some_and(has_watchdog),
            nvram: uefi_variables.as_ref().map(|file| self.directory.join(file)),
            disks: disks.collect(),
            nics: addresses.collect(),
        };
        let (workspace, name) = (urn.workspace().to_owned(), urn.name().to_owned());
        let file = format!("{workspace}/machines/{name}.xml");
        self.write(&file, domain(&guest)?)?;
        let keys = view.spec["sshKeys"].as_array().cloned().unwrap_or_default();
        let seed = json!({ "instance-id": instance_id.as_ref().unwrap_or(&name), "local-hostname": name, "public-keys": keys });
        self.write(&format!("{workspace}/seeds/{name}/meta-data"), format!("{seed:#}\n"))?;
        if view.withholds("userData") {
            let why = "reading it requires the permission to change the instance";
            self.manifest.record_missing(format!("user data of {}", full_name(urn)), why);
        }
        let user_data = view.spec["userData"].as_str().unwrap_or_default().to_owned();
        self.write(&format!("{workspace}/seeds/{name}/user-data"), &user_data)?;
        let exported_at = Timestamp::from_unix_ms(now_ms());
        self.manifest.machines.add(ExportedInstance {
            workspace,
            name,
            domain: file,
            vcpus,
            memory_gb,
            boot,
            exported_at,
            instance_id,
            uefi_variables,
        });
        Ok(())
    }

    /// Returns the firmware of a volume: that of the instance that boots from it, of its import, or of its image.
    pub(super) async fn boot(&mut self, volume: &Urn, resources: &Resources<'_>) -> Result<String> {
        if let Some(firmware) = self.firmware.get(volume) {
            return Ok(firmware.clone());
        }
        let view = resources.get(volume).copied();
        let declared = view.and_then(|view| view.extensions.as_ref()?.get(FIRMWARE));
        if let Some(boot_mode) = view.and_then(|view| view.annotations.as_ref()?.get(BOOT)).or(declared) {
            return Ok(boot_mode.clone());
        }
        let image = view.and_then(|view| referred(&view.spec["sourceImageRef"], Kind::Image, volume));
        if let Some(image) = image {
            let boot_mode = match self.session.find(&image).await {
                Ok(Some(view)) => Some(view.spec["boot"].as_str().unwrap_or("UEFI").to_owned()),
                Ok(None) => None,
                Err(failure) if failure.exit == Exit::Refused => None,
                Err(failure) => return Err(failure),
            };
            if let Some(boot_mode) = boot_mode {
                return Ok(boot_mode);
            }
            let why = "its image no longer exists, so UEFI is assumed; if the guest does not boot, remove firmware='efi' from its domain XML";
            self.manifest.record_missing(format!("firmware of {}", full_name(volume)), why);
        }
        Ok("UEFI".to_owned())
    }
}
