//! Carries out this host's part in migrations (`docs/design/migration-and-failover.md`).
//!
//! ```text
//!   source                                                target
//!                                                         prepare: links, run directory, definition, networks; listen
//!   preflight check, if the guest must stop: keys, sizes ──> enough space, shared volumes readable
//!   overlays on the volumes of a running guest
//!   files: images, volumes, seed, UEFI variables, log ──> written, synced, named
//!   libvirt's calls, memory, overlays ──────────────────> overlays written into the volumes; QEMU complete and paused
//!   SIGSTOP, ledger: handed over, SIGKILL ──────────────> ledger: taking over; resume; networks
//!   discard, on the controllers' order <───────────────── arrived
//! ```
//!
//! Each migration runs one [`step`] at a time, on a thread of its own, and every step can be repeated after a crash. The reconciler
//! leaves the members alone while the ledger [holds](crate::ledger::migrations) them.

mod channel;
mod convergence;
mod cpu_check;
mod error;
mod files;
mod libvirt_paths;
mod listener;
mod live;
mod preflight;
mod receive;
mod relay;
mod source;
pub mod step;
mod target;

use crate::config::MigrationSettings;
use crate::desired::Object;
use crate::desired::migration::Migration;
use crate::disk::volumes::Volumes;
use crate::execute::Executor;
use crate::ledger::LedgerSnapshot;
use crate::ledger::migrations::{MigrationActivity, MigrationProgress, MigrationRecord};
use crate::ledger::power::{PowerRecord, PowerStep};
use crate::reconcile::Observations;
use crate::stop::StopSignal;
use crate::vm::Domain;
use crate::vm::migration::Migrator;
use error::{MigrationError, Result};
pub use libvirt_paths::LibvirtPaths;
use parking_lot::Mutex;
use rempart_mutual_tls::Credentials;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use step::Step;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use uuid::Uuid;

/// Delay before a failed step is repeated.
const RETRY: Duration = Duration::from_secs(1);
/// Interval between checks of a step that waits for the reconciler or for libvirt.
const POLL: Duration = Duration::from_millis(100);

/// The handles that migrations need.
pub struct MigrationContext {
    /// The host, its ledger and its networks.
    pub executor: Executor,
    /// The host's volumes.
    pub volumes: Volumes,
    /// The hypervisor's migration calls.
    pub migrator: Arc<dyn Migrator>,
    /// This host's certificate and key.
    pub credentials: Credentials,
    /// The address to listen at, if this host accepts migrations.
    pub address: Option<SocketAddr>,
    /// The operator's limits.
    pub settings: MigrationSettings,
    /// libvirt's directories.
    pub libvirt: LibvirtPaths,
    /// Wakes the reconciler after a change of the ledger.
    pub notify: Arc<Notify>,
}

/// The migrations from and to this host.
pub struct Migrations {
    context: MigrationContext,
    runtime: Handle,
    /// The listener's address, once it is bound.
    listening: Mutex<Option<SocketAddr>>,
    /// Per migration, the lock that the target holds while it changes files or the guest. Its peer acts beside its own steps.
    locks: Mutex<BTreeMap<Uuid, Arc<Mutex<()>>>>,
}

impl Migrations {
    /// Creates the handle, which does nothing until [`Migrations::run`]. Must be called within the runtime.
    pub fn new(context: MigrationContext) -> Arc<Self> {
        Arc::new(Self {
            context,
            runtime: Handle::current(),
            listening: Mutex::default(),
            locks: Mutex::default(),
        })
    }

    /// Runs the due steps until the agent stops. Every change of the ledger leads to a new observation.
    pub async fn run(self: Arc<Self>, mut observations: Observations, stop: StopSignal) {
        let mut running = JoinSet::new();
        let mut busy: BTreeMap<tokio::task::Id, Uuid> = BTreeMap::new();
        loop {
            let observed = observations.borrow_and_update().clone().unwrap_or_default();
            for (uid, observed) in &observed.migrations {
                let step = step::next(&observed.record, observed.is_quiet);
                if let Some(step) = step.filter(|_| busy.values().all(|other| other != uid)) {
                    let (migrations, uid, is_quiet) = (self.clone(), *uid, observed.is_quiet);
                    busy.insert(
                        running.spawn_blocking(move || migrations.run_due_steps(uid, step, is_quiet)).id(),
                        uid,
                    );
                }
            }
            tokio::select! {
                changed = observations.changed() => if changed.is_err() { return },
                Some(ended) = running.join_next_with_id() => {
                    busy.remove(&ended.map_or_else(|panic| panic.id(), |(id, ())| id));
                    // The observation lags behind the ledger.
                    _ = tokio::time::timeout(POLL, observations.changed()).await;
                }
                () = stop.wait() => return,
            }
        }
    }

    /// Runs steps, beginning with `first`, until none is due or one fails. Blocks.
    fn run_due_steps(self: &Arc<Self>, uid: Uuid, first: Step, is_quiet: bool) {
        let _span = tracing::info_span!("migration", %uid).entered();
        tracing::debug!(?first, "a step is due");
        while let Some(record) = self.record(uid)
            && let Some(step) = step::next(&record, is_quiet)
        {
            let (migration, start) = (&record.migration, Instant::now());
            let outcome = match step {
                Step::Preflight => return self.preflight(migration),
                Step::Send => self.send(migration),
                Step::Abort => self.abort(&record),
                Step::Release => self.release(migration, None),
                Step::Prepare => self.prepare(&record),
                Step::TakeOver => self.take_over(migration),
                Step::Confirm => self.confirm(migration),
                Step::Discard => self.discard(&record),
                Step::Forget => self.forget(&record),
            };
            match outcome {
                Ok(()) => tracing::info!(?step, ms = start.elapsed().as_millis(), "step"),
                Err(MigrationError::Waiting(_)) if step != Step::Forget => return std::thread::sleep(POLL),
                Err(MigrationError::Waiting(_)) => return std::thread::sleep(RETRY),
                Err(error) => {
                    tracing::warn!(?step, %error, "a step failed; retrying");
                    return std::thread::sleep(RETRY);
                }
            }
        }
    }

    /// Deletes this host's copy of the members, on the controllers' order.
    fn discard(&self, record: &MigrationRecord) -> Result<()> {
        let (migration, executor) = (&record.migration, &self.context.executor);
        let lock = self.lock_of(migration.uid);
        let _exclusive = lock.lock();
        // If the target never accepted the migration, any copy here is older than that and is not ours to delete.
        let has_received_nothing = !migration.is_source
            && matches!(record.progress, MigrationProgress::Pending | MigrationProgress::Refused(_));
        if !has_received_nothing {
            self.unlink_shared(migration)?;
            for member in self.ledger().members_of(migration) {
                match member {
                    Object::Instance(uid) => {
                        executor.hypervisor.power_off(uid)?;
                        executor.hypervisor.undefine(uid)?;
                        executor.disks.remove_seed(uid)?;
                        executor.run(&crate::plan::Action::RemoveRunDir(uid))?;
                        self.context.libvirt.remove_logged_keys(uid)?;
                    }
                    // The volume may have been linked here again meanwhile, so no deletion may follow a link.
                    Object::Volume(uid) if migration.volumes().any(|member| member == (uid, true)) => {
                        executor.forget_key(uid)?;
                    }
                    Object::Volume(uid) => executor.run(&crate::plan::Action::DeleteVolume(uid))?,
                }
            }
        }
        self.record_progress(migration.uid, MigrationProgress::Discarded, None)
    }

    /// Removes the links to the volumes that the other host uses. libvirt would take their files from QEMU's user when the guest ends
    /// here.
    fn unlink_shared(&self, migration: &Migration) -> Result<()> {
        let ledger = self.ledger();
        for (volume, _) in migration.volumes().filter(|(_, shared)| *shared) {
            if ledger.is_member(migration, Object::Volume(volume)) {
                crate::disk::pool::unlink_volume(&self.context.executor.host.data, volume)?;
            }
        }
        Ok(())
    }

    /// Drops a record that the controllers no longer list, once it has no copy to guard.
    fn forget(&self, record: &MigrationRecord) -> Result<()> {
        let migration = &record.migration;
        if matches!(record.progress, MigrationProgress::Released | MigrationProgress::Accepted) {
            let ledger = self.ledger();
            // A copy that was to enter a storage pool is only linked here. Without the record, it could be adopted.
            let is_in_pool = |(uid, _): (Uuid, bool)| {
                ledger.is_partly_mirrored(uid) && self.context.executor.host.data.volume_file(uid).exists()
            };
            if migration.volumes().any(is_in_pool)
                || ledger.members_of(migration).any(|member| self.has_copy(member).unwrap_or(true))
            {
                return Err(MigrationError::Waiting("an operator to quarantine the stale copy"));
            }
        }
        self.context.libvirt.run_dir.remove_sockets(migration.uid)?;
        self.locks.lock().remove(&migration.uid);
        self.context.executor.ledger.lock().forget_migration(migration.uid)?;
        self.context.notify.notify_one();
        Ok(())
    }

    /// Returns whether this host has a domain or a file of its own for the object.
    fn has_copy(&self, object: Object) -> Result<bool> {
        Ok(match object {
            Object::Instance(uid) => self.domain(uid)?.is_some(),
            Object::Volume(uid) => self
                .context
                .executor
                .host
                .data
                .volume_file(uid)
                .symlink_metadata()
                .is_ok_and(|found| found.is_file()),
        })
    }

    fn ledger(&self) -> LedgerSnapshot {
        self.context.executor.ledger.lock().snapshot()
    }

    fn record(&self, uid: Uuid) -> Option<Arc<MigrationRecord>> {
        self.context.executor.ledger.lock().migration(uid)
    }

    fn domain(&self, uid: Uuid) -> Result<Option<Domain>> {
        Ok(self.context.executor.hypervisor.domains_among(&[uid].into())?.pop())
    }

    fn lock_of(&self, uid: Uuid) -> Arc<Mutex<()>> {
        self.locks.lock().entry(uid).or_default().clone()
    }

    fn record_progress(
        &self,
        uid: Uuid,
        progress: MigrationProgress,
        power: Option<PowerRecord>,
    ) -> Result<()> {
        self.context.executor.ledger.lock().record_migration(uid, progress, power)?;
        self.context.notify.notify_one();
        Ok(())
    }

    fn note_activity(&self, uid: Uuid, activity: MigrationActivity) {
        self.context.executor.ledger.lock().note_activity(uid, activity);
        self.context.notify.notify_one();
    }

    /// Returns the power record of a guest that ran when its migration began. With `Starting`, the reconciler starts it once more.
    fn power_record(&self, migration: &Migration, step: PowerStep) -> Option<PowerRecord> {
        let incarnation = self.ledger().instances.get(&migration.instance()?)?.stamp.incarnation;
        let (generation, boot_id) = (migration.live?, self.context.executor.host.boot_id.clone());
        Some(PowerRecord {
            incarnation,
            generation,
            boot_id,
            step,
            settled_generation: generation,
            ended: None,
        })
    }

    /// Applies the networks of the migrating guest at once.
    fn switch_networks(&self, migration: &Migration) {
        if let Some((networks, instance)) = self.context.executor.networks.as_ref().zip(migration.instance())
        {
            if let Err(error) = networks.apply_for(instance) {
                tracing::warn!(%error, "failed to switch the guest's networks; retrying");
            }
            networks.notify();
        }
    }
}
