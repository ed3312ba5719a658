//! The location of backups: a directory, or a bucket with explicit credentials.
//!
//! A bucket always has credentials. Without them, S3 libraries would query the metadata service of the network they run in.

use std::fmt;
use std::path::PathBuf;

#[cfg(test)]
mod tests;

/// The default region. Most S3 servers other than AWS know no other.
const REGION: &str = "us-east-1";
const ID: &str = "aws_access_key_id";
const SECRET: &str = "aws_secret_access_key";

/// A directory or a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location {
    /// A directory, by its absolute path.
    Directory(PathBuf),
    /// An S3 bucket.
    Bucket(Bucket),
}

/// An S3 bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bucket {
    /// The bucket's name.
    pub name: String,
    /// Key prefix. Empty for the whole bucket.
    pub prefix: String,
    /// URL of the S3 server, or `None` for AWS.
    pub endpoint: Option<String>,
    /// The bucket's region.
    pub region: String,
    /// The credentials for all requests.
    pub credentials: Credentials,
    /// The private certificate authority of the endpoint in PEM, to trust instead of those of the system.
    pub authority: Option<String>,
}

/// S3 credentials. The `Debug` output omits the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The access key's id.
    pub access_key_id: String,
    /// The secret access key.
    pub secret_access_key: String,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credentials({})", self.access_key_id)
    }
}

/// An invalid backup location or invalid credentials.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidLocation(String);

impl Credentials {
    /// Creates credentials from two non-empty parts.
    ///
    /// # Errors
    /// When a part is empty. The message names it.
    pub fn new(access_key_id: &str, secret_access_key: &str) -> Result<Credentials, InvalidLocation> {
        let missing = match (access_key_id.trim(), secret_access_key.trim()) {
            ("", _) => ID,
            (_, "") => SECRET,
            (id, secret) => {
                return Ok(Credentials {
                    access_key_id: id.to_owned(),
                    secret_access_key: secret.to_owned(),
                });
            }
        };
        Err(InvalidLocation(format!(
            "a bucket requires credentials, but {missing} is missing; no other source was tried"
        )))
    }

    /// Parses an AWS credentials file with the lines `aws_access_key_id = ...` and `aws_secret_access_key = ...`.
    ///
    /// # Errors
    /// When either is missing or repeated.
    pub fn parse(text: &str) -> Result<Credentials, InvalidLocation> {
        let (mut id, mut secret) = (None, None);
        for line in text.trim_start_matches('\u{feff}').lines() {
            let Some((key, value)) = line.split_once('=') else { continue };
            let slot = match key.trim().to_ascii_lowercase().as_str() {
                ID => &mut id,
                SECRET => &mut secret,
                _ => continue,
            };
            if slot.replace(value.trim().trim_matches('"')).is_some() {
                return Err(InvalidLocation(format!(
                    "the credentials contain {} more than once; keep only one profile in the file",
                    key.trim()
                )));
            }
        }
        Credentials::new(id.unwrap_or_default(), secret.unwrap_or_default())
    }
}

impl Location {
    /// Parses `s3://BUCKET/PREFIX`, or the absolute path of a directory.
    ///
    /// # Errors
    /// When the text is neither, or a bucket has no credentials.
    pub fn parse(
        text: &str,
        endpoint: Option<&str>,
        region: Option<&str>,
        credentials: Option<Credentials>,
    ) -> Result<Location, InvalidLocation> {
        let Some(rest) = text.strip_prefix("s3://") else {
            return if text.starts_with('/') {
                Ok(Location::Directory(text.into()))
            } else {
                Err(InvalidLocation(format!(
                    "{text:?} is neither s3://BUCKET/PREFIX nor the absolute path of a directory"
                )))
            };
        };
        let (name, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let is_name = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte);
        if !(3..=63).contains(&name.len()) || !name.bytes().all(is_name) {
            return Err(InvalidLocation(format!("{name:?} is not a valid bucket name")));
        }
        let is_url = |url: &&str| url.starts_with("https://") || url.starts_with("http://");
        if let Some(other) = endpoint.filter(|url| !is_url(url)) {
            return Err(InvalidLocation(format!(
                "the endpoint {other:?} must start with https:// or http://"
            )));
        }
        let credentials = credentials.map_or_else(|| Credentials::new("", ""), Ok)?;
        Ok(Location::Bucket(Bucket {
            authority: None,
            name: name.to_owned(),
            prefix: prefix.trim_matches('/').to_owned(),
            endpoint: endpoint.map(|url| url.trim_end_matches('/').to_owned()),
            region: region.unwrap_or(REGION).to_owned(),
            credentials,
        }))
    }
}
