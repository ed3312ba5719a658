//! Decides when the control plane is backed up to a backup target, and whether the installation would survive its controllers.

use std::sync::Arc;

use rempart_api::Timestamp;
use rempart_api::backup::BackupTargetSpec;
use rempart_api::recovery::{RecoveryStatus, TargetBackupStatus};

use crate::core::answer::{Answer, Outcome};
use crate::core::command::{FetchedKit, RecoveryCommand};
use crate::core::object::Object;
use crate::core::refusal::Refusal;
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// The interval between the backups to a target.
const INTERVAL_MS: u64 = 24 * 60 * 60 * 1000;

impl Tx {
    pub(crate) fn record_recovery(&mut self, command: &RecoveryCommand) -> Outcome {
        let mut recovery = (*self.state.core.recovery).clone();
        match command {
            RecoveryCommand::FetchKit(targets) => {
                recovery.kit = Some(FetchedKit { at: self.now, targets: targets.clone() });
            }
            RecoveryCommand::RequestBackup => {
                if self.state.backup_targets().next().is_none() {
                    return Err(Refusal::conflict(message!(
                        "recovery.no-target",
                        "the installation has no backup target; create one first"
                    )));
                }
                recovery.request_index = self.index;
            }
            RecoveryCommand::Attempted(target, attempt) => {
                let earlier = recovery.attempts.insert(*target, attempt.clone());
                if attempt.newest.is_some() && attempt.newest != earlier.and_then(|earlier| earlier.newest) {
                    self.secure_keys(attempt.request_index);
                }
            }
        }
        recovery.attempts.retain(|target, _| self.state.by_uid(*target).is_some());
        self.state.core.recovery = Arc::new(recovery);
        Ok(Answer::Done)
    }
}

impl State {
    /// Returns the readiness for the loss of all controllers; `None` before the cluster version that records it.
    pub fn recovery_status(&self, now: Timestamp) -> Option<RecoveryStatus> {
        if self.core.version < ClusterVersion::WITH_RECOVERY {
            return None;
        }
        let kit = self.core.recovery.kit.as_ref();
        let is_complete = |kit: &FetchedKit| {
            self.backup_targets().all(|(target, spec)| kit.targets.get(&target.uid) == Some(spec))
        };
        let targets =
            Vec::from_iter(self.backup_targets().map(|(target, spec)| self.target_backups(target, spec)));
        let is_safe = |target: &TargetBackupStatus| {
            !target.is_on_controllers && is_within(target.taken_at, now, 2 * INTERVAL_MS)
        };
        Some(RecoveryStatus {
            kit_fetched_at: kit.map(|kit| kit.at),
            is_kit_current: kit.is_some_and(is_complete),
            has_recent_backup: targets.iter().any(is_safe),
            targets,
        })
    }

    /// Returns the targets that need a backup of the control plane, each with whether it [is pending](TargetBackupStatus::is_pending).
    ///
    /// A restored cluster stores none until it resumes, so that an abandoned restore never becomes the newest backup.
    pub fn due_control_plane_backups(&self, now: Timestamp) -> Vec<(&Object, &BackupTargetSpec, bool)> {
        if self.core.version < ClusterVersion::WITH_RECOVERY || self.read_only().is_some() {
            return Vec::new();
        }
        let due = self.backup_targets().filter_map(|(target, spec)| {
            let status = self.target_backups(target, spec);
            let is_due = status.is_pending
                || status.failure.is_some()
                || !is_within(status.taken_at, now, INTERVAL_MS);
            is_due.then_some((target, spec, status.is_pending))
        });
        due.collect()
    }

    fn target_backups(&self, target: &Object, spec: &BackupTargetSpec) -> TargetBackupStatus {
        let recovery = &self.core.recovery;
        let attempt = recovery.attempts.get(&target.uid);
        let newest = attempt.and_then(|attempt| attempt.newest);
        TargetBackupStatus {
            name: target.urn.name().to_owned(),
            taken_at: newest.map(|backup| backup.taken_at),
            is_on_controllers: newest.is_some_and(|backup| backup.is_on_controllers),
            is_pending: attempt.is_none_or(|attempt| {
                attempt.spec != *spec || attempt.request_index < recovery.request_index
            }),
            failure: attempt.and_then(|attempt| attempt.failure.clone()),
        }
    }
}

/// Compares in both directions, so that a backup from a clock that was far ahead does not stay recent.
fn is_within(at: Option<Timestamp>, now: Timestamp, milliseconds: u64) -> bool {
    at.is_some_and(|at| at.unix_ms().abs_diff(now.unix_ms()) < milliseconds)
}
