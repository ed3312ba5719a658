//! A leader's sessions with the simulated agents, with the timeout of `fleet/session.rs`. They carry only heartbeats and fencing.

use std::collections::BTreeMap;

use rempart_model::{Command, HostSeen};
use rempart_proto::agent::v1::{FencingReply, FencingRequest};
use tokio::time::Instant;

use crate::fleet::Fleet;
use crate::fleet::simulated::SimulatedSession;
use crate::raft::Node;
use crate::replica::{Replica, mint, propose_as_system};
use uuid::Uuid;

/// An agent's heartbeat.
#[derive(Clone)]
pub(in crate::simulation) struct Heartbeat {
    pub(super) hello: HostSeen,
    /// Each reply with the id of the session that carried its request.
    pub(super) replies: Vec<(Uuid, FencingReply)>,
}

/// One controller's sessions, each with its id.
pub(in crate::simulation) struct Sessions {
    fleet: Fleet,
    open: BTreeMap<String, (Uuid, SimulatedSession)>,
}

impl Sessions {
    pub(in crate::simulation) fn new(fleet: Fleet) -> Sessions {
        Sessions { fleet, open: BTreeMap::new() }
    }

    /// Ends the sessions that have timed out, and all of them if this controller does not lead.
    pub(in crate::simulation) fn expire(&mut self, node: &Node) {
        let is_recent = |heard: Instant| heard.elapsed() < self.fleet.dead_host_time().session_timeout();
        self.open.retain(|host, _| node.is_leader() && self.fleet.last_heard(host).is_some_and(is_recent));
    }

    /// Handles a heartbeat, and returns the requests for its agent with the id of the session.
    pub(in crate::simulation) fn receive(
        &mut self,
        (node, replica): (&Node, &Replica),
        Heartbeat { hello, replies }: Heartbeat,
    ) -> Option<(Uuid, Vec<FencingRequest>)> {
        node.is_leader().then_some(())?;
        let open = || (mint(), SimulatedSession::open(&self.fleet, &hello.host));
        let (id, session) = self.open.entry(hello.host.clone()).or_insert_with(open);
        let own = replies.into_iter().filter(|(session, _)| session == id).map(|(_, reply)| reply);
        let requests = session.exchange(own);
        if replica.state().hosts().any(|(name, detail)| name == hello.host && !detail.reachable) {
            let node = node.clone();
            tokio::spawn(async move { propose_as_system(&node, Command::HostSeen(Box::new(hello))).await });
        }
        (!requests.is_empty()).then_some((*id, requests))
    }
}
