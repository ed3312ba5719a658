//! Looks up the secrets of access keys, and the accounts of public URLs, in the gateway's admin API.
//!
//! A remembered answer grants nothing: the gateway checks the key and its permissions again with every request.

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
/// Limits the load that invented keys or names put on the gateway.
const CONCURRENT_LOOKUPS: usize = 8;

#[derive(Deserialize)]
struct User {
    tenant: String,
    display_name: String,
    keys: Vec<UserKey>,
}

#[derive(Deserialize)]
struct UserKey {
    access_key: String,
    secret_key: String,
}

/// The keys and the names of accounts that clients have used.
pub(crate) struct Users {
    keys: Cache<Credential>,
    tenants: Cache<String>,
}

impl Users {
    pub(crate) fn new() -> Users {
        Users { keys: Cache::new(), tenants: Cache::new() }
    }

    pub(crate) async fn key(&self, gateway: &Gateway, access_key: &str) -> Result<Arc<Credential>> {
        let credential = async {
            let Some(User { tenant, keys, .. }) = look_up(gateway, "access-key", access_key).await? else {
                return Ok(None);
            };
            let key = keys.into_iter().find(|key| key.access_key == access_key);
            Ok(key.map(|key| Credential::new(key.access_key, key.secret_key, tenant)))
        };
        let message = "The access key does not exist, or has been revoked.";
        self.keys
            .find(access_key, credential)
            .await?
            .ok_or_else(|| S3Error::denied("InvalidAccessKeyId", message))
    }

    /// Returns the gateway's tenant for the names of an account. The controllers keep it in the display name of an alias.
    pub(crate) async fn tenant(&self, gateway: &Gateway, names: &[String; 3]) -> Result<Arc<String>> {
        let alias = format!("rempart_alias${}", names.join("_"));
        let tenant = async { Ok(look_up(gateway, "uid", &alias).await?.map(|alias| alias.display_name)) };
        let missing = || S3Error::new(StatusCode::NOT_FOUND, "NoSuchBucket", "Not Found");
        self.tenants.find(&alias, tenant).await?.ok_or_else(missing)
    }
}

struct Cache<T> {
    known: Mutex<HashMap<String, (Instant, Arc<T>)>>,
    lookups: Semaphore,
}

impl<T> Cache<T> {
    fn new() -> Cache<T> {
        Cache { known: Mutex::default(), lookups: Semaphore::new(CONCURRENT_LOOKUPS) }
    }

    async fn find(
        &self,
        name: &str,
        look_up: impl Future<Output = Result<Option<T>>>,
    ) -> Result<Option<Arc<T>>> {
        let known = self.known.lock().get(name).cloned();
        if let Some((read_at, value)) = known
            // A known name never waits behind a flood of unknown ones.
            && (read_at.elapsed() < REFRESH_AFTER || self.lookups.available_permits() == 0)
        {
            return Ok(Some(value));
        }
        let _permit = self.lookups.acquire().await;
        let found = look_up.await?.map(Arc::new);
        match &found {
            Some(value) => self.known.lock().insert(name.to_owned(), (Instant::now(), value.clone())),
            None => self.known.lock().remove(name),
        };
        Ok(found)
    }
}

async fn look_up(gateway: &Gateway, parameter: &str, value: &str) -> Result<Option<User>> {
    if value.is_empty() {
        return Ok(None);
    }
    let target = Target::new(ADMIN_ENTRY, "user", &[(parameter, value)]);
    let response =
        gateway.call(&GatewayRequest::new(Method::GET, target, Some(gateway.own_key())), "").await?;
    let code =
        || serde_json::from_slice::<serde_json::Value>(response.body()).unwrap_or_default()["Code"].take();
    match response.status() {
        // The parser's message could quote a secret.
        StatusCode::OK => {
            serde_json::from_slice(response.body()).map_err(|_| S3Error::unavailable("a user is unreadable"))
        }
        // Each release reports an unknown key with another of these codes.
        _ if ["AccessDenied", "InvalidArgument", "NoSuchUser"].iter().any(|unknown| code() == *unknown) => {
            Ok(None)
        }
        status => Err(S3Error::unavailable(format!("looking up a user: {status} {}", code()))),
    }
}
