//! Answers for the public addresses of a load balancer while its holder does not.
//!
//! The standby asks for each address on the provider network. The holder's kernel answers, so a restart of its agent moves nothing. Two
//! hosts that both answer do no harm, because their fronts choose the same members. The takeover therefore needs no controller and no
//! fence, and the standby never claims an address (`ownership.rs`): it steps back as soon as the holder answers again.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};

use super::announce::{self, BroadcastAddress};
use super::{Edge, ownership};
use crate::Mac;
use crate::addressing::into_tokio;
use crate::kernel::links::Link;
use crate::kernel::netlink::Netlink;
use crate::kernel::tables::ForwardingTables;

/// The time between two questions.
const INTERVAL: Duration = Duration::from_millis(300);
/// The number of unanswered questions in a row after which the standby takes over.
const MAX_MISSES: u8 = 3;

const SOLICITATION: u8 = 135;
const ADVERTISEMENT: u8 = 136;

/// The addresses for which this host stands by. The watching thread ends with the last copy.
#[derive(Debug, Clone, Default)]
pub(super) struct Standby(Arc<Mutex<Watched>>);

#[derive(Debug, Default)]
struct Watched {
    by_vni: BTreeMap<u32, BTreeSet<IpAddr>>,
    is_running: bool,
}

impl Standby {
    /// Stops watching the addresses of a network.
    pub(super) fn forget(&self, vni: u32) {
        lock(&self.0).by_vni.remove(&vni);
    }
}

impl Edge {
    /// Replaces the addresses of a network for which this host stands by. Runs in the edge's namespace, where `provider` is.
    pub(super) fn stand_by(&self, vni: u32, addresses: BTreeSet<IpAddr>, provider: &Link) -> io::Result<()> {
        if addresses.is_empty() {
            self.standby.forget(vni);
            return Ok(());
        }
        let mut watched = lock(&self.standby.0);
        watched.by_vni.insert(vni, addresses);
        if !watched.is_running {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            let watcher =
                runtime.block_on(async { Watcher::open(provider, &self.provider.own_addresses()) })?;
            let shared = Arc::downgrade(&self.standby.0);
            // The new thread inherits the namespace.
            std::thread::Builder::new()
                .name("standby".to_owned())
                .spawn(move || runtime.block_on(watcher.run(shared)))?;
            watched.is_running = true;
        }
        Ok(())
    }
}

/// The standby's knowledge of one address.
#[derive(Default)]
struct Holder {
    /// Questions since its last answer.
    questions: u8,
    has_answered: bool,
    /// Whether this host answers instead. Unknown at first, because an earlier agent may have taken over.
    is_replaced: Option<bool>,
}

struct Watcher {
    index: u32,
    mac: Mac,
    /// The edge's own IPv4 address. A proxy entry ignores questions from 0.0.0.0.
    source: Option<Ipv4Addr>,
    arp: tokio::net::UdpSocket,
    icmp: tokio::net::UdpSocket,
    holders: BTreeMap<IpAddr, Holder>,
}

impl Watcher {
    fn open(provider: &Link, own: &BTreeSet<IpAddr>) -> io::Result<Watcher> {
        let arp =
            Socket::new(Domain::PACKET, Type::DGRAM, Some(Protocol::from(i32::from(0x0806_u16.to_be()))))?;
        let icmp = Socket::new(Domain::IPV6, Type::RAW, Some(Protocol::ICMPV6))?;
        icmp.set_multicast_hops_v6(255)?;
        // This host's own proxy entry must not answer.
        icmp.set_multicast_loop_v6(false)?;
        icmp.bind_device_by_index_v6(std::num::NonZeroU32::new(provider.index))?;
        let source = own
            .iter()
            .find_map(|address| if let IpAddr::V4(address) = address { Some(*address) } else { None });
        Ok(Watcher {
            index: provider.index,
            mac: provider.settings.mac.ok_or(io::ErrorKind::Unsupported)?,
            source,
            arp: into_tokio(UdpSocket::from(arp))?,
            icmp: into_tokio(UdpSocket::from(icmp))?,
            holders: BTreeMap::new(),
        })
    }

    async fn run(mut self, shared: Weak<Mutex<Watched>>) {
        let mut ticks = tokio::time::interval(INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut arp, mut icmp) = ([0; 28], [0; 24]);
        loop {
            let answer = tokio::select! {
                _ = ticks.tick() => {
                    let Some(shared) = shared.upgrade() else { return };
                    // The lock keeps a network's update from overtaking a takeover of one of its addresses.
                    let mut watched = lock(&shared);
                    watched.is_running = !watched.by_vni.is_empty();
                    if !watched.is_running {
                        return;
                    }
                    self.round(&watched.by_vni.values().flatten().copied().collect());
                    None
                }
                // An ARP reply, with its sender's address.
                Ok(28..) = self.arp.recv(&mut arp) => (arp[7] == 2).then(|| IpAddr::from([arp[14], arp[15], arp[16], arp[17]])),
                // A neighbour advertisement, with its target.
                Ok(24..) = self.icmp.recv(&mut icmp) => icmp.last_chunk::<16>().filter(|_| icmp[0] == ADVERTISEMENT).map(|target| IpAddr::from(*target)),
            };
            if let Some(holder) = answer.and_then(|address| self.holders.get_mut(&address)) {
                (holder.questions, holder.has_answered) = (0, true);
            }
        }
    }

    /// Acts on the answers so far, and asks for every address again.
    fn round(&mut self, addresses: &BTreeSet<IpAddr>) {
        let mut holders = std::mem::take(&mut self.holders);
        holders.retain(|address, _| addresses.contains(address));
        for address in addresses {
            let holder = holders.entry(*address).or_default();
            let is_silent = holder.questions >= MAX_MISSES;
            if (is_silent || holder.has_answered) && holder.is_replaced != Some(is_silent) {
                match self.answer_for(*address, is_silent) {
                    Ok(()) => holder.is_replaced = Some(is_silent),
                    Err(error) => {
                        tracing::warn!(%address, %error, "failed to take over or release a public address; retrying")
                    }
                }
            }
            // A question that could not be sent says nothing about the holder.
            if self.ask(*address).is_ok() {
                holder.questions = holder.questions.saturating_add(1);
            }
        }
        self.holders = holders;
    }

    /// Starts or stops answering for an address.
    fn answer_for(&self, address: IpAddr, answers: bool) -> io::Result<()> {
        let (mut netlink, none) = (Netlink::default(), ForwardingTables::default());
        let entry =
            ForwardingTables { proxies: [(self.index, address)].into(), ..ForwardingTables::default() };
        if !answers {
            return match none.write(&entry, &mut netlink) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                result => result,
            };
        }
        tracing::warn!(%address, "the holder of a load balancer's address does not answer; taking over");
        entry.write(&none, &mut netlink)?;
        announce::announce(self.index, self.mac, address)?;
        ownership::stop_yielding(address)
    }

    fn ask(&self, address: IpAddr) -> io::Result<()> {
        match address {
            IpAddr::V4(target) => {
                let question = announce::arp_request(
                    self.mac,
                    self.source.ok_or(io::ErrorKind::Unsupported)?,
                    None,
                    target,
                );
                rustix::net::sendto(
                    &self.arp,
                    &question,
                    rustix::net::SendFlags::empty(),
                    &BroadcastAddress::on(self.index),
                )?;
            }
            IpAddr::V6(target) => {
                // The last option is the source's link-layer address (RFC 4861). The kernel adds the checksum.
                let question =
                    [&[SOLICITATION, 0, 0, 0, 0, 0, 0, 0][..], &target.octets(), &[1, 1], &self.mac.0]
                        .concat();
                let solicited_node =
                    Ipv6Addr::from_bits(0xff02 << 112 | 0x1_ff00_0000 | target.to_bits() & 0xff_ffff);
                rustix::net::sendto(
                    &self.icmp,
                    &question,
                    rustix::net::SendFlags::empty(),
                    &SocketAddrV6::new(solicited_node, 0, 0, self.index),
                )?;
            }
        }
        Ok(())
    }
}

fn lock(watched: &Mutex<Watched>) -> MutexGuard<'_, Watched> {
    watched.lock().unwrap_or_else(PoisonError::into_inner)
}
