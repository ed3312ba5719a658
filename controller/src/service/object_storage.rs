//! The calls on S3 accounts that involve a secret key, or that ask the object gateway. Any controller answers them.

mod buckets;
mod client_settings;

use std::sync::Arc;
use std::time::Duration;

use rempart_api::object_storage::{ClientSettings, CreateAccessKey, is_bucket_name};
use rempart_api::workflow::Workflow;
use rempart_api::{Kind, Urn};
use rempart_model::{FieldError, Object, Refusal, RefusalClass, State, VerbSet, message};
use tokio::time::timeout;

use super::authorise::check_not_suspended;
use super::{Call, Caller, Fault, Request, Service, ServiceError};
use crate::object_gateway::GatewayError;
use client_settings::S3Connection;

/// The time for which the check of a request waits for the gateway. A deletion then relies on the last report.
const CHECK_TIMEOUT: Duration = Duration::from_secs(8);

impl From<GatewayError> for ServiceError {
    fn from(error: GatewayError) -> ServiceError {
        tracing::warn!(%error, "a call to the object gateway failed");
        ServiceError::Fault(Fault::ObjectGateway)
    }
}

fn no_key(account: &Urn) -> Refusal {
    Refusal::conflict(message!(
        "s3.no-active-key",
        "{account} has no main key that works; wait until it is active, or rotate its key to get one"
    ))
}

impl Service {
    /// Returns the secret of an account's newest key, if the caller may change the account; `None` for other resources.
    pub(super) fn secret_key_for(&self, state: &State, caller: &Caller, object: &Object) -> Option<String> {
        let key = object.account_detail()?.current_key()?;
        let may_change = state.is_allowed(&caller.subject, &object.urn, VerbSet::PUT);
        may_change.then(|| self.inner.sealer.s3_secret_key(object.uid, key))
    }

    /// Refuses those requests on an account that contradict what only the gateway knows.
    pub(super) async fn check_with_gateway(&self, request: &Request) -> Result<(), ServiceError> {
        match &request.call {
            Call::Delete { urn, .. } if urn.kind() == Kind::ObjectStorageAccount => {
                self.check_account_deletion(request, urn, false).await
            }
            Call::Workflow { urn, workflow: Workflow::PurgeAccount(_), .. } => {
                self.check_account_deletion(request, urn, true).await
            }
            Call::Workflow { urn, workflow: Workflow::CreateAccessKey(key), .. } => {
                self.check_bucket_of_key(&request.caller, urn, key).await
            }
            _ => Ok(()),
        }
    }

    /// Refuses a key for a bucket that does not exist. The key could not create it, so its name is probably misspelt.
    async fn check_bucket_of_key(
        &self,
        caller: &Caller,
        urn: &Urn,
        key: &CreateAccessKey,
    ) -> Result<(), ServiceError> {
        // The model reports an invalid name, a missing account and a missing permission.
        let Some(bucket) = key.bucket.as_ref().filter(|bucket| is_bucket_name(bucket)) else { return Ok(()) };
        let Ok(state) = self.state_for_account(caller, urn, VerbSet::PUT).await else { return Ok(()) };
        let Some(account) = state.get(urn) else { return Ok(()) };
        let gateway = self.inner.gateways.get(&state)?;
        let answer = timeout(CHECK_TIMEOUT, Box::pin(gateway.bucket(account.uid, bucket))).await;
        if answer.map_err(|_| ServiceError::Fault(Fault::ObjectGateway))??.is_some() {
            return Ok(());
        }
        let why =
            message!("s3.key-bucket-missing", "is not a bucket of this account; create the bucket first");
        Err(Refusal::invalid(vec![FieldError::new("/bucket", why)]).into())
    }

    /// Refuses to delete an account that has buckets, or to purge one with locked objects.
    ///
    /// The leader checks both again before it deletes anything. This check is for the caller: a deletion cannot be taken back, and
    /// the last report may be a minute old.
    async fn check_account_deletion(
        &self,
        request: &Request,
        urn: &Urn,
        purges: bool,
    ) -> Result<(), ServiceError> {
        let state = self.state_for(&request.caller).await?;
        self.authorise(&state, request)?;
        let Some(account) = state.get(urn).filter(|account| purges || !account.is_deleting()) else {
            return Ok(());
        };
        let ask = async {
            let gateway = self.inner.gateways.get(&state)?;
            let buckets = gateway.buckets(account.uid).await?;
            let locked = if purges { gateway.find_locked(&buckets).await? } else { None };
            Ok::<_, GatewayError>((!buckets.is_empty(), locked))
        };
        let reported =
            account.account_detail().and_then(|detail| detail.usage).is_some_and(|usage| usage.buckets > 0);
        let answer = timeout(CHECK_TIMEOUT, Box::pin(ask)).await.ok().and_then(Result::ok);
        let why = match answer.unwrap_or((reported, None)) {
            (_, Some(bucket)) => message!(
                "s3.locked",
                "{urn} cannot be purged, because bucket {bucket} has object lock; delete its objects once their locks have ended"
            ),
            (true, None) if !purges => message!(
                "s3.has-buckets",
                "{urn} still has buckets; delete them first, or purge the account to delete all its objects (rempart s3 purge)"
            ),
            _ => return Ok(()),
        };
        Err(Refusal::conflict(why).into())
    }

    /// Returns the current state to a caller who has `verbs` on an account.
    async fn state_for_account(
        &self,
        caller: &Caller,
        urn: &Urn,
        verbs: VerbSet,
    ) -> Result<Arc<State>, ServiceError> {
        let state = self
            .sync_as(caller, Some(urn.tenant()), |state| state.is_allowed(&caller.subject, urn, verbs))
            .await?;
        if verbs != VerbSet::GET {
            check_not_suspended(&state, urn.tenant())?;
        }
        Ok(state)
    }

    /// Returns the settings of S3 clients, with the key of this name or ID, or else the newest main key. They expect the gateway's
    /// private authority, if it has one, in `ca_file`.
    pub(crate) async fn client_settings(
        &self,
        caller: &Caller,
        urn: &Urn,
        key: Option<&str>,
        ca_file: Option<&str>,
    ) -> Result<ClientSettings, ServiceError> {
        let state = self.state_for_account(caller, urn, VerbSet::PUT).await?;
        let account = state.get(urn).ok_or_else(|| ServiceError::not_found(urn))?;
        let (_, gateway) = state.object_gateway().ok_or(GatewayError::NotConnected)?;
        let detail = account.account_detail().ok_or_else(|| no_key(urn))?;
        let wanted = key.or(detail.current_key()).ok_or_else(|| no_key(urn))?;
        let Some(key) = detail.key(wanted) else {
            let why = message!("s3.no-such-key", "{urn} has no key of that name or ID");
            return Err(Refusal::new(RefusalClass::NotFound, why).into());
        };
        if !key.active {
            let why = message!("s3.key-pending", "the key is not active yet; try again in a moment");
            return Err(Refusal::conflict(why).into());
        }
        // The profiles and remotes of an account's keys can be in one file.
        let suffix = key.limits.as_ref().map(|limits| format!("-{}", limits.name)).unwrap_or_default();
        let name = &format!("{}{suffix}", urn.name());
        let secret_key = &self.inner.sealer.s3_secret_key(account.uid, &key.access_key);
        let bucket = key.limits.as_ref().and_then(|limits| limits.bucket.as_deref());
        S3Connection { gateway, name, access_key: &key.access_key, secret_key, bucket }.settings(ca_file)
    }
}
