//! The buckets and client settings of S3 accounts.

use reqwest::Method;

use super::{Client, ClientError};
use crate::Urn;
use crate::object_storage::{BucketList, ClientSettings, CreateBucket, PROVIDER};

impl Client {
    /// Returns the buckets of an S3 account, as the gateway has them now.
    pub async fn buckets(&self, account: &Urn) -> Result<BucketList, ClientError> {
        self.get_with_query(&path(account, "buckets"), &()).await
    }

    /// Creates a bucket in an S3 account.
    pub async fn create_bucket(&self, account: &Urn, bucket: &CreateBucket) -> Result<(), ClientError> {
        let url = format!("{}{}", self.base_url(), path(account, "buckets"));
        self.send(Method::POST, &url, Some(&serde_json::json!(bucket)), None).await.map(drop)
    }

    /// Deletes an empty bucket of an S3 account.
    pub async fn delete_bucket(&self, account: &Urn, name: &str) -> Result<(), ClientError> {
        // The name must stay one segment of the path.
        let name = percent_encoding::utf8_percent_encode(name, percent_encoding::NON_ALPHANUMERIC);
        let url = format!("{}{}/{name}", self.base_url(), path(account, "buckets"));
        self.send(Method::DELETE, &url, None, None).await.map(drop)
    }

    /// Returns the settings of S3 clients. They expect a private certificate authority, if there is one, in `ca_file`.
    pub async fn s3_client_settings(
        &self,
        account: &Urn,
        ca_file: &str,
    ) -> Result<ClientSettings, ClientError> {
        self.get_with_query(&path(account, "client-settings"), &[("caFile", ca_file)]).await
    }
}

fn path(account: &Urn, last: &str) -> String {
    format!("/providers/{PROVIDER}/v1/{}/{last}", account.path())
}
