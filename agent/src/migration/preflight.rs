//! The preflight check of a cold migration, which the controllers await before they shut the guest down.
//!
//! The source begins a transfer as usual, and ends it before the first file. That proves the connection and both certificates. It
//! also gives the target the tenant's keys, so the guest can start there even if the source's agent restarts during the shutdown.

use super::channel::{Layout, Offer, Purpose, connection_error};
use super::receive::check_space;
use super::{MigrationError, Migrations, Result};
use crate::desired::Origin;
use crate::desired::migration::Migration;
use crate::disk::DiskError;
use crate::durable;
use crate::ledger::migrations::MigrationActivity;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use uuid::Uuid;

/// More than a jumbo frame: a path with a wrong MTU lets a handshake through, and drops full packets.
const PADDING_BYTES: usize = 32 << 10;

impl Migrations {
    /// Runs the check on the source, and reports its result.
    pub(super) fn preflight(self: &Arc<Self>, migration: &Migration) {
        let activity = match self.send_trial_offer(migration) {
            Ok(()) => MigrationActivity::PreflightPassed,
            Err(error) => {
                tracing::warn!(%error, "the preflight check failed");
                MigrationActivity::Failed(error.to_string())
            }
        };
        self.note_activity(migration.uid, activity);
    }

    fn send_trial_offer(self: &Arc<Self>, migration: &Migration) -> Result<()> {
        self.check_keys_of_guest(migration)?;
        self.check_unshared(migration)?;
        let offer = self.offer(migration)?;
        let mut channel = self.open(migration, Purpose::Files, self.cancelled(migration.uid))?;
        channel
            .send(&Offer { preflight: Some(" ".repeat(PADDING_BYTES)), ..offer })
            .map_err(connection_error)?;
        channel.outcome::<Layout>().map(drop)
    }

    /// Checks, on the target, that the offered files fit, and that the guest could open all its volumes.
    pub(super) fn check_offer(&self, migration: &Migration, offer: &Offer, layout: &Layout) -> Result<()> {
        let executor = &self.context.executor;
        self.check_keys_of_guest(migration)?;
        let images = layout.missing_images.iter();
        let mut files: Vec<_> =
            images.map(|blob| (executor.host.images.file(blob), blob.size_bytes)).collect();
        for (offered, (uid, shared)) in offer.volumes.iter().zip(migration.volumes()) {
            if !shared {
                files.push((self.context.volumes.file(uid), offered.allocated_bytes));
            } else if executor.disks.volume(uid)?.reload()?.is_none() {
                return Err(MigrationError::MissingInPool(uid));
            }
        }
        let mut by_file_system: BTreeMap<u64, (PathBuf, u64)> = BTreeMap::new();
        for (path, size_bytes) in files {
            let directory = durable::parent(&path)?;
            let device = directory.metadata().map_err(DiskError::at(directory))?.dev();
            let (_, total_bytes) = by_file_system.entry(device).or_insert_with(|| (directory.to_owned(), 0));
            *total_bytes = total_bytes.saturating_add(size_bytes);
        }
        by_file_system.values().try_for_each(|(directory, total_bytes)| check_space(directory, *total_bytes))
    }

    /// Fails unless this host has the keys with which the guest starts. A volume that is being detached needs none.
    fn check_keys_of_guest(&self, migration: &Migration) -> Result<()> {
        let ledger = self.ledger();
        let guest = migration.instance().and_then(|uid| ledger.instances.get(&uid));
        guest
            .iter()
            .flat_map(|record| record.instance.volumes())
            .try_for_each(|volume| self.check_key(volume))
    }

    /// Fails if a volume is encrypted, and this host does not have its key.
    pub(super) fn check_key(&self, uid: Uuid) -> Result<()> {
        match self.ledger().volumes.get(&uid).map(|record| &record.volume) {
            Some(volume) if volume.encrypted && self.context.executor.ledger.keys().of(uid).is_none() => {
                Err(MigrationError::VolumeLocked(name_for_users(volume.origin.as_ref(), uid)))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the name of an object in an error, or its uid if the controllers have sent none.
pub(super) fn name_for_users(origin: Option<&Origin>, uid: Uuid) -> String {
    origin.map_or_else(|| uid.to_string(), |origin| origin.reference.clone())
}
