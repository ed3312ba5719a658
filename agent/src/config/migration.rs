//! Settings for migrations between hosts.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use rempart_daemon::settings::value;

/// The port on the tunnel address at which a host accepts migrations by default.
pub const DEFAULT_PORT: u16 = 7445;

/// Settings for migrations.
#[derive(Debug, Clone, clap::Args)]
pub struct MigrationSettings {
    /// Address at which other hosts send migrations to this one, as IP:port; defaults to port 7445 of tunnel-address. The agent
    /// listens there from its first incoming migration or network check on.
    #[arg(long, env = "REMPART_AGENT_MIGRATION_ADDRESS", value_parser = reachable)]
    pub migration_address: Option<SocketAddr>,
    /// Maximum number of concurrent migrations from and to this host.
    #[arg(long, env = "REMPART_AGENT_MAX_MIGRATIONS", default_value_t = 2, value_parser = value::number::<u32>(1..=32))]
    pub max_migrations: u32,
    /// Bandwidth limit of each outgoing migration, in MiB per second; unlimited by default.
    #[arg(long, env = "REMPART_AGENT_MIGRATION_MIB_PER_SECOND", value_parser = value::number(1..=u32::MAX))]
    pub migration_mib_per_second: Option<u32>,
    /// Pause of a guest that a live migration aims for, in milliseconds; defaults to 30, or 2000 for emulated guests. It rises up
    /// to 16 times for a guest that writes too quickly.
    #[arg(long, env = "REMPART_AGENT_MIGRATION_PAUSE_MS", value_parser = value::number::<u64>(1..=60_000))]
    pub migration_pause_ms: Option<u64>,
    /// Directory of libvirt's logs, from which the agent removes the wrapped keys of volumes.
    #[arg(long, env = "REMPART_AGENT_LIBVIRT_LOG_DIR", default_value = "/var/log/libvirt")]
    pub libvirt_log_dir: PathBuf,
}

impl MigrationSettings {
    /// Returns the address at which this host accepts migrations, if it has one.
    pub fn address(&self, tunnel_address: Option<IpAddr>) -> Option<SocketAddr> {
        self.migration_address.or(tunnel_address.map(|address| SocketAddr::new(address, DEFAULT_PORT)))
    }
}

fn reachable(text: &str) -> Result<SocketAddr, String> {
    let address = text.parse().ok().filter(|address: &SocketAddr| !address.ip().is_unspecified());
    address.ok_or_else(|| {
        format!(
            "expected an IP address that other hosts can reach and a port, such as 10.0.0.5:{DEFAULT_PORT}"
        )
    })
}
