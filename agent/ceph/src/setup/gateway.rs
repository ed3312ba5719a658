//! `rempart-agent ceph gateway`: adds Ceph's object gateway (RGW) to a server of the cluster that `setup` has built.
//!
//! Each server runs two daemons. One listens on loopback, behind the [`guard`] that serves S3 on all addresses. The other serves the
//! admin API to the controllers, on the address of Ceph's own traffic. What the servers share is in the monitors' key-value store, so
//! a further server needs no arguments. Every step can be repeated after a failure.

mod certificates;
mod daemon;
mod guard;

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, Write as _};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::certificates::{Identity, OwnCertificate};
use self::daemon::Daemon;
use super::server::{self, ADMIN_KEYRING, ServerConfig};
use super::{MIN_REPLICAS, count_storage_servers, local_admin, report, warn_of_unencrypted_disks};
use crate::error::refuse;
use crate::tool::ClusterAccess;
use crate::{CephError, files};

/// The key of [`GatewayRecord`] in the monitors' store.
const RECORD_KEY: &str = "rempart/gateway";
/// The oldest release of Ceph for a new gateway. Earlier ones keep, and count, every part of an upload that a client sends twice.
const MIN_RELEASE: u32 = 18;
/// The port of the admin API, above those that OSDs use.
const ADMIN_PORT: u16 = 7581;
/// The port of the daemon behind the guard.
const GUARDED_PORT: u16 = 7582;
const ADMIN_USER: &str = "rempart";
/// The pools, with their placement groups. With RGW's defaults, they would exceed Ceph's limit for a cluster of three disks.
const POOLS: [(&str, &str); 6] = [
    ("log", "8"),
    ("control", "8"),
    ("meta", "8"),
    ("buckets.index", "8"),
    ("buckets.non-ec", "8"),
    ("buckets.data", "32"),
];

/// The arguments of `rempart-agent ceph gateway`.
#[derive(Debug, Clone, clap::Args)]
pub struct GatewayArguments {
    /// URL at which tenants will use S3, such as https://s3.example.eu; required the first time. The gateway listens on its port.
    #[arg(long)]
    #[allow(rustdoc::bare_urls, reason = "this is help text")]
    pub url: Option<String>,
    /// Certificate chain for that URL, in PEM. Without one, the gateway gets a private certificate authority.
    #[arg(long, value_name = "FILE", requires = "key")]
    pub certificate: Option<PathBuf>,
    /// Private key of the certificate, in PEM.
    #[arg(long, value_name = "FILE", requires = "certificate")]
    pub key: Option<PathBuf>,
    /// Certificate of your own authority, if clients do not trust that already.
    #[arg(long, value_name = "FILE", requires = "certificate")]
    pub ca_certificate: Option<PathBuf>,
    /// Region that S3 clients will name (default: us-east-1).
    #[arg(long, value_name = "NAME")]
    pub region: Option<String>,
    /// Server whose daemons you have disabled, to leave out of the definition from now on.
    #[arg(long, value_name = "HOST")]
    pub forget: Option<String>,
}

/// The settings that all servers of the gateway share. Later releases must be able to read it.
#[derive(Serialize, Deserialize)]
struct GatewayRecord {
    host: String,
    port: u16,
    region: Option<String>,
    /// The authority of the admin API, and of S3 unless the operator has supplied a certificate.
    authority: Identity,
    own_certificate: Option<OwnCertificate>,
    /// The Ceph address of each server.
    servers: BTreeMap<String, IpAddr>,
}

impl GatewayRecord {
    /// Returns the name below which buckets have host names. An address has none.
    fn domain(&self) -> Option<&str> {
        self.host.parse::<IpAddr>().is_err().then_some(&self.host)
    }
}

/// The output of `ceph versions`.
#[derive(Deserialize)]
struct Versions {
    /// The number of running daemons, by a text such as `ceph version 18.2.7 (...) reef (stable)`.
    overall: BTreeMap<String, u32>,
}

#[derive(Deserialize)]
struct User {
    keys: Vec<UserKey>,
}

#[derive(Deserialize)]
struct UserKey {
    access_key: String,
    secret_key: String,
}

/// Sets up this server's daemons, and returns the definition of the gateway for `rempart apply`.
pub(crate) fn run(arguments: &GatewayArguments, host: &str) -> Result<String, CephError> {
    let config = check_prerequisites(host)?;
    let _lock = files::lock(Path::new(server::CONFIG_DIR))?;
    let admin = local_admin();
    let stored = load_record(&admin)?;
    check_release(&admin, stored.is_none())?;
    let mut record = merge(arguments, stored)?;
    record.servers.insert(host.to_owned(), config.address);
    let s3 = Daemon::behind_guard(host);
    let admin_api = Daemon::for_controllers(host, config.address);
    guard::check_port(record.port, &s3)?;
    s3.check_port()?;
    admin_api.check_port()?;
    if count_storage_servers(&admin)? < MIN_REPLICAS {
        refuse!(
            "Ceph accepts no data until a second server has a disk; add one with rempart-agent ceph setup first"
        );
    }
    admin
        .call("ceph", &["config-key", "set", RECORD_KEY, "-i", "-"])
        .input(json!(record).to_string())
        .run()?;

    report("Creating the gateway's pools");
    for (pool, groups) in POOLS {
        let pool = format!("default.rgw.{pool}");
        admin.ceph(&["osd", "pool", "create", &pool, groups, "--pg-num-min", groups])?;
        admin.ceph(&["osd", "pool", "application", "enable", &pool, "rgw"])?;
    }
    // This also creates the gateway's zone, for which two starting daemons would race.
    let key = user_key(&admin, ADMIN_USER, "users=*;buckets=*;metadata=read")?;
    let guard_key = user_key(&admin, guard::USER, "users=read")?;
    report("Starting the gateway");
    s3.start(&admin, &record.authority)?;
    guard::start(&record, &s3, guard_key)?;
    admin_api.start(&admin, &record.authority)?;
    warn_of_unencrypted_disks(&admin)?;

    if let (Some(own), Some(domain)) = (&record.own_certificate, record.domain())
        && own.identity.check(&format!("bucket.{domain}")).is_err()
    {
        let _ = writeln!(
            std::io::stderr(),
            "Warning: the certificate is not valid for *.{domain}, so clients must be set to put the bucket in the path"
        );
    }

    if std::io::stdout().is_terminal() {
        return Ok(format!(
            "This server serves S3 on port {}. To connect the gateway to Rempart, as an operator:\n  rempart-agent ceph gateway | \
             rempart apply -f -",
            record.port
        ));
    }
    Ok(format!("{:#}", definition(&record, &key)))
}

fn check_prerequisites(host: &str) -> Result<ServerConfig, CephError> {
    if !rustix::process::geteuid().is_root() {
        refuse!("adding a gateway requires root; run this command with sudo");
    }
    let config = ServerConfig::load(host).ok().flatten().filter(|_| Path::new(ADMIN_KEYRING).exists());
    let Some(config) = config else {
        refuse!(
            "this server has no monitor of a cluster from rempart-agent ceph setup; run this command on one that has, or connect \
             your own gateway (docs/operating/object-storage.md)"
        );
    };
    if !Path::new("/usr/bin/radosgw").exists() {
        refuse!("radosgw is not installed; run: apt install --no-install-recommends radosgw");
    }
    Ok(config)
}

/// Refuses a new gateway while any daemon of the cluster is too old. An existing one still needs its guard and its certificates.
fn check_release(admin: &ClusterAccess, is_new: bool) -> Result<(), CephError> {
    let Versions { overall } = admin.query(&["versions"])?;
    let releases = overall.keys().filter_map(|text| text.split([' ', '.']).nth(2)?.parse::<u32>().ok());
    let Some(oldest) = releases.min().filter(|oldest| *oldest < MIN_RELEASE) else { return Ok(()) };
    let advice = format!(
        "Ceph {oldest} charges tenants for data that they cannot see or delete; upgrade all its servers to Debian 13 \
         (docs/operating/ceph.md#upgrade-to-ceph-18)"
    );
    if is_new {
        refuse!("a new gateway needs Ceph {MIN_RELEASE} or later. {advice}");
    }
    let _ = writeln!(std::io::stderr(), "Warning: {advice}");
    Ok(())
}

fn load_record(admin: &ClusterAccess) -> Result<Option<GatewayRecord>, CephError> {
    match admin.ceph(&["config-key", "get", RECORD_KEY]) {
        // The parser's message could quote a private key.
        Ok(text) => serde_json::from_str(&text).map(Some).map_err(|error| CephError::Unreadable {
            command: format!("ceph config-key get {RECORD_KEY}"),
            cause: format!("invalid JSON at column {}", error.column()),
        }),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the host and port of an HTTPS URL without a path.
fn parse_url(url: &str) -> Result<(String, u16), CephError> {
    let parse = || {
        let lower = url.trim().to_ascii_lowercase();
        let authority = lower.strip_prefix("https://")?.trim_end_matches('/');
        let (host, port) = match authority.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')) {
            Some((host, port)) => {
                (host, port.parse().ok().filter(|port| ![0, ADMIN_PORT, GUARDED_PORT].contains(port))?)
            }
            None => (authority, 443),
        };
        let ipv6 = host
            .strip_prefix('[')
            .and_then(|host| host.strip_suffix(']')?.parse::<std::net::Ipv6Addr>().ok());
        let is_name = !host.is_empty()
            && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte));
        Some((ipv6.map(|address| address.to_string()).or_else(|| is_name.then(|| host.to_owned()))?, port))
    };
    let Some(parsed) = parse() else {
        refuse!(
            "--url must be like https://s3.example.eu or https://s3.example.eu:8443, without a path and not on port {ADMIN_PORT} or {GUARDED_PORT}"
        );
    };
    Ok(parsed)
}

/// Returns the record with the changes that the arguments ask for.
fn merge(arguments: &GatewayArguments, stored: Option<GatewayRecord>) -> Result<GatewayRecord, CephError> {
    let url = arguments.url.as_deref().map(parse_url).transpose()?;
    let mut record = match (stored, url) {
        (Some(stored), Some((host, port))) => GatewayRecord { host, port, ..stored },
        (Some(stored), None) => stored,
        (None, Some((host, port))) => {
            let authority = Identity::new_authority()?;
            GatewayRecord {
                host,
                port,
                region: None,
                authority,
                own_certificate: None,
                servers: BTreeMap::new(),
            }
        }
        (None, None) => {
            refuse!("specify the URL at which tenants will use S3, such as --url https://s3.example.eu")
        }
    };
    if let Some(host) = &arguments.forget
        && record.servers.remove(host).is_none()
    {
        refuse!(
            "{host} is not a server of the gateway; those are: {}",
            Vec::from_iter(record.servers.into_keys()).join(", ")
        );
    }
    record.region = arguments.region.clone().or(record.region);
    if let (Some(chain), Some(key)) = (&arguments.certificate, &arguments.key) {
        record.own_certificate = Some(OwnCertificate::read(chain, key, arguments.ca_certificate.as_deref())?);
    }
    // A running gateway must not be restarted with a certificate that it cannot use.
    record.own_certificate.iter().try_for_each(|own| own.identity.check(&record.host))?;
    Ok(record)
}

/// Returns the key of one of Rempart's own users, which is created if necessary.
fn user_key(admin: &ClusterAccess, uid: &str, capabilities: &str) -> Result<UserKey, CephError> {
    let users: Vec<String> =
        admin.call("radosgw-admin", &["user", "list"]).timeout(super::DAEMON_TIMEOUT).json()?;
    let arguments: &[&str] = match users.iter().any(|user| user == uid) {
        true => &["info"],
        false => &["create", "--display-name=Rempart", "--caps", capabilities],
    };
    let user: User =
        admin.call("radosgw-admin", &["user"]).arguments(arguments).arguments(&["--uid", uid]).json()?;
    let Some(key) = user.keys.into_iter().next() else {
        refuse!("the gateway's user {uid} has no key; add one: radosgw-admin key create --uid '{uid}'");
    };
    Ok(key)
}

fn definition(record: &GatewayRecord, key: &UserKey) -> Value {
    let host = if record.host.contains(':') { format!("[{}]", record.host) } else { record.host.clone() };
    let port = if record.port == 443 { String::new() } else { format!(":{}", record.port) };
    let admin =
        record.servers.values().map(|address| format!("https://{}", SocketAddr::new(*address, ADMIN_PORT)));
    let mut spec = json!({
        "endpoint": format!("https://{host}{port}"),
        "adminEndpoints": Vec::from_iter(admin),
        "accessKeyId": key.access_key,
        "secretAccessKey": key.secret_key,
        "adminCaCertificate": record.authority.chain,
    });
    let authority =
        record.own_certificate.as_ref().map_or(Some(&record.authority.chain), |own| own.authority.as_ref());
    for (field, value) in [("caCertificate", authority), ("region", record.region.as_ref())] {
        value.into_iter().for_each(|value| spec[field] = json!(value));
    }
    json!({ "metadata": { "kind": "object-gateway", "name": "ceph" }, "spec": spec })
}

#[cfg(test)]
mod tests {
    use super::parse_url;

    #[test]
    fn only_https_urls_without_a_path_are_accepted() {
        for (url, host, port) in [
            ("https://S3.Example.eu/", "s3.example.eu", 443),
            ("https://192.0.2.1:8443", "192.0.2.1", 8443),
            ("https://[2001:db8::1]", "2001:db8::1", 443),
        ] {
            assert_eq!(parse_url(url).unwrap(), (host.to_owned(), port));
        }
        for url in [
            "s3.example.eu",
            "http://a.eu",
            "https://a.eu/s3",
            "https://a.eu:0",
            "https://a.eu:7581",
            "https://",
            "https://u@a.eu",
        ] {
            assert!(parse_url(url).is_err(), "{url}");
        }
    }
}
