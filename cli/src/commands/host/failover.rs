//! `rempart host fence` and `rempart host recover`.
//!
//! The leader carries a recovery out, so interrupting the command only ends its wait.

use std::ops::ControlFlow;

use rempart_api::failover::{FailoverItem, FailoverStatus, FenceState, LocalVolume};
use rempart_api::{Kind, ResourceView, Urn};

use super::status_of;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::host_status::failover::describe_item;
use crate::plumbing::kinds::full_name;
use crate::plumbing::quantity::{age, now_ms};
use crate::plumbing::screen::Format;
use crate::plumbing::session::Session;
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::wait::WaitOptions;
use crate::plumbing::wording::with_full_names;
use crate::plumbing::{argument, output, wait};

/// The confirmation prompt of `host fence`.
pub(super) const FENCE_QUESTION: &str =
    "Is it powered off? If it still runs, its guests can run twice and corrupt their volumes.";

/// Arguments of `host recover`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart host recover host-1 --dry-run
          rempart host recover host-1 --yes

Lists the data that each resource would lose, and asks for confirmation. Volumes in a storage pool move as they
are. Local volumes are restored from their newest verified backup, or marked as lost if they have none; their
snapshots are deleted. Run rempart host fence first. Exits with 0 once the host is empty, and with 1 if no host
can take the rest.")]
pub(crate) struct Recover {
    /// Name of the host
    #[arg(value_parser = argument::target)]
    name: String,
    /// Only list the data that would be lost
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    wait_options: WaitOptions,
}

pub(super) async fn recover(session: &Session<'_>, args: &Recover) -> Result<()> {
    let urn = session.urn(Kind::Host, &args.name)?;
    let (host, name) = (full_name(&urn), urn.name());
    let status = status_of(&session.get(&urn).await?)?;
    if status.reachable {
        return Err(Failure::failed(format!("{host} is reachable, so it needs no recovery"))
            .next(format!("To move its resources: rempart host drain {name}")));
    }
    let Some(failover) = status.failover else {
        return Err(Failure::failed(format!("{host} has no failover status"))
            .next("Recovery requires a host that has connected before"));
    };
    let losses = losses(&failover, now_ms());
    let fence_first = match status.bmc {
        Some(_) => format!("Run: rempart host power-off {name}"),
        None => format!("Power it off, then run: rempart host fence {name}"),
    };
    if args.dry_run {
        match session.screen.format {
            Format::Table => session.screen.print(&losses)?,
            _ => output::value(session.screen, &failover)?,
        }
        if failover.confirmed_by.is_none() {
            session
                .screen
                .note(&format!("A recovery requires a confirmation that the host is off. {fence_first}"));
        }
        return Ok(());
    }
    losses.lines().for_each(|line| session.screen.note(line));
    if failover.confirmed_by.is_none() {
        return Err(Failure::failed(format!("{host} is not confirmed to be off")).next(fence_first));
    }
    let question =
        format!("{host}: Recover its resources on other hosts? This can be undone only if the host returns.");
    confirm(session.screen, args.consent.yes, &question).await?;
    let requested = session.client.act(&urn, "recover").await;
    requested.map_err(|error| session.failure("recover", &urn, &error))?;
    let continues = format!("The recovery continues; to follow it: rempart host show {name}");
    let view = if args.wait_options.no_wait {
        session.screen.note(&continues);
        session.get(&urn).await?
    } else {
        session.screen.if_interrupted(format!("Interrupted. {continues}"));
        let recovered = wait_until_recovered(session, &urn, args.wait_options.timeout).await;
        recovered.map_err(|failure| if failure.is_transient() { failure.next(continues) } else { failure })?
    };
    output::for_scripts(session.screen, &view)
}

/// Waits until nothing more can leave the host, and returns the host. Fails if resources are left on it.
async fn wait_until_recovered(
    session: &Session<'_>,
    urn: &Urn,
    timeout: Option<u64>,
) -> Result<ResourceView> {
    let (host, name) = (full_name(urn), urn.name());
    let (view, blocked) = wait::poll(session, &host, timeout, async || {
        let view = session.get(urn).await?;
        Ok(recovery_progress(&host, status_of(&view)?.failover)?.map_break(|blocked| (view, blocked)))
    })
    .await?;
    blocked.iter().for_each(|item| session.screen.note(&describe_item(item)));
    if !blocked.is_empty() {
        return Err(Failure::failed(format!("the resources above are still on {host}"))
            .next("Remove the causes; the recovery then continues by itself"));
    }
    session.screen.note(&format!(
        "{host} is empty; restores may still be running on other hosts. If it will not return: rempart host remove {name}"
    ));
    Ok(view)
}

/// Returns the blocked resources once no others are left, and the progress until then.
fn recovery_progress(
    host: &str,
    failover: Option<FailoverStatus>,
) -> Result<ControlFlow<Vec<FailoverItem>, String>> {
    // A host that is back lists no remaining resources, although it may still have some.
    let Some(failover) =
        failover.filter(|failover| failover.recovering && failover.state == FenceState::Fenced)
    else {
        return Err(Failure::failed(format!("{host} connected again, which ended the recovery")));
    };
    Ok(match failover.remaining.iter().all(|item| item.blocked.is_some()) {
        true => ControlFlow::Break(failover.remaining),
        false => ControlFlow::Continue(format!("{} left", failover.remaining.len())),
    })
}

/// Lists the data that a recovery loses, by resource.
fn losses(failover: &FailoverStatus, now_ms: i64) -> String {
    let volume = |LocalVolume { name, backed_up_at }: &LocalVolume| match backed_up_at {
        Some(at) => {
            format!("volume {name:?} loses all changes since its backup of {at} ({} ago)", age(*at, now_ms))
        }
        None => format!("volume {name:?} has no verified backup and loses ALL its data"),
    };
    let line = |item: &FailoverItem| {
        let loss = match &item.local_volumes[..] {
            [] => "loses no data".to_owned(),
            volumes => volumes.iter().map(volume).collect::<Vec<_>>().join("; "),
        };
        let blocked =
            item.blocked.as_ref().map(|why| format!(". It cannot move now: {why}")).unwrap_or_default();
        format!("{}\n", sanitise(&format!("{}: {loss}{blocked}", with_full_names(&item.resource))))
    };
    let mut text: String = failover.remaining.iter().map(line).collect();
    if failover.remaining.is_empty() {
        text += "No resources are left on the host.\n";
    } else if failover.remaining.iter().any(|item| !item.local_volumes.is_empty()) {
        text += "A recovery also deletes the snapshots of these local volumes.\n";
    }
    text
}

#[cfg(test)]
mod tests;
