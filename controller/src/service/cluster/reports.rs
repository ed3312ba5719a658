//! Lists the controllers, with the report of each.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rempart_api::Timestamp;
use rempart_api::cluster::{
    Replica, ReplicaList, ReplicaReport, ReplicaRole, ReplicaSpec, ReplicaStatus, StateDigest,
};
use rempart_model::{ClusterVersion, ReplicaIntent, State};
use tokio::time::timeout;

use super::REPORT_TIMEOUT;
use crate::raft::Status;
use crate::replica::now;
use crate::service::Service;

impl Service {
    /// Builds the status list of all controllers, as seen from this one.
    pub(super) async fn replicas(&self, state: &State) -> ReplicaList {
        let node = &self.inner.node;
        let (status, last_contact) = (node.status(), node.time_since_contact());
        let members = status.members.clone();
        let voters: BTreeSet<u64> = members.voters.iter().flatten().copied().collect();
        let items = self.fetch_reports(state).await.into_iter().map(|(id, address, own)| {
            let intent = state.core().replicas.get(&id);
            let role = role(id, status.leader, voters.contains(&id), intent);
            let waiting_for =
                self.waiting_for(id, &address, role, &status, own.as_ref(), state.core().version);
            Replica {
                id,
                spec: ReplicaSpec { address },
                status: ReplicaStatus {
                    role,
                    waiting_for,
                    heard_at: last_contact.get(&id).map(|since| ago(*since)),
                    matched_index: match id == status.replica_id {
                        true => status.last_log_index,
                        false => status.matched_index.get(&id).copied().flatten(),
                    },
                    own,
                },
            }
        });
        ReplicaList {
            items: items.collect(),
            cluster_version: state.core().version.0,
            warning: None,
            restored: crate::service::restored::restoration(state, &self.inner.observed.lost_hosts.borrow()),
        }
    }

    /// Returns the report of each current or joining member; `None` for those that do not respond.
    pub async fn reports(&self) -> Vec<(u64, Option<ReplicaReport>)> {
        let state = self.inner.replica.state();
        self.fetch_reports(&state).await.into_iter().map(|(id, _, own)| (id, own)).collect()
    }

    async fn fetch_reports(&self, state: &State) -> Vec<(u64, String, Option<ReplicaReport>)> {
        let mut addresses = self.inner.node.members().borrow().addresses.clone();
        for (id, intent) in state.core().replicas.iter() {
            if let ReplicaIntent::Join { address } = intent {
                addresses.entry(*id).or_insert_with(|| address.clone());
            }
        }
        let queries = addresses.into_iter().map(|(id, address)| async move {
            let own = self.report_of(id, &address).await;
            (id, address, own)
        });
        futures_util::future::join_all(queries).await
    }

    fn waiting_for(
        &self,
        id: u64,
        address: &str,
        role: ReplicaRole,
        status: &Status,
        own: Option<&ReplicaReport>,
        version: ClusterVersion,
    ) -> Option<String> {
        match role {
            ReplicaRole::Voter if own.is_some_and(|own| own.last_log_index.is_none()) => {
                Some("a replacement: it lost its log, including entries that it had acknowledged".to_owned())
            }
            // The matched index is the leader's record from before the report was requested.
            ReplicaRole::Voter
                if own.is_some_and(|own| {
                    own.last_log_index < status.matched_index.get(&id).copied().flatten()
                }) =>
            {
                Some(
                    "a replacement: it lost part of its log, including entries that it had acknowledged"
                        .to_owned(),
                )
            }
            ReplicaRole::Leader | ReplicaRole::Voter | ReplicaRole::Unknown => None,
            ReplicaRole::Joining if own.is_none() => Some(format!(
                "it to start at {address} with the identity of controller {id} and a release that supports cluster version \
                 {version}; if it runs elsewhere, add it again with the correct address"
            )),
            ReplicaRole::Joining if own.is_some_and(|own| own.newest_cluster_version < version.0) => {
                Some(format!(
                    "it to support cluster version {version}: upgrade it, or remove its setting cluster-version-limit"
                ))
            }
            ReplicaRole::Joining => {
                let matched = status.matched_index.get(&id).copied().flatten().unwrap_or(0);
                let all = status.committed_index.unwrap_or(0);
                Some(format!(
                    "it to catch up with the log: {matched} of {all} entries, or a snapshot in transit"
                ))
            }
            ReplicaRole::Leaving => {
                let node = &self.inner.node;
                let why = node.check_quorum_without(id, &node.available_members()).err();
                Some(match (why, self.inner.observed.held_up.borrow().get(&id)) {
                    (Some(why), _) => format!("other controllers to respond: {why}"),
                    (None, Some(held_up)) => held_up.clone(),
                    (None, None) => "the leader to remove it".to_owned(),
                })
            }
        }
    }

    pub(super) async fn report_of(&self, id: u64, address: &str) -> Option<ReplicaReport> {
        if id == self.inner.node.replica_id() {
            return Some(self.report());
        }
        timeout(REPORT_TIMEOUT, self.inner.forwarder.report(id, address)).await.ok()?
    }

    /// Returns this replica's status report.
    pub(in crate::service) fn report(&self) -> ReplicaReport {
        let status = self.inner.node.status();
        let observed = &self.inner.observed;
        ReplicaReport {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            last_log_index: status.last_log_index,
            applied_index: status.applied_index,
            flushed_index: *observed.flushed.borrow(),
            snapshot_index: status.snapshot_index,
            purged_index: status.purged_index,
            log_bytes: status.log_bytes,
            snapshot_bytes: status.snapshot_bytes,
            missing_history: *observed.missing_history.borrow(),
            newest_cluster_version: self.inner.settings.cluster_version_limit.0,
            state_digest: self
                .inner
                .replica
                .recorded_digest()
                .map(|recorded| StateDigest { index: recorded.index, digest: recorded.digest.to_string() }),
            refused_hosts: match self.inner.node.is_leader() {
                true => observed.refused_hosts.borrow().clone(),
                false => BTreeMap::new(),
            },
            machine: observed.server_report.borrow().clone(),
            exposure: observed.exposure.borrow().clone(),
        }
    }
}

fn role(id: u64, leader: Option<u64>, votes: bool, intent: Option<&ReplicaIntent>) -> ReplicaRole {
    match intent {
        Some(ReplicaIntent::Leave) => ReplicaRole::Leaving,
        _ if Some(id) == leader => ReplicaRole::Leader,
        _ if votes => ReplicaRole::Voter,
        _ => ReplicaRole::Joining,
    }
}

fn ago(since: Duration) -> Timestamp {
    let ms = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
    Timestamp::from_unix_ms(now().unix_ms().saturating_sub(ms))
}
