//! The results of the health checks of load balancers.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// The result of a member's health check, after its retries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Health {
    /// The member accepted the connection, and the request if there is one.
    Healthy,
    /// Nothing listens on the port.
    Refused,
    /// The member did not answer in time, or has no route.
    Unresponsive,
    /// The answer to the HTTP request is an error, or is not HTTP.
    Failing,
}

/// The identity of one member's health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CheckKey {
    /// The address and port that are checked.
    pub target: SocketAddr,
    /// See [`crate::HealthCheck::id`].
    pub id: u64,
}

/// The results of a network's health checks. Those without a result yet are absent.
pub type HealthResults = BTreeMap<CheckKey, Health>;
