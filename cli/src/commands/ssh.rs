//! `rempart ssh`: runs the system's `ssh` without prompts. It connects to the instance's public address, or through the controllers
//! if there is none or it is unreachable.
//!
//! The guest prints its host keys on its serial console, and the trusted controllers relay them. This prevents a man-in-the-middle
//! attack even on the first connection.

pub(crate) mod login;

mod host_keys;
mod relay;

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rempart_api::Kind;
use rempart_api::compute::PowerState;
use serde_json::Value;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio::time::timeout;

use crate::plumbing::addresses::Addresses;
use crate::plumbing::argument;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::screen::Format;
use crate::plumbing::session::Session;
use crate::plumbing::wait::{self, Goal, WaitOptions};

/// Seconds to wait for a starting instance to power on.
const START_TIMEOUT_SECONDS: u64 = 120;

/// Time after which a public address counts as unreachable.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Arguments of `ssh`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart ssh web-1
          rempart ssh web-1 -i ~/.ssh/cloud -- sudo journalctl -n 20

Connects to the instance's public address, or through the controllers if there is none or it is unreachable.

The exit code is that of ssh: the remote command's, or 255 if the connection failed.")]
pub(crate) struct Ssh {
    /// Name of the instance
    #[arg(value_parser = argument::target)]
    name: String,
    /// Login name (default: the image's login name)
    #[arg(short = 'l', long, value_name = "NAME", value_parser = login::parse)]
    user: Option<String>,
    /// Private key file (default: the keys that ssh uses)
    #[arg(short, long, value_name = "FILE")]
    identity: Option<PathBuf>,
    /// Connect through the controllers even if the instance has a public address
    #[arg(long)]
    via_controllers: bool,
    /// Relay standard input and output to the guest's SSH server, as a ProxyCommand for ssh or scp
    #[arg(long, conflicts_with_all = ["user", "identity", "via_controllers", "command"])]
    proxy: bool,
    /// Command to run instead of a shell
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

impl Ssh {
    /// Checks that the output format is supported.
    pub(crate) fn check(&self, format: Format) -> Result<()> {
        match format {
            Format::Table => Ok(()),
            _ => Err(Failure::usage("an SSH session does not support JSON or YAML output").next("Omit -o")),
        }
    }
}

/// Replaces this process with `ssh`. Returns only on failure.
pub(crate) async fn run(session: &Session<'_>, ssh: &Ssh, state: &Path) -> Result<()> {
    let instance = session.urn(Kind::Instance, &ssh.name)?;
    if ssh.proxy {
        return relay::run(session, &instance).await;
    }
    let mut view = session.get(&instance).await?;
    // `run` or `rescue` with `--no-wait` may have requested the start just now.
    let starts = |status: &Value| {
        ["creating", "updating"].iter().any(|state| status["state"] == *state)
            && (status["powerState"] == "off" || status["rescue"].is_object())
    };
    if view.status.as_ref().is_some_and(starts) {
        let wait_options = WaitOptions { no_wait: false, timeout: Some(START_TIMEOUT_SECONDS) };
        let on = wait::until(session, &instance, Goal::Power(PowerState::On), wait_options).await?;
        view = on.unwrap_or(view);
    }
    let user = match &ssh.user {
        Some(user) => user.clone(),
        None => login::of_instance(session, &instance, &view).await?,
    };
    let known_hosts = host_keys::find(session, &instance, &view, state).await?;
    let alias = host_keys::alias(&instance);
    let mut command = Command::new("ssh");
    command.args(arguments(&alias, &known_hosts, &user));
    let addresses = Addresses::read(session, &instance).await?;
    let public = addresses.public(&instance, &view.spec).first().copied().filter(|_| !ssh.via_controllers);
    let address = match public {
        Some(address) if is_reachable(session, address).await => address,
        _ => {
            command.arg("-o").arg(relay::proxy_command(session, &instance)?);
            alias.as_str()
        }
    };
    if let Some(identity) = &ssh.identity {
        command.arg("-i").arg(identity);
    }
    // After `--`, ssh treats nothing as an option.
    command.arg("--").arg(address).args(&ssh.command);
    session.screen.clear();
    let error = command.exec();
    Err(match error.kind() {
        std::io::ErrorKind::NotFound => {
            Failure::failed("ssh is not installed").next("On Debian: apt install openssh-client")
        }
        _ => Failure::failed(format!("cannot run ssh: {error}")),
    })
}

/// Returns whether an SSH server responds at this address. A booting guest, a firewall or a security group can prevent that.
async fn is_reachable(session: &Session<'_>, address: &str) -> bool {
    let answers = matches!(timeout(PROBE_TIMEOUT, sends_ssh_banner((address, 22))).await, Ok(Ok(true)));
    if !answers {
        session
            .screen
            .note(&format!("{address} is not reachable by SSH; connecting through the controllers."));
    }
    answers
}

/// Returns whether the peer sends an SSH banner. Some networks accept every connection without forwarding it.
async fn sends_ssh_banner(to: impl ToSocketAddrs) -> std::io::Result<bool> {
    let mut greeting = [0; 4];
    TcpStream::connect(to).await?.read_exact(&mut greeting).await?;
    Ok(&greeting == b"SSH-")
}

fn arguments(alias: &str, known_hosts: &Path, user: &str) -> Vec<OsString> {
    // ssh accepts a list of files here, and expands percent signs.
    let known_hosts = known_hosts.display().to_string().replace('%', "%%");
    let options = [
        format!("UserKnownHostsFile=\"{known_hosts}\""),
        "GlobalKnownHostsFile=/dev/null".to_owned(),
        format!("HostKeyAlias={alias}"),
        "StrictHostKeyChecking=yes".to_owned(),
        "UpdateHostKeys=no".to_owned(),
    ];
    let options = options.into_iter().flat_map(|option| ["-o".to_owned(), option]);
    options.chain(["-l".to_owned(), user.to_owned()]).map(OsString::from).collect()
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn ssh_server_is_recognised_by_its_banner() {
        for (greeting, is_ssh) in
            [("SSH-2.0-x\r\n", Some(true)), ("HTTP/1.1 400\r\n", Some(false)), ("", None)]
        {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let at = listener.local_addr().unwrap();
            let server = async {
                let (mut stream, _) = listener.accept().await.unwrap();
                stream.write_all(greeting.as_bytes()).await.unwrap();
            };
            let (answer, ()) = tokio::join!(sends_ssh_banner(at), server);
            assert_eq!(answer.ok(), is_ssh, "{greeting:?}");
        }
    }
}
