//! Accepts a desired state into the ledger.

use super::{AcceptOutcome, InstanceRecord, Ledger, LedgerChange, LedgerError, VolumeRecord};
use crate::desired::wire::Desired;
use crate::desired::{Instance, Object, Presence, Seed, Stamp, Volume};
use crate::disk::seed;
use std::collections::BTreeSet;

/// An object in a message, compared with its stored record.
enum OfferedObject {
    /// Older than the stored record.
    Outdated,
    /// Equal to the stored record.
    Unchanged,
    /// New or changed.
    New(LedgerChange),
}

impl Ledger {
    /// Accepts a desired state atomically; durable on return. Refuses the whole message if its stamp is older than the ledger's or
    /// from another cluster. On failure, nothing has changed.
    pub fn accept(&mut self, desired: Desired) -> Result<AcceptOutcome, LedgerError> {
        let Desired { stamp, is_full, volumes, mut instances, networks, invalid, orders, migrations } =
            desired;
        if let Some(held) = self.stamp.as_ref().filter(|held| !stamp.supersedes(held)) {
            return Err(LedgerError::Refused { offered: stamp, held: held.clone() });
        }
        for instance in &mut instances {
            self.settle_seed(instance).map_err(super::at(&self.journal))?;
        }
        let volumes = volumes
            .into_iter()
            .map(|volume| (Object::Volume(volume.uid), self.offered_volume(volume, &stamp)));
        let instances = instances
            .into_iter()
            .map(|instance| (Object::Instance(instance.uid), self.offered_instance(instance, &stamp)));
        let (mut accepted, mut changes, mut valid) = (AcceptOutcome::default(), Vec::new(), Vec::new());
        let mut listed: BTreeSet<Object> = invalid.iter().filter_map(|invalid| invalid.object).collect();
        for (object, offer) in volumes.chain(instances) {
            listed.insert(object);
            match offer {
                OfferedObject::Outdated => {
                    accepted.outdated.push(object);
                    continue;
                }
                OfferedObject::Unchanged => {}
                OfferedObject::New(change) => changes.push(change),
            }
            valid.push(object);
        }
        let mut closed = Vec::new();
        if is_full {
            changes.extend(self.unlisted(&listed, &mut closed));
        }
        accepted.changed = changes.iter().filter_map(LedgerChange::object).collect();
        let networks = networks.into_iter().filter(|entry| {
            let held = self.content.networks.get(&entry.uid);
            // A network that was never here needs no removal.
            held != Some(&entry.network) && (held.is_some() || entry.network.is_some())
        });
        changes.extend(networks.map(|entry| LedgerChange::Network(entry.uid, entry.network)));
        changes.extend(migrations.map(|listed| self.content.migration_changes(listed)).unwrap_or_default());
        if !changes.is_empty() || self.stamp.as_ref() != Some(&stamp) {
            self.commit(Some(stamp), changes)?;
        }

        // The rest is not persisted: it is resent after a restart.
        for object in valid {
            // A valid record clears the object's earlier problems.
            self.content.damaged.remove(&object);
            self.content.invalid.remove(&object);
            self.content.closed.remove(&object);
            self.note(object);
        }
        if let Some(orders) = orders {
            self.changed.all |= self.content.orders != orders;
            self.content.orders = orders;
        }
        for invalid in invalid {
            if let Some(object) = invalid.object {
                self.content.invalid.insert(object, invalid);
                self.note(object);
                accepted.changed.push(object);
            }
        }
        if is_full {
            self.changed.all = true;
            self.content.doubts.unconfirmed_boot = None;
            self.content.closed.extend(closed);
            self.content.invalid.retain(|object, _| listed.contains(object));
            self.content.damaged.retain(|object| listed.contains(object));
        }
        Ok(accepted)
    }

    fn offered_volume(&self, mut volume: Volume, stamp: &Stamp) -> OfferedObject {
        let held = self.content.volumes.get(&volume.uid);
        let restored = held.and_then(|held| held.restored);
        // The controllers may not have heard of the TPM yet, or may have been restored from an earlier backup.
        volume.tpm.exists |= held.is_some_and(|held| held.volume.tpm.exists);
        // More blocks would overwrite what a guest has written since.
        if let Some(checksum) =
            held.and_then(|held| held.volume.uploaded()).filter(|_| volume.is_incomplete())
        {
            volume.upload = Some(crate::desired::Upload::Forgotten(checksum.to_owned()));
        }
        let offered = VolumeRecord { stamp: stamp.clone(), listed: true, restored, volume };
        match held {
            Some(held) if offered.order() < held.order() => OfferedObject::Outdated,
            Some(held) if held.listed && held.volume == offered.volume && held.order() == offered.order() => {
                OfferedObject::Unchanged
            }
            _ => OfferedObject::New(LedgerChange::Volume(offered.into())),
        }
    }

    /// Gives an offered instance the seed that the ledger is to store.
    fn settle_seed(&self, instance: &mut Instance) -> std::io::Result<()> {
        let held = self.content.instances.get(&instance.uid);
        // The guest's key changes with the workspace key of its boot volume, and then no longer opens the seed.
        let is_readable = |seed: &Seed| {
            seed.sealed.is_none() || instance.key.as_ref().is_none_or(|key| seed.opened(key).is_some())
        };
        if std::mem::take(&mut instance.keep_seed)
            && let Some(held) = held.filter(|held| is_readable(&held.instance.seed))
        {
            instance.seed = held.instance.seed.clone();
            // The rescue seed keeps the guest's instance-id, because a different one is logged as a first boot.
            instance
                .rescue
                .iter_mut()
                .for_each(|seed| seed.instance_id.clone_from(&held.instance.seed.instance_id));
        }
        if instance.presence == Presence::Absent {
            // The instance never starts again, but its record stays until the controllers stop listing it, so drop its secrets now.
            instance.seed = Seed::default();
        }
        match instance.key.take() {
            Some(key) if instance.is_encrypted => {
                instance.seed.seal(&key, held.map(|held| &held.instance.seed))?
            }
            // A kept seed may be from the time of an encrypted boot volume.
            Some(key) => instance.seed.opened(&key).into_iter().for_each(|seed| instance.seed = seed),
            None => {}
        }
        Ok(())
    }

    fn offered_instance(&self, instance: Instance, stamp: &Stamp) -> OfferedObject {
        let held = self.content.instances.get(&instance.uid);
        let mut offered = InstanceRecord {
            stamp: stamp.clone(),
            listed: true,
            former_volumes: BTreeSet::new(),
            kept_volumes: BTreeSet::new(),
            seed_fingerprint: seed::fingerprint(instance.boot_seed()),
            instance,
        };
        match held {
            Some(held) if offered.order() < held.order() => return OfferedObject::Outdated,
            Some(held)
                if held.listed && held.instance == offered.instance && held.order() == offered.order() =>
            {
                return OfferedObject::Unchanged;
            }
            Some(held) => {
                let current: BTreeSet<_> = offered.instance.volumes().collect();
                offered.former_volumes =
                    held.all_volumes().filter(|volume| !current.contains(volume)).collect();
                let was_restored = held.stamp.incarnation < stamp.incarnation;
                let forgotten = held.instance.volumes().filter(|_| was_restored);
                let kept = forgotten.chain(held.kept_volumes.iter().copied());
                offered.kept_volumes = kept.filter(|volume| !current.contains(volume)).collect();
            }
            None => {}
        }
        OfferedObject::New(LedgerChange::Instance(offered.into()))
    }

    /// Returns the changes that mark objects missing from a whole message as unlisted, so that they are left alone. Objects desired
    /// absent are added to `closed` instead, and their removal continues.
    fn unlisted(&self, listed: &BTreeSet<Object>, closed: &mut Vec<Object>) -> Vec<LedgerChange> {
        let mut changes = Vec::new();
        let volumes = self.content.volumes.values().filter(|record| record.listed);
        for record in volumes.filter(|record| !listed.contains(&Object::Volume(record.volume.uid))) {
            if record.volume.presence == Presence::Absent {
                closed.push(Object::Volume(record.volume.uid));
            } else {
                let record = VolumeRecord { listed: false, ..VolumeRecord::clone(record) };
                changes.push(LedgerChange::Volume(record.into()));
            }
        }
        let instances = self.content.instances.values().filter(|record| record.listed);
        for record in instances.filter(|record| !listed.contains(&Object::Instance(record.instance.uid))) {
            if record.instance.presence == Presence::Absent {
                closed.push(Object::Instance(record.instance.uid));
            } else {
                let record = InstanceRecord { listed: false, ..InstanceRecord::clone(record) };
                changes.push(LedgerChange::Instance(record.into()));
            }
        }
        changes
    }
}
