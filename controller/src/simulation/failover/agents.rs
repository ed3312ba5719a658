//! The agents' part in fencing (`agent/src/fencing.rs`), with Ceph's blocklist as a flag on each host.
//!
//! A real agent also refuses to leave the blocklist while it has a stale guest. These do not, so the controllers alone must be safe.

use std::collections::BTreeSet;

use rempart_proto::agent::v1::{FencingAction, FencingReply, FencingRequest};
use uuid::Uuid;

use super::sessions::Heartbeat;
use super::{Outage, ceph_address};
use crate::simulation::hosts::Host;
use crate::simulation::ledger::Ledger;
use crate::simulation::network::{Address, Content, Network, Packet};
use crate::simulation::rng::Rng;

const HEARTBEAT_MS: u64 = 500;
const PROBE_MS: u64 = 5_000;

/// The fencing state of one host's agent.
pub(super) struct FencingAgent {
    address: Address,
    rng: Rng,
    /// The requests in progress, each with the time at which it ends and its session.
    requests: Vec<(u64, Uuid, FencingRequest)>,
    replies: Vec<(Uuid, FencingReply)>,
    /// The requests that have arrived: unlike TCP, the simulated network duplicates packets.
    received: BTreeSet<(Uuid, u64)>,
    /// The fences that it has lifted since its host booted.
    lifted: BTreeSet<u64>,
}

impl FencingAgent {
    pub(super) fn new(address: Address, seed: u64) -> FencingAgent {
        FencingAgent {
            address,
            rng: Rng::of(seed, ("fencing", address)),
            requests: Vec::new(),
            replies: Vec::new(),
            received: BTreeSet::new(),
            lifted: BTreeSet::new(),
        }
    }

    /// Receives requests, and sends a heartbeat to every controller when one is due. Only a leader answers.
    pub(super) fn exchange(&mut self, now_ms: u64, host: &Host, members: &[u64], network: &Network) {
        let arrived = network.arrived(self.address);
        if host.outage == Some(Outage::PowerCut) {
            self.requests.clear();
            self.replies.clear();
            self.lifted.clear();
        }
        if host.outage.is_some() {
            return;
        }
        for packet in arrived {
            let Content::Fencing { session, requests } = packet.content else { continue };
            for request in requests.into_iter().filter(|request| self.received.insert((session, request.id)))
            {
                let is_probe = request.action() == FencingAction::Probe;
                let duration_ms = if is_probe { PROBE_MS } else { self.rng.between(50, 2_000) };
                self.requests.push((now_ms + duration_ms, session, request));
            }
        }
        if now_ms.is_multiple_of(HEARTBEAT_MS) {
            let heartbeat = Heartbeat {
                hello: host.hello(Uuid::nil(), now_ms),
                replies: std::mem::take(&mut self.replies),
            };
            for to in members {
                let content = Content::Heartbeat(Box::new(heartbeat.clone()));
                network.send(Packet { from: self.address, to: *to, content });
            }
        }
    }

    /// Completes the due requests of `hosts[own]`. With `has_faults`, half of the commands to Ceph fail.
    pub(super) fn work(
        &mut self,
        now_ms: u64,
        hosts: &mut [Host],
        own: usize,
        has_faults: bool,
        ledger: &Ledger,
    ) {
        let is_due = |(due_ms, ..): &(u64, _, _)| *due_ms <= now_ms;
        let next = self.requests.iter().position(is_due).filter(|_| hosts[own].is_working());
        let Some((_, session, request)) = next.map(|position| self.requests.remove(position)) else { return };
        let named =
            hosts.iter().position(|host| request.addresses.contains(&ceph_address(&host.name).to_string()));
        let (event, has_succeeded) = match (request.action(), named) {
            (FencingAction::Probe, Some(other)) => match hosts[other].outage {
                None | Some(Outage::ControllersUnreachable) => ("probe answered", false),
                Some(_) => ("probe unanswered", true),
            },
            _ if has_faults && self.rng.permille(500) => ("Ceph command failed", false),
            (FencingAction::Blocklist, Some(other)) => {
                hosts[other].is_blocklisted = true;
                ("blocklisted", true)
            }
            _ if hosts[own].awaits_confirmation => ("unblock refused", false),
            _ => {
                hosts[own].is_blocklisted &= !self.lifted.insert(request.fence);
                ("blocklist left", true)
            }
        };
        ledger.count(event);
        ledger.log_event(now_ms, || format!("{}: {event} {:?}", hosts[own].name, request.addresses));
        let failure = if has_succeeded { "" } else { event }.to_owned();
        self.replies.push((session, FencingReply { id: request.id, failure }));
    }
}
