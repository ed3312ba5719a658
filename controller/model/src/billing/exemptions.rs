//! The resources that may be created above an enforced budget, so that a tenant can always recover its data and leave.
//!
//! Invariant: a lost original has at most one exempt replacement, and a workspace one exempt snapshot.

use rempart_api::backup::RESTORED_FROM;
use rempart_api::snapshot::EXPORT_OF;
use rempart_api::{Kind, Reference, Urn};

use crate::core::object::{BackupDetail, BackupDisk, Detail, Object};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::version::ClusterVersion;

/// Returns the exempt resources among those that a request has `created`. `may_put` tells what its caller may write.
pub(super) fn among<'a>(
    before: &State,
    after: &'a State,
    created: &[&'a Object],
    may_put: &dyn Fn(&Urn) -> bool,
) -> Vec<&'a Object> {
    if after.core.version < ClusterVersion::WITH_STRICT_BILLING {
        return created
            .iter()
            .copied()
            .filter(|object| object.extensions.contains_key(RESTORED_FROM))
            .collect();
    }
    let mut exempt = Vec::new();
    for &object in created {
        if replaces_volume(after, object) || is_only_export(before, after, object, may_put) {
            exempt.push(object);
        } else if replaces_instance(after, object, created) {
            // A restored volume is of no use without its instance and an address.
            let nics = after.linked(object, Kind::Nic);
            let addresses = nics.flat_map(|nic| after.linked(nic, Kind::PublicIp));
            exempt.extend(addresses.filter(|address| created.iter().any(|new| new.uid == address.uid)));
            exempt.push(object);
        }
    }
    exempt
}

/// Returns the backup that a volume was restored from, and the volume in it.
fn source_of<'a>(state: &'a State, volume: &Object) -> Option<(&'a BackupDetail, &'a BackupDisk)> {
    let Detail::Volume(detail) = &volume.detail else { return None };
    let from = detail.restored_from()?;
    let Detail::Backup(backup) = &state.by_uid(from.backup)?.detail else { return None };
    Some((backup, backup.disk(from.volume)))
}

/// Returns whether an instance or volume has been deleted, has lost its data, or is on a host that cannot be reached.
fn is_lost(state: &State, original: Option<&Object>) -> bool {
    let Some(original) = original else { return true };
    let host = original.placement().and_then(|placement| state.host_detail(&placement.host));
    original.is_deleting()
        || matches!(&original.detail, Detail::Volume(volume) if volume.gone)
        || host.is_some_and(|host| !host.reachable)
}

fn is_same_sku(state: &State, kind: Kind, user: &Urn, one: &Reference, other: &Reference) -> bool {
    state.resolve(one, kind, user).ok() == state.resolve(other, kind, user).ok()
}

/// Returns whether `volume` is the only replacement of a lost volume, with its former size and SKU.
fn replaces_volume(state: &State, volume: &Object) -> bool {
    let (Spec::BlockStorage(spec), Some((backup, disk))) = (&volume.spec, source_of(state, volume)) else {
        return false;
    };
    let has_same_source = |other: &Object| match (source_of(state, other), &other.spec) {
        (Some((_, source)), _) => source.volume_uid == disk.volume_uid,
        // Its backup has been deleted, and may have been of the same volume.
        (None, Spec::BlockStorage(spec)) => {
            other.extensions.contains_key(RESTORED_FROM)
                && spec.size_gb == disk.size_gb
                && Some(other.created_at) >= backup.taken_at
        }
        (None, _) => false,
    };
    let is_other_replacement =
        |other: &Object| other.uid != volume.uid && !is_lost(state, Some(other)) && has_same_source(other);
    spec.size_gb == disk.size_gb
        && is_same_sku(state, Kind::StorageSku, &volume.urn, &spec.sku_ref, &disk.sku)
        && is_lost(state, state.by_uid(disk.volume_uid).map(|original| &**original))
        && !state.of_tenant(Kind::BlockStorage, volume.urn.tenant()).any(|other| is_other_replacement(other))
}

/// Returns whether `instance` has the SKU of a lost instance, and boots from a replacement of its volume that is `created` with it.
fn replaces_instance(state: &State, instance: &Object, created: &[&Object]) -> bool {
    let Spec::Instance(spec) = &instance.spec else { return false };
    let Some(boot) = state.linked(instance, Kind::BlockStorage).next() else { return false };
    let Some((backup, _)) = source_of(state, boot) else { return false };
    let Some(original) = &backup.instance else { return false };
    created.iter().any(|new| new.uid == boot.uid)
        && is_lost(state, backup.instance_uid.and_then(|uid| state.by_uid(uid)).map(|original| &**original))
        && replaces_volume(state, boot)
        && is_same_sku(state, Kind::InstanceSku, &instance.urn, &spec.sku_ref, &original.sku_ref)
}

/// Returns whether `snapshot` is the only one that an export has taken in its workspace. Any caller can write that annotation, so it
/// counts only for one who could change the budget too.
fn is_only_export(before: &State, after: &State, snapshot: &Object, may_put: &dyn Fn(&Urn) -> bool) -> bool {
    let Some(source) = snapshot.annotations.get(EXPORT_OF) else { return false };
    let urn = &snapshot.urn;
    let mut sources =
        [Kind::Instance, Kind::BlockStorage].into_iter().flat_map(|kind| after.targets(snapshot, kind));
    let first = urn.with_name("");
    urn.kind() == Kind::Snapshot
        && sources.any(|target| target.name() == source)
        && may_put(&Urn::in_tenant(Kind::Budget, urn.tenant(), ""))
        && before
            .collection(&first)
            .all(|other| other.is_deleting() || !other.annotations.contains_key(EXPORT_OF))
}
