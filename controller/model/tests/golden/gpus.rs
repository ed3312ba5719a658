//! Samples of GPUs in reports, SKUs, quotas and hardware.

use rempart_api::fleet::HostReport;
use rempart_api::{Kind, Urn};
use rempart_model::{Command, Detail, HostSeen, Object, Spec};
use serde_json::json;

pub(crate) fn commands() -> Vec<Command> {
    let gpus = ["idle", "in-use", "quarantined", "unavailable"].map(|state| {
        json!({
            "address": "0000:41:00.0", "model": "l4", "pciId": "10de:27b8", "iommuGroup": 7, "resetMethods": ["flr"], "state": state,
            "problem": "p", "instanceUid": crate::uuid(2),
        })
    });
    let report =
        HostReport { gpus: serde_json::from_value(json!(gpus)).unwrap(), ..crate::entries::host_report() };
    let (host, zone) = ("h1".into(), "a".into());
    let seen = HostSeen {
        host,
        uid: crate::uuid(4),
        zone,
        report,
        at: None,
        key_sha256: None,
        traits: Default::default(),
    };
    let put = |urn: Urn, spec| {
        let spec = Spec::parse(urn.kind(), &spec).unwrap();
        Command::Put(Box::new(crate::entries::put(urn, spec)))
    };
    let gpu = json!({"count": 2, "model": "l4", "vendor": "NVIDIA", "ram": 24});
    let commands = vec![
        Command::HostSeen(Box::new(seen)),
        put(Urn::in_tenant(Kind::InstanceSku, "public", "g"), json!({"vCPU": 1, "ram": 1, "gpu": gpu})),
        put(Urn::global(Kind::Tenant, "t"), json!({"owners": ["o"], "quota": {"gpus": 1}})),
        put(Urn::in_tenant(Kind::WorkspaceQuota, "t", "w"), json!({"quota": {"gpus": 1}})),
    ];
    assert!(commands.iter().all(|command| command.since().0 == 5));
    commands
}

pub(crate) fn instance(objects: &[Object]) -> Object {
    let has_hardware =
        |object: &&Object| matches!(&object.detail, Detail::Instance(detail) if detail.hardware.is_some());
    let mut instance = objects.iter().find(has_hardware).unwrap().clone();
    if let Detail::Instance(detail) = &mut instance.detail {
        detail.hardware.as_mut().unwrap().gpus =
            serde_json::from_value(json!({"count": 2, "model": "l4"})).unwrap();
    }
    instance
}
