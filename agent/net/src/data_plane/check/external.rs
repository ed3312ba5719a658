//! Tests the gateways and the resolvers of the calling thread's namespace.

use std::io;
use std::net::{IpAddr, UdpSocket};

use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};

use super::{CheckFailure, IsOver, probe, udp_socket};
use crate::kernel::namespace::ip;

const DISCARD_PORT: u16 = 9;

/// Tests that each default gateway answers ARP or neighbour discovery. Many routers ignore pings.
pub(super) fn check_gateways(is_over: IsOver<'_>) -> io::Result<Vec<CheckFailure>> {
    let list =
        |version: &str| ip(&[version, "route", "show", "default", "table", "all", "type", "unicast"], "");
    let routes = list("-4")? + &list("-6")?;
    if routes.is_empty() {
        let message = "Guests have no default route. Add one on the host, or set provider-gateways for a provider interface.";
        return Ok(vec![CheckFailure::new("gateway", None, message.to_owned())]);
    }
    // Each next hop reads "via ADDRESS dev DEVICE".
    let words: Vec<&str> = routes.split_whitespace().collect();
    let gateways = words
        .windows(3)
        .filter(|hop| hop[1] == "dev")
        .filter_map(|hop| Some((hop[0].parse::<IpAddr>().ok()?, hop[2])));
    let silent = probe(gateways.collect(), is_over, |(gateway, device)| {
        is_reachable(*gateway, device).unwrap_or_default()
    });
    let message = |(gateway, device)| {
        format!(
            "The gateway {gateway} does not answer on {device}. Check its address, the VLAN, and the provider's MAC filter."
        )
    };
    Ok(silent.into_iter().map(|gateway| CheckFailure::new("gateway", None, message(gateway))).collect())
}

fn is_reachable(gateway: IpAddr, device: &str) -> io::Result<bool> {
    // Any packet makes the kernel verify its neighbour entry.
    let socket = udp_socket(gateway)?;
    socket.bind_device(Some(device.as_bytes()))?;
    let _ = UdpSocket::from(socket).send_to(&[], (gateway, DISCARD_PORT));
    let entry = ip(
        &["neighbour", "show", &gateway.to_string(), "dev", device, "nud", "reachable", "nud", "permanent"],
        "",
    )?;
    Ok(!entry.is_empty() || ip(&["link", "show", "dev", device], "")?.contains("NOARP"))
}

/// Tests that the resolver that guests use for each IP version answers a recursive query for the root zone.
pub(super) fn check_resolvers(resolvers: &[IpAddr], is_over: IsOver<'_>) -> io::Result<Vec<CheckFailure>> {
    if resolvers.is_empty() {
        return Ok(vec![CheckFailure::new(
            "dns",
            None,
            "Guests have no DNS resolver. Set guest-resolver in agent.toml.".to_owned(),
        )]);
    }
    let mut query = Packet::new_query(1);
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    query.questions.push(Question::new(Name::new_unchecked(""), TYPE::NS.into(), CLASS::IN.into(), false));
    let query = query.build_bytes_vec().map_err(io::Error::other)?;
    let used =
        [true, false].into_iter().filter_map(|is_ipv4| resolvers.iter().find(|own| own.is_ipv4() == is_ipv4));
    let sockets = used
        .map(|resolver| Ok((*resolver, UdpSocket::from(udp_socket(*resolver)?))))
        .collect::<io::Result<Vec<_>>>()?;
    let failed = probe(sockets, is_over, |(resolver, socket)| {
        let mut reply = [0; 1500];
        let length = socket
            .connect((*resolver, 53))
            .and_then(|()| socket.send(&query))
            .and_then(|_| socket.recv(&mut reply));
        Packet::parse(&reply[..length.unwrap_or_default()])
            .is_ok_and(|reply| matches!(reply.rcode(), RCODE::NoError | RCODE::NameError))
    });
    let message = |resolver| {
        format!(
            "The DNS resolver {resolver} does not resolve names for guests. Repair it, or set another guest-resolver in agent.toml."
        )
    };
    Ok(failed.into_iter().map(|(resolver, _)| CheckFailure::new("dns", None, message(resolver))).collect())
}
