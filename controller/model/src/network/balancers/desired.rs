//! Load balancers as hosts apply them.

use std::net::IpAddr;

use rempart_api::load_balancer::{Frontend, FrontendProtocol, HealthCheck};
use uuid::Uuid;

use super::members::{Balancer, Member, checked_port, port};
use crate::core::state::State;
use crate::network::desired::PlacedNic;

/// A load balancer on a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredBalancer {
    /// Uid of the balancer.
    pub uid: Uuid,
    /// The name under which guests resolve it.
    pub hostname: String,
    /// The virtual addresses.
    pub addresses: Vec<IpAddr>,
    /// Uids of the security groups that admit clients; empty if all are admitted.
    pub groups: Vec<Uuid>,
    /// The ports on which it accepts connections.
    pub frontends: Vec<DesiredFrontend>,
    /// Present if it is public, and has a host.
    pub front: Option<DesiredFront>,
}

/// The entrance of a public balancer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredFront {
    /// The public addresses, each with the virtual address that it maps to.
    pub public_addresses: Vec<(IpAddr, IpAddr)>,
    /// The tunnel addresses of the hosts that have the front, the holder first.
    pub hosts: Vec<IpAddr>,
    /// The position of this host among them.
    pub position: Option<usize>,
}

/// A port of a balancer, with the members that may serve it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredFrontend {
    /// IANA protocol numbers.
    pub protocols: Vec<u32>,
    /// The port that clients connect to.
    pub port: u16,
    /// The port on which the members listen.
    pub target_port: u16,
    /// The addresses of the members whose instances are started, healthy or not.
    pub members: Vec<IpAddr>,
    /// The port to check, and the other settings of the health check.
    pub check: Option<(u16, HealthCheck)>,
}

impl State {
    pub(in crate::network) fn desired_balancer(
        &self,
        balancer: &Balancer<'_>,
        nics: &[PlacedNic<'_>],
        host: &str,
    ) -> DesiredBalancer {
        let frontend = |frontend: &Frontend| {
            let started =
                self.frontend_members(balancer, frontend, nics).into_iter().filter(Member::is_started);
            DesiredFrontend {
                protocols: protocol_numbers(frontend.protocol).to_vec(),
                port: port(frontend.port),
                target_port: port(frontend.target_port()),
                members: started.flat_map(|member| member.addresses).collect(),
                check: checked_port(frontend).zip(frontend.target.health_check),
            }
        };
        let hosts = balancer
            .object
            .front_hosts()
            .iter()
            .filter_map(|name| Some((name, self.network_settings(name)?.tunnel_address)));
        let front = DesiredFront {
            public_addresses: balancer.public_addresses.clone(),
            hosts: hosts.clone().map(|(_, address)| address).collect(),
            position: hosts.into_iter().position(|(name, _)| name == host),
        };
        DesiredBalancer {
            front: Some(front).filter(|front| !front.hosts.is_empty() && !front.public_addresses.is_empty()),
            uid: balancer.object.uid,
            hostname: balancer.object.urn.name().to_owned(),
            addresses: balancer.addresses.to_vec(),
            groups: balancer.groups.iter().filter_map(|group| Some(self.get(group)?.uid)).collect(),
            frontends: balancer.spec.frontends.iter().map(frontend).collect(),
        }
    }
}

/// Returns the IANA numbers of a frontend's protocols.
pub(crate) const fn protocol_numbers(protocol: FrontendProtocol) -> &'static [u32] {
    match protocol {
        FrontendProtocol::Tcp => &[6],
        FrontendProtocol::Udp => &[17],
        FrontendProtocol::Both => &[6, 17],
    }
}
