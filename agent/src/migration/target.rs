//! The target's steps: preparing, taking over, and proving its copy.
//!
//! Invariants: nothing that the host had before the migration is overwritten or discarded; the guest executes here only after the
//! ledger holds the handover; a guest whose QEMU is lost after the handover is started once.

use super::channel::{Channel, HandOver};
use super::{MigrationError, Migrations, Result};
use crate::desired::migration::Migration;
use crate::desired::{Object, Presence};
use crate::disk::source::{DiskSource, RbdAccess};
use crate::ledger::migrations::{MigrationActivity, MigrationProgress, MigrationRecord};
use crate::ledger::power::PowerStep;
use crate::networks::GuestConnections;
use crate::{plan, serial_log};
use base64::Engine as _;
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

impl Migrations {
    /// Gets ready to receive the members, and reports the address to send them to, or the obstacle.
    pub(super) fn prepare(self: &Arc<Self>, record: &MigrationRecord) -> Result<()> {
        let migration = &record.migration;
        let prepared = || {
            if record.progress == MigrationProgress::Pending {
                if let Some(object) = self.earlier_copy(migration)? {
                    let why = format!(
                        "it has a stale copy of {object}; quarantine that with rempart fleet orphans"
                    );
                    return self
                        .record_progress(migration.uid, MigrationProgress::Refused(why), None)
                        .map(|()| None);
                }
                // From this record on, every copy of a member here belongs to the migration, and may be discarded.
                self.record_progress(migration.uid, MigrationProgress::Accepted, None)?;
            }
            self.prepare_members(migration)?;
            self.listen().map(Some)
        };
        let activity = match prepared() {
            Ok(address) => address.map(MigrationActivity::Listening).unwrap_or_default(),
            Err(error) => MigrationActivity::Failed(error.to_string()),
        };
        self.note_activity(migration.uid, activity);
        Ok(())
    }

    /// Returns a member of which this host, or the storage pool that it is to enter, already has a copy.
    fn earlier_copy(&self, migration: &Migration) -> Result<Option<Object>> {
        let ledger = self.ledger();
        for member in &migration.members {
            let in_pool = match member.object {
                Object::Volume(uid) if !member.shared => {
                    let pool = ledger.volumes.get(&uid).and_then(|record| record.volume.pool.as_ref());
                    pool.map(|pool| self.context.executor.disks.link(uid, pool))
                        .transpose()?
                        .is_some_and(|link| link.may_have_data)
                }
                _ => false,
            };
            if in_pool || self.has_copy(member.object)? {
                return Ok(Some(member.object));
            }
            // Discarding must not follow a link from an earlier stay into the file that the source uses.
            if let Object::Volume(uid) = member.object {
                crate::disk::pool::unlink_volume(&self.context.executor.host.data, uid)?;
            }
        }
        Ok(None)
    }

    fn prepare_members(&self, migration: &Migration) -> Result<()> {
        let (executor, ledger) = (&self.context.executor, self.ledger());

        for (uid, _) in migration.volumes() {
            let record =
                ledger.volumes.get(&uid).ok_or(MigrationError::NoDesiredState(Object::Volume(uid)))?;
            record.volume.pool.as_ref().map(|pool| executor.disks.create_link(uid, pool)).transpose()?;
        }
        let Some(uid) = migration.instance() else { return Ok(()) };
        // The agent has restarted during the transfer, and everything is in place.
        if self.domain(uid)?.is_some() {
            return Ok(());
        }
        let in_ceph = self.volumes_in_ceph(migration)?;
        let guest = ledger
            .instances
            .get(&uid)
            .and_then(|record| plan::guest(&executor.host, &ledger, record, &in_ceph));
        executor.disks.create_run_dir(uid)?;
        self.context.libvirt.run_dir.create_sockets(migration.uid, self.context.migrator.qemu_owner()?)?;
        executor.networks.as_ref().map(|networks| networks.apply_for(uid)).transpose()?;
        executor.give_guest_keys(uid)?;
        // A defined domain also keeps the reconciler from recreating a missing volume.
        Ok(executor
            .hypervisor
            .define(&guest.ok_or(MigrationError::NoDesiredState(Object::Instance(uid)))?)?)
    }

    /// Returns the members that are in Ceph, with this host's access to each. They must be linked.
    pub(super) fn volumes_in_ceph(&self, migration: &Migration) -> Result<BTreeMap<Uuid, RbdAccess>> {
        let mut in_ceph = BTreeMap::new();
        for (uid, _) in migration.volumes() {
            let driver = self.context.volumes.driver(uid)?;
            if let DiskSource::Rbd(mut access) = driver.source() {
                if let Some(volume) = driver.reload()? {
                    access.set_encryption(&volume);
                }
                in_ceph.insert(uid, access);
            }
        }
        Ok(in_ceph)
    }

    /// Attaches the tap devices of an incoming guest to their networks.
    pub(super) fn attach_taps(&self, instance: Uuid) -> Result<()> {
        let Some((networks, domain)) = self.context.executor.networks.as_ref().zip(self.domain(instance)?)
        else {
            return Ok(());
        };
        Ok(networks.attach_incoming(instance, &domain.attached.taps)?)
    }

    pub(super) fn receive_handover(&self, migration: &Migration, channel: &mut Channel) -> Result<()> {
        let handover = match channel.receive::<HandOver>() {
            Ok(handover) => handover,
            // The source opens the connection in advance, and closes it if it aborts.
            Err(_) => return Ok(()),
        };
        let output =
            base64::engine::general_purpose::STANDARD.decode(handover.serial_output).unwrap_or_default();
        if let Some(instance) = migration.instance().filter(|_| !output.is_empty()) {
            serial_log::append(&serial_log::directory(&self.context.executor.host.data, instance), &output)
                .ok();
        }
        let outcome = self.take_over_with(migration.uid, || channel.receive().unwrap_or_default());
        channel.reply(outcome)
    }

    pub(super) fn take_over(&self, migration: &Migration) -> Result<()> {
        self.take_over_with(migration.uid, GuestConnections::new)
    }

    /// Takes the members over. `connections` returns the guest's tracked connections, which follow the handover.
    fn take_over_with(&self, uid: Uuid, connections: impl FnOnce() -> GuestConnections) -> Result<()> {
        let (executor, lock) = (&self.context.executor, self.lock_of(uid));
        let _exclusive = lock.lock();
        // The migration may have turned out cold since the connection was opened.
        let Some(record) = self.record(uid) else { return Ok(()) };
        let migration = &record.migration;
        // Both the source and the controllers announce a handover. The first announcement is recorded before the guest runs, so
        // that no later order can discard its data.
        match record.progress {
            MigrationProgress::Pending | MigrationProgress::Accepted => {
                executor.ledger.lock().record_migration(uid, MigrationProgress::TakingOver, None)?
            }
            MigrationProgress::TakingOver => {}
            _ => return Ok(()),
        }
        let guest = migration.live.and(migration.instance());
        let resumed = guest.map(|instance| {
            // The firewall must know these connections before the guest's first packets, or it would treat them as new.
            let tracked = connections();
            executor.networks.iter().for_each(|networks| networks.track(&tracked));
            executor.hypervisor.unpause(instance)
        });
        self.switch_networks(migration);
        resumed.transpose()?;
        let mut power = None;
        if let Some(instance) = guest {
            // If QEMU has died since the handover, the guest's memory is lost, and the reconciler boots it from its volumes.
            let is_running = self.domain(instance)?.is_some_and(|domain| domain.running);
            power = self
                .power_record(migration, if is_running { PowerStep::Settled } else { PowerStep::Starting });
        }
        self.record_progress(uid, MigrationProgress::TakenOver, power)
    }

    /// Records the arrival once the reconciler has merged any overlays, and has started a guest that lost its QEMU.
    pub(super) fn confirm(&self, migration: &Migration) -> Result<()> {
        let ledger = self.ledger();
        for member in ledger.members_of(migration) {
            if ledger.record(member).is_none_or(|record| record.desired_meta().presence == Presence::Absent) {
                continue;
            }
            let is_proven = match member {
                Object::Volume(uid) => {
                    let driver = self.context.volumes.driver(uid)?;
                    !driver.has_overlay() && driver.observe().is_ok_and(|file| file.is_some())
                }
                Object::Instance(uid) => {
                    ledger.power.get(&uid).is_none_or(|power| power.step != PowerStep::Starting)
                }
            };
            if !is_proven {
                return Err(MigrationError::Waiting("the volumes and the guest"));
            }
        }
        migration.instance().map(|uid| self.context.libvirt.remove_logged_keys(uid)).transpose()?;
        self.record_progress(migration.uid, MigrationProgress::Arrived, None)
    }
}
