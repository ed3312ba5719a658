//! The secondary indexes of `State`, updated with every change of an object.

use std::sync::Arc;

use imbl::OrdSet;
use rempart_api::migration::MigrationPhase;
use rempart_api::{Kind, Urn};
use uuid::Uuid;

use super::State;
use crate::core::object::Object;
use crate::core::spec::Spec;
use crate::core::transition::may_be_in_flight;

impl State {
    /// Updates every index when `new` replaces `old`. Unchanged entries are not touched: most changes affect only the status, which
    /// is not indexed.
    pub(super) fn index(&mut self, old: Option<&Object>, new: Option<&Arc<Object>>) {
        let Some(urn) = new.map(|new| &new.urn).or(old.map(|old| &old.urn)) else { return };
        self.index_entries(urn, &IndexEntries::of(old), &IndexEntries::of(new.map(|new| &**new)));
        // An unchanged spec means unchanged references, except for: disks that await hot-unplug, pending volumes, a backup's
        // volume (referenced until the backup is stored), and a NIC's subnet (stored outside the spec).
        let is_same = |(old, new): (&Object, &Arc<Object>)| {
            old.spec == new.spec
                && old.detaching_disks() == new.detaching_disks()
                && old.pending_volumes().eq(new.pending_volumes())
                && old.snapshot_volumes().len() == new.snapshot_volumes().len()
        };
        let same_links = urn.kind() != Kind::Nic && old.zip(new).is_some_and(is_same);
        if !same_links {
            for target in old.map(|old| self.strong_targets(old)).unwrap_or_default() {
                self.referrers.remove(&(target, urn.clone()));
            }
            for target in new.map(|new| self.strong_targets(new)).unwrap_or_default() {
                // Share the target's own URN, to keep one copy in memory.
                let target = self.get(&target).map_or(target, |found| found.urn.clone());
                self.referrers.insert((target, urn.clone()));
            }
        }
        self.index_by_kind(old, new);
        self.index_lookups(urn.kind(), [old, new.map(|new| &**new)]);
        self.index_ownership(old, new.map(|new| &**new));
        if urn.kind() == Kind::Host {
            self.index_capacity(old, new.map(|new| &**new));
            self.index_agent(urn.name(), new.map(|new| &**new));
        }
        if urn.kind() == Kind::Migration {
            self.index_migration(old, new.map(|new| &**new));
        }
        self.update_allocation(old, new);
        self.count_pooled(old, new.map(|new| &**new));
        self.count(old, new.map(|new| &**new));
        self.count_child(urn, old, new.map(|new| &**new));
    }

    fn index_entries(&mut self, urn: &Urn, before: &IndexEntries<'_>, now: &IndexEntries<'_>) {
        if before.uid != now.uid {
            before.uid.and_then(|uid| self.by_uid.remove(&uid));
            now.uid.and_then(|uid| self.by_uid.insert(uid, urn.clone()));
        }
        if before.host != now.host {
            if let Some(host) = before.host
                && let Some(on_host) = self.placed.get_mut(host)
            {
                on_host.remove(urn);
                if on_host.is_empty() {
                    self.placed.remove(host);
                }
            }
            if let Some(host) = now.host {
                self.placed.entry(self.shared_name(host)).or_default().insert(urn.clone());
            }
        }
        if before.waiting != now.waiting {
            set_membership(&mut self.waiting, urn, now.waiting);
        }
        if before.in_flight != now.in_flight {
            set_membership(&mut self.in_flight, urn, now.in_flight);
        }
    }

    /// Updates the kind-specific indexes.
    fn index_by_kind(&mut self, old: Option<&Object>, new: Option<&Arc<Object>>) {
        if let Some(old) = old {
            if let Spec::TokenRevocation(revocation) = &old.spec {
                self.revoked.remove(&(revocation.subject.as_str().into(), old.urn.clone()));
            }
            if let Spec::Session(session) = &old.spec {
                self.sessions.remove(&(session.subject.as_str().into(), old.uid));
                self.session_expiries.remove(&(session.expires_at, old.uid));
            }
            self.unindex_permissions(old);
            for claim in old.claims() {
                self.claims.release(claim, &old.urn);
            }
            if old.urn.kind() == Kind::Subnet {
                self.subnets.remove(&anywhere(&old.urn));
            }
        }
        if let Some(new) = new {
            if let Spec::TokenRevocation(revocation) = &new.spec {
                self.revoked.insert((revocation.subject.as_str().into(), new.urn.clone()));
            }
            if let Spec::Session(session) = &new.spec {
                self.sessions.insert((session.subject.as_str().into(), new.uid));
                self.session_expiries.insert((session.expires_at, new.uid));
            }
            self.index_permissions(new);
            for claim in new.claims() {
                self.claims.claim(claim, &new.urn);
            }
            if new.urn.kind() == Kind::Subnet {
                self.subnets.insert(anywhere(&new.urn));
            }
        }
    }

    fn count_child(&mut self, urn: &Urn, old: Option<&Object>, new: Option<&Object>) {
        let share = |object: Option<&Object>| {
            (u64::from(object.is_some()), u64::from(object.is_some_and(|object| !object.is_deleting())))
        };
        let (before, now) = (share(old), share(new));
        if before == now {
            return;
        }
        let Some(parent) = urn.parent() else { return };
        let mut children = self.children.get(&parent).copied().unwrap_or_default();
        children.total = children.total + now.0 - before.0;
        children.live = children.live + now.1 - before.1;
        if children.total == 0 {
            self.children.remove(&parent);
        } else {
            self.children.insert(parent, children);
        }
    }

    /// Updates the index of unfinished migrations when `new` replaces `old`.
    pub(crate) fn index_migration(&mut self, old: Option<&Object>, new: Option<&Object>) {
        let keys = |object: Option<&Object>| {
            let progress = &object?.migration()?.progress;
            let urn = &object?.urn;
            (progress.phase != MigrationPhase::Finished)
                .then(|| [&progress.source, &progress.target].map(|host| (host.as_str().into(), urn.clone())))
        };
        for key in keys(old).into_iter().flatten() {
            self.migrations.remove(&key);
        }
        self.migrations.extend(keys(new).into_iter().flatten());
    }
}

/// An object's entries in the `by_uid`, `placed`, `waiting` and `in_flight` indexes. The default represents no object.
#[derive(Default)]
struct IndexEntries<'a> {
    uid: Option<Uuid>,
    host: Option<&'a str>,
    waiting: bool,
    in_flight: bool,
}

impl IndexEntries<'_> {
    fn of(object: Option<&Object>) -> IndexEntries<'_> {
        let Some(object) = object else { return IndexEntries::default() };
        let placement = object.placement();
        IndexEntries {
            uid: Some(object.uid),
            host: placement.map(|placement| &*placement.host),
            waiting: object.urn.kind() == Kind::Instance && placement.is_none() && !object.is_deleting(),
            in_flight: may_be_in_flight(object),
        }
    }
}

fn set_membership(index: &mut OrdSet<Urn>, urn: &Urn, is_in: bool) {
    if is_in {
        index.insert(urn.clone());
    } else {
        index.remove(urn);
    }
}

fn anywhere(subnet: &Urn) -> (Urn, String) {
    (subnet.with_network(""), subnet.network().to_owned())
}
