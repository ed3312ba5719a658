//! Starts and stops one HAProxy process, and writes its files.
//!
//! On a server, each proxy is an instance of `rempart-proxy@.service`, which confines it and lets it outlive the agent's own unit.
//! Without systemd, as in the demo, it is an unconfined daemon.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};

use super::config::ProxyConfig;
use super::control::{SOCKET_ADDRESS, SOCKET_NAME};
use crate::host::HostConfig;
use crate::kernel::namespace::run;

const PROGRAM: &str = "/usr/sbin/haproxy";
/// The directory in which the unit expects the files of its instances.
const UNIT_DIRECTORY: &str = "/run/rempart/proxies";
const CONFIG_FILE: &str = "haproxy.cfg";
const PID_FILE: &str = "haproxy.pid";

/// Returns whether the agent is a service of systemd, in whose mount namespace the fronts are then pinned.
pub(super) fn is_run_by_systemd(host: &HostConfig) -> bool {
    host.mounts_of == 1 && Path::new("/run/systemd/system").exists()
}

/// Returns whether the installed HAProxy never makes a client repeat a gRPC call that a member has received. Blocks.
pub fn proxy_supports_grpc() -> bool {
    run(Command::new(PROGRAM).args(["-cc", "version_atleast(3.0)"]), "").is_ok()
}

/// The process in one front, whether or not it runs.
pub(super) struct ProxyProcess {
    directory: PathBuf,
    unit: Option<String>,
}

impl ProxyProcess {
    /// Returns the process in the namespace `front`: a daemon with its files below `own_directory`, or else a unit.
    pub(super) fn of(front: &str, own_directory: Option<&Path>) -> ProxyProcess {
        ProxyProcess {
            directory: own_directory.unwrap_or(Path::new(UNIT_DIRECTORY)).join(front),
            unit: own_directory.is_none().then(|| format!("rempart-proxy@{front}.service")),
        }
    }

    /// Writes the configuration and its certificates, unless they are current, and deletes all other certificates.
    pub(super) fn write(&self, config: &ProxyConfig) -> io::Result<()> {
        if fs::read_to_string(self.directory.join(CONFIG_FILE)).is_ok_and(|text| text == config.text) {
            return Ok(());
        }
        // The parent keeps all users out. The unit mounts only its own directory, whose files its dynamic user must be able to read.
        DirBuilder::new().recursive(true).mode(0o700).create(self.directory.with_file_name(""))?;
        fs::create_dir_all(&self.directory)?;
        let certificates = config.certificates.iter().map(|(name, bundle)| (name.as_str(), &*bundle.0));
        for (name, text) in certificates.chain([(CONFIG_FILE, config.text.as_str())]) {
            let unfinished = self.directory.join("unfinished");
            fs::write(&unfinished, text)?;
            fs::rename(&unfinished, self.directory.join(name))?;
        }
        for entry in fs::read_dir(&self.directory)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if ![CONFIG_FILE, PID_FILE].contains(&name.as_str()) && !config.certificates.contains_key(&name) {
                fs::remove_file(self.directory.join(name))?;
            }
        }
        Ok(())
    }

    /// Starts the process unless it runs. Runs in the front's namespace.
    pub(super) fn start(&self) -> io::Result<()> {
        if !Path::new(PROGRAM).exists() {
            return Err(io::Error::other(format!("{PROGRAM} does not exist; install the package haproxy")));
        }
        match &self.unit {
            Some(unit) => systemctl("start", unit),
            None if !self.daemon_processes()?.is_empty() => Ok(()),
            None => {
                let mut command = Command::new(PROGRAM);
                // The agent's environment can hold its join token.
                command.env_clear().args(["-W", "-D", "-L", SOCKET_NAME, "-S", SOCKET_ADDRESS]);
                run(
                    command
                        .arg("-p")
                        .arg(self.directory.join(PID_FILE))
                        .arg("-f")
                        .arg(self.directory.join(CONFIG_FILE)),
                    "",
                )
                .map(drop)
            }
        }
    }

    /// Returns the error for a process that has not loaded its configuration, with the way to its cause.
    pub(super) fn diagnose(&self) -> io::Error {
        let command = match &self.unit {
            Some(unit) => format!("journalctl -u {unit}"),
            None => format!("haproxy -c -f {}", self.directory.join(CONFIG_FILE).display()),
        };
        io::Error::other(format!(
            "HAProxy does not run with its current configuration; for the cause, run: {command}"
        ))
    }

    /// Stops the process, which closes its connections, and deletes its files.
    pub(super) fn remove(&self) -> io::Result<()> {
        // The directory is the only record of the process, so it is created first and deleted last.
        if !self.directory.exists() {
            return Ok(());
        }
        self.stop()?;
        fs::remove_dir_all(&self.directory)
    }

    pub(super) fn stop(&self) -> io::Result<()> {
        if let Some(unit) = &self.unit {
            return systemctl("stop", unit);
        }
        // The master would miss a gentler signal while it reloads. The workers can end with it before they get theirs.
        self.daemon_processes()?.into_iter().try_for_each(|pid| match kill_process(pid, Signal::KILL) {
            Ok(()) | Err(Errno::SRCH) => Ok(()),
            Err(error) => Err(error.into()),
        })
    }

    /// Returns the daemon's master and workers, which have the path of its PID file among their arguments.
    ///
    /// In every reload, that file and the master's arguments are empty for a moment. Only the workers then show that the daemon runs.
    fn daemon_processes(&self) -> io::Result<Vec<Pid>> {
        let option = format!("\0-p\0{}\0", self.directory.join(PID_FILE).display());
        let processes = fs::read_dir("/proc")?.flatten().filter_map(|entry| {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
            let arguments = fs::read_to_string(entry.path().join("cmdline")).ok()?;
            (arguments.starts_with(PROGRAM) && arguments.contains(&option)).then_some(pid)
        });
        Ok(processes.collect())
    }
}

fn systemctl(verb: &str, unit: &str) -> io::Result<()> {
    run(Command::new("systemctl").args([verb, unit]), "").map(drop)
}
