//! The state of a managed service in a guest, as stored in its instance.

use serde::{Deserialize, Serialize};

/// The condition of a managed service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ServiceState {
    /// The service does not answer yet.
    Starting,
    /// The service answers.
    Ready,
    /// The service cannot start.
    Failed,
    /// The guest does not answer its host.
    Unresponsive,
}

/// A host's report on the managed service in a guest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ServiceReport {
    /// The resource version of the composite resource whose configuration the guest has; 0 if it has an outdated one, or none.
    pub revision: u64,
    /// The condition of the service.
    pub state: ServiceState,
    /// The guest's own explanation, which is not trusted.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub message: String,
}

/// The managed service in an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct ServiceDetail {
    /// The newest report since the guest started.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub report: Option<ServiceReport>,
    /// Whether the service has ever answered.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub was_ready: bool,
}
