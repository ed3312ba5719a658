//! Checks a caller's credential against State: service account keys, user accounts, sessions and token revocations.
//!
//! The check runs twice: at token verification, against the local State; and for each call, against the State that decides the call
//! (after catching up for a read, on the leader for a write). The second check is authoritative.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use rempart_model::State;

use super::authorise::Caller;
use super::{Service, ServiceError};
use crate::auth::{AccountKeys, Proof};

impl AccountKeys for Service {
    fn key(&self, tenant: &str, name: &str, kid: &str) -> Option<String> {
        self.inner.replica.state().account_key(tenant, name, kid).map(|key| key.x.clone())
    }

    fn catch_up(&self) -> BoxFuture<'_, ()> {
        // If catching up fails, the token is checked against the local State.
        self.catch_up_or_refuse().map(drop).boxed()
    }
}

impl Service {
    /// Returns a State with all acknowledged writes, for checking the credentials of a caller who is not authenticated yet.
    pub(crate) async fn state_for_sign_in(&self) -> Result<Arc<State>, ServiceError> {
        self.catch_up_or_refuse().await?;
        Ok(self.inner.replica.state())
    }

    /// Returns a State with all acknowledged writes, unless the caller's credential has been revoked in it.
    pub(crate) async fn state_for(&self, caller: &Caller) -> Result<Arc<State>, ServiceError> {
        let state = self.state_for_sign_in().await?;
        check_unrevoked(&state, caller).map(|()| state)
    }

    /// Returns whether a session holds. It catches up only before it denies that, because the session may just have started elsewhere.
    pub(crate) async fn knows_session(&self, subject: &str, proof: &Proof) -> Result<bool, ServiceError> {
        Ok(self.inner.replica.state().accepts_proof(subject, proof)
            || self.state_for_sign_in().await?.accepts_proof(subject, proof))
    }
}

/// Checks that the caller's credential has not been revoked.
pub(super) fn check_unrevoked(state: &State, caller: &Caller) -> Result<(), ServiceError> {
    if state.accepts_proof(&caller.subject, &caller.proof) { Ok(()) } else { Err(ServiceError::Revoked) }
}
