//! Unary calls to one machine, all on one HTTP/2 stream, for tonic clients: `RaftClient::new(trunk)`. A stream for each costs
//! more than most of them say: its headers and its end are frames, system calls and wake-ups of their own.
//!
//! ```text
//!   caller ─┐                                              ┌─> service, as if it had come on a stream of its own
//!   caller ─┼─ Call { number, path, message } ──> server ──┤
//!   caller ─┘ <─────── Answer { number, .. } ───────────── └─> service
//! ```
//!
//! What always holds: a caller hears an answer, or that the stream broke, and nobody else's; one that gives up ends its call at the
//! other end, too. Absent on purpose: calls that stream (they have a stream of their own), metadata.

mod server;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use rempart_proto::trunk::v1::trunk_client::TrunkClient;
use rempart_proto::trunk::v1::{Answer, Call};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, HeaderValue, Request, Response};
use tonic::transport::Channel;
use tonic::{Code, Status};

pub use server::{TrunkService, server};

/// More than any service behind a trunk takes; those have limits of their own.
const MAX_MESSAGE_BYTES: usize = 32 << 20;
/// As many as HTTP/2 servers usually let one connection have streams. Others wait at their own end.
const CALLS_MAX: usize = 200;

/// A stream to one machine that carries unary calls. Made when first used, and anew after it broke. Cheap to clone.
#[derive(Clone)]
pub struct Trunk(Arc<Inner>);

struct Inner {
    channel: Channel,
    /// The newest stream. It may have ended.
    stream: Mutex<Option<Arc<OneStream>>>,
    room: Semaphore,
}

/// One stream. It ends when nobody holds this any more.
struct OneStream {
    calls: mpsc::UnboundedSender<Call>,
    waiting: Arc<Mutex<Waiting>>,
}

/// Who waits for an answer of one stream.
#[derive(Default)]
struct Waiting {
    /// How many ever did.
    numbered: u64,
    by_number: HashMap<u64, oneshot::Sender<Result<Answer, Status>>>,
    ended: bool,
}

impl Trunk {
    /// On this connection, which others may use as well.
    pub fn new(channel: Channel) -> Trunk {
        Trunk(Arc::new(Inner { channel, stream: Mutex::default(), room: Semaphore::new(CALLS_MAX) }))
    }

    async fn call(&self, path: String, message: Bytes) -> Result<Answer, Status> {
        let _room = self.0.room.acquire().await;
        let (caller, answer) = oneshot::channel();
        let (stream, number) = self.join(caller);
        let in_flight = InFlight { stream, number };
        // Where it fails, the stream has ended, and says so to all who wait.
        let _ = in_flight.stream.calls.send(Call { number, path, message });
        answer.await.unwrap_or_else(|_| Err(broken()))
    }

    /// Has `caller` wait for the next number of the newest stream, or for the first of another if that has ended.
    fn join(&self, caller: oneshot::Sender<Result<Answer, Status>>) -> (Arc<OneStream>, u64) {
        let mut newest = self.0.stream.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(stream) = &*newest {
            let mut waiting = lock(&stream.waiting);
            if !waiting.ended {
                return (stream.clone(), waiting.add(caller));
            }
        }
        let (stream, number) = OneStream::open(self.0.channel.clone(), caller);
        (newest.insert(Arc::new(stream)).clone(), number)
    }
}

impl OneStream {
    /// With somebody who waits already: a stream may end before anybody else could, at once where a runtime is shut down.
    fn open(channel: Channel, caller: oneshot::Sender<Result<Answer, Status>>) -> (OneStream, u64) {
        let (calls, sent) = mpsc::unbounded_channel();
        let mut waiting = Waiting::default();
        let number = waiting.add(caller);
        let waiting = Arc::new(Mutex::new(waiting));
        let ending = Ending(waiting.clone());
        tokio::spawn(async move {
            if let Err(why) = hear(channel, sent, &ending.0).await {
                ending.tell(&why);
            }
        });
        (OneStream { calls, waiting }, number)
    }
}

/// Tells all who wait that there will be no answer, however the stream ends.
struct Ending(Arc<Mutex<Waiting>>);

impl Ending {
    fn tell(&self, why: &Status) {
        for (_, caller) in lock(&self.0).end() {
            let _ = caller.send(Err(why.clone()));
        }
    }
}

impl Drop for Ending {
    fn drop(&mut self) {
        self.tell(&broken());
    }
}

/// Hands out answers until the stream ends.
async fn hear(
    channel: Channel,
    calls: mpsc::UnboundedReceiver<Call>,
    waiting: &Arc<Mutex<Waiting>>,
) -> Result<(), Status> {
    // Who has given up while the line was slow does not hold up others.
    let waiters = waiting.clone();
    let calls = UnboundedReceiverStream::new(calls).filter(move |call| {
        std::future::ready(call.path.is_empty() || lock(&waiters).by_number.contains_key(&call.number))
    });
    let mut client = TrunkClient::new(channel)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let mut answers = client.carry(calls).await?.into_inner();
    while let Some(answer) = answers.message().await? {
        let caller = lock(waiting).by_number.remove(&answer.number);
        if let Some(caller) = caller {
            // They may have given up just now.
            let _ = caller.send(Ok(answer));
        }
    }
    Ok(())
}

impl Waiting {
    fn add(&mut self, caller: oneshot::Sender<Result<Answer, Status>>) -> u64 {
        self.numbered += 1;
        self.by_number.insert(self.numbered, caller);
        self.numbered
    }

    fn end(&mut self) -> HashMap<u64, oneshot::Sender<Result<Answer, Status>>> {
        self.ended = true;
        std::mem::take(&mut self.by_number)
    }
}

fn lock(waiting: &Mutex<Waiting>) -> MutexGuard<'_, Waiting> {
    waiting.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The other end may have heard a call, or not.
fn broken() -> Status {
    Status::unavailable("the other end hung up before it answered")
}

/// A call that has a number. Who drops it before the answer came gives up.
struct InFlight {
    stream: Arc<OneStream>,
    number: u64,
}

impl Drop for InFlight {
    fn drop(&mut self) {
        if lock(&self.stream.waiting).by_number.remove(&self.number).is_some() {
            let _ = self.stream.calls.send(Call { number: self.number, ..Call::default() });
        }
    }
}

impl tower::Service<Request<Body>> for Trunk {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let trunk = self.clone();
        Box::pin(async move {
            let path = request.uri().path().to_owned();
            let message = request.into_body().collect().await?.to_bytes();
            let answer = trunk.call(path, message).await?;
            match Code::from_i32(answer.code) {
                Code::Ok => Ok(Response::new(body_of(answer.message))),
                code => Err(Status::new(code, answer.why)),
            }
        })
    }
}

/// The body of an answer that went well: its message, and gRPC's word that this was all.
fn body_of(message: Bytes) -> Body {
    let well = HeaderMap::from_iter([(Status::GRPC_STATUS, HeaderValue::from_static("0"))]);
    let frames = [Frame::data(message), Frame::trailers(well)];
    Body::new(StreamBody::new(stream::iter(frames.map(Ok::<_, Status>))))
}
