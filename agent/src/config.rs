//! The agent's settings. Each is a flag, a key in the configuration file and an environment variable (`rempart_daemon::settings`).

use crate::disk::pool::StoragePool;
use crate::gpus::OfferedGpu;
use clap::Parser;
use rempart_daemon::log::LogSettings;
use rempart_daemon::metrics::MetricsListen;
use rempart_daemon::settings::{Program, value};
use std::net::IpAddr;
use std::path::PathBuf;

mod migration;
mod network;

pub use migration::{DEFAULT_PORT as MIGRATION_PORT, MigrationSettings};
pub use network::{NetworkSettings, namespace_prefix, runtime_dir};

/// Location of the agent's configuration file.
pub const PROGRAM: Program = Program { subcommand: None, default_file: "/etc/rempart/agent.toml" };

/// Default log filter, used unless `log` is set.
pub const LOG_FILTER: &str = "info";

/// Set up this server as a host: check prerequisites, join the cluster, write the settings and start the service. Prompts for the
/// token without echoing it.
#[derive(Debug, Parser)]
#[command(name = "rempart-agent join", version)]
pub struct JoinArguments {
    /// File that contains the join token; - for standard input.
    #[arg(long)]
    pub token_file: Option<PathBuf>,
    /// Name of this host; defaults to the server's hostname.
    #[arg(long)]
    pub name: Option<String>,
    /// Zone of this host; required if the region has several.
    #[arg(long)]
    pub zone: Option<String>,
    /// Address to which other hosts send guest traffic; defaults to the address used to reach the controllers.
    #[arg(long)]
    pub tunnel_address: Option<IpAddr>,
    /// Memory for guests; defaults to what the system and the local Ceph daemons leave.
    #[arg(long)]
    pub memory_mib: Option<u64>,
}

/// Connect this host to Ceph, or set up a Ceph cluster. The host's name and data directory come from the agent's settings.
#[derive(Debug, Parser)]
#[command(name = "rempart-agent ceph", bin_name = "rempart-agent ceph", version)]
pub struct CephArguments {
    /// The agent's configuration file; defaults to /etc/rempart/agent.toml.
    #[arg(long, global = true)]
    pub config: Option<String>,
    /// The command to run.
    #[command(subcommand)]
    pub command: rempart_ceph::CephCommand,
}

/// Runs the guests of one host according to the controllers' desired state. Guests keep running when the agent stops.
#[derive(Debug, Parser)]
#[command(
    name = "rempart-agent",
    version,
    after_help = "rempart-agent join: set up this server as a host, using a join token (rempart-agent join \
        --help)\n\nrempart-agent ceph connect|setup|token: connect this host to Ceph, or set up a Ceph cluster (rempart-agent ceph \
        --help)\n\nrempart-agent config check|show|reference [FLAGS]: validate the settings, show their values and sources, or \
        list all available settings"
)]
pub struct Arguments {
    /// TOML configuration file; its keys are the names of these flags without the leading dashes.
    #[arg(long, env = "REMPART_AGENT_CONFIG")]
    pub config: Option<PathBuf>,
    /// Name of this host; must match the name in its join token.
    #[arg(long, env = "REMPART_AGENT_HOST", value_parser = value::server_name)]
    pub host: String,
    /// Zone of this host.
    #[arg(long, env = "REMPART_AGENT_ZONE")]
    pub zone: String,
    /// Comma-separated internal addresses of the controllers, as host:port.
    #[arg(long, env = "REMPART_AGENT_CONTROLLERS", value_delimiter = ',', required = true, value_parser = value::address)]
    pub controllers: Vec<String>,
    /// Join token for the first start, printed by `rempart-controller token join --host NAME`. If other users can list processes on
    /// this server, pass it in a file instead.
    #[arg(long, env = "REMPART_AGENT_JOIN_TOKEN", hide_env_values = true)]
    pub join_token: Option<String>,
    /// File that contains the join token for the first start. If the token changes, the host joins again.
    #[arg(long, env = "REMPART_AGENT_JOIN_TOKEN_FILE", conflicts_with = "join_token")]
    pub join_token_file: Option<PathBuf>,
    /// Directory for the ledger, volumes, seeds and sockets. Keep the path short: it contains Unix sockets.
    #[arg(long, env = "REMPART_AGENT_DATA_DIR", default_value = "/var/lib/rempart/agent")]
    pub data_dir: PathBuf,
    /// Directory for base images; defaults to images in the data directory. Volumes use these images as backing files: do not move it
    /// while volumes exist.
    #[arg(long, env = "REMPART_AGENT_IMAGE_DIR")]
    pub image_dir: Option<PathBuf>,
    /// Additional storage pools, as comma-separated NAME=PATH. Storage SKUs refer to them by name; several hosts may mount the same
    /// pool.
    #[arg(long, env = "REMPART_AGENT_POOLS", value_delimiter = ',')]
    pub pools: Vec<StoragePool>,
    /// Retention of base images that no volume needs, in seconds.
    #[arg(long, env = "REMPART_AGENT_IMAGE_GRACE_SECONDS", default_value_t = 3600)]
    pub image_grace_seconds: u64,
    /// libvirt connection URI.
    #[arg(long, env = "REMPART_AGENT_LIBVIRT_URI", default_value = "qemu:///system")]
    pub libvirt_uri: String,
    /// Number of vCPUs to offer; defaults to the number detected.
    #[arg(long, env = "REMPART_AGENT_VCPUS")]
    pub vcpus: Option<u32>,
    /// Memory to offer. By default, the system keeps 10 % or 2 GiB, whichever is more, but at most half. Local Ceph daemons keep
    /// 4 GiB per OSD, 2 GiB per monitor and 0.5 GiB per gateway.
    #[arg(long, env = "REMPART_AGENT_MEMORY_MIB")]
    pub memory_mib: Option<u64>,
    /// GPUs to offer, as comma-separated MODEL=ADDRESS or MODEL=ADDRESS@ID, such as l40s=0000:41:00.0@10de:26b9. Instance SKUs refer to
    /// the model; each device must be bound to vfio-pci.
    #[arg(long, env = "REMPART_AGENT_GPUS", value_delimiter = ',')]
    pub gpus: Vec<OfferedGpu>,
    /// Disk space to offer; defaults to the space that is free or used by volumes, minus a reserve of 5 % (at most 100 GiB).
    #[arg(long, env = "REMPART_AGENT_DISK_MIB")]
    pub disk_mib: Option<u64>,
    /// Maximum rate at which volumes are read for backups, in MiB per second.
    #[arg(long, env = "REMPART_AGENT_BACKUP_MIB_PER_SECOND", default_value_t = 100, value_parser = value::number(1..=u32::MAX))]
    pub backup_mib_per_second: u32,
    /// Days between the backups that read a whole volume to check the tracking of its changes; with 0, every backup does.
    #[arg(long, env = "REMPART_AGENT_BACKUP_FULL_READ_DAYS", default_value_t = 30, value_parser = value::number(0..=u16::MAX))]
    pub backup_full_read_days: u16,
    /// Comma-separated networks in which tenants' own backup buckets are allowed, with or without TLS, in addition to public
    /// addresses.
    #[arg(long, env = "REMPART_AGENT_BUCKET_NETWORKS", value_delimiter = ',')]
    pub bucket_networks: Vec<ipnet::IpNet>,
    /// Size in bytes at which a guest's serial log is truncated when QEMU writes it directly; a quarter is kept. If virtlogd is
    /// running, set this above its own limit (2 MiB).
    #[arg(long, env = "REMPART_AGENT_SERIAL_LOG_MAX_BYTES", default_value_t = 4 << 20)]
    pub serial_log_max_bytes: u64,
    /// Interval at which the host's state is polled, in seconds. Changes normally trigger a notification; this bounds the delay if
    /// one is lost.
    #[arg(long, env = "REMPART_AGENT_LOOK_EVERY_SECONDS", default_value_t = 10, value_parser = value::number(1..=u64::MAX))]
    pub look_every_seconds: u64,
    /// Interval at which the metrics of instances are sampled, in seconds.
    #[arg(long, env = "REMPART_AGENT_SAMPLE_SECONDS", default_value_t = 20, value_parser = value::number::<u64>(1..=50))]
    pub sample_seconds: u64,
    /// File from which the host's boot ID is read; change it only if several hosts share one kernel.
    #[arg(long, env = "REMPART_AGENT_BOOT_ID_FILE", default_value = "/proc/sys/kernel/random/boot_id")]
    pub boot_id_file: PathBuf,
    /// File in which `libvirt-guests` lists the guests that it shuts down; the agent starts them again.
    #[arg(
        long,
        env = "REMPART_AGENT_LIBVIRT_GUESTS_FILE",
        default_value = "/var/lib/libvirt/libvirt-guests"
    )]
    pub libvirt_guests_file: PathBuf,
    /// Directory in which libvirt keeps the TPM state of guests.
    #[arg(long, env = "REMPART_AGENT_LIBVIRT_SWTPM_DIR", default_value = "/var/lib/libvirt/swtpm")]
    pub libvirt_swtpm_dir: PathBuf,
    /// Listen address for metrics, served at /metrics; empty to disable.
    #[arg(long, env = "REMPART_AGENT_METRICS_LISTEN", default_value = "127.0.0.1:9465")]
    pub metrics_listen: MetricsListen,
    /// Network settings.
    #[command(flatten)]
    pub network: NetworkSettings,
    /// Migration settings.
    #[command(flatten)]
    pub migration: MigrationSettings,
    /// Logging settings.
    #[command(flatten)]
    pub log: LogSettings,
}
