//! Conditional writes: `If-None-Match: *` and `If-Match`.
//!
//! The gateway honours them only in a plain upload to a bucket that never had versions. So a conditional write takes a [`Lease`] on
//! its object, checks the condition, and only then completes. Its upload comes before the lease, so a slow client delays nobody.
//!
//! A write without a condition takes no lease. To notice one that comes between the check and the write, the gateway gets the
//! condition where it honours it. In a versioned bucket, the guard looks at the version before the new one instead. Where
//! neither is possible, the condition is refused.

use bytes::Bytes;
use http::{HeaderMap, Method, Response, StatusCode, header};
use serde::Deserialize;

use crate::documents;
use crate::error::{Result, S3Error};
use crate::gateway::{Gateway, GatewayRequest, header_text, header_value};
use crate::lease::Lease;
use crate::target::Target;

/// The state that a write requires of its object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Condition {
    Absent,
    /// The object has this entity tag, without quotes, or any for `*`.
    Matches(String),
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Versioning {
    #[serde(default)]
    status: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Refusal {
    code: String,
}

/// A listing with at most one entry, which has no `Version` if that is a delete marker.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct VersionList {
    version: Option<Version>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Version {
    key: String,
    e_tag: String,
}

impl Condition {
    /// Removes the condition from a write, and checks it once, so that a write that cannot succeed ends before its upload.
    pub(crate) async fn take(gateway: &Gateway, write: &mut GatewayRequest) -> Result<Option<Condition>> {
        let headers = &mut write.headers;
        let etag = header_text(headers, "if-match").trim_matches('"').to_owned();
        let condition = match (headers.remove(header::IF_MATCH), headers.remove(header::IF_NONE_MATCH)) {
            (None, None) => return Ok(None),
            (None, Some(value)) if value == "*" => Condition::Absent,
            (Some(_), None) => Condition::Matches(etag),
            _ => return Err(S3Error::unsupported("a condition other than one If-Match or If-None-Match: *")),
        };
        match versioning(gateway, write).await?.as_str() {
            "Enabled" => check_listing(gateway, write).await?,
            "" if write.method == Method::PUT => condition.delegate(&mut write.headers)?,
            "" => {
                return Err(S3Error::unsupported(
                    "a condition on a multipart upload, unless its bucket has versioning",
                ));
            }
            _ => return Err(S3Error::unsupported("a condition while the bucket's versioning is suspended")),
        }
        condition.check(gateway, write).await?;
        Ok(Some(condition))
    }

    /// Evaluates the condition for an object with this entity tag, or for none.
    fn evaluate(&self, etag: Option<&str>) -> Result<()> {
        match (self, etag) {
            (Condition::Absent, None) => Ok(()),
            (Condition::Matches(wanted), Some(etag)) if wanted == "*" || wanted == etag.trim_matches('"') => {
                Ok(())
            }
            (Condition::Matches(_), None) => Err(S3Error::new(
                StatusCode::NOT_FOUND,
                "NoSuchKey",
                "The object in If-Match does not exist.",
            )),
            _ => Err(precondition_failed()),
        }
    }

    /// Adds the condition to the headers for the gateway.
    fn delegate(&self, headers: &mut HeaderMap) -> Result<()> {
        match self {
            Condition::Absent => headers.insert(header::IF_NONE_MATCH, header_value("*")?),
            // The gateway compares the tag without removing its quotes.
            Condition::Matches(etag) => headers.insert(header::IF_MATCH, header_value(etag)?),
        };
        Ok(())
    }

    /// Checks the condition against the current object, with the caller's permissions.
    async fn check(&self, gateway: &Gateway, write: &GatewayRequest) -> Result<()> {
        let mut head = write.related(Method::HEAD, Target::new(&write.target.bucket, &write.target.key, &[]));
        let is_key =
            |name: &http::HeaderName| name.as_str().starts_with("x-amz-server-side-encryption-customer-");
        for (name, value) in write.headers.iter().filter(|(name, _)| is_key(name)) {
            head.headers.insert(name, value.clone());
        }
        let response = gateway.call(&head, "").await?;
        match response.status() {
            StatusCode::OK => self.evaluate(Some(header_text(response.headers(), "etag"))),
            StatusCode::NOT_FOUND => self.evaluate(None),
            // The object is encrypted with another key of the customer.
            StatusCode::BAD_REQUEST => Err(precondition_failed()),
            StatusCode::FORBIDDEN => Err(S3Error::denied(
                "AccessDenied",
                "A conditional write needs the permission to read its object.",
            )),
            status => Err(S3Error::unavailable(format!("checking a condition: {status}"))),
        }
    }

    /// Runs `commit`, which completes `write`, while the condition holds and no other conditional write can change the object.
    async fn commit(
        &self,
        gateway: &Gateway,
        write: &GatewayRequest,
        commit: impl Future<Output = Result<Response<Bytes>>>,
    ) -> Result<Response<Bytes>> {
        let mut lease = self.acquire(gateway, write).await?;
        let mut checked = self.check(gateway, write).await;
        if !lease.is_safe() {
            checked = Err(conflict());
        }
        if let Err(error) = checked {
            lease.release().await;
            return Err(error);
        }
        // Without a response, the write can still take effect. The lease is then left to expire.
        let response = lease.hold_during(commit).await?;
        let confirmed = lease.hold_during(self.confirm(gateway, write, &response)).await;
        lease.release().await;
        confirmed.map(|()| response)
    }

    async fn acquire<'a>(&self, gateway: &'a Gateway, write: &GatewayRequest) -> Result<Lease<'a>> {
        let tenant = write.caller.as_ref().map_or("", |caller| &caller.tenant);
        let subject = format!("{}/{}", write.target.full_bucket(tenant), write.target.key);
        // Usually the holder has made the condition false.
        Lease::acquire(gateway, &subject, || self.check(gateway, write)).await?.ok_or_else(conflict)
    }

    /// Checks that a new version directly follows one for which the condition holds, and deletes it otherwise.
    async fn confirm(
        &self,
        gateway: &Gateway,
        write: &GatewayRequest,
        response: &Response<Bytes>,
    ) -> Result<()> {
        let version = header_text(response.headers(), "x-amz-version-id");
        if !response.status().is_success() || ["", "null"].contains(&version) {
            return Ok(());
        }
        let Target { bucket, key, .. } = &write.target;
        let query = [
            ("versions", ""),
            ("prefix", key),
            ("key-marker", key),
            ("version-id-marker", version),
            ("max-keys", "1"),
        ];
        let listing = gateway.call(&write.related(Method::GET, Target::new(bucket, "", &query)), "").await?;
        if !listing.status().is_success() {
            return Err(S3Error::unavailable(format!(
                "confirming a conditional write: {}",
                listing.status()
            )));
        }
        let listing: VersionList = documents::parse(listing.body())?;
        let before = listing.version.filter(|before| before.key == *key);
        if self.evaluate(before.as_ref().map(|before| before.e_tag.as_str())).is_ok() {
            return Ok(());
        }
        let undo = write.related(Method::DELETE, Target::new(bucket, key, &[("versionId", version)]));
        if gateway.call(&undo, "").await?.status().is_success() {
            return Err(conflict());
        }
        let message = "Another write came first, but the version that this one has stored cannot be deleted.";
        Err(S3Error::new(StatusCode::INTERNAL_SERVER_ERROR, "InternalError", message))
    }
}

/// Runs `commit`, which completes `write`, under its condition if it has one.
pub(crate) async fn commit(
    gateway: &Gateway,
    write: &GatewayRequest,
    condition: Option<&Condition>,
    commit: impl Future<Output = Result<Response<Bytes>>>,
) -> Result<Response<Bytes>> {
    match condition {
        Some(condition) => condition.commit(gateway, write, commit).await,
        None => commit.await,
    }
}

/// Returns the versioning status of a write's bucket, which is empty if it never had versions.
async fn versioning(gateway: &Gateway, write: &GatewayRequest) -> Result<String> {
    let target = Target::new(&write.target.bucket, "", &[("versioning", "")]);
    let response = gateway.call(&write.related(Method::GET, target), "").await?;
    let status = response.status();
    if status.is_success() {
        return Ok(documents::parse::<Versioning>(response.body())?.status);
    }
    if !status.is_client_error() {
        return Err(S3Error::unavailable(format!("reading the versioning of a bucket: {status}")));
    }
    // The write itself would have met these causes too.
    let code = documents::parse::<Refusal>(response.body())?.code;
    let code =
        ["InvalidAccessKeyId", "NoSuchBucket", "UserSuspended"].into_iter().find(|known| *known == code);
    let message = "A conditional write has to read the versioning of its bucket, which was refused.";
    Err(S3Error::new(status, code.unwrap_or("AccessDenied"), message))
}

/// Refuses a caller whose write could not be confirmed, because it may not list the versions of its object.
async fn check_listing(gateway: &Gateway, write: &GatewayRequest) -> Result<()> {
    let query = [("versions", ""), ("prefix", &write.target.key), ("max-keys", "1")];
    let list = write.related(Method::GET, Target::new(&write.target.bucket, "", &query));
    match gateway.call(&list, "").await?.status() {
        StatusCode::OK => Ok(()),
        StatusCode::FORBIDDEN => Err(S3Error::denied(
            "AccessDenied",
            "A conditional write needs the permission to list the versions of its object.",
        )),
        status => Err(S3Error::unavailable(format!("listing the versions of an object: {status}"))),
    }
}

pub(crate) fn precondition_failed() -> S3Error {
    let message = "The object does not meet the condition of the request.";
    S3Error::new(StatusCode::PRECONDITION_FAILED, "PreconditionFailed", message)
}

fn conflict() -> S3Error {
    let message = "Another write to this object was in progress, so this one was not stored. Try again.";
    S3Error::new(StatusCode::CONFLICT, "ConditionalRequestConflict", message)
}
