//! Taking a desired state in.

use super::{Accepted, Change, InstanceRecord, Ledger, LedgerError, VolumeRecord};
use crate::desired::wire::Desired;
use crate::desired::{Instance, Object, Presence, Stamp, Volume};
use crate::disk::seed;
use std::collections::BTreeSet;

/// What a message says of an object, beside what is held.
enum Offer {
    /// Older.
    Outdated,
    /// The same.
    Held,
    /// Something else.
    New(Change),
}

impl Ledger {
    /// Takes a desired state in: durable when it returns, refused as a whole if its stamp is older than the
    /// ledger's or of another cluster. If it fails, nothing of it has been taken in.
    pub fn accept(&mut self, desired: Desired) -> Result<Accepted, LedgerError> {
        let Desired { stamp, whole, volumes, instances, networks, invalid, orders } = desired;
        if let Some(held) = self.stamp.as_ref().filter(|held| !stamp.supersedes(held)) {
            return Err(LedgerError::Refused { offered: stamp, held: held.clone() });
        }
        let volumes = volumes
            .into_iter()
            .map(|volume| (Object::Volume(volume.uid), self.offered_volume(volume, &stamp)));
        let instances = instances
            .into_iter()
            .map(|instance| (Object::Instance(instance.uid), self.offered_instance(instance, &stamp)));
        let (mut accepted, mut changes, mut good) = (Accepted::default(), Vec::new(), Vec::new());
        let mut listed: BTreeSet<Object> = invalid.iter().filter_map(|invalid| invalid.object).collect();
        for (object, offer) in volumes.chain(instances) {
            listed.insert(object);
            match offer {
                Offer::Outdated => {
                    accepted.outdated.push(object);
                    continue;
                }
                Offer::Held => {}
                Offer::New(change) => changes.push(change),
            }
            good.push(object);
        }
        let mut closed = Vec::new();
        if whole {
            changes.extend(self.unlisted(&listed, &mut closed));
        }
        accepted.changed = changes.iter().filter_map(Change::object).collect();
        let networks = networks.into_iter().filter(|wish| {
            let held = self.content.networks.get(&wish.uid);
            // What never was here need not go.
            held != Some(&wish.network) && (held.is_some() || wish.network.is_some())
        });
        changes.extend(networks.map(|wish| Change::Network(wish.uid, wish.network)));
        if !changes.is_empty() || self.stamp.as_ref() != Some(&stamp) {
            self.commit(Some(stamp), changes)?;
        }

        // The rest is not on the disk: an agent that starts is told again.
        for object in good {
            // What was wrong with it before is history.
            self.content.damaged.remove(&object);
            self.content.invalid.remove(&object);
            self.content.closed.remove(&object);
            self.note(object);
        }
        if let Some(orders) = orders {
            self.changed.everything |= self.content.orders != orders;
            self.content.orders = orders;
        }
        for invalid in invalid {
            if let Some(object) = invalid.object {
                self.content.invalid.insert(object, invalid);
                self.note(object);
                accepted.changed.push(object);
            }
        }
        if whole {
            self.changed.everything = true;
            self.content.closed.extend(closed);
            self.content.invalid.retain(|object, _| listed.contains(object));
            self.content.damaged.retain(|object| listed.contains(object));
        }
        Ok(accepted)
    }

    fn offered_volume(&self, volume: Volume, stamp: &Stamp) -> Offer {
        let held = self.content.volumes.get(&volume.uid);
        let restored = held.and_then(|held| held.restored);
        let offered = VolumeRecord { stamp: stamp.clone(), listed: true, restored, volume };
        match held {
            Some(held) if offered.order() < held.order() => Offer::Outdated,
            Some(held) if held.listed && held.volume == offered.volume && held.order() == offered.order() => {
                Offer::Held
            }
            _ => Offer::New(Change::Volume(offered.into())),
        }
    }

    fn offered_instance(&self, mut instance: Instance, stamp: &Stamp) -> Offer {
        let held = self.content.instances.get(&instance.uid);
        if std::mem::take(&mut instance.keep_seed)
            && let Some(held) = held
        {
            instance.seed = held.instance.seed.clone();
        }
        if instance.presence == Presence::Absent {
            // It never starts again, but its record stays until the controllers no longer list it: without its secrets.
            instance.seed.user_data.clear();
            instance.seed.ssh_keys.clear();
        }
        let mut offered = InstanceRecord {
            stamp: stamp.clone(),
            listed: true,
            former_volumes: BTreeSet::new(),
            kept_volumes: BTreeSet::new(),
            seed_fingerprint: seed::fingerprint(&instance.seed),
            instance,
        };
        match held {
            Some(held) if offered.order() < held.order() => return Offer::Outdated,
            Some(held)
                if held.listed && held.instance == offered.instance && held.order() == offered.order() =>
            {
                return Offer::Held;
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
        Offer::New(Change::Instance(offered.into()))
    }

    /// What a whole message does not list is left alone from now on; what was on its way out, and still goes, is `closed`.
    fn unlisted(&self, listed: &BTreeSet<Object>, closed: &mut Vec<Object>) -> Vec<Change> {
        let mut changes = Vec::new();
        let volumes = self.content.volumes.values().filter(|record| record.listed);
        for record in volumes.filter(|record| !listed.contains(&Object::Volume(record.volume.uid))) {
            if record.volume.presence == Presence::Absent {
                closed.push(Object::Volume(record.volume.uid));
            } else {
                let record = VolumeRecord { listed: false, ..VolumeRecord::clone(record) };
                changes.push(Change::Volume(record.into()));
            }
        }
        let instances = self.content.instances.values().filter(|record| record.listed);
        for record in instances.filter(|record| !listed.contains(&Object::Instance(record.instance.uid))) {
            if record.instance.presence == Presence::Absent {
                closed.push(Object::Instance(record.instance.uid));
            } else {
                let record = InstanceRecord { listed: false, ..InstanceRecord::clone(record) };
                changes.push(Change::Instance(record.into()));
            }
        }
        changes
    }
}
