//! Command-line flags and settings. Each setting is also an environment variable.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use rempart_api::tenancy::Countable;
use rempart_daemon::log::LogSettings;
use rempart_daemon::metrics::MetricsListen;
use rempart_daemon::settings::{Program, value};
use rempart_model::ClusterVersion;

use crate::auth::Issuers;
use crate::fleet::DeadHostTime;
use crate::http::StatusTable;

mod acme;
mod audit;
mod backup;
mod identity;
mod notifications;
mod root_key;
mod workspace_keys;

pub use acme::AcmeOptions;
pub use audit::LogServerOptions;
pub use backup::{BackupArgs, BackupKey, RecoverArgs, RestoreArgs, VolumeKey};
pub use notifications::NotificationOptions;
pub use root_key::{ProtectionOptions, RootKeyAction, RootKeyArgs};
pub use workspace_keys::WorkspaceKeyOptions;

pub use identity::{
    CertificateOptions, InitArgs, JoinArgs, JoinTokenOptions, ServerOptions, SetupArgs, TokenArgs, TokenKind,
};

/// Locations of a controller's settings.
pub const PROGRAM: Program =
    Program { subcommand: Some("run"), default_file: "/etc/rempart/controller.toml" };

/// The Rempart controller.
#[derive(Debug, Parser)]
#[command(
    name = "rempart-controller",
    version,
    after_help = "rempart-controller config check|show|reference [FLAGS OF run]: validate the settings that `run` would use, \
        show their values and sources, or list all settings"
)]
pub struct Cli {
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: Command,
}

/// Subcommands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Set up this server as the first controller of a new cluster: keys, settings and service. Run it again to resume an interrupted
    /// setup or to print new join tokens.
    Setup(SetupArgs),
    /// Add this server to a cluster as a controller, using a join token from one of its controllers.
    Join(JoinArgs),
    /// Recover a cluster whose controllers are all lost, from its recovery kit. This server becomes its first controller: keys,
    /// data, settings and service.
    Recover(RecoverArgs),
    /// Create only the keys of a new cluster, in a directory.
    Init(InitArgs),
    /// Run a controller.
    Run(Box<RunArgs>),
    /// Print a token for the REST API or, with `join`, a join token for a new server.
    Token(TokenArgs),
    /// Show or change how this server protects the root key, or unlock it with the recovery kit.
    RootKey(RootKeyArgs),
    /// Generate a key pair for backups. The private key is written to a file, the public key to standard output.
    BackupKey(BackupKey),
    /// Back up a stopped controller, after a majority of controllers is permanently lost. For a running controller, use `rempart
    /// cluster backup`.
    Backup(BackupArgs),
    /// Write only the directories of a cluster's first controller, from a backup or a recovery kit; or check that this is possible.
    Restore(RestoreArgs),
    /// Print the private key of a workspace's volume backups, for `rempart-restore`. Works without a cluster.
    VolumeKey(VolumeKey),
}

/// See [`Command::Run`]. The single definition of a controller's settings: each is a flag, a key in the configuration file and an
/// environment variable (`rempart_daemon::settings`).
#[derive(Debug, Clone, Args)]
pub struct RunArgs {
    /// Configuration file in TOML. Its keys are the names of these flags without the leading dashes.
    #[arg(long, env = "REMPART_CONTROLLER_CONFIG")]
    pub config: Option<PathBuf>,
    /// Directory that holds this controller's identity, created by `init` or `join`.
    #[arg(long, env = "REMPART_CLUSTER_DIR")]
    pub cluster_dir: PathBuf,
    /// ID of this controller; never reuse it for another one.
    #[arg(long, env = "REMPART_REPLICA_ID")]
    pub replica_id: u64,
    /// All controllers, including this one, as ID=HOST:PORT of their internal listeners.
    #[arg(long, env = "REMPART_PEERS", value_delimiter = ',', value_parser = parse_peer)]
    pub peers: Vec<(u64, String)>,
    /// Directory for this controller's Raft log and, without --database-url, its database.
    #[arg(long, env = "REMPART_DATA_DIR")]
    pub data_dir: PathBuf,
    /// Listen address of the REST API.
    #[arg(long, env = "REMPART_HTTP_LISTEN", default_value = "127.0.0.1:8080", value_parser = value::listen)]
    pub http_listen: SocketAddr,
    /// Listen address for peers and agents.
    #[arg(long, env = "REMPART_INTERNAL_LISTEN", default_value = "127.0.0.1:7080", value_parser = value::listen)]
    pub internal_listen: SocketAddr,
    /// Base URL at which clients reach the REST API; defaults to that of http-listen.
    #[arg(long, env = "REMPART_PUBLIC_URL")]
    pub public_url: Option<String>,
    /// External Postgres database to use instead of the private one: postgres://USER:PASSWORD@HOST:PORT/DATABASE. Each controller
    /// needs its own.
    #[arg(long, env = "REMPART_DATABASE_URL", hide_env_values = true)]
    pub database_url: Option<String>,
    /// Unprivileged user that runs the private Postgres when the controller runs as root.
    #[arg(long, env = "REMPART_POSTGRES_USER", default_value = "postgres")]
    pub postgres_user: String,
    /// Subjects who are operators of this installation.
    #[arg(long, env = "REMPART_OPERATORS", value_delimiter = ',', default_value = "operator")]
    pub operators: Vec<String>,
    /// File in which the controller keeps a current token of the first operator. The packaged service sets it to a file in memory.
    #[arg(long, env = "REMPART_OPERATOR_TOKEN_FILE")]
    pub operator_token_file: Option<PathBuf>,
    /// TOML file that lists the OpenID Connect issuers whose tokens are accepted in addition to Rempart's own; see
    /// operating/authentication.md.
    #[arg(long, env = "REMPART_OIDC_ISSUERS", value_parser = Issuers::read)]
    pub oidc_issuers: Option<Issuers>,
    /// HTTP status codes for rejected requests: those that the released SECA client expects, or those of the specification.
    #[arg(long, env = "REMPART_STATUS_TABLE", value_enum, default_value_t)]
    pub status_table: StatusTable,
    /// Maximum number of concurrent connections to the REST API; further connections are closed immediately. One tenant can keep a
    /// quarter of them busy, and an eighth is reserved for operators.
    #[arg(
        long,
        env = "REMPART_HTTP_CONNECTIONS",
        default_value_t = 4096,
        value_parser = value::number::<u32>(16..=100_000)
    )]
    pub http_connections: u32,
    /// Comma-separated networks of the reverse proxies that append the client's address to `X-Forwarded-For`. The audit trail and the
    /// list of sessions then show that address instead of the proxy's.
    #[arg(long, env = "REMPART_TRUSTED_PROXIES", value_delimiter = ',')]
    pub trusted_proxies: Vec<ipnet::IpNet>,
    /// Rate limit per caller and controller, in requests per second, with bursts of twice that; 0 disables the limit. The callers of a
    /// tenant together get five times that.
    #[arg(long, env = "REMPART_REQUESTS_PER_SECOND", default_value_t = 200)]
    pub requests_per_second: u32,
    /// Listen address of the REST API for operators only. When set, no caller has operator permissions on http-listen.
    #[arg(long, env = "REMPART_OPERATOR_LISTEN", value_parser = value::listen)]
    pub operator_listen: Option<SocketAddr>,
    /// Listen address for metrics, served at /metrics; empty disables them.
    #[arg(long, env = "REMPART_METRICS_LISTEN", default_value = "127.0.0.1:9464")]
    pub metrics_listen: MetricsListen,
    /// Logging.
    #[command(flatten)]
    pub log: LogSettings,
    /// Time without contact from the leader before the other controllers start an election, in milliseconds.
    #[arg(
        long,
        env = "REMPART_ELECTION_MS",
        default_value_t = 1000,
        value_parser = value::number::<u64>(200..=60_000)
    )]
    pub election_ms: u64,
    /// Time for which a host must be silent before it is fenced and its instances are restarted elsewhere, in seconds, from 7 to 240. A
    /// network outage of about this length has the same effect. Set the same value on every controller.
    #[arg(
        long,
        env = "REMPART_DEAD_HOST_SECONDS",
        default_value_t = DeadHostTime::DEFAULT.0,
        value_parser = value::number(DeadHostTime::RANGE)
    )]
    pub dead_host_seconds: u32,
    /// Amount of Raft log after the latest snapshot that triggers a new snapshot, in MiB; the snapshot's size is used if it is
    /// larger.
    #[arg(
        long,
        env = "REMPART_SNAPSHOT_AFTER_MIB",
        default_value_t = 256,
        value_parser = value::number::<u64>(1..=1_048_576)
    )]
    pub snapshot_after_mib: u64,
    /// Retention of the audit trail in this controller's database, in days; unlimited by default.
    #[arg(long, env = "REMPART_AUDIT_DAYS", value_parser = value::number::<u64>(1..=36_500))]
    pub audit_days: Option<u64>,
    /// The log server.
    #[command(flatten)]
    pub log_server: LogServerOptions,
    /// Scale of operation deadlines, as a percentage of the values in docs/operating/deadlines.md; must be the same on every
    /// controller.
    #[arg(
        long,
        env = "REMPART_DEADLINE_PERCENT",
        default_value_t = 100,
        value_parser = value::number::<u64>(1..=10_000)
    )]
    pub deadline_percent: u64,
    /// Interval between comparisons of the controllers' state, in seconds.
    #[arg(
        long,
        env = "REMPART_COMPARE_SECONDS",
        default_value_t = 60,
        value_parser = value::number::<u64>(1..=86_400)
    )]
    pub compare_seconds: u64,
    /// Highest cluster version to upgrade to; by default, the highest that all controllers support. Below 6, only `rempart cluster` works.
    #[arg(long, env = "REMPART_CLUSTER_VERSION_LIMIT", value_parser = cluster_version)]
    pub cluster_version_limit: Option<ClusterVersion>,
    /// Lifetime of console tokens, in seconds.
    #[arg(
        long,
        env = "REMPART_CONSOLE_TOKEN_SECONDS",
        default_value_t = 60,
        value_parser = value::number::<u64>(1..=60)
    )]
    pub console_token_seconds: u64,
    /// Directory of the web console's files, as installed by the Debian package or built by `scripts/web`.
    #[arg(long, env = "REMPART_WEB_DIR", default_value = "/usr/share/rempart/web")]
    pub web_dir: PathBuf,
    /// Lifetime of web console sessions and of logins of the CLI, in seconds.
    #[arg(
        long,
        env = "REMPART_SESSION_SECONDS",
        default_value_t = 43_200,
        value_parser = value::number::<u64>(1..=2_592_000)
    )]
    pub session_seconds: u64,
    /// Number of accounts that the owners of one tenant can create by inviting people. With 0, only operators invite.
    #[arg(long, env = "REMPART_INVITATIONS_PER_TENANT", default_value_t = 20)]
    pub invitations_per_tenant: u32,
    /// Quota of the tenant created for a user who signs in through an identity provider and owns no tenant, such as
    /// instances=5,vCPU=8,ramGB=16,storageGB=100. If unset, no tenant is created.
    #[arg(long, env = "REMPART_SELF_SERVICE_QUOTA", value_delimiter = ',', value_parser = rempart_api::tenancy::parse_limit)]
    pub self_service_quota: Vec<(Countable, u64)>,
    /// Subjects who get no self-service tenant; PREFIX:* matches all users of an issuer.
    #[arg(long, env = "REMPART_SELF_SERVICE_EXCEPT", value_delimiter = ',')]
    pub self_service_except: Vec<String>,
    /// Image storage.
    #[command(flatten)]
    pub blobs: BlobOptions,
    /// Automatic certificates.
    #[command(flatten)]
    pub acme: AcmeOptions,
    /// Notifications.
    #[command(flatten)]
    pub notifications: NotificationOptions,
    /// Workspace keys.
    #[command(flatten)]
    pub workspace_keys: WorkspaceKeyOptions,
    /// Certificates and TLS.
    #[command(flatten)]
    pub certificates: CertificateOptions,
}

/// The image storage settings of [`Run`].
#[derive(Debug, Clone, Args)]
pub struct BlobOptions {
    /// Maximum size of an upload or of a downloaded image or model, in bytes.
    #[arg(long, env = "REMPART_UPLOAD_MAX_BYTES", default_value_t = 1 << 40)]
    pub upload_max_bytes: u64,
    /// Idle timeout of an upload, in seconds.
    #[arg(long, env = "REMPART_UPLOAD_IDLE_SECONDS", default_value_t = 30)]
    pub upload_idle_seconds: u64,
    /// Comma-separated networks from which shared images and models may be downloaded, with or without TLS, in addition to public addresses.
    #[arg(long, env = "REMPART_DOWNLOAD_NETWORKS", value_delimiter = ',')]
    pub download_networks: Vec<ipnet::IpNet>,
    /// The same for the images of tenants. Every tenant can make a controller send GET requests to these networks.
    #[arg(long, env = "REMPART_TENANT_DOWNLOAD_NETWORKS", value_delimiter = ',')]
    pub tenant_download_networks: Vec<ipnet::IpNet>,
    /// HTTP proxy for downloads and webhooks to public addresses: `http://HOST:PORT`, optionally with a user and a password.
    #[arg(long, env = "REMPART_DOWNLOAD_PROXY", hide_env_values = true)]
    pub download_proxy: Option<rempart_outbound::Proxy>,
    /// Send host names to that proxy, instead of addresses that the controller has checked. The proxy must then refuse internal addresses.
    #[arg(long, env = "REMPART_DOWNLOAD_PROXY_RESOLVES")]
    pub download_proxy_resolves: bool,
    /// Maximum size of a compressed image's content, in bytes.
    #[arg(long, env = "REMPART_DECOMPRESS_MAX_BYTES", default_value_t = 64 << 30)]
    pub decompress_max_bytes: u64,
    /// TOML file that replaces the built-in catalogue of distributions.
    #[arg(long, env = "REMPART_IMAGE_CATALOGUE")]
    pub image_catalogue: Option<PathBuf>,
    /// Free space that uploads must leave on the data directory's file system, in bytes; defaults to 5 % or 2 GiB, whichever is less.
    #[arg(long, env = "REMPART_BLOB_FLOOR_BYTES")]
    pub blob_floor_bytes: Option<u64>,
    /// Retention of image files that no volume or image refers to, in seconds.
    #[arg(long, env = "REMPART_BLOB_GRACE_SECONDS", default_value_t = 3600)]
    pub blob_grace_seconds: u64,
}

impl BlobOptions {
    /// Returns the proxy for requests to public addresses.
    pub fn proxy(&self) -> Option<rempart_outbound::Proxy> {
        self.download_proxy.clone().map(|proxy| proxy.resolving_names(self.download_proxy_resolves))
    }
}

impl RunArgs {
    /// Returns the replicas' addresses by id.
    ///
    /// # Errors
    /// This replica is not listed, or an id is listed twice.
    pub fn members(&self) -> Result<BTreeMap<u64, String>, String> {
        let members: BTreeMap<u64, String> = self.peers.iter().cloned().collect();
        if members.len() != self.peers.len() {
            return Err("peers lists a replica ID twice; IDs must be unique".to_owned());
        }
        if !members.contains_key(&self.replica_id) {
            return Err(format!(
                "peers does not list this replica; add {}=HOST:PORT with the address at which peers reach {}",
                self.replica_id, self.internal_listen
            ));
        }
        Ok(members)
    }

    /// Returns the names for which the controller issues the certificate of its REST API. There are none if it has been given a
    /// certificate, or serves plain HTTP.
    #[must_use]
    pub fn issued_tls_names(&self) -> Vec<String> {
        let tls = &self.certificates;
        let listeners = [Some(self.http_listen), self.operator_listen]
            .into_iter()
            .flatten()
            .map(|listener| listener.ip());
        let is_exposed = listeners.clone().any(|address| !address.to_canonical().is_loopback());
        if !is_exposed || tls.http_plain || tls.http_tls_cert.is_some() || !tls.http_tls_names.is_empty() {
            return tls.http_tls_names.clone();
        }
        let mut names = BTreeSet::from(["localhost".to_owned(), "127.0.0.1".to_owned()]);
        names
            .extend(listeners.filter(|address| !address.is_unspecified()).map(|address| address.to_string()));
        let own_peer = self.peers.iter().find(|(id, _)| *id == self.replica_id);
        let urls = own_peer
            .map(|(_, address)| format!("https://{address}"))
            .into_iter()
            .chain(self.public_url.clone());
        names.extend(urls.filter_map(|url| host_of(&url).map(str::to_owned)));
        names.into_iter().collect()
    }

    /// Checks for settings that would prevent the controller from ever starting.
    ///
    /// # Errors
    /// The first invalid setting, and the reason.
    pub fn check(&self) -> Result<(), (&'static str, String)> {
        self.members().map_err(|why| ("peers", why))?;
        self.certificates.check()?;
        self.log_server.client().map_err(|error| ("audit-syslog", format!("{error:#}")))?;
        if self.notifications.smtp_url.is_some() && self.notifications.smtp_from.is_none() {
            return Err((
                "smtp-from",
                "is required with smtp-url; set it to the sender's address".to_owned(),
            ));
        }
        if self.database_url.as_ref().is_some_and(|url| !url.contains(':')) {
            return Err((
                "database-url",
                "is not a URL; use postgres://USER:PASSWORD@HOST:PORT/DATABASE".to_owned(),
            ));
        }
        let internal = self.internal_listen;
        for (setting, address) in
            [("http-listen", Some(self.http_listen)), ("operator-listen", self.operator_listen)]
        {
            if address == Some(internal) && internal.port() != 0 {
                return Err((
                    setting,
                    format!("{internal} is already used by internal-listen; choose another port"),
                ));
            }
        }
        Ok(())
    }

    /// Runs the additional checks of `config check`, for mistakes that do not prevent startup.
    ///
    /// # Errors
    /// The first invalid setting, and the reason.
    pub fn check_closely(&self) -> Result<(), (&'static str, String)> {
        let is_name = |text: &str| {
            !text.is_empty() && !text.chars().any(|one| one.is_whitespace() || "/?#@".contains(one))
        };
        let mut addresses = BTreeSet::new();
        if let Some((_, duplicate)) = self.peers.iter().find(|(_, address)| !addresses.insert(address)) {
            return Err(("peers", format!("lists {duplicate} twice; each replica needs its own address")));
        }
        if let Some(url) = &self.public_url {
            let host = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
            if !host.is_some_and(|host| is_name(host.trim_end_matches('/'))) {
                return Err(("public-url", format!("{url:?} is not a server URL; use https://HOST:PORT")));
            }
        }
        let is_bare_host =
            |name: &str| is_name(name) && (name.parse::<IpAddr>().is_ok() || !name.contains(':'));
        if let Some(name) = self.certificates.http_tls_names.iter().find(|name| !is_bare_host(name)) {
            let why = format!("{name:?} is not a host name or IP address; omit https:// and the port");
            return Err(("http-tls-names", why));
        }
        Ok(())
    }

    /// Returns the election timing.
    pub fn timing(&self) -> crate::raft::Timing {
        let silence = Duration::from_millis(self.election_ms);
        crate::raft::Timing {
            heartbeat: silence * 15 / 100,
            silence_min: silence * 75 / 100,
            silence_max: silence,
            ..crate::raft::Timing::default()
        }
    }

    /// Returns the limits of the Raft log.
    pub fn limits(&self) -> crate::raft::Limits {
        let snapshot_after_bytes = self.snapshot_after_mib << 20;
        crate::raft::Limits {
            snapshot_after_bytes,
            keep_bytes: snapshot_after_bytes / 4,
            ..crate::raft::Limits::default()
        }
    }
}

fn cluster_version(text: &str) -> Result<ClusterVersion, String> {
    let known =
        || format!("must be a number between {} and {}", ClusterVersion::FIRST, ClusterVersion::NEWEST);
    let version = text.parse().map(ClusterVersion).map_err(|_| known())?;
    version.check_known().map(|()| version).map_err(|_| known())
}

fn parse_peer(text: &str) -> Result<(u64, String), String> {
    let bad = |why: &str| format!("{text:?} is not of the form ID=HOST:PORT{why}");
    let (id, address) = text.split_once('=').ok_or_else(|| bad(""))?;
    let address = value::address(address).map_err(|why| bad(&format!(": {why}")))?;
    Ok((id.trim().parse().map_err(|_| bad(": the ID must be a number"))?, address))
}

/// The host in a URL: `cloud.example` of `https://cloud.example:8443`.
#[must_use]
pub fn host_of(url: &str) -> Option<&str> {
    let rest = url.split_once("://")?.1;
    if let Some(address) = rest.strip_prefix('[') {
        return address.split(']').next();
    }
    rest.split(['/', ':']).next()
}

#[cfg(test)]
mod tests;
