//! The way of one request through the guard.

use std::net::IpAddr;

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header};
use http_body_util::BodyExt as _;

use crate::addresses::Address;
use crate::calls::table::{COMPLETE_UPLOAD, GET_LIFECYCLE, LIST_BUCKETS};
use crate::calls::{Call, Content};
use crate::error::{Result, S3Error};
use crate::gateway::{Body, Gateway, GatewayRequest, header_text, header_value, whole};
use crate::payload::{Payload, SMALL_BYTES, Source, remove_chunked_encoding};
use crate::responses::{with_location, with_message};
use crate::shares::{Group, Share, Shares};
use crate::signature::{Caller, Signature, lift_parameters};
use crate::target::Target;
use crate::users::Users;
use crate::{buckets, changes, copies, form, identity, lifecycle, limits, multipart, reads, uploads};

/// The guard, without its listener.
pub(crate) struct Proxy {
    pub(crate) gateway: Gateway,
    /// The host name of the endpoint, below which buckets have names of their own.
    domain: Option<String>,
    users: Users,
    shares: Shares,
}

impl Proxy {
    pub(crate) fn new(gateway: Gateway, domain: Option<String>) -> Proxy {
        Proxy { gateway, domain, users: Users::new(), shares: Shares::default() }
    }

    /// Answers a request from `client`.
    pub(crate) async fn answer(&self, mut head: Parts, body: Body, client: IpAddr) -> Response<Body> {
        let mut source =
            Source::new(body, header_text(&head.headers, "expect").eq_ignore_ascii_case("100-continue"));
        let mut shares = Vec::new();
        let answered = match self.try_answer(&mut head, &mut source, client, &mut shares).await {
            Ok(response) => with_message(response).await,
            Err(error) => Err(error),
        };
        let mut response = answered.unwrap_or_else(|error| error.into_response().map(whole));
        // The client's next connection may reach another server.
        let is_unavailable = response.status() == StatusCode::SERVICE_UNAVAILABLE;
        let headers = response.headers_mut();
        headers.remove(header::CONNECTION);
        headers.remove(header::TRANSFER_ENCODING);
        // Ceph 18 has stored this encoding with objects that were uploaded without the guard.
        remove_chunked_encoding(headers);
        if source.awaits_continue() || is_unavailable {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        if !source.awaits_continue() {
            source.discard();
        }
        // A download counts until it has been sent.
        let keep_shares = move |error| {
            let _shares = &shares;
            error
        };
        response.map(|body| body.map_err(keep_shares).boxed_unsync())
    }

    async fn try_answer(
        &self,
        head: &mut Parts,
        source: &mut Source,
        client: IpAddr,
        shares: &mut Vec<Share>,
    ) -> Result<Response<Body>> {
        if identity::is_asked(head) {
            shares.extend(self.shares.take_anonymous(client)?);
            return Ok(identity::answer(&self.gateway, &self.users, head, source).await.map(whole));
        }
        let Address { origin, full_path, account, mut target } =
            Address::parse(head, self.domain.as_deref())?;
        let signature = Signature::find(&head.headers, &target.query)?;
        let mut caller = Caller::default();
        if let Some(signature) = &signature
            && head.method != Method::OPTIONS
        {
            let credential = self.users.key(&self.gateway, signature.access_key()).await?;
            caller = signature.verify(credential, head, &full_path, &target.query)?;
        }
        let tenant = caller.credential.as_ref().map(|credential| credential.tenant.clone());
        match &tenant {
            Some(tenant) => shares.push(self.shares.take(Group::Account(tenant.clone()))?),
            None => shares.extend(self.shares.take_anonymous(client)?),
        }
        lift_parameters(&mut target.query, &mut head.headers)?;
        if let Some(account) = &account {
            let owner = self.users.tenant(&self.gateway, account).await?;
            target.bucket = format!("{owner}:{}", target.bucket);
            copies::qualify_source(&mut head.headers, &owner)?;
        }
        if head.method == Method::OPTIONS {
            return self.preflight(head, target, signature).await.map(|response| response.map(whole));
        }

        let call = Call::find(&head.method, &target, &head.headers)?;
        target.query = call.select_parameters(target.query)?;
        let mut headers = call.select_headers(&head.headers)?;
        remove_chunked_encoding(&mut headers);
        // Bucket policies can name the client's address.
        headers.insert("x-forwarded-for", header_value(&client.to_canonical().to_string())?);
        let mut request =
            GatewayRequest { method: head.method.clone(), target, headers, caller: caller.credential };
        if let Some(key) = request.caller.clone() {
            limits::check(&self.gateway, &key, call, &mut request).await?;
        }
        match call.name {
            LIST_BUCKETS => return Ok(buckets::list(&self.gateway, request).await?.map(whole)),
            GET_LIFECYCLE => return Ok(lifecycle::get(&self.gateway, &request).await?.map(whole)),
            _ if call.is_read() => {
                return reads::read(&self.gateway, request, head.headers.get(header::IF_RANGE)).await;
            }
            _ => {}
        }
        self.check_properties(call, &request)?;

        let mut object_checksums = HeaderMap::new();
        if call.name == COMPLETE_UPLOAD {
            object_checksums = multipart::take_checksums(&mut head.headers);
        }
        let mut payload = Payload::new(source, &head.headers, caller.chunk_signer)?;
        match call.content {
            Content::Object => uploads::upload(&self.gateway, request, &mut payload)
                .await
                .map(|response| response.map(whole)),
            Content::Form => {
                let stored = self.post_form(call, request, &mut payload).await?;
                Ok(with_location(stored, &self.gateway, &origin)?.map(whole))
            }
            _ => {
                if let Some(tenant) = tenant
                    && !payload.length().is_ok_and(|length| length <= SMALL_BYTES)
                {
                    shares.push(self.shares.take(Group::Documents(tenant))?);
                }
                changes::change(&self.gateway, call, request, &mut payload, &object_checksums, &origin).await
            }
        }
    }

    /// Refuses those properties of a new object that the gateway gets wrong only for some releases or callers.
    fn check_properties(&self, call: &Call, request: &GatewayRequest) -> Result<()> {
        let mut names = request.headers.keys().map(http::HeaderName::as_str);
        if self.gateway.is_ceph_16() && names.any(|name| name.contains('_')) {
            // That release would store a hyphen instead.
            return Err(S3Error::unsupported("an underscore in the name of metadata"));
        }
        // The gateway does not check whether the writer of an object may also give others access to it.
        let acl = header_text(&request.headers, "x-amz-acl");
        let grants = !(acl.is_empty() || acl == "private" || acl.starts_with("bucket-owner-"))
            || request.headers.keys().any(|name| name.as_str().starts_with("x-amz-grant-"));
        if grants && request.own_bucket().is_none() && !call.name.ends_with("Acl") {
            return Err(S3Error::unsupported("an ACL for a new object in another account's bucket"));
        }
        Ok(())
    }

    /// Passes on a browser's question whether it may send a request. That is never signed, but a presigned URL names the account.
    async fn preflight(
        &self,
        head: &Parts,
        target: Target,
        signature: Option<Signature>,
    ) -> Result<Response<Bytes>> {
        let mut request =
            GatewayRequest::new(Method::OPTIONS, Target::new(&target.bucket, &target.key, &[]), None);
        if let Some(signature) = signature {
            let key = self.users.key(&self.gateway, signature.access_key()).await?;
            request.target.bucket = target.full_bucket(&key.tenant);
        }
        for name in
            [header::ORIGIN, header::ACCESS_CONTROL_REQUEST_METHOD, header::ACCESS_CONTROL_REQUEST_HEADERS]
        {
            if let Some(value) = head.headers.get(&name) {
                request.headers.insert(name, value.clone());
            }
        }
        self.gateway.call(&request, "").await
    }

    async fn post_form(
        &self,
        call: &Call,
        mut request: GatewayRequest,
        payload: &mut Payload<'_>,
    ) -> Result<Response<Bytes>> {
        let mut start = form::read_fields(payload, &request.headers).await?;
        if let Some(access_key) = start.access_key() {
            let key = self.users.key(&self.gateway, &access_key).await?;
            // The gateway looks for the bucket before it reads the key.
            request.target.bucket = request.target.full_bucket(&key.tenant);
            if key.limits.is_some() {
                start.sign_for_gateway(&key)?;
                limits::check(&self.gateway, &key, call, &mut request).await?;
            }
        }
        uploads::stream(&self.gateway, request, start.bytes, payload, None).await
    }
}
