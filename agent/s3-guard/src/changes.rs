//! The calls that change something, and whose body is a document or empty.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response};

use crate::calls::table::{COMPLETE_UPLOAD, COPY_OBJECT, COPY_PART, CREATE_BUCKET, PUT_LIFECYCLE};
use crate::calls::{Call, Content};
use crate::conditions::{self, Condition};
use crate::error::{Result, S3Error};
use crate::gateway::{Body, Gateway, GatewayRequest, header_value, whole};
use crate::payload::checksum::Algorithm;
use crate::payload::{Payload, SMALL_BYTES};
use crate::responses::with_location;
use crate::{buckets, copies, documents, lifecycle, multipart, policy};

/// Enough for a list of 10,000 parts with checksums, or of 1,000 keys.
const MAX_DOCUMENT_BYTES: u64 = 4 << 20;

/// Checks a change, and passes it on. `object_checksums` are those of a multipart upload that it completes.
pub(crate) async fn change(
    gateway: &Gateway,
    call: &Call,
    mut request: GatewayRequest,
    payload: &mut Payload<'_>,
    object_checksums: &HeaderMap,
    origin: &str,
) -> Result<Response<Body>> {
    let mut document = read_document(call, &mut request, payload).await?;
    match call.name {
        COMPLETE_UPLOAD => {
            multipart::check_object(gateway, &request, object_checksums, &document).await?;
            let completed = complete_upload(gateway, request, document).await?;
            return Ok(with_location(completed, gateway, origin)?.map(whole));
        }
        COPY_PART => return copies::copy_part(gateway, request).await.map(|response| response.map(whole)),
        COPY_OBJECT => copies::check_source(gateway, &request).await?,
        CREATE_BUCKET => return Ok(buckets::create(gateway, &request, &document).await?.map(whole)),
        PUT_LIFECYCLE => document = lifecycle::for_gateway(&document)?,
        _ => {}
    }
    // The gateway requires this header for some documents, which newer SDKs send with another checksum.
    if !document.is_empty() {
        request.headers.insert("content-md5", md5(&document)?);
    }
    if call.changes_bucket() {
        let changed = buckets::exclusively(gateway, &request, gateway.call(&request, document)).await?;
        return Ok(if call.name == PUT_LIFECYCLE {
            lifecycle::with_transition_minimum(changed)
        } else {
            changed
        }
        .map(whole));
    }
    // The gateway keeps the client of a long copy waiting by sending its response in pieces.
    gateway.relay(&request, document).await
}

/// Reads the body, and checks it against the call.
async fn read_document(
    call: &Call,
    request: &mut GatewayRequest,
    payload: &mut Payload<'_>,
) -> Result<Bytes> {
    let limit = match call.content {
        Content::Empty => 0,
        _ if request.caller.is_none() => SMALL_BYTES,
        _ => MAX_DOCUMENT_BYTES,
    };
    let document = payload.read_all(limit).await?;
    let digest = md5(&document)?;
    if request.headers.remove("content-md5").is_some_and(|sent| sent != digest) {
        return Err(S3Error::invalid(
            "BadDigest",
            "The content does not match Content-MD5. Nothing was changed.",
        ));
    }
    match call.content {
        Content::Document(elements) => documents::check_elements(call.name, &document, elements)?,
        Content::Policy => policy::check(&document)?,
        _ => {}
    }
    Ok(document)
}

fn md5(document: &[u8]) -> Result<HeaderValue> {
    header_value(&STANDARD.encode(Algorithm::Md5.digest(document)))
}

async fn complete_upload(
    gateway: &Gateway,
    mut request: GatewayRequest,
    document: Bytes,
) -> Result<Response<Bytes>> {
    let condition = Condition::take(gateway, &mut request).await?;
    conditions::commit(gateway, &request, condition.as_ref(), gateway.call(&request, document)).await
}
