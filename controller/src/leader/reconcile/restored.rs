//! A cluster that was restored from a backup is opened when it has been compared with all of its hosts.

use rempart_model::{Command, ResumeCommand};

use super::PAUSE;
use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};

/// Resumes writes once no host or conflict is pending. Never returns while this replica leads.
pub(super) async fn run(node: &Node, replica: &Replica) {
    let mut states = replica.watch();
    loop {
        let awaited = states.borrow_and_update().resume_blockers(&[]);
        match awaited {
            // It is open, for good.
            None => std::future::pending::<()>().await,
            Some(awaited) if awaited.hosts.is_empty() && awaited.conflicts.is_empty() => {
                let resume = Command::Resume(ResumeCommand::default());
                match propose_as_system(node, resume).await {
                    Ok(outcome) if outcome.is_ok() => {
                        tracing::info!("compared the restored state with all hosts; accepting changes again");
                    }
                    Ok(_) => {}
                    Err(error) => {
                        tracing::warn!(%error, "failed to resume the restored cluster");
                        tokio::time::sleep(PAUSE).await;
                        continue;
                    }
                }
            }
            Some(_) => {}
        }
        if states.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Does `work` once the cluster is served, and accepts writes if it was restored.
pub(super) fn once_resumed<F: Future>(replica: &Replica, work: F) -> impl Future<Output = F::Output> {
    replica.once(|state| state.is_served() && state.read_only().is_none(), work)
}
