//! The public addresses of a host, which its edge serves if it has a provider interface, and otherwise its uplink.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::DataPlane;
use crate::edge::Edge;
use crate::error::Error;

impl DataPlane {
    /// Returns the public addresses that the kernel delivers to networks, or may start to at any moment as a standby.
    ///
    /// # Errors
    /// When the kernel cannot be read.
    pub fn public_addresses(&self) -> Result<BTreeSet<IpAddr>, Error> {
        self.edge.as_ref().map_or_else(|| self.uplink.public_addresses(), Edge::public_addresses)
    }

    /// Stops answering for `addresses`, even if their network cannot be removed yet.
    ///
    /// # Errors
    /// When the kernel refuses the change.
    pub fn withdraw(&self, addresses: &BTreeSet<IpAddr>) -> Result<(), Error> {
        self.edge.as_ref().map_or_else(|| self.uplink.withdraw(addresses), |edge| edge.withdraw(addresses))
    }

    /// Makes other hosts yield `addresses`, and resumes answering for every address that this host has yielded.
    ///
    /// # Errors
    /// When the kernel refuses a rule or a packet.
    pub fn claim(&self, addresses: &[IpAddr]) -> Result<(), Error> {
        self.edge.iter().try_for_each(|edge| edge.claim(addresses))
    }

    /// Takes the provider interface down and keeps it down until [`DataPlane::reconnect`]. The host then answers for no address
    /// there, including its own. Guests that use the host's uplink lose it. Bridged networks lose their links with the next
    /// [`DataPlane::repair_link`]. Other tenant networks keep working.
    ///
    /// # Errors
    /// When the kernel refuses the change.
    pub fn disconnect(&self) -> Result<(), Error> {
        self.provider_links.set_disconnected(true);
        self.edge.as_ref().map_or_else(|| self.uplink.disconnect(), Edge::disconnect)
    }

    /// Ends [`DataPlane::disconnect`]. Returns true if the host was disconnected: its networks must then be applied again.
    pub fn reconnect(&self) -> bool {
        self.provider_links.set_disconnected(false);
        self.edge.as_ref().map_or_else(|| self.uplink.reconnect(), Edge::reconnect)
    }
}
