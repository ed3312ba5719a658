//! Reconciles a restored cluster with its hosts' inventories, and enables writes when that is done.
//!
//! ```text
//!   the host has        State has          result
//!   a guest that runs   off                on: it was started after the backup
//!   a guest that is off on                 off, if its host knows why: the guest, a stop, a deletion after the backup
//!   the object          bound to no host   bound to this one
//!   the object          bound to another   bound to this one if it was migrated there, else a conflict
//!   the object          nothing            left alone, and shown
//!   nothing             bound to this one  not started, not recreated: deleted after the backup, or lost
//! ```
//!
//! Invariants: the comparison never stops or starts a guest; no object is removed because a host lacks it; nothing else changes the
//! desired state until writes are enabled.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rempart_api::compute::PowerState;
use rempart_api::{Kind, Phase, Urn};

use super::MAX_LISTED;
use crate::core::answer::{Answer, Outcome};
use crate::core::capacity::requirements;
use crate::core::command::{Command, CompareCommand, InventoryItem, InventoryKind, ResumeCommand};
use crate::core::object::{Detail, EventType, Object};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::restore::{InventoryComparison, LocationConflict, RestoreState, UnknownObject};
use crate::core::stored_failures::lost_volume_failure;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::notifications::queue::affected;
use crate::storage::volumes::upload::complete_after_restore;

impl Tx {
    /// Refuses commands that change the desired state while a restored cluster is read-only.
    pub(crate) fn check_open(&self, command: &Command) -> Result<(), Refusal> {
        let Some(restored) = self.state.read_only() else { return Ok(()) };
        match command {
            // Revoking tokens is always safe, and revocations made after the backup must be repeated.
            Command::Put(put) | Command::Create(put) if matches!(put.spec, Spec::TokenRevocation(_)) => {
                Ok(())
            }
            Command::Put(_)
            | Command::Create(_)
            | Command::Delete(_)
            | Command::Batch(_)
            | Command::Migration(_)
            | Command::Failover(_)
            | Command::Power(_)
            | Command::Instance(_)
            | Command::Revert(_)
            | Command::Unlock(_)
            | Command::Backup(_)
            | Command::Fill(_)
            | Command::Model(_)
            | Command::Download(_)
            | Command::User(_)
            | Command::Member(_)
            | Command::Billing(_)
            | Command::Notification(_)
            | Command::ObjectStorage(_)
            | Command::WorkspaceKey(_)
            | Command::Recovery(_)
            | Command::Schedule(_)
            | Command::Place(_)
            | Command::Capture(_)
            | Command::WindDown(_)
            | Command::Expire(_)
            | Command::Adopt(_)
            | Command::Orphan(_) => Err(self.read_only(restored)),
            // Observations, commands that operators need for recovery, token redemption, sessions, and the rules and records of access.
            Command::Found(_)
            | Command::HostSeen(_)
            | Command::HostUnreachable(_)
            | Command::HostAddresses(_)
            | Command::Network(_)
            | Command::Report(_)
            | Command::Enrol(_)
            | Command::Redeem(_)
            | Command::Session(_)
            | Command::Access(_)
            | Command::Host(_)
            | Command::Replica(_)
            | Command::Release(_)
            | Command::Compare(_)
            | Command::Upgrade(_)
            | Command::Digest(_)
            | Command::Audit(_)
            | Command::Resume(_) => Ok(()),
        }
    }

    fn read_only(&self, restored: &RestoreState) -> Refusal {
        let awaited = self.state.resume_blockers(&[]).unwrap_or_default();
        // Tenants read this message, so it names no hosts.
        let mut blockers = Vec::new();
        if !awaited.hosts.is_empty() {
            let hosts = self.state.of_kind(Kind::Host).count();
            blockers.push(format!(
                "{} of {hosts} hosts have not reported their inventory yet",
                awaited.hosts.len()
            ));
        }
        if !awaited.conflicts.is_empty() {
            blockers.push(format!("{} conflicts must be resolved by an operator", awaited.conflicts.len()));
        }
        if blockers.is_empty() {
            blockers.push("writes are about to resume".to_owned());
        }
        Refusal::conflict(format!(
            "this installation was restored from a backup taken at {} and is read-only until its state has been compared with \
             its hosts: {}; try again later (operators: rempart cluster status)",
            restored.taken_at,
            blockers.join("; ")
        ))
    }

    /// Compares a host's inventory with the state.
    pub(crate) fn compare(&mut self, command: &CompareCommand) -> Outcome {
        let host = &command.host;
        if self.state.read_only().is_none() {
            return Err(Refusal::conflict("this cluster is not waiting for host inventories"));
        }
        if self.state.host_identity(host).is_some_and(|identity| identity.revoked_at.is_some()) {
            return Err(Refusal::conflict(format!("host {host:?} was revoked; its reports are ignored")));
        }
        self.expect(&Urn::global(Kind::Host, host))?;
        let mut compared =
            InventoryComparison { at: self.now, gone: 0, conflicts: Vec::new(), strangers: Vec::new() };
        let items: BTreeMap<_, _> = command.things.iter().map(|item| (item.uid, item)).collect();
        // Volumes first: an instance is bound where its volumes are.
        for kind in [InventoryKind::Volume, InventoryKind::Instance] {
            for item in items.values().filter(|item| item.sort == kind) {
                self.compare_item(host, item, &mut compared);
            }
        }
        let placed: Vec<_> = self.state.on_host(host).cloned().collect();
        for object in placed {
            let is_known = items.get(&object.uid).is_some_and(|item| item.here || !item.going);
            if !is_known {
                compared.gone += u64::from(self.mark_missing(&object));
            }
        }
        self.update_restored(|restored| {
            restored.hosts.insert(host.clone(), compared);
        });
        Ok(Answer::Done)
    }

    fn compare_item(&mut self, host: &str, item: &InventoryItem, compared: &mut InventoryComparison) {
        // Desired on the host, or still present although marked for removal.
        let counts = item.here || !item.going;
        let known =
            self.state.by_uid(item.uid).filter(|object| object.urn.kind() == item.sort.kind()).cloned();
        let Some(object) = known else {
            if item.here && compared.strangers.len() < MAX_LISTED {
                compared.strangers.push(UnknownObject { uid: item.uid, running: item.running });
            }
            return;
        };
        let bound = object.placement().map(|placement| placement.host.clone());
        let outcome = match bound {
            Some(bound) if *bound == *host => Ok(()),
            Some(bound) if item.here && self.has_moved_since_backup(&object, item, &bound, host) => {
                self.follow_move(&object, item, host);
                Ok(())
            }
            Some(bound) if counts => {
                Err(format!("{} is bound to host {bound}, and {host} has it", object.urn))
            }
            None if counts && !item.going && !object.is_deleting() => {
                self.bind_to_reporting_host(&object, host)
            }
            _ => return,
        };
        if let Err(why) = outcome {
            if compared.conflicts.len() < MAX_LISTED {
                compared.conflicts.push(LocationConflict { uid: item.uid, why });
            }
            return;
        }
        if let Some(object) = self.state.by_uid(item.uid).cloned() {
            self.sync_from_inventory(&object, item);
        }
    }

    /// Returns whether an object has left the host `bound`. If that host turns out to have it too, its comparison finds the conflict.
    fn has_moved_since_backup(&self, object: &Object, item: &InventoryItem, bound: &str, host: &str) -> bool {
        match &object.detail {
            Detail::Volume(volume) => {
                let is_compared =
                    self.state.read_only().is_some_and(|restored| restored.hosts.contains_key(bound));
                item.moved.is_some() && (volume.gone || !is_compared)
            }
            // An instance follows its boot volume.
            _ => {
                let boot = self.state.linked(object, Kind::BlockStorage).next();
                self.state.core.version >= ClusterVersion::WITH_MIGRATIONS
                    && boot.and_then(Object::placement).is_some_and(|placement| *placement.host == *host)
            }
        }
    }

    fn follow_move(&mut self, object: &Object, item: &InventoryItem, host: &str) {
        let mut object = object.clone();
        let epoch = object.placement().map_or(0, |placement| placement.epoch) + 1;
        let name = self.state.shared_name(host);
        object.work_mut().into_iter().for_each(|work| work.bind(name.clone(), epoch));
        if let Detail::Instance(instance) = &mut object.detail {
            instance.epoch = epoch;
        }
        if let (Detail::Volume(volume), Some(moved)) = (&mut object.detail, &item.moved) {
            volume.move_to_pool(moved.pool.clone());
        }
        self.write(object);
    }

    /// Binds an object that was placed after the backup to the host that has it.
    fn bind_to_reporting_host(&mut self, object: &Arc<Object>, host: &str) -> Result<(), String> {
        let mut object = (**object).clone();
        let epoch = self.state.first_epoch();
        match &mut object.detail {
            Detail::Volume(volume) => {
                volume.work.bind(self.state.shared_name(host), epoch);
                self.write(object);
                return Ok(());
            }
            Detail::Instance(_) => {}
            _ => return Ok(()),
        }
        let Some(size) = requirements::size(&self.state, &object) else {
            return Err(format!("{host} has {}: its SKU or boot volume has gone", object.urn));
        };
        // Roll back if binding fails halfway.
        let before = (self.state.clone(), self.written.clone());
        if let Err(refusal) = self.bind(&mut object, host, size) {
            (self.state, self.written) = before;
            return Err(format!("{host} has {}: {}", object.urn, refusal.detail));
        }
        object.status.enter(Phase::Creating, self.now);
        self.write(object);
        Ok(())
    }

    /// Updates the object to match the host's actual state.
    fn sync_from_inventory(&mut self, object: &Object, item: &InventoryItem) {
        let mut changed = object.clone();
        if let Some(checksum) = item.uploaded.as_ref().filter(|_| item.here) {
            complete_after_restore(&mut changed, checksum);
        }
        match &mut changed.detail {
            Detail::Instance(instance) => {
                instance.power.restart = false;
                // The rescue may have ended long ago, and the next reboot of the host must not bring it back.
                instance.rescue = None;
                instance.keep_replaced_volumes();
                if item.going || !item.running && object.runs_only_for_rescue() {
                    instance.stay_off();
                }
                if item.running {
                    // A pending resize or rebuild still needs its stop, unlike a cold migration that the restore has ended.
                    instance.pending.take_if(|change| change.size.is_none() && change.boot_volume.is_none());
                    instance.power.on = instance.pending.is_none();
                    instance.off_cause = None;
                } else if item.off_cause.is_some() || item.going {
                    if instance.power.on {
                        instance.off_cause = item.off_cause;
                    }
                    instance.power.on = false;
                }
                let observed = if item.running { PowerState::On } else { PowerState::Off };
                if observed != instance.power_state {
                    (instance.power_state, instance.power_state_since) = (observed, Some(self.now));
                }
                if changed.is_deleting() {
                    if let Detail::Instance(instance) = &mut changed.detail {
                        instance.power.on = false;
                    }
                } else {
                    self.transition(&mut changed);
                }
            }
            Detail::Volume(volume) if item.here && volume.gone => {
                if let Some(moved) = &item.moved {
                    volume.move_to_pool(moved.pool.clone());
                }
                volume.gone = false;
                volume.work.report(self.observed_state(
                    &volume.work,
                    volume.work.observed().generation,
                    None,
                ));
            }
            _ => {}
        }
        if changed != *object {
            self.write(changed);
        }
    }

    /// Records that a previously realised object is missing from its host. Returns false if it was never realised.
    fn mark_missing(&mut self, object: &Object) -> bool {
        let mut changed = object.clone();
        match &mut changed.detail {
            Detail::Volume(volume) if volume.work.is_provisioned() => {
                volume.gone = true;
                if let Some(capture) = volume.capture.take() {
                    // The pending image is lost. If the volume is being deleted, its host may now remove it.
                    volume.work.change(object.resource_version);
                    self.fail_capture(capture.image);
                }
                let failure = lost_volume_failure(self.state.core().version);
                volume.work.report(self.observed_state(
                    &volume.work,
                    volume.work.observed().generation,
                    Some(&failure),
                ));
                self.finish_resize(&mut changed);
            }
            Detail::Instance(instance) if instance.work.is_provisioned() => {
                instance.stay_off();
                instance.keep_replaced_volumes();
                if !object.is_deleting() {
                    self.transition(&mut changed);
                }
            }
            _ => return false,
        }
        if changed != *object {
            self.write(changed);
        }
        true
    }

    /// Enables writes again.
    pub(crate) fn resume_writes(&mut self, command: &ResumeCommand) -> Outcome {
        let Some(awaited) = self.state.resume_blockers(&command.without) else {
            return match &self.state.core.restored {
                Some(_) => Ok(Answer::Accepted),
                None => Err(Refusal::conflict(
                    "this cluster was not restored from a backup and already accepts writes",
                )),
            };
        };
        let known: BTreeSet<&str> = self.state.of_kind(Kind::Host).map(|host| host.urn.name()).collect();
        if let Some(unknown) = command.without.iter().find(|host| !known.contains(host.as_str())) {
            return Err(Refusal::conflict(format!("host {unknown:?} does not exist")));
        }
        let some = |all: Vec<String>| {
            let rest = all.len().saturating_sub(5);
            let some = all.into_iter().take(5).collect::<Vec<_>>().join("; ");
            if rest > 0 { message!("list.further-items", "{some}; and {rest} more") } else { some.into() }
        };
        if !awaited.hosts.is_empty() {
            return Err(Refusal::conflict(message!(
                _,
                "these hosts have not reported their inventory yet: {}; if they will not come back, exclude them with \
                 --without, or revoke them",
                some(awaited.hosts)
            )));
        }
        if !awaited.conflicts.is_empty() {
            let conflicts = awaited.conflicts.into_iter().map(|(_, conflict)| conflict.why).collect();
            return Err(Refusal::conflict(message!(
                _,
                "host inventories conflict with the restored state: {}; resolve the conflicts on the hosts, or exclude those \
                 hosts with --without",
                some(conflicts)
            )));
        }
        self.find_remote_volumes();
        self.notify_of_restore();
        let now = self.now;
        self.update_restored(|restored| {
            restored.opened_at = Some(now);
            restored.hosts.clear();
        });
        Ok(Answer::Accepted)
    }

    /// Tells all tenants that their changes since the backup are undone, because those may have withdrawn someone's access.
    fn notify_of_restore(&mut self) {
        let Some(taken_at) = self.state.read_only().map(|restored| restored.taken_at) else { return };
        if self.state.core.version < ClusterVersion::WITH_SECOND_FACTORS {
            return;
        }
        for tenant in Vec::from_iter(self.state.of_kind(Kind::Tenant).map(|tenant| tenant.urn.clone())) {
            self.notify(
                tenant.name(),
                EventType::AccessRestored,
                &affected(&tenant, Some(taken_at.to_string())),
            );
        }
    }

    /// Makes instances wait for those of their volumes that migrations since the backup have left on another host.
    fn find_remote_volumes(&mut self) {
        let instances: Vec<_> = self.state.of_kind(Kind::Instance).cloned().collect();
        for before in instances {
            let Some(host) = before.placement().map(|placement| &placement.host) else { continue };
            let is_remote =
                |volume: &&Object| volume.placement().is_some_and(|placement| placement.host != *host);
            let remote = self.state.linked(&before, Kind::BlockStorage).filter(is_remote);
            let remote: Vec<_> = remote.map(|volume| volume.uid).collect();
            let mut object = (*before).clone();
            let Detail::Instance(instance) = &mut object.detail else { continue };
            // A detached volume can have moved only after the guest released it.
            let detaching = instance.leaving.len();
            instance
                .leaving
                .retain(|disk| self.state.get(&disk.volume).is_none_or(|volume| !is_remote(&&**volume)));
            // A rebuild cannot complete with a new boot volume on another host. That volume stays as an unattached one.
            let is_stranded = self.state.core.version >= ClusterVersion::WITH_RECOVERY_UNDO
                && before
                    .pending_volumes()
                    .filter_map(|urn| self.state.get(urn))
                    .any(|volume| is_remote(&&**volume));
            instance.pending.iter_mut().filter(|_| is_stranded).for_each(|change| change.boot_volume = None);
            if is_stranded || instance.awaited_volumes() != remote || instance.leaving.len() != detaching {
                instance.change_awaited(|awaited| awaited.volumes = remote);
                self.advance_generation(object);
            }
        }
    }

    fn update_restored(&mut self, change: impl FnOnce(&mut RestoreState)) {
        if let Some(restored) = &mut self.state.core.restored {
            change(Arc::make_mut(restored));
        }
    }
}

impl InventoryKind {
    /// Returns the corresponding resource kind.
    fn kind(self) -> Kind {
        match self {
            InventoryKind::Volume => Kind::BlockStorage,
            InventoryKind::Instance => Kind::Instance,
        }
    }
}
