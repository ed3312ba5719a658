//! The buckets and client settings of S3 accounts.

use std::ops::ControlFlow;

use reqwest::Method;

use super::{Client, ClientError};
use crate::Urn;
use crate::object_storage::{Bucket, BucketList, ClientSettings, CreateBucket, PROVIDER};

impl Client {
    /// Returns the buckets of an S3 account, as the gateway has them now.
    pub async fn buckets(&self, account: &Urn) -> Result<BucketList, ClientError> {
        self.get_with_query(&path(account, "buckets"), &()).await
    }

    /// Returns one bucket of an S3 account.
    pub async fn bucket(&self, account: &Urn, name: &str) -> Result<Bucket, ClientError> {
        self.get_with_query(&bucket_path(account, name), &()).await
    }

    /// Creates a bucket in an S3 account.
    pub async fn create_bucket(&self, account: &Urn, bucket: &CreateBucket) -> Result<(), ClientError> {
        let url = format!("{}{}", self.base_url(), path(account, "buckets"));
        self.send(Method::POST, &url, Some(&serde_json::json!(bucket)), None).await.map(drop)
    }

    /// Deletes an empty bucket of an S3 account.
    pub async fn delete_bucket(&self, account: &Urn, name: &str) -> Result<(), ClientError> {
        let url = format!("{}{}", self.base_url(), bucket_path(account, name));
        self.send(Method::DELETE, &url, None, None).await.map(drop)
    }

    /// Deletes a bucket with all its objects, and returns when it is gone, which can take hours. A later bucket of the same name
    /// is left alone.
    pub async fn purge_bucket(&self, account: &Urn, bucket: &Bucket) -> Result<(), ClientError> {
        let condition = bucket.created_at.map(|time| format!("&createdAt={time}")).unwrap_or_default();
        let url = format!("{}{}?purge=true{condition}", self.base_url(), bucket_path(account, &bucket.name));
        let mut has_begun = false;
        loop {
            // The server holds each request for some seconds.
            match self.send(Method::DELETE, &url, None, None).await {
                Ok((202, _)) => has_begun = true,
                Err(error) if has_begun && error.status() == Some(404) => return Ok(()),
                outcome => return outcome.map(drop),
            }
        }
    }

    /// Checks whether the gateway has the last change of an account. Continues with the reason if it has not. Otherwise, breaks with
    /// the account's explanation, unless it has none or is gone.
    ///
    /// The state cannot be used for this: an account whose deletion waits stays `deleting`, and an operator may not read it.
    pub async fn gateway_progress(
        &self,
        account: &Urn,
    ) -> Result<ControlFlow<Option<String>, String>, ClientError> {
        let is_unfinished = |reason: &str| {
            ["AwaitingGateway", "GatewayUnavailable", "Purging"].iter().any(|own| reason.starts_with(own))
        };
        match self.explain(account).await {
            Ok(why) if why.reason.as_deref().is_some_and(is_unfinished) => {
                Ok(ControlFlow::Continue(why.message.unwrap_or_default()))
            }
            Ok(why) => Ok(ControlFlow::Break(why.message)),
            Err(error) if error.status() == Some(404) => Ok(ControlFlow::Break(None)),
            Err(error) => Err(error),
        }
    }

    /// Returns the settings of S3 clients, with the key of this name or ID, or else the newest main key. They expect a private
    /// certificate authority, if there is one, in `ca_file`.
    pub async fn s3_client_settings(
        &self,
        account: &Urn,
        key: Option<&str>,
        ca_file: Option<&str>,
    ) -> Result<ClientSettings, ClientError> {
        self.get_with_query(&path(account, "client-settings"), &[("key", key), ("caFile", ca_file)]).await
    }
}

fn bucket_path(account: &Urn, name: &str) -> String {
    // The name must stay one segment of the path.
    let name = percent_encoding::utf8_percent_encode(name, percent_encoding::NON_ALPHANUMERIC);
    path(account, &format!("buckets/{name}"))
}

fn path(account: &Urn, last: &str) -> String {
    format!("/providers/{PROVIDER}/v1/{}/{last}", account.path())
}
