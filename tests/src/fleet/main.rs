//! A simulated fleet in one process: one real agent (session, ledger and core) per join token, on a simulated hypervisor and
//! simulated disks.
//!
//! The parent process controls it through pipes. Standard output has one JSON object per line: `{"event":"joined",...}` once all
//! hosts have joined and started to connect, and a response to each one-word command on standard input: `sessions` (open sessions per
//! controller address) and `look` (inventory totals). It shuts down gracefully on SIGTERM, and when its standard input is closed.
//!
//! Each host has its own data directory below a common one. Ledgers are fsynced as on a real host, so use a tmpfs: otherwise a
//! thousand hosts contend for one disk.

mod host;
mod host_set;
mod services;
mod tokens;

use std::io::{BufRead as _, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use clap::Parser;
use rempart_agent::stop::StopSender;
use rempart_daemon::log::{self, LogSettings};
use rempart_daemon::{memory, signals};
use rempart_proto::agent::v1::Capacity;
use serde_json::json;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;

use host::Settings;
use host_set::HostSet;

/// The default log filter, which is strict because a thousand agents log a lot.
const LOG_FILTER: &str = "warn";

/// Simulated hypervisors with real agents, all in this process.
#[derive(Debug, Parser)]
#[command(name = "rempart-simulated-fleet")]
struct Arguments {
    /// Internal addresses of the controllers, as host:port, in the order in which agents try them.
    #[arg(long, value_delimiter = ',', required = true)]
    controllers: Vec<String>,
    /// Parent of the hosts' data directories; at most 30 bytes, because socket paths are limited in length.
    #[arg(long)]
    dir: PathBuf,
    /// File with one line per host: its name, a space and its join token.
    #[arg(long)]
    tokens: PathBuf,
    /// Zone of the hosts.
    #[arg(long, default_value = "a")]
    zone: String,
    /// Virtual CPUs that each host offers.
    #[arg(long, default_value_t = 1_000_000)]
    vcpus: u32,
    /// Memory that each host offers, in MiB.
    #[arg(long, default_value_t = 1_000_000_000)]
    memory_mib: u64,
    /// Disk space that each host offers, in MiB.
    #[arg(long, default_value_t = 1_000_000_000)]
    disk_mib: u64,
    /// Directory, shared with other fleets, that records the volumes in Ceph. Enables the pools connected in the data directories.
    #[arg(long)]
    pooled_volumes: Option<PathBuf>,
    /// Makes the hosts accept networks and backup tasks, and report metrics. A guest with a NIC then cannot start.
    #[arg(long)]
    services: bool,
    /// SMBIOS UUID that the hosts report.
    #[arg(long)]
    system_uuid: Option<uuid::Uuid>,
    /// Simulated QEMU start-up time, in milliseconds.
    #[arg(long, default_value_t = 0)]
    boot_ms: u64,
    /// Interval at which each host is polled without a notification, in seconds.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    look_every_seconds: u64,
    /// Number of hosts that join concurrently.
    #[arg(long, default_value_t = 32, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    joins: u32,
    /// Threads for blocking work (steps, ledgers), shared by all agents. More than two per CPU only add contention.
    #[arg(long, default_value_t = default_thread_count(), value_parser = clap::value_parser!(u32).range(1..=512))]
    blocking_threads: u32,
    /// Log settings.
    #[command(flatten)]
    log: LogSettings,
}

fn default_thread_count() -> u32 {
    let processors = std::thread::available_parallelism().map_or(2, usize::from);
    u32::try_from(2 * processors).unwrap_or(512).min(512)
}

fn main() -> ExitCode {
    memory::disable_huge_pages();
    let arguments = Arguments::parse();
    log::init(&arguments.log, LOG_FILTER);
    match start(arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("rempart-simulated-fleet: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn start(arguments: Arguments) -> anyhow::Result<()> {
    let blocking = usize::try_from(arguments.blocking_threads)?;
    let runtime =
        tokio::runtime::Builder::new_multi_thread().enable_all().max_blocking_threads(blocking).build()?;
    let outcome = runtime.block_on(run(arguments));
    runtime.shutdown_background();
    outcome
}

async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let shutdown = signals::listen().context("listening to signals")?;
    let mut commands = commands();
    let hosts = tokens::read(&arguments.tokens)?;
    let count = hosts.len();
    let (stopper, stop) = StopSender::new();
    let host_set = Arc::new(HostSet::default());
    let settings = Arc::new(Settings {
        controllers: arguments.controllers,
        dir: std::path::absolute(&arguments.dir)?,
        zone: arguments.zone,
        capacity: Capacity {
            vcpus: arguments.vcpus,
            memory_mib: arguments.memory_mib,
            disk_mib: arguments.disk_mib,
        },
        pooled_volumes: arguments.pooled_volumes,
        has_services: arguments.services,
        system_uuid: arguments.system_uuid,
        boot_delay: Duration::from_millis(arguments.boot_ms),
        poll_interval: Duration::from_secs(arguments.look_every_seconds),
        joins: Semaphore::new(usize::try_from(arguments.joins)?),
        stop,
        host_set: host_set.clone(),
    });
    let _lock = settings.lock()?;

    let begin = Instant::now();
    let mut joining: JoinSet<anyhow::Result<host::RunningHost>> = JoinSet::new();
    for (name, token) in hosts {
        joining.spawn(Box::pin(host::start(settings.clone(), name, token)));
    }
    let mut running = Vec::with_capacity(count);
    let mut input_closed = false;
    while !input_closed {
        tokio::select! {
            Some(joined) = joining.join_next() => {
                running.push(joined.context("a host's task")??);
                if running.len() == count {
                    print_line(&json!({ "event": "joined", "hosts": count, "seconds": begin.elapsed().as_secs_f64() }))?;
                }
            }
            command = commands.recv() => match command.as_deref() {
                Some("sessions") => print_line(&json!({ "answer": "sessions", "sessions": host_set.sessions() }))?,
                Some("look") => {
                    let host_set = host_set.clone();
                    let totals = tokio::task::spawn_blocking(move || host_set.inventory()).await?;
                    print_line(&json!({ "answer": "look", "seen": totals }))?;
                }
                Some(other) => bail!("{other:?} is no command; there are: sessions, look"),
                None => input_closed = true,
            },
            () = shutdown.to_end() => input_closed = true,
        }
    }
    joining.abort_all();
    stopper.stop();
    for host in running {
        host.wait_for_exit().await?;
    }
    Ok(())
}

/// Returns the lines of standard input. They are read by a detached thread, which does not delay shutdown.
fn commands() -> mpsc::UnboundedReceiver<String> {
    let (sender, receiver) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().lines().map_while(Result::ok) {
            if sender.send(line).is_err() {
                return;
            }
        }
    });
    receiver
}

fn print_line(line: &serde_json::Value) -> anyhow::Result<()> {
    let mut output = std::io::stdout().lock();
    writeln!(output, "{line}").and_then(|()| output.flush()).context("writing to standard output")
}
