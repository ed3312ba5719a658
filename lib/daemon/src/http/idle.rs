//! Tracks idle connections, so that the longest idle one can be evicted at the connection limit.
//!
//! A connection is idle from its start, or from the end of a response, until the next request head is complete. A client that
//! trickles in a partial head is therefore idle, and a connection with a request in progress never is.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::service::Service;
use hyper::{Request, Response};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The idle connections of a listener.
#[derive(Default)]
pub(super) struct IdleConnections(Mutex<IdleQueue>);

#[derive(Default)]
struct IdleQueue {
    next: u64,
    /// The idle connections, in the order in which they became idle.
    waiting: BTreeMap<u64, Arc<Notify>>,
}

impl IdleConnections {
    /// Signals the longest idle connection to close. Returns false if none is idle.
    pub(super) fn evict_oldest(&self) -> bool {
        let longest = self.0.lock().waiting.pop_first();
        longest.is_some_and(|(_, notify)| {
            notify.notify_one();
            true
        })
    }
}

/// A connection's registration with [`IdleConnections`]. A new connection starts as idle.
pub(super) struct Registration {
    idle: Arc<IdleConnections>,
    notify: Arc<Notify>,
    /// Position in the idle queue, or `None` while a request is in progress.
    position: Mutex<Option<u64>>,
}

impl Registration {
    pub(super) fn register(idle: &Arc<IdleConnections>) -> Registration {
        let registration =
            Registration { idle: idle.clone(), notify: Arc::default(), position: Mutex::default() };
        registration.mark_idle();
        registration
    }

    /// Waits until the connection is evicted.
    pub(super) async fn evicted(&self) {
        self.notify.notified().await;
    }

    pub(super) fn is_idle(&self) -> bool {
        self.position.lock().is_some()
    }

    fn mark_idle(&self) {
        let mut turns = self.idle.0.lock();
        let number = turns.next;
        turns.next += 1;
        turns.waiting.insert(number, self.notify.clone());
        *self.position.lock() = Some(number);
    }

    fn mark_busy(&self) {
        let mut turns = self.idle.0.lock();
        if let Some(number) = self.position.lock().take() {
            turns.waiting.remove(&number);
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.mark_busy();
    }
}

/// A guard that marks the connection as busy.
struct BusyGuard(Arc<Registration>);

impl BusyGuard {
    fn new(registration: Arc<Registration>) -> BusyGuard {
        registration.mark_busy();
        BusyGuard(registration)
    }
}

impl Drop for BusyGuard {
    fn drop(&mut self) {
        self.0.mark_idle();
    }
}

/// Wraps `service` so that `seat` is marked busy during each request.
pub(super) fn track_activity<S, B>(
    service: S,
    peer: super::PeerAddress,
    registration: Arc<Registration>,
) -> TrackActivity<S>
where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible>,
{
    TrackActivity { service, peer, registration }
}

/// See [`track_activity`].
pub(super) struct TrackActivity<S> {
    service: S,
    peer: super::PeerAddress,
    registration: Arc<Registration>,
}

impl<S, B> Service<Request<Incoming>> for TrackActivity<S>
where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible>,
    S::Future: Send + 'static,
    B: Body + Unpin,
{
    type Response = Response<TrackedBody<B>>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn call(&self, mut request: Request<Incoming>) -> Self::Future {
        request.extensions_mut().insert(self.peer);
        let busy = BusyGuard::new(self.registration.clone());
        let answering = self.service.call(request);
        Box::pin(async move {
            let response = answering.await?;
            Ok(response.map(|body| TrackedBody { body, _busy: busy }))
        })
    }
}

/// A response body that keeps the connection busy until it ends.
pub(super) struct TrackedBody<B> {
    body: B,
    _busy: BusyGuard,
}

impl<B: Body + Unpin> Body for TrackedBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
