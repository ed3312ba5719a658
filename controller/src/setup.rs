//! `setup`, `join`, `recover` and `restore` on a server with the Debian package: keys, settings, service, and the operator's next steps.
//!
//! ```text
//!   setup: check ── new keys ──────────┐
//!   join:  check ── keys by a token ───┴─ settings ── service runs, and takes part ── guests here, too ── what is next
//! ```
//!
//! Nothing is written until all checks have passed. `setup` and `join` can be repeated: they keep existing results and complete the rest.

mod next_steps;
mod options;
mod recover;
mod restore;
mod root_key;

pub(crate) use restore::restore;
pub(crate) use root_key::{root_key, tested_protection};

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use clap::CommandFactory as _;
use rempart_controller::backup::recovery::RecoveryKit;
use rempart_controller::config::{
    Cli, Command, JoinArgs, PROGRAM, RunArgs, ServerOptions, SetupArgs, host_of,
};
use rempart_controller::pki::{
    self, ClusterDir, ClusterIdentity, FIRST_CERTIFICATE_LIFETIME, Protection, RollbackGuard,
};
use rempart_controller::store::embedded;
use rempart_daemon::provision::{self, Preflight};
use rempart_daemon::settings::{self, Invocation};
use rempart_mutual_tls::file::{write_public, write_secret};
use rempart_mutual_tls::{JoinToken, WebTls};
use toml::{Table, Value};

pub(super) use recover::recover;

const CLUSTER_DIR: &str = "/etc/rempart/controller";
/// The CA's certificate, for local API clients.
const PUBLIC_CA: &str = "/etc/rempart/ca.crt";
const DATA_DIR: &str = "/var/lib/rempart/controller";
/// The service's system account, created by the package.
const ACCOUNT: &str = "rempart";
const UNIT: &str = "rempart-controller";
const HTTP_PORT: u16 = 8443;
const INTERNAL_PORT: u16 = 7080;
/// Timeout for a new controller to receive its cluster's state. Images follow later.
const JOIN_TIMEOUT: Duration = Duration::from_secs(300);

/// `setup`.
pub(super) fn setup(arguments: &SetupArgs) -> anyhow::Result<()> {
    rempart_api::check_short_name(&arguments.tenant).context("--tenant")?;
    if let Some(installed) = installed()? {
        let mut preflight = Preflight::default();
        options::check_again(&mut preflight, arguments, &installed, PROGRAM.default_file);
        preflight.finish()?;
    } else {
        create_cluster(arguments)?;
    }
    let installed = installed()?.context("the configuration file has disappeared")?;
    start(&installed)?;
    next_steps::run_guests(&installed, &arguments.server)?;
    next_steps::set_up_operator(&installed, &arguments.tenant)?;
    next_steps::print_join_tokens(&installed)?;
    print_protection(&installed, &arguments.server, None)?;
    next_steps::print_kit_location(&kit_path(ClusterDir::new(&installed.cluster_dir).cluster()?.cluster_id))
}

/// `join` without `--dir`.
pub(super) fn join(arguments: &JoinArgs) -> anyhow::Result<()> {
    if let Some(installed) = installed()? {
        let already = format!("is already controller {} ({})", installed.replica_id, PROGRAM.default_file);
        if !next_steps::needs_host_join(&arguments.server) {
            bail!(
                "this server {already}. If it was removed from its cluster, delete that file, {CLUSTER_DIR} and {DATA_DIR} before \
                 it joins again"
            );
        }
        super::print_line(&format!("This server {already}, but does not run instances yet."))?;
        start(&installed)?;
        return next_steps::run_guests(&installed, &arguments.server);
    }
    let server = &arguments.server;
    let mut preflight = check_prerequisites();
    preflight.check_result(tls_files(server));
    let protection = check_protection(&mut preflight, server);
    preflight.finish()?;
    let token = join_token(arguments)?;
    let address = match server.address {
        Some(address) => address,
        None => provision::address_towards(&token.controllers).map_err(anyhow::Error::msg)?,
    };
    check_ports(address).finish()?;
    let internal = SocketAddr::new(address, INTERNAL_PORT);
    let timeout = Duration::from_secs(arguments.patience_seconds);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let dir = ClusterDir::new(CLUSTER_DIR).protected_by(protection);
    let joined = runtime.block_on(pki::join(&dir, &token, Some(&internal.to_string()), timeout))?;
    let settings = default_settings(joined.replica_id, internal, host_of(&joined.public_url));
    write(server, settings, "rempart-controller join")?;
    let installed = self::installed()?.context("the configuration file has disappeared")?;
    start(&installed)?;
    super::print_line(&format!(
        "Controller {} is running and has joined the cluster.",
        installed.replica_id
    ))?;
    next_steps::run_guests(&installed, server)?;
    print_protection(&installed, server, None)
}

/// Tests the protection that the root key will get.
fn check_protection(preflight: &mut Preflight, server: &ServerOptions) -> Protection {
    preflight.check_result(tested_protection(&server.protection, true)).unwrap_or_default()
}

/// Says what a thief of this server would get.
fn print_protection(
    installed: &RunArgs,
    server: &ServerOptions,
    kit: Option<&PathBuf>,
) -> anyhow::Result<()> {
    super::print_line("")?;
    root_key::print_protection(&ClusterDir::new(&installed.cluster_dir))?;
    root_key::print_secret_files(server.protection.key_service.iter().chain(kit))
}

/// The token that `join` was given, or is asked for.
pub(super) fn join_token(arguments: &JoinArgs) -> anyhow::Result<JoinToken> {
    let text = match &arguments.token {
        Some(text) => text.clone(),
        None => provision::read_token(arguments.token_file.as_deref())?,
    };
    Ok(JoinToken::parse(&text)?)
}

/// The directory with this controller's identity: the one named, or that of the settings.
pub(super) fn cluster_dir(specified: Option<&Path>) -> anyhow::Result<ClusterDir> {
    if let Some(dir) = specified {
        return Ok(ClusterDir::new(dir));
    }
    let installed = installed()?;
    let installed = installed.with_context(|| {
        format!("--cluster-dir is required: this server has no {} to read it from", PROGRAM.default_file)
    })?;
    Ok(ClusterDir::new(installed.cluster_dir))
}

/// Returns the controller addresses for joining servers: those specified, else the last recorded ones, else those in the settings.
pub(super) fn controllers(dir: &ClusterDir, specified: BTreeMap<u64, String>) -> anyhow::Result<Vec<String>> {
    let mut known = specified;
    if known.is_empty() {
        known = dir.controllers()?;
    }
    if known.is_empty() {
        known = installed()?.into_iter().flat_map(|settings| settings.peers).collect();
    }
    if known.is_empty() {
        bail!(
            "--peers is required: this controller has not run yet, so it does not know the controllers' addresses"
        );
    }
    Ok(known.into_values().collect())
}

/// Returns the settings that the service runs with, if this server has any.
fn installed() -> anyhow::Result<Option<RunArgs>> {
    if !Path::new(PROGRAM.default_file).exists() {
        return Ok(None);
    }
    let args = ["rempart-controller", "run"].map(OsString::from);
    match settings::load::<Cli>(Cli::command(), PROGRAM, args)? {
        Invocation::Run(Cli { command: Command::Run(run) }, _) => Ok(Some(*run)),
        _ => bail!("{} is not a controller configuration file", PROGRAM.default_file),
    }
}

/// Makes the cluster, and the settings of its first controller.
fn create_cluster(arguments: &SetupArgs) -> anyhow::Result<()> {
    let SetupArgs { public_name, region, zones, server, .. } = arguments;
    let mut preflight = check_prerequisites();
    options::check(&mut preflight, arguments, next_steps::needs_host_join(server));
    preflight.check_result(tls_files(server));
    let protection = check_protection(&mut preflight, server);
    let address = server.address.map_or_else(provision::only_address, Ok);
    let address = preflight.check_result(address);
    preflight.finish()?;
    let address = address.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
    check_ports(address).finish()?;
    let cluster = ClusterIdentity {
        cluster_id: uuid::Uuid::now_v7(),
        region: region.clone(),
        zones: zones.clone(),
        network_policy: Some(rempart_api::fleet_network::NetworkPolicy::initial(!arguments.no_host_uplink)),
        encrypts_volumes: true,
    };
    let dir = ClusterDir::new(CLUSTER_DIR).protected_by(protection);
    dir.init(&cluster, 1, FIRST_CERTIFICATE_LIFETIME)?;
    if dir.protection()?.is_wrapped() {
        // A kit on this disk would open the wrapped key for as long as the operator forgets it there.
        dir.keep_clear_copy()?;
    } else {
        let kit = RecoveryKit::new(cluster.cluster_id, region, &dir.root_key()?.sealer());
        write_secret(&kit_path(cluster.cluster_id), kit.to_file().text.as_bytes())?;
    }
    let internal = SocketAddr::new(address, INTERNAL_PORT);
    write(server, default_settings(1, internal, public_name.as_deref()), "rempart-controller setup")
}

/// Returns the file in which `setup` writes the first recovery kit if the root key is not wrapped. Writing it does not count as
/// fetching it, since it is still on a controller.
fn kit_path(cluster: uuid::Uuid) -> PathBuf {
    Path::new("/root").join(RecoveryKit::file_name(cluster))
}

/// Checks the prerequisites for any controller on this server.
fn check_prerequisites() -> Preflight {
    let hint = "without systemd, use `init`, `join --dir` and `run` (docs/operating/running.md)";
    let mut preflight = Preflight::for_daemon(hint);
    preflight.require(
        account().is_some(),
        "the user rempart does not exist; install the Debian package rempart-controller",
    );
    preflight.check_result(embedded::check_installed());
    preflight.check_result(ClusterDir::new(CLUSTER_DIR).check_empty());
    let log = Path::new(DATA_DIR).join("log");
    preflight.require(!log.exists(), format!("{DATA_DIR} contains another controller's data; move it away"));
    preflight
}

fn check_ports(address: IpAddr) -> Preflight {
    let mut preflight = Preflight::default();
    for (address, port) in [(address, INTERNAL_PORT), (unspecified_address(address), HTTP_PORT)] {
        let bound = TcpListener::bind((address, port));
        preflight.check_result(bound.map_err(|error| match error.kind() {
            std::io::ErrorKind::AddrNotAvailable => {
                format!("--address: {address} is not an address of this server; list them with `hostname -I`")
            }
            _ => format!("port {port} on {address}: {error}; free the port"),
        }));
    }
    preflight
}

fn unspecified_address(like: IpAddr) -> IpAddr {
    if like.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() }
}

/// Whether the operator's certificate and key can be served.
fn tls_files(server: &ServerOptions) -> Result<(), rempart_mutual_tls::web::WebTlsError> {
    match (&server.certificate, &server.key) {
        (Some(certificate), Some(key)) => WebTls::read(certificate, key).map(drop),
        _ => Ok(()),
    }
}

/// Returns the settings of a new controller, whose API has a certificate of the cluster's CA.
fn default_settings(replica_id: u64, internal: SocketAddr, public_name: Option<&str>) -> Table {
    let mut settings = Table::new();
    let mut set = |key: &str, value: Value| settings.insert(key.to_owned(), value);
    let address = internal.ip();
    let public_host = public_name.map_or_else(|| address.to_string(), str::to_owned);
    set("cluster-dir", CLUSTER_DIR.into());
    set("data-dir", DATA_DIR.into());
    set("replica-id", replica_id.cast_signed().into());
    set("peers", vec![format!("{replica_id}={internal}")].into());
    set("internal-listen", internal.to_string().into());
    set("http-listen", SocketAddr::new(unspecified_address(address), HTTP_PORT).to_string().into());
    set("public-url", url(&public_host).into());
    let mut names = vec![public_host, address.to_string()];
    names.dedup();
    set("http-tls-names", names.into());
    settings
}

/// Writes the settings with the operator's certificate, and transfers ownership of the controller's files to the service account.
fn write(server: &ServerOptions, mut settings: Table, command: &str) -> anyhow::Result<()> {
    let dir = Path::new(CLUSTER_DIR);
    if let (Some(certificate), Some(key)) = (&server.certificate, &server.key) {
        let (to_certificate, to_key) = (dir.join("api.crt"), dir.join("api.key"));
        write_public(&to_certificate, &fs::read(certificate)?)?;
        write_secret(&to_key, &fs::read(key)?)?;
        settings.insert("http-tls-cert".to_owned(), to_certificate.display().to_string().into());
        settings.insert("http-tls-key".to_owned(), to_key.display().to_string().into());
        settings.remove("http-tls-names");
    }
    write_public(Path::new(PUBLIC_CA), ClusterDir::new(dir).ca_certificate()?.as_bytes())?;
    fs::create_dir_all(DATA_DIR)?;
    fs::set_permissions(DATA_DIR, fs::Permissions::from_mode(0o711))?;
    let (user, group) = account().context("the user rempart has disappeared")?;
    let chown = std::process::Command::new("chown")
        .args(["-RH", &format!("{user}:{group}"), CLUSTER_DIR, DATA_DIR])
        .status();
    if !chown.context("chown")?.success() {
        bail!("giving {CLUSTER_DIR} and {DATA_DIR} to the user {ACCOUNT} failed; see the output above");
    }
    // Written last: the settings file marks the setup as complete.
    Ok(provision::write_settings(Path::new(PROGRAM.default_file), command, &settings, Some(group))?)
}

fn url(host: &str) -> String {
    match host.parse() {
        Ok(IpAddr::V6(address)) => format!("https://[{address}]:{HTTP_PORT}"),
        _ => format!("https://{host}:{HTTP_PORT}"),
    }
}

/// User and group of the service.
fn account() -> Option<(u32, u32)> {
    let accounts = fs::read_to_string("/etc/passwd").ok()?;
    let line = accounts.lines().find(|line| line.split(':').next() == Some(ACCOUNT))?;
    let mut fields = line.split(':').skip(2);
    Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
}

/// Starts the service, and waits until this controller has the state of its cluster.
fn start(installed: &RunArgs) -> anyhow::Result<()> {
    provision::enable(UNIT).map_err(anyhow::Error::msg)?;
    let dir = ClusterDir::new(&installed.cluster_dir);
    // A joining server may not reach the cluster's key service yet.
    dir.root_key().context("the controller is set up, and waits for its root key")?;
    let deadline = Instant::now() + JOIN_TIMEOUT;
    while !RollbackGuard::was_member(&dir)? {
        if Instant::now() > deadline {
            bail!(
                "controller {} is running but has not joined the cluster after {} s; check its log: journalctl -u {UNIT}",
                installed.replica_id,
                JOIN_TIMEOUT.as_secs()
            );
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_and_host_round_trip() {
        for host in ["cloud.example", "10.0.0.1", "fd00::1"] {
            assert_eq!(host_of(&url(host)), Some(host));
        }
        assert_eq!(host_of("https://cloud.example"), Some("cloud.example"));
        assert_eq!(host_of("cloud.example"), None);
    }
}
