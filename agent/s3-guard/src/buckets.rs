//! Creates, lists and changes buckets.

use bytes::Bytes;
use http::{Method, Response, StatusCode};
use serde::{Deserialize, Serialize};

use crate::documents;
use crate::error::{Result, S3Error};
use crate::gateway::{Gateway, GatewayRequest, header_text};
use crate::lease::Lease;
use crate::responses::xml;
use crate::target::Target;

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Configuration {
    location_constraint: String,
    tags: TagSet,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct CreateBucketConfiguration {
    location_constraint: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Tagging {
    tag_set: TagSet,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct TagSet {
    tag: Vec<Tag>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tag {
    key: String,
    value: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListAllMyBucketsResult {
    owner: Owner,
    buckets: Buckets,
    #[serde(skip_serializing_if = "Option::is_none")]
    continuation_token: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Owner {
    #[serde(rename = "ID")]
    id: String,
    #[serde(default)]
    display_name: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Buckets {
    #[serde(default)]
    bucket: Vec<Bucket>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Bucket {
    name: String,
    creation_date: String,
}

/// Runs `change` while no other request changes its bucket.
///
/// The gateway stores all settings of a bucket together, so concurrent changes could undo each other although both succeed.
pub(crate) async fn exclusively(
    gateway: &Gateway,
    request: &GatewayRequest,
    change: impl Future<Output = Result<Response<Bytes>>>,
) -> Result<Response<Bytes>> {
    // Strangers could otherwise keep the owner from getting the lease.
    let Some(bucket) = request.own_bucket() else {
        return Err(S3Error::denied(
            "AccessDenied",
            "Only a bucket's own account can create, change or delete it.",
        ));
    };
    let Some(mut lease) = Lease::acquire(gateway, &bucket, || async { Ok(()) }).await? else {
        return Err(S3Error::new(
            StatusCode::CONFLICT,
            "OperationAborted",
            "Another change of this bucket is in progress. Try again.",
        ));
    };
    // Without a response, the change can still take effect. The lease is then left to expire.
    let response = lease.hold_during(change).await?;
    lease.release().await;
    Ok(response)
}

/// Creates a bucket, with the tags that its configuration has.
pub(crate) async fn create(
    gateway: &Gateway,
    request: &GatewayRequest,
    document: &[u8],
) -> Result<Response<Bytes>> {
    let configuration =
        if document.is_empty() { Configuration::default() } else { documents::parse(document)? };
    exclusively(gateway, request, create_configured(gateway, request, configuration)).await
}

async fn create_configured(
    gateway: &Gateway,
    create: &GatewayRequest,
    Configuration { location_constraint, tags }: Configuration,
) -> Result<Response<Bytes>> {
    let locks = header_text(&create.headers, "x-amz-bucket-object-lock-enabled").eq_ignore_ascii_case("true");
    // The gateway reports an existing bucket as created, without locking it.
    if (locks || !tags.tag.is_empty())
        && gateway.call(&create.related(Method::HEAD, create.target.clone()), "").await?.status().is_success()
    {
        return Ok(S3Error::bucket_exists().into_response());
    }
    // The gateway rejects a configuration without a region.
    let configuration = match location_constraint.is_empty() {
        true => String::new(),
        false => documents::write(&CreateBucketConfiguration { location_constraint })?,
    };
    let created = gateway.call(create, configuration).await?;
    if !created.status().is_success() || tags.tag.is_empty() {
        return Ok(created);
    }
    let tag = create.related(Method::PUT, Target::new(&create.target.bucket, "", &[("tagging", "")]));
    let tagged = gateway.call(&tag, documents::write(&Tagging { tag_set: tags })?).await?;
    if tagged.status().is_success() {
        return Ok(created);
    }
    // The gateway deletes only an empty bucket.
    gateway.call(&create.related(Method::DELETE, create.target.clone()), "").await?;
    Ok(tagged)
}

/// Returns one page of the caller's buckets. The gateway lists them all, by name.
pub(crate) async fn list(gateway: &Gateway, mut request: GatewayRequest) -> Result<Response<Bytes>> {
    let mut query = std::mem::take(&mut request.target.query);
    let limit = query.get("max-buckets").map_or(Some(10_000), |text| text.parse::<usize>().ok());
    let Some(limit @ 1..=10_000) = limit else {
        return Err(S3Error::invalid(
            "InvalidArgument",
            "The parameter max-buckets must be from 1 to 10000.",
        ));
    };
    let response = gateway.call(&request, "").await?;
    let only = request.caller.as_ref().and_then(|key| key.limits.as_ref()?.bucket.as_ref());
    if !response.status().is_success() || (query.is_empty() && only.is_none()) {
        return Ok(response);
    }
    let mut page: ListAllMyBucketsResult = documents::parse(response.body())?;
    page.prefix = query.remove("prefix");
    let (prefix, after) = (page.prefix.as_deref().unwrap_or_default(), query.get("continuation-token"));
    let buckets = &mut page.buckets.bucket;
    buckets.retain(|bucket| only.is_none_or(|only| bucket.name == *only));
    buckets.retain(|bucket| bucket.name.starts_with(prefix) && Some(&bucket.name) > after);
    page.continuation_token = (buckets.len() > limit).then(|| buckets[limit - 1].name.clone());
    buckets.truncate(limit);
    Ok(xml(documents::write(&page)?))
}
