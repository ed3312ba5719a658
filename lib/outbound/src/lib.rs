//! Protection against server-side request forgery, for URLs that a tenant or a foreign server has supplied.
//!
//! A client connects only to public addresses with TLS, or to explicitly allowed ones. A host name is checked on every resolution, by the
//! addresses that are then dialled. Redirects are disabled; to follow one, create a client for its URL. The environment cannot set a proxy.

mod proxy;

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{ClientBuilder, Url};

pub use proxy::{Proxy, ProxyError};

/// The globally routable blocks, except for [`SPECIAL`].
const UNICAST: &str = "0.0.0.0/0 2000::/3";
/// Private, local, reserved and documentation blocks, and those that embed an IPv4 address.
const SPECIAL: &str = "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 192.0.2.0/24 \
                       192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 224.0.0.0/3 2001::/23 \
                       2001:db8::/32 2002::/16 3fff::/20";

fn is_public(address: IpAddr) -> bool {
    let is_in =
        |blocks: &str| blocks.split(' ').flat_map(str::parse::<IpNet>).any(|block| block.contains(&address));
    is_in(UNICAST) && !is_in(SPECIAL)
}

/// The policy for the addresses that may be dialled.
#[derive(Clone)]
struct AddressPolicy {
    has_tls: bool,
    allowed: Arc<[IpNet]>,
    refusal: &'static str,
}

impl AddressPolicy {
    fn allows(&self, address: IpAddr) -> bool {
        self.has_tls && is_public(address) || self.allowed.iter().any(|network| network.contains(&address))
    }
}

impl Resolve for AddressPolicy {
    fn resolve(&self, name: Name) -> Resolving {
        let policy = self.clone();
        Box::pin(async move {
            let found = tokio::net::lookup_host((name.as_str(), 0)).await.into_iter().flatten();
            let permitted: Vec<_> = found.filter(|found| policy.allows(found.ip())).collect();
            if permitted.is_empty() {
                Err(policy.refusal.into())
            } else {
                Ok(Box::new(permitted.into_iter()) as Addrs)
            }
        })
    }
}

/// Returns the builder of a client for the scheme and host of `url`. Its requests fail with `refusal` if the host has no permitted address.
///
/// # Errors
/// `refusal`, if the host is a forbidden address itself.
pub fn client_for(
    url: &Url,
    allowed: &[IpNet],
    refusal: &'static str,
) -> Result<ClientBuilder, &'static str> {
    let policy = AddressPolicy { has_tls: url.scheme() == "https", allowed: allowed.into(), refusal };
    // An IP literal bypasses the resolver, so check it here. URL parsing has normalised its spelling.
    let address = url.host_str().unwrap_or_default().trim_matches(['[', ']']).parse();
    if address.is_ok_and(|address| !policy.allows(address)) {
        return Err(refusal);
    }
    let client = reqwest::Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none());
    // Plain HTTP must work on a system without CA certificates.
    let client = if policy.has_tls { client } else { client.tls_certs_only([]) };
    Ok(client.dns_resolver(policy))
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_special_block_is_lost_to_a_typing_error() {
        assert!(super::SPECIAL.split(' ').all(|block| block.parse::<ipnet::IpNet>().is_ok()));
    }
}
