//! `rempart host drain`: requests a drain, follows it, and lists the resources that stay.
//!
//! The leader carries the drain out until the host is uncordoned, so interrupting the command only ends its wait.

use std::ops::ControlFlow;

use clap::ValueEnum;
use rempart_api::migration::{DrainFallback, DrainItem, DrainItemState, DrainStatus};
use rempart_api::{Kind, ResourceView, Urn};

use super::status_of;
use crate::args::WaitOptions;
use crate::failure::{Failure, Result};
use crate::output::{self, Format};
use crate::screen::sanitise;
use crate::session::{Session, full_name};
use crate::workflow::with_full_names;
use crate::{argument, wait};

/// Arguments of `host drain`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart host drain host-1
          rempart host drain host-1 --fallback cold

Cordons the host, migrates its instances and volumes, and lists those that cannot move, with the reason. Exits
with 0 once no guest runs on the host, and with 1 if some are left running. Repeat the command to retry them.
The drain lasts until you run rempart host uncordon.")]
pub(crate) struct Drain {
    /// Name of the host
    #[arg(value_parser = argument::target)]
    name: String,
    #[command(flatten)]
    fallback: FallbackOption,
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

pub(super) async fn run(session: &Session<'_>, format: Format, args: &Drain) -> Result<()> {
    let urn = session.urn(Kind::Host, &args.name)?;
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
    if format == Format::Table { Ok(()) } else { output::value(session.screen, format, &view) }
}

/// Starts or repeats the drain of a host.
pub(super) async fn request(session: &Session<'_>, urn: &Urn, fallback: FallbackOption) -> Result<()> {
    let requested = session.client.drain(urn, fallback.into()).await;
    requested.map_err(|error| session.failure("drain", urn, &error))?;
    session.screen.note(&format!("Draining {}.", full_name(urn)));
    Ok(())
}

/// Waits until the drain has settled, lists the resources that stay, and returns the host. Fails if a guest still runs there.
pub(super) async fn wait_until_drained(
    session: &Session<'_>,
    urn: &Urn,
    timeout: Option<u64>,
) -> Result<ResourceView> {
    let host = full_name(urn);
    let (view, drain) = wait::poll(session, &host, timeout, async || {
        let view = session.get(urn).await?;
        match status_of(&view)?.drain {
            Some(drain) if drain.settled => Ok(ControlFlow::Break((view, drain))),
            Some(drain) => Ok(ControlFlow::Continue(progress(&drain))),
            None => Err(Failure::failed(format!("{host} was uncordoned meanwhile, which ended the drain"))),
        }
    })
    .await?;
    drain.remaining.iter().for_each(|item| session.screen.note(&describe(item)));
    if drain.running > 0 {
        let guests =
            if drain.running == 1 { "1 guest".to_owned() } else { format!("{} guests", drain.running) };
        return Err(Failure::failed(format!("{host} still runs {guests}")).next(next_step(drain.fallback)));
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
            "Remove the causes above and repeat the command, or add --fallback cold to move them with a restart, or --fallback \
             shutdown to stop them until the host is uncordoned"
        }
        DrainFallback::Cold => {
            "Remove the causes above and repeat the command, or use --fallback shutdown to stop them until the host is uncordoned"
        }
        DrainFallback::Shutdown => "Remove the causes above and repeat the command",
    }
}

fn state_name(state: DrainItemState) -> &'static str {
    match state {
        DrainItemState::Migrating => "migrating",
        DrainItemState::Waiting => "waiting",
        DrainItemState::Blocked => "blocked",
        DrainItemState::Stopped => "stopped",
    }
}

/// Counts a drain's resources by state: `2 migrating, 5 waiting`.
fn progress(drain: &DrainStatus) -> String {
    use DrainItemState::{Blocked, Migrating, Stopped, Waiting};
    let count = |state| {
        let count = drain.remaining.iter().filter(|item| item.state == state).count();
        (count > 0).then(|| format!("{count} {}", state_name(state)))
    };
    [Migrating, Waiting, Blocked, Stopped].into_iter().filter_map(count).collect::<Vec<_>>().join(", ")
}

/// Formats a resource that is left on a host, with the reason.
pub(crate) fn describe(item: &DrainItem) -> String {
    let state = state_name(item.state);
    sanitise(&with_full_names(&format!("{} is {state}: {}", item.resource, item.message)))
}

/// Returns the drain of a resource, if it is a host that has one.
pub(crate) fn of(view: &ResourceView) -> Option<DrainStatus> {
    serde_json::from_value(view.status.as_ref()?.get("drain")?.clone()).ok()
}

/// Returns the state of a drain in one word.
pub(crate) fn summary(drain: &DrainStatus) -> &'static str {
    match (drain.settled, drain.running) {
        (false, _) => "draining",
        (true, 0) => "drained",
        (true, _) => "blocked",
    }
}

#[cfg(test)]
mod tests {
    use rempart_api::Timestamp;

    use super::*;

    #[test]
    fn drain_is_summarised_and_its_resources_are_named() {
        let item = |state| DrainItem {
            resource: Urn::in_workspace(Kind::Instance, "acme", "shop", "web").to_string(),
            state,
            message: "there is no\u{1b} other host".to_owned(),
        };
        let mut drain = DrainStatus {
            since: Timestamp::from_unix_ms(0),
            fallback: DrainFallback::None,
            settled: false,
            running: 3,
            remaining: [DrainItemState::Blocked, DrainItemState::Migrating, DrainItemState::Blocked]
                .map(item)
                .into(),
        };
        assert_eq!((summary(&drain), &*progress(&drain)), ("draining", "1 migrating, 2 blocked"));
        assert_eq!(
            describe(&drain.remaining[0]),
            "instance \"web\" in acme/shop is blocked: there is no\u{fffd} other host"
        );
        drain.settled = true;
        assert_eq!(summary(&drain), "blocked");
        drain.running = 0;
        assert_eq!(summary(&drain), "drained");
    }
}
