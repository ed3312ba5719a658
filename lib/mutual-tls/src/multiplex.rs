//! Multiplexes unary calls to one peer over a single HTTP/2 stream, for tonic clients: `RaftClient::new(channel)`. A stream per call
//! would cost more than most payloads, because its headers and trailers need their own frames, system calls and wake-ups.
//!
//! ```text
//!   caller ─┐                                              ┌─> service, as if it had come on a stream of its own
//!   caller ─┼─ Call { number, path, message } ──> server ──┤
//!   caller ─┘ <─────── Answer { number, .. } ───────────── └─> service
//! ```
//!
//! Invariants: a caller receives either its own response or an error that the stream broke, and cancelling a call also cancels it on
//! the server. Deliberately missing: streaming calls (they use their own stream) and metadata.

mod server;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use parking_lot::Mutex;
use rempart_proto::trunk::v1::trunk_client::TrunkClient;
use rempart_proto::trunk::v1::{Answer, Call};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, HeaderValue, Request, Response};
use tonic::transport::Channel;
use tonic::{Code, Status};

pub use server::{MuxService, server};

/// Larger than any service behind a multiplexed channel accepts. The services enforce their own limits.
const MAX_MESSAGE_BYTES: usize = 32 << 20;
/// Limit on concurrent calls, equal to the usual HTTP/2 limit on streams per connection. Further calls wait in the client.
const MAX_CALLS: usize = 200;

/// A multiplexed stream of unary calls to one peer. It is opened on first use and reopened after a failure. Cheap to clone.
#[derive(Clone)]
pub struct MuxChannel(Arc<Inner>);

struct Inner {
    channel: Channel,
    /// The newest stream. It may have ended.
    stream: Mutex<Option<Arc<MuxStream>>>,
    permits: Semaphore,
}

/// One HTTP/2 stream, which is closed when this value is dropped.
struct MuxStream {
    calls: mpsc::UnboundedSender<Call>,
    waiting: Arc<Mutex<PendingCalls>>,
}

/// The calls on one stream that await a response.
#[derive(Default)]
struct PendingCalls {
    /// The last call number assigned.
    last_number: u64,
    by_number: HashMap<u64, oneshot::Sender<Result<Answer, Status>>>,
    ended: bool,
}

impl MuxChannel {
    /// Creates a multiplexed channel on `channel`, which other clients may share.
    pub fn new(channel: Channel) -> MuxChannel {
        MuxChannel(Arc::new(Inner { channel, stream: Mutex::default(), permits: Semaphore::new(MAX_CALLS) }))
    }

    async fn call(&self, path: String, message: Bytes) -> Result<Answer, Status> {
        let _permit = self.0.permits.acquire().await;
        let (caller, answer) = oneshot::channel();
        let (stream, number) = self.register(caller);
        let in_flight = InFlight { stream, number };
        // The send fails only if the stream has ended, and then all pending calls get an error.
        let _ = in_flight.stream.calls.send(Call { number, path, message });
        answer.await.unwrap_or_else(|_| Err(broken()))
    }

    /// Registers `caller` on the current stream, or on a new one if that has ended. Returns the stream and the call number.
    fn register(&self, caller: oneshot::Sender<Result<Answer, Status>>) -> (Arc<MuxStream>, u64) {
        let mut newest = self.0.stream.lock();
        if let Some(stream) = &*newest {
            let mut waiting = stream.waiting.lock();
            if !waiting.ended {
                return (stream.clone(), waiting.add(caller));
            }
        }
        let (stream, number) = MuxStream::open(self.0.channel.clone(), caller);
        (newest.insert(Arc::new(stream)).clone(), number)
    }
}

impl MuxStream {
    /// Opens a stream with `caller` already registered. The stream may end before a later registration, and ends immediately if the
    /// runtime is shut down.
    fn open(channel: Channel, caller: oneshot::Sender<Result<Answer, Status>>) -> (MuxStream, u64) {
        let (calls, sent) = mpsc::unbounded_channel();
        let mut waiting = PendingCalls::default();
        let number = waiting.add(caller);
        let waiting = Arc::new(Mutex::new(waiting));
        let ending = FailOnDrop(waiting.clone());
        tokio::spawn(async move {
            if let Err(why) = dispatch_responses(channel, sent, &ending.0).await {
                ending.fail_all(&why);
            }
        });
        (MuxStream { calls, waiting }, number)
    }
}

/// A guard that fails all pending calls, however the stream ends.
struct FailOnDrop(Arc<Mutex<PendingCalls>>);

impl FailOnDrop {
    fn fail_all(&self, why: &Status) {
        for (_, caller) in self.0.lock().end() {
            let _ = caller.send(Err(why.clone()));
        }
    }
}

impl Drop for FailOnDrop {
    fn drop(&mut self) {
        self.fail_all(&broken());
    }
}

/// Dispatches responses to their callers until the stream ends.
async fn dispatch_responses(
    channel: Channel,
    calls: mpsc::UnboundedReceiver<Call>,
    waiting: &Arc<Mutex<PendingCalls>>,
) -> Result<(), Status> {
    // Skip calls that were cancelled while queued on a slow connection, so that they do not delay others.
    let waiters = waiting.clone();
    let calls = UnboundedReceiverStream::new(calls).filter(move |call| {
        std::future::ready(call.path.is_empty() || waiters.lock().by_number.contains_key(&call.number))
    });
    let mut client = TrunkClient::new(channel)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let mut answers = client.carry(calls).await?.into_inner();
    while let Some(answer) = answers.message().await? {
        let caller = waiting.lock().by_number.remove(&answer.number);
        if let Some(caller) = caller {
            // The caller may have just cancelled.
            let _ = caller.send(Ok(answer));
        }
    }
    Ok(())
}

impl PendingCalls {
    fn add(&mut self, caller: oneshot::Sender<Result<Answer, Status>>) -> u64 {
        self.last_number += 1;
        self.by_number.insert(self.last_number, caller);
        self.last_number
    }

    fn end(&mut self) -> HashMap<u64, oneshot::Sender<Result<Answer, Status>>> {
        self.ended = true;
        std::mem::take(&mut self.by_number)
    }
}

/// Returns the error for a broken stream. The server may or may not have received the call.
fn broken() -> Status {
    Status::unavailable("the peer closed the connection before responding")
}

/// A call in flight. Dropping it before the response arrives cancels the call.
struct InFlight {
    stream: Arc<MuxStream>,
    number: u64,
}

impl Drop for InFlight {
    fn drop(&mut self) {
        if self.stream.waiting.lock().by_number.remove(&self.number).is_some() {
            let _ = self.stream.calls.send(Call { number: self.number, ..Call::default() });
        }
    }
}

impl tower::Service<Request<Body>> for MuxChannel {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let channel = self.clone();
        Box::pin(async move {
            let path = request.uri().path().to_owned();
            let message = request.into_body().collect().await?.to_bytes();
            let answer = channel.call(path, message).await?;
            match Code::from_i32(answer.code) {
                Code::Ok => Ok(Response::new(body_of(answer.message))),
                code => Err(Status::new(code, answer.why)),
            }
        })
    }
}

/// Builds the body of a successful response: the message, and trailers with gRPC status OK.
fn body_of(message: Bytes) -> Body {
    let well = HeaderMap::from_iter([(Status::GRPC_STATUS, HeaderValue::from_static("0"))]);
    let frames = [Frame::data(message), Frame::trailers(well)];
    Body::new(StreamBody::new(stream::iter(frames.map(Ok::<_, Status>))))
}
