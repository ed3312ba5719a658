//! The S3 backend. The only code of this crate that uses `object_store`.

mod guard;

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ipnet::IpNet;
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::path::Path;
use object_store::{
    BackoffConfig, Certificate, ClientOptions, Error, GetOptions, ObjectStore as _, ObjectStoreExt as _,
    RetryConfig,
};

use super::{Entry, StoreError};
use crate::location::Bucket;

/// Timeout of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
/// Limits on the number and total duration of a request's retries.
const RETRIES: usize = 5;
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// Memory limit for one listing of a tenant's bucket: enough for the chunks of about 4 TiB.
const LIST_BYTES: usize = 320 << 20;

#[derive(Debug, Clone)]
pub(super) struct BucketStore {
    s3: Arc<AmazonS3>,
    list_bytes: usize,
}

fn failed(path: &str) -> impl Fn(Error) -> StoreError + use<> {
    let path = path.to_owned();
    move |error| {
        // The library's own message omits the cause of a connection failure.
        let mut cause = error.to_string();
        let mut next = std::error::Error::source(&error);
        while let Some(below) = next {
            let message = below.to_string();
            if !cause.contains(&message) {
                cause = format!("{cause}: {message}");
            }
            next = below.source();
        }
        StoreError { path: path.clone(), cause }
    }
}

impl BucketStore {
    /// Creates the client. [`Bucket`] always has both parts of the credentials; without them the library would query a metadata
    /// service.
    pub(super) fn open(bucket: &Bucket, guarded: Option<&[IpNet]>) -> Result<BucketStore, StoreError> {
        let is_http = bucket.endpoint.as_ref().is_some_and(|endpoint| endpoint.starts_with("http://"));
        let backoff = BackoffConfig {
            init_backoff: Duration::from_millis(200),
            max_backoff: Duration::from_secs(10),
            base: 2.,
        };
        // Plain HTTP must work on a system without CA certificates.
        let options = ClientOptions::new().with_allow_http(is_http);
        let options = options.with_no_system_certificates(is_http || bucket.authority.is_some());
        let authorities =
            Certificate::from_pem_bundle(bucket.authority.as_deref().unwrap_or_default().as_bytes());
        let options = authorities
            .map_err(failed(&bucket.name))?
            .into_iter()
            .fold(options, ClientOptions::with_root_certificate);
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(&bucket.name)
            .with_region(&bucket.region)
            .with_access_key_id(&bucket.credentials.access_key_id)
            .with_secret_access_key(&bucket.credentials.secret_access_key)
            .with_checksum_algorithm(Checksum::SHA256)
            .with_client_options(options.with_timeout(REQUEST_TIMEOUT))
            .with_retry(RetryConfig { backoff, max_retries: RETRIES, retry_timeout: RETRY_TIMEOUT });
        if let Some(endpoint) = &bucket.endpoint {
            builder = builder.with_endpoint(endpoint);
        }
        if let Some(allowed) = guarded {
            let endpoint = bucket.endpoint.clone().unwrap_or_default();
            let guard = guard::GuardedClient::new(bucket, allowed)
                .map_err(|cause| StoreError { path: endpoint, cause })?;
            builder = builder.with_http_connector(guard);
        }
        Ok(BucketStore {
            s3: Arc::new(builder.build().map_err(failed(&bucket.name))?),
            list_bytes: guarded.map_or(usize::MAX, |_| LIST_BYTES),
        })
    }

    pub(super) async fn put(&self, path: &str, bytes: Vec<u8>) -> Result<(), StoreError> {
        self.s3.put(&Path::from(path), bytes.into()).await.map(drop).map_err(failed(path))
    }

    pub(super) async fn get(&self, path: &str, most: u64) -> Result<Option<Vec<u8>>, StoreError> {
        let options =
            GetOptions { range: (most < u64::MAX).then(|| (0..most).into()), ..GetOptions::default() };
        match self.s3.get_opts(&Path::from(path), options).await {
            Ok(found) => {
                // Grow the buffer as data arrives, instead of trusting the size that the server announces.
                let bytes = found.into_stream().try_fold(Vec::new(), async |mut all, piece| {
                    all.extend_from_slice(&piece);
                    Ok(all)
                });
                bytes.await.map(Some).map_err(failed(path))
            }
            Err(Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(failed(path)(error)),
        }
    }

    pub(super) async fn exists(&self, path: &str) -> Result<bool, StoreError> {
        match self.s3.head(&Path::from(path)).await {
            Ok(_) => Ok(true),
            Err(Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(failed(path)(error)),
        }
    }

    /// Sends up to 1,000 keys per request.
    pub(super) async fn delete_all(&self, below: &str, paths: Vec<String>) -> Result<(), StoreError> {
        let mut deleted = self.s3.delete_stream(stream::iter(paths).map(|path| Ok(Path::from(path))).boxed());
        while let Some(outcome) = deleted.next().await {
            match outcome {
                Ok(_) | Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(failed(below)(error)),
            }
        }
        Ok(())
    }

    pub(super) async fn rename(&self, from: &str, to: &str) -> Result<(), StoreError> {
        self.s3.rename(&Path::from(from), &Path::from(to)).await.map_err(failed(from))
    }

    pub(super) async fn list(&self, path: &str) -> Result<Vec<Entry>, StoreError> {
        let (mut listed, mut entries, mut bytes) = (self.s3.list(Some(&Path::from(path))), Vec::new(), 0);
        while let Some(found) = listed.try_next().await.map_err(failed(path))? {
            bytes += size_of::<Entry>() + found.location.as_ref().len();
            if bytes > self.list_bytes {
                return Err(StoreError { path: path.to_owned(), cause: "it has too many files".to_owned() });
            }
            entries.push(Entry {
                path: found.location.to_string(),
                modified_unix_ms: found.last_modified.timestamp_millis(),
            });
        }
        Ok(entries)
    }

    pub(super) async fn directories(&self, path: &str) -> Result<Vec<String>, StoreError> {
        let found = self.s3.list_with_delimiter(Some(&Path::from(path))).await.map_err(failed(path))?;
        Ok(found.common_prefixes.iter().filter_map(|path| path.filename().map(str::to_owned)).collect())
    }
}
