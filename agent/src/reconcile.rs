//! The reconcile loop: drives the host towards the ledger, from any state.
//!
//! ```text
//!   wake-up (desired state changed, a domain changed, a step ended, a timer)
//!     -> collect finished steps -> observe the host -> plan -> dispatch steps -> publish the observation -> sleep
//! ```
//!
//! A wake-up only identifies objects. Every round observes those afresh (`round_scope`), and the whole ledger and host every
//! `poll_interval`, so a lost or duplicate wake-up costs at most one such interval. Steps of one object run in order, steps of
//! different objects concurrently; an instance's steps are chained after those of the volumes that it waits for. Claims keep the
//! steps of two objects off the same volume or image. Steps that finish while a round observes the host keep their claims until the
//! next round, so that no step is planned from a stale observation.
//!
//! Invariants: at most one step runs per object, volume or image; a failing step is never retried in a tight loop.

use crate::desired::{Digest, Object, Presence};
use crate::execute::{ActionError, Executor};
use crate::ledger::LedgerSnapshot;
use crate::ledger::power::PowerStep;
use crate::orphans::{self, Orphans};
use crate::plan::{self, Action, ButtonPress, Claim, ObjectPlan, Progress};
use crate::report::scope::RoundScope;
use crate::report::{self, Observation};
use crate::stop::StopSignal;
use crate::vm::HypervisorError;
use crate::world::ObservedHost;
use rempart_proto::agent::v1::HypervisorHealth;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::sync::{Notify, mpsc, watch};
use uuid::Uuid;

mod cache;
mod lanes;
mod repeats;
mod retry;
pub mod round_scope;
mod self_stops;
#[cfg(test)]
pub(crate) mod tests;
mod workers;

use cache::{CacheScan, ImageEviction};
use lanes::WorkerLanes;
use repeats::RepeatBackoff;
use retry::Retries;
use round_scope::{RoundInput, Schedule};
use workers::{ObjectSteps, SequenceOutcome, StepSequence};

/// Minimum gap after a full round, which coalesces the wake-ups that arrive meanwhile.
const FULL_ROUND_GAP: Duration = Duration::from_millis(20);
/// Maximum backoff before resuming a guest that a full disk keeps pausing.
const MAX_FREE_SPACE_WAIT: Duration = Duration::from_secs(300);
/// Maximum backoff before repeating a hot-unplug request.
const MAX_GUEST_WAIT: Duration = Duration::from_secs(30);
/// Grace period for running steps when the agent stops.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(20);

/// The newest observation; `None` until the first round.
pub type Observations = watch::Receiver<Option<Arc<Observation>>>;

/// A power button that was pressed for a stop.
#[derive(Debug, Clone, Copy)]
struct PressedButton {
    generation: u64,
    first: Instant,
    last: Instant,
}

/// The core of an agent.
pub struct Reconciler {
    executor: Executor,
    notify: Arc<Notify>,
    published: watch::Sender<Option<Arc<Observation>>>,
    workers: WorkerLanes,
    ended: mpsc::UnboundedReceiver<SequenceOutcome>,
    /// Claims held by running steps.
    claimed: BTreeSet<Claim>,
    retries: Retries,
    pressed: BTreeMap<Uuid, PressedButton>,
    /// Backoff for guests resumed after a full disk.
    resumed: RepeatBackoff<Uuid>,
    /// Backoff for hot-unplug requests.
    unplug_backoff: RepeatBackoff<(Uuid, Uuid)>,
    hypervisor: HypervisorHealth,
    cache: ImageEviction,
    orphans: Orphans,
    schedule: Schedule,
}

impl Reconciler {
    /// Returns the core, a notifier for ledger changes, and a receiver of its observations. The core observes the whole host every
    /// `poll_interval` even without wake-ups.
    pub fn new(executor: Executor, poll_interval: Duration) -> (Self, Arc<Notify>, Observations) {
        let notify = Arc::new(Notify::new());
        let (published, observations) = watch::channel(None);
        let image_grace = executor.image_grace;
        let (ended_tx, ended) = mpsc::unbounded_channel();
        let workers = WorkerLanes::new(&executor, &ended_tx);
        let core = Self {
            executor,
            notify: notify.clone(),
            published,
            workers,
            ended,
            claimed: BTreeSet::new(),
            retries: Retries::default(),
            pressed: BTreeMap::new(),
            resumed: RepeatBackoff::new(MAX_FREE_SPACE_WAIT),
            unplug_backoff: RepeatBackoff::new(MAX_GUEST_WAIT),
            hypervisor: HypervisorHealth { available: true, reason: String::new(), since_unix_ms: unix_ms() },
            cache: ImageEviction::new(image_grace),
            orphans: Orphans::new(poll_interval),
            schedule: Schedule::new(poll_interval),
        };
        (core, notify, observations)
    }

    /// Runs until shutdown. Guests keep running.
    pub async fn run(mut self, stop: StopSignal) {
        let notify = self.notify.clone();
        let mut domains = self.executor.hypervisor.changes();
        let mut domains_ring = true;
        let mut admission = self.executor.ledger.admission().subscribe();
        while !stop.is_set() {
            while let Ok(ended) = self.ended.try_recv() {
                self.collect(ended);
            }
            let full_round_end = self.round().await.then(tokio::time::Instant::now);
            let pause = self.schedule.pause(Instant::now());
            tokio::select! {
                () = notify.notified() => {}
                Ok(()) = admission.changed() => self.schedule.request_full_round(),
                rang = domains.changed(), if domains_ring => domains_ring = rang.is_ok(),
                Some(ended) = self.ended.recv() => self.collect(ended),
                () = tokio::time::sleep(pause) => {}
                () = stop.wait() => break,
            }
            if let Some(ended) = full_round_end {
                tokio::time::sleep_until(ended + FULL_ROUND_GAP).await;
            }
        }
        if tokio::time::timeout(SHUTDOWN_GRACE, self.workers.drain()).await.is_err() {
            tracing::warn!("steps were still in progress; they are repeated at the next start");
        }
        self.compact_ledger().await;
    }

    /// Runs one round: observes, plans, dispatches steps, publishes. Returns whether it was a full round.
    async fn round(&mut self) -> bool {
        let now = Instant::now();
        let requested = self.schedule.take_scope(now);
        let (executor, claimed) = (self.executor.clone(), self.claimed.clone());
        let looked =
            tokio::task::spawn_blocking(move || round_scope::observe(&executor, requested, &claimed)).await;
        let input = match looked {
            Ok(Some(input)) => input,
            Ok(None) => return false,
            Err(error) => {
                tracing::error!(%error, "failed to observe the host");
                self.schedule.request_full_round();
                return true;
            }
        };
        self.schedule.observed(&input, now);
        let RoundInput { scope, ledger, world, error, .. } = input;
        self.update_hypervisor_state(error);
        let pressed = self.pressed_at(&scope, &ledger, now);
        let input =
            plan::PlanInput { ledger: &ledger, world: &world, host: &self.executor.host, pressed: &pressed };
        let mut plans = plan::plan(input);
        self_stops::persist(&self.executor, &plans, &self.claimed).await;
        self.judge_absence(&ledger, &mut plans);
        self.retries.keep(|object, desired| {
            !scope.contains(object)
                || desired.is_held_by(&ledger)
                    && plans.get(object).is_some_and(|plan| !plan.actions.is_empty())
        });
        self.unplug_backoff.retain(|(uid, unplugged)| {
            let object = Object::Instance(*uid);
            let steps = plans.get(&object).into_iter().flat_map(|plan| &plan.actions);
            let still =
                |step: &Action| matches!(step, Action::DetachDisk { volume, .. } if volume == unplugged);
            !scope.contains(&object) || steps.into_iter().any(still)
        });
        // Dispatch plans that chain other objects' steps first. Among the rest, volumes come first, so that a copy precedes a start
        // on the same volume.
        let (leading, rest): (Vec<_>, Vec<_>) = plans.iter().partition(|(_, plan)| !plan.after.is_empty());
        for (object, plan) in leading.into_iter().chain(rest) {
            let grace = plan.wake_after.into_iter().chain(self.retries.wait(object, now)).min();
            if let Some(at) = grace.and_then(|grace| now.checked_add(grace)) {
                self.schedule.due_at(*object, at);
            }
            self.dispatch(*object, &plans, &ledger, &world, now);
        }
        if scope.is_everything() {
            self.scan_orphans(&ledger, &world, now).await;
        }
        self.publish(&scope, &ledger, &world, &plans);
        if scope.is_everything() {
            self.drop_unneeded_images(&ledger, now).await;
            self.compact_ledger().await;
        }
        self.forget_closed(&ledger, &plans).await;
        scope.is_everything()
    }

    /// Keeps objects with running steps from being reported as gone: the steps may be about to create them. An object reported as
    /// gone would be forgotten, and its files leaked.
    fn judge_absence(&self, ledger: &LedgerSnapshot, plans: &mut BTreeMap<Object, ObjectPlan>) {
        for (object, plan) in plans {
            let presence = ledger.record(*object).map(|record| record.desired_meta().presence);
            let removed = plan.progress == Progress::Reached && presence != Some(Presence::Present);
            // The same holds for a snapshot, which a step may be creating, or deleting again because the freeze timed out.
            let loses = matches!(object, Object::Volume(uid) if ledger.volumes.get(uid).is_some_and(|record| {
                record.volume.snapshots.iter().any(|snapshot| snapshot.presence == Presence::Absent || snapshot.quiesce && !snapshot.taken)
            }));
            if (removed || loses) && self.claimed.contains(&Claim::on(*object)) {
                plan.progress = Progress::Working;
            }
        }
    }

    /// Dispatches an object's steps, chained after those of the volumes that it waits for, unless they are in backoff or a claim is
    /// taken.
    fn dispatch(
        &mut self,
        object: Object,
        plans: &BTreeMap<Object, ObjectPlan>,
        ledger: &LedgerSnapshot,
        world: &ObservedHost,
        now: Instant,
    ) {
        let Some(plan) = plans.get(&object).filter(|plan| !plan.actions.is_empty()) else { return };
        let volumes = plan.after.iter().map(|volume| Object::Volume(*volume));
        let sequence: Vec<_> =
            volumes.chain([object]).filter_map(|object| Some((object, plans.get(&object)?))).collect();
        if sequence.iter().any(|(object, _)| self.retries.wait(object, now).is_some()) {
            return;
        }
        if matches!(plan.actions[..], [Action::ResumeAfterFullDisk(uid)] if self.resumed.has_to_wait(&uid, now))
        {
            return;
        }
        if let [Action::DetachDisk { instance, volume }, ..] = &plan.actions[..]
            && self.unplug_backoff.has_to_wait(&(*instance, *volume), now)
        {
            return;
        }
        let claims: BTreeSet<_> = sequence.iter().flat_map(|(_, plan)| plan.claims.iter().cloned()).collect();
        if !claims.is_disjoint(&self.claimed) {
            // If the object itself is claimed, the end of those steps reschedules it anyway.
            if !self.claimed.contains(&Claim::on(object)) {
                self.schedule.mark_waiting(object);
            }
            return;
        }
        for action in &plan.actions {
            if let Action::ResumeAfterFullDisk(uid) = action {
                self.resumed.record(*uid, now);
            }
            if let Action::DetachDisk { instance, volume } = action {
                self.unplug_backoff.record((*instance, *volume), now);
            }
            // The grace period starts at the attempt, so a guest is powered off even if pressing its button fails.
            if let Action::PressPowerButton(uid, generation) = action {
                let first = PressedButton { generation: *generation, first: now, last: now };
                let button = self.pressed.entry(*uid).or_insert(first);
                *button = if button.generation == *generation {
                    PressedButton { last: now, ..*button }
                } else {
                    first
                };
            }
        }
        let mut steps = Vec::with_capacity(sequence.len());
        for (object, plan) in sequence {
            self.retries.attempt(object, ledger);
            steps.push(ObjectSteps {
                object,
                request_id: ledger.record(object).and_then(|record| record.desired_meta().request_id),
                actions: plan.actions.clone(),
            });
        }
        self.claimed.extend(claims.iter().cloned());
        self.workers.submit(StepSequence { claims, steps }, world);
    }

    fn collect(&mut self, SequenceOutcome { claims, outcomes }: SequenceOutcome) {
        self.claimed.retain(|claim| !claims.contains(claim));
        for (object, outcome) in outcomes {
            self.schedule.ended(object, &claims);
            match outcome {
                None => self.retries.not_tried(&object),
                Some(Ok(())) => self.retries.succeeded(&object),
                Some(Err(error)) => {
                    tracing::warn!(%object, %error, "a step failed");
                    self.retries.failed(&object, &error, Instant::now());
                }
            }
        }
    }

    /// Evicts images that have been unused for their grace period. Concurrent steps only fetch or create objects in the ledger as
    /// just read; a volume added later finds its image missing and fetches it.
    async fn drop_unneeded_images(&mut self, ledger: &LedgerSnapshot, now: Instant) {
        if !self.cache.is_due(now) {
            return;
        }
        let (executor, ledger) = (self.executor.clone(), ledger.clone());
        let looked = tokio::task::spawn_blocking(move || {
            let running = executor.hypervisor.running()?;
            Ok::<_, ActionError>(CacheScan::at(&executor.host, &ledger, &running)?)
        })
        .await;
        let unneeded = match looked {
            Ok(Ok(scan)) => self.cache.unneeded(&scan, now),
            Ok(Err(error)) => {
                return tracing::warn!(%error, "cannot scan the image cache; keeping all images");
            }
            Err(error) => return tracing::error!(%error, "the image cache scan failed"),
        };
        for file in unneeded {
            let digest = file.file_stem().and_then(|stem| Digest::parse(stem.to_str()?));
            let executor = self.executor.clone();
            // The image may be an encrypted CD. If this fails, libvirt keeps its key in memory until it restarts.
            tokio::task::spawn_blocking(move || digest.map(|digest| executor.forget_key(digest.key_id())));
            match self.executor.host.images.remove(&file) {
                Ok(()) => tracing::info!(file = %file.display(), "removed an image that no volume needs"),
                Err(error) => tracing::warn!(%error, "failed to remove an image"),
            }
        }
    }

    /// Scans for orphans, and carries out the operators' orders for them.
    async fn scan_orphans(&mut self, ledger: &LedgerSnapshot, world: &ObservedHost, now: Instant) {
        // Unknown is not empty: conclude nothing while the hypervisor is unavailable.
        let Some(domains) = &world.domains else { return };
        if !self.orphans.is_due(ledger, domains, now) {
            return;
        }
        let at_work = self.claimed.iter().filter_map(|claim| match claim {
            Claim::Instance(uid) | Claim::Volume(uid) | Claim::Captures(uid) | Claim::Snapshots(uid) => {
                Some(*uid)
            }
            Claim::Image(_) => None,
        });
        let (at_work, executor) = (at_work.collect(), self.executor.clone());
        let (ledger, world) = (ledger.clone(), world.clone());
        let looked = tokio::task::spawn_blocking(move || {
            orphans::scan_and_execute(&executor.host, &ledger, &world, executor.hypervisor.as_ref(), &at_work)
        });
        match looked.await {
            Ok(Ok(found)) => self.orphans.found = Some(found),
            Ok(Err(error)) => tracing::warn!(%error, "cannot scan for orphans"),
            Err(error) => tracing::error!(%error, "the orphan scan failed"),
        }
    }

    fn update_hypervisor_state(&mut self, error: Option<HypervisorError>) {
        let reason = error.map(|error| error.to_string()).unwrap_or_default();
        let available = reason.is_empty();
        if available != self.hypervisor.available {
            self.hypervisor.since_unix_ms = unix_ms();
            if available {
                tracing::info!("the hypervisor service is responding again");
                self.retries.hypervisor_recovered();
            } else {
                tracing::warn!(
                    reason,
                    "the hypervisor service is not responding; guests may still be running"
                );
            }
        }
        self.hypervisor.available = available;
        self.hypervisor.reason = reason;
    }

    /// Returns the power button presses of stops that are still in progress.
    fn pressed_at(
        &mut self,
        scope: &RoundScope,
        ledger: &LedgerSnapshot,
        now: Instant,
    ) -> BTreeMap<Uuid, ButtonPress> {
        let claimed = &self.claimed;
        self.pressed.retain(|uid, _| {
            let unseen = !scope.contains(&Object::Instance(*uid));
            let stopping = ledger.power.get(uid).is_some_and(|record| record.step == PowerStep::Stopping);
            unseen || stopping || claimed.contains(&Claim::Instance(*uid))
        });
        let ago = |at: &Instant| now.saturating_duration_since(*at);
        self.pressed
            .iter()
            .map(|(uid, button)| {
                let (ago, last_ago) = (ago(&button.first), ago(&button.last));
                (*uid, ButtonPress { generation: button.generation, ago, last_ago })
            })
            .collect()
    }

    fn publish(
        &self,
        scope: &RoundScope,
        ledger: &LedgerSnapshot,
        world: &ObservedHost,
        plans: &BTreeMap<Object, ObjectPlan>,
    ) {
        let failures = self.retries.failures();
        self.published.send_if_modified(|last| {
            let before = last.clone().unwrap_or_default();
            let sources = report::ReportSources {
                scope,
                ledger,
                world,
                plans,
                failures: &failures,
                hypervisor: &self.hypervisor,
                orphans: self.orphans.found.as_ref(),
            };
            let migrations = report::migrations::observe(ledger, &self.claimed);
            let observation = Observation { migrations, ..report::observe(&before, sources) };
            let changed = last.is_none() || observation != *before;
            if changed {
                *last = Some(Arc::new(observation));
            }
            changed
        });
    }

    async fn compact_ledger(&self) {
        let shared = self.executor.ledger.clone();
        match tokio::task::spawn_blocking(move || shared.lock().compact()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "cannot compact the ledger"),
            Err(error) => tracing::error!(%error, "ledger compaction failed"),
        }
    }

    /// Drops records of objects that are gone and that the controllers know to be gone.
    async fn forget_closed(&mut self, ledger: &LedgerSnapshot, plans: &BTreeMap<Object, ObjectPlan>) {
        let is_removed =
            |object: &Object| plans.get(object).is_none_or(|plan| plan.progress == Progress::Reached);
        let objects: Vec<Object> = ledger.closed.iter().copied().filter(is_removed).collect();
        if objects.is_empty() {
            return;
        }
        let (shared, notify) = (self.executor.ledger.clone(), self.notify.clone());
        let forgotten = tokio::task::spawn_blocking(move || {
            match shared.lock().forget(objects) {
                Ok(objects) => {
                    objects
                        .iter()
                        .for_each(|object| tracing::info!(%object, "deleted and removed from the ledger"));
                }
                Err(error) => tracing::warn!(%error, "cannot remove deleted objects from the ledger"),
            }
            // Wake the core, so that the objects drop out of the observation.
            notify.notify_one();
        });
        if let Err(error) = forgotten.await {
            tracing::error!(%error, "removing deleted objects from the ledger failed");
        }
    }
}

fn unix_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}
