//! Reachability analysis for an instance's connections:
//! `GET /providers/rempart.explain/v1/seca.compute/v1/{path of the instance}?to=web-2&port=443`.
//!
//! The result is computed from the control plane's state; no packet is sent. For an inbound connection, a public address of the
//! workspace can replace the instance's name ([`name_in_path`]).

use std::net::{IpAddr, Ipv6Addr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::message::MessageId;
use crate::network::Protocol;

/// A connection to trace.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Connection {
    /// An address, or the name of an instance or a load balancer in the same workspace. `0.0.0.0` and `::` mean any external address.
    #[schemars(length(min = 1, max = 128))]
    pub to: String,
    /// Protocol; defaults to `tcp`.
    pub protocol: Option<Protocol>,
    /// Destination port, for TCP and UDP. When absent, the trace passes if any port is open, and lists the ports.
    pub port: Option<u16>,
    /// Reverses the direction: the address `to` connects to this port of the instance.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub inbound: bool,
}

impl Connection {
    /// Returns the instance and the query for tracing a connection between two endpoints.
    pub fn between<'a>(
        from: &'a str,
        to: &'a str,
        protocol: Option<Protocol>,
        port: Option<u16>,
    ) -> (&'a str, Connection) {
        let inbound = from.parse::<IpAddr>().is_ok();
        let (instance, other) = if inbound { (to, from) } else { (from, to) };
        (instance, Connection { to: other.to_owned(), protocol, port, inbound })
    }
}

/// Returns the name that stands for an instance or a public address in the path of a trace.
///
/// Names have no colons, so an IPv6 address is written as eight groups with hyphens.
pub fn name_in_path(target: &str) -> String {
    match target.parse::<Ipv6Addr>() {
        Ok(address) => address.segments().map(|group| format!("{group:x}")).join("-"),
        Err(_) => target.to_owned(),
    }
}

/// Returns the address that a name from [`name_in_path`] stands for, if any.
pub fn address_in_path(name: &str) -> Option<IpAddr> {
    name.replace('-', ":").parse().ok()
}

/// The result of a trace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Trace {
    /// The connection is established if a program listens. False if it is blocked, and also if the outcome is unknown.
    pub passes: bool,
    /// The checks along the path, in order. The last one determines the result.
    pub steps: Vec<TraceStep>,
}

/// One check along the path of a connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TraceStep {
    /// Whether this step allows the connection.
    pub passes: bool,
    /// The resource that determines the outcome, if any.
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none", default)]
    pub reference: Option<String>,
    /// Description. It starts with `unknown: ` if the control plane cannot determine the outcome of this step.
    pub message: String,
    /// The id of `message`, for its translation.
    #[serde(rename = "messageId", skip_serializing_if = "Option::is_none", default)]
    pub message_id: Option<MessageId>,
    /// In the last step of a trace for any external address: the CIDR blocks for which the connection passes, if it passes only for some.
    #[serde(rename = "onlyFor", skip_serializing_if = "<[String]>::is_empty", default)]
    pub only_for: Box<[String]>,
}

impl Trace {
    /// Returns whether the connection passes for some external addresses, but not for all.
    pub fn is_restricted(&self) -> bool {
        self.steps.last().is_some_and(|step| !step.only_for.is_empty())
    }

    /// Returns whether nothing is known to block the connection, but it cannot be confirmed either.
    pub fn is_unknown(&self) -> bool {
        self.steps.last().is_some_and(TraceStep::is_unknown)
    }
}

impl TraceStep {
    /// Prefix of the message of a step whose outcome is unknown.
    pub const UNKNOWN: &str = "unknown: ";

    /// Returns whether the control plane cannot determine the outcome of this step.
    pub fn is_unknown(&self) -> bool {
        self.message.starts_with(Self::UNKNOWN)
    }
}
