//! The errors that the guard itself returns, with S3's codes.

use bytes::Bytes;
use http::{Response, StatusCode};
use quick_xml::escape::escape;

use crate::responses::xml;

pub(crate) type Result<T> = std::result::Result<T, S3Error>;

/// An error response of S3.
#[derive(Debug)]
pub(crate) struct S3Error {
    pub(crate) status: StatusCode,
    pub(crate) code: &'static str,
    message: String,
}

impl S3Error {
    pub(crate) fn new(status: StatusCode, code: &'static str, message: impl Into<String>) -> S3Error {
        S3Error { status, code, message: message.into() }
    }

    pub(crate) fn invalid(code: &'static str, message: impl Into<String>) -> S3Error {
        S3Error::new(StatusCode::BAD_REQUEST, code, message)
    }

    pub(crate) fn denied(code: &'static str, message: impl Into<String>) -> S3Error {
        S3Error::new(StatusCode::FORBIDDEN, code, message)
    }

    /// Refuses a feature that the gateway lacks, or would get wrong.
    pub(crate) fn unsupported(feature: &str) -> S3Error {
        let message = format!("This S3 service does not support {feature}. Nothing was changed.");
        S3Error::new(StatusCode::NOT_IMPLEMENTED, "NotImplemented", message)
    }

    pub(crate) fn bucket_exists() -> S3Error {
        let message = "The bucket exists already, and was not changed.";
        S3Error::new(StatusCode::CONFLICT, "BucketAlreadyOwnedByYou", message)
    }

    /// Logs why the gateway has failed, which is none of the tenant's business.
    pub(crate) fn unavailable(cause: impl std::fmt::Debug) -> S3Error {
        eprintln!("the gateway has failed: {cause:?}");
        let message = "The storage behind this S3 service did not answer. Try again.";
        S3Error::new(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", message)
    }

    /// Returns the XML element `Error`.
    pub(crate) fn element(&self) -> String {
        // A message can quote the request, and XML has no way to write most control characters.
        let message: String = self.message.chars().filter(|one| !one.is_control()).take(512).collect();
        format!("<Error><Code>{}</Code><Message>{}</Message></Error>", self.code, escape(message))
    }

    pub(crate) fn into_response(self) -> Response<Bytes> {
        let mut response = xml(self.element());
        *response.status_mut() = self.status;
        response
    }
}
