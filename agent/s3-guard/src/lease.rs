//! A lock on one object's name or on a bucket's settings, which the guards of all servers respect.
//!
//! It is an object in an unversioned bucket of the guard's own user, because the gateway creates and replaces those atomically. Its
//! holder renews it, so a lease that has not changed for [`DURATION`] belongs to a guard that has died.

use std::time::{Duration, Instant};

use http::{Method, StatusCode, header};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;
use uuid::Uuid;

use crate::error::{Result, S3Error};
use crate::gateway::{Gateway, GatewayRequest, header_text, header_value};
use crate::payload::checksum::Algorithm;
use crate::target::Target;

const BUCKET: &str = "leases";
/// The time for which a request waits for other holders.
const MAX_WAIT: Duration = Duration::from_secs(20);
const DURATION: Duration = Duration::from_secs(60);
const RENEW_EVERY: Duration = Duration::from_secs(10);
/// The part of [`DURATION`] in which the holder may act. The rest allows for slow requests, and for the difference of clocks.
const SAFE_DURATION: Duration = Duration::from_secs(30);

/// A lease that this guard holds. Unless it is released, it expires.
pub(crate) struct Lease<'a> {
    gateway: &'a Gateway,
    name: String,
    etag: String,
    /// The time before the request that last wrote it.
    renewed_at: Instant,
}

impl<'a> Lease<'a> {
    /// Waits for the lease on `subject`, and returns `None` if that takes too long. An error of `check` ends the wait.
    pub(crate) async fn acquire<F: Future<Output = Result<()>>>(
        gateway: &'a Gateway,
        subject: &str,
        check: impl Fn() -> F,
    ) -> Result<Option<Lease<'a>>> {
        let started_at = Instant::now();
        while started_at.elapsed() < MAX_WAIT {
            if let Some(lease) = Lease::try_acquire(gateway, subject).await? {
                return Ok(Some(lease));
            }
            let jitter = Duration::from_micros(u64::from(Uuid::new_v4().as_bytes()[0]) * 100);
            tokio::time::sleep(jitter + started_at.elapsed() / 4).await;
            check().await?;
        }
        Ok(None)
    }

    /// Takes the lease on `subject`, unless another request has it.
    async fn try_acquire(gateway: &'a Gateway, subject: &str) -> Result<Option<Lease<'a>>> {
        let name = hex::encode(Algorithm::Sha256.digest(subject.as_bytes()));
        let mut lease = Lease { gateway, name, etag: String::new(), renewed_at: Instant::now() };
        if lease.write().await? {
            return Ok(Some(lease));
        }
        let held = gateway.call(&lease.request(Method::HEAD), "").await?;
        let time = |name| OffsetDateTime::parse(header_text(held.headers(), name), &Rfc2822).ok();
        let (Some(now), Some(renewed_at)) = (time("date"), time("last-modified")) else { return Ok(None) };
        if now - renewed_at < DURATION {
            return Ok(None);
        }
        header_text(held.headers(), "etag").clone_into(&mut lease.etag);
        Ok(lease.write().await?.then_some(lease))
    }

    /// Creates the object, or replaces the one that was last seen. Returns whether this request has won.
    async fn write(&mut self) -> Result<bool> {
        let mut request = self.request(Method::PUT);
        let condition = if self.etag.is_empty() { header::IF_NONE_MATCH } else { header::IF_MATCH };
        let value = if self.etag.is_empty() { "*" } else { self.etag.trim_matches('"') };
        request.headers.insert(condition, header_value(value)?);
        let started_at = Instant::now();
        // The content makes the entity tag unique.
        let response = self.gateway.call(&request, Uuid::new_v4().to_string()).await?;
        match response.status() {
            StatusCode::OK => {
                header_text(response.headers(), "etag").clone_into(&mut self.etag);
                self.renewed_at = started_at;
                return Ok(true);
            }
            // The first lease of a gateway needs its bucket.
            StatusCode::NOT_FOUND if self.etag.is_empty() => {
                request = GatewayRequest::new(Method::PUT, Target::new(BUCKET, "", &[]), request.caller);
                self.gateway.call(&request, "").await?;
            }
            StatusCode::NOT_FOUND | StatusCode::CONFLICT | StatusCode::PRECONDITION_FAILED => {}
            status => return Err(S3Error::unavailable(format!("writing a lease: {status}"))),
        }
        Ok(false)
    }

    fn request(&self, method: Method) -> GatewayRequest {
        GatewayRequest::new(method, Target::new(BUCKET, &self.name, &[]), Some(self.gateway.own_key()))
    }

    pub(crate) fn is_safe(&self) -> bool {
        self.renewed_at.elapsed() < SAFE_DURATION
    }

    /// Renews the lease until `work` has ended.
    pub(crate) async fn hold_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let (done, mut is_done) = tokio::sync::oneshot::channel::<()>();
        let work = async {
            let _done = done;
            work.await
        };
        // A renewal is never cancelled, because it could then arrive after the release.
        let renew = async {
            while tokio::time::timeout(RENEW_EVERY, &mut is_done).await.is_err() {
                let _ = self.write().await;
            }
        };
        tokio::join!(work, renew).0
    }

    pub(crate) async fn release(self) {
        // The gateway cannot delete conditionally, and an older lease may be another guard's by now.
        if self.is_safe() {
            let _ = self.gateway.call(&self.request(Method::DELETE), "").await;
        }
    }
}
