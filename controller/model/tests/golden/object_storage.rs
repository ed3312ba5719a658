//! Samples of the object gateway, of S3 accounts, and of their commands.

use rempart_api::object_storage::KeyLimits;
use rempart_api::{Kind, Urn};
use rempart_model::{
    BatchCommand, BatchOrigin, BatchStep, Command, Detail, GatewayReport, Object, ObjectStorageCommand,
    ObjectStorageEvent, Spec,
};
use serde_json::{from_value, json};

use crate::entries::put;
use crate::{time, uuid};

fn gateway() -> (Urn, Spec) {
    let spec = json!({
        "endpoint": "https://s3.example.eu", "internalEndpoint": "https://192.0.2.1", "adminEndpoints": ["https://192.0.2.1:7581"],
        "accessKeyId": "A", "secretAccessKey": "sealed:v1:AAAA", "region": "eu-1", "caCertificate": "a", "adminCaCertificate": "b",
        "separateCeph": true,
    });
    (Urn::global(Kind::ObjectGateway, "g"), Spec::parse(Kind::ObjectGateway, &spec).unwrap())
}

fn account() -> (Urn, Spec) {
    let spec = Spec::parse(Kind::ObjectStorageAccount, &json!({ "quotaGB": 5, "maxBuckets": 2 })).unwrap();
    (Urn::in_workspace(Kind::ObjectStorageAccount, "t1", "w1", "a"), spec)
}

fn report(health: &str) -> GatewayReport {
    let fields = json!({
        "health": health, "problems": ["S3 fails."], "openEndpoints": ["192.0.2.1:443"], "adminAddresses": ["2001:db8::1"],
        "certificateExpiresAt": time(0), "unknownAccounts": ["rempart_1$account"],
    });
    from_value(fields).unwrap()
}

pub(crate) fn commands() -> impl Iterator<Item = Command> {
    let checks = ["unknown", "healthy", "degraded", "unavailable"]
        .map(|health| ObjectStorageEvent::Checked(report(health)));
    let results = [
        ObjectStorageEvent::Applied(from_value(json!({ "bytes": 3, "objects": 2, "buckets": 1 })).unwrap()),
        ObjectStorageEvent::KeysFound(vec!["RK1".into()]),
        ObjectStorageEvent::Locked("b".into()),
        ObjectStorageEvent::Removed,
    ];
    let reports = checks.into_iter().chain(results).map(|event| {
        Command::ObjectStorage(Box::new(ObjectStorageCommand { uid: uuid(5), resource_version: 2, event }))
    });
    let steps = vec![
        BatchStep::AddAccessKey { urn: account().0, key: "RK2".into(), limits: None },
        BatchStep::RevokeAccessKey { urn: account().0, key: "RK1".into() },
        BatchStep::Purge(account().0),
    ];
    let quota =
        Spec::parse(Kind::WorkspaceQuota, &json!({ "quota": {}, "extendedQuota": { "objectStorageGB": 1 } }))
            .unwrap();
    let puts = [gateway(), account(), (Urn::in_tenant(Kind::WorkspaceQuota, "t1", "w1"), quota)];
    reports.chain(puts.map(|(urn, spec)| Command::Put(Box::new(put(urn, spec))))).chain([Command::Batch(
        Box::new(BatchCommand { origin: BatchOrigin::Client, expected: Vec::new(), steps }),
    )])
}

pub(crate) fn limited_keys() -> [Command; 2] {
    let limits = KeyLimits { name: "app".into(), read_only: true, bucket: Some("photos".into()) };
    let step = BatchStep::AddAccessKey { urn: account().0, key: "RK3".into(), limits: Some(limits.clone()) };
    let event = ObjectStorageEvent::LimitedKeysFound {
        keys: vec!["RK3".into()],
        limits: [("RK3".into(), limits)].into(),
    };
    [
        Command::Batch(Box::new(BatchCommand {
            origin: BatchOrigin::Client,
            expected: Vec::new(),
            steps: vec![step],
        })),
        Command::ObjectStorage(Box::new(ObjectStorageCommand { uid: uuid(5), resource_version: 2, event })),
    ]
}

pub(crate) fn row_with_a_limited_key(objects: &[Object]) -> Object {
    let limits = json!({ "name": "app", "readOnly": true, "bucket": "photos" });
    let detail =
        json!({ "keys": [{ "accessKey": "RK3", "createdAt": time(0), "active": true, "limits": limits }] });
    let [_, account] = rows(objects);
    Object { detail: Detail::Account(from_value(detail).unwrap()), ..account }
}

pub(crate) fn rows(objects: &[Object]) -> [Object; 2] {
    let detail = json!({
        "keys": [{ "accessKey": "RK1", "createdAt": time(0), "active": true }], "revoked": ["RK0"], "appliedVersion": 1,
        "usage": { "bytes": 3, "objects": 2, "buckets": 1 }, "adoptsKeys": true, "purges": true, "lockedBucket": "b",
    });
    let pool = objects.iter().find(|object| object.spec.kind() == Kind::AddressPool).unwrap();
    [
        (gateway(), Detail::Gateway(Box::new(report("healthy")))),
        (account(), Detail::Account(from_value(detail).unwrap())),
    ]
    .map(|((urn, spec), detail)| Object { urn, spec, detail, ..pool.clone() })
}
