//! The requirement of a second factor, and the report on who has access to a tenant or to the installation.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Timestamp;
use crate::authorization::Permission;

/// Path of the installation's access. Operators read an [`AccessReport`] with GET, and POST an [`AccessPolicy`].
pub const INSTALLATION_ACCESS: &str = "/providers/rempart.identity/v1/access";
/// Path of a tenant's access. Its administrators read an [`AccessReport`] with GET, and its owners POST an [`AccessPolicy`].
pub const TENANT_ACCESS: &str = "/providers/rempart.identity/v1/tenants/{tenant}/access";

/// The people who need a second factor. Service accounts need none, unless they come from a tenant without a rule.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SecondFactorRule {
    /// No second factor is required.
    #[default]
    Nobody,
    /// The operators. Only the installation can have this rule.
    Operators,
    /// The members of the tenant; for the installation, the operators and the members of all tenants.
    Everyone,
}

/// Request body of a POST to [`INSTALLATION_ACCESS`] or [`TENANT_ACCESS`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AccessPolicy {
    /// The people who need a second factor. Whoever makes the rule stricter must have signed in with one.
    pub second_factor: SecondFactorRule,
}

/// The way in which a subject has authenticated. A session has that of the sign-in that started it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CredentialKind {
    /// A passkey, unlocked by a PIN or biometrics.
    Passkey,
    /// An identity provider that has attested a second factor.
    ProviderWithSecondFactor,
    /// An identity provider that has attested none.
    Provider,
    /// A built-in token.
    Token,
    /// A built-in token with which root on a controller has acted as an operator, although operators need a second factor.
    EmergencyToken,
    /// The key of a service account.
    ServiceAccount,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

impl CredentialKind {
    /// Returns whether the credential is accepted where people need a second factor.
    pub fn satisfies_second_factor(self) -> bool {
        matches!(self, Self::Passkey | Self::ProviderWithSecondFactor | Self::ServiceAccount)
    }
}

/// The subjects that have access to a tenant or to the installation, their permissions, and their last use of them.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessReport {
    /// The rule of this tenant, or of the installation.
    #[serde(default, deserialize_with = "serde_with::As::<serde_with::DefaultOnError>::deserialize")]
    pub second_factor: Option<SecondFactorRule>,
    /// Whether the installation requires a second factor of this tenant's members, whatever its own rule.
    #[serde(default)]
    pub required_by_operator: bool,
    /// The time since which the record of uses is complete; absent until the first use.
    pub recorded_since: Option<Timestamp>,
    /// The members or the operators, by subject. The subject `*` stands for every member.
    pub subjects: Vec<SubjectAccess>,
    /// The tenant's role assignments, by name.
    #[serde(default)]
    pub grants: BTreeMap<String, Grant>,
    /// The permissions of the assigned roles that exist, by name. Empty unless the caller may list roles.
    #[serde(default)]
    pub roles: BTreeMap<String, Vec<Permission>>,
    /// In the report on the installation, the numbers of its tenants.
    pub tenants: Option<TenantCounts>,
}

/// The access of one subject.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SubjectAccess {
    /// The subject.
    pub subject: String,
    /// The person's name, if it is known.
    pub display_name: Option<String>,
    /// Whether the subject has all permissions, as an owner of the tenant or as an operator of the installation.
    pub has_full_access: bool,
    /// The names of the role assignments that name the subject.
    pub grants: Vec<String>,
    /// The last authorised request with each kind of credential, newest first. Reads count too.
    pub last_uses: Vec<CredentialUse>,
    /// Whether the requirement of a second factor refuses the subject's usual credential, or would do so.
    pub lacks_second_factor: bool,
}

/// The last use of a kind of credential.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CredentialUse {
    /// The kind of credential.
    pub credential: CredentialKind,
    /// The time of a request. Later ones within an hour are not recorded.
    pub at: Timestamp,
}

/// The effect of a role assignment.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Grant {
    /// The assigned roles.
    pub roles: Vec<String>,
    /// The workspaces in which they apply; absent for the whole tenant.
    pub workspaces: Option<Vec<String>>,
}

/// The numbers of an installation's tenants, without the shared one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TenantCounts {
    /// All tenants.
    pub total: usize,
    /// The tenants whose members need a second factor.
    pub with_second_factor: usize,
}
