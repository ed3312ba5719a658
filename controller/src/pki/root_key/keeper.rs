//! A controller's work on its root key: it waits for the key when it starts, and then tests that it could start again.

use std::time::Duration;

use rempart_api::cluster::RootKeyReport;
use rempart_daemon::systemd::{self, NotifyState};
use rempart_model::ClusterVersion;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};

use super::files::KeyFiles;
use super::wrapped::Content;
use super::{Protection, socket};
use crate::pki::{ClusterDir, PkiError};
use crate::replica::Replica;

const TEST_INTERVAL: Duration = Duration::from_secs(3600);
/// The pause after a failure for which no start is waiting.
const FAILURE_PAUSE: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until `dir` has the root key in memory: from its files, or from an operator with the recovery kit.
///
/// # Errors
/// When the files are missing or damaged, which waiting would not change.
pub async fn await_root_key(dir: &ClusterDir) -> Result<(), PkiError> {
    if !dir.key_files().is_wrapped() {
        // The identity's absence has the more helpful message.
        dir.cluster()?;
        return dir.load_root_key().await.map(drop);
    }
    let unlocked = Notify::new();
    tokio::select! {
        outcome = unwrap_until_it_works(dir) => outcome?,
        () = unlocked.notified() => tracing::info!("the root key was unlocked with the recovery kit"),
        () = serve(dir, || unlocked.notify_one()) => {}
    }
    systemd::notify(NotifyState::Status(""));
    Ok(())
}

async fn unwrap_until_it_works(dir: &ClusterDir) -> Result<(), PkiError> {
    let mut logged = None;
    loop {
        let seen = dir.key_files();
        let cause = match dir.load_root_key().await {
            Err(PkiError::Unwrap(cause)) => cause,
            outcome => return outcome.map(drop),
        };
        if logged.replace(cause.clone()).as_ref() != Some(&cause) {
            let message = format!(
                "waiting for the root key: {cause}. Repair that, or run: rempart-controller root-key unlock --kit FILE"
            );
            tracing::error!("{message}");
            systemd::notify(NotifyState::Status(&message));
            // Neither the server's boot nor an upgrade of its packages may hang, since the repair may need both.
            systemd::notify(NotifyState::Ready);
        }
        wait(cause.retry_after(), || dir.key_files() != seen).await;
    }
}

/// Tests the root key's protection every hour and after each change, for as long as the controller runs.
pub async fn watch(dir: ClusterDir, replica: Replica, reports: watch::Sender<RootKeyReport>) {
    let serve_once_wrapped = async {
        wait(None, || dir.key_files().is_wrapped()).await;
        serve(&dir, || {}).await;
    };
    tokio::join!(serve_once_wrapped, test_forever(&dir, &replica, &reports));
}

async fn test_forever(dir: &ClusterDir, replica: &Replica, reports: &watch::Sender<RootKeyReport>) {
    // Release 0.5.0 cannot read a wrapped key, and without a kit a broken TPM could end the cluster.
    let may_wrap = || {
        let state = replica.state();
        state.core().version >= ClusterVersion::WITH_WRAPPED_ROOT_KEY && state.core().recovery.kit.is_some()
    };
    loop {
        let seen = (dir.key_files(), may_wrap());
        let outcome = maintain(dir, seen.0, seen.1).await;
        let pause = match &outcome {
            Ok(()) => Some(TEST_INTERVAL),
            Err(error) if error.cause().is_some_and(|cause| cause.retry_after().is_none()) => None,
            Err(_) => Some(FAILURE_PAUSE),
        };
        let failure =
            outcome.err().map(|error| error.cause().map_or_else(|| error.to_string(), ToString::to_string));
        if let Some(why) = &failure
            && reports.borrow().failure != failure
        {
            tracing::warn!(why, "the protection of the root key has failed its test");
        }
        reports.send_replace(RootKeyReport { failure, ..dir.protection().unwrap_or_default() });
        wait(pause, || (dir.key_files(), may_wrap()) != seen).await;
    }
}

/// Unwraps the stored key. Wraps it if it is in clear text, and rewraps it if the key service has rotated its key.
async fn maintain(dir: &ClusterDir, seen: KeyFiles, may_wrap: bool) -> Result<(), PkiError> {
    let root = dir.root_key()?;
    let mut service = None;
    if seen.wrapped_at.is_some() {
        let content = dir.wrapped_key()?.content().await?;
        dir.keep_root_key(content.root_key().await?)?;
        let mut has_rotated = false;
        if let Content::Service(key) = content {
            has_rotated = key.has_rotated(&root).await.map_err(PkiError::Wrap)?;
            service = Some(key.service);
        }
        // A key in clear text beside a wrapped one that works is left from `setup`, a crash or an emergency.
        let needs_writing = if seen.has_clear_key { may_wrap } else { has_rotated };
        if !needs_writing {
            return Ok(());
        }
    } else if !may_wrap {
        return Ok(());
    }
    let protection = Protection::of_this_server(service, seen.refuses_tpm);
    let Some(wrapped) = protection.wrap(&root, None).await? else { return Ok(()) };
    dir.replace_root_key(seen, &root, Some(&wrapped), seen.refuses_tpm)?;
    tracing::info!("the root key was wrapped");
    Ok(())
}

/// Serves the socket, and never returns. A controller works without it.
async fn serve(dir: &ClusterDir, on_key: impl Fn()) {
    loop {
        if let Err(error) = socket::serve(dir, &on_key).await {
            tracing::warn!(%error, "cannot listen on root.sock in the cluster directory; retrying");
        }
        sleep(FAILURE_PAUSE).await;
    }
}

/// Waits until `pause`, if there is one, has passed, or `has_changed` holds.
async fn wait(pause: Option<Duration>, has_changed: impl Fn() -> bool) {
    let started = Instant::now();
    while !has_changed() && pause.is_none_or(|pause| started.elapsed() < pause) {
        sleep(POLL_INTERVAL).await;
    }
}
