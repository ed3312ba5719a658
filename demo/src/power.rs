//! Cuts the power of a host, and boots it again.
//!
//! A marker file exists from the start of a power cut until the host's agent runs again, so either command can be interrupted and
//! repeated. The forwarder keeps running: the controllers see the agent's connection close, and only peers find the host silent.

use std::fs;
use std::mem::ManuallyDrop;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use rempart_lab::{ExternalNetwork, Hypervisor, StorageNetwork, remove_networks};

use crate::command;
use crate::infrastructure::{self, Infrastructure, host_number, hypervisor_dir, network};
use crate::processes;
use crate::screen::print_line;
use crate::storage::Storage;

fn marker_file(dir: &Path, host: &str) -> PathBuf {
    dir.join(format!("{host}.off"))
}

/// Returns whether `name` is a host whose power was cut.
pub(crate) fn is_off(dir: &Path, name: &str) -> bool {
    marker_file(dir, name).exists()
}

/// Silences a host on all networks, and kills its agent, libvirtd and guests.
///
/// # Errors
/// If the demo has no Ceph, or a process does not exit.
pub(crate) fn off(infrastructure: &Infrastructure, host: &str) -> anyhow::Result<()> {
    let dir = &infrastructure.layout.dir;
    let storage_network = storage_network(dir)?;
    fs::write(marker_file(dir, host), "")?;
    // Links first, or the kernel would close the guests' connections to Ceph, which a power failure does not.
    set_links(dir, &storage_network, host, false)?;
    kill(dir, host)?;
    print_line(&format!("{host} is powered off. To boot it: rempart-demo power-on {host}"));
    Ok(())
}

/// Boots a host that is powered off, and waits until it can take instances again.
///
/// # Errors
/// If the demo has no Ceph or no running controller, or the host does not rejoin.
pub(crate) async fn on(infrastructure: &Infrastructure, host: &str) -> anyhow::Result<()> {
    let (layout, dir) = (&infrastructure.layout, &infrastructure.layout.dir);
    let storage_network = storage_network(dir)?;
    if !is_off(dir, host) {
        print_line(&match processes::pid(dir, host) {
            Some(_) => format!("{host} is already powered on."),
            None => format!("{host} is already powered on. To start its agent: rempart-demo start {host}"),
        });
        return Ok(());
    }
    let operator = infrastructure.operator()?;
    // An interrupted command may have left processes.
    kill(dir, host)?;
    // A reboot loses the agent's network namespaces, one of which holds the provider interface.
    let external = ExternalNetwork::attach(dir);
    remove_networks(&dir.join(host))?;
    external.unplug(host_number(host));
    external.plug_in(host_number(host), &network(dir, host).display())?;
    set_links(dir, &storage_network, host, true)?;
    let hypervisor = Hypervisor::attach(&hypervisor_dir(dir, host));
    hypervisor.power_up()?;
    let mut agent = infrastructure::agent(dir, host, layout, &hypervisor.uri())?;
    agent.simulate_reboot()?;
    processes::start(dir, host, infrastructure::agent_command(dir, &agent)?)?;
    fs::remove_file(marker_file(dir, host))?;
    infrastructure::wait_until_joined(dir, &operator, host).await?;
    print_line(&format!("{host} has booted and rejoined."));
    Ok(())
}

fn storage_network(dir: &Path) -> anyhow::Result<ManuallyDrop<StorageNetwork>> {
    StorageNetwork::attach(dir).with_context(|| {
        format!(
            "this demo has local storage, so its instances cannot fail over. To replace it with one that has Ceph: {}",
            command::up_with(Storage::Ceph)
        )
    })
}

fn set_links(dir: &Path, storage_network: &StorageNetwork, host: &str, is_up: bool) -> anyhow::Result<()> {
    storage_network.set_link(host_number(host), is_up)?;
    ExternalNetwork::attach(dir).set_links(host_number(host), &network(dir, host), is_up)
}

fn kill(dir: &Path, host: &str) -> anyhow::Result<()> {
    processes::kill(dir, host)?;
    Hypervisor::attach(&hypervisor_dir(dir, host)).cut_power()
}
