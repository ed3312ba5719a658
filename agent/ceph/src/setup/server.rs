//! A Ceph server's prerequisites, and its `/etc/ceph/ceph.conf`.
//!
//! That file sets no client timeouts, because guests' QEMU processes read it too.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::path::Path;

use uuid::Uuid;

use super::{MIN_REPLICAS, REPLICAS};
use crate::error::refuse;
use crate::tool::ToolCall;
use crate::{CephError, files, monitors};

pub(super) const CONFIG_DIR: &str = "/etc/ceph";
pub(super) const CONFIG: &str = "/etc/ceph/ceph.conf";
pub(crate) const ADMIN_KEYRING: &str = "/etc/ceph/ceph.client.admin.keyring";
pub(super) const MONITORS_DIR: &str = "/var/lib/ceph/mon";
pub(super) const OSDS_DIR: &str = "/var/lib/ceph/osd";

/// The first line of the configuration, which distinguishes it from that of another cluster.
pub(super) const MARK: &str = "# Written by rempart-agent ceph setup.";
const PACKAGES: &str = "ceph-mon ceph-mgr ceph-osd qemu-block-extra";

/// This server's place in the cluster.
pub(super) struct ServerConfig {
    pub(super) fsid: Uuid,
    pub(super) host: String,
    pub(super) address: IpAddr,
    pub(super) monitors: Vec<SocketAddr>,
}

impl ServerConfig {
    /// Returns the configuration of an earlier run, if any. Fails if Ceph was configured on this server by other means.
    pub(super) fn load(host: &str) -> Result<Option<Self>, CephError> {
        let advice = "to use that cluster, run rempart-agent ceph connect instead";
        if !Path::new(CONFIG).exists() {
            let mut traces =
                [files::list(Path::new(MONITORS_DIR))?, files::list(Path::new(OSDS_DIR))?].concat();
            traces.extend(Path::new(ADMIN_KEYRING).exists().then(|| ADMIN_KEYRING.into()));
            if let Some(trace) = traces.first() {
                refuse!(
                    "{} belongs to a Ceph cluster, although {CONFIG} is missing; {advice}",
                    trace.display()
                );
            }
            return Ok(None);
        }
        let text = files::read(Path::new(CONFIG))?;
        if !text.starts_with(MARK) {
            refuse!("{CONFIG} belongs to a Ceph cluster that this command did not set up; {advice}");
        }
        let parse = || {
            Some(Self {
                fsid: monitors::option(&text, "fsid")?.parse().ok()?,
                host: monitors::option(&text, "crush_location")?.rsplit_once("host=")?.1.to_owned(),
                address: monitors::option(&text, "public_addr")?.trim_matches(['[', ']']).parse().ok()?,
                monitors: monitors::listed_in(&text)?,
            })
        };
        let Some(config) = parse() else {
            refuse!(
                "{CONFIG} lacks a valid fsid, mon_host, public_addr or crush_location; restore those lines"
            );
        };
        if config.host != host {
            refuse!(
                "Ceph knows this server as {}, but the agent's host setting is {host}; restore that name",
                config.host
            );
        }
        Ok(Some(config))
    }

    /// Writes the configuration. In an existing file only the monitors change, so the operator's additions are kept.
    pub(super) fn save(&self) -> Result<(), CephError> {
        let path = Path::new(CONFIG);
        let text = if path.exists() {
            monitors::replace_in(&files::read(path)?, &self.monitors)
        } else {
            self.render()
        };
        files::replace(path, &text, 0o644)
    }

    pub(super) fn render(&self) -> String {
        let address = match self.address {
            IpAddr::V4(address) => address.to_string(),
            IpAddr::V6(address) => format!("[{address}]"),
        };
        format!(
            "{MARK}
# Keep the line above. Repeating the command updates mon_host, and nothing else.
[global]
fsid = {fsid}
{monitors}
ms_bind_ipv4 = {ipv4}
ms_bind_ipv6 = {ipv6}
ms_bind_msgr1 = false

[mon]
public_addr = {address}
auth_allow_insecure_global_id_reclaim = false
osd_pool_default_size = {REPLICAS}
osd_pool_default_min_size = {MIN_REPLICAS}

[mgr]
public_addr = {address}

[osd]
public_addr = {address}
cluster_addr = {address}
crush_location = root=default host={host}
",
            fsid = self.fsid,
            monitors = monitors::config_line(&self.monitors),
            ipv4 = self.address.is_ipv4(),
            ipv6 = self.address.is_ipv6(),
            host = self.host,
        )
    }
}

pub(super) fn check_prerequisites() -> Result<(), CephError> {
    if !rustix::process::geteuid().is_root() {
        refuse!("setting up Ceph requires root; run this command with sudo");
    }
    if !Path::new("/run/systemd/system").exists() {
        refuse!(
            "setting up Ceph requires systemd; without it, build the cluster yourself and run rempart-agent ceph connect"
        );
    }
    for program in ["ceph", "ceph-mon", "ceph-mgr", "ceph-osd"] {
        if !Path::new("/usr/bin").join(program).exists() {
            refuse!("{program} is not installed; run: apt install --no-install-recommends {PACKAGES}");
        }
    }
    Ok(())
}

/// Returns the address of this server's daemons, which cannot change once it is chosen.
pub(super) fn choose_address(
    requested: Option<IpAddr>,
    existing: Option<&ServerConfig>,
) -> Result<IpAddr, CephError> {
    let address = match (requested, existing.map(|config| config.address)) {
        (Some(requested), Some(used)) if requested != used => {
            refuse!("Ceph already uses {used} on this server, and cannot change it; omit --address")
        }
        (Some(address), _) | (None, Some(address)) => address,
        (None, None) => refuse!("specify this server's address for Ceph's traffic with --address"),
    };
    if address.is_loopback() || address.is_unspecified() || address.is_multicast() {
        refuse!(
            "other servers cannot reach {address}; choose one of this server's addresses (ip address) with --address"
        );
    }
    if let Err(error) = UdpSocket::bind((address, 0)) {
        refuse!("{address} is not an address of this server ({error}); choose one that ip address lists");
    }
    Ok(address)
}

/// Gives a daemon's directory to the user that Debian's units run it as.
pub(super) fn give_to_ceph(directory: &Path) -> Result<(), CephError> {
    ToolCall::new("chown", &["--recursive", "--no-dereference", "ceph:ceph"]).argument(directory).run()?;
    // Ceph's tools do not sync all the files that they create.
    let synced = std::fs::File::open(directory).and_then(|file| Ok(rustix::fs::syncfs(file)?));
    synced.map_err(CephError::at(directory))
}
