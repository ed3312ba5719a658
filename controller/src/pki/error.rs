//! The errors of the cluster directory and of the root key.

use std::path::PathBuf;

use rempart_key_wrapping::WrapError;
use rempart_mutual_tls::IdentityError;

use super::seal::UnsealError;
use crate::auth::AuthorityError;

/// An error in the cluster directory.
#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    /// A file error.
    #[error("{0}")]
    File(#[from] std::io::Error),
    /// The directory is already in use.
    #[error("{path} exists: {hint}; choose another directory", path = path.display())]
    Exists {
        /// The existing file.
        path: PathBuf,
        /// An explanation for the operator.
        hint: &'static str,
    },
    /// Not made by `init` or `join`.
    #[error(
        "{path} is missing: this directory holds no controller identity; create a cluster with `rempart-controller init`, or \
         join one with `rempart-controller join`", path = path.display()
    )]
    Missing {
        /// The missing file.
        path: PathBuf,
    },
    /// A file has invalid content.
    #[error("{path}: {why}", path = path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// Keys and certificates.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// Sealed under another root key.
    #[error(transparent)]
    Unseal(#[from] UnsealError),
    /// The issuer's key.
    #[error(transparent)]
    Authority(#[from] AuthorityError),
    /// Signing a token.
    #[error("signing a token: {0}")]
    Token(#[from] jsonwebtoken::errors::Error),
    /// The key service does not wrap the root key.
    #[error("cannot wrap the root key: {0}")]
    Wrap(WrapError),
    /// The TPM does not wrap it.
    #[error("cannot wrap the root key: {0}. Enable or clear the TPM in the firmware, or pass --no-tpm")]
    WrapWithTpm(WrapError),
    /// The TPM or the key service does not return the root key.
    #[error(
        "cannot unwrap the root key: {0}. Repair that, or use the recovery kit (operating/root-key.md in the manual)"
    )]
    Unwrap(WrapError),
    /// The TPM has sealed the credentials for the key service, and does not return them.
    #[error(
        "cannot read the settings of the key service: {0}. Name it again with --key-service, or pass --no-key-service"
    )]
    ServiceSettingsLost(WrapError),
    /// The file of the wrapped key is invalid.
    #[error(
        "root.wrapped is damaged: {0}. Save the output of `rempart-controller root-key export` on another controller as root.key \
         beside it, or replace this controller"
    )]
    DamagedWrapping(String),
    /// The recovery key does not fit.
    #[error(
        "this recovery kit belongs to another cluster; pass one from `rempart cluster recovery-kit`, or from this cluster's setup"
    )]
    ForeignKit,
    /// The operator has not shown a recovery kit.
    #[error(
        "only the recovery kit opens a wrapped key if the TPM or the key service is lost. Fetch it with `rempart cluster \
         recovery-kit --to FILE`, and pass it with --kit"
    )]
    KitNeeded,
    /// No controller listens for the root key.
    #[error("no controller is waiting for the root key on this server; start it, and repeat this command")]
    NobodyWaits,
    /// Two changes of the protection overlap.
    #[error("the root key's files have just been changed; repeat this command")]
    ConcurrentChange,
}

impl PkiError {
    /// Returns the failure of the TPM or the key service behind this error, if any.
    pub(super) fn cause(&self) -> Option<&WrapError> {
        match self {
            Self::Wrap(cause) | Self::WrapWithTpm(cause) | Self::Unwrap(cause) => Some(cause),
            _ => None,
        }
    }
}
