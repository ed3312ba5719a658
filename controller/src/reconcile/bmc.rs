//! Checks the BMCs of running hosts, so that a wrong setting is reported before a failover needs it, and powers failed hosts off.

mod pinning;
mod redfish;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use rempart_api::{Kind, Urn};
use rempart_model::workflow::Secrets;
use rempart_model::{Detail, FailoverStep, HostDetail, Object, PowerOffCause, Spec};
use tokio::time::{Instant, MissedTickBehavior};

use super::failover::{is_dead, propose};
use super::liveness::Liveness;
use crate::fleet::Fleet;
use crate::raft::Node;
use crate::replica::Replica;
use redfish::Bmc;

const TICK: Duration = Duration::from_millis(500);
const CHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// Delay after a failure; long enough that a wrong password does not lock the BMC's account.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// The work for one host's BMC.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Task {
    Check,
    PowerOff(PowerOffCause),
}

/// One leadership's work with BMCs.
struct Bmcs<'a> {
    node: &'a Node,
    replica: &'a Replica,
    secrets: &'a (dyn Secrets + Send + Sync),
    liveness: Liveness<'a>,
}

/// Runs one task at a time for each host: at once if the task or the host's spec is new, and otherwise when it is due again.
pub(super) async fn run(
    node: &Node,
    replica: &Replica,
    fleet: &Fleet,
    secrets: &(dyn Secrets + Send + Sync),
) {
    let bmcs = &Bmcs { node, replica, secrets, liveness: Liveness::new(replica, fleet) };
    // The last task with the host's resource version, and the time of its repetition; `None` while it runs.
    let mut last: BTreeMap<Urn, ((Task, u64), Option<Instant>)> = BTreeMap::new();
    let mut tasks = FuturesUnordered::new();
    let mut tick = tokio::time::interval(TICK);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            Some((urn, delay)) = tasks.next() => {
                last.entry(urn).and_modify(|(_, next)| *next = Some(Instant::now() + delay));
            }
            _ = tick.tick() => {
                let state = replica.state();
                for host in state.of_kind(Kind::Host) {
                    let Detail::Host(detail) = &host.detail else { continue };
                    let check = (detail.reachable && detail.bmc.is_some()).then_some(Task::Check);
                    let Some(task) = check.or_else(|| state.power_off_cause(host.urn.name()).map(Task::PowerOff)) else {
                        continue;
                    };
                    let key = (task, host.resource_version);
                    let is_due = last.get(&host.urn).is_none_or(|(before, next)| {
                        next.is_some_and(|next| *before != key || next <= Instant::now())
                    });
                    if is_due {
                        last.insert(host.urn.clone(), (key, None));
                        tasks.push(bmcs.attend(Arc::clone(host), task));
                    }
                }
            }
        }
    }
}

impl Bmcs<'_> {
    /// Carries out a task, records its result, and returns the delay before it is repeated.
    async fn attend(&self, host: Arc<Object>, task: Task) -> (Urn, Duration) {
        let (urn, name) = (host.urn.clone(), host.urn.name());
        let Detail::Host(detail) = &host.detail else { return (urn, CHECK_INTERVAL) };
        // The host may have been back since it was fenced.
        if task == Task::PowerOff(PowerOffCause::UncoveredVolumes)
            && !is_dead(self.node, self.replica, &self.liveness, name).await
        {
            return (urn, Duration::ZERO);
        }
        let trouble = self.call(&host, detail, task).await.err();
        let delay = if trouble.is_none() && task == Task::Check { CHECK_INTERVAL } else { RETRY_INTERVAL };
        let step = match detail.since.filter(|_| trouble.is_none() && task != Task::Check) {
            Some(since) => FailoverStep::PoweredOff(since),
            None => FailoverStep::BmcChecked { version: host.resource_version, trouble },
        };
        (urn, if propose(self.node, self.replica, name, step).await { delay } else { TICK })
    }

    async fn call(&self, host: &Object, detail: &HostDetail, task: Task) -> Result<(), String> {
        let Some(Spec::Host(spec)) = self.secrets.open(host) else {
            return Err("the BMC's password cannot be decrypted; set it again".to_owned());
        };
        let bmc = Bmc::new(&spec, detail.report.system_uuid)?;
        if task == Task::Check {
            return bmc.check().await;
        }
        tracing::warn!(host = host.urn.name(), "powering the failed host off through its BMC");
        bmc.power_off().await
    }
}
