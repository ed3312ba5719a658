//! Creates this server's monitor and manager.
//!
//! A monitor's database is built in a staging directory and then renamed. For a new cluster, writing `ceph.conf` is the commit
//! point: before it, a repeated run starts again; after it, the run installs the staged monitor. A server with `ceph.conf` never
//! creates a cluster, so a lost database cannot lead to a second cluster with the same identity.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use serde::Deserialize;
use uuid::Uuid;

use super::server::{ADMIN_KEYRING, CONFIG, MONITORS_DIR, ServerConfig, give_to_ceph};
use super::{await_daemon, report, systemd};
use crate::error::refuse;
use crate::monitors::MonitorMap;
use crate::tool::{ClusterAccess, ToolCall};
use crate::{CephError, files};

/// Five monitors tolerate two failures; more would only slow down elections.
const MAX_MONITORS: usize = 5;
/// The port of protocol version 2. Version 1 cannot encrypt, so it is not served.
const PORT: u16 = 3300;

/// Staging directories of a new cluster's monitor, and of one that joins.
const FIRST_STAGING: &str = "/var/lib/ceph/mon/.first";
const JOINING_STAGING: &str = "/var/lib/ceph/mon/.joining";

/// The output of `ceph quorum_status`.
#[derive(Deserialize)]
struct Quorum {
    quorum_names: Vec<String>,
}

fn database_dir(host: &str) -> PathBuf {
    Path::new(MONITORS_DIR).join(format!("ceph-{host}"))
}

/// Stages the keys and the first monitor of a new cluster, and writes `ceph.conf`.
pub(super) fn create_cluster(host: &str, address: IpAddr) -> Result<(), CephError> {
    let staging = empty_staging(FIRST_STAGING)?;
    let endpoint = SocketAddr::new(address, PORT);
    let config =
        ServerConfig { fsid: Uuid::new_v4(), host: host.to_owned(), address, monitors: vec![endpoint] };
    files::replace(&staging.join("ceph.conf"), &config.render(), 0o600)?;

    let all = "allow *";
    ToolCall::new("ceph-authtool", &["--create-keyring"])
        .argument(staging.join("admin.keyring"))
        .arguments(&["--gen-key", "--name", "client.admin"])
        .arguments(&["mon", "mgr", "osd", "mds"].map(|service| ["--cap", service, all]).concat())
        .run()?;
    ToolCall::new("ceph-authtool", &["--create-keyring"])
        .argument(staging.join("keyring"))
        .arguments(&["--gen-key", "--name", "mon.", "--cap", "mon", all, "--import-keyring"])
        .argument(staging.join("admin.keyring"))
        .run()?;
    ToolCall::new("monmaptool", &["--create", "--fsid", &config.fsid.to_string()])
        .arguments(&["--addv", host, &format!("[v2:{endpoint}]")])
        .argument(staging.join("monmap"))
        .run()?;
    create_database(staging, &staging.join("ceph.conf"), host)?;
    config.save()
}

/// Starts this server's monitor, if it has one or one is staged for a new cluster.
pub(super) fn start_existing(host: &str) -> Result<(), CephError> {
    let staging = Path::new(FIRST_STAGING);
    if Path::new(CONFIG).exists() && staging.join("database").exists() {
        files::replace(Path::new(ADMIN_KEYRING), &files::read(&staging.join("admin.keyring"))?, 0o600)?;
        files::rename(&staging.join("database"), &database_dir(host))?;
    }
    files::remove_directory(staging)?;
    if database_dir(host).exists() {
        systemd::enable("mon", host)?;
    }
    Ok(())
}

/// Refuses a server that would take the name or the address of another monitor.
pub(super) fn check_conflicts(map: &MonitorMap, host: &str, address: IpAddr) -> Result<(), CephError> {
    if let Some(other) = map.addresses().iter().find(|other| other.is_ipv4() != address.is_ipv4()) {
        refuse!("the cluster uses {}, so --address must be of the same IP version", other.ip());
    }
    let conflict = map
        .mons
        .iter()
        .find(|monitor| monitor.name == host || monitor.address().is_some_and(|used| used.ip() == address));
    match conflict {
        Some(monitor) if !database_dir(host).exists() => refuse!(
            "the cluster already has a monitor with this server's name or address; if this server replaces {name}, remove that \
             server first (docs/operating/ceph.md), including: ceph mon remove {name}",
            name = monitor.name
        ),
        _ => Ok(()),
    }
}

/// Makes this server a monitor and manager unless the cluster has enough. Returns the new monitor map if it is one.
pub(super) fn join(
    admin: &ClusterAccess,
    map: &MonitorMap,
    host: &str,
) -> Result<Option<MonitorMap>, CephError> {
    if !database_dir(host).exists() {
        if map.mons.len() >= MAX_MONITORS {
            return Ok(None);
        }
        report("Adding a monitor");
        let staging = empty_staging(JOINING_STAGING)?;
        files::replace(&staging.join("keyring"), &admin.ceph(&["auth", "get", "mon."])?, 0o600)?;
        admin.call("ceph", &["mon", "getmap", "-o"]).argument(staging.join("monmap")).run()?;
        create_database(staging, Path::new(CONFIG), host)?;
        files::rename(&staging.join("database"), &database_dir(host))?;
    }
    files::remove_directory(Path::new(JOINING_STAGING))?;
    if !Path::new(ADMIN_KEYRING).exists() {
        files::replace(Path::new(ADMIN_KEYRING), &admin.ceph(&["auth", "get", "client.admin"])?, 0o600)?;
    }
    // The monitor adds itself to the map once it has synchronised, so one that cannot start does not endanger the quorum.
    let unit = systemd::enable("mon", host)?;
    await_daemon(&unit, || {
        Ok(admin.query::<Quorum>(&["quorum_status"])?.quorum_names.iter().any(|name| name == host))
    })?;
    start_manager(admin, host)?;
    admin.query(&["mon", "dump"]).map(Some)
}

fn start_manager(admin: &ClusterAccess, host: &str) -> Result<(), CephError> {
    let directory = PathBuf::from(format!("/var/lib/ceph/mgr/ceph-{host}"));
    let entity = format!("mgr.{host}");
    let keyring = admin.ceph(&[
        "auth",
        "get-or-create",
        &entity,
        "mon",
        "allow profile mgr",
        "osd",
        "allow *",
        "mds",
        "allow *",
    ])?;
    files::create_directory(&directory, 0o700)?;
    files::replace(&directory.join("keyring"), &keyring, 0o600)?;
    give_to_ceph(&directory)?;
    systemd::enable("mgr", host).map(drop)
}

fn empty_staging(path: &str) -> Result<&Path, CephError> {
    let path = Path::new(path);
    files::remove_directory(path)?;
    files::create_directory(path, 0o700)?;
    Ok(path)
}

/// Creates `staging/database` from the files `monmap` and `keyring` next to it.
fn create_database(staging: &Path, config: &Path, host: &str) -> Result<(), CephError> {
    let database = staging.join("database");
    files::create_directory(&database, 0o700)?;
    // A log file created by root would be unwritable for the daemon.
    ToolCall::new("ceph-mon", &["--mkfs", "--id", host, "--log-to-file=false"])
        .path_option("--conf", config)
        .path_option("--mon-data", &database)
        .path_option("--monmap", &staging.join("monmap"))
        .path_option("--keyring", &staging.join("keyring"))
        .run()?;
    give_to_ceph(&database)
}
