//! Samples of the model catalogue and of endpoints.

use rempart_api::{Kind, Urn};
use rempart_model::{Command, Detail, ModelCommand, ModelDetail, Object, Spec};
use serde_json::json;

pub(crate) fn spec() -> Spec {
    let spec = json!({
        "hub": "https://hub.example", "repository": "lab/m", "revision": "v1", "file": "Q8_0", "sha256": "a".repeat(64), "license": "mit",
    });
    Spec::parse(Kind::Model, &spec).unwrap()
}

fn details() -> [ModelDetail; 4] {
    let stored = |task: &str| {
        let content =
            json!({"sha256": "b".repeat(64), "format": "raw", "sizeBytes": 512, "virtualSizeBytes": 512});
        let file = json!({
            "sha256": "a".repeat(64), "sizeBytes": 480, "architecture": "llama", "task": task, "contextTokens": 8192,
            "path": "m-Q8_0.gguf", "commit": "c".repeat(40),
        });
        ModelDetail::Stored(
            serde_json::from_value(json!({"content": content, "file": file, "license": "mit"})).unwrap(),
        )
    };
    [
        ModelDetail::Awaited { percent: 40 },
        stored("chat"),
        stored("embeddings"),
        ModelDetail::Failed("The hub is down.".into()),
    ]
}

pub(crate) fn commands() -> [Command; 4] {
    details().map(|detail| {
        Command::Model(Box::new(ModelCommand {
            urn: Urn::global(Kind::Model, "m"),
            uid: crate::uuid(2),
            detail,
        }))
    })
}

pub(crate) fn rows(objects: &[Object]) -> [Object; 4] {
    let model = objects.iter().find(|object| object.urn.kind() == Kind::Model).unwrap();
    details().map(|detail| Object { detail: Detail::Model(Box::new(detail)), ..model.clone() })
}

pub(crate) fn endpoint_spec() -> Spec {
    let spec = json!({
        "modelRef": "models/m", "skuRef": "skus/s", "imageRef": "tenants/public/images/i", "storageSkuRef": "skus/v",
        "subnetRef": "networks/n/subnets/s", "zone": "a", "apiKeys": [{"name": "k", "sha256": "a".repeat(64)}], "publicIp": true,
        "certificate": "c", "privateKey": "sealed:v1:AAAA", "contextTokens": 512, "parallelRequests": 1, "requestsPerMinute": 2,
        "tokensPerMinute": 3,
    });
    Spec::parse(Kind::ModelEndpoint, &spec).unwrap()
}

pub(crate) fn report() -> Command {
    let objects = ["starting", "ready", "failed", "unresponsive"].map(|state| {
        json!({"instance": {
            "uid": crate::uuid(2), "generation": 1, "epoch": 1, "present": true, "running": true, "powerGeneration": 1,
            "service": {"revision": 2, "state": state, "message": "m"},
        }})
    });
    Command::Report(serde_json::from_value(json!({"host": "h1", "objects": objects})).unwrap())
}

pub(crate) fn serving_instance(objects: &[Object]) -> Object {
    let mut instance = objects.iter().find(|object| object.urn.kind() == Kind::Instance).unwrap().clone();
    let service = json!({"report": {"revision": 2, "state": "ready"}, "wasReady": true});
    if let Detail::Instance(detail) = &mut instance.detail {
        detail.service = serde_json::from_value(service).unwrap();
    }
    instance
}

pub(crate) fn commands_of_version_6() -> [Command; 3] {
    let [_, mut stored, ..] = commands();
    let footprint = json!({
        "tokenBytes": 1, "windowTokenBytes": 2, "windowTokens": 3, "stateBytes": 4, "batchTokenBytes": 5, "scratchBytes": 6,
    });
    if let Command::Model(command) = &mut stored
        && let ModelDetail::Stored(model) = &mut command.detail
    {
        model.footprint = serde_json::from_value(footprint).unwrap();
    }
    let urn = Urn::in_workspace(Kind::ModelEndpoint, "t", "w", "e");
    let batch =
        json!({"origin": {"composite": urn}, "steps": [{"revertEndpoint": {"urn": urn, "reason": "r"}}]});
    let [_, _, mut reranker, _] = commands();
    if let Command::Model(command) = &mut reranker
        && let ModelDetail::Stored(model) = &mut command.detail
    {
        model.file.reranker = true;
    }
    [stored, Command::Batch(serde_json::from_value(batch).unwrap()), reranker]
}

pub(crate) fn rollouts(objects: &[Object]) -> [Object; 3] {
    let endpoint = objects.iter().find(|object| object.urn.kind() == Kind::ModelEndpoint).unwrap();
    let working = json!({
        "modelRef": "models/m", "skuRef": "skus/s", "imageRef": "images/i", "storageSkuRef": "skus/v", "contextTokens": 256,
    });
    [json!({"pending": working}), json!({"rollingBack": "r"}), json!({"rolledBack": "r"})].map(|rollout| {
        Object { detail: Detail::Endpoint(serde_json::from_value(rollout).unwrap()), ..endpoint.clone() }
    })
}

/// Returns a model with a token, and an endpoint with domains.
pub(crate) fn rows_of_version_6(objects: &[Object]) -> [Object; 2] {
    [(spec(), "hubToken", json!("sealed:v1:AAAA")), (endpoint_spec(), "domains", json!(["a.example"]))].map(
        |(old, field, value)| {
            let (object, mut spec) =
                (objects.iter().find(|object| object.urn.kind() == old.kind()).unwrap(), old.to_json());
            spec[field] = value;
            Object { spec: Spec::parse(old.kind(), &spec).unwrap(), ..object.clone() }
        },
    )
}
