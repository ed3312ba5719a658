//! `PUT .../block-storages/NAME/content`: uploads a volume's data or, for operators, names an existing blob by digest.
//!
//! Invariants: permissions, volume and sizes are checked before any data is read, so `expect: 100-continue` avoids sending a refused
//! upload; memory use is independent of the upload's size; a volume is filled only with data that the caller supplied and that a
//! majority of the controllers holds.
//!
//! Deliberately absent: downloads, and ranges, which only uploads to a host have (`blocks`).

pub(super) mod blocks;
mod model;
mod slots;
mod throughput;

use std::time::Duration;

use axum::body::{Body, BodyDataStream, Bytes};
use axum::http::{HeaderMap, StatusCode, header, request::Parts};
use axum::response::IntoResponse as _;
use futures::StreamExt as _;
use rempart_api::storage::{BlobFormat, BlobSpec};
use rempart_api::{Kind, ProblemType, Urn};
use rempart_model::{EncryptedUpload, Message, message};
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use self::slots::{SlotError, UploadSlot, UploadSlots};
use self::throughput::Throughput;
use super::middleware::HttpResult;
use super::problem::ApiError;
use super::{HttpSettings, body};
use crate::blob::{BlobError, BlobName, Blobs, ExpectedBlob, IncomingBlob};
use crate::service::{Call, Caller, Reply, Request};

/// Time for which a refused upload is drained, so that the sender can read the error.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Allowance for qcow2 metadata: this fraction of the disk size, plus `OVERHEAD_BYTES`.
const OVERHEAD_FRACTION: u64 = 16;
const OVERHEAD_BYTES: u64 = 64 << 20;

/// Storage and limits for uploads.
pub struct Uploads {
    blobs: Blobs,
    max_bytes: u64,
    idle_timeout: Duration,
    slots: UploadSlots,
}

impl Uploads {
    /// Limits each upload to `max_bytes`, and a sender's silence to `idle`.
    pub fn new(blobs: Blobs, max_bytes: u64, idle: Duration) -> Uploads {
        Uploads { blobs, max_bytes, idle_timeout: idle, slots: UploadSlots::default() }
    }

    fn acquire_slot(&self, tenant: &str) -> Result<UploadSlot<'_>, ApiError> {
        self.slots.acquire(tenant).map_err(|busy| match busy {
            SlotError::TenantLimit => ApiError::Custom(
                StatusCode::TOO_MANY_REQUESTS,
                ProblemType::InvalidRequest,
                message!(
                    "upload.tenant-limit",
                    "tenant {tenant} has reached its limit of concurrent uploads on this controller; retry when one has finished"
                ),
            ),
            SlotError::GlobalLimit => ApiError::Custom(
                StatusCode::SERVICE_UNAVAILABLE,
                ProblemType::InternalServerError,
                message!("upload.controller-limit", "this controller has reached its limit of concurrent uploads; retry in a few seconds"),
            ),
        })
    }
}

/// Answers a PUT of a volume's or a model's content.
pub(super) async fn answer(
    settings: &HttpSettings,
    id: Uuid,
    caller: Caller,
    urn: Urn,
    head: &Parts,
    body: Body,
) -> HttpResult {
    let media = header_text(&head.headers, header::CONTENT_TYPE).split(';').next().unwrap_or_default().trim();
    // A request that describes its data in the query is an upload regardless of content type: curl sends none, or a form type.
    let declared = head.uri.query().is_some_and(|query| !query.is_empty());
    let uploaded = declared || urn.kind() == Kind::Model || !media.eq_ignore_ascii_case("application/json");
    let trace = head.headers.get("traceparent").and_then(|value| value.to_str().ok()).map(str::to_owned);
    let fill = |(content, encrypted)| Call::Fill { urn: urn.clone(), content, uploaded, encrypted };
    let call = if uploaded {
        let mut bytes = body.into_data_stream();
        let expects = header_text(&head.headers, header::EXPECT).eq_ignore_ascii_case("100-continue");
        let mut started = false;
        let received = match urn.kind() {
            Kind::Model => {
                let request = Request::new(id, caller.clone(), fill((body::no_content(), None)));
                model::receive(settings, &request, head, &mut bytes, &mut started).await
            }
            _ => receive(settings, id, &caller, &urn, head, &mut bytes, &mut started).await.map(fill),
        };
        match received {
            Ok(call) => call,
            Err(failure) => {
                // A sender that still waits for `100 Continue` needs no draining.
                if started || !expects {
                    drain(&mut bytes).await;
                }
                return Err(failure);
            }
        }
    } else {
        fill((by_digest(settings, id, &caller, &urn, head, body).await?, None))
    };
    let fill = Request { trace: trace.clone(), ..Request::new(id, caller.clone(), call) };
    settings.service.call(fill).await?;
    // Read the volume's current state with a new request id, since the previous one has been answered.
    let read = Request { trace, ..Request::new(Uuid::now_v7(), caller, Call::Get { urn }) };
    match settings.service.call(read).await {
        Ok(Reply::Resource { view, .. }) => Ok(axum::Json(view).into_response()),
        // The fill succeeded, whatever has happened to the volume since.
        _ => Ok(StatusCode::ACCEPTED.into_response()),
    }
}

/// Receives the data and replicates it to a majority.
async fn receive(
    settings: &HttpSettings,
    id: Uuid,
    caller: &Caller,
    urn: &Urn,
    head: &Parts,
    bytes: &mut BodyDataStream,
    started: &mut bool,
) -> Result<(BlobSpec, Option<Box<EncryptedUpload>>), ApiError> {
    let uploads = &settings.uploads;
    let declared = match DeclaredUpload::parse(head.uri.query().unwrap_or_default(), &head.headers) {
        Ok(declared) => declared,
        Err(failure) => {
            let call =
                Call::Fill { urn: urn.clone(), content: body::no_content(), uploaded: true, encrypted: None };
            settings.service.check_right(id, caller.clone(), call).await?;
            return Err(failure);
        }
    };
    let (name, format) = (declared.name, declared.name.format());
    let target =
        settings.service.upload_target(id, caller, urn, &name.sha256(), format, declared.encrypt).await;
    let target = target?;
    if let Some(content) = target.content.filter(|(content, _)| uploads.blobs.holds(content)) {
        drain(bytes).await;
        return Ok(content);
    }
    let overhead = match format {
        BlobFormat::Raw => 0,
        BlobFormat::Qcow2 => target.size_bytes / OVERHEAD_FRACTION + OVERHEAD_BYTES,
    };
    let expected = ExpectedBlob {
        name,
        size_bytes: declared.size_bytes,
        limit_bytes: target.size_bytes.saturating_add(overhead).min(uploads.max_bytes),
        virtual_size_bytes: declared.virtual_size_bytes,
        virtual_limit_bytes: target.size_bytes,
        encrypt_for: target.encrypt_for,
        content: crate::blob::BlobContent::Disk,
    };
    let _turn = uploads.acquire_slot(urn.tenant())?;
    let start = Instant::now();
    let mut incoming = uploads.blobs.begin(expected).await.map_err(ApiError::Blob)?;
    *started = true;
    transfer(uploads, bytes, &mut incoming).await?;
    let (content, encrypted) = incoming.finish_upload().await.map_err(ApiError::Blob)?;
    let received = start.elapsed();
    uploads.blobs.replicate(&content).await.map_err(ApiError::Blob)?;
    tracing::info!(
        volume = %urn,
        bytes = content.size_bytes,
        received_ms = received.as_millis(),
        spread_ms = (start.elapsed() - received).as_millis(),
        "upload stored"
    );
    Ok((content, encrypted))
}

/// Passes the body on, for as long as its sender keeps up.
async fn transfer(
    uploads: &Uploads,
    bytes: &mut BodyDataStream,
    incoming: &mut IncomingBlob,
) -> Result<(), ApiError> {
    let mut pace = Throughput::new(uploads.idle_timeout);
    while let Some(piece) = next_piece(uploads, bytes, &mut pace).await? {
        incoming.push(piece).await.map_err(ApiError::Blob)?;
    }
    Ok(())
}

/// Returns the next piece of a body, unless its sender is too slow.
async fn next_piece(
    uploads: &Uploads,
    bytes: &mut BodyDataStream,
    pace: &mut Throughput,
) -> Result<Option<Bytes>, ApiError> {
    let wait_start = Instant::now();
    match timeout(uploads.idle_timeout, bytes.next()).await {
        Ok(Some(Ok(piece))) if pace.keeps_up(wait_start.elapsed(), piece.len()) => Ok(Some(piece)),
        Ok(Some(Err(_))) => Err(ApiError::Blob(BlobError::CutShort)),
        Ok(None) => Ok(None),
        Ok(Some(Ok(_))) | Err(_) => Err(too_slow(uploads.idle_timeout, pace.min_bytes())),
    }
}

/// Handles an operator's reference to a blob that the controllers already have.
async fn by_digest(
    settings: &HttpSettings,
    id: Uuid,
    caller: &Caller,
    urn: &Urn,
    head: &Parts,
    body: Body,
) -> Result<BlobSpec, ApiError> {
    let content = super::read(&head.headers, body).await.and_then(|bytes| body::parse_content(&bytes));
    let declared = content.as_ref().map_or_else(|_| body::no_content(), Clone::clone);
    let call = Call::Fill { urn: urn.clone(), content: declared, uploaded: false, encrypted: None };
    settings.service.check_right(id, caller.clone(), call).await?;
    let content = content?;
    if settings.uploads.blobs.is_held_by_majority(&content).await {
        return Ok(content);
    }
    let why = message!(
        "upload.content-missing",
        "this content is not held by a majority of controllers; upload it as application/octet-stream"
    );
    Err(ApiError::Blob(BlobError::Refused { parameter: "sha256", why: why.into() }))
}

/// The upload's properties, as declared in the query and headers.
struct DeclaredUpload {
    name: BlobName,
    size_bytes: Option<u64>,
    virtual_size_bytes: Option<u64>,
    encrypt: Option<bool>,
}

impl DeclaredUpload {
    fn parse(query: &str, headers: &HeaderMap) -> Result<DeclaredUpload, ApiError> {
        let bad = |parameter: &str, why: Message| ApiError::InvalidParameter(parameter.to_owned(), why);
        let (mut sha256, mut format, mut virtual_size_bytes) = (None, None, None);
        let mut encrypt = None;
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            match name {
                "sha256" => sha256 = Some(value),
                "format" => format = Some(value),
                "encrypt" => {
                    encrypt = Some(value.parse().map_err(|_| {
                        bad(name, message!("request.must-be-boolean", "must be true or false"))
                    })?)
                }
                "virtualSizeBytes" => {
                    // Clients copy 0 from an empty image. The check of the content then names the file's problem.
                    virtual_size_bytes = Some(value.parse::<u64>().map_err(|_| {
                        bad(name, message!("upload.invalid-size", "must be a number of bytes"))
                    })?);
                }
                other => {
                    return Err(bad(
                        &other.chars().take(64).collect::<String>(),
                        message!(
                            "upload.unknown-parameter",
                            "is not supported; use encrypt, format, sha256 or virtualSizeBytes"
                        ),
                    ));
                }
            }
        }
        // Refused as invalid content, not as a bad query: the parameter describes the data.
        let refused =
            |why: Message| ApiError::Blob(BlobError::Refused { parameter: "format", why: why.into() });
        let format = match format {
            Some("raw") => BlobFormat::Raw,
            Some("qcow2") => BlobFormat::Qcow2,
            Some(other) => {
                let other: String = other.chars().take(32).collect();
                return Err(refused(message!(
                    "upload.unsupported-format",
                    "format {other:?} is not supported; convert the image to raw or qcow2 (qemu-img convert -O qcow2)"
                )));
            }
            None => {
                return Err(bad(
                    "format",
                    message!(
                        "upload.format-required",
                        "is required: raw or qcow2; the format is never auto-detected"
                    ),
                ));
            }
        };
        let name = sha256.and_then(|sha256| BlobName::new(sha256, format));
        let name = name.ok_or_else(|| {
            bad(
                "sha256",
                message!(
                    "upload.digest-required",
                    "is required: the file's SHA-256 as 64 lower-case hexadecimal digits (sha256sum FILE)"
                ),
            )
        })?;
        let length = headers.get(header::CONTENT_LENGTH).and_then(|value| value.to_str().ok());
        Ok(DeclaredUpload {
            name,
            size_bytes: length.and_then(|length| length.parse().ok()),
            virtual_size_bytes,
            encrypt,
        })
    }
}

fn too_slow(window: Duration, least_bytes: u64) -> ApiError {
    let why = message!(
        "upload.too-slow",
        "the upload timed out: it must transfer at least {least_bytes} bytes every {} s; nothing was stored, retry over a \
         faster connection",
        window.as_secs_f32()
    );
    ApiError::Custom(StatusCode::REQUEST_TIMEOUT, ProblemType::InvalidRequest, why)
}

/// Drains the body for a while: a client that is still sending would miss the response.
async fn drain(bytes: &mut BodyDataStream) {
    let rest = async { while let Some(Ok(_)) = bytes.next().await {} };
    let _ = timeout(DRAIN_TIMEOUT, rest).await;
}

fn header_text(headers: &HeaderMap, name: header::HeaderName) -> &str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Maps an error to status, problem type, message and offending parameter. Internal details stay in the log.
pub(super) fn problem(error: &BlobError) -> (StatusCode, ProblemType, Message, Option<&'static str>) {
    let invalid = ProblemType::InvalidRequest;
    let internal = ProblemType::InternalServerError;
    match error {
        // Independent of the status table: no SECA client uploads data, and all other clients expect 422.
        BlobError::Refused { parameter, why } => (
            StatusCode::UNPROCESSABLE_ENTITY,
            ProblemType::ValidationError,
            why.as_str().into(),
            Some(parameter),
        ),
        BlobError::TooLarge { limit_bytes } => {
            let why = message!(
                "upload.too-large",
                "this volume holds at most {limit_bytes} bytes; increase its size, or upload a smaller image"
            );
            (StatusCode::PAYLOAD_TOO_LARGE, invalid, why, None)
        }
        BlobError::CutShort => {
            let why =
                message!("upload.truncated", "the body is truncated; nothing was stored, retry the upload");
            (StatusCode::BAD_REQUEST, invalid, why, None)
        }
        BlobError::KeyUnavailable => {
            let why = message!(
                "upload.key-unavailable",
                "the workspace key is not available; its status says why, and nothing was stored"
            );
            (StatusCode::SERVICE_UNAVAILABLE, internal, why, None)
        }
        BlobError::Full { .. } => {
            let why = message!(
                "upload.no-space",
                "the controllers do not have enough free space for this upload; an operator must free up space (see the \
                controller's log for the location), or unused volumes and images must be deleted"
            );
            (StatusCode::INSUFFICIENT_STORAGE, internal, why, None)
        }
        BlobError::NoMajority { .. } => {
            let why = message!(
                "upload.replication-failed",
                "the data is valid and stored on this controller, but could not be replicated to enough controllers; \
                retry the upload later"
            );
            (StatusCode::SERVICE_UNAVAILABLE, internal, why, None)
        }
        BlobError::Io { .. } => {
            let why = message!(
                "request.internal-error",
                "internal error; report the x-request-id of this response to the operator"
            );
            (StatusCode::INTERNAL_SERVER_ERROR, internal, why, None)
        }
    }
}
