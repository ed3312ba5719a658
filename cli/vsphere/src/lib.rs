//! A client for the few calls with which an import reads a vCenter or ESXi server (`docs/design/import-and-export.md`).
//!
//! Invariants: no call changes a guest or a datastore; the password goes only to a server whose certificate is trusted, and the session
//! only to that server; every response is untrusted, and limited in size and time.
//!
//! Deliberately absent: VMware's disk library VDDK, and running guests.

mod address;
mod disk;
mod inventory;
mod lease;
mod soap;
mod trust;

pub use address::{SCHEME, ServerAddress};
pub use disk::DiskDownload;
pub use inventory::{ServerDisk, ServerGuest};
pub use lease::ExportLease;
pub use soap::Server;
pub use trust::Thumbprint;

/// The reason that a server cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The server's certificate is not trusted; holds its SHA-256 thumbprint.
    #[error("its certificate is not trusted, and has the SHA-256 thumbprint {0}")]
    Untrusted(Thumbprint),
    /// The connection failed, or the server is overloaded.
    #[error("{0}")]
    Unreachable(String),
    /// The server has refused a call.
    #[error("{message}")]
    Fault {
        /// The type of the fault, such as `InvalidLogin`.
        kind: String,
        /// The server's explanation.
        message: String,
    },
    /// The response is not as expected.
    #[error("{0}")]
    Unexpected(String),
}

/// The result of a call.
pub type Result<T> = std::result::Result<T, Error>;

impl From<reqwest::Error> for Error {
    fn from(error: reqwest::Error) -> Error {
        // The URL of an export grants access to its disk.
        let error = error.without_url();
        let cause =
            std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source()).last();
        Error::Unreachable(cause.map(ToString::to_string).unwrap_or_default())
    }
}
