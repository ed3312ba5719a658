//! Provider `seca.authorization`: roles and role assignments.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A set of permissions. Anything that they do not allow is denied.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoleSpec {
    /// The permissions, 1..256.
    #[schemars(length(min = 1, max = 256))]
    pub permissions: Vec<Permission>,
}

/// Allows verbs on resources of one provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Permission {
    /// Provider name, such as `seca.compute/v1` or `seca.compute`; 1..64 characters.
    #[schemars(length(min = 1, max = 64))]
    pub provider: String,
    /// Resource patterns such as `*`, `instances/*` or `images/debian`; 1..256, each 1..256 characters. `*` matches any sequence of
    /// characters.
    #[schemars(length(min = 1, max = 256), inner(length(min = 1, max = 256)))]
    pub resources: Vec<String>,
    /// `get`, `list`, `put`, `delete`, `post`, `post.start`, `post.stop`, `post.restart` (case-insensitive), or `*`; 1..16.
    #[schemars(
        length(min = 1, max = 16),
        inner(regex(pattern = r"^(?i:get|list|put|delete|post|post\.start|post\.stop|post\.restart|\*)$"))
    )]
    pub verb: Vec<String>,
}

/// Grants roles to subjects within scopes.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoleAssignmentSpec {
    /// Names of roles of the same tenant, or of system roles; 1..32, each 1..64 characters. A role that does not exist grants nothing
    /// until it is created.
    #[schemars(length(min = 1, max = 32), inner(length(min = 1, max = 64)))]
    pub roles: Vec<String>,
    /// Subjects (the token's `sub`); 1..256, each 1..288 characters. `*` matches every subject known to the tenant.
    #[schemars(length(min = 1, max = 256), inner(length(min = 1, max = 288)))]
    pub subs: Vec<String>,
    /// Scopes, 1..256. The roles apply in each of them.
    #[schemars(length(min = 1, max = 256))]
    pub scopes: Vec<RoleScope>,
}

/// A part of a tenant. An absent or empty list matches everything.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
pub struct RoleScope {
    /// Tenants; up to 64, each 1..64 characters. Only the assignment's own tenant is allowed.
    #[schemars(length(max = 64), inner(length(min = 1, max = 64)))]
    pub tenants: Option<Vec<String>>,
    /// Regions; up to 64, each 1..64 characters. Ignored for roles and role assignments, which have no region.
    #[schemars(length(max = 64), inner(length(min = 1, max = 64)))]
    pub regions: Option<Vec<String>>,
    /// Workspaces, which need not exist yet; up to 256, each 1..64 characters.
    #[schemars(length(max = 256), inner(length(min = 1, max = 64)))]
    pub workspaces: Option<Vec<String>>,
}
