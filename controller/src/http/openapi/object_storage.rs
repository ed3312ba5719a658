//! OpenAPI paths of the buckets and client settings of S3 accounts.

use rempart_api::object_storage::{self, BucketList, ClientSettings, CreateBucket};
use schemars::SchemaGenerator;
use serde_json::{Map, Value, json};

use super::parameters::query_parameter;
use super::{path_parameter, responses};

pub(super) fn add(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    // Register the schemas, which are referenced by name.
    let _ = (schemas.subschema_for::<BucketList>(), schemas.subschema_for::<ClientSettings>());
    let operation = |name: &str, summary: &str, (status, result, schema): (&str, &str, Option<&str>)| {
        let responses = responses(&[(status, result, schema.map(str::to_owned))]);
        json!({ "operationId": name, "tags": [object_storage::PROVIDER], "summary": summary, "responses": responses })
    };
    let account =
        [path_parameter("tenant", 64), path_parameter("workspace", 64), path_parameter("account", 128)];

    let get = operation(
        "listS3Buckets",
        "List the buckets of an S3 account",
        ("200", "The buckets", Some("BucketList")),
    );
    let mut post = operation("createS3Bucket", "Create a bucket", ("204", "The bucket exists", None));
    let body = schemas.subschema_for::<CreateBucket>();
    post["requestBody"] = json!({ "required": true, "content": { "application/json": { "schema": body } } });
    paths.insert(
        object_storage::BUCKETS.to_owned(),
        json!({ "parameters": account, "get": get, "post": post }),
    );

    let get = operation("getS3Bucket", "Get a bucket", ("200", "The bucket", Some("Bucket")));
    let mut delete = operation("deleteS3Bucket", "Delete a bucket", ("204", "The bucket is gone", None));
    delete["responses"]["202"] =
        json!({ "description": "The purge is not finished. Repeat the request until it returns 204 or 404" });
    let description = "Also deletes the objects, with their versions. Without it, the bucket must be empty";
    delete["parameters"] = json!([
        query_parameter("purge", json!({ "type": "boolean" }), description),
        query_parameter(
            "createdAt",
            json!({ "type": "string", "format": "date-time" }),
            "The bucket's creation time. Send it with a purge, so that a repeated request spares a later bucket of the same name"
        ),
    ]);
    let parameters = [&account[..], &[path_parameter("bucket", 63)]].concat();
    paths.insert(
        object_storage::BUCKET.to_owned(),
        json!({ "parameters": parameters, "get": get, "delete": delete }),
    );

    let summary = "Get the settings of S3 clients, with the account's secret key";
    let mut get = operation("getS3ClientSettings", summary, ("200", "The settings", Some("ClientSettings")));
    let description =
        "The file in which the client will find a private certificate authority; `s3-ca.pem` by default";
    get["parameters"] = json!([
        query_parameter(
            "key",
            json!({ "type": "string" }),
            "The name or ID of a key; by default, the newest main key"
        ),
        query_parameter("caFile", json!({ "type": "string", "maxLength": 1024 }), description),
    ]);
    paths.insert(object_storage::CLIENT_SETTINGS.to_owned(), json!({ "parameters": account, "get": get }));
}
