//! The access keys of an account at the gateway.
//!
//! The gateway's secret of a limited key also holds the key's limits, which the guards enforce. `agent/s3-guard/src/limits.rs` has
//! that format. Limits are thus never missing while the key works, and a restored control plane finds them with the key.

use std::collections::BTreeMap;

use rempart_api::object_storage::KeyLimits;
use rempart_model::{DesiredAccount, ObjectStorageEvent};
use reqwest::Method;
use serde::Deserialize;
use uuid::Uuid;

use super::accounts::USER;
use super::{GatewayError, ObjectGateway};

/// A key, as the admin API shows it. It has no `Debug`, because it holds a secret.
#[derive(Deserialize)]
pub(super) struct GatewayKey {
    access_key: String,
    secret_key: String,
}

impl GatewayKey {
    /// Returns the limits that the secret claims.
    fn limits(&self) -> Option<KeyLimits> {
        let ["limited", _, _, access, bucket, name] = Vec::from_iter(self.secret_key.split(':'))[..] else {
            return None;
        };
        let bucket = (!bucket.is_empty()).then(|| bucket.to_owned());
        Some(KeyLimits { name: name.to_owned(), read_only: access == "read", bucket })
    }
}

impl ObjectGateway {
    /// Returns the secret that the gateway should have for a key.
    fn stored_secret(&self, account: Uuid, id: &str, limits: Option<&KeyLimits>) -> String {
        let secret = self.sealer.s3_secret_key(account, id);
        let Some(KeyLimits { name, read_only, bucket }) = limits else { return secret };
        let access = if *read_only { "read" } else { "write" };
        let limits = format!("{access}:{}:{name}", bucket.as_deref().unwrap_or_default());
        // No key's ID has a colon, so no client ever gets this part.
        let hidden = self.sealer.s3_secret_key(account, &format!("{id}:{limits}"));
        format!("limited:{secret}:{hidden}:{limits}")
    }

    /// Reports those of the gateway's keys that this installation has made.
    pub(super) fn report_keys(&self, account: Uuid, present: &[GatewayKey]) -> ObjectStorageEvent {
        let mut keys = Vec::new();
        let mut limits = BTreeMap::new();
        for key in present {
            let claimed = key.limits();
            if key.secret_key == self.stored_secret(account, &key.access_key, claimed.as_ref()) {
                keys.push(key.access_key.clone());
                limits.extend(claimed.map(|claimed| (key.access_key.clone(), claimed)));
            }
        }
        if limits.is_empty() {
            ObjectStorageEvent::KeysFound(keys)
        } else {
            ObjectStorageEvent::LimitedKeysFound { keys, limits }
        }
    }

    /// Gives the user `uid` exactly the keys `wanted`. Revocations come first, because they are the more urgent.
    pub(super) async fn set_keys(
        &self,
        uid: &str,
        present: &[GatewayKey],
        account: &DesiredAccount,
        wanted: &[String],
    ) -> Result<(), GatewayError> {
        for key in present.iter().filter(|key| !wanted.contains(&key.access_key)) {
            let query = [("key", ""), ("uid", uid), ("access-key", &key.access_key)];
            self.change(Method::DELETE, USER, &query).await?;
        }
        for id in wanted {
            let secret = self.stored_secret(account.uid, id, account.key_limits.get(id));
            if present.iter().any(|key| key.access_key == *id && key.secret_key == secret) {
                continue;
            }
            let query =
                [("key", ""), ("uid", uid), ("key-type", "s3"), ("access-key", id), ("secret-key", &secret)];
            self.change(Method::PUT, USER, &query).await?;
        }
        Ok(())
    }
}
