//! Whether a connection of an instance passes, and what decides:
//! `GET /providers/rempart.explain/v1/seca.compute/v1/{path of the instance}?to=web-2&port=443`.
//!
//! It is worked out from what the control plane knows; no packet is sent.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::network::Protocol;

/// A connection to ask about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Connection {
    /// An address, or the name of an instance of the same workspace.
    #[schemars(length(min = 1, max = 128))]
    pub to: String,
    /// `tcp` when absent.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub protocol: Option<Protocol>,
    /// Port of the other side; for TCP and UDP.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub port: Option<u16>,
    /// The other way round: the address `to`, outside of the cloud, connects to this port of the instance. `0.0.0.0` and `::` are anybody.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub inbound: bool,
}

impl Connection {
    /// The instance to ask about a connection between two ends, and what to ask. An address as `from` is one outside of the cloud.
    pub fn between<'a>(
        from: &'a str,
        to: &'a str,
        protocol: Option<Protocol>,
        port: Option<u16>,
    ) -> (&'a str, Connection) {
        let inbound = from.parse::<std::net::IpAddr>().is_ok();
        let (instance, other) = if inbound { (to, from) } else { (from, to) };
        (instance, Connection { to: other.to_owned(), protocol, port, inbound })
    }
}

/// What comes of a connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Trace {
    /// It is established, if somebody listens.
    pub passes: bool,
    /// What it meets on its way, in this order. The last one has decided.
    pub steps: Vec<TraceStep>,
}

/// Something that a connection meets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TraceStep {
    /// It lets the connection on.
    pub passes: bool,
    /// The resource that decides; absent where none does.
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none", default)]
    pub reference: Option<String>,
    /// In words.
    pub message: String,
}
