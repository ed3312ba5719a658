//! Corrects the gateway's responses, and builds the guard's own.

use bytes::Bytes;
use http::{HeaderValue, Response, header};
use quick_xml::escape::escape;

use crate::error::Result;
use crate::gateway::{Body, Gateway, header_text, header_value, read, whole};

/// Gives an error a message if it has an empty one, on which the AWS CLI would crash.
pub(crate) async fn with_message(response: Response<Body>) -> Result<Response<Body>> {
    let status = response.status();
    if !status.is_client_error() && !status.is_server_error() {
        return Ok(response);
    }
    let message = format!("<Message>{}</Message>", status.canonical_reason().unwrap_or("Failed"));
    Ok(replace(read(response).await?, "<Message></Message>", &message).map(whole))
}

/// Corrects the URL of a new object, which the gateway has built from its own address.
pub(crate) fn with_location(
    mut response: Response<Bytes>,
    gateway: &Gateway,
    origin: &str,
) -> Result<Response<Bytes>> {
    let own = gateway.origin();
    if let Some(path) = header_text(response.headers(), "location").strip_prefix(own) {
        let location = header_value(&format!("{origin}{path}"))?;
        response.headers_mut().insert(header::LOCATION, location);
    }
    Ok(replace(response, &format!("<Location>{own}"), &format!("<Location>{}", escape(origin))))
}

/// Returns a successful response with a document of the guard's own.
pub(crate) fn xml(root: String) -> Response<Bytes> {
    let mut response = Response::new(format!(r#"<?xml version="1.0" encoding="UTF-8"?>{root}"#).into());
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/xml"));
    response
}

fn replace(mut response: Response<Bytes>, from: &str, to: &str) -> Response<Bytes> {
    response.headers_mut().remove(header::CONTENT_LENGTH);
    response.map(|body| String::from_utf8_lossy(&body).replacen(from, to, 1).into())
}
