//! Keeps a link to libvirt open for as long as the supervisor exists.
//!
//! One thread opens and closes links, and is the only one that may block doing so; other threads learn immediately whether there is
//! a link. A loss is detected by libvirt's close callback or by a call, both of which only record it here.

use super::events::EventListener;
use super::link::LibvirtLink;
use crate::vm::{ChangeNotifier, ChangedDomains};
use parking_lot::{Condvar, Mutex};
use std::io;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;
use tokio::sync::watch;
use uuid::Uuid;

/// Timeout of [`LinkSupervisor::await_first_attempt`].
const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after the first failed attempt; doubled after each further one.
const MIN_BACKOFF: Duration = Duration::from_millis(100);
/// An attempt is a connect() on a local socket: cheap enough for every other second, for days.
const MAX_BACKOFF: Duration = Duration::from_secs(2);

/// The keeper of the link.
#[derive(Debug)]
pub(super) struct LinkSupervisor {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    uri: String,
    changes: ChangeNotifier,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// The link, held until the supervisor takes it back, even after a loss: the loss may be recorded on libvirt's event thread,
    /// where a link must not be dropped.
    link: Option<Arc<LibvirtLink>>,
    /// The reason why `link` is unusable or missing.
    error: Option<String>,
    /// Whether the supervisor was dropped.
    ended: bool,
}

impl LinkSupervisor {
    /// Starts the thread. It ends when this is dropped (or, where it is blocked by a libvirtd that hangs, after it).
    pub(super) fn start(uri: &str) -> io::Result<Self> {
        let shared = Arc::new(Shared {
            uri: uri.to_owned(),
            changes: ChangeNotifier::new(),
            state: Mutex::default(),
            changed: Condvar::new(),
        });
        let thread_shared = Arc::clone(&shared);
        thread::Builder::new().name("libvirt-link".into()).spawn(move || thread_shared.supervise())?;
        Ok(Self { shared })
    }

    /// Waits until there was a first attempt, but not for long.
    pub(super) fn await_first_attempt(&self) {
        let unknown = |state: &mut State| state.link.is_none() && state.error.is_none();
        self.shared.changed.wait_while_for(&mut self.shared.state.lock(), unknown, FIRST_ATTEMPT_TIMEOUT);
    }

    /// Returns libvirt's URI.
    pub(super) fn uri(&self) -> &str {
        &self.shared.uri
    }

    /// Returns the link, or the reason why there is none.
    pub(super) fn link(&self) -> Result<Arc<LibvirtLink>, String> {
        let state = self.shared.state.lock();
        match (&state.link, &state.error) {
            (_, Some(error)) => Err(error.clone()),
            (Some(link), None) => Ok(Arc::clone(link)),
            (None, None) => Err("no response yet".into()),
        }
    }

    /// Marks the link of `epoch` as lost, unless it already is.
    pub(super) fn lose(&self, epoch: u64, reason: &str) {
        self.shared.lose(epoch, reason);
    }

    /// Subscribes to domain events, and to the loss and return of the link.
    pub(super) fn changes(&self) -> watch::Receiver<u64> {
        self.shared.changes.subscribe()
    }

    /// Returns the domains that changed since the last call.
    pub(super) fn take_changed(&self) -> ChangedDomains {
        self.shared.changes.take_changed()
    }
}

impl Drop for LinkSupervisor {
    fn drop(&mut self) {
        self.shared.state.lock().ended = true;
        self.shared.changed.notify_all();
    }
}

impl Shared {
    fn lose(&self, epoch: u64, reason: &str) {
        let mut state = self.state.lock();
        let current = state.link.as_ref().is_some_and(|link| link.epoch() == epoch);
        if !current || state.error.is_some() {
            return;
        }
        state.error = Some(reason.to_owned());
        drop(state);
        tracing::warn!(uri = self.uri, reason, "lost the connection to libvirt");
        self.changed.notify_all();
        self.changes.notify_all();
    }

    fn supervise(self: Arc<Self>) {
        let mut pause = MIN_BACKOFF;
        for epoch in 1.. {
            let listener: Arc<dyn EventListener> =
                Arc::new(LinkListener { shared: Arc::downgrade(&self), epoch });
            match LibvirtLink::open(&self.uri, epoch, &listener) {
                Ok(link) => {
                    tracing::info!(uri = self.uri, epoch, "connected to libvirt");
                    pause = MIN_BACKOFF;
                    self.hold(Arc::new(link));
                }
                Err(error) => {
                    tracing::debug!(uri = self.uri, error = error.message(), "libvirt cannot be reached");
                    self.state.lock().error = Some(error.message().to_owned());
                    self.changed.notify_all();
                }
            }
            if self.pause(pause) {
                return;
            }
            pause = MAX_BACKOFF.min(pause * 2);
        }
    }

    /// Publishes the link, and blocks until it is lost or the supervisor is dropped.
    fn hold(&self, link: Arc<LibvirtLink>) {
        let mut state = self.state.lock();
        state.link = Some(Arc::clone(&link));
        state.error = None;
        drop(state);
        self.changed.notify_all();
        self.changes.notify_all();
        // The close callback may have fired before the link was published.
        if !link.is_alive() {
            self.lose(link.epoch(), "it closed the connection");
        }
        let in_use = |state: &mut State| state.error.is_none() && !state.ended;
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, in_use);
        let held = state.link.take();
        drop(state);
        // Outside of the lock: ending a link may take a moment.
        drop((held, link));
    }

    /// Waits before the next attempt. Returns true if the supervisor was dropped.
    fn pause(&self, pause: Duration) -> bool {
        let mut state = self.state.lock();
        self.changed.wait_while_for(&mut state, |state| !state.ended, pause);
        state.ended
    }
}

/// Receives libvirt's events for one link. Holds the shared state weakly, so that a callback that libvirt fails to free does not
/// keep it alive.
struct LinkListener {
    shared: Weak<Shared>,
    epoch: u64,
}

impl EventListener for LinkListener {
    fn domain_changed(&self, uuid: Option<Uuid>) {
        if let Some(shared) = self.shared.upgrade() {
            match uuid {
                Some(uuid) => shared.changes.notify(uuid),
                None => shared.changes.notify_all(),
            }
        }
    }

    fn closed(&self, reason: &'static str) {
        if let Some(shared) = self.shared.upgrade() {
            shared.lose(self.epoch, reason);
        }
    }
}
