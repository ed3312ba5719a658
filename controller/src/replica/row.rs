//! Builds the Postgres rows for objects, for usage records and for the audit trail.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::Kind;
use rempart_api::access::{CredentialKind, SecondFactorRule};
use rempart_api::session::SessionClient;
use rempart_api::user::SUBJECT_PREFIX;
use rempart_model::{
    AccessCommand, ApplyResult, AuditCommand, BatchOrigin, BatchStep, BillingCommand, ClusterVersion,
    Command, Envelope, FailoverStep, MemberEvent, NetworkCommand, Object, RefusedCall, ReplicaIntent,
    SessionCommand, State, UserEvent, audit_changes, audit_fields,
};

use super::outcome::RecordedOutcome;
use super::to_text;
use crate::store::{AuditRow, ResourceRow, UsageKey, UsageRow};

pub(super) fn row_of(object: &Object) -> ResourceRow {
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    ResourceRow {
        urn: object.urn.clone(),
        uid: object.uid,
        resource_version: signed(object.resource_version),
        changed_index: signed(object.changed_index),
        created_at_ms: object.created_at.unix_ms(),
        modified_at_ms: object.modified_at.unix_ms(),
        deleted_at_ms: object.deleted_at.map(|at| at.unix_ms()),
        body: to_text(object),
    }
}

/// Returns the rows for the usage intervals that an entry has closed.
pub(super) fn usage_rows(index: u64, applied: &ApplyResult) -> impl Iterator<Item = UsageRow> {
    applied.usage.iter().zip(0..).map(move |(record, ordinal)| UsageRow {
        key: UsageKey { ordinal, ..UsageKey::first_of(index) },
        tenant_uid: record.tenant_uid,
        uid: record.uid,
        from_ms: record.from.unix_ms(),
        to_ms: record.to.unix_ms(),
        body: to_text(record),
    })
}

/// Maximum number of overdue objects named in one audit row. Each object's own row records its expiry.
const MAX_EXPIRED_LISTED: usize = 16;

/// Returns the audit rows for an entry. A batch has one for its workflow and one for each step.
pub(super) fn audit_rows(
    index: u64,
    envelope: &Envelope,
    applied: &ApplyResult,
    state: &State,
) -> Vec<AuditRow> {
    let (outcome, at_ms) = (&applied.outcome, state.core().clock.unix_ms());
    let log_index = i64::try_from(index).unwrap_or(i64::MAX);
    let mut actions: Vec<(&str, String)> = match &envelope.command {
        Command::Audit(command) if outcome.is_ok() => {
            return rows_about_the_trail(log_index, envelope, command, state);
        }
        // A refused batch changed nothing, and is planned again.
        Command::Batch(_) if outcome.is_err() => Vec::new(),
        Command::Batch(batch) => {
            let workflow = match &batch.origin {
                BatchOrigin::Workflow { name, urn } => Some((name.as_str(), urn)),
                BatchOrigin::Client | BatchOrigin::Composite(_) => None,
            };
            let workflow = workflow.map(|(name, urn)| (name, urn.to_string()));
            let steps = batch.steps.iter().map(|step| (step.action(), subject_of(step, state)));
            workflow.clone().into_iter().chain(steps.filter(|step| Some(step) != workflow.as_ref())).collect()
        }
        // The tenants in which an account has permissions learn of everything that gives it to someone without a passkey.
        Command::User(command)
            if outcome.is_ok()
                && matches!(
                    command.event,
                    UserEvent::Invite { .. } | UserEvent::Accept { .. } | UserEvent::Recover { .. }
                ) =>
        {
            let (action, subject) = (command.event.name(), format!("{SUBJECT_PREFIX}{}", command.urn.name()));
            let of_tenants =
                state.tenants_of_user(&command.urn).map(|tenant| (action, format!("{subject}: {tenant}")));
            std::iter::once((action, command.urn.to_string())).chain(of_tenants).collect()
        }
        Command::Member(command) => {
            let (action, subject) = match &command.event {
                MemberEvent::Onboard { account, .. } => ("onboard", account.subject()),
                MemberEvent::Invite { account, .. } => ("invite-member", account.subject()),
                MemberEvent::Join { .. } => ("join-tenant", envelope.actor.clone()),
                MemberEvent::Remove { subject, .. } => ("remove-member", subject.clone()),
            };
            // The rows of the written resources show auditors which role or quota was given.
            let written = applied.changes.iter().map(|change| {
                (if change.after.is_some() { "put" } else { "delete" }, change.urn.to_string())
            });
            std::iter::once((action, format!("{subject}: {}", command.tenant))).chain(written).collect()
        }
        Command::Access(command) => access_actions(command),
        command => action_of(command).into_iter().collect(),
    };
    if !actions.is_empty() && state.core().version >= ClusterVersion::WITH_AUDITED_VALUES {
        let revocations = further_grant_changes(&actions, applied);
        actions.extend(revocations);
    }
    let changed: BTreeMap<_, _> = match outcome {
        Ok(_) if !actions.is_empty() => {
            applied.changes.iter().map(|change| (change.urn.to_string(), change)).collect()
        }
        _ => BTreeMap::new(),
    };
    // A workflow and its steps can have the same subject. Its values are in the first of those rows.
    let mut described = BTreeSet::new();
    let row = |((action, subject), ordinal): ((&str, String), i32)| {
        // A tenant gets the copies of an account's event merely by naming that account, and must not learn where its person is.
        let is_copy = matches!(envelope.command, Command::User(_)) && ordinal > 0;
        let mut recorded = RecordedOutcome::new(outcome, envelope.address.filter(|_| !is_copy));
        recorded.reserve_reason(state, &subject);
        if let Some(change) = changed.get(&subject) {
            let (before, after) = (change.before.as_deref(), change.after.as_deref());
            if let ("put", Some(after)) = (action, after) {
                recorded.changes = audit_changes(state, before, after);
            }
            if described.insert(&change.urn) {
                recorded.set_fields(&change.urn, audit_fields(state, before, after));
            }
        }
        AuditRow {
            log_index,
            ordinal,
            at_ms,
            request_id: envelope.request_id,
            actor: envelope.actor.clone(),
            action: action.to_owned(),
            outcome: to_text(&recorded),
            subject,
        }
    };
    actions.into_iter().zip(0..).map(row).collect()
}

/// Returns the actions for the roles and assignments that a request has changed without naming them, as the deletion of a workspace does.
fn further_grant_changes(actions: &[(&str, String)], applied: &ApplyResult) -> Vec<(&'static str, String)> {
    let grants = applied
        .changes
        .iter()
        .filter(|change| matches!(change.urn.kind(), Kind::Role | Kind::RoleAssignment));
    let changed = grants.filter_map(|change| match (change.before.as_ref()?, &change.after) {
        (_, None) => Some(("delete", change.urn.to_string())),
        (before, Some(after)) => (before.spec != after.spec).then(|| ("put", change.urn.to_string())),
    });
    changed.filter(|(_, subject)| actions.iter().all(|(_, named)| named != subject)).collect()
}

/// Returns the subject of a step of a batch.
fn subject_of(step: &BatchStep, state: &State) -> String {
    match step {
        _ if state.core().version < ClusterVersion::WITH_LIMITED_KEYS => step.urn().to_string(),
        BatchStep::AddAccessKey { urn, key, limits: Some(limits) } => {
            format!("key {}, {key}: {urn}", limits.name)
        }
        BatchStep::AddAccessKey { urn, key, .. } | BatchStep::RevokeAccessKey { urn, key } => {
            format!("key {key}: {urn}")
        }
        _ => step.urn().to_string(),
    }
}

/// Returns the rows that a controller has asked for.
fn rows_about_the_trail(
    log_index: i64,
    envelope: &Envelope,
    command: &AuditCommand,
    state: &State,
) -> Vec<AuditRow> {
    let at_ms = state.core().clock.unix_ms();
    match command {
        AuditCommand::Refused(calls) => {
            let outcome_of = |call: &RefusedCall| {
                let mut recorded = RecordedOutcome::of_refused_call(call);
                recorded.reserve_reason(state, &call.subject);
                to_text(&recorded)
            };
            let row = |(call, ordinal): (&RefusedCall, i32)| AuditRow {
                log_index,
                ordinal,
                at_ms,
                request_id: call.request_id,
                actor: call.actor.clone(),
                action: call.action.clone(),
                subject: call.subject.clone(),
                outcome: outcome_of(call),
            };
            // A request that has reached the log already has its own row.
            calls.iter().filter(|call| state.answer_to(call.request_id).is_none()).zip(0..).map(row).collect()
        }
        AuditCommand::Checkpoint(checkpoint, tree) => vec![AuditRow {
            log_index,
            ordinal: 0,
            at_ms,
            request_id: envelope.request_id,
            actor: envelope.actor.clone(),
            action: AuditRow::CHECKPOINT.to_owned(),
            subject: format!("{} entries", tree.size),
            outcome: format!(r#"{{"accepted":true,"checkpoint":{}}}"#, to_text(checkpoint)),
        }],
        AuditCommand::Bucket(call) => vec![AuditRow {
            log_index,
            ordinal: 0,
            at_ms,
            request_id: call.request_id,
            actor: call.actor.clone(),
            action: call.action.clone(),
            subject: format!("bucket {}: {}", call.bucket, call.account),
            outcome: to_text(&RecordedOutcome::accepted(call.address)),
        }],
        AuditCommand::Stream(_) => Vec::new(),
    }
}

/// Returns the action and subject of a single command. Routine host reports have none: they are observations, not actions.
fn action_of(command: &Command) -> Option<(&'static str, String)> {
    Some(match command {
        Command::Found(founding) => ("found", founding.cluster_id.to_string()),
        Command::Put(put) | Command::Create(put) => ("put", put.urn.to_string()),
        Command::Delete(delete) => ("delete", delete.urn.to_string()),
        Command::Power(power) => match power.action {
            rempart_model::PowerAction::Start => ("start", power.urn.to_string()),
            rempart_model::PowerAction::Stop => ("stop", power.urn.to_string()),
            rempart_model::PowerAction::Restart => ("restart", power.urn.to_string()),
        },
        Command::Revert(revert) => ("restore", revert.urn.to_string()),
        Command::Unlock(unlock) => ("unlock", unlock.urn.to_string()),
        Command::Model(command) => match command.detail {
            rempart_model::ModelDetail::Awaited { .. } => return None,
            rempart_model::ModelDetail::Stored(_) => ("fill", command.urn.to_string()),
            rempart_model::ModelDetail::Failed(_) => ("download-failed", command.urn.to_string()),
        },
        Command::Download(command) => match command.event {
            rempart_model::DownloadEvent::Due | rempart_model::DownloadEvent::Received(_) => return None,
            rempart_model::DownloadEvent::Stored { .. } => ("download", command.urn.to_string()),
            rempart_model::DownloadEvent::Failed(_) => ("download-failed", command.urn.to_string()),
        },
        Command::User(command) => (command.event.name(), command.urn.to_string()),
        Command::Session(command) => session_action(command),
        Command::Fill(fill) => ("fill", fill.urn.to_string()),
        Command::Enrol(enrol) => ("enrol", enrol.host.clone()),
        Command::Redeem(redeem) => {
            let target = redeem.urn.as_ref().map(|urn| format!(": {urn}")).unwrap_or_default();
            ("redeem", format!("{}{target}", redeem.purpose))
        }
        Command::Host(host) => match host.action {
            rempart_model::HostAction::Cordon => ("cordon", host.urn.to_string()),
            rempart_model::HostAction::Uncordon => ("uncordon", host.urn.to_string()),
            rempart_model::HostAction::Revoke => ("revoke", host.urn.to_string()),
            rempart_model::HostAction::Drain(_) => ("drain", host.urn.to_string()),
            rempart_model::HostAction::Fence => ("fence", host.urn.to_string()),
            rempart_model::HostAction::PowerOff => ("power-off", host.urn.to_string()),
            rempart_model::HostAction::Recover => ("recover", host.urn.to_string()),
        },
        Command::Failover(command) => {
            let host = rempart_api::Urn::global(Kind::Host, &command.host).to_string();
            match &command.step {
                FailoverStep::Fence(_) => ("fence", host),
                FailoverStep::Blocklisted { .. } => ("blocklist", host),
                FailoverStep::Evacuate { urn, recovery: false, .. } => ("fail-over", urn.to_string()),
                FailoverStep::Evacuate { urn, recovery: true, .. } => ("recover", urn.to_string()),
                FailoverStep::PoweredOff(_) => ("confirm-off", host),
                FailoverStep::Lift => ("unfence", host),
                FailoverStep::CephRevoked { trouble: None, .. } => ("revoke-in-ceph", host),
                FailoverStep::CephRevoked { .. }
                | FailoverStep::Lifted(_)
                | FailoverStep::Obstructed(..)
                | FailoverStep::BmcChecked { .. } => {
                    return None;
                }
            }
        }
        Command::Migration(command) => match &**command {
            rempart_model::MigrationCommand::Create(put, _) => ("put", put.urn.to_string()),
            rempart_model::MigrationCommand::Cancel(urn) => ("cancel", urn.to_string()),
            rempart_model::MigrationCommand::ShutDown(uid)
            | rempart_model::MigrationCommand::ShutDownBecause(uid, _) => ("shut-down", uid.to_string()),
            rempart_model::MigrationCommand::Advance(_) | rempart_model::MigrationCommand::Report { .. } => {
                return None;
            }
        },
        Command::Instance(command) => (command.action.name(), command.urn.to_string()),
        Command::Place(place) => ("place", place.uid.to_string()),
        Command::Capture(capture) => ("capture", capture.image.to_string()),
        Command::WindDown(command) => ("wind-down", command.tenant.clone()),
        Command::Replica(command) => {
            let action = match &command.intent {
                ReplicaIntent::Join { .. } => "join",
                ReplicaIntent::Leave => "leave",
            };
            (action, format!("controller {}", command.replica_id))
        }
        Command::Orphan(order) => (order.action.name(), format!("{}/{}", order.host, order.uid)),
        Command::Release(release) => ("release", format!("{}/{}", release.host, release.uid)),
        Command::Adopt(adopt) => {
            let name = adopt.urn.as_ref().map(|urn| format!(" as {urn}")).unwrap_or_default();
            ("adopt", format!("{}/{}{name}", adopt.host, adopt.uid))
        }
        Command::Expire(expire) => {
            let some = expire
                .objects
                .iter()
                .take(MAX_EXPIRED_LISTED)
                .map(|one| format!("{} {}", one.step.info().name, one.uid));
            let some = some.collect::<Vec<_>>().join(", ");
            let more = expire.objects.len().saturating_sub(MAX_EXPIRED_LISTED);
            ("expire", if more > 0 { format!("{some} and {more} more") } else { some })
        }
        Command::HostUnreachable(host) => ("host-unreachable", host.host.clone()),
        Command::Billing(BillingCommand::Close { month, unobserved }) => {
            let decision =
                unobserved.map(|treatment| format!(", unobserved periods: {}", to_text(&treatment)));
            ("close", format!("month {month}{}", decision.unwrap_or_default()))
        }
        Command::Upgrade(upgrade) => ("upgrade", format!("cluster version {}", upgrade.version)),
        Command::Compare(compare) => ("compare", compare.host.clone()),
        Command::Resume(resume) if resume.without.is_empty() => ("resume", "cluster".to_owned()),
        Command::Resume(resume) => ("resume", format!("cluster without {}", resume.without.join(", "))),
        Command::Network(command) => match &**command {
            NetworkCommand::Check => ("check", "network".to_owned()),
            NetworkCommand::Change(change) => {
                ("put", format!("network policy {}", serde_json::json!(change)))
            }
            _ => return None,
        },
        Command::Recovery(command) => match &**command {
            rempart_model::RecoveryCommand::FetchKit(_) => ("fetch-recovery-kit", "cluster".to_owned()),
            rempart_model::RecoveryCommand::RequestBackup => ("back-up", "cluster".to_owned()),
            rempart_model::RecoveryCommand::Attempted(..) => return None,
        },
        Command::WorkspaceKey(command) => (command.event.action()?, command.urn.to_string()),
        Command::Billing(BillingCommand::Tick)
        | Command::Schedule(_)
        | Command::Notification(_)
        | Command::ObjectStorage(_)
        | Command::Audit(_)
        | Command::HostAddresses(_)
        | Command::HostSeen(_)
        | Command::Report(_)
        | Command::Backup(_)
        | Command::Batch(_)
        | Command::Member(_)
        | Command::Access(_)
        | Command::Digest(_) => return None,
    })
}

fn access_actions(command: &AccessCommand) -> Vec<(&'static str, String)> {
    match command {
        AccessCommand::Require { urn, rule } => {
            let action = match rule {
                SecondFactorRule::Nobody => "waive-second-factor",
                SecondFactorRule::Operators => "require-second-factor-of-operators",
                SecondFactorRule::Everyone => "require-second-factor",
            };
            vec![(action, urn.to_string())]
        }
        AccessCommand::Used(uses) => uses
            .iter()
            .filter(|used| used.credential == CredentialKind::EmergencyToken)
            .map(|used| ("accept-emergency-token", used.subject.clone()))
            .collect(),
    }
}

fn session_action(command: &SessionCommand) -> (&'static str, String) {
    match command {
        SessionCommand::Start(new) if new.spec.client == SessionClient::Cli => {
            ("approve-login", format!("session {}", new.id))
        }
        SessionCommand::Start(new) => ("sign-in", format!("session {}", new.id)),
        SessionCommand::End(id) => ("sign-out", format!("session {id}")),
        SessionCommand::EndOthers(_) => ("sign-out", "other sessions".to_owned()),
    }
}
