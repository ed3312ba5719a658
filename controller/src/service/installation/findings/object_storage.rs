//! Findings about the object gateway and its accounts.

use rempart_api::installation::{Finding, Urgency};
use rempart_api::object_storage::GatewayHealth;
use rempart_api::{Kind, Urn};
use rempart_model::{GatewayReport, State, message};

use super::{DAY_MS, FindingInputs, add_finding, names};

const SHOW_GATEWAY: &str = "rempart object-gateway list -o yaml";

/// The facts about object storage.
#[derive(Default)]
pub(in crate::service::installation) struct ObjectStorageFacts<'a> {
    report: Option<&'a GatewayReport>,
    /// The accounts of deleted tenants that still have buckets.
    abandoned: Vec<&'a Urn>,
    /// The backup targets that are in the Ceph cluster of the volumes.
    shared_targets: Vec<String>,
}

impl ObjectStorageFacts<'_> {
    pub(in crate::service::installation) fn of(state: &State) -> ObjectStorageFacts<'_> {
        let accounts = state.of_kind(Kind::ObjectStorageAccount).filter(|account| {
            let has_buckets = |usage: rempart_api::object_storage::AccountUsage| usage.buckets > 0;
            state.is_abandoned_account(&account.urn)
                && account
                    .account_detail()
                    .is_some_and(|detail| !detail.purges && detail.usage.is_some_and(has_buckets))
        });
        let targets =
            state.of_kind(Kind::BackupTarget).filter(|target| state.shares_ceph_with_volumes(&target.spec));
        ObjectStorageFacts {
            report: state.gateway_report(),
            abandoned: accounts.map(|account| &account.urn).collect(),
            shared_targets: targets.map(|target| target.urn.name().to_owned()).collect(),
        }
    }
}

pub(super) fn check(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    let ObjectStorageFacts { report: Some(report), abandoned, shared_targets } = &facts.object_storage else {
        return;
    };
    let problems = report.problems.join(" ");
    if report.health == GatewayHealth::Unavailable {
        let message = message!("health.s3-unavailable", "Object storage is unavailable. {problems}");
        add_finding(findings, Urgency::Now, "object-gateway", message, SHOW_GATEWAY);
    } else if !problems.is_empty() {
        let message = message!("health.s3-degraded", "Object storage is degraded. {problems}");
        add_finding(findings, Urgency::Soon, "object-gateway", message, SHOW_GATEWAY);
    }
    if report
        .certificate_expires_at
        .is_some_and(|expiry| expiry.unix_ms() - facts.now.unix_ms() < 14 * DAY_MS)
    {
        let message = message!(
            "health.s3-certificate",
            "The certificate of the object gateway expires within 14 days."
        );
        let next = message!("health.s3-certificate-fix", "Renew it on each of the gateway's servers");
        add_finding(findings, Urgency::Soon, "object-gateway", message, next);
    }
    if !report.unknown_accounts.is_empty() {
        let message = message!(
            "health.s3-unknown-accounts",
            "The object gateway has accounts that this installation does not know: {}. They are kept, and not charged.",
            names(&report.unknown_accounts)
        );
        let next = format!("radosgw-admin user info --uid '{}'", report.unknown_accounts[0]);
        add_finding(findings, Urgency::Note, "unknown-s3-accounts", message, next);
    }
    if let Some(first) = abandoned.first() {
        let all = abandoned.iter().map(|urn| format!("{}/{}/{}", urn.tenant(), urn.workspace(), urn.name()));
        let message = message!(
            "health.s3-abandoned",
            "The deletion of tenants waits for S3 accounts that still have buckets: {}. A purge deletes their objects for good.",
            names(&Vec::from_iter(all))
        );
        let next = format!(
            "rempart s3 purge {} --tenant {} --workspace {}",
            first.name(),
            first.tenant(),
            first.workspace()
        );
        add_finding(findings, Urgency::Soon, "abandoned-s3-accounts", message, next);
    }
    if !shared_targets.is_empty() {
        let message = message!(
            "health.s3-same-ceph",
            "These backup targets are in the same Ceph cluster as the volumes, and would be lost with them: {}.",
            names(shared_targets)
        );
        let next = message!("health.s3-same-ceph-fix", "Add a backup target at another site");
        add_finding(findings, Urgency::Note, "backups-in-same-ceph", message, next);
    }
}
