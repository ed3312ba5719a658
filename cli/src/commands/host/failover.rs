//! `rempart host fence` and `rempart host recover`, and the failover in `rempart host show`.
//!
//! The leader carries a recovery out, so interrupting the command only ends its wait.

use std::ops::ControlFlow;

use rempart_api::failover::{FailoverItem, FailoverStatus, FenceHold, FenceState, LocalVolume};
use rempart_api::{Kind, ResourceView, Urn};

use super::status_of;
use crate::args::{Consent, WaitOptions};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::quantity::{age, now_ms};
use crate::plumbing::screen::Format;
use crate::plumbing::screen::sanitise;
use crate::plumbing::session::{Session, full_name};
use crate::plumbing::terminal::confirm;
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

/// Formats the failover of a resource, line by line; empty unless it is a host that has one.
pub(crate) fn describe(view: &ResourceView) -> String {
    let field = view.status.as_ref().and_then(|status| status.get("failover"));
    let Some(failover) = field.and_then(|field| serde_json::from_value::<FailoverStatus>(field.clone()).ok())
    else {
        return String::new();
    };
    let items = failover.remaining.iter().map(|item| match item {
        FailoverItem { blocked: None, .. } if failover.recovering => describe_as(item, "is being recovered"),
        FailoverItem { blocked: None, automatic: true, .. } if failover.state == FenceState::Fenced => {
            describe_as(item, "moves once the fence covers all its volumes")
        }
        FailoverItem { blocked: Some(why), .. } if !failover.is_blocked(item) => {
            let waiting = describe_item(&FailoverItem { blocked: None, ..item.clone() });
            format!("{waiting}. It could not move now: {}", sanitise(why))
        }
        _ => describe_item(item),
    });
    [format!("Failover: {}.", sanitise(&summary(&failover)))]
        .into_iter()
        .chain(items)
        .map(|line| line + "\n")
        .collect()
}

fn summary(failover: &FailoverStatus) -> String {
    match failover.state {
        FenceState::Unfenced => format!("not fenced{}", failover.hold.map_or("", hold_reason)),
        FenceState::Fencing if failover.hold.is_some() => {
            format!("not powered off{}", failover.hold.map_or("", hold_reason))
        }
        FenceState::Fencing if failover.powering_off => "being powered off through its BMC".to_owned(),
        FenceState::Fencing => "being added to Ceph's blocklist".to_owned(),
        FenceState::Fenced => {
            let addresses: Vec<String> = failover.blocklisted.iter().map(ToString::to_string).collect();
            let blocklisted =
                (!addresses.is_empty()).then(|| format!("on Ceph's blocklist as {}", addresses.join(", ")));
            let confirmed =
                failover.confirmed_by.as_ref().map(|operator| format!("confirmed off by {operator}"));
            ["fenced".to_owned()]
                .into_iter()
                .chain(blocklisted)
                .chain(confirmed)
                .collect::<Vec<_>>()
                .join("; ")
        }
        FenceState::Unknown => "in a state that this version of rempart does not know".to_owned(),
        FenceState::Lifting => {
            format!("the host is back and lifting its fence; stale guests left: {}", failover.evicted)
        }
    }
}

fn hold_reason(hold: FenceHold) -> &'static str {
    match hold {
        FenceHold::Unknown => "",
        FenceHold::NothingToRestart => ", because none of its instances would be restarted",
        FenceHold::NoOwnAddress => ", because its addresses in Ceph are unknown or shared with another host",
        FenceHold::ManyHostsSilent => ", because many hosts fell silent together",
        FenceHold::LiftInterrupted => ", because it failed again while lifting its fence",
        FenceHold::UnseenSinceRestore => {
            ", because it has not connected since the control plane was restored"
        }
    }
}

fn describe_item(item: &FailoverItem) -> String {
    match &item.blocked {
        Some(why) => describe_as(item, &format!("is blocked: {why}")),
        None if item.automatic => describe_as(item, "moves once the host is fenced"),
        None => describe_as(item, "waits for the host, or for rempart host recover"),
    }
}

fn describe_as(item: &FailoverItem, state: &str) -> String {
    sanitise(&with_full_names(&format!("{} {state}", item.resource)))
}

#[cfg(test)]
mod tests;
