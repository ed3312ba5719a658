//! The content of a request: decodes it, and verifies its length, hash and checksums.
//!
//! Invariant: [`Payload::next`] reports the end only if everything has been verified.

pub(crate) mod checksum;
mod chunks;
mod source;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};

use self::checksum::{Algorithm, Hasher};
use self::chunks::Chunks;
pub(crate) use self::source::Source;
use self::source::incomplete;
use crate::error::{Result, S3Error};
use crate::gateway::{header_text, header_value};
use crate::signature::v4::{CONTENT_SHA256, ChunkSigner, UNSIGNED_PAYLOAD};

/// A body up to this size is read whole before it is passed on. The documents of anonymous callers may be no larger.
pub(crate) const SMALL_BYTES: u64 = 64 << 10;

/// A checksum that the client has announced.
struct Expected {
    header: HeaderName,
    hasher: Hasher,
    /// None if it follows in the trailer.
    value: Option<String>,
}

/// The decoded body of a request.
pub(crate) struct Payload<'a> {
    source: &'a mut Source,
    chunks: Option<Chunks>,
    length: Option<u64>,
    received: u64,
    expected: Vec<Expected>,
    /// The text with which a form must end, and the last bytes that have arrived.
    ending: Option<(String, Vec<u8>)>,
    /// The checksums that have been verified, which S3 repeats in its response.
    pub(crate) verified: HeaderMap,
}

impl<'a> Payload<'a> {
    pub(crate) fn new(
        source: &'a mut Source,
        headers: &HeaderMap,
        signer: Option<ChunkSigner>,
    ) -> Result<Payload<'a>> {
        let mut expected = Vec::new();
        let chunks = match header_text(headers, CONTENT_SHA256) {
            "" | UNSIGNED_PAYLOAD => None,
            "STREAMING-UNSIGNED-PAYLOAD-TRAILER" => Some(Chunks::new(None)),
            "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" | "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
                if signer.is_some() =>
            {
                Some(Chunks::new(signer))
            }
            hash => {
                let invalid =
                    |_| S3Error::invalid("InvalidArgument", format!("{CONTENT_SHA256} cannot be {hash}."));
                let value = Some(STANDARD.encode(hex::decode(hash).map_err(invalid)?));
                let header = HeaderName::from_static(CONTENT_SHA256);
                expected.push(Expected { header, hasher: Algorithm::Sha256.hasher(), value });
                None
            }
        };
        for header in headers.keys() {
            if let Some(algorithm) = Algorithm::of_header(header.as_str()) {
                let value = Some(header_text(headers, header.as_str()).to_owned());
                expected.push(Expected { header: header.clone(), hasher: algorithm.hasher(), value });
            }
        }
        if let Some(trailer) = headers.get("x-amz-trailer") {
            let header = HeaderName::from_bytes(trailer.as_bytes()).ok();
            let algorithm = header.as_ref().and_then(|header| Algorithm::of_header(header.as_str()));
            let (Some(header), Some(algorithm)) = (header, algorithm) else {
                return Err(S3Error::unsupported("the checksum in x-amz-trailer"));
            };
            expected.push(Expected { header, hasher: algorithm.hasher(), value: None });
        }
        let length = match chunks {
            Some(_) => header_text(headers, "x-amz-decoded-content-length").parse().ok(),
            None => source.length(),
        };
        Ok(Payload {
            source,
            chunks,
            length,
            received: 0,
            expected,
            ending: None,
            verified: HeaderMap::new(),
        })
    }

    /// Returns the length of the decoded content.
    pub(crate) fn length(&self) -> Result<u64> {
        let message = "An upload needs Content-Length, or x-amz-decoded-content-length if it is in chunks.";
        self.length.ok_or_else(|| S3Error::new(StatusCode::LENGTH_REQUIRED, "MissingContentLength", message))
    }

    /// Requires the content to end with `text`, apart from line ends. Must be called before any data is read.
    pub(crate) fn expect_ending(&mut self, text: String) {
        self.ending = Some((text, Vec::new()));
    }

    pub(crate) fn awaits_continue(&self) -> bool {
        self.source.awaits_continue()
    }

    /// Returns the next data, which is never empty. Must not be called again after the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>> {
        let data = match &mut self.chunks {
            Some(chunks) => chunks.next(self.source).await?,
            None => self.source.take(usize::MAX).await?,
        };
        let Some(data) = data else { return self.verify().map(|()| None) };
        self.received += data.len() as u64;
        if self.length.is_some_and(|length| self.received > length) {
            return Err(incomplete());
        }
        self.expected.iter_mut().for_each(|expected| expected.hasher.update(&data));
        if let Some((text, tail)) = &mut self.ending {
            let kept = text.len() + 8;
            tail.extend(&data[data.len().saturating_sub(kept)..]);
            tail.drain(..tail.len().saturating_sub(kept));
        }
        Ok(Some(data))
    }

    /// Reads and verifies the whole content, which may have `limit` bytes.
    pub(crate) async fn read_all(&mut self, limit: u64) -> Result<Bytes> {
        let mut all = Vec::new();
        while self.received.max(self.length.unwrap_or_default()) <= limit {
            match self.next().await? {
                Some(data) => all.extend_from_slice(&data),
                None => return Ok(all.into()),
            }
        }
        Err(S3Error::invalid(
            "MaxMessageLengthExceeded",
            format!("The body of this call may have {limit} bytes."),
        ))
    }

    fn verify(&mut self) -> Result<()> {
        let is_cut = self
            .ending
            .as_ref()
            .is_some_and(|(text, tail)| !tail.trim_ascii_end().ends_with(text.as_bytes()));
        if is_cut || self.length.is_some_and(|length| self.received != length) {
            return Err(incomplete());
        }
        let mut trailer = self.chunks.as_mut().and_then(|chunks| chunks.trailer.take());
        for Expected { header, hasher, value } in self.expected.drain(..) {
            let value = value
                .or_else(|| trailer.take_if(|(name, _)| header == name.as_str()).map(|(_, value)| value));
            let value = value.ok_or_else(malformed_trailer)?;
            let is_hash = header == CONTENT_SHA256;
            if STANDARD.encode(hasher.finish()) != value {
                let code = if is_hash { "XAmzContentSHA256Mismatch" } else { "BadDigest" };
                return Err(S3Error::invalid(
                    code,
                    format!("The content does not match {header}. Nothing was stored."),
                ));
            }
            if !is_hash {
                self.verified.insert(header, header_value(&value)?);
            }
        }
        if trailer.is_some() { Err(malformed_trailer()) } else { Ok(()) }
    }
}

fn malformed_trailer() -> S3Error {
    S3Error::invalid("MalformedTrailerError", "The body must end with the checksum that x-amz-trailer names.")
}

/// Removes `aws-chunked` from `Content-Encoding`. It describes the transfer, but the gateway would keep it with the object.
pub(crate) fn remove_chunked_encoding(headers: &mut HeaderMap) {
    let encodings = header_text(headers, "content-encoding");
    if !encodings.contains("aws-chunked") {
        return;
    }
    let others: Vec<&str> = encodings.split(',').map(str::trim).filter(|one| *one != "aws-chunked").collect();
    match HeaderValue::from_str(&others.join(",")) {
        Ok(others) if !others.is_empty() => headers.insert("content-encoding", others),
        _ => headers.remove("content-encoding"),
    };
}
