//! The state that the object gateway should have for an account.

use std::collections::BTreeMap;

use rempart_api::object_storage::{KeyLimits, ObjectStorageAccountSpec};
use uuid::Uuid;

use crate::core::object::Object;
use crate::core::spec::Spec;
use crate::core::state::State;

/// The prefix of the gateway's users that Rempart creates.
const USER_PREFIX: &str = "rempart_";

/// Returns the gateway's tenant for an account. A tenant of its own gives each account its own bucket names, and the uid keeps a
/// later account of the same name from inheriting anything.
pub fn gateway_tenant(account: Uuid) -> String {
    format!("{USER_PREFIX}{}", account.simple())
}

/// Returns the gateway's user for an account, as `TENANT$USER`.
pub fn gateway_user(account: Uuid) -> String {
    format!("{}$account", gateway_tenant(account))
}

/// Returns whether `user` is the [`gateway_user`] of any possible account.
pub fn is_gateway_user(user: &str) -> bool {
    let uid = user.strip_prefix(USER_PREFIX).and_then(|rest| rest.get(..32)?.parse().ok());
    uid.is_some_and(|uid| gateway_user(uid) == user)
}

pub(super) fn quota_bytes(spec: &ObjectStorageAccountSpec) -> u64 {
    u64::from(spec.quota_gb) << 30
}

/// The way in which an account is to be removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Removal {
    /// As soon as it has no buckets.
    WhenEmpty,
    /// With its buckets and objects, unless some may be locked.
    Purge,
}

/// The desired state of an account at the gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredAccount {
    /// The account's uid.
    pub uid: Uuid,
    /// The resource version that this state belongs to.
    pub resource_version: u64,
    /// The tenant that owns it.
    pub tenant: String,
    /// The name by which an operator recognises the account at the gateway.
    pub display_name: String,
    /// The limit on the size of the objects.
    pub max_bytes: u64,
    /// The limit on the number of buckets.
    pub max_buckets: u32,
    /// The IDs of the access keys; `None` if the gateway's keys must be reported first.
    pub keys: Option<Vec<String>>,
    /// The limits of the limited keys, by ID.
    pub key_limits: BTreeMap<String, KeyLimits>,
    /// Whether the gateway is to refuse all requests for the account's buckets.
    pub is_suspended: bool,
    /// Set while the account is being deleted.
    pub removal: Option<Removal>,
}

impl State {
    /// Returns the desired state of an account; `None` for other objects.
    pub fn desired_account(&self, object: &Object) -> Option<DesiredAccount> {
        let (Spec::ObjectStorageAccount(spec), Some(detail)) = (&object.spec, object.account_detail()) else {
            return None;
        };
        let urn = &object.urn;
        Some(DesiredAccount {
            uid: object.uid,
            resource_version: object.resource_version,
            tenant: urn.tenant().to_owned(),
            display_name: format!("{}/{}/{}", urn.tenant(), urn.workspace(), urn.name()),
            max_bytes: quota_bytes(spec),
            max_buckets: spec.max_buckets,
            keys: (!detail.adopts_keys)
                .then(|| detail.keys.iter().map(|key| key.access_key.clone()).collect()),
            key_limits: detail
                .keys
                .iter()
                .filter_map(|key| Some((key.access_key.clone(), key.limits.clone()?)))
                .collect(),
            // During a purge, nobody may lock an object between the check for locks and the deletion.
            is_suspended: self.is_suspended(urn.tenant()) || self.is_abandoned_account(urn) || detail.purges,
            removal: object.is_deleting().then_some(if detail.purges {
                Removal::Purge
            } else {
                Removal::WhenEmpty
            }),
        })
    }
}
