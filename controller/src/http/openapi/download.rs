//! OpenAPI paths of disk exports, and of the catalogue of distributions.

use rempart_api::hardware::InitialPassword;
use rempart_api::image::{DISTRIBUTIONS, DistributionList};
use rempart_api::portability::GuestIdentity;
use rempart_api::tpm::TpmState;
use schemars::SchemaGenerator;
use serde_json::{Map, Value, json};

use super::super::console::{IDENTITY, PASSWORD};
use super::super::download::{DISK, IMAGE, TPM, VOLUME};
use super::path_parameter;

fn volume_parameter() -> Value {
    json!({
        "name": "volume", "in": "query", "schema": { "type": "string", "maxLength": 128 },
        "description": "Volume to download; needed only if the snapshot contains several",
    })
}

pub(super) fn add(paths: &mut Map<String, Value>) {
    let range = json!({
        "name": "range", "in": "header", "schema": { "type": "string" },
        "description": "A single byte range, to resume an interrupted download",
    });
    let bytes = json!({ "application/octet-stream": {} });
    let mut get = json!({
        "operationId": "downloadSnapshot",
        "tags": ["rempart.storage"],
        "summary": "Download a volume from a snapshot, as a standalone qcow2 file",
        "parameters": [volume_parameter(), range],
        "responses": {
            "200": { "description": "The whole file", "content": bytes },
            "206": { "description": "The requested range; ranges of up to 64 MiB include a content-digest header", "content": bytes },
            "default": { "$ref": "#/components/responses/Problem" },
        },
    });
    let parameters =
        [path_parameter("tenant", 64), path_parameter("workspace", 64), path_parameter("name", 128)];
    paths.insert(DISK.to_owned(), json!({ "parameters": parameters, "get": get }));
    get["operationId"] = json!("downloadUnusedBlockStorage");
    get["summary"] =
        json!("Download the initial content of a volume (qcow2 or raw), until an instance first uses it");
    get["parameters"] = json!([range]);
    paths.insert(VOLUME.to_owned(), json!({ "parameters": parameters, "get": get }));
    get["operationId"] = json!("downloadImage");
    get["summary"] = json!("Download an image file (qcow2 or raw); its entity tag is its SHA-256");
    let parameters = [path_parameter("tenant", 64), path_parameter("name", 128)];
    paths.insert(IMAGE.to_owned(), json!({ "parameters": parameters, "get": get }));
}

pub(super) fn add_tpm(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    let schema = schemas.subschema_for::<TpmState>();
    let get = json!({
        "operationId": "downloadTpmState",
        "tags": ["rempart.storage"],
        "summary": "Download the TPM state of a volume from a snapshot",
        "parameters": [volume_parameter()],
        "responses": {
            "200": { "description": "The state", "content": { "application/json": { "schema": schema } } },
            "default": { "$ref": "#/components/responses/Problem" },
        },
    });
    let parameters =
        [path_parameter("tenant", 64), path_parameter("workspace", 64), path_parameter("name", 128)];
    paths.insert(TPM.to_owned(), json!({ "parameters": parameters, "get": get }));
}

/// Adds the paths of a guest's identity and initial password.
pub(super) fn add_identity(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    for (path, id, summary, description, schema) in [
        (
            IDENTITY,
            "readGuestIdentity",
            "Get the instance-id, firmware and UEFI variables of an instance",
            "The guest's identity",
            schemas.subschema_for::<GuestIdentity>(),
        ),
        (
            PASSWORD,
            "readInitialPassword",
            "Get the initial password of a Windows instance",
            "The password",
            schemas.subschema_for::<InitialPassword>(),
        ),
    ] {
        let get = json!({
            "operationId": id,
            "tags": ["rempart.console"],
            "summary": summary,
            "responses": {
                "200": { "description": description, "content": { "application/json": { "schema": schema } } },
                "default": { "$ref": "#/components/responses/Problem" },
            },
        });
        let parameters =
            [path_parameter("tenant", 64), path_parameter("workspace", 64), path_parameter("instance", 128)];
        paths.insert(path.to_owned(), json!({ "parameters": parameters, "get": get }));
    }
}

pub(super) fn add_distributions(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    let _ = schemas.subschema_for::<DistributionList>();
    let get = json!({
        "operationId": "listDistributions",
        "tags": ["rempart.catalogue"],
        "summary": "List the distributions whose images the controllers can download",
        "responses": super::responses(&[("200", "The catalogue", Some("DistributionList".to_owned()))]),
    });
    paths.insert(DISTRIBUTIONS.to_owned(), json!({ "get": get }));
}
