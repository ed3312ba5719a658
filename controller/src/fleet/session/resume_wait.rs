//! The start of a session with a restored cluster, which is read-only until an operator resumes it.

use std::sync::Arc;

use rempart_model::State;
use tokio::sync::watch;

use crate::fleet::Fleet;

/// Waits for a restored cluster to accept writes, after which the session becomes an ordinary one.
pub(super) struct ResumeWait(Option<watch::Receiver<Arc<State>>>);

impl ResumeWait {
    pub(super) fn of(fleet: &Fleet, state: &State) -> ResumeWait {
        ResumeWait(state.read_only().is_some().then(|| fleet.inner.replica.watch()))
    }

    pub(super) fn is_awaited(&self) -> bool {
        self.0.is_some()
    }

    /// Resolves once, when the cluster is open; never if it was.
    pub(super) async fn resumed(&mut self) {
        match &mut self.0 {
            Some(states) => {
                // It ends with this replica, as all sessions do.
                let _ = states.wait_for(|state| state.read_only().is_none()).await;
                self.0 = None;
            }
            None => std::future::pending().await,
        }
    }
}
