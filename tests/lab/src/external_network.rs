//! The network around local hosts: an underlay bridge between them, and an external network with a peer on it.
//!
//! ```text
//!   host 1 (its network namespace) ── under ── host 2         tunnels of tenants' networks
//!        └─ prov ──┐         ┌── prov ─┘
//!                  external bridge: 203.0.113.1, 2001:db8::1, both router and external peer
//! ```

use std::mem::ManuallyDrop;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::bail;

use crate::forwarder::{Forwarder, in_namespace};

/// The public address blocks available to guests.
pub const POOL: [&str; 2] = ["203.0.113.64/26", "2001:db8::1:0/112"];
/// The router's address, as seen by guests and external clients.
pub const ROUTER: &str = "203.0.113.1";

/// The external network, as a network namespace. Removed on drop.
pub struct ExternalNetwork {
    namespace: PathBuf,
}

impl ExternalNetwork {
    /// Connects hosts, given by their network namespaces, to each other and to a new external network in `dir`.
    ///
    /// # Errors
    /// If the kernel refuses an operation.
    pub fn connect(dir: &Path, hosts: impl IntoIterator<Item = PathBuf>) -> anyhow::Result<ExternalNetwork> {
        let outside = ExternalNetwork { namespace: dir.join("outside") };
        create_bridged_namespace(&outside.namespace, &[format!("{ROUTER}/24"), "2001:db8::1/64".to_owned()])?;
        let world = outside.namespace.display();
        ip(&world, "link add underlay up type bridge")?;
        for (number, host) in (1..).zip(hosts) {
            let host = host.display();
            ip(&host, &format!("link add under type veth peer name under{number} netns {world}"))?;
            ip(&world, &format!("link set under{number} master underlay up"))?;
            ip(&host, &format!("addr add {}/24 dev under", tunnel_address(number)))?;
            ip(&host, "link set under up")?;
            outside.plug_in(number, &host)?;
        }
        Ok(outside)
    }

    /// Returns a handle for the network that another process created in `dir`. Dropping the handle leaves it in place.
    pub fn attach(dir: &Path) -> ManuallyDrop<ExternalNetwork> {
        ManuallyDrop::new(ExternalNetwork { namespace: dir.join("outside") })
    }

    /// Removes a host's provider interface, if it has one. The kernel does so too when the interface's namespace is deleted, but
    /// asynchronously.
    pub fn unplug(&self, number: u8) {
        // If it stays, `plug_in` reports that.
        let _ = ip(&self.namespace.display(), &format!("link delete host{number}"));
    }

    /// Adds the provider interface to a host's network namespace. Call it again after a reboot, because a veth interface is
    /// destroyed with its namespace.
    ///
    /// # Errors
    /// If the host already has the interface.
    pub fn plug_in(&self, number: u8, host: &impl std::fmt::Display) -> anyhow::Result<()> {
        let world = self.namespace.display();
        ip(host, &format!("link add prov type veth peer name host{number} netns {world}"))?;
        ip(&world, &format!("link set host{number} master lan up"))?;
        Ok(())
    }

    /// Connects or disconnects a host's underlay and provider links.
    ///
    /// # Errors
    /// If the host lacks one of them.
    pub fn set_links(&self, number: u8, host: &Path, is_up: bool) -> anyhow::Result<()> {
        let state = if is_up { "up" } else { "down" };
        ip(&host.display(), &format!("link set under {state}"))?;
        ip(&self.namespace.display(), &format!("link set host{number} {state}")).map(drop)
    }

    /// Returns the environment variables for the agent of host 1 to 9.
    pub fn settings(number: u8, host: &Path) -> Vec<(&'static str, String)> {
        vec![
            ("REMPART_AGENT_TUNNEL_ADDRESS", tunnel_address(number)),
            ("REMPART_AGENT_PROVIDER_INTERFACE", "prov".to_owned()),
            ("REMPART_AGENT_PROVIDER_ADDRESSES", format!("203.0.113.1{number}/24,2001:db8::1{number}/64")),
            ("REMPART_AGENT_PROVIDER_GATEWAYS", format!("{ROUTER},2001:db8::1")),
            ("REMPART_AGENT_NETWORK_NAMESPACE", host.display().to_string()),
        ]
    }

    /// Returns the path of the network namespace, for `nsenter --net=`.
    pub fn namespace(&self) -> &Path {
        &self.namespace
    }

    /// Runs a command in the external network and returns its output.
    ///
    /// # Errors
    /// If the command fails; the error includes its output.
    pub fn run(&self, command: &str) -> anyhow::Result<String> {
        run(&format!("nsenter --net={} {command}", self.namespace.display()))
    }

    /// Opens a TCP connection from the external network.
    ///
    /// # Errors
    /// If it is refused, or not accepted within two seconds.
    pub fn connect_to(&self, address: std::net::SocketAddr) -> std::io::Result<TcpStream> {
        in_namespace(&self.namespace, || {
            TcpStream::connect_timeout(&address, std::time::Duration::from_secs(2))
        })?
    }

    /// Listens on a TCP port of the external network's router.
    ///
    /// # Errors
    /// If the port is in use.
    pub fn listen(&self, port: u16) -> std::io::Result<std::net::TcpListener> {
        in_namespace(&self.namespace, || {
            std::net::TcpListener::bind((std::net::Ipv4Addr::UNSPECIFIED, port))
        })?
    }

    /// Forwards a loopback port in the external namespace to the same loopback port of this machine.
    ///
    /// # Errors
    /// If the port cannot be bound in the namespace.
    pub fn forward_port(&self, port: u16) -> anyhow::Result<()> {
        Ok(Forwarder::default().forward(&self.namespace, port)?)
    }

    /// Removes the external network in `dir`, if there is one.
    ///
    /// # Errors
    /// If removal fails.
    pub fn remove(dir: &Path) -> anyhow::Result<()> {
        remove_namespace(&dir.join("outside"))
    }
}

impl Drop for ExternalNetwork {
    fn drop(&mut self) {
        if let Some(dir) = self.namespace.parent()
            && let Err(error) = ExternalNetwork::remove(dir)
        {
            eprintln!("removing {}: {error:#}", self.namespace.display());
        }
    }
}

/// Creates a network namespace with the bridge `lan`, which has these addresses.
pub(crate) fn create_bridged_namespace(namespace: &Path, addresses: &[String]) -> anyhow::Result<()> {
    std::fs::write(namespace, "")?;
    let namespace = namespace.display();
    run(&format!("unshare --net={namespace} ip link set lo up"))?;
    ip(&namespace, "link add lan type bridge")?;
    ip(&namespace, "link set lan up")?;
    addresses
        .iter()
        .try_for_each(|address| ip(&namespace, &format!("addr add {address} dev lan nodad")).map(drop))
}

pub(crate) fn remove_namespace(namespace: &Path) -> anyhow::Result<()> {
    if !namespace.exists() {
        return Ok(());
    }
    while run(&format!("umount {}", namespace.display())).is_ok() {}
    Ok(std::fs::remove_file(namespace)?)
}

fn tunnel_address(host: u8) -> String {
    format!("192.168.70.{host}")
}

pub(crate) fn ip(namespace: &impl std::fmt::Display, arguments: &str) -> anyhow::Result<String> {
    run(&format!("nsenter --net={namespace} ip {arguments}"))
}

fn run(command: &str) -> anyhow::Result<String> {
    let mut words = command.split_whitespace();
    let output = Command::new(words.next().unwrap_or_default()).args(words).output()?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if !output.status.success() {
        bail!("{command}: {}{}", text(&output.stdout), text(&output.stderr));
    }
    Ok(text(&output.stdout))
}
