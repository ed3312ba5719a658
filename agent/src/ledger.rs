//! The last desired state of this host, on its disk: what guests come back from when no controller answers.
//!
//! All of it is one file, `ledger/journal` ([`journal`]), and in memory: the newest stamp ever accepted, volumes and instances as
//! they were accepted, and which power generation of an instance was executed under which boot of the host.
//!
//! What never happens: something is acted upon before it is durable here; a message is half accepted; an older state replaces a
//! newer one (by stamp for a message, by incarnation, epoch and generation for an object); an object's absence from a message
//! removes it from the host; what is damaged is dropped in silence or believed.

use crate::desired::wire::{Invalid, Order};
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
mod journal;
pub mod power;
mod record;
#[cfg(test)]
mod tests;

use journal::{Found, Journal, Line};
use power::PowerRecord;
use record::Wish;
pub use record::{InstanceRecord, Record, VolumeRecord};

/// The ledger's content at one moment: cheap to take, never changing under the one who holds it.
#[derive(Debug, Clone, Default)]
pub struct Snapshot {
    /// Volumes by uid.
    pub volumes: OrdMap<Uuid, Arc<VolumeRecord>>,
    /// Instances by uid.
    pub instances: OrdMap<Uuid, Arc<InstanceRecord>>,
    /// Executed power by instance.
    pub power: OrdMap<Uuid, PowerRecord>,
    /// Networks by uid; none for one that is to go.
    pub networks: OrdMap<Uuid, Option<Arc<Network>>>,
    /// Volumes, each with an instance that uses it or did before it was defined anew.
    users: OrdSet<(Uuid, Uuid)>,
    /// Objects whose records were found damaged and that nobody has sent again since.
    pub damaged: BTreeSet<Object>,
    /// Objects the controllers sent and the door refused, until they send something better.
    pub invalid: BTreeMap<Object, Invalid>,
    /// Objects desired absent that the last whole message no longer listed, or that the controllers have heard to be gone:
    /// forgotten once they are.
    pub closed: BTreeSet<Object>,
    /// What operators ordered about orphans, as of the last message that spoke of it. Not on the disk: an agent that starts
    /// is told again.
    pub orders: BTreeMap<Uuid, Order>,
    /// The controllers asked, under this stamp, for everything that is here. Not on the disk either.
    pub asked: Option<Stamp>,
}

/// What was said to be gone: of which placement, and of which desired state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gone {
    /// Which object.
    pub object: Object,
    /// Epoch of its placement.
    pub epoch: u64,
    /// Generation of the wish that it be absent.
    pub generation: u64,
}

/// What may be different from when it was last asked for.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Changed {
    /// More than objects: nothing may be taken as it was.
    pub everything: bool,
    /// These objects, among them some that are no more.
    pub objects: BTreeSet<Object>,
}

/// What became of a message that was not refused.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Accepted {
    /// Objects whose record changed.
    pub changed: Vec<Object>,
    /// Objects older than what is stored.
    pub outdated: Vec<Object>,
}

/// Why a desired state was not accepted.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    /// It is older than what was accepted before, or of another cluster.
    #[error("desired state {offered:?} refused: the ledger holds {held:?}")]
    Refused {
        /// What was offered.
        offered: Stamp,
        /// What is held.
        held: Stamp,
    },
    /// The disk refused.
    #[error("ledger at {path}: {cause}")]
    Io {
        /// Where.
        path: PathBuf,
        /// What it said.
        cause: io::Error,
    },
}

/// What is written down of one object.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Change {
    /// A volume as it is from now on.
    Volume(Arc<VolumeRecord>),
    /// An instance as it is from now on.
    Instance(Arc<InstanceRecord>),
    /// How far the power of an instance got.
    Power(Uuid, PowerRecord),
    /// Nothing is known of it any more.
    Forgotten(Object),
    /// A network as it is from now on; none: it is to go.
    Network(Uuid, Option<Arc<Network>>),
    /// A network that has gone.
    NetworkGone(Uuid),
}

impl Change {
    /// The object that it is about; none where that is a network.
    fn object(&self) -> Option<Object> {
        match self {
            Self::Volume(record) => Some(Object::Volume(record.volume.uid)),
            Self::Instance(record) => Some(Object::Instance(record.instance.uid)),
            Self::Power(instance, _) => Some(Object::Instance(*instance)),
            Self::Forgotten(object) => Some(*object),
            Self::Network(..) | Self::NetworkGone(_) => None,
        }
    }
}

/// Its name in the ledger's directory.
const JOURNAL: &str = "journal";

/// The ledger of one agent, with its content in memory.
#[derive(Debug)]
pub struct Ledger {
    journal: Journal,
    stamp: Option<Stamp>,
    content: Snapshot,
    changed: Changed,
    /// Taken in, and written down with what is committed next.
    unwritten: Vec<Change>,
    /// Secrets are in the journal that are in no record any more.
    has_old_secrets: bool,
}

impl Ledger {
    /// Opens the ledger in `directory`, creating it if need be. A damaged file is kept aside, and [`Snapshot::damaged`] names the
    /// objects whose newest record it may have held. An object without any other record counts as an orphan until controllers
    /// send it again.
    pub fn open(directory: &Path) -> Result<Self, LedgerError> {
        let io = |cause| LedgerError::Io { path: directory.to_path_buf(), cause };
        fs::DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(io)?;
        durable::sweep_unfinished(directory).map_err(io)?;
        let path = directory.join(JOURNAL);
        let found = journal::read(&path).map_err(io)?;
        if found.damaged > 0 {
            let aside = path.with_extension("damaged");
            tracing::error!(file = %path.display(), aside = %aside.display(), lines = found.damaged, "the ledger is damaged");
            let _ = fs::remove_file(&aside);
            if let Err(error) = fs::hard_link(&path, &aside) {
                tracing::error!(%error, "the damaged ledger cannot be kept aside");
            }
        }
        let is_whole = found.is_whole;
        let (stamp, content) = Snapshot::replay(found);
        let changed = Changed { everything: true, objects: BTreeSet::new() };
        let journal = Journal::new(path);
        let mut ledger =
            Self { journal, stamp, content, changed, unwritten: Vec::new(), has_old_secrets: false };
        if let Err(error) = ledger.renew() {
            // What it holds is in force all the same: guests come back though the disk is full.
            if is_whole && ledger.journal.reopen().is_ok() {
                tracing::warn!(%error, "the ledger cannot be written anew, and goes on as it is");
            } else {
                tracing::error!(%error, "the ledger cannot be written; nothing new is accepted before it can");
            }
        }
        Ok(ledger)
    }

    /// The newest stamp accepted.
    pub fn stamp(&self) -> Option<&Stamp> {
        self.stamp.as_ref()
    }

    /// The present content.
    pub fn snapshot(&self) -> Snapshot {
        self.content.clone()
    }

    /// What may have changed since this was last called.
    pub fn take_changed(&mut self) -> Changed {
        std::mem::take(&mut self.changed)
    }

    /// Whether nothing has changed since [`Ledger::take_changed`] was last called.
    #[cfg(test)]
    pub(crate) fn is_quiet(&self) -> bool {
        self.changed == Changed::default()
    }

    /// The object is to be looked at again.
    pub fn note(&mut self, object: Object) {
        self.changed.objects.insert(object);
    }

    /// Writes down a step of power before (or after) it is taken. Durable when it returns, unless it would be found out again
    /// ([`PowerRecord::is_found_again`]): that goes to the disk with what is written next, or by [`Ledger::tidy`].
    pub fn record_power(&mut self, instance: Uuid, record: PowerRecord) -> Result<(), LedgerError> {
        let is_to_be_on = self.content.instances.get(&instance).is_none_or(|record| record.instance.power.on);
        let can_wait = record.is_found_again(self.content.power.get(&instance), is_to_be_on);
        let change = Change::Power(instance, record);
        if !can_wait {
            return self.commit(self.stamp.clone(), vec![change]);
        }
        self.unwritten.push(change.clone());
        self.take_in(change);
        Ok(())
    }

    /// The domain of `instance` was defined from the present record: former volumes are free.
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
        self.commit(self.stamp.clone(), vec![Change::Instance(record.into())])
    }

    /// A volume is what it was in a snapshot, as was asked for under this id.
    pub fn note_restored(&mut self, volume: Uuid, id: Uuid) -> Result<(), LedgerError> {
        let Some(record) = self.content.volumes.get(&volume) else { return Ok(()) };
        let record = VolumeRecord { restored: Some(id), ..VolumeRecord::clone(record) };
        self.commit(self.stamp.clone(), vec![Change::Volume(record.into())])
    }

    /// Whether the controllers ask for everything that is here, with the desired state accepted last.
    pub fn ask_for_everything(&mut self, asked: bool) {
        let stamp = self.stamp.clone().filter(|_| asked);
        self.changed.everything |= stamp != self.content.asked;
        self.content.asked = stamp;
    }

    /// The controllers have heard that these are gone. One that has been desired anew since stays.
    pub fn close(&mut self, gone: &[Gone]) {
        for Gone { object, epoch, generation } in gone {
            let held = self.content.record(*object).map(|record| record.wish());
            let is_gone =
                |held: Wish| held.presence == Presence::Absent && held.version == (*epoch, *generation);
            if held.is_some_and(is_gone) {
                self.content.closed.insert(*object);
                self.note(*object);
            }
        }
    }

    /// Drops the records of objects that are gone from the host and that the controllers no longer list. One that has been
    /// desired anew since stays.
    pub fn forget(&mut self, mut objects: Vec<Object>) -> Result<Vec<Object>, LedgerError> {
        objects.retain(|object| self.content.closed.contains(object));
        if !objects.is_empty() {
            self.commit(self.stamp.clone(), objects.iter().copied().map(Change::Forgotten).collect())?;
        }
        for object in &objects {
            self.content.closed.remove(object);
        }
        Ok(objects)
    }

    /// A network that was to go has gone from this host. One that is wanted again since stays.
    pub fn forget_network(&mut self, uid: Uuid) -> Result<(), LedgerError> {
        match self.content.networks.get(&uid) {
            Some(None) => self.commit(self.stamp.clone(), vec![Change::NetworkGone(uid)]),
            _ => Ok(()),
        }
    }

    /// Writes down what waits for that, or all of the journal anew if most of it is history, or if it has secrets that nothing needs
    /// any more. Called now and then, and at the end.
    pub fn tidy(&mut self) -> Result<(), LedgerError> {
        if self.has_old_secrets || self.journal.is_mostly_history() {
            self.renew()
        } else if !self.unwritten.is_empty() {
            self.commit(self.stamp.clone(), Vec::new())
        } else {
            Ok(())
        }
    }

    fn renew(&mut self) -> Result<(), LedgerError> {
        self.journal.renew(self.content.lines(self.stamp.as_ref())).map_err(at(&self.journal))?;
        self.has_old_secrets = false;
        self.unwritten.clear();
        Ok(())
    }

    /// Writes `changes` down and takes them in, with the newest stamp. Durable when it returns; if it fails, nothing has changed.
    fn commit(&mut self, stamp: Option<Stamp>, changes: Vec<Change>) -> Result<(), LedgerError> {
        let known = self.unwritten.len();
        let line = Line { stamp, changes: self.unwritten.iter().cloned().chain(changes).collect() };
        if let Err(error) = self.journal.append(&line) {
            let mut content = self.content.clone();
            line.changes.iter().cloned().for_each(|change| content.take_in(change));
            let renewed = self.journal.renew(content.lines(line.stamp.as_ref()));
            renewed.map_err(at(&self.journal))?;
            tracing::warn!(%error, "the ledger could not be appended to, and was written anew");
        }
        self.stamp = line.stamp;
        self.unwritten.clear();
        line.changes.into_iter().skip(known).for_each(|change| self.take_in(change));
        Ok(())
    }

    fn take_in(&mut self, change: Change) {
        self.has_old_secrets |= self.content.has_secrets_without(&change);
        change.object().into_iter().for_each(|object| self.note(object));
        self.content.take_in(change);
    }
}

impl Snapshot {
    /// What the ledger in `directory` holds, for one who looks on while its agent is at work.
    pub fn read(directory: &Path) -> io::Result<Self> {
        Ok(Self::replay(journal::read(&directory.join(JOURNAL))?).1)
    }

    fn replay(found: Found) -> (Option<Stamp>, Self) {
        let (mut stamp, mut content) = (None, Self::default());
        let mut told = BTreeMap::new();
        for (position, line) in found.lines {
            // None is older than that of the line before.
            stamp = line.stamp.or(stamp);
            for mut change in line.changes {
                if let Change::Instance(record) = &mut change {
                    let seed_fingerprint = seed::fingerprint(&record.instance.seed);
                    Arc::make_mut(record).seed_fingerprint = seed_fingerprint;
                }
                if !matches!(change, Change::Power(..))
                    && let Some(object) = change.object()
                {
                    told.insert(object, position);
                }
                content.take_in(change);
            }
        }
        for (object, _) in told.into_iter().filter(|(_, position)| *position < found.doubtful_before) {
            content.remove(object);
            content.damaged.insert(object);
        }
        (stamp, content)
    }

    /// Whether the controllers list an object of this uid.
    pub fn lists(&self, uid: &Uuid) -> bool {
        self.volumes.get(uid).is_some_and(|record| record.listed)
            || self.instances.get(uid).is_some_and(|record| record.listed)
    }

    fn take_in(&mut self, change: Change) {
        match change {
            Change::Volume(record) => _ = self.volumes.insert(record.volume.uid, record),
            Change::Instance(record) => self.put_instance(record),
            Change::Power(instance, record) => _ = self.power.insert(instance, record),
            Change::Network(uid, network) => _ = self.networks.insert(uid, network),
            Change::NetworkGone(uid) => _ = self.networks.remove(&uid),
            Change::Forgotten(object) => {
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

    /// Whether it has secrets that are gone once `change` is taken in.
    fn has_secrets_without(&self, change: &Change) -> bool {
        let (uid, seed) = match change {
            Change::Instance(record) => (&record.instance.uid, Some(&record.instance.seed)),
            Change::Forgotten(Object::Instance(uid)) => (uid, None),
            _ => return false,
        };
        let held = self.instances.get(uid).map(|record| &record.instance.seed);
        held.is_some_and(|held| held.has_secrets() && Some(held) != seed)
    }

    /// All that is to be written down: a line for each object, behind one that has the stamp though there be none.
    fn lines(&self, stamp: Option<&Stamp>) -> impl ExactSizeIterator<Item = Line> {
        let volumes = self.volumes.values().map(|record| vec![Change::Volume(record.clone())]);
        let uids: BTreeSet<&Uuid> = self.instances.keys().chain(self.power.keys()).collect();
        let instances = uids.into_iter().map(|uid| {
            let record = self.instances.get(uid).cloned().map(Change::Instance);
            let power = self.power.get(uid).cloned().map(|power| Change::Power(*uid, power));
            record.into_iter().chain(power).collect()
        });
        let networks =
            self.networks.iter().map(|(uid, network)| vec![Change::Network(*uid, network.clone())]);
        let first = std::iter::once(Vec::new());
        let changes: Vec<Vec<Change>> = first.chain(volumes).chain(instances).chain(networks).collect();
        changes.into_iter().map(move |changes| Line { stamp: stamp.cloned(), changes })
    }
}

fn at(journal: &Journal) -> impl Fn(io::Error) -> LedgerError + use<> {
    let path = journal.path().to_path_buf();
    move |cause| LedgerError::Io { path: path.clone(), cause }
}
