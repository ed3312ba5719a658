//! An HTTP client for tenants' buckets. It cannot reach the operator's network (`rempart_outbound`), and limits the size of responses.

use http_body_util::{BodyExt as _, Limited};
use ipnet::IpNet;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody,
    HttpService,
};
use reqwest::Url;

use crate::location::Bucket;

/// Maximum response size: enough for the index of a 4 TiB volume.
const MAX_RESPONSE_BYTES: usize = 38 << 20;
/// The error message. It omits the resolved address, which would leak details of the operator's network.
const REFUSED: &str = "a bucket endpoint must use https:// and resolve to a public address";

/// An HTTP client that enforces this module's restrictions.
#[derive(Debug, Clone)]
pub(super) struct GuardedClient(reqwest::Client);

impl GuardedClient {
    pub(super) fn new(bucket: &Bucket, allowed: &[IpNet]) -> Result<GuardedClient, String> {
        let endpoint = bucket.endpoint.as_deref().unwrap_or_default();
        // These values go into URLs and headers, and the library assumes that they are valid there.
        let is_http =
            |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:/[]".contains(&byte));
        let is_printable = bucket.credentials.access_key_id.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_http(endpoint) || !is_http(&bucket.region) || !is_printable {
            return Err("its endpoint, region or access key contains an invalid character".to_owned());
        }
        let url = Url::parse(endpoint).map_err(|error| error.to_string())?;
        if endpoint.contains(":///") {
            return Err(REFUSED.to_owned());
        }
        let mut builder = rempart_outbound::client_for(&url, allowed, REFUSED)?;
        if let Some(pem) = &bucket.authority {
            let authorities = reqwest::Certificate::from_pem_bundle(pem.as_bytes());
            builder = builder.tls_certs_only(authorities.map_err(|error| error.to_string())?);
        }
        builder.timeout(super::REQUEST_TIMEOUT).build().map(GuardedClient).map_err(|error| error.to_string())
    }
}

impl HttpConnector for GuardedClient {
    fn connect(&self, _options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for GuardedClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let too_large = |error| HttpError::new_boxed(HttpErrorKind::Decode, error);
        let answer = self.0.call(request).await?;
        Ok(answer
            .map(|body| HttpResponseBody::new(Limited::new(body, MAX_RESPONSE_BYTES).map_err(too_large))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::location::Credentials;

    /// This test opens no connections.
    #[test]
    fn non_public_addresses_are_refused_in_any_notation() {
        let is_accepted = |endpoint: &str| {
            let credentials = Credentials::new("id", "secret").unwrap();
            let bucket = Bucket {
                authority: None,
                name: "b".into(),
                prefix: String::new(),
                endpoint: Some(endpoint.into()),
                region: "r".into(),
                credentials,
            };
            GuardedClient::new(&bucket, &["10.9.0.0/16".parse().unwrap()]).is_ok()
        };
        let hosts = "169.254.169.254 127.0.0.1:8443 2130706433 0x7f.1 0 10.0.0.1 100.64.0.1 [::1] [::ffff:10.0.0.1] [fd00::1] [fe80::1] \
                     [64:ff9b::a00:1] [2002:a00:1::] a@10.0.0.1 a\\b /a";
        for host in hosts.split(' ') {
            assert!(!is_accepted(&format!("https://{host}")), "{host}");
        }
        assert!(!is_accepted("http://11.0.0.1"), "without TLS");
        assert!(
            ["https://11.0.0.1", "https://[2a00::1]", "http://10.9.1.1:9000"].into_iter().all(is_accepted)
        );
    }
}
