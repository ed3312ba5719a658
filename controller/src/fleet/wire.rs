//! Conversions between the model's types and the agent protocol (`proto/agent/v1`).

mod gpus;
mod pools;

pub(super) use gpus::gpus;
pub(super) use pools::{last_known_pools, pools};

mod instance;

use std::collections::BTreeMap;

use rempart_api::fleet::{
    Acceleration, DiskUsage, GuestHardware, HostNetwork, HostReport, HypervisorHealth, LastDesired, LastDisk,
    LastInstance, LastObject, LastVolume, Leftover, LeftoverPart, UnexpectedDomain, Virtualization,
    VolumePool,
};
use rempart_api::gpu::InstanceGpus;
use rempart_api::hardware::{HardwareProfile, LeftoverHardware};
use rempart_api::storage::{BlobFormat, BlobSpec, BootMode};
use rempart_api::{Reference, Timestamp};
use rempart_model::{
    DesiredSnapshot, DesiredUpload, DesiredVolume, Failure, InstanceReport, InventoryItem, InventoryKind,
    MovedVolume, ObjectReport, OffCause, OrphanAction, ResourceOrigin, SnapshotsReport, TakenSnapshot,
    VolumeReport, is_epoch_of_a_move,
};
use rempart_proto::agent::v1 as proto;
use tonic::Status;
use uuid::Uuid;

use crate::pki::{Keyring, Sealer};
use rempart_model::State;

pub(super) use instance::instance;

/// Converts a Hello into a host report. While the hypervisor does not respond, the host cannot report its capabilities, and the
/// `known` ones are kept.
pub(super) fn host_report(hello: &proto::Hello, known: &Virtualization) -> Result<HostReport, Status> {
    let missing = |field: &str| Status::invalid_argument(format!("the Hello is missing {field}"));
    let capacity = hello.capacity.as_ref().ok_or_else(|| missing("capacity"))?;
    let hypervisor = hello.hypervisor.as_ref().ok_or_else(|| missing("hypervisor"))?;
    Ok(HostReport {
        vcpus: capacity.vcpus,
        memory_mib: capacity.memory_mib,
        disk_mib: hello.disk.map_or(capacity.disk_mib, |disk| disk.offered_mib),
        virtualization: hello.virtualization.as_ref().map_or_else(|| known.clone(), virtualization),
        boot_id: hello.boot_id.clone(),
        agent_version: hello.agent_version.clone(),
        hypervisor: health(hypervisor),
        unexpected_domains: Vec::new(),
        leftovers: Vec::new(),
        leftover_hardware: Default::default(),
        disk: hello.disk.as_ref().map(disk_usage),
        network: hello.underlay.as_ref().map(network).transpose()?,
        pools: Vec::new(),
        migration: hello.migration.map(super::migrations::support),
        system_uuid: hello.system_uuid.parse().ok(),
        gpus: gpus(&hello.gpus),
        supports_grpc: hello.supports_grpc,
    })
}

fn network(underlay: &proto::Underlay) -> Result<HostNetwork, Status> {
    let tunnel_address = underlay.tunnel_address.parse().map_err(|_| {
        Status::invalid_argument(format!("{:?} is not a valid tunnel address", underlay.tunnel_address))
    })?;
    Ok(HostNetwork { tunnel_address, outside: underlay.outside })
}

pub(super) fn disk_usage(disk: &proto::DiskUsage) -> DiskUsage {
    DiskUsage {
        size_mib: disk.size_mib,
        free_mib: disk.free_mib,
        reserve_mib: disk.reserve_mib,
        warning_mib: disk.warning_mib,
        volumes_mib: disk.volumes_mib,
        growth_mib: disk.growth_mib,
        images_mib: disk.images_mib,
        copies_mib: disk.copies_mib,
    }
}

fn virtualization(offered: &proto::Virtualization) -> Virtualization {
    Virtualization {
        acceleration: match offered.acceleration() {
            proto::Acceleration::Kvm => Acceleration::Kvm,
            _ => Acceleration::Emulation,
        },
        reason: offered.reason.clone(),
        hypervisor_version: offered.hypervisor_version.clone(),
        libvirt_version: offered.libvirt_version.clone(),
        uefi: offered.uefi,
        guest_hardware: offered.guest_hardware.as_ref().map(|hardware| Box::new(guest_hardware(hardware))),
    }
}

/// Converts guest hardware, bounding host-supplied names before they are stored.
fn guest_hardware(hardware: &proto::GuestHardware) -> GuestHardware {
    let short = |names: &[String]| names.iter().take(256).filter(|name| name.len() <= 64).cloned().collect();
    GuestHardware {
        machines: short(&hardware.machines),
        cpu_models: short(&hardware.cpu_models),
        cpu_features: short(&hardware.cpu_features),
    }
}

pub(super) fn health(health: &proto::HypervisorHealth) -> HypervisorHealth {
    HypervisorHealth {
        available: health.available,
        reason: health.reason.clone(),
        since: (health.since_unix_ms > 0).then(|| Timestamp::from_unix_ms(health.since_unix_ms)),
    }
}

/// Converts unexpected domains, truncating host-supplied names before they are stored.
pub(super) fn unexpected(unexpected: &proto::UnexpectedDomains) -> Vec<UnexpectedDomain> {
    let short = |text: &str| text.chars().take(128).collect();
    let domain = |domain: &proto::UnexpectedDomain| UnexpectedDomain {
        uuid: short(&domain.uuid),
        name: short(&domain.name),
        running: domain.running,
    };
    unexpected.domains.iter().take(100).map(domain).collect()
}

/// Returns the hardware of the orphans whose last desired state does not describe all of it.
pub(super) fn orphan_hardware(orphans: &proto::Orphans) -> BTreeMap<String, LeftoverHardware> {
    let entry = |left: &proto::Orphan| {
        let (uid, hardware) = (Uuid::parse_str(&left.uid).ok()?, left.instance.as_ref()?.hardware.as_ref()?);
        let profile = match hardware.ignition {
            true => HardwareProfile::Ignition,
            false => HardwareProfile::new(hardware.windows, hardware.emulated_devices),
        };
        let revision = hardware.revision.try_into().ok()?;
        let smbios_uuid = hardware.smbios_uuid.as_deref().and_then(|text| text.parse().ok());
        let own = LeftoverHardware { profile, revision, watchdog: hardware.watchdog, smbios_uuid };
        (own != LeftoverHardware::default()).then(|| (uid.to_string(), own))
    };
    orphans.orphans.iter().filter_map(entry).take(100).collect()
}

/// Converts orphans, skipping those without a valid uid and truncating text before it is stored.
pub(super) fn orphans(orphans: proto::Orphans) -> Vec<Leftover> {
    let part = |part: proto::OrphanPart| match part {
        proto::OrphanPart::Unspecified => None,
        proto::OrphanPart::Domain => Some(LeftoverPart::Domain),
        proto::OrphanPart::Volume => Some(LeftoverPart::Volume),
        proto::OrphanPart::Seed => Some(LeftoverPart::Seed),
        proto::OrphanPart::GuestDirectory => Some(LeftoverPart::GuestDirectory),
        proto::OrphanPart::Capture => Some(LeftoverPart::Capture),
        proto::OrphanPart::Quarantined => Some(LeftoverPart::Quarantined),
    };
    let known = |left: proto::Orphan| {
        let mut parts: Vec<_> = left.parts().filter_map(part).collect();
        parts.sort_unstable();
        parts.dedup();
        let error = left.trouble.chars().take(512).collect();
        let uid = Uuid::parse_str(&left.uid).ok()?;
        let last = left.instance.and_then(last_instance).or_else(|| left.volume.and_then(last_volume));
        let last_desired = last.map(Box::new);
        Some(Leftover { uid, parts, bytes: left.bytes, running: left.running, trouble: error, last_desired })
    };
    orphans.orphans.into_iter().filter_map(known).take(100).collect()
}

/// Converts an instance's last desired state; `None` if it was to be removed or is of an unknown kind.
fn last_instance(instance: proto::Instance) -> Option<LastDesired> {
    let hardware = instance.hardware.clone().filter(|_| instance.presence() == proto::Presence::Present)?;
    let disk = |disk: &proto::Disk| {
        Some(LastDisk { volume: Uuid::parse_str(&disk.volume_uid).ok()?, slot: disk.slot })
    };
    let object = LastObject::Instance(LastInstance {
        boot: boot(hardware.firmware())?,
        disks: hardware.disks.iter().map(disk).collect::<Option<_>>()?,
        machine: hardware.machine,
        cpu_model: hardware.cpu_model,
        cpu_features: hardware.cpu_features,
        vcpus: hardware.vcpus,
        memory_mib: hardware.memory_mib,
        power_generation: instance.power.map_or(0, |power| power.generation),
        gpus: hardware.gpus.map(|gpus| InstanceGpus { count: gpus.count, model: gpus.model }),
    });
    let (reference, sku_ref) = instance.origin.map(convert_origin).unwrap_or_default();
    Some(LastDesired { reference, sku_ref, epoch: instance.epoch, object })
}

/// See [`last_instance`].
fn last_volume(volume: proto::Volume) -> Option<LastDesired> {
    if volume.presence() != proto::Presence::Present {
        return None;
    }
    let content = match volume.source {
        Some(blob) => Some(BlobSpec {
            format: match blob.format() {
                proto::ImageFormat::Raw => BlobFormat::Raw,
                proto::ImageFormat::Qcow2 => BlobFormat::Qcow2,
                proto::ImageFormat::Unspecified | proto::ImageFormat::Luks => return None,
            },
            sha256: blob.sha256,
            size_bytes: blob.size_bytes,
            virtual_size_bytes: blob.virtual_size_bytes,
        }),
        None => None,
    };
    let origin = volume.origin.as_ref();
    let object = LastObject::Volume(LastVolume {
        size_gb: u32::try_from(volume.size_bytes >> 30).ok()?,
        source_image_ref: origin.and_then(|origin| serde_json::from_str(&origin.image).ok()),
        boot: origin.and_then(|origin| boot(origin.firmware())),
        encrypted: volume.encryption.is_some(),
        pool: volume.pool.as_ref().map(volume_pool),
        workspace_key: volume
            .encryption
            .as_ref()
            .and_then(|encryption| uid(&encryption.workspace_key_uid).ok()),
        customer_key: volume
            .encryption
            .and_then(|encryption| encryption.customer_key)
            .map(|key| key.chars().take(128).collect()),
        content,
    });
    let (reference, sku_ref) = volume.origin.map(convert_origin).unwrap_or_default();
    Some(LastDesired { reference, sku_ref, epoch: volume.epoch, object })
}

fn volume_pool(pool: &proto::VolumePool) -> VolumePool {
    VolumePool { name: pool.name.chars().take(64).collect(), id: uid(&pool.id).ok(), made: pool.made }
}

/// Returns the original resource and its SKU.
fn convert_origin(origin: proto::Origin) -> (Option<String>, Option<Reference>) {
    (Some(origin.r#ref), serde_json::from_str(&origin.sku).ok())
}

fn origin(origin: &ResourceOrigin) -> proto::Origin {
    // Serialising strings and optional strings cannot fail.
    let text = |reference: &Reference| serde_json::to_string(reference).unwrap_or_default();
    proto::Origin {
        r#ref: origin.urn.to_string(),
        sku: text(&origin.sku),
        image: origin.image.as_ref().map(text).unwrap_or_default(),
        firmware: origin.boot.map_or(proto::Firmware::Unspecified, firmware).into(),
    }
}

fn boot(firmware: proto::Firmware) -> Option<BootMode> {
    match firmware {
        proto::Firmware::Unspecified => None,
        proto::Firmware::Bios => Some(BootMode::Bios),
        proto::Firmware::Uefi => Some(BootMode::Uefi),
    }
}

fn firmware(boot: BootMode) -> proto::Firmware {
    match boot {
        BootMode::Bios => proto::Firmware::Bios,
        BootMode::Uefi => proto::Firmware::Uefi,
    }
}

/// Converts operators' orders for orphans.
pub(super) fn orders(orders: &BTreeMap<Uuid, OrphanAction>) -> proto::OrphanOrders {
    let order = |(uid, action): (&Uuid, &OrphanAction)| proto::OrphanOrder {
        uid: uid.to_string(),
        action: match action {
            OrphanAction::Quarantine => proto::OrphanAction::Quarantine,
            OrphanAction::Remove => proto::OrphanAction::Remove,
        }
        .into(),
    };
    proto::OrphanOrders { orders: orders.iter().map(order).collect() }
}

fn image_format(format: BlobFormat) -> proto::ImageFormat {
    match format {
        BlobFormat::Raw => proto::ImageFormat::Raw,
        BlobFormat::Qcow2 => proto::ImageFormat::Qcow2,
    }
}

/// Converts the desired state of a volume, and adds the keys that its host needs.
pub(super) fn volume(volume: DesiredVolume, state: &State, keyring: &Keyring) -> proto::Volume {
    let sealer = keyring.sealer(state, volume.workspace_key);
    let key =
        sealer.as_ref().filter(|_| volume.customer_key.is_none()).map(|sealer| sealer.volume_key(volume.uid));
    let tpm_key = sealer.map(|sealer| sealer.tpm_key(volume.uid).into()).unwrap_or_default();
    let container = volume.encrypted_content.as_deref();
    proto::Volume {
        tpm: Some(tpm(&volume, tpm_key, keyring.root())),
        upload: volume.upload.map(|upload| match upload {
            DesiredUpload::Open => proto::Upload::default(),
            DesiredUpload::Verifying(checksum) => proto::Upload { checksum, complete: false },
            DesiredUpload::Complete(checksum) => proto::Upload { checksum, complete: true },
        }),
        uid: volume.uid.to_string(),
        generation: volume.generation,
        epoch: volume.epoch,
        presence: presence(volume.present),
        // A zero size makes an agent without encryption support refuse the volume instead of writing plaintext.
        size_bytes: if volume.encrypted { 0 } else { volume.size_bytes },
        encryption: volume.encrypted.then(|| proto::Encryption {
            key: key.map(Vec::from).unwrap_or_default(),
            source_format: container.map(|own| image_format(own.plaintext.format)).unwrap_or_default().into(),
            source_key: container
                .and_then(|own| keyring.data_key(state, own.into()))
                .map(Vec::from)
                .unwrap_or_default(),
            workspace_key_uid: uid_or_empty(volume.workspace_key),
            key_withdrawn: volume.workspace_key.is_some_and(|key| !state.is_key_usable(key)),
            customer_key: volume.customer_key,
            in_place: volume.encrypting,
            size_bytes: volume.size_bytes,
        }),
        source: volume.content.map(|content| match container {
            Some(_) => proto::Blob { format: proto::ImageFormat::Luks.into(), ..blob(&content) },
            None => blob(&content),
        }),
        request_id: uid_or_empty(volume.request_id),
        capture_image_uid: uid_or_empty(volume.capture),
        origin: Some(origin(&volume.origin)),
        snapshots: volume.snapshots.into_iter().map(snapshot).collect(),
        restore: volume
            .restore
            .map(|(id, snapshot)| proto::Restore { id: id.to_string(), snapshot_uid: snapshot.to_string() }),
        copied_from: volume.copied_from.map(|from| proto::CopySource {
            volume_uid: from.volume.to_string(),
            snapshot_uid: from.snapshot.to_string(),
        }),
        from_backup: volume.from_backup,
        pool: volume.pool.map(|pool| proto::VolumePool {
            name: pool.name,
            id: uid_or_empty(pool.id),
            made: pool.made,
        }),
        limits: volume.limits.map(|limits| proto::VolumeLimits {
            iops: limits.iops,
            bytes_per_second: u64::from(limits.bandwidth_mb.unwrap_or_default()) << 20,
        }),
    }
}

fn tpm(volume: &DesiredVolume, key: Vec<u8>, sealer: &Sealer) -> proto::Tpm {
    let imported = volume.imported_tpm.as_ref();
    // If the state does not open, the host refuses to start the guest, because the TPM still counts as existing.
    let state = imported.and_then(|tpm| sealer.open_tpm_state(&volume.origin.urn, &tpm.state).ok());
    proto::Tpm {
        key,
        exists: volume.has_tpm,
        starts_new: volume.starts_with_new_tpm,
        imported_state: state.unwrap_or_default(),
        imported_uefi_variables: imported.and_then(|tpm| tpm.uefi_variables.clone()).unwrap_or_default(),
    }
}

fn blob(content: &BlobSpec) -> proto::Blob {
    proto::Blob {
        sha256: content.sha256.clone(),
        format: image_format(content.format).into(),
        size_bytes: content.size_bytes,
        virtual_size_bytes: content.virtual_size_bytes,
    }
}

fn snapshot(snapshot: DesiredSnapshot) -> proto::Snapshot {
    proto::Snapshot {
        uid: snapshot.uid.to_string(),
        presence: presence(snapshot.present),
        volume_uids: snapshot.volumes.iter().map(Uuid::to_string).collect(),
        taken: snapshot.taken,
        quiesce: snapshot.quiesce,
        track_changes: snapshot.track_changes,
    }
}

fn uid_or_empty(id: Option<Uuid>) -> String {
    id.map(|id| id.to_string()).unwrap_or_default()
}

fn presence(present: bool) -> i32 {
    if present { proto::Presence::Present } else { proto::Presence::Absent }.into()
}

fn uid(text: &str) -> Result<Uuid, Status> {
    Uuid::parse_str(text).map_err(|_| Status::invalid_argument(format!("{text:?} is not a uid")))
}

/// Converts all observations of a message. One invalid UUID fails the whole message, since the agent is then broken.
pub(super) fn reports(observed: proto::Observed) -> Result<Vec<ObjectReport>, Status> {
    let mut reports = Vec::with_capacity(observed.volumes.len() + observed.instances.len());
    for volume in observed.volumes {
        reports.push(ObjectReport::Volume(VolumeReport {
            uid: uid(&volume.uid)?,
            generation: volume.generation,
            epoch: volume.epoch,
            present: volume.presence() == proto::Presence::Present,
            failure: volume.failure.map(failure),
            capture_failure: volume.capture_failure.map(failure),
            snapshots: volume.snapshots.map(snapshots).transpose()?,
            locked: volume.locked,
            has_tpm: volume.has_tpm,
        }));
    }
    for instance in observed.instances {
        reports.push(ObjectReport::Instance(InstanceReport {
            uid: uid(&instance.uid)?,
            generation: instance.generation,
            epoch: instance.epoch,
            present: instance.presence() == proto::Presence::Present,
            running: instance.running,
            power_generation: instance.power_generation,
            off_cause: off_cause(instance.off_cause()),
            failure: instance.failure.map(failure),
            awaits_restart: instance.awaits_restart,
            silent: instance.silent,
            service: instance.service.and_then(super::services::report),
        }));
    }
    Ok(reports)
}

fn snapshots(snapshots: proto::Snapshots) -> Result<SnapshotsReport, Status> {
    let convert = |snapshot: &proto::TakenSnapshot| {
        Ok(TakenSnapshot { uid: uid(&snapshot.uid)?, at: Timestamp::from_unix_ms(snapshot.unix_ms) })
    };
    Ok(SnapshotsReport {
        taken: snapshots.taken.iter().map(convert).collect::<Result<_, Status>>()?,
        restored: (!snapshots.restored_id.is_empty()).then(|| uid(&snapshots.restored_id)).transpose()?,
        failure: snapshots.failure.map(failure),
    })
}

/// Converts a host's inventory. Items of unknown kinds come from a newer agent and cannot have a record, so they are skipped.
pub(super) fn inventory(reported: &proto::Everything) -> Result<Vec<InventoryItem>, Status> {
    let convert = |item: &proto::Thing| {
        let kind = match item.kind() {
            proto::ThingKind::Unspecified => return None,
            proto::ThingKind::Volume => InventoryKind::Volume,
            proto::ThingKind::Instance => InventoryKind::Instance,
        };
        Some(uid(&item.uid).map(|uid| {
            InventoryItem {
                uid,
                sort: kind,
                here: item.here,
                going: item.going,
                running: item.running,
                off_cause: off_cause(item.off_cause()),
                uploaded: Some(item.uploaded.clone()).filter(|checksum| checksum.len() == 32),
                moved: is_epoch_of_a_move(item.epoch)
                    .then(|| MovedVolume { pool: item.pool.as_ref().map(volume_pool) }),
            }
        }))
    };
    reported.things.iter().filter_map(convert).collect()
}

fn off_cause(cause: proto::PowerOffCause) -> Option<OffCause> {
    match cause {
        proto::PowerOffCause::Unspecified => None,
        proto::PowerOffCause::Guest => Some(OffCause::Guest),
        proto::PowerOffCause::Requested => Some(OffCause::Requested),
        proto::PowerOffCause::Crashed => Some(OffCause::Crashed),
    }
}

/// Converts a failure for storage in State: text is truncated, and the reason is restricted to SECA's alphabet.
fn failure(failure: proto::Failure) -> Failure {
    let word: String = failure.reason.chars().filter(char::is_ascii_alphanumeric).take(64).collect();
    Failure {
        reason: if word.starts_with(|first: char| first.is_ascii_alphabetic()) {
            word
        } else {
            "Failed".to_owned()
        },
        message: failure.message.chars().take(1024).collect(),
        detail: failure.detail.chars().take(4096).collect(),
    }
}
