//! SECA's extension `seca.activitylog`: the audit entries of one workspace.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ListMetadata, Metadata};

/// Name of the provider.
pub const PROVIDER: &str = "seca.activitylog";

/// Version of the provider.
pub const VERSION: &str = "v1beta1";

/// Path of a workspace's activity log.
pub const PATH: &str =
    "/providers/seca.activitylog/v1beta1/tenants/{tenant}/workspaces/{workspace}/activity-logs";

/// A page of the activity log, newest first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ActivityLogList {
    /// The entries. A page can be short or empty although another follows.
    pub items: Vec<ActivityLog>,
    /// Pagination metadata.
    pub metadata: ListMetadata,
}

/// A request and its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ActivityLog {
    /// The name of the entry, and its time in `createdAt`.
    pub metadata: Metadata,
    /// The content.
    pub spec: ActivityLogSpec,
}

/// The content of an entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ActivityLogSpec {
    /// The caller.
    pub subject: String,
    /// The request. Its body is not recorded, because that can hold secrets.
    pub request: ActivityRequest,
    /// The response.
    pub response: ActivityResponse,
}

/// A recorded request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ActivityRequest {
    /// The HTTP method.
    pub verb: String,
    /// The URN of the resource, followed by the action of a POST.
    pub resource: String,
}

/// A recorded response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ActivityResponse {
    /// The HTTP status.
    pub code: u16,
}
