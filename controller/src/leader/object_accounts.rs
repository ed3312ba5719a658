//! Keeps the object gateway's users in line with the S3 accounts, and checks its health, while this controller is the leader.
//!
//! A changed account is converged at once, and every account once a minute. That also measures its usage, and repairs whatever an
//! operator or a deposed leader has changed at the gateway. Nothing is done while a restored control plane is read-only.

mod schedule;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::future::join;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use rempart_api::Kind;
use rempart_api::object_storage::{AccountUsage, GatewayHealth};
use rempart_model::{
    Command, DesiredAccount, GatewayReport, ObjectStorageCommand, ObjectStorageEvent, State, gateway_user,
};
use tokio::time::{sleep, sleep_until, timeout};
use uuid::Uuid;

use super::pacing::pause_after;
use crate::object_gateway::{GatewayClients, GatewayError};
use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};
use schedule::{Pass, Schedule};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// The time after which even a small change of usage is recorded. Each record closes a usage interval, which is stored for ever.
const USAGE_INTERVAL: Duration = Duration::from_secs(3600);
const MAX_UNKNOWN_ACCOUNTS: usize = 100;

pub(crate) struct AccountReconciler {
    pub(crate) node: Node,
    pub(crate) replica: Replica,
    pub(crate) gateways: GatewayClients,
}

/// The accounts whose last pass failed, each as its name and the cause.
type Failures = Mutex<BTreeMap<Uuid, String>>;

/// Returns the accounts to converge, each with whether the gateway is known to have its last request.
fn desired_accounts(state: &State) -> Vec<(DesiredAccount, bool)> {
    if state.read_only().is_some() {
        return Vec::new();
    }
    let accounts = state.of_kind(Kind::ObjectStorageAccount).filter_map(|account| {
        let is_applied = account.account_detail()?.applied_version == account.resource_version;
        Some((state.desired_account(account)?, is_applied))
    });
    accounts.collect()
}

impl AccountReconciler {
    /// Runs until this controller stops.
    pub(crate) async fn run(self) {
        let lead = async || {
            let failures = Failures::default();
            join(self.watch_gateway(&failures), self.converge_accounts(&failures)).await
        };
        self.node.while_leading(lead).await;
    }

    async fn watch_gateway(&self, failures: &Failures) {
        let version = |state: &State| {
            state.object_gateway().map(|(gateway, _)| (gateway.uid, gateway.resource_version))
        };
        let mut states = self.replica.watch();
        loop {
            let state = self.replica.state();
            let checked = version(&state);
            if let Some(((uid, resource_version), earlier)) = checked.zip(state.gateway_report())
                && state.read_only().is_none()
            {
                let report = Box::pin(self.check_gateway(&state, earlier, failures)).await;
                if report != *earlier {
                    self.record(uid, resource_version, ObjectStorageEvent::Checked(report)).await;
                }
            }
            drop(state);
            let _ = timeout(PROBE_INTERVAL, states.wait_for(|state| version(state) != checked)).await;
        }
    }

    async fn check_gateway(
        &self,
        state: &State,
        earlier: &GatewayReport,
        failures: &Failures,
    ) -> GatewayReport {
        let gateway = match self.gateways.get(state) {
            Ok(gateway) => gateway,
            Err(error) => {
                let problems = vec![format!("The gateway cannot be contacted, because {error}.")];
                return GatewayReport {
                    health: GatewayHealth::Unavailable,
                    problems,
                    ..GatewayReport::default()
                };
            }
        };
        let mut report = gateway.probe(earlier).await;
        report.unknown_accounts.clone_from(&earlier.unknown_accounts);
        if report.health == GatewayHealth::Unavailable {
            return report;
        }
        if let Ok(users) = gateway.account_users().await {
            // An account may have been created or removed during the listing, so it is known if either state has it.
            let later = self.replica.state();
            let accounts =
                [state, &later].into_iter().flat_map(|state| state.of_kind(Kind::ObjectStorageAccount));
            let known: BTreeSet<String> = accounts.map(|account| gateway_user(account.uid)).collect();
            let unknown = users.into_iter().filter(|user| !known.contains(user));
            report.unknown_accounts = unknown.take(MAX_UNKNOWN_ACCOUNTS).collect();
        }
        // Right after an outage, the failures are only those that have not been retried yet.
        if let Some(failure) =
            failures.lock().values().next().filter(|_| earlier.health != GatewayHealth::Unavailable)
        {
            report.problems.push(format!("Some accounts cannot be updated, such as {failure}."));
            report.health = GatewayHealth::Degraded;
        }
        report
    }

    async fn converge_accounts(&self, failures: &Failures) {
        let (mut running, mut schedule) = (FuturesUnordered::new(), Schedule::default());
        let mut read_at = None;
        loop {
            let (began, state) = (Instant::now(), self.replica.state());
            if read_at != Some(state.applied_index()) {
                read_at = Some(state.applied_index());
                failures.lock().retain(|uid, _| state.by_uid(*uid).is_some());
                schedule.update(desired_accounts(&state), began);
            }
            schedule.queue_due(began);
            drop(state);
            let next_round = Instant::now() + pause_after(began.elapsed(), POLL_INTERVAL);
            // Until the next round, each pass that ends makes room for another one.
            loop {
                while let Some(pass) = schedule.start_next() {
                    running.push(self.pass(pass, failures));
                }
                tokio::select! {
                    Some((pass, has_succeeded)) = running.next() => schedule.finish(&pass, has_succeeded, Instant::now()),
                    () = sleep_until(next_round.into()) => break,
                }
            }
        }
    }

    /// Converges one account, records the result if it is news, and returns whether both have succeeded.
    async fn pass(&self, mut pass: Pass, failures: &Failures) -> (Pass, bool) {
        let desired = &pass.desired;
        let event = match self.converge(desired).await {
            Ok(event) => event,
            Err(error) => {
                let failure = format!("{}: {error}", desired.display_name);
                if failures.lock().insert(desired.uid, failure).is_none() {
                    tracing::warn!(account = desired.display_name, %error, "failed to update an account at the object gateway");
                }
                return (pass, false);
            }
        };
        failures.lock().remove(&desired.uid);
        let is_recent = pass.recorded_at.is_some_and(|at| at.elapsed() < USAGE_INTERVAL);
        if !is_news(&self.replica.state(), desired, &event, is_recent) {
            return (pass, true);
        }
        let is_recorded = self.record(desired.uid, desired.resource_version, event).await;
        pass.recorded_at = Some(Instant::now());
        // The published state must show the result before the account is looked at again.
        sleep(POLL_INTERVAL).await;
        (pass, is_recorded)
    }

    async fn converge(&self, desired: &DesiredAccount) -> Result<ObjectStorageEvent, GatewayError> {
        let gateway = self.gateways.get(&self.replica.state())?;
        Box::pin(gateway.converge(desired)).await
    }

    /// Proposes a result, and returns whether it was accepted.
    async fn record(&self, uid: Uuid, resource_version: u64, event: ObjectStorageEvent) -> bool {
        let command = Command::ObjectStorage(Box::new(ObjectStorageCommand { uid, resource_version, event }));
        let outcome = propose_as_system(&self.node, command).await;
        let outcome = outcome
            .inspect_err(|error| tracing::warn!(%error, "failed to record the state of object storage"));
        outcome.is_ok_and(|outcome| outcome.is_ok())
    }
}

/// Returns whether the result of a pass is worth a log entry. `is_recent` says that the last one was made a short time ago.
fn is_news(state: &State, desired: &DesiredAccount, event: &ObjectStorageEvent, is_recent: bool) -> bool {
    let detail = state.by_uid(desired.uid).and_then(|account| account.account_detail());
    let known = detail
        .filter(|detail| detail.applied_version == desired.resource_version)
        .and_then(|detail| detail.usage);
    let (ObjectStorageEvent::Applied(usage), Some(known)) = (event, known) else { return true };
    let shape = |usage: &AccountUsage| (usage.buckets, usage.bytes >= desired.max_bytes);
    let is_large = usage.bytes.abs_diff(known.bytes) > known.bytes / 10;
    *usage != known && (!is_recent || is_large || shape(usage) != shape(&known))
}
