//! Encrypts with AES-GCM in a PKCS#11 token.
//!
//! The vendor's library runs in a child process, because it may hang or crash, and many recover from an outage only when they are
//! loaded again. The child is this program with the argument [`COMMAND`], for which it must call [`main`].

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cryptoki::context::{CInitializeArgs, CInitializeFlags};
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::aead::GcmParams;
use cryptoki::object::{Attribute, ObjectClass};
use cryptoki::session::UserType;
use cryptoki::types::AuthPin;
use serde::{Deserialize, Serialize};
use tokio::process::Command;

use crate::{Fault, child};

/// The first argument of the child process.
pub const COMMAND: &str = "internal-pkcs11";
const NONCE_BYTES: usize = 12;
const TAG_BITS: u64 = 128;

/// An AES key in a token, and the PIN of the token's user.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Pkcs11 {
    module: PathBuf,
    /// The token's label. The number of its slot can change with every start.
    token: String,
    key: String,
    pin: String,
}

#[derive(Serialize, Deserialize)]
enum Operation {
    Encrypt(Vec<u8>),
    /// The nonce, followed by the ciphertext.
    Decrypt(Vec<u8>),
}

impl Pkcs11 {
    pub(crate) fn name(&self) -> String {
        format!("pkcs11:token={};object={}", self.token, self.key)
    }

    pub(crate) async fn wrap(&self, key: &[u8]) -> Result<String, Fault> {
        Ok(STANDARD.encode(self.call(Operation::Encrypt(key.to_vec())).await?))
    }

    pub(crate) async fn unwrap(&self, wrapped: &str) -> Result<Vec<u8>, Fault> {
        self.call(Operation::Decrypt(STANDARD.decode(wrapped).unwrap_or_default())).await
    }

    async fn call(&self, operation: Operation) -> Result<Vec<u8>, Fault> {
        let unreadable = |error: serde_json::Error| Fault::Unavailable(error.to_string());
        let request = serde_json::to_vec(&(self, operation)).map_err(unreadable)?;
        // This path still leads to the running program after an upgrade has replaced its file.
        let output = child::run(Command::new("/proc/self/exe").arg(COMMAND), &request).await?;
        // The library may print lines of its own.
        let answer =
            output.split(|byte| *byte == b'\n').find_map(|line| line.strip_prefix(COMMAND.as_bytes()));
        serde_json::from_slice(answer.unwrap_or_default()).map_err(unreadable)?
    }

    fn perform(&self, operation: Operation) -> Result<Vec<u8>, Fault> {
        let library = cryptoki::context::Pkcs11::new(&self.module)?;
        library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK))?;
        let mut slots = library.get_slots_with_token()?.into_iter();
        let slot =
            slots.find(|slot| library.get_token_info(*slot).is_ok_and(|info| info.label() == self.token));
        let slot =
            slot.ok_or_else(|| Fault::Unavailable(format!("no token has the label {}", self.token)))?;
        let session = library.open_ro_session(slot)?;
        session.login(UserType::User, Some(&AuthPin::from(self.pin.as_str())))?;
        let template = [Attribute::Class(ObjectClass::SECRET_KEY), Attribute::Label(self.key.clone().into())];
        let keys = session.find_objects(&template)?;
        let [key] = keys[..] else {
            return Err(Fault::Refused(format!(
                "{} secret keys have the label {}, instead of one",
                keys.len(),
                self.key
            )));
        };
        match operation {
            Operation::Encrypt(clear) => {
                // Some tokens replace the nonce with one of their own.
                let mut nonce = [0; NONCE_BYTES];
                session.generate_random_slice(&mut nonce)?;
                let sealed = session.encrypt(&gcm(&mut nonce)?, key, &clear)?;
                Ok([&nonce[..], &sealed].concat())
            }
            Operation::Decrypt(mut bytes) => {
                let length = NONCE_BYTES.min(bytes.len());
                let (nonce, sealed) = bytes.split_at_mut(length);
                Ok(session.decrypt(&gcm(nonce)?, key, sealed)?)
            }
        }
    }
}

fn gcm(nonce: &mut [u8]) -> Result<Mechanism<'_>, Error> {
    Ok(Mechanism::AesGcm(GcmParams::new(nonce, &[], TAG_BITS.into())?))
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        use RvError::{
            DeviceError, DeviceRemoved, GeneralError, PinIncorrect, PinInvalid, PinLenRange, TokenNotPresent,
        };
        match error {
            Error::Pkcs11(PinIncorrect | PinInvalid | PinLenRange, _) => Fault::WrongPin,
            // The library's texts are whole paragraphs of the standard.
            Error::Pkcs11(
                code @ (DeviceError | DeviceRemoved | GeneralError | TokenNotPresent),
                function,
            ) => Fault::Unavailable(format!("C_{function:?} returned {code:?}")),
            Error::Pkcs11(code, function) => Fault::Refused(format!("C_{function:?} returned {code:?}")),
            error => Fault::Unavailable(error.to_string()),
        }
    }
}

/// Performs the operation on the standard input, and prints its outcome.
pub fn main() -> ExitCode {
    let answer = || -> io::Result<()> {
        let (token, operation): (Pkcs11, Operation) = serde_json::from_reader(io::stdin())?;
        let outcome = serde_json::to_string(&token.perform(operation))?;
        writeln!(io::stdout(), "\n{COMMAND}{outcome}")
    };
    if answer().is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
