//! `rempart-agent join`: turns a server with the Debian package into a host.
//!
//! All checks run first. The identity is written before the settings, so a server with settings has joined; until then, repeating
//! the command with the same token resumes the join.

use std::path::Path;

use anyhow::{Context as _, bail};
use rempart_daemon::provision::{self, Preflight};
use rempart_mutual_tls::JoinToken;
use toml::{Table, Value};

use crate::config::{JoinArguments, PROGRAM};
use crate::identity;
use crate::layout::DataDir;
use crate::memory::MemoryOffer;

const DATA_DIR: &str = "/var/lib/rempart/agent";
const LIBVIRT: &str = "/run/libvirt/libvirt-sock";
const UNIT: &str = "rempart-agent";

/// Joins the cluster and returns a summary for the operator.
///
/// # Errors
/// If a prerequisite is missing or a step fails.
pub fn run(arguments: &JoinArguments) -> anyhow::Result<String> {
    let settings_file = Path::new(PROGRAM.default_file);
    if settings_file.exists() {
        bail!(
            "this server is already a host: {} identifies its installation. To move it to another one, run apt purge rempart-agent, \
             and then the command that it prints",
            settings_file.display()
        );
    }
    obstacles().finish()?;
    let text = provision::read_token(arguments.token_file.as_deref())?;
    let token = JoinToken::parse(&text)?;
    let own = provision::address_towards(&token.controllers).map_err(anyhow::Error::msg)?;
    let host = arguments.name.clone().unwrap_or_else(provision::host_name);

    let data = DataDir::new(DATA_DIR);
    let lock = data.prepare()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let joined = runtime.block_on(identity::enter(&data.identity_dir(), &host, &text))?;
    // Release the lock for the agent service.
    drop(lock);
    let zone = zone(arguments.zone.as_deref(), &joined.zones)?;

    let mut settings = Table::new();
    let mut set = |key: &str, value: Value| settings.insert(key.to_owned(), value);
    set("host", host.clone().into());
    set("zone", zone.into());
    set("controllers", joined.controllers.into());
    if let Some(memory) = arguments.memory_mib {
        set("memory-mib", i64::try_from(memory)?.into());
    }
    let memory = MemoryOffer::detect(arguments.memory_mib)?.mib();
    let tunnel = arguments.tunnel_address.unwrap_or(own);
    set("tunnel-address", tunnel.to_string().into());
    provision::write_settings(settings_file, "rempart-agent join", &settings, None)
        .context("writing the settings")?;
    provision::enable(UNIT).map_err(anyhow::Error::msg)?;
    // The agent repeats this check, and `rempart status` shows the result.
    let firewalls = rempart_net::firewall_problems().unwrap_or_default();
    let warnings: String = firewalls
        .iter()
        .map(|problem| format!("\nIf guests are to use this host's uplink: {problem}"))
        .collect();
    Ok(format!(
        "This server is now host {host} in zone {zone}: {memory} MiB for guests, tunnel address {tunnel}.{warnings}"
    ))
}

fn obstacles() -> Preflight {
    let mut preflight =
        Preflight::for_daemon("to run rempart-agent without it, see docs/operating/running.md");
    preflight.require_programs(&[("qemu-img", "qemu-utils"), ("nft", "nftables"), ("ip", "iproute2")]);
    preflight.require(
        Path::new(LIBVIRT).exists(),
        "libvirtd is not running; install or start it: apt install libvirt-daemon-system, systemctl start libvirtd",
    );
    preflight
}

/// Returns the requested zone, or the only possible one (which may have been decided earlier).
fn zone<'a>(desired: Option<&'a str>, possible: &'a [String]) -> anyhow::Result<&'a str> {
    match (desired, possible) {
        (Some(desired), []) => Ok(desired),
        (Some(desired), possible) if possible.iter().any(|zone| zone == desired) => Ok(desired),
        (None, [only]) => Ok(only),
        (_, []) => bail!("specify this host's zone with --zone, and use the same token again"),
        (_, possible) => bail!(
            "specify this host's zone with --zone, and use the same token again; zones: {}",
            possible.join(", ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zone_defaults_only_if_there_is_one() {
        let (one, two) = (["a".to_owned()], ["a".to_owned(), "b".to_owned()]);
        assert_eq!(zone(None, &one).expect("the only one"), "a");
        assert_eq!(zone(Some("b"), &two).expect("one of them"), "b");
        // A cluster lists no zones until it is founded.
        assert_eq!(zone(Some("b"), &[]).expect("as asked"), "b");
        for (desired, possible) in [(None, &two[..]), (Some("c"), &two[..]), (None, &[])] {
            assert!(zone(desired, possible).is_err());
        }
    }
}
