//! The observed state of this host. Every observation starts afresh, except for the cached metadata of volumes in Ceph.
//!
//! Only objects in the ledger, or a subset of them, are observed. A full observation also lists all domains, so that unexpected ones
//! can be reported.

use crate::desired::{Blob, Presence};
use crate::disk::image::{ImageState, ImageStore};
use crate::disk::source::{DiskSource, RbdAccess};
use crate::disk::volume::VolumeMetadata;
use crate::disk::{DiskError, Disks};
use crate::layout::DataDir;
use crate::ledger::{LedgerSnapshot, VolumeRecord};
use crate::services::GuestRun;
use crate::vm::{Domain, Hypervisor, HypervisorError};
use rempart_proto::agent::v1::{DiskUsage, Gpu, Pool, ServiceObserved};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// The host at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ObservedHost {
    /// The kernel's boot id.
    pub boot_id: String,
    /// Every domain; none while the hypervisor service does not answer. Unknown is not empty.
    pub domains: Option<BTreeMap<Uuid, Domain>>,
    /// Volumes that have a file.
    pub volumes: BTreeMap<Uuid, VolumeState>,
    /// The volumes in Ceph, with this host's access to each.
    pub in_ceph: BTreeMap<Uuid, RbdAccess>,
    /// Volumes on which a migration has left an overlay.
    pub overlays: BTreeSet<Uuid>,
    /// Encrypted volumes whose key has not arrived yet.
    pub missing_keys: BTreeSet<Uuid>,
    /// The checksums of the uploaded volumes that have been read for their verification.
    pub checksums: BTreeMap<Uuid, rempart_block_stream::Checksum>,
    /// Complete copies of volumes, and the images they are for.
    pub captures: BTreeMap<Uuid, BTreeSet<Uuid>>,
    /// CDs, and the base images of volumes that have no file yet.
    pub images: BTreeMap<Blob, ImageState>,
    /// Fingerprints of seed images; empty where a file is there but is not a seed of ours.
    pub seeds: BTreeMap<Uuid, String>,
    /// Instances with a directory for sockets and firmware variables.
    pub run_dirs: BTreeSet<Uuid>,
    /// Instances whose file systems may be frozen.
    pub frozen: BTreeSet<Uuid>,
    /// Per NIC: false if its guest has requested an address since it started, true if that request is long overdue.
    pub silent: BTreeMap<Uuid, bool>,
    /// The managed services in guests.
    pub services: BTreeMap<GuestRun, ServiceObserved>,
    /// Set while the host's [admission](crate::admission) forbids starting guests.
    pub starts_blocked: bool,
    /// Usage of the file system that holds the volumes. Measured in full observations, and while a guest is paused by a full disk.
    pub disk: Option<DiskUsage>,
    /// Status of the storage pools, checked together with `disk`.
    pub pools: Option<Vec<Pool>>,
    /// The GPUs that the operator offers.
    pub gpus: Vec<Gpu>,
}

/// The observed state of a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VolumeState {
    /// A valid file or RBD image.
    Exists(VolumeMetadata),
    /// The file exists but is unreadable; holds the error for operators.
    Unreadable(String),
    /// The volume's storage pool is unusable; holds the error for operators.
    Unreachable(String),
    /// This host must act on the pooled volume, but has no link to it, or has not loaded its metadata.
    Unlinked,
    /// The volume is desired absent, and only its link is left.
    LinkOnly,
}

/// The host's paths and boot id.
#[derive(Debug, Clone)]
pub struct HostContext {
    /// The kernel's boot id.
    pub boot_id: String,
    /// The data directory.
    pub data: DataDir,
    /// The base image cache.
    pub images: ImageStore,
}

impl ObservedHost {
    /// Observes the objects in `ledger`, and every domain if it is the `whole` ledger. Blocks. The second value is the error if the
    /// domains could not be listed.
    pub fn observe(
        boot_id: &str,
        ledger: &LedgerSnapshot,
        full_scan: bool,
        hypervisor: &dyn Hypervisor,
        disks: &dyn Disks,
    ) -> (Self, Option<HypervisorError>) {
        let mut world = Self { boot_id: boot_id.to_owned(), ..Self::default() };
        let domains = if full_scan {
            hypervisor.domains()
        } else {
            hypervisor.domains_among(&ledger.instances.keys().copied().collect())
        };
        let error = match domains {
            Ok(domains) => {
                world.domains = Some(domains.into_iter().map(|domain| (domain.uuid, domain)).collect());
                None
            }
            Err(error) => Some(error),
        };
        for (uid, record) in &ledger.volumes {
            let state = world.observe_volume(record, disks);
            if let (None, Presence::Present, Some(blob)) =
                (&state, record.volume.presence, &record.volume.source)
            {
                world.images.entry(blob.clone()).or_insert_with(|| disks.image(blob));
            }
            world.volumes.extend(state.map(|state| (*uid, state)));
        }
        match disks.captures() {
            Ok(captures) => world.captures = captures,
            Err(error) => tracing::warn!(%error, "cannot list volume copies"),
        }
        for (uid, record) in &ledger.instances {
            for blob in record.instance.cds() {
                world.images.entry(blob.clone()).or_insert_with(|| disks.image(blob));
            }
            if let Some(fingerprint) = disks.seed(*uid) {
                world.seeds.insert(*uid, fingerprint);
            }
            if disks.is_frozen(*uid) {
                world.frozen.insert(*uid);
            }
            if disks.has_run_dir(*uid) {
                world.run_dirs.insert(*uid);
            }
        }
        let has_full_disk = |domain: &Domain| !domain.full_disks.is_empty();
        if full_scan || world.domains.iter().flatten().any(|(_, domain)| has_full_disk(domain)) {
            world.pools = disks.pools();
            world.disk = disks.usage().unwrap_or_else(|error| {
                tracing::warn!(%error, "cannot measure disk usage");
                None
            });
        }
        (world, error)
    }

    /// Returns a volume's state, or `None` if it does not exist. Notes its overlay, and its pool if that is in Ceph.
    fn observe_volume(&mut self, record: &VolumeRecord, disks: &dyn Disks) -> Option<VolumeState> {
        let (uid, is_desired) = (record.volume.uid, record.volume.presence == Presence::Present);
        let link = record.volume.pool.as_ref().filter(|_| record.listed).map(|pool| disks.link(uid, pool));
        // After the link, which a step may be creating.
        let driver = disks.volume(uid);
        if let Ok(driver) = &driver {
            self.overlays.extend(driver.has_overlay().then_some(uid));
            if let DiskSource::Rbd(access) = driver.source() {
                self.in_ceph.insert(uid, access);
            }
        }
        match link {
            Some(Err(error)) => return Some(VolumeState::Unreachable(error.to_string())),
            Some(Ok(link)) if link.exists != (is_desired || link.may_have_data) => {
                self.in_ceph.extend(link.rbd.map(|access| (uid, access)));
                return Some(if link.exists { VolumeState::LinkOnly } else { VolumeState::Unlinked });
            }
            _ => {}
        }
        match driver.and_then(|driver| driver.observe()) {
            Ok(None) => None,
            Ok(Some(file)) => {
                self.in_ceph.entry(uid).and_modify(|access| access.set_encryption(&file));
                Some(VolumeState::Exists(file))
            }
            Err(DiskError::NotLoaded) => Some(VolumeState::Unlinked),
            Err(error) => Some(VolumeState::Unreadable(error.to_string())),
        }
    }
}
