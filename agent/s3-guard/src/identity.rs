//! `GetCallerIdentity`, the one call of AWS's token service (STS) that S3 clients make. Terraform checks its key with it.

use bytes::Bytes;
use http::request::Parts;
use http::{Method, Response};
use quick_xml::escape::escape;

use crate::error::{Result, S3Error};
use crate::gateway::{Gateway, GatewayRequest, header_text};
use crate::payload::{Payload, SMALL_BYTES, Source};
use crate::responses::xml;
use crate::signature::Signature;
use crate::target::{Query, Target, parse_query};
use crate::users::Users;

/// Returns whether a request is signed for the token service.
pub(crate) fn is_asked(head: &Parts) -> bool {
    head.method == Method::POST && header_text(&head.headers, "authorization").contains("/sts/aws4_request")
}

/// Answers such a request.
pub(crate) async fn answer(
    gateway: &Gateway,
    users: &Users,
    head: &Parts,
    source: &mut Source,
) -> Response<Bytes> {
    let identity = identify(gateway, users, head, source).await;
    identity.unwrap_or_else(|error| {
        let mut response = xml(format!("<ErrorResponse>{}</ErrorResponse>", error.element()));
        *response.status_mut() = error.status;
        response
    })
}

async fn identify(
    gateway: &Gateway,
    users: &Users,
    head: &Parts,
    source: &mut Source,
) -> Result<Response<Bytes>> {
    let form = Payload::new(source, &head.headers, None)?.read_all(SMALL_BYTES).await?;
    let signature = Signature::for_token_service(&head.headers, &form)?;
    let credential = users.key(gateway, signature.access_key()).await?;
    signature.verify(credential.clone(), head, "", &Query::new())?;
    if parse_query(&String::from_utf8_lossy(&form))?
        .get("Action")
        .is_none_or(|action| action != "GetCallerIdentity")
    {
        return Err(S3Error::unsupported("calls of STS other than GetCallerIdentity"));
    }
    // Only the gateway knows whether the key has just been revoked.
    let list = GatewayRequest::new(Method::GET, Target::default(), Some(credential.clone()));
    match gateway.call(&list, "").await?.status() {
        status if status.is_success() => {}
        status if status.is_client_error() => {
            return Err(S3Error::denied(
                "InvalidClientTokenId",
                "The key has been revoked, or its account is suspended.",
            ));
        }
        status => return Err(S3Error::unavailable(format!("checking a key: {status}"))),
    }
    // With a number for the account, Terraform's provider would manage tags through S3 Control, at a host named after that number.
    Ok(xml(format!(
        "<GetCallerIdentityResponse><GetCallerIdentityResult><Arn>arn:aws:iam:::user/{0}</Arn><UserId>{0}</UserId><Account/>\
         </GetCallerIdentityResult></GetCallerIdentityResponse>",
        escape(&credential.tenant)
    )))
}
