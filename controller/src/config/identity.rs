//! Flags of the commands that add servers to a cluster: `init`, `setup`, `token`, `join`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use rempart_daemon::settings::value;

use super::{ProtectionOptions, parse_peer};

/// See [`Command::InitArgs`](super::Command::Init).
#[derive(Debug, Args)]
pub struct InitArgs {
    /// Directory to write keys and certificates to; created if missing.
    #[arg(long)]
    pub dir: PathBuf,
    /// ID of the controller on this server.
    #[arg(long, default_value_t = 1)]
    pub replica_id: u64,
    /// Name of the region.
    #[arg(long, default_value = "local")]
    pub region: String,
    /// Zones of the region.
    #[arg(long, value_delimiter = ',', default_value = "a")]
    pub zones: Vec<String>,
    /// Do not encrypt guests' packets between hosts. `rempart net policy` changes this later.
    #[arg(long)]
    pub unencrypted_tunnels: bool,
    /// Do not encrypt the volumes of the first storage SKUs. `rempart edit storage-sku` changes this later.
    #[arg(long)]
    pub unencrypted_volumes: bool,
    /// TOML file that describes a key service to wrap the root key with; see operating/root-key.md.
    #[arg(long, value_name = "FILE")]
    pub key_service: Option<PathBuf>,
}

/// See [`Command::SetupArgs`](super::Command::Setup).
#[derive(Debug, Args)]
pub struct SetupArgs {
    /// Host name or IP address at which users reach the REST API; defaults to this server's address. It may point to several
    /// controllers.
    #[arg(long, value_name = "NAME")]
    pub public_name: Option<String>,
    /// Name of the region. It cannot be changed later.
    #[arg(long, default_value = "local")]
    pub region: String,
    /// Zones of the region; more can be added later.
    #[arg(long, value_delimiter = ',', default_value = "a")]
    pub zones: Vec<String>,
    /// Name of the first tenant, owned by the operator; letters, digits and dashes only.
    #[arg(long, default_value = "main")]
    pub tenant: String,
    /// Do not give guests internet access through their hosts' own uplinks. `rempart net policy` changes this later.
    #[arg(long)]
    pub no_host_uplink: bool,
    /// Options for this server.
    #[command(flatten)]
    pub server: ServerOptions,
}

/// Server options shared by `setup` and `join`.
#[derive(Debug, Clone, Args)]
pub struct ServerOptions {
    /// IP address at which the other servers reach this one; required if it has several.
    #[arg(long)]
    pub address: Option<IpAddr>,
    /// Zone in which this server runs instances; required if the region has several.
    #[arg(long, conflicts_with = "no_guests")]
    pub zone: Option<String>,
    /// Do not run instances on this server, even though rempart-agent is installed.
    #[arg(long)]
    pub no_guests: bool,
    /// Your certificate for the REST API (PEM, with its chain). By default, the cluster's CA issues and renews one.
    #[arg(long, value_name = "FILE", requires = "key")]
    pub certificate: Option<PathBuf>,
    /// Private key of the certificate (PEM).
    #[arg(long, value_name = "FILE", requires = "certificate")]
    pub key: Option<PathBuf>,
    /// The protection of the root key.
    #[command(flatten)]
    pub protection: ProtectionOptions,
}

/// See [`Command::TokenArgs`](super::Command::Token).
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct TokenArgs {
    /// Another kind of token.
    #[command(subcommand)]
    pub sort: Option<TokenKind>,
    /// Directory that holds this controller's identity; defaults to the one set in /etc/rempart/controller.toml.
    #[arg(long, env = "REMPART_CLUSTER_DIR")]
    pub cluster_dir: Option<PathBuf>,
    /// Subject: the name of a user or service.
    #[arg(long, required = true, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub subject: Option<String>,
    /// Lifetime of the token, in seconds.
    #[arg(long, default_value_t = 3600)]
    pub lifetime_seconds: u64,
    /// Let an operator act without a second factor, even if one is required. The audit trail then records the token's use.
    #[arg(long)]
    pub emergency: bool,
}

/// Tokens other than those for the REST API.
#[derive(Debug, Subcommand)]
pub enum TokenKind {
    /// Print a join token. Without --host or --controller, it admits any number of new hosts.
    Join(JoinTokenOptions),
}

/// The servers that a join token admits.
#[derive(Debug, Args)]
pub struct JoinTokenOptions {
    /// Admit the host with this name, new or existing; single use. With several comma-separated names, one token per line is printed,
    /// in the same order.
    #[arg(long, conflicts_with = "controller", value_delimiter = ',')]
    pub host: Vec<String>,
    /// Admit the controller with this ID; single use.
    #[arg(long)]
    pub controller: Option<u64>,
    /// Zone to assign the hosts to, if already decided.
    #[arg(long, conflicts_with = "controller")]
    pub zone: Option<String>,
    /// Directory that holds this controller's identity; defaults to the one set in /etc/rempart/controller.toml.
    #[arg(long, env = "REMPART_CLUSTER_DIR")]
    pub cluster_dir: Option<PathBuf>,
    /// Controllers that the new server connects to, as ID=HOST:PORT of their internal listeners. Defaults to those known to this
    /// controller.
    #[arg(long, env = "REMPART_PEERS", value_delimiter = ',', value_parser = parse_peer)]
    pub peers: Vec<(u64, String)>,
    /// Lifetime of the token, in seconds.
    #[arg(long, default_value_t = 3600)]
    pub lifetime_seconds: u64,
}

/// See [`Command::Join`](super::Command::Join).
#[derive(Debug, Args)]
pub struct JoinArgs {
    /// Only write keys and certificates, to this directory; created if missing. By default, the server is fully configured, as by
    /// `setup`.
    #[arg(long, conflicts_with_all = ["address", "no_guests", "certificate"])]
    pub dir: Option<PathBuf>,
    /// Join token printed by `rempart-controller setup` or `token join --controller ID`. If other users can list processes on this
    /// server, pass it in a file. Prompted for if omitted.
    #[arg(long, env = "REMPART_JOIN_TOKEN", hide_env_values = true)]
    pub token: Option<String>,
    /// File that contains the join token; - for standard input.
    #[arg(long, conflicts_with = "token")]
    pub token_file: Option<PathBuf>,
    /// How long to retry while no controller responds, in seconds.
    #[arg(long, default_value_t = 60)]
    pub patience_seconds: u64,
    /// Options for this server.
    #[command(flatten)]
    pub server: ServerOptions,
}

/// The certificate and TLS settings of [`Run`](super::Run).
#[derive(Debug, Clone, Args)]
pub struct CertificateOptions {
    /// Lifetime of controller and host certificates, in seconds; they are renewed halfway through.
    #[arg(
        long,
        env = "REMPART_CERTIFICATE_LIFETIME_SECONDS",
        default_value_t = 86_400,
        value_parser = value::number::<u64>(2..=7_776_000)
    )]
    pub certificate_lifetime_seconds: u64,
    /// Certificate of the REST API (PEM, with its chain). Without one, the controller issues its own, unless the API listens only
    /// on loopback.
    #[arg(long, env = "REMPART_HTTP_TLS_CERT", requires = "http_tls_key")]
    pub http_tls_cert: Option<PathBuf>,
    /// Private key of the certificate (PEM); must be readable by its owner only.
    #[arg(long, env = "REMPART_HTTP_TLS_KEY", requires = "http_tls_cert")]
    pub http_tls_key: Option<PathBuf>,
    /// Alternative to http-tls-cert: host names and IP addresses at which the REST API is reached. The controller issues and renews
    /// its own certificate for them, signed by the cluster's CA (ca.crt).
    #[arg(long, env = "REMPART_HTTP_TLS_NAMES", value_delimiter = ',', conflicts_with = "http_tls_cert")]
    pub http_tls_names: Vec<String>,
    /// Serve the REST API without TLS even off loopback, to a proxy on a trusted network. Anyone on that network can read tokens.
    #[arg(long, env = "REMPART_HTTP_PLAIN")]
    pub http_plain: bool,
}

impl CertificateOptions {
    /// Checks that dependent settings are set together. clap checks only flags, and these settings may come from the file. With one
    /// of them missing, the API would silently serve plain HTTP.
    ///
    /// # Errors
    /// The invalid setting, and the reason.
    pub fn check(&self) -> Result<(), (&'static str, String)> {
        let needs = |other: &str| format!("requires {other}: a certificate and its key must be set together");
        match (&self.http_tls_cert, &self.http_tls_key) {
            (Some(_), None) => Err(("http-tls-cert", needs("http-tls-key"))),
            (None, Some(_)) => Err(("http-tls-key", needs("http-tls-cert"))),
            (Some(_), Some(_)) if !self.http_tls_names.is_empty() => {
                let why = "makes the controller issue its own certificate, which conflicts with http-tls-cert; remove one of them";
                Err(("http-tls-names", why.to_owned()))
            }
            (certificate, _)
                if self.http_plain && (certificate.is_some() || !self.http_tls_names.is_empty()) =>
            {
                Err((
                    "http-plain",
                    "conflicts with http-tls-cert and http-tls-names; remove one of them".to_owned(),
                ))
            }
            _ => Ok(()),
        }
    }
}
