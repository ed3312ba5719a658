//! Builds the desired-state messages for a host from State.

use std::collections::BTreeSet;
use std::sync::Arc;

use prost::Message as _;
use rempart_api::{Kind, Urn};
use rempart_model::{DesiredObject, Detail, Object, State};
use rempart_proto::agent::v1::{
    Desired, Instance, Migrations, OrphanAction, OrphanOrder, OrphanOrders, Stamp,
};
use tonic::Status;

use super::last_sent::LastSent;
use super::networks::CarriedNetworks;
use super::{Fleet, fencing, migrations, services, wire};

/// Returns the host's orders for orphans: those given by operators, and those for objects that moved to another host.
pub(super) fn orders(state: &State, host: &str) -> OrphanOrders {
    match state.get(&Urn::global(Kind::Host, host)).map(|host| &host.detail) {
        Some(Detail::Host(detail)) => {
            let mut all = wire::orders(&detail.orders);
            let passed = detail
                .report
                .leftovers
                .iter()
                .filter(|left| state.by_uid(left.uid).is_some_and(|volume| volume.has_passed_from(host)))
                // A migration deletes its own copies and links.
                .filter(|left| !state.is_in_unfinished_migration(left.uid));
            all.orders.extend(
                passed.map(|left| OrphanOrder {
                    uid: left.uid.to_string(),
                    action: OrphanAction::LetGo.into(),
                }),
            );
            all
        }
        _ => OrphanOrders::default(),
    }
}

pub(super) fn stamp(state: &State) -> Stamp {
    let core = state.core();
    Stamp {
        cluster_id: core.cluster_id.map(|id| id.to_string()).unwrap_or_default(),
        incarnation: core.incarnation,
        applied_index: state.applied_index(),
        restored_unix_ms: core.restored.as_ref().map_or(0, |restored| restored.restored_at.unix_ms()),
    }
}

/// Returns the host's full desired state.
pub(super) fn full_state(
    fleet: &Fleet,
    state: &State,
    host: &str,
    orders: &OrphanOrders,
    sent: &mut LastSent,
    carried: &mut CarriedNetworks,
) -> Result<Desired, Status> {
    *sent = LastSent::default();
    carried.policy_changed(state);
    let networks = carried.changes(fleet.inner.keyring.root(), state, host, |_| true, sent);
    let migrations = changed_migrations(fleet, state, host, sent)?;
    let (orders, drained) = (Some(orders.clone()), changed_drain(state, host, sent));
    let instances = fencing::evicted(state, host).collect();
    let message = Desired {
        whole: true,
        network_policy: carried.unsent_policy(state, host),
        instances,
        orders,
        networks,
        migrations,
        drained,
        ..empty_message(state)
    };
    compile(fleet, state, state.on_host(host), message, sent)
}

/// Returns the update that a change of the network policy, or of any server's addresses, causes on the host.
///
/// Such changes concern every host, so sessions look for them at each heartbeat instead of all being woken at once.
pub(super) fn policy_update(
    fleet: &Fleet,
    host: &str,
    sent: &mut LastSent,
    carried: &mut CarriedNetworks,
) -> Result<Option<Desired>, Status> {
    let state = fleet.inner.replica.state();
    let mut desired = empty_message(&state);
    if carried.policy_changed(&state) && state.has_networking(host) {
        desired = delta(
            fleet,
            &state,
            host,
            &state.on_host(host).map(|object| object.urn.clone()).collect(),
            sent,
        )?;
        desired.networks = carried.changes(fleet.inner.keyring.root(), &state, host, |_| true, sent);
    }
    desired.network_policy = carried.unsent_policy(&state, host);
    Ok((desired != empty_message(&state)).then_some(desired))
}

/// Returns the resources on the host whose desired state has keys that derive from a workspace key.
pub(super) fn users_of_workspace_keys(state: &State, host: &str) -> BTreeSet<Urn> {
    let users = state.on_host(host).filter(|object| !object.workspace_keys().is_empty());
    users.flat_map(|user| state.referrers(&user.urn).chain([user])).map(|user| user.urn.clone()).collect()
}

/// Returns the orders to remove the instances that an undone recovery has taken from the host; `None` if no object has left the
/// host without a migration. If the session ends before they arrive, the stopped domains become orphans.
pub(super) fn departures(
    state: &State,
    host: &str,
    changed: &BTreeSet<Urn>,
    sent: &LastSent,
) -> Option<Vec<Instance>> {
    let mut evictions: Option<Vec<Instance>> = None;
    for object in changed.iter().filter_map(|urn| state.get(urn)) {
        let Some(placement) = object.placement().filter(|placement| *placement.host != *host) else {
            continue;
        };
        if object.has_passed_from(host)
            || sent.contains(&object.urn) && !state.is_in_unfinished_migration(object.uid)
        {
            // The move has skipped one epoch for this purpose.
            let is_evicted = object.urn.kind() == Kind::Instance && placement.epoch > 1;
            evictions
                .get_or_insert_default()
                .extend(is_evicted.then(|| fencing::eviction(object.uid, placement.epoch - 1)));
        }
    }
    evictions
}

/// Builds the inventory request for a host of a restored, read-only cluster. It neither adds nor withdraws desired state; its stamp
/// alone fences off other incarnations.
pub(super) fn inventory_request(state: &State) -> Desired {
    Desired { tell_everything: true, ..empty_message(state) }
}

/// Returns the desired state of the host's changed objects, omitting any that equals the last one sent.
pub(super) fn delta(
    fleet: &Fleet,
    state: &State,
    host: &str,
    changed: &BTreeSet<Urn>,
    sent: &mut LastSent,
) -> Result<Desired, Status> {
    let (mut local, remote) = partition_by_host(state, host, changed);
    // A target that is told to take over gets the members with that order, whatever their last change was.
    let members = state.migrations_of(host).flat_map(|(_, migration)| &migration.members);
    let members = members.filter_map(|member| state.by_uid(member.uid));
    local.extend(members.filter(|member| member.is_on_host(host)));
    remote.into_iter().for_each(|urn| sent.forget(urn));
    // In the same message as the objects and networks that depend on them.
    let migrations = changed_migrations(fleet, state, host, sent)?;
    let drained = changed_drain(state, host, sent);
    let is_host_changed = changed.iter().any(|urn| urn.kind() == Kind::Host);
    let instances = fencing::evicted(state, host).filter(|_| is_host_changed).collect();
    compile(
        fleet,
        state,
        local.into_iter(),
        Desired { instances, migrations, drained, ..empty_message(state) },
        sent,
    )
}

/// Returns whether the host is drained, unless its agent knows that already.
fn changed_drain(state: &State, host: &str, sent: &mut LastSent) -> Option<bool> {
    let host = state.get(&Urn::global(Kind::Host, host));
    let drained =
        host.is_some_and(|host| matches!(&host.detail, Detail::Host(detail) if detail.drain.is_some()));
    sent.drained.replace(drained).is_none_or(|last| last != drained).then_some(drained)
}

/// Splits these names into objects on this host and the rest. By the time of the lookup, a name may belong to another object on
/// another host.
fn partition_by_host<'a>(
    state: &'a State,
    host: &str,
    changed: &'a BTreeSet<Urn>,
) -> (Vec<&'a Arc<Object>>, Vec<&'a Urn>) {
    let (mut local, mut remote) = (Vec::new(), Vec::new());
    // Networks are not placed on a host, and are sent separately.
    for urn in changed.iter().filter(|urn| urn.kind() != Kind::Network) {
        let is_on_host = |object: &&Arc<Object>| object.is_on_host(host);
        match state.get(urn).filter(is_on_host) {
            Some(object) => local.push(object),
            None => remote.push(urn),
        }
    }
    (local, remote)
}

/// Returns an empty message stamped with `state`.
pub(super) fn empty_message(state: &State) -> Desired {
    Desired { stamp: Some(stamp(state)), ..Desired::default() }
}

/// Adds the not yet sent desired state of these objects, with secrets decrypted because the guest reads them.
fn compile<'a>(
    fleet: &Fleet,
    state: &State,
    objects: impl Iterator<Item = &'a Arc<Object>>,
    mut desired: Desired,
    sent: &mut LastSent,
) -> Result<Desired, Status> {
    for object in objects {
        let object =
            fleet.inner.keyring.root().open(object).map_err(|closed| Status::internal(closed.to_string()))?;
        match state.desired(&object) {
            None => sent.forget(&object.urn),
            Some(DesiredObject::Instance(instance)) if object.manager().is_some() => {
                let service = services::desired(fleet, state, &object)?;
                let instance = Instance { service, ..wire::instance(*instance, state, &fleet.inner.keyring) };
                desired
                    .instances
                    .extend(Some(instance).filter(|new| sent.changed(&object.urn, &new.encode_to_vec())));
            }
            wanted => {
                push_object(fleet, state, &mut desired, wanted, |encoded| sent.changed(&object.urn, encoded))
            }
        }
    }
    Ok(desired)
}

/// Adds an object to a message, if `is_new` holds for its encoded form.
pub(super) fn push_object(
    fleet: &Fleet,
    state: &State,
    message: &mut Desired,
    object: Option<DesiredObject>,
    is_new: impl FnOnce(&[u8]) -> bool,
) {
    match object {
        Some(DesiredObject::Volume(volume)) => {
            message.volumes.extend(
                Some(wire::volume(volume, state, &fleet.inner.keyring))
                    .filter(|new| is_new(&new.encode_to_vec())),
            );
        }
        Some(DesiredObject::Instance(instance)) => {
            message.instances.extend(
                Some(wire::instance(*instance, state, &fleet.inner.keyring))
                    .filter(|new| is_new(&new.encode_to_vec())),
            );
        }
        None => {}
    }
}

/// Returns the host's migrations if they differ from those last sent.
pub(super) fn changed_migrations(
    fleet: &Fleet,
    state: &State,
    host: &str,
    sent: &mut LastSent,
) -> Result<Option<Migrations>, Status> {
    let all = migrations::desired(fleet, state, host)?;
    Ok(sent.changed(&Urn::global(Kind::Migration, ""), &all.encode_to_vec()).then_some(all))
}

#[cfg(test)]
mod tests;
