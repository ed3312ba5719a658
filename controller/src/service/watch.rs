//! Watches: streams of resource changes, filtered by the reader's permissions.
//!
//! ```text
//!   begin ──> walk: what there is, by name ──> rest ── the log went on ──> changed: what changed since, as it is now
//!               ▲                               ▲ │                           │
//!               └── what changed is forgotten ──┴─┘ <─────────────────────────┘
//! ```
//!
//! Invariants: after [`Event::Current`] a reader knows the state at that log index. It may receive duplicates and miss intermediate
//! states, but never the latest. Permissions are checked when an event is sent. However slow, a reader holds only a log position,
//! at most [`MAX_BATCH_ITEMS`] pending names and the names that it was granted one by one, and no State.
//!
//! Deliberately absent: queues. A reader that falls behind the retained changes starts over.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rempart_api::Urn;
use rempart_model::{Object, SHARED_TENANT, State, Visibility, canonical_tenant};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::Service;
use super::authorise::{self, Caller};
use super::call::{Call, Page};
use super::error::{Fault, ServiceError};
use super::list::{self, selector::Selector};
use super::view_cache::Json;

/// Maximum number of resources per batch.
const MAX_BATCH_ITEMS: usize = 200;
/// Maximum bytes per batch; a single resource may exceed it.
const MAX_BATCH_BYTES: usize = 256 << 10;
/// Minimum interval between batches; faster changes are coalesced.
const BATCH_INTERVAL: Duration = Duration::from_millis(50);
/// Heartbeat interval.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);

/// The scope of a watch.
pub struct WatchScope {
    /// Resources, and collections (without a name), by the names that the caller uses.
    pub urns: Vec<Urn>,
    /// Label selector for the collections.
    pub selector: Option<Selector>,
    /// The log index up to which the reader is current.
    pub after: Option<u64>,
}

/// A watch event.
#[derive(Debug)]
pub enum Event {
    /// Discard all earlier events; a full listing follows.
    Reset,
    /// The current view of a resource.
    Changed(Json),
    /// The resource does not exist, or no longer matches the selector.
    Gone(Urn),
    /// The reader is current up to this log index.
    Current(u64),
}

/// A resource or a collection.
struct WatchTarget {
    /// The URN as the caller wrote it.
    requested_urn: Urn,
    call: Call,
}

/// A reader's position.
enum WatchPosition {
    /// Full listing, part by part, continuing after a name; changes made meanwhile follow.
    Listing { part: usize, after_name: String, since: u64 },
    /// These changes are pending; afterwards the reader is current up to `upto`.
    Changed { urns: BTreeSet<Urn>, upto: u64 },
    /// Idle; the reader is current up to `after`, if set.
    Idle { after: Option<u64> },
}

/// One reader.
pub struct Watch {
    service: Service,
    caller: Caller,
    targets: Vec<WatchTarget>,
    position: WatchPosition,
    /// Whether a `Current` event is due.
    current_due: bool,
    states: watch::Receiver<Arc<State>>,
    last_batch_at: Instant,
    heartbeat_at: Instant,
    /// Last views sent of individually watched resources: the reason a resource waits can change while the resource does not.
    last_sent: BTreeMap<Urn, Bytes>,
    /// The resources that were sent of collections of which the reader sees only a part. The names of the others must stay secret.
    shown: BTreeSet<Urn>,
}

impl Service {
    /// Starts a watch, from now or from the caller's last position.
    ///
    /// # Errors
    /// When the caller may not read one of the resources, or a collection does not exist.
    pub async fn watch(&self, caller: Caller, watched: WatchScope) -> Result<Watch, ServiceError> {
        self.catch_up_or_refuse().await?;
        let WatchScope { urns, selector, after } = watched;
        let part = |requested_urn: Urn| {
            let urn = requested_urn.with_tenant(canonical_tenant(requested_urn.tenant()));
            let page = Page { limit: MAX_BATCH_ITEMS, selector: selector.clone(), ..Page::default() };
            let call = if urn.name().is_empty() { Call::List { from: urn, page } } else { Call::Get { urn } };
            WatchTarget { requested_urn, call }
        };
        let now = Instant::now();
        let mut watch = Watch {
            service: self.clone(),
            caller,
            targets: urns.into_iter().map(part).collect(),
            position: WatchPosition::Idle { after },
            current_due: true,
            states: self.inner.replica.watch(),
            last_batch_at: now - BATCH_INTERVAL,
            heartbeat_at: now + HEARTBEAT_INTERVAL,
            last_sent: BTreeMap::new(),
            shown: BTreeSet::new(),
        };
        let state = self.inner.replica.state();
        watch.authorise(&state)?;
        for part in &watch.targets {
            if let Call::List { from, .. } = &part.call
                && let Some(parent) = from.parent()
                && state.get(&parent).is_none()
            {
                return Err(ServiceError::not_found(&parent));
            }
        }
        // What an earlier connection has shown is unknown.
        if watch.visible_parts(&state).values().any(|allowed| *allowed != Visibility::All) {
            watch.position = WatchPosition::Idle { after: None };
        }
        Ok(watch)
    }
}

impl Watch {
    /// Waits for the next events and returns at least one.
    ///
    /// # Errors
    /// When the caller has lost read permission, or this replica cannot confirm that it is current. Either ends the watch.
    pub async fn next(&mut self) -> Result<Vec<Event>, ServiceError> {
        loop {
            sleep_until(self.last_batch_at + BATCH_INTERVAL).await;
            let state = self.states.borrow_and_update().clone();
            self.authorise(&state)?;
            let mut events = Vec::new();
            match std::mem::replace(&mut self.position, WatchPosition::Idle { after: None }) {
                WatchPosition::Listing { part, after_name: behind, since } => {
                    self.position = self.walk(&state, part, &behind, since, &mut events)?;
                }
                WatchPosition::Changed { urns, upto } => {
                    self.position = self.emit_changed(&state, urns, upto, &mut events)?;
                }
                WatchPosition::Idle { after } => {
                    let upto = state.applied_index();
                    let changed = after.and_then(|after| {
                        self.service
                            .inner
                            .replica
                            .changed(after, upto, MAX_BATCH_ITEMS, |urn| self.target_of(urn).is_some())
                    });
                    match changed {
                        None => {
                            self.position =
                                WatchPosition::Listing { part: 0, after_name: String::new(), since: upto };
                            self.shown.clear();
                            events.push(Event::Reset);
                        }
                        Some(changed) if !changed.urns.is_empty() => {
                            self.position = WatchPosition::Changed { urns: changed.urns, upto: changed.upto };
                        }
                        Some(_) => {
                            self.position = WatchPosition::Idle { after: Some(upto) };
                            if std::mem::take(&mut self.current_due) {
                                events.push(Event::Current(upto));
                            } else {
                                self.last_batch_at = Instant::now();
                                self.wait(&state, upto).await?;
                            }
                        }
                    }
                }
            }
            if !events.is_empty() {
                self.current_due |= !matches!(events[..], [Event::Current(_)]);
                return Ok(events);
            }
        }
    }

    /// Waits until the log advances or a heartbeat is due.
    async fn wait(&mut self, state: &State, upto: u64) -> Result<(), ServiceError> {
        if let Ok(Err(_)) = timeout_at(self.heartbeat_at, self.states.changed()).await {
            return Err(ServiceError::Fault(Fault::Stopping));
        }
        // The heartbeat also falls due under constant change.
        if Instant::now() < self.heartbeat_at {
            return Ok(());
        }
        self.heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
        // A partitioned replica would otherwise stay silent forever without its readers noticing.
        self.service.catch_up_or_refuse().await?;
        self.current_due = true;
        let mut explained = BTreeSet::new();
        for (urn, last_sent) in &self.last_sent {
            if let Some(part) = self.target_of(urn)
                && let Some(object) = state.get_visible(urn)
                && self.text(state, part, object)?.bytes() != *last_sent
            {
                explained.insert(urn.clone());
            }
        }
        if !explained.is_empty() {
            self.position = WatchPosition::Changed { urns: explained, upto };
        }
        Ok(())
    }

    fn authorise(&self, state: &State) -> Result<(), ServiceError> {
        self.targets
            .iter()
            .try_for_each(|part| authorise::authorise(state, &self.caller, &part.call).map(drop))
    }

    /// Returns what the reader may see of each watched collection.
    fn visible_parts(&self, state: &State) -> BTreeMap<Urn, Visibility> {
        let collections = self.targets.iter().map(|part| part.call.urn()).filter(|urn| urn.name().is_empty());
        collections.map(|from| (from.clone(), authorise::visible_part(state, &self.caller, from))).collect()
    }

    /// Returns the part that a resource belongs to. Shared catalogue entries belong to every tenant's collection.
    fn target_of(&self, urn: &Urn) -> Option<&WatchTarget> {
        let is_shared = urn.kind().info().catalogue && urn.tenant() == SHARED_TENANT;
        self.targets.iter().find(|part| {
            let own = part.call.urn();
            let visible_urn = if is_shared { urn.with_tenant(own.tenant()) } else { urn.clone() };
            if own.name().is_empty() { visible_urn.is_beside(own) } else { visible_urn == *own }
        })
    }

    /// Emits the resources of one part that follow the name `behind`.
    fn walk(
        &mut self,
        state: &State,
        index: usize,
        behind: &str,
        since: u64,
        events: &mut Vec<Event>,
    ) -> Result<WatchPosition, ServiceError> {
        let Some(part) = self.targets.get(index) else {
            return Ok(WatchPosition::Idle { after: Some(since) });
        };
        let next_part = WatchPosition::Listing { part: index + 1, after_name: String::new(), since };
        let Call::List { from, page } = &part.call else {
            let urn = part.call.urn().clone();
            if let Some(event @ Event::Changed(_)) = self.event(state, &urn, &BTreeMap::new())? {
                events.push(event);
            }
            return Ok(next_part);
        };
        let allowed = authorise::visible_part(state, &self.caller, from);
        let query = list::Query { from, tenant: part.requested_urn.tenant(), page, allowed };
        let (objects, next) = list::page_after(state, &query, behind);
        let mut bytes = 0;
        for object in &objects {
            if bytes > MAX_BATCH_BYTES {
                break;
            }
            let text = self.text(state, part, object)?;
            bytes += text.len();
            events.push(Event::Changed(text));
            if query.allowed != Visibility::All {
                self.shown.insert(object.urn.clone());
            }
        }
        let behind = match objects.get(events.len()) {
            Some(_) => Some(objects[events.len() - 1].urn.name().to_owned()),
            None => next,
        };
        Ok(behind.map_or(next_part, |behind| WatchPosition::Listing {
            part: index,
            after_name: behind,
            since,
        }))
    }

    fn emit_changed(
        &mut self,
        state: &State,
        mut urns: BTreeSet<Urn>,
        upto: u64,
        events: &mut Vec<Event>,
    ) -> Result<WatchPosition, ServiceError> {
        let (mut bytes, visible) = (0, self.visible_parts(state));
        while let Some(urn) = urns.pop_first() {
            let Some(event) = self.event(state, &urn, &visible)? else { continue };
            if let Event::Changed(text) = &event {
                bytes += text.len();
            }
            events.push(event);
            if bytes > MAX_BATCH_BYTES {
                return Ok(WatchPosition::Changed { urns, upto });
            }
        }
        Ok(WatchPosition::Idle { after: Some(upto) })
    }

    /// Returns the event for a resource's current state, unless the reader must not learn its name.
    fn event(
        &mut self,
        state: &State,
        urn: &Urn,
        visible: &BTreeMap<Urn, Visibility>,
    ) -> Result<Option<Event>, ServiceError> {
        let Some(part) = self.target_of(urn) else { return Ok(None) };
        let requested_urn = part.requested_urn.with_name(urn.name());
        let names = match visible.get(part.call.urn()) {
            Some(Visibility::Only(names)) => Some(names),
            _ => None,
        };
        let is_partial = names.is_some();
        let object = state
            .get_visible(&part.call.urn().with_name(urn.name()))
            .filter(|object| names.is_none_or(|names| names.contains(urn.name())) && is_wanted(part, object));
        let Some(object) = object else {
            self.last_sent.remove(urn);
            return Ok((self.shown.remove(urn) || !is_partial).then_some(Event::Gone(requested_urn)));
        };
        let text = self.text(state, part, object)?;
        if !part.requested_urn.name().is_empty() {
            self.last_sent.insert(urn.clone(), text.clone().bytes());
        } else if is_partial {
            self.shown.insert(urn.clone());
        }
        Ok(Some(Event::Changed(text)))
    }

    fn text(&self, state: &State, part: &WatchTarget, object: &Arc<Object>) -> Result<Json, ServiceError> {
        let show = self.service.presentation("GET", self.caller.operates, &self.caller);
        let sealer = &self.service.inner.sealer;
        self.service.inner.views.render(state, object, part.requested_urn.tenant(), show, sealer)
    }
}

fn is_wanted(part: &WatchTarget, object: &Object) -> bool {
    let Call::List { from, page } = &part.call else { return true };
    let tenant = part.requested_urn.tenant();
    list::is_wanted(&list::Query { from, tenant, page, allowed: Visibility::All }, object)
}
