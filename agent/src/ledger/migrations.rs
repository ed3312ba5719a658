//! The ledger's records of migrations, which decide whether this host may use their members.
//!
//! ```text
//!   source   Pending ──> Sending ──> HandedOver ──> Released ──> Discarded
//!               └───────────┴──────> Aborting ────> Aborted
//!   target   Pending ──> Accepted ──> TakingOver ──> TakenOver ──> Arrived
//!               └───────────┴──────> Refused, Discarded
//! ```
//!
//! Invariants: a source records either a handover or an abort, never both; the members are *held*, so that no ordinary step touches
//! them, on the source from the order to send until it has aborted, and on the target until it has taken over.

use super::power::PowerRecord;
use super::{Ledger, LedgerChange, LedgerError, LedgerSnapshot};
use crate::desired::Object;
use crate::desired::migration::{Migration, MigrationOrder};
use rempart_net::Network;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::sync::Arc;
use uuid::Uuid;

/// A migration as accepted, with this host's progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MigrationRecord {
    /// The controllers' last instruction.
    pub migration: Migration,
    /// This host's progress.
    pub progress: MigrationProgress,
    /// Progress that ends with the process.
    #[serde(skip)]
    pub activity: MigrationActivity,
}

/// A host's durable progress in a migration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MigrationProgress {
    /// Nothing has been done.
    Pending,
    /// Source: the transfer has begun.
    Sending,
    /// Source: it will never hand over, for this reason. Its guest may still be paused.
    Aborting(String),
    /// Source: it uses the members again.
    Aborted(String),
    /// Source: it will never use its copy again. Its QEMU is stopped or dead.
    HandedOver,
    /// Source: its QEMU is dead, and the target or the controllers know of the handover.
    Released,
    /// Target: it had no copy of the members, so any that it has now belongs to this migration.
    Accepted,
    /// Target: it has a copy from before, for example, which it must not touch.
    Refused(String),
    /// Target: the source has handed over. The guest may still be paused.
    TakingOver,
    /// Target: it uses the members.
    TakenOver,
    /// Target: its copy is proven.
    Arrived,
    /// The host has deleted its copy.
    Discarded,
}

/// The part of a migration's progress that is not stored.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum MigrationActivity {
    /// Nothing to report.
    #[default]
    Idle,
    /// Target: this process accepts the transfer at this address.
    Listening(SocketAddr),
    /// The target could not prepare, or the source's preflight check failed, for this reason.
    Failed(String),
    /// Source: its preflight check has passed.
    PreflightPassed,
    /// Source: bytes sent, and the estimated total.
    Sent(u64, u64),
    /// Source: its QEMU has been killed after the handover.
    Killed,
}

impl MigrationRecord {
    /// Returns whether this host must leave the members alone.
    pub fn holds_members(&self) -> bool {
        use MigrationProgress::{Aborted, Arrived, TakenOver};
        // The order for a preflight check lasts while the reconciler shuts the guest down.
        let is_preflight = self.progress == MigrationProgress::Pending
            && self.migration.order == Some(MigrationOrder::Preflight);
        !is_preflight && !matches!(self.progress, Aborted(_) | TakenOver | Arrived)
    }

    /// Returns whether the guest's packets belong on this host.
    fn has_guest(&self) -> bool {
        use MigrationProgress::{Aborted, Aborting, Arrived, Pending, Sending, TakenOver, TakingOver};
        match self.progress {
            Pending => self.migration.is_source,
            Sending | Aborting(_) | Aborted(_) | TakingOver | TakenOver | Arrived => true,
            _ => false,
        }
    }
}

impl LedgerSnapshot {
    /// Returns the members of a migration that have not been placed on this host again since.
    pub fn members_of<'a>(&'a self, migration: &'a Migration) -> impl Iterator<Item = Object> + 'a {
        let is_current = move |object, epoch| {
            self.record(object).is_none_or(|record| record.desired_meta().version.0 <= epoch)
        };
        migration
            .members
            .iter()
            .filter(move |member| is_current(member.object, member.epoch))
            .map(|member| member.object)
    }

    /// Returns whether `object` is among the [members](Self::members_of) of a migration.
    pub fn is_member(&self, migration: &Migration, object: Object) -> bool {
        self.members_of(migration).any(|member| member == object)
    }

    /// Returns whether a migration holds the object.
    pub fn is_held(&self, object: Object) -> bool {
        let mut holding = self.migrations.values().filter(|record| record.holds_members());
        holding.any(|record| self.is_member(&record.migration, object))
    }

    /// Returns whether this host's copy of an object stems from a live migration that was not handed over to it. Its volumes may
    /// then have any subset of the guest's writes, which not even a crash would leave.
    pub fn is_partly_mirrored(&self, uid: Uuid) -> bool {
        let incoming =
            self.migrations.values().filter(|record| record.progress == MigrationProgress::Accepted);
        let mut mirroring =
            incoming.map(|record| &record.migration).filter(|migration| migration.mirrors_volumes());
        mirroring.any(|migration| {
            let is_shared = migration.volumes().any(|member| member == (uid, true));
            self.is_member(migration, Object::Instance(uid))
                || !is_shared && self.is_member(migration, Object::Volume(uid))
        })
    }

    /// Returns whether the object is a member of a migration, held or not.
    pub fn is_migrating(&self, object: Object) -> bool {
        self.migrations.values().any(|record| self.is_member(&record.migration, object))
    }

    /// Returns a desired network, with the NICs of migrating guests on the host that this one knows them to be on. The controllers
    /// hear of a handover later than its two hosts. Guests that may have failed over are on standby.
    pub fn network(&self, uid: Uuid) -> Option<Arc<Network>> {
        let mut network = self.networks.get(&uid)?.clone()?;
        for record in self.migrations.values() {
            let instance = record
                .migration
                .instance()
                .filter(|uid| self.is_member(&record.migration, Object::Instance(*uid)));
            let hardware = instance.and_then(|uid| self.instances.get(&uid)?.instance.hardware.as_ref());
            for nic in
                hardware.iter().flat_map(|hardware| &hardware.nics).filter(|nic| nic.network == Some(uid))
            {
                Arc::make_mut(&mut network).set_standby(nic.uid, !record.has_guest());
            }
        }
        let doubted = self.instances.values().take_while(|_| !self.doubts.are_none());
        let hardware = doubted
            .filter(|record| self.may_have_failed_over(record))
            .flat_map(|record| &record.instance.hardware);
        for nic in hardware.flat_map(|hardware| &hardware.nics).filter(|nic| nic.network == Some(uid)) {
            Arc::make_mut(&mut network).withhold(nic.uid);
        }
        Some(network)
    }

    /// Returns the changes that make `offered` the listed migrations. One that is no longer listed keeps its record.
    pub(super) fn migration_changes(&self, offered: Vec<Migration>) -> Vec<LedgerChange> {
        let unlisted =
            self.migrations.values().filter(|held| offered.iter().all(|new| new.uid != held.migration.uid));
        let unlisted: Vec<_> =
            unlisted.map(|held| Migration { order: None, ..held.migration.clone() }).collect();
        let change = |migration: Migration| {
            let (progress, activity) = match self.migrations.get(&migration.uid) {
                Some(held) if held.migration == migration => return None,
                Some(held) => (held.progress.clone(), held.activity.clone()),
                None => (MigrationProgress::Pending, MigrationActivity::Idle),
            };
            Some(LedgerChange::Migration(Arc::new(MigrationRecord { migration, progress, activity })))
        };
        offered.into_iter().chain(unlisted).filter_map(change).collect()
    }
}

impl Ledger {
    /// Returns the record of a migration.
    pub fn migration(&self, uid: Uuid) -> Option<Arc<MigrationRecord>> {
        self.content.migrations.get(&uid).cloned()
    }

    /// Records a migration's progress, and with it the power record that its guest continues with. Durable on return.
    pub fn record_migration(
        &mut self,
        uid: Uuid,
        progress: MigrationProgress,
        power: Option<PowerRecord>,
    ) -> Result<(), LedgerError> {
        let Some(held) = self.migration(uid) else { return Ok(()) };
        let mut changes: Vec<_> = held
            .migration
            .instance()
            .zip(power)
            .map(|(uid, power)| LedgerChange::Power(uid, power))
            .into_iter()
            .collect();
        if progress == MigrationProgress::Discarded {
            changes.extend(self.content.members_of(&held.migration).map(LedgerChange::Forgotten));
        }
        changes.push(LedgerChange::Migration(Arc::new(MigrationRecord {
            progress,
            ..MigrationRecord::clone(&held)
        })));
        self.commit(self.stamp.clone(), changes)
    }

    /// Notes a migration's activity, in memory only.
    pub fn note_activity(&mut self, uid: Uuid, activity: MigrationActivity) {
        let Some(record) = self.content.migrations.get_mut(&uid) else { return };
        Arc::make_mut(record).activity = activity;
        self.changed.objects.extend(record.migration.members.first().map(|member| member.object));
    }

    /// Drops the record of a migration, unless the controllers list it.
    pub fn forget_migration(&mut self, uid: Uuid) -> Result<(), LedgerError> {
        match self.migration(uid) {
            Some(record) if record.migration.order.is_none() => {
                self.commit(self.stamp.clone(), vec![LedgerChange::MigrationGone(uid)])
            }
            _ => Ok(()),
        }
    }
}
