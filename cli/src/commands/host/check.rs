//! `rempart host check`: starts a network check, and shows its results together with the problems of the hosts' GPUs.

use std::collections::BTreeMap;
use std::time::Duration;

use rempart_api::Kind;
use rempart_api::fleet_network::{CheckState, HostAccess};
use rempart_api::gpu::HostGpu;
use serde::Serialize;

use crate::commands::fleet::gpus::{describe_problem, gpu_hosts};
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::screen::Format;
use crate::plumbing::session::Session;
use crate::plumbing::{argument, output};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Arguments of `host check`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: rempart host check

All reachable hosts send probes to each other, without disturbing their guests. This takes a minute at most.
A host also fails if a GPU that it offers is quarantined or unavailable.
The exit code is 1 unless every host passes. rempart status shows the failures until the next check.")]
pub(crate) struct Check {
    /// Show only the results of these hosts
    #[arg(value_name = "NAME", value_parser = argument::target)]
    names: Vec<String>,
}

pub(super) async fn run(session: &Session<'_>, args: &Check) -> Result<()> {
    let mut names = Vec::new();
    for name in &args.names {
        let urn = session.urn(Kind::Host, name)?;
        session.get(&urn).await?;
        names.push(urn.name().to_owned());
    }
    let failed = |error| session.failed("check the network", &error);
    session.client.start_network_check().await.map_err(failed)?;
    session.screen.note("Checking the network between the hosts...");
    let hosts = loop {
        let hosts = session.client.fleet_network().await.map_err(failed)?.hosts;
        if hosts.iter().all(|host| host.check != CheckState::Running) {
            break hosts;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    let mut results: BTreeMap<String, HostResult> = BTreeMap::new();
    for network in hosts {
        results.insert(
            network.name.clone(),
            HostResult { name: network.name.clone(), network: Some(network), gpus: Vec::new() },
        );
    }
    for host in gpu_hosts(session).await? {
        let without_network = HostResult { name: host.name.clone(), network: None, gpus: Vec::new() };
        results.entry(host.name).or_insert(without_network).gpus = host.gpus;
    }
    let hosts: Vec<_> =
        results.into_values().filter(|host| names.is_empty() || names.contains(&host.name)).collect();
    if hosts.is_empty() {
        return Err(Failure::new(Exit::Failed, "there is no host with a network to check")
            .next("Set tunnel-address in agent.toml on each host."));
    }
    match session.screen.format {
        Format::Table => session.screen.print(&hosts.iter().map(describe).collect::<String>())?,
        Format::Json | Format::Yaml => output::value(session.screen, &hosts)?,
    }
    if hosts.iter().all(|host| host.state() == CheckState::Passed) {
        Ok(())
    } else {
        Err(Failure::new(Exit::Failed, ""))
    }
}

/// The results of one host.
#[derive(Debug, Serialize)]
struct HostResult {
    name: String,
    /// Absent if the host carries no networks.
    network: Option<HostAccess>,
    gpus: Vec<HostGpu>,
}

impl HostResult {
    fn state(&self) -> CheckState {
        match &self.network {
            _ if self.gpus.iter().any(|gpu| !gpu.state.is_usable()) => CheckState::Failed,
            Some(network) => network.check,
            None => CheckState::Passed,
        }
    }
}

fn describe(host: &HostResult) -> String {
    let verdict = match (host.state(), &host.network) {
        (CheckState::Passed, None) => "passed; it carries no networks, so only its GPUs were checked",
        (CheckState::Passed, Some(network)) if network.access == "none" => {
            "passed; its guests have no internet access, so gateway and DNS were not tested"
        }
        (CheckState::Passed, _) => "passed",
        (CheckState::Failed, _) => "failed",
        _ => "not checked, because its agent is unreachable",
    };
    let problems =
        host.network.iter().map(describe_network).chain(host.gpus.iter().filter_map(describe_problem));
    format!("{}: {verdict}\n{}", host.name, problems.collect::<String>())
}

fn describe_network(host: &HostAccess) -> String {
    let failures = host.failures.iter().map(|failure| match failure.peers.as_slice() {
        [] => format!("  {}: {}\n", failure.test, failure.message),
        peers => format!("  {} to {}: {}\n", failure.test, peers.join(", "), failure.message),
    });
    let problems = host.problems.iter().map(|problem| format!("  uplink: {problem}\n"));
    failures.chain(problems).collect()
}
