//! `rempart cluster backup`, and the `status` output for a restored cluster.
//!
//! Invariants: only a complete backup gets the final file name; an existing file is never overwritten; only the owner can read the
//! file.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

use rempart_api::cluster::{BackupSummary, Restoration};
use tempfile::NamedTempFile;

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::output;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;

/// Maximum number of hosts, and of conflicts, that are listed.
const MAX_LISTED: usize = 20;

/// Downloads a backup into the file `to`.
pub(super) async fn take(session: &Session<'_>, recipients: &[String], to: &Path) -> Result<()> {
    check_recipients(recipients)?;
    if to == Path::new("-") {
        return Err(
            Failure::usage("a backup cannot be written to standard output").next("Specify a file with --to")
        );
    }
    let operation = "take a backup";
    let mut part = create_private(to)?;
    let response = session.client.backup(recipients).await;
    let (summary, mut download) = response.map_err(|error| match error.status() {
        Some(503) => session.failed(operation, &error).next(
            "If a majority of the controllers is permanently lost, stop the others and use rempart-controller backup \
             (docs/operating/backup.md)",
        ),
        _ => session.failed(operation, &error),
    })?;
    let work = session.screen.progress(operation);
    let mut bytes = 0_u64;
    loop {
        let piece = download.piece().await.map_err(|error| {
            let message =
                format!("the backup was interrupted after {bytes} bytes: {}", sanitise(&error.to_string()));
            Failure::new(Exit::Unreachable, message)
                .next("No file was written; retry on any controller, and check this controller's log")
        })?;
        let Some(piece) = piece else { break };
        part.write_all(&piece).map_err(|error| Failure::file("write", to, &error))?;
        bytes += piece.len() as u64;
        work.set_status(&format!("{} MiB", bytes >> 20));
    }
    persist(part, to).map_err(|error| Failure::file("write", to, &error))?;
    drop(work);
    if !session.screen.shows_tables() {
        return output::value(session.screen, &summary);
    }
    for line in contents(&summary, to, bytes) {
        session.screen.print(&line)?;
    }
    Ok(())
}

/// Checks that recipients look like public keys, so that a private key is never sent. The controller validates the rest.
fn check_recipients(recipients: &[String]) -> Result<()> {
    let known = |text: &String| text.to_lowercase().starts_with("age1");
    let Some(other) = recipients.iter().find(|text| !known(text)) else { return Ok(()) };
    let message = match other.to_lowercase().starts_with("age-secret-key-") {
        true => "--recipient is a private key: nothing was sent".to_owned(),
        false => format!("--recipient {other:?} is not an age public key"),
    };
    Err(Failure::usage(message).next("Pass the public key (age1...); to print it: age-keygen -y FILE"))
}

fn contents(summary: &BackupSummary, to: &Path, bytes: u64) -> Vec<String> {
    let BackupSummary { backup_id, cluster_id, region, taken_at, applied_index, resources, blobs, .. } =
        summary;
    vec![
        format!("{}: {bytes} bytes, backup {backup_id}", to.display()),
        format!(
            "cluster {cluster_id}, region {region}, as of {taken_at}: entry {applied_index}, {resources} resources, and their \
             full audit trail"
        ),
        format!(
            "not included: root.key, which a restore requires, and the data of {blobs} images (docs/operating/backup.md)"
        ),
    ]
}

/// Creates a temporary file for `to`, which is readable only by its owner and deleted unless it is persisted.
pub(super) fn create_private(to: &Path) -> Result<NamedTempFile> {
    if to.exists() {
        return Err(Failure::usage(format!("{} already exists and will not be overwritten", to.display()))
            .next("Specify another file with --to"));
    }
    let part = tempfile::Builder::new().prefix(".rempart-backup-").tempfile_in(directory(to));
    part.map_err(|error| Failure::file("write", to, &error))
}

/// Syncs the file, then gives it its final name without overwriting an existing file.
pub(super) fn persist(part: NamedTempFile, to: &Path) -> io::Result<()> {
    part.as_file().sync_all()?;
    part.persist_noclobber(to)?;
    File::open(directory(to))?.sync_all()
}

/// Returns the directory that contains `to`.
fn directory(to: &Path) -> &Path {
    to.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Describes the state of a restored cluster.
pub(super) fn restoration_lines(restored: &Restoration) -> Vec<String> {
    let Restoration { taken_at, taken_index, restored_at, incarnation, .. } = restored;
    let mut lines = vec![format!(
        "\nRestored {restored_at} from a backup of {taken_at} (entry {taken_index}), as incarnation {incarnation}."
    )];
    if let Some(opened_at) = restored.opened_at {
        lines.push(format!("Writes resumed at {opened_at}."));
        return lines;
    }
    lines.push("Read-only until it has been reconciled with its hosts.".to_owned());
    for host in &restored.compared {
        let rest = match (host.orphans, host.gone) {
            (0, 0) => String::new(),
            (orphans, missing) => format!(": {orphans} orphaned, {missing} missing"),
        };
        lines.push(format!("  {} has been reconciled{rest}", host.host));
    }
    let more = |lines: &mut Vec<String>, all: usize| {
        if all > MAX_LISTED {
            lines.push(format!("  and {} more", all - MAX_LISTED));
        }
    };
    let lost = |host: &str| restored.lost.iter().find(|lost| lost.host == host);
    for host in restored.waits_for.iter().take(MAX_LISTED) {
        lines.push(match lost(host) {
            Some(lost) => format!("  {}", lost.message),
            None => format!("  waiting for {host} to report its inventory"),
        });
    }
    more(&mut lines, restored.waits_for.len());
    if let Some(host) = restored.waits_for.iter().find(|host| lost(host).is_none()) {
        lines.push(format!("  to see why a host has not reported: rempart explain host {host}"));
    }
    for conflict in restored.conflicts.iter().take(MAX_LISTED) {
        lines.push(format!("  conflict on {}: {} ({})", conflict.host, conflict.message, conflict.uid));
    }
    more(&mut lines, restored.conflicts.len());
    if !restored.waits_for.is_empty() || !restored.conflicts.is_empty() {
        let message =
            "  rempart cluster resume --without HOST resumes writes without hosts that will not come back";
        lines.push(message.to_owned());
    }
    lines
}
