//! Looks up the secrets of access keys in the gateway's admin API.
//!
//! A remembered key grants nothing: the gateway checks it again with every request.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{Method, StatusCode};
use parking_lot::Mutex;
use serde::Deserialize;
use tokio::sync::Semaphore;

use crate::error::{Result, S3Error};
use crate::gateway::{Gateway, GatewayRequest};
use crate::signature::Credential;
use crate::target::Target;

/// The value of `rgw_admin_entry` for the daemon behind a guard. No bucket can have this name, so no client can reach it.
pub const ADMIN_ENTRY: &str = "_admin";

const REFRESH_AFTER: Duration = Duration::from_secs(60);
/// Limits the load that invented keys put on the gateway.
const CONCURRENT_LOOKUPS: usize = 8;

#[derive(Deserialize)]
struct User {
    tenant: String,
    keys: Vec<UserKey>,
}

#[derive(Deserialize)]
struct UserKey {
    access_key: String,
    secret_key: String,
}

/// The keys that clients have used.
pub(crate) struct Keys {
    known: Mutex<HashMap<String, (Instant, Arc<Credential>)>>,
    lookups: Semaphore,
}

impl Keys {
    pub(crate) fn new() -> Keys {
        Keys { known: Mutex::default(), lookups: Semaphore::new(CONCURRENT_LOOKUPS) }
    }

    pub(crate) async fn find(&self, gateway: &Gateway, access_key: &str) -> Result<Arc<Credential>> {
        let known = self.known.lock().get(access_key).cloned();
        if let Some((read_at, credential)) = known
            // A known key never waits behind a flood of unknown ones.
            && (read_at.elapsed() < REFRESH_AFTER || self.lookups.available_permits() == 0)
        {
            return Ok(credential);
        }
        let _permit = self.lookups.acquire().await;
        let Some(credential) = look_up(gateway, access_key).await? else {
            self.known.lock().remove(access_key);
            let message = "The access key does not exist, or has been revoked.";
            return Err(S3Error::denied("InvalidAccessKeyId", message));
        };
        let credential = Arc::new(credential);
        self.known.lock().insert(access_key.to_owned(), (Instant::now(), credential.clone()));
        Ok(credential)
    }
}

async fn look_up(gateway: &Gateway, access_key: &str) -> Result<Option<Credential>> {
    if access_key.is_empty() {
        return Ok(None);
    }
    let target = Target::new(ADMIN_ENTRY, "user", &[("access-key", access_key)]);
    let response =
        gateway.call(&GatewayRequest::new(Method::GET, target, Some(gateway.own_key())), "").await?;
    let code =
        || serde_json::from_slice::<serde_json::Value>(response.body()).unwrap_or_default()["Code"].take();
    match response.status() {
        StatusCode::OK => {}
        // Each release reports an unknown key with another of these codes.
        _ if ["AccessDenied", "InvalidArgument", "NoSuchUser"].iter().any(|unknown| code() == *unknown) => {
            return Ok(None);
        }
        status => return Err(S3Error::unavailable(format!("looking up a key: {status} {}", code()))),
    }
    // The parser's message could quote a secret.
    let user: User =
        serde_json::from_slice(response.body()).map_err(|_| S3Error::unavailable("a user is unreadable"))?;
    let key = user.keys.into_iter().find(|key| key.access_key == access_key);
    Ok(key.map(|key| Credential {
        access_key: key.access_key,
        secret_key: key.secret_key,
        tenant: user.tenant,
    }))
}
