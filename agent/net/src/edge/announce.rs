//! Announces the new location of a public address on the external network, by gratuitous ARP or an unsolicited neighbour
//! advertisement. Otherwise neighbours would keep sending to the old host for up to a minute after a move.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6};

use rustix::net::sockopt::{set_ipv6_multicast_hops, set_ipv6_multicast_loop};
use rustix::net::{AddressFamily, SendFlags, SocketType, ipproto, sendto, socket};

use crate::kernel::packet::BroadcastAddress;
use crate::network::mac::Mac;

/// Marks an announcement as a claim (see `ownership.rs`). Other stations ignore both places that carry it: the target hardware
/// address of an ARP request, and an unknown option of a neighbour advertisement.
pub(super) const CLAIM_MARK: Mac = Mac(*b"\x02rempt");

/// Header of that option: an experimental type (RFC 4727), and a length of 8 bytes.
pub(super) const CLAIM_OPTION: [u8; 2] = [253, 1];

/// Announces `address` from the device `index`, whose MAC address is `mac`, in the calling thread's namespace.
pub(super) fn announce(index: u32, mac: Mac, address: IpAddr) -> io::Result<()> {
    send(index, mac, address, None)
}

/// Announces `address` with the mark that makes other hosts yield it.
pub(super) fn claim(index: u32, mac: Mac, address: IpAddr) -> io::Result<()> {
    send(index, mac, address, Some(CLAIM_MARK))
}

fn send(index: u32, mac: Mac, address: IpAddr, mark: Option<Mac>) -> io::Result<()> {
    match address {
        IpAddr::V4(address) => arp(index, mac, address, mark),
        IpAddr::V6(address) => advertise(index, mac, address, mark),
    }
}

/// Sends a gratuitous ARP request (RFC 5227), which updates the neighbours' cache entries for `address`.
fn arp(index: u32, mac: Mac, address: Ipv4Addr, mark: Option<Mac>) -> io::Result<()> {
    let packet = arp_request(mac, address, mark, address);
    let socket = socket(AddressFamily::PACKET, SocketType::DGRAM, None)?;
    sendto(&socket, &packet, SendFlags::empty(), &BroadcastAddress::on(index))?;
    Ok(())
}

/// Builds an ARP request from `mac` and `source` for `target`. `mark` takes the place of the target's hardware address.
pub(super) fn arp_request(mac: Mac, source: Ipv4Addr, mark: Option<Mac>, target: Ipv4Addr) -> Vec<u8> {
    // Ethernet and IPv4, with addresses of 6 and 4 bytes; a request.
    let header = [0, 1, 8, 0, 6, 4, 0, 1];
    [&header[..], &mac.0, &source.octets(), &mark.map_or([0; 6], |mark| mark.0), &target.octets()].concat()
}

/// Sends an unsolicited neighbour advertisement (RFC 4861). The kernel adds the checksum.
fn advertise(index: u32, mac: Mac, address: Ipv6Addr, mark: Option<Mac>) -> io::Result<()> {
    const ADVERTISEMENT: u8 = 136;
    const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
    // Overrides existing neighbour cache entries.
    const OVERRIDE: u8 = 0x20;
    let mut packet = vec![ADVERTISEMENT, 0, 0, 0, OVERRIDE, 0, 0, 0];
    packet.extend(address.octets());
    // Target link-layer address option, 1 unit of 8 bytes long.
    packet.extend([2, 1]);
    packet.extend(mac.0);
    if let Some(mark) = mark {
        packet.extend(CLAIM_OPTION);
        packet.extend(mark.0);
    }
    let socket = socket(AddressFamily::INET6, SocketType::RAW, Some(ipproto::ICMPV6))?;
    set_ipv6_multicast_hops(&socket, 255)?;
    // A looped-back copy has no Ethernet header, and would pass for another host's claim.
    set_ipv6_multicast_loop(&socket, false)?;
    sendto(&socket, &packet, SendFlags::empty(), &SocketAddrV6::new(ALL_NODES, 0, 0, index))?;
    Ok(())
}
