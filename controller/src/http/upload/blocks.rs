//! `POST .../block-storages/NAME/blocks`: streams records of blocks to the host of an incomplete volume.
//!
//! A request can be repeated, because it only overwrites ranges. The controllers store none of it.

use axum::body::BodyDataStream;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse as _;
use rempart_api::{Kind, ProblemType, Urn};
use rempart_model::{canonical_tenant, message};
use rempart_proto::console::v1::{Close, Reason};

use super::throughput::Throughput;
use super::{drain, header_text, next_piece};
use crate::console::ConsoleError;
use crate::http::download::check_names;
use crate::http::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use crate::http::problem::ApiError;
use crate::http::{HttpSettings, caller};
use crate::service::Caller;

pub(in crate::http) async fn write(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (tenant, workspace, name): (String, String, String) = path_parameters(&mut request).await?;
    check_names(&[&tenant, &workspace, &name])?;
    let volume = Urn::in_workspace(Kind::BlockStorage, canonical_tenant(&tenant), &workspace, &name);
    let caller = caller(&context, request.headers()).await?;
    context.settings.consoles.check_block_writer(&caller, &volume).await?;
    let length = header_text(request.headers(), header::CONTENT_LENGTH).parse().map_err(|_| {
        let why = message!(
            "upload.length-required",
            "is required, because the host must know where the records end"
        );
        ApiError::InvalidParameter("content-length".to_owned(), why)
    })?;
    let mut bytes = request.into_body().into_data_stream();
    if let Err(failure) = relay(&context.settings, caller, &volume, length, &mut bytes).await {
        drain(&mut bytes).await;
        return Err(failure);
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn relay(
    settings: &HttpSettings,
    caller: Caller,
    volume: &Urn,
    length: u64,
    bytes: &mut BodyDataStream,
) -> Result<(), ApiError> {
    let _turn = settings.uploads.acquire_slot(volume.tenant())?;
    let mut sink = settings.consoles.blocks(caller, volume, length).await?;
    let mut pace = Throughput::new(settings.uploads.idle_timeout);
    while let Some(piece) = next_piece(&settings.uploads, bytes, &mut pace).await? {
        sink.send(piece).await.map_err(failure)?;
    }
    sink.finish().await.map_err(failure)
}

/// Returns the response to a stream that has ended early. The status tells the client whether to repeat the request.
fn failure(why: Close) -> ApiError {
    match why.reason() {
        Reason::Invalid => {
            ApiError::Custom(StatusCode::BAD_REQUEST, ProblemType::InvalidRequest, why.detail.into())
        }
        Reason::Revoked => ConsoleError::Forbidden(why.detail.into()).into(),
        Reason::Failed | Reason::Busy | Reason::GuestOff => {
            ConsoleError::Unavailable(why.detail.into()).into()
        }
        _ => ConsoleError::Unavailable(message!(
            "upload.interrupted",
            "the connection to the volume's host was interrupted; repeat the request"
        ))
        .into(),
    }
}
