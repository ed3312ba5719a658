//! Change notifications for host sessions, each about its own host's objects, and for watchers of a host resource.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use rempart_api::{Kind, Urn};
use rempart_model::{Object, State};
use tokio::sync::Notify;

#[cfg(test)]
mod tests;

/// Changed objects per host, for the hosts whose sessions listen here.
///
/// ```text
///   applied ──> noted ──> State published ──> pending, bell; watched
/// ```
///
/// Invariant: a session never receives a change before the State that contains it is published. Otherwise it would look the change
/// up in an older State, find nothing new, and not be notified again.
#[derive(Default)]
pub(super) struct ChangeTracker {
    pending: Mutex<BTreeMap<String, PendingChanges>>,
    /// Per host, the objects changed since State was last published.
    unpublished: Mutex<BTreeMap<String, BTreeSet<Urn>>>,
    /// Per host, the watchers of the host resource itself. There is one per connection, notified only about its own host.
    watched: Mutex<BTreeMap<String, Vec<Arc<Notify>>>>,
}

struct PendingChanges {
    notify: Arc<Notify>,
    objects: BTreeSet<Urn>,
}

impl ChangeTracker {
    /// Subscribes a session to the changes of `host`. A second session of the same host takes over; the first receives nothing more.
    pub(super) fn subscribe(self: &Arc<Self>, host: &str) -> HostChanges {
        let notify = Arc::new(Notify::new());
        self.pending
            .lock()
            .insert(host.to_owned(), PendingChanges { notify: notify.clone(), objects: BTreeSet::new() });
        HostChanges { host: host.to_owned(), notify, changes: self.clone() }
    }

    /// Subscribes a connection to changes of the host resource itself.
    pub(super) fn watch(self: &Arc<Self>, host: &str) -> HostWatch {
        let notify = Arc::new(Notify::new());
        self.watched.lock().entry(host.to_owned()).or_default().push(notify.clone());
        HostWatch { host: host.to_owned(), notify, changes: self.clone() }
    }

    /// Records a possible change to a network that `host` carries.
    pub(super) fn note_network(&self, host: &str, network: &Urn) {
        self.note_for(host, network);
    }

    /// Records a change that concerns every host, such as the cluster version.
    pub(super) fn note_all_hosts(&self) {
        let hosts: Vec<String> = self.pending.lock().keys().cloned().collect();
        hosts.iter().for_each(|host| self.note_for(host, &Urn::global(Kind::Host, host)));
    }

    pub(super) fn note(&self, object: &Object) {
        if object.urn.kind() == Kind::Host {
            // The host's permissions may have changed.
            self.note_for(object.urn.name(), &object.urn);
        }
        if let Some(placement) = object.placement() {
            self.note_for(&placement.host, &object.urn);
        }
        if let Some(incoming) = object.incoming() {
            // The target gets the object as a part of its migrations.
            self.note_for(&incoming.placement.host, &Urn::global(Kind::Migration, ""));
        }
        if let Some(migration) = object.migration() {
            self.note_for(&migration.progress.source, &object.urn);
            self.note_for(&migration.progress.target, &object.urn);
        }
    }

    fn note_for(&self, host: &str, object: &Urn) {
        let mut unpublished = self.unpublished.lock();
        match unpublished.get_mut(host) {
            Some(objects) => _ = objects.insert(object.clone()),
            None => _ = unpublished.insert(host.to_owned(), [object.clone()].into()),
        }
    }

    /// Marks everything as changed, and notifies all subscribers.
    pub(super) fn notify_all(&self, state: &State) {
        for (host, pending) in self.pending.lock().iter_mut() {
            pending.objects.extend(state.on_host(host).map(|object| object.urn.clone()));
            pending.objects.extend(state.networks_on(host).into_keys());
            pending.objects.insert(Urn::global(Kind::Host, host));
            pending.notify.notify_one();
        }
        self.watched.lock().values().flatten().for_each(|notify| notify.notify_one());
        self.publish();
    }

    /// Delivers the recorded changes. Call after publishing the State that contains them.
    pub(super) fn publish(&self) {
        let unpublished = std::mem::take(&mut *self.unpublished.lock());
        if unpublished.is_empty() {
            return;
        }
        let (mut hosts, watched) = (self.pending.lock(), self.watched.lock());
        for (host, mut objects) in unpublished {
            if objects.iter().any(|urn| urn.kind() == Kind::Host) {
                watched.get(&host).into_iter().flatten().for_each(|notify| notify.notify_one());
            }
            if let Some(pending) = hosts.get_mut(&host) {
                pending.objects.append(&mut objects);
                pending.notify.notify_one();
            }
        }
    }
}

/// A subscription to one host's changes; see [`Replica::host_changes`].
pub struct HostChanges {
    host: String,
    notify: Arc<Notify>,
    changes: Arc<ChangeTracker>,
}

impl HostChanges {
    /// Waits until changes are pending.
    pub async fn notified(&self) {
        self.notify.notified().await;
    }

    /// Returns the objects changed since the last call. Look them up in a State obtained afterwards: an older one may lack the
    /// changes.
    pub fn take(&self) -> BTreeSet<Urn> {
        let mut hosts = self.changes.pending.lock();
        match hosts.get_mut(&self.host) {
            Some(pending) if Arc::ptr_eq(&pending.notify, &self.notify) => {
                std::mem::take(&mut pending.objects)
            }
            _ => BTreeSet::new(),
        }
    }
}

/// One watcher of one host; see [`Replica::watch_host`].
pub struct HostWatch {
    host: String,
    notify: Arc<Notify>,
    changes: Arc<ChangeTracker>,
}

impl HostWatch {
    /// Waits until the host itself may have changed since the last call, or since this watch began.
    pub async fn changed(&self) {
        self.notify.notified().await;
    }
}

impl Drop for HostWatch {
    fn drop(&mut self) {
        let mut watched = self.changes.watched.lock();
        if let Some(bells) = watched.get_mut(&self.host) {
            bells.retain(|notify| !Arc::ptr_eq(notify, &self.notify));
            if bells.is_empty() {
                watched.remove(&self.host);
            }
        }
    }
}

impl Drop for HostChanges {
    fn drop(&mut self) {
        let mut hosts = self.changes.pending.lock();
        if hosts.get(&self.host).is_some_and(|pending| Arc::ptr_eq(&pending.notify, &self.notify)) {
            hosts.remove(&self.host);
        }
    }
}
