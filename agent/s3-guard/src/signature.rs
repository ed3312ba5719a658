//! Authenticates a request by its signature of version 2 or 4, in a header or in the query.
//!
//! Invariant: a request with an `x-amz-` header that its signature does not cover is refused. Otherwise the holder of a presigned URL
//! could add an ACL, or turn an upload into a copy of any object.

pub(crate) mod v2;
pub(crate) mod v4;

use std::sync::Arc;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::request::Parts;
use http::{HeaderMap, HeaderName};
use time::{Duration, OffsetDateTime};

use crate::error::{Result, S3Error};
use crate::gateway::{header_text, header_value};
use crate::payload::checksum::Algorithm;
use crate::target::Query;

/// The largest difference between the clocks of client and server.
const MAX_SKEW: Duration = Duration::minutes(15);

/// The parameters that carry a signature.
const PARAMETERS: [&str; 9] = [
    "AWSAccessKeyId",
    "Expires",
    "Signature",
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Expires",
    "X-Amz-Signature",
    "X-Amz-SignedHeaders",
];

/// An access key with its secret.
pub(crate) struct Credential {
    pub(crate) access_key: String,
    /// The secret with which clients sign.
    pub(crate) secret_key: String,
    /// The secret that the gateway has. It differs only for a key with [limits](crate::limits).
    pub(crate) gateway_secret: String,
    /// The gateway's tenant, in which the key's bucket names are looked up.
    pub(crate) tenant: String,
    pub(crate) limits: Option<KeyLimits>,
}

/// The limits of a key for an application.
pub(crate) struct KeyLimits {
    pub(crate) is_read_only: bool,
    /// The only bucket that the key reaches, if it has one.
    pub(crate) bucket: Option<String>,
}

impl Credential {
    /// Reads a key as the gateway stores it.
    pub(crate) fn new(access_key: String, gateway_secret: String, tenant: String) -> Credential {
        let (secret_key, limits) = match Vec::from_iter(gateway_secret.split(':'))[..] {
            ["limited", secret, _hidden, access @ ("read" | "write"), bucket, _name] => {
                let bucket = (!bucket.is_empty()).then(|| bucket.to_owned());
                (secret.to_owned(), Some(KeyLimits { is_read_only: access == "read", bucket }))
            }
            _ => (gateway_secret.clone(), None),
        };
        Credential { access_key, secret_key, gateway_secret, tenant, limits }
    }
}

/// An unverified signature.
pub(crate) enum Signature {
    V2(v2::Signature),
    V4(v4::Signature),
}

/// The result of authentication.
#[derive(Default)]
pub(crate) struct Caller {
    /// None for an anonymous request.
    pub(crate) credential: Option<Arc<Credential>>,
    /// Verifies the chunks of a body, which only version 4 can sign.
    pub(crate) chunk_signer: Option<v4::ChunkSigner>,
}

impl Signature {
    /// Returns the signature of a request, if it has one.
    pub(crate) fn find(headers: &HeaderMap, query: &Query) -> Result<Option<Signature>> {
        let authorization = header_text(headers, "authorization");
        let found = [
            headers.contains_key("authorization"),
            query.contains_key("X-Amz-Credential"),
            query.contains_key("AWSAccessKeyId"),
        ];
        let signature = match found {
            [false, false, false] => return Ok(None),
            [true, false, false] => match authorization.split_once(' ') {
                Some((v4::ALGORITHM, fields)) => v4::Signature::from_header(
                    fields,
                    headers,
                    v4::S3,
                    header_text(headers, v4::CONTENT_SHA256),
                )
                .map(Signature::V4),
                Some(("AWS", fields)) => v2::Signature::from_header(fields).map(Signature::V2),
                _ => None,
            },
            [false, true, false] => v4::Signature::from_query(query).map(Signature::V4),
            [false, false, true] => v2::Signature::from_query(query).map(Signature::V2),
            _ => None,
        };
        let message = "The request needs one complete AWS signature of version 4 or 2. In a header, version 4 also needs \
                       x-amz-date and x-amz-content-sha256.";
        signature.map(Some).ok_or_else(|| S3Error::invalid("AuthorizationHeaderMalformed", message))
    }

    /// Returns the signature of a request to the token service, which covers its `body` directly.
    pub(crate) fn for_token_service(headers: &HeaderMap, body: &[u8]) -> Result<Signature> {
        let fields = header_text(headers, "authorization").strip_prefix(v4::ALGORITHM).unwrap_or_default();
        let signature =
            v4::Signature::from_header(fields, headers, "sts", &hex::encode(Algorithm::Sha256.digest(body)));
        let message = "The request needs a complete AWS signature of version 4.";
        signature.map(Signature::V4).ok_or_else(|| S3Error::invalid("IncompleteSignature", message))
    }

    pub(crate) fn access_key(&self) -> &str {
        match self {
            Signature::V2(signature) => &signature.access_key,
            Signature::V4(signature) => &signature.access_key,
        }
    }

    /// Verifies the signature. `full_path` begins with the bucket, even if that is in the host name.
    pub(crate) fn verify(
        &self,
        credential: Arc<Credential>,
        head: &Parts,
        full_path: &str,
        query: &Query,
    ) -> Result<Caller> {
        let now = OffsetDateTime::now_utc();
        let chunk_signer = match self {
            Signature::V2(signature) => {
                signature.verify(&credential, head, full_path, query, now).map(|()| None)?
            }
            Signature::V4(signature) => Some(signature.verify(&credential, head, query, now)?),
        };
        Ok(Caller { credential: Some(credential), chunk_signer })
    }
}

/// Removes the signature from a query, and turns its other `x-amz-` parameters into the headers for which they stand.
pub(crate) fn lift_parameters(query: &mut Query, headers: &mut HeaderMap) -> Result<()> {
    query.retain(|name, _| !PARAMETERS.contains(&name.as_str()));
    for (name, value) in query.extract_if(.., |name, _| name.to_ascii_lowercase().starts_with("x-amz-")) {
        // The JavaScript SDK presigns uploads with the checksum of an empty body, which S3 ignores.
        if Algorithm::of_header(&name)
            .is_some_and(|algorithm| STANDARD.encode(algorithm.digest(b"")) == value)
        {
            continue;
        }
        let invalid =
            |_| S3Error::invalid("InvalidArgument", format!("{name} is not a valid name of a header."));
        headers.insert(HeaderName::try_from(&name).map_err(invalid)?, header_value(&value)?);
    }
    Ok(())
}

pub(crate) fn check_signature(expected: &str, given: &str) -> Result<()> {
    let message = "The signature does not match the request. Check the secret key, and that nothing has changed the request.";
    verify_slices_are_equal(expected.as_bytes(), given.as_bytes())
        .map_err(|_| S3Error::denied("SignatureDoesNotMatch", message))
}

fn check_clock(signed_at: OffsetDateTime, now: OffsetDateTime) -> Result<()> {
    if (now - signed_at).abs() > MAX_SKEW {
        let message = "The request's time is more than 15 minutes from the server's. Set the client's clock.";
        return Err(S3Error::denied("RequestTimeTooSkewed", message));
    }
    Ok(())
}

fn expired() -> S3Error {
    S3Error::denied("AccessDenied", "The signed URL has expired, or is not valid yet.")
}
