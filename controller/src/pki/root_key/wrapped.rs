//! The content of `root.wrapped`, a persistent format (`docs/reference/backup-format.md`).
//!
//! A key service replaces the TPM as the holder of the root key, and the TPM then seals the credentials for that service. If both
//! held the key, revoking a stolen server at the service would not stop it.

use std::io::{self, Read as _, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_api::cluster::RootKeyReport;
use rempart_backup_repository::age::{AgeDecryptor, AgeEncryptor};
use rempart_backup_repository::key::Identity;
use rempart_key_wrapping::{Fault, KeyService, Tpm, TpmObject, WrapError};
use serde::{Deserialize, Serialize};

use super::{RootKey, WRAPPED_KEY, block_on};
use crate::pki::PkiError;

const FORMAT: u32 = 1;

/// The means with which a controller wraps the root key. With neither, it stores the key in clear text.
#[derive(Debug, Clone, Default)]
pub struct Protection {
    /// The server's TPM.
    pub tpm: Option<Tpm>,
    /// The operator's key service.
    pub service: Option<KeyService>,
    /// Whether the operator has forbidden the TPM, so that the controller does not use it later either.
    pub refuses_tpm: bool,
}

/// The root key under a key service, with the credentials for that. A joining controller gets it as it is.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::pki) struct ServiceKey {
    pub(super) service: KeyService,
    wrapped: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::pki) struct WrappedKey {
    format: u32,
    /// The text of `root.key` as an age file for the recovery key, in Base64.
    recovery: String,
    /// The name and the `HOST:PORT` of the key service, which reports need without the TPM.
    key_service: Option<String>,
    pub(super) endpoint: Option<String>,
    /// The key under which `content` is sealed; `None` if that is in clear text.
    tpm: Option<TpmObject>,
    /// The JSON of a [`Content`], in Base64.
    content: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Content {
    RootKey(String),
    Service(Box<ServiceKey>),
}

impl Protection {
    /// Returns the protection for this server: its TPM unless it has none or `refuses_tpm`, and `service`.
    pub fn of_this_server(service: Option<KeyService>, refuses_tpm: bool) -> Protection {
        Protection { tpm: if refuses_tpm { None } else { Tpm::find() }, service, refuses_tpm }
    }

    /// Wraps and unwraps a random key. Blocks.
    ///
    /// # Errors
    /// The failure that the root key would meet.
    pub fn test(&self) -> Result<(), PkiError> {
        block_on(self.wrap(&RootKey::generate()?, None)).map(drop)
    }

    /// Returns the wrapped key, or `None` if it stays in clear text. Without a service of its own, it keeps that of `inherited`.
    pub(in crate::pki) async fn wrap(
        &self,
        root: &RootKey,
        inherited: Option<ServiceKey>,
    ) -> Result<Option<WrappedKey>, PkiError> {
        let service = match &self.service {
            Some(service) => Some(ServiceKey::new(service, root).await.map_err(PkiError::Wrap)?),
            None => inherited,
        };
        if service.is_none() && self.tpm.is_none() {
            return Ok(None);
        }
        let key_service = service.as_ref().map(|key| key.service.to_string());
        let endpoint = service.as_ref().and_then(|key| key.service.endpoint());
        let content =
            service.map_or_else(|| Content::RootKey(root.to_text()), |key| Content::Service(Box::new(key)));
        let mut content = serde_json::to_vec(&content).map_err(io::Error::from)?;
        let mut object = None;
        if let Some(tpm) = &self.tpm {
            let secret = RootKey::generate()?;
            content = secret.sealer().seal_file(WRAPPED_KEY, &content);
            let sealed = tpm.seal(&secret.0).await.map_err(PkiError::WrapWithTpm)?;
            tpm.unseal(&sealed).await.map_err(PkiError::WrapWithTpm)?;
            object = Some(sealed);
        }
        let mut recovery = AgeEncryptor::begin(&[root.sealer().recovery_key().recipient()?], Vec::new())?;
        recovery.write_all(root.to_text().as_bytes())?;
        Ok(Some(WrappedKey {
            format: FORMAT,
            recovery: STANDARD.encode(recovery.finish()?),
            key_service,
            endpoint,
            tpm: object,
            content: STANDARD.encode(content),
        }))
    }
}

impl ServiceKey {
    /// Wraps `root`, and unwraps it again, because a service may allow the one without the other.
    async fn new(service: &KeyService, root: &RootKey) -> Result<ServiceKey, WrapError> {
        let key = ServiceKey { service: service.clone(), wrapped: service.wrap(&root.0).await? };
        if key.open().await? != *root {
            return Err(service.failure(Fault::Refused("it has returned another key".to_owned())));
        }
        Ok(key)
    }

    async fn open(&self) -> Result<RootKey, WrapError> {
        let bytes = self.service.unwrap(&self.wrapped).await?;
        RootKey::from_bytes(&bytes).map_err(|why| self.service.failure(Fault::Refused(why)))
    }

    pub(super) async fn has_rotated(&self, root: &RootKey) -> Result<bool, WrapError> {
        self.service.has_rotated(&root.0, &self.wrapped).await
    }
}

impl Content {
    pub(super) async fn root_key(&self) -> Result<RootKey, PkiError> {
        match self {
            Content::RootKey(text) => RootKey::parse(text.as_bytes()).map_err(PkiError::DamagedWrapping),
            Content::Service(key) => key.open().await.map_err(PkiError::Unwrap),
        }
    }
}

impl WrappedKey {
    pub(super) fn parse(bytes: &[u8]) -> Result<WrappedKey, PkiError> {
        let key: WrappedKey = serde_json::from_slice(bytes).map_err(damaged)?;
        if key.format != FORMAT {
            return Err(damaged(format!("it has format {}, which needs a newer release", key.format)));
        }
        Ok(key)
    }

    pub(super) fn report(&self) -> RootKeyReport {
        RootKeyReport { uses_tpm: self.tpm.is_some(), key_service: self.key_service.clone(), failure: None }
    }

    /// Unwraps the root key.
    pub(super) async fn open(&self) -> Result<RootKey, PkiError> {
        self.content().await?.root_key().await
    }

    /// Returns the content, for which it asks the TPM but not the key service.
    pub(super) async fn content(&self) -> Result<Content, PkiError> {
        let mut content = STANDARD.decode(&self.content).map_err(damaged)?;
        if let Some(object) = &self.tpm {
            let tpm = Tpm::require().map_err(PkiError::Unwrap)?;
            let secret =
                RootKey::from_bytes(&tpm.unseal(object).await.map_err(PkiError::Unwrap)?).map_err(damaged)?;
            content = secret
                .sealer()
                .open_file(WRAPPED_KEY, &content)
                .map_err(|_| damaged("its content has changed"))?;
        }
        serde_json::from_slice(&content).map_err(|_| damaged("its content is unreadable"))
    }

    pub(super) fn open_with_recovery_key(&self, key: Identity) -> Result<RootKey, PkiError> {
        let file = STANDARD.decode(&self.recovery).map_err(damaged)?;
        let mut text = Vec::new();
        AgeDecryptor::begin(&[key], &file[..])
            .map_err(|_| PkiError::ForeignKit)?
            .read_to_end(&mut text)
            .map_err(damaged)?;
        RootKey::parse(&text).map_err(damaged)
    }
}

fn damaged(why: impl std::fmt::Display) -> PkiError {
    PkiError::DamagedWrapping(format!("{why}"))
}
