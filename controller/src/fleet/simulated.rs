//! Sessions without gRPC, through which the simulator's agents take part in failovers.

use rempart_proto::agent::v1::controller_message::Message as MessageToAgent;
use rempart_proto::agent::v1::{ControllerMessage, FencingReply, FencingRequest};
use tokio::sync::mpsc;
use tonic::Status;

use super::{Fleet, SessionGuard};

/// A registered session, which ends when it is dropped.
pub(crate) struct SimulatedSession {
    guard: SessionGuard,
    outgoing: mpsc::Receiver<Result<ControllerMessage, Status>>,
}

impl SimulatedSession {
    pub(crate) fn open(fleet: &Fleet, host: &str) -> Self {
        let (sender, outgoing) = mpsc::channel(64);
        Self { guard: fleet.open(host, &sender), outgoing }
    }

    /// Receives a heartbeat with the agent's replies, and returns the requests that wait for it.
    pub(crate) fn exchange(&mut self, replies: impl Iterator<Item = FencingReply>) -> Vec<FencingRequest> {
        let (exchanges, host) = (&self.guard.fleet.inner.fencing, &self.guard.host);
        exchanges.note_heard(host);
        replies.for_each(|reply| exchanges.deliver(host, reply));
        let messages = std::iter::from_fn(|| self.outgoing.try_recv().ok()?.ok()?.message);
        let request = |message| {
            if let MessageToAgent::FencingRequest(request) = message { Some(request) } else { None }
        };
        messages.filter_map(request).collect()
    }
}
