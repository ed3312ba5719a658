//! The demo's optional Ceph cluster, with its object gateway.
//!
//! A fence blocks an address, so each host needs its own. Its agent therefore runs inside the host's network namespace, like its
//! guests, and reaches the controllers on the server's loopback through a forwarder process. That also lets the
//! controllers reach the gateway, which guests and the external network reach through a router.

use std::fs;
use std::mem::ManuallyDrop;
use std::path::Path;
use std::process::Command;
use std::thread::JoinHandle;

use anyhow::{Context as _, anyhow};
use clap::ValueEnum;
use rempart_lab::{
    Ceph, CephRelease, ExternalNetwork, Forwarder, Hypervisor, Layout, StorageNetwork, free_port,
    write_secret,
};
use serde_json::{Value, json};

use crate::infrastructure::{self, HOSTS, host_number, hypervisor_dir, network};
use crate::processes;
use crate::screen::{Screen, print_line};

const CEPH_DIR: &str = "ceph";
/// The file with the definition of the object gateway.
const GATEWAY_FILE: &str = "object-gateway.json";

/// Name of the forwarder process.
const FORWARDER: &str = "forwarder";
/// The line that the forwarder logs once it listens.
const FORWARDER_READY: &str = "forwarding the controllers' internal ports";

const SKU: &str = "\
metadata: { kind: storage-sku, tenant: public, name: ceph }
extensions: { rempart.storage/pool: ceph, rempart.storage/encryption: luks, rempart.catalogue/default: \"true\" }
spec: { iops: 5000, minVolumeSize: 1, type: remote-durable }
";

/// The storage of the demo's volumes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Storage {
    /// Files on each host; shows a live migration.
    Local,
    /// A single-node Ceph cluster; shows a failover, and offers S3.
    Ceph,
}

impl Storage {
    /// Returns the storage of the demo in `dir`.
    pub(crate) fn of(dir: &Path) -> Storage {
        if StorageNetwork::attach(dir).is_some() { Storage::Ceph } else { Storage::Local }
    }
}

/// A Ceph cluster that is starting in the background. It outlives this process; [`stop`] ends it.
pub(crate) struct StartingCeph {
    storage_network: ManuallyDrop<StorageNetwork>,
    cluster: JoinHandle<anyhow::Result<ManuallyDrop<Ceph>>>,
    /// The ports of S3 and of the admin API.
    gateway_ports: [u16; 2],
}

/// Creates the storage network, and begins to start Ceph on it.
///
/// # Errors
/// If the network cannot be created.
pub(crate) fn start_ceph(dir: &Path) -> anyhow::Result<StartingCeph> {
    let storage_network = ManuallyDrop::new(StorageNetwork::create(dir)?);
    let handle = StorageNetwork::attach(dir).context("the storage network was removed")?;
    let ceph_dir = dir.join(CEPH_DIR);
    let (definition, gateway_ports) = (dir.join(GATEWAY_FILE), [free_port()?, free_port()?]);
    let cluster = std::thread::spawn(move || {
        let ceph = ManuallyDrop::new(handle.start_ceph(&ceph_dir, CephRelease::ForGateway)?);
        let spec = ceph.start_gateway(gateway_ports[0], gateway_ports[1])?;
        let gateway = json!({ "metadata": { "kind": "object-gateway", "name": "ceph" }, "spec": spec });
        write_secret(&definition, &format!("{gateway:#}"))?;
        Ok(ceph)
    });
    Ok(StartingCeph { storage_network, cluster, gateway_ports })
}

/// Waits for Ceph, and connects the hosts to it and to the controllers. Their hypervisors must be running.
///
/// # Errors
/// If Ceph or the forwarder fails to start, or Ceph refuses a host.
pub(crate) async fn connect_hosts(starting: StartingCeph, layout: &Layout) -> anyhow::Result<()> {
    let dir = &layout.dir;
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("--dir").arg(dir).arg("forward").args(layout.ports.iter().map(|(_, port)| port.to_string()));
    command.args(starting.gateway_ports.map(|port| format!("--gateway={port}")));
    starting.storage_network.route_to(&ExternalNetwork::attach(dir))?;
    processes::start(dir, FORWARDER, command)?;
    let ceph = starting.cluster.join().map_err(|_| anyhow!("starting Ceph panicked"))??;
    for host in HOSTS {
        starting.storage_network.plug_in(host_number(host), &network(dir, host))?;
        ceph.connect(&dir.join(host), host).with_context(|| format!("connecting {host} to Ceph"))?;
    }
    infrastructure::wait(dir, "the forwarder to listen", &[FORWARDER], || async {
        let log = fs::read_to_string(processes::log(dir, FORWARDER)).unwrap_or_default();
        if log.contains(FORWARDER_READY) { Ok(()) } else { Err(log) }
    })
    .await
}

/// Forwards loopback ports of both hosts to the server's own, and those of the server to the gateway, until the process is killed.
///
/// # Errors
/// If a port cannot be bound.
pub(crate) fn forward(dir: &Path, ports: &[u16], gateway_ports: &[u16]) -> anyhow::Result<()> {
    let storage_network = StorageNetwork::attach(dir).context("the storage network was removed")?;
    for port in gateway_ports {
        storage_network.forward_port(*port).with_context(|| format!("listening on port {port}"))?;
    }
    for host in HOSTS {
        for port in ports {
            let listening = Forwarder::default().forward(&network(dir, host), *port);
            listening.with_context(|| format!("listening on port {port} of {host}"))?;
        }
    }
    print_line(FORWARDER_READY);
    loop {
        std::thread::park();
    }
}

/// Returns whether a host with this status is unfenced, and reaches Ceph from its own address.
pub(crate) fn is_usable(host: &str, status: &Value) -> bool {
    let pool = &status["host"]["pools"][0];
    status["failover"].is_null()
        && pool["ceph"]["state"] == "ok"
        && pool["clientAddresses"] == json!([StorageNetwork::host_address(host_number(host))])
}

/// Shows the operator making Ceph the default for new volumes, and connecting its object gateway.
///
/// # Errors
/// If a command fails.
pub(crate) fn offer(dir: &Path, screen: &Screen) -> anyhow::Result<()> {
    print_line("\nThe operator makes Ceph the default storage for new volumes, and connects its S3 gateway.");
    let file = dir.join("ceph.yaml");
    fs::write(&file, SKU)?;
    screen.run(&["--context", "operator", "apply", "-f", &file.display().to_string()])?;
    screen.run(&["--context", "operator", "apply", "-f", &dir.join(GATEWAY_FILE).display().to_string()])?;
    screen.run(&["--context", "operator", "fleet", "pools"])
}

/// Kills Ceph, if the demo has it, and its clients, which would wait for it instead of exiting.
///
/// # Errors
/// If a process does not exit.
pub(crate) fn stop(dir: &Path) -> anyhow::Result<()> {
    if !dir.join(CEPH_DIR).exists() {
        return Ok(());
    }
    for host in HOSTS {
        processes::kill(dir, host)?;
        // The hypervisor may not have started. It is stopped later in any case.
        let _ = Hypervisor::attach(&hypervisor_dir(dir, host)).cut_power();
    }
    Ceph::stop(&dir.join(CEPH_DIR))
}
