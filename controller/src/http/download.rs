//! Downloads:
//!
//! - `GET .../snapshots/NAME/content`: a volume's data in a snapshot, as a standalone qcow2 file.
//! - `GET .../snapshots/NAME/tpm`: the state of that volume's TPM, as JSON.
//! - `GET .../images/NAME/content`: an image's file, as uploaded.
//! - `GET .../block-storages/NAME/content`: a volume's initial file, until a host has the volume.
//!
//! Range requests let interrupted downloads resume. The entity tag is stable while the file is, and `If-Range` and `If-Match` keep a
//! client from joining parts of two files. Parts up to 64 MiB come with their digest (RFC 9530).
//!
//! Deliberately absent: multiple ranges and suffix ranges. The whole file is sent for those, as HTTP allows.

use std::ops::Range;

use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header, response};
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http_range_header::{SyntacticallyCorrectRange, parse_range_header};
use rempart_api::{ErrorCode, Kind, ProblemType, Urn};
use rempart_model::canonical_tenant;

use super::caller;
use super::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use super::problem::ApiError;
use super::query::decode;
use crate::blob::ExportError;
use crate::console::{ConsoleError, DiskPart};
use crate::service::{self, Call};

/// Path of a disk in a snapshot.
pub(super) const DISK: &str =
    "/providers/rempart.storage/v1/tenants/{tenant}/workspaces/{workspace}/snapshots/{name}/content";

/// Path of the TPM state of a disk in a snapshot.
pub(super) const TPM: &str =
    "/providers/rempart.storage/v1/tenants/{tenant}/workspaces/{workspace}/snapshots/{name}/tpm";

/// Path of an image's file.
pub(super) const IMAGE: &str = "/providers/rempart.storage/v1/tenants/{tenant}/images/{name}/content";

/// Path of a volume's initial file.
pub(super) const VOLUME: &str =
    "/providers/rempart.storage/v1/tenants/{tenant}/workspaces/{workspace}/block-storages/{name}/content";

/// Largest part that is sent with a digest, in bytes: such a part is read twice.
const MAX_DIGESTED_BYTES: u64 = 64 << 20;

async fn snapshot(request: &mut HttpRequest) -> Result<Urn, ApiError> {
    let (tenant, workspace, name): (String, String, String) = path_parameters(request).await?;
    check_names(&[&tenant, &workspace, &name])?;
    Ok(Urn::in_workspace(Kind::Snapshot, canonical_tenant(&tenant), &workspace, &name))
}

pub(super) async fn read_tpm(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let snapshot = snapshot(&mut request).await?;
    let caller = caller(&context, request.headers()).await?;
    let volume = volume(request.uri().query().unwrap_or_default())?;
    let state = context.settings.consoles.tpm_state(caller, &snapshot, volume).await?;
    tracing::info!(target: "audit", request_id = %context.id, %snapshot, "TPM state download");
    Ok(super::uncached(state))
}

pub(super) async fn read(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let snapshot = snapshot(&mut request).await?;
    let caller = caller(&context, request.headers()).await?;
    let volume = volume(request.uri().query().unwrap_or_default())?;
    let open = |range: Option<(u64, u64)>| {
        let (offset, length) = range.unwrap_or_default();
        let part = DiskPart { volume: volume.clone(), offset, length };
        context.settings.consoles.disk(caller.clone(), &snapshot, part)
    };
    // Only the host knows the entity tag.
    let requested = range(request.headers());
    let mut file = open(requested).await?;
    let range = range_of_version(request.headers(), &hex::encode(&file.head.tag))?;
    if range != requested {
        // Free the host's download slot first.
        drop(file);
        file = open(range).await?;
    }
    let part = resolve_range(range, file.head.size_bytes)?;
    let tag: String = hex::encode(&file.head.tag);
    let answer = head(range.map(|_| &part), file.head.size_bytes, &tag, &file.head.sha256);
    let answer =
        answer.header("rempart-disk-serial", file.serial.as_bytes()).body(Body::from_stream(file.bytes()));
    answer.map_err(|_| ApiError::internal())
}

#[derive(serde::Deserialize)]
struct PathParams {
    tenant: String,
    /// Set for volumes.
    workspace: Option<String>,
    name: String,
}

pub(super) async fn read_file(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let PathParams { tenant, workspace, name } = path_parameters(&mut request).await?;
    check_names(&[&tenant, &name])?;
    check_names(workspace.as_deref().as_slice())?;
    let tenant = canonical_tenant(&tenant);
    // Read permission does not give access to the data: that requires permission to make a copy.
    let (urn, copy) = match &workspace {
        Some(workspace) => (Urn::in_workspace(Kind::BlockStorage, tenant, workspace, &name), Kind::Snapshot),
        None => (Urn::in_tenant(Kind::Image, tenant, &name), Kind::Image),
    };
    let caller = caller(&context, request.headers()).await?;
    let body = Box::new(service::Body::placeholder());
    let write = Call::Put { urn: urn.sibling(copy, &name), if_unmodified_since: None, body };
    for call in [write, Call::Get { urn: urn.clone() }] {
        context.settings.service.check_right(context.id, caller.clone(), call).await?;
    }
    let file = context.settings.blobs.outgoing(&urn).map_err(|why| {
        let message = format!("{urn} {why}").into();
        match why {
            ExportError::Unknown => ConsoleError::NotFound(message).into(),
            ExportError::Incomplete | ExportError::OnHost | ExportError::InBackup => {
                ConsoleError::Conflict(message).into()
            }
            ExportError::Blank => {
                ApiError::Coded(ErrorCode::Blank, Box::new(ConsoleError::Conflict(message).into()))
            }
            ExportError::Unavailable | ExportError::KeyUnavailable => {
                ConsoleError::Unavailable(message).into()
            }
        }
    })?;
    let range = range_of_version(request.headers(), &file.blob.sha256)?;
    let part = resolve_range(range, file.blob.size_bytes)?;
    let mut sha256 = Vec::new();
    if part.end - part.start <= MAX_DIGESTED_BYTES {
        sha256 =
            file.sha256(part.clone()).await.map_err(|error| ConsoleError::Internal(error.to_string()))?;
    }
    tracing::info!(target: "audit", %urn, from = part.start, to = part.end, "file download");
    let answer = head(range.map(|_| &part), file.blob.size_bytes, &file.blob.sha256, &sha256);
    answer.body(Body::from_stream(file.bytes(part))).map_err(|_| ApiError::internal())
}

pub(super) fn check_names(names: &[&str]) -> Result<(), ApiError> {
    names.iter().try_for_each(|name| {
        rempart_api::check_name(name).map_err(|error| ApiError::NoRoute(format!("{name:?}: {error}").into()))
    })
}

/// Resolves a [`range`] to byte offsets in a file of this size.
fn resolve_range(range: Option<(u64, u64)>, size: u64) -> Result<Range<u64>, ApiError> {
    let (offset, length) = range.unwrap_or_default();
    if offset >= size {
        let message = format!("the range starts beyond the end of the file ({size} bytes)");
        return Err(ApiError::RangeBeyondEnd(size, message.into()));
    }
    Ok(offset..if length == 0 { size } else { offset.saturating_add(length).min(size) })
}

/// Builds status and headers for a file or a part of it. `sha256` is the digest of the bytes sent, or empty.
fn head(part: Option<&Range<u64>>, size: u64, tag: &str, sha256: &[u8]) -> response::Builder {
    let mut answer = Response::builder()
        .header(header::CONTENT_TYPE, "application/octet-stream")
        .header(header::CONTENT_LENGTH, part.map_or(size, |part| part.end - part.start))
        .header(header::ACCEPT_RANGES, "bytes")
        .header(header::ETAG, format!("\"{tag}\""))
        .header(header::CACHE_CONTROL, "no-store");
    if let Some(part) = part {
        answer = answer
            .status(StatusCode::PARTIAL_CONTENT)
            .header(header::CONTENT_RANGE, format!("bytes {}-{}/{size}", part.start, part.end - 1));
    }
    if !sha256.is_empty() {
        answer = answer.header("content-digest", format!("sha-256=:{}:", STANDARD.encode(sha256)));
    }
    answer
}

/// Returns the [`range`] to send of the file with this entity tag, which is none if the client holds a part of another file.
fn range_of_version(headers: &HeaderMap, tag: &str) -> Result<Option<(u64, u64)>, ApiError> {
    let quoted = format!("\"{tag}\"");
    if let Some(accepted) = headers.get(header::IF_MATCH) {
        let mut accepted = accepted.to_str().unwrap_or_default().split(',').map(str::trim);
        if !accepted.any(|one| one == "*" || one == quoted) {
            let message =
                "the file does not have the entity tag in If-Match; download it again from the start";
            let class = ProblemType::PreconditionFailed;
            return Err(ApiError::Custom(StatusCode::PRECONDITION_FAILED, class, message.into()));
        }
    }
    if headers.get(header::IF_RANGE).is_some_and(|known| *known != quoted) {
        return Ok(None);
    }
    Ok(range(headers))
}

/// Parses the range header into offset and length; length 0 means up to the end.
fn range(headers: &HeaderMap) -> Option<(u64, u64)> {
    let parsed = parse_range_header(headers.get(header::RANGE)?.to_str().ok()?).ok()?;
    match parsed.into_ranges()[..] {
        [SyntacticallyCorrectRange::FromStart(first)] => Some((first, 0)),
        [SyntacticallyCorrectRange::Indexed(first, last)] => Some((first, (last - first).checked_add(1)?)),
        _ => None,
    }
}

fn volume(query: &str) -> Result<String, ApiError> {
    let mut volume = String::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        match pair.split_once('=') {
            Some(("volume", name)) => {
                let name = decode(name, true);
                let name = name.ok_or_else(|| {
                    ApiError::InvalidParameter("volume".to_owned(), "is not a valid name".into())
                });
                volume = name?.into_owned();
            }
            _ => {
                let name: String = pair.split('=').next().unwrap_or_default().chars().take(64).collect();
                return Err(ApiError::InvalidParameter(
                    name,
                    "is not known here; the only supported parameter is volume".into(),
                ));
            }
        }
    }
    Ok(volume)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn download_resumes_only_the_same_file() {
        let resumed = |name, tag: &str| {
            let headers = [(header::RANGE, "bytes=5-"), (name, tag)];
            let headers = headers.map(|(name, value)| (name, value.parse().unwrap()));
            range_of_version(&HeaderMap::from_iter(headers), "new").ok()
        };
        assert_eq!(resumed(header::IF_RANGE, r#""new""#), Some(Some((5, 0))));
        assert_eq!(resumed(header::IF_RANGE, r#""old""#), Some(None));
        assert_eq!(resumed(header::IF_MATCH, r#""old", "new""#), Some(Some((5, 0))));
        assert_eq!(resumed(header::IF_MATCH, r#""old""#), None);
        let beyond = resolve_range(Some((9, 0)), 9).unwrap_err();
        let response = beyond.into_response("/", crate::http::problem::StatusTable::Spec);
        assert_eq!(response.headers()[header::CONTENT_RANGE], "bytes */9");
    }

    #[test]
    fn single_byte_range_is_parsed() {
        let check = |text: &'static str, expected: Option<(u64, u64)>| {
            let headers = HeaderMap::from_iter([(header::RANGE, header::HeaderValue::from_static(text))]);
            assert_eq!(range(&headers), expected, "{text}");
        };
        check("bytes=0-0", Some((0, 1)));
        check("bytes=5-", Some((5, 0)));
        check("bytes=5-9", Some((5, 5)));
        for unsupported in [
            "bytes=9-5",
            "bytes=-5",
            "bytes=0-1,4-5",
            "lines=0-1",
            "bytes=x-",
            "bytes=0-18446744073709551615",
        ] {
            check(unsupported, None);
        }
    }
}
