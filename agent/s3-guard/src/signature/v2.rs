//! AWS Signature Version 2, with which boto3 presigns URLs by default.

use std::collections::BTreeMap;

use aws_lc_rs::hmac::{self, HMAC_SHA1_FOR_LEGACY_USE_ONLY};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::request::Parts;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;

use super::{Credential, check_clock, check_signature, expired};
use crate::calls;
use crate::error::{Result, S3Error};
use crate::gateway::header_text;
use crate::target::Query;

/// The fields of a signature.
pub(crate) struct Signature {
    pub(super) access_key: String,
    /// The end of a presigned URL, in seconds since 1970.
    expires: Option<i64>,
    value: String,
}

impl Signature {
    pub(super) fn from_header(fields: &str) -> Option<Signature> {
        let (access_key, value) = fields.rsplit_once(':')?;
        Some(Signature { access_key: access_key.to_owned(), expires: None, value: value.to_owned() })
    }

    pub(super) fn from_query(query: &Query) -> Option<Signature> {
        Some(Signature {
            access_key: query.get("AWSAccessKeyId")?.clone(),
            expires: Some(query.get("Expires")?.parse().ok()?),
            value: query.get("Signature")?.clone(),
        })
    }

    pub(super) fn verify(
        &self,
        credential: &Credential,
        head: &Parts,
        full_path: &str,
        query: &Query,
        now: OffsetDateTime,
    ) -> Result<()> {
        let header = |name: &str| header_text(&head.headers, name);
        let date = match self.expires {
            Some(expires) if expires < now.unix_timestamp() => return Err(expired()),
            Some(expires) => expires.to_string(),
            // This header takes the place of `Date`, and is signed with the others.
            None if head.headers.contains_key("x-amz-date") => {
                check_date(header("x-amz-date"), now).map(|()| String::new())?
            }
            None => check_date(header("date"), now).map(|()| header("date").to_owned())?,
        };
        let start =
            format!("{}\n{}\n{}\n{date}\n", head.method, header("content-md5"), header("content-type"));
        let text = [start.into_bytes(), amz_headers(head, query), resource(full_path, query).into_bytes()];
        check_signature(&sign_text(&credential.secret_key, &text.concat()), &self.value)
    }
}

/// Returns the signature of a request's text, or of a form's policy.
pub(crate) fn sign_text(secret: &str, text: &[u8]) -> String {
    STANDARD.encode(hmac::sign(&hmac::Key::new(HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes()), text))
}

fn check_date(text: &str, now: OffsetDateTime) -> Result<()> {
    let invalid = |_| S3Error::denied("AccessDenied", "The request needs a valid Date or x-amz-date header.");
    check_clock(OffsetDateTime::parse(text, &Rfc2822).map_err(invalid)?, now)
}

/// Returns the signed lines for all `x-amz-` headers. A parameter of such a name replaces the header, as it does in the request.
fn amz_headers(head: &Parts, query: &Query) -> Vec<u8> {
    let mut all: BTreeMap<String, Vec<&[u8]>> = BTreeMap::new();
    for (name, value) in &head.headers {
        all.entry(name.as_str().to_owned()).or_default().push(value.as_bytes());
    }
    all.extend(query.iter().map(|(name, value)| (name.to_ascii_lowercase(), vec![value.as_bytes()])));
    all.retain(|name, _| name.starts_with("x-amz-"));
    all.iter()
        .flat_map(|(name, values)| [name.as_bytes(), b":", &values.join(&b','), b"\n"].concat())
        .collect()
}

/// Returns the path with the signed parameters. These include all that select a call, so that a signed URL cannot become another call.
fn resource(path: &str, query: &Query) -> String {
    let is_signed = |name: &str| {
        calls::is_selector(name)
            || ["partNumber", "versionId"].contains(&name)
            || name.starts_with("response-")
    };
    let mut text = path.to_owned();
    let mut separator = '?';
    for (name, value) in query.iter().filter(|(name, _)| is_signed(name)) {
        text.push(separator);
        text.push_str(name);
        if !value.is_empty() {
            text.push('=');
            text.push_str(value);
        }
        separator = '&';
    }
    text
}
