//! What the ledger holds of an object, and what is the same for all kinds of them. Only here it matters in which map a kind is: who asks
//! about any object asks for its [`Record`].

use super::Snapshot;
use crate::desired::{Instance, Object, Presence, Stamp, Volume};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use uuid::Uuid;

/// A volume as accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeRecord {
    /// The stamp of the message it came with.
    pub stamp: Stamp,
    /// Whether the last whole message listed it. What is not listed is left alone: nothing is done for it.
    pub listed: bool,
    /// The last restore that was done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored: Option<Uuid>,
    /// What is desired.
    pub volume: Volume,
}

/// An instance as accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceRecord {
    /// The stamp of the message it came with.
    pub stamp: Stamp,
    /// Whether the last whole message listed it. What is not listed is left alone: nothing is done for it.
    pub listed: bool,
    /// Volumes of former definitions: a domain that was not redefined since may still use them.
    pub former_volumes: BTreeSet<Uuid>,
    /// Former volumes that nobody detached: a restore of the cluster forgot them. A running guest keeps them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub kept_volumes: BTreeSet<Uuid>,
    /// What is desired.
    pub instance: Instance,
    /// Fingerprint of `instance.seed`, computed once.
    #[serde(skip)]
    pub seed_fingerprint: String,
}

/// A record of any kind.
#[derive(Debug, Clone)]
pub enum Record {
    /// A volume's.
    Volume(Arc<VolumeRecord>),
    /// An instance's.
    Instance(Arc<InstanceRecord>),
}

/// What is desired of an object of any kind.
#[derive(Debug, Clone, Copy)]
pub struct Wish {
    /// Whether it should be here.
    pub presence: Presence,
    /// Epoch of its placement, and generation.
    pub version: (u64, u64),
    /// The request that it is due to.
    pub request_id: Option<Uuid>,
}

impl Snapshot {
    /// What is held of an object.
    pub fn record(&self, object: Object) -> Option<Record> {
        match object {
            Object::Volume(uid) => self.volumes.get(&uid).cloned().map(Record::Volume),
            Object::Instance(uid) => self.instances.get(&uid).cloned().map(Record::Instance),
        }
    }
}

impl Record {
    /// What is desired.
    pub fn wish(&self) -> Wish {
        let (presence, version, request_id) = match self {
            Self::Volume(record) => {
                let volume = &record.volume;
                (volume.presence, (volume.epoch, volume.generation), volume.request_id)
            }
            Self::Instance(record) => {
                let instance = &record.instance;
                (instance.presence, (instance.epoch, instance.generation), instance.request_id)
            }
        };
        Wish { presence, version, request_id }
    }

    /// Whether the same is still desired.
    pub fn is_held_by(&self, ledger: &Snapshot) -> bool {
        match self {
            Self::Volume(then) => {
                ledger.volumes.get(&then.volume.uid).is_some_and(|now| now.volume == then.volume)
            }
            Self::Instance(then) => {
                ledger.instances.get(&then.instance.uid).is_some_and(|now| now.instance == then.instance)
            }
        }
    }
}

impl VolumeRecord {
    /// Orders desired states of one volume. A restore from backup (a higher incarnation) may lower the rest.
    pub(super) fn order(&self) -> (u64, u64, u64) {
        (self.stamp.incarnation, self.volume.epoch, self.volume.generation)
    }
}

impl InstanceRecord {
    /// Orders desired states of one instance. A restore from backup (a higher incarnation) may lower the rest.
    pub(super) fn order(&self) -> (u64, u64, u64) {
        (self.stamp.incarnation, self.instance.epoch, self.instance.generation)
    }
}
