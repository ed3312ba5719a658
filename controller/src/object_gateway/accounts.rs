//! Brings the gateway's user for an account to its desired state.
//!
//! Each pass starts by reading the user, so it can follow any crash or any other leader.

use rempart_api::object_storage::AccountUsage;
use rempart_model::{
    DesiredAccount, ObjectStorageEvent, Removal, gateway_tenant, gateway_user, is_gateway_user,
};
use reqwest::Method;
use serde::Deserialize;

use super::buckets::MIN_OBJECT_BYTES;
use super::keys::GatewayKey;
use super::{GatewayBucket, GatewayError, ObjectGateway, unless};

pub(super) const USER: &str = "/admin/user";
pub(super) const USER_LIST: &str = "/admin/metadata/user";

/// A user, as the admin API shows it. It has no `Debug`, because it holds secrets.
#[derive(Deserialize)]
struct GatewayUser {
    display_name: String,
    suspended: u8,
    max_buckets: i64,
    keys: Vec<GatewayKey>,
    user_quota: GatewayQuota,
}

#[derive(Deserialize)]
struct GatewayQuota {
    enabled: bool,
    max_size: i64,
    max_objects: i64,
}

impl ObjectGateway {
    /// Converges an account, and returns the result for the log.
    pub(crate) async fn converge(
        &self,
        account: &DesiredAccount,
    ) -> Result<ObjectStorageEvent, GatewayError> {
        let uid = gateway_user(account.uid);
        let user: Option<GatewayUser> = unless("NoSuchUser", self.read(USER, &[("uid", &uid)]).await)?;
        let Some(keys) = &account.keys else {
            return Ok(self.report_keys(account.uid, &user.map(|user| user.keys).unwrap_or_default()));
        };
        let user = match user {
            Some(user) => user,
            None if account.removal.is_some() => return Ok(ObjectStorageEvent::Removed),
            None => self.create_user(&uid, account).await?,
        };
        // The limits come before the keys, so that no key ever works without them.
        self.set_limits(&uid, &user, account).await?;
        self.set_keys(&uid, &user.keys, account, keys).await?;
        self.set_alias(account).await?;

        let buckets = self.buckets(account.uid).await?;
        let is_empty = match account.removal {
            None => false,
            Some(Removal::WhenEmpty) => buckets.is_empty(),
            Some(Removal::Purge) => match self.purge(&buckets).await? {
                Some(locked) => return Ok(ObjectStorageEvent::Locked(locked)),
                None => true,
            },
        };
        if !is_empty {
            return Ok(ObjectStorageEvent::Applied(usage(&buckets)));
        }
        unless("NoSuchUser", self.change(Method::DELETE, USER, &[("uid", &alias(account))]).await)?;
        // Never pass `purge-data`: it ignores object locks. Without it, the gateway refuses if a bucket has appeared meanwhile.
        unless("NoSuchUser", self.change(Method::DELETE, USER, &[("uid", &uid)]).await)?;
        Ok(ObjectStorageEvent::Removed)
    }

    /// Returns the users that are named like accounts.
    pub(crate) async fn account_users(&self) -> Result<Vec<String>, GatewayError> {
        let mut users: Vec<String> = self.read(USER_LIST, &[]).await?;
        users.retain(|user| is_gateway_user(user));
        users.sort();
        Ok(users)
    }

    async fn create_user(&self, uid: &str, account: &DesiredAccount) -> Result<GatewayUser, GatewayError> {
        // Without a guard, calls that succeed would lose the new account's data.
        self.check_guards().await?;
        let query = [("uid", uid), ("display-name", &account.display_name), ("generate-key", "false")];
        unless("UserAlreadyExists", self.change(Method::PUT, USER, &query).await)?;
        self.read(USER, &[("uid", uid)]).await
    }

    /// Gives the account its [`alias`].
    async fn set_alias(&self, account: &DesiredAccount) -> Result<(), GatewayError> {
        let (uid, tenant) = (alias(account), gateway_tenant(account.uid));
        let method = match unless("NoSuchUser", self.read::<GatewayUser>(USER, &[("uid", &uid)]).await)? {
            None => Method::PUT,
            Some(alias) if alias.display_name == tenant => return Ok(()),
            // It belongs to an earlier account of this name.
            Some(_) => Method::POST,
        };
        self.change(method, USER, &[("uid", &uid), ("display-name", &tenant), ("generate-key", "false")])
            .await
    }

    async fn set_limits(
        &self,
        uid: &str,
        user: &GatewayUser,
        account: &DesiredAccount,
    ) -> Result<(), GatewayError> {
        if (user.suspended != 0, user.max_buckets) != (account.is_suspended, account.max_buckets.into()) {
            let (suspended, buckets) = (account.is_suspended.to_string(), account.max_buckets.to_string());
            self.change(
                Method::POST,
                USER,
                &[("uid", uid), ("suspended", &suspended), ("max-buckets", &buckets)],
            )
            .await?;
        }
        // The limit on the size does not count empty objects.
        let limits = [account.max_bytes, account.max_bytes / MIN_OBJECT_BYTES];
        let GatewayQuota { enabled, max_size, max_objects } = user.user_quota;
        if !enabled || [max_size, max_objects].map(u64::try_from) != limits.map(Ok) {
            let [size, objects] = limits.map(|limit| limit.to_string());
            let query = [
                ("quota", ""),
                ("uid", uid),
                ("quota-type", "user"),
                ("max-size", &size),
                ("max-objects", &objects),
                ("enabled", "true"),
            ];
            self.change(Method::PUT, USER, &query).await?;
        }
        Ok(())
    }
}

/// Returns the user by which guards resolve the account's public URL. It has no keys, and its display name is the account's tenant.
fn alias(account: &DesiredAccount) -> String {
    // Names have no underscores.
    format!("rempart_alias${}", account.display_name.replace('/', "_"))
}

fn usage(buckets: &[GatewayBucket]) -> AccountUsage {
    let mut usage = AccountUsage::default();
    for bucket in buckets.iter().map(GatewayBucket::summary) {
        usage.bytes = usage.bytes.saturating_add(bucket.bytes);
        usage.objects = usage.objects.saturating_add(bucket.objects);
        usage.buckets += 1;
    }
    usage
}
