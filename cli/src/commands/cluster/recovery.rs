//! `rempart cluster recovery-kit`, and `rempart cluster backup` to the backup targets.

use std::io::Write as _;
use std::path::Path;

use rempart_api::recovery::TargetBackupStatus;
use tokio::time::sleep;

use super::POLL_INTERVAL;
use super::backup::{create_private, persist};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::output;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;

/// Writes the kit to the file `to`, or to standard output.
pub(super) async fn fetch_kit(session: &Session<'_>, to: &Path) -> Result<()> {
    // The file is created first, because the server records every kit that it hands out as fetched.
    let file = if to == Path::new("-") { None } else { Some(create_private(to)?) };
    let kit = session.client.recovery_kit().await;
    let kit = kit.map_err(|error| session.failed("fetch the recovery kit", &error))?;
    match file {
        None => session.screen.print(kit.text.trim_end())?,
        Some(mut file) => {
            let written = file.write_all(kit.text.as_bytes()).and_then(|()| persist(file, to));
            written.map_err(|error| Failure::file("write", to, &error))?;
            session.screen.note(&format!("The recovery kit is in {}.", to.display()));
        }
    }
    session.screen.note(
        "Keep it away from the installation's servers, for example in a password manager. It gives access to all backups.",
    );
    Ok(())
}

/// Starts a backup to every backup target, and waits for the outcomes.
pub(super) async fn back_up(session: &Session<'_>) -> Result<()> {
    let operation = "back up the control plane";
    session.client.back_up_to_targets().await.map_err(|error| session.failed(operation, &error))?;
    session.screen.if_interrupted("Interrupted. The backup continues; rempart status reports a failure.");
    let progress = session.screen.progress(operation);
    let targets = loop {
        let status =
            session.client.installation().await.map_err(|error| session.failed(operation, &error))?;
        let targets = status.recovery.unwrap_or_default().targets;
        let Some(pending) = targets.iter().find(|target| target.is_pending) else { break targets };
        progress.set_status(&pending.name);
        sleep(POLL_INTERVAL).await;
    };
    drop(progress);
    if session.screen.shows_tables() {
        targets.iter().try_for_each(|target| session.screen.print(&sanitise(&outcome(target))))?;
    } else {
        output::value(session.screen, &targets)?;
    }
    if targets.iter().any(|target| target.failure.is_some()) {
        return Err(Failure::failed("the backup is incomplete in a backup target")
            .next("It is retried automatically; rempart status shows the outcome"));
    }
    Ok(())
}

fn outcome(target: &TargetBackupStatus) -> String {
    match (&target.failure, target.taken_at) {
        (Some(failure), _) => format!("{}: {failure}", target.name),
        (None, Some(at)) if target.is_on_controllers => {
            format!("{}: stored as of {at}, on the installation's own servers", target.name)
        }
        (None, Some(at)) => format!("{}: stored as of {at}", target.name),
        (None, None) => format!("{}: nothing is stored", target.name),
    }
}
