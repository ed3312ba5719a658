//! Findings about the control plane and each of its controllers.

use rempart_api::cluster::{CertificateUse, Replica, ReplicaList, ReplicaReport, ReplicaRole, RootKeyReport};
use rempart_api::installation::{Finding, Urgency};
use rempart_model::message;

use super::{DAY_MS, FindingInputs, GIB, MAX_DATABASE_LAG, add_finding, age, names};

pub(super) fn check_cluster(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    let list = facts.list;
    if let Some(warning) = &list.warning {
        let next = message!(
            "health.start-controllers",
            "Start the controllers that are down; check each with: systemctl status rempart-controller"
        );
        add_finding(findings, Urgency::Now, "no-leader", warning.as_str(), next);
    }
    if let Some(restored) = list.restored.as_ref().filter(|restored| restored.opened_at.is_none()) {
        let awaited = names(&restored.waits_for);
        let message = message!(
            "health.restore-pending",
            "The cluster was restored from a backup and is read-only until these hosts have reported: {awaited}"
        );
        let next = message!(
            "health.restore-pending-fix",
            "Start their agents. For hosts that will not come back: rempart cluster resume --without HOST"
        );
        add_finding(findings, Urgency::Now, "restored", message, next);
    }
    if states_differ(&list.items) {
        let message = message!(
            "health.state-diverged",
            "The controllers have different states: one of them is corrupt."
        );
        add_finding(
            findings,
            Urgency::Now,
            "states-differ",
            message,
            message!("health.state-diverged-fix", "Run rempart cluster status, then check their logs"),
        );
    }
    let mut versions: Vec<&str> = reports(list).map(|own| own.version.as_str()).collect();
    versions.extend(facts.hosts.iter().map(|(.., host)| host.host.agent_version.as_str()));
    versions.retain(|version| !version.is_empty());
    versions.sort_unstable();
    versions.dedup();
    if versions.len() > 1 {
        let message = message!(
            "health.version-skew",
            "Controllers and agents run different versions: {}.",
            versions.join(", ")
        );
        let next = message!(
            "health.version-skew-fix",
            "Finish the upgrade: controllers first, one at a time, then agents"
        );
        add_finding(findings, Urgency::Soon, "versions-differ", message, next);
    }
    if voters(list) < 3 {
        let message = message!(
            "health.too-few-controllers",
            "The cluster has fewer than three controllers: if one fails, no changes can be made."
        );
        add_finding(
            findings,
            Urgency::Note,
            "few-controllers",
            message,
            message!("health.too-few-controllers-fix", "Add controllers: rempart cluster add ID ADDRESS"),
        );
    }
}

pub(super) fn reports(list: &ReplicaList) -> impl Iterator<Item = &ReplicaReport> {
    list.items.iter().filter_map(|replica| replica.status.own.as_ref())
}

fn voters(list: &ReplicaList) -> usize {
    list.items.iter().filter(|replica| votes(replica)).count()
}

fn votes(replica: &Replica) -> bool {
    matches!(replica.status.role, ReplicaRole::Voter | ReplicaRole::Leader)
}

/// Returns whether the controllers' state digests differ at the newest index for which any has one.
fn states_differ(controllers: &[Replica]) -> bool {
    let recorded = || controllers.iter().filter_map(|one| one.status.own.as_ref()?.state_digest.as_ref());
    let last = recorded().map(|recorded| recorded.index).max();
    let mut digests =
        recorded().filter(|recorded| Some(recorded.index) == last).map(|recorded| &recorded.digest);
    digests.next().is_some_and(|first| digests.any(|other| other != first))
}

fn check_root_key(id: u64, report: &RootKeyReport, findings: &mut Vec<Finding>) {
    let Some(why) = &report.failure else { return };
    if report.is_wrapped() {
        let message = message!(
            "health.root-key-locked",
            "Controller {id} could not start again without the recovery kit: {why}."
        );
        let next = message!(
            "health.root-key-locked-fix",
            "Do not restart or upgrade it. Repair the TPM or the key service, or run on its server: rempart-controller root-key wrap"
        );
        add_finding(findings, Urgency::Now, "root-key", message, next);
    } else {
        let message =
            message!("health.root-key-clear", "Controller {id} keeps the root key in clear text: {why}.");
        let next = message!(
            "health.root-key-clear-fix",
            "Run on its server: rempart-controller root-key wrap --kit FILE"
        );
        add_finding(findings, Urgency::Soon, "root-key", message, next);
    }
}

pub(super) fn check_controller(facts: &FindingInputs<'_>, replica: &Replica, findings: &mut Vec<Finding>) {
    let (id, address, status) = (replica.id, &replica.spec.address, &replica.status);
    let replace = message!("health.replace-controller", "rempart cluster replace {id} NEW-ID ADDRESS");
    let Some(own) = &status.own else {
        if votes(replica) {
            let last_seen = status.heard_at.map(|at| format!(", last seen {} ago", age(at, facts.now)));
            let spare = (voters(facts.list).saturating_sub(1)) / 2;
            let silent = facts.list.items.iter().filter(|one| votes(one) && one.status.own.is_none()).count();
            let rest = match spare.checked_sub(silent) {
                None => message!("health.quorum-lost", "No changes can be made until it is back."),
                Some(0) => {
                    message!(
                        "health.quorum-at-risk",
                        "The cluster still has quorum, but if one more controller fails, no changes can be made."
                    )
                }
                Some(_) => message!("health.quorum-held", "The cluster still has quorum."),
            };
            let message = message!(
                "health.controller-unreachable",
                "Controller {id} ({address}) is unreachable{}. {rest}",
                last_seen.unwrap_or_default()
            );
            let next = message!(
                "health.controller-unreachable-fix",
                "On its server: systemctl status rempart-controller. If it is permanently lost: {replace}"
            );
            add_finding(findings, Urgency::Now, "controller-down", message, next);
        }
        return;
    };
    if own.missing_history > 0 {
        let message = message!(
            "health.history-missing",
            "Controller {id} lacks the audit entries and usage records of {} log entries, so it serves no statements or backups.",
            own.missing_history
        );
        let next = message!(
            "health.history-missing-fix",
            "Wait while that number falls. Otherwise search its log for \"audit trail\", and keep the older controllers"
        );
        add_finding(findings, Urgency::Soon, "history-missing", message, next);
    }
    match (&status.waiting_for, votes(replica)) {
        (Some(why), true) => {
            let message = format!("Controller {id} ({address}) needs {why}.");
            add_finding(findings, Urgency::Now, "controller-lost-data", message, replace);
        }
        (Some(why), false) => {
            let message = format!("Controller {id} is waiting for {why}.");
            add_finding(
                findings,
                Urgency::Note,
                "controllers-change",
                message,
                message!("health.see-cluster-status", "Follow the progress with rempart cluster status"),
            );
        }
        (None, _) => {}
    }
    let queued = own.applied_index.unwrap_or(0).saturating_sub(own.flushed_index.unwrap_or(0));
    if queued >= MAX_DATABASE_LAG {
        let message = message!(
            "health.database-lagging",
            "The database of controller {id} is {queued} entries behind. Writes will slow down, then stop."
        );
        let next =
            message!("health.database-lagging-fix", "Check the controller's disk and log on {address}");
        add_finding(findings, Urgency::Now, "database-behind", message, next);
    }
    let Some(server) = &own.machine else { return };
    check_root_key(id, &server.root_key, findings);
    let (free, size) = (server.disk_free_bytes, server.disk_size_bytes);
    let urgency = match () {
        () if free < (size / 20).min(5 * GIB) => Some(Urgency::Now),
        () if free < (size / 10).min(20 * GIB) => Some(Urgency::Soon),
        () => None,
    };
    if let Some(urgency) = urgency {
        let message = message!(
            "health.controller-disk-full",
            "The disk of controller {id} is nearly full: {} MiB of {} MiB free. The controller stops when it is full.",
            free >> 20,
            size >> 20
        );
        let next = message!(
            "health.controller-disk-full-fix",
            "Free up space or enlarge the disk; --audit-days limits the size of the audit trail"
        );
        add_finding(findings, urgency, "controller-disk", message, next);
    }
    for certificate in &server.certificates {
        let left_ms = certificate.not_after.unix_ms() - facts.now.unix_ms();
        let lifetime_ms = certificate.not_after.unix_ms() - certificate.not_before.unix_ms();
        if left_ms > (lifetime_ms / 4).min(14 * DAY_MS) {
            continue;
        }
        let urgency = if left_ms < 2 * DAY_MS { Urgency::Now } else { Urgency::Soon };
        let expiry = format!("expires on {}", certificate.not_after);
        let (message, next) = match certificate.shown_to {
            CertificateUse::Api => (
                message!(
                    "health.api-certificate",
                    "The REST API certificate of controller {id} {expiry}. Clients will reject it after that."
                ),
                message!(
                    "health.api-certificate-fix",
                    "Replace the files in --http-tls-cert and --http-tls-key, then restart the controller"
                ),
            ),
            CertificateUse::Machines | CertificateUse::Unknown => (
                message!(
                    "health.controller-certificate",
                    "The certificate of controller {id} {expiry} and has not been renewed."
                ),
                message!("health.see-log", "Check the controller's log for the cause"),
            ),
        };
        add_finding(findings, urgency, "certificate-ends", message, next);
    }
}
