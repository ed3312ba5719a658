//! `rempart host drain`: requests a drain, follows it, and lists the resources that stay.
//!
//! The leader carries the drain out until the host is uncordoned, so interrupting the command only ends its wait.

use std::cell::RefCell;
use std::ops::ControlFlow;

use clap::ValueEnum;
use rempart_api::compute::PowerState;
use rempart_api::migration::{
    DrainEventKind, DrainFallback, DrainItemState, DrainStatus, MoveAction, MoveRequest,
};
use rempart_api::{Kind, Phase, ResourceView, Urn};

use super::status_of;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::host_status::drain::{describe, describe_event, events, holds_service, progress};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::wait::WaitOptions;
use crate::plumbing::{argument, output, wait};

/// Arguments of `host drain`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart host drain host-1
          rempart host drain host-1 --fallback cold --dry-run

Cordons the host, migrates its instances and volumes, and lists those that cannot move, with the reason. Exits
with 0 once no guest runs on the host, and with 1 if some are left running or a migration left one off. Repeat
the command to retry them. The drain lasts until you run rempart host uncordon.")]
pub(crate) struct Drain {
    /// Name of the host
    #[arg(value_parser = argument::target)]
    name: String,
    #[command(flatten)]
    fallback: FallbackOption,
    /// Only show what would happen to each resource; exit with 1 if guests would be left running
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    wait_options: WaitOptions,
}

/// The `--fallback` option of commands that drain hosts.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct FallbackOption {
    /// Action for guests that cannot be migrated live: leave them running, move them with a restart, or shut
    /// them down until the host is uncordoned
    #[arg(long, value_name = "ACTION", default_value = "none")]
    fallback: Fallback,
}

/// [`DrainFallback`] as an argument.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Fallback {
    None,
    Cold,
    Shutdown,
}

impl From<FallbackOption> for DrainFallback {
    fn from(option: FallbackOption) -> DrainFallback {
        match option.fallback {
            Fallback::None => DrainFallback::None,
            Fallback::Cold => DrainFallback::Cold,
            Fallback::Shutdown => DrainFallback::Shutdown,
        }
    }
}

pub(super) async fn run(session: &Session<'_>, args: &Drain) -> Result<()> {
    let urn = session.urn(Kind::Host, &args.name)?;
    if args.dry_run {
        return preview(session, &urn, args.fallback.into()).await;
    }
    let name = urn.name();
    let continues = format!(
        "The drain continues; to follow it: rempart host show {name}; to end it: rempart host uncordon {name}"
    );
    session.screen.if_interrupted(format!("Interrupted. {continues}"));
    request(session, &urn, args.fallback).await?;
    let view = if args.wait_options.no_wait {
        session.screen.note(&continues);
        session.get(&urn).await?
    } else {
        let drained = wait_until_drained(session, &urn, args.wait_options.timeout).await;
        let view = drained
            .map_err(|failure| if failure.is_transient() { failure.next(continues) } else { failure })?;
        session.screen.note(&format!("To return it to service: rempart host uncordon {name}"));
        view
    };
    output::for_scripts(session.screen, &view)
}

async fn preview(session: &Session<'_>, urn: &Urn, fallback: DrainFallback) -> Result<()> {
    let preview =
        session.client.preview_moves(&MoveRequest::Drain { host: urn.name().to_owned(), fallback }).await;
    let preview = preview.map_err(|error| session.failure("drain", urn, &error))?;
    crate::commands::migration::note_preview(session, &preview);
    if !session.screen.shows_tables() {
        output::value(session.screen, &preview)?;
    }
    let running = |action: MoveAction| {
        preview.moves.iter().filter(|one| one.running && one.action == action).count() as u64
    };
    let host = full_name(urn);
    session.screen.note(&match (running(MoveAction::Stay), running(MoveAction::Wait)) {
        (0, 0) => format!(
            "{host} can be drained. Nothing was changed. The connections between hosts were not tested."
        ),
        (0, waiting) => {
            format!("The drain of {host} would first wait for {}. Nothing was changed.", guests(waiting))
        }
        (left, _) => {
            let message = format!("{host} would still run {}. Nothing was changed", guests(left));
            return Err(Failure::failed(message).next(next_step(fallback)));
        }
    });
    Ok(())
}

fn guests(count: u64) -> String {
    if count == 1 { "1 guest".to_owned() } else { format!("{count} guests") }
}

/// Starts or repeats the drain of a host.
pub(super) async fn request(session: &Session<'_>, urn: &Urn, fallback: FallbackOption) -> Result<()> {
    let requested = session.client.drain(urn, fallback.into()).await;
    requested.map_err(|error| session.failure("drain", urn, &error))?;
    session.screen.note(&format!("Draining {}.", full_name(urn)));
    Ok(())
}

/// Waits until the drain has settled, lists the resources that stay, and returns the host. Fails if a guest still runs there,
/// or if a migration left one off.
pub(super) async fn wait_until_drained(
    session: &Session<'_>,
    urn: &Urn,
    timeout: Option<u64>,
) -> Result<ResourceView> {
    let host = full_name(urn);
    let shown = RefCell::new(Vec::new());
    let (view, drain) = wait::poll(session, &host, timeout, async || {
        let view = session.get(urn).await?;
        let known = shown.replace(events(&view));
        for event in shown.borrow().iter().filter(|event| !known.contains(event)) {
            session.screen.note(&describe_event(event));
        }
        match status_of(&view)?.drain {
            Some(drain) if drain.settled => Ok(ControlFlow::Break((view, drain))),
            Some(drain) => Ok(ControlFlow::Continue(progress(&drain))),
            None => Err(Failure::failed(format!("{host} was uncordoned meanwhile, which ended the drain"))),
        }
    })
    .await?;
    drain.remaining.iter().for_each(|item| session.screen.note(&describe(item)));
    let left_off = shown.take().iter().filter(|event| event.kind == DrainEventKind::GuestLeftOff).count();
    if left_off > 0 {
        return Err(Failure::failed(format!("the drain of {host} left {} off", guests(left_off as u64)))
            .next(if drain.running > 0 {
                "Do not reboot the host yet. Remove the causes above and repeat the command"
            } else {
                "Remove the causes above, or repeat the command to continue regardless"
            }));
    }
    // This count includes the guests that a failed migration left off here, because they start as soon as they can.
    if drain.running > 0 {
        let guests = guests(drain.running);
        return Err(Failure::failed(format!("{host} still runs {guests}")).next(next_step(drain.fallback)));
    }
    if holds_service(&drain) {
        return Err(Failure::failed(format!(
            "{host} still receives the public traffic of a load balancer or NAT gateway"
        ))
        .next("Make another host available for its address, or accept that it is down while this host is"));
    }
    session.screen.note(&match drain.remaining.len() {
        0 => format!("{host} is drained and empty."),
        _ => format!("{host} is drained: no guest runs there, but the resources above stay on it."),
    });
    Ok(view)
}

/// Returns the advice for guests that still run after a drain with `fallback`.
fn next_step(fallback: DrainFallback) -> &'static str {
    match fallback {
        DrainFallback::None => {
            "Remove the causes above and repeat the command, or add --fallback cold to move them with a restart if another host can \
             take them, or --fallback shutdown to stop them until the host is uncordoned"
        }
        DrainFallback::Cold => {
            "Remove the causes above and repeat the command, or use --fallback shutdown to stop them until the host is uncordoned"
        }
        DrainFallback::Shutdown => "Remove the causes above and repeat the command",
    }
}

/// Waits until the guests that `drain` had shut down run again, after the uncordon. Fails if one of them cannot start.
pub(super) async fn wait_for_stopped_guests(
    session: &Session<'_>,
    drain: &DrainStatus,
    timeout: u64,
) -> Result<()> {
    let stopped = drain.remaining.iter().filter(|item| item.state == DrainItemState::Stopped);
    let mut left_off = 0;
    for urn in stopped.filter_map(|item| item.resource.parse::<Urn>().ok()) {
        let name = full_name(&urn);
        let failure = wait::poll(session, &name, Some(timeout), async || {
            let standing = match session.client.explain(&urn).await {
                Err(error) if error.status() == Some(404) => return Ok(ControlFlow::Break(None)),
                standing => standing.map_err(|error| session.failure("explain", &urn, &error))?,
            };
            let message = standing.message.unwrap_or_default();
            Ok(match standing.state {
                _ if standing.power_state == Some(PowerState::On) => ControlFlow::Break(None),
                Some(Phase::Updating) => ControlFlow::Continue(message),
                Some(Phase::Error) => ControlFlow::Break(Some(message)),
                // Its tenant may have stopped or deleted it meanwhile.
                _ => ControlFlow::Break(
                    (standing.reason.as_deref() == Some("GuestCrashed")).then_some(message),
                ),
            })
        });
        if let Some(why) = failure.await? {
            session.screen.note(&sanitise(&format!("{name} did not start again: {why}")));
            left_off += 1;
        }
    }
    match left_off {
        0 => Ok(()),
        _ => Err(Failure::failed(format!("the update left {} off", guests(left_off)))),
    }
}
