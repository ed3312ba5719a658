//! The target's receipt of files.
//!
//! Invariants: the peer names no path, and sends only files of the migration's members; a file gets its name only once it is
//! complete and synced; an existing volume file is never overwritten.

use super::channel::{Channel, Layout, Offer, OfferedVolume};
use super::files::{self, FileHead, FileRole};
use super::{MigrationError, Migrations, Result};
use crate::desired::migration::Migration;
use crate::disk::image::ImageState;
use crate::disk::saved_variables::{SavePoint, SavedVariables};
use crate::disk::tpm::working_copy;
use crate::disk::volume_path::VolumePath;
use crate::disk::{DiskError, overlay, usage, volume};
use crate::keys::VolumeKey;
use crate::{durable, layout, serial_log};
use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

impl Migrations {
    /// Returns this host's path of a file of the migration.
    pub(super) fn path_of(&self, migration: &Migration, role: &FileRole) -> Result<PathBuf> {
        let host = &self.context.executor.host;
        let foreign = || MigrationError::UnexpectedFile(Box::new(role.clone()));
        let instance = || migration.instance().ok_or_else(foreign);
        let copied =
            |uid| migration.volumes().find(|member| *member == (uid, false)).map(|_| uid).ok_or_else(foreign);
        Ok(match role {
            FileRole::Image(blob) => host.images.file(blob),
            FileRole::Volume(uid) => self.context.volumes.file(copied(*uid)?),
            FileRole::SavedVariables(uid, snapshot) => {
                SavedVariables::of(&host.data.volume_file(copied(*uid)?))
                    .path(snapshot.map_or(SavePoint::Initial, SavePoint::Snapshot))
            }
            FileRole::SavedTpm(uid, snapshot) => {
                SavedVariables::of(&host.data.volume_file(copied(*uid)?)).path(SavePoint::Tpm(*snapshot))
            }
            FileRole::TpmState => working_copy::state_file(&host.data, instance()?),
            FileRole::TpmLease => working_copy::lease_file(&host.data, instance()?),
            FileRole::Seed => host.data.seed_file(instance()?),
            FileRole::UefiVariables => host.data.run_dir(instance()?).join("nvram.fd"),
            FileRole::EncryptedSerialLog => serial_log::encrypted::saved_copy(&host.data, instance()?),
            FileRole::SerialLog => serial_log::current(&serial_log::directory(&host.data, instance()?)),
            FileRole::PreviousSerialLog => {
                serial_log::previous(&serial_log::directory(&host.data, instance()?))
            }
        })
    }

    pub(super) fn receive_files(&self, migration: &Migration, channel: &mut Channel) -> Result<()> {
        let lock = self.lock_of(migration.uid);
        let _exclusive = lock.lock();
        let offer: Offer = channel.receive()?;
        let layout = self.accept_offer(migration, &offer);
        if offer.preflight.is_some() {
            let checked =
                layout.and_then(|layout| self.check_offer(migration, &offer, &layout).map(|()| layout));
            return channel.reply(checked).map(drop);
        }
        channel.reply(layout)?;
        while let Some(head) = channel.receive::<Option<FileHead>>()? {
            let outcome = self.receive_file(migration, &offer, &head, channel);
            channel.reply(outcome)?;
        }
        // The handover does not pass through the controllers, so this host must know by now whether to run the guest.
        while self.record(migration.uid).is_some_and(|record| record.migration.live != offer.live) {
            if (channel.cancelled)() {
                return Ok(());
            }
            std::thread::sleep(super::POLL);
        }
        channel.reply(self.complete_volumes(&offer))
    }

    fn accept_offer(&self, migration: &Migration, offer: &Offer) -> Result<Layout> {
        let (executor, ledger) = (&self.context.executor, self.ledger());
        if !offer.volumes.iter().map(|volume| volume.uid).eq(migration.volumes().map(|(uid, _)| uid)) {
            return Err(MigrationError::UnexpectedVolumes);
        }
        for volume in &offer.volumes {
            if let Some(key) = volume.key.as_deref().and_then(VolumeKey::from_text) {
                executor.ledger.keys().learn(volume.uid, key);
            }
        }
        let images = offer.volumes.iter().filter_map(|volume| volume.image.clone()).chain(offer.cds.clone());
        let mut missing_images: Vec<_> =
            images.filter(|blob| executor.host.images.state(blob) != ImageState::Verified).collect();
        missing_images.sort();
        missing_images.dedup();
        let is_flattened = |volume: &&OfferedVolume| {
            volume.image.is_some()
                && ledger.volumes.get(&volume.uid).is_some_and(|record| record.volume.pool.is_some())
        };
        Ok(Layout {
            data_dir: executor.host.data.root().to_owned(),
            image_dir: executor.host.images.directory().to_owned(),
            missing_images,
            in_ceph: self.volumes_in_ceph(migration)?,
            flattened: offer.volumes.iter().filter(is_flattened).map(|volume| volume.uid).collect(),
        })
    }

    fn receive_file(
        &self,
        migration: &Migration,
        offer: &Offer,
        head: &FileHead,
        channel: &mut Channel,
    ) -> Result<()> {
        let path = self.path_of(migration, &head.role)?;
        let directory = durable::parent(&path)?;
        // Other migrations may be receiving the same image.
        let unfinished = match head.role {
            FileRole::Image(_) => durable::unfinished(&path.with_extension(migration.uid.to_string())),
            _ => durable::unfinished(&path),
        };
        let mut receive = || {
            match head.role {
                FileRole::SavedVariables(..) | FileRole::SavedTpm(..) => {
                    layout::create_directory(directory, 0o700).map_err(DiskError::from)?;
                }
                FileRole::TpmState => {
                    working_copy::create_directories(&path).map_err(DiskError::at(&path))?
                }
                _ => {}
            }
            let data = &self.context.executor.host.data;
            match (&head.role, migration.instance()) {
                (FileRole::SerialLog | FileRole::PreviousSerialLog, Some(guest))
                    if serial_log::is_encrypted(data, guest) =>
                {
                    data.create_serial_log_in_memory(guest).map_err(DiskError::from)?;
                }
                _ => check_space(directory, head.allocated_bytes)?,
            }
            durable::remove(&unfinished)?;
            let file = OpenOptions::new()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(&unfinished)
                .map_err(DiskError::at(&path))?;
            files::receive(channel, &file, head.size_bytes).map_err(DiskError::at(&path))?;
            let images = &self.context.executor.host.images;
            match &head.role {
                FileRole::Image(blob) if images.state(blob) == ImageState::Verified => {}
                FileRole::Image(blob) => images.admit_file(&unfinished, blob)?,
                FileRole::Volume(uid) => {
                    let offered = offer.volumes.iter().find(|volume| volume.uid == *uid);
                    offered.map(|offered| self.attach_base_image(offered, &unfinished)).transpose()?;
                    volume::finish(&unfinished, &path)?;
                }
                _ => fs::rename(&unfinished, &path).and_then(|()| durable::sync_directory(directory))?,
            }
            Ok(())
        };
        let outcome = receive();
        durable::remove(&unfinished).ok();
        outcome
    }

    /// Points a received file at this host's copy of its base image, or merges that image into a file in a storage pool.
    fn attach_base_image(&self, offered: &OfferedVolume, path: &Path) -> Result<()> {
        let executor = &self.context.executor;
        let file = volume::read(path)?.filter(|file| file.base.is_some() == offered.image.is_some());
        let file = file.ok_or(MigrationError::UnexpectedBaseImage(offered.uid))?;
        let Some(image) = &offered.image else { return Ok(()) };
        overlay::set_base_image(path, &executor.host.images.file(image))?;
        if self.ledger().volumes.get(&offered.uid).is_some_and(|record| record.volume.pool.is_some()) {
            let key = executor.ledger.keys().of(offered.uid);
            if !file.snapshots.is_empty() || file.encrypted && key.is_none() {
                return Err(MigrationError::CannotEnterPool(offered.uid));
            }
            overlay::flatten(VolumePath { path, key: key.as_ref() })?;
        }
        Ok(())
    }

    /// Checks that every volume is readable, and prepares those that a running guest is about to open.
    fn complete_volumes(&self, offer: &Offer) -> Result<()> {
        let executor = &self.context.executor;
        for offered in &offer.volumes {
            let key = executor.ledger.keys().of(offered.uid);
            let missing = || MigrationError::MissingOnTarget(offered.uid);
            // The source may have changed a shared volume since the preparation.
            executor.disks.volume(offered.uid)?.reload()?.ok_or_else(missing)?;
            executor.give_ceph_key(offered.uid)?;
            executor.give_tpm_key(offered.uid)?;
            key.map(|key| executor.hypervisor.set_key(offered.uid, &key)).transpose()?;
        }
        Ok(())
    }
}

/// Refuses a file that would eat into the file system's reserve, which the guests on it need.
pub(super) fn check_space(directory: &Path, size_bytes: u64) -> Result<()> {
    let disk = usage::of_file_system(directory)?;
    let (needed_mib, free_mib) = (size_bytes >> 20, disk.free_mib.saturating_sub(disk.reserve_mib));
    if needed_mib > free_mib {
        return Err(MigrationError::NoSpace { directory: directory.to_owned(), needed_mib, free_mib });
    }
    Ok(())
}
