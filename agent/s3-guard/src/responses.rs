//! Corrects the gateway's responses.

use bytes::Bytes;
use http::{Response, header};

use crate::error::Result;
use crate::gateway::{Body, read, whole};

/// Gives an error a message if it has an empty one, on which the AWS CLI would crash.
pub(crate) async fn with_message(response: Response<Body>) -> Result<Response<Body>> {
    let status = response.status();
    if !status.is_client_error() && !status.is_server_error() {
        return Ok(response);
    }
    let message = format!("<Message>{}</Message>", status.canonical_reason().unwrap_or("Failed"));
    Ok(replace(read(response).await?, "<Message></Message>", &message).map(whole))
}

/// Corrects the URL of a new object, because the gateway has received the request without TLS.
pub(crate) fn with_https_location(response: Response<Bytes>) -> Response<Bytes> {
    replace(response, "<Location>http://", "<Location>https://")
}

fn replace(mut response: Response<Bytes>, from: &str, to: &str) -> Response<Bytes> {
    response.headers_mut().remove(header::CONTENT_LENGTH);
    response.map(|body| String::from_utf8_lossy(&body).replacen(from, to, 1).into())
}
