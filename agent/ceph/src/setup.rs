//! `rempart-agent ceph setup`: builds a three-way replicated cluster from Debian's packages, one server at a time.
//!
//! The result is an ordinary manual deployment: Debian's units run the daemons, and they do not depend on Rempart. Removing disks
//! and servers is left to Ceph's own commands.
//!
//! Invariants: the server and its disks are checked before anything changes; every step can be repeated after a failure; only
//! monitor servers keep the administrator's key, because their database holds all keys anyway.

mod disk;
pub(crate) mod encryption;
pub(crate) mod gateway;
mod monitor;
mod osd;
pub(crate) mod server;
mod systemd;
mod token;

use std::io::Write as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::Deserialize;

use self::encryption::Encryption;
use self::server::{ADMIN_KEYRING, CONFIG, ServerConfig};
use self::token::JoinToken;
use crate::connect::{WriteCheck, check_name, connect_with};
use crate::error::refuse;
use crate::monitors::MonitorMap;
use crate::tool::ClusterAccess;
use crate::{CephError, CephPool, ConnectArguments, files, monitors, secure_mode};

pub(crate) use token::join_token;

/// The storage pool's name in Rempart.
const STORAGE_POOL: &str = "ceph";
/// The pool's name in Ceph.
const CEPH_POOL: &str = "rempart";
const REPLICAS: usize = 3;
/// Number of replicas below which the pool accepts no I/O.
const MIN_REPLICAS: usize = 2;
/// Enough for about ten disks. Ceph 18 would start with one and rely on its autoscaler, which does not load on Debian 13.
const PLACEMENT_GROUPS: &str = "128";
const DAEMON_TIMEOUT: Duration = Duration::from_secs(300);

/// The arguments of `rempart-agent ceph setup`.
#[derive(Debug, Clone, clap::Args)]
pub struct SetupArguments {
    /// Empty disk to use for Ceph; repeat the flag for several disks.
    #[arg(long, value_name = "DEVICE")]
    pub disk: Vec<PathBuf>,
    /// Do not encrypt these disks; whoever gets one can then read tenants' volumes and objects.
    #[arg(long)]
    pub no_encryption: bool,
    /// This server's address for Ceph's traffic; required the first time, and permanent.
    #[arg(long, value_name = "IP")]
    pub address: Option<IpAddr>,
    /// File with the output of `rempart-agent ceph token`; - for standard input. Omit it only on the first server.
    #[arg(long, value_name = "FILE")]
    pub join: Option<PathBuf>,
}

/// The output of `ceph osd tree`.
#[derive(Deserialize)]
struct CrushTree {
    nodes: Vec<CrushNode>,
}

#[derive(Deserialize)]
struct CrushNode {
    id: i64,
    #[serde(default)]
    children: Vec<i64>,
    status: Option<String>,
}

/// Sets up this server, connects the pool, and returns a summary for the operator.
pub(crate) fn run(arguments: &SetupArguments, data_dir: &Path, host: &str) -> Result<String, CephError> {
    check_name("host", host)?;
    server::check_prerequisites()?;
    let _lock = files::lock(Path::new(server::CONFIG_DIR))?;
    let existing = ServerConfig::load(host)?;
    let address = server::choose_address(arguments.address, existing.as_ref())?;
    let disks = disk::inspect_all(&arguments.disk)?;
    let encrypts = !arguments.no_encryption && disks.iter().any(disk::Disk::is_new);
    let encryption = encrypts.then(|| Encryption::prepare(data_dir)).transpose()?;
    let token = arguments.join.as_deref().map(JoinToken::read).transpose()?;
    if let (Some(config), Some(token)) = (&existing, &token)
        && config.fsid != token.fsid
    {
        refuse!(
            "this server belongs to Ceph cluster {}, but the token is for {}; to discard this server's cluster, see \
             docs/operating/ceph.md",
            config.fsid,
            token.fsid
        );
    }
    if existing.is_none() && token.is_none() {
        if disks.is_empty() {
            refuse!("a new Ceph cluster needs a disk; name an empty one with --disk");
        }
        report("Creating a new Ceph cluster");
        monitor::create_cluster(host, address)?;
    }
    monitor::start_existing(host)?;

    let scratch = tempfile::tempdir_in("/run").map_err(CephError::at("/run"))?;
    let admin = match &token {
        Some(token) => token.access(scratch.path())?,
        None if Path::new(ADMIN_KEYRING).exists() => local_admin(),
        None => refuse!(
            "this server does not have Ceph's admin key; pass --join with the output of rempart-agent ceph token"
        ),
    };
    let map: MonitorMap = admin.query(&["mon", "dump"]).map_err(|error| {
        CephError::Refused(format!(
            "cannot reach Ceph's monitors: {error}. Check that a majority of them run and that TCP port 3300 is open; a token \
             must name a current monitor"
        ))
    })?;
    monitor::check_conflicts(&map, host, address)?;
    let mut config =
        ServerConfig { fsid: map.fsid, host: host.to_owned(), address, monitors: map.addresses() };
    config.save()?;
    if let Some(map) = monitor::join(&admin, &map, host)? {
        config.monitors = map.addresses();
        config.save()?;
    }
    secure_mode::require(&admin)?;
    osd::add_all(&admin, &disks, encryption.as_ref())?;
    warn_of_unencrypted_disks(&admin)?;

    report("Connecting the storage pool");
    create_pool(&admin)?;
    let servers = count_storage_servers(&admin)?;
    let connection = ConnectArguments {
        name: STORAGE_POOL.to_owned(),
        pool: Some(CEPH_POOL.to_owned()),
        conf: admin.config,
        admin_keyring: admin.keyring,
        user_keyring: None,
    };
    let check = if servers < MIN_REPLICAS { WriteCheck::Skipped } else { WriteCheck::Required };
    connect_with(&connection, data_dir, host, check)?;
    Ok(summary(&config, servers))
}

fn local_admin() -> ClusterAccess {
    ClusterAccess { config: CONFIG.into(), user: "admin".to_owned(), keyring: Some(ADMIN_KEYRING.into()) }
}

/// Returns the administrator's access if this command has made the server a monitor of the pool's cluster.
pub(crate) fn admin_of(pool: &CephPool) -> Option<ClusterAccess> {
    let own = files::read(Path::new(CONFIG)).ok().filter(|config| config.starts_with(server::MARK))?;
    let connection = files::read(&pool.config_file()).ok()?;
    let is_same = monitors::option(&own, "fsid") == monitors::option(&connection, "fsid");
    (is_same && Path::new(ADMIN_KEYRING).exists()).then(local_admin)
}

/// Creates the pool unless it exists. Its replication comes from the defaults in the monitors' configuration.
fn create_pool(admin: &ClusterAccess) -> Result<(), CephError> {
    admin.ceph(&["osd", "pool", "create", CEPH_POOL, PLACEMENT_GROUPS, "--pg-num-min", PLACEMENT_GROUPS])?;
    admin.ceph(&["osd", "pool", "application", "enable", CEPH_POOL, "rbd"]).map(drop)
}

/// Names the disks on which volumes and objects are in clear text, if there are any.
fn warn_of_unencrypted_disks(admin: &ClusterAccess) -> Result<(), CephError> {
    let osds = osd::list_unencrypted(admin)?;
    if !osds.is_empty() {
        let _ = writeln!(
            std::io::stderr(),
            "Warning: these OSDs store tenants' data in clear text: {}. To encrypt them, see \
             docs/operating/ceph.md#encrypt-an-existing-disk",
            osds.join(", ")
        );
    }
    Ok(())
}

/// Returns the number of servers with a running OSD.
fn count_storage_servers(admin: &ClusterAccess) -> Result<usize, CephError> {
    let CrushTree { nodes } = admin.query(&["osd", "tree"])?;
    let is_up = |id: &i64| nodes.iter().any(|node| node.id == *id && node.status.as_deref() == Some("up"));
    Ok(nodes.iter().filter(|node| node.children.iter().any(is_up)).count())
}

fn summary(config: &ServerConfig, servers: usize) -> String {
    let state = format!(
        "This server is in Ceph cluster {}, and storage pool {STORAGE_POOL} is connected. Monitors: {}. Servers with disks: \
         {servers}.",
        config.fsid,
        config.monitors.len()
    );
    let limit = match servers {
        ..MIN_REPLICAS => "The pool accepts no data until a second server has a disk",
        MIN_REPLICAS..REPLICAS => {
            "The pool does not survive the loss of a server until a third one has a disk"
        }
        _ => return state,
    };
    format!(
        "{state}\n{limit}. To add a server, run rempart-agent ceph token here, and then there:\n  rempart-agent ceph setup \
         --disk DEVICE --address IP --join -"
    )
}

/// Announces a step on standard error.
fn report(step: &str) {
    let _ = writeln!(std::io::stderr(), "{step}...");
}

/// Polls until the daemon of `unit` is ready. Failed queries are retried, because a joining monitor causes an election.
fn await_daemon(unit: &str, mut is_ready: impl FnMut() -> Result<bool, CephError>) -> Result<(), CephError> {
    let deadline = Instant::now() + DAEMON_TIMEOUT;
    loop {
        let cause = match is_ready() {
            Ok(true) => return Ok(()),
            Ok(false) => String::new(),
            Err(error) => format!(" ({error})"),
        };
        if Instant::now() > deadline || systemd::has_failed(unit) {
            refuse!(
                "{unit} did not join the cluster{cause}; see journalctl -u {unit} and /var/log/ceph, check the clocks and that \
                 TCP ports 3300 and 6800-7568 are open, then repeat this command"
            );
        }
        std::thread::sleep(Duration::from_secs(2));
    }
}
