//! Invariants that relate an entry to the objects that it changed: versions, desired power, deletions and pending changes.

use rempart_api::action::InstanceAction;
use rempart_api::compute::PowerState;
use rempart_api::failover::FailoverPriority;
use rempart_api::{Kind, Urn, protection};
use rempart_model::{
    BatchStep, Command, Detail, FailoverStep, HardwareDisk, InstanceDetail, MigrationCommand, Object,
    ObjectChange, ObjectReport, OffCause, PendingChange, PowerAction, Spec, State,
};

/// An applied entry, with the states around it.
pub(crate) struct AppliedEntry<'a> {
    pub(crate) command: &'a Command,
    pub(crate) before: &'a State,
    pub(crate) after: &'a State,
    pub(crate) changes: &'a [ObjectChange],
}

impl AppliedEntry<'_> {
    /// Checks every changed object, and returns the events to count.
    pub(crate) fn check(&self) -> Vec<&'static str> {
        let mut events = Vec::new();
        for change in self.changes {
            let Some(before) = change.before.as_deref() else { continue };
            // A batch may delete a resource and create another of its name.
            let after = change.after.as_deref().filter(|after| after.uid == before.uid);
            if !before.is_deleting() && after.is_none_or(Object::is_deleting) {
                events.extend(self.check_deletion(before));
            }
            let Some(after) = after else { continue };
            self.check_version(before, after);
            self.check_assignment(before, after);
            self.check_resize(after);
            events.extend(self.check_pending_change(before, after));
            if is_meant_to_run(before) && !is_meant_to_run(after) {
                assert!(self.may_stop(after), "{} is set to off without a request", change.urn);
            }
        }
        events
    }

    /// Returns the steps that write `urn`, if the entry is a batch.
    fn steps(&self, urn: &Urn) -> Vec<&BatchStep> {
        let Command::Batch(batch) = self.command else { return Vec::new() };
        batch.steps.iter().filter(|step| step.urn() == urn).collect()
    }

    /// Returns whether the entry is an evacuation, and if so whether a recovery is its cause.
    fn evacuation(&self) -> Option<bool> {
        let Command::Failover(command) = self.command else { return None };
        if let FailoverStep::Evacuate { recovery, .. } = command.step { Some(recovery) } else { None }
    }

    /// Returns whether a recovery deletes `urn` because it is a snapshot or an unfinished backup of a local volume.
    fn loses_snapshot(&self, urn: &Urn) -> bool {
        let members = match self.before.get(urn).map(|object| &object.detail) {
            Some(Detail::Snapshot(snapshot)) => &snapshot.volumes,
            Some(Detail::Backup(backup)) if backup.stored_bytes.is_none() => &backup.kept,
            _ => return false,
        };
        let mut volumes = members.iter().filter_map(|member| self.before.by_uid(member.uid));
        self.evacuation() == Some(true) && volumes.any(|volume| volume.pool().is_none())
    }

    fn requests_deletion(&self, urn: &Urn) -> bool {
        matches!(self.command, Command::Delete(delete) if delete.urn == *urn)
            || self.steps(urn).iter().any(|step| matches!(step, BatchStep::Delete(_)))
    }

    /// Returns whether a rebuild gives `volume` up: the old boot volume once its successor is ready, or the new one of a deleted instance.
    fn discards(&self, volume: &Urn) -> bool {
        self.changes.iter().any(|change| {
            let (Some(before), Some(after)) = (change.before.as_deref(), change.after.as_deref()) else {
                return false;
            };
            let new = pending(before).and_then(|pending| pending.boot_volume.as_ref());
            let deletes_at_once = |step: &&BatchStep| {
                matches!(step, BatchStep::ReplaceBootVolume { delete_old: true, .. })
                    || matches!(step, BatchStep::RollBack { boot_volume, .. } if boot_volume.delete_old)
            };
            let deletes_old =
                new.is_some_and(|new| new.delete_old) || self.steps(&change.urn).iter().any(deletes_at_once);
            let boots = |state, instance| boot_volume(state, instance).as_ref() == Some(volume);
            // A volume with data must outlive the creation of its successor.
            let has_no_data = self.before.get(volume).is_some_and(|old| old.placement().is_none());
            let is_replaced =
                deletes_old && has_no_data && boots(self.before, before) && !boots(self.after, after);
            let is_ready =
                matches!(self.command, Command::Report(_)) && after.work().is_some_and(|work| work.is_done());
            let is_released =
                is_ready && self.before.get(volume).is_some_and(|old| has_replaced(before, old));
            is_replaced
                || is_released
                || after.is_deleting() && new.is_some_and(|new| new.volumes().any(|new| new == volume))
        })
    }

    /// Checks that a resource is deleted only on request, and a protected one only with its tenant.
    fn check_deletion(&self, object: &Object) -> Option<&'static str> {
        let urn = &object.urn;
        let is_protected = protection::is_protected(&object.extensions);
        if matches!(self.command, Command::WindDown(_)) {
            let tenant = self.before.get(&Urn::global(Kind::Tenant, urn.tenant()));
            assert!(
                tenant.is_some_and(|tenant| tenant.is_deleting()),
                "{urn} is deleted, but its tenant is not"
            );
            return is_protected.then_some("protected resource deleted with its tenant");
        }
        let unprotects = |step: &&BatchStep| matches!(step, BatchStep::Put(put) if !protection::is_protected(&put.extensions));
        assert!(
            !is_protected || self.steps(urn).iter().any(unprotects),
            "{urn} is deleted despite its protection"
        );
        assert!(
            self.requests_deletion(urn) || self.discards(urn) || self.loses_snapshot(urn),
            "{urn} is deleted without a request"
        );
        None
    }

    /// Returns whether the entry may change an instance on behalf of a migration or drain.
    fn continues_migration(&self, object: &Object) -> bool {
        let ends_drain = self.changes.iter().any(|change| {
            change
                .before
                .as_ref()
                .is_some_and(|host| matches!(&host.detail, Detail::Host(host) if host.drain.is_some()))
        });
        object.urn.kind() == Kind::Instance && (matches!(self.command, Command::Migration(_)) || ends_drain)
    }

    /// Checks that only requests raise resource versions, by one each, and that modification times change only with them.
    fn check_version(&self, before: &Object, after: &Object) {
        let urn = &after.urn;
        let target = match self.command {
            Command::Put(put) | Command::Create(put) => Some(&put.urn),
            Command::Delete(delete) => Some(&delete.urn),
            Command::Power(power) => Some(&power.urn),
            Command::Instance(command) => Some(&command.urn),
            Command::Fill(fill) => Some(&fill.urn),
            Command::Revert(revert) => Some(&revert.urn),
            Command::Host(host) => Some(&host.urn),
            _ => None,
        };
        let steps = self.steps(urn);
        let (least, most) = match self.command {
            _ if target == Some(urn) => (1, 1),
            // A wind-down stands in for individual requests.
            Command::WindDown(_) => (0, 1),
            // A migration or drain stops, resizes and starts its instance, or gives it a volume.
            _ if self.continues_migration(before) => (0, 4),
            // A volume that an instance waits for may arrive with an evacuation.
            Command::Failover(_) if urn.kind() == Kind::Instance => (0, 2),
            // After a restore, an instance waits for its volumes that have moved since the backup. An adoption moves it.
            Command::Resume(_) | Command::Adopt(_) if urn.kind() == Kind::Instance => (0, 1),
            // The change and the start that follows it count as one request each.
            Command::Report(_) if pending(before).is_some() => (0, 2),
            // Unlike a PUT, a start or a deletion may have nothing to do.
            _ => (steps.iter().filter(|step| matches!(step, BatchStep::Put(_))).count(), steps.len()),
        };
        let most = most + usize::from(self.discards(urn) || self.loses_snapshot(urn));
        let raised = usize::try_from(after.resource_version - before.resource_version).unwrap();
        assert!(
            (least..=most).contains(&raised),
            "{urn}: its version rose by {raised}, not {least} to {most}"
        );
        assert!(raised > 0 || after.modified_at == before.modified_at, "{urn}: modified without a request");
        assert_eq!(before.created_at, after.created_at, "{urn}");
    }

    /// Checks that an object stays on its host unless a migration hands it over or the host is fenced, and a disk in its slot.
    fn check_assignment(&self, before: &Object, after: &Object) {
        let urn = &after.urn;
        if let (Some(old), Some(new)) = (before.placement(), after.placement()) {
            let is_handed_over = matches!(self.command, Command::Migration(_))
                && before.incoming().is_some_and(|incoming| incoming.placement == *new);
            let is_evacuated = self.evacuation().is_some() && self.before.fence_of(&old.host).is_some();
            // A migration that a fence cuts short gives its members a new epoch.
            let is_renewed = matches!(self.command, Command::Migration(_)) && old.host == new.host;
            // A restored cluster follows the moves since its backup, and an adoption follows the files that a recovery has left.
            let is_followed = matches!(self.command, Command::Compare(_) | Command::Adopt(_));
            // A pooled volume that no guest uses goes to the host of its next user.
            let is_user = |user: &Object| {
                user.urn.kind() == Kind::Instance && user.placement().is_some_and(|at| at.host == old.host)
            };
            let is_idle = before.pool().is_some() && !self.before.referrers(urn).any(|user| is_user(user));
            let is_superseded =
                (is_evacuated || is_renewed || is_followed || is_idle) && new.epoch > old.epoch;
            assert!(old == new || is_handed_over || is_superseded, "{urn} moved from {old:?} to {new:?}");
        }
        // One PUT of a batch may detach a volume, and the next attach it again.
        let puts = self.steps(urn).into_iter().filter(|step| matches!(step, BatchStep::Put(_))).count();
        if let (Some(before), Some(after), 0..=1) = (disks(before), disks(after), puts) {
            let remains = |disk: &&HardwareDisk| after.iter().any(|other| other.volume == disk.volume);
            assert!(before.iter().filter(remains).all(|disk| after.contains(disk)), "{urn}: a slot changed");
        }
    }

    /// Checks that a resize gives a placed instance the size of its new SKU, at once or as a pending change.
    fn check_resize(&self, after: &Object) {
        let Some(hardware) = instance(after).and_then(|instance| instance.hardware.as_ref()) else { return };
        for step in self.steps(&after.urn) {
            let BatchStep::Resize { urn, sku_ref } = step else { continue };
            let sku = self.after.resolve(sku_ref, Kind::InstanceSku, urn).unwrap();
            let Spec::InstanceSku(sku) = &self.after.get(&sku).unwrap().spec else {
                panic!("{sku} is no SKU")
            };
            let wanted = (sku.vcpu, u64::from(sku.ram) << 10);
            assert_eq!(
                hardware.gpus.as_deref(),
                sku.gpu.as_ref().map(Into::into).as_ref(),
                "{urn}: its GPUs"
            );
            if let Some(size) = instance(after).and_then(|instance| instance.awaited.as_ref()?.size) {
                assert_eq!((size.vcpus, size.memory_mib), wanted, "{urn}: its awaited size");
                continue;
            }
            let pending_size = pending(after).and_then(|pending| pending.size);
            let size = pending_size.map(|size| (size.vcpus, size.memory_mib));
            assert_eq!(size.unwrap_or((hardware.vcpus, hardware.memory_mib)), wanted, "{urn}: its new size");
            assert!(
                hardware.vcpus >= wanted.0 && hardware.memory_mib >= wanted.1,
                "{urn}: its size is not reserved"
            );
        }
    }

    /// Checks that a pending change is made completely, and only while the guest is off.
    fn check_pending_change(&self, before: &Object, after: &Object) -> Option<&'static str> {
        let (urn, now) = (&after.urn, instance(after)?);
        let change = pending(before).filter(|_| now.pending.is_none())?;
        if after.is_deleting() || matches!(self.command, Command::Compare(_)) {
            return Some("pending change abandoned");
        }
        assert_eq!(now.power_state, PowerState::Off, "{urn} is changed under its running guest");
        let hardware = now.hardware.as_ref().unwrap();
        if let Some(size) = change.size {
            assert_eq!(
                (hardware.vcpus, hardware.memory_mib),
                (size.vcpus, size.memory_mib),
                "{urn}: its size"
            );
        }
        let Some(new) = &change.boot_volume else { return Some("running guest resized") };
        assert_eq!(
            hardware.disks[0].volume,
            self.after.get(&new.volume).unwrap().uid,
            "{urn}: its boot disk"
        );
        Some("running guest rebuilt")
    }

    /// Returns whether the entry may leave an instance off that was meant to run: a stop, a deletion, a suspension, the end of
    /// a stopped instance's rescue, or a host's report that the guest stopped by itself.
    fn may_stop(&self, object: &Object) -> bool {
        let rescue = self.before.by_uid(object.uid).and_then(|old| old.rescue());
        let ends_rescue =
            object.rescue().is_none() || pending(object).is_some_and(|change| change.boot_volume.is_some());
        match self.command {
            Command::Batch(_) if ends_rescue && rescue.is_some_and(|rescue| !rescue.was_on) => true,
            Command::Power(power) => power.action == PowerAction::Stop,
            Command::Instance(command) => command.action == InstanceAction::Stop,
            Command::Delete(_) | Command::Batch(_) => self.requests_deletion(&object.urn),
            Command::WindDown(_) | Command::Adopt(_) => true,
            Command::Failover(_) => {
                FailoverPriority::of(&object.extensions) == Some(FailoverPriority::Off)
                    || self.changes.iter().filter_map(|change| change.after.as_deref()).any(is_lost)
            }
            Command::Migration(command) => {
                use MigrationCommand::{ShutDown, ShutDownBecause};
                matches!(**command, ShutDown(uid) | ShutDownBecause(uid, _) if uid == object.uid)
                    || self.after.is_suspended(object.urn.tenant())
            }
            // Off already, for a reason its host knows, or gone.
            Command::Compare(compare) => {
                !compare.things.iter().any(|item| item.uid == object.uid && item.running)
            }
            Command::Report(_)
                if self.before.by_uid(object.uid).is_some_and(|old| pending(old).is_some()) =>
            {
                self.after.is_suspended(object.urn.tenant())
            }
            Command::Report(report) => report.objects.iter().any(|entry| {
                matches!(entry, ObjectReport::Instance(entry) if entry.uid == object.uid
                    && matches!(entry.off_cause, Some(OffCause::Guest | OffCause::Crashed)))
            }),
            _ => false,
        }
    }
}

fn instance(object: &Object) -> Option<&InstanceDetail> {
    match &object.detail {
        Detail::Instance(instance) => Some(instance),
        _ => None,
    }
}

/// Returns whether `object` is a volume whose data was missing after a restore, or was lost with its host.
pub(crate) fn is_lost(object: &Object) -> bool {
    matches!(&object.detail, Detail::Volume(volume) if volume.gone)
}

/// Returns the change that waits for an instance's guest to stop.
pub(crate) fn pending(object: &Object) -> Option<&PendingChange> {
    instance(object)?.pending.as_deref()
}

/// Returns whether `object` is an instance that should run, once any pending change is made.
pub(crate) fn is_meant_to_run(object: &Object) -> bool {
    instance(object).is_some_and(|instance| pending(object).map_or(instance.power.on, |change| change.start))
}

fn disks(object: &Object) -> Option<&[HardwareDisk]> {
    Some(&instance(object)?.hardware.as_ref()?.disks)
}

fn boot_volume(state: &State, object: &Object) -> Option<Urn> {
    let Spec::Instance(spec) = &object.spec else { return None };
    state.resolve(&spec.boot_volume.device_ref, Kind::BlockStorage, &object.urn).ok()
}

/// Returns whether `volume` is a former boot volume of `instance` that awaits its deletion.
pub(crate) fn has_replaced(instance: &Object, volume: &Object) -> bool {
    matches!(&instance.detail, Detail::Instance(detail) if detail.replaced.contains(&volume.uid))
}
