//! A storage network, on which each host reaches Ceph from an address of its own, so that it can be fenced.
//!
//! ```text
//!   host 1: 192.168.71.1 ── storage ──┐         ┌── storage ── host 2: 192.168.71.2
//!                                     bridge: 192.168.71.100, with Ceph's daemons
//! ```

use std::mem::ManuallyDrop;
use std::path::{Path, PathBuf};

use crate::ceph::{Ceph, CephRelease};
use crate::external_network::{ExternalNetwork, create_bridged_namespace, ip, remove_namespace};
use crate::forwarder::{Forwarder, in_namespace};

/// The storage network, as a network namespace. Removed on drop.
pub struct StorageNetwork {
    namespace: PathBuf,
}

impl StorageNetwork {
    /// The address of Ceph's daemons.
    pub const CEPH_ADDRESS: &str = "192.168.71.100";

    /// Creates the network in `dir`.
    ///
    /// # Errors
    /// If the kernel refuses an operation.
    pub fn create(dir: &Path) -> anyhow::Result<StorageNetwork> {
        let network = StorageNetwork { namespace: dir.join("storage") };
        create_bridged_namespace(&network.namespace, &[format!("{}/24", Self::CEPH_ADDRESS)])?;
        // A bridge without an address of its own takes that of a port.
        ip(&network.namespace.display(), "link set lan address 02:00:00:00:71:64")?;
        Ok(network)
    }

    /// Returns a handle for the network that another process created in `dir`, if any. Dropping the handle leaves it in place.
    pub fn attach(dir: &Path) -> Option<ManuallyDrop<StorageNetwork>> {
        let namespace = dir.join("storage");
        namespace.exists().then(|| ManuallyDrop::new(StorageNetwork { namespace }))
    }

    /// Removes the network in `dir`, if there is one.
    ///
    /// # Errors
    /// If removal fails.
    pub fn remove(dir: &Path) -> anyhow::Result<()> {
        remove_namespace(&dir.join("storage"))
    }

    /// Starts a Ceph cluster on this network.
    ///
    /// # Errors
    /// If it does not start.
    pub fn start_ceph(&self, dir: &Path, release: CephRelease) -> anyhow::Result<Ceph> {
        Ceph::start_at(dir, Some(self.namespace.clone()), Self::CEPH_ADDRESS, release)
    }

    /// Returns the address of host `number`.
    pub fn host_address(number: u8) -> String {
        format!("192.168.71.{number}")
    }

    /// Connects a host, given by its network namespace.
    ///
    /// # Errors
    /// If the host is already connected.
    pub fn plug_in(&self, number: u8, host: &Path) -> anyhow::Result<()> {
        let (own, host) = (self.namespace.display(), host.display());
        ip(&host, &format!("link add storage type veth peer name host{number} netns {own}"))?;
        ip(&host, &format!("addr add {}/24 dev storage", Self::host_address(number)))?;
        ip(&host, "link set storage up")?;
        ip(&own, &format!("link set host{number} master lan up")).map(drop)
    }

    /// Routes between this network and the external one, as a site's router would. Guests are then kept out only by their hosts.
    ///
    /// # Errors
    /// If the kernel refuses an operation.
    pub fn route_to(&self, external: &ExternalNetwork) -> anyhow::Result<()> {
        const ROUTER: u8 = 200;
        self.plug_in(ROUTER, external.namespace())?;
        in_namespace(external.namespace(), || std::fs::write("/proc/sys/net/ipv4/ip_forward", "1"))??;
        ip(&self.namespace.display(), &format!("route add default via {}", Self::host_address(ROUTER)))
            .map(drop)
    }

    /// Forwards one of the caller's loopback ports to the same port of Ceph's daemons, until the process exits.
    ///
    /// # Errors
    /// If the port cannot be bound.
    pub fn forward_port(&self, port: u16) -> std::io::Result<()> {
        Forwarder::default().forward_into(&self.namespace, port)
    }

    /// Enables or disables the bridge's port for a host.
    ///
    /// # Errors
    /// If the host is not connected.
    pub fn set_link(&self, number: u8, is_up: bool) -> anyhow::Result<()> {
        let state = if is_up { "up" } else { "down" };
        ip(&self.namespace.display(), &format!("link set host{number} {state}")).map(drop)
    }
}

impl Drop for StorageNetwork {
    fn drop(&mut self) {
        if let Err(error) = remove_namespace(&self.namespace) {
            eprintln!("removing {}: {error:#}", self.namespace.display());
        }
    }
}
