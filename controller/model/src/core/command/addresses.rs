//! A host's report of its addresses on the external network, as it is in the log.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// See [`super::Command::HostAddresses`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HostAddressesCommand {
    /// Name of the host, from its credential.
    pub host: String,
    /// The host's own addresses.
    pub own: BTreeSet<IpAddr>,
    /// Gateways, resolvers, and network and broadcast addresses of its external network.
    pub reserved: BTreeSet<IpAddr>,
    /// Public addresses that it answers for. None keeps the previous report.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub public: Option<BTreeSet<IpAddr>>,
}
