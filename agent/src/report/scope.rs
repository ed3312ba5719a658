//! The part of the host that a round has observed, and that its report therefore describes.

use crate::desired::Object;
use std::collections::BTreeSet;

/// The scope of a round.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RoundScope {
    /// The whole host.
    Everything,
    /// These objects, some of which may no longer exist.
    Objects(BTreeSet<Object>),
}

impl RoundScope {
    /// Whether the round covers the whole host.
    pub fn is_everything(&self) -> bool {
        *self == Self::Everything
    }

    /// Whether the round covers this object.
    pub fn contains(&self, object: &Object) -> bool {
        match self {
            Self::Everything => true,
            Self::Objects(objects) => objects.contains(object),
        }
    }
}
