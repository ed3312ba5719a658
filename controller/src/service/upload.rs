//! Pre-checks for an upload, before any data is sent, so that a refusal costs the sender only one request.
//!
//! Deliberately absent: handling the data. The caller must ensure that a majority of replicas holds it before issuing `Call::Fill`.

use std::sync::Arc;

use rempart_api::storage::{BlobFormat, BlobSpec};
use rempart_api::{Kind, Urn};
use rempart_model::{
    ClusterVersion, Detail, EncryptedUpload, Object, Refusal, RefusalClass, SHARED_TENANT, Spec,
};
use uuid::Uuid;

use super::{Call, Caller, Request, Service, ServiceError};
use crate::pki::DataKey;

/// A volume that accepts an upload.
#[derive(Debug, Clone)]
pub struct UploadTarget {
    /// The size of the disk, not of the file, in bytes.
    pub size_bytes: u64,
    /// Existing content. If set, it matches the declared content: the upload is a repeat.
    pub content: Option<(BlobSpec, Option<Box<EncryptedUpload>>)>,
    /// The key, if the upload must be stored encrypted.
    pub encrypt_for: Option<DataKey>,
}

impl Service {
    /// Checks that `caller` may upload data with this digest and format to a volume, on a State that includes all acknowledged
    /// writes.
    ///
    /// # Errors
    /// As for `Call::Fill`: no permission, no such volume, or the volume has content or is in use.
    pub async fn upload_target(
        &self,
        id: Uuid,
        caller: &Caller,
        urn: &Urn,
        sha256: &str,
        format: BlobFormat,
        encrypt: Option<bool>,
    ) -> Result<UploadTarget, ServiceError> {
        self.catch_up_or_refuse().await?;
        let state = self.inner.replica.state();
        // The sizes are known only after the upload; use the minimum for now.
        let content = BlobSpec { sha256: sha256.to_owned(), format, size_bytes: 1, virtual_size_bytes: 1 };
        let call = Call::Fill { urn: urn.clone(), content, uploaded: true, encrypted: None };
        let request = Request::new(id, caller.clone(), call);
        self.authorise(&state, &request)?;
        debug_assert!(urn.kind() == Kind::BlockStorage);
        if let Some(volume) = state.get(urn)
            && let (Spec::BlockStorage(spec), Detail::Volume(detail)) = (&volume.spec, &volume.detail)
        {
            let size_bytes = u64::from(spec.size_gb) << 30;
            let uploaded = detail.encrypted_upload.as_ref().map(|upload| &upload.plaintext);
            let same = |file: &BlobSpec| file.sha256 == sha256 && file.format == format;
            if let Some(content) =
                detail.content.as_deref().filter(|content| same(uploaded.unwrap_or(content)))
            {
                let encrypt_for = detail.encrypted_upload.as_deref().map(DataKey::from);
                let content = Some((content.clone(), detail.encrypted_upload.clone()));
                return Ok(UploadTarget { size_bytes, content, encrypt_for });
            }
            self.admit(&self.inner.replica.state(), &request)?;
            if encrypt == Some(true) && !detail.encrypted {
                let detail = format!(
                    "an upload to {urn} cannot be stored encrypted; that requires an encrypted volume"
                );
                return Err(Refusal::new(RefusalClass::Conflict, detail).into());
            }
            // Clients ask for that with each image. Shared images are no secret, and only plain ones can back their volumes.
            let may_be_plain =
                urn.tenant() == SHARED_TENANT || state.core().version < ClusterVersion::WITH_ENCRYPTED_IMAGES;
            let encrypts = detail.encrypted && !(encrypt == Some(false) && may_be_plain);
            let id = EncryptedUpload::key_id_for(volume.uid, state.core().version);
            return Ok(UploadTarget {
                size_bytes,
                content: None,
                encrypt_for: encrypts.then_some(DataKey { id, workspace_key: detail.workspace_key }),
            });
        }
        Err(ServiceError::not_found(urn))
    }

    /// Authorises an upload to a model, and returns that model.
    pub(crate) async fn model_to_fill(&self, request: &Request) -> Result<Arc<Object>, ServiceError> {
        self.catch_up_or_refuse().await?;
        let (state, urn) = (self.inner.replica.state(), request.call.urn());
        self.authorise(&state, request)?;
        state.get(urn).cloned().ok_or_else(|| ServiceError::not_found(urn))
    }
}
