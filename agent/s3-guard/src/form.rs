//! Uploads from a browser's form. The signature is among the fields, so the gateway verifies it, and the body is passed on unchanged.
//! Only the signature of a key with limits is replaced, because the gateway has another secret for that.

use std::collections::HashMap;
use std::convert::Infallible;

use bytes::Bytes;
use http::HeaderMap;
use memchr::memmem;

use crate::calls::{Names, is_listed};
use crate::error::{Result, S3Error};
use crate::gateway::header_text;
use crate::payload::Payload;
use crate::signature::v4::{S3, parse_credential};
use crate::signature::{Credential, check_signature, v2, v4};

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
    /// The fields before the file, by their names in lower case.
    fields: HashMap<String, Bytes>,
}

impl FormStart {
    fn field(&self, name: &str) -> Option<&str> {
        str::from_utf8(self.fields.get(name)?).ok()
    }

    /// Returns the key that claims to have signed the form.
    pub(crate) fn access_key(&self) -> Option<String> {
        match self.field("x-amz-credential") {
            Some(credential) => parse_credential(credential, S3).map(|(key, _)| key),
            None => self.field("awsaccesskeyid").map(str::to_owned),
        }
    }

    /// Verifies the signature of the policy, and replaces it by the one that the gateway expects.
    pub(crate) fn sign_for_gateway(&mut self, key: &Credential) -> Result<()> {
        let policy = self.field("policy").unwrap_or_default().as_bytes();
        let credential = self.field("x-amz-credential");
        let sign = |secret: &str| match credential {
            Some(credential) => v4::sign_policy(secret, credential, policy),
            None => v2::sign_text(secret, policy),
        };
        let name = if credential.is_some() { "x-amz-signature" } else { "signature" };
        let signature = sign(&key.secret_key);
        check_signature(&signature, self.field(name).unwrap_or_default())?;
        // A second copy could be in metadata, from which the client would read the new signature.
        let [start] = Vec::from_iter(memmem::find_iter(&self.bytes, &signature))[..] else {
            return Err(S3Error::invalid("MalformedPOSTRequest", "The form repeats its signature."));
        };
        let (before, after) = (&self.bytes[..start], &self.bytes[start + signature.len()..]);
        self.bytes = [before, sign(&key.gateway_secret).as_bytes(), after].concat().into();
        Ok(())
    }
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
    let mut fields = HashMap::new();
    loop {
        let field = form.next_field().await.and_then(|field| field.ok_or(multer::Error::IncompleteStream));
        let field = field.map_err(malformed)?;
        let name = field.name().unwrap_or_default().to_ascii_lowercase();
        if name == "file" {
            return Ok(FormStart { bytes, fields });
        }
        if is_listed(IGNORED_FIELDS, &name) && !is_listed(FIELDS, &name) {
            return Err(S3Error::unsupported(&format!("the field {name} in a form")));
        }
        fields.insert(name, field.bytes().await.map_err(malformed)?);
    }
}
