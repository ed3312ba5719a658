//! Samples of usage intervals.

use std::sync::Arc;

use rempart_api::gpu::InstanceGpus;
use rempart_api::{Kind, Urn};
use rempart_model::{CoreState, MeteredPeriod, Meters, Object, OpenInterval, UsageRecord};

use crate::{check, map, time, uuid};

fn meters() -> Meters {
    Meters {
        sku: Some(Urn::in_tenant(Kind::InstanceSku, "public", "l4-1")),
        vcpus: Some(2),
        memory_mib: Some(4096),
        gpus: Some(Box::new(InstanceGpus { count: 1, model: "l4".into() })),
        running: Some(true),
        storage_bytes: Some(1 << 40),
        backup_target: Some("main".into()),
        ipv6: Some(false),
    }
}

pub(crate) fn row(objects: &[Object]) -> Object {
    let instance = objects.iter().find(|object| object.spec.kind() == Kind::Instance).unwrap();
    Object { interval: Some(Arc::new(OpenInterval { since: time(1), meters: meters() })), ..instance.clone() }
}

pub(crate) fn core() -> CoreState {
    let period = MeteredPeriod { since: time(0), unobserved: vec![(time(1), time(2))] };
    CoreState { metered: Some(Arc::new(period)), ..CoreState::default() }
}

#[test]
fn golden_usage_records_round_trip() {
    let urn = Urn::in_workspace(Kind::Instance, "t1", "w1", "x");
    let record = UsageRecord {
        tenant_uid: uuid(1),
        uid: uuid(2),
        part_of: Some(urn.sibling(Kind::ModelEndpoint, "chat")),
        urn,
        from: time(1),
        to: time(2),
        meters: meters(),
        labels: map(&[("env", "prod")]).into(),
    };
    check("usage", vec![record], |record| record.urn.kind().info().name.to_owned(), &[]);
}
