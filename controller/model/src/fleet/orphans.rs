//! Lists orphans, each with its safe repair: objects on a host without a resource, and resources whose data is missing.
//!
//! Computed on demand from the host reports in `State`. Files on controllers' disks are not in `State`; controllers are queried for
//! those (`controller/src/blob/orphans.rs`).

mod adopt;
pub(crate) mod apply;

use rempart_api::fleet::{
    BlobOrphans, LastObject, Leftover, LeftoverPart, Orphan, OrphanClass, Orphans, Repair,
};
use rempart_api::{Kind, Timestamp};
use uuid::Uuid;

use crate::core::command::OrphanAction;
use crate::core::object::{Detail, HostDetail, Object};
use crate::core::state::State;
use crate::core::state::restore::InventoryComparison;
use crate::core::stored_failures::VOLUME_LOST;

/// Maximum number of orphans listed.
const MAX_LISTED: usize = 1000;
/// The agent's stable failure reasons for a lost volume.
const LOST_REASONS: [&str; 3] = [VOLUME_LOST, "VolumeUnreadable", "VolumeMismatch"];

/// Returns all orphans, host by host. Inspects only objects that can be affected.
pub fn orphans(state: &State) -> Orphans {
    let of_hosts = state.of_kind(Kind::Host).flat_map(|host| match &host.detail {
        Detail::Host(detail) => on_host(state, host.urn.name(), detail),
        _ => Vec::new(),
    });
    let lost = state.in_flight().filter_map(|object| lost_volume_orphan(state, object));
    let mut items: Vec<_> = of_hosts.chain(lost).take(MAX_LISTED + 1).collect();
    let more = items.len() > MAX_LISTED;
    items.truncate(MAX_LISTED);
    Orphans { items, more, blobs: BlobOrphans::default() }
}

impl State {
    /// Returns whether all files of an orphan are in quarantine, where they are in no resource's way.
    pub(crate) fn is_set_aside(&self, left: &Leftover) -> bool {
        self.core.version >= crate::core::version::ClusterVersion::WITH_RECOVERY_UNDO
            && left.parts == [LeftoverPart::Quarantined]
    }
}

/// Returns the time since which a volume's data is known to be lost.
pub(crate) fn lost_since(object: &Object) -> Option<Timestamp> {
    let Detail::Volume(volume) = &object.detail else { return None };
    let observed = volume.work.observed();
    let is_lost =
        volume.gone || observed.failure.as_ref().is_some_and(|failure| failure.reason == VOLUME_LOST);
    is_lost.then(|| observed.failing_since.unwrap_or(object.modified_at))
}

fn on_host(state: &State, host: &str, detail: &HostDetail) -> Vec<Orphan> {
    let is_on_host = |object: &Object| object.is_on_host(host);
    // An object bound to this host since the report is no orphan; the host's next report will drop it.
    let bound = |left: &&Leftover| state.by_uid(left.uid).is_some_and(|object| is_on_host(object));
    let left = detail.report.leftovers.iter().filter(|left| !bound(left) || state.is_set_aside(left));
    let mut orphans: Vec<_> = left.map(|left| leftover(state, host, detail, left)).collect();
    let is_leftover = |uuid: &str| detail.report.leftovers.iter().any(|left| left.uid.to_string() == uuid);
    let foreign = detail.report.unexpected_domains.iter().filter(|domain| !is_leftover(&domain.uuid));
    orphans.extend(foreign.map(|domain| Orphan {
        running: domain.running,
        message: format!(
            "Domain {} is not managed by this installation and is left untouched. Inspect it with virsh on the host.",
            domain.name
        ),
        ..orphan(host, &domain.uuid, OrphanClass::ForeignDomain)
    }));
    if let Some(compared) = state.read_only().and_then(|restored| restored.hosts.get(host)) {
        orphans.extend(unknown_objects(host, detail, compared));
    }
    if detail.is_revoked() {
        orphans.extend(state.on_host(host).take(MAX_LISTED).map(|object| stranded(host, object)));
    }
    orphans
}

fn orphan(host: &str, uid: &str, class: OrphanClass) -> Orphan {
    Orphan {
        id: format!("{host}:{uid}"),
        class,
        host: host.to_owned(),
        reference: None,
        parts: Vec::new(),
        bytes: None,
        running: false,
        message: String::new(),
        last_reference: None,
        adoptable: false,
        repair: None,
        ordered: None,
    }
}

/// Returns whether an orphan is a fenced host's link into a storage pool. That host cannot tell yet whether it still leads to data.
pub(crate) fn is_unchecked_link(host: &HostDetail, left: &Leftover) -> bool {
    let object = left.last_desired.as_deref().map(|last| &last.object);
    host.fence.is_some() && matches!(object, Some(LastObject::Volume(volume)) if volume.pool.is_some())
}

fn leftover(state: &State, host: &str, detail: &HostDetail, left: &Leftover) -> Orphan {
    let quarantined = left.parts.iter().all(|part| *part == LeftoverPart::Quarantined);
    let row = state.by_uid(left.uid);
    let ordered = detail.orders.get(&left.uid).map(|action| match action {
        OrphanAction::Quarantine => Repair::Quarantine,
        OrphanAction::Remove => Repair::Remove,
    });
    let class = if quarantined { OrphanClass::Quarantined } else { OrphanClass::Leftover };
    let guest = guest_on(detail, left.uid);
    let is_left_behind = row.is_some_and(|volume| state.file_left_behind(volume, host).is_some());
    let adoptable = is_left_behind
        || row.is_none() && guest.is_none() && !is_unchecked_link(detail, left) && is_adoptable(left);
    let (repair, mut message) = match row {
        Some(row) if is_left_behind => {
            let advice = match lost_since(row) {
                Some(_) => "It holds the data of this lost volume. Adopt it to return the volume and its instance to this host.",
                None => "It holds this volume's data from before the volume left the host, with writes that the present copy may lack. \
                    Adopting it replaces the present copy, which becomes an orphan.",
            };
            (Some(Repair::Quarantine), advice.to_owned())
        }
        Some(row) if state.is_set_aside(left) && lost_since(row).is_some() => (
            Some(Repair::Remove),
            "It may be the only copy of this lost volume. To adopt it, move quarantine/UID/volume.qcow2 to volumes/UID.qcow2 in \
             the agent's data directory.".to_owned(),
        ),
        Some(row) if state.is_set_aside(left) && !state.has_left(row, host) => {
            (Some(Repair::Remove), "It is an earlier copy of this resource. It is quarantined, and can be removed.".to_owned())
        }
        Some(row) if state.has_left(row, host) => {
            let (repair, next) = match (left.running, quarantined) {
                (true, _) => (None, "A running guest uses it; shut that down on the host"),
                (false, true) => (Some(Repair::Remove), "It is quarantined, and can be removed"),
                (false, false) => (Some(Repair::Quarantine), "Quarantine it before migrating the resource to this host"),
            };
            (repair, format!("It is a stale copy of {}, which is on another host. {next}.", row.urn))
        }
        Some(row) => {
            let advice = "is its resource, but is bound to another host or to none. No action is available while that resource \
                exists.";
            (None, format!("{} {advice}", row.urn))
        }
        None if left.running => {
            let next = match guest {
                Some(guest) => format!("It is a disk of {host}:{}: adopt that guest, which also adopts its disks", guest.uid),
                None if adoptable => "Adopt it to return it to its tenant".to_owned(),
                None => "Identify its owner".to_owned(),
            };
            let advice = "or, to remove it, first shut down the guest on the host.";
            (None, format!("No resource exists for it, but a running guest uses it. {next}; {advice}"))
        }
        None if quarantined => (
            Some(Repair::Remove),
            "Moved to the agent's quarantine directory. Move it back manually to recover it, or remove it to delete it permanently."
                .to_owned(),
        ),
        None => {
            let adopt = match guest {
                Some(guest) => format!(" It is a disk of {host}:{}: adopt that guest, which also adopts its disks.", guest.uid),
                None if adoptable => " Adopt it to return it to its tenant.".to_owned(),
                None => String::new(),
            };
            let advice = "Quarantining it moves its files to the quarantine directory and undefines its domain; no data is deleted.";
            (Some(Repair::Quarantine), format!("No resource exists for it.{adopt} {advice}"))
        }
    };
    if !left.trouble.is_empty() {
        let prefix = if ordered.is_some() { "The last attempt failed" } else { "The host reports" };
        message.push_str(&format!(" {prefix}: {}.", left.trouble));
    }
    Orphan {
        reference: row.map(|row| row.urn.to_string()),
        parts: left.parts.clone(),
        bytes: Some(left.bytes),
        running: left.running,
        message,
        last_reference: left.last_desired.as_ref().and_then(|last| last.reference.clone()),
        adoptable,
        repair: repair.filter(|_| ordered.is_none()),
        ordered,
        ..orphan(host, &left.uid.to_string(), class)
    }
}

/// Returns the leftover guest on this host that has `volume` as a disk.
pub(crate) fn guest_on(detail: &HostDetail, volume: Uuid) -> Option<&Leftover> {
    detail.report.leftovers.iter().find(|left| match left.last_desired.as_deref().map(|last| &last.object) {
        Some(LastObject::Instance(instance)) => {
            left.parts.contains(&LeftoverPart::Domain)
                && instance.disks.iter().any(|disk| disk.volume == volume)
        }
        _ => false,
    })
}

/// Returns whether the leftover is still in its original location and the host knows its last desired state.
fn is_adoptable(left: &Leftover) -> bool {
    let part = match left.last_desired.as_deref().map(|last| &last.object) {
        Some(LastObject::Instance(_)) => LeftoverPart::Domain,
        Some(LastObject::Volume(_)) => LeftoverPart::Volume,
        None => return false,
    };
    left.parts.contains(&part)
}

/// Lists unknown objects while a restored cluster is read-only. Hosts have received no desired state yet, so they do not report
/// these as leftovers.
fn unknown_objects<'a>(
    host: &'a str,
    detail: &'a HostDetail,
    compared: &'a InventoryComparison,
) -> impl Iterator<Item = Orphan> + 'a {
    let is_reported = |uid| detail.report.leftovers.iter().any(|left| left.uid == uid);
    compared.strangers.iter().filter(move |unknown| !is_reported(unknown.uid)).map(move |unknown| Orphan {
        running: unknown.running,
        message: "No resource exists for it: it was created after the backup from which this installation was restored. It is \
            left untouched, and can be adopted or quarantined once the installation accepts writes again."
            .to_owned(),
        ..orphan(host, &unknown.uid.to_string(), OrphanClass::Leftover)
    })
}

fn stranded(host: &str, object: &Object) -> Orphan {
    let (repair, advice) = if object.is_deleting() {
        let advice = "The resource is being deleted, but its host was revoked. If the host will not come back, release the resource.";
        (Some(Repair::Release), advice)
    } else {
        let advice = "The resource is bound to a host that was revoked. Enrol the host again, or have the resource deleted and \
            then release it.";
        (None, advice)
    };
    Orphan {
        reference: Some(object.urn.to_string()),
        message: advice.to_owned(),
        repair,
        ..orphan(host, &object.uid.to_string(), OrphanClass::HostRevoked)
    }
}

fn lost_volume_orphan(state: &State, object: &Object) -> Option<Orphan> {
    let Detail::Volume(volume) = &object.detail else { return None };
    let host = &volume.work.placement()?.host;
    let failure = volume.work.observed().failure.as_ref()?;
    let revoked = state.host_identity(host).is_some_and(|identity| identity.revoked_at.is_some());
    if revoked || !volume.gone && !LOST_REASONS.contains(&failure.reason.as_str()) {
        return None;
    }
    let message = if let Some((holder, _)) =
        state.hosts().find(|(name, _)| state.file_left_behind(object, name).is_some())
    {
        format!("Its file is still on host {holder}. Adopt that orphan: {holder}:{}.", object.uid)
    } else if volume.gone {
        failure.message.clone()
    } else {
        format!(
            "The host reports: {} {} Restore the file on the host from a backup or from quarantine, or have the volume deleted \
             together with the resources that use it. It is not recreated automatically.",
            failure.message, failure.detail
        )
    };
    Some(Orphan {
        reference: Some(object.urn.to_string()),
        message,
        ..orphan(host, &object.uid.to_string(), OrphanClass::Lost)
    })
}

#[cfg(test)]
mod tests;
