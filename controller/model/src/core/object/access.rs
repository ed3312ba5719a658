//! The stored rule on second factors, and the last uses of credentials. Tenants and the installation each have theirs.

use std::collections::BTreeMap;

use rempart_api::Timestamp;
use rempart_api::access::{CredentialKind, SecondFactorRule};
use rempart_api::tenancy::Quota;
use serde::{Deserialize, Serialize};

/// Internal state of a tenant, from cluster version 7 on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TenantDetail {
    /// The limits for the items that its spec does not list. Tenants from before cluster version 7 have none.
    #[serde(skip_serializing_if = "Quota::is_empty", default)]
    pub default_quota: Quota,
    /// The access of its members.
    #[serde(skip_serializing_if = "AccessState::is_empty", default)]
    pub access: AccessState,
}

/// The access to a tenant or to the installation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AccessState {
    /// The people who need a second factor.
    pub second_factor: SecondFactorRule,
    /// The time since which `last_uses` is complete.
    pub recorded_since: Option<Timestamp>,
    /// The time at which each subject last used each kind of credential.
    pub last_uses: BTreeMap<String, BTreeMap<CredentialKind, Timestamp>>,
}

impl AccessState {
    pub(crate) fn is_empty(&self) -> bool {
        *self == AccessState::default()
    }
}
