//! A throw-away Ceph cluster with one OSD (`scripts/ceph`).

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;
use rempart_ceph::{CephError, CephPool, ConnectArguments};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::daemon::binary;
use crate::files::repository;
use crate::forwarder::in_namespace;
use crate::hypervisor::checked;

/// The release of Ceph that a cluster runs.
#[derive(Debug, Clone, Copy)]
pub enum CephRelease {
    /// That of this system's packages.
    Installed,
    /// One that a new object gateway can have (`scripts/ceph-root`).
    ForGateway,
}

/// A running cluster with the pool `rbd`. Dropping it kills its daemons.
pub struct Ceph {
    dir: PathBuf,
    /// The network namespace of its daemons and its administrator, if not the caller's.
    namespace: Option<PathBuf>,
}

impl Ceph {
    /// Starts a cluster in `dir`, on a loopback address of its own.
    ///
    /// # Errors
    /// If it does not start; the error includes the script's output.
    pub fn start(dir: &Path, release: CephRelease) -> anyhow::Result<Ceph> {
        let [.., high, middle, low] = uuid::Uuid::now_v7().into_bytes();
        Ceph::start_at(dir, None, &format!("127.{}.{middle}.{}", high | 128, low % 254 + 1), release)
    }

    /// Starts a cluster in `dir` that listens on `address`, in the given network namespace or else the caller's.
    ///
    /// # Errors
    /// If it does not start; the error includes the script's output.
    pub fn start_at(
        dir: &Path,
        namespace: Option<PathBuf>,
        address: &str,
        release: CephRelease,
    ) -> anyhow::Result<Ceph> {
        let root = matches!(release, CephRelease::ForGateway).then(ceph_root).transpose()?;
        let ceph = Ceph { dir: dir.to_owned(), namespace };
        checked(ceph.on_network(|| script("up", dir).arg(address).args(root).output())?, "scripts/ceph up")?;
        Ok(ceph)
    }

    /// Starts the daemons of the existing cluster in `dir`.
    ///
    /// # Errors
    /// If it does not start; the error includes the script's output.
    pub fn start_existing(dir: &Path) -> anyhow::Result<Ceph> {
        checked(script("start", dir).output()?, "scripts/ceph start")?;
        Ok(Ceph { dir: dir.to_owned(), namespace: None })
    }

    /// Kills the daemons of the cluster in `dir`, if there is one.
    ///
    /// # Errors
    /// If a daemon survives.
    pub fn stop(dir: &Path) -> anyhow::Result<()> {
        checked(script("down", dir).output()?, "scripts/ceph down").map(drop)
    }

    /// Returns the arguments with which the administrator connects the Ceph pool `pool` as the storage pool `name`.
    pub fn connection(&self, name: &str, pool: &str) -> ConnectArguments {
        let (name, pool, conf) = (name.to_owned(), Some(pool.to_owned()), self.dir.join("ceph.conf"));
        ConnectArguments { name, pool, conf, admin_keyring: None, user_keyring: None }
    }

    /// Connects the pool `rbd` to a host, as the storage pool `ceph`.
    ///
    /// # Errors
    /// If Ceph refuses that.
    pub fn connect(&self, data_dir: &Path, host: &str) -> Result<CephPool, CephError> {
        self.on_network(|| rempart_ceph::connect(&self.connection("ceph", "rbd"), data_dir, host))
    }

    /// Adds an object gateway with its guard, and returns its spec. The ports must be free on the cluster's address.
    ///
    /// A cluster in a network namespace is reached by the controllers through the same ports on loopback, which the caller forwards.
    ///
    /// # Errors
    /// If it does not start; the error includes the script's output.
    pub fn start_gateway(&self, port: u16, admin_port: u16) -> anyhow::Result<Value> {
        let ports = [port, admin_port].map(|port| port.to_string());
        let guard = binary("rempart-s3-guard")?;
        let user = checked(
            self.on_network(|| script("gateway", &self.dir).args(ports).arg(guard).output())?,
            "scripts/ceph gateway",
        )?;
        let key = serde_json::from_str::<Value>(&user)?["keys"][0].take();
        let config = std::fs::read_to_string(self.dir.join("ceph.conf"))?;
        let address =
            config.lines().find_map(|line| line.strip_prefix("public_addr = ")).context("no address")?;
        let authority = std::fs::read_to_string(self.dir.join("gateway-ca.pem"))?;
        let mut spec = json!({
            "endpoint": format!("https://{address}:{port}"), "adminEndpoints": [format!("https://{address}:{admin_port}")],
            "accessKeyId": key["access_key"], "secretAccessKey": key["secret_key"],
            "caCertificate": authority, "adminCaCertificate": authority,
        });
        if self.namespace.is_some() {
            spec["internalEndpoint"] = json!(format!("https://127.0.0.1:{port}"));
            spec["adminEndpoints"] = json!([format!("https://127.0.0.1:{admin_port}")]);
        }
        Ok(spec)
    }

    /// Runs `ceph`, `rbd`, `rados` or `radosgw-admin` as the administrator, and returns its output.
    ///
    /// # Errors
    /// If the command fails.
    pub fn run(&self, program: &str, arguments: &[&str]) -> anyhow::Result<String> {
        let output = self.on_network(|| script("run", &self.dir).arg(program).args(arguments).output())?;
        checked(output, &format!("{program} {}", arguments.join(" ")))
    }

    /// Sends a signal to the daemon `mon`, `mgr`, `osd`, `rgw` or `rgw-admin`.
    ///
    /// # Errors
    /// If it is not running.
    pub fn signal(&self, daemon: &str, signal: Signal) -> anyhow::Result<()> {
        let pid = std::fs::read_to_string(self.dir.join(format!("{daemon}.pid")))?.trim().parse()?;
        Ok(kill_process(Pid::from_raw(pid).context("not a PID")?, signal)?)
    }

    fn on_network<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        match &self.namespace {
            Some(namespace) => {
                in_namespace(namespace, work).expect("the storage network outlives its cluster")
            }
            None => work(),
        }
    }
}

/// Returns the directory whose `usr` has a Ceph for new object gateways. It is downloaded on first use.
///
/// # Errors
/// If the download fails.
pub fn ceph_root() -> anyhow::Result<PathBuf> {
    let output = Command::new(repository().join("scripts/ceph-root")).output()?;
    Ok(checked(output, "scripts/ceph-root")?.trim().into())
}

fn script(verb: &str, dir: &Path) -> Command {
    let mut command = Command::new(repository().join("scripts/ceph"));
    command.arg(verb).arg(dir);
    command
}

impl Drop for Ceph {
    fn drop(&mut self) {
        if let Err(error) = Ceph::stop(&self.dir) {
            eprintln!("stopping the Ceph cluster in {}: {error:#}", self.dir.display());
        }
    }
}
