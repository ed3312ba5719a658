//! The ids of messages, by which clients translate them. A response has one beside the text: `detailId` beside `detail`.
//!
//! Stored texts, and those that hosts report, have no id. A client that does not know an id shows the text.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The id of a text that consists only of its arguments, one after the other.
pub const SEQUENCE: &str = "sequence";

/// A message without its wording.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MessageId {
    /// Identifies the meaning of the message and of its arguments. `sequence` stands for the arguments themselves, in order.
    pub id: String,
    /// The values that the message mentions.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub args: Vec<MessageArgument>,
}

/// A value in a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum MessageArgument {
    /// A name, a number or a text without an id, as it appears in the message.
    Text(String),
    /// Another message.
    Message(MessageId),
}
