//! Classifies libvirt errors as concerning either a guest or the connection.

use crate::vm::HypervisorError;
use crate::vm::definition::DefinitionError;
use uuid::Uuid;
use virt::error::{Error, ErrorDomain, ErrorNumber};

/// A failed call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CallFailure {
    /// libvirt is unreachable; holds the reason.
    Unavailable(String),
    /// libvirt rejected the call; holds its message.
    Refused(String),
}

impl CallFailure {
    /// Creates a refusal that originates in the agent.
    pub(super) fn refused(cause: impl ToString) -> Self {
        Self::Refused(cause.to_string())
    }

    /// Reclassifies the failure as unavailability, once the connection is known to be dead.
    pub(super) fn blame_connection(self) -> Self {
        match self {
            Self::Refused(message) | Self::Unavailable(message) => Self::Unavailable(message),
        }
    }

    /// Adds libvirt's URI to an unavailability message.
    pub(super) fn with_uri(self, uri: &str) -> Self {
        match self {
            Self::Unavailable(message) => Self::Unavailable(format!("libvirtd at {uri}: {message}")),
            refused @ Self::Refused(_) => refused,
        }
    }

    /// Converts to the error of an action on one domain.
    pub(super) fn for_domain(self, action: &'static str, uuid: Uuid) -> HypervisorError {
        match self {
            Self::Unavailable(message) => HypervisorError::Unavailable(message),
            Self::Refused(cause) => HypervisorError::Refused { action, uuid, cause },
        }
    }

    /// Converts the failure of a host-level query. A libvirt that cannot answer one is unusable for guests too, so it counts as
    /// unavailable.
    pub(super) fn for_host(self) -> HypervisorError {
        match self {
            Self::Unavailable(message) | Self::Refused(message) => HypervisorError::Unavailable(message),
        }
    }
}

impl From<DefinitionError> for CallFailure {
    fn from(cause: DefinitionError) -> Self {
        Self::refused(cause)
    }
}

impl From<Error> for CallFailure {
    fn from(error: Error) -> Self {
        let message = error.message().to_owned();
        // "remote" and "rpc" errors come from the client library; libvirtd's have domains such as "qemu", "domain" or "xml".
        let transport = matches!(error.domain(), ErrorDomain::Rpc | ErrorDomain::Remote)
            || matches!(error.code(), ErrorNumber::NoConnect | ErrorNumber::InvalidConn | ErrorNumber::Rpc);
        if transport { Self::Unavailable(message) } else { Self::Refused(message) }
    }
}
