//! The desired state of a load balancer. Every host that carries its network gets the same value.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A load balancer for TCP and UDP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balancer {
    /// The balancer's identifier, from which its chains are named.
    pub uid: Uuid,
    /// The name under which guests resolve it.
    pub hostname: String,
    /// The virtual addresses, each within a subnet.
    pub addresses: Vec<IpAddr>,
    /// The security groups that admit clients. Without any, every client in the network is admitted.
    pub groups: Vec<Uuid>,
    /// The ports on which it accepts connections.
    pub frontends: Vec<Frontend>,
}

/// A port of a balancer, with the members that serve it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frontend {
    /// IANA protocol numbers: 6, 17, or both.
    pub protocols: Vec<u8>,
    /// The port that clients connect to.
    pub port: u16,
    /// The port on which the members listen.
    pub target_port: u16,
    /// The members' addresses. A connection goes to one of its own IP version.
    pub members: Vec<IpAddr>,
    /// The health check. Without one, every member gets connections.
    pub check: Option<HealthCheck>,
}

/// The settings of a health check, which opens a TCP connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthCheck {
    /// The member's port.
    pub port: u16,
    /// The time between two checks.
    pub interval_seconds: u32,
    /// The time within which the member must accept the connection.
    pub timeout_seconds: u32,
    /// The number of further attempts that must fail before the member is unhealthy.
    pub retries: u8,
}

impl Frontend {
    /// Returns the address and port at which each member is checked, with the settings.
    pub(crate) fn checks(&self) -> impl Iterator<Item = (SocketAddr, HealthCheck)> + '_ {
        self.members
            .iter()
            .filter_map(|member| Some((SocketAddr::new(*member, self.check?.port), self.check?)))
    }
}
