//! The checks of a copy's source that the gateway omits.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, Method, Response, StatusCode};

use crate::conditions::precondition_failed;
use crate::error::{Result, S3Error};
use crate::gateway::{Gateway, GatewayRequest, header_text, header_value};
use crate::target::{Target, decode, encode_query};

/// Copies a part of a multipart upload.
pub(crate) async fn copy_part(gateway: &Gateway, copy: GatewayRequest) -> Result<Response<Bytes>> {
    check_source(gateway, &copy).await?;
    // For this call, the gateway decodes the key twice.
    let mut source = parse_source(header_text(&copy.headers, "x-amz-copy-source"))?;
    source.key = source.key.replace('%', "%25").replace('?', "%3F");
    let mut encoded = copy.clone();
    set_source(&mut encoded.headers, &source)?;
    let response = gateway.call(&encoded, "").await?;
    // The source may have been replaced in between.
    check_source(gateway, &copy).await?;
    Ok(response)
}

/// Checks the conditions `x-amz-copy-source-if-*`, and that the copy would keep the tags of its source.
pub(crate) async fn check_source(gateway: &Gateway, copy: &GatewayRequest) -> Result<()> {
    let source = parse_source(header_text(&copy.headers, "x-amz-copy-source"))?;
    let mut conditions = HeaderMap::new();
    for (name, value) in &copy.headers {
        if let Some(condition) = name.as_str().strip_prefix("x-amz-copy-source-if-")
            && let Ok(name) = HeaderName::try_from(format!("if-{condition}"))
        {
            conditions.insert(name, value.clone());
        }
    }
    let replaces_metadata =
        header_text(&copy.headers, "x-amz-metadata-directive").eq_ignore_ascii_case("REPLACE");
    if conditions.is_empty() && !replaces_metadata {
        return Ok(());
    }
    let mut head = copy.related(Method::HEAD, source);
    head.headers.extend(conditions);
    let source = gateway.call(&head, "").await?;
    match source.status() {
        StatusCode::OK
            if replaces_metadata
                && !["", "0"].contains(&header_text(source.headers(), "x-amz-tagging-count")) =>
        {
            Err(S3Error::unsupported(
                "replacing the metadata of an object with tags; remove the tags, and set them again afterwards",
            ))
        }
        StatusCode::PRECONDITION_FAILED | StatusCode::NOT_MODIFIED => Err(precondition_failed()),
        // The copy itself reports a source that is missing, forbidden or encrypted.
        status if status.is_success() || status.is_client_error() => Ok(()),
        status => Err(S3Error::unavailable(format!("checking the source of a copy: {status}"))),
    }
}

/// Makes the source of a copy, if there is one, a bucket of `tenant` instead of one of the caller.
pub(crate) fn qualify_source(headers: &mut HeaderMap, tenant: &str) -> Result<()> {
    let Some(source) = normalise_source(headers)? else { return Ok(()) };
    set_source(headers, &Target { bucket: source.full_bucket(tenant), ..source })
}

/// Returns the source of a copy, if there is one. Its header is rewritten, so that the gateway cannot read it differently.
pub(crate) fn normalise_source(headers: &mut HeaderMap) -> Result<Option<Target>> {
    if !headers.contains_key("x-amz-copy-source") {
        return Ok(None);
    }
    let source = parse_source(header_text(headers, "x-amz-copy-source"))?;
    set_source(headers, &source)?;
    Ok(Some(source))
}

fn set_source(headers: &mut HeaderMap, source: &Target) -> Result<()> {
    let separator = if source.query.is_empty() { "" } else { "?" };
    let text = format!("{}{separator}{}", source.path(), encode_query(&source.query));
    headers.insert("x-amz-copy-source", header_value(&text)?);
    Ok(())
}

fn parse_source(source: &str) -> Result<Target> {
    let invalid = || {
        S3Error::invalid(
            "InvalidArgument",
            "x-amz-copy-source must be BUCKET/KEY, or BUCKET/KEY?versionId=ID.",
        )
    };
    let (path, version) =
        source.split_once("?versionId=").map_or((source, None), |(path, version)| (path, Some(version)));
    let mut target = Target::of_path(decode(path)?.trim_start_matches('/'))?;
    if target.key.is_empty() || version == Some("") {
        return Err(invalid());
    }
    if let Some(version) = version {
        target.query.insert("versionId".to_owned(), decode(version)?);
    }
    Ok(target)
}
