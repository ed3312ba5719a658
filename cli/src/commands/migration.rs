//! `rempart migrate` and `rempart migration cancel`: moves of instances and volumes between hosts, for operators.
//!
//! The server chooses the target and carries the migration out, so interrupting a command only ends its wait.

use std::ops::ControlFlow;

use clap::Subcommand;
use rempart_api::client::ClientError;
use rempart_api::fleet::PlacementQuery;
use rempart_api::migration::{
    MigrationOutcome, MigrationPhase, MigrationProgress, MigrationSpec, MoveAction, MovePreview, MoveRequest,
    name_for,
};
use rempart_api::{Kind, ResourceView, Urn};
use serde_json::json;
use uuid::Uuid;

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::quantity::bytes;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::wait::WaitOptions;
use crate::plumbing::wording::{migration_mode, with_full_names};
use crate::plumbing::{argument, output, wait};

const LIST_RESOURCES: &str = "To list the instances of all tenants: rempart fleet instances";

/// Time for a guest to start again after a failed cold migration.
const RESTART_WAIT_SECONDS: u64 = 30;

/// Arguments of `migrate`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart migrate acme/shop/web-1 --to host-2
          rempart migrate web-1 -t acme -w shop --dry-run
          rempart migrate acme/shop/data --volume --pool fast

A running guest is migrated live, with its volumes, addresses and connections. An attached volume moves with
its instance. If the migration fails or is cancelled, the resource stays on its host.")]
pub(crate) struct Migrate {
    /// Instance or volume: a name, TENANT/WORKSPACE/NAME, a full URN or a UID
    #[arg(value_parser = argument::target)]
    resource: String,
    /// The name is that of a volume, not of an instance
    #[arg(long)]
    volume: bool,
    /// Target host (default: the suitable host with the most free memory)
    #[arg(long, value_name = "HOST", value_parser = argument::name)]
    to: Option<String>,
    /// Storage pool to move the volumes into, or "local" for the target host's own disk
    #[arg(long, value_name = "POOL", value_parser = argument::name)]
    pool: Option<String>,
    /// Shut a running guest down for the move, and start it again afterwards
    #[arg(long)]
    cold: bool,
    /// Bandwidth limit in MiB per second
    #[arg(long, value_name = "MIB", value_parser = argument::mib_per_second)]
    bandwidth: Option<u32>,
    /// Only show the host that the resource would move to, or the reason why it cannot move
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    wait_options: WaitOptions,
}

/// Subcommands of `migration`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Cancel a migration; the resource stays on its host
    #[command(after_help = "\
Example: rempart migration cancel web-1-5f3a9c01

A migration cannot be cancelled once the target host has taken over. A drain does not retry a cancelled
migration until the drain is requested again.")]
    Cancel {
        /// Name of the migration
        #[arg(value_parser = argument::target)]
        name: String,
        #[command(flatten)]
        wait_options: WaitOptions,
    },
}

/// `migrate RESOURCE`
pub(crate) async fn migrate(session: &Session<'_>, args: &Migrate) -> Result<()> {
    let (subject, resource) = match Uuid::try_parse(&args.resource) {
        // The name may be reused by the time the request arrives, so the UID is sent.
        Ok(uid) => (find_by_uid(session, uid).await?, uid.to_string()),
        Err(_) => {
            let (kind, path) = expand(&args.resource, args.volume);
            let subject = session.urn(kind, &path)?;
            (subject.clone(), subject.to_string())
        }
    };
    let spec = MigrationSpec {
        resource,
        host: args.to.clone(),
        pool: args.pool.clone(),
        cold: args.cold,
        bandwidth_mib: args.bandwidth,
    };
    let urn = Urn::global(Kind::Migration, &name_for(subject.name(), Uuid::now_v7()));
    let body = json!({ "spec": spec });
    let refused = |error: ClientError| refusal(session, &subject, &error);
    if args.dry_run {
        let preview =
            session.client.preview_moves(&MoveRequest::Migration(spec.clone())).await.map_err(refused)?;
        let target = preview.moves.first().and_then(|planned| planned.target.as_ref()).or(args.to.as_ref());
        let to = target.map(|host| sanitise(&format!(" to host {host}"))).unwrap_or_default();
        session.screen.note(&format!("{} can be migrated{to}. Nothing was changed.", full_name(&subject)));
        note_preview(session, &preview);
        return output::for_scripts(
            session.screen,
            &json!({ "ref": subject.to_string(), "spec": spec, "target": target, "preview": preview }),
        );
    }

    let name = urn.name();
    let continues = format!(
        "The migration continues; to follow it: rempart migration explain {name}; to cancel it: rempart migration cancel {name}"
    );
    session.screen.if_interrupted(format!("Interrupted. {continues}"));
    // The name is unique, so a retried PUT can only find its own migration.
    let (_, view) = session.client.put(&urn, &body).await.map_err(refused)?;
    let started = progress_of(&view)?;
    let moving = sanitise(&with_full_names(&started.subject));
    let route = sanitise(&format!("from host {} to host {}", started.source, started.target));
    session.screen.note(&format!("Migrating {moving} {route} ({}).", migration_mode(started.live)));
    if args.wait_options.no_wait {
        session.screen.note(&continues);
        return output::one(session.screen, Kind::Migration, &view);
    }
    // A failure is reported before the clean-up, which may wait for the host that caused it.
    let is_over = |progress: &MigrationProgress| {
        progress.phase == MigrationPhase::Finished
            || progress.outcome.is_some_and(|outcome| outcome != MigrationOutcome::Succeeded)
    };
    let followed = follow(session, &urn, args.wait_options, is_over).await;
    let (view, mut progress) = followed.map_err(|failure| failure.next(continues))?;
    if args.cold && progress.phase != MigrationPhase::Finished {
        // Only a finished migration says whether the guest that it shut down runs again.
        let brief = WaitOptions { no_wait: false, timeout: Some(RESTART_WAIT_SECONDS) };
        match follow(session, &urn, brief, |progress| progress.phase == MigrationPhase::Finished).await {
            Ok((_, finished)) => progress = finished,
            Err(_) => session
                .screen
                .note("The migration has not finished its cleanup, and the guest may still be off."),
        }
    }
    if progress.outcome != Some(MigrationOutcome::Succeeded) {
        let why = progress.failure.as_deref().unwrap_or_default();
        let message = sanitise(&format!("{moving} stays on host {}: {why}", progress.source));
        return Err(Failure::failed(message).next(format!("For details: rempart migration explain {name}")));
    }
    if let Some(why) = &progress.failure {
        let message = sanitise(&format!("{moving} has moved to host {}, but {why}", progress.target));
        return Err(Failure::failed(message)
            .next(sanitise(&format!("For details: rempart explain instance {}", progress.subject))));
    }
    session.screen.note(&format!("Migrated {moving} {route}."));
    output::for_scripts(session.screen, &view)
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let Command::Cancel { name, wait_options } = command;
    let urn = session.urn(Kind::Migration, name)?;
    let requested = session.client.act(&urn, "cancel").await;
    requested.map_err(|error| session.failure("cancel", &urn, &error))?;
    let name = full_name(&urn);
    if wait_options.no_wait {
        session.screen.note(&format!("Requested the cancellation of {name}."));
        return output::for_scripts(session.screen, &session.get(&urn).await?);
    }
    session.screen.if_interrupted("Interrupted. The cancellation continues in the background");
    let is_over = |progress: &MigrationProgress| {
        progress.phase == MigrationPhase::Finished || progress.outcome == Some(MigrationOutcome::Succeeded)
    };
    let (view, progress) = follow(session, &urn, *wait_options, is_over).await?;
    let MigrationProgress { source, target, outcome, .. } = progress;
    if outcome == Some(MigrationOutcome::Succeeded) {
        let message = sanitise(&format!("{name} was not cancelled: host {target} had already taken over"));
        let back = format!("To move it back: rempart migrate {} --to {source}", progress.subject);
        return Err(Failure::failed(message).next(sanitise(&back)));
    }
    let subject = with_full_names(&progress.subject);
    session.screen.note(&sanitise(&format!("{name} has ended; {subject} stays on host {source}.")));
    output::for_scripts(session.screen, &view)
}

/// Describes each move of a preview, and its warnings.
pub(crate) fn note_preview(session: &Session<'_>, preview: &MovePreview) {
    for planned in &preview.moves {
        let target = planned.target.as_deref().unwrap_or_default();
        let action = match (planned.action, planned.running) {
            (MoveAction::Live, _) => format!("move live to host {target}"),
            (MoveAction::Cold, true) => format!("be shut down, and start again on host {target}"),
            (MoveAction::Cold, false) => format!("move to host {target}"),
            (MoveAction::Shutdown, _) => "be shut down".to_owned(),
            (MoveAction::Wait, _) => "wait".to_owned(),
            (MoveAction::Stay, true) => "keep running on its host".to_owned(),
            (MoveAction::Stay, false) => "stay on its host".to_owned(),
            (MoveAction::Unknown, _) => {
                "be treated in a way that this version of rempart does not know".to_owned()
            }
        };
        let reason = planned.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
        session
            .screen
            .note(&sanitise(&with_full_names(&format!("{} would {action}{reason}.", planned.resource))));
    }
    preview.warnings.iter().for_each(|warning| session.screen.note(&sanitise(warning)));
}

/// Returns the kind that a resource argument names, and the argument as a name or path.
fn expand(resource: &str, is_volume: bool) -> (Kind, String) {
    let parts: Vec<&str> = resource.split('/').collect();
    let kind = match parts[..] {
        [_, _, _] if !is_volume => Kind::Instance,
        [.., collection, _] if collection == Kind::BlockStorage.info().collection => Kind::BlockStorage,
        _ if is_volume => Kind::BlockStorage,
        _ => Kind::Instance,
    };
    match parts[..] {
        [tenant, workspace, name] => (kind, Urn::in_workspace(kind, tenant, workspace, name).to_string()),
        _ => (kind, resource.to_owned()),
    }
}

async fn find_by_uid(session: &Session<'_>, uid: Uuid) -> Result<Urn> {
    let found =
        session.client.placements(&PlacementQuery { uid: Some(uid), ..PlacementQuery::default() }).await;
    let found = found.map_err(|error| session.failed(&format!("migrate {uid}"), &error))?;
    found.items.first().and_then(|one| one.reference.parse().ok()).ok_or_else(|| {
        Failure::new(Exit::NotFound, format!("no instance or volume has the UID {uid}")).next(LIST_RESOURCES)
    })
}

/// Converts the refusal of a new migration into a failure about the resource that was to move.
fn refusal(session: &Session<'_>, subject: &Urn, error: &ClientError) -> Failure {
    let name = full_name(subject);
    let mut fields = error.problem().into_iter().flat_map(|problem| &problem.sources);
    if fields.any(|field| field.pointer == "/spec/resource") {
        let failure = Failure::new(Exit::NotFound, format!("{name} not found"));
        return match subject.kind() {
            Kind::Instance => failure.next("For a volume, add --volume").next(LIST_RESOURCES),
            _ => failure,
        };
    }
    let mut failure = session.failed(&format!("migrate {name}"), error);
    failure.text = with_full_names(&failure.text.replacen(&format!("{subject} cannot be migrated: "), "", 1));
    failure
}

/// Shows a migration's progress until `is_over`.
async fn follow(
    session: &Session<'_>,
    urn: &Urn,
    wait_options: WaitOptions,
    is_over: impl Fn(&MigrationProgress) -> bool,
) -> Result<(ResourceView, MigrationProgress)> {
    wait::poll(session, &full_name(urn), wait_options.timeout, async || {
        let view = session.get(urn).await?;
        let progress = progress_of(&view)?;
        Ok(if is_over(&progress) {
            ControlFlow::Break((view, progress))
        } else {
            ControlFlow::Continue(describe(&progress, output::status_message(&view)))
        })
    })
    .await
}

fn progress_of(view: &ResourceView) -> Result<MigrationProgress> {
    view.status_as().map_err(|error| wait::unreadable_status(view, &error))
}

/// Formats a migration's phase, with the bytes sent or the server's explanation.
fn describe(progress: &MigrationProgress, explanation: Option<String>) -> String {
    let phase = progress.phase.name();
    match explanation {
        _ if progress.phase == MigrationPhase::Transferring && progress.total_bytes > 0 => {
            format!("{phase}, {} of {}", bytes(progress.sent_bytes), bytes(progress.total_bytes))
        }
        Some(explanation) if progress.phase != MigrationPhase::Transferring => {
            format!("{phase}. {explanation}")
        }
        _ => phase.to_owned(),
    }
}

#[cfg(test)]
mod tests;
