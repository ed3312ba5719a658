//! `PUT .../models/NAME/content`: uploads the file of a language model, whose checksum is in its spec.

use axum::body::BodyDataStream;
use axum::http::{StatusCode, header, request::Parts};
use rempart_api::ProblemType;
use rempart_model::{ModelCommand, ModelDetail, Refusal, RefusalClass, SHARED_TENANT};

use super::{ApiError, HttpSettings, header_text, transfer};
use crate::blob::BlobError;
use crate::service::{Call, Request};

/// Receives the file and replicates it to a majority. Returns the call that records it.
pub(super) async fn receive(
    settings: &HttpSettings,
    request: &Request,
    head: &Parts,
    bytes: &mut BodyDataStream,
    started: &mut bool,
) -> Result<Call, ApiError> {
    let model = settings.service.model_to_fill(request).await?;
    let Some((sha256, license)) = model.expected_model() else {
        let why =
            format!("model {} comes from a hub; to upload it instead, delete it first", model.urn.name());
        return Err(ApiError::Service(Refusal::new(RefusalClass::Conflict, why).into()));
    };
    let (uploads, size_bytes) =
        (&settings.uploads, header_text(&head.headers, header::CONTENT_LENGTH).parse().ok());
    let _turn = uploads.acquire_slot(SHARED_TENANT)?;
    let receiving = async {
        let mut incoming = uploads
            .blobs
            .begin_model(Some(sha256), size_bytes, uploads.max_bytes)
            .await
            .map_err(ApiError::Blob)?;
        *started = true;
        transfer(uploads, bytes, &mut incoming).await?;
        uploads.blobs.store_model(incoming, license.to_owned()).await.map_err(ApiError::Blob)
    };
    let stored = receiving.await.map_err(|error| match error {
        ApiError::Blob(BlobError::TooLarge { limit_bytes }) => {
            let why = format!(
                "the file exceeds {limit_bytes} bytes; raise the controllers' setting upload-max-bytes"
            );
            ApiError::Custom(StatusCode::PAYLOAD_TOO_LARGE, ProblemType::InvalidRequest, why.into())
        }
        other => other,
    })?;
    let detail = ModelDetail::Stored(Box::new(stored));
    Ok(Call::FillModel(Box::new(ModelCommand { urn: model.urn.clone(), uid: model.uid, detail })))
}
