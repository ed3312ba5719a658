//! `rempart-agent ceph gateway`: adds Ceph's object gateway (RGW) to a server of the cluster that `setup` has built.
//!
//! Each server runs two daemons, because RGW serves all its APIs on the same ports. One serves only S3, on all addresses. The other
//! serves only the admin API, on the address of Ceph's own traffic. What the servers share is in the monitors' key-value store, so a
//! further server needs no arguments. Every step can be repeated after a failure.

mod certificates;

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::certificates::{Identity, OwnCertificate};
use super::server::{self, ADMIN_KEYRING, ServerConfig, give_to_ceph};
use super::{MIN_REPLICAS, await_daemon, count_storage_servers, local_admin, report, systemd};
use crate::error::refuse;
use crate::tool::ClusterAccess;
use crate::{CephError, files};

/// The key of [`GatewayRecord`] in the monitors' store.
const RECORD_KEY: &str = "rempart/gateway";
/// The port of the admin API, above those that OSDs use.
const ADMIN_PORT: u16 = 7581;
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

/// One of a server's two daemons.
struct Daemon {
    /// The cephx user ID, without the prefix `client.`.
    id: String,
    /// The listener, as an option of RGW's front end.
    listener: String,
    /// An address at which it accepts connections once it has started.
    address: SocketAddr,
    /// The name in its certificate.
    subject: String,
    options: &'static [(&'static str, &'static str)],
}

/// Sets up this server's daemons, and returns the definition of the gateway for `rempart apply`.
pub(crate) fn run(arguments: &GatewayArguments, host: &str) -> Result<String, CephError> {
    let config = check_prerequisites(host)?;
    let _lock = files::lock(Path::new(server::CONFIG_DIR))?;
    let admin = local_admin();
    let mut record = merge(arguments, load_record(&admin)?)?;
    record.servers.insert(host.to_owned(), config.address);
    let admin_address = SocketAddr::new(config.address, ADMIN_PORT);
    let s3 = Daemon {
        id: format!("rgw.{host}"),
        listener: format!("ssl_port={}", record.port),
        address: (Ipv4Addr::LOCALHOST, record.port).into(),
        subject: record.host.clone(),
        // Any region is accepted, because clients name theirs when they create a bucket.
        options: &[("rgw_enable_apis", "s3"), ("rgw_relaxed_region_enforcement", "true")],
    };
    let admin_api = Daemon {
        id: format!("rgw-admin.{host}"),
        listener: format!("ssl_endpoint={admin_address}"),
        address: admin_address,
        subject: config.address.to_string(),
        // Its access log would show secret keys, which the admin API takes in the query.
        options: &[
            ("rgw_enable_apis", "admin"),
            ("debug_rgw", "0/0"),
            ("debug_rgw_access", "0/0"),
            ("rgw_thread_pool_size", "32"),
        ],
    };
    [&s3, &admin_api].into_iter().try_for_each(Daemon::check_port)?;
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
    let key = admin_key(&admin)?;
    report("Starting the gateway");
    s3.start(&admin, &record.authority, record.own_certificate.as_ref().map(|own| &own.identity))?;
    admin_api.start(&admin, &record.authority, None)?;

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
            Some((host, port)) => (host, port.parse().ok().filter(|port| ![0, ADMIN_PORT].contains(port))?),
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
            "--url must be like https://s3.example.eu or https://s3.example.eu:8443, without a path and not on port {ADMIN_PORT}"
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

/// Returns the key of the user with which the controllers call the admin API, which is created if necessary.
fn admin_key(admin: &ClusterAccess) -> Result<Value, CephError> {
    let users: Vec<String> =
        admin.call("radosgw-admin", &["user", "list"]).timeout(super::DAEMON_TIMEOUT).json()?;
    let arguments: &[&str] = match users.iter().any(|user| user == ADMIN_USER) {
        true => &["info"],
        false => &["create", "--display-name=Rempart", "--caps=users=*;buckets=*;metadata=read"],
    };
    let call = admin.call("radosgw-admin", &["user"]).arguments(arguments).arguments(&["--uid", ADMIN_USER]);
    let mut user: Value = call.json()?;
    let Some(key) = user.pointer_mut("/keys/0") else {
        refuse!(
            "the gateway's user {ADMIN_USER} has no key; add one: radosgw-admin key create --uid {ADMIN_USER}"
        );
    };
    Ok(key.take())
}

fn definition(record: &GatewayRecord, key: &Value) -> Value {
    let host = if record.host.contains(':') { format!("[{}]", record.host) } else { record.host.clone() };
    let port = if record.port == 443 { String::new() } else { format!(":{}", record.port) };
    let admin =
        record.servers.values().map(|address| format!("https://{}", SocketAddr::new(*address, ADMIN_PORT)));
    let mut spec = json!({
        "endpoint": format!("https://{host}{port}"),
        "adminEndpoints": Vec::from_iter(admin),
        "accessKeyId": key["access_key"],
        "secretAccessKey": key["secret_key"],
        "adminCaCertificate": record.authority.chain,
    });
    let authority =
        record.own_certificate.as_ref().map_or(Some(&record.authority.chain), |own| own.authority.as_ref());
    for (field, value) in [("caCertificate", authority), ("region", record.region.as_ref())] {
        value.into_iter().for_each(|value| spec[field] = json!(value));
    }
    json!({ "metadata": { "kind": "object-gateway", "name": "ceph" }, "spec": spec })
}

impl Daemon {
    fn directory(&self) -> PathBuf {
        PathBuf::from(format!("/var/lib/ceph/radosgw/ceph-{}", self.id))
    }

    /// Returns the file that describes the settings with which the daemon was last started.
    fn stamp(&self) -> PathBuf {
        self.directory().join("started-with")
    }

    /// Refuses a port that another program uses.
    fn check_port(&self) -> Result<(), CephError> {
        let is_own =
            files::read(&self.stamp()).is_ok_and(|stamp| stamp.lines().next() == Some(&self.listener));
        let port = self.address.port();
        if !is_own && TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_err() {
            refuse!("another program uses port {port} of this server; stop it, or put another port in --url");
        }
        Ok(())
    }

    /// Starts the daemon with `own` certificate, or one from `authority`. A running one is restarted only if its settings change.
    fn start(
        &self,
        admin: &ClusterAccess,
        authority: &Identity,
        own: Option<&Identity>,
    ) -> Result<(), CephError> {
        let (directory, entity) = (self.directory(), format!("client.{}", self.id));
        let settings = format!(
            "{}\n{}\n{:?}\n{}",
            self.listener,
            self.subject,
            self.options,
            own.unwrap_or(authority).chain
        );
        if files::read(&self.stamp()).ok().as_ref() != Some(&settings) {
            let capabilities = ["mon", "allow rw", "mgr", "allow rw", "osd", "allow rwx tag rgw *=*"];
            let keyring =
                admin.call("ceph", &["auth", "get-or-create", &entity]).arguments(&capabilities).run()?;
            let identity = own.cloned().map_or_else(|| authority.issue(&self.subject), Ok)?;
            let tls = directory.join("tls.pem");
            files::create_directory(&directory, 0o700)?;
            files::replace(&directory.join("keyring"), &keyring, 0o600)?;
            files::replace(&tls, &format!("{}\n{}\n", identity.chain, identity.key), 0o600)?;
            give_to_ceph(&directory)?;
            let frontend = format!("beast {} ssl_certificate={}", self.listener, tls.display());
            for (option, value) in self.options.iter().chain([&("rgw_frontends", frontend.as_str())]) {
                // Ceph 16 does not know `debug_rgw_access`, but keeps it for the upgrade to a version that does.
                admin.ceph(&["config", "set", &entity, option, value, "--force"])?;
            }
            systemd::stop("radosgw", &self.id)?;
            files::replace(&self.stamp(), &settings, 0o600)?;
        }
        let unit = systemd::enable("radosgw", &self.id)?;
        await_daemon(&unit, || Ok(TcpStream::connect(self.address).is_ok()))
    }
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
