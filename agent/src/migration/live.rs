//! The source's live transfer of a running guest, up to the handover.
//!
//! ```text
//!   target complete ──> SIGSTOP ──> libvirtd still waits? ──> ledger: handed over ──> SIGKILL ──> tell the target
//! ```
//!
//! A stopped QEMU cannot be resumed by libvirt, so the ledger's record alone decides: after a crash before it, the guest continues
//! here, and after a crash behind it, the guest has executed nothing that the target lacks.

use super::channel::{Cancelled, Layout, Purpose};
use super::convergence::MirrorTrend;
use super::cpu_check::CpuCheck;
use super::relay::{self, TargetComplete};
use super::source::{HandOverChannel, ProgressMeter};
use super::{MigrationError, Migrations, Result};
use crate::desired::migration::Migration;
use crate::disk::source::DiskSource;
use crate::layout::DataDir;
use crate::ledger::migrations::MigrationProgress;
use crate::vm::definition::{self, target_name};
use crate::vm::migration::SendRequest;
use crate::vm::sockets::QemuSocket;
use crate::vm::{Acceleration, Domain, GuestDisk, HypervisorError};
use rustix::process::Signal;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use uuid::Uuid;

const POLL: Duration = Duration::from_millis(200);
/// Time without progress after which the transfer is aborted. It covers the start of the target's QEMU.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// Time for libvirt to act on an abort, before its connections are cut.
const ABORT_GRACE: Duration = Duration::from_secs(2);
/// The longest pause that QEMU plans for. It doubles with each pass over the memory after the first few.
const FIRST_PAUSE_MS: u64 = 30;
/// The same for an emulated guest, whose memory is sent far more slowly.
const EMULATED_PAUSE_MS: u64 = 2000;
const MAX_DOUBLINGS: u64 = 4;
const PASSES_AT_FIRST_PAUSE: u64 = 3;
/// An environment variable by which tests let emulated guests migrate as KVM's do, at the risk of their memory.
const UNSAFE_LIVE: &str = "REMPART_TEST_UNSAFE_LIVE_MIGRATION";

pub(super) enum Event {
    Complete(TargetComplete),
    Ended(Result<(), HypervisorError>),
}

/// The link between a transfer and the relay of its control connection.
#[derive(Clone)]
pub(super) struct ControlLink {
    events: mpsc::Sender<Event>,
    cpu_check: CpuCheck,
}

impl ControlLink {
    pub(super) fn new() -> (Self, mpsc::Receiver<Event>) {
        let (events, receiver) = mpsc::channel();
        (Self { events, cpu_check: CpuCheck::default() }, receiver)
    }
}

/// A live transfer, as its supervisor sees it.
struct Transfer {
    instance: Uuid,
    first_pause_ms: u64,
    relays: JoinSet<()>,
    cancelled: Cancelled,
    cpu_check: CpuCheck,
}

impl Migrations {
    pub(super) fn send_guest(
        self: &Arc<Self>,
        migration: &Migration,
        guest: &Domain,
        mirrored: &[GuestDisk],
        layout: &Layout,
        handover: HandOverChannel,
        meter: ProgressMeter<'_>,
    ) -> Result<()> {
        let instance = guest.uuid;
        let (migrator, libvirt) = (&self.context.migrator, &self.context.libvirt);
        let qemu = libvirt.qemu(instance)?.ok_or(MigrationError::GuestStopped)?;
        let definition = self.definition_on_target(guest, mirrored, layout)?;
        let (link, event) = ControlLink::new();
        libvirt.run_dir.create_sockets(migration.uid, migrator.qemu_owner()?)?;
        // libvirt and QEMU connect to local sockets. The agents relay those over mutual TLS, so libvirt needs no network port.
        let mut relays = JoinSet::new();
        let mut listen = |purpose| {
            let socket = self.start_relay(migration, instance, purpose, &mut relays, link.clone());
            socket.map(|socket| socket.libvirt_path)
        };
        let survey = self.context.executor.hypervisor.survey()?;
        let request = SendRequest {
            definition,
            control_socket: listen(Purpose::Control)?,
            memory_socket: listen(Purpose::Memory)?,
            disks_socket: listen(Purpose::Disks)?,
            disks: mirrored.iter().map(|disk| target_name(disk.slot)).collect(),
            bandwidth_mib: self.bandwidth_mib(migration),
            pauses_guest: !survey.tracks_all_writes && std::env::var_os(UNSAFE_LIVE).is_none(),
        };
        let is_emulated = survey.acceleration == Acceleration::Emulation;
        let default_pause_ms = if is_emulated { EMULATED_PAUSE_MS } else { FIRST_PAUSE_MS };
        let pause_ms = self.context.settings.migration_pause_ms.unwrap_or(default_pause_ms);
        migrator.allow_pause(instance, pause_ms)?;
        let (migrator, cancelled) = (migrator.clone(), self.cancelled(migration.uid));
        let transfer = Transfer {
            instance,
            first_pause_ms: pause_ms,
            relays,
            cancelled,
            cpu_check: link.cpu_check.clone(),
        };
        // libvirt's call blocks for the whole transfer, and this thread must stay free to take the decision.
        std::thread::Builder::new().name("migration".to_owned()).spawn(move || {
            let outcome = link.cpu_check.run(|| migrator.send(instance, &request));
            _ = link.events.send(Event::Ended(outcome));
        })?;
        std::thread::scope(|scope| {
            let (_watching, ended) = mpsc::channel();
            let watcher = scope.spawn(move || self.supervise_transfer(transfer, meter, &ended));
            match event.recv() {
                Ok(Event::Complete(complete)) => {
                    // The target has the complete state, and the relay withholds that reply from libvirtd. If libvirtd has stopped
                    // waiting for it, it may have resumed the guest, and the target's state is stale.
                    qemu.signal(Signal::STOP)?;
                    let handed_over = match complete.is_awaited() {
                        true => self.hand_over(migration, handover),
                        false => Err(MigrationError::LibvirtGaveUp),
                    };
                    let is_undecided = self
                        .record(migration.uid)
                        .is_some_and(|record| record.progress == MigrationProgress::Sending);
                    if let Some(error) = handed_over.as_ref().err().filter(|_| is_undecided) {
                        // A write that failed may have reached the disk, so only a recorded abort lets the guest continue.
                        self.record_progress(
                            migration.uid,
                            MigrationProgress::Aborting(error.to_string()),
                            None,
                        )?;
                        return Ok(qemu.signal(Signal::CONT)?);
                    }
                    complete.forward();
                    // libvirtd removes its dead QEMU before it responds.
                    _ = event.recv_timeout(ABORT_GRACE);
                    handed_over
                }
                Ok(Event::Ended(outcome)) => {
                    drop(_watching);
                    // If the watcher has aborted the transfer, libvirt's error is only a consequence of that.
                    let cause = watcher.join().ok().flatten().or(outcome.err().map(MigrationError::from));
                    Err(cause.unwrap_or(MigrationError::Unconfirmed))
                }
                Err(_) => Err(MigrationError::LibvirtPanicked),
            }
        })
    }

    /// Returns the running guest's definition with the target's paths and Ceph users.
    fn definition_on_target(
        &self,
        guest: &Domain,
        mirrored: &[GuestDisk],
        layout: &Layout,
    ) -> Result<String> {
        let (host, ledger) = (&self.context.executor.host, self.ledger());
        let moves = [
            (host.data.root().to_owned(), layout.data_dir.clone()),
            (host.images.directory().to_owned(), layout.image_dir.clone()),
        ];
        let mut document =
            definition::relocated(&self.context.migrator.migratable_definition(guest.uuid)?, &moves);
        for volume in &layout.flattened {
            document = definition::without_base_image(&document, &format!("{volume}.qcow2"));
        }
        for (volume, slot) in &guest.attached.disks {
            let is_mirrored = mirrored.iter().any(|disk| disk.volume == *volume);
            let source = match layout.in_ceph.get(volume) {
                Some(access) => DiskSource::Rbd(access.clone()),
                // QEMU sends only the clusters of the overlay, so writing them into the copied volume commits that overlay.
                None if is_mirrored => DiskSource::File(DataDir::new(&layout.data_dir).volume_file(*volume)),
                None => continue,
            };
            let encrypted = ledger.volumes.get(volume).is_some_and(|record| record.volume.encrypted);
            let disk = GuestDisk { encrypted, ..GuestDisk::new(*volume, source, *slot) };
            document = definition::with_disk_source(&document, &disk)
                .map_err(|error| MigrationError::InvalidDefinition(error.into()))?;
        }
        Ok(document)
    }

    /// Reports progress, lengthens the allowed pause, and aborts a transfer that is cancelled or stalled. Returns the reason for that.
    fn supervise_transfer(
        &self,
        transfer: Transfer,
        mut meter: ProgressMeter<'_>,
        ended: &mpsc::Receiver<()>,
    ) -> Option<MigrationError> {
        let Transfer { instance, first_pause_ms, mut relays, cancelled, cpu_check } = transfer;
        let migrator = &self.context.migrator;
        let (mut sent_bytes, mut advanced, mut pause_ms) = (0, Instant::now(), first_pause_ms);
        let mut aborted: Option<(MigrationError, Instant)> = None;
        let mut is_second_attempt = false;
        let mut mirrors = MirrorTrend::new(Instant::now());
        while ended.recv_timeout(POLL) == Err(mpsc::RecvTimeoutError::Timeout) {
            // The second attempt starts the target's QEMU again, so it gets the whole timeout too.
            if !is_second_attempt && cpu_check.is_waived() {
                (is_second_attempt, advanced) = (true, Instant::now());
            }
            let stalled = (advanced.elapsed() > STALL_TIMEOUT).then_some(MigrationError::Stalled);
            aborted = aborted.or_else(|| {
                cancelled().then_some(MigrationError::Cancelled).or(stalled).map(|why| (why, Instant::now()))
            });
            // libvirt also cancels by itself, when it loses the target.
            if advanced.elapsed() > ABORT_GRACE {
                migrator.complete_cancellation(instance);
            }
            if let Some((_, since)) = aborted {
                // libvirt cannot abort while it waits for an unresponsive target, so its connections are cut.
                if since.elapsed() > ABORT_GRACE {
                    relays.abort_all();
                }
                migrator.abort(instance).ok();
            } else if let Ok(Some(progress)) = migrator.progress(instance)
                && progress.sent_bytes > sent_bytes
            {
                metrics::counter!("rempart_agent_migration_sent_bytes_total")
                    .increment(progress.sent_bytes - sent_bytes);
                (sent_bytes, advanced) = (progress.sent_bytes, Instant::now());
                meter.report(
                    meter.file_bytes + sent_bytes,
                    meter.file_bytes + sent_bytes + progress.remaining_bytes,
                );
                if mirrors.is_falling_behind(progress, advanced) {
                    aborted = Some((MigrationError::WritesTooFast, advanced));
                }
                // A guest that writes to its memory faster than the network copies it would never finish with a short pause.
                let wanted = first_pause_ms
                    << progress.passes.saturating_sub(PASSES_AT_FIRST_PAUSE).min(MAX_DOUBLINGS);
                if wanted > pause_ms && migrator.allow_pause(instance, wanted).is_ok() {
                    pause_ms = wanted;
                }
            }
        }
        aborted.map(|(why, _)| why)
    }

    /// Listens on a socket of the migration, and relays its connections for as long as `relays` exists.
    pub(super) fn start_relay(
        self: &Arc<Self>,
        migration: &Migration,
        instance: Uuid,
        purpose: Purpose,
        relays: &mut JoinSet<()>,
        link: ControlLink,
    ) -> Result<QemuSocket> {
        let socket = self.socket(migration, instance, purpose);
        let listener = socket.bind(self.context.migrator.qemu_owner()?)?;
        listener.set_nonblocking(true)?;
        relays.spawn_on(self.clone().relay(migration.clone(), purpose, listener, link), &self.runtime);
        Ok(socket)
    }

    /// Carries each connection to `listener` to the target.
    async fn relay(
        self: Arc<Self>,
        migration: Migration,
        purpose: Purpose,
        listener: std::os::unix::net::UnixListener,
        link: ControlLink,
    ) {
        let Ok(listener) = tokio::net::UnixListener::from_std(listener) else { return };
        let mut connections = JoinSet::new();
        while let Ok((local, _)) = listener.accept().await {
            let (migrations, migration, link) = (self.clone(), migration.clone(), link.clone());
            connections.spawn(async move {
                let open = move || migrations.open(&migration, purpose, migrations.cancelled(migration.uid));
                let relayed = match tokio::task::spawn_blocking(open).await {
                    Ok(Ok(peer)) if purpose == Purpose::Control => {
                        relay::control(local, peer.stream, &link.cpu_check, |complete| {
                            drop(link.events.send(Event::Complete(complete)))
                        })
                        .await
                    }
                    Ok(Ok(peer)) => relay::bytes(local, peer.stream).await,
                    Ok(Err(error)) => {
                        return tracing::warn!(?purpose, %error, "cannot open a connection to the target");
                    }
                    Err(panic) => Err(panic.into()),
                };
                tracing::debug!(?purpose, ?relayed, "a connection ended");
            });
        }
    }

    pub(super) fn socket(&self, migration: &Migration, instance: Uuid, purpose: Purpose) -> QemuSocket {
        let name = match purpose {
            Purpose::Memory => "ram",
            Purpose::Disks => "nbd",
            Purpose::Control | Purpose::Files | Purpose::HandOver => "rpc",
        };
        self.context.libvirt.run_dir.socket(migration.uid, instance, name)
    }
}
