//! The part of the installation's network policy that concerns a host as a whole, rather than one of its networks.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// The controllers' instructions for the external traffic of all guests.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostPolicy {
    /// Whether guests use the host's own uplink if it has no provider interface.
    pub host_uplink: bool,
    /// The public addresses of hosts and controllers, which guests must not connect to.
    pub servers: BTreeSet<IpAddr>,
    /// The TCP endpoints of the API, which stay open although their addresses are closed.
    pub api: BTreeSet<SocketAddr>,
}

/// The current policy of a data plane.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedPolicy(Arc<Mutex<Arc<HostPolicy>>>);

impl SharedPolicy {
    pub(crate) fn get(&self) -> Arc<HostPolicy> {
        self.0.lock().clone()
    }

    pub(crate) fn set(&self, policy: HostPolicy) {
        *self.0.lock() = Arc::new(policy);
    }
}
