//! The lifecycle rules of buckets.
//!
//! The gateway sorts rules and rewrites their filters, but Terraform fails unless it reads what it has written. The guard therefore
//! adds a disabled rule whose prefix is the client's whole document, in Base64, and returns that document instead.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{HeaderValue, Response, header};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::documents;
use crate::error::{Result, S3Error};
use crate::gateway::{Gateway, GatewayRequest};

/// The ID of the rule that holds the document. It is stored with buckets.
const ORIGINAL: &str = "rempart:original";

/// S3's default for the smallest object that changes its storage class. None does here, but Terraform waits for this header.
pub(crate) const TRANSITION_MINIMUM: (&str, &str) =
    ("x-amz-transition-default-minimum-object-size", "all_storage_classes_128K");

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Configuration {
    rule: Vec<Rule>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Rule {
    #[serde(rename = "ID", default)]
    id: String,
    prefix: Option<String>,
    filter: Option<Filter>,
    /// These belong into the filter.
    tag: Option<IgnoredAny>,
    and: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Filter {
    prefix: Option<String>,
    tag: Option<Tag>,
    and: Option<And>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct And {
    #[serde(rename = "Prefix")]
    _prefix: Option<String>,
    #[serde(rename = "Tag", default)]
    _tags: Vec<Tag>,
}

#[derive(Deserialize)]
struct Tag {
    #[serde(rename = "Key")]
    _key: String,
}

/// Checks a client's document, and returns it with the rule that holds its copy.
pub(crate) fn for_gateway(document: &[u8]) -> Result<Bytes> {
    check(document)?;
    let rule = format!(
        "<Rule><ID>{ORIGINAL}</ID><Prefix>{}</Prefix><Status>Disabled</Status><Expiration><Days>36500</Days></Expiration></Rule>",
        STANDARD.encode(document)
    );
    let rules = str::from_utf8(document)
        .ok()
        .and_then(|text| text.trim_end().strip_suffix("</LifecycleConfiguration>"));
    Ok(format!("{}{rule}</LifecycleConfiguration>", rules.ok_or_else(documents::malformed)?).into())
}

/// Returns the rules as their client has written them.
pub(crate) async fn get(gateway: &Gateway, request: &GatewayRequest) -> Result<Response<Bytes>> {
    let mut response = gateway.call(request, "").await?;
    if response.status().is_success()
        && let Some(copy) = documents::parse::<Configuration>(response.body())?
            .rule
            .into_iter()
            .find(|rule| rule.id == ORIGINAL)
    {
        *response.body_mut() =
            STANDARD.decode(copy.prefix.unwrap_or_default()).map_err(S3Error::unavailable)?.into();
        response.headers_mut().remove(header::CONTENT_LENGTH);
    }
    Ok(with_transition_minimum(response))
}

pub(crate) fn with_transition_minimum(mut response: Response<Bytes>) -> Response<Bytes> {
    response.headers_mut().insert(TRANSITION_MINIMUM.0, HeaderValue::from_static(TRANSITION_MINIMUM.1));
    response
}

/// Refuses a rule with a misplaced or ambiguous filter. S3 rejects those, but the gateway drops a part of the filter, and so expires
/// more objects than the rule names.
fn check(document: &[u8]) -> Result<()> {
    for Rule { prefix, filter, tag, and, .. } in documents::parse::<Configuration>(document)?.rule {
        let in_filter = filter
            .as_ref()
            .map(|filter| [filter.prefix.is_some(), filter.tag.is_some(), filter.and.is_some()]);
        let is_ambiguous = in_filter
            .is_some_and(|parts| prefix.is_some() || parts.iter().filter(|is_set| **is_set).count() > 1);
        if is_ambiguous || tag.is_some() || and.is_some() {
            let message =
                "A rule has either a Prefix or a Filter, and a Filter has one of Prefix, Tag and And.";
            return Err(S3Error::invalid("MalformedXML", message));
        }
    }
    Ok(())
}
