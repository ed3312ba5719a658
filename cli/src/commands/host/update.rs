//! `rempart host update`: drains hosts one at a time, runs the operator's command for each, and returns it to service.
//!
//! The command keeps no state. After a failure the current host stays drained, and the message gives the option that resumes there.

use std::ops::ControlFlow;

use rempart_api::fleet::{HostSpec, HostState, HostStatus};
use rempart_api::installation::{Finding, Urgency};
use rempart_api::migration::DrainStatus;
use rempart_api::{Kind, Urn};
use serde_json::json;

use super::drain::{self, FallbackOption};
use super::status_of;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::{argument, output, wait};

/// The placeholder for the host's name in the operator's command.
const PLACEHOLDER: &str = "{host}";

/// The exit code of `ssh` for a lost connection, which a reboot may cause.
const SSH_DISCONNECTED: i32 = 255;

/// Arguments of `host update`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart host update host-1 host-2 --run './patch-host {host}'
          rempart host update --expect-reboot --run 'ssh root@{host} \"apt-get -y dist-upgrade && reboot\"'

For each host in turn: checks that the installation has no urgent finding, drains the host, runs the command on
this computer with sh, waits until the host is back and no urgent finding is left, and uncordons the host. A
host that was already cordoned stays drained. The first failure stops the update, and its message shows how to
resume.

If the command reboots the host, pass --expect-reboot; otherwise the host may receive guests just before it goes
down. The command may then also exit with 255, as ssh does when it loses its connection.")]
pub(crate) struct Update {
    /// Hosts, in the order of the update (default: all that are in service, after a confirmation)
    #[arg(value_name = "HOST", value_parser = argument::name)]
    names: Vec<String>,
    /// Shell command that updates one host, with {host} in place of its name
    #[arg(long, value_name = "COMMAND", value_parser = command_template)]
    run: String,
    /// Wait until each host has rebooted
    #[arg(long)]
    expect_reboot: bool,
    #[command(flatten)]
    fallback: FallbackOption,
    /// Maximum time for each host to come back after the command
    #[arg(long, value_name = "SECONDS", value_parser = argument::seconds, default_value = "1800")]
    timeout: u64,
    /// Continue despite urgent findings with this symptom, such as host-unreachable; repeatable
    #[arg(long, value_name = "SYMPTOM")]
    ignore: Vec<String>,
    /// Skip the hosts before this one
    #[arg(long, value_name = "HOST", value_parser = argument::name, overrides_with_all = ["from", "resume"])]
    from: Option<String>,
    /// Like --from, for a host that an earlier update left cordoned: it is uncordoned afterwards
    #[arg(long, value_name = "HOST", value_parser = argument::name, overrides_with_all = ["from", "resume"])]
    resume: Option<String>,
    #[command(flatten)]
    consent: Consent,
}

/// Parses the operator's command. Without the placeholder, it would act on a host other than the drained one.
fn command_template(text: &str) -> argument::Parsed<String> {
    if !text.contains(PLACEHOLDER) {
        return Err(format!("must contain {PLACEHOLDER}, which is replaced by the name of each host"));
    }
    Ok(text.to_owned())
}

pub(super) async fn run(session: &Session<'_>, args: &Update) -> Result<()> {
    let hosts = select_hosts(session, args).await?;
    let mut updated = Vec::new();
    for (number, urn) in (1..).zip(&hosts) {
        let name = urn.name();
        let is_resumed = args.resume.as_deref() == Some(name);
        // The hint must be valid even if the host cannot be read.
        let hint = |uncordons: bool| {
            let option = if uncordons { "--resume" } else { "--from" };
            format!("The update stopped at host {name}; to continue, repeat the command with {option} {name}")
        };
        session.screen.if_interrupted(format!("Interrupted. {}", hint(is_resumed)));
        let view = session.get(urn).await.map_err(|failure| failure.next(hint(is_resumed)))?;
        let uncordons = is_resumed || view.spec_as::<HostSpec>().is_ok_and(|spec| !spec.cordoned);
        session.screen.note(&format!("Updating {} ({number} of {}).", full_name(urn), hosts.len()));
        check_health(session, args).await.map_err(|failure| failure.next(hint(is_resumed)))?;

        let hint = format!("{}. To end its drain instead: rempart host uncordon {name}", hint(uncordons));
        session.screen.if_interrupted(format!("Interrupted. {hint}"));
        let done = update_host(session, args, urn, uncordons).await;
        let (rebooted, drain) = done.map_err(|failure| failure.next(hint))?;
        if let Some(drain) = drain.filter(|_| uncordons) {
            let hint = match hosts.get(number) {
                Some(next) => format!("To continue, repeat the command with --from {}", next.name()),
                None => "All hosts are updated".to_owned(),
            };
            session.screen.if_interrupted(format!("Interrupted. {hint}"));
            drain::wait_for_stopped_guests(session, &drain, args.timeout)
                .await
                .map_err(|failure| failure.next(hint))?;
        }
        updated.push(json!({ "host": name, "rebooted": rebooted, "cordoned": !uncordons }));
    }
    output::for_scripts(session.screen, &updated)
}

/// Returns the hosts to update, in order. All of them exist.
async fn select_hosts(session: &Session<'_>, args: &Update) -> Result<Vec<Urn>> {
    let mut names = args.names.clone();
    if names.is_empty() {
        for view in session.list(Kind::Host, None).await? {
            if !matches!(status_of(&view)?.host_state, HostState::Joining | HostState::Revoked) {
                names.push(view.metadata.name);
            }
        }
    }
    let names = starting_at(names, args.resume.as_ref().or(args.from.as_ref()))?;
    let hosts = names.iter().map(|name| session.urn(Kind::Host, name)).collect::<Result<Vec<_>>>()?;
    if !args.names.is_empty() {
        crate::plumbing::preflight::check_exist(session, "update", &hosts).await?;
    } else if hosts.is_empty() {
        session.screen.note("No host is in service.");
    } else {
        let question = format!("Drain and update these hosts, one at a time: {}?", names.join(", "));
        confirm(session.screen, args.consent.yes, &question).await?;
    }
    Ok(hosts)
}

/// Removes repeated names, and the names before `first`.
fn starting_at(mut names: Vec<String>, first: Option<&String>) -> Result<Vec<String>> {
    let mut seen = std::collections::BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    let Some(first) = first else { return Ok(names) };
    match names.iter().position(|name| name == first) {
        Some(position) => Ok(names.split_off(position)),
        None => Err(Failure::usage(format!("host {first:?} is not among the hosts to update"))
            .next("Correct --from or --resume")),
    }
}

/// Drains and updates one host, and returns whether it has rebooted, with the result of its drain.
async fn update_host(
    session: &Session<'_>,
    args: &Update,
    urn: &Urn,
    uncordons: bool,
) -> Result<(bool, Option<DrainStatus>)> {
    let host = full_name(urn);
    drain::request(session, urn, args.fallback).await?;
    let drained = status_of(&drain::wait_until_drained(session, urn, None).await?)?;
    // A drain can take hours, and the host may also run a controller.
    check_health(session, args).await?;
    run_command(session, args, urn).await?;
    let rebooted = wait::poll(session, &host, Some(args.timeout), async || {
        let status = status_of(&session.get(urn).await?)?;
        let rebooted = status.host.boot_id != drained.host.boot_id;
        if let Some(awaited) = awaited_condition(&status, args.expect_reboot && !rebooted) {
            return Ok(ControlFlow::Continue(format!("waiting for {awaited}")));
        }
        Ok(match urgent_finding(session, args).await? {
            Some(finding) => ControlFlow::Continue(format!("{} ({})", finding.message, finding.symptom)),
            None => ControlFlow::Break(rebooted),
        })
    })
    .await?;
    if uncordons {
        session
            .client
            .act(urn, "uncordon")
            .await
            .map_err(|error| session.failure("uncordon", urn, &error))?;
        session.screen.note(&format!("{host} is updated and accepts instances again."));
    } else {
        session.screen.note(&format!(
            "{host} is updated. It was cordoned before, so it stays drained until you run: rempart host uncordon {}",
            urn.name()
        ));
    }
    Ok((rebooted, drained.drain))
}

/// Returns the first condition of a host's return that is not met yet.
fn awaited_condition(status: &HostStatus, awaits_reboot: bool) -> Option<&'static str> {
    let conditions = [
        (status.reachable, "its agent to connect"),
        (!awaits_reboot, "it to reboot"),
        (status.host.hypervisor.available, "libvirt to respond"),
    ];
    conditions.into_iter().find(|(is_met, _)| !is_met).map(|(_, condition)| condition)
}

async fn run_command(session: &Session<'_>, args: &Update, urn: &Urn) -> Result<()> {
    let line = command_line(&args.run, urn.name())?;
    session.screen.note(&format!("Running the command for {}.", full_name(urn)));
    let mut command = tokio::process::Command::new("sh");
    // Standard output is reserved for this program's result.
    let status = command.args(["-c", "--", &line]).stdout(std::io::stderr()).status().await;
    match status.map_err(|error| Failure::failed(format!("cannot start sh: {error}")))? {
        status if status.success() => Ok(()),
        status if args.expect_reboot && status.code() == Some(SSH_DISCONNECTED) => {
            session.screen.note("The command exited with 255; the reboot may have closed its connection.");
            Ok(())
        }
        status => Err(Failure::failed(format!("the command for {} failed with {status}", full_name(urn)))),
    }
}

/// Substitutes the host's name. The placeholder may be inside any quotes or a nested command, so no escaping would be right
/// everywhere: only a name that needs none is accepted, whatever the server has sent.
fn command_line(template: &str, host: &str) -> Result<String> {
    let is_literal = host.starts_with(|first: char| first.is_ascii_alphanumeric())
        && host.chars().all(|one| one.is_ascii_alphanumeric() || ".-".contains(one));
    if !is_literal {
        return Err(Failure::failed(format!("the host name {host:?} is not safe in a shell command")));
    }
    Ok(template.replace(PLACEHOLDER, host))
}

async fn check_health(session: &Session<'_>, args: &Update) -> Result<()> {
    let Some(Finding { symptom, message, .. }) = urgent_finding(session, args).await? else { return Ok(()) };
    let next = format!("See rempart status; to update regardless, add --ignore {}", sanitise(&symptom));
    Err(Failure::failed(format!("the installation needs attention: {}", sanitise(&message))).next(next))
}

async fn urgent_finding(session: &Session<'_>, args: &Update) -> Result<Option<Finding>> {
    let status = session.client.installation().await;
    let status = status.map_err(|error| session.failed("get the installation's status", &error))?;
    Ok(status.findings.into_iter().find(|finding| stops_update(finding, &args.ignore)))
}

fn stops_update(finding: &Finding, ignored: &[String]) -> bool {
    let is_urgent = match finding.symptom.as_str() {
        // The update's own drain can cause it.
        Finding::NO_CAPACITY => false,
        // A warning may mean that replicas are missing, and the next reboot would stop I/O.
        Finding::CEPH => true,
        _ => finding.urgency == Urgency::Now,
    };
    is_urgent && !ignored.contains(&finding.symptom)
}

#[cfg(test)]
mod tests;
