//! The resource `rempart_object_storage_key`: a limited key of an S3 account.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use rempart_api::object_storage::{AccessKey, CreateAccessKey, ObjectStorageAccountStatus, RevokeAccessKey};
use rempart_api::workflow::{Mode, Workflow};

use super::{Located, flag, is_set, text};
use crate::diagnostics::error;
use crate::lifecycle::{Outcome, TIMEOUT};
use crate::protocol::Diagnostic;
use crate::schema::{Attribute, Presence, Type};
use crate::value::{Object, Value};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const READ_ONLY: &str = "read_only";
const BUCKET: &str = "bucket";
const ACCESS_KEY: &str = "access_key";
const SECRET_KEY: &str = "secret_key";

pub(super) fn attributes() -> Vec<Attribute> {
    let secret =
        Attribute::new(SECRET_KEY, Type::Text, Presence::Computed, "Its secret, which the state contains.");
    vec![
        flag(READ_ONLY, "Lets the key only read and list.").immutable(),
        Attribute::new(
            BUCKET,
            Type::Text,
            Presence::Optional,
            "Name of the only bucket that the key reaches.",
        )
        .immutable(),
        Attribute::new(ACCESS_KEY, Type::Text, Presence::Computed, "The access key ID."),
        Attribute { sensitive: true, ..secret },
    ]
}

/// Returns the account's key of this name.
async fn get(located: &Located<'_>) -> Result<Option<AccessKey>, Diagnostic> {
    let Some(account) = located.unless_gone("read", located.client.get(&located.account).await)? else {
        return Ok(None);
    };
    let status: ObjectStorageAccountStatus = account
        .status_as()
        .map_err(|why| error(format!("Cannot read {}", located.describe()), why.to_string()))?;
    Ok(status
        .keys
        .into_iter()
        .find(|key| key.limits.as_ref().is_some_and(|limits| limits.name == located.name)))
}

fn is_recreated(known: &Object, key: &AccessKey) -> bool {
    text(known, ACCESS_KEY).is_some_and(|known| known != key.access_key)
}

pub(super) async fn read(located: &Located<'_>, known: &Object) -> Result<Outcome, Diagnostic> {
    let Some(key) = get(located).await? else { return Ok((None, Vec::new())) };
    if is_recreated(known, &key) {
        return Ok(located.recreated());
    }
    let mut state = known.clone();
    // A secret never changes, so later plans need no permission to read it.
    if key.active && text(known, SECRET_KEY).is_none() {
        let settings = located.client.s3_client_settings(&located.account, Some(&key.access_key), None).await;
        let settings = settings.map_err(|failure| located.failure("read the secret of", &failure))?;
        state.insert(SECRET_KEY.to_owned(), Value::Text(settings.secret_key));
    }
    let limits = key.limits.unwrap_or_default();
    state.insert(READ_ONLY.to_owned(), Value::Bool(limits.read_only));
    state.insert(BUCKET.to_owned(), limits.bucket.map_or(Value::Null, Value::Text));
    state.insert(ACCESS_KEY.to_owned(), Value::Text(key.access_key));
    Ok((Some(state), Vec::new()))
}

pub(super) async fn create(located: &Located<'_>, planned: &Object) -> Result<(), Diagnostic> {
    let request = CreateAccessKey {
        name: located.name.clone(),
        read_only: is_set(planned, READ_ONLY),
        bucket: text(planned, BUCKET).map(str::to_owned),
    };
    let created =
        located.client.workflow(&located.account, &Workflow::CreateAccessKey(request), &Mode::Run).await;
    created.map(drop).map_err(|failure| located.failure("create", &failure))
}

pub(super) async fn delete(located: &Located<'_>, prior: &Object) -> Result<(), Diagnostic> {
    let Some(key) = get(located).await?.filter(|key| !is_recreated(prior, key)) else { return Ok(()) };
    let request = Workflow::RevokeAccessKey(RevokeAccessKey { access_key: key.access_key });
    let revoked = located.client.workflow(&located.account, &request, &Mode::Run).await;
    revoked.map_err(|failure| located.failure("revoke", &failure))?;
    await_gateway(located).await
}

/// Waits until the gateway has the account's current keys.
pub(super) async fn await_gateway(located: &Located<'_>) -> Result<(), Diagnostic> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let why = match located.client.gateway_progress(&located.account).await {
            Ok(ControlFlow::Break(_)) => return Ok(()),
            Ok(ControlFlow::Continue(why)) => why,
            Err(failure) if failure.status().is_some_and(|status| status < 429) => {
                return Err(located.failure("wait for", &failure));
            }
            Err(failure) => failure.to_string(),
        };
        if Instant::now() > deadline {
            return Err(error(format!("The change of {} has not taken effect yet", located.describe()), why));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
