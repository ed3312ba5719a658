//! A key service, with the file in which an operator describes it.

use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use serde::{Deserialize, Serialize};

use crate::pkcs11::Pkcs11;
use crate::transit::Transit;
use crate::{Fault, WrapError};

/// A wrapping key outside the server, with the credentials for it. It displays as its name, without secrets.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum KeyService {
    /// A key of the transit API of OpenBao or Vault.
    Transit(Transit),
    /// An AES key in a PKCS#11 token, such as an HSM.
    Pkcs11(Pkcs11),
}

/// A fault in the description of a key service.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The description, or a file that it names, cannot be read.
    #[error("cannot read {path}: {1}", path = .0.display())]
    Unreadable(PathBuf, io::Error),
    /// The description has a wrong or missing setting.
    #[error("{path} does not describe a key service: {1}. See operating/root-key.md in the manual", path = .0.display())]
    Invalid(PathBuf, String),
}

impl KeyService {
    /// Reads a description in TOML. The result has the content of the certificates that it names, so no file is needed later.
    ///
    /// # Errors
    /// [`SettingsError`].
    pub fn read(path: &Path) -> Result<KeyService, SettingsError> {
        let read = |path: &Path| {
            fs::read_to_string(path).map_err(|error| SettingsError::Unreadable(path.to_owned(), error))
        };
        let invalid = |why: String| SettingsError::Invalid(path.to_owned(), why);
        let text = read(path)?;
        // The parser's full message would quote the line, which may hold a secret.
        let mut service = toml::from_str(&text).map_err(|error| match error.span() {
            Some(span) if span.end > 0 => {
                let line = 1 + text.bytes().take(span.start).filter(|byte| *byte == b'\n').count();
                invalid(format!("line {line}: {}", error.message()))
            }
            _ => invalid("it needs one section, [transit] or [pkcs11]".to_owned()),
        })?;
        if let KeyService::Transit(transit) = &mut service {
            for setting in transit.files() {
                *setting = read(&path.with_file_name("").join(&*setting))?;
            }
            transit.check().map_err(invalid)?;
        }
        Ok(service)
    }

    /// Returns the `HOST:PORT` to which this process connects, if any.
    pub fn endpoint(&self) -> Option<String> {
        match self {
            KeyService::Transit(transit) => transit.endpoint(),
            KeyService::Pkcs11(_) => None,
        }
    }

    /// Returns the same service with another key, which this program creates, rotates and destroys.
    #[must_use]
    pub fn with_managed_key(self, name: String) -> KeyService {
        match self {
            KeyService::Transit(transit) => KeyService::Transit(transit.with_key(name)),
            KeyService::Pkcs11(token) => KeyService::Pkcs11(token.with_versioned_key(name)),
        }
    }

    /// Creates a managed key. If it exists, it keeps all its versions.
    ///
    /// # Errors
    /// [`WrapError`].
    pub async fn create(&self) -> Result<(), WrapError> {
        let created = match self {
            KeyService::Transit(transit) => transit.create().await,
            KeyService::Pkcs11(token) => token.add_version().await,
        };
        created.map_err(|fault| self.failure(fault))
    }

    /// Adds a version to a managed key. That one wraps from now on, and the others still unwrap.
    ///
    /// # Errors
    /// [`WrapError`].
    pub async fn rotate(&self) -> Result<(), WrapError> {
        let rotated = match self {
            KeyService::Transit(transit) => transit.rotate().await,
            KeyService::Pkcs11(token) => token.add_version().await,
        };
        rotated.map_err(|fault| self.failure(fault))
    }

    /// Destroys all versions of a managed key. Succeeds only if the service then says that it has no such key.
    ///
    /// # Errors
    /// [`WrapError`].
    pub async fn destroy(&self) -> Result<(), WrapError> {
        let destroyed = match self {
            KeyService::Transit(transit) => transit.destroy().await,
            KeyService::Pkcs11(token) => token.destroy().await,
        };
        destroyed.map_err(|fault| self.failure(fault))
    }

    /// Encrypts `key`.
    ///
    /// # Errors
    /// [`WrapError`].
    pub async fn wrap(&self, key: &[u8]) -> Result<String, WrapError> {
        let wrapped = match self {
            KeyService::Transit(transit) => transit.wrap(key).await,
            KeyService::Pkcs11(token) => token.wrap(key).await,
        };
        wrapped.map_err(|fault| self.failure(fault))
    }

    /// Decrypts a result of [`KeyService::wrap`].
    ///
    /// # Errors
    /// [`WrapError`].
    pub async fn unwrap(&self, wrapped: &str) -> Result<Vec<u8>, WrapError> {
        let key = match self {
            KeyService::Transit(transit) => transit.unwrap(wrapped).await,
            KeyService::Pkcs11(token) => token.unwrap(wrapped).await,
        };
        key.map_err(|fault| self.failure(fault))
    }

    /// Returns whether the service has rotated its key since it wrapped `key` as `wrapped`.
    ///
    /// # Errors
    /// [`WrapError`].
    pub async fn has_rotated(&self, key: &[u8], wrapped: &str) -> Result<bool, WrapError> {
        // A ciphertext of the transit API begins with the version of its key: `vault:v2:`.
        let version = |wrapped: &str| wrapped.rsplit_once(':').map(|(version, _)| version.to_owned());
        Ok(version(wrapped).is_some() && version(&self.wrap(key).await?) != version(wrapped))
    }

    /// Returns an error that names this service.
    pub fn failure(&self, fault: Fault) -> WrapError {
        WrapError { holder: format!("the key service {self}"), fault }
    }
}

impl fmt::Display for KeyService {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeyService::Transit(transit) => to.write_str(&transit.name()),
            KeyService::Pkcs11(token) => to.write_str(&token.name()),
        }
    }
}

impl fmt::Debug for KeyService {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, to)
    }
}

#[test]
fn faulty_descriptions_are_explained_without_their_secrets() {
    let dir = tempfile::tempdir().unwrap();
    let read = |text: &str| {
        fs::write(dir.path().join("service.toml"), text).unwrap();
        KeyService::read(&dir.path().join("service.toml"))
            .map_or_else(|error| error.to_string(), |service| service.to_string())
    };
    let transit =
        |address: &str, more: &str| format!("[transit]\naddress = '{address}'\nkey = 'root'\n{more}");
    let role = "role-id = 'r'\nsecret-id = 'hunter2'";
    for (text, expected) in [
        (
            format!("\u{feff}{}", transit("https://bao:8200/", role)).replace('\n', "\r\n"),
            "https://bao:8200/v1/transit/keys/root",
        ),
        (String::new(), "[transit] or [pkcs11]"),
        (transit("bao:8200", role), "must begin with https://"),
        (transit("http://192.0.2.1:8200", role), "must begin with https://"),
        (transit("https://bao", "role-id = 'r'"), "role-id and secret-id"),
        (transit("https://bao", "token = 'hunter2'"), "line 4: unknown field `token`"),
        (transit("https://bao", "secret-id = hunter2"), "line 4"),
        (transit("https://bao", &format!("{role}\nca-certificate = 'gone.pem'")), "/gone.pem: No such file"),
        (
            transit("https://bao", &format!("{role}\nca-certificate = 'service.toml'")),
            "ca-certificate has no certificate",
        ),
    ] {
        let answer = read(&text);
        assert!(answer.contains(expected) && !answer.contains("hunter2"), "{text}: {answer}");
    }
}
