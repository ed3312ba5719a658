//! Controller processes and clusters for tests.

use std::fs;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail};
use rempart_api::client::Client;
use rempart_api::cluster::{Replica, ReplicaRole};
use rustix::io::Errno;
use rustix::net::sockopt::set_socket_reuseaddr;
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with};
use rustix::process::Signal;

use crate::daemon::{Daemon, binary};
use crate::files::{is_packaged, target_directory};
use crate::wait::WAIT_TIMEOUT;
use crate::wait::until_some;

/// The directories and ports of a cluster.
#[derive(Debug, Clone)]
pub struct Layout {
    /// The root directory of all the cluster's files.
    pub dir: PathBuf,
    /// REST and internal port of each replica, by id from 1.
    pub ports: Vec<(u16, u16)>,
    /// The number of founding replicas; the others may join later.
    pub founders: usize,
    /// The id of the first replica: 1, or the replica that was restored from a backup.
    pub first: usize,
    /// The controller binary, if not the one built from this workspace.
    pub program: Option<PathBuf>,
}

impl Layout {
    /// Lays out `replicas` replicas in `dir`, on ports that are currently free.
    ///
    /// # Errors
    /// If no port is free.
    pub fn new(dir: &Path, replicas: usize) -> anyhow::Result<Layout> {
        Layout::with_spares(dir, replicas, 0)
    }

    /// Like [`Layout::new`], but also reserves ports for `spares` replicas that join later.
    ///
    /// # Errors
    /// If no port is free.
    pub fn with_spares(dir: &Path, founders: usize, spares: usize) -> anyhow::Result<Layout> {
        let replicas = founders + spares;
        let ports = (0..replicas).map(|_| Ok((free_port()?, free_port()?))).collect::<anyhow::Result<_>>()?;
        Ok(Layout { dir: dir.to_owned(), ports, founders, first: 1, program: None })
    }

    fn controller_program(&self) -> anyhow::Result<PathBuf> {
        self.program.clone().map_or_else(|| binary("rempart-controller"), Ok)
    }

    /// Returns the directory with the first controller's keys, which `init` or `restore` creates.
    pub fn cluster_dir(&self) -> PathBuf {
        self.identity_dir(self.first)
    }

    /// Makes controller `id` the first and only founder; all others have to join.
    pub fn bootstrap_with(&mut self, id: usize) {
        (self.first, self.founders) = (id, 1);
    }

    /// Returns the directory with a controller's keys.
    pub fn identity_dir(&self, id: usize) -> PathBuf {
        self.dir.join(format!("k{id}"))
    }

    /// Returns the base URL of a replica.
    pub fn url(&self, id: usize) -> String {
        format!("http://127.0.0.1:{}", self.ports[id - 1].0)
    }

    /// Returns the comma-separated internal addresses that agents connect to.
    pub fn internal_addresses(&self) -> String {
        let addresses: Vec<String> = self.ports.iter().map(|(_, port)| format!("127.0.0.1:{port}")).collect();
        addresses.join(",")
    }

    /// Creates the cluster's identity unless it exists. Its tunnels are not encrypted, because not every kernel has WireGuard.
    /// Neither are the volumes of its first SKUs, so that tests can inspect them.
    ///
    /// # Errors
    /// If `init` fails.
    pub fn init(&self) -> anyhow::Result<()> {
        // An earlier release knows no encryption.
        self.init_with(if self.program.is_none() {
            &["--unencrypted-tunnels", "--unencrypted-volumes"]
        } else {
            &[]
        })
    }

    /// Like [`Layout::init`], with only these further options.
    ///
    /// # Errors
    /// If `init` fails.
    pub fn init_with(&self, options: &[&str]) -> anyhow::Result<()> {
        if self.cluster_dir().join("cluster.json").exists() {
            return Ok(());
        }
        let output = Command::new(self.controller_program()?)
            .args(["init", "--region", "local", "--zones", "a,b", "--dir"])
            .arg(self.cluster_dir())
            .args(options)
            .output()?;
        if !output.status.success() {
            bail!("rempart-controller init failed: {}", String::from_utf8_lossy(&output.stderr));
        }
        Ok(())
    }

    /// Issues a token for the REST API.
    ///
    /// # Errors
    /// If the token cannot be signed.
    pub fn token(&self, subject: &str) -> anyhow::Result<String> {
        self.mint(&["token", "--lifetime-seconds", "86400", "--subject", subject])
    }

    /// Issues a join token for the member that `arguments` name: `["--host", "h1"]`, `["--controller", "2"]`.
    ///
    /// # Errors
    /// If the token cannot be signed.
    pub fn join_token(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let peers = self.peers();
        self.mint(&[&["token", "join", "--peers", &peers], arguments].concat())
    }

    fn mint(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let mut command = Command::new(self.controller_program()?);
        let output = command.args(arguments).arg("--cluster-dir").arg(self.cluster_dir()).output()?;
        if !output.status.success() {
            bail!("rempart-controller token failed: {}", String::from_utf8_lossy(&output.stderr));
        }
        Ok(String::from_utf8(output.stdout)?.trim().to_owned())
    }

    /// Returns the founding replicas as a list of ID=HOST:PORT.
    pub fn peers(&self) -> String {
        let peers: Vec<String> = (self.first..self.first + self.founders)
            .map(|id| format!("{id}={}", self.internal_address(id)))
            .collect();
        peers.join(",")
    }

    /// Returns the address on which a replica listens for its peers.
    pub fn internal_address(&self, id: usize) -> String {
        format!("127.0.0.1:{}", self.ports[id - 1].1)
    }

    /// Enrols controller `id` unless it is already enrolled. The first controller issues the token and must be running.
    ///
    /// # Errors
    /// If enrolment fails.
    pub fn join(&self, id: usize) -> anyhow::Result<()> {
        if self.identity_dir(id).exists() {
            return Ok(());
        }
        let mut command = Command::new(self.controller_program()?);
        command.arg("join").arg("--dir").arg(self.identity_dir(id));
        command.env("REMPART_JOIN_TOKEN", self.join_token(&["--controller", &id.to_string()])?);
        let output = command.output()?;
        if !output.status.success() {
            bail!("rempart-controller join failed: {}", String::from_utf8_lossy(&output.stderr));
        }
        Ok(())
    }

    /// Returns the command that runs a replica. Any replica but the first is enrolled through the first beforehand.
    ///
    /// # Errors
    /// If the binary is not built, or a replica has to join while the first is not running.
    pub fn controller_command(&self, id: usize) -> anyhow::Result<Command> {
        let (http, internal) = self.ports[id - 1];
        self.join(id)?;
        let mut command = Command::new(self.controller_program()?);
        command.arg("run").arg("--cluster-dir").arg(self.identity_dir(id));
        let mut peers = self.peers();
        if id >= self.first + self.founders {
            peers = format!("{peers},{id}={}", self.internal_address(id));
        }
        command.arg("--replica-id").arg(id.to_string()).arg("--peers").arg(peers);
        command.arg("--data-dir").arg(self.data_dir(id));
        command.arg("--http-listen").arg(format!("127.0.0.1:{http}"));
        command.arg("--internal-listen").arg(format!("127.0.0.1:{internal}"));
        // Many controllers run concurrently, so use any free port; the log shows the metrics address.
        command.args(["--metrics-listen", "127.0.0.1:0"]);
        // Tests poll as fast as they can. The rate-limit test sets its own limit.
        command.env("REMPART_REQUESTS_PER_SECOND", "0");
        // Serve this workspace's web console, if built, and never one installed on the system.
        command.env("REMPART_WEB_DIR", web_console_dir());
        // Leave the TPM of this server alone.
        command.env("TPM2TOOLS_TCTI", "none");
        // Detect diverging replicas in every test.
        command.env("REMPART_COMPARE_SECONDS", "1");
        // Enough logging to diagnose a failed test.
        command.env("REMPART_LOG", "info,rempart_controller=debug,openraft=error,sqlx=warn");
        Ok(command)
    }

    /// Returns the directory with a replica's Raft log and database.
    pub fn data_dir(&self, id: usize) -> PathBuf {
        self.dir.join(format!("c{id}"))
    }

    /// Returns the path of a replica's log file.
    pub fn log(&self, id: usize) -> PathBuf {
        self.dir.join(format!("c{id}.log"))
    }
}

/// Returns the directory in which `scripts/web` or the controller's package installs the web console.
fn web_console_dir() -> PathBuf {
    if is_packaged() {
        return "/usr/share/rempart/web".into();
    }
    target_directory().join("web")
}

/// Ports below the ephemeral range (`ip_local_port_range`, from 32768), so that the kernel does not assign one to a connection or
/// another listener before its controller listens.
const PORTS: std::ops::Range<u16> = 12_000..32_000;

/// Returns a free port and reserves it against other tests until this process exits, even while its controller is down.
///
/// # Errors
/// If all ports are taken.
pub fn free_port() -> anyhow::Result<u16> {
    static ALLOCATED: AtomicU16 = AtomicU16::new(0);
    let count = PORTS.len();
    // Concurrent test processes start at distant offsets.
    let first = std::process::id() as usize * 127 % count;
    for _ in 0..count {
        let offset = (first + usize::from(ALLOCATED.fetch_add(1, Ordering::Relaxed))) % count;
        let port = PORTS.start + u16::try_from(offset)?;
        if reserve(port)? {
            return Ok(port);
        }
    }
    bail!("no port from {} to {} is free", PORTS.start, PORTS.end)
}

/// Reserves `port` and returns whether it was free. The socket stays bound: a bind with `SO_REUSEADDR`, as every listener uses,
/// still succeeds, while a bind without it, as in this function, fails.
fn reserve(port: u16) -> anyhow::Result<bool> {
    let socket = socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    match bind(&socket, &SocketAddrV4::new(Ipv4Addr::LOCALHOST, port)) {
        Err(Errno::ADDRINUSE) => return Ok(false),
        bound => bound?,
    }
    set_socket_reuseaddr(&socket, true)?;
    std::mem::forget(socket);
    Ok(true)
}

/// A running replica.
pub struct Controller {
    /// The replica id, from 1.
    pub id: usize,
    /// The controller process.
    pub daemon: Daemon,
}

/// A cluster whose processes are killed on drop.
pub struct Cluster {
    /// The cluster's directories and ports.
    pub layout: Layout,
    /// The running controllers.
    pub controllers: Vec<Controller>,
    /// Environment variables for every controller started from now on.
    pub environment: Vec<(&'static str, String)>,
}

impl Cluster {
    /// Starts `replicas` replicas in `dir` and waits until all are ready.
    ///
    /// # Errors
    /// When one does not start.
    pub async fn start(dir: &Path, replicas: usize) -> anyhow::Result<Cluster> {
        Cluster::start_with(dir, replicas, &[]).await
    }

    /// Like [`Cluster::start`], with extra environment variables.
    ///
    /// # Errors
    /// If a replica fails to start.
    pub async fn start_with(
        dir: &Path,
        replicas: usize,
        environment: &[(&'static str, &str)],
    ) -> anyhow::Result<Cluster> {
        Cluster::start_layout(Layout::new(dir, replicas)?, environment).await
    }

    /// Like [`Cluster::start_with`], for an existing layout. Spare replicas are not started.
    ///
    /// # Errors
    /// If a replica fails to start.
    pub async fn start_layout(
        layout: Layout,
        environment: &[(&'static str, &str)],
    ) -> anyhow::Result<Cluster> {
        let replicas = layout.founders;
        let is_new = !layout.cluster_dir().exists();
        fs::create_dir_all(&layout.dir)?;
        layout.init()?;
        let mut cluster = Cluster { layout, controllers: Vec::new(), environment: Vec::new() };
        cluster.environment = environment.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        for id in 1..=replicas {
            cluster.start_controller(id)?;
        }
        for id in 1..=replicas {
            cluster.ready(id).await?;
        }
        // A new cluster is ready a moment before its version has risen. Custom settings may lock the operator's client out.
        if is_new && environment.is_empty() {
            cluster.settled_version().await;
        }
        Ok(cluster)
    }

    /// Returns the cluster version, once it is the newest that all controllers know.
    ///
    /// # Panics
    /// When it does not rise that far.
    pub async fn settled_version(&self) -> u32 {
        let operator = self.client(self.controllers[0].id, "operator").expect("a client");
        until_some("the cluster version to settle", WAIT_TIMEOUT, || async {
            let list = operator.replicas().await.map_err(|error| error.to_string())?;
            let known = list.items.iter().map(|one| Some(one.status.own.as_ref()?.newest_cluster_version));
            let newest = known.collect::<Option<Vec<u32>>>().and_then(|known| known.into_iter().min());
            if newest == Some(list.cluster_version) {
                Ok(list.cluster_version)
            } else {
                Err(format!("{list:?}"))
            }
        })
        .await
    }

    /// Starts replica `id`.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn start_controller(&mut self, id: usize) -> anyhow::Result<()> {
        let mut command = self.layout.controller_command(id)?;
        crate::database::copy_template(&self.layout.data_dir(id))?;
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        let daemon = Daemon::spawn(&format!("controller {id}"), command, &self.layout.log(id))?;
        self.controllers.push(Controller { id, daemon });
        Ok(())
    }

    /// Returns the process of replica `id`.
    ///
    /// # Panics
    /// If the replica is not running.
    pub fn running(&self, id: usize) -> &Daemon {
        &self
            .controllers
            .iter()
            .find(|controller| controller.id == id)
            .expect("the controller is running")
            .daemon
    }

    /// Removes replica `id` from the running controllers and returns its process.
    ///
    /// # Panics
    /// If the replica is not running.
    pub fn take(&mut self, id: usize) -> Daemon {
        let position = self
            .controllers
            .iter()
            .position(|controller| controller.id == id)
            .expect("the controller is running");
        self.controllers.remove(position).daemon
    }

    /// Kills replica `id` with SIGKILL; its Postgres exits too.
    pub fn kill(&mut self, id: usize) {
        self.take(id).kill();
    }

    /// Shuts down all controllers gracefully, so that instrumented binaries write out their counters.
    pub fn stop(self) {
        for controller in &self.controllers {
            controller.daemon.signal(Signal::TERM);
        }
        for controller in self.controllers {
            controller.daemon.terminate();
        }
    }

    /// Waits until replica `id` reports ready.
    ///
    /// # Errors
    /// If the HTTP client cannot be built.
    pub async fn ready(&mut self, id: usize) -> anyhow::Result<()> {
        let url = format!("{}/readyz", self.layout.url(id));
        let http = reqwest::Client::builder().timeout(Duration::from_secs(2)).no_proxy().build()?;
        until_some(&format!("controller {id} to be ready"), WAIT_TIMEOUT, || {
            let request = http.get(&url).send();
            let exited =
                self.controllers.iter_mut().find(|one| one.id == id).and_then(|one| one.daemon.exited());
            async move {
                assert!(exited.is_none(), "controller {id} exited: {exited:?}");
                match request.await {
                    Ok(answer) if answer.status().is_success() => Ok(()),
                    Ok(answer) => Err(answer.text().await.unwrap_or_default()),
                    Err(error) => Err(error.to_string()),
                }
            }
        })
        .await;
        Ok(())
    }

    /// Returns the leader's id, as reported by a running replica. `operators` are clients of replicas 1, 2, ...
    ///
    /// # Panics
    /// If there is no leader within [`WAIT_TIMEOUT`].
    pub async fn leader(&self, operators: &[Client]) -> usize {
        until_some("a leader", WAIT_TIMEOUT, || async {
            let mut last_error = String::new();
            for Controller { id, .. } in &self.controllers {
                match operators[id - 1].replicas().await {
                    Ok(list) => {
                        let leads = |one: &&Replica| one.status.role == ReplicaRole::Leader;
                        match list.items.iter().find(leads).map(|leader| usize::try_from(leader.id)) {
                            Some(Ok(id)) if self.controllers.iter().any(|one| one.id == id) => return Ok(id),
                            other => last_error = format!("{other:?}"),
                        }
                    }
                    Err(error) => last_error = error.to_string(),
                }
            }
            Err(last_error)
        })
        .await
    }

    /// Waits until all running replicas have reached cluster version `version`.
    ///
    /// # Panics
    /// If they have not within [`WAIT_TIMEOUT`].
    pub async fn wait_for_version(&self, version: u32) {
        let operators: Vec<Client> =
            self.controllers.iter().map(|one| self.client(one.id, "operator").expect("a client")).collect();
        until_some(&format!("cluster version {version}"), WAIT_TIMEOUT, || async {
            for operator in &operators {
                let now = operator.replicas().await.map_err(|error| error.to_string())?.cluster_version;
                if now < version {
                    return Err(format!("version {now}"));
                }
            }
            Ok(())
        })
        .await;
    }

    /// Returns a client for replica `id`, authenticated as `subject`.
    ///
    /// # Errors
    /// If no token can be issued.
    pub fn client(&self, id: usize, subject: &str) -> anyhow::Result<Client> {
        Client::new(&self.layout.url(id), &self.layout.token(subject)?).context("creating a client")
    }
}
