//! Findings on the installation's ability to survive the loss of its controllers.

use rempart_api::installation::{Finding, Urgency};
use rempart_api::recovery::RecoveryStatus;
use rempart_model::message;

use super::{FindingInputs, add_finding};

const BACKUP: &str = "control-plane-backup";

pub(super) fn check(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    let Some(recovery) = facts.recovery else { return };
    check_backups(recovery, findings);
    if recovery.is_kit_current {
        return;
    }
    let message = match recovery.kit_fetched_at {
        None => message!(
            "health.kit-missing",
            "No operator has fetched the recovery kit. Without it, no backup can be read after the controllers are lost."
        ),
        Some(_) => message!(
            "health.kit-outdated",
            "A backup target was added or changed after the recovery kit was fetched."
        ),
    };
    let next = message!(
        "health.kit-fix",
        "Run rempart cluster recovery-kit --to FILE, and keep that file away from these servers"
    );
    add_finding(findings, Urgency::Soon, "recovery-kit", message, next);
}

fn check_backups(recovery: &RecoveryStatus, findings: &mut Vec<Finding>) {
    let mut has_failure = false;
    for target in &recovery.targets {
        let Some(failure) = &target.failure else { continue };
        has_failure = true;
        let message = message!(
            "health.control-plane-backup-failed",
            "The backup of the control plane to the backup target {} is incomplete: {failure}.",
            &target.name
        );
        let next = message!(
            "health.control-plane-backup-failed-fix",
            "It is retried automatically. To retry at once: rempart cluster backup"
        );
        add_finding(findings, Urgency::Soon, BACKUP, message, next);
    }
    if recovery.has_recent_backup {
        return;
    }
    let create_target = message!(
        "health.backup-target-fix",
        "Create a backup target in an S3 bucket or on a network share at another site"
    );
    if recovery.targets.is_empty() {
        let message = message!(
            "health.no-backup-target",
            "The control plane and its keys are not backed up, because there is no backup target."
        );
        add_finding(findings, Urgency::Soon, BACKUP, message, create_target);
    } else if recovery.targets.iter().all(|target| target.is_on_controllers) {
        let message = message!(
            "health.backups-on-controllers",
            "The backups of the control plane are on the installation's own servers, and would be lost with them."
        );
        add_finding(findings, Urgency::Soon, BACKUP, message, create_target);
    } else if !has_failure {
        let message = message!(
            "health.control-plane-backup-old",
            "The control plane has no backup from the last two days."
        );
        let next = message!("health.control-plane-backup-old-fix", "Run rempart cluster backup");
        add_finding(findings, Urgency::Soon, BACKUP, message, next);
    }
}
