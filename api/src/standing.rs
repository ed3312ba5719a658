//! The response to `GET /providers/rempart.explain/v1/{provider}/{path of the resource}`, which explains a resource's state. It is
//! available to operators and to anyone who may read the resource, and contains no spec, labels or user data.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::compute::PowerState;
use crate::message::MessageId;
use crate::{Condition, Phase, Timestamp};

/// Name of the provider.
pub const PROVIDER: &str = "rempart.explain";

/// The state of a resource, its cause, and the next step.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Standing {
    /// URN of the resource.
    #[serde(rename = "ref")]
    pub reference: String,
    /// State, as in the status; absent for kinds without a status.
    pub state: Option<Phase>,
    /// Power state of an instance.
    pub power_state: Option<PowerState>,
    /// Time at which deletion was requested.
    pub deleted_at: Option<Timestamp>,
    /// Stable, machine-readable reason why the resource is pending or unhealthy; absent otherwise.
    pub reason: Option<String>,
    /// Human-readable form of the reason.
    pub message: Option<String>,
    /// The id of `message`, for its translation.
    pub message_id: Option<MessageId>,
    /// The step in progress; absent if nothing is pending.
    pub step: Option<StandingStep>,
    /// The host that the resource is bound to; visible to operators only.
    pub host: Option<String>,
    /// UID of the resource; visible to operators only.
    pub uid: Option<String>,
    /// State history, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub conditions: Vec<Condition>,
}

/// A lifecycle step. `docs/operating/deadlines.md` lists all steps.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StandingStep {
    /// Name of the step, such as `awaiting-host`.
    pub name: String,
    /// The party that must act: `placement`, `agent`, `controllers`, `tenant` or `operator`.
    pub owner: String,
    /// Start time of the step.
    pub since: Timestamp,
    /// Time allowed for the step, in seconds.
    pub deadline_seconds: u64,
    /// Earliest time at which the step becomes overdue. The timer starts when the leader first sees the step, and restarts after a
    /// leader change.
    pub deadline: Timestamp,
    /// Whether the step has been reported as overdue.
    pub overdue: bool,
    /// Time at which it was reported as overdue.
    pub overdue_since: Option<Timestamp>,
    /// Description of what the step is waiting for.
    pub waits_for: String,
    /// The id of `waitsFor`, for its translation.
    pub waits_for_id: Option<MessageId>,
    /// Description of what happens next.
    pub next: String,
    /// The id of `next`, for its translation.
    pub next_id: Option<MessageId>,
}
