//! The leader's task that backs the control plane up to each backup target when it is due, and records the outcome in the log.
//!
//! The state is stored before the image files, so that a large new file never delays it. Targets take turns.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rempart_api::backup::BackupTargetSpec;
use rempart_model::{BackupAttempt, Command, Object, RecoveryCommand, State, StoredControlPlane};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::backup::recovery::SavedSettings;
use crate::backup::recovery::layout::{ClusterBackups, FORMAT, Manifest, TargetError, state_name};
use crate::backup::recovery::relay::{HostRelay, Relays};
use crate::backup::recovery::retention;
use crate::backup::recovery::writer::{self, ImageFile};
use crate::backup::target::place_of;
use crate::backup::{BackupError, Backups};
use crate::blob::{self, Blobs};
use crate::pki::{ClusterDir, PkiError, Sealer};
use crate::raft::Node;
use crate::replica::{Replica, now, propose_as_system};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The delay after a failure. It doubles with each further one.
const MIN_BACKOFF: Duration = Duration::from_secs(30);
const MAX_BACKOFF: Duration = Duration::from_secs(3600);
/// The time that hosts get to connect to a new leader before their absence is a failure.
const HOSTS_GRACE: Duration = Duration::from_secs(20);
/// The number of hosts that try to open a target in one attempt.
const HOSTS_TRIED: usize = 3;
/// The time for image files in one attempt. The next attempt continues with the rest.
const FILES_TIME: Duration = Duration::from_secs(1800);
/// Each stored image file is read again on one of this many days.
const VERIFY_DAYS: i64 = 30;
const DAY_MS: i64 = 24 * 60 * 60 * 1000;
/// The length at which a failure is cut, because it may quote a server's response.
const MAX_FAILURE_CHARS: usize = 500;

/// The task, with everything that it reads.
pub struct BackupScheduler {
    /// This controller's part in consensus.
    pub node: Node,
    /// The state.
    pub replica: Replica,
    /// The source of the backups.
    pub backups: Backups,
    /// The image files.
    pub blobs: Blobs,
    /// The hosts that reach the targets.
    pub relays: Relays,
    /// The directory with the root key.
    pub cluster_dir: ClusterDir,
    /// The keys derived from it.
    pub sealer: Arc<Sealer>,
    /// This controller's settings, without the defaults.
    pub settings: toml::Table,
}

/// The reason why an attempt has not stored everything.
#[derive(Debug, thiserror::Error)]
enum AttemptError {
    #[error("no host with an agent of this release is connected, and only hosts reach backup targets")]
    NoHost,
    #[error("{}", .0.message())]
    Place(tonic::Status),
    #[error(transparent)]
    Target(#[from] TargetError),
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Keys(#[from] PkiError),
    #[error("the state is stored, but the image files are still being copied")]
    StillCopying,
    #[error("the state is stored, but the leader cannot read {0} image files; see rempart fleet orphans")]
    MissingFiles(usize),
}

impl BackupScheduler {
    /// Takes the backups whenever this replica leads.
    pub async fn run(self) {
        self.node.while_leading(|| Box::pin(self.lead())).await;
    }

    async fn lead(&self) {
        let since = Instant::now();
        let mut backoffs: BTreeMap<Uuid, (Instant, Duration)> = BTreeMap::new();
        loop {
            sleep(POLL_INTERVAL).await;
            if since.elapsed() < HOSTS_GRACE && self.relays.connected().is_empty() {
                continue;
            }
            let state = self.replica.state();
            let is_backing_off = |target: &Object| {
                backoffs.get(&target.uid).is_some_and(|(ended, delay)| ended.elapsed() < *delay)
            };
            let mut due = state.due_control_plane_backups(now()).into_iter();
            let Some((target, spec, _)) =
                due.find(|(target, _, is_pending)| *is_pending || !is_backing_off(target))
            else {
                continue;
            };
            let last_delay = backoffs.remove(&target.uid).map(|(_, delay)| delay);
            let delay = match self.attempt(&state, target, spec).await {
                Ok(()) => continue,
                Err(AttemptError::NoHost | AttemptError::StillCopying) => MIN_BACKOFF,
                Err(_) => last_delay.map_or(MIN_BACKOFF, |delay| MAX_BACKOFF.min(2 * delay)),
            };
            backoffs.insert(target.uid, (Instant::now(), delay));
        }
    }

    /// Backs up to one target, and records the outcome.
    async fn attempt(
        &self,
        state: &State,
        target: &Object,
        spec: &BackupTargetSpec,
    ) -> Result<(), AttemptError> {
        let last = state.core().recovery.attempts.get(&target.uid);
        let mut attempt = BackupAttempt {
            spec: spec.clone(),
            request_index: state.core().recovery.request_index,
            newest: last.and_then(|last| last.newest),
            failure: None,
        };
        let outcome = async {
            let (relay, is_on_controller) = self.open(state, target).await?;
            let is_on_controllers = is_on_controller || state.is_in_own_ceph(&target.spec);
            let stored = self.store(state, &relay, is_on_controllers, &mut attempt.newest).await;
            relay.close().await;
            stored
        };
        let outcome = outcome.await;
        match &outcome {
            Ok(()) => tracing::info!(backup_target = target.urn.name(), "backed up the control plane"),
            Err(error) => {
                tracing::warn!(backup_target = target.urn.name(), %error, "a backup of the control plane is incomplete");
                attempt.failure = Some(error.to_string().chars().take(MAX_FAILURE_CHARS).collect());
            }
        }
        // A target that keeps failing in the same way adds nothing to the log.
        if last != Some(&attempt) {
            let command = Command::Recovery(Box::new(RecoveryCommand::Attempted(target.uid, attempt)));
            if let Err(error) = propose_as_system(&self.node, command).await {
                tracing::warn!(%error, "failed to record a backup of the control plane");
            }
        }
        outcome
    }

    /// Opens a target on some host, and returns whether the target is on a controller's server.
    async fn open(&self, state: &State, target: &Object) -> Result<(Arc<HostRelay>, bool), AttemptError> {
        let place = place_of(state, &self.sealer, target).map_err(AttemptError::Place)?;
        let mut failure = AttemptError::NoHost;
        for relay in self.relays.connected().into_iter().take(HOSTS_TRIED) {
            match relay.open(place.clone()).await {
                Ok(is_on_controller) => return Ok((relay, is_on_controller)),
                Err(error) => failure = error.into(),
            }
        }
        Err(failure)
    }

    /// Stores a backup, and sets `newest` as soon as it can be restored.
    async fn store(
        &self,
        state: &State,
        relay: &Arc<HostRelay>,
        is_on_controllers: bool,
        newest: &mut Option<StoredControlPlane>,
    ) -> Result<(), AttemptError> {
        let cluster = state.core().cluster_id.unwrap_or_default();
        let backups = ClusterBackups::new(relay.clone(), cluster, Arc::new(self.sealer.recovery_key()));
        // This comes first, so that the remains of failed attempts cannot keep a target full. Its failure prevents no backup: the
        // credentials may not allow deletions.
        if let Err(error) = retention::prune(&backups, &self.sealer, state.core().incarnation).await {
            tracing::warn!(%error, "failed to delete old backups of the control plane");
        }
        let job = self.backups.prepare().await?;
        let mut manifest = Manifest {
            format: FORMAT,
            root_key: self.cluster_dir.root_key()?.to_text(),
            header: job.header().clone(),
            state_bytes: 0,
            files: blob::referenced_files(job.state()),
            controllers: self.node.members().borrow().addresses.values().cloned().collect(),
            settings: SavedSettings::collect(self.settings.clone()),
        };
        let directory = backups.state_directory(&state_name(&manifest.header));
        manifest.state_bytes = writer::store_stream(&backups, directory, |parts, runtime| {
            job.write_clear(parts, runtime).map(drop)
        })
        .await?;
        backups.put_manifest(&manifest).await?;
        *newest = Some(StoredControlPlane { taken_at: manifest.header.taken_at, is_on_controllers });
        self.store_files(&backups, &manifest).await
    }

    async fn store_files(&self, backups: &ClusterBackups, manifest: &Manifest) -> Result<(), AttemptError> {
        let deadline = Instant::now() + FILES_TIME;
        let day = manifest.header.taken_at.unix_ms() / DAY_MS;
        let is_verified_today =
            |name: &str| (day + name.bytes().map(i64::from).sum::<i64>()) % VERIFY_DAYS == 0;
        // Small files come first, and verifications last.
        let mut files = Vec::from_iter(&manifest.files);
        files.sort_by_key(|(name, size_bytes)| (is_verified_today(name), **size_bytes));
        let mut missing = Vec::new();
        for (name, &size_bytes) in files {
            let Ok(file) = self.blobs.open_file(name) else {
                missing.push(name);
                continue;
            };
            let directory = backups.file_directory(&self.sealer, name);
            let image = ImageFile { file, size_bytes, directory, verify: is_verified_today(name) };
            if !writer::store_file(backups, image, deadline).await? {
                return Err(AttemptError::StillCopying);
            }
        }
        // A tenant may have deleted an image meanwhile.
        let referenced = blob::referenced_files(&self.replica.state());
        missing.retain(|name| referenced.contains_key(*name));
        if missing.is_empty() { Ok(()) } else { Err(AttemptError::MissingFiles(missing.len())) }
    }
}
