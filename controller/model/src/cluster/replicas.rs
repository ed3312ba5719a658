//! Records the desired Raft membership. The leader carries it out.

use std::sync::Arc;

use crate::core::answer::{Answer, Outcome};
use crate::core::command::{ReplicaCommand, ReplicaIntent};
use crate::core::refusal::Refusal;
use crate::core::tx::Tx;

/// Longest address: a DNS name has 253 characters at most (RFC 1035).
const MAX_ADDRESS: usize = 260;

impl Tx {
    pub(crate) fn replica(&mut self, command: &ReplicaCommand) -> Outcome {
        let ReplicaCommand { replica_id, intent } = command;
        let known = self.state.core.replicas.get(replica_id);
        if let (Some(restored), ReplicaIntent::Join { .. }) = (&self.state.core.restored, intent)
            && *replica_id < restored.first_replica_id
        {
            return Err(Refusal::conflict(format!(
                "controller id {replica_id} may have been used before this installation was restored from a backup; join with \
                 an id of {} or higher",
                restored.first_replica_id
            )));
        }
        match (known, intent) {
            (Some(known), intent) if known == intent => return Ok(Answer::Accepted),
            (Some(ReplicaIntent::Leave), ReplicaIntent::Join { .. }) => {
                return Err(Refusal::conflict(format!(
                    "controller {replica_id} was removed, and ids are never reused; wipe it and join with a new id"
                )));
            }
            // A joining controller's address may be corrected. The leader never proposes this for a voter.
            (_, ReplicaIntent::Join { address }) => check_address(address)?,
            (_, ReplicaIntent::Leave) => {}
        }
        Arc::make_mut(&mut self.state.core.replicas).insert(*replica_id, intent.clone());
        Ok(Answer::Accepted)
    }
}

fn check_address(address: &str) -> Result<(), Refusal> {
    let is_address = address.len() <= MAX_ADDRESS
        && address.rsplit_once(':').is_some_and(|(host, port)| {
            !host.is_empty()
                && port.parse::<u16>().is_ok_and(|port| port > 0)
                && host.chars().all(|c| c.is_ascii_alphanumeric() || ".-:[]".contains(c))
        });
    if is_address {
        return Ok(());
    }
    Err(Refusal::invalid_at("/spec/address", "must be the HOST:PORT of the controller's internal listener"))
}
