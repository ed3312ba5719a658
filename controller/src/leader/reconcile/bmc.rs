//! Checks the BMCs of running hosts, so that a wrong setting is reported before a failover needs it, and powers failed hosts off.

mod error;
mod pinning;
mod redfish;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use rempart_api::{Kind, Timestamp, Urn};
use rempart_model::workflow::Secrets;
use rempart_model::{Detail, FailoverStep, HostDetail, Object, PowerOffCause, Spec, State};
use tokio::time::{Instant, MissedTickBehavior};

use super::failover::{is_dead, propose};
use super::liveness::Liveness;
use crate::fleet::Fleet;
use crate::raft::Node;
use crate::replica::Replica;
use error::BmcError;
use redfish::Bmc;

const TICK: Duration = Duration::from_millis(500);
const CHECK_INTERVAL: Duration = Duration::from_secs(3600);
const CHECK_RETRY: Duration = Duration::from_secs(60);
const POWER_OFF_RETRY: Duration = Duration::from_secs(10);

/// The work for one host's BMC.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Task {
    Check,
    /// The power-off of a host that has been unreachable since this time.
    PowerOff(PowerOffCause, Timestamp),
}

/// The last task for a host's BMC.
struct Attempt {
    task: Task,
    /// The resource version of the host.
    version: u64,
    /// The time of the repetition; `None` while the task runs.
    next: Option<Instant>,
}

/// Returns the task that is due for a host: at once if the task or the host's spec is new, and otherwise after its delay.
fn due_task(state: &State, host: &Object, last: Option<&Attempt>) -> Option<Task> {
    let Detail::Host(detail) = &host.detail else { return None };
    let is_refused = detail.bmc.as_ref()?.trouble.as_deref().is_some_and(BmcError::is_refusal);
    let task = match detail.reachable {
        true => Task::Check,
        false => Task::PowerOff(state.power_off_cause(host.urn.name())?, detail.since?),
    };
    let is_due = match last {
        Some(Attempt { next: None, .. }) => false,
        // Repeated logins would keep the account locked. Each failure of the host is worth one more, and an operator's request
        // clears the refusal.
        _ if is_refused => task != Task::Check && last.is_none_or(|last| last.task != task),
        Some(last) => {
            (last.task, last.version) != (task, host.resource_version) || last.next <= Some(Instant::now())
        }
        None => true,
    };
    is_due.then_some(task)
}

/// One leadership's work with BMCs.
struct Bmcs<'a> {
    node: &'a Node,
    replica: &'a Replica,
    fleet: &'a Fleet,
    secrets: &'a (dyn Secrets + Send + Sync),
    liveness: Liveness<'a>,
}

/// Runs one task at a time for each host.
pub(super) async fn run(
    node: &Node,
    replica: &Replica,
    fleet: &Fleet,
    secrets: &(dyn Secrets + Send + Sync),
) {
    let bmcs = &Bmcs { node, replica, fleet, secrets, liveness: Liveness::new(replica, fleet) };
    let mut last: BTreeMap<Urn, Attempt> = BTreeMap::new();
    let mut tasks = FuturesUnordered::new();
    let mut tick = tokio::time::interval(TICK);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            Some((urn, delay)) = tasks.next() => match delay {
                Some(delay) => _ = last.entry(urn).and_modify(|attempt| attempt.next = Some(Instant::now() + delay)),
                None => _ = last.remove(&urn),
            },
            _ = tick.tick() => {
                let state = replica.state();
                for host in state.of_kind(Kind::Host) {
                    let Some(task) = due_task(&state, host, last.get(&host.urn)) else { continue };
                    last.insert(host.urn.clone(), Attempt { task, version: host.resource_version, next: None });
                    let host = Arc::clone(host);
                    tasks.push(async move { (host.urn.clone(), bmcs.perform(&host, task).await) });
                }
            }
        }
    }
}

impl Bmcs<'_> {
    /// Carries out a task and records its result. Returns the delay before it is repeated, or `None` if it was called off.
    async fn perform(&self, host: &Object, task: Task) -> Option<Duration> {
        let (name, Detail::Host(detail)) = (host.urn.name(), &host.detail) else { return None };
        // The host may have been back since it was fenced.
        if matches!(task, Task::PowerOff(PowerOffCause::UncoveredVolumes, _))
            && !is_dead(self.node, self.replica, &self.liveness, name).await
        {
            return None;
        }
        // A session begins before the log shows it. A slow check must neither delay a power-off, nor turn a failed host on.
        let is_outdated = || {
            let state = self.replica.state();
            let is_same = state.get(&host.urn).is_some_and(|now| {
                now.spec == host.spec && matches!(&now.detail, Detail::Host(now) if now.since == detail.since)
            });
            // A leader without a quorum would not notice that the host has connected to its successor.
            let may_be_back = self.fleet.is_connected(name) || !self.node.hears_from_quorum();
            !is_same || task != Task::Check && may_be_back
        };
        let trouble =
            unless(is_outdated, self.call(host, detail, task)).await?.err().map(|error| error.trouble());
        let delay = match (&trouble, task) {
            // The recorded refusal holds the repetition back.
            (Some(trouble), _) if BmcError::is_refusal(trouble) => TICK,
            (Some(_), Task::Check) => CHECK_RETRY,
            (None, Task::Check) => CHECK_INTERVAL,
            (_, Task::PowerOff(..)) => POWER_OFF_RETRY,
        };
        let step = match (trouble, task) {
            (None, Task::PowerOff(_, since)) => FailoverStep::PoweredOff(since),
            (trouble, _) => FailoverStep::BmcChecked { version: host.resource_version, trouble },
        };
        while !propose(self.node, self.replica, name, step.clone()).await {
            tokio::time::sleep(TICK).await;
        }
        Some(delay)
    }

    async fn call(&self, host: &Object, detail: &HostDetail, task: Task) -> Result<(), BmcError> {
        let Some(Spec::Host(spec)) = self.secrets.open(host) else {
            return Err(BmcError::PasswordUnreadable);
        };
        let bmc = Bmc::new(&spec, detail.report.system_uuid)?;
        if task == Task::Check {
            return bmc.check().await;
        }
        tracing::warn!(host = host.urn.name(), "powering the failed host off through its BMC");
        bmc.power_off().await
    }
}

/// Runs `work`, and cancels it if `is_outdated` holds before any of its steps.
async fn unless<T>(is_outdated: impl Fn() -> bool, work: impl Future<Output = T>) -> Option<T> {
    let mut work = std::pin::pin!(work);
    std::future::poll_fn(|context| {
        if is_outdated() { Poll::Ready(None) } else { work.as_mut().poll(context).map(Some) }
    })
    .await
}
