//! Answers for the public addresses of a load balancer while its holder does not.
//!
//! The standby asks for each address on the external network. The holder's kernel answers, so a restart of its agent moves nothing. Two
//! hosts that both answer do no harm, because their fronts choose the same members. The takeover therefore needs no controller and no
//! fence, and the standby never claims an address (`ownership.rs`): it steps back as soon as the holder answers again.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::net::{RecvFlags, SendFlags, recv, sendto};
use socket2::{Domain, Protocol, Socket, Type};

use super::announce;
use super::{Edge, ownership};
use crate::kernel::links::Link;
use crate::kernel::netlink::Netlink;
use crate::kernel::packet::BroadcastAddress;
use crate::kernel::tables::ForwardingTables;
use crate::network::mac::Mac;

/// The time between two questions.
const INTERVAL: Duration = Duration::from_millis(300);
/// The number of unanswered questions in a row after which the standby takes over.
const MAX_MISSES: u32 = 3;
/// The number of questions between two announcements of an address that this host has taken over.
const REPEAT_EVERY: u32 = 3;
/// The number of times in each interval that the sockets are read, so that the traffic of a busy link does not fill their buffers.
const READS: u32 = 6;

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
        self.0.lock().by_vni.remove(&vni);
    }

    /// Stops watching these addresses, in whichever network they are.
    pub(super) fn withdraw(&self, addresses: &BTreeSet<IpAddr>) {
        self.0.lock().by_vni.retain(|_, own| {
            own.retain(|address| !addresses.contains(address));
            !own.is_empty()
        });
    }

    pub(super) fn addresses(&self) -> BTreeSet<IpAddr> {
        self.0.lock().by_vni.values().flatten().copied().collect()
    }
}

impl Edge {
    /// Replaces the addresses of a network for which this host stands by. Runs in the edge's namespace, where `provider` is.
    pub(super) fn stand_by(&self, vni: u32, addresses: BTreeSet<IpAddr>, provider: &Link) -> io::Result<()> {
        if addresses.is_empty() {
            self.standby.forget(vni);
            return Ok(());
        }
        let mut watched = self.standby.0.lock();
        watched.by_vni.insert(vni, addresses);
        if !watched.is_running {
            let watcher = Watcher::open(provider, &self.provider.own_addresses())?;
            let shared = Arc::downgrade(&self.standby.0);
            // The new thread inherits the namespace.
            std::thread::Builder::new().name("standby".to_owned()).spawn(move || watcher.run(&shared))?;
            watched.is_running = true;
        }
        Ok(())
    }
}

/// The standby's knowledge of one address.
#[derive(Default)]
struct Holder {
    /// Questions since its last answer.
    questions: u32,
    has_answered: bool,
    /// Whether this host answers instead. Unknown at first, because an earlier agent may have taken over.
    is_replaced: Option<bool>,
}

struct Watcher {
    index: u32,
    mac: Mac,
    /// The edge's own IPv4 address. A proxy entry ignores questions from 0.0.0.0.
    source: Option<Ipv4Addr>,
    arp: Socket,
    icmp: Socket,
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
            arp,
            icmp,
            holders: BTreeMap::new(),
        })
    }

    fn run(mut self, shared: &Weak<Mutex<Watched>>) {
        while let Some(shared) = shared.upgrade() {
            // The lock keeps a network's update from overtaking a takeover of one of its addresses.
            let mut watched = shared.lock();
            watched.is_running = !watched.by_vni.is_empty();
            if !watched.is_running {
                return;
            }
            let addresses: BTreeSet<IpAddr> = watched.by_vni.values().flatten().copied().collect();
            self.holders.retain(|address, _| addresses.contains(address));
            if let Err(error) = self.act() {
                tracing::warn!(%error, "failed to take over or release a public address; retrying");
            }
            drop(watched);
            drop(shared);
            for address in addresses {
                // A question that could not be sent says nothing about the holder.
                let is_sent = self.ask(address).is_ok();
                self.holders.entry(address).or_default().questions += u32::from(is_sent);
                self.read_answers();
            }
            for _ in 0..READS {
                std::thread::sleep(INTERVAL / READS);
                self.read_answers();
            }
        }
    }

    fn read_answers(&mut self) {
        let (mut arp, mut icmp, mut answers) = ([0; 28], [0; 24], Vec::new());
        while let Ok((length, _)) = recv(&self.arp, &mut arp, RecvFlags::DONTWAIT) {
            // An ARP reply has its sender's address.
            answers.extend(
                (length == arp.len() && arp[7] == 2)
                    .then(|| IpAddr::from([arp[14], arp[15], arp[16], arp[17]])),
            );
        }
        while let Ok((length, _)) = recv(&self.icmp, &mut icmp, RecvFlags::DONTWAIT) {
            let target = icmp.last_chunk::<16>().filter(|_| length == icmp.len() && icmp[0] == ADVERTISEMENT);
            answers.extend(target.map(|target| IpAddr::from(*target)));
        }
        for address in answers {
            self.holders
                .entry(address)
                .and_modify(|holder| (holder.questions, holder.has_answered) = (0, true));
        }
    }

    /// Answers for the addresses whose holders are silent, and stops answering for the others.
    fn act(&mut self) -> io::Result<()> {
        let (mut netlink, none, mut taken) = (Netlink::default(), ForwardingTables::default(), Vec::new());
        for (address, holder) in &self.holders {
            let entry =
                ForwardingTables { proxies: [(self.index, *address)].into(), ..ForwardingTables::default() };
            if holder.questions >= MAX_MISSES {
                let is_new = holder.is_replaced != Some(true);
                // An announcement can be lost, and the kernel drops proxy entries when their link goes down.
                if is_new || holder.questions % REPEAT_EVERY == 0 {
                    entry.write(&none, &mut netlink)?;
                    self.announce(*address)?;
                }
                taken.extend(is_new.then_some(*address));
            } else if holder.has_answered && holder.is_replaced != Some(false) {
                match none.write(&entry, &mut netlink) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    result => result?,
                }
            }
        }
        if !taken.is_empty() {
            tracing::warn!(addresses = ?taken, "the holder of a load balancer does not answer; taking over");
            ownership::stop_yielding(&taken)?;
        }
        for holder in
            self.holders.values_mut().filter(|holder| holder.has_answered || holder.questions >= MAX_MISSES)
        {
            holder.is_replaced = Some(holder.questions >= MAX_MISSES);
        }
        Ok(())
    }

    fn announce(&self, address: IpAddr) -> io::Result<()> {
        match address {
            // Closing a packet socket takes milliseconds, which would add up with many addresses.
            IpAddr::V4(address) => self.request(address, address),
            IpAddr::V6(_) => announce::announce(self.index, self.mac, address),
        }
    }

    fn request(&self, source: Ipv4Addr, target: Ipv4Addr) -> io::Result<()> {
        let packet = announce::arp_request(self.mac, source, None, target);
        sendto(&self.arp, &packet, SendFlags::DONTWAIT, &BroadcastAddress::on(self.index))?;
        Ok(())
    }

    fn ask(&self, address: IpAddr) -> io::Result<()> {
        match address {
            IpAddr::V4(target) => self.request(self.source.ok_or(io::ErrorKind::Unsupported)?, target)?,
            IpAddr::V6(target) => {
                // The last option is the source's link-layer address (RFC 4861). The kernel adds the checksum.
                let question =
                    [&[SOLICITATION, 0, 0, 0, 0, 0, 0, 0][..], &target.octets(), &[1, 1], &self.mac.0]
                        .concat();
                let solicited_node =
                    Ipv6Addr::from_bits(0xff02 << 112 | 0x1_ff00_0000 | target.to_bits() & 0xff_ffff);
                sendto(
                    &self.icmp,
                    &question,
                    SendFlags::DONTWAIT,
                    &SocketAddrV6::new(solicited_node, 0, 0, self.index),
                )?;
            }
        }
        Ok(())
    }
}
