//! Steps after a controller is set up: a local hypervisor, operator access, and join tokens for other servers.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, bail};
use rempart_controller::config::{RunArgs, ServerOptions};
use rempart_controller::pki::ClusterDir;
use rempart_controller::pki::token::{JoinScope, mint};

use super::{PUBLIC_CA, controllers};
use crate::print_line;

const AGENT: &str = "/usr/bin/rempart-agent";
const AGENT_SETTINGS: &str = "/etc/rempart/agent.toml";
const CLI: &str = "/usr/bin/rempart";
/// The CLI's exit code for an unreachable or untrusted server.
const UNREACHABLE: i32 = 5;

/// The default name of the first tenant.
const FIRST_TENANT: &str = "main";
/// The first tenant's workspace.
const WORKSPACE: &str = "default";
const JOIN_TOKEN_LIFETIME: Duration = Duration::from_secs(3600);
/// The file in memory in which the packaged service keeps the operator's token.
const OPERATOR_TOKEN_FILE: &str = "/run/rempart-controller/operator.token";
/// A majority of three goes on when one is lost.
const CONTROLLERS: u32 = 3;

/// Returns whether this server should be a host but has not joined as one yet.
pub(super) fn needs_host_join(server: &ServerOptions) -> bool {
    !server.no_guests && Path::new(AGENT).exists() && !Path::new(AGENT_SETTINGS).exists()
}

/// Also joins this server as a host, if the agent is installed.
pub(super) fn run_guests(installed: &RunArgs, server: &ServerOptions) -> anyhow::Result<()> {
    if !needs_host_join(server) {
        return Ok(());
    }
    let dir = ClusterDir::new(&installed.cluster_dir);
    let mut known = controllers(&dir, Default::default())?;
    // Try the local controller first: it is known to be running.
    let own = installed.internal_listen.to_string();
    known.sort_by_key(|address| *address != own);
    let token = mint(&dir, &JoinScope::NewHosts, None, known, JOIN_TOKEN_LIFETIME)?;
    let mut join = Command::new(AGENT);
    join.args(["join", "--token-file", "-"]);
    join.args(server.zone.iter().flat_map(|zone| ["--zone", zone]));
    run_with_input(&mut join, &token.to_text())
        .context("setting up this server as a host; run this command again to retry")
}

/// Gives root a context of the command line, and the first tenant, which the operator owns.
pub(super) fn set_up_operator(installed: &RunArgs, tenant: &str) -> anyhow::Result<()> {
    let Some((url, operator)) = operator_access(installed)? else { return Ok(()) };
    if !add_context(installed, url, tenant)? {
        let tenant_of_operator = serde_json::json!({
            "metadata": { "kind": "tenant", "name": tenant },
            "spec": { "owners": [operator] },
        });
        let workspace = serde_json::json!({
            "metadata": { "kind": "workspace", "tenant": tenant, "name": WORKSPACE },
            "spec": {},
        });
        let resources = format!("---\n{tenant_of_operator}\n---\n{workspace}\n");
        let mut apply = Command::new(CLI);
        apply.args(["--context", "operator", "apply", "--create-only", "-f", "-"]);
        run_with_input(apply.stdout(Stdio::null()), &resources).with_context(|| {
            format!("creating the first tenant through {url}; run rempart-controller setup again to retry")
        })?;
    }
    print_line(&format!(
        "Rempart is running at {url}. You are its operator and own the tenant {tenant}. Try: rempart hosts\nTo open the web \
         console: rempart web"
    ))
}

/// Gives root a context of the command line for a recovered cluster, which has its tenants already.
pub(super) fn set_up_recovered_operator(installed: &RunArgs) -> anyhow::Result<()> {
    let Some((url, _)) = operator_access(installed)? else { return Ok(()) };
    add_context(installed, url, FIRST_TENANT)?;
    print_line(&format!("Rempart is running at {url}, and you are its operator."))
}

/// Returns the API's URL and the first operator, if the CLI can use them.
fn operator_access(installed: &RunArgs) -> anyhow::Result<Option<(&str, &str)>> {
    let (Some(url), Some(operator)) = (&installed.public_url, installed.operators.first()) else {
        return Ok(None);
    };
    if !Path::new(CLI).exists() {
        print_line(&format!("Rempart is running at {url}. Install the package rempart to use it."))?;
        return Ok(None);
    }
    Ok(Some((url, operator)))
}

/// Tells the operator to take the first recovery kit away, unless that was done.
pub(super) fn print_kit_location(kit: &Path) -> anyhow::Result<()> {
    if !kit.exists() {
        return Ok(());
    }
    print_line(&format!(
        "\nCopy the recovery kit {0} to a safe place away from these servers, and then run: shred -u {0}\nWithout it, no backup \
         can be read after they are lost. The control plane backs itself up daily as soon as there is a backup target: rempart \
         status shows what is missing.",
        kit.display()
    ))
}

/// Writes the operator's CLI context with the first working combination of address and CA, and returns whether the tenant exists.
///
/// The public name may not resolve yet, and this server may not trust the CA of the operator's certificate.
fn add_context(installed: &RunArgs, url: &str, tenant: &str) -> anyhow::Result<bool> {
    let by_address = super::url(&installed.internal_listen.ip().to_string());
    let authorities = match &installed.certificates.http_tls_cert {
        Some(certificate) => vec![None, Some(certificate.as_path())],
        None if installed.issued_tls_names().is_empty() => vec![None],
        None => vec![Some(Path::new(PUBLIC_CA))],
    };
    let write = |server: &str, authority: Option<&Path>| {
        let mut context = Command::new(CLI);
        context.args(["context", "add", "operator", "--replace", "--no-check", "--server", server]);
        context.args(["--tenant", tenant, "--workspace", WORKSPACE, "--token-file", OPERATOR_TOKEN_FILE]);
        context.args(authority.iter().flat_map(|file| [Path::new("--ca-file"), file]));
        run_with_input(context.stdout(Stdio::null()), "")
    };
    for server in [url, &by_address] {
        for authority in &authorities {
            write(server, *authority)?;
            let known =
                Command::new(CLI).args(["--context", "operator", "get", "tenant", tenant]).output()?;
            if known.status.code() == Some(UNREACHABLE) {
                continue;
            }
            if server != url {
                print_line(&format!(
                    "{url} is not reachable from this server yet; the CLI uses {server} instead."
                ))?;
            }
            return Ok(known.status.success());
        }
    }
    // Fall back to the intended address; the next command reports why it fails.
    write(url, authorities[0]).map(|()| false)
}

/// Prints join tokens for other servers.
pub(super) fn print_join_tokens(installed: &RunArgs) -> anyhow::Result<()> {
    let dir = ClusterDir::new(&installed.cluster_dir);
    let known = dir.controllers()?;
    let addresses = controllers(&dir, known.clone())?;
    let missing = CONTROLLERS.saturating_sub(u32::try_from(known.len())?);
    if missing > 0 {
        let token =
            mint(&dir, &JoinScope::NewControllers(missing), None, addresses.clone(), JOIN_TOKEN_LIFETIME)?;
        print_line(&format!(
            "\nA cluster of three controllers tolerates the failure of any one. On {missing} more servers, run: \
             rempart-controller join\nEnter this token when prompted. It gives access to this installation's keys and is \
             valid for one hour:\n\n{}",
            token.to_text()
        ))?;
    }
    let token = mint(&dir, &JoinScope::NewHosts, None, addresses, JOIN_TOKEN_LIFETIME)?;
    print_line(&format!(
        "\nOn servers that only run instances, run: rempart-agent join\nEnter this token when prompted:\n\n{}\n\nTo get new \
         tokens, run: rempart-controller setup",
        token.to_text()
    ))
}

/// Runs a Rempart program with `input` on stdin, inheriting stdout and stderr.
fn run_with_input(command: &mut Command, input: &str) -> anyhow::Result<()> {
    let name = command.get_program().to_string_lossy().into_owned();
    let mut child = command.stdin(Stdio::piped()).spawn().with_context(|| name.clone())?;
    if let Some(mut stdin) = child.stdin.take() {
        // A child that exits early prints its own error.
        let _ = stdin.write_all(input.as_bytes());
    }
    if !child.wait()?.success() {
        bail!("{name} failed; see its output above");
    }
    Ok(())
}
