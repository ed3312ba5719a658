//! Ownership of addresses on the external network: at most one host answers for a public address.
//!
//! A host whose agent is down, or cut off from the controllers, keeps its proxy entries after an address has moved. The new holder
//! therefore sends *claims*: announcements with a mark. A kernel rule on the old holder records the claimed address and drops
//! ARP requests and neighbour solicitations for it, so the old holder yields without its agent.
//!
//! Only an agent whose desired state is current may claim. Two claiming hosts would silence each other.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::atomic::Ordering;

use super::Edge;
use super::announce::{self, CLAIM_MARK, CLAIM_OPTION};
use crate::error::{Error, ErrorContext as _};
use crate::host::ProviderConfig;
use crate::kernel::links::{self, Link, LinkSettings, with_links};
use crate::kernel::namespace::in_namespace;
use crate::kernel::netlink::Netlink;
use crate::kernel::nft::nft;
use crate::kernel::tables::ForwardingTables;

/// The timeout bounds the effect of a stray claim. The holder repeats its claims well within it.
const YIELDED_SET: &str = "size 65536; flags dynamic, timeout; timeout 2m;";

impl ProviderConfig {
    /// Returns this host's own addresses on the external network.
    pub fn own_addresses(&self) -> BTreeSet<IpAddr> {
        self.addresses.iter().map(ipnet::IpNet::addr).collect()
    }

    /// Returns the addresses of the external network itself: gateways, resolvers, and network and broadcast addresses.
    pub fn reserved_addresses(&self) -> BTreeSet<IpAddr> {
        // Point-to-point prefixes have neither (RFC 3021, RFC 6164).
        let subnets = self.addresses.iter().filter(|net| net.prefix_len() + 1 < net.max_prefix_len());
        let broadcasts = subnets.clone().map(ipnet::IpNet::broadcast).filter(IpAddr::is_ipv4);
        let servers = self.gateways.iter().chain(&self.resolvers).copied();
        subnets.map(ipnet::IpNet::network).chain(broadcasts).chain(servers).collect()
    }

    /// Returns whether a guest may use `address`. Earlier releases allocated reserved addresses, too, and a resolver may be a guest.
    pub(super) fn is_assignable(&self, address: IpAddr) -> bool {
        let is_guest_resolver = self.resolvers.contains(&address) && !self.gateways.contains(&address);
        let is_reserved = self.reserved_addresses().contains(&address) && !is_guest_resolver;
        if is_reserved || self.own_addresses().contains(&address) {
            tracing::warn!(%address, "ignoring a public address that belongs to this host or its external network");
            return false;
        }
        true
    }
}

impl Edge {
    pub(crate) fn public_addresses(&self) -> Result<BTreeSet<IpAddr>, Error> {
        self.on_provider("read the public addresses", |netlink, _| {
            Ok(ForwardingTables::read(netlink)?
                .proxies
                .into_iter()
                .map(|(_, address)| address)
                .chain(self.standby.addresses())
                .collect())
        })
    }

    pub(crate) fn withdraw(&self, addresses: &BTreeSet<IpAddr>) -> Result<(), Error> {
        self.standby.withdraw(addresses);
        self.on_provider("withdraw public addresses", |netlink, link| {
            let mut proxies = ForwardingTables::read(netlink)?.proxies;
            proxies.retain(|(index, address)| *index == link.index && addresses.contains(address));
            ForwardingTables::default()
                .write(&ForwardingTables { proxies, ..ForwardingTables::default() }, netlink)
        })
    }

    pub(crate) fn claim(&self, addresses: &[IpAddr]) -> Result<(), Error> {
        self.on_provider("claim public addresses", |_, link| {
            nft("flush set netdev rempart yielded4\nflush set netdev rempart yielded6\n")?;
            let Some(mac) = link.settings.mac else { return Ok(()) };
            addresses.iter().try_for_each(|address| announce::claim(link.index, mac, *address))
        })
    }

    pub(crate) fn disconnect(&self) -> Result<(), Error> {
        // Waits for a concurrent `Edge::ensure`, and keeps later ones from bringing the interface up.
        let mut created = self.created.lock();
        *created = true;
        self.disconnected.store(true, Ordering::Release);
        self.on_provider("take the provider interface down", |netlink, link| {
            links::configure(netlink, link, LinkSettings { up: false, ..link.settings })
        })
    }

    pub(crate) fn reconnect(&self) -> bool {
        let mut created = self.created.lock();
        let was_disconnected = self.disconnected.swap(false, Ordering::AcqRel);
        *created &= !was_disconnected;
        was_disconnected
    }

    /// Runs `work` in the edge namespace. Returns the default value if the provider interface is not there.
    pub(crate) fn on_provider<T: Default + Send>(
        &self,
        action: &str,
        work: impl FnOnce(&mut Netlink, &Link) -> io::Result<T> + Send,
    ) -> Result<T, Error> {
        if !self.namespace.exists() {
            return Ok(T::default());
        }
        in_namespace(&self.namespace.path(), || {
            with_links(|netlink, links| match links.get(&self.provider.interface) {
                Some(link) => work(netlink, link),
                None => Ok(T::default()),
            })
            .with_action(|| action.to_owned())
        })
    }

    /// Installs the yield rules in the calling thread's namespace. The sets keep their elements across restarts of the agent.
    pub(super) fn install_yield_rules(&self) -> io::Result<()> {
        let interface = &self.provider.interface;
        let mac = with_links(|_, links| Ok(links.get(interface).and_then(|link| link.settings.mac)))?;
        let Some(mac) = mac else { return Ok(()) };
        let option =
            CLAIM_OPTION.into_iter().chain(CLAIM_MARK.0).fold(0, |bits, byte| bits << 8 | u64::from(byte));
        // `@th,64,128` is the target address of a neighbour solicitation or advertisement, `@th,256,64` its second option.
        nft(&format!(
            "add table netdev rempart
             add chain netdev rempart ownership
             flush chain netdev rempart ownership
             delete chain netdev rempart ownership
             table netdev rempart {{
               set held4 {{ type ipv4_addr; }}
               set held6 {{ typeof @th,64,128; }}
               set yielded4 {{ type ipv4_addr; {YIELDED_SET} }}
               set yielded6 {{ typeof @th,64,128; {YIELDED_SET} }}
               chain ownership {{
                 type filter hook ingress device \"{interface}\" priority 0; policy accept;
                 ether saddr {mac} accept
                 arp daddr ether {CLAIM_MARK} arp saddr ip @held4 update @yielded4 {{ arp saddr ip }}
                 arp operation request arp daddr ip @yielded4 drop
                 icmpv6 type nd-neighbor-advert @th,256,64 {option:#x} @th,64,128 @held6 update @yielded6 {{ @th,64,128 }}
                 icmpv6 type nd-neighbor-solicit @th,64,128 @yielded6 drop
               }}
             }}
             flush set netdev rempart held4
             flush set netdev rempart held6
            "
        ))?;
        hold(ForwardingTables::read(&mut Netlink::default())?.proxies.iter().map(|(_, address)| *address))
    }
}

/// Subjects `addresses` to the yield rules of the calling thread's namespace. Claims for other addresses are ignored.
pub(super) fn hold(addresses: impl Iterator<Item = IpAddr>) -> io::Result<()> {
    let add = |address| element("add", "held", address);
    let script: String = addresses.map(add).collect();
    if script.is_empty() { Ok(()) } else { nft(&script) }
}

/// Resumes answering for `addresses` despite earlier claims, and subjects them to later ones.
pub(super) fn stop_yielding(addresses: &[IpAddr]) -> io::Result<()> {
    // Deleting an element fails unless it exists.
    let commands = [("add", "held"), ("add", "yielded"), ("delete", "yielded")];
    nft(&String::from_iter(
        addresses.iter().flat_map(|address| commands.map(|(verb, set)| element(verb, set, *address))),
    ))
}

/// Returns the command that adds `address` to the set for its IP version, or deletes it there.
fn element(verb: &str, set: &str, address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => format!("{verb} element netdev rempart {set}4 {{ {address} }}\n"),
        IpAddr::V6(address) => {
            format!("{verb} element netdev rempart {set}6 {{ {:#x} }}\n", address.to_bits())
        }
    }
}
