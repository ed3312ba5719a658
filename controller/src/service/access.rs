//! Records the use of permissions, for the reports on access.
//!
//! No response waits for the record. One log entry carries the uses of a whole second, and a use that is lost with a controller is
//! recorded at the subject's next request.

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::Mutex;
use rempart_api::access::AccessReport;
use rempart_model::{AccessUse, State};
use tokio::sync::Notify;

use super::accounts::check_unrevoked;
use super::{Caller, ClusterCall, Service, ServiceError};
use crate::replica::now;

const FLUSH_INTERVAL: Duration = Duration::from_secs(1);
const MAX_USES_PER_ENTRY: usize = 500;

/// The uses that wait for their log entry.
#[derive(Default)]
pub(super) struct PendingUses {
    uses: Mutex<BTreeSet<AccessUse>>,
    added: Notify,
}

impl Service {
    /// Completes the authorisation of a request that is no [`super::Call`], and notes it. Without `tenant`, it is an operator's.
    pub(super) fn check_access(
        &self,
        state: &State,
        caller: &Caller,
        tenant: Option<&str>,
        has_permission: bool,
    ) -> Result<(), ServiceError> {
        check_unrevoked(state, caller)?;
        if !has_permission {
            return Err(ServiceError::Forbidden);
        }
        state.check_second_factor(tenant, &caller.proof)?;
        self.note_use(state, caller, tenant);
        Ok(())
    }

    /// Refuses a caller who cannot act as an operator, before their request is read. It needs no leader to accept one.
    pub(crate) async fn check_operator(&self, caller: &Caller) -> Result<(), ServiceError> {
        if !caller.operates {
            return Err(ServiceError::Forbidden);
        }
        // The rule may just have been lifted through another controller.
        if self.inner.replica.state().check_second_factor(None, &caller.proof).is_err() {
            Box::pin(self.sync_as_operator(caller)).await?;
        }
        Ok(())
    }

    /// Notes an authorised request in a tenant, or without one of an operator.
    pub(super) fn note_use(&self, state: &State, caller: &Caller, tenant: Option<&str>) {
        if let Some(used) = state.unrecorded_use(tenant, &caller.subject, &caller.proof, now()) {
            self.inner.pending_uses.uses.lock().insert(used);
            self.inner.pending_uses.added.notify_one();
        }
    }

    /// Writes the noted uses to the log, until the task is dropped.
    pub(crate) async fn record_uses(self) {
        let pending = &self.inner.pending_uses;
        loop {
            pending.added.notified().await;
            tokio::time::sleep(FLUSH_INTERVAL).await;
            let uses = Vec::from_iter(std::mem::take(&mut *pending.uses.lock()));
            for chunk in uses.chunks(MAX_USES_PER_ENTRY) {
                if let Err(error) = self.call_as_system(ClusterCall::RecordUses(chunk.to_vec())).await {
                    tracing::debug!(%error, "failed to record the use of credentials");
                }
            }
        }
    }

    /// Returns who has access to a tenant, or without one to the installation.
    pub(crate) async fn access_report(
        &self,
        caller: &Caller,
        tenant: Option<&str>,
    ) -> Result<AccessReport, ServiceError> {
        let Some(tenant) = tenant else {
            return Ok(self
                .sync_as_operator(caller)
                .await?
                .installation_access(&self.inner.settings.operators));
        };
        let state = self.sync_as_administrator(caller, tenant).await?;
        state.tenant_access(tenant, &caller.subject).ok_or(ServiceError::Forbidden)
    }
}
