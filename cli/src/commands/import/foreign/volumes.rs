//! The volumes for the disks of a foreign guest.

use std::sync::Arc;

use rempart_api::upload::UPLOAD;
use rempart_api::workflow::OWNER_ANNOTATION;
use rempart_api::{Kind, Urn};
use rempart_foreign_vm::{Disk, Guest};
use serde_json::{Value, json};

use super::Context;
use super::backup::BackupDisks;
use super::disk::DiskData;
use super::vsphere::RemoteDisk;
use crate::commands::import::volume::{self, VolumeContent};
use crate::commands::import::{check_owned, set_entry, stream};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::quantity::bytes;

/// The place of a disk's content.
pub(super) enum Origin {
    Empty,
    File(DiskData),
    /// The id of a device in the backup.
    Backup(u8),
    Server(RemoteDisk),
}

/// A volume that an import creates.
pub(super) struct PlannedVolume {
    pub(super) urn: Urn,
    pub(super) body: Value,
    pub(super) origin: Origin,
    /// Whether its data streams to its host. Otherwise it has none, or the controllers store it first.
    pub(super) is_streamed: bool,
    disk: Disk,
    /// The size of the content.
    size_bytes: u64,
}

/// Returns the place and the size of a disk's content, or the reason why it cannot be imported.
async fn locate(context: &Context<'_>, guest: &Guest, disk: &Disk) -> Result<(Origin, u64)> {
    let backup = context.source.backup.as_ref();
    let in_backup = backup.zip(disk.file.as_ref()).and_then(|(backup, file)| backup.device(file));
    let data = match (context.options.file_of(&disk.label), in_backup, &disk.obstacle, &disk.file) {
        (Some(path), ..) => DiskData::named(path, disk.file.as_ref())?,
        // A backup also has the content of physical devices.
        (_, Some((id, size_bytes)), ..) => return Ok((Origin::Backup(id), size_bytes)),
        (.., Some(obstacle), _) => return Err(Failure::usage(obstacle)),
        (.., None) => return Ok((Origin::Empty, disk.capacity_bytes)),
        _ if backup.is_some() => return Err(Failure::usage("it is not in the backup")),
        (.., Some(file)) => {
            match context.source.server.as_ref().and_then(|server| server.disk(guest, disk)) {
                Some(remote) => return Ok((Origin::Server(remote), disk.capacity_bytes)),
                None => DiskData::find(&context.source.files, file)?,
            }
        }
    };
    let size_bytes = data.inspect(context.session.screen, disk.capacity_bytes).await?;
    if context.options.file_of(&disk.label).is_none() {
        context.source.manifest.verify(context.session.screen, &data.chunks).await?;
    }
    Ok((Origin::File(data), size_bytes))
}

impl PlannedVolume {
    /// Plans the volume for the disk at a position, after the `earlier` ones.
    pub(super) async fn new(
        context: &Context<'_>,
        instance: &Urn,
        guest: &Guest,
        position: usize,
        earlier: &[PlannedVolume],
    ) -> Result<PlannedVolume> {
        let disk = guest.disks[position].clone();
        let (origin, size_bytes) = locate(context, guest, &disk).await?;
        // Disks on different datastores often have the same file name, so copying them into one directory loses one of them.
        let location = |disk: &Disk| disk.file.as_ref().map(|file| file.location.clone());
        let has_same_file = |other: &&PlannedVolume| match (&other.origin, &origin) {
            (Origin::File(one), Origin::File(own)) => {
                one.chunks == own.chunks && location(&other.disk) != location(&disk)
            }
            _ => false,
        };
        if let Some(other) = earlier.iter().find(has_same_file) {
            return Err(Failure::usage(format!(
                "it would be read from the same file as {}",
                other.disk.label
            )));
        }
        let suffix = if position == 0 { "boot".to_owned() } else { format!("data-{position}") };
        let urn = instance.sibling(Kind::BlockStorage, &format!("{}-{suffix}", instance.name()));
        let mut body =
            json!({ "spec": { "skuRef": { "resource": format!("skus/{}", context.volume_sku) } } });
        volume::describe(
            &mut body,
            size_bytes.max(disk.capacity_bytes),
            guest.uefi,
            &context.source.mark_of(guest),
        );
        set_entry(&mut body, "annotations", OWNER_ANNOTATION, instance.name());
        let is_streamed = match &origin {
            Origin::Empty => false,
            Origin::File(data) => data.can_stream()?,
            Origin::Backup(_) | Origin::Server(_) => true,
        };
        if is_streamed {
            set_entry(&mut body, "extensions", UPLOAD, "on");
        }
        Ok(PlannedVolume { urn, body, origin, is_streamed, disk, size_bytes })
    }

    /// Refuses a local disk that a running guest uses.
    pub(super) fn check_not_in_use(&self) -> Result<()> {
        if let Origin::File(data) = &self.origin { data.check_not_in_use() } else { Ok(()) }
    }

    /// Returns the line of the plan.
    pub(super) fn describe(&self, bus: &str) -> String {
        let origin = match &self.origin {
            Origin::Empty => "without data".to_owned(),
            Origin::File(data) => format!("from {}", data.name),
            Origin::Server(remote) => format!("from {}", remote.name),
            Origin::Backup(_) => "from the backup".to_owned(),
        };
        let (label, size_gb) = (&self.disk.label, &self.body["spec"]["sizeGB"]);
        let is_smaller = self.size_bytes < self.disk.capacity_bytes;
        let smaller = if is_smaller {
            format!(" (the file has a disk of only {})", bytes(self.size_bytes))
        } else {
            String::new()
        };
        format!("- {} {origin}: disk {label}, {size_gb} GB, {bus}{smaller}", full_name(&self.urn))
    }

    /// Creates the volume, and fills it unless its data is streamed. Accepts the volume of an interrupted import.
    pub(super) async fn create(&mut self, context: &Context<'_>, guest: &Guest) -> Result<()> {
        let (session, screen, mark) =
            (context.session, context.session.screen, context.source.mark_of(guest));
        let file = match &self.origin {
            _ if self.is_streamed => {
                let existing = session.create_or_find(&self.urn, &self.body).await?;
                return existing.map_or(Ok(()), |existing| check_owned(&self.urn, &existing, &mark));
            }
            Origin::Empty | Origin::Backup(_) | Origin::Server(_) => {
                return match session.create_or_find(&self.urn, &self.body).await? {
                    Some(existing) => check_owned(&self.urn, &existing, &mark),
                    None => {
                        screen.note(&format!("Created {}.", full_name(&self.urn)));
                        Ok(())
                    }
                };
            }
            Origin::File(data) => data.prepare(screen, self.disk.capacity_bytes).await?,
        };
        let content = VolumeContent { sha256: file.digest(screen).await?, file, uefi: guest.uefi };
        content.describe(&mut self.body);
        volume::create(session, &self.urn, &self.body, &content, false).await
    }
}

/// Streams the data of these volumes, which have their host, and waits until it has been verified.
pub(super) async fn fill(context: &Context<'_>, volumes: &[&PlannedVolume]) -> Result<()> {
    let (session, mut in_backup) = (context.session, Vec::new());
    for volume in volumes {
        match &volume.origin {
            Origin::File(data) => {
                let disk = data.stream(session.screen, volume.disk.capacity_bytes).await?;
                stream::send(session, Arc::new(disk), std::slice::from_ref(&volume.urn)).await?;
            }
            Origin::Server(remote) => {
                stream::send(session, Arc::new(remote.clone()), std::slice::from_ref(&volume.urn)).await?
            }
            Origin::Backup(id) => in_backup.push((*id, volume.urn.clone())),
            Origin::Empty => {}
        }
    }
    if let Some(backup) = context.source.backup.clone().filter(|_| !in_backup.is_empty()) {
        let (devices, urns): (_, Vec<_>) = in_backup.into_iter().unzip();
        stream::send(session, Arc::new(BackupDisks { backup, devices }), &urns).await?;
    }
    for volume in volumes {
        stream::await_verification(session, &volume.urn).await?;
    }
    Ok(())
}
