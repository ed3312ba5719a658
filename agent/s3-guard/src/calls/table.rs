//! The calls that Ceph 16 and 18 handle as S3 documents, each with the parameters, headers and XML elements that they honour.
//!
//! The gateway ignores whatever it does not know. It thus takes an unknown call for the plain one with the same method, which can
//! replace an object or delete a bucket, and it applies a lifecycle rule without the filters that it does not know.

use super::Content::{Document, Form, Object, Policy};
use super::Level::{Bucket, Key, Service};
use super::{Call, Names};

const GRANTS: Names = &["x-amz-acl", "x-amz-grant-*"];
const CUSTOMER_KEY: Names = &["x-amz-server-side-encryption-customer-*"];
/// The properties of a new object.
const PROPERTIES: Names = &[
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "expires",
    "x-amz-meta-*",
    "x-amz-storage-class",
    "x-amz-website-redirect-location",
];
/// The properties that the gateway ignores in a multipart upload or a copy.
const LOCK_AND_TAGS: Names = &[
    "x-amz-object-lock-legal-hold",
    "x-amz-object-lock-mode",
    "x-amz-object-lock-retain-until-date",
    "x-amz-tagging",
];
const WRITE_CONDITIONS: Names = &["if-match", "if-none-match"];
const READ_CONDITIONS: Names =
    &["if-match", "if-modified-since", "if-none-match", "if-unmodified-since", "range"];
const SOURCE: Names = &["x-amz-copy-source", "x-amz-copy-source-if-*"];
const BYPASS: Names = &["x-amz-bypass-governance-retention"];
const VERSION: Names = &["versionId"];

const ACL: Names = &[
    "AccessControlList",
    "AccessControlPolicy",
    "DisplayName",
    "EmailAddress",
    "Grant",
    "Grantee",
    "ID",
    "Owner",
    "Permission",
    "URI",
];
const CORS: Names = &[
    "AllowedHeader",
    "AllowedMethod",
    "AllowedOrigin",
    "CORSConfiguration",
    "CORSRule",
    "ExposeHeader",
    "ID",
    "MaxAgeSeconds",
];
const LIFECYCLE: Names = &[
    "AbortIncompleteMultipartUpload",
    "And",
    "Date",
    "Days",
    "DaysAfterInitiation",
    "Expiration",
    "ExpiredObjectDeleteMarker",
    "Filter",
    "ID",
    "Key",
    "LifecycleConfiguration",
    "NoncurrentDays",
    "NoncurrentVersionExpiration",
    "Prefix",
    "Rule",
    "Status",
    "Tag",
    "Value",
];
const OBJECT_LOCK: Names =
    &["Days", "DefaultRetention", "Mode", "ObjectLockConfiguration", "ObjectLockEnabled", "Rule", "Years"];
const TAGGING: Names = &["Key", "Tag", "TagSet", "Tagging", "Value"];

pub(crate) const LIST_BUCKETS: &str = "ListBuckets";
pub(crate) const CREATE_BUCKET: &str = "CreateBucket";
pub(crate) const COMPLETE_UPLOAD: &str = "CompleteMultipartUpload";
pub(crate) const COPY_PART: &str = "UploadPartCopy";
pub(crate) const GET_LIFECYCLE: &str = "GetBucketLifecycleConfiguration";
pub(crate) const PUT_LIFECYCLE: &str = "PutBucketLifecycleConfiguration";
pub(crate) const PUT_LEGAL_HOLD: &str = "PutObjectLegalHold";
pub(crate) const PUT_RETENTION: &str = "PutObjectRetention";
pub(crate) const COPY_OBJECT: &str = "CopyObject";

/// A request is the first call that has its level, method and selector.
pub(super) static CALLS: &[Call] = &[
    Call::new(LIST_BUCKETS, Service, "GET", "").parameters(&["continuation-token", "max-buckets", "prefix"]),
    Call::new("GetBucketAcl", Bucket, "GET", "acl"),
    Call::new("PutBucketAcl", Bucket, "PUT", "acl").headers(&[GRANTS]).content(Document(ACL)),
    Call::new("GetBucketCors", Bucket, "GET", "cors"),
    Call::new("PutBucketCors", Bucket, "PUT", "cors").content(Document(CORS)),
    Call::new("DeleteBucketCors", Bucket, "DELETE", "cors"),
    Call::new(GET_LIFECYCLE, Bucket, "GET", "lifecycle"),
    Call::new(PUT_LIFECYCLE, Bucket, "PUT", "lifecycle").content(Document(LIFECYCLE)),
    Call::new("DeleteBucketLifecycle", Bucket, "DELETE", "lifecycle"),
    Call::new("GetBucketLocation", Bucket, "GET", "location"),
    Call::new("GetObjectLockConfiguration", Bucket, "GET", "object-lock"),
    Call::new("PutObjectLockConfiguration", Bucket, "PUT", "object-lock").content(Document(OBJECT_LOCK)),
    Call::new("GetBucketPolicy", Bucket, "GET", "policy"),
    Call::new("PutBucketPolicy", Bucket, "PUT", "policy").content(Policy),
    Call::new("DeleteBucketPolicy", Bucket, "DELETE", "policy"),
    // The gateway does not enforce a block, so an existing one can only be removed.
    Call::new("DeletePublicAccessBlock", Bucket, "DELETE", "publicAccessBlock"),
    Call::new("GetBucketTagging", Bucket, "GET", "tagging"),
    Call::new("PutBucketTagging", Bucket, "PUT", "tagging").content(Document(TAGGING)),
    Call::new("DeleteBucketTagging", Bucket, "DELETE", "tagging"),
    Call::new("GetBucketVersioning", Bucket, "GET", "versioning"),
    Call::new("PutBucketVersioning", Bucket, "PUT", "versioning").content(Document(&[
        "MfaDelete",
        "Status",
        "VersioningConfiguration",
    ])),
    Call::new("ListMultipartUploads", Bucket, "GET", "uploads").parameters(&[
        "key-marker",
        "max-uploads",
        "prefix",
        "upload-id-marker",
    ]),
    Call::new("ListObjectVersions", Bucket, "GET", "versions").parameters(&[
        "delimiter",
        "encoding-type",
        "key-marker",
        "max-keys",
        "prefix",
        "version-id-marker",
    ]),
    Call::new("ListObjects", Bucket, "GET", "").parameters(&[
        "continuation-token",
        "delimiter",
        "encoding-type",
        "fetch-owner",
        "list-type",
        "marker",
        "max-keys",
        "prefix",
        "start-after",
    ]),
    Call::new("DeleteObjects", Bucket, "POST", "delete").headers(&[BYPASS]).content(Document(&[
        "Delete",
        "Key",
        "Object",
        "Quiet",
        "VersionId",
    ])),
    Call::new("PostObject", Bucket, "POST", "").content(Form),
    Call::new("HeadBucket", Bucket, "HEAD", "").parameters(&["read-stats"]),
    Call::new(CREATE_BUCKET, Bucket, "PUT", "")
        .headers(&[GRANTS, &["x-amz-bucket-object-lock-enabled"]])
        .content(Document(&[
            "CreateBucketConfiguration",
            "Key",
            "LocationConstraint",
            "Tag",
            "Tags",
            "Value",
        ])),
    Call::new("DeleteBucket", Bucket, "DELETE", ""),
    Call::new("GetObjectAcl", Key, "GET", "acl").parameters(VERSION),
    Call::new("PutObjectAcl", Key, "PUT", "acl")
        .parameters(VERSION)
        .headers(&[GRANTS])
        .content(Document(ACL)),
    Call::new("GetObjectLegalHold", Key, "GET", "legal-hold").parameters(VERSION),
    Call::new(PUT_LEGAL_HOLD, Key, "PUT", "legal-hold")
        .parameters(VERSION)
        .content(Document(&["LegalHold", "Status"])),
    Call::new("GetObjectRetention", Key, "GET", "retention").parameters(VERSION),
    Call::new(PUT_RETENTION, Key, "PUT", "retention")
        .parameters(VERSION)
        .headers(&[BYPASS])
        .content(Document(&["Mode", "RetainUntilDate", "Retention"])),
    Call::new("GetObjectTagging", Key, "GET", "tagging").parameters(VERSION),
    Call::new("PutObjectTagging", Key, "PUT", "tagging").parameters(VERSION).content(Document(TAGGING)),
    Call::new("DeleteObjectTagging", Key, "DELETE", "tagging").parameters(VERSION),
    Call::new("CreateMultipartUpload", Key, "POST", "uploads").headers(&[PROPERTIES, GRANTS, CUSTOMER_KEY]),
    Call::new(COPY_PART, Key, "PUT", "uploadId")
        .copies()
        .parameters(&["partNumber"])
        .headers(&[SOURCE, &["x-amz-copy-source-range"]]),
    Call::new("UploadPart", Key, "PUT", "uploadId")
        .parameters(&["partNumber"])
        .headers(&[CUSTOMER_KEY])
        .content(Object),
    Call::new("ListParts", Key, "GET", "uploadId")
        .parameters(&["max-parts", "part-number-marker"])
        .headers(&[CUSTOMER_KEY]),
    Call::new(COMPLETE_UPLOAD, Key, "POST", "uploadId")
        .headers(&[WRITE_CONDITIONS, CUSTOMER_KEY, &["x-amz-mp-object-size"]])
        .content(Document(&["Checksum*", "CompleteMultipartUpload", "ETag", "Part", "PartNumber"])),
    Call::new("AbortMultipartUpload", Key, "DELETE", "uploadId"),
    Call::new(COPY_OBJECT, Key, "PUT", "").copies().headers(&[
        SOURCE,
        PROPERTIES,
        GRANTS,
        &["x-amz-metadata-directive"],
    ]),
    Call::new("PutObject", Key, "PUT", "")
        .headers(&[PROPERTIES, LOCK_AND_TAGS, GRANTS, CUSTOMER_KEY, WRITE_CONDITIONS])
        .content(Object),
    Call::new("GetObject", Key, "GET", "")
        .parameters(&["response-*", "versionId"])
        .headers(&[READ_CONDITIONS, CUSTOMER_KEY]),
    Call::new("HeadObject", Key, "HEAD", "")
        .parameters(&["response-*", "versionId"])
        .headers(&[READ_CONDITIONS, CUSTOMER_KEY]),
    Call::new("DeleteObject", Key, "DELETE", "").parameters(VERSION).headers(&[BYPASS]),
];
