//! Runs one step of a plan. Blocks; `reconcile` chooses the thread and the concurrency.
//!
//! Invariants: only planned steps run; a step never leaves a partial result under its final name; a volume that a running domain has
//! open is never deleted.

use crate::desired::Upload;
use crate::disk::{DiskError, Disks, VolumeOrigin};
use crate::gpus::{GpuShortage, Gpus};
use crate::ledger::{LedgerError, LedgerSnapshot, SharedLedger};
use crate::networks::{NetworkError, Networks};
use crate::plan::Action;
use crate::services::ServiceStates;
use crate::uploads::{UploadError, Uploads, VolumeUpload};
use crate::vm::{Guest, Hypervisor, HypervisorError};
use crate::world::{HostContext, ObservedHost};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

mod firmware_sync;
mod overlay;
mod quiesce;
mod snapshot;
mod tpm;
mod tracking;
mod uefi_variables;
mod volume_access;

pub use firmware_sync::FirmwareSync;
pub use quiesce::QuiesceError;

/// The resources that steps act on.
#[derive(Clone)]
pub struct Executor {
    /// The host's paths and boot id.
    pub host: HostContext,
    /// The hypervisor.
    pub hypervisor: Arc<dyn Hypervisor>,
    /// The storage backend.
    pub disks: Arc<dyn Disks>,
    /// Grace period before an unused base image is evicted.
    pub image_grace: Duration,
    /// The ledger, in which steps record their progress.
    pub ledger: SharedLedger,
    /// The networks of this host, if it carries any.
    pub networks: Option<Arc<Networks>>,
    /// The GPUs that guests may have.
    pub gpus: Gpus,
    /// The observed state of the managed services.
    pub services: ServiceStates,
    /// The uploads into volumes that are under way.
    pub uploads: Uploads,
}

/// Failure of a step.
#[derive(Debug, thiserror::Error)]
pub enum ActionError {
    /// A storage operation failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// A hypervisor call failed.
    #[error(transparent)]
    Hypervisor(#[from] HypervisorError),
    /// The ledger could not be written, so the step must not proceed.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// A network operation failed.
    #[error(transparent)]
    Network(#[from] NetworkError),
    /// A running domain has the file to be deleted open, regardless of the ledger's view.
    #[error("running domain {domain} has {uid} open; it will be deleted once that domain stops")]
    InUse {
        /// The uid that names the file.
        uid: Uuid,
        /// Name of the domain.
        domain: String,
    },
    /// The volume is encrypted, and no controller has sent its key since the agent started.
    #[error("no controller has sent the key of volume {0} yet")]
    KeyMissing(Uuid),
    /// An uploaded volume could not be read.
    #[error(transparent)]
    Upload(#[from] UploadError),
    /// Freezing or thawing a guest failed.
    #[error(transparent)]
    Quiesce(#[from] QuiesceError),
    /// A guest cannot get its GPUs.
    #[error(transparent)]
    Gpus(#[from] GpuShortage),
    /// The controllers refused this host after the start was planned.
    #[error("the controllers have refused this host, so it starts no guests")]
    HostRefused,
    /// The agent itself failed: a bug.
    #[error("the step panicked: {0}")]
    Panicked(String),
}

impl Executor {
    /// Observes the objects in `ledger`, and every domain if it is the `whole` ledger. Blocks. The second value is the error if the
    /// domains could not be listed.
    pub fn observe(
        &self,
        ledger: &LedgerSnapshot,
        full_scan: bool,
    ) -> (ObservedHost, Option<HypervisorError>) {
        let (mut world, error) = ObservedHost::observe(
            &self.host.boot_id,
            ledger,
            full_scan,
            self.hypervisor.as_ref(),
            self.disks.as_ref(),
        );
        let encrypted = ledger.volumes.values().filter(|record| record.volume.encrypted);
        let missing =
            encrypted.map(|record| record.volume.uid).filter(|uid| self.ledger.keys().of(*uid).is_none());
        world.missing_keys = missing.collect();
        world.silent = self.networks.as_deref().map(Networks::silent).unwrap_or_default();
        world.services = self.services.all();
        // A volume that is no longer being verified may change.
        self.uploads.retain(|uid| {
            let record = ledger.volumes.get(&uid);
            record.map_or(!full_scan, |record| matches!(record.volume.upload, Some(Upload::Verifying(_))))
        });
        world.checksums = self.uploads.checksums();
        world.gpus = self.gpus.report();
        world.starts_blocked = !self.ledger.admission().state().allows_starts();
        (world, error)
    }

    /// Runs one step.
    pub fn run(&self, action: &Action) -> Result<(), ActionError> {
        // These steps write to the serial log, which must be encrypted first if its guest is.
        if let Action::WriteSeed(guest, _)
        | Action::MarkFirstBoot { instance: guest, .. }
        | Action::MarkRescue(guest, _) = action
        {
            self.prepare_serial_log(*guest)?;
        }
        match action {
            Action::FetchImage(blob) => self.disks.fetch_image(blob)?,
            Action::LinkVolume(volume, pool) => self.disks.create_link(*volume, pool)?,
            Action::VerifyBase(blob) => self.disks.verify_image(blob)?,
            Action::CreateVolume { volume, size_bytes, base } => {
                let origin = base.as_ref().map_or(VolumeOrigin::Blank, VolumeOrigin::Image);
                self.create_volume(*volume, *size_bytes, origin)?;
            }
            Action::EncryptVolume(volume) => self.disks.volume(*volume)?.encrypt()?,
            Action::GrowVolume { volume, size_bytes } => self.disks.volume(*volume)?.grow(*size_bytes)?,
            Action::GrowRunning { instance, volume, size_bytes } => {
                self.check_responding(*volume)?;
                // QEMU refuses to resize a disk with an inconsistent bitmap.
                self.stop_tracking(*volume, Some(*instance));
                self.reload_after(&[*volume], self.grow_under_guest(*instance, *volume, *size_bytes))?;
            }
            Action::CopySnapshot { from, volume, size_bytes, base } => {
                self.create_volume(*volume, *size_bytes, VolumeOrigin::Snapshot(*from, base.as_ref()))?;
            }
            Action::CopyUpload { volume, size_bytes, upload: (container, format) } => {
                let key = self.ledger.keys().of_source(*volume).ok_or(ActionError::KeyMissing(*volume))?;
                self.create_volume(*volume, *size_bytes, VolumeOrigin::Upload(container, *format, &key))?;
            }
            Action::RestoreBackup { volume, size_bytes } => {
                let origin = VolumeOrigin::Backup { keeps_tpm: self.keeps_tpm(*volume) };
                self.create_volume(*volume, *size_bytes, origin)?;
            }
            Action::VerifyUpload { volume, checksum } => {
                let driver = self.disks.volume(*volume)?;
                VolumeUpload {
                    ledger: &self.ledger,
                    uploads: &self.uploads,
                    data: &self.host.data,
                    volume: *volume,
                    driver: &*driver,
                }
                .verify(checksum)?;
            }
            Action::MergeOverlay { volume, guest } => self.merge_overlay(*volume, *guest)?,
            Action::Thaw(uid) => self.thaw(*uid)?,
            Action::TakeSnapshot { snapshot, volumes, quiesce } => {
                self.take_snapshot(*snapshot, volumes, *quiesce)?
            }
            Action::DropSnapshot { snapshot, volumes } => self.drop_snapshot(*snapshot, volumes)?,
            Action::RestoreVolume { volume, restore } => {
                self.disks.volume(*volume)?.restore_snapshot(restore.snapshot)?;
                self.roll_tpm_back(*volume, restore.snapshot)?;
                self.ledger.lock().record_restored(*volume, restore.id)?;
            }
            Action::DeleteVolume(uid) => {
                if let Some(user) = self.hypervisor.user_of(*uid)? {
                    return Err(ActionError::InUse { uid: *uid, domain: user.name });
                }
                self.disks.delete_volume(*uid)?;
                self.forget_key(*uid)?;
            }
            Action::CaptureVolume { volume, image } => self.disks.create_capture(*volume, *image)?,
            Action::SendCapture { volume, epoch, image } => {
                self.disks.send_capture(*volume, *epoch, *image)?;
            }
            Action::DropCapture { volume, image } => self.disks.drop_capture(*volume, *image)?,
            Action::CreateRunDir(uid) => self.disks.create_run_dir(*uid)?,
            Action::WriteSeed(uid, shared) => self.disks.write_seed(*uid, shared.seed())?,
            Action::MarkFirstBoot { instance, volume } => {
                self.disks.mark_first_boot(*instance, &format!("volume {volume}"))
            }
            Action::MarkRescue(uid, is_rescue) => self.disks.mark_rescue(*uid, *is_rescue)?,
            Action::Define(guest) => {
                self.check_in_tpm(guest.uuid, guest.disks.first().map(|disk| disk.volume))?;
                self.seed_uefi_variables(guest.uuid)?;
                self.hypervisor.define(guest)?;
                self.ledger.lock().release_former_volumes(guest.uuid)?;
            }
            Action::RecordPower(uid, record) => self.ledger.lock().record_power(*uid, record.clone())?,
            Action::GiveKey(volume) => self.give_key(*volume)?,
            Action::Start(_) | Action::StartWithGpus(..) | Action::Resume(_)
                if !self.ledger.admission().state().allows_starts() =>
            {
                return Err(ActionError::HostRefused);
            }
            Action::Start(uid) => {
                self.prepare_to_start(*uid)?;
                self.hypervisor.start(*uid)?;
            }
            Action::StartWithGpus(guest, needed) => {
                self.prepare_to_start(guest.uuid)?;
                self.gpus.assign::<ActionError>(guest.uuid, needed, |gpus| {
                    self.hypervisor.define(&Guest { gpus, ..Guest::clone(guest) })?;
                    Ok(self.hypervisor.start(guest.uuid)?)
                })?;
            }
            Action::HotPlugNic { instance, network, nic } => {
                self.networks()?.prepare_hot_plug(*network)?;
                self.hypervisor.attach_nic(*instance, nic)?;
            }
            Action::AttachNic { network, nic } => self.networks()?.attach(*network, *nic)?,
            Action::EnableLink(uid, tap) => self.hypervisor.enable_link(*uid, tap)?,
            Action::AttachDisk(uid, disk) => {
                self.prepare_to_open(disk.volume)?;
                self.hypervisor.attach_disk(*uid, &self.for_hot_plug(*uid, disk)?)?;
            }
            Action::DetachDisk { instance, volume } => {
                self.check_responding(*volume)?;
                self.hypervisor.detach_disk(*instance, *volume)?;
            }
            Action::LimitDisk(uid, disk) => {
                self.check_responding(disk.volume)?;
                self.hypervisor.limit_disk(*uid, disk)?;
            }
            Action::ChangeCd { instance, drive, cd } => {
                cd.as_ref().and_then(|cd| cd.key_id).map_or(Ok(()), |id| self.give_key(id))?;
                self.hypervisor.change_cd(*instance, *drive, cd.as_ref())?;
            }
            Action::Resume(uid) => {
                // Encrypted volumes are opened only now.
                self.volumes_of(*uid).into_iter().try_for_each(|volume| self.give_ceph_key(volume))?;
                self.hypervisor.resume(*uid)?;
            }
            Action::ResumeAfterFullDisk(uid) => self.hypervisor.resume_after_full_disk(*uid)?,
            Action::PressPowerButton(uid, _) => match self.hypervisor.press_power_button(*uid) {
                // libvirt refuses this for a guest that is paused or already shutting down. The stop still succeeds, at the latest
                // by the power-off after the grace period.
                Err(error @ HypervisorError::Refused { .. }) => {
                    tracing::info!(instance = %uid, %error, "the power button was not pressed");
                }
                outcome => outcome?,
            },
            Action::PowerOff(uid) => self.hypervisor.power_off(*uid)?,
            Action::Undefine(uid) => {
                self.check_in_tpm(*uid, None)?;
                self.hypervisor.undefine(*uid)?;
            }
            Action::RemoveSeed(uid) => self.disks.remove_seed(*uid)?,
            Action::RemoveRunDir(uid) => {
                self.forget_key(*uid)?;
                self.disks.remove_run_dir(*uid)?;
            }
        }
        Ok(())
    }

    fn create_volume(
        &self,
        volume: Uuid,
        size_bytes: u64,
        origin: VolumeOrigin<'_>,
    ) -> Result<(), DiskError> {
        // The TPM's state goes first, so that a volume never exists without it.
        self.seed_tpm(volume)?;
        self.disks.create_volume(volume, size_bytes, origin)
    }

    fn prepare_to_start(&self, guest: Uuid) -> Result<(), ActionError> {
        self.volumes_of(guest).into_iter().try_for_each(|volume| self.prepare_to_open(volume))?;
        self.give_guest_keys(guest)?;
        self.prepare_serial_log(guest)?;
        self.check_out_tpm(guest)
    }

    fn prepare_serial_log(&self, guest: Uuid) -> Result<(), DiskError> {
        let record = self.ledger.lock().snapshot().instances.get(&guest).cloned();
        self.disks.prepare_serial_log(guest, record.is_some_and(|record| record.instance.is_encrypted))
    }

    fn networks(&self) -> Result<&Networks, NetworkError> {
        self.networks.as_deref().ok_or(NetworkError::NotCarried)
    }

    /// Returns the outcome of the hypervisor's change to `volumes`, which may have had an effect even if it failed.
    fn reload_after<E: Into<ActionError>>(
        &self,
        volumes: &[Uuid],
        outcome: Result<(), E>,
    ) -> Result<(), ActionError> {
        let reloaded: Vec<_> = volumes.iter().map(|volume| self.disks.volume(*volume)?.reload()).collect();
        outcome.map_err(Into::into)?;
        Ok(reloaded.into_iter().try_for_each(|metadata| metadata.map(drop))?)
    }
}
