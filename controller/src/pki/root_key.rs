//! The key from which a cluster derives all others, and its protection on a controller's disk.
//!
//! ```text
//!   wrapped.rs   the file root.wrapped: the key under a TPM or a key service, and under the recovery key
//!   files.rs     reads the key from a cluster directory, and changes its protection there
//!   keeper.rs    a controller waits for the key when it starts, and then tests that it could start again
//!   socket.rs    a running controller and the commands on its server pass the key to each other
//! ```
//!
//! Invariants: a running controller never needs its TPM or key service again; the key is wrapped only once an operator has a
//! recovery kit, or gets one with it; no file is replaced before its successor has been unwrapped.

mod files;
pub mod keeper;
mod socket;
mod wrapped;

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_mutual_tls::IdentityError;
use rempart_mutual_tls::file::read_secret;

use super::PkiError;
use super::seal::{ROOT_BYTES, Sealer};

pub(super) use files::WRAPPED_KEY;
pub use files::{ProtectionChange, ServiceChange};
pub use wrapped::Protection;
pub(super) use wrapped::{ServiceKey, WrappedKey};

/// The key from which a cluster derives all others. Its `Debug` shows nothing.
#[derive(Clone, PartialEq, Eq)]
pub struct RootKey([u8; ROOT_BYTES]);

impl std::fmt::Debug for RootKey {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.write_str("RootKey")
    }
}

impl RootKey {
    pub(super) fn generate() -> Result<RootKey, IdentityError> {
        let mut bytes = [0; ROOT_BYTES];
        aws_lc_rs::rand::fill(&mut bytes).map_err(|_| IdentityError::NoRandomness)?;
        Ok(RootKey(bytes))
    }

    /// Reads a file such as `root.key`.
    ///
    /// # Errors
    /// When the file is not readable by its owner alone, or holds no root key.
    pub fn read(path: &Path) -> Result<RootKey, PkiError> {
        RootKey::parse(&read_secret(path)?).map_err(|why| PkiError::Content { path: path.to_owned(), why })
    }

    /// Parses the content of such a file.
    ///
    /// # Errors
    /// When it is no root key.
    pub fn parse(text: &[u8]) -> Result<RootKey, String> {
        if text.starts_with(b"{") {
            return Err(
                "this root key is wrapped; get it in clear text with rempart-controller root-key export"
                    .to_owned(),
            );
        }
        RootKey::from_bytes(&STANDARD.decode(text.trim_ascii()).map_err(|_| "invalid base64".to_owned())?)
    }

    fn from_bytes(bytes: &[u8]) -> Result<RootKey, String> {
        let wrong_length = |_| format!("the root key has {} bytes instead of {ROOT_BYTES}", bytes.len());
        bytes.try_into().map(RootKey).map_err(wrong_length)
    }

    /// Returns the content of its file.
    pub fn to_text(&self) -> String {
        STANDARD.encode(self.0)
    }

    /// Returns the derived keys.
    pub fn sealer(&self) -> Sealer {
        Sealer::new(&self.0).unwrap_or_else(|_| unreachable!("the key has the right length"))
    }
}

/// Runs `work` for a caller that is not asynchronous. It takes a thread, because the caller's may belong to a runtime.
pub(super) fn block_on<T: Send>(
    work: impl Future<Output = Result<T, PkiError>> + Send,
) -> Result<T, PkiError> {
    let run = || tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work);
    std::thread::scope(|scope| {
        scope.spawn(run).join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
