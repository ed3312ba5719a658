//! `rempart host`: operator commands for hosts.

mod bmc;
mod check;
pub(crate) mod drain;
pub(crate) mod failover;
mod update;

use clap::Subcommand;
use rempart_api::fleet::HostStatus;
use rempart_api::{Kind, ResourceView};

use crate::commands::resources::request_deletion;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::screen::Format;
use crate::plumbing::session::Session;
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::{argument, output};

/// Subcommands of `host`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Stop placing new resources on a host; existing ones stay
    #[command(after_help = "Example: rempart host cordon host-1")]
    Cordon {
        /// Name of the host
        #[arg(value_parser = argument::target)]
        name: String,
    },
    /// Test the tunnels, MTU and migration ports between hosts, and their gateways, DNS and GPUs
    Check(check::Check),
    /// Move all instances and volumes off a host, for maintenance
    Drain(drain::Drain),
    /// Drain, update and return hosts, one at a time
    Update(update::Update),
    /// Resume placing resources on a host, and end its drain
    #[command(after_help = "Example: rempart host uncordon host-1")]
    Uncordon {
        /// Name of the host
        #[arg(value_parser = argument::target)]
        name: String,
    },
    /// Confirm that an unreachable host is powered off, so that its instances can move
    #[command(after_help = "\
Example: rempart host fence host-1

Rempart cannot verify this. If the host still runs, its guests can run twice and corrupt their volumes. Instances
with failover enabled then restart on other hosts; rempart host recover moves the rest. The confirmation ends
when the host connects again.")]
    Fence {
        /// Name of the host
        #[arg(value_parser = argument::target)]
        name: String,
        #[command(flatten)]
        consent: Consent,
    },
    /// Power an unreachable host off through its BMC, so that its instances can move
    PowerOff(bmc::PowerOff),
    /// Set or remove the BMC through which a failed host is powered off
    SetBmc(bmc::SetBmc),
    /// Move all remaining resources off a dead host, restoring local volumes from backups
    Recover(failover::Recover),
    /// Revoke a host's certificate permanently
    #[command(after_help = "Example: rempart host revoke host-1 --yes")]
    Revoke {
        /// Name of the host
        #[arg(value_parser = argument::target)]
        name: String,
        #[command(flatten)]
        consent: Consent,
    },
    /// Remove an empty host from the region
    #[command(after_help = "Example: rempart host remove host-1 --yes")]
    Remove {
        /// Name of the host
        #[arg(value_parser = argument::target)]
        name: String,
        #[command(flatten)]
        consent: Consent,
        #[command(flatten)]
        wait_options: WaitOptions,
    },
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let (name, action, outcome, question) = match command {
        Command::Check(args) => return check::run(session, args).await,
        Command::Drain(args) => return drain::run(session, args).await,
        Command::Update(args) => return Box::pin(update::run(session, args)).await,
        Command::Recover(args) => return Box::pin(failover::recover(session, args)).await,
        Command::PowerOff(args) => return Box::pin(bmc::power_off(session, args)).await,
        Command::SetBmc(args) => return Box::pin(bmc::set(session, args)).await,
        Command::Fence { name, consent } => (
            name,
            "fence",
            "is fenced. Instances with failover enabled restart on other hosts; to move the rest, use rempart host recover",
            Some((failover::FENCE_QUESTION, consent)),
        ),
        Command::Cordon { name } => (name, "cordon", "is cordoned and accepts no new resources", None),
        Command::Uncordon { name } => (name, "uncordon", "accepts instances again", None),
        Command::Revoke { name, consent } => (
            name,
            "revoke",
            "is revoked; it must join again to return",
            Some((
                "Revoke it? Its guests keep running unmanaged, and lose their external network and their volumes in Ceph.",
                consent,
            )),
        ),
        Command::Remove { name, consent, .. } => {
            (name, "delete", "is removed", Some(("Remove it from the region?", consent)))
        }
    };
    let urn = session.urn(Kind::Host, name)?;
    if let Some((question, consent)) = question {
        confirm(session.screen, consent.yes, &format!("{}: {question}", full_name(&urn))).await?;
    }
    if let Command::Remove { wait_options, .. } = command {
        request_deletion(session, &urn).await?;
        if wait_options.no_wait {
            session.screen.note(&format!("{} is being removed.", full_name(&urn)));
        } else {
            wait::until(session, &urn, Goal::Gone, *wait_options).await?;
            session.screen.note(&format!("{} {outcome}.", full_name(&urn)));
        }
        return output::deleted(session.screen, &[urn], !wait_options.no_wait);
    }
    let done = session.client.act(&urn, action).await;
    done.map_err(|error| session.failure(action, &urn, &error))?;
    session.screen.note(&format!("{} {outcome}.", full_name(&urn)));
    match session.screen.format {
        Format::Table => Ok(()),
        Format::Json | Format::Yaml => output::value(session.screen, &session.get(&urn).await?),
    }
}

fn status_of(host: &ResourceView) -> Result<HostStatus> {
    host.status_as().map_err(|error| wait::unreadable_status(host, &error))
}
