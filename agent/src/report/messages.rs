//! Turns the differences between two observations into messages.

use super::{Observation, migrations};
use crate::desired::Object;
use crate::ledger::Removal;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use rempart_proto::agent::v1 as wire;
use std::sync::Arc;
use uuid::Uuid;

type ObjectConstructor = fn(Uuid) -> Object;

/// Objects per message: keeps a message far below gRPC's limit of 4 MiB.
pub(super) const OBJECTS_PER_MESSAGE: usize = 500;

/// Returns the messages that bring a controller from `known` (`None`: nothing yet) to `now`. The sender assigns sequence numbers.
pub fn difference(known: Option<&Observation>, now: &Observation) -> Vec<wire::Observed> {
    let empty = Observation::default();
    let base = known.unwrap_or(&empty);
    let mut volumes = changed(&base.volumes, &now.volumes).peekable();
    let mut instances = changed(&base.instances, &now.instances).peekable();
    let mut messages = Vec::new();
    let mut first = wire::Observed::default();
    if known.is_none() || base.hypervisor != now.hypervisor {
        first.hypervisor = Some(now.hypervisor.clone());
    }
    if known.is_none() || base.unexpected != now.unexpected {
        first.unexpected = Some(wire::UnexpectedDomains { domains: now.unexpected.clone() });
    }
    if let Some(orphans) = &now.orphans
        && base.orphans != now.orphans
    {
        first.orphans = Some(wire::Orphans {
            orphans: orphans.iter().take(crate::orphans::MAX_ORPHANS).cloned().collect(),
        });
    }
    if let Some(inventory) = &now.inventory
        && base.inventory != now.inventory
    {
        first.everything = Some(inventory.clone());
    }
    if base.pools != now.pools {
        first.pools = now.pools.clone().map(|pools| wire::Pools { pools });
    }
    first.gpus = (base.gpus != now.gpus).then(|| wire::Gpus { gpus: now.gpus.clone() });
    first.migrations = migrations::changed(&base.migrations, &now.migrations);
    if base.disk != now.disk {
        first.disk = now.disk;
    }
    loop {
        let mut message = std::mem::take(&mut first);
        message.volumes = volumes.by_ref().take(OBJECTS_PER_MESSAGE).collect();
        let remaining = OBJECTS_PER_MESSAGE - message.volumes.len();
        message.instances = instances.by_ref().take(remaining).collect();
        if message != wire::Observed::default() {
            messages.push(message);
        }
        if volumes.peek().is_none() && instances.peek().is_none() {
            return messages;
        }
    }
}

/// Returns whether the changes since `known` may be delayed for batching, because they only add newly created volumes. A volume is
/// created for an instance, whose own report follows.
pub fn can_wait(known: &Observation, now: &Observation) -> bool {
    let is_created = |volume: &wire::VolumeObserved| {
        volume.presence() == wire::Presence::Present
            && volume.failure.is_none()
            && volume.capture_failure.is_none()
    };
    known.differs_in_volumes_at_most(now)
        && known
            .volumes
            .diff(&now.volumes)
            .all(|item| matches!(item, DiffItem::Add(_, volume) if is_created(volume)))
}

/// Returns the objects that a message reports as gone.
pub fn removals(observed: &wire::Observed) -> Vec<Removal> {
    let absent = i32::from(wire::Presence::Absent);
    let volumes = observed.volumes.iter().filter(|volume| volume.presence == absent);
    let volumes = volumes
        .map(|volume| (&volume.uid, volume.epoch, volume.generation, Object::Volume as ObjectConstructor));
    let instances = observed.instances.iter().filter(|instance| instance.presence == absent);
    let instances = instances.map(|instance| {
        (&instance.uid, instance.epoch, instance.generation, Object::Instance as ObjectConstructor)
    });
    let known = volumes.chain(instances).filter_map(|(uid, epoch, generation, to_object)| {
        Some(Removal { object: to_object(Uuid::parse_str(uid).ok()?), epoch, generation })
    });
    known.collect()
}

fn changed<'a, T: PartialEq + Clone>(
    known: &'a OrdMap<Uuid, Arc<T>>,
    now: &'a OrdMap<Uuid, Arc<T>>,
) -> impl Iterator<Item = T> + 'a {
    known.diff(now).filter_map(|item| match item {
        DiffItem::Add(_, observed) | DiffItem::Update { new: (_, observed), .. } => Some(T::clone(observed)),
        DiffItem::Remove(..) => None,
    })
}
