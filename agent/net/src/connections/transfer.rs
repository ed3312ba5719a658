//! Copies a guest's tracked TCP and UDP connections to the host that it migrates to.
//!
//! Without its entry, a connection would be judged as a new one in the direction of its next packet, which security groups may deny.
//!
//! Only the client's host translates a balanced connection. The member's host tracks it as a direct one, so the entry changes its form
//! when a migration separates the two guests or brings them together. Likewise, only the host of a NAT gateway translates the connections
//! through it.

use std::collections::HashSet;
use std::io;
use std::net::IpAddr;

use crate::balancing::return_paths::host_marks;
use crate::kernel::connections::entries::{TrackedConnection, list, replace};
use crate::kernel::marks::{KINDS, REVOKED_MARK, TO_FRONT, TO_ROUTER};
use crate::kernel::netlink::Netlink;
use crate::network::{Network, Router};
use crate::routers::{RouteTables, RouterPath};

/// Returns the connections of `addresses` in the calling thread's namespace, in the form that their next host needs. `host` is this
/// host's tunnel address.
pub(crate) fn export(
    netlink: &mut Netlink,
    network: &Network,
    host: IpAddr,
    addresses: &[IpAddr],
) -> io::Result<Vec<TrackedConnection>> {
    let routes = RouteTables::of(network);
    let includes_guest = |routers: &[&Router]| routers.iter().any(|router| router.addresses == addresses);
    let is_own = |entry: &TrackedConnection| {
        let path = entry.router_path(network, &routes);
        entry.ends().iter().any(|end| addresses.contains(end))
            || includes_guest(&path.senders)
            || includes_guest(&path.receivers)
    };
    let mut entries = list(netlink, is_own)?;
    for entry in entries.iter_mut().filter(|entry| entry.mark & TO_ROUTER != 0) {
        (entry.translated, entry.mark) = (entry.original, entry.mark & REVOKED_MARK);
    }
    // From the next host, the way back to a front of this host leads through the tunnel.
    let through_tunnel = host_marks(network, host).remove(&host).unwrap_or_default();
    for entry in entries.iter_mut().filter(|entry| entry.mark & TO_FRONT != 0) {
        entry.mark = entry.mark & REVOKED_MARK | through_tunnel;
    }
    for entry in entries.iter_mut().filter(|entry| network.balancer_at(entry.original[1].ip()).is_some()) {
        let direct = TrackedConnection { original: entry.translated, ..entry.clone() };
        let [client, _] = entry.ends();
        if addresses.contains(&client)
            || network.subnet_block(client).is_none()
                && includes_guest(&entry.router_path(network, &routes).senders)
        {
            // The client leaves, or the router that it is behind. Its packets now arrive translated, and would collide with the old entry.
            replace(netlink, &direct)?;
        } else {
            *entry = direct;
        }
    }
    Ok(entries)
}

/// Creates the entries in the calling thread's namespace, replacing those that the guest's first packets or an earlier stay created.
pub(crate) fn import(
    netlink: &mut Netlink,
    network: &Network,
    host: IpAddr,
    entries: &[TrackedConnection],
) -> io::Result<()> {
    let is_redirected = |entry: &TrackedConnection| entry.original[1] != entry.translated[1];
    let key = |entry: &TrackedConnection| (entry.tcp_state.is_some(), entry.translated);
    let present = list(netlink, |entry| is_redirected(entry) || entry.mark & TO_FRONT != 0)?;
    let redirected: HashSet<_> =
        present.iter().chain(entries.iter().filter(|entry| is_redirected(entry))).map(key).collect();
    // A member that joins its client or its front must not replace their entry, which has the translation or the return path.
    let wanted = entries.iter().filter(|entry| is_redirected(entry) || !redirected.contains(&key(entry)));
    // Nor may a guest that joins its NAT gateway.
    let routes = RouteTables::of(network);
    let is_translated_here =
        |[from, to]: [IpAddr; 2]| routes.router_for(from, to).and_then(Router::local_nat).is_some();
    // A connection that leads back to this host, but to none of its fronts, has come through one of its routers.
    let own_mark = host_marks(network, host).remove(&host);
    wanted.filter(|entry| !is_translated_here(entry.ends())).try_for_each(|entry| {
        let mark =
            if Some(entry.mark & !REVOKED_MARK) == own_mark { entry.mark & REVOKED_MARK } else { entry.mark };
        replace(netlink, &TrackedConnection { mark, ..*entry })
    })
}

impl TrackedConnection {
    /// Returns the addresses of the client and of the server.
    fn ends(&self) -> [IpAddr; 2] {
        [self.original[0].ip(), self.translated[1].ip()]
    }

    fn router_path<'a>(&self, network: &Network, routes: &RouteTables<'a>) -> RouterPath<'a> {
        let ([from, to], dialled) = (self.ends(), self.original[1].ip());
        let is_external = self.mark & KINDS != 0 || dialled != to && network.balancer_at(dialled).is_none();
        if is_external { RouterPath::default() } else { routes.path(from, to) }
    }
}
