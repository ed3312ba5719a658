//! The `launch` workflow: an instance with its volumes, NIC and public IP.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::backup::RESTORED_FROM;
use rempart_api::cd::{CD, DRIVER_CD};
use rempart_api::compute::InstanceSpec;
use rempart_api::hardware::{HardwareProfile, IMAGE_PROFILE, PROFILE, WATCHDOG};
use rempart_api::portability::SERIAL;
use rempart_api::protection::{DELETION_PROTECTION, ON};
use rempart_api::snapshot::COPIED_FROM;
use rempart_api::workflow::{Launch, NetworkOptions};
use rempart_api::{ErrorCode, Kind, Reference, Urn, login, tpm};
use serde_json::{Value, json};
use uuid::Uuid;

use super::cd::cd_of;
use crate::compute::ignition;
use crate::core::command::PutCommand;
use crate::core::object::{BackupDetail, Detail, HardwareDisk, Object};
use crate::core::planner::lookup::{absolute, named, relative, workspace_of};
use crate::core::planner::{Plan, Planner, Rehearsal as _};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::permissions::VerbSet;

/// A volume in a snapshot or backup.
pub(super) struct SourceVolume {
    name: String,
    uid: Uuid,
    size_gb: u32,
    sku: Reference,
}

/// A snapshot or backup that new volumes start from.
pub(super) struct CopySource {
    /// The extension that names the source of a volume, and the start of its value.
    extension: (&'static str, String),
    /// Name of the instance that the volumes belonged to.
    instance: String,
    volumes: Vec<SourceVolume>,
}

impl CopySource {
    /// Describes a backup for new volumes beside `instance`.
    pub(super) fn of_backup(backup: &Urn, detail: &BackupDetail, instance: &Urn) -> CopySource {
        let name = match backup.workspace() {
            own if own == instance.workspace() => backup.name().to_owned(),
            other => format!("{other}:{}", backup.name()),
        };
        let volumes = detail.disks().map(|disk| SourceVolume {
            name: disk.volume.name().to_owned(),
            uid: disk.volume_uid,
            size_gb: disk.size_gb,
            sku: disk.sku.clone(),
        });
        CopySource {
            extension: (RESTORED_FROM, name),
            instance: detail.instance.as_ref().map(|original| original.name.clone()).unwrap_or_default(),
            volumes: volumes.collect(),
        }
    }

    /// Returns the commands that create the copies, named after `instance`: `db-1-data` of `db-1` becomes `db-2-data` of `db-2`. They
    /// keep their disk serials, by which the guest may mount them.
    pub(super) fn copies(
        &self,
        planner: &Planner<'_>,
        instance: &Urn,
        sku: Option<&Urn>,
    ) -> Result<Vec<PutCommand>, Refusal> {
        let mut names = BTreeSet::new();
        let mut copy = |(position, volume): (usize, &SourceVolume)| {
            let short = volume.name.strip_prefix(&format!("{}-", self.instance));
            let short = short.filter(|short| self.volumes.iter().all(|other| other.name != *short));
            let mut part = if position == 0 { "boot" } else { short.unwrap_or(&volume.name) }.to_owned();
            while !names.insert(part.clone()) {
                part = format!("{part}-{position}");
            }
            let urn = instance.sibling(Kind::BlockStorage, &format!("{}-{part}", instance.name()));
            let sku = sku.map_or_else(|| json!(volume.sku), relative);
            let mut put = planner.put(&urn, &json!({ "sizeGB": volume.size_gb, "skuRef": sku }))?;
            let (extension, source) = &self.extension;
            put.extensions.insert((*extension).to_owned(), format!("{source}/{}", volume.name));
            put.extensions.insert(SERIAL.to_owned(), HardwareDisk { volume: volume.uid, slot: 0 }.serial());
            Ok(put)
        };
        self.volumes.iter().enumerate().map(&mut copy).collect()
    }
}

/// Returns the part of an instance's spec that attaches `volumes`, the first as its boot volume.
pub(super) fn spec_with_volumes(volumes: &[Urn]) -> Value {
    let devices: Vec<Value> = volumes.iter().map(|volume| json!({ "deviceRef": relative(volume) })).collect();
    let data = devices.get(1..).filter(|data| !data.is_empty());
    json!({ "bootVolume": devices.first(), "dataVolumes": data })
}

pub(super) fn protect(put: &mut PutCommand) {
    put.extensions.insert(DELETION_PROTECTION.to_owned(), ON.to_owned());
}

/// Returns the field `addresses` of a new NIC.
pub(super) fn requested_addresses(options: &NetworkOptions) -> Value {
    json!(Some(&options.addresses).filter(|all| !all.is_empty()))
}

/// Refuses options that contradict each other, and returns whether they ask for a NIC.
pub(super) fn asks_for_nic(options: &NetworkOptions) -> Result<bool, Refusal> {
    let asks = options.name.is_some()
        || !options.security_groups.is_empty()
        || options.public_ip
        || !options.addresses.is_empty();
    if asks && options.none {
        return Err(Refusal::invalid_at(
            "/network/none",
            message!(
                "launch.no-network-conflict",
                "cannot be combined with a network, addresses, security groups or a public IP"
            ),
        ));
    }
    Ok(asks)
}

/// The volumes that a new instance gets from its source.
struct BootSource {
    /// The boot volume first.
    volumes: Vec<Urn>,
    /// The image, if the source is one.
    image: Option<Arc<Object>>,
    /// The login name of any other source. That of an image depends on the instance's profile.
    login_name: Option<String>,
    /// The hardware profile that the system needs.
    profile: Option<String>,
}

impl Plan<Box<Launch>, InstanceSpec> for Planner<'_> {
    fn plan(&mut self, instance: &Urn, request: &Box<Launch>) -> Result<(), Refusal> {
        let asks_for_nic = asks_for_nic(&request.network)? || request.allow_web;
        if request.allow_web && request.network.none {
            return Err(Refusal::invalid_at(
                "/allowWeb",
                message!("workflow.needs-network", "requires a network"),
            ));
        }
        if request.data_volumes.len() > 64 {
            return Err(Refusal::invalid_at(
                "/dataVolumes",
                message!(
                    "instance.too-many-volumes",
                    "must have at most 64 volumes; got {}",
                    request.data_volumes.len()
                ),
            ));
        }
        if request.new_tpm && request.snapshot.is_none() && request.backup.is_none() {
            return Err(Refusal::invalid_at(
                "/newTpm",
                message!("tpm.needs-source", "applies only to a snapshot or backup"),
            ));
        }
        let workspace = workspace_of(instance);
        if request.create_workspace && self.live(&workspace).is_none() {
            self.create(self.put(&workspace, &json!({}))?, None)?;
        }
        self.authorise(instance, VerbSet::PUT, "create")?;
        self.existing(&workspace)?;
        let exists = request.reuse && self.live(instance).is_some();
        if !exists {
            self.check_free(instance)?;
        }
        let sku = self.sku(instance, Kind::InstanceSku, "/sku", request.sku.as_deref())?;
        let keys = self.ssh_keys(instance, &request.ssh_keys, &request.ssh_key_names)?;
        let BootSource { mut volumes, image, login_name, profile } = self.boot_source(instance, request)?;
        let is_windows_source =
            profile.as_deref().and_then(HardwareProfile::named).is_some_and(HardwareProfile::is_windows);
        let profile =
            profile.or_else(|| Some(ignition::profile_for(request.user_data.as_ref())?.name().to_owned()));
        let wanted = request.hardware_profile.or_else(|| HardwareProfile::named(profile.as_deref()?));
        let login_name = image.as_deref().map(|image| login_name_of(image, wanted)).or(login_name);
        let cd = image.as_deref().and_then(cd_of);
        // A repeated launch keeps a profile that was changed since, unless it names one.
        let profile =
            request.hardware_profile.map(|chosen| chosen.name().to_owned()).or(profile.filter(|_| !exists));
        let chosen = profile.as_deref().and_then(HardwareProfile::named).unwrap_or_default();
        if !exists {
            self.check_profile(request, chosen, is_windows_source)?;
        }
        let needs_drivers = !exists && chosen.is_windows() && (chosen.has_emulated_devices() || cd.is_some());
        let drivers = needs_drivers.then(|| self.default_driver_cd(instance)).flatten();
        self.add_data_volumes(instance, request, &mut volumes)?;
        let zone = request.zone.clone().unwrap_or_else(|| self.default_zone(&volumes));
        let mut spec = spec_with_volumes(&volumes);
        (spec["skuRef"], spec["zone"]) = (relative(&sku), json!(zone));
        spec["sshKeys"] = json!(Some(keys).filter(|keys| !keys.is_empty()));
        (spec["userData"], spec["antiAffinityGroup"]) =
            (json!(request.user_data), json!(request.anti_affinity_group));

        let create = |planner: &mut Self, connect: bool| {
            let mut spec = spec.clone();
            if connect {
                spec["primaryNicRef"] = absolute(&planner.add_primary_nic(instance, request, &zone)?);
            }
            let mut put = planner.put(instance, &spec)?;
            put.annotations.extend(login_name.clone().map(|name| (login::ANNOTATION.to_owned(), name)));
            put.annotations.extend(request.annotations.clone());
            put.extensions.extend(cd.clone().map(|image| (CD.to_owned(), image)));
            put.extensions.extend(drivers.clone().map(|image| (DRIVER_CD.to_owned(), image)));
            put.extensions.extend(profile.clone().map(|name| (PROFILE.to_owned(), name)));
            put.extensions.extend(request.watchdog.then(|| (WATCHDOG.to_owned(), ON.to_owned())));
            put.labels.clone_from(&request.labels);
            planner.add(put, None, request)?;
            planner.check_quotas()
        };
        let nic = self.state().get(&instance.sibling(Kind::Nic, instance.name()));
        let has_nic = nic.is_some_and(|nic| nic.owner().as_ref() == Some(instance));
        if request.network.none || exists && !asks_for_nic {
            create(self, false)?;
        } else if asks_for_nic || has_nic {
            create(self, true)?;
        } else if let Err(refusal) = self.attempt(|planner| create(planner, true)) {
            // Callers from before networks existed may lack the permission or quota for one.
            create(self, false)?;
            self.warn(message!(
                "launch.without-network",
                "{instance} is created without a network: {}",
                refusal.detail
            ));
        }
        self.warn_if_unplaceable(instance);
        if request.stopped { Ok(()) } else { self.start(instance) }
    }
}

impl Planner<'_> {
    /// Creates the instance or one of its parts, or reuses it if the request allows that.
    fn add(&mut self, mut put: PutCommand, owner: Option<&Urn>, request: &Launch) -> Result<(), Refusal> {
        let urn = put.urn.clone();
        let protects = request.deletion_protection && rempart_api::protection::KINDS.contains(&urn.kind());
        if protects {
            protect(&mut put);
        }
        if request.reuse { self.create_or_reuse(put, owner) } else { self.create(put, owner) }?;
        if protects && !self.existing(&urn)?.is_protected() { self.update(&urn, protect) } else { Ok(()) }
    }

    fn boot_source(&mut self, instance: &Urn, request: &Launch) -> Result<BootSource, Refusal> {
        let sku = request.volume_sku.as_deref();
        let sku =
            sku.map(|name| self.sku(instance, Kind::StorageSku, "/volumeSku", Some(name))).transpose()?;
        let mut source_image = None;
        let profile;
        let (mut puts, login_name) =
            match (&request.image, &request.boot_volume, &request.snapshot, &request.backup) {
                (Some(name), None, None, None) => {
                    let image = self.image(instance, name)?;
                    profile = image.annotations.get(IMAGE_PROFILE).cloned();
                    (vec![self.boot_volume_for(instance, request, source_image.insert(image))?], None)
                }
                (None, Some(name), None, None) => {
                    if request.size_gb.is_some() {
                        return Err(Refusal::invalid_at(
                            "/sizeGB",
                            message!(
                                "launch.existing-boot-volume",
                                "does not apply to an existing boot volume; grow that volume instead"
                            ),
                        ));
                    }
                    let volume = self.read(&named(instance, Kind::BlockStorage, "/bootVolume", name)?)?;
                    self.reuse(&volume);
                    return Ok(BootSource {
                        volumes: vec![volume.urn.clone()],
                        image: None,
                        login_name: self.login_name_in(&volume),
                        profile: None,
                    });
                }
                (None, None, Some(name), None) => {
                    let snapshot = self.read(&named(instance, Kind::Snapshot, "/snapshot", name)?)?;
                    let boot = snapshot
                        .snapshot_volumes()
                        .first()
                        .and_then(|member| self.state().by_uid(member.uid));
                    profile = match &snapshot.detail {
                        Detail::Snapshot(detail) => {
                            detail.guest.and_then(|guest| Some(guest.profile?.name().to_owned()))
                        }
                        _ => None,
                    };
                    let login_name = boot.and_then(|boot| self.login_name_in(boot));
                    (self.snapshot_source(&snapshot).copies(self, instance, sku.as_ref())?, login_name)
                }
                (None, None, None, Some(name)) => {
                    let backup = self.backup_to_restore(&named(instance, Kind::Backup, "/backup", name)?)?;
                    let Detail::Backup(detail) = &backup.detail else {
                        return Err(Refusal::not_found(&backup.urn));
                    };
                    let login_name =
                        detail.instance.as_ref().and_then(|original| login::annotated(&original.annotations));
                    profile = detail
                        .settings
                        .as_ref()
                        .and_then(|settings| settings.metadata.extensions.get(PROFILE).cloned());
                    let source = CopySource::of_backup(&backup.urn, detail, instance);
                    (source.copies(self, instance, sku.as_ref())?, login_name.map(str::to_owned))
                }
                _ => {
                    return Err(Refusal::invalid_at(
                        "/image",
                        message!(
                            "launch.one-source",
                            "exactly one of image, bootVolume, snapshot and backup is required"
                        ),
                    ));
                }
            };
        if let (Some(size_gb), Some(Spec::BlockStorage(boot))) =
            (request.size_gb, puts.first_mut().map(|put| &mut put.spec))
        {
            if size_gb < boot.size_gb {
                let why = message!(
                    "launch.smaller-than-source",
                    "must be at least {} GB, the size of the source; got {size_gb} GB",
                    boot.size_gb
                );
                return Err(Refusal::invalid_at("/sizeGB", why));
            }
            Arc::make_mut(boot).size_gb = size_gb;
        }
        if let Some(boot) = puts.first_mut().filter(|_| request.new_tpm) {
            boot.extensions.insert(tpm::TPM_STATE.to_owned(), tpm::NEW.to_owned());
        }
        let volumes = puts.iter().map(|put| put.urn.clone()).collect();
        puts.into_iter().try_for_each(|put| self.add(put, Some(instance), request))?;
        Ok(BootSource { volumes, image: source_image, login_name, profile })
    }

    /// Returns the command that creates the boot volume for an image.
    fn boot_volume_for(
        &self,
        instance: &Urn,
        request: &Launch,
        image: &Object,
    ) -> Result<PutCommand, Refusal> {
        let sku = self.sku(instance, Kind::StorageSku, "/volumeSku", request.volume_sku.as_deref())?;
        let boot = instance.sibling(Kind::BlockStorage, &format!("{}-boot", instance.name()));
        let existing = self.live(&boot).filter(|_| request.reuse);
        let size_gb = match (existing.as_ref().map(|volume| &volume.spec), request.size_gb) {
            // A repeated launch keeps its volume, although a refresh may have enlarged the image since.
            (Some(Spec::BlockStorage(volume)), requested) => {
                volume.size_gb.min(requested.unwrap_or(u32::MAX))
            }
            // A requested size may be below the default. The caller checks it against this minimum.
            (_, Some(_)) => image.minimum_disk_size_gb(),
            (_, None) => image.default_disk_size_gb(),
        };
        let mut put = self.put(&boot, &json!({ "sizeGB": size_gb, "skuRef": relative(&sku) }))?;
        self.set_boot_image(&mut put, image)?;
        Ok(put)
    }

    fn snapshot_source(&self, snapshot: &Object) -> CopySource {
        let volumes = snapshot.snapshot_volumes().iter().filter_map(|member| {
            let Spec::BlockStorage(spec) = &self.state().by_uid(member.uid)?.spec else { return None };
            let name = member.volume.name().to_owned();
            Some(SourceVolume { name, uid: member.uid, size_gb: member.size_gb, sku: spec.sku_ref.clone() })
        });
        let instance = self.state().targets(snapshot, Kind::Instance).next();
        CopySource {
            extension: (COPIED_FROM, snapshot.urn.name().to_owned()),
            instance: instance.map(|instance| instance.name().to_owned()).unwrap_or_default(),
            volumes: volumes.collect(),
        }
    }

    /// Returns the login name of the system on a volume: that of its instance, or else of its image.
    fn login_name_in(&self, volume: &Object) -> Option<String> {
        let mut users = self.state().referrers(&volume.urn).filter(|user| user.urn.kind() == Kind::Instance);
        let of_instance = users.find_map(|user| login::annotated(&user.annotations).map(str::to_owned));
        of_instance.or_else(|| {
            self.state().linked(volume, Kind::Image).next().map(|image| login_name_of(image, None))
        })
    }

    fn add_data_volumes(
        &mut self,
        instance: &Urn,
        request: &Launch,
        volumes: &mut Vec<Urn>,
    ) -> Result<(), Refusal> {
        for (position, data) in request.data_volumes.iter().enumerate() {
            let pointer = format!("/dataVolumes/{position}/name");
            let urn = named(instance, Kind::BlockStorage, &pointer, &data.name)?;
            if volumes.contains(&urn) {
                return Err(Refusal::invalid_at(
                    &pointer,
                    message!("resource.duplicate", "{urn} is listed more than once"),
                ));
            }
            if let Some(size_gb) = data.size_gb {
                let sku =
                    self.sku(instance, Kind::StorageSku, "/volumeSku", request.volume_sku.as_deref())?;
                self.add(
                    self.put(&urn, &json!({ "sizeGB": size_gb, "skuRef": relative(&sku) }))?,
                    Some(instance),
                    request,
                )?;
            } else {
                self.reuse(&*self.read(&urn)?);
            }
            volumes.push(urn);
        }
        Ok(())
    }

    fn add_primary_nic(&mut self, instance: &Urn, request: &Launch, zone: &str) -> Result<Urn, Refusal> {
        let (options, nic) = (&request.network, instance.sibling(Kind::Nic, instance.name()));
        let subnet = self.subnet_for(instance, options.name.as_deref(), zone)?;
        let mut groups = self.security_groups(instance, &options.security_groups)?;
        if request.allow_web {
            let web = self.web_group(instance)?;
            groups.retain(|group| *group != web);
            groups.push(web);
        }
        let groups: Vec<Value> = groups.iter().map(absolute).collect();
        let mut spec = json!({ "subnetRef": absolute(&subnet), "securityGroupRefs": groups, "addresses": requested_addresses(options) });
        if options.public_ip {
            let address = instance.sibling(Kind::PublicIp, instance.name());
            self.add(
                self.put_public_ip(&address, zone, request.anti_affinity_group.as_deref())?,
                Some(instance),
                request,
            )?;
            spec["publicIpRefs"] = json!([absolute(&address)]);
        }
        self.add(self.put(&nic, &spec)?, Some(instance), request)?;
        if !options.public_ip && self.state().targets(&*self.existing(&nic)?, Kind::PublicIp).next().is_some()
        {
            let why = message!(
                "launch.nic-has-public-address",
                "{nic} already exists and has a public address; request a public IP to reuse it, or delete the NIC"
            );
            return Err(Refusal::conflict(why).with_code(ErrorCode::AlreadyExists, [nic]));
        }
        Ok(nic)
    }
}

pub(super) fn login_name_of(image: &Object, chosen: Option<HardwareProfile>) -> String {
    let profile = chosen.or_else(|| HardwareProfile::named(image.annotations.get(IMAGE_PROFILE)?));
    match login::annotated(&image.annotations) {
        None if profile == Some(HardwareProfile::Ignition) => login::IGNITION_USER,
        _ => login::of_image(image.urn.name(), &image.annotations),
    }
    .to_owned()
}

impl Planner<'_> {
    /// Returns the given keys and the named stored ones, without duplicates.
    pub(super) fn ssh_keys(
        &self,
        from: &Urn,
        keys: &[String],
        names: &[String],
    ) -> Result<Vec<String>, Refusal> {
        if keys.len() + names.len() > 32 {
            return Err(Refusal::invalid_at(
                "/sshKeys",
                message!(
                    "instance.too-many-keys",
                    "must have at most 32 keys; got {}",
                    keys.len() + names.len()
                ),
            ));
        }
        let mut all = keys.to_vec();
        for (position, name) in names.iter().enumerate() {
            let urn = named(from, Kind::SshKey, &format!("/sshKeyNames/{position}"), name)?;
            self.authorise(&urn, VerbSet::GET, "read")?;
            let stored = self.live(&urn).ok_or_else(|| self.not_offered(&urn))?;
            if let Spec::SshKey(key) = &stored.spec {
                let key = key.line().to_owned();
                all.extend(Some(key).filter(|key| !keys.contains(key) && !names[..position].contains(name)));
            }
        }
        Ok(all)
    }
}
