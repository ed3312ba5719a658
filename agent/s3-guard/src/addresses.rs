//! The three ways in which a URL names a bucket.
//!
//! | style | URL | the bucket is in |
//! |---|---|---|
//! | path | `https://DOMAIN/BUCKET/KEY` | the caller's account |
//! | virtual-hosted | `https://BUCKET.DOMAIN/KEY` | the caller's account |
//! | public | `https://DOMAIN/~TENANT/WORKSPACE/ACCOUNT/BUCKET/KEY` | that account |
//!
//! The gateway gets only the first, in which a bucket can be `TENANT:BUCKET`.

use http::request::Parts;
use http::uri::Authority;

use crate::error::{Result, S3Error};
use crate::gateway::header_text;
use crate::target::{Target, decode, parse_query};

/// The meaning of a request's URL.
pub(crate) struct Address {
    /// The endpoint as the client knows it, such as `https://s3.example.eu`.
    pub(crate) origin: String,
    /// The path that the URL would have in the path style, still encoded.
    pub(crate) full_path: String,
    /// The names of the tenant, the workspace and the account, if the URL is a public one.
    pub(crate) account: Option<[String; 3]>,
    pub(crate) target: Target,
}

impl Address {
    /// Reads the URL of a request to an endpoint whose host name is `domain`.
    pub(crate) fn parse(head: &Parts, domain: Option<&str>) -> Result<Address> {
        let host = Authority::try_from(header_text(&head.headers, "host").to_ascii_lowercase())
            .map_err(|_| S3Error::invalid("InvalidURI", "The request needs a valid Host header."))?;
        let bucket = domain.and_then(|domain| host.host().strip_suffix(domain)?.strip_suffix('.'));
        let port = host.port_u16().map(|port| format!(":{port}")).unwrap_or_default();
        let origin = format!("https://{}{port}", bucket.and(domain).unwrap_or(host.host()));
        let full_path = bucket.map(|bucket| format!("/{bucket}")).unwrap_or_default() + head.uri.path();

        let path = decode(&full_path)?;
        let path = path.strip_prefix('/').unwrap_or(&path);
        let (account, path) = match path.strip_prefix('~').filter(|_| bucket.is_none()) {
            Some(public) => split_account(public).map(|(account, rest)| (Some(account), rest))?,
            None => (None, path),
        };
        let target =
            Target { query: parse_query(head.uri.query().unwrap_or_default())?, ..Target::of_path(path)? };
        if account.is_some() && (target.bucket.is_empty() || target.bucket.contains(':')) {
            return Err(invalid_public_url());
        }
        Ok(Address { origin, full_path, account, target })
    }
}

/// Splits `TENANT/WORKSPACE/ACCOUNT/BUCKET/KEY` before its bucket.
fn split_account(path: &str) -> Result<([String; 3], &str)> {
    let is_name = |name: &str| {
        (1..=128).contains(&name.len())
            && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'))
    };
    match Vec::from_iter(path.splitn(4, '/'))[..] {
        [tenant, workspace, account, rest] if [tenant, workspace, account].into_iter().all(is_name) => {
            Ok(([tenant, workspace, account].map(str::to_owned), rest))
        }
        _ => Err(invalid_public_url()),
    }
}

fn invalid_public_url() -> S3Error {
    S3Error::invalid("InvalidURI", "A public URL has the path /~TENANT/WORKSPACE/ACCOUNT/BUCKET/KEY.")
}
