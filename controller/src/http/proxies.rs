//! Finds the address of a client behind reverse proxies.
//!
//! A client can send any `X-Forwarded-For`, so the list is read from its end, and only as far as trusted proxies have written it.

use std::net::{IpAddr, SocketAddr};

use axum::http::HeaderMap;
use ipnet::IpNet;

/// Returns the address of the first party, from `peer` outwards, that is not a trusted proxy.
pub(super) fn client_address(peer: IpAddr, headers: &HeaderMap, proxies: &[IpNet]) -> IpAddr {
    let lines = headers.get_all("x-forwarded-for").iter().rev();
    let mut hops = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b',')).map_while(parse_hop);
    let mut client = peer.to_canonical();
    while proxies.iter().any(|network| network.contains(&client))
        && let Some(hop) = hops.next()
    {
        client = hop.to_canonical();
    }
    client
}

/// Parses an address, to which some proxies add the port.
fn parse_hop(bytes: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(bytes).ok()?.trim();
    text.parse().ok().or_else(|| Some(text.parse::<SocketAddr>().ok()?.ip()))
}

#[test]
fn only_what_trusted_proxies_have_written_is_believed() {
    let proxies = ["10.0.0.0/24".parse().unwrap()];
    for (peer, lines, expected) in [
        ("192.0.2.7", &["198.51.100.1"][..], "192.0.2.7"),
        ("::ffff:10.0.0.1", &[], "10.0.0.1"),
        ("10.0.0.1", &["forgé, 198.51.100.1, 192.0.2.7"], "192.0.2.7"),
        ("10.0.0.1", &["198.51.100.1", "[2001:db8::7]:4000, 10.0.0.2"], "2001:db8::7"),
        ("10.0.0.1", &["198.51.100.1, unknown"], "10.0.0.1"),
    ] {
        let mut headers = HeaderMap::new();
        for line in lines {
            headers.append("x-forwarded-for", line.as_bytes().try_into().unwrap());
        }
        assert_eq!(client_address(peer.parse().unwrap(), &headers, &proxies).to_string(), expected);
    }
}
