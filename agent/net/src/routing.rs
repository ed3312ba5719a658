//! The routes of a network on this host.
//!
//! A guest's address is routed to its tap, or to the host that runs the guest. Other addresses of the network are unreachable, as is
//! any destination without an egress route.

use std::collections::{BTreeMap, HashSet};
use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;

use crate::balancing::return_paths::ReturnPaths;
use crate::balancing::{check_sources, proxy_addresses};
use crate::kernel::links::Link;
use crate::kernel::tables::{ForwardingTables, GATEWAY_V6, NextHop};
use crate::network::mac::{Mac, VethEnd};
use crate::network::reserved::{EDGE, HOST, HOST_V6, LOOPBACK, RESOLVERS, TUNNEL, WAN};
use crate::network::{LocalNic, Network, Router};

/// Computes the desired tables of a network that has the devices `links`.
pub(crate) fn tables(network: &Network, links: &BTreeMap<String, Link>) -> ForwardingTables {
    let mut tables = ForwardingTables::default();
    let index = |name: &str| links.get(name).map(|link| link.index);
    if let Some(wan) = index(WAN) {
        tables.neighbours.insert((wan, EDGE.into()), Mac::of_pair(network.vni, VethEnd::Edge));
        let out =
            network.subnets.iter().flat_map(|subnet| &subnet.routes).map(|route| route.destination.trunc());
        let hop = NextHop::Router(wan, EDGE.into());
        tables.routes.extend(out.chain(RESOLVERS.map(IpNet::from)).map(|destination| (destination, hop)));
    }
    // Inserted after the egress routes to override them: packets for the network's own blocks never leave it.
    for block in &network.blocks {
        tables.routes.insert(block.trunc(), NextHop::Unreachable);
    }
    if let Some(loopback) = index(LOOPBACK) {
        let own = [IpAddr::V4(HOST), IpAddr::V6(HOST_V6)];
        tables.addresses.extend(own.map(|address| (loopback, IpNet::from(address))));
        add_gateways(&mut tables, network, loopback, index(TUNNEL));
    }
    for nic in &network.nics {
        let Some(tap) = index(&nic.tap()) else { continue };
        tables.addresses.extend(IpNet::new(GATEWAY_V6.into(), 64).ok().map(|address| (tap, address)));
        for address in &nic.addresses {
            tables.routes.insert(IpNet::from(*address), NextHop::Device(tap));
            tables.neighbours.insert((tap, *address), nic.mac);
        }
    }
    let proxies = proxy_addresses::of(network);
    if let Some(link) = links.get(TUNNEL)
        && let Some(own) = link.tunnel
    {
        let tunnel = link.index;
        // A tunnel uses one IP version, so hosts with the other version are unreachable.
        let standby = network.nics.iter().filter(|nic| nic.standby);
        // Inserted after the routes to the taps, to override them.
        let standby = standby.filter_map(|nic| Some((nic.migration_peer?, &nic.addresses)));
        let remote = network.remote_nics.iter().map(|nic| (nic.host, &nic.addresses)).chain(standby);
        let remote = remote.map(|(host, addresses)| (host, addresses.as_slice()));
        // The replies to another host's health checks return to it.
        let mut checkers = if network.has_health_checks() {
            check_sources::by_host(network, own.local)
        } else {
            BTreeMap::new()
        };
        checkers.remove(&own.local);
        let remote = remote.chain(checkers.iter().map(|(host, sources)| (*host, sources.as_slice())));
        let fronts = network.front_hosts().filter(|host| *host != own.local);
        let remote = remote.chain(fronts.map(|host| (host, &[][..])));
        let others = proxies.iter().filter(|((_, host), _)| *host != own.local);
        let remote = remote.chain(others.map(|((_, host), addresses)| (*host, addresses.as_slice())));
        // Proxy ARP answers only for an address that has a route. No packet takes this one: it is translated or refused first.
        let virtual_addresses = network.balancers.iter().flat_map(|balancer| &balancer.addresses);
        tables
            .routes
            .extend(virtual_addresses.map(|address| (IpNet::from(*address), NextHop::Device(tunnel))));
        for (host, addresses) in remote.filter(|(host, _)| host.is_ipv4() == own.local.is_ipv4()) {
            let mac = Mac::of_host(host);
            let router = router(mac);
            tables.tunnels.insert((tunnel, mac), host);
            tables.neighbours.insert((tunnel, router), mac);
            let routes =
                addresses.iter().map(|address| (IpNet::from(*address), NextHop::Router(tunnel, router)));
            tables.routes.extend(routes);
        }
    }
    let host = links.get(TUNNEL).and_then(|link| Some(link.tunnel?.local));
    // Inserted last, to override the routes into the tunnel.
    for (balancer, _) in network.local_fronts() {
        let Some(front) = index(&balancer.front_device()) else { continue };
        tables.neighbours.insert((front, router(Mac::FRONT)), Mac::FRONT);
        let hop = NextHop::Router(front, router(Mac::FRONT));
        let of_proxy = host.and_then(|host| proxies.get(&(balancer.uid, host))).into_iter().flatten();
        tables
            .routes
            .extend(balancer.addresses.iter().chain(of_proxy).map(|address| (IpNet::from(*address), hop)));
    }
    add_routers(&mut tables, network, links);
    tables
}

/// Adds the neighbours that stand for routers, and the entries of the main table that their destinations need.
fn add_routers(tables: &mut ForwardingTables, network: &Network, links: &BTreeMap<String, Link>) {
    let Some((tunnel, own)) = links.get(TUNNEL).and_then(|link| Some((link.index, link.tunnel?.local)))
    else {
        return;
    };

    for target in &network.routers {
        let (mac, nic) = (Mac::of_router(target.uid), network.nic_of(target));
        if let Some((nic, tap)) = nic.and_then(|nic| Some((nic, links.get(&nic.tap())?))) {
            tables.neighbours.insert((tap.index, router(mac)), nic.mac);
        }
        let host = nic.and_then(|nic| nic.migration_peer).unwrap_or(target.host);
        if host != own && host.is_ipv4() == own.is_ipv4() {
            tables.tunnels.insert((tunnel, mac), host);
            tables.neighbours.insert((tunnel, router(mac)), mac);
        }
    }
    for destination in network.custom_routes().map(|route| route.destination.trunc()) {
        let hop = match links.get(WAN) {
            // Proxy ARP answers only for an address that has a route.
            _ if network.encloses(destination) => NextHop::Device(tunnel),
            // Only the replies to clients of public addresses take this route. They must not depend on the router.
            Some(wan) => NextHop::Router(wan.index, EDGE.into()),
            None => continue,
        };
        tables.routes.entry(destination).or_insert(hop);
    }
}

/// Computes the next hop of each return path and of each router, by its mark. `host` is this host's tunnel address.
pub(crate) fn by_mark(
    network: &Network,
    host: IpAddr,
    links: &BTreeMap<String, Link>,
) -> BTreeMap<u32, NextHop> {
    let paths = ReturnPaths::of(network, host);
    let hosts = paths.hosts.iter().map(|(mark, host)| (mark, TUNNEL, Mac::of_host(*host)));
    let fronts = paths.fronts.iter().map(|(mark, device)| (mark, device.as_str(), Mac::FRONT));
    let hop = |(mark, device, mac): (&u32, &str, Mac)| {
        Some((*mark, NextHop::Router(links.get(device)?.index, router(mac))))
    };
    let to_router = |(target, mark): (&Router, u32)| {
        let next =
            if target.local_nat().is_some() { EDGE.into() } else { router(Mac::of_router(target.uid)) };
        Some((mark, NextHop::Router(links.get(&network.device_to(target))?.index, next)))
    };
    hosts
        .chain(fronts)
        .filter_map(hop)
        .chain(network.marked_routers().into_iter().filter_map(to_router))
        .collect()
}

/// Returns the link-local next-hop address of another host, a front or a router, derived from its MAC address.
pub(crate) fn router(Mac([a, b, c, d, e, f]): Mac) -> IpAddr {
    IpAddr::from([0xfe, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, a, b, c, d, e, f])
}

/// Returns the IPv4 router that DHCP gives a NIC: the lowest address of its subnet that its guest does not have itself.
///
/// Another guest may have that address. The host answers ARP for it either way, so all packets go to the host.
pub(crate) fn gateway(network: &Network, nic: &LocalNic) -> Option<Ipv4Addr> {
    let address = nic.addresses.iter().find(|address| address.is_ipv4())?;
    let IpNet::V4(block) = network.subnet_block(*address)? else { return None };
    let guest = || network.nics.iter().filter(|other| other.hostname == nic.hostname);
    block.hosts().find(|router| !guest().any(|nic| nic.addresses.contains(&IpAddr::V4(*router))))
}

/// Makes the host answer ARP for every router address, whether or not a running guest has it.
///
/// The host takes the addresses that no NIC has. For the others it relies on proxy ARP, which needs a route. A NIC's own route
/// disappears with its tap, possibly while the agent is down, so a less specific route backs it up. That route leads into the
/// tunnel device, which has no neighbour for it and reports the host as unreachable.
fn add_gateways(tables: &mut ForwardingTables, network: &Network, loopback: u32, tunnel: Option<u32>) {
    let remote = network.remote_nics.iter().flat_map(|nic| &nic.addresses);
    let remote = remote.chain(network.balancers.iter().flat_map(|balancer| &balancer.addresses));
    let taken: HashSet<&IpAddr> = network.nics.iter().flat_map(|nic| &nic.addresses).chain(remote).collect();
    let blocks = network.subnets.iter().flat_map(|subnet| &subnet.blocks);
    let lowest = blocks.filter_map(|block| block.hosts().next().filter(IpAddr::is_ipv4));
    let leased = network.nics.iter().filter_map(|nic| gateway(network, nic)).map(IpAddr::V4);
    for router in lowest.chain(leased) {
        if taken.contains(&router) {
            tables.routes.extend(IpNet::from(router).supernet().zip(tunnel.map(NextHop::Device)));
        } else {
            tables.addresses.insert((loopback, router.into()));
        }
    }
}
