//! Each replica reconciles its own blobs: it fetches referenced ones that are missing, and removes unreferenced ones.
//!
//! The task is level-triggered. It wakes on a State change or a timer and compares State with the directory, so the cause of a
//! missing blob does not matter. A pass scans every volume and image, and passes take at most a fiftieth of the time.
//!
//! Invariant: a blob is never removed based on a possibly stale State. Before a removal, State catches up with the leader and is
//! checked again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::MutexGuard;
use rempart_api::Kind;
use rempart_api::storage::BlobSpec;
use rempart_model::{Detail, ModelDetail, Object, State};
use tokio::time::Instant;

use super::{BlobError, BlobName, Blobs};

/// Minimum and maximum pause between passes. Passes run even if State does not change, because files may.
const MIN_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(5);
/// A pass that took long is followed by a pause this many times as long.
const PAUSE_PER_WORK: u32 = 50;
/// Unfinished files older than this are considered abandoned.
const UNFINISHED_AGE: Duration = Duration::from_secs(3600);
/// Initial and maximum backoff after no peer could supply a blob.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// Timeout for catching up with the leader, after which a removal is postponed.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) const KINDS_WITH_CONTENT: [Kind; 4] =
    [Kind::Model, Kind::Image, Kind::BlockStorage, Kind::Instance];

/// Returns the blobs that an object references.
pub(super) fn blobs_of(object: &Object) -> impl Iterator<Item = &BlobSpec> {
    let content = match &object.detail {
        Detail::Volume(volume) => volume.content.as_deref(),
        Detail::Image(image) => image.content.as_deref(),
        Detail::Model(model) => match &**model {
            ModelDetail::Stored(stored) => Some(&stored.content),
            _ => None,
        },
        _ => None,
    };
    let drives = match &object.detail {
        Detail::Instance(instance) => [instance.cd.as_ref(), instance.driver_cd.as_ref()],
        _ => [None; 2],
    };
    let cds = drives.into_iter().flatten().chain(object.rescue().map(|rescue| &rescue.content));
    content.into_iter().chain(cds.map(|cd| &cd.blob))
}

/// Blobs State refers to.
pub(super) fn referenced_blobs(state: &State) -> BTreeMap<BlobName, BlobSpec> {
    KINDS_WITH_CONTENT
        .into_iter()
        .flat_map(|kind| state.of_kind(kind))
        .flat_map(|object| blobs_of(object))
        .filter_map(|blob| Some((BlobName::of(blob)?, blob.clone())))
        .collect()
}

/// Results of earlier passes, used by the next pass and by `orphans.rs`.
#[derive(Default)]
pub(super) struct ReconcilerState {
    /// Local blobs that are unreferenced.
    pub(super) unreferenced: BTreeMap<BlobName, UnreferencedBlob>,
    /// Referenced blobs that are missing locally.
    pub(super) missing: BTreeMap<BlobName, MissingBlob>,
}

pub(super) struct UnreferencedBlob {
    pub(super) since: Instant,
    /// The reason an overdue removal has not happened.
    pub(super) last_error: String,
}

pub(super) struct MissingBlob {
    pub(super) since: Instant,
    attempts: u32,
    /// When to try again.
    retry_at: Instant,
    /// The last attempt's error.
    pub(super) last_error: String,
}

impl Blobs {
    /// Reconciles this replica's blobs until the task is dropped.
    pub async fn reconcile_forever(self) {
        let mut states = self.inner.replica.watch();
        loop {
            let state = states.borrow_and_update().clone();
            let mut pause = MIN_PAUSE;
            // References are unknown until the cluster is founded.
            if state.core().cluster_id.is_some() {
                match self.pass(state).await {
                    Ok(work) => pause = pause.max(work * PAUSE_PER_WORK),
                    Err(error) => tracing::warn!(%error, "blob reconciliation failed; retrying"),
                }
            }
            tokio::time::sleep(pause).await;
            // The State channel closes when this replica stops.
            if let Ok(Err(_)) = tokio::time::timeout(MAX_PAUSE, states.changed()).await {
                return;
            }
        }
    }

    pub(super) fn reconciler_state(&self) -> MutexGuard<'_, ReconcilerState> {
        self.inner.reconciler.lock()
    }

    /// Runs one pass and returns the duration of the scan.
    async fn pass(&self, state: Arc<State>) -> Result<Duration, BlobError> {
        let (store, start) = (self.inner.store.clone(), Instant::now());
        let looked = tokio::task::spawn_blocking(move || {
            store.sweep(UNFINISHED_AGE)?;
            Ok::<_, BlobError>((referenced_blobs(&state), store.list()?))
        });
        let (referred, local) = looked.await.map_err(|error| BlobError::Io {
            operation: "scanning the blobs".to_owned(),
            error: std::io::Error::other(error),
        })??;
        let now = Instant::now();
        let work = now - start;
        for name in self.due_for_fetch(&referred, &local, now) {
            let tried = self.repair(&referred[&name]).await;
            let mut memory = self.reconciler_state();
            match (tried, memory.missing.get_mut(&name)) {
                (Ok(()), _) => drop(memory.missing.remove(&name)),
                (Err(why), Some(missing)) => {
                    let wait = (MIN_BACKOFF * 2_u32.pow(missing.attempts.min(6))).min(MAX_BACKOFF);
                    missing.attempts += 1;
                    missing.retry_at = Instant::now() + wait;
                    missing.last_error = why;
                }
                (Err(_), None) => {}
            }
        }
        self.remove_idle(&referred, local.keys().copied().collect()).await;
        Ok(work)
    }

    /// Records the missing blobs and returns those that are due to be fetched.
    fn due_for_fetch(
        &self,
        referred: &BTreeMap<BlobName, BlobSpec>,
        local: &BTreeMap<BlobName, u64>,
        now: Instant,
    ) -> Vec<BlobName> {
        let is_missing = |(name, blob): &(&BlobName, &BlobSpec)| local.get(name) != Some(&blob.size_bytes);
        let mut memory = self.reconciler_state();
        memory.missing.retain(|name, _| referred.get_key_value(name).is_some_and(|entry| is_missing(&entry)));
        let mut due = Vec::new();
        for (name, _) in referred.iter().filter(is_missing) {
            let new = || MissingBlob { since: now, attempts: 0, retry_at: now, last_error: String::new() };
            if memory.missing.entry(*name).or_insert_with(new).retry_at <= now {
                due.push(*name);
            }
        }
        due
    }

    /// Fetches a blob from any peer that has it.
    async fn repair(&self, blob: &BlobSpec) -> Result<(), String> {
        let mut errors = Vec::new();
        for id in self.inner.peers.others() {
            match self.pull(id, blob).await {
                Ok(()) => return Ok(()),
                Err(error) => errors.push(error.to_string()),
            }
        }
        let why =
            if errors.is_empty() { "there is no other controller".to_owned() } else { errors.join("; ") };
        tracing::warn!(
            sha256 = blob.sha256,
            why,
            "a referenced blob is missing and no peer can provide it; retrying"
        );
        Err(why)
    }

    async fn remove_idle(&self, referred: &BTreeMap<BlobName, BlobSpec>, local: BTreeSet<BlobName>) {
        let now = Instant::now();
        let recent = {
            let mut wanted = self.inner.last_requested.lock();
            wanted.retain(|_, at| now.duration_since(*at) < self.inner.grace);
            wanted.keys().copied().collect::<BTreeSet<_>>()
        };
        let idle =
            |name: &BlobName| local.contains(name) && !referred.contains_key(name) && !recent.contains(name);
        let due: Vec<BlobName> = {
            let mut memory = self.reconciler_state();
            memory.unreferenced.retain(|name, _| idle(name));
            for name in local.iter().copied().filter(idle) {
                memory
                    .unreferenced
                    .entry(name)
                    .or_insert_with(|| UnreferencedBlob { since: now, last_error: String::new() });
            }
            let old = memory.unreferenced.iter().filter(|(_, idle)| now - idle.since >= self.inner.grace);
            old.map(|(name, _)| *name).collect()
        };
        if due.is_empty() {
            return;
        }
        if !self.inner.service.is_available(CATCH_UP_TIMEOUT).await {
            let message = "cannot confirm that it is still unreferenced: no leader is reachable";
            self.record_removal_failures(due.into_iter().map(|name| (name, message.to_owned())));
            return;
        }
        let (state, inner) = (self.inner.replica.state(), self.inner.clone());
        let removed = tokio::task::spawn_blocking(move || {
            let referred = super::reconciler::referenced_blobs(&state);
            let mut failed = Vec::new();
            // A failed removal does not block the others.
            for name in due.into_iter().filter(|name| !referred.contains_key(name)) {
                // Users of a blob mark it as wanted before checking that it exists, so it cannot be removed in between.
                let wanted = inner.last_requested.lock();
                if wanted.get(&name).is_some_and(|at| at.elapsed() < inner.grace) {
                    continue;
                }
                let renamed = inner.store.rename_for_removal(name);
                drop(wanted);
                match renamed.and_then(|nameless| inner.store.remove(name, &nameless)) {
                    Ok(()) => tracing::info!(blob = %name, "removed an unreferenced blob"),
                    Err(error) => failed.push((name, error.to_string())),
                }
            }
            failed
        });
        match removed.await {
            Ok(failed) => self.record_removal_failures(failed.into_iter()),
            Err(error) => tracing::warn!(%error, "failed to remove unreferenced blobs; retrying"),
        }
    }

    fn record_removal_failures(&self, why: impl Iterator<Item = (BlobName, String)>) {
        let mut memory = self.reconciler_state();
        for (name, why) in why {
            tracing::warn!(blob = %name, why, "failed to remove an unreferenced blob; retrying");
            if let Some(idle) = memory.unreferenced.get_mut(&name) {
                idle.last_error = why;
            }
        }
    }
}
