//! Checks a caller's credential against State: service account keys, user accounts and token revocations.
//!
//! The check runs twice: at token verification, against the local State; and for each call, against the State that decides the call
//! (after catching up for a read, on the leader for a write). The second check is authoritative.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use rempart_model::{Object, State};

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
}

/// Checks that the caller's credential has not been revoked.
pub(super) fn check_proof(state: &State, caller: &Caller) -> Result<(), ServiceError> {
    // Issue times are in seconds, so tokens issued in the second of the revocation are revoked too.
    let is_unrevoked = |issued_unix_s: u64| {
        let until = state.revoked_until(&caller.subject);
        until.is_none_or(|until| {
            i64::try_from(issued_unix_s).is_ok_and(|issued| issued > until.unix_ms().div_euclid(1000))
        })
    };
    let user = state.user_of(&caller.subject);
    let holds = match &caller.proof {
        Proof::Passkey { uid, generation, issued_unix_s } => {
            let credentials = user.filter(|user| user.uid == *uid).and_then(Object::credentials);
            credentials.is_some_and(|credentials| credentials.generation == *generation)
                && is_unrevoked(*issued_unix_s)
        }
        Proof::Foreign => true,
        // A built-in token never proves the subject of an account. Otherwise an operator could issue one for it, unnoticed.
        Proof::Own { issued_unix_s } => user.is_none() && is_unrevoked(*issued_unix_s),
        Proof::Account { tenant, name, kid, x } => {
            state.account_key(tenant, name, kid).is_some_and(|key| key.x == *x)
        }
    };
    if holds { Ok(()) } else { Err(ServiceError::Revoked) }
}
