//! Decides which members get new connections, and which connections stay with their member.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};

use uuid::Uuid;

use super::proxy_addresses::{self, is_proxy};
use crate::network::connection::{Connection, TCP};
use crate::network::health::{Health, HealthResults};
use crate::network::{Backend, Balancer, Network};

/// Returns the members of a backend that get new connections.
///
/// These are the healthy ones. A member without a result stands in only if its IP version has no healthy member, so that a new
/// balancer works at once, and a new member gets no connection before it listens.
///
/// A proxy stands in even after a failed check, which may date from before its start.
pub(crate) fn members_in_service(backend: &Backend, results: &HealthResults) -> Vec<IpAddr> {
    let Some(check) = &backend.check else { return backend.members.clone() };
    let health = |member: &IpAddr| results.get(&check.key(*member));
    let healthy = backend.members.iter().filter(|member| health(member) == Some(&Health::Healthy));
    let served_versions: BTreeSet<bool> = healthy.map(IpAddr::is_ipv4).collect();
    let is_in_service = |member: &&IpAddr| match health(member) {
        Some(Health::Healthy) => true,
        Some(_) if !is_proxy(member) => false,
        _ => !served_versions.contains(&member.is_ipv4()),
    };
    backend.members.iter().filter(is_in_service).copied().collect()
}

/// The valid targets of a network's balanced connections.
pub(crate) struct MembersInService {
    /// The addresses and ports that get new connections, by balancer, protocol and frontend port.
    targets: HashMap<(Uuid, u8, u16), HashSet<SocketAddr>>,
    /// The addresses of all proxies, in service or not.
    proxies: HashSet<IpAddr>,
}

impl MembersInService {
    pub(crate) fn of(network: &Network, results: &HealthResults) -> MembersInService {
        let mut all = HashMap::new();
        for balancer in &network.balancers_for_guests() {
            for frontend in &balancer.frontends {
                let members = members_in_service(&frontend.backend, results).into_iter();
                let targets: HashSet<_> =
                    members.map(|member| SocketAddr::new(member, frontend.backend.target_port)).collect();
                let keys = frontend.protocols.iter().map(|protocol| (balancer.uid, *protocol, frontend.port));
                all.extend(keys.map(|key| (key, targets.clone())));
            }
        }
        MembersInService {
            targets: all,
            proxies: proxy_addresses::of(network).into_values().flatten().collect(),
        }
    }

    /// Returns whether a balanced connection stays with its member.
    ///
    /// An established TCP connection stays for as long as its frontend exists, which is how a member drains. A UDP flow or an
    /// unanswered SYN leaves a member that is out of service, so that its next packet reaches another.
    pub(crate) fn keep(&self, balancer: &Balancer, connection: &Connection) -> bool {
        let Some((port, target_port)) = connection.port.zip(connection.target_port) else { return false };
        // The connection has ended with its proxy. Its next packet now reaches another, which tells the client by a reset.
        if is_proxy(&connection.to) && !self.proxies.contains(&connection.to) {
            return false;
        }
        self.targets.get(&(balancer.uid, connection.protocol, port)).is_some_and(|targets| {
            (connection.protocol == TCP && connection.is_answered)
                || targets.contains(&SocketAddr::new(connection.to, target_port))
        })
    }
}
