//! A tracked connection, and the verdict on it.

use std::net::IpAddr;

use crate::network::IcmpType;

pub(crate) const ICMP: u8 = 1;
pub(crate) const TCP: u8 = 6;
pub(crate) const UDP: u8 = 17;
pub(crate) const ICMP_V6: u8 = 58;
pub(crate) const SMTP_PORT: u16 = 25;

/// A connection, in the direction in which it was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Connection {
    pub(crate) from: IpAddr,
    /// The destination after NAT of public and virtual addresses.
    pub(crate) to: IpAddr,
    /// The source after NAT, if the connection leaves the network.
    pub(crate) leaves_as: Option<IpAddr>,
    /// The destination before NAT: a public address, a balancer's address, or a resolver address that the agent serves.
    pub(crate) original_destination: Option<IpAddr>,
    pub(crate) protocol: u8,
    /// The destination port before NAT.
    pub(crate) port: Option<u16>,
    /// The destination port after NAT, which differs only behind a balancer.
    pub(crate) target_port: Option<u16>,
    /// Whether the other end has replied.
    pub(crate) is_answered: bool,
    /// Whether it may have come through the front of a load balancer.
    pub(crate) has_return_path: bool,
    pub(crate) icmp: Option<IcmpType>,
}

/// The fate of a tracked connection after a change of the rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Allow,
    /// Drops the connection's packets until the rules allow it again.
    Revoke,
    /// Deletes the conntrack entry, whose NAT is stale, so that the next packet starts a new connection.
    Forget,
}
