//! A host's part in the unfinished migrations, as compiled for its agent.

use rempart_api::migration::{MigrationOutcome, MigrationPhase};
use uuid::Uuid;

use crate::core::object::{Detail, MigrationDetail, Object};
use crate::core::planted::planted;
use crate::core::spec::Spec;
use crate::core::state::State;

/// The instruction to one host of a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MigrationOrder {
    /// Source: prove that the transfer can work, and keep using the members.
    Preflight,
    /// Source: transfer, then hand over or abort.
    Send,
    /// Source: abort, unless it has handed over.
    Abort,
    /// Source: keep the stale copy, and never use it.
    Keep,
    /// Target: accept the transfer, but run nothing.
    Receive,
    /// Target: the source has handed over.
    TakeOver,
    /// Either: delete the copy, because the other host has the resource.
    Discard,
}

/// A host's part in a migration.
#[derive(Debug, Clone, Copy)]
pub struct DesiredMigration<'a> {
    /// Uid of the migration.
    pub uid: Uuid,
    /// The instruction.
    pub order: MigrationOrder,
    /// Whether the host is the source.
    pub is_source: bool,
    /// Hosts, members and mode.
    pub detail: &'a MigrationDetail,
    /// SHA-256 of the other host's public key, by which it is authenticated; empty if it has none or was revoked.
    pub peer_key: &'a str,
    /// The requested bandwidth limit in MiB per second.
    pub bandwidth_mib: Option<u32>,
}

impl State {
    /// Returns the migrations in which `host` has something to do, or a copy to guard.
    pub fn desired_migrations<'a>(
        &'a self,
        host: &'a str,
    ) -> impl Iterator<Item = DesiredMigration<'a>> + 'a {
        self.migrations_of(host).filter_map(move |(object, detail)| {
            let progress = &detail.progress;
            let is_source = progress.source == host;
            let order = match (progress.phase, is_source) {
                // The order lasts until the transfer, because an agent aborts a migration that is no longer listed.
                (MigrationPhase::Queued | MigrationPhase::Stopping, true) if detail.preflight.is_some() => {
                    MigrationOrder::Preflight
                }
                (MigrationPhase::Transferring, true) if detail.abort.is_some() => MigrationOrder::Abort,
                (MigrationPhase::Transferring, false) if detail.source_fenced => MigrationOrder::Discard,
                (MigrationPhase::Transferring, true) => MigrationOrder::Send,
                (MigrationPhase::Transferring, false) if planted("target-runs-before-the-handover") => {
                    MigrationOrder::TakeOver
                }
                (MigrationPhase::Confirming, true) if planted("copy-deleted-before-the-proof") => {
                    MigrationOrder::Discard
                }
                (MigrationPhase::Confirming, true) => MigrationOrder::Keep,
                (MigrationPhase::Confirming, false) => MigrationOrder::TakeOver,
                (MigrationPhase::CleaningUp, _) if detail.host_to_clean_up() == Some(host) => {
                    MigrationOrder::Discard
                }
                // The members were deleted before the target had heard of the handover.
                (MigrationPhase::CleaningUp, false)
                    if progress.outcome == Some(MigrationOutcome::Succeeded) =>
                {
                    MigrationOrder::TakeOver
                }
                (MigrationPhase::CleaningUp | MigrationPhase::Finished, _) | (_, true) => return None,
                (_, false) => MigrationOrder::Receive,
            };
            let peer = self.host_identity(if is_source { &progress.target } else { &progress.source });
            let peer_key = peer.filter(|peer| peer.revoked_at.is_none()).map_or("", |peer| &peer.key_sha256);
            let Spec::Migration(spec) = &object.spec else { return None };
            Some(DesiredMigration {
                uid: object.uid,
                order,
                is_source,
                detail,
                peer_key,
                bandwidth_mib: spec.bandwidth_mib,
            })
        })
    }
}

impl Object {
    /// Makes the incoming placement the actual one. Returns `None` if there is none.
    pub(crate) fn take_incoming_placement(&mut self) -> Option<()> {
        let work = self.work_mut()?;
        let incoming = work.set_incoming(None)?;
        work.bind(incoming.placement.host, incoming.placement.epoch);
        match &mut self.detail {
            Detail::Instance(instance) => instance.epoch = incoming.placement.epoch,
            Detail::Volume(volume) => volume.move_to_pool(incoming.pool),
            _ => {}
        }
        Some(())
    }
}
