//! The source's steps: sending the files, handing over, and aborting.
//!
//! Invariants: the target hears of a handover only after the ledger holds it and the guest's QEMU here has been killed; an abort is
//! safe at any point before that record, because nothing else lets the target run.

use super::channel::{
    Cancelled, Channel, HandOver, Layout, MirrorTarget, Offer, OfferedVolume, Open, Purpose, connection_error,
};
use super::files::{self, FileHead, FileRole, Throttle};
use super::preflight::name_for_users;
use super::{MigrationError, Migrations, Result};
use crate::desired::migration::{Migration, MigrationOrder};
use crate::disk::image::ImageState;
use crate::disk::source::DiskSource;
use crate::disk::volume_path::VolumePath;
use crate::disk::{DiskError, overlay, usage};
use crate::durable::or_missing;
use crate::layout::overlay_file;
use crate::ledger::migrations::{MigrationActivity, MigrationProgress, MigrationRecord};
use crate::ledger::power::PowerStep;
use crate::vm::{Domain, GuestDisk, OffCause};
use base64::Engine as _;
use rustix::process::Signal;
use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Interval between progress reports, each of which is an entry in the controllers' log.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// Time for the target to confirm a handover. The controllers tell it otherwise.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(15);

/// A connection that is ready for the handover, so that the guest's pause includes no handshake.
pub(super) struct HandOverChannel {
    channel: Channel,
    /// The length of the serial log that the target has.
    serial_log_bytes: u64,
}

/// Counts the bytes of a transfer, and reports them periodically.
pub(super) struct ProgressMeter<'a> {
    migrations: &'a Migrations,
    uid: Uuid,
    /// Bytes of the files sent so far.
    pub(super) file_bytes: u64,
    reported: Option<Instant>,
}

impl ProgressMeter<'_> {
    pub(super) fn report(&mut self, sent_bytes: u64, total_bytes: u64) {
        if self.reported.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL) {
            self.reported = Some(Instant::now());
            self.migrations
                .note_activity(self.uid, MigrationActivity::Sent(sent_bytes, total_bytes.max(sent_bytes)));
        }
    }
}

impl Migrations {
    /// Transfers the members, and ends with either a handover or the decision to abort.
    pub(super) fn send(self: &Arc<Self>, migration: &Migration) -> Result<()> {
        // An agent that finds this record after a restart knows that the transfer was interrupted, and aborts it.
        self.record_progress(migration.uid, MigrationProgress::Sending, None)?;
        let outcome = self.transfer(migration);
        self.context.libvirt.run_dir.remove_sockets(migration.uid).ok();
        match outcome {
            // Only a failure before the handover leads to an abort. After it, the release is repeated until it succeeds.
            Err(error)
                if self
                    .record(migration.uid)
                    .is_some_and(|record| record.progress == MigrationProgress::Sending) =>
            {
                tracing::warn!(%error, "the transfer failed");
                self.record_progress(migration.uid, MigrationProgress::Aborting(error.to_string()), None)
            }
            outcome => outcome,
        }
    }

    fn transfer(self: &Arc<Self>, migration: &Migration) -> Result<()> {
        let domain = migration.instance().map(|uid| self.domain(uid)).transpose()?.flatten();
        let guest = domain.filter(|domain| domain.running);
        // The target follows the controllers in deciding whether to resume a guest, so their view must still be true.
        if guest.is_some() != migration.live.is_some() {
            return Err(MigrationError::PowerChanged);
        }
        self.check_unshared(migration)?;
        // The connection comes before the overlays, so that an unreachable target leaves the guest untouched.
        let mut channel = self.open(migration, Purpose::Files, self.cancelled(migration.uid))?;
        let mirrored = self.add_overlays(migration, guest.as_ref())?;
        // The target answers the offer with its directories, and with the base images that it lacks.
        channel.send(&self.offer(migration)?).map_err(connection_error)?;
        let layout: Layout = channel.outcome()?;
        let mut meter = ProgressMeter { migrations: self, uid: migration.uid, file_bytes: 0, reported: None };
        let sent = self.send_files(migration, &mut channel, &layout, &mut meter);
        // A target that fails stops reading, and sends its error.
        let serial_log_bytes = match sent {
            Err(MigrationError::Io(error)) => {
                return Err(channel.outcome::<()>().err().unwrap_or_else(|| connection_error(error)));
            }
            sent => sent?,
        };
        // The target confirms that it can open every volume. Until then, giving them away could lose data.
        channel.outcome::<()>()?;
        let handover = HandOverChannel {
            channel: self.open(migration, Purpose::HandOver, self.cancelled(migration.uid))?,
            serial_log_bytes,
        };
        match guest {
            Some(guest) => self.send_guest(migration, &guest, &mirrored, &layout, handover, meter),
            None => self.hand_over(migration, handover),
        }
    }

    /// Fails if a guest that stays here has one of the volumes open, because its later writes would be lost. A restored control plane
    /// does not know the attachments that were made after its backup.
    pub(super) fn check_unshared(&self, migration: &Migration) -> Result<()> {
        let ledger = self.ledger();
        for (volume, _) in migration.volumes() {
            for guest in ledger.users(volume).filter(|user| Some(*user) != migration.instance()) {
                if self.domain(guest)?.is_some_and(|domain| domain.has_open(volume)) {
                    return Err(MigrationError::VolumeOfOtherGuest {
                        volume: name_for_users(
                            ledger.volumes.get(&volume).and_then(|record| record.volume.origin.as_ref()),
                            volume,
                        ),
                        guest: name_for_users(
                            ledger.instances.get(&guest).and_then(|record| record.instance.origin.as_ref()),
                            guest,
                        ),
                    });
                }
            }
        }
        Ok(())
    }

    /// Returns a test for whether the transfer should end. A restored cluster must find the members on one host.
    pub(super) fn cancelled(self: &Arc<Self>, uid: Uuid) -> Cancelled {
        let migrations = self.clone();
        Arc::new(move || {
            let ledger = migrations.ledger();
            let migration = ledger.migrations.get(&uid).map(|record| &record.migration);
            // A target without a key has been revoked.
            let is_wanted = migration.is_some_and(|now| {
                matches!(now.order, Some(MigrationOrder::Preflight | MigrationOrder::Send))
                    && !now.peer_key.is_empty()
            });
            !is_wanted || ledger.inventory_stamp.is_some()
        })
    }

    /// Opens a connection to the target.
    pub(super) fn open(
        &self,
        migration: &Migration,
        purpose: Purpose,
        cancelled: Cancelled,
    ) -> Result<Channel> {
        let address = migration.peer_address.ok_or(MigrationError::NoTargetAddress)?;
        let connecting = rempart_mutual_tls::host_to_host::connect(
            &self.context.credentials,
            address,
            &migration.peer_key,
        );
        let stream = self
            .runtime
            .block_on(connecting)
            .map_err(|error| MigrationError::CannotConnect(address, error.into()))?;
        let mut channel = Channel::new(stream, self.runtime.clone(), cancelled);
        let mirror_target = MirrorTarget::Volume;
        channel.send(&Open { migration: migration.uid, purpose, mirror_target }).map_err(connection_error)?;
        let agreed: Option<MirrorTarget> = channel.outcome()?;
        if purpose == Purpose::Files && agreed.is_none() {
            return Err(MigrationError::TargetTooOld);
        }
        Ok(channel)
    }

    /// Makes the files to copy read-only, by giving a running guest overlays. Returns the disks that have one.
    fn add_overlays(&self, migration: &Migration, guest: Option<&Domain>) -> Result<Vec<GuestDisk>> {
        let (executor, ledger) = (&self.context.executor, self.ledger());
        let mut attached = guest.map(|guest| guest.attached.disks.clone()).unwrap_or_default();
        let mut disks = Vec::new();
        for (volume, shared) in migration.volumes() {
            let path = executor.host.data.volume_file(volume);
            let slot = attached.remove(&volume);
            let user = slot.and(guest).map(|guest| guest.uuid);
            // An earlier attempt may have left an overlay, whose data must be in the file before that is copied.
            while overlay::exists(&path) {
                executor.merge_overlay(volume, user)?;
            }
            // The target has no journal for the bitmaps.
            executor.stop_tracking(volume, user);
            let (Some(slot), Some(record)) = (slot, ledger.volumes.get(&volume)) else { continue };
            self.check_key(volume)?;
            let overlay = GuestDisk::new(volume, DiskSource::File(overlay_file(&path)), slot);
            disks.extend((!shared).then_some(GuestDisk { encrypted: record.volume.encrypted, ..overlay }));
        }
        let foreign = guest.into_iter().flat_map(|guest| &guest.attached.foreign_disks);
        if let Some(slot) = attached.values().chain(foreign).next() {
            return Err(MigrationError::UnknownDisk(crate::vm::definition::target_name(*slot)));
        }
        if !disks.is_empty() {
            self.check_space_for_overlays()?;
        }
        for disk in &disks {
            let key = executor.ledger.keys().of(disk.volume).filter(|_| disk.encrypted);
            overlay::create(VolumePath {
                path: &executor.host.data.volume_file(disk.volume),
                key: key.as_ref(),
            })?;
            key.map(|key| executor.hypervisor.set_key(disk.volume, &key)).transpose()?;
        }
        if let Some(guest) = guest.filter(|_| !disks.is_empty()) {
            self.context.migrator.use_overlays(guest.uuid, &disks)?;
        }
        Ok(disks)
    }

    /// Fails before growing overlays fill this host's disk, which would pause its guests.
    fn check_space_for_overlays(&self) -> Result<()> {
        if usage::has_space_for_guests(&usage::of_file_system(
            &self.context.executor.host.data.volumes_dir(),
        )?) {
            return Ok(());
        }
        Err(MigrationError::NoSpaceForOverlays)
    }

    pub(super) fn offer(&self, migration: &Migration) -> Result<Offer> {
        let (executor, ledger) = (&self.context.executor, self.ledger());
        let volume = |(uid, shared): (Uuid, bool)| {
            let path = executor.host.data.volume_file(uid);
            let missing = || DiskError::at(&path)(std::io::ErrorKind::NotFound.into());
            let (file, record) =
                executor.disks.volume(uid)?.reload()?.zip(ledger.volumes.get(&uid)).ok_or_else(missing)?;
            let key = executor.ledger.keys().of(uid).filter(|_| record.volume.customer_key.is_some());
            Ok(OfferedVolume {
                uid,
                image: file.base.and(record.volume.source.clone()),
                has_overlay: false,
                key: key.map(|key| key.text().to_owned()),
                allocated_bytes: match shared {
                    true => 0,
                    false => allocated_bytes(&path.metadata().map_err(DiskError::at(&path))?),
                },
            })
        };
        let volumes = migration.volumes().map(volume).collect::<Result<_>>()?;
        let instance = migration.instance().and_then(|uid| ledger.instances.get(&uid));
        let cds = instance.iter().flat_map(|record| record.instance.cds());
        // A stopped guest's CD may not be here yet. The target then downloads it at the next start.
        let cds = cds
            .filter(|cd| matches!(executor.disks.image(cd), ImageState::Verified | ImageState::Unverified))
            .cloned()
            .collect();
        Ok(Offer { live: migration.live, volumes, cds, preflight: None })
    }

    /// Sends every file that the target needs. Returns the length of the serial log that was sent.
    fn send_files(
        &self,
        migration: &Migration,
        channel: &mut Channel,
        layout: &Layout,
        meter: &mut ProgressMeter<'_>,
    ) -> Result<u64> {
        let mut roles: Vec<FileRole> = layout.missing_images.iter().cloned().map(FileRole::Image).collect();
        for (volume, _) in migration.volumes().filter(|(_, shared)| !shared) {
            let snapshots = self
                .context
                .executor
                .disks
                .volume(volume)?
                .observe()?
                .map(|file| file.snapshots)
                .unwrap_or_default();
            roles.extend(snapshots.into_keys().map(Some).chain([None]).flat_map(|point| {
                [FileRole::SavedVariables(volume, point), FileRole::SavedTpm(volume, point)]
            }));
            roles.push(FileRole::Volume(volume));
        }
        if migration.instance().is_some() {
            roles.extend([
                FileRole::Seed,
                FileRole::UefiVariables,
                FileRole::TpmState,
                FileRole::TpmLease,
                FileRole::EncryptedSerialLog,
                FileRole::PreviousSerialLog,
                FileRole::SerialLog,
            ]);
        }
        let mut files = Vec::new();
        for role in roles {
            let path = self.path_of(migration, &role)?;
            let is_required = matches!(role, FileRole::Image(_) | FileRole::Volume(_));
            let opened = if is_required {
                File::open(&path).map(Some)
            } else {
                or_missing(crate::serial_log::open(&path, false))
            };
            let Some(file) = opened.map_err(DiskError::at(&path))? else { continue };
            let found = file.metadata()?;
            files.push((
                FileHead { role, size_bytes: found.len(), allocated_bytes: allocated_bytes(&found) },
                file,
            ));
        }
        let ledger = self.ledger();
        let hardware = migration
            .live
            .and(migration.instance())
            .and_then(|uid| ledger.instances.get(&uid)?.instance.hardware.as_ref());
        let allocated = files.iter().map(|(head, _)| head.allocated_bytes);
        let total_bytes = allocated.sum::<u64>() + hardware.map_or(0, |hardware| hardware.memory_mib << 20);
        let (mut throttle, mut serial_log_bytes) = (Throttle::new(self.bandwidth_mib(migration)), 0);
        for (head, file) in files {
            // The guest's serial log grows while the volumes are sent.
            let (size_bytes, is_volume) = (file.metadata()?.len(), matches!(head.role, FileRole::Volume(_)));
            if head.role == FileRole::SerialLog {
                serial_log_bytes = size_bytes;
            }
            channel.send(&Some(FileHead { size_bytes, ..head }))?;
            files::send(channel, &file, size_bytes, &mut |bytes| {
                meter.file_bytes += bytes;
                meter.report(meter.file_bytes, total_bytes);
                metrics::counter!("rempart_agent_migration_sent_bytes_total").increment(bytes);
                throttle.pace(bytes);
                if migration.live.is_some() && is_volume { self.check_space_for_overlays() } else { Ok(()) }
            })?;
            // The target may need minutes to verify a file. Sending meanwhile would run into TCP's timeout.
            channel.outcome::<()>()?;
        }
        channel.send(&None::<FileHead>)?;
        Ok(serial_log_bytes)
    }

    pub(super) fn bandwidth_mib(&self, migration: &Migration) -> Option<u32> {
        migration.bandwidth_mib.into_iter().chain(self.context.settings.migration_mib_per_second).min()
    }

    /// Gives the members away for good. A running guest's QEMU must be stopped already.
    pub(super) fn hand_over(&self, migration: &Migration, channel: HandOverChannel) -> Result<()> {
        if (channel.channel.cancelled)() {
            return Err(MigrationError::Cancelled);
        }
        // This record is the point of no return: once it is on disk, the guest never runs here again, even after a crash.
        self.context.executor.ledger.lock().record_migration(
            migration.uid,
            MigrationProgress::HandedOver,
            None,
        )?;
        self.release(migration, Some(channel))
    }

    /// Completes a handover: kills the guest's QEMU, and tells the target unless the controllers already do.
    pub(super) fn release(&self, migration: &Migration, open: Option<HandOverChannel>) -> Result<()> {
        self.unlink_shared(migration)?;
        // QEMU is killed before the target hears of the handover, so that the guest never executes on both hosts.
        if let Some(qemu) =
            migration.instance().map(|uid| self.context.libvirt.qemu(uid)).transpose()?.flatten()
        {
            qemu.signal(Signal::KILL)?;
        }
        self.context.executor.ledger.lock().note_activity(migration.uid, MigrationActivity::Killed);
        let controllers_know =
            matches!(migration.order, Some(MigrationOrder::Keep | MigrationOrder::Discard));
        let announced = if controllers_know { Ok(()) } else { self.announce_handover(migration, open) };
        if controllers_know || announced.is_err() {
            self.switch_networks(migration);
        }
        // The reconciler is woken only now, because it would compete with the guest's resumption for CPU time.
        self.context.notify.notify_one();
        // A restored cluster does not list the migration, and waits for this host: it must not depend on the target.
        announced.or_else(|error| migration.order.map_or(Ok(()), |_| Err(error)))?;
        self.record_progress(migration.uid, MigrationProgress::Released, None)
    }

    fn announce_handover(&self, migration: &Migration, open: Option<HandOverChannel>) -> Result<()> {
        let deadline = Instant::now() + CONFIRMATION_TIMEOUT;
        let cancelled: Cancelled = Arc::new(move || Instant::now() > deadline);
        let (mut channel, serial_log_bytes) = match open {
            Some(HandOverChannel { channel, serial_log_bytes }) => (channel, serial_log_bytes),
            None => (self.open(migration, Purpose::HandOver, cancelled.clone())?, u64::MAX),
        };
        channel.cancelled = cancelled;
        let log = migration
            .instance()
            .map(|uid| crate::serial_log::directory(&self.context.executor.host.data, uid));
        let output = log
            .and_then(|directory| crate::serial_log::since(&directory, serial_log_bytes).ok())
            .unwrap_or_default();
        channel
            .send(&HandOver { serial_output: base64::engine::general_purpose::STANDARD.encode(output) })
            .map_err(connection_error)?;
        // The target's firewall needs the tracked connections, or it would drop the replies that the guest expects.
        let networks = self.context.executor.networks.as_ref().zip(migration.live.and(migration.instance()));
        channel
            .send(&networks.map(|(networks, instance)| networks.connections_of(instance)).unwrap_or_default())
            .map_err(connection_error)?;
        self.switch_networks(migration);
        channel.outcome()
    }

    /// Lets the members continue here after a failed or interrupted transfer.
    pub(super) fn abort(&self, record: &MigrationRecord) -> Result<()> {
        let migration = &record.migration;
        let why = match &record.progress {
            MigrationProgress::Aborting(why) => why.clone(),
            MigrationProgress::Pending => {
                return self.record_progress(
                    migration.uid,
                    MigrationProgress::Aborted("the migration was cancelled".to_owned()),
                    None,
                );
            }
            // The abort is reported before the guest resumes, which may need the target's QEMU to release a shared file.
            _ => {
                return self.record_progress(
                    migration.uid,
                    MigrationProgress::Aborting("the source's agent restarted".to_owned()),
                    None,
                );
            }
        };
        let mut power = None;
        if let Some(instance) = migration.live.and(migration.instance()) {
            // The agent may have crashed after it had stopped QEMU for the handover, and before it could record that.
            self.context.libvirt.qemu(instance)?.map(|qemu| qemu.signal(Signal::CONT)).transpose()?;
            self.context.migrator.complete_cancellation(instance);
            if self.context.migrator.progress(instance)?.is_some() {
                self.context.migrator.abort(instance)?;
                return Err(MigrationError::Waiting("libvirt to end the migration"));
            }
            self.context.executor.resume_after_commit(instance)?;
            // If the failed transfer has crashed the guest, the reconciler starts it once more.
            let has_died = |domain: Domain| !domain.running && domain.off_cause == Some(OffCause::Crashed);
            power = self
                .power_record(migration, PowerStep::Starting)
                .filter(|_| self.domain(instance).ok().flatten().is_some_and(has_died));
        }
        self.record_progress(migration.uid, MigrationProgress::Aborted(why), power)
    }
}

fn allocated_bytes(file: &std::fs::Metadata) -> u64 {
    file.len().min(file.blocks() * 512)
}
