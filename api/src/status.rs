//! Resource states and the condition history that every SECA status has.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thin_vec::ThinVec;

use crate::Timestamp;
use crate::message::MessageId;

/// SECA's resource states.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// Not available; waiting for other resources or for the control plane.
    #[default]
    Pending,
    /// Not available; being created.
    Creating,
    /// Available.
    Active,
    /// Available; being updated.
    Updating,
    /// Being deleted; may still work.
    Deleting,
    /// Failed; the newest condition has the reason.
    Error,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

impl Phase {
    /// Returns the name used in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Phase::Pending => "pending",
            Phase::Creating => "creating",
            Phase::Active => "active",
            Phase::Updating => "updating",
            Phase::Deleting => "deleting",
            Phase::Error => "error",
            Phase::Unknown => "unknown",
        }
    }
}

/// Maximum number of conditions in a status. The oldest are dropped first.
pub const MAX_CONDITIONS: usize = 32;

/// An entry in the history of state transitions, which is sorted newest first.
#[derive(Clone, PartialEq, Eq)]
pub struct Condition {
    /// State entered.
    pub state: Phase,
    /// Milliseconds since the Unix epoch, little-endian; enough for the year 9999. Compact because most resources keep three
    /// conditions, so a region holds a million of them.
    at: [u8; 6],
    /// `None` for most conditions.
    why: Option<Box<ConditionDetail>>,
}

impl std::fmt::Debug for Condition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Condition { state, at: _, why } = self;
        write!(f, "{state:?} since {}", self.last_transition_at())?;
        why.as_ref().map_or(Ok(()), |why| write!(f, " ({why:?})"))
    }
}

/// The reason and message of a condition.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ConditionDetail {
    reason: Option<Box<str>>,
    message: Option<Box<str>>,
    /// Only a view has one; stored texts have no id.
    message_id: Option<Box<MessageId>>,
}

impl Condition {
    /// Creates a condition without a reason.
    pub fn new(state: Phase, at: Timestamp) -> Condition {
        let [a, b, c, d, e, f, _, _] = at.unix_ms().to_le_bytes();
        Condition { state, at: [a, b, c, d, e, f], why: None }
    }

    /// Returns the time at which the state was entered.
    pub fn last_transition_at(&self) -> Timestamp {
        let [a, b, c, d, e, f] = self.at;
        Timestamp::from_unix_ms(i64::from_le_bytes([a, b, c, d, e, f, 0, 0]))
    }

    /// Adds a reason and a message.
    #[must_use]
    pub fn because(self, reason: &str, message: impl Into<Box<str>>) -> Condition {
        let why =
            ConditionDetail { reason: Some(reason.into()), message: Some(message.into()), message_id: None };
        Condition { why: Some(Box::new(why)), ..self }
    }

    /// Adds the id of the message.
    #[must_use]
    pub fn with_message_id(mut self, id: Option<MessageId>) -> Condition {
        if let Some(why) = &mut self.why {
            why.message_id = id.map(Box::new);
        }
        self
    }

    /// Stable, machine-readable reason: `^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$`.
    pub fn reason(&self) -> Option<&str> {
        self.why.as_ref()?.reason.as_deref()
    }

    /// Human-readable description of the progress or obstacle, and of the next step.
    pub fn message(&self) -> Option<&str> {
        self.why.as_ref()?.message.as_deref()
    }
}

/// An entry in the history of state transitions, which is sorted newest first.
// The wire format, from which the OpenAPI schema of a condition is generated.
#[serde_with::skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename = "Condition", rename_all = "camelCase")]
struct Written<'a> {
    /// State entered.
    state: Phase,
    /// Time of the transition.
    last_transition_at: Timestamp,
    /// Stable, machine-readable reason: `^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$`.
    reason: Option<Cow<'a, str>>,
    /// Human-readable description of the progress or obstacle, and of the next step.
    message: Option<Cow<'a, str>>,
    /// The id of `message`, in the status of a route or rule.
    message_id: Option<Box<MessageId>>,
}

impl Serialize for Condition {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Written {
            state: self.state,
            last_transition_at: self.last_transition_at(),
            reason: self.reason().map(Cow::Borrowed),
            message: self.message().map(Cow::Borrowed),
            message_id: self.why.as_ref().and_then(|why| why.message_id.clone()),
        }
        .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Condition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Condition, D::Error> {
        let Written { state, last_transition_at, reason, message, message_id } =
            Written::deserialize(deserializer)?;
        let why =
            ConditionDetail { reason: reason.map(Into::into), message: message.map(Into::into), message_id };
        let has_detail = why.reason.is_some() || why.message.is_some();
        Ok(Condition { why: has_detail.then(|| Box::new(why)), ..Condition::new(state, last_transition_at) })
    }
}

impl JsonSchema for Condition {
    fn schema_name() -> Cow<'static, str> {
        Written::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Written::json_schema(generator)
    }
}

/// The part of a status that all kinds share: the history of state transitions.
///
/// Only a transition adds an entry. The newest entry's reason and message report finer-grained progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// Current state, equal to that of the newest condition.
    pub state: Phase,
    /// Newest first, at most [`MAX_CONDITIONS`].
    #[schemars(with = "Vec<Condition>")]
    pub conditions: ThinVec<Condition>,
}

impl Status {
    /// Enters `state` at `at`.
    pub fn enter(&mut self, state: Phase, at: Timestamp) {
        // The clocks of successive leaders differ; keep the timestamps monotonic.
        let at = self.conditions.first().map_or(at, |newest| at.max(newest.last_transition_at()));
        self.state = state;
        // Most resources never get more than their initial conditions, so doubling the capacity would waste memory.
        self.conditions.reserve_exact(1);
        self.conditions.insert(0, Condition::new(state, at));
        self.conditions.truncate(MAX_CONDITIONS);
    }

    /// Sets the reason and message of the current state, or clears them with `None`.
    pub fn explain(&mut self, why: Option<(&str, String)>) {
        if let Some(newest) = self.conditions.first_mut() {
            let condition = Condition::new(newest.state, newest.last_transition_at());
            *newest = match why {
                Some((reason, message)) => condition.because(reason, message),
                None => condition,
            };
        }
    }
}
