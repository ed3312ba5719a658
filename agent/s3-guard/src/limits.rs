//! Keys for applications, which reach only objects, and may be read-only or limited to one bucket.
//!
//! To the gateway, such a key is an ordinary one of its account, so only the guard enforces its limits. They are in the secret that
//! the gateway stores, and thus appear and disappear together with the key:
//!
//! ```text
//!   limited:CLIENT_SECRET:HIDDEN_PART:ACCESS:BUCKET:NAME      ACCESS is read or write; BUCKET is empty for all buckets
//! ```
//!
//! Invariant: the client signs with `CLIENT_SECRET`, and the gateway accepts only the whole text. A request that gets around this
//! check, or around the guard, therefore fails.

use http::Method;

use crate::calls::Call;
use crate::calls::table::{CREATE_BUCKET, LIST_BUCKETS, PUT_LEGAL_HOLD, PUT_RETENTION};
use crate::copies;
use crate::error::{Result, S3Error};
use crate::gateway::{Gateway, GatewayRequest};
use crate::signature::Credential;
use crate::target::Target;

/// Checks a request against the limits of `key`, if that has any.
pub(crate) async fn check(
    gateway: &Gateway,
    key: &Credential,
    call: &Call,
    request: &mut GatewayRequest,
) -> Result<()> {
    let Some(limits) = &key.limits else { return Ok(()) };
    let denied = |message: String| Err(S3Error::denied("AccessDenied", message));
    if let Some(bucket) = &limits.bucket
        && call.name != LIST_BUCKETS
    {
        let allowed = format!("{}:{bucket}", key.tenant);
        let source = copies::normalise_source(&mut request.headers)?;
        if source.iter().chain([&request.target]).any(|target| target.full_bucket(&key.tenant) != allowed) {
            return denied(format!("This access key is limited to the bucket {bucket}."));
        }
    }
    if call.is_read() {
        return Ok(());
    }
    if limits.is_read_only {
        return denied("This access key is read-only.".to_owned());
    }
    // Clients such as rclone try to create the bucket before each upload, and accept only this refusal.
    if call.name == CREATE_BUCKET {
        let head = request.related(Method::HEAD, Target::new(&request.target.bucket, "", &[]));
        if request.own_bucket().is_some() && gateway.call(&head, "").await?.status().is_success() {
            return Err(S3Error::bucket_exists());
        }
    }
    if call.changes_bucket() {
        return denied(
            "This access key cannot create, change or delete buckets. Use the account's main key.".to_owned(),
        );
    }
    // A stolen key could otherwise delete locked objects, or fill the account with objects that nobody can ever delete.
    let bypass = request.headers.get("x-amz-bypass-governance-retention");
    let sets_lock = request.headers.keys().any(|name| name.as_str().starts_with("x-amz-object-lock-"));
    if [PUT_LEGAL_HOLD, PUT_RETENTION].contains(&call.name)
        || sets_lock
        || bypass.is_some_and(|value| value != "false")
    {
        let message = "This access key cannot set or lift the locks of objects. Give the bucket a default retention, or use the \
                       account's main key.";
        return denied(message.to_owned());
    }
    Ok(())
}
