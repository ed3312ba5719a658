//! Schema version of stored objects. Other versions are rejected, never guessed at.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::Object;

/// Layout of [`Object`] that this version writes, and the only one that it reads.
const OBJECT_SCHEMA: u32 = 1;

/// Marker that serialises as the schema version of an [`Object`]. In memory, all objects have the current version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Layout;

impl Serialize for Layout {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u32(OBJECT_SCHEMA)
    }
}

impl<'de> Deserialize<'de> for Layout {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Layout, D::Error> {
        match u32::deserialize(deserializer)? {
            OBJECT_SCHEMA => Ok(Layout),
            other => Err(de::Error::custom(ReadError::Schema(other))),
        }
    }
}

/// A stored object that this version cannot read. The replica must not start, or it would diverge from the others.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// Not JSON, or not an object as this version knows it.
    #[error("{0}")]
    Malformed(#[from] serde_json::Error),
    /// Another layout.
    #[error("it has layout {0}, but this release reads layout {OBJECT_SCHEMA}")]
    Schema(u32),
}

impl Object {
    /// Reads an object as it was stored.
    ///
    /// # Errors
    /// When this version does not know its layout, or it has none.
    pub fn read(text: &str) -> Result<Object, ReadError> {
        /// The field common to all layouts; the rest of another layout may be unreadable.
        #[derive(Deserialize)]
        struct AnySchema {
            schema: u32,
        }
        serde_json::from_str(text).map_err(|error| match serde_json::from_str::<AnySchema>(text) {
            Ok(other) if other.schema != OBJECT_SCHEMA => ReadError::Schema(other.schema),
            _ => error.into(),
        })
    }
}
