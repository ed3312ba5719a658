//! The bucket, key and parameters that a request names, decoded.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::error::{Result, S3Error};

/// The characters that signatures of version 4 encode.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const RESERVED_IN_PATH: &AsciiSet = &RESERVED.remove(b'/');

pub(crate) type Query = BTreeMap<String, String>;

/// The subject of a request.
#[derive(Debug, Clone, Default)]
pub(crate) struct Target {
    /// `BUCKET` in the caller's account, or `TENANT:BUCKET`. Empty for the list of buckets.
    pub(crate) bucket: String,
    /// Empty for a call on the bucket.
    pub(crate) key: String,
    pub(crate) query: Query,
}

impl Target {
    /// Splits a decoded `BUCKET/KEY`.
    pub(crate) fn of_path(path: &str) -> Result<Target> {
        let (bucket, key) = path.split_once('/').unwrap_or((path, ""));
        // The first character keeps every request away from the gateway's admin API.
        let is_valid = bucket.starts_with(|first: char| first.is_ascii_alphanumeric())
            && bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:".contains(&byte));
        if !is_valid && !path.is_empty() {
            let message =
                "A bucket's name has letters, digits, dots and hyphens, and begins with a letter or a digit.";
            return Err(S3Error::invalid("InvalidBucketName", message));
        }
        Ok(Target::new(bucket, key, &[]))
    }

    pub(crate) fn new(bucket: &str, key: &str, query: &[(&str, &str)]) -> Target {
        let query = query.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Target { bucket: bucket.to_owned(), key: key.to_owned(), query }
    }

    /// Returns the encoded path.
    pub(crate) fn path(&self) -> String {
        let slash = if self.key.is_empty() { "" } else { "/" };
        encode_path(&format!("/{}{slash}{}", self.bucket, self.key))
    }

    /// Returns the bucket as `TENANT:BUCKET`, for a caller in `tenant`.
    pub(crate) fn full_bucket(&self, tenant: &str) -> String {
        if self.bucket.contains(':') { self.bucket.clone() } else { format!("{tenant}:{}", self.bucket) }
    }
}

pub(crate) fn parse_query(text: &str) -> Result<Query> {
    let mut query = Query::new();
    for pair in text.replace('+', " ").split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        if query.insert(decode(name)?, decode(value)?).is_some() {
            return Err(S3Error::invalid("InvalidArgument", format!("The parameter {name} appears twice.")));
        }
    }
    Ok(query)
}

pub(crate) fn decode(text: &str) -> Result<String> {
    let decoded = percent_decode_str(text).decode_utf8().map_err(|_| invalid_uri())?;
    if decoded.contains('\0') {
        return Err(invalid_uri());
    }
    Ok(decoded.into_owned())
}

pub(crate) fn encode_path(path: &str) -> String {
    utf8_percent_encode(path, RESERVED_IN_PATH).to_string()
}

/// Encodes parameters in the canonical form of signatures, which is also a valid query.
pub(crate) fn encode_query<'a>(query: impl IntoIterator<Item = (&'a String, &'a String)>) -> String {
    let encode = |text: &str| utf8_percent_encode(text, RESERVED).to_string();
    let mut pairs: Vec<(String, String)> =
        query.into_iter().map(|(name, value)| (encode(name), encode(value))).collect();
    pairs.sort();
    Vec::from_iter(pairs.iter().map(|(name, value)| format!("{name}={value}"))).join("&")
}

fn invalid_uri() -> S3Error {
    S3Error::invalid("InvalidURI", "The URL must be percent-encoded UTF-8, without null characters.")
}
