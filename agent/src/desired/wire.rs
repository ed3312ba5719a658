//! The only entry point for desired state: validates wire types and converts them to [`crate::desired`] types.
//!
//! Invariant: an object that fails validation is never stored, planned for or acted upon.

use super::migration::{Migration, migration};
use super::network::{DesiredNetwork, network};
use super::{
    Blob, CopySource, Digest, Disk, GuestGpus, Hardware, ImageFormat, Instance, Nic, Object, Origin, Power,
    Presence, Restore, Seed, SeedNic, Service, Snapshot, Stamp, Volume, VolumeLimits, VolumePool,
};
use crate::keys::VolumeKey;
use rempart_image_format::MAX_VIRTUAL_SIZE_BYTES;
use rempart_proto::agent::v1 as wire;
use std::collections::BTreeMap;
use uuid::Uuid;

mod keys;
#[cfg(test)]
mod tests;

pub use keys::{learn_keys, withdrawn_keys};

/// Maximum size of user data; together with the SSH keys it fits the seed image however it is escaped.
pub const MAX_USER_DATA_BYTES: usize = 256 * 1024;
/// Maximum number of SSH keys per instance. Matches SECA, so that every valid tenant request is accepted here.
pub const MAX_SSH_KEYS: usize = 32;
/// Maximum length of an SSH key, in characters.
pub const MAX_SSH_KEY_CHARACTERS: usize = 4096;
const MAX_NAME_BYTES: usize = 255;
const MAX_CPU_FEATURES: usize = 64;
const MAX_ORIGIN_BYTES: usize = 4096;
const MAX_DISKS: usize = 128;
const MAX_SERIAL_BYTES: usize = 20;
const MAX_SLOT: u32 = 255;
const SECTOR_BYTES: u64 = 512;

/// A validated desired state, and the objects that failed validation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Desired {
    /// Position in the order of desired states.
    pub stamp: Stamp,
    /// Every object of this host is listed.
    pub is_full: bool,
    /// Valid volumes.
    pub volumes: Vec<Volume>,
    /// Valid instances.
    pub instances: Vec<Instance>,
    /// Valid networks, in message order.
    pub networks: Vec<DesiredNetwork>,
    /// Objects that failed validation.
    pub invalid: Vec<InvalidObject>,
    /// Operators' orders for orphans; `None` if the message omits them.
    pub orders: Option<BTreeMap<Uuid, OrphanOrder>>,
    /// All migrations of this host; `None` if the message omits them. Their incoming members are among the volumes and instances.
    pub migrations: Option<Vec<Migration>>,
}

/// An operator's order for an orphan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OrphanOrder {
    /// Move the orphan's files to quarantine, and undefine its domain.
    Quarantine,
    /// Delete the quarantined files.
    Remove,
    /// Drop the link to a pooled volume that another host now owns. Controllers issue this order automatically.
    LetGo,
}

/// An object that failed validation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidObject {
    /// The object; `None` if even its uid was invalid.
    pub object: Option<Object>,
    /// The object's generation, for the report.
    pub generation: u64,
    /// The object's epoch, for the report.
    pub epoch: u64,
    /// The validation error, for operators.
    pub reason: String,
}

/// Validates and converts a message. Fails only if its stamp or a migration is unusable, because then none of it can be trusted.
pub fn desired(mut message: wire::Desired) -> Result<Desired, String> {
    let mut listed = message.migrations.map(|list| list.migrations);
    for incoming in listed.iter_mut().flatten() {
        message.volumes.append(&mut incoming.volumes);
        message.instances.append(&mut incoming.instances);
    }
    let stamp = message.stamp.ok_or("the desired state has no stamp")?;
    if stamp.cluster_id.is_empty() {
        return Err("the desired state has no cluster ID".into());
    }
    let mut desired = Desired {
        stamp: self::stamp(stamp),
        is_full: message.whole,
        volumes: Vec::with_capacity(message.volumes.len()),
        instances: Vec::with_capacity(message.instances.len()),
        networks: Vec::with_capacity(message.networks.len()),
        invalid: Vec::new(),
        orders: message.orders.map(orders),
        migrations: listed.map(|all| all.iter().map(migration).collect()).transpose()?,
    };
    for message in message.networks {
        let uid = message.uid.clone();
        match network(message) {
            Ok(network) => desired.networks.push(network),
            // Guests in this network report that they are waiting for it.
            Err(why) => tracing::error!(network = uid, why, "rejected an invalid network"),
        }
    }
    for message in message.volumes {
        let (uid, generation, epoch) = (uid(&message.uid).ok(), message.generation, message.epoch);
        match volume(message) {
            Ok(volume) => desired.volumes.push(volume),
            Err(why) => desired.invalid.push(InvalidObject {
                object: uid.map(Object::Volume),
                generation,
                epoch,
                reason: why,
            }),
        }
    }
    for message in message.instances {
        let (uid, generation, epoch) = (uid(&message.uid).ok(), message.generation, message.epoch);
        match instance(message) {
            Ok(instance) => desired.instances.push(instance),
            Err(why) => desired.invalid.push(InvalidObject {
                object: uid.map(Object::Instance),
                generation,
                epoch,
                reason: why,
            }),
        }
    }
    Ok(desired)
}

/// Converts the valid orders. An unknown action comes from a newer controller, and is ignored.
fn orders(message: wire::OrphanOrders) -> BTreeMap<Uuid, OrphanOrder> {
    let order = |order: wire::OrphanOrder| {
        let action = match order.action() {
            wire::OrphanAction::Quarantine => OrphanOrder::Quarantine,
            wire::OrphanAction::Remove => OrphanOrder::Remove,
            wire::OrphanAction::LetGo => OrphanOrder::LetGo,
            wire::OrphanAction::Unspecified => return None,
        };
        Some((uid(&order.uid).ok()?, action))
    };
    message.orders.into_iter().filter_map(order).collect()
}

/// Converts a stamp to its wire form.
pub fn stamp_message(stamp: &Stamp) -> wire::Stamp {
    wire::Stamp {
        cluster_id: stamp.cluster_id.clone(),
        incarnation: stamp.incarnation,
        restored_unix_ms: stamp.restored_unix_ms,
        applied_index: stamp.applied_index,
    }
}

fn stamp(message: wire::Stamp) -> Stamp {
    Stamp {
        cluster_id: message.cluster_id,
        incarnation: message.incarnation,
        restored_unix_ms: message.restored_unix_ms,
        applied_index: message.applied_index,
    }
}

fn volume(message: wire::Volume) -> Result<Volume, String> {
    let presence = presence(message.presence())?;
    let is_container = message.source.as_ref().is_some_and(|blob| blob.format() == wire::ImageFormat::Luks);
    let encrypted_source = match message.encryption.as_ref().map(wire::Encryption::source_format) {
        _ if !is_container => None,
        Some(wire::ImageFormat::Raw) => Some(ImageFormat::Raw),
        Some(wire::ImageFormat::Qcow2) => Some(ImageFormat::Qcow2),
        _ => return Err("an encrypted upload must declare its format".into()),
    };
    let volume = Volume {
        encrypted_source,
        uid: uid(&message.uid)?,
        generation: message.generation,
        epoch: message.epoch,
        presence,
        size_bytes: message
            .encryption
            .as_ref()
            .map_or(message.size_bytes, |encryption| encryption.size_bytes),
        encrypted: message.encryption.is_some(),
        encrypting: message.encryption.as_ref().is_some_and(|encryption| encryption.in_place),
        workspace_key: message
            .encryption
            .as_ref()
            .and_then(|encryption| uid(&encryption.workspace_key_uid).ok()),
        customer_key: message.encryption.and_then(|encryption| encryption.customer_key),
        source: match presence {
            Presence::Present => message.source.map(blob).transpose()?,
            // As for instances, removal must work even if the source is invalid.
            Presence::Absent => message.source.and_then(|one| blob(one).ok()),
        },
        capture: (!message.capture_image_uid.is_empty())
            .then(|| uid(&message.capture_image_uid))
            .transpose()?,
        snapshots: message.snapshots.into_iter().map(snapshot).collect::<Result<_, _>>()?,
        restore: message
            .restore
            .map(|desired| {
                Ok::<_, String>(Restore { id: uid(&desired.id)?, snapshot: uid(&desired.snapshot_uid)? })
            })
            .transpose()?,
        copied_from: message.copied_from.map(copy_source).transpose()?,
        from_backup: message.from_backup,
        tpm: message.tpm.unwrap_or_default().into(),
        upload: message.upload.map(Into::into),
        pool: message
            .pool
            .map(|pool| uid(&pool.id).map(|id| VolumePool { name: pool.name, id, made: pool.made }))
            .transpose()?,
        limits: message.limits.map_or_else(VolumeLimits::default, |limits| VolumeLimits {
            iops: limits.iops,
            bytes_per_second: limits.bytes_per_second,
        }),
        request_id: Uuid::parse_str(&message.request_id).ok(),
        origin: message.origin.and_then(origin),
    };
    if presence == Presence::Present {
        ensure(
            (1..=MAX_VIRTUAL_SIZE_BYTES).contains(&volume.size_bytes)
                && volume.size_bytes.is_multiple_of(SECTOR_BYTES),
            "a volume's size must be a multiple of 512 bytes, up to 64 TiB",
        )?;
        let fits = volume.source.as_ref().is_none_or(|blob| blob.virtual_size_bytes <= volume.size_bytes);
        ensure(fits || is_container, "a volume must not be smaller than its source image")?;
    }
    Ok(volume)
}

fn snapshot(message: wire::Snapshot) -> Result<Snapshot, String> {
    ensure(message.volume_uids.len() <= MAX_DISKS, "a snapshot must not have more than 128 volumes")?;
    Ok(Snapshot {
        uid: uid(&message.uid)?,
        presence: presence(message.presence())?,
        volumes: message.volume_uids.iter().map(|volume| uid(volume)).collect::<Result<_, _>>()?,
        taken: message.taken,
        quiesce: message.quiesce,
        track_changes: message.track_changes,
    })
}

fn copy_source(message: wire::CopySource) -> Result<CopySource, String> {
    Ok(CopySource { volume: uid(&message.volume_uid)?, snapshot: uid(&message.snapshot_uid)? })
}

fn blob(message: wire::Blob) -> Result<Blob, String> {
    let format = match message.format() {
        wire::ImageFormat::Raw | wire::ImageFormat::Luks => ImageFormat::Raw,
        wire::ImageFormat::Qcow2 => ImageFormat::Qcow2,
        wire::ImageFormat::Unspecified => return Err("an image must declare its format".into()),
    };
    let blob = Blob {
        sha256: Digest::parse(&message.sha256).ok_or("an image digest must be 64 hexadecimal digits")?,
        format,
        size_bytes: message.size_bytes,
        virtual_size_bytes: message.virtual_size_bytes,
    };
    ensure(
        (1..=MAX_VIRTUAL_SIZE_BYTES).contains(&blob.virtual_size_bytes) && blob.size_bytes > 0,
        "an image's sizes must be above zero and at most 64 TiB",
    )?;
    ensure(
        format != ImageFormat::Raw || blob.size_bytes == blob.virtual_size_bytes,
        "a raw image's file size must equal its virtual size",
    )?;
    Ok(blob)
}

fn instance(message: wire::Instance) -> Result<Instance, String> {
    let presence = presence(message.presence())?;
    let power = message.power.unwrap_or_default();
    // User data often formats volumes, so a rescue system must not run it.
    let rescue = message.rescue.filter(|_| presence == Presence::Present).map(|wire::Rescue { ssh_keys }| {
        seed(wire::Seed {
            ssh_keys,
            user_data: String::new(),
            admin_password: None,
            ..message.seed.clone().unwrap_or_default()
        })
    });
    let (hardware, seed) = match presence {
        Presence::Present => {
            let hardware = message.hardware.ok_or("the instance has no hardware").map(hardware)??;
            let seed = Seed { ignition: hardware.ignition, ..seed(message.seed.unwrap_or_default())? };
            (Some(hardware), seed)
        }
        // An instance that cannot be created can still be removed: removal needs none of its spec.
        Presence::Absent => (message.hardware.and_then(|one| hardware(one).ok()), Seed::default()),
    };
    Ok(Instance {
        uid: uid(&message.uid)?,
        generation: message.generation,
        epoch: message.epoch,
        presence,
        hardware,
        seed,
        power: Power { on: power.on, generation: power.generation, restart: power.restart },
        request_id: Uuid::parse_str(&message.request_id).ok(),
        origin: message.origin.and_then(origin),
        rescue: rescue.transpose()?,
        keep_seed: message.keep_seed,
        is_encrypted: message.encrypted,
        key: VolumeKey::new(&message.key),
        uefi_variables: message.uefi_variables,
        fails_over: message.fails_over,
        // The record of a removed instance stays for a while, and must hold no secret.
        service: message
            .service
            .filter(|_| presence == Presence::Present)
            .map(|wire::Service { revision, configuration }| Service { revision, configuration }),
    })
}

/// Converts an origin. The agent never acts on it, so an invalid one is dropped instead of invalidating the object.
fn origin(message: wire::Origin) -> Option<Origin> {
    let uefi = match message.firmware() {
        wire::Firmware::Bios => Some(false),
        wire::Firmware::Uefi => Some(true),
        wire::Firmware::Unspecified => None,
    };
    let wire::Origin { r#ref: reference, sku, image, .. } = message;
    let texts = [&reference, &sku, &image];
    let fits = !reference.is_empty() && texts.iter().all(|text| text.len() <= MAX_ORIGIN_BYTES);
    fits.then_some(Origin { reference, sku, image, uefi })
}

fn hardware(message: wire::Hardware) -> Result<Hardware, String> {
    let uefi = match message.firmware() {
        wire::Firmware::Bios => false,
        wire::Firmware::Uefi => true,
        wire::Firmware::Unspecified => return Err("the hardware has no firmware".into()),
    };
    ensure(message.cpu_features.len() <= MAX_CPU_FEATURES, "too many CPU flags")?;
    for name in [&message.machine, &message.cpu_model].into_iter().chain(&message.cpu_features) {
        ensure(is_plain_name(name, MAX_NAME_BYTES), "invalid name of a machine type, CPU model or CPU flag")?;
    }
    ensure(message.vcpus > 0 && message.memory_mib > 0, "the hardware has no CPUs or no memory")?;
    ensure(
        !message.disks.is_empty() && message.disks.len() <= MAX_DISKS,
        "an instance must have 1 to 128 disks",
    )?;
    let hardware = Hardware {
        machine: message.machine,
        cpu_model: message.cpu_model,
        cpu_features: message.cpu_features,
        uefi,
        vcpus: message.vcpus,
        memory_mib: message.memory_mib,
        disks: message.disks.into_iter().map(disk).collect::<Result<_, _>>()?,
        nics: message.nics.into_iter().map(nic).collect::<Result<_, _>>()?,
        gpus: message.gpus.map(gpus).transpose()?,
        cd_drives: cd_drives(message.cd_drives)?,
        emulated_devices: message.emulated_devices,
        windows: message.windows,
        ignition: message.ignition,
        revision: message.revision,
        watchdog: message.watchdog,
        smbios_uuid: message.smbios_uuid.as_deref().map(uid).transpose()?,
    };
    let mut slots: Vec<u32> = hardware.disks.iter().map(|disk| disk.slot).collect();
    slots.extend(hardware.nics.iter().map(|nic| nic.slot));
    ensure(all_distinct(slots), "two devices use the same slot")?;
    let volumes = hardware.disks.iter().map(|disk| disk.volume).collect();
    ensure(all_distinct(volumes), "a volume is attached twice")?;
    Ok(hardware)
}

fn cd_drives(drives: Vec<wire::CdDrive>) -> Result<Vec<Option<super::Cd>>, String> {
    ensure(
        drives.len() <= super::MAX_CD_DRIVES.into(),
        "the SATA controller has only two ports for CD drives",
    )?;
    drives.into_iter().map(|drive| drive.image.map(cd).transpose()).collect()
}

fn cd(image: wire::Blob) -> Result<super::Cd, String> {
    let encrypted = image.format() == wire::ImageFormat::Luks;
    ensure(encrypted || image.format() == wire::ImageFormat::Raw, "a CD must be a raw image")?;
    Ok(super::Cd { image: blob(image)?, encrypted })
}

fn gpus(wire::GuestGpus { model, count }: wire::GuestGpus) -> Result<GuestGpus, String> {
    ensure((1..=8).contains(&count), "an instance with GPUs must have 1 to 8")?;
    ensure(is_plain_name(&model, MAX_NAME_BYTES), "invalid name of a GPU model")?;
    Ok(GuestGpus { model, count })
}

fn disk(message: wire::Disk) -> Result<Disk, String> {
    ensure(message.slot <= MAX_SLOT, "a slot number must not exceed 255")?;
    ensure(
        message.serial.is_empty() || is_plain_name(&message.serial, MAX_SERIAL_BYTES),
        "a disk serial must be a plain name of at most 20 characters",
    )?;
    Ok(Disk { volume: uid(&message.volume_uid)?, slot: message.slot, serial: message.serial })
}

fn nic(message: wire::Nic) -> Result<Nic, String> {
    ensure(message.slot <= MAX_SLOT, "a slot number must not exceed 255")?;
    let octets: Vec<&str> = message.mac.split(':').collect();
    let hexadecimal = |octet: &&str| octet.len() == 2 && octet.bytes().all(|byte| byte.is_ascii_hexdigit());
    ensure(octets.len() == 6 && octets.iter().all(hexadecimal), "invalid MAC address")?;
    let network = (!message.network_uid.is_empty()).then(|| uid(&message.network_uid)).transpose()?;
    Ok(Nic { uid: uid(&message.uid)?, mac: message.mac, slot: message.slot, network, mtu: message.mtu })
}

fn seed(message: wire::Seed) -> Result<Seed, String> {
    ensure(message.user_data.len() <= MAX_USER_DATA_BYTES, "the user data is too large for a seed")?;
    let fits = |key: &String| key.chars().count() <= MAX_SSH_KEY_CHARACTERS;
    let keys = &message.ssh_keys;
    ensure(
        keys.len() <= MAX_SSH_KEYS && keys.iter().all(fits),
        "the SSH keys are too many or too long for a seed",
    )?;
    ensure(
        message.instance_id.len() <= MAX_NAME_BYTES && message.hostname.len() <= MAX_NAME_BYTES,
        "the instance ID or host name is longer than 255 bytes",
    )?;
    Ok(Seed {
        instance_id: message.instance_id,
        hostname: message.hostname,
        ssh_keys: message.ssh_keys,
        user_data: message.user_data,
        admin_password: message.admin_password,
        ignition: false,
        sealed: None,
        nics: message.nics.into_iter().map(SeedNic::from_wire).collect::<Result<_, _>>()?,
    })
}

fn presence(presence: wire::Presence) -> Result<Presence, String> {
    match presence {
        wire::Presence::Present => Ok(Presence::Present),
        wire::Presence::Absent => Ok(Presence::Absent),
        wire::Presence::Unspecified => Err("presence is unspecified".into()),
    }
}

/// Accepts the hyphenated form alone, so that one uid has one spelling everywhere.
pub(super) fn uid(text: &str) -> Result<Uuid, String> {
    let uid = Uuid::try_parse(text).map_err(|_| "a uid is not a valid UUID")?;
    let canonical = text == uid.hyphenated().to_string();
    ensure(canonical && !uid.is_nil(), "a uid is nil or not in canonical UUID form")?;
    Ok(uid)
}

fn is_plain_name(text: &str, max_bytes: usize) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    !text.is_empty() && text.len() <= max_bytes && text.bytes().all(plain)
}

fn all_distinct<T: Ord>(mut values: Vec<T>) -> bool {
    values.sort();
    values.windows(2).all(|pair| pair[0] != pair[1])
}

fn ensure(holds: bool, why: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(why.to_owned()) }
}
