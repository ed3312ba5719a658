//! Starts and controls a `rempart-simulated-fleet` process.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{ChildStdin, Command};
use std::time::Duration;

use anyhow::{Context as _, bail};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::mpsc;

use rempart_lab::Layout;
use rempart_lab::write_secret;
use rempart_lab::{Daemon, binary};

/// Ten thousand hosts take minutes to join.
const TIMEOUT: Duration = Duration::from_secs(600);
/// The maximum number of host names on one command line.
const TOKEN_BATCH_SIZE: usize = 2000;

/// Simulated hosts in a separate process, which is killed on drop.
pub struct SimulatedFleet {
    daemon: Daemon,
    input: ChildStdin,
    lines: mpsc::UnboundedReceiver<Value>,
    /// The number of hosts.
    pub hosts: usize,
    /// The time that all hosts took to join.
    pub joined_in: Duration,
}

/// Inventory totals over all hosts of a fleet.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct InventoryTotals {
    /// Hosts that have joined.
    pub hosts: usize,
    /// Defined domains.
    pub domains: usize,
    /// Running domains.
    pub running: usize,
    /// Instance and volume records in the ledgers.
    pub records: usize,
    /// Volumes, seeds and directories of guests.
    pub files: usize,
}

const PROGRAM: &str = "rempart-simulated-fleet";

impl SimulatedFleet {
    /// Starts hosts `h<first>`, `h<first+1>`, ..., which join the cluster and connect to `controllers`. `more` holds extra
    /// command-line flags. All their files are in `dir`, which should be a short path on a tmpfs, because each host fsyncs its
    /// ledger.
    ///
    /// # Errors
    /// If the hosts cannot be started, or fail to join.
    pub async fn start(
        dir: &Path,
        layout: &Layout,
        hosts: std::ops::Range<usize>,
        controllers: &str,
        more: &[&str],
    ) -> anyhow::Result<SimulatedFleet> {
        SimulatedFleet::start_in(None, dir, layout, hosts, controllers, more).await
    }

    /// Like [`SimulatedFleet::start`], optionally inside a network namespace.
    ///
    /// # Errors
    /// If the hosts cannot be started, or fail to join.
    pub async fn start_in(
        namespace: Option<&Path>,
        dir: &Path,
        layout: &Layout,
        hosts: std::ops::Range<usize>,
        controllers: &str,
        more: &[&str],
    ) -> anyhow::Result<SimulatedFleet> {
        std::fs::create_dir_all(dir)?;
        let tokens = dir.join("tokens");
        write_secret(&tokens, &create_join_tokens(layout, hosts.clone())?)?;
        // Hosts come from the same build as the controllers.
        let released = layout.program.as_ref().map(|controller| controller.with_file_name(PROGRAM));
        let program = released.map_or_else(|| binary(PROGRAM), Ok)?;
        let mut command = Command::new(&program);
        if let Some(namespace) = namespace {
            command = Command::new("nsenter");
            command.arg(format!("--net={}", namespace.display())).arg(program);
        }
        command.args(["--controllers", controllers]).args(more);
        command.arg("--dir").arg(dir).arg("--tokens").arg(&tokens);
        let (daemon, input, output) =
            Daemon::spawn_with_pipes("the simulated fleet", command, &dir.join("fleet.log"))?;
        let (sender, lines) = mpsc::unbounded_channel();
        std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                let value = serde_json::from_str(&line).unwrap_or(Value::String(line));
                if sender.send(value).is_err() {
                    return;
                }
            }
        });
        let mut fleet =
            SimulatedFleet { daemon, input, lines, hosts: hosts.len(), joined_in: Duration::default() };
        let joined = fleet.read_reply("event", "joined").await?;
        fleet.joined_in = Duration::from_secs_f64(joined["seconds"].as_f64().context("seconds")?);
        Ok(fleet)
    }

    /// Returns the process id.
    pub fn pid(&self) -> u32 {
        self.daemon.pid()
    }

    /// Returns the number of open sessions per internal controller address.
    ///
    /// # Errors
    /// If the fleet process has exited.
    pub async fn sessions(&mut self) -> anyhow::Result<BTreeMap<String, usize>> {
        let answer = self.request("sessions").await?;
        Ok(serde_json::from_value(answer["sessions"].clone())?)
    }

    /// Returns the inventory totals.
    ///
    /// # Errors
    /// If the fleet process has exited.
    pub async fn inventory(&mut self) -> anyhow::Result<InventoryTotals> {
        let answer = self.request("look").await?;
        Ok(serde_json::from_value(answer["seen"].clone())?)
    }

    /// Stops the fleet and waits for it to exit.
    ///
    /// # Errors
    /// If it does not exit successfully.
    pub fn stop(self) -> anyhow::Result<()> {
        drop(self.input);
        let log = self.daemon.log();
        match self.daemon.terminate() {
            Some(status) if status.success() => Ok(()),
            other => bail!("the simulated fleet ended with {other:?}: {log}"),
        }
    }

    async fn request(&mut self, command: &str) -> anyhow::Result<Value> {
        writeln!(self.input, "{command}").and_then(|()| self.input.flush()).context("asking the fleet")?;
        self.read_reply("answer", command).await
    }

    async fn read_reply(&mut self, member: &str, description: &str) -> anyhow::Result<Value> {
        loop {
            match tokio::time::timeout(TIMEOUT, self.lines.recv()).await {
                Ok(Some(line)) if line[member] == description => return Ok(line),
                Ok(Some(_)) => {}
                Ok(None) => bail!("the simulated fleet has ended: {}", self.daemon.log()),
                Err(_) => {
                    bail!(
                        "no {description} from the simulated fleet within {TIMEOUT:?}: {}",
                        self.daemon.log()
                    )
                }
            }
        }
    }
}

/// Returns one line per host, with its name and a new join token.
fn create_join_tokens(layout: &Layout, hosts: std::ops::Range<usize>) -> anyhow::Result<String> {
    let names: Vec<String> = hosts.map(|number| format!("h{number}")).collect();
    let mut lines = String::new();
    for some in names.chunks(TOKEN_BATCH_SIZE) {
        let tokens = layout.join_token(&["--lifetime-seconds", "86400", "--host", &some.join(",")])?;
        let tokens: Vec<&str> = tokens.lines().collect();
        anyhow::ensure!(tokens.len() == some.len(), "{} tokens for {} hosts", tokens.len(), some.len());
        for (name, token) in some.iter().zip(tokens) {
            writeln!(lines, "{name} {token}")?;
        }
    }
    Ok(lines)
}

/// Creates a fleet directory with a short path: in `/dev/shm` if that exists, otherwise in `/tmp`.
///
/// # Panics
/// If the directory cannot be created.
pub fn fleet_directory() -> tempfile::TempDir {
    let memory = Path::new("/dev/shm");
    let parent = if memory.is_dir() { memory } else { Path::new("/tmp") };
    tempfile::Builder::new().prefix("rf").tempdir_in(parent).expect("a temporary directory")
}
