//! Marks a gRPC status as the refusal of a host's identity, so that agents need not interpret its message.
//!
//! The metadata key and its values are part of the protocol, and never change.

use tonic::Status;
use tonic::metadata::MetadataValue;

const KEY: &str = "rempart-host-refusal";
const REVOKED: &str = "revoked";
const NOT_ENROLLED: &str = "not-enrolled";

/// The reason why a controller refuses a host's identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostRefusal {
    /// An operator revoked the host.
    Revoked,
    /// The host is not enrolled with this key: it was deleted or replaced, or the controller lags behind.
    NotEnrolled,
}

impl HostRefusal {
    /// Adds this refusal to the metadata of `status`.
    pub fn mark(self, mut status: Status) -> Status {
        let value = match self {
            Self::Revoked => REVOKED,
            Self::NotEnrolled => NOT_ENROLLED,
        };
        status.metadata_mut().insert(KEY, MetadataValue::from_static(value));
        status
    }

    /// Returns the refusal that `status` is marked with. A reason added by a later release counts as [`Self::NotEnrolled`].
    pub fn of(status: &Status) -> Option<Self> {
        let value = status.metadata().get(KEY)?;
        Some(if value.as_bytes() == REVOKED.as_bytes() { Self::Revoked } else { Self::NotEnrolled })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marker_is_stable_and_survives_http_headers() {
        for (refusal, value) in
            [(HostRefusal::Revoked, "revoked"), (HostRefusal::NotEnrolled, "not-enrolled")]
        {
            let response = refusal.mark(Status::permission_denied("any text")).into_http::<()>();
            assert_eq!(response.headers()["rempart-host-refusal"], value);
            let received = Status::from_header_map(response.headers()).unwrap();
            assert_eq!(HostRefusal::of(&received), Some(refusal));
        }
        assert_eq!(HostRefusal::of(&Status::permission_denied("any text")), None);
    }
}
