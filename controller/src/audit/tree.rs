//! Signs the audit trail, and serves its leaves.
//!
//! A controller reads the rows since the last checkpoint from its Postgres, adds them to the Merkle tree, and writes the signed result to
//! the log. So `apply` hashes nothing, and the state holds only the last tree. Each checkpoint also becomes a row, with the tree that it
//! started from; a verification can therefore begin after the rows that the retention has deleted.

use std::sync::Arc;

use rempart_api::audit::tree::{AuditCheckpoint, CompactTree, LeafPage, TreeItem, TreeStatus};
use rempart_model::{AuditCommand, Object, State};
use rempart_transparency_log::{Hash, Signer, Tree};

use super::{AuditTrail, StoredOutcome, leaf};
use crate::pki::Sealer;
use crate::replica::{Replica, now};
use crate::service::{Fault, Service, ServiceError};
use crate::store::{AuditHistory, AuditRow};

const PAGE_ROWS: u32 = 2000;

/// The Merkle tree over this controller's audit trail. Cheap to clone.
#[derive(Clone)]
pub struct AuditTree {
    trail: AuditTrail,
    service: Service,
    replica: Replica,
    signer: Arc<Signer>,
    /// The name of the key, which is also the start of each origin.
    name: String,
}

/// Returns the checkpoint that a row holds, if any.
fn checkpoint_in(row: &AuditRow) -> Option<AuditCheckpoint> {
    (row.action == AuditRow::CHECKPOINT).then(|| StoredOutcome::of(row).checkpoint).flatten()
}

/// Returns whether a row is in the tree. Each controller writes its own markers of trimmed rows.
fn is_leaf(row: &AuditRow) -> bool {
    row.action != AuditRow::TRIMMED && checkpoint_in(row).is_none()
}

/// Returns whether a row is about `tenant`, by the rule of [`crate::store::AuditSearch::tenant`], and not about an earlier namesake.
fn is_about(row: &AuditRow, tenant: &Object) -> bool {
    row.at_ms >= tenant.created_at.unix_ms()
        && row.subject.split('/').skip(2).take(2).eq(["tenants", tenant.urn.name()])
}

impl AuditTrail {
    /// Returns the first rows from log index `from` up to `last`.
    pub(crate) async fn rows(&self, from: u64, last: u64, count: u32) -> Result<AuditHistory, ServiceError> {
        let history = self.store.history(from..=last, count).await?;
        // There is none while those rows are still being fetched from another controller.
        history.ok_or(ServiceError::Fault(Fault::HistoryMissing))
    }

    /// Returns the last log index of `state`, once Postgres has it.
    async fn last_index(&self, state: &State) -> Result<u64, ServiceError> {
        let index = state.applied_index();
        if self.catch_up(index).await { Ok(index) } else { Err(ServiceError::Fault(Fault::store_stalled())) }
    }
}

impl AuditTree {
    /// Creates the tree of the cluster with this id.
    pub fn new(
        trail: AuditTrail,
        service: Service,
        replica: Replica,
        cluster_id: uuid::Uuid,
        sealer: &Sealer,
    ) -> AuditTree {
        let name = format!("rempart/{cluster_id}");
        AuditTree {
            trail,
            service,
            replica,
            signer: Arc::new(Signer::new(name.clone(), sealer.checkpoint_seed())),
            name,
        }
    }

    /// Makes sure that a checkpoint covers all entries of `state`.
    ///
    /// # Errors
    /// A control plane fault.
    pub async fn sign(&self, mut state: Arc<State>) -> Result<(), ServiceError> {
        let last = self.trail.last_index(&state).await?;
        while let Some(command) = self.next_checkpoint(&state, last).await? {
            match self.service.record_audit(command).await {
                // Another controller has signed meanwhile, so this one continues from there.
                Err(ServiceError::Refused(_)) => {
                    let mut states = self.replica.watch();
                    let newer =
                        states.wait_for(|newer| newer.core().audit.tree != state.core().audit.tree).await;
                    state = newer.map_err(|_| ServiceError::Fault(Fault::Behind))?.clone();
                }
                result => return result,
            }
        }
        Ok(())
    }

    /// Returns the checkpoint for the unsigned entries up to `last`; `None` if there are none.
    async fn next_checkpoint(&self, state: &State, last: u64) -> Result<Option<AuditCommand>, ServiceError> {
        let audit = &state.core().audit;
        let mut tree = Tree::from_parts(audit.tree.size, &audit.tree.subtrees).ok_or_else(|| {
            ServiceError::Fault(Fault::Internal("the stored audit tree is malformed".to_owned()))
        })?;
        let (mut from, mut first_index) = (audit.end_index(), None);
        while from <= last {
            let page = self.trail.rows(from, last, PAGE_ROWS).await?;
            // The retention has overtaken the first checkpoint, which then covers only what is left.
            if page.trimmed && audit.checkpoint.is_none() {
                (tree, first_index) = (Tree::default(), None);
            }
            for row in page.rows.iter().filter(|row| is_leaf(row)) {
                first_index.get_or_insert(row.log_index.unsigned_abs());
                tree.push(Hash::of_leaf(&leaf(row, &self.trail.values_key)));
            }
            from = page.complete_to + 1;
        }
        // A restore forks the history, and one origin must never sign two of them.
        let origin = format!("{}/{}", self.name, state.core().incarnation);
        Ok(first_index.map(|first_index| {
            let note = self.signer.sign(origin, &tree);
            let checkpoint =
                AuditCheckpoint { at: now(), start: audit.tree.clone(), first_index, end_index: from, note };
            AuditCommand::Checkpoint(checkpoint, CompactTree { size: tree.size(), subtrees: tree.subtrees() })
        }))
    }

    /// Returns the newest checkpoint, and the earliest point from log index `from` on at which a verification can begin.
    ///
    /// # Errors
    /// A control plane fault.
    pub async fn status(
        &self,
        state: &State,
        from: u64,
        for_operator: bool,
    ) -> Result<TreeStatus, ServiceError> {
        let (last, audit) = (self.trail.last_index(state).await?, &state.core().audit);
        let oldest = self.trail.rows(0, last, 1).await?.rows;
        let kept_from = oldest
            .iter()
            .rfind(|row| row.action == AuditRow::TRIMMED)
            .map_or(0, |row| row.log_index.unsigned_abs() + 1);
        let mut status = TreeStatus {
            key: self.signer.verifier().to_string(),
            checkpoint: audit.checkpoint.clone(),
            first_index: audit.first_index,
            end_index: last + 1,
            stream: for_operator.then(|| audit.stream.clone()),
            ..TreeStatus::default()
        };
        let wanted = from.max(kept_from);
        if wanted > audit.first_index {
            let rows = self.trail.store.checkpoint_rows(wanted).await?;
            let next =
                rows.iter().filter_map(checkpoint_in).find(|checkpoint| checkpoint.first_index >= wanted);
            (status.start, status.first_index) = next.map_or_else(
                || (audit.tree.clone(), audit.end_index()),
                |next| (next.start, next.first_index),
            );
            status.trimmed = kept_from > from && status.start.size > 0;
        }
        Ok(status)
    }

    /// Returns the entries from log index `from` on. For a `tenant`, those of others are only hashes.
    ///
    /// # Errors
    /// A control plane fault.
    pub async fn leaves(
        &self,
        state: &State,
        from: u64,
        tenant: Option<&Object>,
    ) -> Result<LeafPage, ServiceError> {
        let last = self.trail.last_index(state).await?;
        if from > last {
            return Ok(LeafPage { items: Vec::new(), next: from });
        }
        let page = self.trail.rows(from, last, PAGE_ROWS).await?;
        let item = |row: &AuditRow| {
            let mut item = TreeItem {
                index: row.log_index.unsigned_abs(),
                checkpoint: checkpoint_in(row),
                ..TreeItem::default()
            };
            match is_leaf(row).then(|| leaf(row, &self.trail.values_key)) {
                Some(leaf) if tenant.is_none_or(|tenant| is_about(row, tenant)) => item.leaf = Some(leaf),
                leaf => item.hash = leaf.map(|leaf| Hash::of_leaf(&leaf).to_string()),
            }
            item
        };
        let items = page.rows.iter().filter(|row| row.action != AuditRow::TRIMMED).map(item).collect();
        Ok(LeafPage { items, next: page.complete_to + 1 })
    }
}
