//! `audit checkpoint` and `audit verify`.

use std::path::PathBuf;

use rempart_api::audit::tree::{LeafPage, TreeStatus};
use rempart_api::client::ClientError;
use rempart_transparency_log::{Checkpoint, Tree, VerifierKey};
use serde_json::json;

use super::replay::{Findings, Replay};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::{input, output};

const MAX_FILE_BYTES: u64 = 64 << 20;
const MAX_LISTED: usize = 10;

/// Subcommands of `audit`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Print a signed checkpoint of the audit trail, to keep outside the cloud
    #[command(after_help = "\
Example: rempart audit checkpoint >> checkpoints.txt

With --all-tenants, the checkpoint is signed now. Otherwise it is the newest one, which lacks at most ten minutes.")]
    Checkpoint,
    /// Check that no entry was changed or removed since checkpoints were saved
    #[command(after_help = "\
Example: rempart audit verify checkpoints.txt

It reads the copy of the controller that answers. To check each controller, use a context with its URL.")]
    Verify(Verify),
}

/// Arguments of `audit verify`.
#[derive(Debug, clap::Args)]
pub(crate) struct Verify {
    /// Files with one or more checkpoints
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Public key that must have signed them (default: the one that the server states)
    #[arg(long, value_parser = parse_key)]
    key: Option<VerifierKey>,
    /// Accept that the oldest entries are deleted, as the setting audit-days does
    #[arg(long)]
    allow_trimmed: bool,
    /// Leave out the entries before this log index, and up to the next checkpoint
    #[arg(long, value_name = "INDEX", default_value_t = 0)]
    from: u64,
}

fn parse_key(text: &str) -> std::result::Result<VerifierKey, &'static str> {
    VerifierKey::parse(text).ok_or("must be a whole key as `rempart audit checkpoint` shows it: NAME+ID+KEY")
}

pub(super) async fn run(session: &Session<'_>, tenant: Option<&str>, command: &Command) -> Result<()> {
    match command {
        Command::Checkpoint => print_checkpoint(session, tenant).await,
        Command::Verify(options) => verify(session, tenant, options).await,
    }
}

fn failed(session: &Session<'_>, tenant: Option<&str>, operation: &str, error: &ClientError) -> Failure {
    match (tenant, error.status()) {
        (Some(_), Some(403)) => Failure::of_call(operation, error)
            .next("Only the tenant's administrators may do this. Operators pass --all-tenants"),
        _ => session.failed(operation, error),
    }
}

async fn status(session: &Session<'_>, tenant: Option<&str>, from: u64) -> Result<TreeStatus> {
    session
        .client
        .audit_tree(tenant, from)
        .await
        .map_err(|error| failed(session, tenant, "read the audit trail's checkpoint", &error))
}

async fn leaves(session: &Session<'_>, tenant: Option<&str>, from: u64) -> Result<LeafPage> {
    session
        .client
        .audit_leaves(tenant, from)
        .await
        .map_err(|error| failed(session, tenant, "read the audit trail", &error))
}

async fn print_checkpoint(session: &Session<'_>, tenant: Option<&str>) -> Result<()> {
    if tenant.is_none() {
        session
            .client
            .sign_audit_trail()
            .await
            .map_err(|error| session.failed("sign the audit trail", &error))?;
    }
    let TreeStatus { key, checkpoint, .. } = status(session, tenant, 0).await?;
    let checkpoint = checkpoint.ok_or_else(|| {
        Failure::failed("the audit trail has no checkpoint yet").next("Try again in ten minutes")
    })?;
    if !session.screen.shows_tables() {
        return output::value(
            session.screen,
            &json!({ "checkpoint": checkpoint.note, "at": checkpoint.at, "key": key }),
        );
    }
    session.screen.note(&format!("Signed at {} with the key {}", checkpoint.at, sanitise(&key)));
    session.screen.print(&Vec::from_iter(checkpoint.note.lines().map(sanitise)).join("\n"))
}

async fn verify(session: &Session<'_>, tenant: Option<&str>, options: &Verify) -> Result<()> {
    let status = status(session, tenant, options.from).await?;
    let key = options.key.clone().or_else(|| VerifierKey::parse(&status.key));
    let (key, start) = key
        .zip(Tree::from_parts(status.start.size, &status.start.subtrees))
        .ok_or_else(|| Failure::failed("the server's key or tree is malformed"))?;
    let skipped = start.size();
    // The server decides where the tree starts, so it must not skip entries that the user has not excused.
    if skipped > 0 && !options.allow_trimmed && (status.trimmed || options.from == 0) {
        return Err(Failure::failed(format!(
            "the first {skipped} entries of the audit trail are deleted or cannot be verified"
        ))
        .next("If the setting audit-days explains that, pass --allow-trimmed"));
    }
    // Nothing else would notice a row that is inserted before the first leaf.
    if skipped == 0 && !options.allow_trimmed {
        let oldest = leaves(session, tenant, options.from).await?.items;
        if oldest.first().is_some_and(|item| item.index < status.first_index) {
            return Err(Failure::failed("the audit trail has entries before the first one that was signed")
                .next("Compare it with the other controllers. If their setting audit-days differs, pass --allow-trimmed"));
        }
    }
    let mut kept = read_checkpoints(&key, &options.files).await?;
    kept.retain(|checkpoint| checkpoint.size > skipped);
    let proven = kept.iter().map(|checkpoint| checkpoint.size).max().ok_or_else(|| {
        Failure::failed("all checkpoints are older than the entries that remain")
            .next("Pass a newer checkpoint")
    })?;
    // The newest checkpoint is also in the replicated state, so it reveals a trail whose end is cut off.
    let newest = status.checkpoint.iter().flat_map(|newest| key.open(&newest.note)).flatten().next();
    kept.extend(newest.clone().filter(|newest| newest.size > proven));

    let progress = session.screen.progress("verifying the audit trail");
    let (mut replay, mut from, mut oldest) =
        (Replay::new(&key, start, status.first_index, kept), status.first_index, None);
    while from < status.end_index {
        let page = leaves(session, tenant, from).await?;
        if page.next <= from {
            return Err(
                Failure::failed("the server has stopped before the end of the audit trail").next("Try again")
            );
        }
        from = page.next;
        oldest = oldest.or_else(|| page.items.iter().find_map(|item| time_of(item.leaf.as_deref()?)));
        page.items.into_iter().for_each(|item| replay.add(item));
    }
    drop(progress);
    let findings = replay.finish();
    check(&findings, newest.as_ref())?;
    let (verified, newer) = (proven - skipped, findings.size - proven);
    if !session.screen.shows_tables() {
        return output::value(
            session.screen,
            &json!({ "verified": verified, "older": skipped, "newer": newer, "oldestAt": oldest, "firstIndex": status.first_index }),
        );
    }
    let mut report = format!("The audit trail matches your checkpoints, which cover {verified} entries.\n");
    if skipped > 0 {
        let since =
            oldest.map(|at| format!(" The oldest verified entry that you can read is of {}.", sanitise(&at)));
        report += &format!(
            "{skipped} older entries, before log index {}, are deleted or left out.{}\n",
            status.first_index,
            since.unwrap_or_default()
        );
    }
    if newer > 0 {
        report += &format!("Newer entries, which need a newer checkpoint: {newer}.\n");
    }
    session.screen.print(&report)
}

fn time_of(leaf: &str) -> Option<String> {
    Some(serde_json::from_str::<serde_json::Value>(leaf).ok()?["at"].as_str()?.to_owned())
}

async fn read_checkpoints(key: &VerifierKey, files: &[PathBuf]) -> Result<Vec<Checkpoint>> {
    let mut checkpoints = Vec::new();
    for file in files {
        checkpoints.extend(key.open(&input::text(file, MAX_FILE_BYTES).await?).map_err(|error| {
            Failure::failed(sanitise(&format!("cannot use {}: {error}", file.display())))
                .next("Pass the unchanged output of `rempart audit checkpoint`, without -o")
        })?);
    }
    Ok(checkpoints)
}

/// Fails with a description of each finding, if there are any.
fn check(findings: &Findings, newest: Option<&Checkpoint>) -> Result<()> {
    let changed = findings.changed.iter().map(|(first, checkpoint)| {
        format!(
            "An entry with a log index from {first} to {}, before {}, was changed, removed or added.",
            checkpoint.end_index - 1,
            checkpoint.at
        )
    });
    // A checkpoint that the restored trail still has, or a smaller one, cannot have been lost in the restore.
    let may_be_lost = |kept: &Checkpoint| {
        newest.is_some_and(|newest| newest.origin != kept.origin)
            && findings.signed_sizes.get(&kept.origin).is_none_or(|size| *size < kept.size)
    };
    let contradicted = findings.contradicted.iter().map(|kept| match kept.size {
        size if may_be_lost(kept) => format!(
            "The checkpoint of {size} entries does not match. The control plane was restored since, which loses the entries after its backup."
        ),
        size if size > findings.size => format!("A checkpoint covers {size} entries, but the trail has only {}.", findings.size),
        size => format!("The first {size} entries are not those that a checkpoint has signed."),
    });
    let lines = Vec::from_iter(changed.chain(contradicted).take(MAX_LISTED));
    if lines.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(format!("the audit trail does not match its checkpoints:\n  {}", lines.join("\n  ")))
        .next("Compare it with the copies on the other controllers and on the log server"))
}

#[test]
fn restore_explains_only_the_checkpoints_after_its_backup() {
    let signer = rempart_transparency_log::Signer::new("log".to_owned(), &[1; 32]);
    let mut tree = Tree::default();
    let [before, after, newest] = ["log/1", "log/1", "log/2"].map(|origin| {
        tree.push(rempart_transparency_log::Hash::of_leaf(origin));
        signer.verifier().open(&signer.sign(origin.to_owned(), &tree)).unwrap().remove(0)
    });
    let blames_restore = |kept| {
        let findings = Findings {
            contradicted: vec![kept],
            signed_sizes: [("log/1".to_owned(), 1)].into(),
            ..Findings::default()
        };
        format!("{:?}", check(&findings, Some(&newest))).contains("restored")
    };
    assert_eq!([before, after].map(blames_restore), [false, true]);
}
