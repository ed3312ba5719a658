//! Read consistency: linearizable by default, or stale (local state) on request.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt as _;
use rempart_api::{Kind, Urn};
use rempart_model::{Object, State, VerbSet, ViewOptions, view_context, view_in};
use tokio::time::{Instant, timeout_at};

use super::authorise::Caller;
use super::call::{Reply, Request};
use super::error::{Fault, ServiceError};
use super::view_cache::{Json, decrypted};
use super::{CALL_TIMEOUT, Inner, Service};
use crate::raft::Ballot;

/// Maximum age of a stale read.
const MAX_STALENESS: Duration = Duration::from_secs(60);

impl Service {
    /// Serves a read from local state, without contacting peers, and returns the applied log index. Refuses if the replica has been
    /// out of contact for too long, because a revoked permission would otherwise stay valid forever.
    ///
    /// # Errors
    /// As [`Service::call`].
    pub async fn read_stale(&self, request: &Request) -> Result<(u64, Reply), ServiceError> {
        let caught_up = *self.inner.caught_up_at.lock();
        let is_fresh = caught_up.is_some_and(|at| at.elapsed() <= MAX_STALENESS);
        if !is_fresh && self.inner.node.leads_alone().is_none() {
            return Err(ServiceError::Fault(Fault::Behind));
        }
        let state = self.inner.replica.state();
        let reply = self.read(&state, request, Instant::now() + CALL_TIMEOUT).await?;
        Ok((state.applied_index(), reply))
    }

    /// Waits until the local State includes all previously acknowledged writes, checks that the caller is an operator, and returns
    /// that State.
    ///
    /// # Errors
    /// A missing permission, or a control plane fault.
    pub async fn sync_as_operator(&self, caller: &Caller) -> Result<Arc<State>, ServiceError> {
        self.sync_as(caller, None, |_| caller.operates).await
    }

    /// Does the same for a tenant administrator: a caller who may list the tenant's role assignments.
    ///
    /// # Errors
    /// A missing permission, or a control plane fault.
    pub async fn sync_as_administrator(
        &self,
        caller: &Caller,
        tenant: &str,
    ) -> Result<Arc<State>, ServiceError> {
        let assignments = Urn::in_tenant(Kind::RoleAssignment, tenant, "");
        self.sync_as(caller, Some(tenant), |state| {
            state.is_allowed(&caller.subject, &assignments, VerbSet::LIST)
        })
        .await
    }

    /// Returns the instances of a tenant that one of its members may read.
    pub(crate) async fn readable_instances(
        &self,
        caller: &Caller,
        tenant: &str,
    ) -> Result<Vec<Arc<Object>>, ServiceError> {
        let state = self.sync_as(caller, Some(tenant), |state| state.knows(tenant, &caller.subject)).await?;
        let instances = state.of_tenant(Kind::Instance, tenant);
        Ok(instances
            .filter(|instance| state.is_allowed(&caller.subject, &instance.urn, VerbSet::GET))
            .cloned()
            .collect())
    }

    /// Returns the gauges of the network resources that a caller may read. Call it after [`Service::readable_instances`], which has
    /// brought this replica up to date.
    pub(crate) fn network_gauges(&self, caller: &Caller, tenant: &str) -> String {
        let state = self.inner.replica.state();
        super::network_gauges::to_prometheus(&state, tenant, |object| {
            state.is_allowed(&caller.subject, &object.urn, VerbSet::GET)
        })
    }

    /// Returns a resource of a tenant to a caller who may read it.
    pub(crate) async fn readable(&self, caller: &Caller, urn: &Urn) -> Result<Arc<Object>, ServiceError> {
        let state = self
            .sync_as(caller, Some(urn.tenant()), |state| state.is_allowed(&caller.subject, urn, VerbSet::GET))
            .await?;
        state.get(urn).cloned().ok_or_else(|| ServiceError::not_found(urn))
    }

    /// Renders one resource for the caller of `request`, with the secrets that this caller may see.
    pub(super) fn render_for(
        &self,
        request: &Request,
        state: &State,
        object: &Object,
        show: ViewOptions<'_>,
    ) -> Result<Json, ServiceError> {
        let mut context = view_context(state, object, show);
        context.reveal_secret_key(self.secret_key_for(state, &request.caller, object));
        let (opened, requested_urn) =
            (decrypted(&self.inner.sealer, object)?, object.urn.with_tenant(request.tenant()));
        Json::of(&view_in(state, &opened, &requested_urn, show, context))
    }

    /// Returns a State with all acknowledged writes, if `may` holds in it, and the caller's credential suffices for `tenant`, or
    /// without one for an operator.
    pub(crate) async fn sync_as(
        &self,
        caller: &Caller,
        tenant: Option<&str>,
        may: impl Fn(&State) -> bool,
    ) -> Result<Arc<State>, ServiceError> {
        let state = self.state_for_sign_in().await?;
        self.check_access(&state, caller, tenant, may(&state))?;
        Ok(state)
    }

    /// Returns once everything acknowledged before this call is in this replica's State.
    pub(super) async fn catch_up(&self, deadline: Instant) -> Result<(), ServiceError> {
        let alone = self.inner.node.leads_alone();
        if alone.is_some_and(|term| self.inner.caught_up_term.load(Ordering::Acquire) == term) {
            return self.catch_up_with_learners(deadline).await;
        }
        self.fetch_index_and_catch_up(deadline).await?;
        if let Some(term) = alone {
            self.inner.caught_up_term.store(term, Ordering::Release);
        }
        Ok(())
    }

    /// A learner may apply entries faster than the sole voter that commits them. A client that read there must not see older state
    /// here.
    async fn catch_up_with_learners(&self, deadline: Instant) -> Result<(), ServiceError> {
        let sent_commit_index = self.inner.node.sent_commit_index();
        if self.inner.node.applied_index() >= Some(sent_commit_index) {
            return Ok(());
        }
        self.wait_applied(sent_commit_index, deadline).await
    }

    async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), ServiceError> {
        let applied = self.inner.node.wait_applied(index, deadline).await;
        applied.map_err(|_| ServiceError::Fault(Fault::Behind))
    }

    async fn fetch_index_and_catch_up(&self, deadline: Instant) -> Result<(), ServiceError> {
        loop {
            let attempt = self.inner.read_indexes.join(|| {
                let service = self.clone();
                async move { service.read_index().await }.boxed()
            });
            match timeout_at(deadline, attempt).await {
                Err(_) => return Err(ServiceError::Fault(Fault::NoLeader)),
                Ok(Ok(index)) => {
                    self.wait_applied(index, deadline).await?;
                    let mut at = self.inner.caught_up_at.lock();
                    *at = Some(Instant::now());
                    return Ok(());
                }
                Ok(Err(ServiceError::Fault(fault))) if fault.is_retryable() && Instant::now() < deadline => {
                    let mut leadership = self.inner.node.leadership();
                    let pause = Duration::from_millis(100);
                    let _ = tokio::time::timeout(pause, leadership.changed()).await;
                }
                Ok(Err(error)) => return Err(error),
            }
        }
    }

    /// Fetches the read index for a linearizable read from the current leader.
    async fn read_index(&self) -> Result<u64, ServiceError> {
        if self.inner.node.is_leader() {
            return self.read_index_as_leader().await;
        }
        let Some((leader, address)) = self.inner.node.leader() else {
            return Err(ServiceError::Fault(Fault::NoLeader));
        };
        self.unless_leader_changes(
            leader,
            self.inner.forwarder.read_index(leader, &address, self.inner.node.voted()),
        )
        .await
    }

    /// Returns the read index for a linearizable read. Leader only.
    pub(crate) async fn read_index_as_leader(&self) -> Result<u64, ServiceError> {
        Ok(self.inner.node.read_index().await?)
    }

    /// Returns the read index for another replica, whose vote was `voted` when it asked. The leader and one other of three are a
    /// quorum: if the asker's latest vote is for this leader, no further round trip is needed. The index covers everything that this
    /// replica or the third may have exposed, even if still in flight, so that reads stay monotonic across replicas.
    pub(crate) async fn read_index_for(&self, asker: u64, voted: Ballot) -> Result<u64, ServiceError> {
        let Inner { node, replica, caught_up_term, .. } = &*self.inner;
        let Some(term) = node.leads_with(asker, voted) else { return self.read_index_as_leader().await };
        if caught_up_term.load(Ordering::Acquire) == term {
            return Ok(replica.state().applied_index().max(node.sent_commit_index()));
        }
        let index = self.read_index_as_leader().await?;
        if node.applied_index() >= Some(index) {
            caught_up_term.store(term, Ordering::Release);
        }
        Ok(index)
    }
}
