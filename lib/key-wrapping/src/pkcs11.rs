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
use cryptoki::object::{Attribute, AttributeType, ObjectClass, ObjectHandle};
use cryptoki::session::UserType;
use cryptoki::types::AuthPin;
use serde::{Deserialize, Serialize};
use tokio::process::Command;

use crate::{Fault, child};

/// The first argument of the child process.
pub const COMMAND: &str = "internal-pkcs11";
const NONCE_BYTES: usize = 12;
const KEY_BYTES: u64 = 32;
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
    /// Whether several keys may have the label. They are the versions of one, and the newest has the highest id.
    #[serde(skip)]
    is_versioned: bool,
}

#[derive(Serialize, Deserialize)]
enum Operation {
    Encrypt(Vec<u8>),
    /// The nonce, followed by the ciphertext.
    Decrypt(Vec<u8>),
    AddVersion,
    Destroy,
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

    pub(crate) fn with_versioned_key(self, key: String) -> Pkcs11 {
        Pkcs11 { key, is_versioned: true, ..self }
    }

    pub(crate) async fn add_version(&self) -> Result<(), Fault> {
        self.call(Operation::AddVersion).await.map(drop)
    }

    pub(crate) async fn destroy(&self) -> Result<(), Fault> {
        self.call(Operation::Destroy).await.map(drop)
    }

    async fn call(&self, operation: Operation) -> Result<Vec<u8>, Fault> {
        let unreadable = |error: serde_json::Error| Fault::Unavailable(error.to_string());
        let request = serde_json::to_vec(&(self, operation, self.is_versioned)).map_err(unreadable)?;
        // This path still leads to the running program after an upgrade has replaced its file.
        let output = child::run(Command::new("/proc/self/exe").arg(COMMAND), &request).await?;
        // The library may print lines of its own.
        let answer =
            output.split(|byte| *byte == b'\n').find_map(|line| line.strip_prefix(COMMAND.as_bytes()));
        serde_json::from_slice(answer.unwrap_or_default()).map_err(unreadable)?
    }

    fn perform(&self, operation: Operation, is_versioned: bool) -> Result<Vec<u8>, Fault> {
        let library = cryptoki::context::Pkcs11::new(&self.module)?;
        library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK))?;
        let mut slots = library.get_slots_with_token()?.into_iter();
        let slot =
            slots.find(|slot| library.get_token_info(*slot).is_ok_and(|info| info.label() == self.token));
        let slot =
            slot.ok_or_else(|| Fault::Unavailable(format!("no token has the label {}", self.token)))?;
        let writes = matches!(operation, Operation::AddVersion | Operation::Destroy);
        let session = if writes { library.open_rw_session(slot)? } else { library.open_ro_session(slot)? };
        session.login(UserType::User, Some(&AuthPin::from(self.pin.as_str())))?;
        let label = Attribute::Label(self.key.clone().into());
        let keys = session.find_objects(&[Attribute::Class(ObjectClass::SECRET_KEY), label.clone()])?;
        if !writes && (keys.is_empty() || keys.len() > 1 && !is_versioned) {
            return Err(Fault::Refused(format!(
                "{} secret keys have the label {}, instead of one",
                keys.len(),
                self.key
            )));
        }
        match operation {
            Operation::Encrypt(clear) => {
                let version = |key: &ObjectHandle| match session
                    .get_attributes(*key, &[AttributeType::Id])
                    .as_deref()
                {
                    Ok([Attribute::Id(id)]) => id.clone(),
                    _ => Vec::new(),
                };
                let newest = keys.iter().copied().max_by_key(version).unwrap_or(keys[0]);
                // Some tokens replace the nonce with one of their own.
                let mut nonce = [0; NONCE_BYTES];
                session.generate_random_slice(&mut nonce)?;
                let sealed = session.encrypt(&gcm(&mut nonce)?, newest, &clear)?;
                Ok([&nonce[..], &sealed].concat())
            }
            Operation::Decrypt(mut bytes) => {
                let length = NONCE_BYTES.min(bytes.len());
                let (nonce, sealed) = bytes.split_at_mut(length);
                // Only the version that has encrypted accepts the tag.
                let mut decrypt = |key: &ObjectHandle| session.decrypt(&gcm(nonce)?, *key, sealed);
                let other = keys[1..].iter().find_map(|key| decrypt(key).ok());
                Ok(other.map_or_else(|| decrypt(&keys[0]), Ok)?)
            }
            Operation::AddVersion => {
                let id = [self.key.as_bytes(), &(keys.len() as u64).to_be_bytes()].concat();
                let flags = [
                    Attribute::Token,
                    Attribute::Private,
                    Attribute::Sensitive,
                    Attribute::Encrypt,
                    Attribute::Decrypt,
                ];
                let mut template = Vec::from(flags.map(|flag| flag(true)));
                template.extend([
                    Attribute::Extractable(false),
                    Attribute::ValueLen(KEY_BYTES.into()),
                    Attribute::Id(id),
                    label,
                ]);
                session.generate_key(&Mechanism::AesKeyGen, &template)?;
                Ok(Vec::new())
            }
            Operation::Destroy => {
                keys.into_iter().try_for_each(|key| session.destroy_object(key))?;
                Ok(Vec::new())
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
        let (token, operation, is_versioned): (Pkcs11, Operation, bool) =
            serde_json::from_reader(io::stdin())?;
        let outcome = serde_json::to_string(&token.perform(operation, is_versioned))?;
        writeln!(io::stdout(), "\n{COMMAND}{outcome}")
    };
    if answer().is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
