//! A session's writes to the log, which outlast a slow quorum.
//!
//! openraft refuses writes while the leader's lease has lapsed, which takes only half a second without a reply from the followers.
//! The replica is still the leader then. Ending its sessions would add reconnections to the load, and make healthy hosts look
//! unreachable, so a session repeats its proposals for as long as this leadership lasts. Every command of a session is idempotent.

use std::time::Duration;

use rempart_model::Command;
use tonic::Status;

use super::SessionGuard;
use crate::raft::ProposeError;
use crate::replica::propose_as_system;

const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The outcome of a proposal that does not end its session.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ProposalOutcome {
    Applied,
    /// The proposal may not be in the log, and should be repeated now.
    Retry,
}

impl SessionGuard {
    /// Proposes a command until it is applied.
    pub(super) async fn commit(&self, command: Command) -> Result<(), Status> {
        while self.propose(command.clone()).await? == ProposalOutcome::Retry {}
        Ok(())
    }

    /// Proposes a command once. Proposals enter the log in call order.
    pub(super) fn propose(
        &self,
        command: Command,
    ) -> impl Future<Output = Result<ProposalOutcome, Status>> + Send {
        let proposed = propose_as_system(&self.fleet.inner.node, command);
        async move {
            let error = match proposed.await.as_deref() {
                Ok(Ok(_)) => return Ok(ProposalOutcome::Applied),
                Ok(Err(refusal)) => return Err(Status::failed_precondition(refusal.detail.clone())),
                Err(error) => error.clone(),
            };
            if !matches!(error, ProposeError::TooLarge { .. } | ProposeError::Stopped) && self.is_current() {
                tokio::time::sleep(RETRY_DELAY).await;
                if self.is_current() {
                    return Ok(ProposalOutcome::Retry);
                }
            }
            Err(Status::unavailable(error.to_string()))
        }
    }

    /// Returns whether the host can have no later session, whose reports a repeated proposal would undo.
    fn is_current(&self) -> bool {
        self.is_newest() && !self.outgoing.is_closed() && self.fleet.term_as_leader() == Some(self.term)
    }
}
