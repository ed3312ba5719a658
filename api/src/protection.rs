//! Deletion protection, which the server enforces.
//!
//! A protected resource cannot be deleted, and a protected instance or boot volume cannot be rebuilt. Deleting an instance with its
//! parts keeps the protected ones. Only the operator's deletion of the whole tenant overrides it.

use crate::{Kind, StringMap};

/// Extension of the [`KINDS`]: [`ON`] or `off`.
pub const DELETION_PROTECTION: &str = "rempart.lifecycle/deletion-protection";

/// The value that protects.
pub const ON: &str = "on";

/// The kinds that can be protected.
pub const KINDS: [Kind; 3] = [Kind::Instance, Kind::BlockStorage, Kind::PublicIp];

/// Returns whether a resource with these extensions is protected.
pub fn is_protected(extensions: &StringMap) -> bool {
    extensions.get(DELETION_PROTECTION).is_some_and(|value| value == ON)
}
