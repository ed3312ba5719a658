//! The network policy for operators, and the addresses of controllers that it closes to guests.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::{fs, io};

use axum::http::Uri;
use rempart_api::fleet_network::FleetNetwork;
use rempart_model::{ServerAddresses, is_public};
use tokio::time::timeout;

use super::cluster::REPORT_TIMEOUT;
use super::{Caller, Service, ServiceError};

impl Service {
    /// Returns the network policy and its effect.
    ///
    /// # Errors
    /// A missing permission, or a control plane fault.
    pub async fn fleet_network(&self, caller: &Caller) -> Result<FleetNetwork, ServiceError> {
        self.sync_as_operator(caller).await?;
        Ok(self.inner.replica.state().fleet_network(crate::replica::now()))
    }

    /// Returns the addresses of the controller that listens for peers at `address`, or `None` if it does not respond.
    pub async fn addresses_of(&self, id: u64, address: &str) -> Option<ServerAddresses> {
        if id == self.inner.node.replica_id() {
            return self.own_addresses().ok();
        }
        timeout(REPORT_TIMEOUT, self.inner.forwarder.addresses(id, address)).await.ok()?
    }

    /// Reads this server's addresses from `/proc`, because the controller's sandbox has no netlink.
    pub(super) fn own_addresses(&self) -> io::Result<ServerAddresses> {
        // The second file does not exist if IPv6 is disabled.
        let (ipv4, ipv6) = (
            fs::read_to_string("/proc/net/fib_trie")?,
            fs::read_to_string("/proc/net/if_inet6").unwrap_or_default(),
        );
        let settings = &self.inner.settings;
        Ok(describe(&local_addresses(&ipv4, &ipv6), settings.http_listen, &settings.public_url))
    }
}

fn local_addresses(fib_trie: &str, if_inet6: &str) -> BTreeSet<IpAddr> {
    // Each leaf of the trie is an address, followed by its routes.
    let leaves = fib_trie.split("|-- ").filter(|leaf| leaf.contains("/32 host LOCAL"));
    let ipv4 = leaves.filter_map(|leaf| leaf.lines().next()?.parse().ok());
    let ipv6 = if_inet6
        .lines()
        .filter_map(|line| u128::from_str_radix(line.get(..32)?, 16).ok())
        .map(Ipv6Addr::from_bits);
    ipv6.filter(|own| !own.is_unicast_link_local())
        .map(IpAddr::V6)
        .chain(ipv4)
        .filter(|own| !own.is_loopback())
        .collect()
}

fn describe(local: &BTreeSet<IpAddr>, listen: SocketAddr, public_url: &str) -> ServerAddresses {
    let public: BTreeSet<IpAddr> = local.iter().copied().filter(|own| is_public(*own)).collect();
    let listens = |own: &&IpAddr| {
        **own == listen.ip() || (listen.ip().is_unspecified() && (listen.is_ipv6() || own.is_ipv4()))
    };
    let mut api: BTreeSet<_> =
        local.iter().filter(listens).map(|own| SocketAddr::new(*own, listen.port())).collect();
    // An API on the loopback interface is served by a reverse proxy on this server.
    let port = |url: Uri| url.port_u16().unwrap_or(if url.scheme_str() == Some("http") { 80 } else { 443 });
    if let Some(port) =
        public_url.parse().ok().map(port).filter(|port| listen.ip().is_loopback() && *port != listen.port())
    {
        api.extend(public.iter().map(|own| SocketAddr::new(*own, port)));
    }
    ServerAddresses { public, api }
}

#[test]
fn public_addresses_and_api_endpoints_are_found() {
    let trie = "|-- 10.0.0.1\n /32 host LOCAL\n|-- 127.0.0.1\n /32 host LOCAL\n|-- 192.0.2.7\n /32 host LOCAL\n|-- 192.0.2.255\n /32 link BROADCAST\n";
    let local = local_addresses(
        trie,
        "20010db8000000000000000000000007 02 40 00 80 eth0\nfe800000000000000000000000000007 02 40 20 80 eth0\n",
    );
    for (listen, url, api) in [
        ("0.0.0.0:8443", "https://balancer.example", "{10.0.0.1:8443, 192.0.2.7:8443}"),
        ("127.0.0.1:8080", "https://cloud.example", "{192.0.2.7:443, [2001:db8::7]:443}"),
    ] {
        let found = describe(&local, listen.parse().expect("an address"), url);
        assert_eq!(
            format!("{:?} {:?}", found.public, found.api),
            format!("{{192.0.2.7, 2001:db8::7}} {api}")
        );
    }
}
