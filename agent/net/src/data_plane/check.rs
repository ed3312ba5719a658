//! Tests the paths from this host to its peers, its gateways, its resolvers and its provider networks with real packets.
//!
//! Every test repeats its probes until they succeed or the time is up, so a lost packet or a late peer is no failure.

mod external;
mod provider_networks;
pub(super) mod tunnel;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use std::{io, thread};

use socket2::{Domain, Socket, Type};

use crate::data_plane::DataPlane;
use crate::error::{Error, ErrorContext as _};
use crate::kernel::namespace::in_namespace;

const PROBE_INTERVAL: Duration = Duration::from_millis(250);

/// Returns whether a check's time is up.
pub(super) type IsOver<'a> = &'a (dyn Fn() -> bool + Sync);

/// Another host that takes part in a check.
#[derive(Debug, Clone)]
pub struct CheckPeer {
    /// Name of the host.
    pub name: String,
    /// The peer's tunnel endpoint.
    pub tunnel_address: IpAddr,
    /// The address at which it accepts migrations.
    pub migration_address: SocketAddr,
}

/// A test that has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckFailure {
    /// The test: `tunnel`, `mtu`, `migration`, `gateway`, `dns` or `provider-network`.
    pub test: &'static str,
    /// The names of the hosts at the other end, for a test between hosts.
    pub peers: Vec<String>,
    /// The fault, and the next step.
    pub message: String,
}

impl CheckFailure {
    fn new(test: &'static str, peer: Option<&CheckPeer>, message: String) -> CheckFailure {
        CheckFailure { test, peers: peer.iter().map(|peer| peer.name.clone()).collect(), message }
    }

    /// Returns one failure for each distinct fault, with all its peers.
    pub(super) fn merged(failures: impl IntoIterator<Item = CheckFailure>) -> Vec<CheckFailure> {
        let mut merged: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for failure in failures {
            merged.entry((failure.test, failure.message)).or_default().extend(failure.peers);
        }
        merged.into_iter().map(|((test, message), peers)| CheckFailure { test, peers, message }).collect()
    }
}

impl DataPlane {
    /// Runs all tests at once, until they have passed or `is_over` holds. The peers must run theirs at the same time. This host answers
    /// them until [`DataPlane::end_check`].
    pub fn check(&self, peers: &[CheckPeer], underlay_mtu: u32, is_over: IsOver<'_>) -> Vec<CheckFailure> {
        let outcomes = thread::scope(|scope| {
            let tests = [
                ("tunnel", scope.spawn(|| self.check_tunnels(peers, underlay_mtu, is_over))),
                ("migration", scope.spawn(|| check_migration_ports(peers, is_over))),
                (provider_networks::TEST, scope.spawn(|| self.check_provider_networks(is_over))),
                ("gateway", scope.spawn(|| self.check_outside(|_| external::check_gateways(is_over)))),
                (
                    "dns",
                    scope.spawn(|| {
                        self.check_outside(|resolvers| external::check_resolvers(resolvers, is_over))
                    }),
                ),
            ];
            tests.map(|(test, thread)| {
                (test, thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            })
        });
        CheckFailure::merged(outcomes.into_iter().flat_map(|(test, outcome)| {
            outcome.unwrap_or_else(|error| {
                vec![CheckFailure::new(test, None, format!("The {test} test could not run: {error}."))]
            })
        }))
    }

    /// Runs a test in the namespace from which guests' packets leave the host, if they do. It gets the guests' resolvers.
    fn check_outside(
        &self,
        test: impl FnOnce(&[IpAddr]) -> io::Result<Vec<CheckFailure>> + Send,
    ) -> Result<Vec<CheckFailure>, Error> {
        let (path, resolvers) = match (&self.edge, self.uplink.path()) {
            (Some(edge), _) => {
                edge.ensure().map(|()| (edge.namespace.path(), edge.provider.resolvers.clone()))?
            }
            (None, Some(path)) => (path, self.uplink.upstream_resolvers()),
            (None, None) => return Ok(Vec::new()),
        };
        in_namespace(&path, || test(&resolvers).with_action(|| "send probes".to_owned()))
    }
}

/// Connects from the caller's own namespace, as migrations do.
fn check_migration_ports(peers: &[CheckPeer], is_over: IsOver<'_>) -> Result<Vec<CheckFailure>, Error> {
    let sockets = peers.iter().map(|peer| {
        Ok((
            peer,
            Socket::new(Domain::for_address(peer.migration_address), Type::STREAM.nonblocking(), None)?,
        ))
    });
    let sockets = sockets.collect::<io::Result<Vec<_>>>().with_action(|| "open a socket".to_owned())?;
    // Repeating the call reports the outcome of an attempt, or starts the next one.
    let failed =
        probe(sockets, is_over, |(peer, socket)| socket.connect(&peer.migration_address.into()).is_ok());
    let failure = |(peer, _): (&CheckPeer, Socket)| {
        let port = peer.migration_address.port();
        CheckFailure::new(
            "migration",
            Some(peer),
            format!("The migration port does not answer. Allow TCP port {port} between the hosts."),
        )
    };
    Ok(failed.into_iter().map(failure).collect())
}

/// Repeats `has_passed` for each target until it holds, and returns the targets that are left when the time is up.
fn probe<T>(mut targets: Vec<T>, is_over: IsOver<'_>, mut has_passed: impl FnMut(&T) -> bool) -> Vec<T> {
    loop {
        targets.retain(|target| !has_passed(target));
        if targets.is_empty() || is_over() {
            return targets;
        }
        thread::sleep(PROBE_INTERVAL);
    }
}

/// Returns a non-blocking UDP socket for the IP version of `peer`.
fn udp_socket(peer: IpAddr) -> io::Result<Socket> {
    Socket::new(Domain::for_address((peer, 0).into()), Type::DGRAM.nonblocking(), None)
}
