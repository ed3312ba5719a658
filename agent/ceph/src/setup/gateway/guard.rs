//! Starts `rempart-s3-guard`, through which tenants reach the gateway.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;

use rempart_s3_guard::GuardSettings;
use serde_json::json;

use super::daemon::Daemon;
use super::{GatewayRecord, UserKey};
use crate::error::refuse;
use crate::setup::{await_daemon, systemd};
use crate::{CephError, files};

/// The guards' user. Its tenant keeps the name of its bucket apart from all others.
pub(super) const USER: &str = "rempart_guard$guard";
const UNIT: &str = "rempart-s3-guard.service";
const SETTINGS_DIR: &str = "/etc/rempart";
const SETTINGS_FILE: &str = "/etc/rempart/s3-guard.json";

/// Refuses a port that another program uses. A gateway without a guard gives its port up.
pub(super) fn check_port(port: u16, daemon: &Daemon) -> Result<(), CephError> {
    let settings = files::read(Path::new(SETTINGS_FILE)).unwrap_or_default();
    let is_guards =
        serde_json::from_str::<GuardSettings>(&settings).is_ok_and(|own| own.listen.port() == port);
    let is_own = is_guards || daemon.was_started_with(&format!("ssl_port={port}"));
    if !is_own && TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_err() {
        refuse!("another program uses port {port} of this server; stop it, or put another port in --url");
    }
    Ok(())
}

/// Starts the guard in front of `daemon`. A running one is restarted only if its settings change.
pub(super) fn start(record: &GatewayRecord, daemon: &Daemon, key: UserKey) -> Result<(), CephError> {
    // IPv6's wildcard includes IPv4, but does not exist on a server without IPv6.
    let has_ipv6 = TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok();
    let wildcard: IpAddr = if has_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    let listen = SocketAddr::new(wildcard, record.port);
    let own = record.own_certificate.as_ref().map(|own| &own.identity);
    let domain = record.domain();
    let names =
        Vec::from_iter([record.host.clone()].into_iter().chain(domain.map(|domain| format!("*.{domain}"))));
    // A certificate from the private authority would differ each time, so the stamp has that of the authority.
    let stamp = daemon.directory().join("guard-started-with");
    let started_with =
        format!("{listen}\n{names:?}\n{}\n{}", key.access_key, own.unwrap_or(&record.authority).chain);
    if files::read(&stamp).ok().as_ref() != Some(&started_with) || !Path::new(SETTINGS_FILE).exists() {
        let settings = GuardSettings {
            listen,
            domain: domain.map(str::to_owned),
            tls: own.cloned().map_or_else(|| record.authority.issue(names), Ok)?.to_pem(),
            gateway: daemon.address,
            access_key: key.access_key,
            secret_key: key.secret_key,
        };
        files::create_directory(Path::new(SETTINGS_DIR), 0o755)?;
        files::replace(Path::new(SETTINGS_FILE), &format!("{:#}\n", json!(settings)), 0o600)?;
        systemd::stop_unit(UNIT)?;
        files::replace(&stamp, &started_with, 0o600)?;
    }
    systemd::enable_unit(UNIT)?;
    await_daemon(UNIT, || Ok(TcpStream::connect((Ipv4Addr::LOCALHOST, record.port)).is_ok()))
}
