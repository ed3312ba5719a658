//! AWS Signature Version 4: verifies that of a client, and signs the request to the gateway.

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac::{self, HMAC_SHA256};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use time::format_description::BorrowedFormatItem;
use time::macros::format_description;
use time::{Duration, OffsetDateTime, PrimitiveDateTime};

use super::{Credential, MAX_SKEW, check_clock, check_signature, expired};
use crate::error::{Result, S3Error};
use crate::gateway::{header_text, header_value};
use crate::target::{Query, decode, encode_path, encode_query};

pub(super) const ALGORITHM: &str = "AWS4-HMAC-SHA256";
pub(crate) const S3: &str = "s3";
pub(crate) const CONTENT_SHA256: &str = "x-amz-content-sha256";
pub(crate) const UNSIGNED_PAYLOAD: &str = "UNSIGNED-PAYLOAD";
const TIME: &[BorrowedFormatItem<'_>] = format_description!("[year][month][day]T[hour][minute][second]Z");
const MAX_VALIDITY: Duration = Duration::days(7);

/// The fields of a signature.
pub(crate) struct Signature {
    pub(super) access_key: String,
    region: String,
    service: &'static str,
    time: String,
    signed_headers: String,
    payload_hash: String,
    /// The validity of a presigned URL.
    validity: Option<Duration>,
    value: String,
}

impl Signature {
    pub(super) fn from_header(
        fields: &str,
        headers: &HeaderMap,
        service: &'static str,
        payload_hash: &str,
    ) -> Option<Signature> {
        let field = |name: &str| fields.split(',').find_map(|field| field.trim().strip_prefix(name));
        let (access_key, region) = parse_credential(field("Credential=")?, service)?;
        Some(Signature {
            access_key,
            region,
            service,
            time: header_text(headers, "x-amz-date").to_owned(),
            signed_headers: field("SignedHeaders=")?.to_owned(),
            payload_hash: Some(payload_hash).filter(|hash| !hash.is_empty())?.to_owned(),
            validity: None,
            value: field("Signature=")?.to_owned(),
        })
    }

    pub(super) fn from_query(query: &Query) -> Option<Signature> {
        let (access_key, region) = parse_credential(query.get("X-Amz-Credential")?, S3)?;
        Some(Signature {
            access_key,
            region,
            service: S3,
            time: query.get("X-Amz-Date")?.clone(),
            signed_headers: query.get("X-Amz-SignedHeaders")?.clone(),
            payload_hash: query
                .get("X-Amz-Content-Sha256")
                .map_or(UNSIGNED_PAYLOAD, String::as_str)
                .to_owned(),
            validity: Some(Duration::seconds(query.get("X-Amz-Expires")?.parse().ok()?)),
            value: query.get("X-Amz-Signature")?.clone(),
        })
    }

    pub(super) fn verify(
        &self,
        credential: &Credential,
        head: &Parts,
        query: &Query,
        now: OffsetDateTime,
    ) -> Result<ChunkSigner> {
        self.check_time(now)?;
        let signed: Vec<&str> = self.signed_headers.split(';').collect();
        // The hash of the payload is always part of the signed text.
        let needs_signature =
            |name: &str| name == "host" || name.starts_with("x-amz-") && name != CONTENT_SHA256;
        // A parameter of the same name is signed, and replaces the header.
        let is_in_query = |name: &str| name != "host" && query.contains_key(name);
        let mut names = head.headers.keys().map(HeaderName::as_str);
        if let Some(unsigned) =
            names.find(|name| needs_signature(name) && !signed.contains(name) && !is_in_query(name))
        {
            return Err(S3Error::denied(
                "AccessDenied",
                format!("The signature does not cover the header {unsigned}."),
            ));
        }
        let path = encode_path(&decode(head.uri.path())?);
        let query = encode_query(query.iter().filter(|(name, _)| *name != "X-Amz-Signature"));
        let hash = hash_request(&head.method, &path, &query, &head.headers, &signed, &self.payload_hash);
        let signer = Signer::new(&credential.secret_key, &self.time, &self.region, self.service);
        check_signature(&signer.sign(ALGORITHM, &hash), &self.value)?;
        Ok(ChunkSigner { signer, previous: self.value.clone() })
    }

    fn check_time(&self, now: OffsetDateTime) -> Result<()> {
        let invalid =
            |_| S3Error::denied("AccessDenied", "x-amz-date must be a time such as 20270131T120000Z.");
        let signed_at = PrimitiveDateTime::parse(&self.time, TIME).map_err(invalid)?.assume_utc();
        match self.validity {
            None => check_clock(signed_at, now),
            Some(validity) if validity > MAX_VALIDITY => Err(S3Error::invalid(
                "AuthorizationQueryParametersError",
                "X-Amz-Expires must be at most 604800 seconds, which is a week.",
            )),
            Some(validity) if signed_at - now > MAX_SKEW || now - signed_at > validity => Err(expired()),
            Some(_) => Ok(()),
        }
    }
}

/// Returns the access key and the region of `KEY/DATE/REGION/SERVICE/aws4_request`.
pub(crate) fn parse_credential(text: &str, service: &str) -> Option<(String, String)> {
    let (rest, region) =
        text.strip_suffix("/aws4_request")?.strip_suffix(service)?.strip_suffix('/')?.rsplit_once('/')?;
    let (access_key, _date) = rest.rsplit_once('/')?;
    Some((access_key.to_owned(), region.to_owned()))
}

/// Adds a signature to the headers of a request, whose `path` and `query` are canonical. The body remains unsigned.
pub(crate) fn sign(
    credential: &Credential,
    method: &Method,
    path: &str,
    query: &str,
    headers: &mut HeaderMap,
) -> Result<()> {
    let time = OffsetDateTime::now_utc().format(TIME).map_err(S3Error::unavailable)?;
    headers.insert("x-amz-date", header_value(&time)?);
    headers.insert(CONTENT_SHA256, HeaderValue::from_static(UNSIGNED_PAYLOAD));
    let is_signed = |name: &&str| ["host", "content-type"].contains(name) || name.starts_with("x-amz-");
    let mut signed: Vec<&str> = headers.keys().map(HeaderName::as_str).filter(is_signed).collect();
    signed.sort_unstable();
    // The gateway accepts any region in a signature.
    let signer = Signer::new(&credential.gateway_secret, &time, "us-east-1", S3);
    let authorization = format!(
        "{ALGORITHM} Credential={}/{}, SignedHeaders={}, Signature={}",
        credential.access_key,
        signer.scope,
        signed.join(";"),
        signer.sign(ALGORITHM, &hash_request(method, path, query, headers, &signed, UNSIGNED_PAYLOAD))
    );
    headers.insert(header::AUTHORIZATION, header_value(&authorization)?);
    Ok(())
}

/// Returns the signature of a form's policy, for its field `x-amz-credential`.
pub(crate) fn sign_policy(secret: &str, credential: &str, policy: &[u8]) -> String {
    let mut scope = credential.rsplit('/').skip(2);
    let region = scope.next().unwrap_or_default();
    let date = scope.next().unwrap_or_default();
    hex::encode(hmac::sign(&Signer::new(secret, date, region, S3).key, policy))
}

/// Returns the hash of the canonical request.
fn hash_request(
    method: &Method,
    path: &str,
    query: &str,
    headers: &HeaderMap,
    signed: &[&str],
    payload_hash: &str,
) -> String {
    let mut text = format!("{method}\n{path}\n{query}\n").into_bytes();
    for name in signed {
        let squeeze = |value: &HeaderValue| {
            let words = value.as_bytes().split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
            Vec::from_iter(words).join(&b' ')
        };
        let values: Vec<Vec<u8>> = headers.get_all(*name).iter().map(squeeze).collect();
        text.extend([name.as_bytes(), b":", &values.join(&b','), b"\n"].concat());
    }
    text.extend(format!("\n{}\n{payload_hash}", signed.join(";")).into_bytes());
    hex::encode(digest(&SHA256, &text))
}

/// The key that is derived for one day and region.
struct Signer {
    key: hmac::Key,
    time: String,
    scope: String,
}

impl Signer {
    fn new(secret: &str, time: &str, region: &str, service: &str) -> Signer {
        let scope = [time.split('T').next().unwrap_or_default(), region, service, "aws4_request"];
        let mut key = hmac::Key::new(HMAC_SHA256, format!("AWS4{secret}").as_bytes());
        for part in scope {
            key = hmac::Key::new(HMAC_SHA256, hmac::sign(&key, part.as_bytes()).as_ref());
        }
        Signer { key, time: time.to_owned(), scope: scope.join("/") }
    }

    fn sign(&self, algorithm: &str, subject: &str) -> String {
        let text = format!("{algorithm}\n{}\n{}\n{subject}", self.time, self.scope);
        hex::encode(hmac::sign(&self.key, text.as_bytes()))
    }
}

/// The chain of signatures in a chunked body. Each covers the one before it, beginning with that of the request.
pub(crate) struct ChunkSigner {
    signer: Signer,
    previous: String,
}

impl ChunkSigner {
    /// Verifies the signature of the next chunk, whose data has this SHA-256.
    pub(crate) fn verify_chunk(&mut self, sha256: &[u8], signature: &str) -> Result<()> {
        let subject =
            format!("{}\n{}\n{}", self.previous, hex::encode(digest(&SHA256, b"")), hex::encode(sha256));
        self.previous = self.signer.sign("AWS4-HMAC-SHA256-PAYLOAD", &subject);
        check_signature(&self.previous, signature)
    }

    /// Verifies the signature of the lines that follow the last chunk.
    pub(crate) fn verify_trailer(&self, lines: &str, signature: &str) -> Result<()> {
        let subject = format!("{}\n{}", self.previous, hex::encode(digest(&SHA256, lines.as_bytes())));
        check_signature(&self.signer.sign("AWS4-HMAC-SHA256-TRAILER", &subject), signature)
    }
}
