//! Traces a connection with any external address, for which `0.0.0.0` and `::` stand.
//!
//! Rules and routes divide the addresses into nested blocks. Two addresses with the same innermost block are treated alike, so one
//! address of each block is traced. Each trace reveals the blocks along its own path.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use rempart_api::trace::{Connection, Trace, TraceStep};

use super::{TraceResult, Tracer, blocked};
use crate::core::cidr_block::{CidrBlock, address_of};
use crate::core::state::State;
use crate::network::policy::{NOT_UNICAST, is_public, non_public_blocks};

/// The most blocks that are examined. Each takes time in proportion to the size of the network.
const MAX_BLOCKS: usize = 32;

/// The number of rules, blocks and NICs after whose evaluation no further block is examined.
const MAX_WORK: usize = 200_000;

/// Addresses that are reserved for documentation. They represent a block that contains them, because they appear in messages.
const EXAMPLES: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];

/// The external addresses of one IP version, as far as a path distinguishes them.
#[derive(Default)]
pub(super) struct PeerBlocks {
    /// The blocks of the rules and routes along the path.
    listed: BTreeSet<CidrBlock>,
    /// Those of the routes.
    routed: BTreeSet<CidrBlock>,
    /// The blocks in which no external peer can be.
    pub(super) excluded: Vec<CidrBlock>,
    /// The address that is being traced.
    current: Option<IpAddr>,
    /// The number of rules, blocks and NICs that the traces have evaluated.
    pub(super) work: usize,
}

impl PeerBlocks {
    /// Returns the smallest listed block that contains `address`, unless that is excluded.
    fn innermost(&self, address: IpAddr) -> Option<CidrBlock> {
        if self.excluded.iter().any(|block| block.contains_address(address)) {
            return None;
        }
        CidrBlock::all_containing(address).filter(|block| self.listed.contains(block)).last()
    }

    /// Returns an address whose innermost block is `block`, if there is one.
    fn representative(&self, block: CidrBlock) -> Option<IpAddr> {
        let smaller = self.listed.iter().filter(|other| **other != block && block.contains(other));
        let first = block.first_outside(smaller.chain(&self.excluded))?;
        // The first address of a block is rarely that of a host.
        let numbers = [first.saturating_add(1), first].map(|number| address_of(block.version, number));
        EXAMPLES.into_iter().chain(numbers).find(|address| self.innermost(*address) == Some(block))
    }

    pub(super) fn add_route(&mut self, destination: CidrBlock) {
        self.work += 1;
        self.listed.insert(destination);
        self.routed.insert(destination);
    }

    /// Adds the blocks of a rule that is applied to `peer`, unless they include every external address and so distinguish none.
    pub(super) fn add_rule(&mut self, blocks: &[CidrBlock], peer: IpAddr) {
        let uncovered =
            || CidrBlock::everything_like(peer).first_outside(blocks.iter().chain(&self.excluded));
        if self.current == Some(peer) && uncovered().is_some() {
            self.listed.extend(blocks);
        }
    }
}

impl<'a> Tracer<'a> {
    /// Follows a connection with the external address `peer`, or with any if that is unspecified.
    ///
    /// `reached` is the address to which an inbound connection is made. If it is private, its peers can be private too.
    pub(super) fn follow_peer(
        state: &'a State,
        connection: &Connection,
        peer: IpAddr,
        reached: Option<IpAddr>,
        walk: impl Fn(&mut Tracer<'a>, IpAddr) -> TraceResult,
    ) -> Trace {
        if !peer.is_unspecified() {
            return Tracer::follow(state, connection, |path| walk(path, peer));
        }
        let everything = CidrBlock::everything_like(peer);
        let excluded =
            if reached.is_none_or(is_public) { non_public_blocks().collect() } else { NOT_UNICAST.to_vec() };
        let mut peers =
            PeerBlocks { listed: BTreeSet::from([everything]), excluded, ..PeerBlocks::default() };
        let mut traces: Vec<(IpAddr, Trace)> = Vec::new();
        let mut empty = BTreeSet::new();
        let mut is_complete = false;
        for _ in 0..=MAX_BLOCKS {
            let traced: BTreeSet<_> = traces.iter().filter_map(|(peer, _)| peers.innermost(*peer)).collect();
            // Rules only allow, so if the unlisted addresses pass, only a route can make an exception.
            let is_open =
                traces.iter().any(|(peer, trace)| trace.passes && peers.innermost(*peer) == Some(everything));
            let is_due = |block: &&CidrBlock| {
                everything.contains(block)
                    && (!is_open || peers.routed.contains(*block))
                    && !traced.contains(*block)
                    && !empty.contains(*block)
                    && !peers.excluded.iter().any(|excluded| excluded.contains(block))
            };
            let Some(&block) = peers.listed.iter().find(is_due) else {
                is_complete = true;
                break;
            };
            if peers.work > MAX_WORK {
                break;
            }
            let Some(peer) = peers.representative(block) else {
                empty.insert(block);
                continue;
            };
            peers.current = Some(peer);
            let trace = Tracer::follow(state, connection, |path| {
                path.peers = Some(std::mem::take(&mut peers));
                let result = walk(path, peer);
                peers = path.peers.take().unwrap_or_default();
                result
            });
            traces.push((peer, trace));
        }
        let by_block = traces.into_iter().filter_map(|(peer, trace)| Some((peers.innermost(peer)?, trace)));
        combine(by_block.collect(), is_complete).unwrap_or_else(|| {
            Tracer::follow(state, connection, |path| walk(path, EXAMPLES[usize::from(peer.is_ipv6())]))
        })
    }
}

/// Turns the traces of all blocks into one; `None` if there are none.
fn combine(mut traces: Vec<(CidrBlock, Trace)>, is_complete: bool) -> Option<Trace> {
    traces.sort_by_key(|(block, _)| *block);
    traces.dedup_by_key(|(block, _)| *block);
    let (open, closed): (Vec<_>, Vec<_>) = traces.into_iter().partition(|(_, trace)| trace.passes);
    let undecided = |mut trace: Trace| {
        let why = message!(
            "trace.too-many-blocks",
            "unknown: the rules and routes distinguish too many external addresses to check them all; trace a single address"
        );
        trace.steps.push(blocked(None, why));
        Trace { passes: false, ..trace }
    };
    // The trace that got furthest names the obstacle which remains for the listed addresses.
    let furthest = closed.iter().map(|(_, trace)| trace);
    let furthest = furthest.min_by_key(|trace| (!trace.is_unknown(), std::cmp::Reverse(trace.steps.len())));
    let (first, mut trace) = match (open.first(), furthest) {
        (Some((first, trace)), _) if first.length == 0 && !is_complete => {
            return Some(undecided(trace.clone()));
        }
        (Some((first, _)), Some(other)) if first.length > 0 && other.is_unknown() => {
            return Some(other.clone());
        }
        (Some((first, trace)), _) => (first, trace.clone()),
        (None, _) if is_complete => return furthest.cloned(),
        (None, _) => return furthest.cloned().map(undecided),
    };
    let is_exception = |block: &CidrBlock| open.iter().any(|(outer, _)| outer.contains(block));
    let exceptions: Vec<_> = closed.iter().map(|(block, _)| *block).filter(is_exception).collect();
    if !exceptions.is_empty() {
        let why = message!(
            "trace.except-listed",
            "these external addresses are exceptions, so trace them separately: {}",
            format_blocks(&exceptions, true)
        );
        trace.steps.push(TraceStep { passes: true, ..blocked(None, why) });
    }
    if first.length > 0 && !(closed.is_empty() && is_complete) {
        let blocks: Vec<_> = open.iter().map(|(block, _)| *block).collect();
        let why = message!(
            "trace.only-listed",
            "the connection is allowed only for these external addresses: {}",
            format_blocks(&blocks, is_complete)
        );
        let only_for = blocks.iter().map(CidrBlock::to_string).collect();
        trace.steps.push(TraceStep { only_for, ..blocked(None, why) });
        trace.passes = false;
    }
    Some(trace)
}

fn format_blocks(blocks: &[CidrBlock], is_complete: bool) -> String {
    let more = (!is_complete).then(|| "...".to_owned());
    blocks.iter().map(CidrBlock::to_string).chain(more).collect::<Vec<_>>().join(", ")
}
