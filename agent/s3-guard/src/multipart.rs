//! Verifies the checksum and the size of the object that a multipart upload completes, which the gateway ignores.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderName, Method, StatusCode};
use serde::Deserialize;

use crate::documents;
use crate::error::{Result, S3Error};
use crate::gateway::{Gateway, GatewayRequest, header_text};
use crate::payload::checksum::Algorithm;

/// The parts in a request that completes an upload, or in a listing. Each maps the names of its elements to their text.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Parts {
    #[serde(default)]
    part: Vec<BTreeMap<String, String>>,
    #[serde(default)]
    is_truncated: bool,
}

/// Removes the checksums from the headers of a request that completes an upload. They are those of the object, not of its body.
pub(crate) fn take_checksums(headers: &mut HeaderMap) -> HeaderMap {
    let names =
        Vec::from_iter(headers.keys().filter(|name| Algorithm::of_header(name.as_str()).is_some()).cloned());
    names.into_iter().filter_map(|name| Some((name.clone(), headers.remove(name)?))).collect()
}

/// Verifies the size and the `checksums` of the object that `document` would complete.
///
/// The gateway stores no checksums, so those of the parts come from the document. This finds a missing or misplaced part; damage to a
/// part is found only by the checksum that it has when it is uploaded.
pub(crate) async fn check_object(
    gateway: &Gateway,
    complete: &GatewayRequest,
    checksums: &HeaderMap,
    document: &[u8],
) -> Result<()> {
    let parts = documents::parse::<Parts>(document)?.part;
    let numbers = parts.iter().map(|part| part.get("PartNumber")?.parse::<u16>().ok());
    if !numbers.is_sorted_by(|one, next| one < next) {
        return Err(S3Error::invalid(
            "InvalidPartOrder",
            "The parts must be listed once each, in ascending order.",
        ));
    }
    let size = header_text(&complete.headers, "x-amz-mp-object-size");
    if checksums.is_empty() && size.is_empty() {
        return Ok(());
    }
    let stored = sizes_of_parts(gateway, complete).await?;
    let sizes: Option<Vec<u64>> =
        parts.iter().map(|part| stored.get(part.get("PartNumber")?).copied()).collect();
    let sizes =
        sizes.ok_or_else(|| S3Error::invalid("InvalidPart", "The upload lacks one of the listed parts."))?;
    if !size.is_empty() && size.parse() != Ok(sizes.iter().sum::<u64>()) {
        return Err(S3Error::invalid("InvalidRequest", "The parts do not add up to x-amz-mp-object-size."));
    }
    for header in checksums.keys().map(HeaderName::as_str) {
        let Some(algorithm) = Algorithm::of_header(header) else { continue };
        let element = format!("Checksum{}", header.trim_start_matches("x-amz-checksum-").to_uppercase());
        let of_parts: Option<Vec<Vec<u8>>> =
            parts.iter().map(|part| STANDARD.decode(part.get(&element)?).ok()).collect();
        let of_parts = of_parts
            .ok_or_else(|| S3Error::unsupported(&format!("{header} unless each part has {element}")))?;
        // A checksum covers either the object's data, or the checksums of its parts.
        let composite = STANDARD.encode(algorithm.digest(&of_parts.concat()));
        let full = algorithm.combine(of_parts.iter().map(Vec::as_slice).zip(sizes.iter().copied()));
        let valid = [
            Some(format!("{composite}-{}", parts.len())),
            Some(composite),
            full.map(|full| STANDARD.encode(full)),
        ];
        if !valid.iter().flatten().any(|valid| valid == header_text(checksums, header)) {
            return Err(S3Error::invalid(
                "BadDigest",
                format!("The parts do not match {header}. Nothing was stored."),
            ));
        }
    }
    Ok(())
}

/// Returns the sizes of an upload's parts by their numbers.
async fn sizes_of_parts(gateway: &Gateway, complete: &GatewayRequest) -> Result<BTreeMap<String, u64>> {
    let mut list = complete.related(Method::GET, complete.target.clone());
    let mut sizes = BTreeMap::new();
    loop {
        let response = gateway.call(&list, "").await?;
        match response.status() {
            StatusCode::OK => {}
            StatusCode::NOT_FOUND => {
                return Err(S3Error::new(
                    StatusCode::NOT_FOUND,
                    "NoSuchUpload",
                    "The upload does not exist.",
                ));
            }
            StatusCode::FORBIDDEN => {
                return Err(S3Error::denied(
                    "AccessDenied",
                    "This checksum needs the permission to list the parts.",
                ));
            }
            status => return Err(S3Error::unavailable(format!("listing parts: {status}"))),
        }
        let page: Parts = documents::parse(response.body())?;
        for part in &page.part {
            if let (Some(number), Some(Ok(size))) =
                (part.get("PartNumber"), part.get("Size").map(|size| size.parse()))
            {
                sizes.insert(number.clone(), size);
                list.target.query.insert("part-number-marker".to_owned(), number.clone());
            }
        }
        if !page.is_truncated || page.part.is_empty() {
            return Ok(sizes);
        }
    }
}
