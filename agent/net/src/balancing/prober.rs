//! Runs the health checks of one network, on a thread inside its namespace.
//!
//! The rate and the concurrency are limited for each network. A tenant who asks for more gets longer intervals, and delays nobody
//! else's checks.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, Semaphore, watch};
use tokio::task::AbortHandle;
use tokio::time::{Interval, MissedTickBehavior, sleep};

use super::probe::probe;
use crate::error::{Error, ErrorContext as _};
use crate::kernel::namespace::in_namespace;
use crate::network::HealthCheck;
use crate::network::health::{CheckKey, Health};

/// The shortest time between the starts of two checks in a network.
const PACE: Duration = Duration::from_millis(2);

/// The number of checks in a network that may wait for an answer.
const MAX_IN_FLIGHT: usize = 128;

/// The pause before a retry.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The checks of a network.
pub(super) type CheckTargets = BTreeMap<CheckKey, Arc<HealthCheck>>;

/// The thread that checks the members of a network. It ends when this value is dropped.
#[derive(Debug)]
pub(super) struct Prober(watch::Sender<CheckTargets>);

/// The state that the checks of a network share.
struct Shared<F> {
    pace: Mutex<Interval>,
    in_flight: Semaphore,
    report: F,
}

impl Prober {
    /// Starts a prober in the namespace at `path`. It calls `report` with every result, changed or not.
    pub(super) fn start(
        path: &Path,
        report: impl Fn(CheckKey, Health) + Send + Sync + 'static,
    ) -> Result<Prober, Error> {
        let (targets_tx, targets_rx) = watch::channel(CheckTargets::new());
        let spawn = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            // The new thread inherits the namespace, and so do its sockets.
            let thread = std::thread::Builder::new().name("health-checks".to_owned());
            thread.spawn(move || runtime.block_on(supervise(targets_rx, report)))
        };
        in_namespace(path, || spawn().with_action(|| "start the health checks".to_owned()))?;
        Ok(Prober(targets_tx))
    }

    pub(super) fn set_targets(&self, targets: CheckTargets) {
        self.0.send_replace(targets);
    }
}

/// Keeps one task running for each target. The task of an unchanged target keeps its schedule and its count of failures.
async fn supervise(
    mut targets: watch::Receiver<CheckTargets>,
    report: impl Fn(CheckKey, Health) + Send + Sync + 'static,
) {
    let mut pace = tokio::time::interval(PACE);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let shared =
        Arc::new(Shared { pace: Mutex::new(pace), in_flight: Semaphore::new(MAX_IN_FLIGHT), report });
    let mut tasks: BTreeMap<CheckKey, (Arc<HealthCheck>, AbortHandle)> = BTreeMap::new();
    while targets.changed().await.is_ok() {
        let wanted = targets.borrow_and_update().clone();
        tasks.retain(|target, (check, task)| {
            let is_wanted = wanted.get(target) == Some(check);
            if !is_wanted {
                task.abort();
            }
            is_wanted
        });
        for (target, check) in wanted {
            let start =
                || (check.clone(), tokio::spawn(monitor(target, check, shared.clone())).abort_handle());
            tasks.entry(target).or_insert_with(start);
        }
    }
}

/// Checks one target forever.
async fn monitor(key: CheckKey, check: Arc<HealthCheck>, shared: Arc<Shared<impl Fn(CheckKey, Health)>>) {
    let mut failures = 0_u8;
    loop {
        let permit = shared.in_flight.acquire().await;
        shared.pace.lock().await.tick().await;
        let outcome = probe(key.target, &check).await;
        drop(permit);
        let result = match outcome {
            Ok(health) => {
                failures = if health == Health::Healthy { 0 } else { failures.saturating_add(1) };
                (failures == 0 || failures > check.retries).then_some(health)
            }
            // A fault of this host, such as a lack of file descriptors, says nothing about the member.
            Err(error) => {
                tracing::warn!(member = %key.target, %error, "failed to start a health check; retrying");
                None
            }
        };
        let Some(health) = result else {
            sleep(RETRY_DELAY).await;
            continue;
        };
        (shared.report)(key, health);
        sleep(Duration::from_secs(check.interval_seconds.into())).await;
    }
}
