//! Simulation hooks that replace a replica's clock, randomness, network and disk latency. Tests only. Every hook delegates to the
//! thread's [`Environment`]; if there are none, tests use the real environment.

mod watch;

use std::{
    cell::RefCell,
    fmt, io,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll},
    time::Duration,
};

use openraft::{OptionalSend, impls::TokioRuntime};
use rempart_api::Timestamp;
use rempart_mutual_tls::Lane;
use tonic::{
    Status,
    body::Body,
    codegen::{Service, StdError, http},
};
use uuid::Uuid;

/// An operation with simulated latency.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Pause {
    /// From the first entry of a group to the end of its fsync.
    Fsync,
    /// A run of `apply`, or a snapshot.
    Apply,
    /// A file access.
    Disk,
    /// Half of a transaction.
    Postgres,
}

/// The purpose of a random number. Each purpose has its own stream, because tasks do not always draw in the same order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum RandomPurpose {
    /// openraft's timeouts.
    Consensus,
    /// Identifiers.
    Identifier,
}

/// A pending RPC response.
pub(crate) type PendingResponse = Pin<Box<dyn Future<Output = Result<http::Response<Body>, Status>> + Send>>;

/// The simulated environment, as seen by the replica that is currently running.
pub(crate) trait Environment {
    /// Returns the latency of this occurrence of an operation.
    fn duration(&self, operation: Pause) -> Duration;
    /// Returns the wall-clock time.
    fn now(&self) -> Timestamp;
    /// Draws the next random number for the given purpose.
    fn draw(&self, purpose: RandomPurpose) -> u64;
    /// Returns whether a connection breaks this time.
    fn breaks(&self) -> bool;
    /// Counts an event that matters for the run's coverage.
    fn count_event(&self, event: &'static str);
    /// Sends a call to replica `to`.
    fn call(&self, to: u64, lane: Lane, path: String, body: Body) -> PendingResponse;
}

thread_local! {
    static ENVIRONMENT: RefCell<Option<Rc<dyn Environment>>> = const { RefCell::new(None) };
}

/// Sets or clears the simulated environment of this thread.
pub(crate) fn set_environment(environment: Option<Rc<dyn Environment>>) {
    ENVIRONMENT.set(environment);
}

fn environment() -> Option<Rc<dyn Environment>> {
    ENVIRONMENT.with_borrow(Clone::clone)
}

/// Returns whether this thread is in a simulation.
pub(crate) fn is_on() -> bool {
    ENVIRONMENT.with_borrow(Option::is_some)
}

/// Returns the simulated time.
pub(crate) fn now() -> Option<Timestamp> {
    environment().map(|world| world.now())
}

/// Generates an identifier from the simulation's seed.
pub(crate) fn mint() -> Option<Uuid> {
    let world = environment()?;
    Some(Uuid::from_u64_pair(world.draw(RandomPurpose::Identifier), world.draw(RandomPurpose::Identifier)))
}

/// Returns whether a simulated connection breaks this time.
pub(crate) fn breaks() -> bool {
    environment().is_some_and(|world| world.breaks())
}

/// Counts a coverage event, if a simulation is running.
pub(crate) fn count_event(event: &'static str) {
    if let Some(world) = environment() {
        world.count_event(event);
    }
}

/// Sleeps for the simulated latency of an operation.
pub(crate) async fn pause(operation: Pause) {
    let duration = environment().map(|world| world.duration(operation));
    if let Some(duration) = duration {
        tokio::time::sleep(duration).await;
    }
}

/// Sleeps for one simulated millisecond.
pub(crate) async fn tick() {
    tokio::time::sleep(Duration::from_millis(1)).await;
}

/// The tokio runtime, with random numbers that a simulation can seed.
#[derive(Debug)]
pub(crate) struct SeededRuntime;

impl openraft::AsyncRuntime for SeededRuntime {
    type JoinError = <TokioRuntime as openraft::AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as openraft::AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as openraft::AsyncRuntime>::Sleep;
    type Instant = <TokioRuntime as openraft::AsyncRuntime>::Instant;
    type TimeoutError = <TokioRuntime as openraft::AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> =
        <TokioRuntime as openraft::AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = rand::rngs::SmallRng;
    type Mpsc = <TokioRuntime as openraft::AsyncRuntime>::Mpsc;
    type Watch = watch::Watch;
    type Oneshot = <TokioRuntime as openraft::AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as openraft::AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        TokioRuntime::spawn(future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(join_error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        let seed = environment()
            .map_or_else(|| Uuid::new_v4().as_u64_pair().0, |world| world.draw(RandomPurpose::Consensus));
        rand::SeedableRng::seed_from_u64(seed)
    }

    fn new(_threads: usize) -> Self {
        Self
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        tokio::runtime::Handle::current().block_on(future)
    }
}

/// Transport to a peer, real or simulated.
#[derive(Clone)]
pub(crate) enum Transport<C> {
    /// gRPC.
    Real(C),
    /// A simulated link to the replica with this id.
    Simulated(u64, Lane),
}

pub(crate) type Channel = Transport<tonic::transport::Channel>;
pub(crate) type MuxChannel = Transport<rempart_mutual_tls::MuxChannel>;

impl<C> Transport<C> {
    /// Returns a simulated link to `target` if a simulation is running, and `real` otherwise.
    pub(super) fn simulated_or(target: u64, lane: Lane, real: io::Result<C>) -> io::Result<Self> {
        if is_on() { Ok(Self::Simulated(target, lane)) } else { real.map(Self::Real) }
    }
}

impl<C> fmt::Debug for Transport<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Carrier")
    }
}

impl<C> Service<http::Request<Body>> for Transport<C>
where
    C: Service<http::Request<Body>, Response = http::Response<Body>, Error: Into<StdError>>,
    C::Future: Send + 'static,
{
    type Response = http::Response<Body>;
    type Error = Status;
    type Future = PendingResponse;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        match self {
            Self::Real(real) => real.poll_ready(context).map_err(|error| Status::from_error(error.into())),
            Self::Simulated(..) => Poll::Ready(Ok(())),
        }
    }

    fn call(&mut self, request: http::Request<Body>) -> PendingResponse {
        match self {
            Self::Real(real) => {
                let answer = real.call(request);
                Box::pin(async move { answer.await.map_err(|error| Status::from_error(error.into())) })
            }
            Self::Simulated(to, lane) => {
                let path = request.uri().path().to_owned();
                match environment() {
                    Some(world) => world.call(*to, *lane, path, request.into_body()),
                    None => Box::pin(async { Err(Status::unavailable("the simulation is over")) }),
                }
            }
        }
    }
}
