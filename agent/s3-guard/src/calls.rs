//! Finds the call of a request in the [`table`], and keeps only those parameters and headers that the gateway honours for it.
//!
//! Invariant: whatever could change the meaning of a call is either listed or refused. Only what cannot is dropped.

pub(crate) mod table;

use http::{HeaderMap, HeaderValue, Method};

use crate::error::{Result, S3Error};
use crate::lifecycle::TRANSITION_MINIMUM;
use crate::payload::checksum::Algorithm;
use crate::target::{Query, Target};

/// Names, of which one that ends with `*` stands for all with that prefix.
pub(crate) type Names = &'static [&'static str];

/// The headers that every call passes on.
const COMMON_HEADERS: Names = &["content-md5", "content-type", "origin", "referer", "user-agent"];

/// The `x-amz-` headers that the guard handles itself, or that ask for nothing that a client could rely on.
const CONSUMED_HEADERS: Names = &[
    "x-amz-api-version",
    "x-amz-checksum-algorithm",
    "x-amz-checksum-mode",
    "x-amz-checksum-type",
    "x-amz-content-sha256",
    "x-amz-date",
    "x-amz-decoded-content-length",
    "x-amz-object-annotation-directive",
    "x-amz-optional-object-attributes",
    "x-amz-request-payer",
    "x-amz-sdk-checksum-algorithm",
    "x-amz-te",
    "x-amz-trailer",
    "x-amz-user-agent",
];

/// Headers whose value asks for what the gateway does anyway.
const DEFAULT_HEADERS: [(&str, &str); 5] = [
    TRANSITION_MINIMUM,
    ("x-amz-confirm-remove-self-bucket-access", "false"),
    ("x-amz-object-ownership", "ObjectWriter"),
    ("x-amz-security-token", ""),
    ("x-amz-tagging-directive", "COPY"),
];

/// Headers that describe an object, and that S3 ignores in a call without one. Clients repeat them for each part of an upload.
const IDLE_HEADERS: Names = &["x-amz-acl", "x-amz-meta-*", "x-amz-storage-class"];

/// The parameters by which S3 selects further ways to read an object.
const UNSUPPORTED_READS: Names = &["annotation*", "attributes", "partNumber", "torrent"];

/// The part of S3 that a call addresses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    Service,
    Bucket,
    Key,
}

/// The body of a call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Content {
    Empty,
    /// The data of an object or of a part.
    Object,
    /// XML that may have these elements.
    Document(Names),
    /// A bucket policy, in JSON.
    Policy,
    /// An upload from a browser's form.
    Form,
}

/// An operation of S3.
pub(crate) struct Call {
    pub(crate) name: &'static str,
    level: Level,
    method: &'static str,
    /// The parameter that distinguishes it from the plain call with the same method; empty for that one.
    selector: &'static str,
    /// Whether the header `x-amz-copy-source` selects it too.
    copies: bool,
    parameters: Names,
    headers: &'static [Names],
    pub(crate) content: Content,
}

pub(crate) fn is_listed(names: Names, name: &str) -> bool {
    names
        .iter()
        .any(|listed| listed.strip_suffix('*').map_or(*listed == name, |prefix| name.starts_with(prefix)))
}

/// Returns whether a parameter selects a call.
pub(crate) fn is_selector(name: &str) -> bool {
    !name.is_empty() && table::CALLS.iter().any(|call| call.selector == name)
}

impl Call {
    const fn new(name: &'static str, level: Level, method: &'static str, selector: &'static str) -> Call {
        Call {
            name,
            level,
            method,
            selector,
            copies: false,
            parameters: &[],
            headers: &[],
            content: Content::Empty,
        }
    }

    const fn copies(self) -> Call {
        Call { copies: true, ..self }
    }

    const fn parameters(self, parameters: Names) -> Call {
        Call { parameters, ..self }
    }

    const fn headers(self, headers: &'static [Names]) -> Call {
        Call { headers, ..self }
    }

    const fn content(self, content: Content) -> Call {
        Call { content, ..self }
    }

    /// Returns the call of a request.
    pub(crate) fn find(method: &Method, target: &Target, headers: &HeaderMap) -> Result<&'static Call> {
        let level = match (target.bucket.is_empty(), target.key.is_empty()) {
            (true, _) => Level::Service,
            (false, true) => Level::Bucket,
            (false, false) => Level::Key,
        };
        let found = table::CALLS.iter().find(|call| {
            call.level == level
                && call.method == method.as_str()
                && (call.selector.is_empty() || target.query.contains_key(call.selector))
                && (!call.copies || headers.contains_key("x-amz-copy-source"))
        });
        found.ok_or_else(|| S3Error::unsupported(&format!("this {method} request")))
    }

    /// Returns the parameters for the gateway.
    pub(crate) fn select_parameters(&self, query: Query) -> Result<Query> {
        let reads_object = self.level == Level::Key && self.selector.is_empty() && self.is_read();
        let mut selected = Query::new();
        for (name, value) in query {
            // Without these values, the gateway would act on the current object instead.
            if value.is_empty() && ["uploadId", "versionId"].contains(&name.as_str()) {
                return Err(S3Error::invalid("InvalidArgument", format!("The parameter {name} is empty.")));
            }
            if name == "partNumber" && !value.parse().is_ok_and(|number: u16| (1..=10_000).contains(&number))
            {
                return Err(S3Error::invalid(
                    "InvalidArgument",
                    "The parameter partNumber must be from 1 to 10000.",
                ));
            }
            let is_ignored = match name.as_str() {
                // SDKs name the call, and presigned URLs of version 2 repeat two headers.
                "x-id" | "content-md5" | "content-type" => true,
                // In its list of uploads, the gateway loses entries with the first, and does not confirm the second.
                "delimiter" => value.is_empty(),
                "encoding-type" => self.is_read(),
                // Every object is read as if it had one part.
                "partNumber" => reads_object && value == "1",
                // Pages add parameters of their own to public URLs.
                name => reads_object && !is_selector(name) && !is_listed(UNSUPPORTED_READS, name),
            };
            if (name == self.selector && !name.is_empty()) || is_listed(self.parameters, &name) {
                selected.insert(name, value);
            } else if !is_ignored {
                return Err(S3Error::unsupported(&format!(
                    "{} requests with the parameter {name}",
                    self.method
                )));
            }
        }
        Ok(selected)
    }

    /// Returns the headers for the gateway.
    pub(crate) fn select_headers(&self, headers: &HeaderMap) -> Result<HeaderMap> {
        let mut selected = HeaderMap::new();
        for name in headers.keys() {
            // The gateway would keep only one of several values.
            let values: Vec<&[u8]> = headers.get_all(name).iter().map(HeaderValue::as_bytes).collect();
            let value = HeaderValue::from_bytes(&values.join(&b',')).map_err(S3Error::unavailable)?;
            if is_listed(COMMON_HEADERS, name.as_str())
                || self.headers.iter().any(|names| is_listed(names, name.as_str()))
            {
                selected.insert(name, value);
            } else if name.as_str().starts_with("x-amz-server-side-encryption") {
                return Err(S3Error::unsupported(&format!(
                    "this server-side encryption in {}; remove the setting, or encrypt in the client",
                    self.name
                )));
            } else if name == "x-amz-tagging" {
                return Err(S3Error::unsupported(&format!(
                    "tags in {}; set them afterwards, and give aws s3 cp the option --copy-props metadata-directive",
                    self.name
                )));
            } else if !self.may_drop(name.as_str(), &value) {
                return Err(S3Error::unsupported(&format!("the header {name} in {}", self.name)));
            }
        }
        Ok(selected)
    }

    fn may_drop(&self, name: &str, value: &HeaderValue) -> bool {
        if name.starts_with("if-") {
            return self.is_read();
        }
        !name.starts_with("x-amz-")
            || is_listed(CONSUMED_HEADERS, name)
            || is_listed(IDLE_HEADERS, name)
            || Algorithm::of_header(name).is_some()
            || DEFAULT_HEADERS.iter().any(|(known, default)| *known == name && value == default)
    }

    pub(crate) fn is_read(&self) -> bool {
        matches!(self.method, "GET" | "HEAD")
    }

    /// Returns whether the call creates or deletes a bucket, or changes its settings.
    pub(crate) fn changes_bucket(&self) -> bool {
        self.level == Level::Bucket && matches!(self.method, "PUT" | "DELETE")
    }
}
