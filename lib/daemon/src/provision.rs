//! Installs a daemon as a system service: the code shared by the `setup` and `join` commands of both programs.
//!
//! All preflight checks run before anything is written, and their failures are reported together. The only use of systemd is to
//! enable and start a unit, through the `systemctl` found in PATH.

mod secret;

use std::fmt::Display;
use std::io::{self, Write as _};
use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

pub use secret::{read_token, read_token_file};

/// Failed preflight checks, one line each.
#[derive(Debug, Default)]
pub struct Preflight(Vec<String>);

/// The error for failed preflight checks. Nothing was changed.
#[derive(Debug, thiserror::Error)]
#[error("preflight checks failed; nothing was changed:\n  - {}", .0.join("\n  - "))]
pub struct PreflightError(Vec<String>);

impl Preflight {
    /// Runs the checks common to all daemons: the user is root, and systemd is running.
    #[must_use]
    pub fn for_daemon(alternative: &str) -> Preflight {
        let mut preflight = Preflight::default();
        preflight
            .require(rustix::process::geteuid().is_root(), "this command requires root; run it with sudo");
        let is_booted = Path::new("/run/systemd/system").is_dir();
        preflight.require(
            is_booted,
            format!("systemd is required to start the daemon, but is not running; {alternative}"),
        );
        preflight
    }

    /// Records the problem `what` unless `is_fine`.
    pub fn require(&mut self, is_fine: bool, problem: impl Display) {
        if !is_fine {
            self.0.push(problem.to_string());
        }
    }

    /// Returns the value of `outcome`, or records its error.
    pub fn check_result<T, E: Display>(&mut self, outcome: Result<T, E>) -> Option<T> {
        outcome.map_err(|error| self.0.push(error.to_string())).ok()
    }

    /// Records each missing program, with the package that provides it.
    pub fn require_programs(&mut self, programs: &[(&str, &str)]) {
        let path = std::env::var_os("PATH").unwrap_or_default();
        for (program, package) in programs {
            let found = std::env::split_paths(&path).any(|dir| dir.join(program).exists());
            self.require(found, format!("{program} is missing; install it: apt install {package}"));
        }
    }

    /// Succeeds if no check has failed.
    ///
    /// # Errors
    /// All recorded problems.
    pub fn finish(self) -> Result<(), PreflightError> {
        if self.0.is_empty() { Ok(()) } else { Err(PreflightError(self.0)) }
    }
}

/// Returns the local host name, without its domain.
#[must_use]
pub fn host_name() -> String {
    let nodename = rustix::system::uname().nodename().to_string_lossy().into_owned();
    nodename.split('.').next().unwrap_or_default().to_lowercase()
}

/// Returns the address at which others reach this server, provided that it has only one.
///
/// # Errors
/// When it has none or several. The message lists them.
pub fn only_address() -> Result<IpAddr, String> {
    let output = Command::new("hostname").arg("-I").output();
    let output = output
        .map_err(|error| format!("hostname -I: {error}; specify this server's address with --address"))?;
    choose_address(&String::from_utf8_lossy(&output.stdout))
}

fn choose_address(listed: &str) -> Result<IpAddr, String> {
    let all: Vec<IpAddr> = listed.split_whitespace().filter_map(|address| address.parse().ok()).collect();
    // Prefer IPv4: a server with one IPv4 address often has several IPv6 addresses, some of them temporary.
    let of_4: Vec<IpAddr> = all.iter().copied().filter(IpAddr::is_ipv4).collect();
    match (&of_4[..], &all[..]) {
        ([only], _) | ([], [only]) => Ok(*only),
        (_, []) => {
            Err("this server has no reachable address; connect it to a network, or pass --address".to_owned())
        }
        _ => Err(format!(
            "this server has several addresses ({}); use --address to select the one that other servers can reach",
            listed.split_whitespace().collect::<Vec<_>>().join(", ")
        )),
    }
}

/// Returns the local address of a connection to one of `controllers` (`host:port`).
///
/// # Errors
/// When none is reachable. The message has the error of each attempt.
pub fn address_towards(controllers: &[String]) -> Result<IpAddr, String> {
    const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
    let mut failed = Vec::new();
    for controller in controllers {
        let reached = controller.to_socket_addrs().and_then(|places| {
            let mut places: Vec<_> = places.collect();
            // Hosts need the same version of IP between them, and most have IPv4.
            places.sort_by_key(SocketAddr::is_ipv6);
            let mut failed = io::Error::other("the name resolves to no address");
            for address in places {
                match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
                    Ok(stream) => return stream.local_addr(),
                    Err(error) => failed = error,
                }
            }
            Err(failed)
        });
        match reached {
            Ok(own) => return Ok(own.ip()),
            Err(error) => failed.push(format!("{controller}: {error}")),
        }
    }
    Err(format!(
        "no controller is reachable ({}); check the firewall, and that the token belongs to this installation",
        failed.join("; ")
    ))
}

/// Creates a settings file, which must not exist yet. Settings can be secret, so only root and the daemon's `group` may read it.
///
/// # Errors
/// When it cannot be written.
pub fn write_settings(
    path: &Path,
    written_by: &str,
    settings: &toml::Table,
    group: Option<u32>,
) -> io::Result<()> {
    let text = format!("# Written by `{written_by}`. For all settings, see `config reference`.\n{settings}");
    let with_path = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent).map_err(with_path)?;
    }
    let mut file =
        std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).map_err(with_path)?;
    std::os::unix::fs::fchown(&file, None, group).map_err(with_path)?;
    file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o640)).map_err(with_path)?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(with_path)
}

/// Enables and starts a systemd `unit`, and waits until it runs.
///
/// # Errors
/// When the unit fails to start. The message points to its log.
pub fn enable(unit: &str) -> Result<(), String> {
    let enabled = Command::new("systemctl").args(["--quiet", "enable", "--now", unit]).status();
    match enabled {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err(format!("{unit} failed to start; see its log: journalctl -u {unit} -n 20")),
        Err(error) => Err(format!("systemctl: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_address_is_chosen_and_several_are_an_error() {
        assert_eq!(choose_address("10.0.0.1 fd00::1 2001:db8::7 \n"), Ok(IpAddr::from([10, 0, 0, 1])));
        assert_eq!(choose_address("fd00::1\n"), Ok("fd00::1".parse().expect("an address")));
        assert!(choose_address("\n").is_err_and(|why| why.contains("no reachable address")));
        assert!(choose_address("10.0.0.1 172.17.0.1").is_err_and(|why| why.contains("10.0.0.1, 172.17.0.1")));
    }

    #[test]
    fn preflight_reports_all_failures_at_once() {
        let mut preflight = Preflight::default();
        preflight.require(true, "nothing");
        preflight.require(false, "one");
        preflight.require_programs(&[("sh", "dash"), ("no-such-program", "some-package")]);
        let message = preflight.finish().expect_err("two are missing").to_string();
        assert!(message.contains("- one\n") && message.contains("apt install some-package"), "{message}");
        assert!(!message.contains("dash"), "{message}");
    }

    #[test]
    fn settings_are_written_once_and_round_trip() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("below/agent.toml");
        let mut settings = toml::Table::new();
        settings.insert("host".to_owned(), "a \"b\"\\".into());
        settings.insert("controllers".to_owned(), vec!["a:1", "b:2"].into());
        write_settings(&path, "rempart-agent join", &settings, None).expect("written");
        let text = std::fs::read_to_string(&path).expect("the file exists");
        assert_eq!(text.parse::<toml::Table>().expect("TOML"), settings);
        assert!(write_settings(&path, "rempart-agent join", &settings, None).is_err());
    }
}
