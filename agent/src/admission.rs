//! Whether the controllers still admit this host, and therefore whether it may act on its ledger.
//!
//! ```text
//!   start ──> Pending ── no leader answers in time ──> Offline <── session ends ──┐
//!                │                                        │                       │
//!                └──────── complete desired state ────────┴──────────────────> Current
//!   any state ── a controller refuses the host ──> Refused ── any desired state ──> Offline or Current
//! ```
//!
//! Invariants: a pending or refused host starts no guest; a refusal survives restarts and reboots; running guests are never
//! stopped for it.

use std::path::PathBuf;
use std::time::Duration;

use rempart_proto::refusal::HostRefusal;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::durable;
use crate::identity::Controllers;
use renewal::{IdentityVerdict, query_leader};

pub mod renewal;

/// Time for a leader to answer before guests start from the ledger.
const STARTUP_WAIT: Duration = Duration::from_secs(10);
/// Additional time for the desired state to arrive, once a leader has answered.
const DESIRED_STATE_WAIT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The host's standing with the controllers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AdmissionState {
    /// The agent has just started, and its ledger may be stale.
    Pending,
    /// There is no current desired state, so the ledger applies.
    #[default]
    Offline,
    /// A session has delivered the complete desired state and is still open.
    Current,
    /// The host was revoked, removed or replaced.
    Refused,
}

impl AdmissionState {
    /// Returns whether guests may be started.
    pub fn allows_starts(self) -> bool {
        matches!(self, Self::Offline | Self::Current)
    }
}

/// Shared handle to the [`AdmissionState`]. The default is offline and stores nothing.
#[derive(Debug, Clone, Default)]
pub struct Admission {
    state: watch::Sender<AdmissionState>,
    /// File that exists while the host is refused.
    marker: Option<PathBuf>,
}

impl Admission {
    /// Starts as pending, or as refused if the file `marker` exists.
    pub fn open(marker: PathBuf) -> Self {
        let mut state = AdmissionState::Pending;
        if marker.exists() {
            tracing::error!(
                "the controllers have refused this host; it starts no guests until it is enrolled again"
            );
            state = AdmissionState::Refused;
        }
        Self { state: watch::Sender::new(state), marker: Some(marker) }
    }

    /// Returns the current state.
    pub fn state(&self) -> AdmissionState {
        *self.state.borrow()
    }

    /// Returns a receiver that is notified of each change.
    pub fn subscribe(&self) -> watch::Receiver<AdmissionState> {
        self.state.subscribe()
    }

    /// Resolves the pending state after a start of the agent.
    pub async fn check_at_startup(self, controllers: Controllers) {
        let leader_verdict = async {
            loop {
                match query_leader(&controllers).await {
                    Some(verdict) => break verdict,
                    None => sleep(RETRY_INTERVAL).await,
                }
            }
        };
        let check = async {
            match timeout(STARTUP_WAIT, leader_verdict).await {
                Ok(IdentityVerdict::Refused(why)) => self.refuse(&why),
                Ok(IdentityVerdict::Admitted) => sleep(DESIRED_STATE_WAIT).await,
                Err(_) => {}
            }
        };
        let mut states = self.subscribe();
        let resolved = async { _ = states.wait_for(|state| *state != AdmissionState::Pending).await };
        tokio::select! {
            () = check => {}
            () = resolved => {}
        }
        if self.change(AdmissionState::Pending, AdmissionState::Offline) {
            tracing::warn!("no controller has sent the desired state; guests start from the ledger");
        }
    }

    /// Handles one controller's refusal of a session. That controller may lag behind, so the leader decides. Without a leader, a
    /// serving host is disconnected only for an explicit revocation.
    pub async fn session_refused(&self, controllers: &Controllers, refusal: HostRefusal, why: &str) {
        let before = self.state();
        if before == AdmissionState::Refused {
            return;
        }
        match query_leader(controllers).await {
            Some(IdentityVerdict::Refused(why)) => self.refuse(&why),
            None if before == AdmissionState::Pending || refusal == HostRefusal::Revoked => self.refuse(why),
            Some(IdentityVerdict::Admitted) | None => {}
        }
    }

    /// Records a refusal.
    pub fn refuse(&self, why: &str) {
        if self.state.send_replace(AdmissionState::Refused) == AdmissionState::Refused {
            return;
        }
        tracing::error!(
            why,
            "this host is refused: it starts no guests and disconnects from the external network"
        );
        if let Some(marker) = &self.marker
            && let Err(error) = durable::replace(marker, why.as_bytes())
        {
            tracing::error!(%error, "the refusal could not be stored and lasts only until the agent restarts");
        }
    }

    /// Records that a session has put a desired state into the ledger. A restored cluster sends no `complete` one while it is
    /// read-only.
    pub fn desired_state_accepted(&self, complete: bool) {
        let before = self.state();
        let is_current = complete || before == AdmissionState::Current;
        let after = if is_current { AdmissionState::Current } else { AdmissionState::Offline };
        if before != after
            && self.change(before, after)
            && before == AdmissionState::Refused
            && let Some(marker) = &self.marker
            && let Err(error) = durable::remove(marker)
        {
            tracing::error!(%error, "the stored refusal could not be removed");
        }
    }

    /// Records the end of a session.
    pub fn session_ended(&self) {
        self.change(AdmissionState::Current, AdmissionState::Offline);
    }

    fn change(&self, from: AdmissionState, to: AdmissionState) -> bool {
        self.state.send_if_modified(|state| {
            let applies = *state == from;
            if applies {
                *state = to;
            }
            applies
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_lasts_across_restarts_until_a_session_is_accepted() {
        let directory = tempfile::tempdir().unwrap();
        let restart = || Admission::open(directory.path().join("refused"));
        restart().refuse("host h1 was revoked");
        let admission = restart();
        admission.session_ended();
        assert_eq!(admission.state(), AdmissionState::Refused);
        admission.desired_state_accepted(false);
        assert_eq!(admission.state(), AdmissionState::Offline);
        admission.desired_state_accepted(true);
        assert_eq!(admission.state(), AdmissionState::Current);
        assert_eq!(restart().state(), AdmissionState::Pending);
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_leader_guests_start_and_only_a_revocation_disconnects() {
        let directory = tempfile::tempdir().unwrap();
        let admission = Admission::open(directory.path().join("refused"));
        let controllers = crate::identity::tests::controllers(Vec::new());
        assert!(!admission.state().allows_starts());
        admission.clone().check_at_startup(controllers.clone()).await;
        admission.session_refused(&controllers, HostRefusal::NotEnrolled, "any text").await;
        assert!(admission.state().allows_starts());
        admission.session_refused(&controllers, HostRefusal::Revoked, "any text").await;
        assert_eq!(admission.state(), AdmissionState::Refused);
    }
}
