//! The last desired state of this host, persisted so that guests come back when no controller is reachable.
//!
//! The ledger is held in memory and in one file, `ledger/journal` ([`journal`]). It contains the newest stamp ever accepted, the
//! accepted volumes and instances, and for each instance the power generation executed and the host's boot id at that time.
//!
//! Invariants: nothing is acted upon before it is durable here; a message is accepted atomically; an older state never replaces a
//! newer one (by stamp for a message; by incarnation, epoch and generation for an object); omitting an object from a message never
//! removes it from the host; damaged data is neither trusted nor dropped silently.

use crate::desired::wire::{InvalidObject, OrphanOrder};
use crate::desired::{Object, Presence, Stamp};
use crate::disk::seed;
use crate::durable;
use imbl::{OrdMap, OrdSet};
use rempart_net::Network;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use uuid::Uuid;

mod accept;
mod dependencies;
mod failover;
mod journal;
pub mod migrations;
pub mod power;
mod record;
mod shared;
#[cfg(test)]
mod tests;

use journal::{Journal, JournalContent, JournalEntry};
use migrations::MigrationRecord;
use power::PowerRecord;
use record::DesiredMeta;
pub use record::{InstanceRecord, Record, VolumeRecord};
pub use shared::SharedLedger;

/// An immutable, cheaply cloned view of the ledger's content.
#[derive(Debug, Clone, Default)]
pub struct LedgerSnapshot {
    /// Volumes by uid.
    pub volumes: OrdMap<Uuid, Arc<VolumeRecord>>,
    /// Instances by uid.
    pub instances: OrdMap<Uuid, Arc<InstanceRecord>>,
    /// Power records by instance.
    pub power: OrdMap<Uuid, PowerRecord>,
    /// Networks by uid; `None` for a network that should be removed.
    pub networks: OrdMap<Uuid, Option<Arc<Network>>>,
    /// Migrations from and to this host, by uid.
    pub migrations: OrdMap<Uuid, Arc<MigrationRecord>>,
    /// (volume, instance) pairs for instances that use the volume, or used it in an earlier definition.
    users: OrdSet<(Uuid, Uuid)>,
    /// Objects whose records were found damaged and have not been resent since.
    pub damaged: BTreeSet<Object>,
    /// Objects that failed validation, until the controllers send a valid version.
    pub invalid: BTreeMap<Object, InvalidObject>,
    /// Objects desired absent that the last whole message no longer listed, or whose removal the controllers have acknowledged. They
    /// are forgotten once they are gone.
    pub closed: BTreeSet<Object>,
    /// Operators' orders for orphans, from the last message that had any. Not persisted: they are resent after a restart.
    pub orders: BTreeMap<Uuid, OrphanOrder>,
    /// The stamp under which the controllers requested a full inventory. Not persisted.
    pub inventory_stamp: Option<Stamp>,
    doubts: failover::FailoverDoubts,
}

/// A reported removal, identified by placement and generation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Removal {
    /// The removed object.
    pub object: Object,
    /// Epoch of its placement.
    pub epoch: u64,
    /// Generation of the desired state that requested the removal.
    pub generation: u64,
}

/// Possible changes since the last call of [`Ledger::take_changed`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ChangedObjects {
    /// Whether anything may have changed, beyond individual objects.
    pub all: bool,
    /// The changed objects, including removed ones.
    pub objects: BTreeSet<Object>,
}

/// The outcome of accepting a message.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct AcceptOutcome {
    /// Objects whose record changed.
    pub changed: Vec<Object>,
    /// Objects ignored because the stored record is newer.
    pub outdated: Vec<Object>,
}

/// Failure to accept or persist a desired state.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    /// The state is older than the last accepted one, or belongs to another cluster.
    #[error("desired state {offered:?} refused: the ledger holds {held:?}")]
    Refused {
        /// The message's stamp.
        offered: Stamp,
        /// The ledger's stamp.
        held: Stamp,
    },
    /// A file system operation failed.
    #[error("ledger at {path}: {cause}")]
    Io {
        /// The affected path.
        path: PathBuf,
        /// The underlying error.
        cause: io::Error,
    },
}

/// A journalled change to one object.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum LedgerChange {
    /// The new record of a volume.
    Volume(Arc<VolumeRecord>),
    /// The new record of an instance.
    Instance(Arc<InstanceRecord>),
    /// The new power record of an instance.
    Power(Uuid, PowerRecord),
    /// Removal of an object's record.
    Forgotten(Object),
    /// The new state of a network; `None` if it should be removed.
    Network(Uuid, Option<Arc<Network>>),
    /// Removal of a network's record.
    NetworkGone(Uuid),
    /// The new record of a migration.
    Migration(Arc<MigrationRecord>),
    /// Removal of a migration's record.
    MigrationGone(Uuid),
}

impl LedgerChange {
    /// Returns the affected object, or `None` for a network or migration.
    fn object(&self) -> Option<Object> {
        match self {
            Self::Volume(record) => Some(Object::Volume(record.volume.uid)),
            Self::Instance(record) => Some(Object::Instance(record.instance.uid)),
            Self::Power(instance, _) => Some(Object::Instance(*instance)),
            Self::Forgotten(object) => Some(*object),
            Self::Network(..) | Self::NetworkGone(_) | Self::Migration(_) | Self::MigrationGone(_) => None,
        }
    }
}

/// File name of the journal in the ledger's directory.
const JOURNAL: &str = "journal";

/// The ledger of one agent, with its content in memory.
#[derive(Debug)]
pub struct Ledger {
    journal: Journal,
    stamp: Option<Stamp>,
    content: LedgerSnapshot,
    changed: ChangedObjects,
    /// Changes applied in memory, to be written with the next commit.
    unwritten: Vec<LedgerChange>,
    /// Whether the journal holds secrets that are no longer in any record.
    has_old_secrets: bool,
}

impl Ledger {
    /// Opens the ledger in `directory`, creating it if need be. A damaged file is kept aside, and [`LedgerSnapshot::damaged`] names the
    /// objects whose newest record it may have held. An object without any other record counts as an orphan until controllers
    /// send it again.
    pub fn open(directory: &Path) -> Result<Self, LedgerError> {
        let io = |cause| LedgerError::Io { path: directory.to_path_buf(), cause };
        fs::DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(io)?;
        durable::sweep_unfinished(directory).map_err(io)?;
        let path = directory.join(JOURNAL);
        let found = journal::read(&path).map_err(io)?;
        if found.damaged > 0 {
            let damaged_copy = path.with_extension("damaged");
            tracing::error!(file = %path.display(), aside = %damaged_copy.display(), lines = found.damaged, "the ledger is damaged");
            let _ = fs::remove_file(&damaged_copy);
            if let Err(error) = fs::hard_link(&path, &damaged_copy) {
                tracing::error!(%error, "cannot keep a copy of the damaged ledger");
            }
        }
        let is_intact = found.is_intact;
        let (stamp, content) = LedgerSnapshot::replay(found);
        let changed = ChangedObjects { all: true, objects: BTreeSet::new() };
        let journal = Journal::new(path);
        let mut ledger =
            Self { journal, stamp, content, changed, unwritten: Vec::new(), has_old_secrets: false };
        if let Err(error) = ledger.rewrite() {
            // The content still applies, so that guests come back even if the disk is full.
            if is_intact && ledger.journal.reopen().is_ok() {
                tracing::warn!(%error, "cannot rewrite the ledger; continuing with the existing file");
            } else {
                tracing::error!(%error, "cannot write the ledger; no changes are accepted until it is writable");
            }
        }
        Ok(ledger)
    }

    /// Returns the newest accepted stamp.
    pub fn stamp(&self) -> Option<&Stamp> {
        self.stamp.as_ref()
    }

    /// Returns the current content.
    pub fn snapshot(&self) -> LedgerSnapshot {
        self.content.clone()
    }

    /// Returns and resets the changes since the last call.
    pub fn take_changed(&mut self) -> ChangedObjects {
        std::mem::take(&mut self.changed)
    }

    /// Whether nothing has changed since [`Ledger::take_changed`] was last called.
    #[cfg(test)]
    pub(crate) fn is_quiet(&self) -> bool {
        self.changed == ChangedObjects::default()
    }

    /// Marks an object for another reconcile round.
    pub fn note(&mut self, object: Object) {
        self.changed.objects.insert(object);
    }

    /// Records a power step before (or after) it is taken. Durable on return, unless the record can be rederived
    /// ([`PowerRecord::is_rederivable`]); then it is written with the next commit, or by [`Ledger::compact`].
    pub fn record_power(&mut self, instance: Uuid, record: PowerRecord) -> Result<(), LedgerError> {
        let is_to_be_on = self.content.instances.get(&instance).is_none_or(|record| record.instance.power.on);
        let can_wait = record.is_rederivable(self.content.power.get(&instance), is_to_be_on);
        let change = LedgerChange::Power(instance, record);
        if !can_wait {
            return self.commit(self.stamp.clone(), vec![change]);
        }
        self.unwritten.push(change.clone());
        self.apply_line(change);
        Ok(())
    }

    /// Releases the former volumes of `instance`, once its domain has been defined from the current record.
    pub fn release_former_volumes(&mut self, instance: Uuid) -> Result<(), LedgerError> {
        let Some(record) = self.content.instances.get(&instance) else { return Ok(()) };
        if record.former_volumes.is_empty() {
            return Ok(());
        }
        let record = InstanceRecord {
            former_volumes: BTreeSet::new(),
            kept_volumes: BTreeSet::new(),
            ..InstanceRecord::clone(record)
        };
        self.commit(self.stamp.clone(), vec![LedgerChange::Instance(record.into())])
    }

    /// Records that the restore request `id` of a volume is complete.
    pub fn record_restored(&mut self, volume: Uuid, id: Uuid) -> Result<(), LedgerError> {
        let Some(record) = self.content.volumes.get(&volume) else { return Ok(()) };
        let record = VolumeRecord { restored: Some(id), ..VolumeRecord::clone(record) };
        self.commit(self.stamp.clone(), vec![LedgerChange::Volume(record.into())])
    }

    /// Records that a volume has a TPM.
    pub fn record_tpm(&mut self, volume: Uuid) -> Result<(), LedgerError> {
        let record = self.content.volumes.get(&volume).filter(|record| !record.volume.tpm.exists);
        let Some(mut record) = record.map(|record| VolumeRecord::clone(record)) else { return Ok(()) };
        record.volume.tpm.exists = true;
        self.commit(self.stamp.clone(), vec![LedgerChange::Volume(record.into())])
    }

    /// Records whether the last accepted desired state requests a full inventory.
    pub fn request_inventory(&mut self, requested: bool) {
        let stamp = self.stamp.clone().filter(|_| requested);
        self.changed.all |= stamp != self.content.inventory_stamp;
        self.content.inventory_stamp = stamp;
    }

    /// Marks removals as acknowledged by the controllers. Skips objects whose desired state has changed since.
    pub fn close(&mut self, removals: &[Removal]) {
        for Removal { object, epoch, generation } in removals {
            let held = self.content.record(*object).map(|record| record.desired_meta());
            let is_removed = |held: DesiredMeta| {
                held.presence == Presence::Absent && held.version == (*epoch, *generation)
            };
            if held.is_some_and(is_removed) {
                self.content.closed.insert(*object);
                self.note(*object);
            }
        }
    }

    /// Drops the records of objects that are gone from the host and that the controllers no longer list. Keeps objects that have
    /// become desired again.
    pub fn forget(&mut self, mut objects: Vec<Object>) -> Result<Vec<Object>, LedgerError> {
        objects.retain(|object| self.content.closed.contains(object));
        if !objects.is_empty() {
            self.commit(self.stamp.clone(), objects.iter().copied().map(LedgerChange::Forgotten).collect())?;
        }
        for object in &objects {
            self.content.closed.remove(object);
        }
        Ok(objects)
    }

    /// Drops the record of a network that was removed from this host, unless it is desired again.
    pub fn forget_network(&mut self, uid: Uuid) -> Result<(), LedgerError> {
        match self.content.networks.get(&uid) {
            Some(None) => self.commit(self.stamp.clone(), vec![LedgerChange::NetworkGone(uid)]),
            _ => Ok(()),
        }
    }

    /// Flushes pending changes, or compacts the journal if it is mostly obsolete or holds secrets that are no longer needed. Called
    /// periodically and at shutdown.
    pub fn compact(&mut self) -> Result<(), LedgerError> {
        if self.has_old_secrets || self.journal.is_mostly_history() {
            self.rewrite()
        } else if !self.unwritten.is_empty() {
            self.commit(self.stamp.clone(), Vec::new())
        } else {
            Ok(())
        }
    }

    fn rewrite(&mut self) -> Result<(), LedgerError> {
        self.journal.rewrite(self.content.lines(self.stamp.as_ref())).map_err(at(&self.journal))?;
        self.has_old_secrets = false;
        self.unwritten.clear();
        Ok(())
    }

    /// Persists `changes` with the newest stamp, then applies them. Durable on return; on failure, nothing has changed.
    fn commit(&mut self, stamp: Option<Stamp>, changes: Vec<LedgerChange>) -> Result<(), LedgerError> {
        let known = self.unwritten.len();
        let line = JournalEntry { stamp, changes: self.unwritten.iter().cloned().chain(changes).collect() };
        if let Err(error) = self.journal.append(&line) {
            let mut content = self.content.clone();
            line.changes.iter().cloned().for_each(|change| content.apply_line(change));
            let renewed = self.journal.rewrite(content.lines(line.stamp.as_ref()));
            renewed.map_err(at(&self.journal))?;
            tracing::warn!(%error, "could not append to the ledger; rewrote it instead");
        }
        self.stamp = line.stamp;
        self.unwritten.clear();
        line.changes.into_iter().skip(known).for_each(|change| self.apply_line(change));
        Ok(())
    }

    fn apply_line(&mut self, change: LedgerChange) {
        self.has_old_secrets |= self.content.has_secrets_without(&change);
        change.object().into_iter().for_each(|object| self.note(object));
        self.changed.all |= matches!(change, LedgerChange::Migration(_) | LedgerChange::MigrationGone(_));
        self.content.apply_line(change);
    }
}

impl LedgerSnapshot {
    /// Reads the ledger in `directory` without modifying it, even while its agent runs.
    pub fn read(directory: &Path) -> io::Result<Self> {
        Ok(Self::replay(journal::read(&directory.join(JOURNAL))?).1)
    }

    fn replay(journal_content: JournalContent) -> (Option<Stamp>, Self) {
        let (mut stamp, mut content) = (None, Self::default());
        let mut written = BTreeMap::new();
        for (position, line) in journal_content.lines {
            // Stamps never decrease from line to line.
            stamp = line.stamp.or(stamp);
            for mut change in line.changes {
                if let LedgerChange::Instance(record) = &mut change {
                    let seed_fingerprint = seed::fingerprint(record.instance.boot_seed());
                    Arc::make_mut(record).seed_fingerprint = seed_fingerprint;
                }
                if !matches!(change, LedgerChange::Power(..))
                    && let Some(object) = change.object()
                {
                    written.insert(object, position);
                }
                content.apply_line(change);
            }
        }
        for (object, _) in
            written.into_iter().filter(|(_, position)| *position < journal_content.doubtful_before)
        {
            content.remove(object);
            content.damaged.insert(object);
        }
        (stamp, content)
    }

    /// Returns whether the controllers list an object with this uid.
    pub fn lists(&self, uid: &Uuid) -> bool {
        self.volumes.get(uid).is_some_and(|record| record.listed)
            || self.instances.get(uid).is_some_and(|record| record.listed)
    }

    fn apply_line(&mut self, change: LedgerChange) {
        match change {
            LedgerChange::Volume(record) => _ = self.volumes.insert(record.volume.uid, record),
            LedgerChange::Instance(record) => self.put_instance(record),
            LedgerChange::Power(instance, record) => _ = self.power.insert(instance, record),
            LedgerChange::Network(uid, network) => _ = self.networks.insert(uid, network),
            LedgerChange::NetworkGone(uid) => _ = self.networks.remove(&uid),
            LedgerChange::Migration(record) => _ = self.migrations.insert(record.migration.uid, record),
            LedgerChange::MigrationGone(uid) => _ = self.migrations.remove(&uid),
            LedgerChange::Forgotten(object) => {
                self.remove(object);
                if let Object::Instance(uid) = object {
                    self.power.remove(&uid);
                }
            }
        }
    }

    fn remove(&mut self, object: Object) {
        match object {
            Object::Volume(uid) => _ = self.volumes.remove(&uid),
            Object::Instance(uid) => self.remove_instance(uid),
        }
    }

    /// Returns whether applying `change` would remove secrets.
    fn has_secrets_without(&self, change: &LedgerChange) -> bool {
        let (uid, new) = match change {
            LedgerChange::Instance(record) => (&record.instance.uid, Some(&record.instance)),
            LedgerChange::Forgotten(Object::Instance(uid)) => (uid, None),
            _ => return false,
        };
        let held = self.instances.get(uid).map(|record| &record.instance);
        let mut seeds = held.into_iter().flat_map(|held| [&held.seed, held.boot_seed()]);
        seeds.any(|seed| {
            seed.has_secrets() && new.is_none_or(|new| ![&new.seed, new.boot_seed()].contains(&seed))
        })
    }

    /// Returns the content as journal lines: one with only the stamp, so that an empty ledger keeps it, then one per object.
    fn lines(&self, stamp: Option<&Stamp>) -> impl ExactSizeIterator<Item = JournalEntry> {
        let volumes = self.volumes.values().map(|record| vec![LedgerChange::Volume(record.clone())]);
        let uids: BTreeSet<&Uuid> = self.instances.keys().chain(self.power.keys()).collect();
        let instances = uids.into_iter().map(|uid| {
            let record = self.instances.get(uid).cloned().map(LedgerChange::Instance);
            let power = self.power.get(uid).cloned().map(|power| LedgerChange::Power(*uid, power));
            record.into_iter().chain(power).collect()
        });
        let networks =
            self.networks.iter().map(|(uid, network)| vec![LedgerChange::Network(*uid, network.clone())]);
        let migrations = self.migrations.values().map(|record| vec![LedgerChange::Migration(record.clone())]);
        let first = std::iter::once(Vec::new());
        let changes: Vec<Vec<LedgerChange>> =
            first.chain(migrations).chain(volumes).chain(instances).chain(networks).collect();
        changes.into_iter().map(move |changes| JournalEntry { stamp: stamp.cloned(), changes })
    }
}

fn at(journal: &Journal) -> impl Fn(io::Error) -> LedgerError + use<> {
    let path = journal.path().to_path_buf();
    move |cause| LedgerError::Io { path: path.clone(), cause }
}
