//! Seals a secret to a TPM 2.0, with `tpm2-tools`.
//!
//! Nothing is stored in the TPM: each call derives the same parent key from its owner's seed, so clearing the TPM ends all secrets.
//! No measurement of the boot is required, because an update of the firmware would then stop the cloud.

use std::path::Path;
use std::{env, fs, io};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tokio::process::Command;

use crate::{Fault, WrapError, child};

const DEVICE: &str = "/dev/tpmrm0";
/// The variable with which `tpm2-tools` choose another TPM, or `none`.
const INTERFACE_VARIABLE: &str = "TPM2TOOLS_TCTI";

/// These arguments determine the parent key, and must never change. Without `noda`, a TPM counts each power cut as a wrong password,
/// and locks itself after a few.
const CREATE_PARENT: &str = "tpm2_createprimary --hierarchy=o --hash-algorithm=sha256 --key-algorithm=ecc256:null:aes128cfb \
    --attributes=fixedtpm|fixedparent|sensitivedataorigin|userwithauth|restricted|decrypt|noda --key-context=parent";
const SEAL: &str = "tpm2_create --parent-context=parent --attributes=fixedtpm|fixedparent|userwithauth|noda --sealing-input=- \
    --public=public --private=private";
const LOAD: &str = "tpm2_load --parent-context=parent --public=public --private=private --key-context=object";
const UNSEAL: &str = "tpm2_unseal --object-context=object";
/// A TPM has room for three objects, and only the kernel's resource manager frees them by itself.
const FLUSH: &str = "tpm2_flushcontext --transient-object";

/// A server's TPM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tpm {
    interface: String,
}

/// A sealed secret, as the TPM's structures in Base64.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TpmObject {
    public: String,
    private: String,
}

impl Tpm {
    /// Returns the TPM of this server, if it has one.
    pub fn find() -> Option<Tpm> {
        let device = || Path::new(DEVICE).exists().then(|| format!("device:{DEVICE}"));
        let interface = env::var(INTERFACE_VARIABLE).ok().or_else(device)?;
        (interface != "none").then_some(Tpm { interface })
    }

    /// Returns the TPM of this server, for a secret that is sealed to it.
    ///
    /// # Errors
    /// When the server has none.
    pub fn require() -> Result<Tpm, WrapError> {
        Tpm::find().ok_or_else(|| failure(Fault::Unavailable(format!("{DEVICE} is missing"))))
    }

    /// Seals a secret of at most 128 bytes.
    ///
    /// # Errors
    /// When the TPM or its tools fail.
    pub async fn seal(&self, secret: &[u8]) -> Result<TpmObject, WrapError> {
        let directory = self.create_parent().await?;
        self.run(&directory, SEAL, secret).await?;
        let read = |name: &str| fs::read(directory.path().join(name)).map(|bytes| STANDARD.encode(bytes));
        Ok(TpmObject {
            public: read("public").map_err(file_error)?,
            private: read("private").map_err(file_error)?,
        })
    }

    /// Returns the secret in `object`.
    ///
    /// # Errors
    /// When the TPM or its tools fail, or the TPM has been cleared or replaced.
    pub async fn unseal(&self, object: &TpmObject) -> Result<Vec<u8>, WrapError> {
        let directory = self.create_parent().await?;
        for (name, text) in [("public", &object.public), ("private", &object.private)] {
            fs::write(directory.path().join(name), STANDARD.decode(text).unwrap_or_default())
                .map_err(file_error)?;
        }
        // The TPM has just worked, so a failure here means that it has another seed.
        self.run(&directory, LOAD, &[]).await.map_err(|error| match error.fault {
            Fault::Unavailable(why) => {
                failure(Fault::Refused(format!("it may have been cleared or replaced; {why}")))
            }
            _ => error,
        })?;
        self.run(&directory, UNSEAL, &[]).await
    }

    /// Returns a directory with the handle of the parent key. Its files are useless without the TPM.
    async fn create_parent(&self) -> Result<TempDir, WrapError> {
        let directory = tempfile::tempdir().map_err(file_error)?;
        self.run(&directory, CREATE_PARENT, &[]).await?;
        Ok(directory)
    }

    async fn run(&self, directory: &TempDir, line: &str, input: &[u8]) -> Result<Vec<u8>, WrapError> {
        let command = |line: &str| {
            let mut words = line.split(' ');
            let mut command = Command::new(words.next().unwrap_or_default());
            command.args(words).env(INTERFACE_VARIABLE, &self.interface).current_dir(directory);
            command
        };
        let output = child::run(&mut command(line), input).await;
        if !self.interface.ends_with(DEVICE) {
            _ = child::run(&mut command(FLUSH), &[]).await;
        }
        output.map_err(failure)
    }
}

fn failure(fault: Fault) -> WrapError {
    WrapError { holder: "the server's TPM".to_owned(), fault }
}

#[expect(clippy::needless_pass_by_value, reason = "it is the argument of map_err")]
fn file_error(error: io::Error) -> WrapError {
    failure(Fault::Unavailable(format!("its tools need a temporary directory: {error}")))
}
