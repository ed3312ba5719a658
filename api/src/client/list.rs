//! Paginated listing of collections.

use super::{Client, ClientError, Idempotency, decode, unexpected};
use crate::{ResourceList, ResourceView, Urn};

/// Filter and pagination parameters of a list request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Page<'a> {
    /// Label selector.
    pub labels: Option<&'a str>,
    /// Maximum number of items, 1..10000; 1000 when absent.
    pub limit: Option<u32>,
    /// `metadata.skipToken` of the previous page.
    pub skip_token: Option<&'a str>,
    /// Handling of deleted resources.
    pub deleted: Deleted,
}

/// Whether resources that were deleted are listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Deleted {
    /// The server's default: resources being deleted are listed, fully deleted ones are not.
    #[default]
    Plain,
    /// Deleted resources are included.
    Include,
    /// Only deleted resources are listed.
    Only,
}

impl Client {
    /// Returns the first page of the collection that contains `urn`. The name in `urn` is ignored.
    pub async fn list(&self, urn: &Urn) -> Result<ResourceList, ClientError> {
        self.list_page(urn, Page::default()).await
    }

    /// Returns one page of the collection that contains `urn`.
    pub async fn list_page(&self, urn: &Urn, page: Page<'_>) -> Result<ResourceList, ClientError> {
        let url = self.url(urn);
        self.fetch_page(collection_of(&url), page).await
    }

    async fn fetch_page(&self, collection: &str, page: Page<'_>) -> Result<ResourceList, ClientError> {
        let limit = page.limit.map(|limit| limit.to_string());
        let mut request = self.request(reqwest::Method::GET, collection);
        for (name, value) in
            [("labels", page.labels), ("limit", limit.as_deref()), ("skipToken", page.skip_token)]
        {
            if let Some(value) = value {
                request = request.query(&[(name, value)]);
            }
        }
        request = request.header(
            "accept",
            match page.deleted {
                Deleted::Plain => "application/json",
                Deleted::Include => "application/json; deleted=true",
                Deleted::Only => "application/json; deleted=only",
            },
        );
        let (status, body) = self.send_with_retries(request, collection, Idempotency::Idempotent).await?;
        decode(status, collection, body)
    }

    /// Fetches all pages of the collection that contains `urn`, optionally filtered by the selector `labels`.
    pub async fn list_all(&self, urn: &Urn, labels: Option<&str>) -> Result<Vec<ResourceView>, ClientError> {
        self.fetch_all(collection_of(&self.url(urn)), labels).await
    }

    /// Fetches all pages of the collection at `path`, such as one whose kind only a newer server knows.
    pub async fn list_path(&self, path: &str) -> Result<Vec<ResourceView>, ClientError> {
        self.fetch_all(&format!("{}{path}", self.base_url()), None).await
    }

    async fn fetch_all(
        &self,
        collection: &str,
        labels: Option<&str>,
    ) -> Result<Vec<ResourceView>, ClientError> {
        let mut items = Vec::new();
        let mut after: Option<String> = None;
        loop {
            let page = Page { labels, limit: Some(1000), skip_token: after.as_deref(), ..Page::default() };
            let page = self.fetch_page(collection, page).await?;
            items.extend(page.items);
            match page.metadata.skip_token {
                None => return Ok(items),
                Some(next) if after.as_ref() == Some(&next) => {
                    return Err(unexpected(200, collection, "the page's skip token points to the same page"));
                }
                Some(next) => after = Some(next),
            }
        }
    }
}

fn collection_of(url: &str) -> &str {
    url.rsplit_once('/').map_or(url, |(collection, _)| collection)
}
