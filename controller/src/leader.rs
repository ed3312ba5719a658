//! The work that only the leader does.
//!
//! The reconcilers read the state and propose changes to it. Each of the other tasks also deals with something outside the cluster, such
//! as a mail server or a backup target. All of them can be dropped at any moment, and the next leader continues from the state.

pub mod audit_checkpoints;
pub mod audit_stream;
pub(crate) mod certificate_orders;
pub mod control_plane_backups;
pub mod downloads;
pub mod notifications;
pub(crate) mod object_accounts;
mod pacing;
pub mod reconcile;
pub mod sole_copies;
pub mod volume_backups;

use crate::raft::Node;

impl Node {
    /// Runs `work` whenever this replica leads, and drops it when the leadership ends. Returns if the work or the node ends.
    async fn while_leading<F: Future>(&self, work: impl Fn() -> F) {
        let mut leadership = self.leadership();
        while leadership.wait_for(|now| now.is_me).await.is_ok() {
            tokio::select! {
                _ = leadership.wait_for(|now| !now.is_me) => {}
                _ = work() => return,
            }
        }
    }
}
