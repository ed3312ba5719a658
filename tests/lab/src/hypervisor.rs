//! Hypervisors: a private libvirtd in its own namespaces, and an agent that drives it.

use std::fs;
use std::io::Write as _;
use std::mem::ManuallyDrop;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use uuid::Uuid;

use crate::cluster::Layout;
use crate::daemon::{Daemon, binary};
use crate::files::repository;

const POWER_CUT_TIMEOUT: Duration = Duration::from_secs(20);

/// The disk capacity that a host offers by default. Placement counts sparse volumes at their full size, so with the detected capacity,
/// a test would need gigabytes of free space that it never writes to.
const DEFAULT_DISK_MIB: u64 = 1_000_000;

/// A private libvirt instance. Dropping it stops libvirtd and all guests.
pub struct Hypervisor {
    dir: PathBuf,
}

impl Hypervisor {
    /// Starts a hypervisor in `dir`. The path must be short, because it contains unix sockets.
    ///
    /// # Errors
    /// If startup fails; the error includes the script's output.
    pub fn start(dir: &Path) -> anyhow::Result<Hypervisor> {
        let hypervisor = Hypervisor { dir: dir.to_owned() };
        hypervisor.script("start")?;
        Ok(hypervisor)
    }

    /// Like [`Hypervisor::start`], in a separate network namespace.
    ///
    /// # Errors
    /// If startup fails; the error includes the script's output.
    pub fn start_apart(dir: &Path) -> anyhow::Result<Hypervisor> {
        let hypervisor = Hypervisor { dir: dir.to_owned() };
        hypervisor.script("start --netns")?;
        Ok(hypervisor)
    }

    /// Returns a handle for the hypervisor that another process started in `dir`. Dropping the handle leaves it running.
    pub fn attach(dir: &Path) -> ManuallyDrop<Hypervisor> {
        ManuallyDrop::new(Hypervisor { dir: dir.to_owned() })
    }

    /// Returns the path of the hypervisor's network namespace, which exists only if it has its own.
    pub fn network(&self) -> PathBuf {
        self.dir.join("netns")
    }

    /// Returns the libvirt connection URI.
    pub fn uri(&self) -> String {
        format!("qemu+unix:///system?socket={}/run/libvirt-sock", self.dir.display())
    }

    /// Returns the directory that libvirtd and QEMU see as `/etc/libvirt`.
    pub fn config_dir(&self) -> PathBuf {
        self.dir.join("etc")
    }

    /// Ends libvirtd; guests keep running.
    ///
    /// # Errors
    /// When that fails.
    pub fn stop_daemon(&self) -> anyhow::Result<()> {
        self.script("stop-daemon").map(|_| ())
    }

    /// Kills libvirtd, as a crash would; guests keep running.
    ///
    /// # Errors
    /// If the processes cannot be listed.
    pub fn kill_daemon(&self) -> anyhow::Result<()> {
        for pid in self.processes()? {
            let name = fs::read_to_string(format!("/proc/{}/comm", pid.as_raw_nonzero()));
            if name.is_ok_and(|name| name == "libvirtd\n") {
                // The process may have exited since it was listed.
                let _ = kill_process(pid, Signal::KILL);
            }
        }
        self.stop_daemon()
    }

    /// Starts libvirtd again.
    ///
    /// # Errors
    /// When that fails.
    pub fn start_daemon(&self) -> anyhow::Result<()> {
        self.script("start-daemon").map(|_| ())
    }

    /// Simulates a power failure: kills libvirtd and all guests at once, in no particular order.
    ///
    /// # Errors
    /// If a process is still running after the timeout.
    pub fn cut_power(&self) -> anyhow::Result<()> {
        let deadline = Instant::now() + POWER_CUT_TIMEOUT;
        loop {
            let left = self.processes()?;
            if left.is_empty() {
                return Ok(());
            }
            if Instant::now() > deadline {
                bail!("processes {left:?} of the hypervisor in {} did not exit", self.dir.display());
            }
            for pid in left {
                // The process may have exited since it was listed.
                let _ = kill_process(pid, Signal::KILL);
            }
        }
    }

    /// Sends a signal to libvirtd and all guests.
    ///
    /// # Errors
    /// If the processes cannot be listed.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        for pid in self.processes()? {
            // The process may have exited since it was listed.
            let _ = kill_process(pid, signal);
        }
        Ok(())
    }

    /// Returns the hypervisor's processes. Like `scripts/hypervisor`, identifies them by having its run directory mounted at
    /// `/run/libvirt`.
    fn processes(&self) -> anyhow::Result<Vec<Pid>> {
        let own = fs::metadata(self.dir.join("run"))?;
        let sees = |entry: &fs::DirEntry| {
            let metadata = fs::metadata(entry.path().join("root/run/libvirt"));
            metadata.is_ok_and(|metadata| (metadata.dev(), metadata.ino()) == (own.dev(), own.ino()))
        };
        let matching = fs::read_dir("/proc")?.flatten().filter(sees);
        Ok(matching.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)).collect())
    }

    /// Restarts the hypervisor as after a power failure, with all guests off.
    ///
    /// # Errors
    /// If startup fails.
    pub fn power_up(&self) -> anyhow::Result<()> {
        self.script("start").map(|_| ())
    }

    /// Returns the state that libvirtd has recorded for a guest's QEMU ("paused" or "running"), or `None` if there is no QEMU. Reads
    /// libvirtd's status file, so it can be polled thousands of times a second.
    pub fn recorded_state(&self, uid: &str) -> Option<String> {
        self.qemu(uid).recorded_state()
    }

    /// Returns a handle for a guest's QEMU, which need not exist.
    pub fn qemu(&self, uid: &str) -> Qemu {
        Qemu { stem: self.dir.join(format!("run/qemu/rempart-{uid}")) }
    }

    /// Stops or starts the `libvirt-guests` service, as systemd does at host shutdown and boot.
    ///
    /// # Errors
    /// If libvirtd is not running, or the service fails.
    pub fn libvirt_guests(&self, verb: &str) -> anyhow::Result<String> {
        let inside = self
            .processes()?
            .first()
            .context("the hypervisor has no running process")?
            .as_raw_nonzero()
            .to_string();
        let mut command = Command::new("nsenter");
        command.args(["--mount", "--target", &inside, "/usr/lib/libvirt/libvirt-guests.sh", verb]);
        checked(command.output()?, &format!("libvirt-guests {verb}"))
    }

    /// Returns the file in which `libvirt-guests` lists the guests that it shuts down.
    pub fn libvirt_guests_file(&self) -> PathBuf {
        self.dir.join("lib/libvirt-guests")
    }

    /// Returns libvirt's log for a guest, which includes the QEMU command line.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub fn log(&self, uid: &str) -> std::io::Result<String> {
        fs::read(self.dir.join(format!("log/qemu/rempart-{uid}.log")))
            .map(|text| String::from_utf8_lossy(&text).into_owned())
    }

    /// Runs `virsh` and returns its output.
    ///
    /// # Errors
    /// If the command fails.
    pub fn virsh(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let output = Command::new("virsh").args(["-q", "-c", &self.uri()]).args(arguments).output()?;
        checked(output, &format!("virsh {}", arguments.join(" ")))
    }

    /// Returns the UUIDs of all domains.
    ///
    /// # Errors
    /// If virsh fails.
    pub fn domains(&self) -> anyhow::Result<Vec<String>> {
        Ok(self.virsh(&["list", "--all", "--uuid"])?.split_whitespace().map(str::to_owned).collect())
    }

    fn script(&self, verb: &str) -> anyhow::Result<String> {
        let output = Command::new(repository().join("scripts/hypervisor"))
            .args(verb.split(' '))
            .arg(&self.dir)
            .output()?;
        checked(output, &format!("scripts/hypervisor {verb}"))
    }
}

impl Drop for Hypervisor {
    fn drop(&mut self) {
        if let Err(error) = self.script("stop") {
            eprintln!("stopping the hypervisor in {}: {error}", self.dir.display());
        }
    }
}

/// A guest's QEMU on one hypervisor, observed through libvirtd's files.
#[derive(Debug, Clone)]
pub struct Qemu {
    stem: PathBuf,
}

impl Qemu {
    /// Returns the process, unless it has exited.
    pub fn pid(&self) -> Option<Pid> {
        let pid: i32 = fs::read_to_string(self.stem.with_extension("pid")).ok()?.trim().parse().ok()?;
        let arguments = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
        let name = self.stem.file_name()?.to_str()?;
        Pid::from_raw(pid).filter(|_| String::from_utf8_lossy(&arguments).contains(name))
    }

    /// See [`Hypervisor::recorded_state`].
    pub fn recorded_state(&self) -> Option<String> {
        let notes = fs::read_to_string(self.stem.with_extension("xml")).ok()?;
        let (_, from) = notes.split_once("<domstatus state='")?;
        Some(from.split_once('\'')?.0.to_owned())
    }

    /// Returns whether the process exists, and libvirtd lets its guest execute.
    pub fn is_running(&self) -> bool {
        self.recorded_state().is_some_and(|state| state == "running") && self.pid().is_some()
    }

    /// Kills the process, and returns whether there was one.
    pub fn kill(&self) -> bool {
        self.pid().is_some_and(|pid| kill_process(pid, Signal::KILL).is_ok())
    }
}

pub(crate) fn checked(output: Output, description: &str) -> anyhow::Result<String> {
    if !output.status.success() {
        bail!("{description} failed: {}", String::from_utf8_lossy(&output.stderr));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The configuration of an agent in the lab.
#[derive(Debug, Clone)]
pub struct Agent {
    /// The host's name.
    pub host: String,
    /// The directory with the ledger and volumes.
    pub data_dir: PathBuf,
    /// The libvirt connection URI.
    pub libvirt_uri: String,
    /// The controllers' internal addresses, separated by commas.
    pub controllers: String,
    /// The file with the join token for the first start.
    pub join_token_file: PathBuf,
    /// The disk capacity to offer to volumes. If `None`, the agent derives it from the free space.
    pub disk_mib: Option<u64>,
    /// Extra environment variables, effective from the next start.
    pub environment: Vec<(&'static str, String)>,
    /// Whether the agent runs with the mounts and capabilities of its systemd unit.
    pub confined: bool,
    /// The agent binary, if not the one built from this workspace.
    pub program: Option<PathBuf>,
    /// The network namespace of the whole process, if not the caller's. It needs a [`crate::Forwarder`] to the controllers.
    pub namespace: Option<PathBuf>,
}

impl Agent {
    /// Configures an agent named `host` in `dir`, with a token to join `layout`'s cluster.
    ///
    /// # Errors
    /// If the token cannot be issued or written.
    pub fn new(dir: &Path, host: &str, layout: &Layout, libvirt_uri: &str) -> anyhow::Result<Agent> {
        fs::create_dir_all(dir)?;
        let join_token_file = dir.join(format!("{host}.token"));
        let token = layout.join_token(&["--host", host])?;
        write_secret(&join_token_file, &token).context("writing the agent's token")?;
        Ok(Agent {
            host: host.to_owned(),
            data_dir: dir.join(host),
            libvirt_uri: libvirt_uri.to_owned(),
            controllers: layout.internal_addresses(),
            join_token_file,
            disk_mib: Some(DEFAULT_DISK_MIB),
            environment: Vec::new(),
            confined: false,
            program: None,
            namespace: None,
        })
    }

    /// Returns the latest ledger record for an object. `what` is `instance` or `volume` (desired state), or `power` (progress).
    pub fn ledger(&self, kind: &str, uid: &str) -> Option<Value> {
        let journal = fs::read_to_string(self.data_dir.join("ledger/journal")).ok()?;
        // Each line has a checksum and a payload. The last line may be incomplete.
        let lines =
            journal.lines().rev().filter_map(|line| serde_json::from_str(line.split_once(' ')?.1).ok());
        lines.into_iter().find_map(|line: Value| {
            let changes = line["changes"].as_array()?.iter().map(|change| &change[kind]);
            changes.rev().find_map(|record| match kind {
                "power" => (record[0] == uid).then(|| record[1].clone()),
                _ => (record[kind]["uid"] == uid).then(|| record.clone()),
            })
        })
    }

    /// Assigns a new boot id, so that the agent detects a host reboot at its next start.
    ///
    /// # Errors
    /// If the boot id file cannot be written.
    pub fn simulate_reboot(&mut self) -> std::io::Result<()> {
        fs::write(self.data_dir.with_extension("boot-id"), Uuid::now_v7().to_string())?;
        self.keep_boot_id();
        Ok(())
    }

    /// Uses the boot id of the last [`Agent::simulate_reboot`], if any, even if another process called that.
    pub fn keep_boot_id(&mut self) {
        let file = self.data_dir.with_extension("boot-id");
        if file.exists() {
            self.environment.push(("REMPART_AGENT_BOOT_ID_FILE", file.display().to_string()));
        }
    }

    /// Returns the command that runs the agent.
    ///
    /// # Errors
    /// If the binary is not built.
    pub fn command(&self) -> anyhow::Result<Command> {
        let program = self.program.clone().map_or_else(|| binary("rempart-agent"), Ok)?;
        let mut command = if self.confined { confined(&program)? } else { Command::new(program) };
        if let Some(namespace) = &self.namespace {
            let inner = std::mem::replace(&mut command, Command::new("nsenter"));
            command
                .arg(format!("--net={}", namespace.display()))
                .arg(inner.get_program())
                .args(inner.get_args());
        }
        command.args(["--host", &self.host, "--zone", "a", "--controllers", &self.controllers]);
        command.args(["--memory-mib", "16384", "--libvirt-uri", &self.libvirt_uri]);
        command.arg("--join-token-file").arg(&self.join_token_file);
        command.arg("--data-dir").arg(&self.data_dir);
        command.args(["--metrics-listen", "127.0.0.1:0"]);
        // Other hosts cannot reach a namespace's loopback, so an agent there keeps the default: its tunnel address.
        if self.namespace.is_none() {
            // Released agents ignore variables that they do not know, but not flags.
            command.env("REMPART_AGENT_MIGRATION_ADDRESS", "127.0.0.1:0");
        }
        if let Some((_, socket)) = self.libvirt_uri.split_once("socket=") {
            command.env("REMPART_AGENT_LIBVIRT_LOG_DIR", socket.replace("/run/libvirt-sock", "/log"));
            command.env("REMPART_AGENT_LIBVIRT_SWTPM_DIR", socket.replace("/run/libvirt-sock", "/lib/swtpm"));
        }
        command.envs(self.disk_mib.map(|mib| ("REMPART_AGENT_DISK_MIB", mib.to_string())));
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        Ok(command)
    }

    /// Starts the agent.
    ///
    /// # Errors
    /// If the process cannot be started.
    pub fn start(&self) -> anyhow::Result<Daemon> {
        let log = self.data_dir.with_extension("log");
        Daemon::spawn(&format!("agent {}", self.host), self.command()?, &log)
    }
}

/// Returns a command that confines `program` like the agent's systemd unit, as far as is possible without systemd.
fn confined(program: &Path) -> anyhow::Result<Command> {
    let unit = fs::read_to_string(repository().join("packaging/systemd/rempart-agent.service"))?;
    let granted = unit.lines().filter_map(|line| line.strip_prefix("CapabilityBoundingSet="));
    let granted: Vec<String> = granted
        .flat_map(str::split_whitespace)
        .map(|name| format!("+{}", name.trim_start_matches("CAP_").to_lowercase()))
        .collect();
    let mounts = "mount -n --bind /proc/sys /proc/sys && mount -n -o remount,ro,bind /proc/sys && \
                  mount -n --bind /proc/sys/net /proc/sys/net && mount -n -o remount,rw,bind /proc/sys/net";
    let mut command = Command::new("unshare");
    command.args(["--mount", "--propagation", "slave", "sh", "-c"]);
    command.arg(format!("{mounts} && exec setpriv --bounding-set=-all,{} -- \"$@\"", granted.join(",")));
    command.arg("sh").arg(program);
    Ok(command)
}

/// Removes the network namespaces of the agent with this data directory, as a host reboot does.
///
/// # Errors
/// If a namespace cannot be removed.
pub fn remove_networks(data_dir: &Path) -> anyhow::Result<()> {
    let prefix = format!("{}-", rempart_agent::config::namespace_prefix(data_dir));
    for entry in fs::read_dir("/run/netns").into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with(&prefix) {
            if name[prefix.len()..].starts_with("frt") {
                stop_proxy(&name)?;
            }
            checked(Command::new("ip").args(["netns", "delete", &name]).output()?, "ip netns delete")?;
        }
    }
    match fs::remove_dir_all(rempart_agent::config::runtime_dir(data_dir)) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}

/// Ends the processes in the front of a load balancer, which outlive their agent.
fn stop_proxy(front: &str) -> anyhow::Result<()> {
    let listed = Command::new("ip").args(["netns", "pids", front]).output()?;
    for pid in String::from_utf8_lossy(&listed.stdout)
        .lines()
        .filter_map(|pid| rustix::process::Pid::from_raw(pid.parse().ok()?))
    {
        // A worker may have ended with its master.
        let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
    }
    Ok(())
}

/// Writes a file that only its owner may read.
///
/// # Errors
/// When it cannot be written.
pub fn write_secret(path: &Path, content: &str) -> std::io::Result<()> {
    let mut file = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(content.as_bytes())
}

/// Returns a guest's serial console output so far.
pub fn console(agent: &Agent, uid: &str) -> String {
    let log = |directory| fs::read(agent.data_dir.join(directory).join(uid).join("serial.log"));
    String::from_utf8_lossy(&log("guests").or_else(|_| log("serial-logs")).unwrap_or_default()).into_owned()
}
