//! Explains migrations, and the instances and volumes that wait for one.

use rempart_api::migration::{MigrationCause, MigrationOutcome, MigrationPhase};

use super::{MigrationPlan, awaited_change};
use crate::core::explanation::Explanation;
use crate::core::message::Message;
use crate::core::object::{MigrationDetail, Object, Preflight};
use crate::core::state::State;
use crate::storage::volumes::locked;

/// Explains a migration, which only operators can read.
pub(crate) fn explain(state: &State, detail: &MigrationDetail) -> Option<Explanation> {
    let progress = &detail.progress;
    let (source, target) = (&progress.source, &progress.target);
    let stays = || {
        message!(
            "migration.stays",
            "The resource stays on host {source}: {}.",
            progress.failure.as_deref().unwrap_or_default()
        )
    };
    let (reason, message) = match (progress.phase, progress.outcome) {
        (MigrationPhase::Preparing, _) => {
            ("Preparing", message!("migration.preparing", "Host {target} is getting ready."))
        }
        (MigrationPhase::Queued, _) if detail.preflight == Some(Preflight::Requested) => (
            "Preflight",
            message!(
                "migration.preflight",
                "Host {source} is checking the connection, the keys and the target before the guest is shut down."
            ),
        ),
        (MigrationPhase::Queued, _) => (
            "Queued",
            message!(
                "migration.queued",
                "Waiting for {}.",
                state.transfer_blocker(detail).map_or_else(
                    || message!("migration.queued-for-leader", "the leader"),
                    |blocker| blocker.describe(state)
                )
            ),
        ),
        (MigrationPhase::Stopping, _) => {
            ("Stopping", message!("migration.stopping", "The guest is shutting down."))
        }
        (MigrationPhase::Transferring, _) if detail.abort.is_some() => {
            ("Aborting", message!("migration.aborting", "Waiting for host {source} to abort the transfer."))
        }
        (MigrationPhase::Transferring, _) => {
            let (sent, total) = (progress.sent_bytes >> 20, progress.total_bytes >> 20);
            (
                "Transferring",
                message!(
                    "migration.transferring",
                    "Host {source} has sent {sent} of {total} MiB to host {target}."
                ),
            )
        }
        (MigrationPhase::Confirming, _) => (
            "Confirming",
            message!(
                "migration.confirming",
                "Host {target} has taken over. Host {source} keeps its copy until that is confirmed."
            ),
        ),
        (MigrationPhase::CleaningUp, _) if detail.cleaned_up => {
            ("Starting", message!("migration.starting", "The guest is starting again."))
        }
        (MigrationPhase::CleaningUp, Some(MigrationOutcome::Succeeded)) => {
            ("CleaningUp", message!("migration.cleaning-up", "Host {source} is deleting its copy."))
        }
        (MigrationPhase::CleaningUp, _) => (
            "CleaningUp",
            stays().followed_by(message!("migration.cleaning-up", "Host {target} is deleting its copy.")),
        ),
        (MigrationPhase::Finished, Some(MigrationOutcome::Succeeded)) => (
            "GuestLeftOff",
            message!(
                "migration.moved-but",
                "The instance has moved to host {target}, but {}.",
                progress.failure.as_ref()?
            ),
        ),
        (MigrationPhase::Finished, Some(MigrationOutcome::Failed)) => ("MigrationFailed", stays()),
        (MigrationPhase::Finished, _) => ("MigrationCancelled", stays()),
        (MigrationPhase::Unknown, _) => return None,
    };
    Some(Explanation::shared(reason, message))
}

/// Explains an instance or volume that is being migrated, or that waits for a migration.
pub(crate) fn explain_member(state: &State, object: &Object) -> Option<Explanation> {
    let name_of = |member: &Object| Some(state.by_uid(member.incoming()?.migration)?.urn.to_string());
    if let Some(migration) = name_of(object) {
        let message = message!(
            "migration.member",
            "The resource is being moved to another host. Changes to it take effect afterwards."
        );
        return Some(Explanation::new(
            "Migrating",
            &message,
            message.followed_by(message!("migration.see", "See {migration}.")),
        ));
    }
    let (spec, cause) = awaited_change(object)?;
    let message = if cause == MigrationCause::Attachment {
        message!(
            "migration.awaited-volume",
            "A volume is being moved to the instance's host, and is attached when it arrives."
        )
    } else {
        message!(
            "migration.awaited-resize",
            "The instance will be moved to a host with capacity for its new size, and resized there."
        )
    };
    let subject = state.by_uid(spec.resource.parse().ok()?)?;
    if let Some(locked) = locked::explain_obstacle(state, subject) {
        return Some(locked);
    }
    let awaiting = |message: Message, detail: Message| {
        Some(Explanation::new("AwaitingMigration", &message, message!(_, "{message} {detail}")))
    };
    if let Some(migration) = name_of(subject) {
        return awaiting(message, message!("migration.see", "See {migration}."));
    }
    match MigrationPlan::of(state, subject, &spec, cause).and_then(|plan| plan.choose()) {
        Ok(host) => {
            awaiting(message, message!("migration.next-attempt", "The next attempt goes to host {host}."))
        }
        Err(why) if cause == MigrationCause::Attachment && !state.is_finishing_migration(subject.uid) => {
            let message = message!(
                "migration.awaited-volume-blocked",
                "Volume {} cannot be moved to the instance's host. It will be attached as soon as that is possible; check the \
                 volume's state, or detach it.",
                subject.urn.name()
            );
            awaiting(message, message!("migration.blocked", "Blocked: {why}."))
        }
        Err(why) => awaiting(message, message!("migration.blocked", "Blocked: {why}.")),
    }
}
