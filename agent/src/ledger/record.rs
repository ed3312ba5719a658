//! The ledger's per-object records, and the parts that all kinds share. Only this module maps kinds to their maps; kind-independent
//! code uses [`Record`].

use super::LedgerSnapshot;
use crate::desired::{Instance, Object, Presence, Stamp, Volume};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use uuid::Uuid;

/// A volume as accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeRecord {
    /// Stamp of the message that carried the volume.
    pub stamp: Stamp,
    /// Whether the last whole message listed the volume. Nothing is done for an unlisted object.
    pub listed: bool,
    /// Id of the last completed restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored: Option<Uuid>,
    /// The desired state.
    pub volume: Volume,
}

/// An instance as accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceRecord {
    /// Stamp of the message that carried the instance.
    pub stamp: Stamp,
    /// Whether the last whole message listed the instance. Nothing is done for an unlisted object.
    pub listed: bool,
    /// Volumes of former definitions: a domain that was not redefined since may still use them.
    pub former_volumes: BTreeSet<Uuid>,
    /// Former volumes that were never detached, but lost in a restore of the cluster. A running guest keeps them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub kept_volumes: BTreeSet<Uuid>,
    /// The desired state.
    pub instance: Instance,
    /// Fingerprint of [`Instance::boot_seed`], computed once.
    #[serde(skip)]
    pub seed_fingerprint: String,
}

/// A record of any kind.
#[derive(Debug, Clone)]
pub enum Record {
    /// A volume's record.
    Volume(Arc<VolumeRecord>),
    /// An instance's record.
    Instance(Arc<InstanceRecord>),
}

/// The kind-independent part of an object's desired state.
#[derive(Debug, Clone, Copy)]
pub struct DesiredMeta {
    /// Whether the object should exist.
    pub presence: Presence,
    /// Epoch of its placement, and generation.
    pub version: (u64, u64),
    /// The request that last changed the object.
    pub request_id: Option<Uuid>,
}

impl LedgerSnapshot {
    /// Returns an object's record.
    pub fn record(&self, object: Object) -> Option<Record> {
        match object {
            Object::Volume(uid) => self.volumes.get(&uid).cloned().map(Record::Volume),
            Object::Instance(uid) => self.instances.get(&uid).cloned().map(Record::Instance),
        }
    }
}

impl Record {
    /// Returns the kind-independent desired state.
    pub fn desired_meta(&self) -> DesiredMeta {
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
        DesiredMeta { presence, version, request_id }
    }

    /// Returns whether `ledger` still holds the same desired state.
    pub fn is_held_by(&self, ledger: &LedgerSnapshot) -> bool {
        match self {
            Self::Volume(earlier) => {
                ledger.volumes.get(&earlier.volume.uid).is_some_and(|now| now.volume == earlier.volume)
            }
            Self::Instance(earlier) => ledger
                .instances
                .get(&earlier.instance.uid)
                .is_some_and(|now| now.instance == earlier.instance),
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
