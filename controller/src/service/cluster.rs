//! Cluster membership and leadership, for operators.
//!
//! A requested change is written to the log with its requester, and the leader reconciles it (`reconcile/replicas.rs`). A change
//! that would lose the quorum is refused before it is written.

use std::collections::BTreeMap;
use std::time::Duration;

use rempart_api::billing::{Month, Treatment};
use rempart_api::cluster::{ExposureReport, MachineReport, ReplicaList};
use rempart_model::{
    AccessCommand, AccessUse, AuditCommand, Command, Envelope, Message, NetworkCommand, RecoveryCommand,
    Refusal, RefusalClass, ReplicaCommand, ReplicaIntent, ResumeCommand, State, message,
};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use uuid::Uuid;

use super::error::{Fault, ServiceError};
use super::{CALL_TIMEOUT, Caller, Service};
use crate::auth::Proof;
use crate::raft::{Proposal, TransferError};
use crate::replica::{mint, now};

mod reports;
mod slow_peers;

/// Timeout for a controller's status report.
pub(super) const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Time that listing the controllers waits for a leader.
const LIST_TIMEOUT: Duration = Duration::from_secs(8);

/// Maximum gap between a new controller's id and the existing ones. Ids are never reused, so a typo would burn all lower ids.
const MAX_ID_GAP: u64 = 1000;

/// One call.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ClusterRequest {
    /// Request id, stable across retries.
    pub id: Uuid,
    /// The authenticated caller.
    pub caller: Caller,
    /// The requested operation.
    pub call: ClusterCall,
}

/// A cluster operation.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ClusterCall {
    /// Lists all controllers with their status.
    List,
    /// Adds a controller as a voter.
    Join {
        /// The controller's id.
        replica_id: u64,
        /// The controller's peer address.
        address: String,
    },
    /// Removes a controller.
    Leave {
        /// The controller's id.
        replica_id: u64,
    },
    /// Transfers leadership to a controller.
    Lead {
        /// The controller's id.
        replica_id: u64,
    },
    /// Changes the network policy, or starts a network check.
    Network(NetworkCommand),
    /// Closes a month, with a decision on its unobserved periods.
    CloseMonth(Month, Treatment),
    /// Adds to the audit trail, on behalf of a controller. No route lets a client choose this call.
    Audit(Box<AuditCommand>),
    /// Records the use of credentials, on behalf of a controller. No route lets a client choose this call.
    RecordUses(Vec<AccessUse>),
    /// Records that the caller receives the recovery kit, or requests a backup to the backup targets.
    Recovery(Box<RecoveryCommand>),
    /// Lets a restored cluster accept writes again.
    Resume {
        /// Hosts that are not waited for.
        without: Vec<String>,
    },
}

/// Observations from other parts of this controller, used in cluster status reports.
#[derive(Debug, Clone)]
pub struct Observations {
    /// The last entry whose effects are in Postgres.
    pub flushed: watch::Receiver<Option<u64>>,
    /// Entries whose audit rows are yet to be fetched.
    pub missing_history: watch::Receiver<u64>,
    /// Reasons why controller removals are blocked. Leader only.
    pub held_up: watch::Receiver<BTreeMap<u64, String>>,
    /// Hosts that belong to another restored cluster, with the reason.
    pub lost_hosts: watch::Receiver<BTreeMap<String, String>>,
    /// Refused hosts, with the reason. Leader only.
    pub refused_hosts: watch::Receiver<BTreeMap<String, String>>,
    /// This controller's disk and certificate status, once measured.
    pub server_report: watch::Receiver<Option<MachineReport>>,
    /// This controller's inbound and outbound network exposure, once measured.
    pub exposure: watch::Receiver<Option<ExposureReport>>,
}

/// The result of a cluster call.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ClusterReply {
    /// To [`ClusterCall::List`].
    Replicas(Box<ReplicaList>),
    /// The change is recorded in the log.
    Accepted,
}

impl Service {
    /// Handles an authenticated cluster call on any replica.
    ///
    /// # Errors
    /// A refusal, a missing permission, or a control plane fault.
    pub async fn cluster(&self, request: ClusterRequest) -> Result<ClusterReply, ServiceError> {
        if !matches!(request.call, ClusterCall::List) {
            return self.cluster_through_leader(&request, Instant::now() + CALL_TIMEOUT).await;
        }
        match self.cluster_through_leader(&request, Instant::now() + LIST_TIMEOUT).await {
            // The list is needed most when there is no leader.
            Err(ServiceError::Fault(fault))
                if fault.is_retryable()
                    || fault.is_in_doubt()
                    || matches!(fault, Fault::NoMajority { .. }) =>
            {
                self.list_locally(&request.caller).await
            }
            other => other,
        }
    }

    /// Writes a command of the audit trail to the log, from any controller.
    ///
    /// # Errors
    /// A refusal, or a control plane fault.
    pub async fn record_audit(&self, command: AuditCommand) -> Result<(), ServiceError> {
        self.call_as_system(ClusterCall::Audit(Box::new(command))).await
    }

    pub(super) async fn call_as_system(&self, call: ClusterCall) -> Result<(), ServiceError> {
        let caller =
            Caller { subject: "system".to_owned(), proof: Proof::default(), operates: false, address: None };
        let request = ClusterRequest { id: mint(), caller, call };
        Box::pin(self.cluster(request)).await.map(drop)
    }

    /// Lists the controllers from local knowledge, without a leader.
    async fn list_locally(&self, caller: &Caller) -> Result<ClusterReply, ServiceError> {
        let state = self.inner.replica.state();
        self.check_access(&state, caller, None, caller.operates)?;
        let mut list = self.replicas(&state).await;
        let id = self.inner.node.replica_id();
        list.warning = Some(match self.is_cluster_member() {
            true => format!(
                "no leader is reachable from controller {id}, so this is only its local view. A majority of controllers must be \
                 running and able to reach each other; if the majority is permanently lost, recover from a backup of a \
                 remaining controller: `rempart-controller backup` (/manual/operating/backup.html)"
            ),
            false => format!(
                "controller {id} has no cluster state: it is new and waiting to be added, or it lost its disk and must be \
                 replaced. Query another controller for the cluster's status"
            ),
        });
        Ok(ClusterReply::Replicas(list.into()))
    }

    async fn cluster_through_leader(
        &self,
        request: &ClusterRequest,
        deadline: Instant,
    ) -> Result<ClusterReply, ServiceError> {
        self.check_outage()?;
        let mut leadership = self.inner.node.leadership();
        loop {
            leadership.mark_unchanged();
            let attempt = async {
                if self.inner.node.is_leader() {
                    return self.cluster_as_leader(request).await;
                }
                let leader = self.inner.node.leader();
                let (leader, address) = leader.ok_or(ServiceError::Fault(Fault::NoLeader))?;
                self.unless_leader_changes(leader, self.inner.forwarder.cluster(leader, &address, request))
                    .await
            };
            match timeout_at(deadline, attempt).await {
                // All cluster calls are idempotent.
                Ok(Err(ServiceError::Fault(fault))) if fault.is_retryable() && Instant::now() < deadline => {
                    let _ = timeout(Duration::from_millis(100), leadership.changed()).await;
                }
                Ok(result) => return result,
                Err(_) => return Err(self.unknown_outcome()),
            }
        }
    }

    /// Executes a local or forwarded call as the leader; never forwards it again.
    pub(super) async fn cluster_as_leader(
        &self,
        request: &ClusterRequest,
    ) -> Result<ClusterReply, ServiceError> {
        if !self.inner.node.is_leader() {
            return Err(ServiceError::Fault(Fault::NoLeader));
        }
        self.linearize().await?;
        let state = self.inner.replica.state();
        if !matches!(request.call, ClusterCall::Audit(_) | ClusterCall::RecordUses(_)) {
            self.check_access(&state, &request.caller, None, request.caller.operates)?;
        }
        match &request.call {
            ClusterCall::Audit(command) => {
                self.propose_change(request, Command::Audit(command.clone())).await
            }
            ClusterCall::RecordUses(uses) => {
                self.propose_change(request, Command::Access(Box::new(AccessCommand::Used(uses.clone()))))
                    .await
            }
            ClusterCall::Recovery(command) => {
                self.propose_change(request, Command::Recovery(command.clone())).await
            }
            ClusterCall::List => Ok(ClusterReply::Replicas(self.replicas(&state).await.into())),
            ClusterCall::Resume { without } => {
                let command = Command::Resume(ResumeCommand { without: without.clone() });
                self.propose_change(request, command).await
            }
            ClusterCall::Network(command) => {
                self.propose_change(request, Command::Network(Box::new(command.clone()))).await
            }
            &ClusterCall::CloseMonth(month, treatment) => {
                let command = rempart_model::BillingCommand::Close { month, unobserved: Some(treatment) };
                self.propose_change(request, Command::Billing(command)).await
            }
            ClusterCall::Lead { replica_id } => self.lead(*replica_id).await,
            ClusterCall::Join { replica_id, address } => {
                self.check_join(&state, *replica_id, address).await?;
                let intent = ReplicaIntent::Join { address: address.clone() };
                self.propose_intent(request, *replica_id, intent).await
            }
            ClusterCall::Leave { replica_id } => {
                self.check_leave(&state, *replica_id).await?;
                if *replica_id == self.inner.node.replica_id() {
                    // The leader cannot remove itself: hand over, and the retry goes to the new leader.
                    return Err(ServiceError::Fault(match self.hand_over(|_| true).await {
                        Ok(()) | Err(TransferError::NotLeader | TransferError::TimedOut) => Fault::NoLeader,
                        Err(TransferError::NoSuccessor) => {
                            return Err(conflict(format!(
                                "controller {replica_id} is the leader, and no other controller has caught up with the log yet; \
                                 try again"
                            )));
                        }
                    }));
                }
                self.propose_intent(request, *replica_id, ReplicaIntent::Leave).await
            }
        }
    }

    async fn propose_intent(
        &self,
        request: &ClusterRequest,
        replica_id: u64,
        intent: ReplicaIntent,
    ) -> Result<ClusterReply, ServiceError> {
        self.propose_change(request, Command::Replica(ReplicaCommand { replica_id, intent })).await
    }

    async fn propose_change(
        &self,
        request: &ClusterRequest,
        command: Command,
    ) -> Result<ClusterReply, ServiceError> {
        let envelope = Envelope {
            format: rempart_model::ENVELOPE_FORMAT,
            request_id: request.id,
            actor: request.caller.subject.clone(),
            trace: None,
            address: request.caller.address,
            time: now(),
            command,
        };
        match &*self.inner.node.propose(Proposal(envelope.encode().into())).await? {
            Ok(_) => Ok(ClusterReply::Accepted),
            Err(refusal) => Err(self.inner.replica.state().name_outdated_hosts(refusal.clone(), true).into()),
        }
    }

    async fn check_join(&self, state: &State, replica_id: u64, address: &str) -> Result<(), ServiceError> {
        let members = self.inner.node.members().borrow().clone();
        let highest =
            members.addresses.keys().chain(state.core().replicas.keys()).max().copied().unwrap_or(0);
        if replica_id > highest.saturating_add(MAX_ID_GAP) {
            return Err(conflict(format!(
                "controller {replica_id}: the highest ID so far is {highest}; choose an ID up to {}, because later controllers \
                 need higher ones",
                highest + MAX_ID_GAP
            )));
        }
        if let Some(known) = members.addresses.get(&replica_id)
            && known != address
            && members.votes(replica_id)
        {
            return Err(conflict(format!(
                "controller {replica_id} is already a member, at {known}; to change its address, remove it and rejoin it with a \
                 new ID"
            )));
        }
        let same = members.addresses.iter().find(|(id, known)| **id != replica_id && *known == address);
        if let Some((other, _)) = same {
            return Err(conflict(format!("{address} is the address of controller {other}")));
        }
        let is_new =
            !members.addresses.contains_key(&replica_id) && !state.core().replicas.contains_key(&replica_id);
        if is_new && self.report_of(replica_id, address).await.is_some_and(|own| own.last_log_index.is_some())
        {
            return Err(conflict(format!(
                "controller {replica_id} already has a log that does not belong to this cluster: stop it, empty its data \
                 directory, and start it with the other controllers in --peers"
            )));
        }
        Ok(())
    }

    async fn check_leave(&self, state: &State, replica_id: u64) -> Result<(), ServiceError> {
        let members = self.inner.node.members().borrow().clone();
        if !members.addresses.contains_key(&replica_id) && !state.core().replicas.contains_key(&replica_id) {
            return Err(ServiceError::Refused(Refusal::new(
                RefusalClass::NotFound,
                message!("cluster.unknown-controller", "controller {replica_id} does not exist"),
            )));
        }
        if !members.votes(replica_id) {
            return Ok(());
        }
        // A controller that is already leaving counts as gone.
        let leaving = state.core().replicas.iter().find(|(id, intent)| {
            **id != replica_id && **intent == ReplicaIntent::Leave && members.addresses.contains_key(id)
        });
        if let Some((other, _)) = leaving {
            return Err(conflict(format!(
                "controller {other} is still leaving; remove one controller at a time"
            )));
        }
        self.await_majority_without(replica_id, &members.addresses).await.map_err(conflict)
    }

    async fn lead(&self, replica_id: u64) -> Result<ClusterReply, ServiceError> {
        let node = &self.inner.node;
        if replica_id == node.replica_id() {
            return Ok(ClusterReply::Accepted);
        }
        let is_voter = node.members().borrow().voters.iter().all(|voters| voters.contains(&replica_id));
        if !is_voter {
            return Err(conflict(message!(
                "cluster.not-a-voter",
                "controller {replica_id} is not a voter, so it cannot become the leader"
            )));
        }
        match self.hand_over(|id| id == replica_id).await {
            Ok(()) => Ok(ClusterReply::Accepted),
            Err(TransferError::NotLeader) => Err(ServiceError::Fault(Fault::NoLeader)),
            Err(TransferError::NoSuccessor) => Err(conflict(message!(
                "cluster.controller-behind",
                "controller {replica_id} is unreachable, or has not caught up with the log yet; try again"
            ))),
            Err(TransferError::TimedOut) => Err(conflict(message!(
                "cluster.transfer-timeout",
                "controller {replica_id} did not take over in time; the current leader remains"
            ))),
        }
    }
}

fn conflict(why: impl Into<Message>) -> ServiceError {
    ServiceError::Refused(Refusal::new(RefusalClass::Conflict, why))
}
