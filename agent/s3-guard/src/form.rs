//! Uploads from a browser's form. The signature is among the fields, so the gateway verifies it, and the body is passed on unchanged.

use std::convert::Infallible;

use bytes::Bytes;
use http::HeaderMap;

use crate::calls::{Names, is_listed};
use crate::error::{Result, S3Error};
use crate::gateway::header_text;
use crate::payload::Payload;
use crate::signature::v4::{S3, parse_credential};

/// The fields before the file may take this much, which is more than S3 allows.
const MAX_FIELD_BYTES: usize = 64 << 10;

/// The fields that the gateway ignores, unless they are in [`FIELDS`].
const IGNORED_FIELDS: Names =
    &["cache-control", "content-disposition", "content-encoding", "expires", "x-amz-*"];
/// The `x-amz-` fields that the gateway honours.
const FIELDS: Names = &[
    "x-amz-algorithm",
    "x-amz-credential",
    "x-amz-date",
    "x-amz-meta-*",
    "x-amz-signature",
    "x-amz-storage-class",
];

/// The beginning of a form.
pub(crate) struct FormStart {
    /// The bytes that have been read.
    pub(crate) bytes: Bytes,
    /// The key that claims to have signed the form.
    pub(crate) access_key: Option<String>,
}

/// Reads and checks the fields before the file.
pub(crate) async fn read_fields(payload: &mut Payload<'_>, headers: &HeaderMap) -> Result<FormStart> {
    let malformed = |_| {
        let message =
            "The body must be multipart/form-data, with up to 64 KiB of fields and then the field file.";
        S3Error::invalid("MalformedPOSTRequest", message)
    };
    let boundary = multer::parse_boundary(header_text(headers, "content-type")).map_err(malformed)?;
    // The gateway would store the beginning of a file.
    payload.expect_ending(format!("--{boundary}--"));
    let wanted = payload.length()?.min(MAX_FIELD_BYTES as u64);
    let mut bytes = Vec::new();
    while (bytes.len() as u64) < wanted {
        bytes.extend(payload.next().await?.unwrap_or_default());
    }
    let bytes = Bytes::from(bytes);
    let mut form =
        multer::Multipart::new(futures_util::stream::iter([Ok::<_, Infallible>(bytes.clone())]), boundary);
    let mut access_key = None;
    loop {
        let field = form.next_field().await.and_then(|field| field.ok_or(multer::Error::IncompleteStream));
        let field = field.map_err(malformed)?;
        let name = field.name().unwrap_or_default().to_ascii_lowercase();
        match name.as_str() {
            "file" => return Ok(FormStart { bytes, access_key }),
            "awsaccesskeyid" => access_key = Some(field.text().await.map_err(malformed)?),
            "x-amz-credential" => {
                access_key =
                    parse_credential(&field.text().await.map_err(malformed)?, S3).map(|(key, _)| key);
            }
            _ if is_listed(IGNORED_FIELDS, &name) && !is_listed(FIELDS, &name) => {
                return Err(S3Error::unsupported(&format!("the field {name} in a form")));
            }
            _ => {}
        }
    }
}
