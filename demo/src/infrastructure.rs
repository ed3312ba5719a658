//! Starts the demo's infrastructure: controllers, hypervisors and agents, and optionally Ceph.

use std::fs;
use std::mem::ManuallyDrop;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_lab::{Agent, ExternalNetwork, Hypervisor, Layout, ROUTER, try_until_some, write_secret};

use crate::command;
use crate::inbox;
use crate::internet;
use crate::processes;
use crate::screen::{Screen, print_line};
use crate::settings;
use crate::storage::{self, Storage};

/// Names of the hosts.
pub(crate) const HOSTS: [&str; 2] = ["host-1", "host-2"];

/// Names of the processes that can be started again.
pub(crate) const NAMES: [&str; 5] = ["c1", "c2", "c3", HOSTS[0], HOSTS[1]];

const STATE_FILE: &str = "stage.json";

const TIMEOUT: Duration = Duration::from_secs(60);

/// The running infrastructure.
pub(crate) struct Infrastructure {
    pub(crate) layout: Layout,
    /// The libvirt URI of each host.
    pub(crate) libvirt_uris: Vec<String>,
}

impl Infrastructure {
    /// Saves the stage for `start`. This is the last step, once everything is running.
    fn write(&self) -> anyhow::Result<()> {
        let text = serde_json::to_vec(&(&self.layout.ports, &self.libvirt_uris))?;
        Ok(fs::write(self.layout.dir.join(STATE_FILE), text)?)
    }

    /// Reads the state that `bring_up` saved.
    ///
    /// # Errors
    /// If the demo did not finish starting.
    pub(crate) fn read(dir: &Path) -> anyhow::Result<Infrastructure> {
        let incomplete = || {
            format!(
                "the demo in {} did not finish starting; start over: {}",
                dir.display(),
                command::up_with(Storage::of(dir))
            )
        };
        let text = fs::read(dir.join(STATE_FILE)).with_context(incomplete)?;
        let (ports, libvirt_uris): (Vec<(u16, u16)>, _) =
            serde_json::from_slice(&text).with_context(incomplete)?;
        Ok(Infrastructure {
            layout: Layout { dir: dir.to_owned(), founders: ports.len(), ports, first: 1, program: None },
            libvirt_uris,
        })
    }

    /// Returns the operator's client for a running controller.
    ///
    /// # Errors
    /// If no controller is running.
    pub(crate) fn operator(&self) -> anyhow::Result<Client> {
        let id = (1..=3).find(|id| processes::pid(&self.layout.dir, NAMES[id - 1]).is_some());
        self.operator_at(id.context("an agent needs running controllers: rempart-demo start c1, then c2")?)
    }

    fn operator_at(&self, id: usize) -> anyhow::Result<Client> {
        let token = fs::read_to_string(token_file(&self.layout.dir, "operator"))?;
        Ok(Client::new(&self.layout.url(id), token.trim())?)
    }
}

/// Returns a layout with ports from `first` if they are free, and with other free ports otherwise.
fn layout(dir: &Path, first: u16) -> anyhow::Result<Layout> {
    let free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let usual: Vec<(u16, u16)> =
        (0..3).filter_map(|id| Some((first.checked_add(id)?, first.checked_sub(1000)? + id))).collect();
    if usual.len() == 3 && usual.iter().all(|(http, internal)| free(*http) && free(*internal)) {
        return Ok(Layout {
            dir: dir.to_owned(),
            founders: usual.len(),
            ports: usual,
            first: 1,
            program: None,
        });
    }
    Layout::new(dir, 3)
}

/// Waits for `fact`, and fails early if one of the processes in `from` exits.
pub(crate) async fn wait<T, F, Fut>(
    dir: &Path,
    description: &str,
    from: &[&str],
    fact: F,
) -> anyhow::Result<T>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, String>>,
{
    tokio::select! {
        found = try_until_some(description, TIMEOUT, fact) => found.map_err(|message| anyhow!(message)),
        ended = processes::wait_for_exit(dir, from) => Err(anyhow!("waiting for {description}: {ended}")),
    }
}

/// Returns whether the kernel and the tools have WireGuard. The device of the test disappears with its namespace.
fn has_wireguard() -> bool {
    let test = std::process::Command::new("unshare")
        .args(["--net", "sh", "-c", "ip link add test type wireguard && wg show test"])
        .output();
    test.is_ok_and(|output| output.status.success())
}

/// Starts everything and waits until both hosts can run guests.
///
/// # Errors
/// If a process fails to start; the error names its log.
pub(crate) async fn bring_up(
    dir: &Path,
    storage: Storage,
    first_port: u16,
    screen: &Screen,
) -> anyhow::Result<Infrastructure> {
    let layout = layout(dir, first_port)?;
    let ceph = (storage == Storage::Ceph).then(|| storage::start_ceph(dir)).transpose()?;
    if has_wireguard() {
        layout.init_with(&[])?;
    } else {
        screen.done("This server has no WireGuard, so the demo's tunnels are not encrypted.");
        layout.init_with(&["--unencrypted-tunnels"])?;
    }
    internet::prepare(dir)?;
    inbox::start(dir)?;
    // libvirt takes seconds to probe QEMU's capabilities, so start the hypervisors in parallel with the controllers.
    let hypervisors: Vec<_> = HOSTS
        .iter()
        .map(|name| {
            let dir = hypervisor_dir(dir, name);
            std::thread::spawn(move || Hypervisor::start_apart(&dir))
        })
        .collect();
    for id in 1..=layout.ports.len() {
        let name = NAMES[id - 1];
        let pid = processes::start(dir, name, controller(&layout, id)?)?;
        print_line(&format!(
            "  controller {id}   {}   pid {pid}, its own Postgres, log {}",
            layout.url(id),
            processes::log(dir, name).display()
        ));
        if id == 1 {
            // The other controllers join through the first.
            let internal = ("127.0.0.1", layout.ports[0].1);
            wait(dir, "controller 1 to listen", &["c1"], || async move {
                tokio::net::TcpStream::connect(internal).await.map_err(|error| error.to_string())
            })
            .await?;
        }
    }
    let operator = Client::new(&layout.url(1), &token(dir, &layout, "operator")?)?;
    let region = Urn::global(Kind::Region, "local");
    wait(dir, "a leader; see the controllers' logs", &NAMES[..3], || async {
        operator.get(&region).await.map_err(|error| error.to_string())
    })
    .await?;
    screen.done("the controllers elected a leader and initialised region 'local'");
    let mut started = Vec::new();
    for (name, hypervisor) in HOSTS.iter().zip(hypervisors) {
        let hypervisor =
            hypervisor.join().map_err(|_| anyhow!("starting the hypervisor of {name} panicked"))??;
        // The hypervisor must outlive this process; `down` stops it.
        started.push(ManuallyDrop::new(hypervisor));
    }
    let _external = ManuallyDrop::new(ExternalNetwork::connect(dir, HOSTS.map(|name| network(dir, name)))?);
    internet::start(dir)?;
    if let Some(ceph) = ceph {
        storage::connect_hosts(ceph, &layout).await?;
        screen.done("Ceph is running (a monitor, a manager, one OSD and an S3 gateway), and each host has its own address and key in it");
    }
    let mut libvirt_uris = Vec::new();
    for (name, hypervisor) in HOSTS.iter().zip(started) {
        let agent = agent(dir, name, &layout, &hypervisor.uri())?;
        let pid = processes::start(dir, name, agent_command(dir, &agent)?)?;
        print_line(&format!(
            "  {name}         agent pid {pid}, log {}, {}",
            processes::log(dir, name).display(),
            hypervisor.uri()
        ));
        libvirt_uris.push(hypervisor.uri());
    }
    for name in HOSTS {
        wait_until_joined(dir, &operator, name).await?;
    }
    screen.done("both hosts have joined");
    let infrastructure = Infrastructure { layout, libvirt_uris };
    infrastructure.write()?;
    Ok(infrastructure)
}

/// Waits until a host can take guests. With Ceph, it must also be unfenced, and have reported the address by which to fence it.
pub(crate) async fn wait_until_joined(dir: &Path, operator: &Client, name: &str) -> anyhow::Result<()> {
    let host = Urn::global(Kind::Host, name);
    wait(dir, &format!("{name} to join; see its log"), &[name], || async {
        let view = operator.get(&host).await.map_err(|error| error.to_string())?;
        let status = view.status.unwrap_or_default();
        let carries_networks = status["host"]["network"].is_object();
        let has_storage = Storage::of(dir) == Storage::Local || storage::is_usable(name, &status);
        if status["state"] == "active" && status["reachable"] == true && carries_networks && has_storage {
            Ok(())
        } else {
            Err(status.to_string())
        }
    })
    .await
}

/// Restarts a process that `set` started and that has since been stopped, and waits until it is operational.
///
/// # Errors
/// If the process fails to start.
pub(crate) async fn restart(dir: &Path, name: &str) -> anyhow::Result<()> {
    if let Some(pid) = processes::pid(dir, name) {
        print_line(&format!("{name} is already running (pid {pid})."));
        return Ok(());
    }
    let infrastructure = Infrastructure::read(dir)?;
    let Infrastructure { layout, libvirt_uris } = &infrastructure;
    if let Some(at) = HOSTS.iter().position(|host| *host == name) {
        let operator = infrastructure.operator()?;
        let agent = agent(dir, name, layout, &libvirt_uris[at])?;
        let pid = processes::start(dir, name, agent_command(dir, &agent)?)?;
        wait_until_joined(dir, &operator, name).await?;
        print_line(&format!("The agent of {name} is running again (pid {pid})."));
        return Ok(());
    }
    let id = NAMES.iter().position(|one| *one == name).context("no such process")? + 1;
    let pid = processes::start(dir, name, controller(layout, id)?)?;
    if NAMES[..3].iter().filter(|one| processes::pid(dir, one).is_some()).count() < 2 {
        print_line(&format!(
            "{name} is running again (pid {pid}). One of three controllers is not a quorum: start another one."
        ));
        return Ok(());
    }
    let (region, operator) = (Urn::global(Kind::Region, "local"), infrastructure.operator_at(id)?);
    let description = "the controller to respond, which requires two of the three controllers";
    wait(dir, description, &[name], || async {
        operator.get(&region).await.map_err(|error| error.to_string())
    })
    .await?;
    print_line(&format!("{name} is running again (pid {pid}) at {}.", layout.url(id)));
    Ok(())
}

fn controller(layout: &Layout, id: usize) -> anyhow::Result<std::process::Command> {
    let mut command = layout.controller_command(id)?;
    // Browsers offer passkeys without HTTPS only under this name.
    command.env("REMPART_PUBLIC_URL", format!("http://localhost:{}", layout.ports[id - 1].0));
    internet::configure_controller(&layout.dir, &mut command);
    inbox::configure_mail(&layout.dir, &mut command)?;
    settings::apply(&layout.dir, &mut command)?;
    inbox::allow_webhooks(&mut command);
    Ok(command)
}

/// Returns the command that runs an agent with the user's settings.
pub(crate) fn agent_command(dir: &Path, agent: &Agent) -> anyhow::Result<std::process::Command> {
    let mut command = agent.command()?;
    settings::apply(dir, &mut command)?;
    Ok(command)
}

/// Returns the agent of a host that is connected to the other host and to the external network.
pub(crate) fn agent(dir: &Path, host: &str, layout: &Layout, libvirt_uri: &str) -> anyhow::Result<Agent> {
    let mut agent = Agent::new(dir, host, layout, libvirt_uri)?;
    // Unlike tests, users may fill their volumes.
    agent.disk_mib = None;
    agent.environment = ExternalNetwork::settings(host_number(host), &network(dir, host));
    agent.environment.push(("REMPART_AGENT_GUEST_RESOLVER", ROUTER.to_owned()));
    agent.namespace = (Storage::of(dir) == Storage::Ceph).then(|| network(dir, host));
    agent.keep_boot_id();
    Ok(agent)
}

/// Returns the number that determines a host's addresses and links.
pub(crate) fn host_number(host: &str) -> u8 {
    if host == HOSTS[0] { 1 } else { 2 }
}

/// Returns the path of a host's network namespace.
pub(crate) fn network(dir: &Path, host: &str) -> PathBuf {
    hypervisor_dir(dir, host).join("netns")
}

pub(crate) fn hypervisor_dir(dir: &Path, host: &str) -> PathBuf {
    dir.join(host.replace("host-", "hv"))
}

fn token_file(dir: &Path, subject: &str) -> PathBuf {
    dir.join(format!("{subject}.token"))
}

/// Issues a token for the REST API and saves it in a file that only its owner can read.
///
/// # Errors
/// If the token cannot be signed or written.
pub(crate) fn token(dir: &Path, layout: &Layout, subject: &str) -> anyhow::Result<String> {
    let token = layout.token(subject)?;
    write_secret(&token_file(dir, subject), &token)?;
    Ok(token)
}
