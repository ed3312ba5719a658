//! The network options of a new instance.

use std::net::IpAddr;

use rempart_api::{Kind, Urn, workflow};

use crate::plumbing::argument;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::session::Session;
use crate::plumbing::workflow::name_beside;

/// Network options of `run` and `backup restore`. `--network` itself is a global option.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct NetworkOptions {
    /// Security group of the NIC; may be repeated (default: "default", created if needed with SSH and ping allowed)
    #[arg(long = "security-group", value_name = "NAME", value_parser = argument::target)]
    security_groups: Vec<String>,
    /// Allocate a public IPv4 address
    #[arg(long)]
    public_ip: bool,
    /// Address of the NIC in its network; may be repeated (default: chosen by the server)
    #[arg(long = "address", value_name = "ADDRESS")]
    addresses: Vec<IpAddr>,
    /// Create the instance without a NIC
    #[arg(long, conflicts_with_all = ["security_groups", "public_ip", "addresses"])]
    no_network: bool,
}

impl NetworkOptions {
    /// Returns whether any option requires a NIC.
    pub(crate) fn need_nic(&self) -> bool {
        self.public_ip || !self.security_groups.is_empty() || !self.addresses.is_empty()
    }

    /// Returns the options as a workflow on `instance` takes them.
    pub(crate) fn request(&self, session: &Session<'_>, instance: &Urn) -> Result<workflow::NetworkOptions> {
        if self.no_network && session.settings.network.is_some() {
            return Err(Failure::usage("--network and --no-network are mutually exclusive"));
        }
        let group_name = |group: &String| name_beside(session, instance, Kind::SecurityGroup, group);
        let options = workflow::NetworkOptions {
            none: self.no_network,
            name: session.settings.network.clone(),
            security_groups: self.security_groups.iter().map(group_name).collect::<Result<_>>()?,
            public_ip: self.public_ip,
            addresses: self.addresses.iter().map(IpAddr::to_string).collect(),
        };
        Ok(options)
    }
}
