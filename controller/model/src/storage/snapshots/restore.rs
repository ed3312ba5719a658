//! Restores a snapshot, and relates that to the instances that use its volumes now.
//!
//! Invariants: restoring a snapshot of an instance either returns that instance to the snapshot or is refused; it never overwrites
//! a disk of another instance. A restored boot volume gets its instance-id back, so that cloud-init does not repeat the first boot.
//!
//! A restore deliberately does not attach or detach volumes: permission on a snapshot is not permission on an instance.

use std::sync::Arc;

use rempart_api::hardware::HardwareProfile;
use rempart_api::{Kind, Phase, Urn};

use crate::core::answer::{Answer, Outcome};
use crate::core::command::RevertCommand;
use crate::core::conflicts::Operation;
use crate::core::object::instance::is_on;
use crate::core::object::{Detail, Object, SnapshotDetail, SnapshotGuest, SnapshotState, SnapshotVolume};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::tx::{Tx, check_version};
use crate::core::version::ClusterVersion;

impl Tx {
    fn attached_to(&self, volume: &Urn) -> Option<&Arc<Object>> {
        let user = self.state.referrers(volume).find(|user| user.urn.kind() == Kind::Instance)?;
        self.state.get(&user.urn)
    }

    fn boot_volume(&self, instance: &Object) -> Option<Urn> {
        self.state.targets(instance, Kind::BlockStorage).next()
    }

    /// Returns the instance that boots from the first of these volumes.
    fn booting_from(&self, volumes: &[SnapshotVolume]) -> Option<&Arc<Object>> {
        self.booting_from_volume(&volumes.first()?.volume)
    }

    pub(crate) fn booting_from_volume(&self, volume: &Urn) -> Option<&Arc<Object>> {
        self.attached_to(volume).filter(|instance| self.boot_volume(instance).as_ref() == Some(volume))
    }

    /// Returns the instance-id to record in a new snapshot of these volumes.
    pub(super) fn snapshot_guest(&self, volumes: &[SnapshotVolume]) -> Option<SnapshotGuest> {
        let is_recorded = self.state.core.version >= ClusterVersion::WITH_CHECKED_RESTORES;
        let instance = self.booting_from(volumes).filter(|_| is_recorded)?;
        let Detail::Instance(detail) = &instance.detail else { return None };
        let profile = Some(HardwareProfile::of(&instance.extensions))
            .filter(|profile| *profile != HardwareProfile::default());
        Some(SnapshotGuest { instance: instance.uid, reinitialized: detail.reinitialized, profile })
    }

    /// Refuses to restore a snapshot of an instance whose volumes have moved since.
    pub(super) fn check_attachments(
        &self,
        snapshot: &Object,
        detail: &SnapshotDetail,
    ) -> Result<(), Refusal> {
        let Spec::Snapshot(spec) = &snapshot.spec else { return Ok(()) };
        let is_checked = self.state.core.version >= ClusterVersion::WITH_CHECKED_RESTORES;
        let Some(reference) = spec.instance_ref.as_ref().filter(|_| is_checked) else { return Ok(()) };
        let original = match detail.guest {
            Some(guest) => self.state.by_uid(guest.instance),
            // Snapshots of earlier cluster versions have only the name.
            None => self
                .state
                .resolve(reference, Kind::Instance, &snapshot.urn)
                .ok()
                .and_then(|urn| self.state.get(&urn))
                .filter(|instance| instance.created_at <= snapshot.created_at),
        };
        // An instance that was created on the boot volume of a deleted one replaces it.
        let owner =
            original.filter(|instance| !instance.is_deleting()).or(self.booting_from(&detail.volumes));
        let owner = owner.map(|owner| (&owner.urn, self.boot_volume(owner)));
        for (position, SnapshotVolume { volume, .. }) in detail.volumes.iter().enumerate() {
            let user = self.attached_to(volume).filter(|user| !user.is_deleting()).map(|user| &user.urn);
            let why = match (user, &owner) {
                (Some(user), owner) if owner.as_ref().is_none_or(|(owner, _)| *owner != user) => {
                    let (volume, user) = (volume.name(), user.name());
                    message!(
                        "snapshot.volume-attached-elsewhere",
                        "volume {volume} is now attached to instance {user}, which would lose its data; detach it first (rempart \
                         volume detach), or copy the snapshot to new volumes instead (rempart snapshot copy)"
                    )
                }
                (_, Some((owner, Some(boot)))) if position == 0 && boot != volume => {
                    let (owner, boot, volume) = (owner.name(), boot.name(), volume.name());
                    message!(
                        "snapshot.boot-volume-changed",
                        "instance {owner} now boots from {boot}, which is not the snapshot's boot volume; set its bootVolume to \
                         {volume} first (rempart edit instance), or copy the snapshot to new volumes instead (rempart snapshot \
                         copy)"
                    )
                }
                (None, Some((owner, _))) => {
                    let (volume, owner) = (volume.name(), owner.name());
                    message!(
                        "snapshot.volume-detached",
                        "volume {volume} is no longer attached to instance {owner}; attach it first (rempart volume attach), or \
                         copy the snapshot to new volumes instead (rempart snapshot copy)"
                    )
                }
                _ => continue,
            };
            return Err(Refusal::conflict(why));
        }
        Ok(())
    }

    /// Gives the instance that still boots from the snapshot's first volume the instance-id that it had then.
    pub(super) fn restore_instance_id(&mut self, snapshot: &SnapshotDetail) {
        let Some(guest) = snapshot.guest else { return };
        let instance = self.booting_from(&snapshot.volumes);
        let instance = instance.filter(|instance| instance.uid == guest.instance && !instance.is_deleting());
        let Some(mut instance) = instance.map(|instance| (**instance).clone()) else { return };
        if let Detail::Instance(detail) = &mut instance.detail
            && detail.reinitialized != guest.reinitialized
        {
            detail.reinitialized = guest.reinitialized;
            self.advance_generation(instance);
        }
    }

    /// Reverts volumes to a snapshot.
    pub(crate) fn revert(&mut self, command: &RevertCommand) -> Outcome {
        let mut object = (*self.expect(&command.urn)?).clone();
        check_version(&object, command.if_unmodified_since)?;
        let (urn, state) = (&command.urn, object.status.state);
        let Detail::Snapshot(detail) = &object.detail else {
            return Err(Refusal::conflict(message!("snapshot.not-a-snapshot", "{urn} is not a snapshot")));
        };
        if state != Phase::Active {
            let state_name = format!("{state:?}").to_lowercase();
            let urn = urn.name();
            return Err(Refusal::conflict(message!(
                "snapshot.not-active",
                "snapshot {urn} is {state_name}; only an active snapshot can be restored"
            )));
        }
        for member in &detail.volumes {
            let volume = self.expect(&member.volume)?;
            self.check_snapshot_source(Operation::RestoreSnapshot, &volume)?;
            if self.state.core.version >= ClusterVersion::WITH_PROTECTED_DATA {
                volume.check_not_protected()?;
                self.attached_to(&volume.urn).map_or(Ok(()), |instance| instance.check_not_protected())?;
            }
            if let Some(user) = self.state.referrers(&member.volume).find(|user| is_on(user)) {
                return Err(Refusal::restore_under_guest(&member.volume, &user.urn));
            }
        }
        self.check_attachments(&object, detail)?;
        self.restore_instance_id(detail);
        object.count_request(self.now);
        object.status.enter(Phase::Updating, self.now);
        if let Detail::Snapshot(detail) = &mut object.detail {
            detail.restore = Some(command.id);
            detail.volumes.iter_mut().for_each(|member| member.state = SnapshotState::Restoring);
        }
        self.write_and_notify_host(object);
        Ok(Answer::Accepted)
    }
}
