//! Wraps keys with keys that never leave their holder: a server's [`Tpm`], or a [`KeyService`].
//!
//! Invariants: each call starts afresh, with a new login or process, so no expired token or broken session outlasts an outage; each
//! call has a deadline; no secret is an argument of a program.

mod child;
pub mod pkcs11;
mod service;
mod tpm;
mod transit;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use service::{KeyService, SettingsError};
pub use tpm::{Tpm, TpmObject};
pub use transit::TenantTransit;

/// A failure to wrap or unwrap a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{holder} {fault}")]
pub struct WrapError {
    /// The name of the TPM or the key service.
    pub holder: String,
    /// The cause.
    pub fault: Fault,
}

/// The cause of a [`WrapError`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Fault {
    /// The holder has not answered, or cannot work at present.
    #[error("is unavailable ({0})")]
    Unavailable(String),
    /// The holder has rejected the credentials, or lacks the key.
    #[error("has refused ({0})")]
    Refused(String),
    /// A PKCS#11 token has rejected the PIN.
    #[error("has rejected the PIN")]
    WrongPin,
}

impl WrapError {
    /// Returns the pause before another attempt; `None` if further attempts would make the holder lock itself.
    pub fn retry_after(&self) -> Option<Duration> {
        match self.fault {
            Fault::Unavailable(_) => Some(Duration::from_secs(5)),
            Fault::Refused(_) => Some(Duration::from_secs(30)),
            Fault::WrongPin => None,
        }
    }
}
