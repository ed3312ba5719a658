//! The host's full inventory, which controllers that were restored from a backup compare with their state.
//!
//! Invariants: it is reported only while the hypervisor is available, after the directories have been scanned, and with the stamp
//! under which it was requested.

use super::{ReportSources, off_cause};
use crate::desired::wire::stamp_message;
use crate::desired::{Object, Presence, last_desired};
use crate::ledger::migrations::MigrationProgress as Progress;
use rempart_proto::agent::v1 as wire;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;
use wire::OrphanPart as Part;

#[cfg(test)]
mod tests;

/// Returns the inventory: the ledger's objects and the orphans.
pub(super) fn collect(sources: ReportSources<'_>) -> Option<wire::Everything> {
    let ReportSources { ledger, world, orphans, .. } = sources;
    let stamp = ledger.inventory_stamp.as_ref()?;
    let domains = world.domains.as_ref()?;
    // A migration that is being decided would leave its members on both hosts, or on neither.
    let is_deciding = |progress: &Progress| {
        matches!(
            progress,
            Progress::Sending | Progress::Aborting(_) | Progress::HandedOver | Progress::TakingOver
        )
    };
    if ledger.migrations.values().any(|record| is_deciding(&record.progress)) {
        return None;
    }
    // The copy that a migration has left behind, or has not completed.
    let is_stale = |object| {
        let stale = ledger.migrations.values().filter(|record| {
            record.holds_members() && !(record.migration.is_source && record.progress == Progress::Pending)
        });
        stale.into_iter().any(|record| ledger.is_member(&record.migration, object))
    };
    let lying: BTreeMap<Uuid, &wire::Orphan> =
        orphans?.iter().filter_map(|left| Some((Uuid::parse_str(&left.uid).ok()?, left))).collect();
    let has_orphan =
        |uid: &Uuid, part: Part| lying.get(uid).is_some_and(|left| left.parts.contains(&part.into()));
    let orphans_with =
        |part: Part| lying.keys().copied().filter(move |uid| has_orphan(uid, part)).collect::<Vec<_>>();

    let mut volumes: BTreeSet<Uuid> = ledger.volumes.keys().copied().collect();
    volumes.extend(orphans_with(Part::Volume));
    let volumes = volumes.into_iter().filter(|uid| !is_stale(Object::Volume(*uid))).map(|uid| {
        let record = ledger.volumes.get(&uid);
        let item = wire::Thing {
            uid: uid.to_string(),
            kind: wire::ThingKind::Volume.into(),
            here: world.volumes.contains_key(&uid) || has_orphan(&uid, Part::Volume),
            going: record.is_some_and(|record| record.volume.presence == Presence::Absent),
            // An unlisted record may be that of a pooled volume that has since passed to another host.
            epoch: record.filter(|record| record.listed).map_or(0, |record| record.volume.epoch),
            pool: record.and_then(|record| last_desired::volume(&record.volume).pool),
            uploaded: record.and_then(|record| record.volume.uploaded()).unwrap_or_default().to_owned(),
            ..wire::Thing::default()
        };
        (item, record.is_some_and(|record| record.listed))
    });
    let mut instances: BTreeSet<Uuid> = ledger.instances.keys().copied().collect();
    instances.extend(orphans_with(Part::Domain));
    let instances = instances.into_iter().filter(|uid| !is_stale(Object::Instance(*uid))).map(|uid| {
        let (record, domain) = (ledger.instances.get(&uid), domains.get(&uid));
        let running = domain.is_some_and(|domain| domain.running);
        let mut item = wire::Thing {
            uid: uid.to_string(),
            kind: wire::ThingKind::Instance.into(),
            here: domain.is_some(),
            going: record.is_some_and(|record| record.instance.presence == Presence::Absent),
            running,
            ..wire::Thing::default()
        };
        if let Some(record) = record {
            let observed_cause = domain.and_then(|domain| domain.off_cause);
            item.set_off_cause(off_cause(
                record,
                ledger.power.get(&uid),
                running,
                observed_cause,
                &world.boot_id,
            ));
        }
        (item, record.is_some_and(|record| record.listed))
    });
    // The record of an object outlives its move to another host and its quarantine. Reporting it would claim the object for this host.
    let things =
        volumes.chain(instances).filter(|(item, is_listed)| item.here || *is_listed).map(|(item, _)| item);
    Some(wire::Everything { ledger: Some(stamp_message(stamp)), things: things.collect() })
}
