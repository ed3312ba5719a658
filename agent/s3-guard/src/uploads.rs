//! Uploads of objects and parts, whose data is passed on as it arrives.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderValue, Response, header};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use tokio::sync::{Notify, mpsc};

use crate::conditions::{self, Condition};
use crate::error::{Result, S3Error};
use crate::gateway::{self, Gateway, GatewayRequest};
use crate::payload::{Payload, SMALL_BYTES};

const CUSTOMER_ALGORITHM: &str = "x-amz-server-side-encryption-customer-algorithm";

/// Stores an object or a part.
pub(crate) async fn upload(
    gateway: &Gateway,
    mut request: GatewayRequest,
    payload: &mut Payload<'_>,
) -> Result<Response<Bytes>> {
    let condition = Condition::take(gateway, &mut request).await?;
    let wants_encryption = request.headers.contains_key(CUSTOMER_ALGORITHM);
    let mut response = if payload.length()? <= SMALL_BYTES {
        let content = payload.read_all(SMALL_BYTES).await?;
        conditions::commit(gateway, &request, condition.as_ref(), gateway.call(&request, content)).await?
    } else {
        stream(gateway, request, Bytes::new(), payload, condition.as_ref()).await?
    };
    if response.status().is_success() {
        // Without the part's entity tag, the client cannot put it into an object.
        if wants_encryption && !response.headers().contains_key(CUSTOMER_ALGORITHM) {
            let message = "A part can have an encryption key only if its upload was created with that key.";
            return Err(S3Error::invalid("InvalidRequest", message));
        }
        response.headers_mut().extend(payload.verified.clone());
    }
    Ok(response)
}

/// Sends `start` and the rest of the payload, but holds the last piece back until all checks have passed.
///
/// An early return closes the connection to the gateway, which then stores nothing.
pub(crate) async fn stream(
    gateway: &Gateway,
    mut request: GatewayRequest,
    start: Bytes,
    payload: &mut Payload<'_>,
    condition: Option<&Condition>,
) -> Result<Response<Bytes>> {
    let (pieces, mut receiver) = mpsc::channel::<Bytes>(2);
    let frames = futures_util::stream::poll_fn(move |context| {
        receiver.poll_recv(context).map(|piece| piece.map(|piece| Ok(Frame::data(piece))))
    });
    // A client that waits for `100 Continue` gets it when the gateway has accepted the headers.
    let awaits_continue = payload.awaits_continue();
    if awaits_continue {
        request.headers.insert(header::EXPECT, HeaderValue::from_static("100-continue"));
    }
    let mut prepared =
        gateway.prepare(&request, payload.length()?, StreamBody::new(frames).boxed_unsync())?;
    let accepted = Arc::new(Notify::new());
    let notify = accepted.clone();
    hyper::ext::on_informational(&mut prepared, move |_| notify.notify_one());
    let mut response = pin!(async { gateway::read(gateway.send(prepared).await?).await });

    let all_but_last = async {
        if awaits_continue {
            accepted.notified().await;
        }
        let mut last = start;
        while let Some(next) = payload.next().await? {
            // If the gateway has stopped reading, its response tells why.
            let _ = pieces.send(std::mem::replace(&mut last, next)).await;
        }
        Ok(last)
    };
    let last = tokio::select! {
        refusal = &mut response => return refusal,
        last = all_but_last => last?,
    };
    let finish = async {
        let send = async move {
            let _ = pieces.send(last).await;
            std::future::pending().await
        };
        tokio::select! { response = response => response, never = send => never }
    };
    conditions::commit(gateway, &request, condition, finish).await
}
